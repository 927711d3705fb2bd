//! The terminal report. The table comes last, so that it stays on the screen.

use anstyle::{AnsiColor, Style};
use synod_lab::diagram::terminal::{self, WIDTH};
use synod_lab::explain::wrap;

use super::{DISAGREEMENT, Report, UNGRADED, counts, headline, listed_cases, points, printable, remark, total};
use crate::defects::Defect;
use crate::results::{Failure, Grade, Verdict};

/// How many defects get their schedule and diagram.
const IN_FULL: usize = 3;
/// The column at which the text beside a heading begins.
const INDENT: usize = 9;

impl Report<'_> {
    pub(crate) fn text(&self, colours: bool) -> String {
        let lines = match self.class {
            [graded] if !self.is_class => self.submission_lines(graded, colours),
            _ => self.class_lines(),
        };
        lines.iter().flat_map(|line| [line.trim_end(), "\n"]).collect()
    }

    fn submission_lines(&self, graded: &Grade, colours: bool) -> Vec<String> {
        let paint = |style: Style, text: String| if colours { format!("{style}{text}{style:#}") } else { text };
        let mut lines = Vec::new();
        let (defects, cases) = (graded.defects(), listed_cases(graded));
        let heading = |number: usize, defect| format!("Defect {number}: {}", headline(defect));
        for (number, defect) in (1..).zip(&defects).take(IN_FULL) {
            lines.push(paint(AnsiColor::Red.on_default().bold(), heading(number, defect)));
            lines.extend([self.defect_text(defect), String::new()]);
        }
        for (number, defect) in (1..).zip(&defects).skip(IN_FULL) {
            lines.push(paint(AnsiColor::Red.on_default().bold(), heading(number, defect)));
            lines.extend([format!("  For details, use --case {} or --html FILE", defect.cases()[0]), String::new()]);
        }
        let width = cases.iter().map(|case| case.id.len()).max().unwrap_or(0);
        for (at, case) in cases.iter().enumerate() {
            let colour = match case.verdict {
                Verdict::Passed(_) => AnsiColor::Green,
                Verdict::Skipped(_) => AnsiColor::Yellow,
                Verdict::Failed(_) => AnsiColor::Red,
            };
            let word = paint(colour.on_default(), format!("{:7}", case.verdict.label()));
            let points = points(graded, case).map(|(score, points)| format!("{score:>3}/{points}")).unwrap_or_default();
            lines.push(format!("{word} {points:7} {:width$}  {}", case.id, case.title));
            if let Verdict::Passed(Some(note)) = &case.verdict {
                lines.extend(paragraph("", note));
            }
            // Consecutive cases with the same skip reason print it once.
            if let Verdict::Skipped(why) = &case.verdict
                && graded.cases.get(at + 1).is_none_or(|next| next.verdict != case.verdict)
            {
                lines.extend(paragraph("", &format!("Skipped: {why}.")));
            }
        }
        lines.extend(cases.first().map(|_| String::new()));
        lines.extend(graded.stop.iter().flat_map(|stop| [printable(&stop.to_string()), String::new()]));
        let total = paint(Style::new().bold(), format!("{}: {}", printable(&graded.name), total(graded)));
        let counts = if cases.is_empty() { "no score".to_owned() } else { counts(graded) };
        lines.push(format!("{total} ({counts}; {:.1} s)", graded.duration.as_secs_f64()));
        lines
    }

    /// A defect in full, without colours.
    pub(super) fn defect_text(&self, defect: &Defect<'_>) -> String {
        let mut lines = paragraph("Cases", &defect.cases().join(", "));
        lines.push(self.failure_text(defect.example()));
        if let Some(failure) = defect.disagreement() {
            lines.extend([format!("\n  {DISAGREEMENT}"), Self { hints: 0, ..*self }.failure_text(failure)]);
        }
        lines.join("\n")
    }

    /// A failure in full, without colours.
    pub(super) fn failure_text(&self, failure: &Failure) -> String {
        let mut lines: Vec<String> =
            self.explanation(failure).iter().flat_map(|(heading, text)| paragraph(heading, text)).collect();
        lines.extend(failure.schedule.first().map(|_| String::new()));
        lines.extend(failure.schedule.iter().zip(1..).flat_map(|(step, at)| paragraph(&format!("{at:>4}."), step)));
        if let Some(picture) = &failure.picture {
            lines.extend([String::new(), printable(&terminal::draw(picture, WIDTH))]);
        }
        lines.join("\n")
    }

    fn class_lines(&self) -> Vec<String> {
        let width = self.class.iter().map(|graded| graded.name.chars().count()).max().unwrap_or(0);
        let line = |graded: &Grade| {
            let score = graded.score().map_or_else(|| "-".to_owned(), |score| score.to_string());
            let (possible, seconds) = (graded.possible(), graded.duration.as_secs());
            printable(&format!("{:width$}  {score:>4}/{possible:<4} {seconds:>3} s  {}", graded.name, remark(graded)))
        };
        self.class.iter().map(line).chain([String::new(), self.summary()]).collect()
    }

    /// A one-line summary of a class.
    pub(super) fn summary(&self) -> String {
        let scores: Vec<f64> = self.class.iter().filter_map(Grade::score).collect();
        let full = self.class.iter().filter(|graded| remark(graded).is_empty()).count();
        let (graded, ungraded) = (scores.len(), self.class.len() - scores.len());
        let mean = scores.iter().sum::<f64>() / graded as f64;
        let sentences = [
            (graded > 0)
                .then(|| format!("{graded} graded, {full} passed every case; the mean score is {mean:.1} points.")),
            (ungraded > 0).then(|| format!("{ungraded} {UNGRADED}.")),
        ];
        sentences.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }
}

fn paragraph(heading: &str, text: &str) -> Vec<String> {
    let text = printable(text);
    let lines = text.lines().flat_map(|line| wrap(line, WIDTH - INDENT)).enumerate();
    lines.map(|(at, line)| format!("  {:1$}{line}", if at == 0 { heading } else { "" }, INDENT - 2)).collect()
}
