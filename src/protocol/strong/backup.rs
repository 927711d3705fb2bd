//! Online backup: reads the services' state at one log index, chunk by chunk, while the log keeps growing.
//!
//! The state is a copy that shares structure with the current state, so it costs only as much as is written meanwhile.
//! The node keeps one such copy until its last chunk is read, another backup starts, no chunk is requested for a
//! minute, or an hour has passed.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::{Bytes, any_u64};

pub use crate::compat::in_strong_backup::*;
use crate::service::Services;

/// The size of a piece; only its last row may exceed it. The node answers nothing else while it cuts one.
const CHUNK_BYTES: usize = if crate::config::TESTING { 50 } else { 256 << 10 };
/// After so many ticks without a call a backup has been given up.
const PATIENCE_TICKS: u64 = 6000;
/// After so many ticks it ends in any case: the copy costs the more, the more is written meanwhile.
const MOST_TICKS: u64 = if crate::config::TESTING { 3 * PATIENCE_TICKS } else { 60 * PATIENCE_TICKS };

/// Serves the pieces of one backup at a time.
#[derive(Debug, Clone, Default)]
pub(super) struct BackupSource {
    kept: Option<BackupState>,
}

/// The state that a backup reads.
#[derive(Debug, Clone)]
struct BackupState {
    state: Services,
    begun_ticks: u64,
    asked_ticks: u64,
}

/// The result of `cluster.backup`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct BackupChunk {
    #[serde(deserialize_with = "any_u64")]
    pub epoch: u64,
    #[serde(deserialize_with = "any_u64")]
    pub counter: u64,
    pub generation: u64,
    pub rows: Bytes,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Bytes>,
}

impl BackupSource {
    /// The next piece, after the one that returned `from`; without it, the first one of the present state.
    pub(super) fn piece(&mut self, from: Option<&[u8]>, services: &Services, now: u64) -> Option<BackupChunk> {
        if from.is_none() {
            self.kept = Some(BackupState { state: services.clone(), begun_ticks: now, asked_ticks: now });
        }
        let kept = self.kept.as_mut()?;
        kept.asked_ticks = now;
        let at = kept.state.applied();
        // What is next begins with the counter, so that the pieces of two backups are never mixed.
        let begin = at.counter.to_le_bytes();
        let after = from.map_or(Some(&[0_u8; 0][..]), |from| from.strip_prefix(&begin))?;
        let page = kept.state.page(after, CHUNK_BYTES)?;
        let next = page.next.map(|next| Bytes([&begin[..], &next].concat()));
        if next.is_none() {
            self.kept = None;
        }
        Some(BackupChunk { epoch: at.epoch, counter: at.counter, generation: 0, rows: Bytes(page.rows), next })
    }

    /// Forgets a state that no client reads any more.
    pub(super) fn on_tick(&mut self, now: u64) {
        self.kept.take_if(|kept| kept.asked_ticks + PATIENCE_TICKS < now || kept.begun_ticks + MOST_TICKS < now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::snapshot::Builder;
    use crate::strong::Strong;
    use crate::strong::snapshots::tests::Alone;

    /// A node whose keys do not fit into one piece, nor into two.
    fn with_many_pieces() -> Alone {
        let mut alone = Alone::new();
        (0..20).for_each(|key| alone.put_key(&format!("key {key}")));
        alone
    }

    fn first(alone: &mut Alone) -> BackupChunk {
        alone.strong.piece(None).unwrap()
    }

    #[test]
    fn the_pieces_are_one_state_while_the_log_goes_on() {
        let mut alone = with_many_pieces();
        let before = alone.strong.services().clone();
        let (mut builder, mut piece) = (Builder::default(), first(&mut alone));
        let mut pieces = 1;
        loop {
            builder.add(&piece.rows.0).unwrap();
            assert_eq!(piece.counter, before.applied().counter);
            let Some(next) = piece.next else { break };
            alone.put_key(&format!("key {}", 2 * pieces));
            piece = alone.strong.piece(Some(&next.0)).unwrap();
            pieces += 1;
        }
        assert!(pieces > 5, "{pieces}");
        assert_eq!(builder.finish().unwrap().state_hash(), before.state_hash());
        assert!(alone.strong.backup.kept.is_none(), "all of it was read");
    }

    #[test]
    fn a_state_is_kept_for_one_backup_and_for_a_minute() {
        let mut alone = with_many_pieces();
        let old = first(&mut alone).next.unwrap();
        alone.put(1);
        let new = first(&mut alone).next.unwrap();
        assert!(alone.strong.piece(Some(&old.0)).is_none(), "another backup has begun");
        assert!(alone.strong.piece(Some(&[])).is_none() && alone.strong.piece(Some(&[255; 20])).is_none());
        assert!(alone.strong.piece(Some(&new.0)).is_some());
        let again = first(&mut alone).next.unwrap();
        (0..=PATIENCE_TICKS).for_each(|_| alone.step(Strong::on_tick));
        assert!(alone.strong.piece(Some(&again.0)).is_none(), "no call came for a minute");
    }

    #[test]
    fn a_state_is_not_kept_for_ever() {
        let mut alone = with_many_pieces();
        let next = first(&mut alone).next.unwrap();
        let mut ticks = 0;
        // The same piece again and again.
        while alone.strong.piece(Some(&next.0)).is_some() {
            (0..PATIENCE_TICKS).for_each(|_| alone.step(Strong::on_tick));
            ticks += PATIENCE_TICKS;
            assert!(ticks <= 2 * MOST_TICKS);
        }
        assert!(ticks > MOST_TICKS, "{ticks}");
    }
}
