//! No fencing token or item ID is issued twice, even if the log that issued it is gone.
//!
//! A lab's `restart --all` discards the log, and a forced recovery may lose its end. Clients may still hold the numbers
//! that it issued. So a node that discards its log first saves the highest of them in its
//! [`Cluster`](crate::cluster::Cluster), which every message carries and every receiver merges. A forced recovery
//! saves a number that the lost log cannot have reached. A new leader has heard from a majority, and so from a node that
//! had the last committed entry. Before any other command, it appends an [`Action::Skip`] past those numbers.
//!
//! A lab's new generation begins with the initial members, who need not be those that issued the last numbers. So the
//! node that restarts the lab collects the numbers from a majority of the present members, and passes them on. If it
//! reaches no majority, it adds a [margin](Issued::with_margin).
//!
//! # Caveats
//!
//! A forced recovery keeps the entries that a member has but does not know to be committed, with the numbers that they
//! issue. Those entries may be acknowledged writes, whose clients hold the numbers. They may also be a deposed leader's,
//! whose successor gave the same numbers to lost writes. No remaining directory tells the two cases apart.
//!
//! [`Action::Skip`]: super::command::Action::Skip

use super::Services;
use super::command::V12;
use super::locks::{EndedWait, Now};
use super::restore::MIN_SKIP;
use crate::cluster::Issued;

impl Issued {
    /// Bounds for a log that was at these numbers when it was last seen, and may have gone on since.
    #[must_use]
    pub const fn with_margin(self) -> Self {
        Self { token: self.token + MIN_SKIP, item: self.item + MIN_SKIP }
    }
}

impl Services {
    /// The numbers that this state has issued or skipped.
    #[must_use]
    pub fn issued(&self) -> Issued {
        let state = &*self.state;
        // Earlier command versions do not record the last item's ID, but it is a log index.
        let item = if (1..V12).contains(&self.version()) { state.applied.counter } else { state.ext.last_item };
        Issued { token: state.locks.last_token, item }
    }

    /// Continues counting after these numbers. If that skips tokens, all grants and waits end, as in a restore: a holder
    /// may share its token with a client of the discarded log, or may have released its lock there.
    pub(super) fn skip(&mut self, issued: Issued, ended: &mut Vec<EndedWait>) {
        if issued.token > self.state.locks.last_token {
            self.state.locks.expire(Now { time_ms: u64::MAX, ..self.now() }, u64::MAX, ended);
        }
        let Issued { token, item } = self.issued().merged(issued);
        (self.state.locks.last_token, self.state.ext.last_item) = (token, item);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::command::{Action, Command};
    use crate::service::reply::{LockStatus, Notice, Position, Reply};

    const PUT: Action<'static> = Action::QueuePut { name: "q", value: "<int>1</int>", fence: None };

    fn apply(services: &mut Services, action: Action<'_>) -> Reply {
        let at = Position { epoch: 1, counter: services.applied().counter + 1 };
        services.apply(at, &Command { request: None, time_ms: 0, author: 1, action }.encode(), &mut Vec::new())
    }

    fn put(services: &mut Services) -> u64 {
        apply(services, PUT).wrote().unwrap().id.unwrap()
    }

    fn token(services: &mut Services, name: &str) -> u64 {
        match apply(services, Action::LockTake { name, owner: "o", ttl_ms: 9, wait_ms: 0, token: None }) {
            Reply::Lock { standing: LockStatus::Held { token, .. }, .. } => token,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn counting_continues_after_the_skipped_numbers_and_never_goes_back() {
        let mut services = Services::default();
        apply(&mut services, Action::Skip { issued: Issued { token: 3, item: 70 } });
        assert_eq!((token(&mut services, "a"), put(&mut services)), (4, 71));
        services = Services::restore(&services.snapshot()).unwrap();
        apply(&mut services, Action::Skip { issued: Issued { token: 1, item: 1 } });
        assert_eq!((token(&mut services, "b"), put(&mut services)), (5, 72));
        assert_eq!(services.queue_list("q", 0, 9).entries.iter().map(|(id, _)| *id).collect::<Vec<_>>(), [71, 72]);
        assert_eq!(services.highest_number(), 72);
    }

    #[test]
    fn items_of_an_earlier_command_version_count_as_issued() {
        let mut services = Services::default();
        assert_eq!((put(&mut services), put(&mut services)), (1, 2));
        assert_eq!(services.issued().item, 2);
        apply(&mut services, Action::Skip { issued: Issued::default() });
        assert_eq!((services.version(), services.issued().item, put(&mut services)), (V12, 2, 4));
    }

    #[test]
    fn a_skip_ends_all_grants_and_grants_no_waiter_a_skipped_token() {
        let (mut services, mut notices) = (Services::default(), Vec::new());
        assert_eq!(token(&mut services, "a"), 1);
        apply(&mut services, Action::LockTake { name: "a", owner: "waiter", ttl_ms: 9, wait_ms: 900, token: None });
        let action = Action::Skip { issued: Issued { token: 50, item: 0 } };
        let overdue = Command { request: None, time_ms: 100, author: 1, action };
        services.apply(Position { epoch: 1, counter: 3 }, &overdue.encode(), &mut notices);
        assert!(services.locks_list().is_empty());
        assert!(!notices.iter().any(|it| matches!(it, Notice::Lock { standing: LockStatus::Held { .. }, .. })));
        assert_eq!(token(&mut services, "a"), 51);
    }
}
