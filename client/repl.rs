//! The shell: what `synod` runs without a subcommand.
//!
//! [`shell`] reads lines from the prompt or a script, [`command`] parses them, and each command runs on a [`Lab`].

pub(crate) mod command;
pub(crate) mod lab;
mod names;
mod operation;
#[cfg(feature = "slides")]
mod render;
pub(crate) mod runner;
pub(crate) mod shell;
mod signals;
pub(crate) mod status;
mod trace_cache;
mod watches;

use std::io::{self, IsTerminal, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use command::table::Subcommand;
use command::{Command, UsageError, Work, table};
use lab::Lab;
use names::Names;
use shell::{Executor, Need, Source};
use signals::SignalGuard;

use crate::cluster::Cluster;
use crate::cluster::args::LocalArgs;
use crate::cluster::failed::Failed;
use crate::connection::{ConnectArgs, Connection};
use crate::console::{Console, Printer, SourceLocation};
use crate::interrupt;
use crate::output::{self, Output};
use crate::port::Port;
use crate::status::Status;

const NO_LAB_FOR_PROGRAMS: &str = "a command that runs a program never starts one";

/// How the shell runs.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ShellArgs {
    /// The cluster that the shell uses if no running one is named.
    #[command(flatten)]
    pub(crate) local: LocalArgs,

    /// The running cluster that it uses.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// A shell command that was given as a subcommand.
    #[arg(skip)]
    pub(crate) subcommand: Subcommand,

    /// Run this command and exit; may be repeated.
    #[arg(short, long, value_name = "CMD", conflicts_with = "file")]
    pub(crate) command: Vec<String>,

    /// Run the commands in this file, one per line, and exit; `-` is stdin.
    #[arg(short, long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,

    /// Continue after a failed command; exit with the code of the first failure.
    #[arg(long)]
    pub(crate) keep_going: bool,

    /// Fail instead of starting a lab if no cluster is selected and no lab is running.
    #[arg(long)]
    pub(crate) no_start: bool,

    /// Output format.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    pub(crate) output: Output,
}

/// Runs the shell to its end. If Ctrl-C has ended it, the process terminates by SIGINT.
pub(crate) fn run(args: &ShellArgs) -> Status {
    let mut console = Console::new(args.output);
    // Open the script before starting any node, so that no nodes are started if the script is missing.
    let source = args.subcommand.parse().and_then(table::checked).and_then(|command| match command {
        Some(command) => Ok(Source::Command(command)),
        None => Source::choose(&args.command, args.file.as_deref()),
    });
    let source = match source {
        Ok(source) => source,
        Err(error) => {
            console.error(&error.to_string());
            return console.end("", Status::Usage);
        }
    };
    let interrupted = interrupt::install();
    let status = run_source(args, source, console, &interrupted);
    if status == Status::INTERRUPTED && interrupted.load(Ordering::Relaxed) {
        interrupt::exit();
    }
    status
}

/// Opens the cluster and runs the commands. The nodes that it has started are stopped when it returns, or,
/// unless the commands come from the prompt, when their last user exits.
fn run_source(args: &ShellArgs, source: Source, console: Console, interrupted: &Arc<AtomicBool>) -> Status {
    let connection = Connection::find(&args.connection, true);
    let resolved = connection.as_ref().ok().cloned().unwrap_or_default();
    // A program under the lock of a private lab excludes nobody. Only a prompt, or a script whose options ask for a lab,
    // is no cron job that has lost its SYNOD_CONNECT.
    let is_command = matches!(source, Source::Command(_));
    let wants_lab = matches!(source, Source::Terminal) || args.connection.is_local && !is_command;
    let cluster = connection.and_then(|connection| {
        if let Some(addresses) = connection.addresses()? {
            return Cluster::connect(addresses, &connection.calling()?);
        }
        let forbidden = match source.first_need(&args.command, args.file.as_deref(), args.keep_going) {
            Need::Nothing => return Ok(Cluster::unstarted(&args.local)),
            _ if args.no_start => Some("--no-start forbids starting one"),
            Need::Program if !wants_lab => Some(NO_LAB_FOR_PROGRAMS),
            Need::Nodes | Need::Program => None,
        };
        Cluster::open(&args.local, forbidden, is_command || !args.command.is_empty())
    });
    let script_on_stdin = matches!(&source, Source::Lines(_, name) if name == Source::STDIN);
    let mut lab = match Lab::open(cluster, console, interrupted.clone(), script_on_stdin) {
        Ok(lab) => lab,
        Err(_) if interrupted.load(Ordering::Relaxed) => return Status::INTERRUPTED,
        Err(status) => return status,
    };
    lab.connection = resolved;
    lab.runs_programs = wants_lab || !lab.cluster.is_own() && !lab.cluster.is_others_brief_lab;
    if matches!(source, Source::Terminal) {
        // The guard restores the terminal if a signal ends the shell.
        lab.guard =
            SignalGuard::new(interrupted).inspect_err(|error| log::warn!("cannot handle signals: {error}")).ok();
        let greeting = greeting(&lab.cluster, lab.connection.context.as_ref().map(|context| &*context.value));
        greeting.into_iter().for_each(|line| lab.console.say(line));
    } else {
        lab.cluster.share();
    }
    if let (Source::Command(_), Some(data)) = (&source, lab.cluster.data()) {
        let advice = "select a cluster with --connect, or forbid this with --no-start";
        _ = writeln!(output::stderr(), "note: started a lab in {} for this command; {advice}", data.display());
    }
    shell::run(source, &mut lab, args.keep_going, history_file(), interrupted)
}

/// Runs `synod help` for the topics of the shell's `help`: its commands, and the chapters of the guide.
pub(crate) fn help(topic: &str) -> Status {
    let text = match table::parse(&format!("help {topic}")) {
        Ok(Some(Command { work: Work::Say(text) | Work::Help(text), .. })) => text,
        // Unreachable: a line that begins with `help` always yields text.
        Ok(_) => String::new(),
        Err(error) => {
            // A failed write to stderr cannot be reported.
            _ = writeln!(output::stderr(), "error: {error}");
            return Status::Usage;
        }
    };
    output::print(&text, "")
}

fn greeting(cluster: &Cluster, context: Option<&str>) -> Vec<String> {
    let ports: Vec<String> = cluster.ports().iter().map(ToString::to_string).collect();
    let whose = match context {
        _ if cluster.is_own() => "started".to_owned(),
        Some(context) => format!("of context '{context}' already running"),
        None => "already running".to_owned(),
    };
    let mut lines = vec![format!(
        "Synod: {} nodes {whose} on ports {}. Type help, or try: set value 5 on {}",
        ports.len(),
        ports.join(" "),
        ports.first().map_or("8000", String::as_str)
    )];
    let page = cluster.candidates(None).next().map(|(_, member)| cluster.site(member));
    lines.extend(page.map(|site| format!("Web page: {site}/   New to Paxos? Type tutorial")));
    let usual = std::path::absolute("data").ok();
    let data = cluster.data().filter(|data| std::path::absolute(data).ok() != usual);
    lines.extend(data.map(|data| format!("Data directory: {}", data.display())));
    lines
}

/// The history file, if there is a prompt and a home directory.
fn history_file() -> Option<PathBuf> {
    let home = synod_client::environment::lab::state_home()?;
    if !io::stdin().is_terminal() {
        return None;
    }
    if let Err(error) = std::fs::create_dir_all(&home) {
        log::debug!("cannot create the history directory {}: {error}", home.display());
    }
    Some(home.join("synod_history"))
}

impl Executor for Lab {
    fn run(&mut self, command: &Command) -> Status {
        let command = match command.reading_for(&self.cluster) {
            Ok(command) => command,
            Err(error) => {
                self.report_usage(&error);
                return Status::Usage;
            }
        };
        if command.runs_program && !self.runs_programs {
            let text = format!(
                "no lasting lab is running, and {NO_LAB_FOR_PROGRAMS}; select a cluster with --connect, or run 'synod up'"
            );
            let status = self.fail(&Failed::new(Status::Unavailable, text));
            return self.console.end(&command.to_string(), status);
        }
        self.console.yields_stdout = command.runs_program;
        for port in self.cluster.reap() {
            self.console.error(&format!("node {port} exited unexpectedly; 'start {port}' starts it again"));
        }
        if command.needs_nodes
            && let Err(failed) = self.follow_members()
        {
            let status = self.fail(&failed);
            return self.console.end(&command.to_string(), status);
        }
        if command.reads_stdin && self.script_on_stdin {
            let status =
                self.fail(&Failed::usage("cannot read a value from stdin, which holds the script; name a file"));
            return self.console.end(&command.to_string(), status);
        }
        if let Some(port) = command.ambiguous_node.filter(|port| self.cluster.member(*port).is_some()) {
            self.console
                .warn(&format!("'on {port}' selects node {port} and is not stored; quotes show where the text ends"));
        }
        self.begin_operation(command);
        let ended = match &command.work {
            Work::Lab(work) => self.caller.pin(command.on).and_then(|pinned| {
                let ended = work.run(self);
                self.caller.unpin(pinned);
                ended
            }),
            // The shell loop handles these kinds of work itself, so they never reach the executor.
            Work::Say(_) | Work::Help(_) | Work::Sleep(_) | Work::History | Work::Leave => Ok(Status::Done),
        };
        self.end_operation(&ended);
        let status = ended.unwrap_or_else(|failed| self.fail(&failed));
        self.console.end(&command.to_string(), status)
    }

    fn set_location(&mut self, location: SourceLocation) {
        self.console.set_location(location);
    }

    fn ports(&self) -> Vec<Port> {
        self.cluster.ports()
    }

    fn names(&self) -> Names {
        Names::at(self.cluster.members().map(|(_, member)| member.quick.clone()))
    }

    fn report_usage(&mut self, error: &UsageError) {
        self.console.error(&error.to_string());
        self.console.end("", Status::Usage);
    }

    fn conclude(&mut self, command: &Command, text: &str, status: Status) -> Status {
        self.console.page(text.lines().map(str::to_owned).collect());
        self.console.end(&command.to_string(), status)
    }

    fn set_printer(&mut self, print: Printer) {
        self.watches.set_printer(print);
    }

    fn ended_by(&self) -> Option<u8> {
        self.ended_by
    }

    fn is_reader_gone(&self) -> bool {
        self.console.is_reader_gone()
    }
}
