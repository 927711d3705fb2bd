use std::fs;

use proptest::prelude::*;
use synod_protocol::service::command::{Action, Command, RequestKey};
use synod_protocol::service::reply::Reply;
use synod_protocol::service::sample::state;
use tempfile::TempDir;

use super::*;
use crate::Store;
use crate::sqlite::Sqlite;

fn backup(dir: &Path, state: &Services) -> PathBuf {
    let (path, mut from) = (dir.join("backup"), Some(Vec::new()));
    let mut writer = Writer::create(&path).unwrap();
    while let Some(offset) = from {
        let page = state.page(&offset, 100).unwrap();
        writer.add(&page.rows).unwrap();
        from = page.next;
    }
    assert!(!path.exists(), "it has its name before it is complete");
    let head = writer.finish(7, state.applied()).unwrap();
    assert_eq!(look(&path).unwrap(), head);
    path
}

fn apply(state: &mut Services, request: Option<RequestKey<'_>>, action: Action<'_>) -> Reply {
    let at = Position { epoch: 1, counter: state.applied().counter + 1 };
    let command = Command { request, time_ms: 0, author: 1, action };
    state.apply(at, &command.encode(), &mut Vec::new())
}

#[test]
fn backup_round_trips_the_state() {
    let (dir, state) = (TempDir::new().unwrap(), state("text"));
    let (head, found) = read(&backup(dir.path(), &state)).unwrap();
    assert_eq!((head.generation, head.at), (7, state.applied()));
    assert_eq!(found.snapshot(), state.snapshot());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing else is left");
}

#[test]
fn intact_backup_of_a_newer_release_is_not_called_corrupt() {
    let dir = TempDir::new().unwrap();
    let mut writer = Writer::create(&dir.path().join("backup")).unwrap();
    // A row of a table that this release does not have.
    writer.add(&[127, 0, 0]).unwrap();
    writer.finish(1, Position { epoch: 1, counter: 1 }).unwrap();
    let error = read(&dir.path().join("backup")).unwrap_err();
    assert!(matches!(error, BackupError::Newer(_)) && error.to_string().contains("newer release"), "{error}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]
    #[test]
    fn backup_with_any_byte_changed_is_rejected(offset: usize, mask in 1..=255_u8) {
        let dir = TempDir::new().unwrap();
        let path = backup(dir.path(), &state("text"));
        let whole = fs::read(&path).unwrap();
        let offset = offset % whole.len();
        let mut flipped = whole.clone();
        flipped[offset] ^= mask;
        for (bytes, torn) in [(&flipped[..], false), (&whole[..offset], true), (&[&whole[..], b"x"].concat(), false)] {
            fs::write(&path, bytes).unwrap();
            let error = read(&path).unwrap_err();
            let is_foreign = offset <= MAGIC.len() && matches!(error, BackupError::Foreign(_));
            let names_the_offset = error.to_string().contains("byte");
            prop_assert!(is_foreign || names_the_offset, "{error}");
            prop_assert!(!torn || look(&path).is_err());
        }
    }
}

#[test]
fn restore_creates_identical_directories_of_a_new_cluster() {
    let (dir, mut old) = (TempDir::new().unwrap(), state("text"));
    let once = Some(RequestKey { client: "c", sequence: 1 });
    let incr = || Action::KvIncr { key: "n", by: 1, fence: None };
    let done = apply(&mut old, once, incr());
    let take = |owner| Action::LockTake { name: "lock", owner, ttl_ms: 60_000, wait_ms: 60_000, token: None };
    apply(&mut old, None, take("holds"));
    apply(&mut old, None, take("waits"));
    assert_eq!(old.locks_list()[0].queue.len(), 1);
    let path = backup(dir.path(), &old);
    let dirs = [1, 2].map(|id| dir.path().join("new").join(id.to_string()));
    let (generation, ids) = restore(&path, &dirs, 5).unwrap();
    let states = dirs.iter().zip(&ids).map(|(dir, id)| Sqlite::open(dir, *id).unwrap().load().unwrap());
    let states: Vec<_> = states.collect();
    assert_eq!(states[0], states[1]);
    let durable = &states[0];
    assert!(
        (generation, durable.generation) == (6, 6) && durable.log.votes() && durable.recovery.damages.is_empty(),
        "{durable:?}"
    );
    let mut new = durable.log.snapshot.clone().unwrap().state;
    assert_eq!(new.kv_list("", None, 100), old.kv_list("", None, 100));
    assert!(new.locks_list().is_empty());
    assert_eq!(apply(&mut new, once, incr()), done, "it was applied again");
    // A second restore fails: the directories are not empty.
    let again = restore(&path, &dirs, 5).unwrap_err().to_string();
    assert!(again.contains("not empty"), "{again}");
    let twice = [dir.path().join("a/3"), dir.path().join("b/3")];
    assert!(restore(&path, &twice, 5).is_err() && restore(&path, &[dir.path().join("x")], 5).is_err());
}

#[test]
fn failed_restore_removes_the_files_it_created() {
    let dir = TempDir::new().unwrap();
    let path = backup(dir.path(), &state("text"));
    // Creating the second directory fails, but only after the first is complete.
    let link = dir.path().join("link");
    std::os::unix::fs::symlink("nowhere/at/all", &link).unwrap();
    let error = restore(&path, &[dir.path().join("new/1"), link.join("2")], 5).unwrap_err().to_string();
    assert!(error.contains("link/2"), "{error}");
    let mut left: Vec<_> = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    left.sort();
    assert_eq!(left, ["backup", "link"]);
}
