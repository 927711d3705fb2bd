//! Shell output: lines of text, or one JSON object per command.

use std::fmt;
use std::io::{self, Write};

use anstyle::{AnsiColor, Color, Style};
use serde_json::{Map, Value as Json, json};

use crate::output::{self, Output, has_colours};
use crate::status::Status;
use crate::{screen, table};

const GOOD: Style = Style::new().fg_color(Some(Color::Ansi(AnsiColor::Green)));

const BAD: Style = Style::new().fg_color(Some(Color::Ansi(AnsiColor::Red)));

const FAINT: Style = Style::new().dimmed();

/// The location of a line in a script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SourceLocation {
    /// The script: a file name, `-c` or `stdin`.
    pub(crate) source: String,
    /// The line number, from 1.
    pub(crate) line: usize,
}

impl fmt::Display for SourceLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.source, self.line)
    }
}

/// Prints a line above the prompt.
pub(crate) type Printer = Box<dyn FnMut(&str) + Send>;

/// Writes results to stdout and, as text, errors to stderr.
pub(crate) struct Console {
    output: Output,
    colours: bool,
    /// The members of the current command's JSON object, in insertion order.
    object: Map<String, Json>,
    /// The current command's lines of text, which become a member of its JSON object.
    lines: Vec<String>,
    /// The last line of output.
    last: String,
    /// The location of the current command, if it comes from a file.
    location: Option<SourceLocation>,
    /// Whether stdout is a closed pipe.
    reader_gone: bool,
    /// Whether writing the current command's output has failed for a reason other than a closed pipe.
    unwritten: bool,
    /// Whether stdout belongs to the current command's program, so that lines of text go to stderr.
    pub(crate) yields_stdout: bool,
}

impl Console {
    pub(crate) fn new(output: Output) -> Self {
        let colours = output == Output::Text && has_colours();
        Self {
            output,
            colours,
            object: Map::new(),
            lines: Vec::new(),
            last: String::new(),
            location: None,
            reader_gone: false,
            unwritten: false,
            yields_stdout: false,
        }
    }

    pub(crate) const fn is_reader_gone(&self) -> bool {
        self.reader_gone
    }

    /// Whether the output is JSON: one object per command and nothing else.
    pub(crate) const fn is_json(&self) -> bool {
        matches!(self.output, Output::Json)
    }

    /// Prints a line of the result.
    pub(crate) fn say(&mut self, line: impl Into<String>) {
        self.line(line.into(), Style::new());
    }

    /// Prints lines of the result, through a pager if they exceed the screen.
    pub(crate) fn page(&mut self, lines: Vec<String>) {
        if self.is_json() || !screen::page(&lines) {
            lines.into_iter().for_each(|line| self.say(line));
        }
    }

    /// Prints a success line, in green.
    pub(crate) fn say_good(&mut self, line: impl Into<String>) {
        self.line(line.into(), GOOD);
    }

    /// Prints a line about a problem, in red.
    pub(crate) fn say_bad(&mut self, line: impl Into<String>) {
        self.line(line.into(), BAD);
    }

    /// Prints a progress line, dimmed.
    pub(crate) fn tell(&mut self, line: impl Into<String>) {
        self.line(line.into(), FAINT);
    }

    /// Adds a member to the command's JSON object.
    pub(crate) fn put(&mut self, name: &str, value: Json) {
        self.object.insert(name.to_owned(), value);
    }

    /// Merges another object's members into the command's JSON object.
    pub(crate) fn put_all(&mut self, members: Json) {
        if let Json::Object(members) = members {
            self.object.extend(members);
        }
    }

    /// Ends a command. With JSON output, this writes its object.
    pub(crate) fn end(&mut self, command: &str, status: Status) -> Status {
        self.last.clear();
        (self.location, self.yields_stdout) = (None, false);
        let (object, lines) = (std::mem::take(&mut self.object), std::mem::take(&mut self.lines));
        if self.output == Output::Json {
            let mut all = Map::new();
            all.insert("command".to_owned(), json!(command));
            all.insert("status".to_owned(), json!(name_of(status)));
            all.insert("exit_code".to_owned(), json!(status.code()));
            all.extend(object);
            all.insert("lines".to_owned(), json!(lines));
            self.write(&format!("{}\n", Json::Object(all)));
        }
        let unwritten = std::mem::take(&mut self.unwritten);
        if unwritten && status == Status::Done { Status::Unwritten } else { status }
    }

    /// Errors name this location until the command ends.
    pub(crate) fn set_location(&mut self, location: SourceLocation) {
        self.location = Some(location);
    }

    fn located(&self, text: &str) -> String {
        self.location.as_ref().map_or_else(|| text.to_owned(), |location| format!("{location}: {text}"))
    }

    /// Prints a warning to stderr, in every output format.
    pub(crate) fn warn(&self, text: &str) {
        log::warn!("{}", self.located(text));
    }

    /// Reports an error: on stderr, or as the `error` member of the JSON object.
    pub(crate) fn error(&mut self, text: &str) {
        let text = self.located(text);
        match self.output {
            Output::Json => self.put("error", json!(text)),
            Output::Text => {
                // A failed write to stderr cannot be reported.
                _ = writeln!(output::stderr(), "{}", screen::wrapped(&format!("error: {text}")));
            }
        }
    }

    /// Prints a table, or the sentence `none` if it has no rows. The columns in `numbers` are right-aligned.
    pub(crate) fn table<const N: usize>(
        &mut self,
        header: [&str; N],
        numbers: &[usize],
        rows: impl IntoIterator<Item = [String; N]>,
        none: &str,
    ) {
        // Escape the cells before laying out the table, because escaping makes a cell wider.
        let cell = |text: &str| self.escaped(&one_line(text));
        let rows: Vec<Vec<String>> = rows.into_iter().map(|row| row.iter().map(|text| cell(text)).collect()).collect();
        if rows.is_empty() {
            return self.tell(none);
        }
        table::lines(&header.map(cell), numbers, &rows).into_iter().for_each(|line| self.say(line));
    }

    /// Whether this line repeats the last one.
    pub(crate) fn is_last_line(&self, line: &str) -> bool {
        self.last == line
    }

    fn line(&mut self, line: String, style: Style) {
        self.last.clone_from(&line);
        let line = self.escaped(&line);
        match self.output {
            Output::Json => self.lines.push(line),
            Output::Text if self.yields_stdout => _ = writeln!(output::stderr(), "{}", screen::wrapped(&line)),
            Output::Text if self.colours => self.write(&format!("{style}{}{style:#}\n", screen::wrapped(&line))),
            Output::Text => self.write(&format!("{}\n", screen::wrapped(&line))),
        }
    }

    /// Escapes text for stdout. JSON is escaped as a whole when it is written, which keeps its meaning.
    fn escaped(&self, text: &str) -> String {
        if self.is_json() { text.to_owned() } else { output::stdout().escape(text).into_owned() }
    }

    /// Writes a prompt or an escape sequence of the program's own, without a line feed.
    pub(crate) fn raw(&mut self, text: &str) {
        self.write(text);
    }

    /// Writes user data unchanged, unless stdout is a terminal.
    pub(crate) fn write_bytes(&mut self, bytes: &[u8]) {
        let mut stdout = output::stdout();
        self.check(stdout.write_all(bytes).and_then(|()| stdout.flush()));
    }

    /// Whether further output of this command would be lost.
    pub(crate) const fn is_broken(&self) -> bool {
        self.reader_gone || self.unwritten
    }

    fn write(&mut self, text: &str) {
        self.check(output::stdout().write_styled(text));
    }

    fn check(&mut self, written: io::Result<()>) {
        if let Err(error) = written {
            if error.kind() == io::ErrorKind::BrokenPipe {
                self.reader_gone = true;
                return;
            }
            if !self.unwritten {
                // Even with JSON output this goes to stderr, because stdout has failed.
                _ = writeln!(output::stderr(), "error: cannot write to stdout: {error}");
            }
            self.unwritten = true;
        }
    }
}

const fn name_of(status: Status) -> &'static str {
    match status {
        Status::Done => "done",
        Status::Refused => "refused",
        Status::Usage => "usage",
        Status::Unavailable => "unavailable",
        Status::Unknown => "unknown",
        Status::Unwritten => "unwritten",
        Status::Program(_) => "program",
    }
}

/// `text` with line breaks and other control characters escaped.
pub(crate) fn one_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() { line.extend(c.escape_default()) } else { line.push(c) }
    }
    line
}
