//! `synod doctor`: diagnoses a running cluster and suggests fixes.

mod healing;
pub(crate) mod probe;
mod repair;
pub(crate) mod rules;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use probe::Observation;
use repair::{RankedNode, Repair, Step};
use rules::{Finding, Severity};
use serde_json::json;
use synod::protocol::text::shell_word;

use crate::cluster::{Cluster, ClusterError};
use crate::connection::{ConnectArgs, Connection};
use crate::console::{Console, one_line};
use crate::output::{Output, quoted};
use crate::status::Status;

/// Which cluster to look at.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct DoctorArgs {
    /// The cluster; without any address that of the shell on this machine.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// The output format.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    pub(crate) output: Output,
}

pub(crate) fn run(args: &DoctorArgs) -> ExitCode {
    let mut console = Console::new(args.output);
    let (mut given, mut connected) = (Vec::new(), None);
    let cluster = Connection::find_or_local(&args.connection).and_then(|connection| {
        given = connection.addresses()?.unwrap_or_default().to_vec();
        let (calling, _) = connected.insert((connection.calling()?, options_of(&connection)));
        let processes = if given.len() > 1 { probe::query_all(&given, calling) } else { Vec::new() };
        Cluster::connect(&probe::entry_points(&processes).unwrap_or_else(|| given.clone()), calling)
    });
    if let (Err(ClusterError::NoNode(_)), Some((calling, _))) = (&cluster, &connected) {
        let now = probe::stopped(&given, calling).iter().map(|address| Step::service("start", None, address)).collect();
        print_repair(&mut console, &Repair { now, ..Repair::default() });
    }
    let cluster = match cluster {
        Ok(cluster) => cluster,
        Err(error) => return error.report(&mut console).into(),
    };
    let mut observation = probe::probe(&cluster);
    let repair = connected.map_or_else(Repair::default, |(calling, options)| {
        // An address that only routes to a node, such as a tunnel, does not mean that the node has moved.
        given.retain(|address| !cluster.is_route(address));
        probe::add_other_processes(&mut observation, &given, &calling);
        repair::plan(&observation, &options)
    });
    let findings = rules::findings(&observation);
    print_findings(&mut console, &observation, &findings, &repair);
    let (word, code) = match findings.first().map(|finding| finding.severity) {
        None => ("healthy", 0),
        Some(Severity::Warning) => ("warnings", 1),
        Some(Severity::Error) => ("errors", 2),
    };
    // The doctor's result overrides the status fields that every shell command writes to its JSON output.
    console.put("status", json!(word));
    console.put("exit_code", json!(code));
    match console.end("doctor", Status::Done) {
        Status::Done => ExitCode::from(code),
        unwritten => unwritten.into(),
    }
}

/// Formats the command-line options with which a suggested command connects to the cluster as the doctor did.
fn options_of(connection: &Connection) -> String {
    let user = connection.user.as_ref().map(|user| format!(" --user {}", shell_word(&user.value)));
    let files = [("tls-ca", &connection.tls_ca), ("client-cert", &connection.client_cert)];
    let files = files.map(|(name, file)| file.as_ref().map(|file| format!(" --{name} {}", quoted(&file.value))));
    user.into_iter().chain(files.into_iter().flatten()).collect()
}

fn print_repair(console: &mut Console, Repair { checks, now, forced, init, otherwise, survivors }: &Repair) {
    let check = "First check that each of these nodes runs on its own directory. If a disk is not mounted, or --data is \
                 wrong, stop the node, correct that, and start it again, which loses nothing:";
    print_steps(console, "checks", check, checks);
    print_steps(console, "repair", "Run this, and then 'synod doctor' again:", now);
    let force = "Only if the directories are right, and no disk has the missing state any more, force a recovery:";
    print_steps(console, "forced_recovery", force, forced);
    print_steps(console, "init", "Only if these nodes have never been a cluster, create one:", init);
    console.put("survivors", json!(survivors));
    if !survivors.is_empty() {
        console.tell("The survivors, the best first:");
    }
    for RankedNode { node, holds } in survivors {
        let has_more = (holds.epoch, holds.entry) > (survivors[0].holds.epoch, survivors[0].holds.entry);
        let warning = if has_more { "; its log is newer than the best one's, so back its directory up" } else { "" };
        console.tell(format!("  node {node} {holds}{warning}"));
    }
    let last = "Only if this persists, the unreachable machines are lost, and you can spare the data to discard:";
    print_steps(console, "last_resort", last, otherwise);
}

/// Prints commands under `title`. In the JSON output they are the value of `member`.
fn print_steps(console: &mut Console, member: &'static str, title: &str, steps: &[Step]) {
    console.put(member, json!(steps));
    if !steps.is_empty() {
        console.tell(title);
    }
    for Step { node, address, command, loses_data } in steps {
        let node = node.map(|node| format!("node {node} at ")).unwrap_or_default();
        let location = address.as_ref().map(|address| format!("  # on {node}{address}")).unwrap_or_default();
        let warning = if *loses_data { "; may lose acknowledged writes" } else { "" };
        console.tell(format!("  {}", one_line(&format!("{command}{location}{warning}"))));
    }
}

fn print_findings(console: &mut Console, observation: &Observation, findings: &[Finding], repair: &Repair) {
    for finding in findings {
        console.say_bad(one_line(&finding.to_string()));
    }
    if observation.foreign().next().is_some() {
        for probe::Process { address, status } in &observation.processes {
            let (id, revision) = (
                status.cluster_id.as_deref().unwrap_or("without ID"),
                status.log.as_ref().map_or(0, |log| log.applied),
            );
            console.tell(one_line(&format!("node {} at {address}: cluster {id}, revision {revision}", status.node)));
        }
    }
    print_repair(console, repair);
    let answer: Vec<String> =
        observation.nodes.iter().filter(|node| node.report.is_ok()).map(|node| node.id.to_string()).collect();
    let summary = format!("{} of {} members reachable: {}", answer.len(), observation.nodes.len(), answer.join(", "));
    match findings {
        [] => console.say_good(format!("healthy: {summary}")),
        _ => console.tell(summary),
    }
    let node = |node: &probe::Node| json!({ "node": node.id.number(), "address": node.address, "answers": node.report.is_ok() });
    console.put("nodes", json!(observation.nodes.iter().map(node).collect::<Vec<_>>()));
    console.put("findings", json!(findings));
}

pub(crate) const EXAMPLES: &str = "\
Each line is a finding: severity, problem and suggested fix. Errors come first.
The commands that repair them follow, ordered by what they can lose. 'systemctl'
stands for however you stop and start a node. Give the addresses of all nodes, so
that their clusters are compared. A cluster is healthy only if every member is
ready and has just completed a linearizable read.

Exit codes: 0 healthy, 1 warnings, 2 errors (or invalid arguments), 3 no node reachable.

Examples:
  synod doctor                                       the shell's local cluster
  synod doctor --connect 10.0.0.1:7001,10.0.0.2:7001 --user alice
  synod doctor --context prod --output json";
