//! The parameters that each seed draws for itself (Groce et al., "Swarm Testing", 2012). Times are in microseconds.

use synod_protocol::strong::{self, Snapshots};
use synod_protocol::{log, paxos};

use super::clients::Task;
use super::coverage::Sometimes;
use super::nemesis::Action;
use super::theme::{THEMES, Theme};
pub(super) use crate::check::log::replay::MS;
pub(super) use crate::dice::Dice;

pub(super) const SECOND: u64 = 1000 * MS;
/// Half of the longest round trip at which a cluster must work.
pub(super) const MAX_LATENCY: u64 = 250 * MS;

/// 1 Mbit/s, in bytes per millisecond.
pub(super) const NARROW_LINK: u64 = 125;

/// The cluster, its hardware and its load.
#[derive(Debug)]
pub(super) struct Setup {
    pub(super) members: usize,
    /// Whether the faults concentrate on two activities, such as elections and log repair.
    is_themed: bool,
    /// Whether the first start has `--new`. Otherwise the operator calls `cluster.init`.
    pub(super) is_new: bool,
    /// Whether the seals are on another disk.
    pub(super) has_seal_disk: bool,
    pub(super) fault_phase: u64,
    /// The longest one-way delay of a healthy link.
    pub(super) latency: u64,
    pub(super) bytes_per_ms: u64,
    /// The longest sync of a healthy disk.
    pub(super) sync: u64,
    pub(super) strong: strong::Options,
    pub(super) paxos: paxos::Options,
    pub(super) clients: usize,
    /// The longest pause between the calls of a client.
    pub(super) think: u64,
    pub(super) value_bytes: u64,
    pub(super) workload: Vec<Task>,
}

/// The faults of a run. Rates are per thousand.
#[derive(Debug, Default)]
pub(super) struct FaultMix {
    /// The actions to draw from; duplicates raise an action's probability.
    pub(super) actions: Vec<Action>,
    /// The mean time between random actions.
    pub(super) interval: u64,
    /// How often a random action is skipped while the cluster has not recovered from the earlier ones.
    pub(super) patience: u64,
    /// The longest time for which a fault lasts.
    pub(super) outage: u64,
    /// The node states that trigger a targeted fault.
    pub(super) targets: Vec<Sometimes>,
    /// How often a fault follows when a node enters one of the `targets`.
    pub(super) aim: u64,
    /// How many targeted faults may follow each random fault.
    pub(super) aims: u32,
    /// The action used for half of the targeted faults, if any.
    pub(super) interruption: Option<Action>,
    /// How often a write fails during a recovery or a state transfer.
    pub(super) failed_writes: u64,
    /// How often a node is made leader after its log was replaced or repaired.
    pub(super) promotions: u64,
    /// How often a random fault strikes the leader first.
    pub(super) leader_bias: u64,
    /// The methods that fail on all links throughout, each with its rate.
    pub(super) unreliable: Vec<(&'static str, u64)>,
    /// How often a node is kept in a targeted state for a while.
    pub(super) holds: u64,
    pub(super) loss: u64,
    pub(super) delay: u64,
    pub(super) replay: u64,
    /// How often a recent message is duplicated when its sender or receiver changes its state.
    pub(super) echoes: u64,
    /// How often a lost packet arrives after all.
    pub(super) lateness: u64,
    /// How often a cut link holds a packet back; otherwise it resets the connection.
    pub(super) blackhole: u64,
    /// How often a fault at the leader comes with a burst of calls.
    pub(super) bursts: u64,
    /// How often a restart changes the node's options.
    pub(super) reconfiguration: u64,
    /// How often a disk fault may leave too few intact nodes for a recovery.
    pub(super) recklessness: u64,
}

impl Setup {
    pub(super) fn draw(dice: &mut Dice) -> Self {
        let is_themed = !dice.one_in(4);
        let slowest = |dice: &mut Dice, most| if dice.one_in(8) { most } else { dice.pick(&[5 * MS, 25 * MS]) };
        let (latency, sync) = (slowest(dice, MAX_LATENCY), slowest(dice, 500 * MS));
        let (latency, sync) = (dice.scaled(latency / 50, latency), dice.scaled(sync / 50, sync));
        let value_bytes = if dice.one_in(30) { 1_000_000 } else { dice.scaled(1, 4000) };
        let mut strong = strong::Options::default().for_service();
        if !dice.one_in(5) {
            strong.log = log::Options {
                batch_entries: dice.scaled(1, 63) as usize,
                batch_bytes: dice.scaled(200, 50_000) as usize,
                window: dice.between(1, 3) as u32,
                thrifty: dice.one_in(2),
                ..strong.log
            };
        }
        if value_bytes <= 4000 && dice.one_in(2) {
            strong.log.resend_ticks = dice.between(12, strong.log.resend_ticks);
        }
        if !dice.one_in(3) {
            strong.snapshots = Snapshots { entries: dice.scaled(4, 300), bytes: dice.scaled(2000, 4 << 20) as usize };
            strong.log.tail = dice.scaled(1, 30) - 1;
        }
        // Slow clusters need longer to do as much.
        let fault_phase = dice.scaled(3 * SECOND, 11 * SECOND) + 60 * (latency + sync);
        let fault_phase = if dice.one_in(80) { fault_phase + dice.between(30, 150) * SECOND } else { fault_phase };
        let (clients, calls) = (dice.between(2, 6), dice.scaled(40, if value_bytes > 4000 { 100 } else { 600 }));
        let mut workload = dice.mix(&Task::WORKLOAD, 2);
        if workload.contains(&Task::Propose) {
            workload.extend([Task::ReadInstance, Task::Retire, Task::Retire]);
        }
        workload.extend([Task::Put, Task::Put, Task::Get, Task::Txn, Task::Txn]);
        if value_bytes > 4000 {
            workload.extend([Task::ProbePropose, Task::Ballast, Task::WriteRegister, Task::ReadRegister]);
        }
        // Keep themed clusters small: a run's cost grows with the square of the member count, and five members
        // suffice for any two themes to overlap.
        let members = match is_themed {
            true => dice.pick(&[1, 2, 3, 3, 3, 3, 4, 4, 5, 5]),
            false => dice.pick(&[1, 1, 1, 2, 2, 3, 3, 3, 3, 4, 5, 5, 6, 7]),
        };
        Self {
            members,
            is_themed,
            is_new: dice.one_in(2),
            has_seal_disk: dice.one_in(5),
            fault_phase,
            latency,
            bytes_per_ms: match dice.scaled(if value_bytes > 4000 { 10_000 } else { 1000 }, 1_000_000) {
                // A larger cluster would take minutes to simulate on this link.
                ..30_000 if value_bytes > 4000 && members <= 3 => NARROW_LINK,
                ..100_000 if value_bytes > 4000 => 10 * NARROW_LINK,
                bytes_per_ms => bytes_per_ms,
            },
            sync,
            strong,
            paxos: paxos::Options { fast: !dice.one_in(4), ..paxos::Options::default().for_service() },
            clients: clients as usize,
            think: 2 * fault_phase * clients / calls,
            value_bytes,
            workload,
        }
    }

    /// The time of one exchange between healthy nodes.
    pub(super) const fn round(&self) -> u64 {
        2 * (self.latency + self.sync) + self.value_bytes * MS / self.bytes_per_ms
    }
}

impl FaultMix {
    pub(super) fn draw(dice: &mut Dice, setup: &Setup) -> Self {
        let mix = Self::draw_unthemed(dice, setup);
        let mut mix = if setup.is_themed { mix.with_themes(dice, setup) } else { mix };
        // Add leader changes, so that any activity can coincide with diverging logs.
        mix.actions.extend(std::iter::repeat_n(dice.pick(&[Action::Depose, Action::Churn]), dice.index(3)));
        mix
    }

    fn draw_unthemed(dice: &mut Dice, setup: &Setup) -> Self {
        let mut rate = |most| if dice.one_in(3) { dice.scaled(1, most) } else { 0 };
        let (loss, delay, replay) = (rate(200), rate(100), rate(300));
        let share = dice.between(3, 9);
        let mut actions = dice.mix(Action::ALL, share);
        for family in [Action::STATE_LOSS, Action::DELAY, Action::CHANGE] {
            actions.extend(std::iter::repeat_n(dice.pick(&family), dice.index(6)));
        }
        let (patience, aims) = dice.pick(&[(0, 6), (700, 6), (900, 1)]);
        Self {
            actions,
            interval: setup.fault_phase / dice.scaled(6, 47),
            outage: dice.scaled(200 * MS, setup.fault_phase / 2) + 10 * setup.round(),
            patience,
            targets: dice.mix(&Sometimes::TARGETS, 2),
            aim: dice.pick(&[200, 400, 800]),
            aims,
            interruption: dice.choose(&Action::INTERRUPTIONS).filter(|_| !dice.one_in(4)),
            failed_writes: dice.pick(&[0, 0, 60, 200]),
            promotions: dice.pick(&[0, 500, 1000]),
            leader_bias: dice.pick(&[0, 250, 500, 900]),
            unreliable: Vec::new(),
            holds: dice.pick(&[0, 300, 700]),
            loss,
            delay,
            replay,
            echoes: dice.pick(&[0, 300, 900, 900]),
            lateness: dice.pick(&[0, 300, 1000]),
            bursts: if setup.value_bytes > 4000 { 0 } else { dice.pick(&[0, 0, 100, 400]) },
            blackhole: dice.pick(&[0, 0, 700, 1000]),
            reconfiguration: dice.pick(&[0, 300, 1000]),
            recklessness: dice.pick(&[0, 0, 20, 50, 200, 1000]),
        }
    }

    /// Concentrates the faults on two themes, which may be the same.
    fn with_themes(self, dice: &mut Dice, setup: &Setup) -> Self {
        let (mut actions, mut targets, mut unreliable) = (dice.mix(Action::ALL, 25), Vec::new(), Vec::new());
        let themes: [&Theme; 2] = [dice.pick(&THEMES), dice.pick(&THEMES)];
        for theme in themes {
            actions.extend(theme.causes.iter().cycle().take(dice.between(5, 12) as usize));
            targets.extend(theme.states);
            let method = dice.choose(theme.methods).filter(|_| !dice.one_in(4));
            unreliable.extend(method.map(|method| (method, dice.between(400, 900))));
        }
        let is_leader_busy = themes.iter().any(|theme| theme.needs_busy_leader) && setup.value_bytes <= 4000;
        let (leader_bias, bursts) = if is_leader_busy { (800, 600) } else { (self.leader_bias, self.bursts) };
        Self {
            actions,
            targets,
            unreliable,
            leader_bias,
            bursts,
            interval: dice.scaled(80 * MS, 639 * MS) + 3 * setup.round(),
            outage: dice.scaled(400 * MS, 1599 * MS) + 10 * setup.round(),
            lateness: dice.pick(&[300, 1000, 1000]),
            ..self
        }
    }
}
