//! Exports a sequence diagram in Mermaid syntax, which many editors and wikis render.

use std::fmt::Write as _;

use super::{Delivery, Picture, Shape};

/// Renders a picture in Mermaid's syntax.
#[must_use]
pub fn draw(picture: &Picture) -> String {
    let mut out = String::from("sequenceDiagram\n");
    // Writing to a String cannot fail, here and below.
    for node in &picture.nodes {
        _ = writeln!(out, "    participant n{node} as {}", escape(&picture.names.node(*node)));
    }
    let name = |lane: usize| picture.nodes.get(lane).map_or_else(String::new, |node| format!("n{node}"));
    for row in &picture.rows {
        let label = escape(&row.label);
        match &row.shape {
            Shape::Marks(_, lanes) if lanes.is_empty() => {
                if let (Some(first), Some(last)) = (picture.nodes.first(), picture.nodes.last()) {
                    _ = writeln!(out, "    Note over n{first},n{last}: {label}");
                }
            }
            Shape::Marks(_, lanes) => {
                for &lane in lanes {
                    _ = writeln!(out, "    Note over {}: {label}", name(lane));
                }
            }
            Shape::Arrows(arrows) => {
                for arrow in arrows {
                    let line = match arrow.fate {
                        Delivery::Arrives => "->>",
                        Delivery::Lost => "-x",
                        Delivery::Held | Delivery::Open => "--)",
                    };
                    let label = escape(&arrow.label);
                    let more = arrow.delivery_note().map(|delivery| format!(" ({delivery})")).unwrap_or_default();
                    _ = writeln!(out, "    {}{line}{}: {label}{more}", name(arrow.from), name(arrow.to));
                }
                if let Some(quorum) = &row.quorum
                    && let (Some(&first), Some(&last)) = (quorum.lanes.first(), quorum.lanes.last())
                {
                    let nodes: Vec<String> = quorum.lanes.iter().map(|&lane| escape(&picture.name(lane))).collect();
                    let over = format!("{},{}", name(first), name(last));
                    _ = writeln!(out, "    Note over {over}: a majority {}: {}", quorum.what, nodes.join(" "));
                }
            }
        }
    }
    out
}

/// Replaces the characters that end a label or begin an escape sequence with their character codes.
fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '#' | ';' | '<' | '>' | '"' | '%' | '{' | '}' => _ = write!(out, "#{};", u32::from(c)),
            c => out.push(c),
        }
    }
    out
}
