//! The panels of the overlays: a form that looks up a key in each of them, and the ring of the distributed hash table.

use super::super::html::Html;
use super::super::view::View;
use super::begin_form;
use super::tables::{row, table};

pub(super) fn lookup(token: &str) -> Html {
    let mut html = Html::new();
    begin_form(&mut html, "propose", "/overlays", token);
    html.raw(
        "<div><label for=\"overlay\">Overlay</label><select id=\"overlay\" name=\"overlay\">\
         <option value=\"dht\">distributed hash table</option><option value=\"index\">central index</option>\
         <option value=\"flood\">flooding</option></select></div>\
         <div><label for=\"overlay-key\">Key</label><input id=\"overlay-key\" name=\"key\" required></div>\
         <div><label for=\"overlay-value\">Value to set</label><input id=\"overlay-value\" name=\"value\"></div>\
         <button name=\"do\" value=\"get\">Get</button><button class=\"plain\" name=\"do\" value=\"set\">Set</button></form>",
    );
    html
}

pub(super) fn ring(view: &View) -> Html {
    let columns = ["Node", "State", "Copies of keys", "Positions", "Share of the ring"];
    let points = view.rings.values().flat_map(|ring| &ring.own).map(|own| own.position);
    let mut points: Vec<_> = points.collect();
    points.sort_unstable();
    table("Nodes of the ring", "No node is on the ring.", &columns, view.rings.len(), |html| {
        for (node, ring) in &view.rings {
            // A position owns the keys from the position before it.
            let pairs = points.iter().zip(points.iter().cycle().skip(1));
            let owned = pairs.filter(|(_, to)| ring.own.iter().any(|own| own.position == **to));
            let share =
                owned.fold(0.0, |sum, (from, to)| sum + from.way_to(*to).wrapping_sub(1) as f64 / u64::MAX as f64);
            row(html, node, node, &[&ring.state, &ring.keys, &ring.own.len(), &format!("{:.0} %", share * 100.0)]);
        }
    })
}
