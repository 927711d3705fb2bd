//! Recorded search results: files in `tests/data/record` with one line `NAME: CASE` per target.
//!
//! Finding a case that kills a mutant may take thousands of runs, so the tests only replay it. `tests/refresh` sets
//! `SYNOD_TEST_REFRESH`, which searches for the stale and missing cases and rewrites the file.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::{env, fs};

use comfy_table::{Table, presets};
use rayon::prelude::*;

/// A defect for which a case is recorded.
pub(crate) trait Target: Sync {
    /// Its key in the file.
    fn name(&self) -> String;
    /// The invariant that the case violates with the defect; `None` if the case is stale. Panics if the case also fails
    /// without the defect.
    fn replay(&self, case: &str) -> Option<String>;
    /// Searches for a new case.
    fn search(&self) -> Option<String>;
    /// Cases that resemble a stale one, and are tried before a search.
    fn similar(&self, _stale: &str) -> Vec<String> {
        Vec::new()
    }
}

/// Asserts that the file has a valid case for each target, and no other line.
pub(crate) fn assert_current(file: &str, targets: &[impl Target]) {
    if env::var_os("SYNOD_TEST_REFRESH").is_some() {
        return refresh(file, targets);
    }
    let problems = problems(&read(file), targets);
    assert!(problems.is_empty(), "tests/data/record/{file} is out of date; run tests/refresh\n{}", problems.join("\n"));
}

pub(crate) fn read(file: &str) -> String {
    fs::read_to_string(path(file)).unwrap()
}

pub(crate) fn case_of<'a>(record: &'a str, name: &str) -> Option<&'a str> {
    record.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

fn path(file: &str) -> String {
    format!("{}/../../tests/data/record/{file}", env!("CARGO_MANIFEST_DIR"))
}

/// Lists the stale, missing and orphaned entries, and prints the invariants that the others violate.
fn problems<T: Target>(record: &str, targets: &[T]) -> Vec<String> {
    let replay = |target: &T| (target.name(), case_of(record, &target.name()).map(|case| target.replay(case)));
    let mut results: BTreeMap<_, _> = targets.par_iter().with_max_len(1).map(replay).collect();
    let (mut problems, mut table) = (Vec::new(), Table::new());
    table.load_style(presets::UTF8_BORDERS_ONLY).set_header(["case", "violated invariant"]);
    for line in record.lines() {
        match line.split_once(": ").and_then(|(name, _)| results.remove(name)?) {
            Some(Some(rule)) => _ = table.add_row([line, &rule]),
            Some(None) => problems.push(format!("stale: {line}")),
            None => problems.push(format!("orphaned: {line}")),
        }
    }
    problems.extend(results.keys().map(|name| format!("missing: {name}")));
    if problems.is_empty() {
        eprintln!("{table}");
    }
    problems
}

fn refresh<T: Target>(file: &str, targets: &[T]) {
    let record = read(file);
    let current = |target: &T| {
        let name = target.name();
        let kept = case_of(&record, &name).filter(|case| target.replay(case).is_some());
        let case = kept.map(str::to_owned).or_else(|| {
            let mut similar = case_of(&record, &name).into_iter().flat_map(|stale| target.similar(stale));
            let found = similar.find(|case| target.replay(case).is_some()).or_else(|| target.search());
            // Not `eprintln!`, whose output `cargo test` captures.
            writeln!(io::stderr(), "{name}: {}", found.as_deref().unwrap_or("not found")).unwrap();
            found
        });
        (name, case)
    };
    let cases: BTreeMap<_, _> = targets.par_iter().with_max_len(1).map(current).collect();
    let lines = cases.iter().filter_map(|(name, case)| Some(format!("{name}: {}\n", case.as_ref()?)));
    fs::write(path(file), lines.collect::<String>()).unwrap();
    let survivors: Vec<_> = cases.iter().filter(|(_, case)| case.is_none()).map(|(name, _)| name).collect();
    assert!(survivors.is_empty(), "no seed within the limit kills {survivors:?}");
}

#[test]
#[ignore = "slow"]
fn outdated_entries_are_reported_without_a_search() {
    struct Stub(&'static str);

    impl Target for Stub {
        fn name(&self) -> String {
            self.0.to_owned()
        }

        fn replay(&self, case: &str) -> Option<String> {
            (case == "kills").then(String::new)
        }

        fn search(&self) -> Option<String> {
            panic!("searched for {}", self.0)
        }
    }

    assert_eq!(
        problems("A: kills\nA: twice\nB: misses\nD: kills\n", &["A", "B", "C"].map(Stub)),
        ["orphaned: A: twice", "stale: B: misses", "orphaned: D: kills", "missing: C"]
    );
}
