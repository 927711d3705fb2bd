//! `outcome`: looks up the outcome of a write by its request ID.

use serde_json::json;
use synod::api::OutcomeAnswer;
use synod::protocol::faults::RESULT_EVICTED;

use crate::repl::command::{Definition, Ended, Lab, Status, one_line};

pub(crate) const COMMAND: Definition = Definition {
    usage: "outcome <request>",
    summary: "look up the outcome of a write",
    help: "\
Every write of this shell has a request ID, and is applied at most once however
often it is retried. If the outcome of a write is unknown, the error message
gives its ID. Look it up here once a majority is up again.

Example:
  outcome shell-5f3a91c20b7d/3",
    parse: |words| words.only_text("request ID", |lab, request| outcome(lab, request)),
    takes_node: true,
    ..Definition::COMMON
};

fn outcome(lab: &mut Lab, request: &str) -> Ended {
    let outcome: OutcomeAnswer = lab.caller.read("synod.outcome", |options| (request, options))?.answer;
    let request = one_line(request);
    lab.console.put("applied", json!(outcome.applied));
    let refusal = outcome.fault_string.filter(|_| outcome.fault_code != Some(RESULT_EVICTED.code));
    match (outcome.applied, refusal) {
        (true, Some(fault)) => lab.console.say(format!("{request} was rejected: {fault}")),
        (true, None) => lab.console.say_good(format!("{request} was applied.")),
        (false, _) => lab.console.say(format!("{request} has not been applied so far.")),
    }
    Ok(Status::Done)
}
