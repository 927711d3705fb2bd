//! The panels of the overlays: a form that looks up a key in each of them, and the ring of the distributed hash table.

use maud::{Html, html};

use super::super::html::post_form;
use super::super::view::View;
use super::tables::{row, table};

pub(super) fn lookup(token: &str) -> Html {
    let fields = html! {
        div {
            label for="overlay" { "Overlay" }
            select id="overlay" name="overlay" {
                option value="dht" { "distributed hash table" }
                option value="index" { "central index" }
                option value="flood" { "flooding" }
            }
        }
        div { label for="overlay-key" { "Key" } input id="overlay-key" name="key" required; }
        div { label for="overlay-value" { "Value to set" } input id="overlay-value" name="value"; }
        button name="do" value="get" { "Get" }
        button class="plain" name="do" value="set" { "Set" }
    };
    post_form("propose", "/overlays", token, fields)
}

pub(super) fn ring(view: &View) -> Html {
    let columns = ["Node", "State", "Copies of keys", "Positions", "Share of the ring"];
    let points = view.rings.values().flat_map(|ring| &ring.own).map(|own| own.position);
    let mut points: Vec<_> = points.collect();
    points.sort_unstable();
    let rows = view.rings.iter().map(|(node, ring)| {
        // A position on the ring owns the keys between its predecessor and itself.
        let pairs = points.iter().zip(points.iter().cycle().skip(1));
        let owned = pairs.filter(|(_, to)| ring.own.iter().any(|own| own.position == **to));
        let share = owned.fold(0.0, |sum, (from, to)| sum + from.way_to(*to).wrapping_sub(1) as f64 / u64::MAX as f64);
        row(node, node, &[&ring.state, &ring.keys, &ring.own.len(), &format!("{:.0} %", share * 100.0)])
    });
    let rows = html! { @for row in rows { (row) } };
    table("Nodes of the ring", "No node is on the ring.", &columns, view.rings.len(), rows)
}
