//! Renders a diagram with box-drawing characters, fitted to the terminal width.
//!
//! ```text
//!   8000    8001    8002
//!    ◎       │       │    starts ballot 1.8000
//!    ●──────▶┼──────▶│    Prepare 1.8000
//!    ◉◀──────●───────○    Promise 1.8000 ✓ 2 of 3
//! ```

use super::legend::{self, Symbol};
use super::{Arrow, Delivery, Mark, Picture, Row, Shape};
use crate::explain::{join_wrapped, wrap};

/// The minimum terminal width that a diagram assumes, in columns.
pub const WIDTH: usize = 80;
/// The lane width in columns for a narrow terminal and for a wide one. Lanes are narrower if there are too many nodes
/// to fit.
const LANE: (usize, usize) = (8, 16);
/// The least number of columns for labels.
const MIN_LABEL_WIDTH: usize = 22;
const OWN: char = '◉';
const EXTRA_VOTE: char = '○';
const MAJORITY: char = '✓';

/// Renders a picture with this width in columns; each line ends in a line feed.
#[must_use]
pub fn draw(picture: &Picture, width: usize) -> String {
    let lanes = picture.nodes.len().max(1);
    let wanted = (width / 10).clamp(LANE.0, LANE.1);
    let lane = wanted.min(width.saturating_sub(MIN_LABEL_WIDTH) / lanes).max(picture.longest_name() + 1).max(4);
    let grid = Grid { lane, width };
    let mut out = String::new();
    let centred = |name: String| format!("{:lane$}", " ".repeat(lane / 2 - name.chars().count() / 2) + &name);
    push(&mut out, (0..lanes).map(|at| centred(picture.name(at))).collect());
    let blank = vec![' '; lanes * lane];
    if picture.cut {
        grid.write_label(&mut out, &blank, &blank, "…  (earlier rows omitted)");
    }
    for row in &picture.rows {
        grid.row(&mut out, picture, row);
    }
    out
}

/// The legend of a picture, wrapped at this width.
#[must_use]
pub fn legend(picture: &Picture, width: usize) -> Vec<String> {
    let mut entries = Vec::new();
    for (symbol, meaning) in legend::of(picture) {
        let sign = match symbol {
            Symbol::Mark(mark) => mark_symbol(mark).to_string(),
            Symbol::Message(delivery) => String::from_iter(['●', shaft(delivery), head(delivery, true)]),
            Symbol::Own => OWN.to_string(),
            Symbol::ExtraVote => EXTRA_VOTE.to_string(),
            Symbol::Majority => MAJORITY.to_string(),
        };
        entries.push(format!("{sign} {meaning}"));
    }
    if entries.is_empty() {
        return Vec::new();
    }
    join_wrapped(&Vec::from_iter(entries.iter().map(String::as_str)), "   ", width)
}

fn push(out: &mut String, line: String) {
    out.push_str(line.trim_end());
    out.push('\n');
}

struct Grid {
    lane: usize,
    width: usize,
}

impl Grid {
    /// The column of a lane's line.
    const fn x(&self, lane: usize) -> usize {
        lane * self.lane + self.lane / 2
    }

    fn row(&self, out: &mut String, picture: &Picture, row: &Row) {
        let mut label = row.label.clone();
        if let Some(quorum) = &row.quorum {
            label.push_str(&format!(" {MAJORITY} {} of {}", quorum.lanes.len(), picture.acceptors()));
        }
        label.extend(row.delivery_note().map(|delivery| format!("  {delivery}")));
        let lanes = self.lanes(picture, row);
        let mut cells = lanes.clone();
        if let Shape::Marks(mark, lanes) = &row.shape {
            lanes.iter().for_each(|&lane| cells[self.x(lane)] = mark_symbol(*mark));
        }
        let arrows = || row.arrows().iter().filter(|arrow| arrow.from != arrow.to);
        arrows().for_each(|arrow| self.stroke(&mut cells, arrow));
        // Mark every voter of the majority, even if its vote was drawn in an earlier row, so that "3 of 5" appears
        // beside three marks.
        row.quorum.iter().flat_map(|quorum| &quorum.lanes).for_each(|&lane| cells[self.x(lane)] = MAJORITY);
        for arrow in arrows() {
            let (from, to) = (self.x(arrow.from), self.x(arrow.to));
            cells[from] = if row.is_extra_vote(arrow) { EXTRA_VOTE } else { '●' };
            cells[if from < to { to - 1 } else { to + 1 }] = head(arrow.fate, from < to);
        }
        if let Some(lane) = row.own_vote() {
            cells[self.x(lane)] = OWN;
        }
        self.write_label(out, &cells, &lanes, &label);
    }

    /// The characters that draw the lane lines in a row. The lane of a crashed node is left blank.
    fn lanes(&self, picture: &Picture, row: &Row) -> Vec<char> {
        let mut cells = vec![' '; picture.nodes.len() * self.lane];
        for lane in 0..picture.nodes.len() {
            cells[self.x(lane)] = if row.down.contains(&lane) { ' ' } else { '│' };
        }
        cells
    }

    /// Writes the lane characters `first`, followed by the label. If the label wraps, each continuation line starts
    /// with the lane characters `further`.
    fn write_label(&self, out: &mut String, first: &[char], further: &[char], label: &str) {
        let space = self.width.saturating_sub(first.len() + 1);
        let parts = if label.chars().count() <= space { vec![label.to_owned()] } else { wrap(label, space) };
        for (at, part) in parts.iter().enumerate() {
            push(out, format!("{} {part}", String::from_iter(if at == 0 { first } else { further })));
        }
    }

    /// Draws an arrow's shaft.
    fn stroke(&self, cells: &mut [char], arrow: &Arrow) {
        let (from, to) = (self.x(arrow.from), self.x(arrow.to));
        for cell in &mut cells[from.min(to) + 1..from.max(to)] {
            *cell = if matches!(*cell, '│' | '┼') { '┼' } else { shaft(arrow.fate) };
        }
    }
}

const fn shaft(delivery: Delivery) -> char {
    if matches!(delivery, Delivery::Arrives | Delivery::Lost) { '─' } else { '┄' }
}

const fn head(delivery: Delivery, points_right: bool) -> char {
    match (delivery, points_right) {
        (Delivery::Lost, _) => '✗',
        (Delivery::Held, _) => '▯',
        (_, true) => '▶',
        (_, false) => '◀',
    }
}

const fn mark_symbol(mark: Mark) -> char {
    match mark {
        Mark::Begins => '◎',
        Mark::Knows => '★',
        Mark::Answers => '◆',
        Mark::Crashes => '╳',
        Mark::Starts => '┬',
        Mark::Asked => '◇',
        Mark::Other => '□',
    }
}
