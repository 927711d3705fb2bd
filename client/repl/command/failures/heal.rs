//! `heal`: heals all links.

use serde_json::json;
use synod::control::network;

use super::refuse_paused;
use crate::repl::command::{Command, Definition, Ended, Lab, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "heal",
    summary: "heal all links",
    help: "\
Undoes 'partition', 'cut', 'delay' and 'drop'. Lost messages stay lost: the
protocols must recover by themselves.

Example:
  heal",
    parse: |_| Ok(Command::new("heal", (), heal)),
    ..Definition::COMMON
};

fn heal(lab: &mut Lab, (): &()) -> Ended {
    refuse_paused(lab, lab.cluster.ports())?;
    let healed = network::heal(&lab.cluster)?;
    lab.console.put("healed", json!(healed));
    lab.console.say_good(match healed {
        0 => "No links to heal.".to_owned(),
        1 => "Healed 1 link.".to_owned(),
        _ => format!("Healed {healed} links."),
    });
    Ok(Status::Done)
}
