//! `synod grade init`: infers a Paxos lab file from a run of the submission.
//!
//! 1. `recording` starts the servers behind proxies, and records one proposal of the submission's own client.
//!    If its value could also be a ballot, `substitution` repeats the proposal with another.
//! 2. `calls` follows the proposed value through the recording to identify the calls.
//! 3. `ballots` replays Prepare and Accept with other numbers. That reveals the ballot, the report of an accepted value,
//!    and the rejections, none of which one undisturbed proposal shows.
//! 4. `read` replays Accept without Commit, to distinguish the chosen value from the accepted one.
//! 5. `shape` writes the messages as patterns, and the handshake checks the result.

mod ballots;
mod calls;
mod guess;
mod read;
mod recording;
mod shape;
mod substitution;

use std::io::{self, Write};
use std::path::Path;

use synod_xmlrpc::Value;

use self::recording::Recording;
use crate::args::InitArgs;
use crate::engine::{Lab, Options};
use crate::labs::paxos::Paxos;
use crate::report::printable;
use crate::rubric::Deductions;
use crate::servers::{Settings, Stop, Submission, supervisor};
use crate::wire::from_text;
use crate::wire::message::{DEFAULT_PATH, Endpoint};
use crate::wire::transport::Transport;

/// The number of random schedules for servers without instances, which need new processes for each schedule.
const FEW_SCHEDULES: usize = 40;

/// Returns the inferred lab file.
pub(crate) fn run(args: &InitArgs) -> Result<String, Stop> {
    if args.start.is_empty() {
        return guess::lab_file(&args.urls).map_err(Stop::Setup);
    }
    if args.value.is_empty() {
        return Err(Stop::Setup("--value must not be empty; give the value that the client proposes".to_owned()));
    }
    let mut servers = servers_table(args);
    let mut recording = Recording::make(&prepare(&servers, |_| {})?, args)?;
    let proposal = substitution::find_proposal(&mut recording)?;
    let read = read::infer(&mut recording, &proposal)?;
    let chosen = read::chosen_in_response(&mut recording, &proposal)?;
    let votes = ballots::infer(&mut recording, &proposal)?;
    let outbid = ballots::outbid_response(&mut recording, &proposal, &votes.ballot)?;
    let failures = [recording.call_without_peers(&proposal.propose.exchange)?, outbid];
    if recording.is_slow {
        servers += "sleep_scale = 0.01\n";
    }

    let request = &proposal.propose.exchange.request;
    let path = Some(request.path.clone()).filter(|path| request.transport == Transport::XmlRpc && path != DEFAULT_PATH);
    let endpoint = Endpoint { transport: request.transport, path };
    let mut lines = vec![format!("transport = \"{}\"", endpoint.transport)];
    lines.extend(endpoint.path.iter().map(|path| format!("path = {}", quoted(path))));
    lines.push(proposal.propose_key(&recording, chosen, failures.iter().flatten()));
    lines.extend(votes.keys);
    lines.extend(proposal.commit_key());
    lines.push(read.clone().unwrap_or_else(|| "# read = { call = \"get()\", yes = \"value\" }".to_owned()));
    lines.extend(matches!(from_text(&proposal.value), Value::Int(_)).then(|| "kinds = [\"int\"]".to_owned()));
    lines.extend(proposal.instance.is_none().then(|| format!("schedules = {FEW_SCHEDULES}")));
    let is_fixed = recording.cluster.servers.submission().why_not_count(5).is_some();
    let unsupported =
        [is_fixed.then_some("two-down"), proposal.instance.is_none().then_some("instances"), Some("reset")];
    lines.push(rubric(&unsupported.into_iter().flatten().collect::<Vec<_>>()));
    let text = format!("{}\n[servers]\n{servers}", lines.join("\n"));
    drop(recording);

    match read.map(|_| verify(&text, &servers, endpoint)) {
        Some(Ok(())) => inform("The servers pass the handshake with this lab file."),
        Some(Err(Stop::Interrupted)) => return Err(Stop::Interrupted),
        Some(Err(stop)) => inform(&format!("warning: this lab file needs a correction. {}", stop.located_in(&text))),
        None => inform("warning: no file or response showed the chosen value; complete the key `read`"),
    }
    Ok(text)
}

/// The rubric of a new lab, without the cases that its servers do not support.
fn rubric(unsupported: &[&str]) -> String {
    let Deductions { safety, liveness } = Deductions::RECOMMENDED;
    let cases: String = unsupported.iter().flat_map(|id| [", ", id, " = 0"]).collect();
    format!("rubric = {{ safety = {safety}, liveness = {liveness}{cases} }}\n")
}

fn servers_table(args: &InitArgs) -> String {
    let list = |items: &[String]| format!("[{}]", items.iter().map(|item| quoted(item)).collect::<Vec<_>>().join(", "));
    let start = if let [command] = &args.start[..] { quoted(command) } else { list(&args.start) };
    let keys = [
        ("count", args.count.map(|count| count.to_string())),
        ("build", args.build.as_deref().map(quoted)),
        ("start", Some(start)),
        ("addresses", (!args.urls.is_empty()).then(|| list(&args.urls))),
    ];
    keys.into_iter().filter_map(|(key, value)| Some(format!("{key} = {}\n", value?))).collect()
}

fn prepare(servers: &str, adjust: impl FnOnce(&mut Settings)) -> Result<Submission, Stop> {
    let mut settings: Settings = toml::from_str(servers).map_err(|error| Stop::Setup(error.message().to_owned()))?;
    if ![3, 5].contains(&settings.count()) {
        return Err(Stop::Setup(format!("a Paxos lab has 3 or 5 servers, not {}", settings.count())));
    }
    settings.client_passes_peers = settings.address(1).is_none();
    adjust(&mut settings);
    let interrupted = supervisor::stop_flag().map_err(Stop::cannot("install the Ctrl-C handler"))?;
    Submission::prepare(&settings, Path::new("."), interrupted)
}

fn verify(text: &str, servers: &str, endpoint: Endpoint) -> Result<(), Stop> {
    let lab = Paxos::parse(text, Options { endpoint: endpoint.clone(), ..Options::default() }).map_err(Stop::Setup)?;
    let adjust = |it: &mut Settings| (it.endpoint, it.client_passes_peers) = (Some(endpoint), lab.passes_peers());
    lab.start(&prepare(servers, adjust)?).map(drop)
}

/// A TOML string on one line.
fn quoted(text: &str) -> String {
    if text.contains(['"', '\\']) && !text.contains(|letter: char| letter == '\'' || letter.is_control()) {
        return format!("'{text}'");
    }
    // JSON's escapes are also TOML's.
    serde_json::Value::from(text).to_string()
}

/// Prints to stderr, because stdout carries the lab file.
fn inform(message: &str) {
    _ = writeln!(io::stderr(), "{}", printable(message));
}
