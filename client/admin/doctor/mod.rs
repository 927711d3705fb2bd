//! `synod doctor`: diagnoses a running cluster and suggests fixes.

pub(crate) mod probe;
pub(crate) mod rules;
#[cfg(test)]
mod tests;

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use probe::Observation;
use rules::{Finding, Severity};
use serde_json::json;

use crate::connection::{ConnectArgs, Connection};
use crate::console::{Console, one_line};
use crate::output::Output;
use crate::repl::lab::Lab;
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
    let cluster = Connection::open(&args.connection);
    let mut lab = match Lab::open(cluster, Console::new(args.output), Arc::new(AtomicBool::new(false)), false) {
        Ok(lab) => lab,
        Err(status) => return status.into(),
    };
    let observation = probe::probe(&lab);
    let findings = rules::findings(&observation);
    tell(&mut lab.console, &observation, &findings);
    let worst = findings.first().map(|finding| finding.severity);
    let (word, code) = match worst {
        None => ("healthy", 0),
        Some(Severity::Warning) => ("warnings", 1),
        Some(Severity::Error) => ("errors", 2),
    };
    // In place of how a command of the shell ends.
    lab.console.put("status", json!(word));
    lab.console.put("exit_code", json!(code));
    match lab.console.end("doctor", Status::Done) {
        Status::Done => ExitCode::from(code),
        unwritten => unwritten.into(),
    }
}

fn tell(console: &mut Console, observation: &Observation, findings: &[Finding]) {
    for finding in findings {
        console.say_bad(one_line(&finding.to_string()));
    }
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

Exit codes: 0 healthy, 1 warnings, 2 errors (or invalid arguments), 3 no node reachable.

Examples:
  synod doctor                                       the shell's local cluster
  synod doctor --connect 10.0.0.1:7001,10.0.0.2:7001 --user alice
  synod doctor --context prod --output json";
