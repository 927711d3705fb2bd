//! Golden files: recorded output that a change must reproduce, or record again on purpose.

use std::{env, fs};

use crate::{markdown_files, root};

/// The start marker of a generated part of the README or the guide. It is followed by the path of the definitions and,
/// after a colon, an optional selector.
const BEGIN: &str = "\n<!-- made from ";
const END: &str = "<!-- end -->";

/// Compares `text` with the golden file `name` in `tests/data/record/`, or records it if `UPDATE_GOLDENFILES` is set.
#[track_caller]
pub fn golden(name: &str, text: &str) {
    compare_or_record(&format!("tests/data/record/{name}"), text);
}

/// Compares the generated tables of the README and the guide with the output of `make`, or rewrites them if
/// `UPDATE_GOLDENFILES` is set. It covers the definitions below `folder`; `make` gets their path and the selector.
pub fn golden_tables(folder: &str, make: impl Fn(&str, &str) -> String) {
    let root = root();
    for file in markdown_files() {
        let recorded = fs::read_to_string(root.join(&file)).unwrap();
        let (mut text, mut rest) = (String::new(), &*recorded);
        while let Some((before, after)) = rest.split_once(BEGIN) {
            let (what, after) = after.split_once(" -->\n").unwrap_or_else(|| panic!("{file}: a mark without end"));
            let (table, after) = after.split_once(END).unwrap_or_else(|| panic!("{file}: no end of {what}"));
            let (path, wanted) = what.split_once(": ").unwrap_or((what, ""));
            let made = path.starts_with(folder).then(|| format!("\n{}\n", make(path, wanted)));
            text.extend([before, BEGIN, what, " -->\n", made.as_deref().unwrap_or(table), END]);
            rest = after;
        }
        text.push_str(rest);
        // Write only if a table changed, because other tests may be regenerating other tables in the same file.
        if text != recorded {
            compare_or_record(&file, &text);
        }
    }
}

/// Compares `text` with a file of the repository, or writes the file if `UPDATE_GOLDENFILES` is set.
#[track_caller]
fn compare_or_record(name: &str, text: &str) {
    let path = root().join(name);
    if env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        return fs::write(path, text).unwrap();
    }
    let recorded = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    if recorded == text {
        return;
    }
    // The texts differ and lines keep their line feeds, so this finds a differing line, or the end of one text.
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
