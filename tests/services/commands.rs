//! Shell commands for the replicated services on real nodes: files, board, keys, locks and leadership.

use std::fs;

use serde_json::Value as Json;

use crate::support::process::Ran;
use crate::support::shell::{Sandbox, Session, Shell};
use crate::support::{until, wait_for};

/// Parses the `--output json` result of each command.
#[track_caller]
fn json_of(ran: &Ran) -> Vec<Json> {
    ran.stdout.lines().map(|line| serde_json::from_str(line).expect("each line is JSON")).collect()
}

/// The port of the leader, once a majority knows it.
#[track_caller]
fn leader(session: &mut Session) -> u16 {
    let lines = session.send("leader", "");
    let (port, rest) = lines[0].split_once(" is the leader in epoch ").unwrap_or_else(|| panic!("{lines:?}"));
    assert!(rest.contains(", according to "), "{lines:?}");
    port.parse().unwrap()
}

/// Parses the epoch from a sentence about the leader.
#[track_caller]
fn epoch_in(sentence: &str) -> u64 {
    let (_, rest) = sentence.split_once(" in epoch ").unwrap_or_else(|| panic!("{sentence}"));
    rest.split('.').next().and_then(|epoch| epoch.parse().ok()).unwrap_or_else(|| panic!("{sentence}"))
}

#[test]
#[ignore = "slow"]
fn a_typical_file_store_script_runs_unchanged() {
    let sandbox = Sandbox::new();
    let script = "create file.txt\nsleep 0.3\nappend file.txt Lorem ipsum dolor sit amet, consectetur\n\
                  append file.txt  sed do  eiusmod\nread file.txt\ndelete file.txt\nexit\n";
    let ran = sandbox.shell().run(script);
    let expected = [
        "CREATED FILE 'file.txt'",
        "WROTE 'Lorem ipsum dolor sit amet, consectetur' TO FILE 'file.txt'",
        "WROTE 'sed do  eiusmod' TO FILE 'file.txt'",
        "Lorem ipsum dolor sit amet, consectetur",
        "sed do  eiusmod",
        "DELETED FILE 'file.txt'",
    ];
    assert_eq!(ran.success(), expected);
    // Errors name the existing or missing file. The files persist for the next shell.
    let ran =
        sandbox.shell().with(["--keep-going"]).run("create f\ncreate f\nread g\nappend g x\ndelete g\nfiles history\n");
    let lines = ran.assert_exit(1);
    assert_eq!(lines[0], "CREATED FILE 'f'");
    ran.assert_stderr(&["FILE 'f' ALREADY EXISTS", "FILE 'g' DOESN'T EXIST"]);
    let commands: Vec<String> = lines[1..].iter().map(|line| line.rsplitn(3, ' ').last().unwrap().to_owned()).collect();
    let append = "append file.txt Lorem ipsum dolor sit amet, consectetur";
    let history = ["create file.txt", append, "append file.txt sed do  eiusmod", "delete file.txt", "create f"];
    assert_eq!(commands, history);
}

#[test]
fn the_leader_is_killed_between_two_commands_and_nothing_is_lost() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().session();
    session.send("create log", "CREATED FILE 'log'");
    for round in 1..=3 {
        session.send(&format!("put k{round} {round}"), &format!("Key 'k{round}' is '{round}' (version 1; "));
        session.send("board post one more", &format!("Post {round} was posted ("));
        let leader = leader(&mut session);
        session.send(&format!("crash {leader}"), &format!("Node {leader} was killed."));
        // The next command is routed to the new leader, and applied once.
        session.send(&format!("append log line {round}"), &format!("WROTE 'line {round}' TO FILE 'log'"));
        session.send("get k1", "1");
        session.send(&format!("start {leader}"), &format!("Node {leader} is up again"));
    }
    let lines = session.send("board show", "└");
    assert_eq!(lines.iter().filter(|line| line.contains("one more")).count(), 3, "{lines:?}");
    assert_eq!(session.send("read log", "line 3"), ["line 1", "line 2", "line 3"]);
    for round in 1..=3 {
        assert_eq!(session.send(&format!("get k{round}"), &round.to_string()), [round.to_string()]);
    }
    session.close();
}

#[test]
#[ignore = "slow"]
fn keys_are_set_compared_listed_and_deleted() {
    let sandbox = Sandbox::new();
    let script = "put color blue\nput n 5\nput t \"5\"\ncas color 1 green\ncas color 1 red\ncas new 0 x\nget color\n\
                  get nope\nlist c\ndel n\ndel n\nlist\nlist zzz\n";
    let ran = sandbox.shell().with(["--keep-going", "--output", "json"]).run(script);
    ran.assert_exit(1);
    let objects = json_of(&ran);
    let codes: Vec<u64> = objects.iter().map(|object| object["exit_code"].as_u64().unwrap()).collect();
    assert_eq!(codes, [0, 0, 0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0], "{}", ran.stdout);
    assert_eq!((&objects[3]["version"], &objects[6]["value"]), (&2.into(), &"green".into()));
    assert_eq!(objects[4]["fault_code"], 116);
    assert!(objects[4]["error"].as_str().unwrap().contains("has version 2, not 1"), "{}", objects[4]);
    assert!(objects[7]["error"].as_str().unwrap().contains("key 'nope' not found"), "{}", objects[7]);
    assert_eq!(
        objects[8]["entries"],
        serde_json::json!([{ "key": "color", "value": "green", "typed_value": "green", "version": 2 }])
    );
    assert_eq!((&objects[9]["found"], &objects[10]["found"]), (&true.into(), &false.into()));
    let keys: Vec<&str> =
        objects[11]["entries"].as_array().unwrap().iter().map(|entry| entry["key"].as_str().unwrap()).collect();
    assert_eq!(keys, ["color", "new", "t"]);
    assert_eq!(objects[12]["entries"], serde_json::json!([]));
}

#[test]
#[ignore = "slow"]
fn a_watch_in_a_script_ends_after_its_duration() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().session();
    session.send("put color red", "Key 'color'");
    let watch = Shell::connect(sandbox.port(1)).with(["--output", "json"]).start("watch col 3");
    // The watching shell prints nothing until it exits, so keep changing the watched key.
    let mut watch = Some(watch);
    let ran = until("the watch to end", || {
        session.send("put color blue", "Key 'color' is 'blue'");
        session.send("del other", "Key 'other' did not exist");
        let ended = watch.as_mut()?.process.0.try_wait().unwrap().is_some();
        if ended { watch.take().map(|watch| watch.finish()) } else { None }
    });
    ran.success();
    let events = json_of(&ran)[0]["events"].clone();
    let events = events.as_array().unwrap();
    assert!(!events.is_empty(), "{}", ran.stdout);
    let counters: Vec<u64> = events.iter().map(|event| event["counter"].as_u64().unwrap()).collect();
    assert!(counters.is_sorted_by(|a, b| a < b), "{counters:?}");
    assert!(events.iter().all(|event| event["value"] == "blue" && event["key"] == "color"), "{events:?}");
    let versions: Vec<u64> = events.iter().map(|event| event["version"].as_u64().unwrap()).collect();
    assert!(versions.windows(2).all(|pair| pair[1] == pair[0] + 1), "none was missed: {versions:?}");
    session.close();
}

#[test]
fn a_lock_is_exclusive_until_released() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().session();
    session.send("lock p", "Lock 'p' is held by 'shell-");
    let other = || Shell::connect(sandbox.port(2));
    let ran = other().commands(["lock p"]);
    ran.assert_exit(1);
    ran.assert_stderr(&["lock 'p' was not granted: 'shell-", "holds it"]);
    let ran = other().commands(["unlock p"]);
    ran.assert_exit(1);
    ran.assert_stderr(&["does not hold lock 'p'", "use 'unlock <name> <owner>'"]);
    session.send("unlock p", "Lock 'p' was released by 'shell-");
    other().commands(["lock p alice 5", "unlock p alice", "lock p '7' 5"]).success();
    let locks = other().commands(["locks"]);
    assert!(locks.success().iter().any(|line| line.contains("│ p      7 ")), "{}", locks.stdout);
    session.close();
}

#[test]
#[ignore = "slow"]
fn a_program_runs_only_while_the_lock_is_held() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().session();
    session.send("leader", "");
    let connect = || Shell::connect(sandbox.port(0));
    let file = sandbox.data.path().join("seen");
    let path = file.display();
    // The shell passes on the program's exit code and output, and gives it the token. The lock is renewed beyond its
    // TTL, which is long enough for a delayed renewal on a busy machine.
    let command = format!("lock job 2 -- sh -c 'sleep 3; echo $SYNOD_LOCK $SYNOD_LOCK_TOKEN > {path}; exit 7'");
    let ran = connect().commands([command]);
    ran.assert_exit(7);
    assert_eq!(ran.stderr, "");
    assert_eq!(fs::read_to_string(&file).unwrap(), "job 1\n");
    let locks = connect().commands(["locks"]);
    assert_eq!(locks.success(), ["No lock is held."]);
    // A script continues after a program that exits with 0. A missing program gives 127.
    let ran = connect().run("lock job -- cat\nlock job -- no-such-program\n");
    ran.assert_exit(127);
    ran.assert_stderr(&["cannot run 'no-such-program'"]);
    assert_eq!(connect().commands(["locks"]).success(), ["No lock is held."]);
    // A second client waits until the first releases the lock.
    session.send("lock job me 60", "Lock 'job' is held");
    let waiting = connect().start("lock job -- echo mine");
    wait_for("a second one to wait", || {
        let locks = connect().with(["--output", "json"]).commands(["locks"]);
        json_of(&locks)[0]["locks"][0]["queue"].as_array().is_some_and(|queue| queue.len() == 1)
    });
    session.send("unlock job me", "Lock 'job' was released");
    let ran = waiting.finish();
    assert_eq!(ran.assert_exit(0), ["mine"]);
    session.close();
}

#[test]
#[ignore = "slow"]
fn a_program_whose_lock_is_lost_gets_sigterm_and_its_writes_are_refused() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().session();
    session.send("leader", "");
    let connect = || Shell::connect(sandbox.port(0));
    let file = sandbox.data.path().join("token");
    // The program exits when its file is deleted, so it cannot outlive the test.
    let program = "echo $SYNOD_LOCK_TOKEN > $0; while [ -e $0 ]; do sleep 0.05; done";
    let command = format!("lock job me 5 -- sh -c '{program}' {}", file.display());
    let running = connect().start(&command);
    let token = until("the program to run", || fs::read_to_string(&file).ok().filter(|text| text.ends_with('\n')));
    let token = token.trim();
    // Writes with the token succeed while the lock is held.
    connect().env("SYNOD_LOCK_TOKEN", token).commands(["put guarded 1"]).success();
    session.send("unlock job me", "Lock 'job' was released");
    let ran = running.finish();
    ran.assert_exit(128 + 15);
    ran.assert_stderr(&["lock 'job' was lost", "SIGTERM"]);
    let ran = connect().env("SYNOD_LOCK_TOKEN", token).commands(["put guarded 2"]);
    ran.assert_exit(1);
    ran.assert_stderr(&["does not hold any lock", "nothing was written"]);
    session.send("get guarded", "1");
    session.close();
}

#[test]
#[ignore = "slow"]
fn without_a_majority_a_write_is_unavailable_or_unknown_and_never_done_twice() {
    let sandbox = Sandbox::new();
    let ports = sandbox.ports.all();
    let mut commands = vec!["leader".to_owned(), "create f".to_owned()];
    commands.extend(ports[2..].iter().map(|port| format!("crash {port}")));
    commands.push("append f once".to_owned());
    commands.push("read f".to_owned());
    let ran = sandbox.shell().with(["--keep-going", "--output", "json"]).commands(&commands);
    let objects = json_of(&ran);
    let (append, read) = (&objects[5], &objects[6]);
    assert!([3, 4].contains(&append["exit_code"].as_u64().unwrap()), "{append}");
    assert_eq!(read["exit_code"], 3, "{read}");
    let message = append["error"].as_str().unwrap();
    assert!(message.contains("unavailable") || message.contains("'outcome shell-"), "{message}");
    // A new shell starts all nodes. The line was appended at most once, and not at all if the failure was definite.
    let ran = sandbox.shell().with(["--output", "json"]).commands(["read f"]);
    let lines = json_of(&ran)[0]["line_count"].as_u64().unwrap();
    assert!(lines <= u64::from(append["exit_code"] == 4), "{lines}: {append}");
}

#[test]
fn leader_and_elect_report_the_leader() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().session();
    let first = leader(&mut session);
    session.send(&format!("crash {first}"), &format!("Node {first} was killed."));
    let second = leader(&mut session);
    assert_ne!(first, second);
    session.send("put k v", "Key 'k'");
    let known = epoch_in(&session.send("leader", &format!("{second} is the leader in epoch "))[0]);
    let lowest = sandbox.ports.all().into_iter().find(|port| ![first, second].contains(port)).unwrap();
    session.send(&format!("elect {lowest}"), &format!("Node {lowest} started an election."));
    let ended = &session.read_until("elect", "")[0];
    // On a busy machine the leader may not have the highest ID, or may have missed heartbeats. Then the election starts
    // a new epoch.
    let was_won = ended.contains(" won and is the leader in epoch ");
    assert!(was_won || ended.starts_with(&format!("{second} remains the leader in epoch ")), "{ended}");
    assert!(epoch_in(ended) >= known + u64::from(was_won), "{ended}: {second} led in epoch {known}");
    session.close();
    let ran = sandbox.shell().commands(["elect 1"]);
    ran.assert_exit(2);
    ran.assert_stderr(&["unknown node 1"]);
}
