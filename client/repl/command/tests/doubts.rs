//! Tests of the doubts about misplaced arguments and other shells' syntax in names and values.

use std::assert_matches;

use synod::guide::CHAPTERS;

use super::options::examples;
use super::{Command, check, parse, parsed, quote};
use crate::repl::command::table::Subcommand;

/// Every command whose value is the rest of the line; `_` marks the position of the value.
const VALUES: [&str; 6] =
    ["put k _", "cas k 1 _", "queue put q _", "session put 1 k _", "register write r _", "set value _ on 8000"];

/// Every command that takes prose.
const PROSE: [&str; 5] =
    ["append f _", "board post _", "board modify 1 _", "board eventual post _", "board eventual modify e _"];

/// Every command with a prefix, and some with other names.
const NAMES: [&str; 13] = [
    "list _",
    "ls _",
    "del --prefix _",
    "watch _",
    "unwatch _",
    "decisions _",
    "retire _",
    "get _",
    "del _",
    "put _ v",
    "delete _",
    "lock _",
    "dht get _",
];

fn errors(command: Command) -> Vec<String> {
    let doubts = command.as_data.map_or(command.doubts, |data| data.doubts);
    doubts.iter().map(|doubt| doubt.error().to_string()).collect()
}

fn doubts(line: &str) -> Vec<String> {
    errors(parse(line).expect(line).unwrap())
}

fn subcommand_doubts(line: &str, removed: &[(usize, &str)]) -> Vec<String> {
    let subcommand = Subcommand {
        words: line.split(' ').map(str::to_owned).collect(),
        removed: removed.iter().map(|&(index, option)| (index, option.to_owned())).collect(),
    };
    errors(subcommand.parse().expect(line).unwrap())
}

/// Unquoted, `text` is doubted with this advice. The spelling that keeps the text is not, and means the same.
#[track_caller]
fn check_doubt(form: &str, text: &str, advice: &str) {
    let bare = form.replace('_', text);
    let found = doubts(&bare);
    assert_matches!(&found[..], [only] if only.contains(advice) && only.contains(&quote(text)), "{bare}: {found:?}");
    let (_, kept) = found[0].split_once("to keep the text: ").unwrap();
    assert_eq!(doubts(kept), [""; 0], "{kept}");
    let command = parse(&bare).unwrap().unwrap();
    assert_eq!(command.as_data.as_deref().unwrap_or(&command).to_string(), parsed(kept).to_string());
}

#[test]
fn a_doubt_shows_the_line_that_was_probably_meant() {
    for (line, meant, kept) in [
        ("put n 5 # note", "put n 5", r#"put n "5 # note""#),
        ("put a 1; put b 2", "put a 1", r#"put a "1; put b 2""#),
        ("put otp 1234 ttl 60", "put otp --ttl 60 1234", r#"put otp "1234 ttl 60""#),
        ("put k < file", "put k --from file", r#"put k "< file""#),
        ("list app/*", "list app/", r#"list "app/*""#),
        ("lock job ./run.sh", "lock job -- ./run.sh", r#"lock job --owner "./run.sh""#),
        (r#"put dir "C:\new""#, r#"put dir "C:\\new""#, r#"put dir -- "C:\new""#),
        ("board post hi on 8000,8001", r#"board post "hi" on 8000"#, r#"board post "hi on 8000,8001""#),
    ] {
        let hint = format!("nothing was done\ndid you mean:     {meant}\nto keep the text: {kept}");
        assert!(doubts(line)[0].ends_with(&hint), "{:?}", doubts(line));
        assert_eq!([doubts(meant), doubts(kept)].concat(), [""; 0], "{line}");
    }
    let hint = "to keep the text: put cmd -- grep -v error";
    assert!(subcommand_doubts("put cmd grep error", &[(3, "-v")])[0].ends_with(hint));
}

#[test]
fn foreign_syntax_is_doubted_in_a_value_but_not_in_prose() {
    for (text, advice) in [
        ("5 # note", "a comment needs"),
        ("5 // note", "a comment needs"),
        ("1; put b 2", "each command needs"),
        ("1;put b 2", "each command needs"),
        ("1;", "each command needs"),
        ("1 && get a", "each command needs"),
        ("“my value”", "straight quotes"),
        ("v -ttl=60", "--ttl <duration>"),
        ("v EX 60", "--ttl <duration>"),
        ("v -flags=1", "two hyphens"),
        ("v –ttl 60", "two hyphens"),
        ("$HOME/x", "not substituted"),
        ("v | cat", "no pipes"),
        ("v > file", "no pipes"),
        ("< file", "--from"),
        ("@Cargo.toml", "--from"),
        ("= 5", "no '='"),
        ("v \\", "next line"),
    ] {
        VALUES.iter().for_each(|form| check_doubt(form, text, advice));
        for line in PROSE.map(|form| form.replace('_', text)) {
            assert_eq!(doubts(&line), [""; 0], "{line}");
        }
    }
}

#[test]
fn ordinary_values_and_sentences_are_not_doubted() {
    let words = ["#fff", "-5", "a;b", "@ann", "@types/node", "http://a/#b", "-Xmx1g", "-Dlog=debug", "ttl=60", "*.txt"];
    let phrases = [
        "a - b",
        "it's 5 $",
        "2 * 3",
        "Lab #2 is due",
        "join #general",
        "Doors open at nine; bring your ID",
        "she said “yes”",
        "hello world on 8001",
        "released on 2025-03-01",
        "java -Xmx1g -jar app.jar",
    ];
    for form in VALUES.iter().chain(&PROSE) {
        for line in words.iter().chain(&phrases).map(|text| form.replace('_', text)) {
            assert_eq!([doubts(&line), subcommand_doubts(&line, &[])].concat(), [""; 0], "{line}");
        }
        assert_eq!(doubts(&form.replace('_', r#"{"a": [1]}"#)), [""; 0], "{form}");
    }
}

#[test]
fn foreign_syntax_in_a_name_is_doubted() {
    for form in NAMES {
        for (text, advice) in
            [("app/*", "no wildcards"), ("“my", "straight quotes"), ("a;", "each command"), ("$key", "not substituted")]
        {
            check_doubt(form, text, advice);
        }
    }
}

#[test]
fn shell_syntax_in_a_program_is_doubted() {
    for form in ["lock a -- echo _", "watch a -- echo _"] {
        for text in ["|", "a;", "$HOME", "*.txt", "~/f"] {
            check_doubt(form, text, "without a shell");
        }
        assert_eq!(doubts(&form.replace('_', "-n --color")), [""; 0]);
    }
}

#[test]
fn a_word_that_resembles_another_argument_is_doubted() {
    check_doubt("lock job _", "600s", "lock job --ttl 600s");
    check_doubt("lock job _ -- true", "10m", "--ttl 10m");
    check_doubt("lock job _", "ttl=60", "--ttl <duration>");
    check_doubt("lock job _", "./run.sh", "lock job -- ./run.sh");
    check_doubt("lock job _ 8000", "on", "selects no node");
    check_doubt("watch _", "1m", "watch \"\" 60");
    check_doubt("list _", "keys", "list \"\" keys");
    for form in ["put k _", "cas k 1 _", "queue put q _", "session put 1 k _"] {
        check_doubt(form, "v on 8000", "would be part of the");
    }
}

#[test]
fn words_that_are_dropped_from_free_text_are_reported() {
    let is_dropped = |found: Vec<String>| matches!(&found[..], [only] if only.contains("would be missing from the"));
    for form in VALUES.iter().chain(&PROSE) {
        let line = |text| form.replace('_', text);
        assert!(is_dropped(doubts(&line("-- Ann"))), "{form}");
        assert_eq!(doubts(&line("-- ls -l")), [""; 0], "{form}");
        let start = form.split(' ').position(|word| word == "_").unwrap();
        for (option, dropped) in [("-v", [false, true, true, true]), ("--output", [false, false, true, false])] {
            for (index, expected) in (start - 1..).zip(dropped) {
                let found = subcommand_doubts(&line("grep x"), &[(index, option)]);
                assert_eq!(is_dropped(found), expected, "{form}: {option} at {index}");
            }
        }
    }
}

#[test]
fn a_subcommand_is_doubted_only_for_what_the_system_shell_does_not_handle() {
    for line in [
        "put k 5 # note;",
        "put k $HOME",
        "put -- k v -ttl=60",
        "list -- a*",
        "lock a --owner 600s",
        "lock a -- echo | “",
    ] {
        assert_eq!(subcommand_doubts(line, &[]), [""; 0], "{line}");
    }
    for line in ["put k v -ttl=60", "put “my key” v", "list a*"] {
        assert!(subcommand_doubts(line, &[])[0].contains(" -- "), "{line}");
    }
}

#[test]
fn no_example_is_doubted() {
    let guide = CHAPTERS.iter().flat_map(|chapter| chapter.markdown.lines());
    let typed = guide.filter_map(|line| line.strip_prefix("synod> "));
    let doubted: Vec<&str> = examples().chain(typed).filter(|example| !doubts(example).is_empty()).collect();
    assert_eq!(doubted, [""; 0]);
}

#[test]
fn every_duration_takes_units() {
    for form in [
        "sleep _",
        "put --ttl _ k v",
        "cas --ttl _ k 1 v",
        "get k within _",
        "watch k _",
        "lock a me _",
        "lock a --wait _ --grace _ -- true",
        "queue take q _",
        "session open _",
        "election campaign e me _",
        "election observe e _",
    ] {
        for (typed, seconds) in [("600s", "600"), ("250ms", "0.25"), ("10m", "600"), ("1h30m", "5400"), ("1d", "86400")]
        {
            check(&[(&form.replace('_', typed), &form.replace('_', seconds))]);
        }
    }
    check(&[
        ("lock a --ttl 10m", "lock a 600"),
        ("lock a me --ttl=600s", "lock a me 600"),
        ("delay 1m 1 -> 2", "delay 60000ms 1 -> 2"),
        ("livelock 1 2 a b --pace 0.5s", "livelock 1 2 a b --pace 500ms"),
        ("limits history_ms 5m", "limits history_ms 300000"),
    ]);
}
