//! The shell loop: reads lines from the prompt or a script, and runs each command.
//!
//! `help`, `history`, `sleep` and `exit` are handled here; everything else goes to an [`Executor`]. A failed command does
//! not end an interactive shell, but it ends a script unless `--keep-going` is set.

mod completion;
mod script;
mod terminal;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::console::{Printer, SourceLocation};
use crate::home;
use crate::interrupt::Input;
use crate::port::Port;
use crate::repl::command::shell::help::with_ports;
use crate::repl::command::{Command, UsageError, Work, table};
use crate::repl::names::Names;
use crate::status::Status;

/// Executes commands and reports their results.
pub(crate) trait Executor {
    /// Executes a command other than those that the shell loop handles itself.
    fn run(&mut self, command: &Command) -> Status;

    /// Sets the source location of the next command.
    fn set_location(&mut self, _location: SourceLocation) {}

    /// The ports of the nodes, for completion. Called before each prompt, so it must not wait for the network.
    fn ports(&self) -> Vec<Port>;

    /// The name lookup for completion. It calls a node only when it is used.
    fn names(&self) -> Names {
        Names::default()
    }

    /// Reports an invalid line in the output format.
    fn report_usage(&mut self, error: &UsageError);

    /// Prints the output of a command that the shell loop handled (help, history). `text` ends in a line feed.
    fn conclude(&mut self, _command: &Command, text: &str, status: Status) -> Status {
        let mut stdout = crate::output::stdout();
        match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
            Ok(()) => status,
            Err(error) => {
                log::error!("cannot write to stdout: {error}");
                Status::Unwritten
            }
        }
    }

    /// Provides a printer for output above the prompt while the user types.
    fn set_printer(&mut self, _print: Printer) {}

    /// The fatal signal that was deferred during a command, if any.
    fn ended_by(&self) -> Option<u8> {
        None
    }

    /// Whether stdout is a closed pipe, in which case the shell exits quietly.
    fn is_reader_gone(&self) -> bool {
        false
    }
}

/// What a command needs of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    Nothing,
    Nodes,
    /// Nodes on whose behalf it runs a program.
    Program,
}

impl Need {
    const fn of(command: &Command) -> Self {
        match (command.needs_nodes, command.runs_program) {
            (false, _) => Self::Nothing,
            (true, false) => Self::Nodes,
            (true, true) => Self::Program,
        }
    }
}

/// The source of input lines.
pub(crate) enum Source {
    /// The prompt.
    Terminal,
    /// A script, and its name in messages.
    Lines(Box<dyn BufRead>, String),
    /// One command, given as a subcommand.
    Command(Command),
}

impl Source {
    /// The name of stdin in messages.
    pub(crate) const STDIN: &'static str = "stdin";
    /// The name of the `-c` commands in messages.
    const OPTION: &'static str = "-c";

    /// What the first command that needs a cluster needs. A prompt or a pipe cannot be read ahead, so such a source
    /// always counts as needing nodes.
    pub(crate) fn first_need(&self, commands: &[String], file: Option<&Path>, keep_going: bool) -> Need {
        if let Self::Command(command) = self {
            return Need::of(command);
        }
        let can_reread = !commands.is_empty() || file.is_some_and(|file| file != "-" && home::expand(file).is_file());
        match can_reread.then(|| Self::choose(commands, file)) {
            Some(Ok(Self::Lines(mut reader, _))) => script::first_need(&mut *reader, keep_going),
            _ => Need::Nodes,
        }
    }

    /// Selects the source: the commands of `-c`, else the file of `-f` (`-` is stdin), else stdin, which is the prompt
    /// if it is a terminal.
    pub(crate) fn choose(commands: &[String], file: Option<&Path>) -> Result<Self, UsageError> {
        if !commands.is_empty() {
            let script = io::Cursor::new(commands.join("\n"));
            return Ok(Self::Lines(Box::new(script), Self::OPTION.to_owned()));
        }
        match file {
            Some(path) if path != Path::new("-") => match Input::open(&home::expand(path)) {
                Ok(file) => Ok(Self::Lines(Box::new(BufReader::new(file)), path.display().to_string())),
                Err(error) => Err(UsageError::new(format!("cannot open the script '{}': {error}", path.display()), "")),
            },
            None if io::stdin().is_terminal() => Ok(Self::Terminal),
            _ => Ok(Self::Lines(Box::new(BufReader::new(Input::stdin())), Self::STDIN.to_owned())),
        }
    }
}

/// Runs all commands of `source`. A script ends at the first command that is not [`Status::Done`], unless `keep_going`,
/// and the result is the first such status. The prompt ignores failures, and returns `Done` when the user exits.
///
/// `history` is the prompt's history file. The Ctrl-C handler sets `interrupted`, which ends a `sleep`, and ends a
/// script with [`Status::INTERRUPTED`]; the prompt clears it before each command.
pub(crate) fn run(
    source: Source,
    executor: &mut dyn Executor,
    keep_going: bool,
    history: Option<PathBuf>,
    interrupted: &AtomicBool,
) -> Status {
    let mut session = Session { executor, interrupted, history: VecDeque::new() };
    match source {
        Source::Terminal => terminal::run(session, history.as_deref()),
        Source::Lines(mut reader, name) => script::run(session, &mut *reader, &name, keep_going),
        Source::Command(_) if session.is_interrupted() => Status::INTERRUPTED,
        Source::Command(command) => {
            let failure = session.command(&command).failure();
            // If the child program handles Ctrl-C and succeeds, the shell succeeds too.
            let has_succeeded = command.runs_program && failure.is_none() && session.executor.ended_by().is_none();
            if session.is_interrupted() && !has_succeeded {
                return session.status_after_signal(failure, failure);
            }
            failure.unwrap_or(Status::Done)
        }
    }
}

/// The maximum length of a line, in bytes.
const MAX_LINE: usize = 1 << 20;

/// The maximum number of lines in `history`.
const MAX_HISTORY: usize = 1000;

/// How many bytes of a script's line `history` keeps. Whole lines could fill a gigabyte.
const MAX_HISTORY_LINE: usize = 4096;

/// Sleeps; `false` if Ctrl-C came before the end. It waits in slices, because the thread that sleeps is also the one
/// that must notice Ctrl-C.
pub(super) fn pause(time: Duration, interrupted: &AtomicBool) -> bool {
    const SLICE: Duration = Duration::from_millis(20);
    let started = Instant::now();
    while !interrupted.load(Ordering::Relaxed) {
        let Some(left) = time.checked_sub(started.elapsed()) else { return true };
        thread::sleep(left.min(SLICE));
    }
    false
}

/// The result of running a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The status of the command or usage error; `None` for a blank line or comment.
    Ran(Option<Status>),
    /// The session is over: `exit`, or stdout is a closed pipe.
    Leave,
}

impl Step {
    fn failure(self) -> Option<Status> {
        match self {
            Self::Ran(status) => status.filter(|status| *status != Status::Done),
            Self::Leave => None,
        }
    }
}

/// The state that is kept between lines.
struct Session<'a> {
    executor: &'a mut dyn Executor,
    interrupted: &'a AtomicBool,
    history: VecDeque<String>,
}

impl Session<'_> {
    /// Runs one line. `location` is the script and the line in it.
    fn line(&mut self, line: &str, location: Option<(&str, usize)>) -> Step {
        if line.len() > MAX_LINE {
            return self.reject(too_long(), location);
        }
        match location {
            Some(_) if line.len() > MAX_HISTORY_LINE => {
                self.add_to_history(&format!("{}…", &line[..line.floor_char_boundary(MAX_HISTORY_LINE)]));
            }
            _ => self.add_to_history(line),
        }
        match table::parse_checked(line) {
            Ok(None) => Step::Ran(None),
            Ok(Some(command)) => {
                if let Some((file, line)) = location.filter(|(name, _)| ![Source::STDIN, Source::OPTION].contains(name))
                {
                    self.executor.set_location(SourceLocation { source: file.to_owned(), line });
                }
                self.command(&command)
            }
            Err(error) => self.reject(error, location),
        }
    }

    fn command(&mut self, command: &Command) -> Step {
        let (text, status) = match &command.work {
            Work::Lab(_) => {
                let status = self.executor.run(command);
                return self.step_after(status);
            }
            Work::Leave => return Step::Leave,
            Work::Say(text) => (text.clone(), Status::Done),
            Work::Help(text) => (with_ports(text, &self.executor.ports()), Status::Done),
            Work::History => (self.numbered_history(), Status::Done),
            Work::Sleep(time) => {
                (String::new(), if pause(*time, self.interrupted) { Status::Done } else { Status::Refused })
            }
        };
        let status = self.executor.conclude(command, &text, status);
        self.step_after(status)
    }

    fn step_after(&self, status: Status) -> Step {
        if self.executor.is_reader_gone() { Step::Leave } else { Step::Ran(Some(status)) }
    }

    fn reject(&mut self, error: UsageError, location: Option<(&str, usize)>) -> Step {
        let error = match location {
            Some((source, line)) => error.at(source, line),
            None => error,
        };
        self.executor.report_usage(&error);
        self.step_after(Status::Usage)
    }

    fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed)
    }

    /// The result of a run that a signal has ended. `last_failure` is that of the command that was running.
    fn status_after_signal(&self, first_failure: Option<Status>, last_failure: Option<Status>) -> Status {
        match (self.executor.ended_by(), last_failure) {
            (Some(signal), _) => first_failure.unwrap_or(Status::Program(128 | signal)),
            // The program got the signal too, and its exit code shows whether it handled it.
            (None, Some(status @ Status::Program(_))) => status,
            (None, _) => Status::INTERRUPTED,
        }
    }

    fn add_to_history(&mut self, line: &str) {
        if line.trim().is_empty() {
            return;
        }
        if self.history.len() == MAX_HISTORY {
            self.history.pop_front();
        }
        self.history.push_back(line.trim_end().to_owned());
    }

    fn numbered_history(&self) -> String {
        self.history.iter().enumerate().map(|(index, line)| format!("{:>5}  {line}\n", index + 1)).collect()
    }
}

fn not_utf8() -> UsageError {
    UsageError::new("the line is not UTF-8 text", "")
}

fn too_long() -> UsageError {
    UsageError::new("the line is longer than 1 MiB", "")
}
