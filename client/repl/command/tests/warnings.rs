//! Tests of the warnings about misplaced arguments and other shells' syntax in names and values.

use std::assert_matches;

use synod::guide::CHAPTERS;

use super::options::examples;
use super::{check, parse, parsed, quote};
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

fn warnings(line: &str) -> Vec<String> {
    let command = parse(line).expect(line).unwrap();
    command.as_data.map_or(command.warnings, |data| data.warnings).into_iter().map(|warning| warning.text).collect()
}

fn subcommand_warnings(line: &str, removed: &[(usize, &str)]) -> Vec<String> {
    let subcommand = Subcommand {
        words: line.split(' ').map(str::to_owned).collect(),
        removed: removed.iter().map(|&(index, option)| (index, option.to_owned())).collect(),
    };
    subcommand.parse().expect(line).unwrap().warnings.into_iter().map(|warning| warning.text).collect()
}

/// Unquoted, `text` causes one warning with this advice. Quoted, it causes none and means the same.
#[track_caller]
fn check_warning(form: &str, text: &str, advice: &str) {
    let (bare, quoted) = (form.replace('_', text), form.replace('_', &quote(text)));
    let found = warnings(&bare);
    assert_matches!(&found[..], [only] if only.contains(advice) && only.ends_with(&quote(text)), "{bare}: {found:?}");
    assert_eq!(warnings(&quoted), [""; 0], "{quoted}");
    let command = parse(&bare).unwrap().unwrap();
    assert_eq!(command.as_data.as_deref().unwrap_or(&command).to_string(), parsed(&quoted).to_string());
}

#[test]
fn foreign_syntax_causes_a_warning_in_a_value_but_not_in_prose() {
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
        VALUES.iter().for_each(|form| check_warning(form, text, advice));
        for line in PROSE.map(|form| form.replace('_', text)) {
            assert_eq!(warnings(&line), [""; 0], "{line}");
        }
    }
}

#[test]
fn ordinary_values_and_sentences_cause_no_warning() {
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
        "java -Xmx1g -jar app.jar",
    ];
    for form in VALUES.iter().chain(&PROSE) {
        for line in words.iter().chain(&phrases).map(|text| form.replace('_', text)) {
            assert_eq!([warnings(&line), subcommand_warnings(&line, &[])].concat(), [""; 0], "{line}");
        }
        assert_eq!(warnings(&form.replace('_', r#"{"a": [1]}"#)), [""; 0], "{form}");
    }
}

#[test]
fn foreign_syntax_in_a_name_is_kept_with_a_warning() {
    for form in NAMES {
        for (text, advice) in
            [("app/*", "no wildcards"), ("“my", "straight quotes"), ("a;", "each command"), ("$key", "not substituted")]
        {
            check_warning(form, text, advice);
        }
    }
}

#[test]
fn shell_syntax_in_a_program_is_kept_with_a_warning() {
    for form in ["lock a -- echo _", "watch a -- echo _"] {
        for text in ["|", "a;", "$HOME", "*.txt", "~/f"] {
            check_warning(form, text, "without a shell");
        }
        assert_eq!(warnings(&form.replace('_', "-n --color")), [""; 0]);
    }
}

#[test]
fn a_word_that_resembles_another_argument_is_kept_with_a_warning() {
    check_warning("lock job _", "600s", "'600s' is the owner: for a TTL, write 'lock job --ttl 600s'");
    check_warning("lock job _ -- true", "10m", "--ttl 10m");
    check_warning("lock job _", "ttl=60", "--ttl <duration>");
    check_warning("lock job _", "./run.sh", "'lock job -- ./run.sh'");
    check_warning("lock job _ 8000", "on", "selects no node");
    check_warning("watch _", "1m", "'watch \"\" 60'");
    check_warning("list _", "keys", "'list \"\" keys'");
    for form in ["put k _", "cas k 1 _", "queue put q _", "session put 1 k _"] {
        check_warning(form, "v on 8000", "is part of the");
    }
}

#[test]
fn words_that_are_dropped_from_free_text_are_reported() {
    let is_dropped = |found: Vec<String>| matches!(&found[..], [only] if only.contains("not part of the"));
    for form in VALUES.iter().chain(&PROSE) {
        let line = |text| form.replace('_', text);
        assert!(is_dropped(warnings(&line("-- Ann"))), "{form}");
        assert_eq!(warnings(&line("-- ls -l")), [""; 0], "{form}");
        let start = form.split(' ').position(|word| word == "_").unwrap();
        for (option, dropped) in [("-v", [false, true, true, true]), ("--output", [false, false, true, false])] {
            for (index, expected) in (start - 1..).zip(dropped) {
                let found = subcommand_warnings(&line("grep x"), &[(index, option)]);
                assert_eq!(is_dropped(found), expected, "{form}: {option} at {index}");
            }
        }
    }
}

#[test]
fn a_subcommand_warns_only_of_what_the_system_shell_does_not_handle() {
    for line in [
        "put k 5 # note;",
        "put k $HOME",
        "put -- k v -ttl=60",
        "list -- a*",
        "lock a --owner 600s",
        "lock a -- echo | “",
    ] {
        assert_eq!(subcommand_warnings(line, &[]), [""; 0], "{line}");
    }
    for line in ["put k v -ttl=60", "put “my key” v", "list a*"] {
        assert!(subcommand_warnings(line, &[])[0].ends_with("put '--' before the arguments"), "{line}");
    }
}

#[test]
fn no_example_causes_a_warning() {
    let guide = CHAPTERS.iter().flat_map(|chapter| chapter.markdown.lines());
    let typed = guide.filter_map(|line| line.strip_prefix("synod> "));
    let warned: Vec<&str> = examples().chain(typed).filter(|example| !warnings(example).is_empty()).collect();
    assert_eq!(warned, [""; 0]);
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
