//! Kills, power failures and corruption at every write of a store with a vote file.
//!
//! A *frame* is one batch in the vote file, and a *lap* is the time until the database takes these batches. The model
//! of the disk cannot observe syncs, and infers them from the files. If a batch changes both the WAL and the seal,
//! SQLite has synced. If a batch that had to be synced leaves the WAL unchanged, that batch went to the vote file, so
//! the vote file was synced.

use synod_protocol::durable::InstanceState;
use synod_protocol::log::entries::{Command, Entry};
use synod_protocol::log::state::Record as Log;
use synod_protocol::paxos::catch_up::Cursor;
use synod_protocol::recovery::state::{Part, PeerState, Record as Recovery};
use synod_protocol::types::{Ballot, Instance, NodeId, Value};
use tempfile::TempDir;

use super::*;
use crate::cluster::swarm::Dice;

const SEAL: &str = "seal";

fn node(id: u32) -> NodeId {
    NodeId::new(id).unwrap()
}

/// In memory if possible, because the syncs are modelled.
fn directory() -> TempDir {
    TempDir::new_in("/dev/shm").or_else(|_| TempDir::new()).unwrap()
}

fn epoch() -> Ballot {
    Ballot { round: 1, node: node(1) }
}

/// The state that a node loads from these files, and the store's count of synced batches (its *progress*).
fn start(image: &Image) -> (Durable, u64) {
    let dir = directory();
    image.write_to(dir.path()).and_then(|()| prepare(dir.path())).unwrap();
    let mut store = Sqlite::open(dir.path(), node(1)).unwrap();
    let mut durable = store.load().unwrap();
    durable.load_archive();
    (durable, store.progress())
}

struct Run {
    dice: Dice,
    store: Sqlite,
    dir: TempDir,
    /// The state and the progress after the last synced batch, and after each later one.
    states: Vec<(Durable, u64)>,
    /// The states of the instances that a start may find: the state after the last synced batch that had a record from
    /// outside the replicated log, and the state after each later batch.
    owed_instances: Vec<BTreeMap<Instance, InstanceState>>,
    /// The files after each step.
    images: Vec<Image>,
    /// The steps at which SQLite and the vote file last synced.
    database_synced: usize,
    votes_synced: usize,
    /// The progress when the vote file last synced.
    votes_progress: u64,
    /// The last byte of the lap's first synced frame, and whether a frame follows it.
    first_synced: Option<(usize, bool)>,
    next_instance: u64,
    frames: usize,
}

impl Run {
    fn new(seed: u64) -> Self {
        let dir = directory();
        prepare(dir.path()).unwrap();
        let mut store = Sqlite::open(dir.path(), node(1)).unwrap();
        let sync = Log::Sync { epoch: epoch(), after: 0, entries: Vec::new() };
        store.write(&[Record::Recovery(Recovery::Found), Record::Log(sync)], "", true).unwrap();
        // The first lap creates the vote file, and marks the database as one that has a vote file. That syncs both
        // files.
        store.tick(true).unwrap();
        store.write(&[Record::Recovery(Recovery::Hear { node: node(3), heard: <_>::default() })], "", true).unwrap();
        store.idle().unwrap();
        let images = vec![Image::of(dir.path()).unwrap()];
        let states = vec![start(&images[0])];
        Self {
            dice: Dice::new(seed),
            store,
            dir,
            states,
            owed_instances: vec![BTreeMap::new()],
            images,
            database_synced: 0,
            votes_synced: 0,
            votes_progress: 0,
            first_synced: None,
            next_instance: 0,
            frames: 0,
        }
    }

    fn record(&mut self) -> Record {
        let number = self.images.len() as u64;
        self.next_instance += u64::from(self.dice.one_in(2));
        let instance: Instance = format!("i{:03}", self.next_instance).parse().unwrap();
        let (ballot, value) = (Ballot { round: number, node: node(2) }, Value::new(&"v".repeat(400)));
        match self.dice.between(0, 15) {
            0..=1 => Record::Promise { instance, ballot },
            2..=7 => Record::Accept { instance, ballot, value },
            8..=11 => {
                self.next_instance += 1;
                Record::Archive { instance, ballot, value }
            }
            12 => Record::Cursor { peer: node(2), cursor: Cursor { number, digest: number } },
            13 => Record::Recovery(Recovery::Hear {
                node: node(3),
                heard: PeerState { progress: number, ..<_>::default() },
            }),
            // The vote file cannot hold this kind of record, so its batch goes to the database.
            _ => Record::Retire { prefix: format!("r{number}/").parse().unwrap() },
        }
    }

    fn random_step(&mut self) {
        let (sync, ticks) = (self.dice.one_in(2), if self.dice.one_in(8) { self.dice.between(1, 7) } else { 0 });
        let has_log = self.dice.one_in(2);
        let others = self.dice.between(u64::from(!has_log), 2);
        self.step(ticks, sync, has_log, others);
    }

    /// Runs some ticks, or else writes a batch with this many records, and perhaps a log entry or an unsynced commit.
    fn step(&mut self, ticks: u64, sync: bool, has_log: bool, others: u64) {
        let is_tick = ticks > 0;
        if is_tick {
            (0..ticks).for_each(|_| self.store.tick(true).unwrap());
        } else {
            let (mut state, mut progress) = self.states.last().unwrap().clone();
            let mut records: Vec<Record> = (0..others).map(|_| self.record()).collect();
            progress += u64::from(sync && !records.is_empty()) + u64::from(sync && has_log);
            let (after, previous) = (state.log.length(), state.log.entries.last_hash());
            let entries = vec![Entry::after(previous, epoch(), Command::Service([7; 300].into()))];
            let commit = Log::Commit { slot: after.min(state.log.committed + 1) };
            records.extend(has_log.then_some(Record::Log(if sync { Log::Append { after, entries } } else { commit })));
            self.store.write(&records, "now", sync).unwrap();
            records.iter().for_each(|record| state.apply(record));
            if sync && records.iter().any(|record| !matches!(record, Record::Log(_))) {
                self.owed_instances.clear();
            }
            self.owed_instances.push(state.instances.clone());
            self.states.push((state, progress));
        }
        self.images.push(Image::of(self.dir.path()).unwrap());
        let now = self.images.len() - 1;
        self.fail_power(now - 1);

        let has_changed = |name| self.images[now].0.get(name) != self.images[now - 1].0.get(name);
        if has_changed(WAL) {
            self.first_synced = None;
            self.database_synced = if has_changed(SEAL) { now } else { self.database_synced };
        } else if !is_tick {
            self.frames += 1;
            self.first_synced.iter_mut().for_each(|(_, is_followed)| *is_followed = true);
            if sync {
                let before = self.images[now - 1].0.get(VOTES);
                let differs = |(at, byte): (usize, &u8)| *byte != before.map_or(0, |before| before[at]);
                let last = self.images[now].0[VOTES].iter().enumerate().rposition(differs).unwrap();
                (self.votes_synced, self.first_synced) = (now, self.first_synced.or(Some((last, false))));
                self.votes_progress = self.store.progress();
            }
        }
        if sync && !is_tick {
            self.states.drain(..self.states.len() - 1);
        }
        assert_eq!(self.store.progress(), self.states.last().unwrap().1);
        assert_eq!(&start(&self.images[now]), self.states.last().unwrap(), "after a kill");
        self.fail_power(now);
        self.corrupt();
        if now.is_multiple_of(8) {
            self.corrupt_after_power_failure();
        }
    }

    fn image_since(&mut self, first: usize, last: usize) -> &Image {
        &self.images[first + self.dice.index(last + 1 - first)]
    }

    /// Simulates a power failure. The database and its WAL return together to a random version since their last sync.
    /// Each sector of the vote file does so separately. The seal file is the version of step `sealed`, or an older one.
    fn fail_power(&mut self, sealed: usize) {
        let now = self.images.len() - 1;
        let mut image = self.image_since(self.database_synced, now).clone();
        image.0.insert(SEAL.to_owned(), self.image_since(0, sealed).0[SEAL].clone());
        for (number, sector) in image.0.get_mut(VOTES).unwrap().chunks_mut(SECTOR_BYTES).enumerate() {
            let kept = &self.image_since(self.votes_synced, now).0[VOTES];
            sector.copy_from_slice(&kept[number * SECTOR_BYTES..][..SECTOR_BYTES]);
        }
        let found = start(&image);
        assert!(self.states.contains(&found), "a power failure loses a synced batch: {:?}", found.0.recovery);
    }

    fn corrupt(&mut self) {
        let now = self.images.len() - 1;
        let mut image = self.images[now].clone();
        let mut votes = image.0.remove(VOTES).unwrap();
        // A node that has lost only log entries keeps its instances.
        let owed = self.owed_instances.clone();
        let keeps_instances = |durable: &Durable| owed.contains(&durable.instances);
        let is_lost = |durable: &Durable| match &durable.recovery.forgotten {
            lost if *lost == [Part::Log].into() => !durable.log.proven && keeps_instances(durable),
            lost => *lost == Part::ALL.into(),
        };
        if let Some((last, true)) = self.first_synced {
            let (mut image, mut votes) = (image.clone(), votes.clone());
            votes[last] ^= 1;
            image.0.extend([(VOTES.to_owned(), votes), (SEAL.to_owned(), self.images[0].0[SEAL].clone())]);
            assert!(
                !start(&image).0.recovery.forgotten.is_empty(),
                "a corrupt frame in the middle is taken for a torn tail"
            );
        }
        let at = self.dice.scaled(1, 4000) as usize - 1;
        match self.dice.between(0, 3) {
            0 => votes.truncate(at),
            1 => votes[at] ^= 0x80,
            2 => votes = self.image_since(0, now).0.get(VOTES).cloned().unwrap_or_default(),
            _ => votes.clear(),
        }
        image.0.extend((!votes.is_empty()).then(|| (VOTES.to_owned(), votes)));
        let found = start(&image);
        assert!(self.states.contains(&found) || is_lost(&found.0), "the loss of a synced batch is not detected");
        assert!(found.1 >= self.states[0].1, "the progress falls");
    }

    /// Each start gets the first version of the seal file, so only the other files can reveal a loss.
    fn corrupt_after_power_failure(&self) {
        let (first, last) = (&self.images[0], self.images.last().unwrap());
        let start_after = |base: &Image, name: &str, change: &dyn Fn(&mut Vec<u8>)| {
            let mut image = base.clone();
            image.0.insert(SEAL.to_owned(), first.0[SEAL].clone());
            change(image.0.get_mut(name).unwrap());
            start(&image)
        };
        let flip = |bytes: &mut Vec<u8>| bytes[self.images.len() % 32] ^= 1;
        for (what, (found, _)) in [
            ("an empty vote file", start_after(last, VOTES, &Vec::clear)),
            ("a corrupt header of the vote file", start_after(last, VOTES, &flip)),
            ("a corrupt header of the WAL", start_after(last, WAL, &flip)),
        ] {
            assert_eq!(found.recovery.forgotten, Part::ALL.into(), "{what}");
        }
        // The header of a later lap counts the batches of all earlier laps.
        let (_, progress) = start_after(first, VOTES, &|votes| votes.clone_from(&last.0[VOTES]));
        assert!(progress >= self.votes_progress, "the rollback of the database is not detected");
    }

    /// If the database is not marked as having a vote file, a release that ignores the vote file may have changed the
    /// database. The vote file must then be quarantined instead of deleted.
    fn leave_lap_beside_unmarked_database(mut self) {
        [7, 0, 0].into_iter().for_each(|ticks| self.step(ticks, true, true, 0));
        let (dir, votes) = (self.dir.path(), &self.images.last().unwrap().0[VOTES]);
        drop(self.store);
        fs::write(dir.join(VOTES), votes).unwrap();
        Sqlite::open(dir, node(1)).unwrap().load().unwrap();
        assert!(fs::read(dir.join("quarantine-1.votes")).is_ok_and(|kept| kept == *votes), "the vote file is deleted");
    }
}

fn run_seeds(count: u64) {
    for seed in 0..count {
        let mut run = Run::new(seed);
        // These laps have only log entries or only commit indexes, which do not change the checksums of the database's
        // tables. The store must still tell the frames of one lap from those of the next.
        [0, 0, 0, 7].into_iter().for_each(|ticks| run.step(ticks, true, true, 0));
        [0, 0, 7, 0].into_iter().for_each(|ticks| run.step(ticks, false, true, 0));
        (0..50).for_each(|_| run.random_step());
        assert!(run.frames > 10, "seed {seed} hardly uses the vote file");
        run.leave_lap_beside_unmarked_database();
    }
}

#[test]
#[ignore = "slow"]
fn the_vote_file_keeps_every_synced_batch_or_reports_its_loss() {
    run_seeds(synod_testkit::sample_or_full(3, 60));
}

#[cfg(feature = "testing")]
#[test]
#[ignore = "slow"]
fn faults_of_the_disk_kill_the_mutants_of_the_vote_file() {
    use synod_protocol::mutants::{Finder, Mutant, failure};

    for mutant in Mutant::ALL.iter().filter(|mutant| mutant.finder() == Finder::Store) {
        let check = || {
            run_seeds(3);
            Ok(())
        };
        assert!(failure(Some(*mutant), check).is_some(), "{mutant:?} survives");
    }
}
