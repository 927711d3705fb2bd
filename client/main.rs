//! `synod`: the shell and the nodes.

mod args;
mod backup;
mod bench;
mod caller;
mod certs;
mod check;
mod cluster;
mod command;
mod connection;
mod console;
mod credentials;
mod doctor;
mod explore;
mod export;
mod failed;
mod grade;
mod lab;
mod logging;
mod manual;
mod names;
mod notify;
mod output;
mod place;
#[cfg(test)]
mod record;
mod recover;
#[cfg(feature = "slides")]
mod render;
mod report;
mod screen;
mod serve;
mod shell;
mod simulate;
mod text;
mod verify;
mod waiting;

use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use args::{Action, Args, ConnectArgs, Output, ShellArgs, StatusArgs};
use caller::Caller;
use cluster::{Cluster, ClusterError};
use command::seeing::Seeing;
use command::services::lock::fence_of_environment;
use command::services::watch::Watches;
use command::{Command, Work};
use connection::Connection;
use console::Console;
use lab::Lab;
use shell::{Executor, Source, Status};

fn main() -> ExitCode {
    let args = Args::from_process();
    // Simulated nodes are there to be harmed: what they complain of is news to those who ask for it only.
    let quiet = match &args.action {
        Some(Action::Sim(_)) => "off,synod::output=error,synod::simulate=error",
        Some(Action::Explore(_) | Action::Museum(_)) => "off,synod::output=error,synod::explore=error",
        _ => logging::QUIET,
    };
    if let Some(Action::Serve(serve)) = &args.action {
        if let Err(why) = logging::start_node(args.verbose, "warn,synod=info,audit=info", serve.log.as_deref()) {
            _ = writeln!(output::stderr(), "error: {why}");
            return Status::Usage.into();
        }
    } else {
        logging::start(args.verbose, quiet, matches!(args.action, Some(Action::Up(_))));
    }
    let status = match &args.action {
        None => run_shell(&args.shell),
        Some(Action::Serve(args)) => serve::serve(args),
        Some(Action::Status(args)) => status(args),
        Some(Action::Config(args)) => connection::show(args),
        Some(Action::Up(args)) => serve::up(args),
        Some(Action::Sim(args)) => simulate::run(args),
        Some(Action::Explore(args)) => explore::run(args),
        Some(Action::Museum(args)) => explore::print_museum(args),
        Some(Action::Backup(args)) => backup::run(args),
        Some(Action::Restore(args)) => backup::restore(args),
        Some(Action::Report(args)) => report::run(args),
        Some(Action::Export(args)) => export::export(args),
        Some(Action::Import(args)) => export::import(args),
        Some(Action::Bench(args)) => bench::run(args),
        Some(Action::Grade(args)) => grade::run(args),
        Some(Action::Lab { action }) => grade::lab(action),
        Some(Action::Credentials { action }) => credentials::run(action),
        Some(Action::Man(args)) => manual::write_pages(args),
        Some(Action::Completions { shell }) => manual::write_completions(*shell),
        Some(Action::Certs { action }) => certs::run(action),
        Some(Action::Help { topic }) => explain(&topic.join(" ")),
        Some(Action::Check(args)) => return check::run(args),
        Some(Action::Recover(args)) => return recover::run(args),
        Some(Action::Doctor(args)) => return doctor::run(args),
        Some(Action::Verify(args)) => return verify::run(args),
    };
    logging::finish();
    status.into()
}

fn run_shell(args: &ShellArgs) -> Status {
    let mut console = Console::new(args.output);
    // Read before any node is started: a script that is not there starts nothing.
    let source = match Source::choose(&args.command, args.file.as_deref()) {
        Ok(source) => source,
        Err(error) => {
            console.error(&error.to_string());
            return console.end("", Status::Usage);
        }
    };
    let interrupted = Arc::new(AtomicBool::new(false));
    if let Err(error) = signal_hook::flag::register(signal_hook::consts::SIGINT, interrupted.clone()) {
        log::warn!("Ctrl-C will end the shell: {error}");
    }
    let connection = Connection::find(&args.connection, true);
    let context = connection.as_ref().ok().and_then(|connection| connection.context.clone());
    let cluster = connection.and_then(|connection| match connection.addresses()? {
        Some(addresses) => Cluster::connect(addresses, &connection.calling()?),
        None if Source::needs_nodes(&args.command, args.file.as_deref()) => Cluster::open(&args.local),
        None => Ok(Cluster::unstarted(&args.local)),
    });
    let script_on_stdin = matches!(&source, Source::Lines(_, name) if name == Source::STDIN);
    let mut lab = match open(cluster, console, interrupted.clone(), script_on_stdin) {
        Ok(lab) => lab,
        Err(status) => return status,
    };
    if matches!(source, Source::Terminal) {
        let greeting = greeting(&lab.cluster, context.as_ref().map(|context| &*context.value));
        lab.console.say(greeting);
    }
    shell::run(source, &mut lab, args.keep_going, history_file(), &interrupted)
}

/// What commands work on, once there is a cluster.
fn open(
    cluster: Result<Cluster, ClusterError>,
    mut console: Console,
    interrupted: Arc<AtomicBool>,
    script_on_stdin: bool,
) -> Result<Lab, Status> {
    let opened = cluster.and_then(|mut cluster| {
        cluster.interrupted = interrupted.clone();
        // One for each node, and two for nodes that join.
        let threads = cluster.ports().len() + 2;
        let pool =
            rayon::ThreadPoolBuilder::new().num_threads(threads).thread_name(|at| format!("caller {at}")).build();
        let pool = pool.map_err(|error| ClusterError::NotOurs(format!("cannot start threads: {error}")))?;
        let caller = caller(&cluster)?.until(&interrupted);
        Ok((cluster, pool, caller))
    });
    match opened {
        Ok((cluster, pool, caller)) => Ok(Lab {
            watches: Watches::default(),
            cluster,
            console,
            seeing: Seeing::default(),
            interrupted,
            pool,
            caller,
            script_on_stdin,
            guard: None,
            ended_by: None,
            tokens: BTreeMap::new(),
        }),
        Err(error) => {
            console.error(&error.to_string());
            let is_usage = matches!(error, ClusterError::Settings(_));
            Err(console.end("", if is_usage { Status::Usage } else { Status::Unavailable }))
        }
    }
}

/// `synod help` about what the shell's `help` knows: its commands, and the chapters of the guide.
fn explain(topic: &str) -> Status {
    let text = match command::parse(&format!("help {topic}")) {
        Ok(Some(Command { work: Work::Say(text) | Work::Help(text), .. })) => text,
        // Only the shell's `help` begins so.
        Ok(_) => String::new(),
        Err(error) => {
            // Nowhere is left to complain if stderr is closed.
            _ = writeln!(output::stderr(), "error: {error}");
            return Status::Usage;
        }
    };
    output::print(&text, "")
}

/// `synod status`: the shell's command of this name, of a cluster that runs; again and again if wanted.
fn status(args: &StatusArgs) -> Status {
    const CLEAR: &str = "\x1b[H\x1b[2J";
    let interrupted = Arc::new(AtomicBool::new(false));
    if let Err(error) = signal_hook::flag::register(signal_hook::consts::SIGINT, interrupted.clone()) {
        log::warn!("Ctrl-C will end this at once: {error}");
    }
    let mut lab = match open(running(&args.connection), Console::new(args.output), interrupted.clone(), false) {
        Ok(lab) => lab,
        Err(status) => return status,
    };
    let clears = args.output == Output::Text && io::stdout().is_terminal();
    loop {
        if args.watch.is_some() && clears {
            lab.console.raw(CLEAR);
        }
        let status = lab.run(&command::lab::status::command());
        let Some(pause) = args.watch.filter(|_| status != Status::Unwritten) else { return status };
        let until = Instant::now() + Duration::from_secs_f64(pause);
        while Instant::now() < until {
            if interrupted.load(Ordering::Relaxed) || lab.is_reader_gone() {
                return status;
            }
            thread::sleep(Duration::from_millis(20).min(until.saturating_duration_since(Instant::now())));
        }
    }
}

/// The running cluster that is meant; without any address the one of the shell on this machine.
fn running(args: &ConnectArgs) -> Result<Cluster, ClusterError> {
    let connection = Connection::find_or_local(args)?;
    Cluster::connect(connection.addresses()?.unwrap_or_default(), &connection.calling()?)
}

/// The client that calls the services for this shell, under a name that no other shell has.
fn caller(cluster: &Cluster) -> Result<Caller, ClusterError> {
    let fence = fence_of_environment().map_err(ClusterError::NotOurs)?;
    let random = getrandom::u64().map_err(|error| ClusterError::NotOurs(format!("no random numbers: {error}")))?;
    Ok(Caller::new(cluster, format!("shell-{:012x}", random >> 16), fence))
}

fn greeting(cluster: &Cluster, context: Option<&str>) -> String {
    let ports: Vec<String> = cluster.ports().iter().map(ToString::to_string).collect();
    let whose = match context {
        _ if cluster.is_own() => "started".to_owned(),
        Some(context) => format!("of the context '{context}' found running"),
        None => "found running".to_owned(),
    };
    format!(
        "Synod: {} nodes {whose}, on ports {}. Type help, or try: set value 5 on {}",
        ports.len(),
        ports.join(" "),
        ports.first().map_or("8000", String::as_str)
    )
}

/// Where the prompt remembers lines, if there is a prompt and a home.
fn history_file() -> Option<PathBuf> {
    let home = place::state_home()?;
    if !io::stdin().is_terminal() {
        return None;
    }
    if let Err(error) = std::fs::create_dir_all(&home) {
        log::debug!("no history is kept: {}: {error}", home.display());
    }
    Some(home.join("synod_history"))
}
