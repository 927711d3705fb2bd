//! What is said about lines that are wrong: the message, and as a hint how the command is used.

use super::{check_errors, wrong};

#[test]
fn values_and_races() {
    check_errors(
        "set value <v> on <port>",
        &[
            ("set", "after 'set' comes the word 'value', or 'diagram'"),
            ("set 5 on 8000", "after 'set' comes the word 'value', or 'diagram'"),
            ("set value", "the line must end with 'on <port>', the node that shall propose the value"),
            ("set value 5", "the line must end with 'on <port>', the node that shall propose the value"),
            ("set value 5 8000", "the line must end with 'on <port>', the node that shall propose the value"),
            ("set value 5 on", "the port behind 'on' is missing"),
            ("set value on 8000", r#"the value is missing; the empty text is typed """#),
            ("set value 5 on 8000 now", "the line must end with 'on <port>', the node that shall propose the value"),
            ("set value 5 on x", "the port must be a number such as 8000, not 'x'"),
            ("set value 5 on -1", "the port must be a number such as 8000, not '-1'"),
            ("set value 5 on 0", "the port must be from 1 to 65535, not 0"),
            ("set value 5 on 65536", "the port must be from 1 to 65535, not 65536"),
            ("set value 5 on 99999999999999999999", "the port must be from 1 to 65535, not 99999999999999999999"),
            (
                "set value 'tis on 8000",
                "the quote at 'tis on 8000 is never closed; a text that starts with a quote needs quotes around it",
            ),
            (
                r#"set value "a\" on 8000"#,
                r#"the quote at "a\" on 8000 is never closed; a text that starts with a quote needs quotes around it"#,
            ),
            (
                r#"set value "a" b on 8000"#,
                "after the closing quote comes 'on <port>'; put the quotes around the whole value",
            ),
            (
                r#"set value "a"b on 8000"#,
                r#"something follows the closing quote in "a"b; put the quotes around the whole value"#,
            ),
            (r#"set value "a" on"#, "the port is missing"),
            (r#"set value "a" on 8000 x"#, "'x' is one word too many behind the port"),
            (
                r#"set value "\q" on 8000"#,
                r#"there is no escape '\q'; there are \" \\ \n \t \r, and '...' takes text as it is"#,
            ),
            ("set diagram", "after 'set diagram' comes 'on' or 'off'"),
            ("set diagram on 8000", "'8000' is one word too many behind the port"),
        ],
    );
    check_errors(
        "A_wins <p1> <p2> <v1> <v2>",
        &[
            ("A_wins", "the first port is missing"),
            ("A_wins 8000", "the second port is missing"),
            ("A_wins 8000 8001", "the first value is missing"),
            ("A_wins 8000 8001 1", "the second value is missing"),
            ("A_wins 8000 8001 1 2 3", "'3' is one word too many for 'A_wins'; a value with spaces needs quotes"),
            (
                "A_wins 1 2 a b --picture",
                "'--picture' is one word too many for 'A_wins'; a value with spaces needs quotes",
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
            ("livelock 1 2 a b --pace 11s", "a pace is written 200ms or 2s, up to 10s, not '11s'"),
            ("livelock 1 2 a b --pace 1s --step", "--step waits for Enter and --pace for a time; give one of them"),
            ("livelock 1 2 a b forever --quiz", "--step and --quiz take a livelock that ends; give a number of rounds"),
            ("livelock 8000 8001 1 2 3 4", "'4' is one word too many for 'livelock'; a value with spaces needs quotes"),
        ],
    );
}

#[test]
fn nodes_and_links() {
    check_errors("restart [--all]", &[("restart now", "'now' is one word too many for 'restart'")]);
    check_errors(
        "crash <port>",
        &[("crash", "the port is missing"), ("crash all", "the port must be a number such as 8000, not 'all'")],
    );
    check_errors("start <port>", &[("start 1 2", "'2' is one word too many for 'start'")]);
    check_errors(
        "partition <ports> | <ports>",
        &[
            ("partition 8000", "a partition has at least two parts, with '|' between them"),
            ("partition 8000 |", "the port must be a number such as 8000, not ''"),
            ("partition 8000 | 8000", "8000 is in two parts"),
        ],
    );
    check_errors(
        "cut <ports> -> <ports>",
        &[
            ("cut 8000 8001", "a link is written 8000 -> 8001, and 8000 <-> 8001 is both directions"),
            ("cut 8000 -> ", "the port must be a number such as 8000, not ''"),
            ("cut 8000 -> 8000", "8000 always hears itself: a link has two ends"),
            ("cut 8000 -> 8001 x", "the port must be a number such as 8000, not '8001 x'"),
        ],
    );
    check_errors("heal", &[("heal now", "'now' is one word too many for 'heal'")]);
    check_errors(
        "delay <time> <ports> -> <ports>",
        &[
            ("delay 5 1 -> 2", "a delay is written 200ms or 2s, up to 60s, not '5'"),
            ("delay ms 1 -> 2", "a delay is written 200ms or 2s, up to 60s, not 'ms'"),
            ("delay 61s 1 -> 2", "a delay is written 200ms or 2s, up to 60s, not '61s'"),
            ("delay 99999999999s 1 -> 2", "a delay is written 200ms or 2s, up to 60s, not '99999999999s'"),
        ],
    );
    check_errors(
        "drop <percent> <ports> -> <ports>",
        &[
            ("drop 101% 1 -> 2", "how much is lost is written 30%, from 0% to 100%, not '101%'"),
            ("drop 30 1 -> 2", "how much is lost is written 30%, from 0% to 100%, not '30'"),
        ],
    );
    check_errors(
        "hold <kind> <ports> -> <ports>",
        &[(
            "hold promise 1 -> 2",
            "what is held is prepare, accept, commit, learn, or one of the log's or the election's messages such as log.accept or bully.heartbeat, not 'promise'",
        )],
    );
    check_errors("pause <port>", &[("pause", "the port is missing")]);
}

#[test]
fn trace_cache() {
    check_errors(
        "explain [question]",
        &[("explain why", "what can be explained is roles, adopt, ballots, majority, livelock, not 'why'")],
    );
    check_errors(
        "diagram [all] [file]",
        &[
            ("diagram a.svg b.svg", "'b.svg' is one word too many for 'diagram'"),
            ("diagram --from", "the file behind --from is missing"),
        ],
    );
    check_errors(
        "trace on|off|clear|save|show",
        &[
            ("trace", "after 'trace' comes 'on' or 'off' or 'clear' or 'save' or 'show'"),
            ("trace save", "the file is missing"),
            ("trace show 0", "the number of events must be a number such as 20, not '0'"),
        ],
    );
    check_errors(
        "happened-before <event> <event>",
        &[
            ("happened-before 8000:1", "the second event is missing"),
            ("happened-before 8000 8001:2", "an event is written 8000:17, as 'trace show' shows it, not '8000'"),
            ("happened-before a:1 8001:2", "an event is written 8000:17, as 'trace show' shows it, not 'a:1'"),
        ],
    );
}

#[test]
fn files_and_board() {
    check_errors(
        "create <file>",
        &[("create", "the file's name is missing"), ("create two words", "'words' is one word too many for 'create'")],
    );
    check_errors(
        "append <file> <text>",
        &[
            ("append", "the file's name is missing"),
            ("append f", r#"the line is missing; the empty text is typed """#),
            (
                r#"append f "a" b"#,
                "something follows the closing quote; a line that starts with a quote needs quotes around it all",
            ),
            (
                r#"append f "a"#,
                r#"the quote at "a is never closed; a text that starts with a quote needs quotes around it"#,
            ),
            (r#"append f "\q""#, r#"there is no escape '\q'; there are \" \\ \n \t \r, and '...' takes text as it is"#),
        ],
    );
    check_errors("read <file>", &[("read", "the file's name is missing")]);
    check_errors("ls [prefix]", &[("ls a all", "'all' is one word too many for 'ls'")]);
    check_errors(
        "files history [since]",
        &[
            ("files", "after 'files' comes 'history'"),
            ("files history soon", "the counter must be a number such as 3, not 'soon'"),
        ],
    );
    check_errors(
        "board post|modify|delete|show [...]",
        &[
            ("board eventual", "after 'board' comes 'post' or 'modify' or 'delete' or 'show' or 'status'"),
            ("board eventual post", r#"the text is missing; the empty text is typed """#),
            ("board eventual show 8001", "after 'board' comes 'on'"),
            ("board", "after 'board' comes 'post' or 'modify' or 'delete' or 'show' or 'eventual' or 'diff'"),
            ("board paint x", "after 'board' comes 'post' or 'modify' or 'delete' or 'show' or 'eventual' or 'diff'"),
            (
                r#"board "post" x"#,
                "after 'board' comes 'post' or 'modify' or 'delete' or 'show' or 'eventual' or 'diff'",
            ),
            ("board post", r#"the text is missing; the empty text is typed """#),
            ("board modify x y", "the post's id must be a number such as 3, not 'x'"),
            ("board modify 1", r#"the text is missing; the empty text is typed """#),
            ("board delete -1", "the post's id must be a number such as 3, not '-1'"),
            (
                "board delete 18446744073709551616",
                "the post's id must be a number such as 3, not '18446744073709551616'",
            ),
            ("board show all", "'all' is one word too many for 'board'"),
        ],
    );
}

#[test]
fn keys_and_locks() {
    check_errors(
        "put <key> <v>",
        &[("put", "the key is missing"), ("put k", r#"the value is missing; the empty text is typed """#)],
    );
    check_errors("get <key>", &[("get a b", "'b' is one word too many for 'get'")]);
    check_errors(
        "cas <key> <version> <v>",
        &[
            ("cas k blue", "the version must be a number such as 3, not 'blue'"),
            ("cas k 1", r#"the value is missing; the empty text is typed """#),
        ],
    );
    check_errors(
        "watch <prefix> [seconds]",
        &[
            ("watch", "the prefix is missing"),
            ("watch a b", "the seconds must be a number from 0 to 86400 such as 2 or 0.5, not 'b'"),
            ("watch a 1 2", "'2' is one word too many for 'watch'"),
        ],
    );
    check_errors(
        "lock <name> [owner] [s] [-- <cmd>]",
        &[
            ("lock", "the lock's name is missing"),
            ("lock a b c", "'c' is one word too many; a program goes behind '--'"),
            ("lock a 5 b", "'b' is one word too many; a program goes behind '--'"),
            ("lock a 0", "a lock is held for 0.1 to 86400 seconds; an owner that is a number needs quotes"),
            ("lock a 86401", "the seconds must be a number from 0 to 86400 such as 2 or 0.5, not '86401'"),
            ("lock a --", "the program behind '--' is missing"),
            ("lock a --wait 5", "these options are for a program: give one behind '--'"),
            ("lock a --exit-code 256 -- x", "an exit code is at most 255, not 256"),
            ("lock a --signal 9 -- x", "the signal is one of TERM, INT, HUP, QUIT, USR1, USR2, KILL, not '9'"),
            ("lock a -- 'x", "the quote at 'x is never closed; a text that starts with a quote needs quotes around it"),
        ],
    );
    check_errors("unlock <name> [owner]", &[("unlock", "the lock's name is missing")]);
    check_errors("outcome <request>", &[("outcome", "the request is missing")]);
}

#[test]
fn members_and_what_has_no_leader() {
    check_errors(
        "elect <port>",
        &[("elect", "the port is missing"), ("elect me", "the port must be a number such as 8000, not 'me'")],
    );
    check_errors(
        "members [add|learn|remove|... <node>]",
        &[
            ("members drop 8001", "after 'members' comes 'add' or 'learn' or 'promote' or 'remove'"),
            ("members add", "the node is missing"),
            ("members remove x", "the node must be a number such as 8000, not 'x'"),
        ],
    );
    check_errors(
        "limits [keys|bytes|value <n>]",
        &[
            ("limits 5", "after 'limits' comes 'keys' or 'bytes' or 'value' or 'history_ms' or 'history_bytes'"),
            ("limits keys", "the limit is missing"),
            ("limits keys many", "the limit must be a number such as 3, not 'many'"),
        ],
    );
    check_errors(
        "register write|read|quorum [...]",
        &[
            ("register", "after 'register' comes 'write' or 'read' or 'quorum' or 'stale'"),
            ("register quorum 2", "the write quorum is missing"),
        ],
    );
    check_errors("clock", &[("clock now", "'now' is one word too many for 'clock'")]);
    check_errors(
        "mutex demo [<clients>]",
        &[
            ("mutex", "after 'mutex' comes 'demo'"),
            ("mutex demo 1", "the demonstration has 2 to 16 clients"),
            ("mutex demo 17", "the demonstration has 2 to 16 clients"),
        ],
    );
    check_errors(
        "dht set|get|ring|leave|... [...]",
        &[
            ("dht", "after 'dht' comes 'set' or 'get' or 'remove' or 'ring' or 'fingers' or 'join' or 'leave'"),
            ("dht set color", "the value is missing"),
            ("dht set color dark blue", "the port must be a number such as 8000, not 'blue'"),
            ("dht get", "the key is missing"),
            ("dht leave", "the port is missing"),
            ("dht ring 8000 8001", "'8001' is one word too many for 'dht'"),
        ],
    );
    check_errors(
        "flood set|get|remove <key> [...]",
        &[("flood ring", "after 'flood' comes 'set' or 'get' or 'remove'")],
    );
}

#[test]
fn the_shell_itself() {
    check_errors(
        "sleep <seconds>",
        &[
            ("sleep", "the number of seconds is missing"),
            ("sleep 86400.1", "the seconds must be a number from 0 to 86400 such as 2 or 0.5, not '86400.1'"),
            ("sleep -1", "the seconds must be a number from 0 to 86400 such as 2 or 0.5, not '-1'"),
            ("sleep 1e3", "the seconds must be a number from 0 to 86400 such as 2 or 0.5, not '1e3'"),
            ("sleep .", "the seconds must be a number from 0 to 86400 such as 2 or 0.5, not '.'"),
            ("sleep 0.0000000001", "the seconds must be a number from 0 to 86400 such as 2 or 0.5, not '0.0000000001'"),
            ("sleep NaN", "the seconds must be a number from 0 to 86400 such as 2 or 0.5, not 'NaN'"),
        ],
    );
    check_errors("help [command|group|chapter]", &[("help exit now", "'now' is one word too many for 'help'")]);
}

#[test]
fn unknown_commands_get_the_nearest() {
    for (line, word, hint) in [
        ("help nonsense", "there is no command 'nonsense'", "'help' lists the commands"),
        ("\u{1b}[31m", r"there is no command '\u{1b}[31m'", "'help' lists the commands"),
        (
            r#""set" value 5 on 8000"#,
            r#"there is no command '"set"'"#,
            "did you mean 'set'? usage: set value <v> on <port>",
        ),
        ("sett value 5 on 8000", "there is no command 'sett'", "did you mean 'set'? usage: set value <v> on <port>"),
        ("Awins 1 2 3 4", "there is no command 'Awins'", "did you mean 'A_wins'? usage: A_wins <p1> <p2> <v1> <v2>"),
        ("b_win", "there is no command 'b_win'", "did you mean 'B_wins'? usage: B_wins <p1> <p2> <v1> <v2>"),
        ("bb-wins", "there is no command 'bb-wins'", "did you mean 'BB_wins'? usage: BB_wins <p1> <p2> <v1> <v2>"),
        (
            "livelokc",
            "there is no command 'livelokc'",
            "did you mean 'livelock'? usage: livelock <p1> <p2> <v1> <v2> [rounds]",
        ),
        ("statsu", "there is no command 'statsu'", "did you mean 'status'? usage: status"),
        ("qiut", "there is no command 'qiut'", "did you mean 'exit'? usage: exit"),
        ("help hlep", "there is no command 'hlep'", "did you mean 'help'? usage: help [command|group|chapter]"),
        ("x", "there is no command 'x'", "'help' lists the commands"),
        ("🦀", "there is no command '🦀'", "'help' lists the commands"),
        ("establishment", "there is no command 'establishment'", "'help' lists the commands"),
    ] {
        assert_eq!(wrong(line), (word.to_owned(), hint.to_owned()), "{line:?}");
    }
}

#[test]
fn beginnings_and_synonyms_lead_to_the_command() {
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
        let (_, hint) = wrong(line);
        assert!(hint.starts_with(&format!("did you mean '{name}'?")), "{line}: {hint}");
    }
}
