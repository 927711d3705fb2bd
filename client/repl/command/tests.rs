//! Parser tests: [`lines`] covers valid lines, [`mistakes`] invalid ones, and [`guide`] the guide's examples.

mod doubts;
mod guide;
mod lines;
mod mistakes;
mod nodes;
mod options;

use std::assert_matches;

use proptest::prelude::*;

use super::shell::help::{details, full_help, overview, with_ports};
use super::table::{COMMANDS, find, parse};
use super::words::quote;
use super::*;

/// The command without its doubts and second reading, which depend on how it was typed.
#[track_caller]
fn parsed(line: &str) -> Command {
    match parse(line) {
        Ok(Some(command)) => Command { doubts: Vec::new(), as_data: None, ..command },
        other => panic!("{line:?}: {other:?}"),
    }
}

/// The message and the hint for an invalid line.
#[track_caller]
fn parse_error(line: &str) -> (String, String) {
    let error = parse(line).expect_err(line);
    (error.message, error.hint)
}

/// Checks that each line has this canonical spelling, which parses to the same command.
fn check(lines: &[(&str, &str)]) {
    for (line, canonical) in lines {
        // The canonical spelling's quotes remove the ambiguity.
        let [command, again] = [line, canonical].map(|text| Command { ambiguous_node: None, ..parsed(text) });
        assert_eq!(command.to_string(), *canonical, "{line:?}");
        assert_eq!(format!("{again:?}"), format!("{command:?}"), "{line:?}");
    }
}

/// Checks that each line is its own canonical spelling.
fn are_canonical(lines: &[&str]) {
    lines.iter().for_each(|line| check(&[(line, line)]));
}

/// Checks that each line fails with this message, and with the usage line as the hint.
fn check_errors(usage: &str, lines: &[(&str, &str)]) {
    for (line, message) in lines {
        assert_eq!(parse_error(line), ((*message).to_owned(), format!("usage: {usage}")), "{line:?}");
    }
}

#[test]
fn blank_lines_and_comments_yield_no_command() {
    for line in ["", " ", "\t \r\n", "# set value 5 on 8000", "   #x", "\u{a0}"] {
        assert_matches!(parse(line), Ok(None), "{line:?}");
    }
}

#[test]
fn usage_error_shows_location_message_and_hint() {
    let error = parse("crash 8O00").unwrap_err();
    let lines = "the port must be a number such as 8000, not '8O00'\nusage: crash <port>";
    assert_eq!(error.to_string(), lines);
    assert_eq!(error.at("demo.synod", 3).to_string(), format!("demo.synod:3: {lines}"));
}

#[test]
fn huge_lines_get_short_errors() {
    let long = "x".repeat(1 << 20);
    for line in [
        long.clone(),
        format!("crash {long}"),
        format!("set value \"{long}"),
        format!("livelock 1 2 3 4 {long}"),
        format!("help {}", "\0 ".repeat(1 << 19)),
    ] {
        let error = parse(&line).expect_err("huge and wrong");
        assert!(error.to_string().len() < 400, "{error}");
    }
    let value = "x ".repeat(1 << 19);
    let canonical = parsed(&format!("set value {value} on 8000")).to_string();
    assert!(canonical == format!("set value \"{}\" on 8000", value.trim_end()));
}

#[test]
fn every_command_is_explained_with_an_example_that_parses() {
    for command in COMMANDS {
        let name = command.name();
        assert!(full_help().contains(command.usage) && full_help().contains(command.summary));
        assert!(details(command).ends_with('\n'));
        are_canonical(&[&format!("help {name}")]);
        assert!(command.forms.iter().all(|(form, _)| form.split(' ').next() == Some(name)), "{name}");
        let (_, examples) = command.help.split_once("Example").expect(name);
        let lines: Vec<_> = examples.lines().skip(1).collect();
        assert!(!lines.is_empty(), "{name} has no example");
        for line in lines {
            are_canonical(&[&parsed(line).to_string()]);
            let first = line.split_whitespace().next().unwrap();
            assert_eq!(find(first).map(Definition::name), Some(name), "{line:?}");
        }
    }
}

#[test]
fn help_begins_with_the_three_uses_and_names_only_what_exists() {
    let text = overview();
    let rows = text.lines().filter_map(|line| line.strip_prefix("  ")?.split_once("   "));
    let names = Vec::from_iter(rows.flat_map(|(names, _)| names.split(", ")).filter_map(|it| it.split(' ').next()));
    assert!((12..=18).contains(&names.len()) && names.iter().all(|name| find(name).is_some()), "{names:?}");
    assert!(names.contains(&"restart") && text.contains("ServerProxy(\"http://127.0.0.1:8000\").propose(5)"));
    for (topic, example) in [("xml-rpc", ".propose("), ("testing", "def setUp")] {
        assert!(text.contains(&format!("'help {topic}'")));
        assert_matches!(parsed(&format!("help {topic}")).work, Work::Say(text) if text.contains(example), "{topic}");
    }
}

#[test]
fn help_fits_a_terminal() {
    assert!(overview().lines().count() < 24);
    for text in COMMANDS.iter().map(|command| details(command)).chain([overview(), full_help()]) {
        for line in text.lines() {
            assert!(line.chars().count() < 80, "{line:?}");
        }
    }
}

#[test]
fn help_examples_use_the_actual_ports() {
    let ports = [8001, 8002, 9000].map(|port| Port::new(port).unwrap());
    let text = "partition 8000 8001 | 8002 8003 8004\n  2.8000  18000 ms";
    assert_eq!(with_ports(text, &ports), "partition 8001 8002 | 9000\n  2.8001  18000 ms");
}

/// Lines with arguments: `T` is any text, `V` any value, `P` a port, `N` a number, and `S` a number of seconds.
const PATTERNS: &[&str] = &[
    "set value V on P",
    "accept 1 V on P --force",
    "commit 2.8000 V",
    "A_wins P P V V",
    "B_wins P P V V --diagram",
    "BB_wins P P V V",
    "livelock P P V V",
    "livelock P P V V 50 --diagram",
    "crash P",
    "start P",
    "sleep S",
    "trace save T",
    "diagram T --from T",
    "diagram all T",
    "explain adopt --from T",
    "happened-before 8000:1 8001:2 --from T",
    "xray colour",
    "partition P | P",
    "cut P <-> P",
    "delay 5ms P -> all",
    "drop 30% all -> P",
    "hold log.accept P -> P",
    "pause P",
    "resume P",
    "elect P",
    "leader P",
    "members add P T",
    "members learn P T",
    "members promote P",
    "members remove P",
    "create T",
    "append T T",
    "read T",
    "delete T",
    "files history N",
    "board post T",
    "board modify N T",
    "board delete N",
    "board eventual post T on P",
    "board eventual modify T T",
    "board eventual delete T on P",
    "put T V",
    "put --ttl S T V",
    "get T",
    "get T at N",
    "get T within S",
    "incr T -3",
    "compact N",
    "watch T S since N",
    "session lock N T",
    "election observe T S",
    "cas T N V",
    "del T",
    "list T",
    "decisions T after T on P",
    "retire T --yes",
    "limits keys N",
    "limits instances N",
    "watch T",
    "watch T S",
    "unwatch T",
    "lock T",
    "lock T T",
    "lock T S",
    "lock T T S",
    "lock T T -- T T T",
    "unlock T T",
    "election campaign T T S",
    "election resign T T",
    "service register T T V N",
    "outcome T",
    "register write T V on P",
    "register read T on P",
    "register quorum N N",
    "dht set T V P",
    "flood get T",
    "index remove T P",
    "dht leave P",
];

/// Arbitrary strings, biased towards those that resemble syntax.
fn texts() -> impl Strategy<Value = String> {
    prop_oneof![
        any::<String>(),
        any::<i64>().prop_map(|number| number.to_string()),
        "[a-z0-9.-]{0,4}",
        "[ \t\r\n\"'\\\\on#0-9-]{0,8}",
        prop::sample::select(vec!["--", "all", "--from", "on"]).prop_map(str::to_owned),
    ]
}

/// A word of a pattern as typed, and as it must appear in the command's `Debug` output.
fn word_at(at: usize, word: &'static str) -> BoxedStrategy<(String, String)> {
    let text = |text: String| (quote(&text), format!("{text:?}"));
    match word {
        "T" => texts().prop_map(text).boxed(),
        "V" => prop_oneof![
            any::<i64>().prop_map(|number| (number.to_string(), format!("Int({number})"))),
            texts().prop_map(|text| (quote(&text), format!("Text({text:?})"))),
        ]
        .boxed(),
        // Ports are distinct within a line, because races and links reject duplicates.
        "P" => (1..=8191usize)
            .prop_map(move |port| ((8 * port + at % 8).to_string(), format!("Port({})", 8 * port + at % 8)))
            .boxed(),
        "N" => any::<u64>().prop_map(|number| (number.to_string(), number.to_string())).boxed(),
        "S" => (1..86_400u32, 0..1_000_000_000u32)
            .prop_map(|(seconds, nanos)| (format!("{seconds}.{nanos:09}"), String::new()))
            .boxed(),
        word => Just((word.to_owned(), String::new())).boxed(),
    }
}

fn lines_with_arguments() -> impl Strategy<Value = Vec<(String, String)>> {
    prop::sample::select(PATTERNS)
        .prop_flat_map(|pattern| pattern.split(' ').enumerate().map(|(at, word)| word_at(at, word)).collect::<Vec<_>>())
}

/// Almost valid lines, which find more bugs than random bytes do.
fn near_misses() -> impl Strategy<Value = String> {
    let word = prop::sample::select(vec![
        "set",
        "value",
        "on",
        "8000",
        "A_wins",
        "livelock",
        "help",
        "sleep",
        "crash",
        "lock",
        "--",
        "put",
        "board",
        "post",
        "modify",
        "watch",
        "5",
        "\"",
        "'",
        "\\",
        "\"a b\"",
        "''",
        "\"a\"b",
        "#",
        "\0",
        "🦀",
        "on",
        "0.5",
        "-1",
        "\u{a0}",
        "\n",
        "99999999999",
        "",
        "é\"",
    ]);
    (prop::collection::vec(word, 0..9), prop::sample::select(vec![" ", "", "\t", "  "]))
        .prop_map(|(words, space)| words.join(space))
}

proptest! {
    #[test]
    fn arguments_are_kept_and_the_canonical_form_parses_back(words in lines_with_arguments()) {
        let line = words.iter().map(|(typed, _)| typed.as_str()).collect::<Vec<_>>().join(" ");
        let command = parsed(&line);
        let (canonical, kept) = (command.to_string(), format!("{:?}", command.work));
        for (_, argument) in &words {
            prop_assert!(kept.contains(argument), "{} is not in {}", argument, kept);
        }
        prop_assert!(!canonical.contains(['\n', '\r']));
        let again = parsed(&canonical);
        prop_assert_eq!((again.to_string(), format!("{:?}", again.work)), (canonical, kept));
    }

    #[test]
    fn parser_never_panics_on_arbitrary_bytes(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = parse(&String::from_utf8_lossy(&bytes)).map_err(|error| error.to_string());
    }

    #[test]
    fn almost_valid_lines_round_trip_or_fail_with_a_message(line in near_misses()) {
        match parse(&line) {
            Ok(Some(command)) => {
                let command = Command { doubts: Vec::new(), as_data: None, ..command };
                prop_assert_eq!(format!("{:?}", parsed(&command.to_string())), format!("{command:?}"));
            }
            Ok(None) => {}
            Err(error) => prop_assert!(!error.message.is_empty()),
        }
    }
}
