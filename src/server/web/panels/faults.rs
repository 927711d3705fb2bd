//! The panel of a lab's faults: the failing links, and the forms that cut and heal links.

use super::super::html::Html;
use super::super::view::View;
use super::begin_form;
use super::tables::{row, table};
use crate::api::{LinkGroup, LinkRow};
use crate::protocol::types::NodeId;

pub(super) fn draw(view: &View, token: &str) -> Html {
    let mut html = Html::new();
    let is_member = |node: NodeId| view.here.members.iter().any(|member| member.node == node);
    let between_members = |(from, row): &(NodeId, &LinkRow)| is_member(*from) && is_member(row.to);
    let failing: Vec<(u32, &LinkRow)> = view
        .links
        .iter()
        .flat_map(|(from, rows)| rows.iter().map(|row| (*from, row)))
        .filter(between_members)
        .map(|(from, row)| (from.number(), row))
        .collect();
    html.raw("<div class=\"verdict-line\">");
    if failing.is_empty() {
        html.raw("<p class=\"verdict\"><strong><span aria-hidden=\"true\">●</span> All links are whole.</strong></p>");
    } else {
        html.fill(
            "<p class=\"verdict bad\"><strong><span aria-hidden=\"true\">✕</span> {} links fail.</strong></p>",
            &[&failing.len()],
        );
    }
    begin_form(&mut html, "heal", "/lab", token);
    html.raw("<button name=\"do\" value=\"heal\">Heal all</button> ");
    html.raw("<button class=\"plain\" name=\"do\" value=\"elect\">Hold an election here</button></form></div>");
    cut(&mut html, view, token);
    link(&mut html, view, token);
    if !failing.is_empty() {
        links(&mut html, &failing);
    }
    html
}

/// A form that cuts some nodes off from the others.
fn cut(html: &mut Html, view: &View, token: &str) {
    begin_form(html, "cut", "/lab", token);
    html.raw("<fieldset><legend>Cut these off from the others</legend>");
    for (node, _) in view.nodes() {
        html.fill("<label><input type=\"checkbox\" name=\"side-{}\"> {}</label> ", &[&node, &node]);
    }
    html.raw("<button name=\"do\" value=\"partition\">Cut</button></fieldset></form>");
}

/// A form that makes one link fail in one direction.
fn link(html: &mut Html, view: &View, token: &str) {
    begin_form(html, "link", "/lab", token);
    html.raw("<fieldset><legend>One link, one direction</legend>");
    choice(html, view, "from", "From");
    choice(html, view, "to", "to");
    html.raw(
        "<label for=\"link-do\">is</label><select id=\"link-do\" name=\"do\"><option value=\"cut\">cut</option>\
         <option value=\"delay\">200 ms late</option><option value=\"drop\">30 % lost</option>\
         <option value=\"mend\">whole</option></select><button>Apply</button></fieldset></form>",
    );
}

fn choice(html: &mut Html, view: &View, name: &'static str, label: &'static str) {
    html.fill("<label for=\"link-{}\">{}</label><select id=\"link-{}\" name=\"{}\">", &[&name, &label, &name, &name]);
    // The preselected nodes differ, so that the form is valid without a change.
    let default = usize::from(name == "to");
    for (at, (node, _)) in view.nodes().enumerate() {
        html.raw(if at == default { "<option selected" } else { "<option" });
        html.fill(" value=\"{}\">{}</option>", &[&node, &node]);
    }
    html.raw("</select>");
}

/// The failing links. Those that fail alike share a row, so that a partition is one row.
fn links(html: &mut Html, failing: &[(u32, &LinkRow)]) {
    let groups = LinkGroup::of(failing);
    html.push(&table("Links that fail", "", &["Links", "Fault", "Ends by itself"], groups.len(), |html| {
        for LinkGroup { links, fault, ttl_ms } in &groups {
            // In whole minutes, so that the panel does not change with every renewal.
            row(html, links, links, &[fault, &format!("within {} min", ttl_ms.div_ceil(60_000))]);
        }
    }));
}
