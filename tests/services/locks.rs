//! Lock ownership and duration: equal owner names on two machines, signals, descendant processes, and waiters that die.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::channel;
use std::thread;

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT};
use signal_hook::flag;
use synod::api::{LockAnswer, LockRow, WriteOptions, Wrote};
use synod::protocol::faults::{NOT_HOLDER, UNAVAILABLE, UNKNOWN};
use synod::rpc::client::CallError;
use synod::xmlrpc::Value;
use tempfile::TempDir;

use crate::support::nodes::{Nodes, address_of, fault};
use crate::support::process::{Process, Running};
use crate::support::shell::Shell;
use crate::support::{MAX_WAIT, until, wait_for};

/// Three nodes, and a directory for the files through which test programs report their state.
struct Fixture {
    nodes: Nodes,
    files: TempDir,
}

impl Fixture {
    fn new() -> Self {
        reset_ignored_signals();
        Self { nodes: Nodes::production(3), files: TempDir::new().unwrap() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    fn shell(&self, node: usize) -> Shell {
        Shell::connect(self.nodes.ports.at(node))
    }

    fn row(&self, lock: &str) -> Option<LockRow> {
        let rows: Vec<LockRow> = self.nodes.call(0, "lock.list", &());
        rows.into_iter().find(|row| row.name == lock)
    }

    fn queue(&self, lock: &str) -> Vec<String> {
        self.row(lock).map(|row| row.queue).unwrap_or_default()
    }

    /// Acquires a free lock for ten minutes, and returns the token.
    fn take(&self, lock: &str, owner: &str) -> u64 {
        let answer: LockAnswer = self.nodes.call(0, "lock.acquire", &(lock, owner, 600_000));
        answer.token.unwrap_or_else(|| panic!("'{lock}' was not free: {answer:?}"))
    }

    /// Joins a lock's wait queue. A short deadline may pass without a leader or a response; then the call is retried
    /// with the same request ID.
    fn enqueue(&self, node: usize, lock: &str, owner: &str, request: String, deadline_ms: u32) -> LockAnswer {
        let options = WriteOptions { request: Some(request), deadline_ms: Some(deadline_ms), ..Default::default() };
        let arguments = (lock, owner, 600_000, 60_000, options);
        until("an answer of the leader", || match self.nodes.client(node).call("lock.acquire", &arguments) {
            Err(CallError::Fault(fault)) if [UNAVAILABLE.code, UNKNOWN.code].contains(&fault.code) => None,
            answer => Some(answer.unwrap()),
        })
    }

    fn release(&self, lock: &str, owner: &str, token: u64) {
        let _: Wrote = self.nodes.call(0, "lock.release", &(lock, owner, token));
    }
}

/// Restores the default disposition of ignored signals for child processes. Children inherit ignored signals, and such
/// a signal could not end a shell under test. SIGINT and SIGQUIT are ignored if the tests run in the background, and
/// SIGHUP under `nohup`. Installing any handler here gives children the default disposition.
fn reset_ignored_signals() {
    for signal in [SIGHUP, SIGINT, SIGQUIT] {
        flag::register_conditional_default(signal, Arc::new(AtomicBool::new(true))).unwrap();
    }
}

impl Drop for Fixture {
    /// The test programs exit when their files are deleted, also after a failed test.
    fn drop(&mut self) {
        _ = fs::remove_dir_all(self.files.path());
    }
}

/// A script that writes its PID to a file and runs until the file is deleted. It ignores the signals in `ignored`.
fn program(file: &Path, ignored: &str) -> String {
    let trap = if ignored.is_empty() { String::new() } else { format!("trap \"\" {ignored}; ") };
    format!("{trap}echo $$ > {0}; while [ -e {0} ]; do sleep 0.05; done", file.display())
}

/// Waits until a program has written its PID to this file.
fn read_pid(file: &Path) -> u32 {
    until("a program to run", || fs::read_to_string(file).ok()?.strip_suffix('\n')?.parse().ok())
}

fn is_alive(id: u32) -> bool {
    Command::new("kill").args(["-0", &id.to_string()]).output().unwrap().status.success()
}

fn wait_for_waiters(fixture: &Fixture, lock: &str, count: usize) {
    wait_for("a client to wait", || fixture.queue(lock).len() == count);
}

#[test]
fn two_shells_with_one_owner_name_run_one_after_the_other() {
    let fixture = Fixture::new();
    let (one, two) = (fixture.path("one"), fixture.path("two"));
    let under = |file: &Path| format!("lock named web1 10 -- sh -c '{}'", program(file, ""));
    let first = fixture.shell(0).start(&under(&one));
    read_pid(&one);
    let second = fixture.shell(1).start(&under(&two));
    wait_for("the second to wait", || fixture.queue("named") == ["web1"]);
    assert!(!two.exists());
    fs::remove_file(&one).unwrap();
    read_pid(&two);
    first.finish().success();
    assert_eq!(fixture.queue("named"), Vec::<String>::new());
    fs::remove_file(&two).unwrap();
    second.finish().assert_exit(0);
    assert_eq!(fixture.row("named"), None);
}

#[test]
fn a_shell_releases_its_own_grant_and_not_another_with_the_same_owner_name() {
    let fixture = Fixture::new();
    fixture.shell(0).commands(["lock shared web1 600 --shared"]).success();
    let token = fixture.row("shared").unwrap().token;
    fixture.shell(1).commands(["lock shared web1 600 --shared", "unlock shared web1"]).success();
    assert_eq!(fixture.row("shared").unwrap().token, token);

    for (name, take, release) in [("a", "lock", "unlock"), ("b", "election campaign", "election resign")] {
        let mut shell = fixture.shell(0).with(["--output", "json"]).session();
        shell.send(&format!("{take} {name} web1 600"), "{");
        let next: LockAnswer = fixture.nodes.call(1, "lock.steal", &(name, "web1", 600_000));
        shell.send(&format!("{release} {name} web1"), "{");
        assert_eq!(fixture.row(name).map(|row| row.token), next.token);
    }
}

#[test]
fn a_holder_is_identified_by_token_not_by_name() {
    let fixture = Fixture::new();
    let token = fixture.take("named", "web1");
    let again = |options: WriteOptions| {
        fixture.nodes.client(1).call::<_, LockAnswer>("lock.acquire", &("named", "web1", 600_000, 0, options))
    };
    assert!(!again(WriteOptions::default()).unwrap().granted, "anybody may have this name");
    let known = again(WriteOptions { token: Some(token), ..WriteOptions::default() }).unwrap();
    assert_eq!((known.granted, known.token), (true, Some(token)));
    let wrong = fault(again(WriteOptions { token: Some(token + 1), ..WriteOptions::default() }));
    assert_eq!(wrong.code, NOT_HOLDER.code);
    // The shell follows the same rule: only the shell that acquired a lock can renew it.
    fixture.release("named", "web1", token);
    let ran = fixture.shell(0).commands(["lock named web1 600", "put k v", "lock named web1 600"]);
    assert_eq!(ran.success().iter().filter(|line| line.starts_with("Lock 'named' is held by 'web1'")).count(), 2);
    let ran = fixture.shell(1).commands(["lock named web1 600"]);
    ran.assert_exit(1);
    ran.assert_stderr(&["lock 'named' was not granted: 'web1' holds it"]);
}

#[test]
fn a_former_holder_with_the_same_owner_name_can_neither_renew_nor_release() {
    let fixture = Fixture::new();
    let former = fixture.take("named", "web1");
    fixture.release("named", "web1", former);
    let present = fixture.take("named", "web1");
    fixture.enqueue(0, "named", "web1", "namesake/1".to_owned(), 100);
    fixture.enqueue(0, "named", "web2", "other/1".to_owned(), 100);
    let client = fixture.nodes.client(1);
    for method in ["lock.release", "election.resign", "lock.renew"] {
        let refused = fault(client.call::<_, Value>(method, &("named", "web1", former)));
        assert_eq!(refused.code, NOT_HOLDER.code, "{method}: {refused}");
        let refused = fault(client.call::<_, Value>(method, &("named", "web1")));
        assert!(refused.code == -32602 || refused.string.contains("needs the token"), "{method}: {refused}");
    }
    let _: Wrote = fixture.nodes.call(1, "lock.release", &("named", "web2"));
    assert_eq!(fixture.row("named").map(|row| (row.token, row.queue)), Some((present, vec!["web1".to_owned()])));
    assert!(fixture.nodes.call::<LockAnswer>(1, "lock.renew", &("named", "web1", present)).granted);
}

#[test]
fn waiters_with_equal_names_have_separate_queue_positions() {
    let fixture = Fixture::new();
    let token = fixture.take("named", "web1");
    let (sender, receiver) = channel();
    for node in 0..2 {
        let (client, sender) = (fixture.nodes.client(node).clone(), sender.clone());
        thread::spawn(move || {
            let answer = client.call::<_, LockAnswer>("lock.acquire", &("named", "web1", 600_000, 60_000));
            sender.send(answer).ok()
        });
    }
    let granted = || receiver.recv_timeout(MAX_WAIT).unwrap().unwrap().token;
    wait_for_waiters(&fixture, "named", 2);
    // A client with its own request IDs keeps its queue position across calls.
    let enqueue = |sequence: u64| fixture.enqueue(2, "named", "web1", format!("third/{sequence}"), 500);
    assert_eq!((enqueue(1).position, enqueue(2).position), (Some(3), Some(3)));
    fixture.release("named", "web1", token);
    let next = granted().unwrap();
    assert!(next > token);
    assert_eq!(fixture.queue("named").len(), 2, "only one of them has it");
    fixture.release("named", "web1", next);
    assert_eq!(granted(), Some(next + 1), "no client has another's grant");
    fixture.release("named", "web1", next + 1);
    assert_eq!(enqueue(3).token, Some(next + 2));
}

#[test]
fn every_signal_that_ends_the_shell_ends_the_program_first() {
    let fixture = Fixture::new();
    for signal in ["HUP", "QUIT", "ABRT", "USR1", "USR2", "ALRM", "TERM", "XCPU", "XFSZ", "VTALRM", "PROF"] {
        let file = fixture.path(signal);
        // The program ignores this signal. The shell sends it SIGTERM, and SIGKILL if it ignores that.
        let running = fixture.shell(0).start(&format!("lock job 600 -- sh -c '{}'", program(&file, signal)));
        let id = read_pid(&file);
        running.process.signal(signal);
        running.finish().assert_exit(128 + if signal == "TERM" { 9 } else { 15 });
        assert!(!is_alive(id), "{signal}");
        assert_eq!(fixture.row("job"), None, "{signal}: the lock is given back at once");
    }
}

/// Includes Linux-only signals: SIGSTKFLT, SIGIO, SIGPWR, and the first, a middle and the last real-time signal.
#[test]
fn the_exit_code_reflects_the_signal_if_the_program_exits_cleanly() {
    let fixture = Fixture::new();
    for signal in [1, 6, 15, 24, 26, 27, 16, 29, 30, 35, 50, 64] {
        let file = fixture.path(&signal.to_string());
        let lock = format!("lock job 600 -- sh -c 'trap \"exit 0\" TERM; {}'", program(&file, ""));
        let running = fixture.shell(0).start(&lock);
        let id = read_pid(&file);
        running.process.signal(&signal.to_string());
        running.finish().assert_exit(128 + signal);
        assert!(!is_alive(id), "{signal}");
        assert_eq!(fixture.row("job"), None, "{signal}: the lock is given back at once");
    }
}

/// Ctrl-C signals the whole foreground process group, but processes started with `&` ignore SIGINT.
#[test]
fn ctrl_c_also_ends_background_children() {
    let fixture = Fixture::new();
    let (main, child, script) = (fixture.path("main"), fixture.path("child"), fixture.path("script"));
    fs::write(&script, format!("sh -c '{}' &\n{}\n", program(&child, "INT"), program(&main, ""))).unwrap();
    let connect = address_of(fixture.nodes.ports.at(0));
    let lock = format!("lock job 600 -- sh {}", script.display());
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    command.args(["--connect", &connect, "-c", &lock]).process_group(0);
    let running = spawn_collecting(&mut command);
    let ids = [&main, &child].map(|file| read_pid(file));
    signal_group(&running, "INT");
    let ran = running.finish();
    assert_eq!(ids.map(is_alive), [false; 2], "{}", ran.stderr);
    assert_eq!(ran.code, None, "it ends by SIGINT, like its program: {}", ran.stderr);
    assert_eq!(fixture.row("job"), None);
}

/// Signals the process group that this process leads.
fn signal_group(running: &Running, signal: &str) {
    let group = format!("-{}", running.process.0.id());
    assert!(Command::new("kill").args([&format!("-{signal}"), "--", &group]).status().unwrap().success());
}

/// Spawns a command other than a [`Shell`], and collects its output.
fn spawn_collecting(command: &mut Command) -> Running {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    Running::capture(Process(command.spawn().unwrap()))
}

#[test]
fn the_shell_keeps_ignoring_an_inherited_ignored_signal() {
    let fixture = Fixture::new();
    let file = fixture.path("file");
    let connect = address_of(fixture.nodes.ports.at(0));
    let lock = format!("lock job 600 -- sh -c '{}'", program(&file, ""));
    let mut command = Command::new("sh");
    command.args(["-c", "trap '' HUP; exec \"$0\" --connect \"$1\" -c \"$2\""]);
    command.args([env!("CARGO_BIN_EXE_synod"), &connect, &lock]);
    let running = spawn_collecting(&mut command);
    read_pid(&file);
    running.process.signal("HUP");
    fixture.shell(1).commands(["put k v"]).success();
    assert!(fixture.row("job").is_some());
    fs::remove_file(&file).unwrap();
    running.finish().success();
}

#[test]
#[cfg(target_os = "linux")] // needs a subreaper and the `setsid` program
fn the_lock_is_released_after_all_descendants_exit() {
    let fixture = Fixture::new();
    let (main, child, daemon) = (fixture.path("main"), fixture.path("child"), fixture.path("daemon"));
    // A child that ignores SIGTERM, and an orphan in its own session.
    let script = fixture.path("script");
    let behind = format!(
        "(setsid sh -c '{}' &)\nsh -c '{}' &\n{}\n",
        program(&daemon, ""),
        program(&child, "TERM"),
        program(&main, "")
    );
    fs::write(&script, behind).unwrap();
    let running = fixture.shell(0).start(&format!("lock job 600 -- sh {}", script.display()));
    let ids = [&main, &child, &daemon].map(|file| read_pid(file));
    running.process.signal("TERM");
    let ran = running.finish();
    assert_eq!(ids.map(is_alive), [false; 3], "{}", ran.stderr);
    assert_eq!(ran.code, Some(128 + 15));
    ran.assert_stderr(&["did not exit within", "sending SIGKILL"]);
    assert_eq!(fixture.row("job"), None);
}

#[test]
#[cfg(target_os = "linux")] // needs a subreaper and the `setsid` program
fn lock_stays_held_for_a_leftover_child_process_unless_it_is_a_daemon() {
    let fixture = Fixture::new();
    let (left, daemon) = (fixture.path("left"), fixture.path("daemon"));
    let script = fixture.path("script");
    fs::write(&script, format!("sh -c '{}' &\nexit 0\n", program(&left, ""))).unwrap();
    let running = fixture.shell(0).start(&format!("lock job 3 -- sh {}", script.display()));
    read_pid(&left);
    // Outlast the lock's TTL. Writes advance the log's clock.
    let token = fixture.row("job").unwrap().token;
    let mut writes = 0;
    let begun = std::time::Instant::now();
    wait_for("the time to live to pass", || {
        writes += 1;
        fixture.shell(1).commands([format!("put k {writes}")]).success();
        begun.elapsed().as_secs() > 3
    });
    assert_eq!(fixture.row("job").map(|row| row.token), Some(token), "it is renewed while what was left runs");
    fs::remove_file(&left).unwrap();
    running.finish().assert_exit(0);
    assert_eq!(fixture.row("job"), None);

    fs::write(&script, format!("(setsid sh -c '{}' >/dev/null 2>&1 &)\nexit 0\n", program(&daemon, ""))).unwrap();
    fixture.shell(0).commands([format!("lock job 600 -- sh {}", script.display())]).assert_exit(0);
    assert_eq!(fixture.row("job"), None);
    assert!(is_alive(read_pid(&daemon)));
    fs::remove_file(&daemon).unwrap();
}

#[test]
fn a_shell_that_waits_leaves_the_queue_when_a_signal_ends_it() {
    let fixture = Fixture::new();
    let token = fixture.take("job", "holder");
    for (signal, number) in [("TERM", 15), ("HUP", 1), ("USR1", 10)] {
        let waiting = fixture.shell(1).start("lock job -- echo never");
        wait_for_waiters(&fixture, "job", 1);
        waiting.process.signal(signal);
        let ran = waiting.finish();
        assert_eq!(ran.assert_exit(128 + number).iter().filter(|line| **line == "never").count(), 0);
        ran.assert_stderr(&["interrupted while waiting for lock 'job'", "nothing was run"]);
        assert_eq!(fixture.queue("job"), Vec::<String>::new(), "{signal}");
    }
    fixture.release("job", "holder", token);
    assert_eq!(fixture.row("job"), None);
}

#[test]
fn a_killed_waiter_blocks_the_queue_only_briefly() {
    let fixture = Fixture::new();
    let token = fixture.take("job", "holder");
    // If this waiter got the lock, it would hold the lock for ten minutes.
    let mut waiting = fixture.shell(1).start("lock job me 600 -- echo never");
    wait_for_waiters(&fixture, "job", 1);
    waiting.process.kill();
    fixture.release("job", "holder", token);
    // The dead waiter may be granted the lock first, but only briefly.
    let next = until("the lock to be free", || {
        let answer: LockAnswer = fixture.nodes.call(0, "lock.acquire", &("job", "next", 600_000));
        answer.token
    });
    // A dead waiter's queue entry expires by itself.
    let mut waiting = fixture.shell(1).start("lock job me 600 -- echo never");
    wait_for_waiters(&fixture, "job", 1);
    waiting.process.kill();
    wait_for_waiters(&fixture, "job", 0);
    assert_eq!(fixture.row("job").unwrap().token, next);
}

#[test]
fn a_call_whose_connection_ends_leaves_the_queue() {
    let fixture = Fixture::new();
    let token = fixture.take("job", "holder");
    let param = |value: &str| format!("<param><value>{value}</value></param>");
    let params = [param("job"), param("gone"), param("<int>600000</int>"), param("<int>60000</int>")].concat();
    let body = format!("<methodCall><methodName>lock.acquire</methodName><params>{params}</params></methodCall>");
    let port = fixture.nodes.ports.at(1);
    let mut connection = TcpStream::connect(address_of(port)).unwrap();
    let host = address_of(port);
    let head = format!(
        "POST /RPC2 HTTP/1.1\r\nHost: {host}\r\nContent-Type: text/xml\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    connection.write_all(format!("{head}{body}").as_bytes()).unwrap();
    wait_for("the call to wait", || fixture.queue("job") == ["gone"]);
    drop(connection);
    wait_for_waiters(&fixture, "job", 0);
    assert_eq!(fixture.row("job").unwrap().token, token);
    // A call whose connection stays open is granted the lock.
    let mut connection = TcpStream::connect(address_of(port)).unwrap();
    connection.write_all(format!("{head}{body}").as_bytes()).unwrap();
    wait_for("the call to wait", || fixture.queue("job") == ["gone"]);
    fixture.release("job", "holder", token);
    let mut answer = [0; 1024];
    let count = connection.read(&mut answer).unwrap();
    assert!(String::from_utf8_lossy(&answer[..count]).contains("token"));
    assert_eq!(fixture.row("job").map(|row| row.owner), Some("gone".to_owned()));
}

#[test]
fn a_shell_respects_its_lock_wait_timeout() {
    let fixture = Fixture::new();
    let token = fixture.take("job", "holder");
    let ran = fixture.shell(1).commands(["lock job --wait 0 --exit-code 75 -- echo never"]);
    assert_eq!(ran.assert_exit(75), [""; 0]);
    ran.assert_stderr(&["timed out after 0 s waiting for lock 'job'; nothing was run"]);
    let ran = fixture.shell(1).commands(["lock job --wait 0.3s -- echo never"]);
    assert_eq!(ran.assert_exit(1).iter().filter(|line| **line == "never").count(), 0);
    assert_eq!(fixture.queue("job"), Vec::<String>::new());
    fixture.release("job", "holder", token);
    let ran = fixture.shell(1).commands(["lock job --wait 0 -- echo now"]);
    assert!(ran.success().contains(&"now"));
}

#[test]
fn a_stolen_lock_ends_its_program_with_the_configured_signal() {
    let fixture = Fixture::new();
    let file = fixture.path("file");
    let script = format!("trap \"exit 3\" INT; {}", program(&file, "TERM"));
    // The shell notices the steal when it renews. The TTL must not expire before that on a busy machine.
    let running = fixture.shell(0).start(&format!("lock job 3 --signal INT --grace 600 -- sh -c '{script}'"));
    read_pid(&file);
    let before = fixture.row("job").unwrap().token;
    let stolen: LockAnswer = fixture.nodes.call(1, "lock.steal", &("job", "thief", 600_000));
    assert!(stolen.granted && stolen.token > Some(before), "{stolen:?}");
    let ran = running.finish();
    ran.assert_exit(3);
    ran.assert_stderr(&["lock 'job' was lost", "sending SIGINT to the program"]);
    assert_eq!(fixture.row("job").map(|row| row.owner), Some("thief".to_owned()));
}

#[test]
fn a_waiter_learns_the_holder_and_any_deadlock() {
    let fixture = Fixture::new();
    let tokens = [fixture.take("a", "ann"), fixture.take("b", "bob")];
    let enqueue = |name: &str, owner: &str| fixture.enqueue(0, name, owner, format!("{owner}/1"), 300);
    let first = enqueue("b", "ann");
    assert_eq!((first.position, first.holder.as_deref(), &first.deadlock), (Some(1), Some("bob"), &None));
    assert!(first.held_for_ms.is_some());
    let second = enqueue("a", "bob");
    assert_eq!(second.deadlock, Some(vec!["bob".to_owned(), "ann".to_owned()]), "{second:?}");
    // A caller that does not wait also learns the holder.
    let refused: LockAnswer = fixture.nodes.call(1, "lock.acquire", &("b", "cid", 600_000));
    assert_eq!((refused.granted, refused.holder.as_deref()), (false, Some("bob")));
    assert!(refused.held_for_ms.is_some() && refused.position.is_none(), "{refused:?}");
    fixture.release("a", "ann", tokens[0]);
    assert_eq!(fixture.row("a").map(|row| row.owner), Some("bob".to_owned()));
}

/// As in Jepsen's lock tests, the lock guards a file outside the cluster. Each write carries its fencing token, and one
/// with a lower token than the last is refused. A paused job does not get that far: its supervisor kills it.
#[test]
fn a_job_paused_beyond_its_ttl_never_resumes() {
    let fixture = Fixture::new();
    let (register, go, script) = (fixture.path("register"), fixture.path("go"), fixture.path("script"));
    fs::write(&register, "0\n").unwrap();
    let lines = [
        "trap '' TERM".to_owned(),
        format!(
            "write() {{ test $SYNOD_LOCK_TOKEN -ge $(tail -n 1 {0}) && echo $SYNOD_LOCK_TOKEN >> {0}; }}",
            register.display()
        ),
        "write && echo $SYNOD_LOCK_TOKEN > $1".to_owned(),
        format!("until [ -e {} ]; do sleep 0.05; done", go.display()),
        "write || exit 3".to_owned(),
    ];
    fs::write(&script, lines.join("\n")).unwrap();
    let connect = address_of(fixture.nodes.ports.at(0));
    // Each holder writes once, and is paused together with its shell, so the next one gets the lock.
    let holders: Vec<(Running, u32)> = ["first", "second", "third"]
        .map(|name| {
            let lock = format!("lock job 3 --grace 600 -- sh {} {}", script.display(), fixture.path(name).display());
            let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
            let running = spawn_collecting(command.args(["--connect", &connect, "-c", &lock]).process_group(0));
            let token = read_pid(&fixture.path(name));
            if name != "third" {
                signal_group(&running, "STOP");
            }
            (running, token)
        })
        .into();
    fs::write(&go, "").unwrap();
    holders[..2].iter().for_each(|(running, _)| signal_group(running, "CONT"));
    let tokens: Vec<u32> = holders.iter().map(|(_, token)| *token).collect();
    let codes: Vec<Option<i32>> = holders.into_iter().map(|(running, _)| running.finish().code).collect();
    assert_eq!(codes, [Some(137), Some(137), Some(0)]);
    let written = fs::read_to_string(&register).unwrap();
    let written: Vec<u32> = written.lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!(written, [0, tokens[0], tokens[1], tokens[2], tokens[2]]);
    assert!(written.is_sorted());
}
