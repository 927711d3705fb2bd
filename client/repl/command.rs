//! The shell's command language: parses one line into a [`Command`] or a [`UsageError`].
//!
//! Each command is a [`Definition`] in its own file, with its syntax, help, completion and implementation. To add one,
//! write that file, declare it in its parent module and list it in [`table::COMMANDS`]. A command with several verbs,
//! such as `board`, is still one definition.
//!
//! Parsing does no I/O and never blocks, so the prompt, `-c`, `-f` and a pipe accept exactly the same language. Keywords
//! are case-insensitive; values are kept as typed. No input makes the parser panic.

mod arguments;
mod doubts;
mod failures;
pub(crate) mod lab;
mod manual;
mod notation;
mod overlays;
mod races;
pub(crate) mod services;
pub(crate) mod shell;
mod synonyms;
pub(crate) mod table;
#[cfg(test)]
mod tests;
pub(crate) mod traces;
pub(crate) mod usage;
mod values;
pub(crate) mod words;

use std::fmt;
use std::time::Duration;

use arguments::Arguments;
use doubts::Doubt;
use notation::Notation;
pub(crate) use usage::UsageError;
use usage::shown;
pub(crate) use values::Literal;
use values::{and, word_of};
use words::Word;

use crate::cluster::Cluster;
// Imported here so that each command can take them from this module.
use crate::cluster::caller::Answered;
use crate::cluster::failed::{Ended, Failed};
use crate::console::one_line;
use crate::port::Port;
use crate::repl::lab::Lab;
use crate::repl::names::Kind;
use crate::status::Status;

/// The definition of a command: its syntax, help, parser and completion.
pub(crate) struct Definition {
    /// The usage line, which begins with the command's name; `<v>` is a placeholder, and `[v]` is optional.
    pub(crate) usage: &'static str,
    /// Alternative names.
    pub(crate) aliases: &'static [&'static str],
    /// A one-line description.
    pub(crate) summary: &'static str,
    /// The command's forms, if there are several, each with a description.
    pub(crate) forms: &'static [(&'static str, &'static str)],
    /// The long explanation, with examples, for someone who has never seen Paxos.
    pub(crate) help: &'static str,
    /// Parses the arguments after the command's name. Any word that the parser does not consume is reported as an
    /// unexpected argument.
    pub(crate) parse: fn(&mut Arguments<'_>) -> Result<Command, UsageError>,
    /// Returns the completions of the next word. A completion ends in a space if another word must follow.
    pub(crate) complete: fn(&Typed<'_>) -> Vec<String>,
    /// Returns the arguments that are still missing after the given words. The first word is the command's name.
    pub(crate) missing: fn(&Self, &[Word<'_>]) -> String,
    /// The number of words that precede free text. Within free text, quotes are ordinary characters, unless the text
    /// starts with a quote.
    pub(crate) text_at: usize,
    /// Whether a final `on <port>`, which `parse` does not see, sends the command's service calls to that node.
    pub(crate) takes_node: bool,
}

impl Definition {
    /// The defaults. Every command must override `parse`, or the test of its examples fails.
    const COMMON: Self = Self {
        usage: "",
        aliases: &[],
        summary: "",
        forms: &[],
        help: "",
        parse: |words| Err(words.error("this command has no parser")),
        complete: |_| Vec::new(),
        missing: |definition, words| definition.parameters(words.len()),
        text_at: usize::MAX,
        takes_node: false,
    };

    /// The command's canonical name, which is the first word of its usage line.
    pub(crate) fn name(&self) -> &'static str {
        self.usage.split(' ').next().unwrap_or_default()
    }

    /// The name and then the aliases.
    pub(crate) fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        std::iter::once(self.name()).chain(self.aliases.iter().copied())
    }

    /// The usage line without its first `given` words.
    pub(crate) fn parameters(&self, given: usize) -> String {
        words_after(self.usage, given)
    }

    /// The missing arguments of a command whose second word is a verb with its own arguments.
    fn missing_after_verb(&self, words: &[Word<'_>], verbs: &[(&str, &str)]) -> String {
        let Some(verb) = words.get(1) else { return self.parameters(1) };
        let found = verbs.iter().find(|(name, _)| verb.is(name));
        found.map_or_else(String::new, |(_, usage)| words_after(usage, words.len() - 2))
    }
}

fn words_after(usage: &str, given: usize) -> String {
    usage.split_whitespace().skip(given).collect::<Vec<_>>().join(" ")
}

/// A line up to the cursor.
pub(crate) struct Typed<'a> {
    /// The words that are complete; the first is the command's name.
    pub(crate) words: &'a [Word<'a>],
    /// The partial word at the cursor.
    pub(crate) begun: &'a str,
    /// The cluster's nodes.
    pub(crate) ports: &'a [Port],
    /// Looks up names by kind and prefix.
    pub(crate) names: &'a dyn Fn(Kind, &str) -> Vec<String>,
}

impl Typed<'_> {
    /// The ports, as completions.
    pub(crate) fn any_port(&self) -> Vec<String> {
        self.ports.iter().map(Port::to_string).collect()
    }

    /// The ports, for a command that has no other argument.
    pub(crate) fn only_port(&self) -> Vec<String> {
        if self.words.len() == 1 { self.any_port() } else { Vec::new() }
    }

    /// The cluster's names of this kind, if the cursor is in the word at `position`.
    pub(crate) fn known(&self, position: usize, kind: Kind) -> Vec<String> {
        if self.words.len() != position {
            return Vec::new();
        }
        (self.names)(kind, self.begun).iter().map(|name| word_of(name).to_string()).collect()
    }

    /// Like [`Self::known`], for a name that another word must follow.
    pub(crate) fn known_with_space(&self, position: usize, kind: Kind) -> Vec<String> {
        self.known(position, kind).into_iter().map(|name| name + " ").collect()
    }

    /// These completions, if only the command's name has been typed.
    pub(crate) fn first(&self, words: &[&str]) -> Vec<String> {
        if self.words.len() == 1 { words.iter().map(|&word| word.to_owned()).collect() } else { Vec::new() }
    }
}

/// A parsed command. Its `Display` is the canonical spelling and parses back to the same command.
#[derive(Debug)]
pub(crate) struct Command {
    spelling: String,
    pub(crate) work: Work,
    /// Whether `diagram` and `explain` describe this command once it has run.
    pub(crate) begins_a_run: bool,
    /// Whether it requires running nodes.
    pub(crate) needs_nodes: bool,
    /// Whether it reads a value from stdin.
    pub(crate) reads_stdin: bool,
    /// Whether it has a program after `--`.
    pub(crate) runs_program: bool,
    /// Likely mistakes in the typed line. The shell refuses the line if one of them applies.
    doubts: Vec<Doubt>,
    /// See [`Definition::takes_node`].
    pub(crate) on: Option<Port>,
    /// The node of a final `on <port>` that the user may have meant as data. The shell warns that these words select a
    /// node. A command whose result names the node anyway clears this field.
    pub(crate) ambiguous_node: Option<Port>,
    /// The other reading of a line such as `put motd listening on 8080`, in which `on <port>` is data.
    as_data: Option<Box<Self>>,
}

/// The action of a command.
#[derive(Debug)]
pub(crate) enum Work {
    /// Run against the cluster.
    Lab(Box<dyn Run>),
    /// Print this text.
    Say(String),
    /// Print this text, with the cluster's actual ports in its examples.
    Help(String),
    /// Wait.
    Sleep(Duration),
    /// List the lines entered so far.
    History,
    /// Exit the shell.
    Leave,
}

/// An action on the cluster, bound to its arguments.
pub(crate) trait Run: fmt::Debug {
    fn run(&self, lab: &mut Lab) -> Ended;
}

struct Bound<A> {
    arguments: A,
    run: fn(&mut Lab, &A) -> Ended,
}

impl<A: fmt::Debug> fmt::Debug for Bound<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.arguments.fmt(f)
    }
}

impl<A: fmt::Debug> Run for Bound<A> {
    fn run(&self, lab: &mut Lab) -> Ended {
        (self.run)(lab, &self.arguments)
    }
}

impl Command {
    /// A command that calls `run` with these arguments.
    pub(crate) fn new<A: fmt::Debug + 'static>(
        spelling: impl Into<String>,
        arguments: A,
        run: fn(&mut Lab, &A) -> Ended,
    ) -> Self {
        Self::of_shell(spelling, Work::Lab(Box::new(Bound { arguments, run })))
    }

    /// A command with any kind of work, usually one that the shell loop handles itself.
    pub(crate) fn of_shell(spelling: impl Into<String>, work: Work) -> Self {
        // `sleep` needs nodes too, because a script sleeps to let its nodes run.
        let needs_nodes = matches!(work, Work::Lab(_) | Work::Sleep(_));
        Self {
            spelling: spelling.into(),
            work,
            begins_a_run: false,
            needs_nodes,
            reads_stdin: false,
            runs_program: false,
            doubts: Vec::new(),
            on: None,
            ambiguous_node: None,
            as_data: None,
        }
    }

    /// The reading to run, or the error for a line that may mean something else. Words that may be data select only a
    /// lab's node: production IDs such as 1 are common in text.
    pub(crate) fn reading_for(&self, cluster: &Cluster) -> Result<&Self, UsageError> {
        let is_member = |port| cluster.member(port).is_some();
        let reading = match (self.as_data.as_deref(), self.on) {
            (Some(as_data), _) if cluster.is_production() => as_data,
            (Some(as_data), Some(port)) if !is_member(port) => {
                let hint = format!("to keep the text: {as_data}\n'status' lists the nodes");
                return Err(UsageError::new(format!("there is no node {port}; nothing was done"), hint));
            }
            _ => self,
        };
        reading
            .doubts
            .iter()
            .find(|doubt| doubt.node.is_none_or(is_member))
            .map_or(Ok(reading), |doubt| Err(doubt.error()))
    }

    /// The error for a line that may mean something else, whichever nodes the cluster has.
    pub(crate) fn check(&self) -> Result<(), UsageError> {
        let reading = self.as_data.as_deref().unwrap_or(self);
        reading.doubts.iter().find(|doubt| doubt.node.is_none()).map_or(Ok(()), |doubt| Err(doubt.error()))
    }

    /// Overrides whether nodes are required; a trace from a file needs none.
    pub(crate) fn needing_nodes(self, needs_nodes: bool) -> Self {
        Self { needs_nodes, ..self }
    }

    /// Marks the command as one that `diagram` and `explain` describe once it has run.
    pub(crate) fn beginning_a_run(self) -> Self {
        Self { begins_a_run: true, ..self }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.spelling)
    }
}
