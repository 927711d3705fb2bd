//! The interactive prompt: rustyline, with completion and hints from [`completion`].

use std::borrow::Cow;
use std::fs;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::atomic::Ordering;

use anstyle::{AnsiColor, Effects, Style};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};
use rustyline::completion::Completer;
use rustyline::config::{ColorMode, CompletionType};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::{Hint, Hinter};
use rustyline::history::DefaultHistory;
use rustyline::validate::Validator;
use rustyline::{Config, Context, Editor, ExternalPrinter as _, Helper};
use synod::protocol::text::escape_controls;

use super::{MAX_HISTORY, Session, Step, completion};
use crate::output::has_colours;
use crate::port::Port;
use crate::repl::command::UsageError;
use crate::repl::names::Names;
use crate::status::Status;

const PROMPT: &str = "synod> ";
const PROMPT_STYLE: Style = AnsiColor::Green.on_default().effects(Effects::BOLD);
const HINT_STYLE: Style = Style::new().effects(Effects::DIMMED);

/// Prompts for lines and runs them until `exit` or Ctrl-D.
pub(super) fn run(mut session: Session<'_>, history: Option<&Path>) -> Status {
    let Some(mut editor) = open(&mut session, history) else { return Status::Unavailable };
    session.history = editor.history().iter().cloned().collect();
    let styled = format!("{PROMPT_STYLE}{PROMPT}{PROMPT_STYLE:#}");
    loop {
        if let Some(helper) = editor.helper_mut() {
            (helper.ports, helper.names) = (session.executor.ports(), session.executor.names());
        }
        let input = match editor.readline(&(PROMPT, &styled)) {
            Ok(input) => input,
            // Ctrl-C discards the line. A signal here is a window resize.
            Err(ReadlineError::Interrupted | ReadlineError::Signal(_)) => continue,
            Err(ReadlineError::Eof) => return Status::Done,
            Err(error) if is_broken_pipe(&error) => return Status::Done,
            Err(ReadlineError::Io(error)) if error.kind() == io::ErrorKind::InvalidData => {
                if let Err(error) = drop_line() {
                    log::debug!("cannot discard pending input: {error}");
                }
                drop(editor);
                _ = writeln!(io::stdout());
                let step = session.reject(UsageError::new("the line is not UTF-8 text; it was discarded", ""), None);
                let Some(reopened) = open(&mut session, history).filter(|_| step != Step::Leave) else {
                    return Status::Unavailable;
                };
                editor = reopened;
                continue;
            }
            Err(error) => {
                log::error!("cannot read from the terminal: {error}");
                return Status::Unavailable;
            }
        };
        // Pasted input may have several lines, and each is a command.
        for line in input.lines() {
            add_to_history(&mut editor, history, line);
            // Clear the flag, so that an earlier Ctrl-C does not cancel this command.
            session.interrupted.store(false, Ordering::Relaxed);
            if session.line(line, None) == Step::Leave {
                return Status::Done;
            }
            if let Some(signal) = session.executor.ended_by() {
                return Status::Program(128 | signal);
            }
            if session.is_interrupted() {
                break;
            }
        }
    }
}

/// Discards input up to the end of the line, or until none has arrived for a second, so that the rest of an invalid
/// line does not run as a command. Type-ahead is discarded too, as with Ctrl-C.
fn drop_line() -> io::Result<()> {
    let stdin = io::stdin();
    let before = tcgetattr(&stdin)?;
    let mut raw = before.clone();
    raw.local_modes -= LocalModes::ICANON | LocalModes::ECHO;
    // `VTIME` is the read timeout in tenths of a second.
    (raw.special_codes[SpecialCodeIndex::VMIN], raw.special_codes[SpecialCodeIndex::VTIME]) = (0, 10);
    tcsetattr(&stdin, OptionalActions::Now, &raw)?;
    let mut bytes = [0; 4096];
    while let Ok(count @ 1..) = rustix::io::read(&stdin, &mut bytes) {
        if bytes[..count].iter().any(|byte| b"\r\n".contains(byte)) {
            break;
        }
    }
    tcsetattr(&stdin, OptionalActions::Flush, &before)?;
    Ok(())
}

/// Whether writing the prompt failed because stdout is a closed pipe.
fn is_broken_pipe(error: &ReadlineError) -> bool {
    let kind = match error {
        ReadlineError::Io(error) => error.kind(),
        ReadlineError::Errno(errno) => io::Error::from(*errno).kind(),
        _ => return false,
    };
    kind == io::ErrorKind::BrokenPipe
}

/// Opens a line editor, loads its history, and gives the executor a printer for output above the prompt.
fn open(session: &mut Session<'_>, history: Option<&Path>) -> Option<LineEditor> {
    let mut editor = match editor(has_colours()) {
        Ok(editor) => editor,
        Err(error) => {
            log::error!("cannot open the terminal: {error}");
            return None;
        }
    };
    match editor.create_external_printer() {
        Ok(mut printer) => session.executor.set_printer(Box::new(move |line| {
            if let Err(error) = printer.print(format!("{}\n", escape_controls(line))) {
                log::debug!("cannot print above the prompt: {error}");
            }
        })),
        Err(error) => log::debug!("cannot create a printer for output above the prompt: {error}"),
    }
    load(&mut editor, history);
    if history.is_none() {
        session.history.iter().for_each(|line| _ = editor.add_history_entry(line));
    }
    Some(editor)
}

type LineEditor = Editor<PromptHelper, DefaultHistory>;

fn editor(colours: bool) -> rustyline::Result<LineEditor> {
    let config = Config::builder()
        .max_history_size(MAX_HISTORY)?
        .history_ignore_dups(true)?
        .completion_type(CompletionType::List)
        // Rustyline interprets NO_COLOR itself; forcing the mode leaves the decision to `has_colours`.
        .color_mode(if colours { ColorMode::Forced } else { ColorMode::Disabled })
        .build();
    let mut editor = Editor::with_config(config)?;
    editor.set_helper(Some(PromptHelper { ports: Vec::new(), names: Names::default(), colours }));
    Ok(editor)
}

/// Loads the history file. A failure is harmless, so it is logged only at debug level.
fn load(editor: &mut LineEditor, history: Option<&Path>) {
    if let Some(path) = history
        && let Err(error) = remove_non_utf8_lines(path).map_err(Into::into).and_then(|()| editor.load_history(path))
    {
        log::debug!("cannot load the history from {}: {error}", path.display());
    }
}

/// Removes non-UTF-8 lines from a history file. The line editor would stop reading at such a line, and would no longer
/// write to the file.
fn remove_non_utf8_lines(path: &Path) -> io::Result<()> {
    let kept = fs::read(path)?;
    if str::from_utf8(&kept).is_ok() {
        return Ok(());
    }
    let lines: Vec<&[u8]> = kept.split_inclusive(|byte| *byte == b'\n').collect();
    let text: Vec<&[u8]> = lines.iter().copied().filter(|line| str::from_utf8(line).is_ok()).collect();
    log::warn!("removed {} non-UTF-8 lines from {}", lines.len() - text.len(), path.display());
    fs::write(path, text.concat())
}

/// Adds a line to the history and writes it to disk immediately, so that it survives however the shell exits.
fn add_to_history(editor: &mut LineEditor, history: Option<&Path>, line: &str) {
    if line.trim().is_empty() {
        return;
    }
    match editor.add_history_entry(line) {
        Ok(true) => {}
        Ok(false) => return, // the same line again
        Err(error) => return log::debug!("cannot add a line to the history: {error}"),
    }
    if let Some(path) = history
        && let Err(error) = editor.append_history(path)
    {
        log::debug!("cannot save the history to {}: {error}", path.display());
    }
}

/// The rustyline helper, which provides completion and hints.
struct PromptHelper {
    ports: Vec<Port>,
    names: Names,
    colours: bool,
}

impl Helper for PromptHelper {}

impl Validator for PromptHelper {}

impl Completer for PromptHelper {
    type Candidate = String;

    fn complete(&self, line: &str, pos: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(completion::complete(line, pos, &self.ports, &|kind, begun| self.names.of(kind, begun)))
    }
}

impl Hinter for PromptHelper {
    type Hint = UsageHint;

    fn hint(&self, line: &str, pos: usize, _: &Context<'_>) -> Option<UsageHint> {
        // Without colours a hint would look like something typed.
        if self.colours { completion::hint(line, pos).map(UsageHint) } else { None }
    }
}

impl Highlighter for PromptHelper {
    fn highlight_hint<'h>(&self, hint: &'h str) -> Cow<'h, str> {
        Cow::Owned(format!("{HINT_STYLE}{hint}{HINT_STYLE:#}"))
    }
}

/// A hint that is displayed but never inserted, because it holds placeholders such as `<port>`.
struct UsageHint(String);

impl Hint for UsageHint {
    fn display(&self) -> &str {
        &self.0
    }

    fn completion(&self) -> Option<&str> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn non_utf8_line_does_not_truncate_the_history() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("history");
        fs::write(&path, b"get a\nx\xe4y\nget b\n").unwrap();
        let mut first = editor(false).unwrap();
        load(&mut first, Some(&path));
        add_to_history(&mut first, Some(&path), "get c");
        let mut second = editor(false).unwrap();
        load(&mut second, Some(&path));
        assert_eq!(second.history().iter().collect::<Vec<_>>(), ["get a", "get b", "get c"]);
    }
}
