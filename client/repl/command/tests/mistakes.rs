//! Invalid lines, with their error messages and usage hints.

use super::{check_errors, parse_error};

#[test]
fn invalid_set_and_race_commands_are_rejected() {
    check_errors(
        "set value <v> on <port>",
        &[
            ("set", "expected 'value' or 'diagram' after 'set'"),
            ("set 5 on 8000", "expected 'value' or 'diagram' after 'set'"),
            ("set value", "the line must end with 'on <port>' to name the proposer"),
            ("set value 5", "the line must end with 'on <port>' to name the proposer"),
            ("set value 5 8000", "the line must end with 'on <port>' to name the proposer"),
            ("set value 5 on", "expected a port after 'on'"),
            ("set value on 8000", r#"the value is missing; use "" for the empty string"#),
            ("set value 5 on 8000 now", "the line must end with 'on <port>' to name the proposer"),
            ("set value 5 on x", "the port must be a number such as 8000, not 'x'"),
            ("set value 5 on -1", "the port must be a number such as 8000, not '-1'"),
            ("set value 5 on 0", "the port must be from 1 to 65535, not 0"),
            ("set value 5 on 65536", "the port must be from 1 to 65535, not 65536"),
            ("set value 5 on 99999999999999999999", "the port must be from 1 to 65535, not 99999999999999999999"),
            (
                "set value 'tis on 8000",
                "unterminated quote in 'tis on 8000; a string that starts with a quote must itself be quoted",
            ),
            (
                r#"set value "a\" on 8000"#,
                r#"unterminated quote in "a\" on 8000; a string that starts with a quote must itself be quoted"#,
            ),
            (r#"set value "a" b on 8000"#, "expected 'on <port>' after the closing quote; quote the whole value"),
            (r#"set value "a"b on 8000"#, r#"unexpected text after the closing quote in "a"b; quote the whole value"#),
            (r#"set value "a" on"#, "the port is missing"),
            (r#"set value "a" on 8000 x"#, "unexpected argument 'x' after the port"),
            (r#"set value "\q" on 8000"#, r#"unknown escape '\q'; use \" \\ \n \t \r, or '...' for a literal string"#),
            ("set diagram", "expected 'on' or 'off' after 'set diagram'"),
            ("set diagram on 8000", "unexpected argument '8000' for 'set diagram'"),
        ],
    );
    check_errors(
        "A_wins <p1> <p2> <v1> <v2>",
        &[
            ("A_wins", "the first port is missing"),
            ("A_wins 8000", "the second port is missing"),
            ("A_wins 8000 8001", "the first value is missing"),
            ("A_wins 8000 8001 1", "the second value is missing"),
            ("A_wins 8000 8001 1 2 3", "unexpected argument '3' for 'A_wins'; a value with spaces needs quotes"),
            (
                "A_wins 1 2 a b --picture",
                "unknown or misplaced option '--picture' (see 'help A_wins'); if it is data, put '--' before it",
            ),
        ],
    );
    check_errors(
        "B_wins <p1> <p2> <v1> <v2>",
        &[
            ("B_wins 8000 8000 1 2", "a race needs two different nodes, but both ports are 8000"),
            ("B_wins 8000 08000 1 2", "a race needs two different nodes, but both ports are 8000"),
        ],
    );
    check_errors(
        "BB_wins <p1> <p2> <v1> <v2>",
        &[
            ("BB_wins eight 8001 1 2", "the first port must be a number such as 8000, not 'eight'"),
            (r#"BB_wins "8000" 8001 1 2"#, r#"the first port must be a number such as 8000, not '"8000"'"#),
        ],
    );
    check_errors(
        "livelock <p1> <p2> <v1> <v2> [rounds]",
        &[
            (
                "livelock 8000 8001 1 2 0",
                "the number of rounds must be from 1 to 50 or forever, not '0'; a value with spaces needs quotes",
            ),
            (
                "livelock 8000 8001 1 2 51",
                "the number of rounds must be from 1 to 50 or forever, not '51'; a value with spaces needs quotes",
            ),
            (
                "livelock 8000 8001 a b c",
                "the number of rounds must be from 1 to 50 or forever, not 'c'; a value with spaces needs quotes",
            ),
            ("livelock 1 2 a b --rounds", "the number of rounds is missing"),
            ("livelock 1 2 a b --pace 11s", "expected a pace of up to 10s, such as 200ms or 2s, got '11s'"),
            ("livelock 1 2 a b --pace 1s --step", "--step and --pace cannot be used together"),
            ("livelock 1 2 a b forever --quiz", "--step and --quiz need a finite livelock; give a number of rounds"),
            ("livelock 8000 8001 1 2 3 4", "unexpected argument '4' for 'livelock'; a value with spaces needs quotes"),
        ],
    );
}

#[test]
fn invalid_node_and_link_commands_are_rejected() {
    check_errors("restart [--all]", &[("restart now", "unexpected argument 'now' for 'restart'")]);
    check_errors(
        "crash <port>",
        &[("crash", "the port is missing"), ("crash all", "the port must be a number such as 8000, not 'all'")],
    );
    check_errors("start <port>", &[("start 1 2", "unexpected argument '2' for 'start'")]);
    check_errors(
        "partition <ports> | <ports>",
        &[
            ("partition 8000", "a partition needs at least two groups, separated by '|'"),
            ("partition 8000 |", "the port must be a number such as 8000, not ''"),
            ("partition 8000 | 8000", "node 8000 is listed twice"),
        ],
    );
    check_errors(
        "cut <ports> -> <ports>",
        &[
            ("cut 8000 8001", "expected a link such as 8000 -> 8001, or 8000 <-> 8001 for both directions"),
            ("cut 8000 -> ", "the port must be a number such as 8000, not ''"),
            ("cut 8000 -> 8000", "a link needs two different nodes, but both ends are 8000"),
            ("cut 8000 -> 8001 x", "the port must be a number such as 8000, not '8001 x'"),
        ],
    );
    check_errors("heal", &[("heal now", "unexpected argument 'now' for 'heal'")]);
    check_errors(
        "delay <time> <ports> -> <ports>",
        &[
            ("delay 5 1 -> 2", "expected a delay of up to 60s, such as 200ms or 2s, got '5'"),
            ("delay ms 1 -> 2", "expected a delay of up to 60s, such as 200ms or 2s, got 'ms'"),
            ("delay 61s 1 -> 2", "expected a delay of up to 60s, such as 200ms or 2s, got '61s'"),
            ("delay 99999999999s 1 -> 2", "expected a delay of up to 60s, such as 200ms or 2s, got '99999999999s'"),
        ],
    );
    check_errors(
        "drop <percent> <ports> -> <ports>",
        &[
            ("drop 101% 1 -> 2", "expected a percentage from 0% to 100%, such as 30%, got '101%'"),
            ("drop 30 1 -> 2", "expected a percentage from 0% to 100%, such as 30%, got '30'"),
        ],
    );
    check_errors(
        "hold <kind> <ports> -> <ports>",
        &[(
            "hold promise 1 -> 2",
            "expected prepare, accept, commit, learn, or a log or election message such as log.accept or \
             bully.heartbeat, got 'promise'",
        )],
    );
    check_errors("pause <port>", &[("pause", "the port is missing")]);
}

#[test]
fn invalid_trace_commands_are_rejected() {
    check_errors(
        "explain [question]",
        &[(
            "explain why",
            "expected one of roles, adopt, ballots, majority, livelock, a topic such as bully, or a term from 'help glossary', got 'why'",
        )],
    );
    check_errors(
        "diagram [all] [file]",
        &[
            ("diagram a.svg b.svg", "unexpected argument 'b.svg' for 'diagram'"),
            ("diagram --from", "the file after --from is missing"),
        ],
    );
    check_errors(
        "trace on|off|clear|save|show",
        &[
            ("trace", "expected one of 'on', 'off', 'clear', 'save', 'show'"),
            ("trace save", "the file is missing"),
            ("trace show 0", "the number of events must be a number such as 20, not '0'"),
        ],
    );
    check_errors(
        "happened-before <event> <event>",
        &[
            ("happened-before 8000:1", "the second event is missing"),
            ("happened-before 8000 8001:2", "expected an event from 'trace show', such as 8000:17, got '8000'"),
            ("happened-before a:1 8001:2", "expected an event from 'trace show', such as 8000:17, got 'a:1'"),
        ],
    );
}

#[test]
fn invalid_file_and_board_commands_are_rejected() {
    check_errors(
        "create <file>",
        &[("create", "the file name is missing"), ("create two words", "unexpected argument 'words' for 'create'")],
    );
    check_errors(
        "append <file> <text>",
        &[
            ("append", "the file name is missing"),
            ("append f", r#"the line is missing; use "" for the empty string"#),
            (r#"append f "a" b"#, "unexpected text after the closing quote; quote the whole line"),
            (r#"append f "a"#, r#"unterminated quote in "a; a string that starts with a quote must itself be quoted"#),
            (r#"append f "\q""#, r#"unknown escape '\q'; use \" \\ \n \t \r, or '...' for a literal string"#),
        ],
    );
    check_errors("read <file>", &[("read", "the file name is missing")]);
    check_errors("ls [prefix]", &[("ls a all", "unexpected argument 'all' for 'ls'")]);
    check_errors(
        "files history [since]",
        &[
            ("files", "expected 'history'"),
            ("files history soon", "the revision must be a number such as 3, not 'soon'"),
        ],
    );
    check_errors(
        "board post|modify|delete|show [...]",
        &[
            ("board eventual", "expected one of 'post', 'modify', 'delete', 'show', 'status'"),
            ("board eventual post", r#"the text is missing; use "" for the empty string"#),
            ("board strong eventual", "expected one of 'post', 'modify', 'delete', 'show'"),
            ("board", "expected one of 'post', 'modify', 'delete', 'show', 'eventual', 'diff'"),
            ("board paint x", "expected one of 'post', 'modify', 'delete', 'show', 'eventual', 'diff'"),
            (r#"board "post" x"#, "expected one of 'post', 'modify', 'delete', 'show', 'eventual', 'diff'"),
            ("board post", r#"the text is missing; use "" for the empty string"#),
            ("board modify x y", "the post ID must be a number such as 3, not 'x'"),
            ("board modify 1", r#"the text is missing; use "" for the empty string"#),
            ("board delete -1", "the post ID must be a number such as 3, not '-1'"),
            ("board delete 18446744073709551616", "the post ID must be a number such as 3, not '18446744073709551616'"),
            ("board show all", "the port must be a number such as 8000, not 'all'"),
        ],
    );
}

#[test]
fn invalid_key_and_lock_commands_are_rejected() {
    check_errors(
        "put <key> <v>",
        &[("put", "the key is missing"), ("put k", r#"the value is missing; use "" for the empty string"#)],
    );
    check_errors("get <key>", &[("get a b", "unexpected argument 'b' for 'get'")]);
    check_errors(
        "cas <key> <version> <v>",
        &[
            ("cas k blue", "the version must be a number such as 3, not 'blue'"),
            ("cas k 1", r#"the value is missing; use "" for the empty string"#),
        ],
    );
    check_errors(
        "watch <prefix> [seconds]",
        &[
            ("watch", "the prefix is missing"),
            ("watch a b", "expected seconds from 0 to 86400, such as 2, 0.5, 200ms or 5m, got 'b'"),
            ("watch a 1 2", "unexpected argument '2' for 'watch'"),
        ],
    );
    check_errors(
        "lock <name> [owner] [s] [-- <cmd>]",
        &[
            ("lock", "the lock name is missing"),
            ("lock a b c", "unexpected argument 'c'; put the command after '--'"),
            ("lock a 5 b", "unexpected argument 'b'; put the command after '--'"),
            ("lock a 0", "the TTL must be from 0.1 to 86400 seconds; quote a numeric owner name"),
            ("lock a 86401", "expected seconds from 0 to 86400, such as 2, 0.5, 200ms or 5m, got '86401'"),
            ("lock a --", "expected a command after '--'"),
            ("lock a --wait 5", "these options need a command after '--'"),
            ("lock a --exit-code 256 -- x", "the exit code must be at most 255, not 256"),
            ("lock a --signal 9 -- x", "the signal must be one of TERM, INT, HUP, QUIT, USR1, USR2, KILL, not '9'"),
            ("lock a -- 'x", "unterminated quote in 'x; a string that starts with a quote must itself be quoted"),
        ],
    );
    check_errors("unlock <name> [owner]", &[("unlock", "the lock name is missing")]);
    check_errors("outcome <request>", &[("outcome", "the request ID is missing")]);
}

#[test]
fn invalid_cluster_and_leaderless_commands_are_rejected() {
    check_errors(
        "elect <port>|textbook|default",
        &[("elect", "the port is missing"), ("elect me", "the port must be a number such as 8000, not 'me'")],
    );
    check_errors(
        "members [add|learn|remove|... <node>]",
        &[
            ("members drop 8001", "expected one of 'add', 'learn', 'promote', 'remove', 'update'"),
            ("members add", "the node is missing"),
            ("members remove x", "the node must be a number such as 8000, not 'x'"),
        ],
    );
    check_errors(
        "limits [keys|bytes|value <n>]",
        &[
            (
                "limits 5",
                "expected one of 'keys', 'bytes', 'value', 'history_ms', 'history_bytes', 'instances', 'instance_bytes'",
            ),
            ("limits keys", "the limit is missing"),
            ("limits keys many", "the limit must be a number such as 3, not 'many'"),
        ],
    );
    check_errors(
        "register write|read|quorum [...]",
        &[
            ("register", "expected one of 'write', 'read', 'quorum', 'stale'"),
            ("register quorum 2", "the write quorum is missing"),
        ],
    );
    check_errors("clock", &[("clock now", "unexpected argument 'now' for 'clock'")]);
    check_errors(
        "mutex demo [<clients>]",
        &[
            ("mutex", "expected 'demo'"),
            ("mutex demo 1", "the number of clients must be from 2 to 16"),
            ("mutex demo 17", "the number of clients must be from 2 to 16"),
        ],
    );
    check_errors(
        "dht set|get|ring|leave|... [...]",
        &[
            ("dht", "expected one of 'set', 'get', 'remove', 'ring', 'fingers', 'join', 'leave'"),
            ("dht set color", "the value is missing"),
            ("dht set color dark blue", "the port must be a number such as 8000, not 'blue'"),
            ("dht get", "the key is missing"),
            ("dht leave", "the port is missing"),
            ("dht ring 8000 8001", "unexpected argument '8001' for 'dht'"),
        ],
    );
    check_errors("flood set|get|remove <key> [...]", &[("flood ring", "expected one of 'set', 'get', 'remove'")]);
}

#[test]
fn invalid_sleep_and_help_commands_are_rejected() {
    check_errors(
        "sleep <seconds>",
        &[
            ("sleep", "the number of seconds is missing"),
            ("sleep 86400.1", "expected seconds from 0 to 86400, such as 2, 0.5, 200ms or 5m, got '86400.1'"),
            ("sleep -1", "expected seconds from 0 to 86400, such as 2, 0.5, 200ms or 5m, got '-1'"),
            ("sleep 1e3", "expected seconds from 0 to 86400, such as 2, 0.5, 200ms or 5m, got '1e3'"),
            ("sleep .", "expected seconds from 0 to 86400, such as 2, 0.5, 200ms or 5m, got '.'"),
            ("sleep 0.0000000001", "expected seconds from 0 to 86400, such as 2, 0.5, 200ms or 5m, got '0.0000000001'"),
            ("sleep NaN", "expected seconds from 0 to 86400, such as 2, 0.5, 200ms or 5m, got 'NaN'"),
        ],
    );
    check_errors("help [command|chapter|term]", &[("help exit now", "unexpected argument 'now' for 'help'")]);
}

#[test]
fn unknown_command_suggests_the_nearest_name() {
    for (line, word, hint) in [
        ("help nonsense", "unknown command 'nonsense'", "'help all' lists the commands"),
        ("\u{1b}[31m", r"unknown command '\u{1b}[31m'", "'help all' lists the commands"),
        (
            r#""set" value 5 on 8000"#,
            r#"unknown command '"set"'"#,
            "did you mean 'set'? usage: set value <v> on <port>",
        ),
        ("sett value 5 on 8000", "unknown command 'sett'", "did you mean 'set'? usage: set value <v> on <port>"),
        ("Awins 1 2 3 4", "unknown command 'Awins'", "did you mean 'A_wins'? usage: A_wins <p1> <p2> <v1> <v2>"),
        ("b_win", "unknown command 'b_win'", "did you mean 'B_wins'? usage: B_wins <p1> <p2> <v1> <v2>"),
        ("bb-wins", "unknown command 'bb-wins'", "did you mean 'BB_wins'? usage: BB_wins <p1> <p2> <v1> <v2>"),
        (
            "livelokc",
            "unknown command 'livelokc'",
            "did you mean 'livelock'? usage: livelock <p1> <p2> <v1> <v2> [rounds]",
        ),
        ("statsu", "unknown command 'statsu'", "did you mean 'status'? usage: status"),
        ("qiut", "unknown command 'qiut'", "did you mean 'exit'? usage: exit"),
        ("help hlep", "unknown command 'hlep'", "did you mean 'help'? usage: help [command|chapter|term]"),
        ("x", "unknown command 'x'", "'help all' lists the commands"),
        ("🦀", "unknown command '🦀'", "'help all' lists the commands"),
        ("establishment", "unknown command 'establishment'", "'help all' lists the commands"),
    ] {
        assert_eq!(parse_error(line), (word.to_owned(), hint.to_owned()), "{line:?}");
    }
}

#[test]
fn prefixes_and_synonyms_suggest_the_command() {
    let meant = [
        ("stat", "status"),
        ("PART", "partition"),
        ("happ", "happened-before"),
        ("reset", "restart"),
        ("kill 8000", "crash"),
        ("cat a", "read"),
        ("propose 5", "set"),
    ];
    for (line, name) in meant {
        let (_, hint) = parse_error(line);
        assert!(hint.starts_with(&format!("did you mean '{name}'?")), "{line}: {hint}");
    }
}
