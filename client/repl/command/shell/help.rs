//! `help`: the shell's help, generated from the command definitions and the manual.

use regex::{Captures, Regex};
use synod::guide::{self, CHAPTERS};
use synod::lab::explain::wrap;

use crate::repl::command::table::{COMMANDS, all_names, find, unknown_command};
use crate::repl::command::{Arguments, Command, Definition, Port, Typed, UsageError, Work, manual, synonyms};

pub(crate) const COMMAND: Definition = Definition {
    usage: "help [command|chapter|term]",
    aliases: &["?"],
    summary: "show how to start, or explain a command",
    help: "\
Also lists a group of commands, defines a term of the glossary, or shows a
chapter or section of the guide; for any other words, it searches the guide.
'help guide' lists the chapters. Every node serves the guide at /guide.

Examples:
  help
  help B_wins
  help failures
  help ballot
  help bully
  help mutual exclusion
  help all
  help races",
    parse,
    complete: |typed| {
        let chapters = CHAPTERS.iter().map(|chapter| chapter.name.to_owned());
        let topics = names(typed)
            .map(|(_, name)| name.to_owned())
            .chain(GROUPS.map(|(name, _)| name.to_owned()))
            .chain(chapters)
            .chain(["guide".to_owned()]);
        if typed.words.len() == 1 { topics.collect() } else { Vec::new() }
    },
    ..Definition::COMMON
};

/// The groups of [`COMMANDS`], each with its first command.
const GROUPS: [(&str, &str); 8] = [
    ("agreement", "set"),
    ("pictures", "explain"),
    ("failures", "partition"),
    ("cluster", "leader"),
    ("data", "create"),
    ("coordination", "lock"),
    ("leaderless", "register"),
    ("shell", "sleep"),
];

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let Some(first) = words.peek() else {
        return Ok(Command::of_shell("help", Work::Help(overview())));
    };
    let topic = rest_as_topic(words);
    if let Some(command) = help_by_name(&topic).or_else(|| help_by_topic(&topic)) {
        words.words.finish();
        return Ok(command);
    }
    // The caller reports the words after a known name as unexpected.
    words.words.next();
    help_by_name(first.raw).ok_or_else(|| unknown_command(&topic))
}

fn rest_as_topic(words: &Arguments<'_>) -> String {
    let topic = words.words.rest().trim_matches(|c: char| c.is_whitespace() || c == '"');
    topic.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Help on the command, group or chapter of this name, in that order. A command may come with its verbs, as in
/// `help set value`.
fn help_by_name(topic: &str) -> Option<Command> {
    let topic = topic.to_ascii_lowercase();
    let begins = |form: &str| format!("{form} ").starts_with(&format!("{topic} "));
    let command = match topic.split_once(' ') {
        None => find(&topic),
        Some((name, _)) => find(name).filter(|it| begins(it.usage) || it.forms.iter().any(|(form, _)| begins(form))),
    };
    // A command or chapter does not hide the teaching topic of the same name.
    let section = synonyms::heading(command.map_or(&*topic, |it| it.name())).map(manual::titled);
    let (before, after) = section.map(|text| (format!("{text}\n"), format!("\n{text}"))).unwrap_or_default();
    let (name, work) = match (command, groups().find(|(name, _)| *name == topic), guide::chapter(&topic)) {
        (Some(definition), ..) => (definition.name(), Work::Help(details(definition) + &after)),
        (_, Some((name, commands)), _) => (name, Work::Say(rows(commands))),
        (.., Some(chapter)) => (chapter.name, Work::Say(before + &chapter.in_terminal())),
        _ if topic == "guide" => ("guide", Work::Say(chapters())),
        _ if topic == "all" => ("all", Work::Say(full_help())),
        _ => return None,
    };
    Some(Command::of_shell(format!("help {name}"), work))
}

/// Help on a topic. Tries, in order: the glossary entry and the manual section, the command for which the topic is a
/// synonym, and a full-text search.
fn help_by_topic(topic: &str) -> Option<Command> {
    describe("help", topic).or_else(|| match synonyms::command(topic) {
        Some(command) => help_by_name(command.name()),
        None => Some(Command::of_shell(format!("help {topic}"), Work::Say(manual::search(topic)?))),
    })
}

/// The command that prints a topic's glossary entry and manual section, if it has either.
fn describe(verb: &str, topic: &str) -> Option<Command> {
    let section = manual::titled(synonyms::heading(topic).unwrap_or(topic));
    let (name, text) = match (guide::term(topic), section.is_empty()) {
        (Some((term, _)), true) => (term, definition(term) + MORE_TERMS),
        (Some((term, _)), false) => (topic, format!("{}\n{section}", definition(term))),
        (None, false) => (topic, section),
        (None, true) => return None,
    };
    Some(Command::of_shell(format!("{verb} {name}"), Work::Say(text)))
}

/// If the rest of the line is a term, topic, command or chapter, consumes it and returns the command that describes it.
pub(crate) fn define(words: &mut Arguments<'_>) -> Option<Command> {
    let topic = Some(rest_as_topic(words)).filter(|topic| !topic.is_empty())?;
    let command = describe(words.definition.name(), &topic).or_else(|| help_by_name(&topic))?;
    words.words.finish();
    Some(command)
}

/// The glossary's entry, ending in a line feed; empty if there is none.
fn definition(name: &str) -> String {
    let Some((term, text)) = guide::term(name) else { return String::new() };
    wrap(&format!("{term}: {}", text.replace(['`', '*'], "")), 79).join("\n") + "\n"
}

/// The names of the commands, plus their aliases once part of a word is typed.
pub(crate) fn names(typed: &Typed<'_>) -> impl Iterator<Item = (&'static Definition, &'static str)> + use<> {
    let has_begun = !typed.begun.is_empty();
    all_names().filter(move |(definition, name)| *name == definition.name() || has_begun)
}

pub(crate) fn groups() -> impl Iterator<Item = (&'static str, &'static [&'static Definition])> {
    let commands = COMMANDS.chunk_by(|_, next| GROUPS.iter().all(|(_, first)| *first != next.name()));
    GROUPS.into_iter().map(|(name, _)| name).zip(commands)
}

/// The output of `help`, which fits a screen of 24 lines. Ends in a line feed.
pub(crate) fn overview() -> String {
    let others = Vec::from_iter(GROUPS.map(|(name, _)| name)).join(" ");
    format!("{USES}\nMore commands, for 'help <group>':\n  {others}\n{CONCLUSION}")
}

/// The output of `help all`. Ends in a line feed.
pub(crate) fn full_help() -> String {
    let groups: String = groups().map(|(name, commands)| format!("{name}\n{}\n", rows(commands))).collect();
    format!("{groups}{}\n{SPELLING}", chapters())
}

fn rows(commands: &[&Definition]) -> String {
    let width = commands.iter().map(|command| command.usage.len()).max().unwrap_or(0);
    commands.iter().map(|command| format!("  {:width$}  {}\n", command.usage, command.summary)).collect()
}

/// Replaces the example ports 8000 to 8004 with `ports`. If the cluster has fewer than five nodes, its last port
/// replaces the remaining example ports.
pub(crate) fn with_ports(text: &str, ports: &[Port]) -> String {
    let (Some(last), Ok(usual)) = (ports.last(), Regex::new(r"\b800([0-4])\b")) else { return text.to_owned() };
    let real =
        |found: &Captures<'_>| found[1].parse().ok().and_then(|at: usize| ports.get(at)).unwrap_or(last).to_string();
    let text = usual.replace_all(text, real);
    let (mut words, last): (Vec<&str>, _) = (text.split_inclusive([' ', '\n']).collect(), last.to_string());
    // Remove repeated ports from back to front, so that the last repetition, which may end in a line feed, is kept.
    words.reverse();
    words.dedup_by(|word, next| word.strip_suffix(' ') == Some(&last) && next.trim_end() == last);
    words.into_iter().rev().collect()
}

/// The chapters of the guide, with their summaries. Ends in a line feed.
pub(crate) fn chapters() -> String {
    let mut text = "Chapters of the guide, for 'help <chapter>':\n".to_owned();
    for (section, chapters) in guide::sections() {
        text.push_str(&format!(" {section}:\n"));
        text.extend(chapters.iter().map(|chapter| format!("  {:17}{}\n", chapter.name, chapter.summary)));
    }
    text
}

/// The output of `help <command>`. Ends in a line feed.
pub(crate) fn details(command: &Definition) -> String {
    let aliases = match command.aliases {
        [] => String::new(),
        aliases => format!("Also: {}\n", aliases.join(", ")),
    };
    let width = command.forms.iter().map(|(form, _)| form.len()).max().unwrap_or(0);
    let row = |(form, what): &(&str, &str)| format!("  {form:width$}  {what}\n");
    let rows: String = command.forms.iter().map(row).collect();
    let term =
        Some(definition(command.name())).filter(|term| !term.is_empty()).map_or_else(String::new, |term| term + "\n");
    let gap = if rows.is_empty() { "" } else { "\n" };
    let node = if command.takes_node { "End with 'on <port>' to call only that node.\n" } else { "" };
    format!("{}\n  {}\n{aliases}{node}\n{term}{rows}{gap}{}\n", command.usage, command.summary, command.help)
}

const MORE_TERMS: &str = "'help glossary' lists all terms; 'tutorial' teaches Paxos in five minutes.\n";

const USES: &str = "\
Each node is a process, named by its port. The nodes agree on a value by Paxos.

Type commands ('tutorial' is a five-minute start):
  set value 5 on 8000                   propose a value
  A_wins, B_wins, BB_wins, livelock     race two proposers
  prepare, accept, commit               be the proposer yourself
  crash, start, partition, heal         break the cluster, and repair it
  status, explain, diagram              see what happened

Call any node over XML-RPC, from Python or any other tool ('help xml-rpc'):
  xmlrpc.client.ServerProxy(\"http://127.0.0.1:8000\").propose(5)

Start over between tests ('help testing'):
  restart                               reset all nodes; over XML-RPC too
";

const CONCLUSION: &str = "\
'help <word>' explains a command, topic or term. 'help all' lists all commands,
and 'help guide' the chapters. Each node has a web page: http://127.0.0.1:8000/
";

const SPELLING: &str = "\
Commands are case-insensitive, values keep their case, and a line that starts
with '#' is a comment.
";
