//! Runs the golden scripts in `tests/data/scripts/index`.

use crate::Out;
use crate::overlay::Message as Any;
use crate::overlay::index::{Index, Message};
use crate::overlay::script::{Scripted, empty, format_items};
use crate::types::RequestId;

impl Scripted for Index {
    fn describe_message(message: &Any) -> Option<String> {
        let Any::Index(message) = message else { return None };
        Some(match message {
            Message::Claim { .. } => return None,
            Message::Ask { key, .. } => format!("Ask({key})"),
            Message::Holder { entry: Some(entry), .. } => format!("Holder({})", entry.node),
            Message::Holder { entry: None, .. } => "Holder(no node)".to_owned(),
            Message::Enter { key, .. } => format!("Enter({key})"),
            Message::Strike { key, .. } => format!("Strike({key})"),
            Message::Entered { done: true, .. } => "Entered".to_owned(),
            Message::Entered { done: false, .. } => "Entered(not)".to_owned(),
            Message::Fetch { key, .. } => format!("Fetch({key})"),
            Message::Held { version: Some(_), .. } => "Held(a value)".to_owned(),
            Message::Held { version: None, .. } => "Held(nothing)".to_owned(),
            Message::Drop { key, .. } => format!("Drop({key})"),
        })
    }

    /// Serial numbers begin at a random value, so they are not shown.
    fn describe_keys(&self) -> String {
        let bare = |items: &crate::overlay::items::Items| {
            let all = format_items(items);
            all.split(", ").map(|item| item.split(" (").next().unwrap_or_default().to_owned()).collect::<Vec<_>>()
        };
        let entries: Vec<String> =
            self.directory().iter().map(|(key, version)| format!("{key} → {}", version.stamp.node)).collect();
        let entries = if entries.is_empty() { String::new() } else { format!("; entries: {}", entries.join(", ")) };
        format!("{}{entries}", bare(self.items()).join(", "))
    }

    fn show(&self) -> String {
        format!("the index is {}", self.server())
    }

    fn join_or_leave(&mut self, _: &str, _: RequestId, _: u64, _: &mut Out) -> bool {
        false
    }
}

synod_testkit::scripts! { empty::<Index>(), "index":
    key_moves_to_its_last_writer
    all_nodes_restart
    the_holder_is_down
    the_index_is_down
    two_hops
}
