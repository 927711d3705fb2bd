//! Runs the golden scripts in `tests/data/scripts/flood`.

use crate::Out;
use crate::overlay::Message as Any;
use crate::overlay::flood::{Flood, Message};
use crate::overlay::script::{Scripted, empty, format_items};
use crate::types::RequestId;

impl Scripted for Flood {
    fn describe_message(message: &Any) -> Option<String> {
        let Any::Flood(message) = message else { return None };
        Some(match message {
            Message::Hello {} | Message::Welcome { .. } => return None,
            Message::Query { key, time_to_live, .. } => format!("Query({key}, {time_to_live} to live)"),
            Message::Hit { version, .. } => format!("Hit({}.{})", version.stamp.counter, version.stamp.node),
            Message::Forget { key, upto, .. } => format!("Forget({key} up to {}.{})", upto.counter, upto.node),
            Message::Forgot { .. } => "Forgot".to_owned(),
        })
    }

    fn describe_keys(&self) -> String {
        format_items(self.items())
    }

    fn show(&self) -> String {
        let neighbours: Vec<String> = self.neighbours().map(|node| node.to_string()).collect();
        format!("neighbours {}", neighbours.join(" "))
    }

    fn join_or_leave(&mut self, _: &str, _: RequestId, _: u64, _: &mut Out) -> bool {
        false
    }
}

synod_testkit::scripts! { empty::<Flood>(), "flood":
    a_query_spreads_and_dies
    beyond_the_time_to_live
    newest_of_two_holders
    removal_reaches_all_holders
    the_holder_is_down
}
