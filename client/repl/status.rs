//! `synod status`: the shell's `status` command for a running cluster, once or periodically.

use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::connection::{ConnectArgs, Connection};
use crate::console::Console;
use crate::output::Output;
use crate::repl::command;
use crate::repl::lab::Lab;
use crate::repl::shell::Executor;
use crate::status::Status;

/// Whose status to show, and how often.
#[derive(Clone, Debug, PartialEq, clap::Args)]
pub(crate) struct StatusArgs {
    /// The cluster; without any address that of the shell on this machine.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// Refresh at this interval until Ctrl-C.
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = "1", value_parser = to_interval)]
    pub(crate) watch: Option<f64>,

    /// Show the replicated log even in a lab whose store is empty.
    #[arg(long)]
    pub(crate) log: bool,

    /// The output format.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    pub(crate) output: Output,
}

/// Parses the refresh interval, in seconds.
fn to_interval(text: &str) -> Result<f64, String> {
    match text.parse().ok().or_else(|| Some(crate::duration::with_units(text)?.as_secs_f64())) {
        Some(seconds) if (0.1..=3600.0).contains(&seconds) => Ok(seconds),
        _ => Err("expected a number of seconds from 0.1 to 3600, or a duration such as 500ms".to_owned()),
    }
}

pub(crate) fn run(args: &StatusArgs) -> Status {
    const CLEAR: &str = "\x1b[H\x1b[2J";
    let interrupted = Arc::new(AtomicBool::new(false));
    if let Err(error) = signal_hook::flag::register(signal_hook::consts::SIGINT, interrupted.clone()) {
        log::warn!("cannot install the SIGINT handler, so Ctrl-C will exit immediately: {error}");
    }
    let mut lab =
        match Lab::open(Connection::open(&args.connection), Console::new(args.output), interrupted.clone(), false) {
            Ok(lab) => lab,
            Err(status) => return status,
        };
    let clears = args.output == Output::Text && io::stdout().is_terminal();
    loop {
        if args.watch.is_some() && clears {
            lab.console.raw(CLEAR);
        }
        let status = lab.run(&command::lab::status::command(args.log));
        let Some(interval) = args.watch.filter(|_| status != Status::Unwritten) else { return status };
        let until = Instant::now() + Duration::from_secs_f64(interval);
        while Instant::now() < until {
            if interrupted.load(Ordering::Relaxed) || lab.is_reader_gone() {
                return status;
            }
            thread::sleep(Duration::from_millis(20).min(until.saturating_duration_since(Instant::now())));
        }
    }
}

pub(crate) const EXAMPLES: &str = "\
Examples:
  synod status                                       the shell's local cluster
  synod status --watch                               every second, until Ctrl-C
  synod status --connect 10.0.0.1:7001 --user alice --output json";
