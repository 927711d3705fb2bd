//! The command line of `synod`: the list of subcommands. The arguments of each are defined beside its code.

mod shell_command;
#[cfg(test)]
mod tests;
pub(crate) mod variables;

use std::env;
use std::ffi::{OsStr, OsString};
use std::io::{self, Write as _};
use std::process;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use synod::formats::Versions;
use synod::lab::explain::wrap;

use crate::admin::backup::{self, BackupArgs, RestoreArgs};
use crate::admin::certs::{self, CertsAction};
use crate::admin::check::{self, CheckArgs};
use crate::admin::config::{self, ConfigArgs};
use crate::admin::credentials::{self, CredentialsAction};
use crate::admin::doctor::{self, DoctorArgs};
use crate::admin::export::ExportArgs;
use crate::admin::import::ImportArgs;
use crate::admin::init::{self, InitArgs};
use crate::admin::manual::{self, ManArgs};
use crate::admin::recover::RecoverArgs;
use crate::admin::report::{self, ReportArgs};
use crate::admin::verify::{self, VerifyArgs};
use crate::bench;
use crate::bench::args::BenchArgs;
use crate::grade::{GradeArgs, LabAction};
use crate::repl::ShellArgs;
use crate::repl::command::shell::help;
use crate::repl::status::{self, StatusArgs};
use crate::serve;
use crate::serve::args::{ServeArgs, UpArgs};
use crate::simulate;
use crate::simulate::args::SimArgs;
use crate::simulate::explore::{self, ExploreArgs, MuseumArgs};
use crate::status::Status;

/// The subcommands in `-h`.
const COMMANDS: &str = "\
Commands:
  run nodes               up, serve, init, reload
  inspect a cluster       status, doctor, report, config
  save and repair data    backup, restore, export, import, verify, recover
  control access          credentials, certs
  learn and teach         explore, museum, lab, grade
  test and measure        sim, check, bench
  get help                help, man, completions";

/// What `--version` prints after the program's name: one line, because scripts take its second word.
fn version() -> String {
    let format = |(name, Versions { reads_from, writes })| match reads_from == writes {
        true => format!("{name} {writes}"),
        false => format!("{name} {writes} (reads {reads_from}-{writes})"),
    };
    let formats: Vec<String> = synod::formats::all().into_iter().map(format).collect();
    format!("{} with formats: {}", env!("CARGO_PKG_VERSION"), formats.join(", "))
}

/// A Paxos cluster over XML-RPC: a replicated coordination store, a shell and teaching tools.
///
/// Without a subcommand, synod opens the shell. The shell uses the nodes already listening on its ports. If there are
/// none, it starts them and stops them on exit; their state stays on disk. Shell commands also work as
/// subcommands, unless one of those below has the same name.
#[derive(Debug, Parser)]
#[command(name = "synod", version = version(), disable_help_subcommand = true)]
#[command(mut_args(variables::add_variable), mut_subcommands(variables::add_variables))]
#[command(after_help = format!("{EXAMPLES}\n\n{}\n{}", exit_codes(), help::chapters()))]
pub(crate) struct Args {
    /// What to do instead of opening the shell.
    #[command(subcommand)]
    pub(crate) action: Option<Action>,

    /// How the shell runs.
    #[command(flatten)]
    pub(crate) shell: ShellArgs,

    /// Log more to stderr: -v info, -vv debug, -vvv trace. Overrides RUST_LOG.
    #[arg(short, long, action = ArgAction::Count, global = true)]
    pub(crate) verbose: u8,
}

/// The ways to run nodes without a shell.
#[derive(Debug, Subcommand)]
pub(crate) enum Action {
    /// Run one node in the foreground, until Ctrl-C or SIGTERM.
    #[command(after_help = serve::args::EXAMPLES)]
    Serve(ServeArgs),
    /// Create a cluster of running, empty nodes; needed once.
    #[command(after_help = init::EXAMPLES)]
    Init(InitArgs),
    /// Make a local node read its credentials and certificate again.
    #[command(after_help = serve::reload::EXAMPLES)]
    Reload(serve::reload::ReloadArgs),
    /// Show cluster status (--watch to refresh).
    #[command(after_help = status::EXAMPLES)]
    Status(StatusArgs),
    /// Diagnose a running cluster and suggest fixes.
    #[command(after_help = doctor::EXAMPLES)]
    Doctor(DoctorArgs),
    /// Create a redacted support bundle.
    #[command(after_help = report::EXAMPLES)]
    Report(ReportArgs),
    /// Show the effective settings and the origin of each.
    #[command(after_help = config::EXAMPLES)]
    Config(Box<ConfigArgs>),
    /// Run a local cluster without a shell, until Ctrl-C or SIGTERM.
    #[command(after_help = serve::args::UP_EXAMPLES)]
    Up(UpArgs),
    /// Run deterministic simulations with fault injection, and check invariants.
    #[command(after_help = simulate::args::EXAMPLES)]
    Sim(SimArgs),
    /// Step through a simulated cluster in a browser: deliver or drop messages, crash nodes, undo and search.
    #[command(after_help = explore::EXAMPLES)]
    Explore(ExploreArgs),
    /// Show common implementation mistakes, each with a short counterexample.
    #[command(after_help = explore::MUSEUM_EXAMPLES)]
    Museum(MuseumArgs),
    /// Check whether a recorded history is linearizable.
    #[command(after_help = check::EXAMPLES)]
    Check(CheckArgs),
    /// Force recovery of a stopped node, accepting data loss (dry run without --yes).
    #[command(after_help = crate::admin::recover::EXAMPLES)]
    Recover(RecoverArgs),
    /// Check the integrity of a stopped node's data directory (read-only).
    #[command(after_help = verify::EXAMPLES)]
    Verify(VerifyArgs),
    /// Manage users, access rules and the cluster secret.
    #[command(after_help = credentials::EXAMPLES)]
    Credentials {
        /// What to do.
        #[command(subcommand)]
        action: CredentialsAction,
    },
    /// Create TLS certificates.
    #[command(after_help = certs::EXAMPLES)]
    Certs {
        /// What to make.
        #[command(subcommand)]
        action: CertsAction,
    },
    /// Back up a cluster or a stopped node, or verify a backup.
    #[command(after_help = backup::EXAMPLES)]
    Backup(BackupArgs),
    /// Create the data directories of a new cluster from a backup.
    #[command(after_help = backup::RESTORE_EXAMPLES)]
    Restore(RestoreArgs),
    /// Export keys, files, queues and posts to stdout as JSON lines.
    Export(ExportArgs),
    /// Import an export of Synod, etcd or Consul (repeatable; keeps existing data).
    Import(ImportArgs),
    /// Measure throughput, latency and failover time.
    #[command(after_help = bench::args::EXAMPLES)]
    Bench(BenchArgs),
    /// Grade students' servers, in any language, by delaying and dropping their messages.
    Grade(Box<GradeArgs>),
    /// Create a Paxos lab for a course: a handout, a starter server and a lab file for 'grade'.
    Lab {
        /// What to do.
        #[command(subcommand)]
        action: LabAction,
    },
    /// Generate man pages.
    #[command(after_help = manual::MAN_EXAMPLES)]
    Man(ManArgs),
    /// Print a shell completion script.
    #[command(after_help = manual::COMPLETIONS_EXAMPLES)]
    Completions {
        /// The shell to generate the script for.
        #[arg(value_enum)]
        shell: Shell,
    },
    /// Show help for a subcommand or shell command, or a chapter of the guide.
    Help {
        /// The subcommand, shell command or chapter [default: general help].
        #[arg(value_name = "TOPIC")]
        topic: Vec<String>,
    },
}

impl Args {
    /// Parses the process's arguments. Prints and exits on `--help` (code 0) and on usage errors (code 2).
    pub(crate) fn from_process() -> Self {
        Self::read(env::args_os()).unwrap_or_else(|error| match error.print() {
            // Help goes to stdout and is the requested output, so a failed write is an error.
            Err(failed) if !error.use_stderr() && failed.kind() != io::ErrorKind::BrokenPipe => {
                _ = writeln!(io::stderr().lock(), "error: cannot write to stdout: {failed}");
                process::exit(Status::Unwritten.code().into())
            }
            _ => process::exit(error.exit_code()),
        })
    }

    /// The parser of these arguments. Clap has one layout for `-h` and `--help`, and only the former is a summary.
    pub(crate) fn command_for(words: &[impl AsRef<OsStr>]) -> clap::Command {
        let command = Self::command();
        if words.iter().any(|word| word.as_ref() == "--help") {
            return command;
        }
        let about = wrap(&command.get_about().map(ToString::to_string).unwrap_or_default(), 79).join("\n");
        let examples = Vec::from_iter(EXAMPLES.lines().take(4)).join("\n");
        command.override_help(format!(
            "{about}\n\nUsage: synod [OPTIONS] [COMMAND]\n\n{COMMANDS}\n\n{examples}\n\nType 'help' in the shell for its commands.\n\
             'synod --help' lists all options, and 'synod help COMMAND' explains a command."
        ))
    }

    /// Parses arguments, of which the first is the program's name.
    fn read<T: Into<OsString> + Clone>(words: impl IntoIterator<Item = T>) -> Result<Self, clap::Error> {
        let mut words: Vec<OsString> = words.into_iter().map(Into::into).collect();
        // `synod credentials help add` means `synod help credentials add`.
        if matches!(&words[..], [_, group, help, ..] if help == "help" && (group == "credentials" || group == "bench"))
        {
            words.swap(1, 2);
        }
        let command = Self::command_for(&words);
        let shell_command = shell_command::extract(&command, &mut words).map_err(usage_error)?;
        let matches = command.try_get_matches_from(words)?;
        let mut args = Self::from_arg_matches(&matches)?;
        match &mut args.action {
            None => {
                if !shell_command.words.is_empty() && (!args.shell.command.is_empty() || args.shell.file.is_some()) {
                    let text = "--command and --file cannot be used with a command; --from FILE reads a value";
                    return Err(usage_error(text.to_owned()));
                }
                args.shell.subcommand = shell_command;
                args.shell.connection.unless_local(&matches).map_err(usage_error)?;
                args.shell.local.record_given(&matches);
            }
            Some(Action::Up(UpArgs { local, .. })) => {
                if let Some(matches) = matches.subcommand_matches("up") {
                    local.record_given(matches);
                }
            }
            Some(Action::Config(config)) => {
                if let Some(matches) = matches.subcommand_matches("config") {
                    config.record_settings(&Self::command(), matches).map_err(usage_error)?;
                }
            }
            Some(Action::Bench(bench)) if bench.action.is_none() => {
                if let Some(matches) = matches.subcommand_matches("bench") {
                    bench.load.connection.unless_local(matches).map_err(usage_error)?;
                    bench.load.record_ignored(matches);
                }
            }
            Some(_) => {}
        }
        match &args.action {
            None => check_ports(args.shell.local.base_port, args.shell.local.nodes)?,
            Some(Action::Sim(sim)) => simulate::args::check(sim).map_err(usage_error)?,
            Some(
                Action::Credentials { .. }
                | Action::Certs { .. }
                | Action::Check(_)
                | Action::Verify(_)
                | Action::Grade(_)
                | Action::Lab { .. }
                | Action::Recover(_)
                | Action::Init(_)
                | Action::Reload(_)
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
            Some(Action::Up(UpArgs { local, .. })) => check_ports(local.base_port, local.nodes)?,
            Some(Action::Bench(bench)) => check_ports(bench.own().base_port, bench.own().nodes)?,
            Some(Action::Serve(serve)) => serve.check_members().map_err(usage_error)?,
        }
        if args.action.is_some() {
            check_no_shell_arguments(&matches)?;
        }
        match &args.action {
            // For help on a subcommand, print clap's own `--help` output.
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

/// Rejects shell options before a subcommand, where they would be silently ignored. Clap's own check would reject `-v`
/// as well.
fn check_no_shell_arguments(matches: &ArgMatches) -> Result<(), clap::Error> {
    let command = Args::command();
    let given = command.get_arguments().find(|arg| {
        arg.get_id() != "verbose" && matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine)
    });
    match given.and_then(Arg::get_long) {
        Some(name) => {
            Err(usage_error(format!("--{name} is a shell option; put a subcommand's options after the subcommand")))
        }
        None => Ok(()),
    }
}

fn check_ports(base_port: u32, nodes: u32) -> Result<(), clap::Error> {
    let last = base_port + nodes - 1;
    if last <= u32::from(u16::MAX) {
        return Ok(());
    }
    Err(usage_error(format!("{nodes} nodes from port {base_port} need ports up to {last}, but the maximum is 65535")))
}

fn usage_error(message: String) -> clap::Error {
    Args::command().error(ErrorKind::ValueValidation, message)
}

const EXAMPLES: &str = "\
Examples:
  synod                                       open a shell on nodes 8000-8004
  synod put color blue                        run one shell command and exit
  synod -c 'set value 5 on 8000' -c status    run two commands and exit
  synod -f demo.synod --keep-going            run a script, ignoring errors
  echo status | synod --output json           read commands from a pipe
  synod --nodes 3 --base-port 9000            a smaller cluster on other ports
  synod --connect 10.0.0.1:7001,10.0.0.2:7001 connect to a running cluster

Type 'help' in the shell for its commands.";

/// The exit codes of the shell, a line for each.
fn exit_codes() -> String {
    let rows = Status::MEANINGS.map(|(status, meaning)| format!("  {}  {meaning}\n", status.code()));
    format!("Exit codes:\n{}", rows.concat())
}
