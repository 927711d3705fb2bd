//! `outcome`: what became of a write.

use serde_json::json;
use synod::api::OutcomeAnswer;
use synod::protocol::faults::RESULT_EVICTED;

use crate::repl::command::{Definition, Ended, Lab, Status, one_line};

pub(crate) const COMMAND: Definition = Definition {
    usage: "outcome <request>",
    summary: "what became of a write",
    help: "\
Every write of this shell has a request id, and is done once however often it
has to be sent. When no node could say how a write ended, the message names
its id; ask for it here as soon as a majority is up again.

Example:
  outcome shell-5f3a91c20b7d/3",
    parse: |words| words.only_text("request", |lab, request| outcome(lab, request)),
    ..Definition::COMMON
};

fn outcome(lab: &mut Lab, request: &str) -> Ended {
    let outcome: OutcomeAnswer = lab.caller.read("synod.outcome", |options| (request, options))?.answer;
    let request = one_line(request);
    lab.console.put("applied", json!(outcome.applied));
    let refusal = outcome.fault_string.filter(|_| outcome.fault_code != Some(RESULT_EVICTED.code));
    match (outcome.applied, refusal) {
        (true, Some(fault)) => lab.console.say(format!("{request} was refused: {fault}")),
        (true, None) => lab.console.say_good(format!("{request} was done.")),
        (false, _) => lab.console.say(format!("{request} was not done so far.")),
    }
    Ok(Status::Done)
}
