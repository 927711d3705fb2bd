//! `xray`: shows which nodes can reach a quorum, and which single crash would prevent that.

use serde_json::json;
use synod::api::{LinkRow, Status as NodeStatus};
use synod::protocol::types::Instance;
use synod::rpc::client::CallError;
use synod::rpc::xray::{Report, observe};

use crate::repl::command::{Arguments, Command, Definition, Ended, Failed, Lab, Status, UsageError, and, word_of};
use crate::screen;

pub(crate) const COMMAND: Definition = Definition {
    usage: "xray [instance]",
    summary: "show which nodes can reach a quorum",
    help: "\
For Paxos, the replicated log and the registers, on each side of a partition:
shows which nodes can reach a quorum, and which single crash would prevent
that. Then shows the state of a Paxos instance ('default' unless you name one):
chosen, open or undecidable, and why.

Watch for: the x-ray has a global view, which no node has. So it can show that
a value is chosen before any node has learned it.

Examples:
  xray
  xray colour",
    parse,
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let name = words.optional_text("instance")?;
    let instance = name.as_deref().map(str::parse::<Instance>).transpose();
    let instance = instance.map_err(|error| words.error(&error.to_string()))?.unwrap_or_default();
    words.end("after the instance")?;
    Ok(Command::new(format!("xray{}", and(name.as_deref().map(word_of))), instance, xray))
}

fn xray(lab: &mut Lab, instance: &Instance) -> Ended {
    let answers = lab.ask_each(&lab.cluster.all_ports(), |member| {
        let status: NodeStatus = member.quick.call("status", &(instance,))?;
        let links: Option<Vec<LinkRow>> = member.quick.call("lab.link.list", &()).ok();
        Ok::<_, CallError>((status, links))
    });
    let reports: Vec<Report<'_>> = answers
        .iter()
        .filter_map(|(_, answer)| answer.as_ref().ok())
        .map(|(status, links)| Report { status, links: links.as_deref() })
        .collect();
    if let (true, Some((port, Err(error)))) = (reports.is_empty(), answers.first()) {
        return Err(Failed::of(*port, error));
    }
    let xray = observe(&reports, instance).xray();
    lab.console.put_all(json!(xray));
    for side in &xray.sides {
        lab.console.say(xray.heading(side));
        for finding in &side.findings {
            for line in screen::labelled(&format!("  {:<10} ", finding.protocol.title()), &finding.text) {
                if finding.deciders.is_empty() { lab.console.say_bad(line) } else { lab.console.say(line) }
            }
        }
    }
    for node in &xray.down {
        lab.console.say_bad(format!("{node} is not responding."));
    }
    lab.console.say(format!("Instance {instance}: {} {}", xray.instance.what, xray.instance.why));
    Ok(Status::Done)
}
