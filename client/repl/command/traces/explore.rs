//! `explore`: prints the address of the explorer on a lab node.

use serde_json::json;
use synod::sim::museum::{self, EXHIBITS};
use synod_server::site::EXPLORER;

use crate::repl::command::{Command, Definition, Ended, Failed, Lab, Status, and};

pub(crate) const COMMAND: Definition = Definition {
    usage: "explore [mistake]",
    summary: "deliver each message by hand, in a browser",
    help: "\
Prints the address of the explorer, where you deliver, drop and duplicate the
messages of a simulated cluster, and can undo every step. With a name from the
'museum', it opens that counterexample. Your nodes are not affected.

Without a lab, run 'synod explore'. See also 'help exploring'.

Examples:
  explore
  explore broken-promise",
    parse: |words| {
        let exhibit = words.optional_text("mistake")?.as_deref().map(museum::find).transpose();
        let name = exhibit.map_err(|why| words.error(&why))?.map(|exhibit| exhibit.name);
        Ok(Command::new(format!("explore{}", and(name)), name, run))
    },
    complete: |typed| typed.first(&EXHIBITS.iter().map(|exhibit| exhibit.name).collect::<Vec<_>>()),
    ..Definition::COMMON
};

fn run(lab: &mut Lab, exhibit: &Option<&'static str>) -> Ended {
    let found = lab.cluster.candidates(None).find(|(_, member)| member.service.get(EXPLORER).is_ok());
    let site = found.map(|(_, member)| lab.cluster.site(member));
    let site =
        site.ok_or_else(|| Failed::refused("this needs a lab, and an administrator; run 'synod explore' instead"))?;
    let url = format!("{site}{EXPLORER}{}", exhibit.map(|name| format!("?exhibit={name}")).unwrap_or_default());
    lab.console.say(format!("Open {url} in a browser."));
    lab.console.put("url", json!(url));
    Ok(Status::Done)
}
