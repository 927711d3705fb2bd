//! Corrupts every page of the database and every row of every table in every way, on one node, on two, and a different
//! one on each of three. Then it reads and writes everything. Each result is correct, or refused with a reason.
//!
//! The sample also corrupts every page and row in every way, but each time in only one of the three patterns.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use rusqlite::Connection;
use synod_testkit::sample_or_full;

use super::cluster::{ClusterFixture, End, NODES, run_with_fault};

const PAGE: usize = 4096;

/// A corruption pattern: a name and a list of nodes to corrupt. A node is given by its index, and by an offset that is
/// added to the page or row number.
type Pattern = (&'static str, &'static [(usize, usize)]);

const PATTERNS: [Pattern; 3] =
    [("one node", &[(0, 0)]), ("two nodes", &[(0, 0), (1, 0)]), ("another on each", &[(0, 0), (1, 1), (2, 2)])];

/// The patterns for one fault of the page or row with this number. In the sample they take turns.
fn patterns(number: usize, fault: Fault) -> Vec<Pattern> {
    sample_or_full(vec![PATTERNS[(number + fault as usize) % PATTERNS.len()]], PATTERNS.to_vec())
}

/// The number of cases by kind of corruption and outcome.
#[derive(Default)]
struct Tally {
    ends: BTreeMap<(String, End), usize>,
    wrong: Vec<String>,
}

impl Tally {
    fn count(&mut self, kind: String, what: &str, ended: Option<Result<End, String>>) {
        match ended {
            None => {}
            Some(Ok(end)) => *self.ends.entry((kind, end)).or_default() += 1,
            Some(Err(wrong)) => self.wrong.push(format!("{kind}, {what}: {wrong}")),
        }
    }

    /// `least` is the minimum number of cases at full size.
    fn end(&self, of: &str, least: usize) {
        // The sample has a third of them on average: which faults change nothing depends on the pattern.
        let least = sample_or_full(least / 4, least);
        let of_end =
            |wanted| self.ends.iter().filter(|((_, end), _)| *end == wanted).map(|(_, count)| count).sum::<usize>();
        let (repaired, refused, wrong) = (of_end(End::Repaired), of_end(End::Refused), self.wrong.len());
        // Written to the terminal directly, because `cargo test` captures printed output.
        let mut out = std::io::stdout().lock();
        for ((kind, end), count) in &self.ends {
            writeln!(out, "{of}: {kind}: {count} {end:?}").unwrap();
        }
        writeln!(
            out,
            "{of}: {} cases, {repaired} repaired, {refused} refused, {wrong} wrong",
            repaired + refused + wrong
        )
        .unwrap();
        drop(out);
        assert!(self.wrong.is_empty(), "{:#?}", self.wrong);
        assert!(repaired + refused >= least, "{repaired} + {refused}");
        let is_unrepaired = |(kind, end): &(String, End)| kind.ends_with("on one node") && *end == End::Refused;
        assert!(!self.ends.keys().any(is_unrepaired), "two intact nodes can repair the third");
    }
}

/// The control case. It shows that an intact cluster serves calls, because a cluster that refused every call would also
/// give no wrong result.
#[test]
fn cluster_with_intact_directories_serves_all_reads_and_writes() {
    for fixture in [ClusterFixture::new(), ClusterFixture::archiving(), ClusterFixture::killed()] {
        assert_eq!(run_with_fault(&fixture, |_| true), Some(Ok(End::Repaired)));
    }
}

/// The kinds of corruption of a page or a row.
#[derive(Debug, Clone, Copy)]
enum Fault {
    Flipped,
    Zeroed,
    RolledBack,
    Truncated,
}

const FAULTS: [Fault; 4] = [Fault::Flipped, Fault::Zeroed, Fault::RolledBack, Fault::Truncated];

impl Fault {
    /// Corrupts a page; `false` if that changes nothing.
    fn corrupt_page(self, dir: &Path, page: usize, earlier: &Path) -> bool {
        let path = dir.join("node.db");
        let before = fs::read(&path).unwrap();
        let mut bytes = before.clone();
        let at = page * PAGE;
        match self {
            // Flip a bit at a different offset in each page.
            Self::Flipped => bytes[at + page * 1237 % PAGE] ^= 1 << (page % 8),
            Self::Zeroed => bytes[at..at + PAGE].fill(0),
            Self::Truncated => bytes.truncate(at),
            Self::RolledBack => match fs::read(earlier).unwrap().get(at..at + PAGE) {
                Some(page) => bytes[at..at + PAGE].copy_from_slice(page),
                None => return false,
            },
        }
        fs::write(&path, &bytes).unwrap();
        bytes != before
    }
}

fn pages(fixture: &ClusterFixture, faults: &[Fault]) -> Tally {
    let count = |at| usize::try_from(fs::metadata(fixture.databases(at).0).unwrap().len()).unwrap() / PAGE;
    let mut tally = Tally::default();
    for page in 0..count(0) {
        for fault in faults {
            for (pattern, targets) in patterns(page, *fault) {
                let ended = run_with_fault(fixture, |dirs| {
                    let fault = |&(node, further): &(usize, usize)| {
                        let page = (page + further) % count(node);
                        fault.corrupt_page(&dirs[node], page, &fixture.databases(node).1)
                    };
                    targets.iter().map(fault).fold(false, |some, one| some | one)
                });
                tally.count(format!("{fault:?} on {pattern}"), &format!("page {}", page + 1), ended);
            }
        }
    }
    tally
}

#[test]
#[ignore = "slow"]
fn flipped_or_zeroed_pages_give_no_wrong_result() {
    pages(&ClusterFixture::new(), &FAULTS[..2]).end("pages flipped or zeroed", 120);
}

#[test]
#[ignore = "slow"]
fn stale_or_truncated_pages_give_no_wrong_result() {
    pages(&ClusterFixture::new(), &FAULTS[2..]).end("pages put back or cut", 120);
}

/// The entries before the snapshot are compacted, so replay cannot rebuild its state.
#[test]
#[ignore = "slow"]
fn corrupt_state_files_give_no_wrong_result() {
    let fixture = ClusterFixture::new();
    files(&fixture, |node| fixture.states(node)).end("states", 60);
}

#[test]
#[ignore = "slow"]
fn corrupt_vote_files_give_no_wrong_result() {
    let fixture = ClusterFixture::killed();
    files(&fixture, |node| fixture.votes(node)).end("vote files", 60);
}

#[test]
#[ignore = "slow"]
fn corrupt_log_rows_beside_a_vote_file_give_no_wrong_result() {
    rows(&ClusterFixture::killed(), &[Fault::Flipped, Fault::Truncated], |table| table == "log").end("killed", 8);
}

/// Corrupts the used part of a file. `versions` gives a node's file at the end, and at the earlier time.
fn files(fixture: &ClusterFixture, versions: impl Fn(usize) -> (PathBuf, PathBuf)) -> Tally {
    let mut tally = Tally::default();
    let length = fs::read(versions(0).0).unwrap().iter().rposition(|byte| *byte != 0).unwrap() + 1;
    for (number, at) in (0..length).step_by(length / 6).enumerate() {
        for fault in FAULTS {
            for (pattern, targets) in patterns(number, fault) {
                let ended = run_with_fault(fixture, |dirs| {
                    for (node, further) in targets {
                        let (last, earlier) = versions(*node);
                        let file = dirs[*node].join(last.file_name().unwrap());
                        let mut bytes = fs::read(&file).unwrap();
                        let at = (at + further * 100) % bytes.len();
                        match fault {
                            Fault::Flipped => bytes[at] ^= 1 << (at % 8),
                            Fault::Zeroed => bytes[at..].fill(0),
                            Fault::Truncated => bytes.truncate(at),
                            Fault::RolledBack => bytes = fs::read(earlier).unwrap(),
                        }
                        fs::write(&file, bytes).unwrap();
                    }
                    true
                });
                tally.count(format!("{fault:?} on {pattern}"), &format!("byte {at}"), ended);
            }
        }
    }
    tally
}

/// A table's name, its key columns, and its other columns.
struct Table {
    name: String,
    key: Vec<String>,
    others: Vec<String>,
}

fn tables(database: &Path) -> Vec<Table> {
    let connection = Connection::open(database).unwrap();
    let mut statement = connection.prepare("SELECT name FROM sqlite_master WHERE type = 'table'").unwrap();
    let names: Vec<String> = statement.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect();
    let columns = |name: &String| {
        let mut statement = connection.prepare(&format!("PRAGMA table_info({name})")).unwrap();
        let column = |row: &rusqlite::Row<'_>| Ok((row.get::<_, String>(1)?, row.get::<_, i64>(5)? > 0));
        let columns: Vec<(String, bool)> = statement.query_map([], column).unwrap().map(Result::unwrap).collect();
        let of = |is_key| columns.iter().filter(|column| column.1 == is_key).map(|column| column.0.clone()).collect();
        Table { name: name.clone(), key: of(true), others: of(false) }
    };
    names.iter().map(columns).collect()
}

impl Table {
    /// Returns one SQL condition per row, which selects that row by its key.
    fn rows(&self, database: &Path) -> Vec<String> {
        let connection = Connection::open(database).unwrap();
        let key: Vec<String> = self.key.iter().map(|column| format!("'{column} = ' || quote({column})")).collect();
        let words = format!("SELECT {} FROM {} ORDER BY 1", key.join(" || ' AND ' || "), self.name);
        let mut statement = connection.prepare(&words).unwrap();
        statement.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect()
    }

    fn corrupt_row(&self, fault: Fault, dir: &Path, row: &str, earlier: &Path) -> bool {
        let connection = Connection::open(dir.join("node.db")).unwrap();
        let name = &self.name;
        let first = &self.others[0];
        let words = match fault {
            Fault::Flipped => format!(
                "UPDATE {name} SET {first} = CASE typeof({first}) WHEN 'integer' THEN {first} + 1 WHEN 'blob' THEN x'00' \
                 WHEN 'null' THEN 'x' ELSE {first} || '1' END WHERE {row}"
            ),
            Fault::Zeroed => {
                let zero = |column: &String| {
                    format!(
                        "{column} = CASE typeof({column}) WHEN 'integer' THEN 0 WHEN 'blob' THEN zeroblob(length({column})) ELSE '' END"
                    )
                };
                let zeros: Vec<String> = self.others.iter().map(zero).collect();
                format!("UPDATE {name} SET {} WHERE {row}", zeros.join(", "))
            }
            Fault::Truncated => format!("DELETE FROM {name} WHERE {row}"),
            Fault::RolledBack => {
                connection.execute("ATTACH ?1 AS earlier", [earlier.to_str().unwrap()]).unwrap();
                let same = self.key.iter().chain(&self.others).map(|column| format!("mine.{column} IS old.{column}"));
                let same: Vec<String> = same.collect();
                format!(
                    "INSERT OR REPLACE INTO main.{name} SELECT old.* FROM earlier.{name} AS old WHERE {row} AND NOT EXISTS \
                     (SELECT 1 FROM main.{name} AS mine WHERE {})",
                    same.join(" AND ")
                )
            }
        };
        connection.execute(&words, []).unwrap_or_else(|error| panic!("{words}: {error}")) > 0
    }
}

fn rows(fixture: &ClusterFixture, faults: &[Fault], is_wanted: fn(&str) -> bool) -> Tally {
    let mut tally = Tally::default();
    for table in tables(&fixture.databases(0).0).into_iter().filter(|table| is_wanted(&table.name)) {
        let rows: Vec<Vec<String>> = (0..NODES).map(|at| table.rows(&fixture.databases(at).0)).collect();
        for number in 0..rows[0].len() {
            for fault in faults {
                for (pattern, targets) in patterns(number, *fault) {
                    let ended = run_with_fault(fixture, |dirs: &[PathBuf]| {
                        let fault = |&(node, further): &(usize, usize)| {
                            let Some(row) = rows[node].get((number + further) % rows[node].len().max(1)) else {
                                return false;
                            };
                            table.corrupt_row(*fault, &dirs[node], row, &fixture.databases(node).1)
                        };
                        targets.iter().map(fault).fold(false, |some, one| some | one)
                    });
                    let what = format!("{} {}", table.name, rows[0][number]);
                    tally.count(format!("{fault:?} on {pattern}"), &what, ended);
                }
            }
        }
    }
    tally
}

#[test]
#[ignore = "slow"]
fn changed_or_zeroed_rows_give_no_wrong_result() {
    rows(&ClusterFixture::new(), &FAULTS[..2], |_| true).end("rows changed or zeroed", 300);
}

#[test]
#[ignore = "slow"]
fn stale_or_deleted_rows_give_no_wrong_result() {
    rows(&ClusterFixture::new(), &FAULTS[2..], |_| true).end("rows put back or gone", 250);
}

#[test]
#[ignore = "slow"]
fn corrupt_pages_with_an_archive_give_no_wrong_result() {
    pages(&ClusterFixture::archiving(), &FAULTS).end("pages with an archive", 240);
}

#[test]
#[ignore = "slow"]
fn corrupt_archive_rows_give_no_wrong_result() {
    rows(&ClusterFixture::archiving(), &FAULTS, |table| table == "archive").end("rows of the archive", 135);
}

#[test]
#[ignore = "slow"]
fn corrupt_name_index_and_cursor_rows_are_always_repaired() {
    let tally = rows(&ClusterFixture::archiving(), &FAULTS, |table| ["archive_names", "cursors"].contains(&table));
    tally.end("rows of names and cursors", 110);
    assert!(tally.ends.keys().all(|(_, end)| *end == End::Repaired));
}
