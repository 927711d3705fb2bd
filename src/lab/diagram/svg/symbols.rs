//! Diagram symbols as SVG elements, in the colour of the enclosing group.

use crate::diagram::legend::Symbol;
use crate::diagram::{Delivery, Mark};

/// The x and y coordinates, from the top left.
pub(super) type Point = (f64, f64);

/// A path that begins at a point and continues with relative commands.
pub(super) fn path(class: &str, (x, y): Point, rest: &str) -> String {
    format!(r#"<path class="{class}" d="M{x:.1} {y:.1}{rest}"/>"#)
}

pub(super) fn rect(class: &str, (x, y): Point, (width, height): (f64, f64), radius: f64) -> String {
    format!(r#"<rect class="{class}" x="{x:.1}" y="{y:.1}" width="{width:.1}" height="{height:.1}" rx="{radius}"/>"#)
}

/// A line of text, which must be escaped already.
pub(super) fn text(class: &str, (x, y): Point, content: &str) -> String {
    format!(r#"<text class="{class}" x="{x:.1}" y="{y:.1}">{content}</text>"#)
}

fn circle(class: &str, (x, y): Point, radius: f64) -> String {
    format!(r#"<circle class="{class}" cx="{x:.1}" cy="{y:.1}" r="{radius}"/>"#)
}

pub(super) fn mark(mark: Mark, at: Point) -> String {
    match mark {
        Mark::Asked => path("hollow", at, "m0 -7l7 7l-7 7l-7 -7z"),
        Mark::Begins => circle("hollow", at, 8.0) + &circle("hollow", at, 3.2),
        Mark::Knows => {
            path("solid", at, "m0 -11l2.8 7.2l7.7 .4l-6 4.9l2 7.4l-6.5 -4.2l-6.5 4.2l2 -7.4l-6 -4.9l7.7 -.4z")
        }
        Mark::Answers => path("solid", at, "m0 -9l9 9l-9 9l-9 -9z"),
        Mark::Crashes => path("line cross", at, "m-8 -8l16 16m0 -16l-16 16"),
        Mark::Starts => path("line", at, "m-8 0h16m-8 0v9"),
        Mark::Other => path("hollow", at, "m-5 -5h10v10h-10z"),
    }
}

/// The dot at a message's sender.
pub(super) fn sender(at: Point, is_extra_vote: bool) -> String {
    if is_extra_vote { circle("hollow", at, 3.5) } else { circle("solid", at, 4.5) }
}

/// The radius of [`own_vote`].
pub(super) const OWN: f64 = 9.0;

/// The ring that marks a proposer's own vote.
pub(super) fn own_vote(at: Point) -> String {
    circle("solid", at, OWN) + &path("line inverse", at, "m-4.5 0l3 3.5l6 -7")
}

pub(super) fn shaft(from: Point, (x, y): Point, delivery: Delivery) -> String {
    let class = if matches!(delivery, Delivery::Held | Delivery::Open) { "line waits" } else { "line shaft" };
    path(class, from, &format!("L{x:.1} {y:.1}"))
}

/// Draws the arrowhead of a message that travels from the point `from` to the point `at`.
pub(super) fn head(from: Point, at: Point, delivery: Delivery) -> String {
    let class = match delivery {
        Delivery::Lost => return path("line cross", at, "m-5 -5l10 10m0 -10l-10 10"),
        Delivery::Held => return path("hollow gate", at, "m-3.5 -7h7v14h-7z"),
        Delivery::Arrives => "solid",
        Delivery::Open => "hollow",
    };
    let (dy, dx) = (at.1 - from.1).atan2(at.0 - from.0).sin_cos();
    let corner = |side: f64| format!("L{:.1} {:.1}", at.0 - dx * 12.0 - dy * side, at.1 - dy * 12.0 + dx * side);
    path(class, at, &format!("{}{}z", corner(5.5), corner(-5.5)))
}

/// Draws a legend symbol at the given point. Returns the SVG and the symbol's width.
pub(super) fn sample(symbol: Symbol, (x, y): Point) -> (String, f64) {
    let centre = (x + 10.0, y);
    match symbol {
        Symbol::Mark(kind) => (mark(kind, centre), 20.0),
        Symbol::Own => (own_vote(centre), 20.0),
        Symbol::ExtraVote => (sender(centre, true), 16.0),
        Symbol::Majority => (rect("voter", (x + 2.0, y - 10.0), (16.0, 20.0), 8.0), 20.0),
        Symbol::Message(delivery) => {
            let (from, to) = ((x + 5.0, y), (x + 32.0, y));
            (shaft(from, to, delivery) + &sender(from, false) + &head(from, to, delivery), 37.0)
        }
    }
}
