//! Golden files: recorded output that a change must reproduce, or record again on purpose.

use std::{env, fs};

use crate::{markdown_files, root};

/// Begins a part of the README or the guide that is made from definitions. What follows is the path of the definitions
/// and, behind a colon, what is wanted of them.
const BEGIN: &str = "\n<!-- made from ";
const END: &str = "<!-- end -->";

/// Compares with what is recorded in `tests/data/record/`, or records it if `UPDATE_GOLDENFILES` is set.
#[track_caller]
pub fn golden(name: &str, text: &str) {
    keep(&format!("tests/data/record/{name}"), text);
}

/// Compares the tables of the README and the guide with what `make` makes of the definitions below `folder`, or writes
/// them anew if `UPDATE_GOLDENFILES` is set. `make` is given the path of the definitions, and what is wanted of them.
pub fn golden_tables(folder: &str, make: impl Fn(&str, &str) -> String) {
    let root = root();
    for file in markdown_files() {
        let recorded = fs::read_to_string(root.join(&file)).unwrap();
        let (mut text, mut rest) = (String::new(), &*recorded);
        while let Some((before, behind)) = rest.split_once(BEGIN) {
            let (what, behind) = behind.split_once(" -->\n").unwrap_or_else(|| panic!("{file}: a mark without end"));
            let (table, behind) = behind.split_once(END).unwrap_or_else(|| panic!("{file}: no end of {what}"));
            let (path, wanted) = what.split_once(": ").unwrap_or((what, ""));
            let made = path.starts_with(folder).then(|| format!("\n{}\n", make(path, wanted)));
            text.extend([before, BEGIN, what, " -->\n", made.as_deref().unwrap_or(table), END]);
            rest = behind;
        }
        text.push_str(rest);
        // Other tests regenerate other tables at the same time.
        if text != recorded {
            keep(&file, &text);
        }
    }
}

/// Compares with the file of this path, or writes it if `UPDATE_GOLDENFILES` is set.
#[track_caller]
fn keep(name: &str, text: &str) {
    let path = root().join(name);
    if env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        return fs::write(path, text).unwrap();
    }
    let recorded = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    if recorded == text {
        return;
    }
    // Line feeds are part of it, and there is always a line that differs: one of them may have ended.
    let (mut now, mut then) = (text.split_inclusive('\n'), recorded.split_inclusive('\n'));
    let mut number = 1;
    let (now, then) = loop {
        match (now.next(), then.next()) {
            (now, then) if now == then => number += 1,
            differing => break differing,
        }
    };
    panic!("{name}, line {number}, differs.\nrecorded: {then:?}\n     now: {now:?}");
}
