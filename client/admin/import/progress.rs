//! Finds out which queue items and posts an earlier run of the same import has written.
//!
//! Items and posts have no names, so an equal value in the cluster may be another client's. The cluster's record of
//! request IDs tells them apart. An import appends in *steps*: one per batch of posts, and one per item. Its client name
//! is a digest of all steps, and a sequence number contains the index of its step.

use synod::api::{AnyWrote, OutcomeAnswer, WriteOptions};
use synod::protocol::faults::{RESULT_EVICTED, UNKNOWN};
use xxhash_rust::xxh3::Xxh3;

use super::input::Input;
use crate::cluster::caller::Caller;
use crate::cluster::failed::Failed;

/// The lower bits of a sequence number count the attempts at one step, because a refusal uses up a number too.
const ATTEMPT_BITS: u32 = 20;

/// How far an import has come.
pub(super) struct Progress {
    client: String,
    /// The highest sequence number that was used; 0 if none was.
    sequence: u64,
    /// The number of steps that earlier runs have completed.
    pub(super) done_steps: usize,
    /// The number of steps that they may have completed. It is one more if the cluster has forgotten the last outcome.
    pub(super) possible_steps: usize,
    /// No post of an earlier run has a later revision.
    pub(super) revision: u64,
    /// No item of an earlier run has a higher ID.
    pub(super) item_id: u64,
}

impl Progress {
    /// Asks the cluster for the last request of this import.
    pub(super) fn of(input: &Input, caller: &mut Caller) -> Result<Self, Failed> {
        let (client, revision, item_id) = (client_name(input), u64::MAX, u64::MAX);
        let mut progress = Self { client, sequence: 0, done_steps: 0, possible_steps: 0, revision, item_id };
        if input.queues.is_empty() && input.posts.is_empty() {
            return Ok(progress);
        }
        let Some(last) = progress.outcome(caller, u64::MAX)?.and_then(|outcome| outcome.last) else {
            return Ok(progress);
        };
        let outcome = progress.outcome(caller, last)?;
        let fault = outcome.as_ref().and_then(|outcome| outcome.fault_code);
        let was_refused = fault.is_some_and(|code| code != RESULT_EVICTED.code);
        progress.sequence = last;
        let last_step = (last >> ATTEMPT_BITS) as usize;
        progress.done_steps = last_step + usize::from(outcome.is_some() && !was_refused);
        progress.possible_steps = last_step + usize::from(!was_refused);
        match outcome.and_then(|outcome| outcome.answer) {
            Some(AnyWrote::Wrote(wrote)) => {
                progress.revision = wrote.counter;
                progress.item_id = wrote.id.unwrap_or(u64::MAX);
            }
            Some(AnyWrote::Txn(txn)) => progress.revision = txn.counter,
            Some(AnyWrote::Lock(_)) | None => {}
        }
        Ok(progress)
    }

    /// `None` if the cluster no longer has a record of the request.
    fn outcome(&self, caller: &mut Caller, sequence: u64) -> Result<Option<OutcomeAnswer>, Failed> {
        let request = format!("{}/{sequence}", self.client);
        match caller.read("synod.outcome", |options| (&request, options)) {
            Err(failed) if failed.is(UNKNOWN) => Ok(None),
            outcome => Ok(Some(outcome?.answer)),
        }
    }

    /// Returns a function that sets the request ID of a step's write. The steps must be written in order.
    pub(super) fn next_request(&mut self, step: usize) -> impl Fn(WriteOptions) -> WriteOptions + use<> {
        self.sequence = self.sequence.max((step as u64) << ATTEMPT_BITS) + 1;
        let request = format!("{}/{}", self.client, self.sequence);
        move |options| WriteOptions { request: Some(request.clone()), ..options }
    }
}

fn client_name(input: &Input) -> String {
    let mut digest = Xxh3::new();
    let mut add = |text: &str| {
        digest.update(&(text.len() as u64).to_le_bytes());
        digest.update(text.as_bytes());
    };
    for (queue, values) in &input.queues {
        for value in values {
            add(queue);
            add(value.as_str());
        }
    }
    // No queue has an empty name.
    add("");
    input.posts.iter().for_each(|post| add(post));
    format!("import-{:032x}", digest.digest128())
}
