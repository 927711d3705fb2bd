//! Online backup: reads the services' state at one log index, chunk by chunk, while the log keeps growing.
//!
//! The state is a copy that shares structure with the current state, so it costs only as much as is written meanwhile.
//! The node keeps one such copy until its last chunk is read, another backup starts, no chunk is requested for a
//! minute, or an hour has passed.
//!
//! A *stale* backup is for a cluster that commits nothing any more. It reads the state at the end of one node's log. It
//! keeps no copy, so a node that can change nothing still serves it, and it fails if that log changes.

pub use synod_api::cluster::BackupChunk;
use synod_xmlrpc::Bytes;

use super::Replica;
use crate::log::entries::Command;
use crate::log::state::DurableState;
use crate::service::reply::Position;
use crate::service::{Services, command};

/// The target size of a backup chunk; the last row may go beyond it. Chunks are kept small, because the node serves no
/// other call while it builds one.
const CHUNK_BYTES: usize = if crate::config::TESTING { 50 } else { 256 << 10 };
/// A backup is abandoned after this many ticks without a request for a chunk.
const IDLE_TIMEOUT_TICKS: u64 = 6000;
/// The maximum duration of a backup, in ticks. It is limited because the backup's copy of the state grows with every
/// write made meanwhile.
const MAX_AGE_TICKS: u64 = if crate::config::TESTING { 3 * IDLE_TIMEOUT_TICKS } else { 60 * IDLE_TIMEOUT_TICKS };

/// Serves the chunks of one backup at a time.
#[derive(Debug, Clone, Default)]
pub(super) struct BackupSource {
    kept: Option<BackupState>,
}

/// The state that a backup reads.
#[derive(Debug, Clone)]
struct BackupState {
    state: Services,
    begun_ticks: u64,
    request_ticks: u64,
}

impl BackupSource {
    /// The chunk at the cursor `from`; without a cursor, the first chunk of the current state.
    pub(super) fn chunk(&mut self, from: Option<&[u8]>, services: &Services, now: u64) -> Option<BackupChunk> {
        if from.is_none() {
            self.kept = Some(BackupState { state: services.clone(), begun_ticks: now, request_ticks: now });
        }
        let kept = self.kept.as_mut()?;
        kept.request_ticks = now;
        let at = kept.state.applied();
        // The cursor begins with the revision, so that the chunks of two backups are never mixed.
        let begin = at.counter.to_le_bytes();
        let after = from.map_or(Some(&[0_u8; 0][..]), |from| from.strip_prefix(&begin))?;
        let page = kept.state.page(after, CHUNK_BYTES)?;
        let next = page.next.map(|next| Bytes([&begin[..], &next].concat()));
        if next.is_none() {
            self.kept = None;
        }
        Some(BackupChunk { epoch: at.epoch, counter: at.counter, generation: 0, rows: Bytes(page.rows), next })
    }

    /// Drops the state of an abandoned or expired backup.
    pub(super) fn on_tick(&mut self, now: u64) {
        self.kept
            .take_if(|kept| kept.request_ticks + IDLE_TIMEOUT_TICKS < now || kept.begun_ticks + MAX_AGE_TICKS < now);
    }
}

/// The chunk of a stale backup at the cursor `from`; without a cursor, the first one.
#[must_use]
pub fn stale_chunk(strong: &Replica, from: Option<&[u8]>) -> Option<BackupChunk> {
    let state = replay(strong.services().clone(), strong.log().durable())?;
    let Position { epoch, counter } = state.applied();
    let begin = [epoch.to_le_bytes(), counter.to_le_bytes()].concat();
    let page = state.page(from.unwrap_or(&begin[..]).strip_prefix(&begin[..])?, CHUNK_BYTES)?;
    let next = page.next.map(|next| Bytes([begin, next].concat()));
    Some(BackupChunk { epoch, counter, generation: 0, rows: Bytes(page.rows), next })
}

/// Applies the rest of the log to `state`. This includes the entries beyond the commit index: that index lags, so they
/// may have been acknowledged to clients. `None` if an entry is missing, or is of a later version.
#[must_use]
pub fn replay(mut state: Services, log: &DurableState) -> Option<Services> {
    for counter in state.applied().counter + 1..=log.length() {
        let entry = log.entries.get(counter)?;
        let bytes: &[u8] = if let Command::Service(bytes) = &entry.command { bytes } else { &[] };
        if command::version(bytes) > command::VERSION {
            return None;
        }
        state.apply(Position { epoch: entry.epoch.round, counter }, bytes, &mut Vec::new());
    }
    Some(state)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::snapshot::Builder;
    use crate::strong::snapshots::tests::SingleNode;

    /// A node whose keys need more than two chunks.
    fn node_with_many_keys() -> SingleNode {
        let mut alone = SingleNode::new();
        (0..20).for_each(|key| alone.put_key(&format!("key {key}")));
        alone
    }

    fn first_chunk(alone: &mut SingleNode) -> BackupChunk {
        alone.strong.chunk(None).unwrap()
    }

    #[test]
    fn backup_chunks_are_consistent_under_concurrent_writes() {
        let mut alone = node_with_many_keys();
        let before = alone.strong.services().clone();
        let (mut builder, mut chunk) = (Builder::default(), first_chunk(&mut alone));
        let mut chunks = 1;
        loop {
            builder.add(&chunk.rows.0).unwrap();
            assert_eq!(chunk.counter, before.applied().counter);
            let Some(next) = chunk.next else { break };
            alone.put_key(&format!("key {}", 2 * chunks));
            chunk = alone.strong.chunk(Some(&next.0)).unwrap();
            chunks += 1;
        }
        assert!(chunks > 5, "{chunks}");
        assert_eq!(builder.finish().unwrap().state_hash(), before.state_hash());
        assert!(alone.strong.backup.kept.is_none(), "the state is dropped after the last chunk");
    }

    #[test]
    fn backup_ends_on_new_backup_or_idle_timeout() {
        let mut alone = node_with_many_keys();
        let old = first_chunk(&mut alone).next.unwrap();
        alone.put(1);
        let new = first_chunk(&mut alone).next.unwrap();
        assert!(alone.strong.chunk(Some(&old.0)).is_none(), "another backup has begun");
        assert!(alone.strong.chunk(Some(&[])).is_none() && alone.strong.chunk(Some(&[255; 20])).is_none());
        assert!(alone.strong.chunk(Some(&new.0)).is_some());
        let again = first_chunk(&mut alone).next.unwrap();
        (0..=IDLE_TIMEOUT_TICKS).for_each(|_| alone.step(Replica::on_tick));
        assert!(alone.strong.chunk(Some(&again.0)).is_none(), "no call came for a minute");
    }

    #[test]
    fn stale_backup_ends_when_the_log_changes() {
        let mut alone = node_with_many_keys();
        let next = stale_chunk(&alone.strong, None).unwrap().next.unwrap();
        assert!(stale_chunk(&alone.strong, Some(&next.0)).is_some());
        alone.put(1);
        assert!(stale_chunk(&alone.strong, Some(&next.0)).is_none());
    }

    #[test]
    fn backup_ends_at_maximum_age() {
        let mut alone = node_with_many_keys();
        let next = first_chunk(&mut alone).next.unwrap();
        let mut ticks = 0;
        // Requests the same chunk repeatedly.
        while alone.strong.chunk(Some(&next.0)).is_some() {
            (0..IDLE_TIMEOUT_TICKS).for_each(|_| alone.step(Replica::on_tick));
            ticks += IDLE_TIMEOUT_TICKS;
            assert!(ticks <= 2 * MAX_AGE_TICKS);
        }
        assert!(ticks > MAX_AGE_TICKS, "{ticks}");
    }
}
