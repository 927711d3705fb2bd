//! Valid lines and their canonical spellings, in which a string that looks like a number is quoted.

use super::{are_canonical, check};

#[test]
fn values_are_kept_as_typed() {
    check(&[
        ("SET Value 5 ON 8000", "set value 5 on 8000"),
        ("  set\tvalue   5   on   8000  \r", "set value 5 on 8000"),
        ("set value hello  big\tworld on 8000", r#"set value "hello  big\tworld" on 8000"#),
        ("set value 1 2 on 8000", r#"set value "1 2" on 8000"#),
        ("set value \0 on 8000", "set value \"\0\" on 8000"),
    ]);
    are_canonical(&[
        "set value 5 on 8000",
        "set value -3 on 1",
        "set value 0 on 65535",
        "set value 9223372036854775807 on 8000",
        "set value -9223372036854775808 on 8000",
        "set value 9223372036854775808 on 8000",
        "set value 007 on 8000",
        "set value +5 on 8000",
        "set value 1_000 on 8000",
        "set value -0 on 8000",
        "set value ٥ on 8000",
        "set value 5.0 on 8000",
        "set value Hello on 8000",
        "set value \"#5\" on 8000",
        "set value 🦀 on 8000",
    ]);
}

#[test]
fn unquoted_value_ends_at_the_last_on_keyword() {
    check(&[
        ("set value on on on 8000", r#"set value "on on" on 8000"#),
        ("set value lights on 8001 on 8000", r#"set value "lights on 8001" on 8000"#),
        (r#"set value it's "quoted" inside on 8000"#, r#"set value "it's \"quoted\" inside" on 8000"#),
    ]);
    are_canonical(&["set value on on 8000", r"set value back\slash\n on 8000"]);
}

#[test]
fn quoted_values_are_strings() {
    check(&[
        ("set value '' on 8000", r#"set value "" on 8000"#),
        (r#"set value '\n"' on 8000"#, r#"set value \n" on 8000"#),
        (r#"set value "it's" on 8000"#, "set value it's on 8000"),
    ]);
    are_canonical(&[
        r#"set value "5" on 8000"#,
        r#"set value "" on 8000"#,
        r#"set value " a on 8001 " on 8000"#,
        r#"set value "\"\\\n\t\r" on 8000"#,
    ]);
}

#[test]
fn race_commands_parse() {
    check(&[
        ("licelock 1 2 a b --quiz --rounds 3 --step", "livelock 1 2 a b 3 --step --quiz"),
        ("livelock 1 2 a b --pace 1s forever", "livelock 1 2 a b --rounds forever --pace 1000ms"),
        ("a_WINS 8000 8001 A B", "A_wins 8000 8001 A B"),
        ("b_wins 8000 8001 '' 0", r#"B_wins 8000 8001 "" 0"#),
        (r#"bb_wins 8000 8001 'a b' "c""#, r#"BB_wins 8000 8001 "a b" c"#),
    ]);
    are_canonical(&[
        "A_wins 8000 8001 1 2",
        "livelock 8000 8001 x y",
        "livelock 8000 8001 1 2 50",
        "livelock 8000 8001 same same 1",
    ]);
}

#[test]
fn basic_commands_parse() {
    check(&[
        ("STATUS", "status"),
        ("show", "status"),
        ("start 08002", "start 8002"),
        ("sleep .25", "sleep 0.25"),
        ("?", "help"),
        ("help a_WINS", "help A_wins"),
        ("help set value", "help set"),
        ("help show", "help status"),
        ("help RACES", "help races"),
        ("Quit", "exit"),
    ]);
    are_canonical(&[
        "restart",
        "restart --all",
        "restart --all --yes",
        "crash 8002",
        "sleep 0",
        "sleep 1.5",
        "sleep 86400",
        "sleep 0.000000001",
        "help",
        "help set",
        "history",
        "exit",
    ]);
}

#[test]
fn file_commands_parse() {
    check(&[
        ("CREATE File.TXT", "create File.TXT"),
        ("create 'two words'", r#"create "two words""#),
        ("append file.txt Lorem ipsum dolor", r#"append file.txt "Lorem ipsum dolor""#),
        ("append file.txt   Lorem  ipsum ", r#"append file.txt "Lorem  ipsum""#),
        (r#"append f it's "quoted" inside"#, r#"append f "it's \"quoted\" inside""#),
        ("append 'a b' c -- d", r#"append "a b" "c -- d""#),
        ("FILES History 17", "files history 17"),
    ]);
    are_canonical(&[
        "create file.txt",
        "create 007",
        "create 7",
        r#"append f "  spaces \n""#,
        "append f 42",
        r#"append f """#,
        "read file.txt",
        "delete file.txt",
        "ls",
        "files history",
    ]);
}

#[test]
fn leaderless_commands_parse() {
    check(&[
        ("board eventual post hello, all of you  on 8001", r#"board eventual post "hello, all of you" on 8001"#),
        ("board eventual post 'x' on 8001", "board eventual post x on 8001"),
        ("board eventual post turn it on 0", r#"board eventual post "turn it on 0""#),
        ("BOARD Eventual Modify 7.8000 two words ON 8001", r#"board eventual modify 7.8000 "two words" on 8001"#),
        ("register write '' a b on 8001", r#"register write "" "a b" on 8001"#),
        ("register read 'two words' on 8001", r#"register read "two words" on 8001"#),
    ]);
    are_canonical(&[
        "board eventual post hello",
        r#"board eventual post "meet on 8001""#,
        "board eventual delete 7.8000",
        "board eventual show on 8001",
        "board eventual status",
        "board diff",
        "register write x 5",
        "register read x",
        "register quorum",
        "register quorum 2 3",
        "register stale",
        "clock",
        "mutex demo",
        "mutex demo 3",
    ]);
}

#[test]
fn board_and_key_commands_parse() {
    check(&[
        ("board post Hello, all of you", r#"board post "Hello, all of you""#),
        ("board POST 'a  b'", r#"board post "a  b""#),
        ("board modify 3 another text", r#"board modify 3 "another text""#),
        ("put 5 six seven", r#"put 5 "six seven""#),
        ("cas color 12 7 8", r#"cas color 12 "7 8""#),
        ("unwatch ''", r#"unwatch """#),
    ]);
    are_canonical(&[
        "board delete 18446744073709551615",
        "board show",
        "put color blue",
        "put n -5",
        r#"put n "5""#,
        "get color",
        "cas color 0 blue",
        "del color",
        "list",
        "list a/",
        r#"list "" at 17 newest"#,
        "list a from b until c count",
        "list a keys",
        "history color",
        "watch a",
        r#"watch "" 1.5"#,
        "unwatch",
        "outcome shell-1/2",
    ]);
}

#[test]
fn lock_and_cluster_commands_parse() {
    check(&[
        ("Leader", "leader"),
        ("members REMOVE 8005", "members remove 8005"),
        ("LIMITS Value 007", "limits value 7"),
        ("lock 7 '8' 9", r#"lock 7 "8" 9"#),
        (r#"lock a me 5 -- sh -c 'echo "$X" -- 1'"#, r#"lock a me 5 -- sh -c "echo \"$X\" -- 1""#),
        ("lock a -- sleep 0.50 -- ''", r#"lock a -- sleep 0.50 "--" """#),
        (r#"lock "--" '--' -- true"#, r#"lock "--" "--" -- true"#),
        ("lock a --STEAL me 5", "lock a me 5 --steal"),
        ("lock a --wait 1 --Shared 5 -- x", "lock a 5 --shared --wait 1 -- x"),
        ("lock a --holders 03 me", "lock a me --holders 3"),
        ("queue TAKE jobs 05", "queue take jobs 5"),
        ("lock a --grace 0.5s --WAIT 10s 5 --signal sigint -- x", "lock a 5 --wait 10 --signal INT --grace 0.5 -- x"),
    ]);
    are_canonical(&[
        "elect 8001",
        "leader 8001",
        "members",
        "limits",
        "limits bytes 0",
        "members add 8005",
        "members add 8005 h:1",
        "members learn 8005",
        "members promote 8005",
        "lock a",
        "lock a me",
        "lock a me 5",
        "lock a 0.5",
        r#"lock a "5""#,
        "lock a -- echo hi",
        r#"queue put jobs "a b""#,
        "queue take jobs",
        "queue ack jobs 7",
        "queue list \"a b\"",
        "lock a me 5 --wait 0 --exit-code 75 -- echo hi",
        "unlock a",
        "unlock a me",
        "locks",
        "session open 60",
        "session open 0.5 worker",
        "session renew 12",
        "session put 12 workers/7 ready",
        "session close 12",
        "session show",
        "lock a --together 3 -- echo hi",
        r#"put "--ttl" 5"#,
    ]);
}

#[test]
fn overlay_commands_parse() {
    check(&[(r#"flood set 'a b' "5""#, r#"flood set "a b" "5""#), ("DHT Get color 8001", "dht get color 8001")]);
    are_canonical(&[
        "dht set color blue",
        "dht set color 5 8003",
        "index remove color",
        "dht ring",
        "dht fingers 8002",
        "dht leave 8002",
        "dht join 8002",
    ]);
}

#[test]
fn trace_commands_parse() {
    check(&[
        ("TRACE Off", "trace off"),
        ("trace save 'my run.jsonl'", r#"trace save "my run.jsonl""#),
        ("diagram 'all'", r#"diagram "all""#),
        ("diagram --from x.jsonl a.svg", "diagram a.svg --from x.jsonl"),
        ("set diagram OFF", "set diagram off"),
        ("explain Adopt", "explain adopt"),
    ]);
    are_canonical(&[
        "trace on",
        "trace clear",
        "trace show",
        "trace show 50",
        "diagram",
        "diagram all",
        "diagram a.svg",
        "diagram a.png --all --size 1280x720 --dark --names S1,S2,S3",
        "diagram all a.svg --from x.jsonl",
        "set diagram on",
        "explain",
        "explain --from x.jsonl",
        "explain majority --from x.jsonl",
        "xray",
        "xray colour",
        "happened-before 8000:17 8003:9",
        "happened-before 8000:17 8003:9 --from x",
        "livelock 1 2 a b 7 --diagram",
        "trace show 3",
        r#"diagram all "a b.svg" --from x"#,
        "explain roles --from x",
        "A_wins 1 2 a b --diagram",
        "livelock 1 2 a b --diagram",
    ]);
}

#[test]
fn link_commands_parse() {
    check(&[
        ("CUT 8000->8001", "cut 8000 -> 8001"),
        ("cut 8000 <-> 8001 , 8002", "cut 8000 <-> 8001,8002"),
        ("delay 60s All <-> ALL", "delay 60000ms all <-> all"),
        ("hold LOG.accept 8000 -> all", "hold log.accept 8000 -> all"),
        ("partition 1|2|3", "partition 1 | 2 | 3"),
    ]);
    are_canonical(&[
        "cut 8000 -> 8001",
        "cut all -> 8001",
        "delay 200ms 8000 -> 8001",
        "drop 30% 8000 -> 8001",
        "hold accept 8000 -> 8001",
        "partition 8000,8001 | 8002",
        "pause 8000",
        "partition 1,2 | 3",
        "cut 1 <-> 2,3",
        "delay 5ms all -> 1",
        "drop 0% 1 -> 2",
        "hold learn 1 -> all",
    ]);
}
