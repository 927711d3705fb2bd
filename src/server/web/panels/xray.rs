//! The quorum x-ray panel: which protocols can make progress on each side of a partition.

use maud::{Html, html};
use synod_lab::explain::list;

use super::super::drawing::prose;
use super::super::html::icon;
use super::super::view::View;

pub(super) fn draw(view: &View) -> Html {
    let xray = view.xray_input().xray();
    let nodes: Vec<u32> = view.xray_input().nodes().collect();
    let findings = html! {
        @for side in &xray.sides {
            h3 { (xray.heading(side)) }
            dl class="findings" {
                @for finding in &side.findings {
                    @let (class, symbol) = match (finding.deciders.is_empty(), finding.critical.is_empty()) {
                        (true, _) => ("stopped", "✕"),
                        (false, false) => ("at-risk", "▲"),
                        (false, true) => ("safe", "●"),
                    };
                    dt class=(class) { (icon(symbol)) " " (finding.protocol.title()) }
                    dd { (finding.text) }
                }
            }
        }
        @if !xray.down.is_empty() { h3 class="down" { "Down: " (list(&xray.down)) } }
        div class="spoiler" {
            h3 { "Instance " bdi { (view.current) } }
            p class="about" { (xray.instance.what) " " (prose(&xray.instance.why, &nodes)) }
        }
    };
    html! { div class="current" { (findings) } }
}
