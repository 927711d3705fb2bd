//! Runs the golden scripts in `tests/data/scripts/dht`.

use crate::Out;
use crate::overlay::Message as Any;
use crate::overlay::chord::{Chord, Message};
use crate::overlay::script::{Scripted, empty, format_items};
use crate::types::RequestId;

impl Scripted for Chord {
    fn describe_message(message: &Any) -> Option<String> {
        let Any::Dht(message) = message else { return None };
        if message.is_upkeep() {
            return None;
        }
        Some(match message {
            Message::Find { .. } => "Find".to_owned(),
            Message::Next { .. } => "Next".to_owned(),
            Message::Found { .. } => "Found".to_owned(),
            Message::Fetch { key, .. } => format!("Fetch({key})"),
            Message::Held { version, .. } => match version {
                Some(version) => format!("Held({}.{})", version.stamp.counter, version.stamp.node),
                None => "Held(nothing)".to_owned(),
            },
            Message::Copies { items, .. } => {
                let of = |version: &crate::overlay::Version| {
                    version.value.as_ref().map_or_else(|| "removed".to_owned(), |value| format!("'{value}'"))
                };
                let items: Vec<String> =
                    items.iter().map(|item| format!("{} = {}", item.key, of(&item.version))).collect();
                format!("Copies({})", items.join(", "))
            }
            Message::Copied { .. } => "Copied".to_owned(),
            Message::Leaving {} => "Leaving".to_owned(),
            _ => return None,
        })
    }

    fn describe_keys(&self) -> String {
        format_items(self.items())
    }

    fn show(&self) -> String {
        let rows = self.virtuals().iter().map(|table| {
            let before = table.predecessor.map_or_else(|| "-".to_owned(), |(point, _)| point.node.to_string());
            let next: Vec<String> = table.successors.iter().map(|point| point.node.to_string()).collect();
            format!("{} behind {before}, before {}", table.at, next.join(" "))
        });
        rows.collect::<Vec<_>>().join("\n")
    }

    fn join_or_leave(&mut self, name: &str, request: RequestId, deadline_ticks: u64, out: &mut Out) -> bool {
        match name {
            "leave" => self.leave(request, deadline_ticks, out),
            _ => self.join(request, deadline_ticks, out),
        }
        true
    }
}

synod_testkit::scripts! { empty::<Chord>(), "dht":
    a_key_has_three_owners
    next_node_replaces_a_failed_owner
    owners_that_missed_a_set_are_repaired
    removed_stays_removed
    routes_end_at_the_same_owner
    the_last_of_a_ring_keeps_its_keys
    both_sides_of_a_partition_stay_available
    leaving_node_hands_off_its_keys
}
