//! Linearizability of client histories recorded while nodes are killed, and `synod check` on files.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use synod::api::{Decided, Proposed};
use synod::history::{Answer, Op, Options, Pending, Recorder, check};
use synod::protocol::faults::FaultKind;
use synod::protocol::values::shown;
use synod::rpc::client::{CallError, Client};

use crate::support::nodes::Nodes;
use crate::support::process::Ran;
use crate::support::shell::Shell;
use crate::support::wait_for_more;

const CLIENTS: usize = 4;
/// The number of consecutive calls that each client makes on one instance, so that the clients contend.
const CALLS_EACH: usize = 6;

#[test]
fn client_history_is_linearizable_while_nodes_are_killed() {
    let mut nodes = Nodes::lab(5);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history.jsonl");
    let recorder = Recorder::to_file(&path).unwrap();
    record(&mut nodes, &recorder);
    let history = recorder.history().unwrap();
    recorder.finish().unwrap();
    let report = check(&history, Options::default()).unwrap();
    assert!(report.is_valid(), "{:#?}", report.witnesses().map(ToString::to_string).collect::<Vec<_>>());
    // The history is not trivial: clients contended on many instances, and called nodes that were down.
    assert!(report.trials.iter().filter(|trial| trial.operations > CLIENTS).count() >= 5, "{report:?}");
    assert!(history.failed() + history.open() > 0, "no call met a node that was down");
    // `synod check` agrees on the file, and rejects it once an impossible read is appended.
    let ran = run_check(&path, &[]);
    assert!(ran.success().last().unwrap().starts_with("valid: "), "{}", ran.stdout);
    let later = u64::MAX - 1;
    let mut file = File::options().append(true).open(&path).unwrap();
    writeln!(file, r#"{{"type":"invoke","process":99,"time_ns":{later},"op":"decided","instance":"i0"}}"#).unwrap();
    writeln!(file, r#"{{"type":"return","process":99,"time_ns":{later},"answer":"chosen","value":"a lie"}}"#).unwrap();
    let ran = run_check(&path, &[]);
    let lines = ran.assert_exit(1);
    assert!(lines[0].starts_with("instance \"i0\": not linearizable"), "{lines:#?}");
    assert!(ran.stdout.contains("process 99 cannot have received 'chosen \"a lie\"' from decided"), "{lines:#?}");
    assert!(ran.stdout.contains("No client had requested that write before."), "{lines:#?}");
}

/// Clients propose and read, rotating over the nodes, until two nodes have been killed and restarted.
fn record(nodes: &mut Nodes, recorder: &Recorder) {
    let clients: Vec<Client> = nodes.all().map(|node| nodes.client(node).clone()).collect();
    let (count, over) = (AtomicUsize::new(0), AtomicBool::new(false));
    thread::scope(|scope| {
        for number in 0..CLIENTS {
            let (clients, count, over, mut process) = (&clients, &count, &over, recorder.process());
            scope.spawn(move || {
                for step in (0..).take_while(|_| !over.load(Ordering::Relaxed)) {
                    let instance = format!("i{}", step / CALLS_EACH);
                    let client = &clients[(number + step) % clients.len()];
                    if (number + step) % 2 == 0 {
                        let value = format!("{number}-{step}");
                        let pending = process.invoke(Op::Propose { instance: instance.clone(), value: value.clone() });
                        propose(client, &value, &instance, pending);
                    } else {
                        read_decided(client, &instance, process.invoke(Op::Decided { instance: instance.clone() }));
                    }
                    count.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        for node in [0, 3] {
            // Enough calls for every client to reach every node.
            let more = |what| wait_for_more(what, 2 * CLIENTS * clients.len(), &count);
            more("calls before a kill");
            nodes.kill(node);
            more("calls while a node is down");
            nodes.start(node);
        }
        over.store(true, Ordering::Relaxed);
    });
}

fn propose(client: &Client, value: &str, instance: &str, pending: Pending<'_, '_>) {
    match client.call::<_, Proposed>("propose", &(value, instance)) {
        Ok(proposed) => pending.returned(Answer::Chosen { value: shown(&proposed.value) }),
        Err(error) => _ = record_failure(&error, pending),
    }
}

fn read_decided(client: &Client, instance: &str, pending: Pending<'_, '_>) {
    match client.call::<_, Decided>("decided", &(instance,)) {
        Ok(Decided { value: Some(value), .. }) => pending.returned(Answer::Chosen { value: shown(&value) }),
        Ok(Decided { value: None, .. }) => pending.returned(Answer::Undecided),
        Err(error) => _ = record_failure(&error, pending),
    }
}

/// Records a failed call. Returns whether the failure is definite.
pub(crate) fn record_failure(error: &CallError, pending: Pending<'_, '_>) -> bool {
    let is_definite = match error {
        CallError::Fault(fault) => FaultKind::of_code(fault.code).is_some_and(|kind| kind.definite),
        CallError::Unreachable(_) | CallError::Arguments(_) => true,
        CallError::NoAnswer(_) | CallError::Status(_) | CallError::Garbled(_) => false,
    };
    if is_definite {
        pending.failed(error.to_string());
    } else {
        pending.unknown(error.to_string());
    }
    is_definite
}

/// Asserts that `synod check` finds the recorded history linearizable.
#[track_caller]
pub(crate) fn check_history(recorder: &Recorder) {
    let file = tempfile::NamedTempFile::new().unwrap();
    recorder.write_to(BufWriter::new(&file)).unwrap();
    let ran = run_check(file.path(), &[]);
    assert!(ran.code == Some(0) && ran.stdout.starts_with("valid: "), "{}{}", ran.stdout, ran.stderr);
}

fn run_check(path: &Path, args: &[&str]) -> Ran {
    Shell::bare().with(["check"]).with(args).with([path]).run("")
}

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/histories").join(name).with_extension("jsonl")
}

#[test]
fn check_distinguishes_valid_invalid_and_undecided() {
    let ran = run_check(&fixture("valid/key_one_cas_wins"), &[]);
    assert_eq!(
        ran.success(),
        ["valid: every object is linearizable (1 objects, 5 operations, 0 of them indefinite; 0 others failed)"]
    );
    let ran = run_check(&fixture("invalid/key_stale_read"), &[]);
    let lines = ran.assert_exit(1);
    assert!(lines[0].starts_with("key \"a\": not linearizable"), "{lines:#?}");
    assert!(lines.last().unwrap().starts_with("invalid: 1 of 2 objects ("), "{lines:#?}");
    assert_eq!(ran.stderr, "");
    let ran = run_check(&fixture("valid/key_one_cas_wins"), &["--budget", "1"]);
    let lines = ran.assert_exit(2);
    assert!(lines[0].contains("undecided after 1 steps; a larger --budget may help"), "{lines:#?}");
    assert!(lines[1].starts_with("undecided: 1 of 1 objects ("), "{lines:#?}");
    assert_eq!(ran.stderr, "");
}

#[test]
fn check_reports_unreadable_and_malformed_input() {
    let ran = run_check(&fixture("valid/no_such_history"), &[]);
    assert!(ran.assert_exit(2).is_empty());
    ran.assert_stderr(&["error: not checked: ", "no_such_history.jsonl", "cannot read"]);
    let text = fs::read_to_string(fixture("invalid/key_stale_read")).unwrap();
    let ran = Shell::bare().with(["check", "-"]).run(&text.replace("written", "eaten"));
    assert!(ran.assert_exit(2).is_empty());
    ran.assert_stderr(&["error: not checked: -: line 3: not an event: unknown variant `eaten`"]);
    let ran = Shell::bare().with(["check", "-"]).run(&text);
    assert_eq!(ran.code, Some(1), "{}", ran.stderr);
}

#[test]
fn check_refuses_an_oversized_file_without_reading_it() {
    let file = tempfile::NamedTempFile::new().unwrap();
    // Reading these zeros would give another error.
    file.as_file().set_len((256 << 20) + 1).unwrap();
    let ran = run_check(file.path(), &[]);
    assert!(ran.assert_exit(2).is_empty());
    ran.assert_stderr(&["error: not checked: ", "larger than the limit of 256 MiB; --max-mib raises it"]);
}

#[test]
fn check_has_the_same_size_limit_for_files_and_pipes() {
    const MIB: usize = 1 << 20;
    let valid = fs::read_to_string(fixture("valid/key_one_cas_wins")).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    // In the third case, the limit cuts the last event in two.
    for (bytes, max_mib, fits) in [(MIB, "1", true), (MIB + 1, "1", false), (MIB + 9, "1", false), (MIB + 9, "2", true)]
    {
        let text = " ".repeat(bytes - valid.len()) + &valid;
        fs::write(&file, &text).unwrap();
        for path in [file.path().to_str().unwrap(), "-", "/dev/stdin"] {
            let ran = Shell::bare().with(["check", "--max-mib", max_mib, path]).run(&text);
            if fits {
                assert!(ran.success()[0].starts_with("valid: "), "{path}: {}", ran.stdout);
            } else {
                assert!(ran.assert_exit(2).is_empty());
                ran.assert_stderr(&["larger than the limit of 1 MiB"]);
            }
        }
    }
}
