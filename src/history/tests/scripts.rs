//! Known valid and invalid histories, in `tests/data/histories`; the scripts in `tests/data/scripts/histories` describe each one
//! and hold the checker's report.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::BufReader;

use synod_testkit::root;
use synod_testkit::scripts::{self, Args, Fallible, Interpreter, word};

use super::*;

/// The histories that the scripts have checked.
#[derive(Default)]
struct Checked(BTreeSet<String>);

impl Interpreter for Checked {
    fn command(&mut self, _: &str, args: &mut Args<'_>) -> Fallible<String> {
        let name = format!("{}.jsonl", word(args)?);
        let file = BufReader::new(File::open(root().join("tests/data/histories").join(&name))?);
        let report = check(&History::read(file)?, Options::default())?;
        let (folder, _) = name.split_once('/').ok_or("valid or invalid?")?;
        assert_eq!(folder, if report.is_valid() { "valid" } else { "invalid" }, "{name}: {report:?}");
        self.0.insert(name);
        let witnesses: Vec<String> = report.witnesses().map(ToString::to_string).collect();
        Ok(if witnesses.is_empty() { "valid".to_owned() } else { witnesses.join("\n") })
    }
}

#[test]
fn known_histories_get_expected_verdicts() {
    let mut checked = Checked::default();
    scripts::list(&["histories"]).iter().for_each(|script| scripts::run(&mut checked, script));
    let in_folder = |folder: &'static str| {
        let files = root().join("tests/data/histories").join(folder).read_dir().unwrap();
        files.map(move |file| format!("{folder}/{}", file.unwrap().file_name().display()))
    };
    let all: BTreeSet<String> = in_folder("valid").chain(in_folder("invalid")).collect();
    assert_eq!(checked.0, all, "every history is checked by a script");
}
