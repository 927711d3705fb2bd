//! `synod explore` and `synod museum`: the [lessons](crate::lessons) without a cluster.

use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use log::error;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use synod::rpc::http::{Options, Server};
use synod::sim::manual::{Session, Setup};
use synod::sim::museum::{self, Exhibit};
use synod::sim::{MAX_NODES, Protocol};

use crate::lessons::{Explorer, Pages};
use crate::output;
use crate::repl::command::traces;
use crate::screen;
use crate::status::Status;

/// The run with which the page begins.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ExploreArgs {
    /// A run saved from the page, a 'synod sim' trace, or a Paxos trace saved from the shell.
    #[arg(value_name = "FILE", conflicts_with_all = ["protocol", "nodes", "museum"])]
    pub(crate) file: Option<PathBuf>,

    /// The protocol: paxos, bully, log, eventual, register, dht or tpc.
    #[arg(long, value_name = "NAME", default_value_t)]
    pub(crate) protocol: Protocol,

    /// Number of nodes.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_NODES)))]
    pub(crate) nodes: u32,

    /// Start with the counterexample for this mistake; 'synod museum' lists them.
    #[arg(long, value_name = "NAME", value_parser = museum::find, conflicts_with_all = ["protocol", "nodes"])]
    pub(crate) museum: Option<&'static Exhibit>,

    /// The port of the page on 127.0.0.1 [default: a free one].
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
}

/// What to show of the museum.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct MuseumArgs {
    /// The mistake to show; without it, all are listed.
    #[arg(value_name = "NAME", value_parser = museum::find)]
    pub(crate) exhibit: Option<&'static Exhibit>,
}

/// The largest file that the page can open: traces of seeds have megabytes.
const MAX_FILE_BYTES: usize = 64 << 20;

/// Serves the page until Ctrl-C or SIGTERM.
pub(crate) fn run(args: &ExploreArgs) -> Status {
    let explorer = match begin(args) {
        Ok(explorer) => explorer,
        Err(why) => return fail(Status::Usage, &why),
    };
    let port = args.port.unwrap_or(0);
    let options = Options { loopback_only: true, max_body_bytes: MAX_FILE_BYTES, ..Options::default() };
    let opened = Signals::new([SIGINT, SIGTERM]).and_then(|signals| {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        Ok((signals, Server::open(listener, options, Arc::new(Pages::standalone(explorer)))?))
    });
    let (mut signals, server) = match opened {
        Ok(opened) => opened,
        Err(why) => {
            return fail(Status::Unavailable, &format!("cannot listen on port {port}: {why}; try another --port"));
        }
    };
    let status =
        output::print(&format!("Open http://{}/ in a browser. Press Ctrl-C to stop.\n", server.local_addr()), "");
    if status == Status::Done {
        signals.forever().next();
    }
    server.close(Duration::ZERO);
    status
}

/// `synod museum`
pub(crate) fn print_museum(args: &MuseumArgs) -> Status {
    match traces::museum::text(args.exhibit) {
        Ok(text) if screen::page(&Vec::from_iter(text.lines().map(str::to_owned))) => Status::Done,
        Ok(text) => output::print(&text, ""),
        Err(why) => fail(Status::Unavailable, &why),
    }
}

fn fail(status: Status, why: &str) -> Status {
    error!("{why}");
    status
}

fn begin(args: &ExploreArgs) -> Result<Explorer, String> {
    match (&args.file, args.museum) {
        (Some(file), _) => {
            let text =
                synod_base::text::read_up_to(file, synod_base::text::MAX_DATA_BYTES).map_err(|why| why.to_string());
            text.and_then(|text| Explorer::of_file(&text)).map_err(|why| format!("{}: {why}", file.display()))
        }
        (None, Some(exhibit)) => Explorer::of_exhibit(exhibit),
        (None, None) => Ok(Explorer::new(Session::new(Setup::new(args.protocol, args.nodes)?))),
    }
}

pub(crate) const EXAMPLES: &str = "\
Examples:
  synod explore
  synod explore --protocol bully --nodes 3
  synod explore --museum broken-promise
  synod explore sim-42.jsonl

'synod help exploring' describes the page and its files.";

pub(crate) const MUSEUM_EXAMPLES: &str = "\
Examples:
  synod museum
  synod museum value-not-adopted";
