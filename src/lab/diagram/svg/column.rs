//! Draws consecutive rows of a diagram below the lane names.

use std::ops::Range;

use super::style::class_of;
use super::symbols::{self, path, rect, text};
use super::{escape_xml, width_of};
use crate::diagram::{Arrow, Delivery, Mark, Picture, Row, Shape};
use crate::explain::wrap;

/// The height of the lanes' names.
pub(super) const HEADER: f64 = 34.0;
/// The x position of the first lane; the row numbers are to its left.
const LEFT: f64 = 54.0;
/// The space between the last lane and the labels.
const GAP: f64 = 26.0;
/// How far a message descends on its way from the first lane to the last.
const DESCENT: f64 = 16.0;
/// The width of a narrow column, and the position of its labels.
const NARROW: f64 = 400.0;
const NARROW_LABELS: f64 = 36.0;
/// The line height and line length of the labels in a narrow column.
const LINE: f64 = 19.0;
const LINE_CHARS: usize = 40;

/// The geometry of a column.
#[derive(Clone, Copy)]
pub(super) struct Column<'a> {
    picture: &'a Picture,
    /// The position of the first lane.
    left: f64,
    /// The distance between two lanes.
    lane: f64,
    /// The width of the labels.
    label_width: f64,
    /// The vertical stretch factor of the rows.
    pub(super) stretch: f64,
    /// Whether labels are above their rows, instead of beside them.
    is_narrow: bool,
}

impl<'a> Column<'a> {
    /// Creates a column whose lanes are `lane` units apart. The spacing grows if the node names need more space.
    pub(super) fn new(picture: &'a Picture, lane: f64) -> Self {
        let name = (0..picture.nodes.len()).map(|lane| width_of(&picture.name(lane), 19.0)).fold(0.0, f64::max);
        let label_width = picture.rows.iter().map(|row| {
            let label = width_of(&row.label, if row.is_key { 17.0 } else { 15.0 });
            label + row.delivery_note().map_or(0.0, |fate| width_of(&fate, 13.0) + 8.0)
        });
        let label_width = label_width.fold(200.0, f64::max);
        Self {
            picture,
            left: LEFT.max(name / 2.0),
            lane: lane.max(name + 8.0),
            label_width,
            stretch: 1.0,
            is_narrow: false,
        }
    }

    /// Creates a fixed-width column for small screens. The number of nodes and the length of the labels do not affect
    /// its width.
    pub(super) fn narrow(picture: &'a Picture) -> Self {
        let (lane, label_width) = (NARROW / picture.nodes.len().max(1) as f64, NARROW - NARROW_LABELS - 10.0);
        Self { picture, left: lane / 2.0, lane, label_width, stretch: 1.0, is_narrow: true }
    }

    /// Increases the lane spacing so that the column approaches `width`. The spacing at most doubles.
    pub(super) fn widen(&mut self, width: f64) {
        self.lane += ((width - self.width()) / self.gap_count()).clamp(0.0, self.lane);
    }

    pub(super) fn width(&self) -> f64 {
        (self.label_x() + self.label_width + 10.0).ceil()
    }

    pub(super) fn height(&self, rows: Range<usize>) -> f64 {
        HEADER + self.picture.rows[rows].iter().map(|row| self.height_of(row)).sum::<f64>()
    }

    pub(super) fn height_of(&self, row: &Row) -> f64 {
        let least = match row.shape {
            _ if row.quorum.is_some() => 42.0,
            Shape::Arrows(_) => 31.0,
            Shape::Marks(..) => 26.0,
        };
        least * self.stretch + self.heading_height(row)
    }

    fn heading_height(&self, row: &Row) -> f64 {
        if self.is_narrow { LINE * self.heading_lines(row).len() as f64 } else { 0.0 }
    }

    fn gap_count(&self) -> f64 {
        self.picture.nodes.len().saturating_sub(1).max(1) as f64
    }

    fn x(&self, lane: usize) -> f64 {
        self.left + self.lane * lane as f64
    }

    fn label_x(&self) -> f64 {
        if self.is_narrow { NARROW_LABELS } else { self.left + self.lane * self.gap_count() + GAP }
    }

    pub(super) fn names(&self) -> String {
        let name = |lane| fit_text("name", 19.0, (self.x(lane), HEADER - 10.0), self.lane, &self.picture.name(lane));
        let names: String = (0..self.picture.nodes.len()).map(name).collect();
        format!("<g class=\"heads\">{}{names}</g>\n", rect("paper", (0.0, 0.0), (self.width(), HEADER), 0.0))
    }

    /// Renders the node names, the lane lines, and one SVG group of class `r` per row.
    pub(super) fn draw(&self, rows: Range<usize>) -> String {
        let mut out = self.names();
        if self.picture.cut && rows.start == 0 && !self.is_narrow {
            out += &text("remark", (self.label_x() + 8.0, HEADER - 10.0), "earlier rows omitted");
        }
        (0..self.picture.nodes.len()).for_each(|lane| out += &self.lane(lane, rows.clone()));
        let mut top = HEADER;
        for at in rows {
            let row = &self.picture.rows[at];
            let (height, heading) = (self.height_of(row), self.heading_height(row));
            let middle = top + heading.midpoint(height);
            let step_of = |row: usize| self.picture.steps.get(row).copied().unwrap_or(row);
            let step = step_of(at);
            out += &format!("\n<g class=\"r\" data-step=\"{step}\"><g class=\"{}\">", class_of(row.tone));
            if self.is_narrow {
                // Paint the background behind the label, so that the lane lines do not run through its text.
                out += &rect("paper", (0.0, top), (self.width(), heading), 0.0);
            }
            out += &rect("focus", (0.0, top), (self.width(), height), 6.0);
            let baseline = if self.is_narrow { top + LINE - 4.0 } else { middle + 4.0 };
            if at == 0 || step_of(at - 1) != step {
                out += &text("number", (29.0, baseline), &(step + 1).to_string());
            }
            for &lane in row.quorum.iter().flat_map(|quorum| &quorum.lanes) {
                out += &rect("voter", (self.x(lane) - 13.0, middle - 19.0), (26.0, 38.0), 13.0);
            }
            if let Shape::Marks(mark, lanes) = &row.shape {
                out.extend(lanes.iter().map(|&lane| symbols::mark(*mark, (self.x(lane), middle))));
            }
            out += &self.arrows(row, middle);
            out += &if self.is_narrow { self.heading(row, baseline) } else { self.label(row, middle) };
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
            let changes = [Mark::Crashes, Mark::Starts].iter().any(|&mark| row.lanes_with(mark).contains(&lane));
            let below = (self.height_of(row) - self.heading_height(row)) / 2.0;
            for (is_drawn, height) in [(is_up != changes, self.height_of(row) - below), (is_up, below)] {
                match parts.last_mut().filter(|(last, _)| *last == is_drawn) {
                    Some((_, length)) => *length += height,
                    None => parts.push((is_drawn, height)),
                }
            }
        }
        let part = |(is_drawn, length): (bool, f64)| format!("{}{length:.1}", if is_drawn { "v" } else { "m0 " });
        path("lane", (self.x(lane), HEADER), &parts.into_iter().map(part).collect::<String>())
    }

    /// Draws a row's messages, which all share one sender or one receiver. The arrows on each side of that node merge
    /// into one line, with a dot at each sender and a head at each receiver. So no arrow hides another, however flat
    /// the row is.
    fn arrows(&self, row: &Row, middle: f64) -> String {
        let arrows = row.arrows();
        let Some(first) = arrows.first() else { return String::new() };
        let fans_out = arrows.iter().all(|arrow| arrow.from == first.from);
        let (hub, direction) = if fans_out { (first.from, 1.0) } else { (first.to, -1.0) };
        let length = |arrow: &Arrow| arrow.from.abs_diff(arrow.to);
        let reach = arrows.iter().map(length).max().unwrap_or(0) as f64;
        let point = |x: f64| {
            let lanes = (x - self.x(hub)).abs() / self.lane;
            (x, middle + direction * (lanes - reach / 2.0) * DESCENT / self.gap_count().max(3.0))
        };
        let (mut shafts, mut ends) = (String::new(), String::new());
        for arrow in arrows.iter().filter(|arrow| arrow.from != arrow.to) {
            let points_right = arrow.from < arrow.to;
            let short = match arrow.fate {
                Delivery::Arrives if row.own_vote() == Some(arrow.to) => symbols::OWN,
                Delivery::Arrives => 0.0,
                _ => 16.0,
            };
            let before = |distance: f64| point(self.x(arrow.to) + if points_right { -distance } else { distance });
            let from = point(self.x(arrow.from));
            if !arrows.iter().any(|other| (other.from < other.to) == points_right && length(other) > length(arrow)) {
                shafts += &symbols::shaft(from, before(short + 3.0), arrow.fate);
            }
            let (dot, head) =
                (symbols::sender(from, row.is_extra_vote(arrow)), symbols::head(from, before(short), arrow.fate));
            ends += &format!("<g><title>{}</title>{dot}{head}</g>", escape_xml(&arrow.title));
        }
        ends.extend(row.own_vote().map(|lane| symbols::own_vote(point(self.x(lane)))));
        shafts + &ends
    }

    fn label(&self, row: &Row, middle: f64) -> String {
        let mut label = escape_xml(&row.label);
        label.extend(row.delivery_note().map(|fate| format!(r#" <tspan class="remark" dx="3">{fate}</tspan>"#)));
        let class = if row.is_key { "words bold" } else { "words" };
        let Some(remark) = self.majority(row) else { return text(class, (self.label_x(), middle + 5.0), &label) };
        text(class, (self.label_x(), middle - 2.0), &label) + &text("remark", (self.label_x(), middle + 14.0), &remark)
    }

    fn majority(&self, row: &Row) -> Option<String> {
        let quorum = row.quorum.as_ref()?;
        Some(format!("{} of {} {}: a majority", quorum.lanes.len(), self.picture.acceptors(), quorum.what))
    }

    /// The label of a row in a narrow column.
    fn heading(&self, row: &Row, baseline: f64) -> String {
        let lines = self.heading_lines(row).into_iter().enumerate().map(|(at, (class, size, line))| {
            fit_text(class, size, (self.label_x(), baseline + LINE * at as f64), self.label_width, &line)
        });
        lines.collect()
    }

    /// The lines of a row's label in a narrow column, each with its CSS class and font size.
    fn heading_lines(&self, row: &Row) -> Vec<(&'static str, f64, String)> {
        let (class, size) = if row.is_key { ("words bold", 17.0) } else { ("words", 15.0) };
        let label = row.delivery_note().map_or_else(|| row.label.clone(), |fate| format!("{} ({fate})", row.label));
        let lines = wrap(&label, LINE_CHARS).into_iter().map(|line| (class, size, line));
        lines.chain(self.majority(row).map(|remark| ("remark", 13.0, remark))).collect()
    }
}

/// An SVG `text` element, scaled down if it would exceed `width`.
fn fit_text(class: &str, size: f64, (x, y): (f64, f64), width: f64, words: &str) -> String {
    let (scale, words) = (width / width_of(words, size), escape_xml(words));
    if scale >= 1.0 {
        return text(class, (x, y), &words);
    }
    format!("<g transform=\"translate({x:.1} {y:.1}) scale({scale:.2})\">{}</g>", text(class, (0.0, 0.0), &words))
}
