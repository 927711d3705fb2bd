//! The whole program `synod`: `client/` holds the nodes' entry points and all tools, as well as the shell.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`repl`] | the shell and its commands, which `synod status` runs too |
//! | [`serve`] | `serve` and `up` |
//! | [`admin`] | subcommands for operators: `doctor`, `backup`, `certs` and others |
//! | [`mod@bench`] | benchmarks |
//! | [`simulate`] | `sim`, `explore` and `museum` |
//!
//! Each of these defines its own arguments, and [`args`] lists them. The other modules are shared and import none of
//! them: [`connection`] finds the running cluster that options name, and [`cluster`] starts and calls nodes.

mod admin;
mod args;
mod bench;
mod cluster;
mod connection;
mod console;
mod data_dir;
mod duration;
mod grade;
mod home;
mod interrupt;
mod lessons;
mod logging;
mod output;
mod port;
mod process;
#[cfg(test)]
mod record;
mod repl;
mod screen;
mod serve;
mod simulate;
mod status;
mod table;
mod tls;
mod value;

use std::io::Write;
use std::process::ExitCode;

use args::{Action, Args};
use clap::CommandFactory;
use cluster::sharing;
use repl::runner::supervisor;
use status::Status;

fn main() -> ExitCode {
    let helper = match std::env::args_os().nth(1).unwrap_or_default().to_str() {
        Some(supervisor::ARGUMENT) => supervisor::run(),
        Some(sharing::ARGUMENT) => sharing::keep(),
        _ => return run(&Args::from_process()),
    };
    if let Err(error) = helper {
        _ = writeln!(output::stderr(), "error: a helper process of the shell has failed: {error}");
        return Status::Refused.into();
    }
    Status::Done.into()
}

fn run(args: &Args) -> ExitCode {
    // Simulated nodes suffer faults on purpose, so their warnings are shown only on request.
    let quiet = match &args.action {
        Some(Action::Sim(_)) => "off,synod::args=warn,synod::output=error,synod::simulate=error",
        Some(Action::Explore(_) | Action::Museum(_)) => {
            "off,synod::args=warn,synod::output=error,synod::simulate::explore=error"
        }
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
    if let Err(why) = args::variables::check_unknown(Args::command) {
        _ = writeln!(output::stderr(), "error: {why}; nothing was done");
        logging::finish();
        return Status::Usage.into();
    }
    let status = match &args.action {
        None => repl::run(&args.shell),
        Some(Action::Serve(args)) => serve::serve(args),
        Some(Action::Reload(args)) => serve::reload::run(args),
        Some(Action::Status(args)) => repl::status::run(args),
        Some(Action::Config(args)) => admin::config::run(args),
        Some(Action::Up(args)) => serve::up(args),
        Some(Action::Sim(args)) => simulate::run(args),
        Some(Action::Explore(args)) => simulate::explore::run(args),
        Some(Action::Museum(args)) => simulate::explore::print_museum(args),
        Some(Action::Backup(args)) => admin::backup::run(args),
        Some(Action::Restore(args)) => admin::backup::restore(args),
        Some(Action::Report(args)) => admin::report::run(args),
        Some(Action::Init(args)) => admin::init::run(args),
        Some(Action::Export(args)) => admin::export::run(args),
        Some(Action::Import(args)) => admin::import::run(args),
        Some(Action::Bench(args)) => bench::run(args),
        Some(Action::Grade(args)) => grade::run(args),
        Some(Action::Lab { action }) => grade::lab(action),
        Some(Action::Credentials { action }) => admin::credentials::run(action),
        Some(Action::Man(args)) => admin::manual::write_pages(Args::command(), args),
        Some(Action::Completions { shell }) => admin::manual::write_completions(Args::command(), *shell),
        Some(Action::Certs { action }) => admin::certs::run(action),
        Some(Action::Help { topic }) => repl::help(&topic.join(" ")),
        Some(Action::Check(args)) => return admin::check::run(args),
        Some(Action::Recover(args)) => return admin::recover::run(args),
        Some(Action::Doctor(args)) => return admin::doctor::run(args),
        Some(Action::Verify(args)) => return admin::verify::run(args),
    };
    logging::finish();
    if matches!(args.action, Some(Action::Bench(_) | Action::Sim(_) | Action::Grade(_))) && interrupt::has_occurred() {
        interrupt::exit();
    }
    status.into()
}
