//! Checks on every command's examples that options are never parsed as data, and that a subcommand of `synod` parses
//! like the same line in the shell.

use super::{COMMANDS, check, parse, parse_error, parsed};
use crate::repl::command::table::Subcommand;
use crate::repl::command::words::{Shape, Words, unquote};

pub(super) fn examples() -> impl Iterator<Item = &'static str> {
    COMMANDS.iter().flat_map(|command| command.help.split_once("Example").unwrap().1.lines().skip(1)).map(str::trim)
}

#[test]
fn no_command_parses_an_unknown_option_as_data() {
    for example in examples() {
        let words: Vec<&str> = Words::new(example).map(|word| word.raw).collect();
        let end = match words[..] {
            // Prose may mention an option after its first word.
            ["append", ..] | ["board", "post", ..] => 2,
            ["board", "modify", ..] => 3,
            _ => words.iter().position(|word| *word == "--").unwrap_or(words.len()),
        };
        for (at, option) in (1..=end).flat_map(|at| ["--lease", "--lease=5"].map(|option| (at, option))) {
            for rest in [at, words.len().min(at + 1)] {
                let line = [&words[..at], &[option], &words[rest..]].concat().join(" ");
                assert!(parse(&line).is_err(), "{line}");
            }
        }
    }
    for line in ["put --lease 5 k v", "list --prefix a", "put -ttl 5 k v", "put --ttl= 5 k v", "lock a --steal=no"] {
        assert!(parse_error(line).0.starts_with("unknown or misplaced option"), "{line}");
    }
    parse_error("lock -- sleep 5");
}

#[test]
fn every_option_takes_its_value_after_an_equals_sign() {
    for line in [
        "put --ttl=60 k --from=f",
        "cas --ttl=315619200 k 0 v",
        "del --prefix=a",
        "list a --delimiter=\" \"",
        "lock a --holders=2 --wait=1 --exit-code=3 --signal=INT --grace=4 -- true",
        "lock a --together=2 -- true",
        "livelock 1 2 a b --rounds=forever --pace=5ms",
        "diagram a.svg --size=800x600 --names=a --from=f",
        "explain --from=f",
        "happened-before 1:1 2:2 --from=f",
    ] {
        check(&[(line, &line.replace('=', " "))]);
    }
}

#[test]
fn two_dashes_end_the_options() {
    check(&[
        ("put -- --ttl=60 --v", r#"put "--ttl=60" "--v""#),
        ("put k -- ls --color", r#"put k "ls --color""#),
        ("put k --", r#"put k "--""#),
        ("get -- -k", r#"get "-k""#),
        ("set value -- --x on 1", r#"set value "--x" on 1"#),
        ("append log ran make --jobs 4", r#"append log "ran make --jobs 4""#),
        ("lock a -- ls --color -- -l", r#"lock a -- ls --color "--" -l"#),
    ]);
}

#[test]
fn every_example_parses_alike_as_shell_line_and_as_subcommand() {
    let parse_subcommand = |words| Subcommand { words, removed: Vec::new() }.parse();
    for example in examples() {
        let arguments = Words::new(example).map(|word| match word.shape {
            Shape::Quoted => unquote(word.raw).unwrap().into_owned(),
            _ => word.raw.to_owned(),
        });
        let command = parse_subcommand(arguments.collect()).expect(example).unwrap();
        assert_eq!(command.to_string().replace(" --stream", ""), parsed(example).to_string());
    }
    assert!(parse_subcommand(["put", "k", "one", "two three"].map(str::to_owned).into()).is_err());
}
