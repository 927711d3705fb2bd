//! Tests of the shell loop with a recording executor, and of completion and hints.

use std::io::Cursor;
use std::sync::atomic::AtomicBool;

use proptest::prelude::*;

use super::completion::{complete, hint};
use super::*;
use crate::repl::names::Kind;

/// An executor that records its calls, and fails `crash` with `Unavailable` and `start` with `Refused`.
#[derive(Default)]
struct Recorder {
    log: Vec<String>,
    reader_gone: bool,
}

impl Executor for Recorder {
    fn run(&mut self, command: &Command) -> Status {
        self.log.push(command.to_string());
        match command.to_string().split(' ').next() {
            Some("crash") => Status::Unavailable,
            Some("start") => Status::Refused,
            _ => Status::Done,
        }
    }

    fn ports(&self) -> Vec<Port> {
        ports()
    }

    fn report_usage(&mut self, error: &UsageError) {
        self.log.push(error.to_string().lines().next().unwrap_or_default().to_owned());
    }

    fn conclude(&mut self, _: &Command, text: &str, status: Status) -> Status {
        if !text.is_empty() {
            self.log.push(format!("shown: {}", text.trim_end()));
        }
        status
    }

    fn is_reader_gone(&self) -> bool {
        self.reader_gone
    }
}

fn ports() -> Vec<Port> {
    (8000..8003).filter_map(Port::new).collect()
}

fn run_script(script: impl Into<Vec<u8>>, keep_going: bool) -> (Status, Vec<String>) {
    let mut recorder = Recorder::default();
    let source = Source::Lines(Box::new(Cursor::new(script.into())), "script".to_owned());
    let status = run(source, &mut recorder, keep_going, None, &AtomicBool::new(false));
    (status, recorder.log)
}

fn check(script: impl Into<Vec<u8>>, status: Status, log: &[&str]) {
    let (got, recorded) = run_script(script, false);
    assert_eq!(recorded, log);
    assert_eq!(got, status);
}

fn check_keep_going(script: impl Into<Vec<u8>>, status: Status, log: &[&str]) {
    let (got, recorded) = run_script(script, true);
    assert_eq!(recorded, log);
    assert_eq!(got, status);
}

#[test]
fn a_script_runs_to_its_end() {
    let script = "# a comment\n\nset value 5 on 8000\r\n  sTATus\n   # another\nsleep 0\nrestart";
    check(script, Status::Done, &["set value 5 on 8000", "status", "restart"]);
    check("", Status::Done, &[]);
    check("\n\n", Status::Done, &[]);
    check("\u{feff}status", Status::Done, &["status"]);
}

#[test]
fn a_script_stops_at_the_first_failure() {
    check("status\ncrash 1\nstatus\n", Status::Unavailable, &["status", "crash 1"]);
    check("start 1\nstatus\n", Status::Refused, &["start 1"]);
    check("status\nstatsu\nstatus", Status::Usage, &["status", "script:2: unknown command 'statsu'"]);
}

#[test]
fn keep_going_runs_all_and_returns_the_first_failure() {
    check_keep_going(
        "crash 1\nnonsense\nstart 1\nstatus",
        Status::Unavailable,
        &["crash 1", "script:2: unknown command 'nonsense'", "start 1", "status"],
    );
    check_keep_going("status", Status::Done, &["status"]);
    check_keep_going("start 1\nexit\nstatus", Status::Refused, &["start 1"]);
}

#[test]
fn exit_ends_a_script() {
    check("status\nexit\nstatus", Status::Done, &["status"]);
    check("quit", Status::Done, &[]);
}

#[test]
fn non_utf8_and_overlong_lines_are_usage_errors() {
    check(b"status\n\xff\xfe\n".as_slice(), Status::Usage, &["status", "script:2: the line is not UTF-8 text"]);
    let mut long = vec![b'x'; MAX_LINE + 1];
    long.extend_from_slice(b"\nstatus");
    check_keep_going(long, Status::Usage, &["script:1: the line is longer than 1 MiB", "status"]);
    let mut longest = b"crash 1".to_vec();
    longest.resize(MAX_LINE, b' ');
    check(longest, Status::Unavailable, &["crash 1"]);
    check("\u{1}", Status::Usage, &["script:1: unknown command '\\u{1}'"]);
}

#[test]
fn a_script_in_utf16_runs_only_with_a_byte_order_mark() {
    let text = "\u{feff}status\r\nstatus\r\n";
    let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
    for script in [&little[..], &big] {
        check_keep_going(script, Status::Done, &["status", "status"]);
        let error = "script:1: cannot read the script: line 1 contains NUL, as UTF-32 and UTF-16 without a byte order \
                     mark do; save the file as UTF-8";
        check_keep_going(&script[2..], Status::Usage, &[error]);
    }
}

#[test]
fn script_read_error_is_reported() {
    struct Broken;
    impl io::Read for Broken {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            Err(io::Error::other("the disk is gone"))
        }
    }
    let mut recorder = Recorder::default();
    let source = Source::Lines(Box::new(BufReader::new(Broken)), "script".to_owned());
    let status = run(source, &mut recorder, true, None, &AtomicBool::new(false));
    assert_eq!(status, Status::Usage);
    assert_eq!(recorder.log, ["script:1: cannot read the script: the disk is gone"]);
}

#[test]
fn help_and_history_are_handled_by_the_shell_loop() {
    let (status, log) = run_script("help exit\nhelp\n# note\nhistory", false);
    assert_eq!(status, Status::Done);
    assert!(log[0].starts_with("shown: exit\n"), "{log:?}");
    assert!(log[1].contains("set value 5 on 8000"), "{log:?}");
    assert_eq!(log[2], "shown:     1  help exit\n    2  help\n    3  # note\n    4  history");
}

#[test]
fn history_has_a_limit() {
    let script = format!("{}history", "status\n".repeat(MAX_HISTORY + 5));
    let (_, log) = run_script(script, false);
    assert_eq!(log.last().unwrap().lines().count(), MAX_HISTORY);
}

#[test]
fn a_closed_pipe_ends_the_run_quietly() {
    for script in ["help\nhelp", "status\nstatus", "nonsense\nstatus"] {
        let mut recorder = Recorder { reader_gone: true, ..Recorder::default() };
        let source = Source::Lines(Box::new(Cursor::new(script)), "script".to_owned());
        let status = run(source, &mut recorder, false, None, &AtomicBool::new(false));
        assert_eq!(status, Status::Done, "{script}");
        assert!(recorder.log.len() <= 1, "{:?}", recorder.log);
    }
}

#[test]
fn ctrl_c_ends_a_sleep_and_the_script() {
    let interrupted = AtomicBool::new(false);
    let started = Instant::now();
    let (status, log) = thread::scope(|scope| {
        scope.spawn(|| {
            thread::sleep(Duration::from_millis(50));
            interrupted.store(true, Ordering::Relaxed);
        });
        let mut recorder = Recorder::default();
        let source = Source::Lines(Box::new(Cursor::new("sleep 60\nstatus")), "s".to_owned());
        let status = run(source, &mut recorder, true, None, &interrupted);
        (status, recorder.log)
    });
    assert_eq!((status, log), (Status::INTERRUPTED, vec![]));
    assert!(started.elapsed() < Duration::from_secs(30));
}

#[test]
fn a_line_that_ends_with_ctrl_c_does_not_run() {
    static INTERRUPTED: AtomicBool = AtomicBool::new(false);
    struct KilledProducer;
    impl io::Read for KilledProducer {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            INTERRUPTED.store(true, Ordering::Relaxed);
            Ok(0)
        }
    }
    let script = io::Read::chain(Cursor::new("status\ndel --prefix a"), KilledProducer);
    let (source, mut recorder) = (Source::Lines(Box::new(BufReader::new(script)), "s".to_owned()), Recorder::default());
    assert_eq!(run(source, &mut recorder, true, None, &INTERRUPTED), Status::INTERRUPTED);
    assert_eq!(recorder.log, ["status"]);
}

#[test]
fn an_endless_line_is_refused() {
    let endless = || BufReader::new(io::repeat(b'x'));
    assert_eq!(script::first_need(&mut endless(), false), Need::Nothing);
    let source = Source::Lines(Box::new(endless()), "s".to_owned());
    assert_eq!(run(source, &mut Recorder::default(), false, None, &AtomicBool::new(false)), Status::Usage);
}

#[test]
fn script_needs_nodes_only_if_a_reachable_command_does() {
    for (script, keep_going, expected) in [
        ("help\rstatus", false, Need::Nodes),
        ("help\n# status", false, Need::Nothing),
        ("exit\nstatus", true, Need::Nothing),
        ("nonsense\nstatus", false, Need::Nothing),
        ("nonsense\nstatus", true, Need::Nodes),
        ("put n 5 # note", false, Need::Nothing),
        ("help\nlock a -- true", false, Need::Program),
    ] {
        assert_eq!(script::first_need(&mut script.as_bytes(), keep_going), expected, "{script}");
    }
}

#[test]
fn history_shortens_long_lines_of_a_script() {
    let (_, log) = run_script(format!("#{}\nhistory", "é".repeat(100_000)), false);
    assert!(log[0].len() < MAX_HISTORY_LINE + 100 && log[0].contains("é…"));
}

#[test]
fn command_line_options_select_the_input_source() {
    let commands = ["status".to_owned(), "restart".to_owned()];
    let source = Source::choose(&commands, None).unwrap();
    let mut recorder = Recorder::default();
    assert_eq!(run(source, &mut recorder, false, None, &AtomicBool::new(false)), Status::Done);
    assert_eq!(recorder.log, ["status", "restart"]);

    let Err(error) = Source::choose(&[], Some(Path::new("/no/such/file"))) else {
        panic!("there is such a file");
    };
    assert!(error.message.starts_with("cannot open the script '/no/such/file': "), "{error}");
}

/// A stub for the cluster's names.
fn names(kind: Kind, begun: &str) -> Vec<String> {
    let names: &[&str] = match kind {
        Kind::Key => &["coat", "color", "two words"],
        Kind::File => &["notes"],
        Kind::Lock => &["printer"],
        Kind::Queue => &["mails"],
        Kind::Session => &["12", "17"],
    };
    names.iter().filter(|name| name.starts_with(begun)).map(|&name| name.to_owned()).collect()
}

/// Checks the completions of `line`, in which `|` marks the cursor.
fn check_completion(line: &str, start: usize, candidates: &[&str]) {
    let pos = line.find('|').unwrap();
    let got = complete(&line.replace('|', ""), pos, &ports(), &names);
    if candidates.is_empty() {
        assert_eq!(got.1, candidates, "{line}");
    } else {
        assert_eq!(got, (start, candidates.iter().map(|&c| c.to_owned()).collect()), "{line}");
    }
}

#[test]
fn completion_offers_commands_keywords_ports_and_names() {
    check_completion("a|", 0, &["accept ", "A_wins ", "append ", "accounts "]);
    check_completion("accept 1 red |", 13, &["on "]);
    check_completion("prepare 1 on 8001,|", 13, &["8001,8000", "8001,8002"]);
    check_completion("get k on |", 9, &["8000", "8001", "8002"]);
    check_completion("  B|", 2, &["B_wins ", "BB_wins ", "board "]);
    check_completion(
        "s|",
        0,
        &["set ", "scenario ", "status", "show", "start ", "step", "service ", "session ", "sleep "],
    );
    check_completion("Q|", 0, &["queue ", "quit"]);
    check_completion("zzz|", 0, &[]);
    check_completion("se| value", 0, &["set ", "service ", "session "]);
    check_completion("set |", 4, &["value ", "diagram "]);
    check_completion("set diagram o|", 12, &["on", "off"]);
    check_completion("explain b|", 8, &["ballots", "bully", "board"]);
    check_completion("trace s|", 6, &["save ", "show"]);
    check_completion("set V|", 4, &["value "]);
    check_completion("set value |", 10, &[]);
    check_completion("set value 5 |", 12, &["on "]);
    check_completion("set value 5 o|", 12, &["on "]);
    check_completion("set value it's big |", 19, &["on "]);
    check_completion("set value 5 on |", 15, &["8000", "8001", "8002"]);
    check_completion("set value 'a b' on 8|", 19, &["8000", "8001", "8002"]);
    check_completion("set value say \"on on |", 21, &["8000", "8001", "8002"]);
    check_completion("set value 'a on |", 16, &[]);
    check_completion("set value 5 on 8000 |", 20, &[]);
    check_completion("crash |", 6, &["8000", "8001", "8002"]);
    check_completion("crash 8001 |", 11, &[]);
    check_completion("start 8002|", 6, &["8002"]);
    check_completion("B_wins |", 7, &["8000 ", "8001 ", "8002 "]);
    check_completion("B_wins 8001 |", 12, &["8000 ", "8002 "]);
    check_completion("B_wins 8001 8002 |", 17, &[]);
    check_completion(
        "help l|",
        5,
        &["livelock", "Licelock", "leader", "ls", "list", "limits", "lock", "locks", "leaderless", "log"],
    );
    check_completion("elect 800|", 6, &["8000", "8001", "8002"]);
    check_completion("board |", 6, &["post ", "modify ", "delete ", "show", "strong ", "eventual ", "diff"]);
    check_completion("board eventual |", 15, &["post ", "modify ", "delete ", "show", "status"]);
    check_completion("register s|", 9, &["stale"]);
    check_completion("BOARD m|", 6, &["modify "]);
    check_completion("board post |", 11, &[]);
    check_completion("files |", 6, &["history"]);
    check_completion(
        "limits |",
        7,
        &["keys ", "bytes ", "value ", "history_ms ", "history_bytes ", "instances ", "instance_bytes "],
    );
    check_completion("limits keys |", 12, &[]);
    check_completion("members |", 8, &["add ", "learn ", "promote ", "remove ", "update "]);
    check_completion("members promote |", 16, &["8000", "8001", "8002"]);
    check_completion("members learn |", 14, &[]);
    check_completion("leader |", 7, &["8000", "8001", "8002"]);
    check_completion("cut |", 4, &["8000 ", "8001 ", "8002 ", "all "]);
    check_completion("drop 5% 8000 |", 13, &["-> ", "<-> "]);
    check_completion("cut 8000 -> |", 12, &["8001", "8002", "all"]);
    check_completion("hold |", 5, &["accept ", "commit ", "learn ", "prepare "]);
    check_completion("unw|", 0, &["unwatch "]);
    check_completion("loc|", 0, &["lock ", "locks"]);
    let topics = [
        "set",
        "scenario",
        "status",
        "show",
        "start",
        "step",
        "service",
        "session",
        "sleep",
        "shell",
        "security",
        "seeing",
        "scripts",
        "storage",
        "state",
        "simulation",
    ];
    check_completion("help s|", 5, &topics);
    check_completion("restart |", 8, &["--all"]);
    check_completion("nonsense |", 9, &[]);
    // Names from the cluster.
    check_completion("get co|", 4, &["coat", "color"]);
    check_completion("put |", 4, &["coat ", "color ", "\"two words\" "]);
    check_completion("put color |", 10, &[]);
    check_completion("put --ttl 5 col|", 12, &["color "]);
    check_completion("history col|", 8, &["color"]);
    check_completion("append |", 7, &["notes "]);
    check_completion("read n|", 5, &["notes"]);
    check_completion("unlock |", 7, &["printer"]);
    check_completion("lock printer |", 13, &[]);
    check_completion("queue take |", 11, &["mails"]);
    check_completion("queue ack m|", 10, &["mails "]);
    check_completion("session close 1|", 14, &["12", "17"]);
    check_completion("session put 12 col|", 15, &["color "]);
    assert_eq!(complete("", 0, &[], &names).1.len(), table::COMMANDS.len());
}

#[test]
fn hints_show_the_missing_arguments() {
    for (line, expected) in [
        ("", None),
        ("s", None),
        ("zzz", None),
        ("zzz ", None),
        ("liv", Some("elock <p1> <p2> <v1> <v2> [rounds]")),
        ("REST", Some("art [--all]")),
        ("restart", Some(" [--all]")),
        ("restart now", None),
        ("set", Some(" value <v> on <port>")),
        ("set ", Some("value <v> on <port>")),
        ("set valu", None),
        ("set value", Some(" <v> on <port>")),
        ("set value 5", Some(" on <port>")),
        ("set value 5 6 ", Some("on <port>")),
        ("set value 5 on", Some(" <port>")),
        ("set value 5 on ", Some("<port>")),
        ("set value 5 on 8000", None),
        ("set value on ", Some("on <port>")),
        ("set value 'a", None),
        ("set value 'a' ", Some("on <port>")),
        ("A_wins", Some(" <p1> <p2> <v1> <v2>")),
        ("a_wins 8000 ", Some("<p2> <v1> <v2>")),
        ("A_wins 8000 8001 'a b'", Some(" <v2>")),
        ("A_wins 8000 8001 1 2", None),
        ("livelock 8000 8001 1 2", Some(" [rounds]")),
        ("show", None),
        ("crash ", Some("<port>")),
        ("lea", Some("der [<port>]")),
        ("append", Some(" <file> <text>")),
        ("append f ", Some("<text>")),
        ("append f it's \"so", None),
        ("append f \"open", None),
        ("board", Some(" post|modify|delete|show [...]")),
        ("board eventual", Some(" post|modify|delete|show|status [...]")),
        ("board modify", Some(" <id> <text>")),
        ("board modify 3 ", Some("<text>")),
        ("board show", None),
        ("board paint", None),
        ("cas k ", Some("<version> <v>")),
        ("lock a ", Some("[owner] [s] [-- <cmd>]")),
        ("lock a -- ls", None),
        ("watch a", Some(" [seconds]")),
        ("limits keys ", Some("<n>")),
        ("hold accept ", Some("<ports> -> <ports>")),
    ] {
        assert_eq!(hint(line, line.len()).as_deref(), expected, "{line:?}");
    }
    assert_eq!(hint("set ", 1), None, "only at the end of the line");
}

proptest! {
    #[test]
    fn completion_and_hints_never_panic(
        words in prop::collection::vec("set|value|on|8000|A_wins|'|\"|é|[ \\t]|\\PC{0,3}", 0..8),
        pos in 0..60usize,
    ) {
        let line = words.join(" ");
        let (start, candidates) = complete(&line, pos, &ports(), &names);
        prop_assert!(candidates.is_empty() || (start <= pos && line.is_char_boundary(start)));
        let _ = hint(&line, line.len());
    }

    #[test]
    fn arbitrary_script_reports_at_most_once_per_line(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let lines = bytes.split(|byte| b"\r\n".contains(byte)).count();
        // A `sleep` command would slow the test down.
        prop_assume!(!bytes.to_ascii_lowercase().windows(5).any(|window| window == b"sleep"));
        let (_, log) = run_script(bytes, true);
        prop_assert!(log.len() <= lines);
    }
}
