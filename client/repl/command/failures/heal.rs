//! `heal`: mends all links.

use serde_json::json;

use super::count_on_all;
use crate::repl::command::{Command, Definition, Ended, Lab, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "heal",
    summary: "mend all links",
    help: "\
Ends what 'partition', 'cut', 'delay' and 'drop' did. Messages that were lost
stay lost: the protocols have to cope.

Example:
  heal",
    parse: |_| Ok(Command::new("heal", (), heal)),
    ..Definition::COMMON
};

fn heal(lab: &mut Lab, (): &()) -> Ended {
    let healed = count_on_all(lab, "lab.link.heal", "healed")?;
    lab.console.put("healed", json!(healed));
    lab.console.say_good(match healed {
        0 => "No link was broken.".to_owned(),
        1 => "1 link is mended.".to_owned(),
        _ => format!("{healed} links are mended."),
    });
    Ok(Status::Done)
}
