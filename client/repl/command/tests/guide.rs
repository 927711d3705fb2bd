//! Checks the commands and topics that the guide and the README mention.

use synod::guide::CHAPTERS;
use synod::lab::topics::Topic;

use super::{check, parse_error, parsed};
use crate::repl::command::shell::help::{details, full_help};
use crate::repl::command::table::find;
use crate::repl::command::{Work, synonyms};

#[test]
fn help_shows_a_chapter_unless_a_command_has_its_name() {
    for chapter in CHAPTERS {
        assert!(full_help().contains(chapter.summary));
        let expected = find(chapter.name).map_or_else(|| chapter.in_terminal(), details);
        let Work::Say(text) = parsed(&format!("help {}", chapter.name)).work else { panic!("{}", chapter.name) };
        assert!(text.ends_with(&expected), "{}", chapter.name);
    }
}

fn help(topic: &str) -> String {
    let (Work::Say(text) | Work::Help(text)) = parsed(&format!("help {topic}")).work else { panic!("{topic}") };
    text
}

#[test]
fn help_finds_sections_and_commands_by_their_synonyms() {
    for (heading, synonyms) in synonyms::SECTIONS {
        for topic in synonyms.iter().chain([heading]) {
            assert!(help(topic).contains(&format!("{heading}\n---")), "{topic}");
        }
    }
    let bully = help("BULLY");
    assert!(bully.contains("bully-crash") && !bully.contains("Raft"), "{bully}");
    check(&[
        ("help kill", "help crash"),
        ("help board eventual", "help board"),
        ("help \"mutual  exclusion\"", "help mutual exclusion"),
    ]);
}

#[test]
fn help_and_explain_open_every_topic_by_name_and_title() {
    for name in Topic::ALL.into_iter().flat_map(|topic| [topic.name(), topic.title()]).chain(["Paxos"]) {
        let heading = format!("{}\n---", synonyms::heading(name).unwrap_or(name));
        let Work::Say(explained) = parsed(&format!("explain {name}")).work else { panic!("{name}") };
        assert!(explained.contains(&heading) && help(name).contains(&heading), "{name}");
    }
}

#[test]
fn help_searches_the_guide_for_other_words() {
    let found = help("undecided INSTANCES");
    assert!(found.contains("instances: The archive") && found.contains("undecided instances and a cache"), "{found}");
    assert!(help("the").lines().count() < 24);
    assert_eq!(parse_error("help ndecided instances").0, "unknown command 'ndecided instances'");
}

#[test]
fn recovering_or_restarting_one_node_suggests_start() {
    for line in ["recover 8002", "restart 8002"] {
        assert!(parse_error(line).1.starts_with("did you mean 'start"), "{line}");
    }
}

/// The chapters of the guide, and the README.
fn documents() -> impl Iterator<Item = &'static str> {
    CHAPTERS.iter().map(|chapter| chapter.markdown).chain([include_str!("../../../../README.md")])
}

#[test]
fn commands_typed_in_the_guide_parse() {
    let typed: Vec<&str> = documents().flat_map(str::lines).filter_map(|line| line.strip_prefix("synod> ")).collect();
    assert!(typed.len() > 20, "{typed:?}");
    typed.into_iter().for_each(|line| _ = parsed(line));
}

#[test]
fn commands_in_the_tables_of_the_guide_exist() {
    let mut checked = 0;
    let mut column = None;
    for line in documents().flat_map(str::lines) {
        let mut cells = line.strip_prefix("| ").into_iter().flat_map(|row| row.split(" | "));
        if !line.starts_with('|') {
            column = None;
        } else if column.is_none() {
            column = Some(cells.position(|heading| heading.starts_with("command")));
        }
        let Some(cell) = column.flatten().and_then(|column| cells.nth(column)) else { continue };
        for command in cell.split('`').skip(1).step_by(2) {
            let name = command.split([' ', '\\']).next().unwrap();
            assert!(find(name).is_some(), "{line}");
            checked += 1;
        }
    }
    assert!(checked > 40, "{checked}");
}
