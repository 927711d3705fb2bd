//! The status of a node's election, log and services.

pub use synod_api::cluster::StrongStatus;

use super::Replica;

impl Replica {
    /// The state of the election, the log and the services, for observers.
    pub fn status(&self) -> StrongStatus {
        let (status, durable) = (self.bully().status(), self.log().durable());
        let (leader, epoch) = self.leader().unzip();
        let textbook = self.bully().is_textbook().then_some(true);
        StrongStatus {
            leader,
            epoch,
            state: format!("{:?}", status.state).to_lowercase(),
            eligible: status.eligible,
            hears: status.hears.into_iter().collect(),
            member: self.is_member(),
            learner: self.is_learner(),
            votes: self.log().votes() && !self.is_learner(),
            length: durable.length(),
            committed: durable.committed,
            applied: self.applied(),
            snapshot: durable.snapshot.as_ref().map_or(0, |snapshot| snapshot.slot),
            state_hash: format!("{:016x}", self.services().state_hash()),
            waiting: self.waiting() as u64,
            kv: self.services().kv_usage(),
            instance_limit: Some(self.services().instance_limit_or_default()),
            has_data: Some(self.services().has_data()),
            textbook,
            coordinator: textbook.and_then(|_| self.bully().elected()),
            messages: self.bully().textbook_messages(),
        }
    }
}
