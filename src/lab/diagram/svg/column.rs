//! Draws consecutive rows of a diagram below the lane names.

use std::ops::Range;

use super::style::class_of;
use super::symbols::{self, path, rect, text};
use super::{escaped, width_of};
use crate::diagram::{Arrow, Delivery, Mark, Picture, Row, Shape};

/// The height of the lanes' names.
pub(super) const NAMES: f64 = 34.0;
/// The position of the first lane; the rows' numbers stand left of it.
const LEFT: f64 = 54.0;
/// The space between the last lane and the labels.
const GAP: f64 = 26.0;
/// How far a message descends on its way from the first lane to the last.
const DESCENT: f64 = 16.0;

/// The measures of a column.
#[derive(Clone, Copy)]
pub(super) struct Column<'a> {
    picture: &'a Picture,
    /// The position of the first lane.
    left: f64,
    /// The distance between two lanes.
    lane: f64,
    /// The width of the labels.
    label_width: f64,
    /// The factor by which rows are higher than they must be.
    pub(super) stretch: f64,
}

impl<'a> Column<'a> {
    /// A column with this distance between its lanes, or more if their names need it.
    pub(super) fn new(picture: &'a Picture, lane: f64) -> Self {
        let name = (0..picture.nodes.len()).map(|lane| width_of(&picture.name(lane), 19.0)).fold(0.0, f64::max);
        let label_width = picture.rows.iter().map(|row| {
            let label = width_of(&row.label, if row.is_key { 17.0 } else { 15.0 });
            label + row.fate().map_or(0.0, |fate| width_of(&fate, 13.0) + 8.0)
        });
        let label_width = label_width.fold(200.0, f64::max);
        Self { picture, left: LEFT.max(name / 2.0), lane: lane.max(name + 8.0), label_width, stretch: 1.0 }
    }

    /// Moves the lanes apart towards this width, but at most to twice their distance.
    pub(super) fn widen(&mut self, width: f64) {
        self.lane += ((width - self.width()) / self.gaps()).clamp(0.0, self.lane);
    }

    pub(super) fn width(&self) -> f64 {
        (self.labels() + self.label_width + 10.0).ceil()
    }

    pub(super) fn height(&self, rows: Range<usize>) -> f64 {
        NAMES + self.picture.rows[rows].iter().map(|row| self.height_of(row)).sum::<f64>()
    }

    pub(super) fn height_of(&self, row: &Row) -> f64 {
        let least = match row.shape {
            _ if row.quorum.is_some() => 42.0,
            Shape::Arrows(_) => 31.0,
            Shape::Marks(..) => 26.0,
        };
        least * self.stretch
    }

    fn gaps(&self) -> f64 {
        self.picture.nodes.len().saturating_sub(1).max(1) as f64
    }

    fn x(&self, lane: usize) -> f64 {
        self.left + self.lane * lane as f64
    }

    fn labels(&self) -> f64 {
        self.left + self.lane * self.gaps() + GAP
    }

    pub(super) fn names(&self) -> String {
        let name = |lane| text("name", (self.x(lane), NAMES - 10.0), &escaped(&self.picture.name(lane)));
        let names: String = (0..self.picture.nodes.len()).map(name).collect();
        format!("<g class=\"heads\">{}{names}</g>\n", rect("paper", (0.0, 0.0), (self.width(), NAMES), 0.0))
    }

    /// The names, the lanes, and a group of class `r` for each row.
    pub(super) fn draw(&self, rows: Range<usize>) -> String {
        let mut out = self.names();
        if self.picture.cut && rows.start == 0 {
            out += &text("remark", (self.labels() + 8.0, NAMES - 10.0), "earlier rows omitted");
        }
        (0..self.picture.nodes.len()).for_each(|lane| out += &self.lane(lane, rows.clone()));
        let mut top = NAMES;
        for at in rows {
            let row = &self.picture.rows[at];
            let height = self.height_of(row);
            let middle = top + height / 2.0;
            out += &format!("\n<g class=\"r\" data-step=\"{at}\"><g class=\"{}\">", class_of(row.tone));
            out += &rect("focus", (0.0, top), (self.width(), height), 6.0);
            out += &text("number", (29.0, middle + 4.0), &(at + 1).to_string());
            for &lane in row.quorum.iter().flat_map(|quorum| &quorum.lanes) {
                out += &rect("voter", (self.x(lane) - 13.0, middle - 19.0), (26.0, 38.0), 13.0);
            }
            if let Shape::Marks(mark, lanes) = &row.shape {
                out.extend(lanes.iter().map(|&lane| symbols::mark(*mark, (self.x(lane), middle))));
            }
            out += &self.arrows(row, middle);
            out += &self.label(row, middle);
            out += "</g></g>";
            top += height;
        }
        out + "\n"
    }

    /// The line of a lane, with a gap from each crash to the next start.
    fn lane(&self, lane: usize, rows: Range<usize>) -> String {
        let mut parts: Vec<(bool, f64)> = Vec::new();
        for row in &self.picture.rows[rows] {
            let is_up = !row.down.contains(&lane);
            let changes = [Mark::Crashes, Mark::Starts].iter().any(|&mark| row.marked(mark).contains(&lane));
            for is_drawn in [is_up != changes, is_up] {
                match parts.last_mut().filter(|(last, _)| *last == is_drawn) {
                    Some((_, length)) => *length += self.height_of(row) / 2.0,
                    None => parts.push((is_drawn, self.height_of(row) / 2.0)),
                }
            }
        }
        let part = |(is_drawn, length): (bool, f64)| format!("{}{length:.1}", if is_drawn { "v" } else { "m0 " });
        path("lane", (self.x(lane), NAMES), &parts.into_iter().map(part).collect::<String>())
    }

    /// The messages of a row share one node, the hub. Those on one side of it lie on one line, which has a dot at each
    /// sender and a head at each receiver. So no arrow hides another, however low the row is.
    fn arrows(&self, row: &Row, middle: f64) -> String {
        let arrows = row.arrows();
        let Some(first) = arrows.first() else { return String::new() };
        let fans_out = arrows.iter().all(|arrow| arrow.from == first.from);
        let (hub, direction) = if fans_out { (first.from, 1.0) } else { (first.to, -1.0) };
        let length = |arrow: &Arrow| arrow.from.abs_diff(arrow.to);
        let reach = arrows.iter().map(length).max().unwrap_or(0) as f64;
        let point = |x: f64| {
            let lanes = (x - self.x(hub)).abs() / self.lane;
            (x, middle + direction * (lanes - reach / 2.0) * DESCENT / self.gaps().max(3.0))
        };
        let (mut shafts, mut ends) = (String::new(), String::new());
        for arrow in arrows.iter().filter(|arrow| arrow.from != arrow.to) {
            let points_right = arrow.from < arrow.to;
            let short = match arrow.fate {
                Delivery::Arrives if row.own() == Some(arrow.to) => symbols::OWN,
                Delivery::Arrives => 0.0,
                _ => 16.0,
            };
            let before = |distance: f64| point(self.x(arrow.to) + if points_right { -distance } else { distance });
            let from = point(self.x(arrow.from));
            if !arrows.iter().any(|other| (other.from < other.to) == points_right && length(other) > length(arrow)) {
                shafts += &symbols::shaft(from, before(short + 3.0), arrow.fate);
            }
            let (dot, head) =
                (symbols::sender(from, row.is_spare(arrow)), symbols::head(from, before(short), arrow.fate));
            ends += &format!("<g><title>{}</title>{dot}{head}</g>", escaped(&arrow.title));
        }
        ends.extend(row.own().map(|lane| symbols::own(point(self.x(lane)))));
        shafts + &ends
    }

    fn label(&self, row: &Row, middle: f64) -> String {
        let mut label = escaped(&row.label);
        label.extend(row.fate().map(|fate| format!(r#" <tspan class="remark" dx="3">{fate}</tspan>"#)));
        let class = if row.is_key { "words bold" } else { "words" };
        let Some(quorum) = &row.quorum else { return text(class, (self.labels(), middle + 5.0), &label) };
        let remark = format!("{} of {} {}: a majority", quorum.lanes.len(), self.picture.nodes.len(), quorum.what);
        text(class, (self.labels(), middle - 2.0), &label) + &text("remark", (self.labels(), middle + 14.0), &remark)
    }
}
