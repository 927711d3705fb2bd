//! The diagnostic log, on stderr: text on a terminal, and JSON lines if a node's stderr is redirected. `synod serve`
//! can write it to a file instead.

mod queue;

use std::env;
use std::fs::File;
use std::io::{self, IsTerminal, Write as _};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use env_logger::fmt::Formatter;
use env_logger::{Builder, Env, Logger, Target, WriteStyle};
use jiff::Timestamp;
use log::{Level, Log, Metadata, Record, error, info};
use queue::{Lost, Queue, Shared};
use synod::protocol::text::escape_controls;

use crate::output::has_colours_on;

/// The default filter, except for `synod serve`: warnings and errors.
pub(crate) const QUIET: &str = "warn";

/// The target of the audit log.
const AUDIT: &str = "audit";

/// How long a stopping node waits for a blocked log output.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The log queue of a node; other subcommands have none.
static NODE: OnceLock<Arc<Shared>> = OnceLock::new();

/// Starts the diagnostic log. The filter comes from `-v`, else `RUST_LOG`, else `quiet`. With `for_programs`, a
/// redirected stderr gets JSON lines.
pub(crate) fn start(verbose: u8, quiet: &str, for_programs: bool) {
    let mut builder = builder(verbose, quiet);
    if for_programs && !io::stderr().is_terminal() {
        builder.format(line);
    } else if verbose == 0 && env::var_os("RUST_LOG").is_none() {
        builder.format(format_plain);
    }
    let logger = builder.build();
    log::set_max_level(logger.filter());
    // This fails only if the log has been started already.
    _ = install(logger, io::stderr().is_terminal());
}

/// Makes this the process's logger.
fn install(logger: impl Log + 'static, is_terminal: bool) -> Result<(), log::SetLoggerError> {
    if is_terminal { log::set_boxed_logger(Box::new(Escaped(logger))) } else { log::set_boxed_logger(Box::new(logger)) }
}

/// A logger that escapes control characters in messages, as [`crate::output`] does on a terminal.
struct Escaped<L>(L);

impl<L: Log> Log for Escaped<L> {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        self.0.enabled(metadata)
    }

    fn log(&self, record: &Record<'_>) {
        if self.enabled(record.metadata()) {
            let message = record.args().to_string();
            let mut escaped = Record::builder();
            escaped.metadata(record.metadata().clone()).module_path(record.module_path());
            self.0.log(&escaped.args(format_args!("{}", escape_controls(&message))).build());
        }
    }

    fn flush(&self) {
        self.0.flush();
    }
}

/// Starts a node's diagnostic log, to this file or to stderr. Logging never blocks: a suspended terminal or an unread
/// pipe would otherwise stall the node.
///
/// # Errors
/// The file cannot be written.
pub(crate) fn start_node(verbose: u8, quiet: &str, file: Option<&Path>) -> Result<(), String> {
    let is_terminal = file.is_none() && io::stderr().is_terminal();
    let is_journal = file.is_none() && is_stderr_the_journal();
    let loss_notice = match (is_terminal, is_journal) {
        (true, _) => loss_notice_text,
        (_, true) => loss_notice_journal,
        _ => loss_notice_json,
    };
    let started = match file {
        Some(path) => open(path).and_then(|file| Queue::start(to_file(path.to_owned(), file), loss_notice)),
        None => Queue::start(|line: &[u8], _| io::stderr().write_all(line), loss_notice),
    };
    let (queue, shared) = started.map_err(|error| {
        let name = file.map_or_else(|| "stderr".to_owned(), |file| file.display().to_string());
        format!("cannot write the diagnostic log to {name}: {error}; choose another file with --log")
    })?;
    _ = NODE.set(shared);
    let logger = |queue: Queue| {
        let mut builder = builder(verbose, quiet);
        if is_journal {
            builder
                .format(|out, record| write!(out, "<{}>", priority(record.level())).and_then(|()| line(out, record)));
        } else if !is_terminal {
            builder.format(line);
        } else if has_colours_on(&io::stderr()) {
            builder.write_style(WriteStyle::Always);
        }
        builder.target(Target::Pipe(Box::new(queue))).build()
    };
    let log = NodeLog { audit: logger(queue.for_audit()), others: logger(queue) };
    log::set_max_level(log.others.filter());
    install(log, is_terminal).map_err(|error| error.to_string())
}

/// A node's logger. Audit records have a logger of their own, so that the queue can recognise them.
struct NodeLog {
    audit: Logger,
    others: Logger,
}

impl NodeLog {
    fn logger_for(&self, target: &str) -> &Logger {
        if target == AUDIT { &self.audit } else { &self.others }
    }
}

impl Log for NodeLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        self.logger_for(metadata.target()).enabled(metadata)
    }

    fn log(&self, record: &Record<'_>) {
        self.logger_for(record.target()).log(record);
    }

    fn flush(&self) {}
}

/// Opens a file for appending; a new one is readable only by its owner.
fn open(path: &Path) -> io::Result<File> {
    File::options().create(true).append(true).mode(0o600).open(path)
}

/// A sink that appends lines to a file, and reopens the path on request, for log rotation.
fn to_file(path: PathBuf, mut file: File) -> impl FnMut(&[u8], bool) -> io::Result<()> {
    move |line, reopens| {
        if reopens {
            match open(&path) {
                Ok(new) => file = new,
                Err(error) => {
                    error!("cannot reopen {}: {error}; still logging to the old file", path.display())
                }
            }
        }
        file.write_all(line)
    }
}

/// Requests that the log file be reopened before the next line.
pub(crate) fn reopen() {
    if let Some(shared) = NODE.get() {
        shared.reopen();
        info!("reopened the diagnostic log on SIGUSR1");
    }
}

/// Waits briefly until a node's queued lines are written.
pub(crate) fn finish() {
    if let Some(shared) = NODE.get() {
        shared.finish(FLUSH_TIMEOUT);
    }
}

fn describe_loss(Lost { lines, of_audit }: Lost) -> String {
    let audit = if of_audit > 0 { format!(" ({of_audit} of them audit records)") } else { String::new() };
    format!("dropped {lines} log lines{audit} because the output failed or was too slow")
}

fn loss_notice_text(lost: Lost) -> String {
    format!("[{:.0} WARN  {}] {}\n", Timestamp::now(), module_path!(), describe_loss(lost))
}

fn loss_notice_json(lost: Lost) -> String {
    format!("{}\n", as_json(&format!("{:.3}", Timestamp::now()), "WARN", module_path!(), &describe_loss(lost)))
}

fn loss_notice_journal(lost: Lost) -> String {
    format!("<{}>{}", priority(Level::Warn), loss_notice_json(lost))
}

/// Whether stderr is connected to the systemd journal. The environment variable alone is no proof, because a process
/// with redirected output may have inherited it.
fn is_stderr_the_journal() -> bool {
    let stderr = rustix::fs::fstat(io::stderr()).map(|file| format!("{}:{}", file.st_dev, file.st_ino));
    stderr.is_ok_and(|stderr| env::var("JOURNAL_STREAM") == Ok(stderr))
}

/// The syslog priority, which the journal takes from the start of a line.
const fn priority(level: Level) -> u8 {
    match level {
        Level::Error => 3,
        Level::Warn => 4,
        Level::Info => 6,
        Level::Debug | Level::Trace => 7,
    }
}

fn builder(verbose: u8, quiet: &str) -> Builder {
    let mut builder = match verbose {
        0 => Builder::from_env(Env::new().default_filter_or(quiet)),
        1 => with_filters("warn,synod=info,audit=info"),
        2 => with_filters("warn,synod=debug,audit=info"),
        // Rustyline logs every key, on the very terminal where they are typed.
        _ => with_filters("trace,rustyline=warn"),
    };
    builder.format(format_text);
    builder
}

fn with_filters(filters: &str) -> Builder {
    let mut builder = Builder::new();
    builder.parse_filters(filters);
    builder
}

/// Formats a record like env_logger's default, whose timestamps would need a second version of jiff.
fn format_text(out: &mut Formatter, record: &Record<'_>) -> io::Result<()> {
    let (level, style) = (record.level(), out.default_level_style(record.level()));
    let message = record.args().to_string().replace('\n', "\n    ");
    writeln!(out, "[{:.0} {style}{level:<5}{style:#} {}] {message}", Timestamp::now(), record.target())
}

/// Formats a record like the shell's own errors and warnings, for a user who has not requested a log.
fn format_plain(out: &mut Formatter, record: &Record<'_>) -> io::Result<()> {
    let kind = if record.level() == Level::Error { "error" } else { "warning" };
    writeln!(out, "{kind}: {}", record.args())
}

/// Formats a record as a line of JSON.
fn line(out: &mut Formatter, record: &Record<'_>) -> io::Result<()> {
    let at = format!("{:.3}", Timestamp::now());
    writeln!(out, "{}", as_json(&at, record.level().as_str(), record.target(), &record.args().to_string()))
}

fn as_json(at: &str, level: &str, target: &str, message: &str) -> serde_json::Value {
    let thread = thread::current().name().unwrap_or_default().to_owned();
    let mut line = serde_json::json!({ "at": at, "level": level, "target": target, "thread": thread });
    // An audit record is itself a JSON object, whose members are merged into the line.
    match serde_json::from_str::<serde_json::Map<_, _>>(message) {
        Ok(members) if target == AUDIT => members.into_iter().for_each(|(name, value)| line[name] = value),
        _ => line["message"] = message.into(),
    }
    line
}

/// The message of a log line, without its timestamp, level and target.
pub(crate) fn message_of(line: &str) -> String {
    let parsed: Option<serde_json::Value> = serde_json::from_str(line).ok();
    let message = parsed.as_ref().and_then(|line| line.get("message")?.as_str());
    message.unwrap_or_else(|| line.split_once("] ").map_or(line, |(_, message)| message)).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_line_has_time_level_and_target_and_indents_further_lines() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let logger = builder(1, QUIET).target(Target::Pipe(Box::new(file.reopen().unwrap()))).build();
        logger.log(&Record::builder().level(Level::Warn).target("synod").args(format_args!("one\ntwo")).build());
        let text = std::fs::read_to_string(file.path()).unwrap();
        let (at, rest) = text.strip_prefix('[').unwrap().split_once(' ').unwrap();
        assert_eq!(at.parse::<Timestamp>().unwrap().subsec_nanosecond(), 0);
        assert_eq!(rest, "WARN  synod] one\n    two\n");
    }

    #[test]
    fn message_is_extracted_from_json_and_text_lines() {
        assert_eq!(message_of(r#"{"at":"x","message":"it \"ended\""}"#), "it \"ended\"");
        assert_eq!(message_of("[2026-11-20T10:00:00Z ERROR synod] it ended"), "it ended");
        assert_eq!(message_of("thread 'main' panicked"), "thread 'main' panicked");
    }
}
