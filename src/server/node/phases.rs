//! Save before send: the order in which a batch of effects is carried out, by the driver and in simulations.
//!
//! The protocols emit a save before everything that depends on it. So what precedes a batch's first save may leave at
//! once, and all the rest waits until the batch is durable.

/// What an effect does, as far as its order is concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// A record that must be synced.
    Save,
    /// A record or journal line that nothing waits for.
    Note,
    /// A change to a decided file.
    File,
    /// A message to a peer.
    Message,
    /// The result of a client's call.
    Result,
    /// A result that names a chosen value, whose file the client may read next.
    Decision,
    /// A response to a peer, or a local read. It may show the state after the whole batch.
    Response,
    /// A response that also reports notes, which a crash of the process must then not undo.
    Report,
    /// A report that also covers the decided files.
    Confirmation,
}

/// How urgent the write of a batch's records is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Write {
    /// They may stay buffered.
    Deferred,
    /// They are written now.
    Unsynced,
    /// They are written and synced.
    Synced,
}

/// A batch of effects in five phases. If the write fails, the phases after it must not run.
#[derive(Debug)]
pub struct Phases<T> {
    /// Phase 1: the messages that precede the first save.
    pub messages: Vec<T>,
    /// Phase 2: the results that precede the first save.
    pub results: Vec<T>,
    /// Phase 3: the records, for one transaction, and the changes to files.
    pub writes: Vec<T>,
    /// Phase 4: what waits for that transaction.
    pub after_write: Vec<T>,
    /// Phase 5: what also waits for the decided files.
    pub after_files: Vec<T>,
    /// How phase 3 writes.
    pub write: Write,
}

impl<T> Phases<T> {
    /// Sorts a batch into its phases, each in the batch's order. `has_pending_file` is whether an earlier batch has left
    /// a decided file unwritten.
    pub fn of(batch: impl IntoIterator<Item = (Class, T)>, mut has_pending_file: bool) -> Self {
        let (messages, results, writes, after_write, after_files) = Default::default();
        let mut phases = Self { messages, results, writes, after_write, after_files, write: Write::Deferred };
        for (class, effect) in batch {
            let follows_save = phases.write == Write::Synced;
            let phase = match class {
                Class::Save | Class::Note | Class::File => &mut phases.writes,
                Class::Confirmation => &mut phases.after_files,
                Class::Decision if has_pending_file => &mut phases.after_files,
                Class::Response | Class::Report => &mut phases.after_write,
                _ if follows_save => &mut phases.after_write,
                Class::Message => &mut phases.messages,
                Class::Result | Class::Decision => &mut phases.results,
            };
            phase.push(effect);
            has_pending_file |= class == Class::File;
            phases.write = phases.write.max(match class {
                Class::Save => Write::Synced,
                Class::Decision | Class::Report | Class::Confirmation => Write::Unsynced,
                Class::Note | Class::File | Class::Message | Class::Result | Class::Response => Write::Deferred,
            });
        }
        phases
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{prop, proptest};

    use super::Class::{Confirmation, Decision, File, Message, Note, Report, Response, Save};
    use super::{Class, Phases, Write};

    const ALL: &[Class] = &[Save, Note, File, Message, Class::Result, Decision, Response, Report, Confirmation];

    proptest! {
        #[test]
        fn each_effect_waits_for_exactly_what_it_depends_on(
            batch in prop::collection::vec(prop::sample::select(ALL), 0..12),
            has_pending_file in prop::bool::ANY,
        ) {
            let Phases { messages, results, writes, after_write, after_files, write } =
                Phases::of(batch.iter().copied().zip(0_usize..), has_pending_file);
            let all = [&messages, &results, &writes, &after_write, &after_files];
            assert!(all.iter().all(|phase| phase.is_sorted()));
            assert_eq!(write == Write::Synced, batch.contains(&Save));
            for (at, &class) in batch.iter().enumerate() {
                assert_eq!(all.into_iter().flatten().filter(|&&it| it == at).count(), 1);
                let is_early = messages.contains(&at) || results.contains(&at);
                let follows = |earlier| batch[..at].contains(&earlier);
                assert!(!(is_early && follows(Save)), "save before send");
                match class {
                    Save | Note | File => assert!(writes.contains(&at)),
                    Message | Class::Result => assert!(is_early || follows(Save) && after_write.contains(&at)),
                    Decision => assert_eq!(after_files.contains(&at), has_pending_file || follows(File)),
                    Response | Report => assert!(after_write.contains(&at)),
                    Confirmation => assert!(after_files.contains(&at)),
                }
                assert!(write > Write::Deferred || !matches!(class, Decision | Report | Confirmation));
            }
        }
    }
}
