//! The report on one submission or a whole class, in all formats.
//!
//! Names and evidence come from submissions and are untrusted, so every format escapes them.

mod export;
mod html;
mod text;

use std::path::{Path, PathBuf};
use std::{fs, slice};

use crate::args::GradeArgs;
use crate::results::{Failure, Grade, Rule};

/// Results, and how to show them.
#[derive(Clone, Copy)]
pub(super) struct Report<'a> {
    pub(super) class: &'a [Grade],
    /// Whether to report a class, even if it has a single submission.
    pub(super) is_class: bool,
    /// The level of `--hints`.
    pub(super) hints: u8,
}

type Format<'a> = fn(&Report<'a>) -> String;

/// The files that the arguments ask for.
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

/// Finds a mistyped path before a class is graded, not after.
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

    /// The broken rule, if the level of hints shows it.
    fn rule(&self, failure: &Failure) -> Option<Rule> {
        (self.hints > 0).then_some(failure.rule)
    }

    /// The hints that the level shows.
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

/// `20 passed, 2 failed, 1 skipped`.
fn counts(graded: &Grade) -> String {
    ["passed", "failed", "skipped"].map(|word| format!("{} {word}", graded.cases_with(word).count())).join(", ")
}

/// Why a submission has lost points, in one line.
fn remark(graded: &Grade) -> String {
    const NAMED: usize = 3;
    if let Some(stop) = &graded.stop {
        return format!("stopped: {}", stop.to_string().lines().next().unwrap_or_default());
    }
    let list = |word| match &graded.cases_with(word).map(|case| &*case.id).collect::<Vec<_>>()[..] {
        [] => None,
        ids if ids.len() <= NAMED => Some(format!("{word}: {}", ids.join(", "))),
        ids => Some(format!("{word}: {} and {} more", ids[..NAMED].join(", "), ids.len() - NAMED)),
    };
    ["failed", "skipped"].into_iter().filter_map(list).collect::<Vec<_>>().join("; ")
}

/// Replaces the characters that steer a terminal or are illegal in XML.
pub(super) fn printable(text: &str) -> String {
    text.replace(|c: char| (c.is_control() && !matches!(c, '\n' | '\t')) || matches!(c, '\u{fffe}' | '\u{ffff}'), "·")
}
