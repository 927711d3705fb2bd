use std::borrow::Cow;

use synod_protocol::clock::Clocks;
use tempfile::TempDir;

use super::*;

fn open() -> (TempDir, Files, Writer) {
    let dir = TempDir::new().unwrap();
    let files = Files::own(dir.path());
    (dir, files.clone(), Writer::open(files, &Durable::default()))
}

fn ballot() -> Ballot {
    Ballot { round: 1, node: NodeId::GUEST }
}

/// An event of the driver, in the instance `x`.
fn promise(kind: Kind) -> Entry<'static> {
    let about = Description { instance: "x".parse().ok(), ballot: Some(ballot()), ..Description::named("Promise", "") };
    let clock = Cow::Owned((*Clocks::new(NodeId::new(1).unwrap()).tick().vector).clone());
    Entry { clock, ..Entry::local(kind, about) }
}

fn mark() -> Entry<'static> {
    Entry::local(Kind::Note, Description::named("Mark", "m"))
}

fn names(files: &Files) -> Vec<String> {
    let (extent, rows) = files.read(0, usize::MAX).unwrap();
    let name = |row: &Row| match (row.name(), &row.about.instance) {
        (Name::Gap, instance) => format!("gap in {}", instance.as_deref().unwrap_or("all")),
        (Name::Era | Name::Mark, _) => row.name().as_str().to_owned(),
        _ => format!("{:?}", row.kind),
    };
    rows.iter().filter(|row| applies(row, extent.numbers.start)).map(name).collect()
}

#[test]
fn a_vote_enters_the_record_only_once_it_is_stored() {
    let (_dir, files, mut writer) = open();
    [promise(Kind::Receive), promise(Kind::Save), promise(Kind::Send), mark()]
        .into_iter()
        .for_each(|entry| writer.append(entry));
    assert_eq!(names(&files), ["Era", "Receive", "Mark"]);
    writer.on_saved();
    assert_eq!(names(&files), ["Era", "Receive", "Mark", "Save", "Send"]);
}

#[test]
fn a_crash_is_recorded_once_and_a_lost_vote_is_a_gap() {
    let mut durable = Durable::default();
    durable.instances.entry("x".parse().unwrap()).or_default().promised = Some(ballot());
    for (is_written, expected) in
        [(true, &["Era", "Save", "Crash", "Era"][..]), (false, &["Era", "Crash", "Era", "gap in x"])]
    {
        let (_dir, files, mut writer) = open();
        writer.append(promise(Kind::Save));
        if is_written {
            writer.on_saved();
        }
        files.add_crash(unix_us());
        Writer::open(files.clone(), &durable);
        assert_eq!(names(&files), expected);
    }
}

#[test]
fn the_record_is_bounded_and_has_a_gap_only_once_it_has_lost_an_instances_events() {
    let (_dir, files, mut writer) = open();
    writer.append(promise(Kind::Receive));
    let gaps = || Vec::from_iter(names(&files).into_iter().filter(|name| name.starts_with("gap")));
    (0..FILE_EVENTS).for_each(|_| writer.append(mark()));
    assert!(gaps().is_empty());
    (0..FILE_EVENTS).for_each(|_| writer.append(mark()));
    assert_eq!(gaps(), ["gap in x"]);
    writer.append(Era { restarts: 1, ..Era::default() }.entry());
    (0..2 * FILE_EVENTS).for_each(|_| writer.append(mark()));
    assert!(gaps().is_empty());
    let (extent, rows) = files.read(0, usize::MAX).unwrap();
    assert!((FILE_EVENTS..=2 * FILE_EVENTS).contains(&rows.len()) && rows[0].name() == Name::Era);
    assert_eq!(Some(extent), writer.extent().map(|(_, extent)| extent));
}

#[test]
fn any_truncation_or_corruption_leaves_a_record_that_continues() {
    let (_dir, files, mut writer) = open();
    [promise(Kind::Receive), mark()].into_iter().for_each(|entry| writer.append(entry));
    let intact = fs::read(&files.0[0]).unwrap();
    for at in 0..intact.len() {
        let mut flipped = intact.clone();
        flipped[at] ^= 0xff;
        for bytes in [&intact[..at], &flipped] {
            fs::write(&files.0[0], bytes).unwrap();
            Writer::open(files.clone(), &Durable::default()).append(promise(Kind::Send));
            assert_eq!(names(&files).last().unwrap(), "Send", "byte {at}");
        }
    }
}

#[test]
fn only_the_record_of_a_node_that_is_down_is_cleared_by_another() {
    let (_dir, files, mut writer) = open();
    writer.append(promise(Kind::Receive));
    files.clear_if_down();
    assert_eq!(names(&files), ["Era", "Receive"]);
    files.add_crash(unix_us());
    files.clear_if_down();
    assert_eq!(names(&files), ["Era", "gap in x", "Crash"]);
}
