//! A sample state, for the tests of this crate and of those that store or simulate it.

use super::Services;
use super::command::{Action, Command};
use super::reply::Position;

/// A state with three keys of this value. Different values give different states.
#[must_use]
pub fn state(value: &str) -> Services {
    let mut services = Services::default();
    for (counter, key) in (1..).zip(["a", "b", "text"]) {
        let action = Action::KvPut { key, value, fence: None };
        let command = Command { request: None, time_ms: 0, author: 1, action };
        services.apply(Position { epoch: 1, counter }, &command.encode(), &mut Vec::new());
    }
    services
}
