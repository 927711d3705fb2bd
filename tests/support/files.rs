//! Reads the files to which nodes write chosen values.

use std::fs;
use std::path::Path;

/// The value in a node's decided file, if the file exists. Asserts that it is one well-formed line.
#[track_caller]
pub(crate) fn decided_file(data: &Path, port: u16, instance: &str) -> Option<String> {
    let path = data.join(port.to_string()).join("decided").join(format!("{instance}.txt"));
    let text = fs::read_to_string(&path).ok()?;
    let line = text.strip_suffix('\n').unwrap_or_else(|| panic!("{}: no line end: {text:?}", path.display()));
    assert!(!line.contains('\n'), "{}: more than one line: {text:?}", path.display());
    let (at, value) = line.split_once(" - Set value to: ").unwrap_or_else(|| panic!("{}: {text:?}", path.display()));
    let shape: String = at.chars().map(|char| if char.is_ascii_digit() { '0' } else { char }).collect();
    assert_eq!(shape, "0000-00-00 00:00:00", "{}: {text:?}", path.display());
    Some(value.to_owned())
}

/// Moves the records of a killed node's vote file into its database, so that a test can corrupt them there.
pub(crate) fn empty_vote_file(data: &Path, seal: Option<&Path>) {
    if data.join("votes").exists() {
        let id = synod::store::verify::verify(data, seal).unwrap().id.unwrap();
        synod::store::Store::load(&mut synod::store::sqlite::Sqlite::open_with(data, id, seal).unwrap()).unwrap();
    }
}
