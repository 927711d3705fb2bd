//! Who holds a lock, and for how long: equal names on two machines, signals, processes behind processes, and those who
//! die while they wait.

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
use synod::api::{LockAnswer, LockOptions, LockRow, WriteOptions, Wrote};
use synod::protocol::faults::{NOT_HOLDER, UNAVAILABLE, UNKNOWN};
use synod::rpc::client::CallError;
use synod::xmlrpc::Value;
use tempfile::TempDir;

use crate::support::http::post;
use crate::support::nodes::{Nodes, address_of, fault};
use crate::support::process::{Process, Running};
use crate::support::shell::Shell;
use crate::support::{PATIENCE, until, until_so};

/// Three nodes, and files by which programs say what they do.
struct Site {
    nodes: Nodes,
    files: TempDir,
}

impl Site {
    fn new() -> Self {
        hear_signals();
        Self { nodes: Nodes::service(3), files: TempDir::new().unwrap() }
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

    /// Takes a lock for long.
    fn take(&self, lock: &str, owner: &str) -> u64 {
        let answer: LockAnswer = self.nodes.call(0, "lock.acquire", &(lock, owner, 600_000));
        answer.token.unwrap_or_else(|| panic!("'{lock}' was not free: {answer:?}"))
    }

    /// Asks for a place in a lock's queue. Within a short deadline there may be no leader, or it may not answer: then
    /// the call is repeated with the same request id.
    fn ask(&self, node: usize, lock: &str, owner: &str, request: String, deadline_ms: u32) -> LockAnswer {
        let options = WriteOptions { request: Some(request), deadline_ms: Some(deadline_ms), ..Default::default() };
        let arguments = (lock, owner, 600_000, 60_000, options);
        until("an answer of the leader", || match self.nodes.client(node).call("lock.acquire", &arguments) {
            Err(CallError::Fault(fault)) if [UNAVAILABLE.code, UNKNOWN.code].contains(&fault.code) => None,
            answer => Some(answer.unwrap()),
        })
    }

    fn give_back(&self, lock: &str, owner: &str, token: u64) {
        let _: Wrote = self.nodes.call(0, "lock.release", &(lock, owner, token));
    }
}

/// Signals that are ignored here are ignored by all that this process starts, so that they would end no shell: so it is
/// with SIGINT and SIGQUIT if another program runs the tests in the background, and with SIGHUP under `nohup`. With a
/// handler, even one that does what is usual, the programs begin as usual.
fn hear_signals() {
    for signal in [SIGHUP, SIGINT, SIGQUIT] {
        flag::register_conditional_default(signal, Arc::new(AtomicBool::new(true))).unwrap();
    }
}

impl Drop for Site {
    /// Programs under locks end with their files; what a failed test leaves does so too.
    fn drop(&mut self) {
        _ = fs::remove_dir_all(self.files.path());
    }
}

/// A program that says its process id in a file, and runs until that is gone. A signal in `deaf` does nothing to it.
fn program(file: &Path, deaf: &str) -> String {
    let trap = if deaf.is_empty() { String::new() } else { format!("trap \"\" {deaf}; ") };
    format!("{trap}echo $$ > {0}; while [ -e {0} ]; do sleep 0.05; done", file.display())
}

/// The process id that a program said.
fn id_in(file: &Path) -> u32 {
    until("a program to run", || fs::read_to_string(file).ok()?.strip_suffix('\n')?.parse().ok())
}

fn lives(id: u32) -> bool {
    Command::new("kill").args(["-0", &id.to_string()]).output().unwrap().status.success()
}

fn waits(site: &Site, lock: &str, count: usize) {
    until_so("a client to wait", || site.queue(lock).len() == count);
}

#[test]
fn two_shells_with_one_owner_name_run_one_after_the_other() {
    let site = Site::new();
    let (one, two) = (site.path("one"), site.path("two"));
    let under = |file: &Path| format!("lock named web1 10 -- sh -c '{}'", program(file, ""));
    let first = site.shell(0).start(&under(&one));
    id_in(&one);
    let second = site.shell(1).start(&under(&two));
    until_so("the second to wait", || site.queue("named") == ["web1"]);
    assert!(!two.exists());
    fs::remove_file(&one).unwrap();
    id_in(&two);
    first.finish().good();
    assert_eq!(site.queue("named"), Vec::<String>::new());
    fs::remove_file(&two).unwrap();
    second.finish().ended_with(0);
    assert_eq!(site.row("named"), None);
}

#[test]
fn who_holds_is_known_by_the_token_and_not_by_its_name() {
    let site = Site::new();
    let token = site.take("named", "web1");
    let again = |options: WriteOptions| {
        site.nodes.client(1).call::<_, LockAnswer>("lock.acquire", &("named", "web1", 600_000, 0, options))
    };
    assert!(!again(WriteOptions::default()).unwrap().granted, "anybody may have this name");
    let known = again(WriteOptions { token: Some(token), ..WriteOptions::default() }).unwrap();
    assert_eq!((known.granted, known.token), (true, Some(token)));
    let wrong = fault(again(WriteOptions { token: Some(token + 1), ..WriteOptions::default() }));
    assert_eq!(wrong.code, NOT_HOLDER.code);
    // The commands of the shell, too: who has taken it there renews it there, and no other shell does.
    site.give_back("named", "web1", token);
    let ran = site.shell(0).commands(["lock named web1 600", "put k v", "lock named web1 600"]);
    assert_eq!(ran.good().iter().filter(|line| line.starts_with("Lock 'named' is held by 'web1'")).count(), 2);
    let ran = site.shell(1).commands(["lock named web1 600"]);
    ran.ended_with(1);
    ran.complains(&["lock 'named' was not granted: 'web1' holds it"]);
}

#[test]
fn a_lock_is_renewed_with_its_token_or_by_its_only_owner() {
    let site = Site::new();
    let token = site.take("named", "web1");
    let renew = |more: Vec<Value>| {
        let params = [vec!["named".into(), "web1".into()], more].concat();
        site.nodes.client(1).call::<_, LockAnswer>("lock.renew", &params)
    };
    assert_eq!(renew(vec![]).unwrap().token, Some(token));
    let token = i64::try_from(token).unwrap();
    let refused = fault(renew(vec![Value::Int(token + 1), Value::Int(1)]));
    assert_eq!(refused.code, NOT_HOLDER.code, "{refused}");
    let renewed = renew(vec![Value::Int(token)]).unwrap();
    assert_eq!((renewed.granted, renewed.token), (true, u64::try_from(token).ok()));
}

#[test]
fn renewing_without_a_token_is_refused_if_the_owner_has_several_grants() {
    let site = Site::new();
    let share = |owner: &str| {
        let options = LockOptions { shared: Some(true), ..LockOptions::default() };
        site.nodes.call::<LockAnswer>(0, "lock.acquire", &("named", owner, 600_000, 0, options)).token.unwrap()
    };
    // With JSON, because the Rust client cannot omit the token and still pass options.
    let renew = |owner: &str, request: &str| -> serde_json::Value {
        let call = serde_json::json!({"name": "named", "owner": owner, "options": {"request": request}}).to_string();
        let response = post(site.nodes.ports.at(1), "/v1/lock.renew", &call, &["Content-Type: application/json"]);
        serde_json::from_str(&response.body).unwrap()
    };
    let (first, second) = (share("web1"), share("web2"));
    assert_eq!(renew("web2", "b/1")["token"], second);
    assert_eq!(renew("web1", "a/1")["token"], first);
    share("web1");
    assert_eq!(renew("web1", "a/1")["token"], first, "a retry gets its first answer");
    let (ambiguous, unknown) = (renew("web1", "a/2").to_string(), renew("web3", "c/1").to_string());
    assert!(ambiguous.contains("'web1' has 2 grants"), "{ambiguous}");
    assert!(unknown.contains("'web3' does not hold"), "{unknown}");
}

#[test]
fn equal_names_in_a_queue_have_a_place_each() {
    let site = Site::new();
    let token = site.take("named", "web1");
    let (tell, told) = channel();
    for node in 0..2 {
        let (client, tell) = (site.nodes.client(node).clone(), tell.clone());
        thread::spawn(move || {
            let answer = client.call::<_, LockAnswer>("lock.acquire", &("named", "web1", 600_000, 60_000));
            tell.send(answer).ok()
        });
    }
    let granted = || told.recv_timeout(PATIENCE).unwrap().unwrap().token;
    waits(&site, "named", 2);
    // Who has a request id of its own keeps its place by that.
    let asks = |sequence: u64| site.ask(2, "named", "web1", format!("third/{sequence}"), 500);
    assert_eq!((asks(1).position, asks(2).position), (Some(3), Some(3)));
    site.give_back("named", "web1", token);
    let next = granted().unwrap();
    assert!(next > token);
    assert_eq!(site.queue("named").len(), 2, "only one of them has it");
    site.give_back("named", "web1", next);
    assert_eq!(granted(), Some(next + 1), "no client has another's grant");
    site.give_back("named", "web1", next + 1);
    assert_eq!(asks(3).token, Some(next + 2));
}

#[test]
fn every_signal_that_ends_the_shell_ends_the_program_first() {
    let site = Site::new();
    for signal in ["HUP", "QUIT", "ABRT", "USR1", "USR2", "ALRM", "TERM", "XCPU", "XFSZ", "VTALRM", "PROF"] {
        let file = site.path(signal);
        // A program that does not hear the shell's signal; this is SIGTERM once, and then it takes SIGKILL.
        let running = site.shell(0).start(&format!("lock job 600 -- sh -c '{}'", program(&file, signal)));
        let id = id_in(&file);
        running.process.signal(signal);
        running.finish().ended_with(128 + if signal == "TERM" { 9 } else { 15 });
        assert!(!lives(id), "{signal}");
        assert_eq!(site.row("job"), None, "{signal}: the lock is given back at once");
    }
}

/// Also those that only Linux has: SIGSTKFLT, SIGIO, SIGPWR, and the first, one and the last for real time.
#[test]
fn a_program_that_ends_well_when_it_is_told_to_leaves_the_code_to_the_signal() {
    let site = Site::new();
    for signal in [1, 6, 15, 24, 26, 27, 16, 29, 30, 35, 50, 64] {
        let file = site.path(&signal.to_string());
        let lock = format!("lock job 600 -- sh -c 'trap \"exit 0\" TERM; {}'", program(&file, ""));
        let running = site.shell(0).start(&lock);
        let id = id_in(&file);
        running.process.signal(&signal.to_string());
        running.finish().ended_with(128 + signal);
        assert!(!lives(id), "{signal}");
        assert_eq!(site.row("job"), None, "{signal}: the lock is given back at once");
    }
}

/// Ctrl-C at a terminal is for all in the foreground. What a program has started with `&` does not hear it.
#[test]
fn ctrl_c_ends_also_what_the_program_leaves_behind() {
    let site = Site::new();
    let (main, child, script) = (site.path("main"), site.path("child"), site.path("script"));
    fs::write(&script, format!("sh -c '{}' &\n{}\n", program(&child, "INT"), program(&main, ""))).unwrap();
    let connect = address_of(site.nodes.ports.at(0));
    let lock = format!("lock job 600 -- sh {}", script.display());
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    command.args(["--connect", &connect, "-c", &lock]).process_group(0);
    let running = gathered(&mut command);
    let ids = [&main, &child].map(|file| id_in(file));
    signal_group(&running, "INT");
    let ran = running.finish();
    assert_eq!(ids.map(lives), [false; 2], "{}", ran.stderr);
    assert_eq!(ran.code, None, "it ends by SIGINT, like its program: {}", ran.stderr);
    assert_eq!(site.row("job"), None);
}

/// Sends a signal to all processes of a group that its first one leads.
fn signal_group(running: &Running, signal: &str) {
    let group = format!("-{}", running.process.0.id());
    assert!(Command::new("kill").args([&format!("-{signal}"), "--", &group]).status().unwrap().success());
}

/// Starts a command that no [`Shell`] is, and gathers what it says.
fn gathered(command: &mut Command) -> Running {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    Running::gather(Process(command.spawn().unwrap()))
}

#[test]
fn a_signal_that_the_shell_was_told_to_ignore_is_ignored() {
    let site = Site::new();
    let file = site.path("file");
    let connect = address_of(site.nodes.ports.at(0));
    let lock = format!("lock job 600 -- sh -c '{}'", program(&file, ""));
    let mut command = Command::new("sh");
    command.args(["-c", "trap '' HUP; exec \"$0\" --connect \"$1\" -c \"$2\""]);
    command.args([env!("CARGO_BIN_EXE_synod"), &connect, &lock]);
    let running = gathered(&mut command);
    id_in(&file);
    running.process.signal("HUP");
    site.shell(1).commands(["put k v"]).good();
    assert!(site.row("job").is_some());
    fs::remove_file(&file).unwrap();
    running.finish().good();
}

#[test]
#[cfg(target_os = "linux")] // needs a subreaper and the `setsid` program
fn the_lock_is_given_back_when_all_that_the_program_started_is_gone() {
    let site = Site::new();
    let (main, child, daemon) = (site.path("main"), site.path("child"), site.path("daemon"));
    // A child that does not hear SIGTERM, and one that left for a session of its own, with a parent that is gone.
    let script = site.path("script");
    let behind = format!(
        "(setsid sh -c '{}' &)\nsh -c '{}' &\n{}\n",
        program(&daemon, ""),
        program(&child, "TERM"),
        program(&main, "")
    );
    fs::write(&script, behind).unwrap();
    let running = site.shell(0).start(&format!("lock job 600 -- sh {}", script.display()));
    let ids = [&main, &child, &daemon].map(|file| id_in(file));
    running.process.signal("TERM");
    let ran = running.finish();
    assert_eq!(ids.map(lives), [false; 3], "{}", ran.stderr);
    assert_eq!(ran.code, Some(128 + 15));
    ran.complains(&["did not exit within", "sending SIGKILL"]);
    assert_eq!(site.row("job"), None);
}

#[test]
#[cfg(target_os = "linux")] // needs a subreaper and the `setsid` program
fn what_a_program_leaves_behind_holds_the_lock_unless_it_is_a_daemon() {
    let site = Site::new();
    let (left, daemon) = (site.path("left"), site.path("daemon"));
    let script = site.path("script");
    fs::write(&script, format!("sh -c '{}' &\nexit 0\n", program(&left, ""))).unwrap();
    let running = site.shell(0).start(&format!("lock job 3 -- sh {}", script.display()));
    id_in(&left);
    // Longer than the lock would live without being renewed: the log's time goes on with what is written.
    let token = site.row("job").unwrap().token;
    let mut writes = 0;
    let begun = std::time::Instant::now();
    until_so("the time to live to pass", || {
        writes += 1;
        site.shell(1).commands([format!("put k {writes}")]).good();
        begun.elapsed().as_secs() > 3
    });
    assert_eq!(site.row("job").map(|row| row.token), Some(token), "it is renewed while what was left runs");
    fs::remove_file(&left).unwrap();
    running.finish().ended_with(0);
    assert_eq!(site.row("job"), None);

    fs::write(&script, format!("(setsid sh -c '{}' >/dev/null 2>&1 &)\nexit 0\n", program(&daemon, ""))).unwrap();
    site.shell(0).commands([format!("lock job 600 -- sh {}", script.display())]).good();
    assert_eq!(site.row("job"), None);
    assert!(lives(id_in(&daemon)));
    fs::remove_file(&daemon).unwrap();
}

#[test]
fn a_shell_that_waits_leaves_the_queue_when_a_signal_ends_it() {
    let site = Site::new();
    let token = site.take("job", "holder");
    for (signal, number) in [("TERM", 15), ("HUP", 1), ("USR1", 10)] {
        let waiting = site.shell(1).start("lock job -- echo never");
        waits(&site, "job", 1);
        waiting.process.signal(signal);
        let ran = waiting.finish();
        assert_eq!(ran.ended_with(128 + number).iter().filter(|line| **line == "never").count(), 0);
        ran.complains(&["interrupted while waiting for lock 'job'", "nothing was run"]);
        assert_eq!(site.queue("job"), Vec::<String>::new(), "{signal}");
    }
    site.give_back("job", "holder", token);
    assert_eq!(site.row("job"), None);
}

#[test]
fn a_shell_that_is_killed_while_it_waits_holds_nobody_up_for_long() {
    let site = Site::new();
    let token = site.take("job", "holder");
    // It would hold the lock for ten minutes.
    let mut waiting = site.shell(1).start("lock job me 600 -- echo never");
    waits(&site, "job", 1);
    waiting.process.kill();
    site.give_back("job", "holder", token);
    // The dead one may get it first, but only for a moment.
    let next = until("the lock to be free", || {
        let answer: LockAnswer = site.nodes.call(0, "lock.acquire", &("job", "next", 600_000));
        answer.token
    });
    // And a place in the queue is forgotten by itself.
    let mut waiting = site.shell(1).start("lock job me 600 -- echo never");
    waits(&site, "job", 1);
    waiting.process.kill();
    waits(&site, "job", 0);
    assert_eq!(site.row("job").unwrap().token, next);
}

#[test]
fn a_call_whose_connection_ends_leaves_the_queue() {
    let site = Site::new();
    let token = site.take("job", "holder");
    let param = |value: &str| format!("<param><value>{value}</value></param>");
    let params = [param("job"), param("gone"), param("<int>600000</int>"), param("<int>60000</int>")].concat();
    let body = format!("<methodCall><methodName>lock.acquire</methodName><params>{params}</params></methodCall>");
    let port = site.nodes.ports.at(1);
    let mut connection = TcpStream::connect(address_of(port)).unwrap();
    let host = address_of(port);
    let head = format!(
        "POST /RPC2 HTTP/1.1\r\nHost: {host}\r\nContent-Type: text/xml\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    connection.write_all(format!("{head}{body}").as_bytes()).unwrap();
    until_so("the call to wait", || site.queue("job") == ["gone"]);
    drop(connection);
    waits(&site, "job", 0);
    assert_eq!(site.row("job").unwrap().token, token);
    // One that stays is answered with the lock.
    let mut connection = TcpStream::connect(address_of(port)).unwrap();
    connection.write_all(format!("{head}{body}").as_bytes()).unwrap();
    until_so("the call to wait", || site.queue("job") == ["gone"]);
    site.give_back("job", "holder", token);
    let mut answer = [0; 1024];
    let count = connection.read(&mut answer).unwrap();
    assert!(String::from_utf8_lossy(&answer[..count]).contains("token"));
    assert_eq!(site.row("job").map(|row| row.owner), Some("gone".to_owned()));
}

#[test]
fn a_shell_waits_no_longer_than_it_is_told_to() {
    let site = Site::new();
    let token = site.take("job", "holder");
    let ran = site.shell(1).commands(["lock job --wait 0 --exit-code 75 -- echo never"]);
    assert_eq!(ran.ended_with(75), [""; 0]);
    ran.complains(&["timed out after 0 s waiting for lock 'job'; nothing was run"]);
    let ran = site.shell(1).commands(["lock job --wait 0.3s -- echo never"]);
    assert_eq!(ran.ended_with(1).iter().filter(|line| **line == "never").count(), 0);
    assert_eq!(site.queue("job"), Vec::<String>::new());
    site.give_back("job", "holder", token);
    let ran = site.shell(1).commands(["lock job --wait 0 -- echo now"]);
    assert!(ran.good().contains(&"now"));
}

#[test]
fn a_lock_that_is_stolen_ends_its_program_as_the_shell_was_told() {
    let site = Site::new();
    let file = site.path("file");
    let script = format!("trap \"exit 3\" INT; {}", program(&file, "TERM"));
    // The shell hears of the theft when it renews; a busy machine must not cost it the lock before that.
    let running = site.shell(0).start(&format!("lock job 3 --signal INT --grace 600 -- sh -c '{script}'"));
    id_in(&file);
    let before = site.row("job").unwrap().token;
    let stolen: LockAnswer = site.nodes.call(1, "lock.steal", &("job", "thief", 600_000));
    assert!(stolen.granted && stolen.token > Some(before), "{stolen:?}");
    let ran = running.finish();
    ran.ended_with(3);
    ran.complains(&["lock 'job' was lost", "sending SIGINT to the program"]);
    assert_eq!(site.row("job").map(|row| row.owner), Some("thief".to_owned()));
}

#[test]
fn who_waits_is_told_the_holder_and_a_deadlock() {
    let site = Site::new();
    let tokens = [site.take("a", "ann"), site.take("b", "bob")];
    let asks = |name: &str, owner: &str| site.ask(0, name, owner, format!("{owner}/1"), 300);
    let first = asks("b", "ann");
    assert_eq!((first.position, first.holder.as_deref(), &first.deadlock), (Some(1), Some("bob"), &None));
    assert!(first.held_for_ms.is_some());
    let second = asks("a", "bob");
    assert_eq!(second.deadlock, Some(vec!["bob".to_owned(), "ann".to_owned()]), "{second:?}");
    // Also who does not wait.
    let refused: LockAnswer = site.nodes.call(1, "lock.acquire", &("b", "cid", 600_000));
    assert_eq!((refused.granted, refused.holder.as_deref()), (false, Some("bob")));
    assert!(refused.held_for_ms.is_some() && refused.position.is_none(), "{refused:?}");
    site.give_back("a", "ann", tokens[0]);
    assert_eq!(site.row("a").map(|row| row.owner), Some("bob".to_owned()));
}

/// In the manner of Jepsen's tests of locks: what the lock guards is a file that the cluster does not know. Each
/// write has the token of its lock, and one with a lower token than the last is refused.
#[test]
fn a_holder_that_was_stopped_for_too_long_writes_no_more() {
    let site = Site::new();
    let (register, go, script) = (site.path("register"), site.path("go"), site.path("script"));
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
    let connect = address_of(site.nodes.ports.at(0));
    // Each writes once, and is stopped, with the shell that keeps its lock. So the next one gets the lock.
    let holders: Vec<(Running, u32)> = ["first", "second", "third"]
        .map(|name| {
            let lock = format!("lock job 3 --grace 600 -- sh {} {}", script.display(), site.path(name).display());
            let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
            let running = gathered(command.args(["--connect", &connect, "-c", &lock]).process_group(0));
            let token = id_in(&site.path(name));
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
    assert_eq!(codes, [Some(3), Some(3), Some(0)]);
    let written = fs::read_to_string(&register).unwrap();
    let written: Vec<u32> = written.lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!(written, [0, tokens[0], tokens[1], tokens[2], tokens[2]]);
    assert!(written.is_sorted());
}
