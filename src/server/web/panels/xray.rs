//! The panel of the quorum x-ray: what each side of the cluster can do.

use super::super::html::Html;
use super::super::view::View;
use crate::lab::explain::list;

pub(super) fn draw(view: &View) -> Html {
    let xray = view.observed().xray();
    let mut html = Html::new();
    for side in &xray.sides {
        html.fill("<h3>{}</h3><dl class=\"findings\">", &[&xray.heading(side)]);
        for finding in &side.findings {
            let (kind, mark) = match (finding.deciders.is_empty(), finding.critical.is_empty()) {
                (true, _) => ("stopped", "✕"),
                (false, false) => ("at-risk", "▲"),
                (false, true) => ("safe", "●"),
            };
            html.fill(
                "<dt class=\"{}\"><span aria-hidden=\"true\">{}</span> {}</dt><dd>{}</dd>",
                &[&kind, &mark, &finding.protocol.title(), &finding.text],
            );
        }
        html.raw("</dl>");
    }
    if !xray.down.is_empty() {
        html.fill("<h3 class=\"down\">Down: {}</h3>", &[&list(&xray.down)]);
    }
    html.fill(
        "<div class=\"spoiler\"><h3>Instance <bdi>{}</bdi></h3><p class=\"about\">{} {}</p></div>",
        &[&view.current, &xray.instance.what, &xray.instance.why],
    );
    html
}
