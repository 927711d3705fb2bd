//! Renders a diagram as SVG: one long column for a handout or web page, or several columns for a slide.
//!
//! Time runs downwards, the voters of a majority are shaded, and a legend explains the symbols.

mod column;
mod style;
mod symbols;

use std::ops::Range;

use column::{Column, HEADER};
pub(super) use style::theme_css;
pub use style::{Theme, class_of, stylesheet};

use super::{Picture, legend};

/// The lane spacing in a single long column, and the minimum spacing on a slide.
const LANE: f64 = 84.0;
const SLIDE_LANE: f64 = 56.0;
/// The height of a line of the legend.
const LEGEND: f64 = 26.0;
/// The empty border of a slide.
const MARGIN: f64 = 14.0;
/// The most columns on a slide.
const COLUMNS: usize = 24;

/// A picture on a slide.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Slide {
    /// The SVG file.
    pub svg: String,
    /// Whether the slide has too many rows to be legible: the labels are smaller than 1/80 of the slide's shorter side.
    pub is_crowded: bool,
}

/// Renders a picture as a light SVG file with one column.
#[must_use]
pub fn draw(picture: &Picture) -> String {
    themed(picture, Theme::Light)
}

/// Like [`draw`], with a theme.
#[must_use]
pub fn themed(picture: &Picture, theme: Theme) -> String {
    draw_single_column(picture, Column::new(picture, LANE), Some(theme))
}

/// Renders a picture for a page that has [`stylesheet`]. The element has no inline style and no ids.
///
/// Row `i`, counted from 0, is `<g class="r" data-step="i">`. The class `now` highlights a row, and `later` hides it.
#[must_use]
pub fn embedded(picture: &Picture) -> String {
    draw_single_column(picture, Column::new(picture, LANE), None)
}

/// [`lane_names`] and [`embedded`] for a phone: the lanes share a fixed width, and each label is above its row.
#[must_use]
pub fn narrow(picture: &Picture) -> (String, String) {
    let column = Column::narrow(picture);
    (svg_strip((column.width(), HEADER), &column.names()), draw_single_column(picture, column, None))
}

/// Renders only the lane names at the top of [`embedded`], so that a page can keep them visible while the rows scroll.
#[must_use]
pub fn lane_names(picture: &Picture) -> String {
    let column = Column::new(picture, LANE);
    svg_strip((column.width(), HEADER), &column.names())
}

/// Renders only the legend at the bottom of [`embedded`], so that a page can keep it visible while the rows scroll.
pub(super) fn legend(picture: &Picture) -> String {
    let width = Column::new(picture, LANE).width();
    let (legend, height) = draw_legend(picture, width);
    svg_strip((width, height), &(symbols::rect("paper", (0.0, 0.0), (width, height), 0.0) + &legend))
}

fn svg_strip((width, height): (f64, f64), body: &str) -> String {
    format!(
        "<svg class=\"spacetime\" width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\" \
         aria-hidden=\"true\">{body}</svg>"
    )
}

fn draw_single_column(picture: &Picture, column: Column<'_>, theme: Option<Theme>) -> String {
    let rows = 0..picture.rows.len();
    let (legend, legend_height) = draw_legend(picture, column.width());
    let bottom = column.height(rows.clone());
    let size = (column.width(), bottom + legend_height);
    element(size, size, theme, &(column.draw(rows) + &translate((0.0, bottom), &legend)))
}

/// Renders a picture with this width and height in pixels, in the number of columns that makes its text largest.
#[must_use]
pub fn slide(picture: &Picture, theme: Theme, (width, height): (u32, u32)) -> Slide {
    let size = (f64::from(width.max(1)), f64::from(height.max(1)));
    let aspect = size.0 / size.1;
    let mut column = Column::new(picture, SLIDE_LANE);
    let tallest = |column: &Column<'_>, parts: &[Range<usize>]| {
        parts.iter().map(|rows| column.height(rows.clone())).fold(HEADER, f64::max)
    };
    // Computes how wide a slide must be, in the picture's units, to hold the rows when they are split into these
    // columns.
    let needed = |parts: &[Range<usize>]| {
        let (wide, high) = (column.width() * parts.len() as f64 + 2.0 * MARGIN, tallest(&column, parts) + 2.0 * MARGIN);
        wide.max((high + draw_legend(picture, wide.max(high * aspect)).1) * aspect)
    };
    let splits = (1..=COLUMNS).map(|count| split(picture, &column, count));
    let parts = splits.min_by(|one, other| needed(one).total_cmp(&needed(other))).unwrap_or_default();
    let view = (needed(&parts), needed(&parts) / aspect);
    let (legend, legend_height) = draw_legend(picture, view.0);
    let space = ((view.0 - 2.0 * MARGIN) / parts.len() as f64, view.1 - 2.0 * MARGIN - legend_height);
    column.widen(space.0);
    column.stretch = ((space.1 - HEADER) / (tallest(&column, &parts) - HEADER).max(1.0)).clamp(1.0, 1.5);
    let top = MARGIN + (space.1 - tallest(&column, &parts)) / 2.0;
    let mut body = String::new();
    for (at, rows) in parts.into_iter().enumerate() {
        body += &translate((MARGIN + space.0 * (at as f64 + 0.5) - column.width() / 2.0, top), &column.draw(rows));
    }
    body += &translate((0.0, MARGIN + space.1), &legend);
    Slide { svg: element(size, view, Some(theme), &body), is_crowded: view.0.min(view.1) > 80.0 * 15.0 }
}

/// Divides the rows into at most `count` columns of about the same height.
fn split(picture: &Picture, column: &Column<'_>, count: usize) -> Vec<Range<usize>> {
    let share = (column.height(0..picture.rows.len()) - HEADER) / count as f64;
    let (mut parts, mut start, mut top) = (Vec::new(), 0, 0.0);
    for (at, row) in picture.rows.iter().enumerate() {
        if at > start && top + column.height_of(row) / 2.0 > share * (parts.len() + 1) as f64 {
            parts.push(start..at);
            start = at;
        }
        top += column.height_of(row);
    }
    parts.push(start..picture.rows.len());
    parts
}

/// Renders the legend as centred lines of at most the given width. Returns the SVG and its height.
fn draw_legend(picture: &Picture, width: f64) -> (String, f64) {
    const SPACE: f64 = 14.0;
    let (mut lines, mut line, mut x) = (Vec::new(), String::new(), 0.0);
    for (symbol, meaning) in legend::of(picture) {
        let indent = symbols::sample(symbol, (0.0, 0.0)).1 + 5.0;
        let length = indent + width_of(meaning, 13.0);
        if x + length > width - 2.0 * MARGIN {
            lines.push((std::mem::take(&mut line), std::mem::take(&mut x)));
        }
        line += &(symbols::sample(symbol, (x, 0.0)).0 + &symbols::text("remark", (x + indent, 4.5), meaning));
        x += length + SPACE;
    }
    lines.push((line, x));
    let mut out = String::from("<g class=\"plain key\">");
    for (at, (line, length)) in lines.iter().enumerate() {
        out += &translate(((width - length + SPACE) / 2.0, LEGEND * (at + 1) as f64), line);
    }
    (out + "</g>", LEGEND * lines.len() as f64 + 16.0)
}

fn translate((x, y): (f64, f64), content: &str) -> String {
    format!("<g transform=\"translate({x:.1} {y:.1})\">{content}</g>\n")
}

/// Builds the outer `svg` element, whose view box has the size `view`. If a theme is given, the element includes the
/// theme's style sheet.
fn element((width, height): (f64, f64), view: (f64, f64), theme: Option<Theme>, body: &str) -> String {
    let style = theme.map(|theme| format!("<style>{}</style>\n", theme_css(theme))).unwrap_or_default();
    // The background is a little larger, so that rounding leaves no transparent edge.
    let paper = symbols::rect("paper", (-1.0, -1.0), (view.0 + 2.0, view.1 + 2.0), 0.0);
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" class=\"spacetime\" width=\"{width}\" height=\"{height}\" \
         viewBox=\"0 0 {:.1} {:.1}\" role=\"img\" aria-label=\"A space-time diagram\">\n{style}{paper}\n{body}</svg>\n",
        view.0, view.1
    )
}

/// Estimates the width of a string in DejaVu Sans of this size; the other fonts of the style sheet are no wider.
fn width_of(text: &str, size: f64) -> f64 {
    let width = |c: char| match c {
        ' ' | '.' | ',' | ':' | 'i' | 'j' | 'l' => 0.33,
        'f' | 'r' | 't' => 0.41,
        'm' | 'w' | 'M' | 'W' => 0.98,
        'a'..='z' => 0.61,
        '0'..='9' => 0.64,
        'A'..='Z' => 0.75,
        _ => 1.0,
    };
    text.chars().map(width).sum::<f64>() * size
}

/// Escapes text for XML and drops control characters, which XML forbids.
pub(super) fn escape_xml(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&#39;"),
            '\u{fffe}' | '\u{ffff}' => out.push('·'),
            c if c.is_control() => out.push('·'),
            c => out.push(c),
        }
    }
    out
}
