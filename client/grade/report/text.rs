//! The terminal report. The table comes last, so that it stays on the screen.

use anstyle::{AnsiColor, Style};
use synod_lab::diagram::terminal::{self, WIDTH};
use synod_lab::explain::wrap;

use super::{Report, counts, printable, remark};
use crate::results::{Failure, Grade, Verdict};

/// How many failures get their schedule and diagram. Early in a lab all cases fail, mostly for one reason.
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
        let failures: Vec<_> = graded.cases.iter().filter_map(|case| Some((case, case.failure()?))).collect();
        for (case, failure) in failures.iter().take(IN_FULL) {
            lines.push(paint(AnsiColor::Red.on_default().bold(), format!("{}: {}", case.id, case.title)));
            lines.extend([self.failure_text(failure), String::new()]);
        }
        let width = graded.cases.iter().map(|case| case.id.len()).max().unwrap_or(0);
        for (at, case) in graded.cases.iter().enumerate() {
            let colour = match case.verdict {
                Verdict::Passed => AnsiColor::Green,
                Verdict::Skipped(_) => AnsiColor::Yellow,
                Verdict::Failed(_) => AnsiColor::Red,
            };
            let word = paint(colour.on_default(), format!("{:7}", case.verdict.label()));
            lines.push(format!("{word} {:>3}/{:<3} {:width$}  {}", case.score(), case.points, case.id, case.title));
            // Neighbours with the same reason share it.
            if let Verdict::Skipped(why) = &case.verdict
                && graded.cases.get(at + 1).is_none_or(|next| next.verdict != case.verdict)
            {
                lines.extend(paragraph("", &format!("Skipped: {why}.")));
            }
        }
        lines.push(String::new());
        lines.extend(graded.stop.iter().map(|stop| format!("Stopped: {}", printable(&stop.to_string()))));
        let total = format!("{}: {} of {} points", printable(&graded.name), graded.score(), graded.possible());
        let seconds = graded.duration.as_secs_f64();
        lines.push(format!("{} ({}; {seconds:.1} s)", paint(Style::new().bold(), total), counts(graded)));
        if let Some((next, _)) = failures.get(IN_FULL) {
            lines.push(format!(
                "The first {IN_FULL} failures are explained above. For more, use --case {} or --html FILE",
                next.id
            ));
        }
        lines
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
            let (score, possible, seconds) = (graded.score(), graded.possible(), graded.duration.as_secs());
            printable(&format!("{:width$}  {score:>4}/{possible:<4} {seconds:>3} s  {}", graded.name, remark(graded)))
        };
        self.class.iter().map(line).chain([String::new(), self.summary()]).collect()
    }

    /// A class in one sentence.
    pub(super) fn summary(&self) -> String {
        let mean = self.class.iter().map(Grade::score).sum::<f64>() / self.class.len() as f64;
        let full = self.class.iter().filter(|graded| remark(graded).is_empty()).count();
        format!("{} graded, {full} passed every case; the mean score is {mean:.1} points.", self.class.len())
    }
}

fn paragraph(heading: &str, text: &str) -> Vec<String> {
    let text = printable(text);
    let lines = text.lines().flat_map(|line| wrap(line, WIDTH - INDENT)).enumerate();
    lines.map(|(at, line)| format!("  {:1$}{line}", if at == 0 { heading } else { "" }, INDENT - 2)).collect()
}
