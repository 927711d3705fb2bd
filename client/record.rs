//! Golden tests: `--help` of every subcommand and the shell's `help` of every command (`tests/data/record/help.txt`), and
//! the generated tables of the README and the manual. `src/server/record.rs` describes how to regenerate them.

use std::collections::BTreeSet;

use clap::{Command, CommandFactory};

use crate::admin::doctor::rules::RULES;
use crate::args::Args;
use crate::repl::command::Definition;
use crate::repl::command::shell::help::{details, full_help, groups, overview};
use crate::repl::command::table::COMMANDS;
use crate::status::Status;

/// A fixed width, so that the help does not depend on the terminal that runs the test.
const COLUMNS: usize = 100;

/// The help that `synod` prints for these arguments.
fn help_output(words: &[&str]) -> String {
    let command = Args::command_for(words).term_width(COLUMNS);
    let help = command.try_get_matches_from([&["synod"], words].concat()).expect_err("help ends the program");
    format!("== synod {}\n{help}\n", words.join(" "))
}

/// The help of the subcommand that `words` name, and of all its subcommands.
fn help_tree(command: &Command, words: &[&str]) -> String {
    let below = command.get_subcommands().map(|command| help_tree(command, &[words, &[command.get_name()]].concat()));
    help_output(&[words, &["--help"]].concat()) + &below.collect::<String>()
}

#[test]
fn help_matches_golden_file() {
    let subcommands = help_tree(&Args::command(), &[]);
    let commands = COMMANDS.iter().map(|command| format!("== help {}\n{}\n", command.name(), details(command)));
    let shell = commands.collect::<String>();
    synod_testkit::golden(
        "help.txt",
        &format!("{}{subcommands}== help\n{}\n{shell}", help_output(&["-h"]), overview() + &full_help()),
    );
}

#[test]
fn short_help_fits_one_screen() {
    let help = help_output(&["-h"]);
    let groups = help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    let listed = BTreeSet::from_iter(groups.flat_map(|line| line.rsplit("  ").next().unwrap().split(", ")));
    assert_eq!(listed, Args::command_for(&["-h"]).get_subcommands().map(Command::get_name).collect());
    assert!(help.trim_end().lines().count() < 24 && help.lines().all(|line| line.len() < 80), "{help}");
}

#[test]
fn doc_tables_match_definitions() {
    synod_testkit::golden_tables("client/", |path, _| match path {
        "client/repl/command/table.rs" => command_groups(),
        "client/repl/command/races/" => races(),
        "client/admin/doctor/rules.rs" => findings(),
        "client/status.rs" => exit_codes(),
        _ => panic!("there are no definitions for a table in {path}"),
    });
}

fn command_groups() -> String {
    let rows = groups().map(|(group, commands)| {
        let names: Vec<String> = commands.iter().map(|command| code(command.name())).collect();
        format!("| {group} | {} |\n", names.join(", "))
    });
    format!("| group | commands |\n|---|---|\n{}", rows.collect::<String>())
}

/// The table of race commands, whose help begins with the race's result.
fn races() -> String {
    let row = |command: &&Definition| {
        let result = command.help.lines().next()?.strip_prefix("Result: ")?.trim_end_matches('.');
        let case = command.summary.trim_start_matches("race: ");
        Some(format!("| {} | {case} | {result} |\n", code(command.usage)))
    };
    format!("| command | case | result |\n|---|---|---|\n{}", COMMANDS.iter().filter_map(row).collect::<String>())
}

/// One table of findings for each severity.
fn findings() -> String {
    let tables = RULES.chunk_by(|a, b| a.severity == b.severity).map(|rules| {
        let rows: String = rules.iter().map(|rule| format!("| `{}` | {} |\n", rule.name, rule.meaning)).collect();
        format!("| {} | condition |\n|---|---|\n{rows}", rules[0].severity)
    });
    tables.collect::<Vec<_>>().join("\n")
}

fn exit_codes() -> String {
    let rows = Status::MEANINGS.map(|(status, meaning)| format!("| {} | {meaning} |\n", status.code()));
    format!("| exit code | meaning |\n|---|---|\n{}", rows.concat())
}

/// Formats code for a cell of a Markdown table.
fn code(text: &str) -> String {
    format!("`{}`", text.replace('|', "\\|"))
}
