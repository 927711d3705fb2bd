//! Injects network faults per receiver: a link can be cut, delay messages, or lose them at random.
//!
//! The sending node applies the faults, so they affect one direction. They apply to all its messages to the receiver,
//! including those carried in responses to the receiver's requests: a lost message is omitted from the response, and a
//! delayed one is sent immediately with its delay attached, which the receiver applies. A node's messages to itself are
//! never affected. Every fault expires after a timeout, so that no cut link is left behind by accident.
//!
//! Faults belong to the network, so they outlast a crash: the nodes of a shell or of `synod up` keep them in
//! [files](file_of) beside their data directories. While a node is down, the others change its file on request.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};
use std::{fs, io};

use log::warn;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use serde::{Deserialize, Serialize};
use synod_base::text::read_up_to;
use synod_protocol::delivery::{Arrival, Outgoing};
use synod_protocol::types::NodeId;

/// The longest delay.
pub const MAX_DELAY: Duration = Duration::from_secs(60);
/// The most delayed messages per node; further ones are lost, as in a network with full buffers.
const MAX_DELAYED: usize = 4096;
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The file of the faulty links from a node. `data` is the data directory of any node of the lab.
#[must_use]
pub fn file_of(data: &Path, from: NodeId) -> PathBuf {
    data.with_file_name(format!("lab-{from}.links"))
}

/// All links of a node.
#[derive(Debug)]
pub struct Links {
    /// Whether any fault or delayed message exists. While this is `false`, messages pass without taking the lock.
    any: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    links: BTreeMap<NodeId, Link>,
    /// Delayed messages by due time; the number keeps messages with the same time in order.
    late: BTreeMap<(Instant, u64), Late>,
    next: u64,
    rng: Pcg64Mcg,
    file: Option<PathBuf>,
}

/// The faults of the link to one node, each with its expiry time.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Link {
    cut: Option<SystemTime>,
    delay: Option<(Duration, SystemTime)>,
    loss: Option<(u8, SystemTime)>,
}

/// A delayed message.
#[derive(Debug)]
pub enum Late {
    /// A message that this node sends.
    Leaves(Outgoing),
    /// A response to a call from this node.
    Arrives(Arrival),
}

/// The action that a link applies to a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultAction {
    /// Deliver immediately.
    Passes,
    /// Deliver after this delay.
    Late(Duration),
    /// Drop.
    Lost,
}

/// The state of a faulty link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkStatus {
    /// The receiver.
    pub to: NodeId,
    /// Whether it is cut.
    pub cut: bool,
    /// The delay of messages.
    pub delay: Option<Duration>,
    /// The percentage of messages that are lost.
    pub loss_percent: Option<u8>,
    /// The time until its last fault ends.
    pub ends_in: Duration,
}

impl Links {
    /// Creates links without faults; the seed determines which messages a lossy link drops.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let (links, late) = (BTreeMap::new(), BTreeMap::new());
        let state = State { links, late, next: 0, rng: Pcg64Mcg::seed_from_u64(seed), file: None };
        Self { any: AtomicBool::new(false), state: Mutex::new(state) }
    }

    /// Loads the faults from a file, and saves all later changes there. A missing or malformed file has no faults.
    pub fn keep_in(&self, file: PathBuf) {
        let text = read_up_to(&file, MAX_FILE_BYTES).unwrap_or_default();
        let links: Vec<(NodeId, Link)> = serde_json::from_str(&text).unwrap_or_default();
        let is_valid = |(_, link): &(NodeId, Link)| link.delay.is_none_or(|(delay, _)| delay <= MAX_DELAY);
        let mut state = self.state.lock();
        (state.links, state.file) = (links.into_iter().filter(is_valid).collect(), Some(file));
        self.any.store(!state.is_empty(), Ordering::Release);
    }

    /// Drops all messages to a node, for at most this time.
    pub fn cut(&self, to: NodeId, for_at_most: Duration) {
        self.set(to, |link| link.cut = Some(SystemTime::now() + for_at_most));
    }

    /// Delays all messages to a node, for at most this time; the delay is at most [`MAX_DELAY`].
    pub fn delay(&self, to: NodeId, delay: Duration, for_at_most: Duration) {
        self.set(to, |link| link.delay = Some((delay.min(MAX_DELAY), SystemTime::now() + for_at_most)));
    }

    /// Drops this percentage of the messages to a node, for at most this time.
    pub fn lose(&self, to: NodeId, percent: u8, for_at_most: Duration) {
        self.set(to, |link| link.loss = Some((percent, SystemTime::now() + for_at_most)));
    }

    fn set(&self, to: NodeId, change: impl FnOnce(&mut Link)) {
        let mut state = self.state.lock();
        change(state.links.entry(to).or_default());
        state.save();
        self.any.store(true, Ordering::Release);
    }

    /// Heals the link to one node, or all links if `to` is `None`. Returns how many links were faulty. Messages that
    /// are already delayed keep their delay.
    pub fn heal(&self, to: Option<NodeId>) -> usize {
        let mut state = self.state.lock();
        state.expire(SystemTime::now());
        let before = state.links.len();
        match to {
            Some(to) => _ = state.links.remove(&to),
            None => state.links.clear(),
        }
        let healed = before - state.links.len();
        state.save();
        self.any.store(!state.is_empty(), Ordering::Release);
        healed
    }

    /// Clears all faults and drops the delayed messages. A restart calls this, so that no message from before the
    /// restart arrives after it.
    pub fn forget(&self) {
        let mut state = self.state.lock();
        state.links.clear();
        state.late.clear();
        state.save();
        self.any.store(false, Ordering::Release);
    }

    /// Decides what happens to a message that is sent to a node now.
    #[must_use]
    pub fn fate(&self, to: NodeId) -> FaultAction {
        if !self.any.load(Ordering::Acquire) {
            return FaultAction::Passes;
        }
        let mut state = self.state.lock();
        state.expire(SystemTime::now());
        let Some(&link) = state.links.get(&to) else { return FaultAction::Passes };
        let mut loses = |(percent, _): (u8, SystemTime)| state.rng.random_range(0..100) < percent;
        match link {
            Link { cut: Some(_), .. } => FaultAction::Lost,
            Link { loss: Some(loss), .. } if loses(loss) => FaultAction::Lost,
            Link { delay: Some((delay, _)), .. } => FaultAction::Late(delay),
            _ => FaultAction::Passes,
        }
    }

    /// The current delay of the link to a node.
    pub fn delay_to(&self, to: NodeId) -> Duration {
        let delay = || self.state.lock().links.get(&to)?.delay.filter(|(_, until)| *until > SystemTime::now());
        self.any.load(Ordering::Acquire).then(delay).flatten().map_or(Duration::ZERO, |(delay, _)| delay)
    }

    /// Stores a message until its delay has passed. Returns `false` and drops the message if too many are already
    /// delayed.
    pub fn postpone(&self, late: Late, delay: Duration) -> bool {
        let mut state = self.state.lock();
        if state.late.len() >= MAX_DELAYED {
            return false;
        }
        let key = (synod_base::clock::now() + delay.min(MAX_DELAY), state.next);
        state.next += 1;
        state.late.insert(key, late);
        self.any.store(true, Ordering::Release);
        true
    }

    /// Returns the messages that are due, ordered by due time.
    #[must_use]
    pub fn due(&self) -> Vec<Late> {
        if !self.any.load(Ordering::Acquire) {
            return Vec::new();
        }
        let mut state = self.state.lock();
        let now = synod_base::clock::now();
        state.expire(SystemTime::now());
        let still_late = state.late.split_off(&(now, u64::MAX));
        let due = std::mem::replace(&mut state.late, still_late);
        self.any.store(!state.is_empty(), Ordering::Release);
        due.into_values().collect()
    }

    /// Whether no link is faulty and no message is delayed.
    #[must_use]
    pub fn is_clear(&self) -> bool {
        !self.any.load(Ordering::Acquire)
    }

    /// All faulty links.
    #[must_use]
    pub fn standing(&self) -> Vec<LinkStatus> {
        let mut state = self.state.lock();
        let now = SystemTime::now();
        state.expire(now);
        let status = |(&to, link): (&NodeId, &Link)| LinkStatus {
            to,
            cut: link.cut.is_some(),
            delay: link.delay.map(|(delay, _)| delay),
            loss_percent: link.loss.map(|(percent, _)| percent),
            ends_in: link.ends().and_then(|end| end.duration_since(now).ok()).unwrap_or_default(),
        };
        state.links.iter().map(status).collect()
    }
}

impl State {
    fn save(&self) {
        let Some(file) = &self.file else { return };
        let replace = || -> io::Result<()> {
            let new = file.with_extension("new");
            fs::write(&new, serde_json::to_vec(&Vec::from_iter(&self.links))?)?;
            fs::rename(new, file)
        };
        if self.links.is_empty() {
            _ = fs::remove_file(file);
        } else if let Err(error) = replace() {
            warn!("the link faults will not outlast a crash: cannot write {}: {error}", file.display());
        }
    }

    fn expire(&mut self, now: SystemTime) {
        self.links.retain(|_, link| {
            link.cut = link.cut.filter(|end| *end > now);
            link.delay = link.delay.filter(|(_, end)| *end > now);
            link.loss = link.loss.filter(|(_, end)| *end > now);
            link.ends().is_some()
        });
    }

    fn is_empty(&self) -> bool {
        self.links.is_empty() && self.late.is_empty()
    }
}

impl Link {
    /// The time at which the link's last fault expires; `None` if the link has no fault.
    fn ends(&self) -> Option<SystemTime> {
        let ends = [self.cut, self.delay.map(|(_, end)| end), self.loss.map(|(_, end)| end)];
        ends.into_iter().flatten().max()
    }
}

#[cfg(test)]
mod tests {
    use synod_protocol::clock::Stamp;
    use synod_protocol::log;

    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    fn node(number: u32) -> NodeId {
        NodeId::new(number).unwrap()
    }

    fn late(to: u32) -> Late {
        Late::Leaves(Outgoing {
            to: node(to),
            generation: 1,
            identity: Default::default(),
            clock: Stamp::default(),
            message: log::Message::Confirm {
                epoch: synod_protocol::types::Ballot { round: 1, node: NodeId::GUEST },
                round: 1,
            }
            .into(),
        })
    }

    fn receivers(due: Vec<Late>) -> Vec<u32> {
        let receiver = |late| match late {
            Late::Leaves(outgoing) => outgoing.to.number(),
            Late::Arrives(arrival) => arrival.sender.from.number(),
        };
        due.into_iter().map(receiver).collect()
    }

    #[test]
    fn cut_affects_only_its_receiver_until_healed() {
        let links = Links::new(1);
        assert_eq!(links.fate(node(1)), FaultAction::Passes);
        links.cut(node(1), LONG);
        links.delay(node(1), Duration::from_millis(5), LONG);
        assert_eq!(links.fate(node(1)), FaultAction::Lost);
        assert_eq!(links.fate(node(2)), FaultAction::Passes);
        assert_eq!((links.heal(Some(node(2))), links.heal(None), links.heal(None)), (0, 1, 0));
        assert_eq!(links.fate(node(1)), FaultAction::Passes);
    }

    #[test]
    fn link_faults_expire() {
        let links = Links::new(1);
        links.cut(node(1), Duration::ZERO);
        links.lose(node(1), 100, Duration::ZERO);
        links.delay(node(2), Duration::from_millis(7), LONG);
        assert_eq!(links.fate(node(1)), FaultAction::Passes);
        let status = links.standing();
        assert_eq!((status.len(), status[0].to), (1, node(2)));
        assert_eq!((status[0].cut, status[0].delay), (false, Some(Duration::from_millis(7))));
        assert!(status[0].ends_in > LONG / 2 && status[0].ends_in <= LONG);
    }

    #[test]
    fn a_lossy_link_drops_about_its_percentage() {
        let links = Links::new(7);
        links.lose(node(1), 30, LONG);
        let lost = (0..10_000).filter(|_| links.fate(node(1)) == FaultAction::Lost).count();
        assert!((2500..3500).contains(&lost), "{lost}");
        links.lose(node(1), 0, LONG);
        assert!((0..1000).all(|_| links.fate(node(1)) == FaultAction::Passes));
    }

    #[test]
    fn delayed_messages_keep_order_and_are_bounded() {
        let links = Links::new(1);
        links.delay(node(1), 2 * MAX_DELAY, LONG);
        assert_eq!(links.fate(node(1)), FaultAction::Late(MAX_DELAY));
        links.heal(None);
        for to in [3, 1, 2] {
            assert!(links.postpone(late(to), Duration::ZERO));
        }
        assert!(links.postpone(late(9), MAX_DELAY));
        assert_eq!(receivers(links.due()), [3, 1, 2]);
        assert_eq!(receivers(links.due()), [] as [u32; 0]);
        for _ in 1..MAX_DELAYED {
            assert!(links.postpone(late(5), MAX_DELAY));
        }
        assert!(!links.postpone(late(5), MAX_DELAY), "a message beyond the limit is lost");
        links.forget();
        assert!(links.postpone(late(5), Duration::ZERO), "a restart discards delayed messages");
    }
}
