//! The shell's command language: parses one line into a [`Command`] or a [`UsageError`].
//!
//! Each command is a [`Definition`] in its own file, with its syntax, help, completion and implementation. To add one,
//! write that file, declare it in its parent module and list it in [`table::COMMANDS`]. A command with several verbs,
//! such as `board`, is still one definition.
//!
//! Parsing does no I/O and never blocks, so the prompt, `-c`, `-f` and a pipe accept exactly the same language. Keywords
//! are case-insensitive; values are kept as typed. No input makes the parser panic.

mod arguments;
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
mod warnings;
pub(crate) mod words;

use std::fmt;
use std::time::Duration;

use arguments::Arguments;
use notation::Notation;
pub(crate) use usage::UsageError;
use usage::shown;
pub(crate) use values::Literal;
use values::{and, word_of};
use warnings::Warning;
use words::Word;

// What most commands need, so that each can take it from here.
use crate::cluster::caller::Answered;
use crate::cluster::failed::{Ended, Failed};
use crate::console::one_line;
use crate::port::Port;
use crate::repl::lab::Lab;
use crate::repl::names::Kind;
use crate::status::Status;

/// All there is to say about a command.
pub(crate) struct Definition {
    /// The whole line, which begins with the command's name; `<v>` is to be filled in, `[v]` may be left out.
    pub(crate) usage: &'static str,
    /// Other first words that mean the same.
    pub(crate) aliases: &'static [&'static str],
    /// What it does, in one line.
    pub(crate) summary: &'static str,
    /// The lines that it can be, if there are several, each with what it does.
    pub(crate) forms: &'static [(&'static str, &'static str)],
    /// The long explanation, with examples, for someone who has never seen Paxos.
    pub(crate) help: &'static str,
    /// Reads what stands behind the name. What is left then is one word too many.
    pub(crate) parse: fn(&mut Arguments<'_>) -> Result<Command, UsageError>,
    /// What the next word could be. One that wants another word behind it ends in a space.
    pub(crate) complete: fn(&Typed<'_>) -> Vec<String>,
    /// What is still missing behind these words, the name among them.
    pub(crate) missing: fn(&Self, &[Word<'_>]) -> String,
    /// Behind so many words quotes are plain characters, unless one comes next.
    pub(crate) text_at: usize,
}

impl Definition {
    /// What most commands have in common. Each must say how it is parsed, or its examples would not be understood.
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
    };

    /// Its first word, in its canonical spelling.
    pub(crate) fn name(&self) -> &'static str {
        self.usage.split(' ').next().unwrap_or_default()
    }

    /// The name and then the aliases.
    pub(crate) fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        std::iter::once(self.name()).chain(self.aliases.iter().copied())
    }

    /// The words of the usage line behind its first `given`.
    pub(crate) fn parameters(&self, given: usize) -> String {
        words_after(self.usage, given)
    }

    /// What is still missing if the second word is a verb, each with arguments of its own.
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
    /// The beginning of the next.
    pub(crate) begun: &'a str,
    /// The nodes that there are.
    pub(crate) ports: &'a [Port],
    /// Looks up names that begin so.
    pub(crate) names: &'a dyn Fn(Kind, &str) -> Vec<String>,
}

impl Typed<'_> {
    /// The ports.
    pub(crate) fn any_port(&self) -> Vec<String> {
        self.ports.iter().map(Port::to_string).collect()
    }

    /// The ports, for a command that has no other argument.
    pub(crate) fn only_port(&self) -> Vec<String> {
        if self.words.len() == 1 { self.any_port() } else { Vec::new() }
    }

    /// The names that there are in the cluster, if there are so many words before.
    pub(crate) fn known(&self, position: usize, kind: Kind) -> Vec<String> {
        if self.words.len() != position {
            return Vec::new();
        }
        (self.names)(kind, self.begun).iter().map(|name| word_of(name).to_string()).collect()
    }

    /// The same for a command that wants another word behind the name.
    pub(crate) fn known_and_more(&self, position: usize, kind: Kind) -> Vec<String> {
        self.known(position, kind).into_iter().map(|name| name + " ").collect()
    }

    /// These, if the command's name is all that there is.
    pub(crate) fn first(&self, words: &[&str]) -> Vec<String> {
        if self.words.len() == 1 { words.iter().map(|&word| word.to_owned()).collect() } else { Vec::new() }
    }
}

/// One thing to do. Its `Display` is the canonical spelling and parses back to the same command.
#[derive(Debug)]
pub(crate) struct Command {
    spelling: String,
    /// What is to be done.
    pub(crate) work: Work,
    /// Whether `diagram` and `explain` are about it from then on.
    pub(crate) begins_a_run: bool,
    /// Whether nodes must run for it.
    pub(crate) needs_nodes: bool,
    /// Whether it reads a value from stdin.
    pub(crate) reads_stdin: bool,
    /// Whether it has a program after `--`.
    pub(crate) runs_program: bool,
    /// The likely mistakes in its line, which are printed before it runs.
    pub(crate) warnings: Vec<Warning>,
}

/// What a command comes down to.
#[derive(Debug)]
pub(crate) enum Work {
    /// Something with the nodes.
    Lab(Box<dyn Run>),
    /// The shell itself says this.
    Say(String),
    /// The same, with the ports of its nodes in the examples.
    Help(String),
    /// The shell waits.
    Sleep(Duration),
    /// The shell lists the lines given so far.
    History,
    /// The shell ends.
    Leave,
}

/// What is done with the nodes, together with its arguments.
pub(crate) trait Run: fmt::Debug {
    /// Does it.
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
    /// What `run` does with these arguments.
    pub(crate) fn new<A: fmt::Debug + 'static>(
        spelling: impl Into<String>,
        arguments: A,
        run: fn(&mut Lab, &A) -> Ended,
    ) -> Self {
        Self::of_shell(spelling, Work::Lab(Box::new(Bound { arguments, run })))
    }

    /// What the shell does by itself.
    pub(crate) fn of_shell(spelling: impl Into<String>, work: Work) -> Self {
        // A script sleeps to let its nodes run.
        let needs_nodes = matches!(work, Work::Lab(_) | Work::Sleep(_));
        Self {
            spelling: spelling.into(),
            work,
            begins_a_run: false,
            needs_nodes,
            reads_stdin: false,
            runs_program: false,
            warnings: Vec::new(),
        }
    }

    /// The same for work that may do without nodes, as with a trace from a file.
    pub(crate) fn needing_nodes(self, needs_nodes: bool) -> Self {
        Self { needs_nodes, ..self }
    }

    /// The same; `diagram` and `explain` are about it from then on.
    pub(crate) fn beginning_a_run(self) -> Self {
        Self { begins_a_run: true, ..self }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.spelling)
    }
}
