//! Describes the overlays' messages and records for traces.

use std::borrow::Cow;

use super::{Key, Message, Record, Stamp};
use crate::description::{Description, shortened};

impl Message {
    pub(crate) fn about(&self) -> Description {
        let about = Description::new(self.name(), None);
        let key = self.key().map(|key| describe_key(key, None));
        Description { note: key.map(Cow::Owned), ..about }
    }
}

impl Record {
    pub(crate) fn about(&self) -> Description {
        match self {
            Self::Hold { shelf, item } => {
                let note = describe_key(&item.key, Some(item.version.stamp));
                let about = Description::named("overlay.hold", format!("{} in {}", note, shelf.name()));
                Description { value: item.version.value.as_ref().map(shortened), ..about }
            }
            Self::Release { shelf, key } => {
                Description::named("overlay.release", format!("{} in {}", describe_key(key, None), shelf.name()))
            }
            Self::Membership { joined: true } => Description::named("overlay.join", "joins the ring"),
            Self::Reserve { shelf, upto } => {
                Description::named("overlay.reserve", format!("numbers up to {upto} in {}", shelf.name()))
            }
            Self::Membership { joined: false } => Description::named("overlay.leave", "leaves the ring"),
        }
    }
}

fn describe_key(key: &Key, stamp: Option<Stamp>) -> String {
    let shown: String = key.as_str().chars().take(40).flat_map(char::escape_debug).collect();
    match stamp {
        Some(stamp) => format!("'{shown}' {}.{}", stamp.counter, stamp.node),
        None => format!("'{shown}'"),
    }
}
