//! The command line of `synod`.

mod backup;
mod bench;
mod connect;
mod doctor;
mod explore;
mod secrets;
mod serve;
mod settings;
mod sim;
#[cfg(test)]
mod tests;
mod variables;

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;

use synod::history::Options as CheckOptions;

use crate::command::Port;
use crate::command::find;
use crate::command::shell::help;
use crate::grade::{GradeArgs, LabAction};
use crate::place::{DataDir, default_data};
use crate::shell::Status;

pub(crate) use backup::{BackupAction, BackupArgs, ExportArgs, ImportArgs, RestoreArgs};
pub(crate) use bench::{At, BenchAction, BenchArgs, FailoverArgs, FloodArgs, How, LoadArgs, OwnArgs, Workload};
pub(crate) use connect::{ConnectArgs, to_called_address};
pub(crate) use doctor::{DoctorArgs, ReportArgs};
pub(crate) use explore::{ExploreArgs, MuseumArgs};
pub(crate) use secrets::{
    AuthorityArgs, CertsAction, ClientCertArgs, CredentialsAction, NodeCertArgs, RoleArg, SignedArgs, WriteArgs,
};
pub(crate) use serve::ServeArgs;
pub(crate) use settings::{ConfigAction, ConfigArgs, NodeConfigArgs, Setting};
pub(crate) use sim::SimArgs;
#[cfg(test)]
pub(crate) use variables::each_option;
pub(crate) use variables::variables;

use serve::to_listen_address;
use synod::formats::Versions;

/// What `--version` prints after the program's name: one line, because scripts take its second word.
fn version() -> String {
    let format = |(name, Versions { reads_from, writes })| match reads_from == writes {
        true => format!("{name} {writes}"),
        false => format!("{name} {writes} (reads {reads_from}-{writes})"),
    };
    let formats: Vec<String> = synod::formats::all().into_iter().map(format).collect();
    format!("{} with formats: {}", env!("CARGO_PKG_VERSION"), formats.join(", "))
}

/// A small cluster that agrees, and shows how: five Paxos nodes and a shell to drive them.
///
/// Without a subcommand it opens the shell. If no nodes listen on the ports yet, the shell starts them and stops them
/// when it leaves; their state stays on disk. If nodes answer there, it uses them.
#[derive(Debug, Parser)]
#[command(name = "synod", version = version(), disable_help_subcommand = true)]
#[command(mut_args(variables::of_program), mut_subcommands(variables::of_subcommand))]
#[command(after_help = format!("{EXAMPLES}\n\n{}\n{}", exit_codes(), help::chapters()))]
pub(crate) struct Args {
    /// What to do instead of opening the shell.
    #[command(subcommand)]
    pub(crate) action: Option<Action>,

    /// How the shell runs.
    #[command(flatten)]
    pub(crate) shell: ShellArgs,

    /// Log more to stderr: -v what happens, -vv how, -vvv every detail; RUST_LOG does without it.
    #[arg(short, long, action = ArgAction::Count, global = true)]
    pub(crate) verbose: u8,
}

/// The ways to run nodes without a shell.
#[derive(Debug, Subcommand)]
pub(crate) enum Action {
    /// Run one node in the foreground, until Ctrl-C or SIGTERM.
    #[command(after_help = SERVE_EXAMPLES)]
    Serve(ServeArgs),
    /// Show how a running cluster is, once or again and again.
    #[command(after_help = STATUS_EXAMPLES)]
    Status(StatusArgs),
    /// Look at a running cluster, and say what is wrong and what to do.
    #[command(after_help = doctor::EXAMPLES)]
    Doctor(DoctorArgs),
    /// Pack what is known of a running cluster into a file for people who help, without values and secrets.
    #[command(after_help = doctor::REPORT_EXAMPLES)]
    Report(ReportArgs),
    /// Show which running cluster options, environment and context file name, and where each setting comes from.
    #[command(after_help = connect::EXAMPLES)]
    Config(Box<ConfigArgs>),
    /// Run a local cluster without a shell, for other programs to call, until Ctrl-C or SIGTERM.
    #[command(after_help = UP_EXAMPLES)]
    Up(LocalArgs),
    /// Run simulated clusters in which everything fails, and check what must hold all the same.
    #[command(after_help = sim::EXAMPLES)]
    Sim(SimArgs),
    /// Drive a simulated cluster by hand in a browser: deliver or drop each message, crash nodes, undo, and search.
    #[command(after_help = explore::EXAMPLES)]
    Explore(ExploreArgs),
    /// Show mistakes that people make in these protocols, each with a short run in which it does harm.
    #[command(after_help = explore::MUSEUM_EXAMPLES)]
    Museum(MuseumArgs),
    /// Check whether a recorded history is linearizable: whether some order explains all that clients saw.
    #[command(after_help = CHECK_EXAMPLES)]
    Check(CheckArgs),
    /// Give up what a stopped node cannot recover: the last resort. Says first what will be lost.
    Recover(RecoverArgs),
    /// Check what a stopped node keeps on disk, and change nothing.
    #[command(after_help = VERIFY_EXAMPLES)]
    Verify(VerifyArgs),
    /// Make and remove the credentials by which callers and nodes are known.
    #[command(after_help = secrets::CREDENTIALS_EXAMPLES)]
    Credentials {
        /// What to do.
        #[command(subcommand)]
        action: CredentialsAction,
    },
    /// Make the certificates with which nodes speak TLS.
    #[command(after_help = secrets::CERTS_EXAMPLES)]
    Certs {
        /// What to make.
        #[command(subcommand)]
        action: CertsAction,
    },
    /// Write the keys, files, board and locks of a running cluster to a file, as they are at one moment; or check such
    /// a file.
    #[command(after_help = backup::EXAMPLES)]
    Backup(BackupArgs),
    /// Make the directories of a new cluster from a backup.
    #[command(after_help = backup::RESTORE_EXAMPLES)]
    Restore(RestoreArgs),
    /// Write the keys, files and posts of a running cluster to stdout, as lines of JSON.
    Export(ExportArgs),
    /// Write what 'export' wrote into a running cluster. What is there already stays; done again, it changes nothing.
    Import(ImportArgs),
    /// Measure operations a second and latency under load, or how long writes stand still when the leader dies.
    #[command(after_help = bench::EXAMPLES)]
    Bench(BenchArgs),
    /// Grade students' servers, in any language, by holding and losing their messages.
    Grade(Box<GradeArgs>),
    /// Make a Paxos lab for a course: a handout, a starter server, and the file for 'grade'.
    Lab {
        /// What to do.
        #[command(subcommand)]
        action: LabAction,
    },
    /// Write the manual pages, for 'man'.
    #[command(after_help = MAN_EXAMPLES)]
    Man(ManArgs),
    /// Write to stdout what a shell of the system needs to complete the arguments of this program.
    #[command(after_help = COMPLETIONS_EXAMPLES)]
    Completions {
        /// The shell that is to complete them.
        #[arg(value_enum)]
        shell: Shell,
    },
    /// Explain a subcommand, a command of the shell, or a chapter of the guide.
    Help {
        /// What to explain; without it, this program.
        #[arg(value_name = "TOPIC")]
        topic: Vec<String>,
    },
}

/// Where manual pages go.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ManArgs {
    /// Write a page for each subcommand into this directory; without it, the page of the program goes to stdout.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
}

/// A history to check.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct CheckArgs {
    /// The recording, as JSON lines; `-` is stdin.
    #[arg(value_name = "HISTORY.jsonl")]
    pub(crate) file: PathBuf,

    /// How many steps to search for each object before it counts as undecided.
    #[arg(long, value_name = "STEPS", default_value_t = CheckOptions::BUDGET, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) budget: u64,
}

/// A directory to check.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct VerifyArgs {
    /// Where the node keeps its state.
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,

    /// The directory where its seal is kept, if that is another one.
    #[arg(long, value_name = "DIR")]
    pub(crate) seal: Option<PathBuf>,
}

/// A cluster on this machine, whose nodes are named by their ports.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct LocalArgs {
    /// How many nodes the cluster has; a majority of them must be up to agree.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=9))]
    pub(crate) nodes: u32,

    /// The port of the first node; the others take the ports behind it.
    #[arg(long, value_name = "PORT", default_value_t = 8000, value_parser = clap::value_parser!(u32).range(1..=65535))]
    pub(crate) base_port: u32,

    /// Where the nodes keep their state, each in a directory named after its port [default: `data` in a checkout of
    /// this project or if only `data` has their state, and else `synod` in $XDG_STATE_HOME or ~/.local/state].
    #[arg(long, value_name = "DIR", default_value_os_t = default_data(), hide_default_value = true)]
    pub(crate) data: PathBuf,

    /// Which of these the user has set.
    #[arg(skip)]
    pub(crate) given: Vec<&'static str>,
}

impl LocalArgs {
    /// The ids of the options.
    const OPTIONS: [&str; 3] = ["nodes", "base_port", "data"];

    /// The ports of the nodes.
    pub(crate) fn ports(&self) -> Vec<Port> {
        (self.base_port..self.base_port + self.nodes).filter_map(Port::new).collect()
    }

    /// The parent of the nodes' directories.
    pub(crate) fn data_dir(&self) -> DataDir {
        if self.given.contains(&"data") { DataDir::named(&self.data) } else { DataDir::of_nodes(&self.ports()) }
    }

    fn record_given(&mut self, matches: &ArgMatches) {
        let is_given = |id: &&str| matches.value_source(id) != Some(ValueSource::DefaultValue);
        self.given = Self::OPTIONS.into_iter().filter(is_given).collect();
    }
}

/// Whose status to show, and how often.
#[derive(Clone, Debug, PartialEq, clap::Args)]
pub(crate) struct StatusArgs {
    /// The cluster; without any address that of the shell on this machine.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// Show it again every so many seconds, until Ctrl-C.
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = "1", value_parser = to_pause)]
    pub(crate) watch: Option<f64>,

    /// How it is written to stdout.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    pub(crate) output: Output,
}

/// How the shell runs.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ShellArgs {
    /// The cluster that the shell uses if no running one is named.
    #[command(flatten)]
    pub(crate) local: LocalArgs,

    /// The running cluster that it uses.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// Run this command and leave; may be given several times.
    #[arg(short, long, value_name = "CMD", conflicts_with = "file")]
    pub(crate) command: Vec<String>,

    /// Run the commands of this file, one on a line, and leave; `-` is stdin.
    #[arg(short, long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,

    /// Go on after a command that failed; the exit code is still that of the first failure.
    #[arg(long)]
    pub(crate) keep_going: bool,

    /// How results are written to stdout.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    pub(crate) output: Output,
}

/// How results are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// For people.
    Text,
    /// One JSON object on a line for each result.
    Json,
}

/// A stopped node whose memory cannot be recovered.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct RecoverArgs {
    /// The node's directory.
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,

    /// Where its seal is, if it is kept elsewhere.
    #[arg(long, value_name = "DIR")]
    pub(crate) seal: Option<PathBuf>,

    /// Do it. Without this nothing is changed.
    #[arg(long)]
    pub(crate) yes: bool,
}

impl Args {
    /// Reads the process's arguments; prints and exits by itself for `--help` (0) and for mistakes (2).
    pub(crate) fn from_process() -> Self {
        Self::read(env::args_os()).unwrap_or_else(|error| match error.print() {
            // Help goes to stdout, and is what was asked for.
            Err(failed) if !error.use_stderr() && failed.kind() != io::ErrorKind::BrokenPipe => {
                _ = writeln!(io::stderr().lock(), "error: cannot write to stdout: {failed}");
                process::exit(Status::Unwritten.code().into())
            }
            _ => process::exit(error.exit_code()),
        })
    }

    /// Reads arguments, the program's name first.
    fn read<T: Into<OsString> + Clone>(words: impl IntoIterator<Item = T>) -> Result<Self, clap::Error> {
        let mut words: Vec<OsString> = words.into_iter().map(Into::into).collect();
        // `synod credentials help add` means `synod help credentials add`.
        if matches!(&words[..], [_, group, help, ..] if help == "help" && (group == "credentials" || group == "bench"))
        {
            words.swap(1, 2);
        }
        let matches = Self::command().try_get_matches_from(words).map_err(explain_shell_command)?;
        let mut args = Self::from_arg_matches(&matches)?;
        match &mut args.action {
            None => {
                args.shell.connection.unless_local(&matches)?;
                args.shell.local.record_given(&matches);
            }
            Some(Action::Up(local)) => {
                if let Some(matches) = matches.subcommand_matches("up") {
                    local.record_given(matches);
                }
            }
            Some(Action::Config(config)) if config.action.is_none() => {
                matches.subcommand_matches("config").map_or(Ok(()), |matches| config.look_at(matches))?;
            }
            Some(Action::Bench(bench)) if bench.action.is_none() => {
                matches
                    .subcommand_matches("bench")
                    .map_or(Ok(()), |matches| bench.load.connection.unless_local(matches))?;
            }
            Some(_) => {}
        }
        match &args.action {
            None => check_ports(args.shell.local.base_port, args.shell.local.nodes)?,
            Some(Action::Sim(sim)) => sim::check(sim)?,
            Some(
                Action::Credentials { .. }
                | Action::Certs { .. }
                | Action::Check(_)
                | Action::Verify(_)
                | Action::Grade(_)
                | Action::Lab { .. }
                | Action::Recover(_)
                | Action::Status(_)
                | Action::Doctor(_)
                | Action::Report(_)
                | Action::Config(_)
                | Action::Backup(_)
                | Action::Restore(_)
                | Action::Explore(_)
                | Action::Museum(_)
                | Action::Export(_)
                | Action::Import(_)
                | Action::Man(_)
                | Action::Completions { .. }
                | Action::Help { .. },
            ) => {}
            Some(Action::Up(local)) => check_ports(local.base_port, local.nodes)?,
            Some(Action::Bench(bench)) => check_ports(bench.own().base_port, bench.own().nodes)?,
            Some(Action::Serve(serve)) => check_members(serve)?,
        }
        if args.action.is_some() {
            check_no_shell_arguments(&matches)?;
        }
        match &args.action {
            // What clap knows, it says best by itself.
            Some(Action::Help { topic }) if topic.first().is_none_or(|name| is_subcommand(name)) => {
                let words = ["synod"].into_iter().chain(topic.iter().map(String::as_str)).chain(["--help"]);
                Self::read(words.map(OsString::from).collect::<Vec<_>>())
            }
            _ => Ok(args),
        }
    }
}

fn is_subcommand(name: &str) -> bool {
    Args::command().find_subcommand(name).is_some()
}

/// What is meant for the shell must not silently do nothing in front of a subcommand. Clap could forbid it by itself,
/// but then `-v` as well.
fn check_no_shell_arguments(matches: &ArgMatches) -> Result<(), clap::Error> {
    let command = Args::command();
    let given = command.get_arguments().find(|arg| {
        arg.get_id() != "verbose" && matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine)
    });
    match given.and_then(Arg::get_long) {
        Some(name) => Err(mistake(format!("--{name} is for the shell; what is meant for a subcommand goes behind it"))),
        None => Ok(()),
    }
}

/// `synod status` is an easy mistake, so its message says how it is meant.
fn explain_shell_command(error: clap::Error) -> clap::Error {
    match error.get(ContextKind::InvalidSubcommand) {
        Some(ContextValue::String(word)) if find(word).is_some() => {
            mistake(format!("'{word}' is a command of the shell; to run it from here: synod -c '{word} ...'"))
        }
        _ => error,
    }
}

fn check_ports(base_port: u32, nodes: u32) -> Result<(), clap::Error> {
    let last = base_port + nodes - 1;
    if last <= u32::from(u16::MAX) {
        return Ok(());
    }
    Err(mistake(format!(
        "the last of {nodes} nodes from port {base_port} would need the port {last}, but ports end at 65535"
    )))
}

fn check_members(serve: &ServeArgs) -> Result<(), clap::Error> {
    let mut ids = BTreeSet::new();
    match serve.members.iter().find(|member| !ids.insert(member.id)) {
        Some(member) => Err(mistake(format!("the member {} is given twice", member.id))),
        None => Ok(()),
    }
}

fn mistake(message: String) -> clap::Error {
    Args::command().error(ErrorKind::ValueValidation, message)
}

/// Seconds between two looks.
fn to_pause(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(seconds) if (0.1..=3600.0).contains(&seconds) => Ok(seconds),
        _ => Err("a number of seconds from 0.1 to 3600 is wanted".to_owned()),
    }
}

/// An address that a node can be called at.
pub(crate) fn to_address(text: &str) -> Result<String, String> {
    match to_listen_address(text)? {
        address if address.ends_with(":0") => Err("port 0 is only good for listening".to_owned()),
        address => Ok(address),
    }
}

const EXAMPLES: &str = "\
Examples:
  synod                                       open the shell on nodes 8000 to 8004
  synod -c 'set value 5 on 8000' -c status    run two commands and leave
  synod -f demo.synod --keep-going            run a script to its end
  echo status | synod --output json           take commands from a pipe
  synod --nodes 3 --base-port 9000            a smaller cluster on other ports
  synod --connect 10.0.0.1:7001,10.0.0.2:7001 use a cluster that runs elsewhere

Type 'help' in the shell for its commands.";

/// The exit codes of the shell, a line for each.
fn exit_codes() -> String {
    let rows = Status::MEANINGS.map(|(status, meaning)| format!("  {}  {meaning}\n", status.code()));
    format!("Exit codes:\n{}", rows.concat())
}

const SERVE_EXAMPLES: &str = "\
Examples:
  synod serve --id 8000 --listen 127.0.0.1:8000 \\
      --member 8000=127.0.0.1:8000 --member 8001=127.0.0.1:8001 --member 8002=127.0.0.1:8002
  synod serve --id 8001 --cluster cluster.toml --data /var/lib/synod
  synod serve --id 8005 --listen 127.0.0.1:8005 --join --member 8000=127.0.0.1:8000
      (then, at a member: cluster.add(8005, '127.0.0.1:8005'), or in its shell: members add 8005)";

const CHECK_EXAMPLES: &str = "\
Exit codes: 0 valid, 1 invalid, 2 undecided, or there was nothing to check; the last line says which.

Examples:
  synod check history.jsonl
  synod check --budget 20000000 history.jsonl";

const VERIFY_EXAMPLES: &str = "\
Exit codes: 0 whole, 1 damaged, 2 not a node's directory, or one that cannot be read or is in use.

Examples:
  synod verify data/8000
  synod verify --seal /mnt/other/seals /var/lib/synod";

const STATUS_EXAMPLES: &str = "\
Examples:
  synod status                                       the cluster of the shell on this machine
  synod status --watch                               every second, until Ctrl-C
  synod status --connect 10.0.0.1:7001 --user alice --output json";

const UP_EXAMPLES: &str = "\
Examples:
  synod up
  synod up --nodes 3 --base-port 9000 --data /tmp/synod";

const MAN_EXAMPLES: &str = "\
Examples:
  synod man | man -l -
  synod man --dir /usr/local/share/man/man1";

const COMPLETIONS_EXAMPLES: &str = "\
Examples:
  synod completions bash > ~/.local/share/bash-completion/completions/synod
  synod completions fish > ~/.config/fish/completions/synod.fish
  synod completions zsh > /usr/local/share/zsh/site-functions/_synod";
