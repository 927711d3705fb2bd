//! The report on one submission or a whole class, in all formats.
//!
//! Names and evidence come from submissions and are untrusted, so every format escapes them.

mod export;
mod html;
mod text;

use std::path::{Path, PathBuf};
use std::{fs, slice};

use crate::args::GradeArgs;
use crate::defects::Defect;
use crate::results::{CaseResult, Failure, Grade, Rule, Verdict};

const UNGRADED: &str = "could not be graded";
const DISAGREEMENT: &str = "With this defect, two values can be chosen:";

/// The results and the display options.
#[derive(Clone, Copy)]
pub(super) struct Report<'a> {
    pub(super) class: &'a [Grade],
    /// Whether to report a class, even if it has a single submission.
    pub(super) is_class: bool,
    /// The level of `--hints`.
    pub(super) hints: u8,
}

type Format<'a> = fn(&Report<'a>) -> String;

/// The requested report files, each with its format.
fn files<'a>(args: &GradeArgs) -> impl Iterator<Item = (&PathBuf, Format<'a>)> {
    let formats: [(_, Format<'a>); 5] = [
        (&args.html, Report::html),
        (&args.json, Report::json),
        (&args.gradescope, Report::gradescope),
        (&args.junit, Report::junit),
        (&args.csv, Report::csv),
    ];
    formats.into_iter().filter_map(|(path, format)| Some((path.as_ref()?, format)))
}

/// Checks the report paths in advance, so that a typo is not discovered after a whole class was graded.
pub(super) fn check_paths(args: &GradeArgs) -> Result<(), String> {
    for (path, _) in files(args) {
        let dir = path.parent().unwrap_or(path);
        if path.is_dir() || !(Path::new(".").join(dir).is_dir() || args.reports.as_deref() == Some(dir)) {
            return Err(format!("cannot write {}: expected a file in an existing directory", path.display()));
        }
        if path.extension().is_some_and(|extension| extension == "toml") {
            return Err(format!("{} looks like a lab file; choose another file for the report", path.display()));
        }
    }
    Ok(())
}

impl Report<'_> {
    /// Writes as many of the files as it can.
    pub(super) fn write_files(&self, args: &GradeArgs) -> Result<(), String> {
        let mut texts: Vec<_> = files(args).map(|(path, format)| (path.clone(), format(self))).collect();
        if let Some(dir) = &args.reports {
            // If this fails, writing the files reports the error.
            _ = fs::create_dir_all(dir);
            for graded in self.class {
                let own = Report { class: slice::from_ref(graded), is_class: false, ..*self };
                texts.push((dir.join(format!("{}.html", graded.name.replace('/', "-"))), own.html()));
            }
        }
        let write = |(path, text): (PathBuf, String)| {
            fs::write(&path, text).map_err(|error| format!("cannot write {}: {error}", path.display())).err()
        };
        let errors: Vec<String> = texts.into_iter().filter_map(write).collect();
        if errors.is_empty() { Ok(()) } else { Err(errors.join("\n")) }
    }

    /// The violated rule, if the hint level includes it.
    fn rule(&self, failure: &Failure) -> Option<Rule> {
        (self.hints > 0).then_some(failure.rule)
    }

    /// The hints that the hint level includes.
    fn hints(&self, failure: &Failure) -> Vec<&'static str> {
        failure.rule.hints.into_iter().take(self.hints.saturating_sub(1).into()).collect()
    }

    /// The paragraphs that explain a failure, each with its heading.
    fn explanation(&self, failure: &Failure) -> Vec<(&'static str, String)> {
        let rule =
            self.rule(failure).map(|rule| ("Rule", format!("{}: {}\n({})", rule.name, rule.statement, rule.source)));
        let hints = self.hints(failure).into_iter().map(|hint| ("Hint", hint.to_owned()));
        let seed = failure.seed.map(|seed| ("Seed", format!("Reproduce with --seed {seed} --schedules 1")));
        [("Seen", failure.evidence.clone())].into_iter().chain(rule).chain(hints).chain(seed).collect()
    }
}

/// The verdict counts: `20 passed, 2 failed, 1 skipped`.
fn counts(graded: &Grade) -> String {
    ["passed", "failed", "skipped"].map(|word| format!("{} {word}", graded.cases_with(word).count())).join(", ")
}

/// The score: `60 of 100 points`.
fn total(graded: &Grade) -> String {
    graded.score().map_or_else(|| UNGRADED.to_owned(), |score| format!("{score} of {} points", graded.possible()))
}

/// The heading of a defect: `Constant ballot (safety; costs 40 points)`.
fn headline(defect: &Defect<'_>) -> String {
    let kind = match () {
        () if defect.needs_no_fault() => "two values are chosen without any fault; ",
        () if defect.is_safety() => "safety; ",
        () => "",
    };
    let plural = if defect.cost == 1.0 { "" } else { "s" };
    format!("{} ({kind}costs {} point{plural})", defect.title, defect.cost)
}

/// The points to display for a case, if they count towards the score.
fn points(graded: &Grade, case: &CaseResult) -> Option<(f64, f64)> {
    let counts = graded.deductions.is_none() || matches!(case.verdict, Verdict::Skipped(_));
    (counts && graded.stop.is_none()).then(|| (case.score(), case.points))
}

/// The cases to list: none if grading has stopped without a verdict.
fn listed_cases(graded: &Grade) -> &[CaseResult] {
    let is_void = graded.stop.is_some() && graded.cases_with("skipped").count() == graded.cases.len();
    if is_void { &[] } else { &graded.cases }
}

/// Why a submission has lost points, in one line.
fn remark(graded: &Grade) -> String {
    const NAMED: usize = 3;
    if let Some(stop) = &graded.stop {
        return format!("{UNGRADED}: {}", stop.to_string().lines().next().unwrap_or_default());
    }
    let skipped: Vec<_> = graded.cases_with("skipped").filter(|case| case.is_required).map(|case| &*case.id).collect();
    let skipped = match &skipped[..] {
        [] => None,
        ids if ids.len() <= NAMED => Some(format!("skipped: {}", ids.join(", "))),
        ids => Some(format!("skipped: {} and {} more", ids[..NAMED].join(", "), ids.len() - NAMED)),
    };
    graded.defects().iter().map(|defect| defect.title).chain(skipped.as_deref()).collect::<Vec<_>>().join("; ")
}

/// Replaces terminal control characters and characters that are illegal in XML.
pub(super) fn printable(text: &str) -> String {
    text.replace(|c: char| (c.is_control() && !matches!(c, '\n' | '\t')) || matches!(c, '\u{fffe}' | '\u{ffff}'), "·")
}
