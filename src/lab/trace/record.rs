//! A lab node's part of the lab's record: its events in two files, which outlast its process.
//!
//! The record is derived data. It is never synced, and a node discards files that it cannot read. New events go to one
//! file; when that file is full, it replaces the other, so the record is bounded. Polls that report no chosen value are
//! omitted, because an idle lab would otherwise displace its own history.
//!
//! Besides the events of the [ring](super::ring), the record has these:
//!
//! - `Era` says how often the node has been restarted. It begins each file and each process, and follows each restart.
//! - `Gap` says that events are missing, either of one Paxos instance or of all.
//! - `State` has what the stage shows of the node.
//! - A crash is added by the lab's parent process, or else by the node's next process.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use synod_base::clock::unix_us;
use synod_protocol::description::Description;
use synod_protocol::durable::Durable;
use synod_protocol::types::{Ballot, Instance, NodeId};

use super::buffer::Entry;
use super::ring::Row;
use super::{Era, Gap, Kind, Name};

/// A file is full when it has this many events, or this many bytes.
pub const FILE_EVENTS: usize = 20_000;
const FILE_BYTES: usize = 8 << 20;
/// A file begins with this text, the record's ID and the number of its first event. Each event follows its length.
const MAGIC: &[u8; 16] = b"synod record 1\n\0";
const HEADER_BYTES: usize = MAGIC.len() + 16;
/// If more instances have a gap, one `Gap` event stands for all instances.
const MAX_INSTANCES: usize = 64;

/// The two files of one node.
#[derive(Debug, Clone)]
pub struct Files([PathBuf; 2]);

/// The numbers of the events that a node's files hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Extent {
    /// Changes whenever the numbering begins again.
    pub id: u64,
    /// The numbers of the events.
    pub numbers: Range<u64>,
}

impl Files {
    /// The files of a node that has a parent process. They lie beside the data directories, so that every node can read
    /// them. `data` is the data directory of any node of the lab.
    #[must_use]
    pub fn shared(data: &Path, node: NodeId) -> Self {
        Self([0, 1].map(|slot| data.with_file_name(format!("lab-{node}.record{slot}"))))
    }

    /// The files of a node that was started by hand.
    #[must_use]
    pub fn own(data: &Path) -> Self {
        Self([0, 1].map(|slot| data.join(format!("record{slot}"))))
    }

    /// Deletes the files.
    pub fn remove(&self) {
        self.0.iter().for_each(|path| _ = fs::remove_file(path));
    }

    /// At most `limit` events from the number `since` on, with Unix times. `None` if the node has no record.
    #[must_use]
    pub fn read(&self, since: u64, limit: usize) -> Option<(Extent, Vec<Row>)> {
        let segments = self.load();
        let extent = extent_of(&segments)?;
        let frames = segments.iter().flat_map(|segment| (segment.first..).zip(segment.frames()));
        let row = |(number, frame)| {
            let entry = Entry::decode(frame).unwrap_or_else(|| gap(Gap::Corrupt, None));
            Row::of(number, entry)
        };
        Some((extent, frames.skip_while(|(number, _)| *number < since).take(limit).map(row).collect()))
    }

    /// Records that the node's process has ended at this Unix time, unless that is recorded already.
    pub fn add_crash(&self, us: u64) {
        if let Some(mut writer) = Writer::resume(self.clone(), &self.load()) {
            writer.end_process(us);
        }
    }

    /// Discards the events of a node that is down. A running node clears its own.
    pub fn clear_if_down(&self) {
        if let Some(mut writer) = Writer::resume(self.clone(), &self.load()).filter(|writer| writer.is_down) {
            let crashed_us = writer.last_us;
            writer.clear();
            writer.end_process(crashed_us);
        }
    }

    /// The readable files, older first.
    fn load(&self) -> Vec<Segment> {
        let mut segments = Vec::new();
        // The node may replace a file between the two reads, so a mismatch is read again.
        for _ in 0..2 {
            segments = Vec::from_iter((0..2).filter_map(|slot| Segment::read(&self.0[slot], slot)));
            segments.sort_by_key(|segment| (segment.id, segment.first));
            if !matches!(&segments[..], [old, new] if (old.id, old.end()) != (new.id, new.first)) {
                return segments;
            }
        }
        segments.split_off(1)
    }
}

/// Whether an event applies to a record whose oldest event has the number `first`. When a file is full, the next file
/// begins with `Gap` events which say that the full file was discarded. They are written in advance, so they apply only
/// once that file is really gone.
#[must_use]
pub fn applies(row: &Row, first: u64) -> bool {
    let is_of_older_file = || row.name() == Name::Gap && row.about.note.as_deref() == Some(Gap::Discarded.as_str());
    row.kind != Kind::Note || row.seq <= first.saturating_add(MAX_INSTANCES as u64) || !is_of_older_file()
}

fn extent_of(segments: &[Segment]) -> Option<Extent> {
    Some(Extent { id: segments.first()?.id, numbers: segments.first()?.first..segments.last()?.end() })
}

/// The content of one file.
struct Segment {
    slot: usize,
    id: u64,
    first: u64,
    bytes: Vec<u8>,
    /// The complete events. A crash may have torn the last one.
    events: Vec<Range<usize>>,
}

impl Segment {
    fn read(path: &Path, slot: usize) -> Option<Self> {
        let mut bytes = Vec::new();
        File::open(path).ok()?.take(2 * FILE_BYTES as u64).read_to_end(&mut bytes).ok()?;
        let (id, rest) = bytes.strip_prefix(MAGIC)?.split_first_chunk()?;
        let (id, first) = (u64::from_le_bytes(*id), u64::from_le_bytes(*rest.first_chunk()?));
        let (mut events, mut at) = (Vec::new(), HEADER_BYTES);
        while let Some(length) = bytes[at..].first_chunk().map(|length| u32::from_le_bytes(*length) as usize)
            && (1..=bytes.len() - at - 4).contains(&length)
        {
            events.push(at + 4..at + 4 + length);
            at += 4 + length;
        }
        (first < 1 << 62).then_some(Self { slot, id, first, bytes, events })
    }

    const fn end(&self) -> u64 {
        self.first + self.events.len() as u64
    }

    fn frames(&self) -> impl Iterator<Item = &[u8]> {
        self.events.iter().map(|range| &self.bytes[range.clone()])
    }
}

/// Appends a node's events to its files. After a failed write it deletes them, and writes no more.
#[derive(Debug)]
pub(super) struct Writer {
    files: Files,
    file: Option<File>,
    slot: usize,
    extent: Extent,
    /// The number of the current file's first event, and that file's size.
    first: u64,
    bytes: usize,
    /// The events that wait for the store: a Paxos `Save` that is not written yet, and the driver's events after it. If
    /// the node were killed now, the save would be lost, and the lab's record must not show it or its effects.
    unsaved: Vec<Entry<'static>>,
    last_us: u64,
    is_down: bool,
    era: Option<Era>,
    state: Option<Description>,
    /// The instances that have had events since the last restart; `None` if any instance may have.
    instances: Option<BTreeSet<Instance>>,
}

impl Writer {
    /// Continues a node's record, or begins one. `durable` is the state that the node has loaded.
    pub(super) fn open(files: Files, durable: &Durable) -> Self {
        let segments = files.load();
        let mut writer = Self::resume(files.clone(), &segments).unwrap_or_else(|| {
            files.remove();
            let mut writer = Self::new(files, Extent { id: unix_us(), numbers: 0..0 });
            writer.begin_file();
            writer
        });
        writer.end_process(writer.last_us.saturating_add(1));
        writer.state = None;
        writer.append(Era::of_durable(durable).entry());

        // Find the votes that the node has stored but the record lacks. The data directory may be older than the
        // record, or a power failure may have cut off the record's end.
        let entries = segments.iter().flat_map(Segment::frames).filter_map(Entry::decode);
        let saves = entries.filter(|entry| entry.kind == Kind::Save);
        let vote = |Entry { about, .. }| Some((about.instance?, about.ballot?, about.value.is_some()));
        let recorded: BTreeSet<(Instance, Ballot, bool)> = saves.filter_map(vote).collect();
        let unrecorded = durable.instances.iter().filter(|(instance, state)| {
            let has = |ballot, with_value| recorded.contains(&((*instance).clone(), ballot, with_value));
            state.promised.is_some_and(|ballot| !has(ballot, false) && !has(ballot, true))
                || state.accepted.as_ref().is_some_and(|(ballot, _)| !has(*ballot, true))
        });
        let unrecorded = BTreeSet::from_iter(unrecorded.take(MAX_INSTANCES + 1).map(|(instance, _)| instance.clone()));
        writer.add_gaps(Gap::Earlier, Some(unrecorded).filter(|instances| instances.len() <= MAX_INSTANCES));
        writer
    }

    fn new(files: Files, extent: Extent) -> Self {
        Self {
            files,
            file: None,
            slot: 1,
            first: extent.numbers.start,
            extent,
            bytes: 0,
            unsaved: Vec::new(),
            last_us: 0,
            is_down: false,
            era: None,
            state: None,
            instances: Some(BTreeSet::new()),
        }
    }

    fn resume(files: Files, segments: &[Segment]) -> Option<Self> {
        let (newest, extent) = (segments.last()?, extent_of(segments)?);
        let bytes = newest.events.last().map_or(HEADER_BYTES, |last| last.end);
        let file = File::options().append(true).open(&files.0[newest.slot]).ok()?;
        let mut writer = Self { slot: newest.slot, first: newest.first, bytes, ..Self::new(files, extent) };
        newest.frames().filter_map(Entry::decode).for_each(|entry| writer.track(&entry));
        writer.file = Some(file);
        Some(writer)
    }

    /// `None` after a failed write.
    pub(super) fn extent(&self) -> Option<(Files, Extent)> {
        self.file.as_ref().map(|_| (self.files.clone(), self.extent.clone()))
    }

    /// Removes a partly written last event, and records the crash unless it is recorded already.
    fn end_process(&mut self, us: u64) {
        if let Some(Err(error)) = self.file.as_ref().map(|file| file.set_len(self.bytes as u64)) {
            self.give_up(&error);
        } else if !self.is_down && !self.extent.numbers.is_empty() {
            self.write(&Entry { us, ..Entry::local(Kind::Crash, Description::text("killed")) });
        }
    }

    /// Records an event, with the current time.
    pub(super) fn append(&mut self, entry: Entry<'_>) {
        let is_empty_poll = match Name::of(entry.about.name.as_deref().unwrap_or_default()) {
            Name::Learn => true,
            Name::Learned => entry.about.note.as_ref().is_some_and(|note| note.starts_with("0 ")),
            _ => false,
        };
        if is_empty_poll || self.file.is_none() {
            return;
        }
        let entry = Entry { us: unix_us(), ..entry };
        let is_of_driver = !matches!(entry.kind, Kind::Hold | Kind::Release | Kind::Lose)
            && entry.clock.iter().next().is_some()
            || Era::of_entry(&entry).is_some();
        if entry.kind == Kind::Save && entry.about.instance.is_some() || is_of_driver && !self.unsaved.is_empty() {
            self.unsaved.push(entry.into_owned());
        } else {
            self.write_with_room(&entry);
        }
    }

    /// Writes the events that have waited for the store.
    pub(super) fn on_saved(&mut self) {
        std::mem::take(&mut self.unsaved).iter().for_each(|entry| self.write_with_room(entry));
    }

    /// Records a gap in every instance that it may concern.
    pub(super) fn add_gap(&mut self, why: Gap) {
        self.on_saved();
        self.add_gaps(why, self.instances.clone().filter(|_| why != Gap::Off));
    }

    /// Discards all events; their numbers are not reused.
    pub(super) fn clear(&mut self) {
        if self.file.is_some() {
            let old = self.slot;
            self.continue_in_other_file(Gap::Cleared);
            _ = fs::remove_file(&self.files.0[old]);
            self.extent.numbers.start = self.first;
        }
    }

    fn write_with_room(&mut self, entry: &Entry<'_>) {
        let is_full = self.extent.numbers.end - self.first >= FILE_EVENTS as u64 || self.bytes >= FILE_BYTES;
        if is_full && self.file.is_some() {
            self.extent.numbers.start = self.first;
            self.continue_in_other_file(Gap::Discarded);
        }
        self.write(entry);
    }

    /// Replaces the older file with a new one. The current file will be discarded next, so the new file begins with a
    /// summary of it: the era, the gaps and the node's state.
    fn continue_in_other_file(&mut self, why: Gap) {
        self.begin_file();
        // The summary describes the past, so its events take the time of the last event.
        let us = self.last_us;
        let state = self.state.clone().map(|state| Entry::local(Kind::Tell, state));
        let gaps = gaps(why, self.instances.clone());
        for entry in self.era.map(Era::entry).into_iter().chain(gaps).chain(state) {
            self.write(&Entry { us, ..entry });
        }
    }

    fn begin_file(&mut self) {
        (self.slot, self.first, self.bytes) = (1 - self.slot, self.extent.numbers.end, HEADER_BYTES);
        let (path, header) = (&self.files.0[self.slot], [self.extent.id, self.first].map(u64::to_le_bytes).concat());
        // Unlinking leaves the old content to a reader that has the file open.
        _ = fs::remove_file(path);
        let file = File::options().append(true).create_new(true).mode(0o600).open(path);
        match file.and_then(|mut file| file.write_all(&[&MAGIC[..], &header].concat()).map(|()| file)) {
            Ok(file) => self.file = Some(file),
            Err(error) => self.give_up(&error),
        }
    }

    fn add_gaps(&mut self, why: Gap, instances: Option<BTreeSet<Instance>>) {
        gaps(why, instances).iter().for_each(|entry| self.write_with_room(entry));
    }

    fn write(&mut self, entry: &Entry<'_>) {
        let Some(file) = &mut self.file else { return };
        let mut frame = vec![0; 4];
        entry.encode(&mut frame);
        let length = u32::try_from(frame.len() - 4).unwrap_or(u32::MAX);
        frame[..4].copy_from_slice(&length.to_le_bytes());
        if let Err(error) = file.write_all(&frame) {
            return self.give_up(&error);
        }
        self.bytes += frame.len();
        self.extent.numbers.end += 1;
        self.track(entry);
    }

    fn give_up(&mut self, error: &io::Error) {
        log::warn!("the lab's record will lack this node's events after a crash: {error}");
        self.file = None;
        self.files.remove();
    }

    /// Updates what the next file must begin with.
    fn track(&mut self, entry: &Entry<'_>) {
        (self.last_us, self.is_down) = (entry.us, entry.kind == Kind::Crash);
        if let Some(era) = Era::of_entry(entry) {
            match self.era.replace(era) {
                Some(old) if old.at_last_restart() != era.at_last_restart() => self.instances = Some(BTreeSet::new()),
                Some(old) if old != era => _ = self.instances.as_mut().map(|all| all.remove(&Instance::default())),
                _ => {}
            }
        } else if entry.is_named(Name::State) {
            self.state = Some(entry.about.clone());
        } else if let (Some(instance), Some(all)) = (&entry.about.instance, &mut self.instances) {
            if !all.contains(instance) {
                all.insert(instance.clone());
            }
            self.instances.take_if(|all| all.len() > MAX_INSTANCES);
        } else if entry.is_named(Name::Gap) {
            self.instances = None;
        }
    }
}

/// One `Gap` event for each of these instances, or one for all.
fn gaps(why: Gap, instances: Option<BTreeSet<Instance>>) -> Vec<Entry<'static>> {
    instances.map_or_else(|| vec![gap(why, None)], |all| all.into_iter().map(|it| gap(why, Some(it))).collect())
}

fn gap(why: Gap, instance: Option<Instance>) -> Entry<'static> {
    Entry::local(Kind::Note, Description { instance, ..Description::named(Name::Gap.as_str(), why.as_str()) })
}

impl Era {
    pub(super) fn entry(self) -> Entry<'static> {
        Entry::local(Kind::Note, Description::named(Name::Era.as_str(), self.to_string()))
    }

    fn of_entry(entry: &Entry<'_>) -> Option<Self> {
        Self::parse(entry.about.note.as_ref().filter(|_| entry.is_named(Name::Era))?)
    }
}

#[cfg(test)]
mod tests;
