//! Carries the bytes of requests and responses between nodes, as TCP does through a faulty proxy.

use std::collections::BTreeMap;
use std::mem;
use std::rc::Rc;

use memchr::memmem::Finder;
use synod_protocol::Message;
use synod_server::rpc::client::PEER_TIMEOUT;
use synod_server::startup::stepped::{Link, LinkError, PeerRequest};
use xxhash_rust::xxh3::xxh3_64;

use super::coverage::Sometimes;
use super::machine::Caller;
use super::swarm::{Dice, MS, SECOND, Setup};
use super::world::{Event, World, index, node_id};
use crate::network::{self, Cut};

/// The time after which TCP sends a packet again.
const RETRANSMISSION: u64 = 200 * MS;
/// How often a connection checks its timeout.
const TIMEOUT_CHECK: u64 = 500 * MS;
/// How often the receiver of a large packet makes its progress visible to the caller.
const PROGRESS: u64 = 200 * MS;
/// The round trips before the first request of a connection: one for TCP, and one for TLS.
const HANDSHAKE_ROUND_TRIPS: u64 = 2;
/// The rate of each message fault at a flaky machine, per thousand.
const FLAKY_RATE: u64 = 300;
/// How many packets are kept for replay, for each pair of nodes and each [`Shape`].
const RECORDED: usize = 4;
/// The cap on the XML tag count in a [`Shape`], so that all long multicalls are grouped together.
const MAX_TAGS: usize = 300;

/// A class of similar packets: the hash of the method name, and the number of XML tags.
type Shape = (u64, usize);

pub(super) struct Network {
    pub(super) cuts: network::Network,
    /// Until when each machine's connections fail often.
    pub(super) flaky_until: Vec<u64>,
    pub(super) filters: Vec<Filter>,
    pub(super) firewalls: Vec<Firewall>,
    /// Late responses to calls that have already failed. Each is stored with the earliest time at which it may be
    /// misdelivered to another call.
    late: Vec<(u64, Packet)>,
    /// Each machine's share of the latency.
    distances: Vec<u64>,
    /// The requests whose senders still wait, by number.
    exchanges: BTreeMap<u64, Exchange>,
    next_exchange: u64,
    /// Past packets for replay. They are grouped by [`Shape`], so that rare messages are replayed as often as
    /// heartbeats.
    recorded: BTreeMap<(usize, usize, Kind), BTreeMap<Shape, Vec<Packet>>>,
}

/// Blocks selected RPC methods between one machine and some peers. This stalls a protocol in the middle of a step as a
/// partition would, but heartbeats still pass, so the nodes do not suspect each other.
pub(super) struct Filter {
    at: usize,
    peers: Vec<usize>,
    /// Matchers for the method names in the XML body.
    methods: Vec<Finder<'static>>,
    /// How many matching packets per thousand are blocked.
    rate: u64,
    until: u64,
}

impl Filter {
    fn matches(&self, Packet { route, body, .. }: &Packet) -> bool {
        let is_between = |one, other| one == self.at && self.peers.contains(&other);
        (is_between(route.caller, route.callee) || is_between(route.callee, route.caller))
            && self.methods.iter().any(|method| method.find(body).is_some())
    }
}

/// Blocks the connections that some machines open to others. Unlike a cut, it lets the responses to calls in the
/// opposite direction pass.
#[derive(Debug)]
pub(super) struct Firewall {
    pub(super) callers: Vec<usize>,
    pub(super) callees: Vec<usize>,
    /// Whether it refuses a connection; otherwise it drops the packets.
    pub(super) refuses: bool,
    pub(super) until: u64,
}

impl Firewall {
    pub(super) fn blocks(&self, caller: usize, callee: usize) -> bool {
        self.callers.contains(&caller) && self.callees.contains(&callee)
    }
}

fn finders(methods: &[&str]) -> Vec<Finder<'static>> {
    methods.iter().map(|name| Finder::new(&format!(">{name}<")).into_owned()).collect()
}

struct Exchange {
    link: Link,
    caller: usize,
    boot: u64,
    /// When the request was sent, or last made progress.
    since: u64,
    /// The earlier request of the same connection that was in flight when this one was sent.
    previous: Option<u64>,
    /// Whether the callee has sent its response.
    is_answered: bool,
    /// The packets that have overtaken those of the previous exchange. They are held back, because TCP delivers in
    /// order, and because a server handles a connection's next request only after it has responded to the previous one.
    held: Vec<Packet>,
}

/// The addressing that a request and its response share.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Route {
    caller: usize,
    callee: usize,
    exchange: u64,
    /// A hash of the method's name.
    method: u64,
    /// Whether the request has a message that no proxy may repeat.
    is_sent_once: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Request,
    Response,
}

#[derive(Clone)]
pub(super) struct Packet {
    route: Route,
    kind: Kind,
    body: Rc<Vec<u8>>,
    sent: u64,
}

pub(super) enum NetworkEvent {
    Arrive(Packet),
    /// A part of a large request or response has arrived.
    Progress(Route),
    Fail {
        exchange: u64,
        error: LinkError,
    },
    /// An idle connection was closed, and the attempt to reopen it refused.
    PeerExited {
        at: usize,
        peer: usize,
    },
    Heal(Cut),
    CheckTimeouts,
}

impl Network {
    pub(super) fn new(machines: usize, setup: &Setup, dice: &mut Dice) -> Self {
        let nearest = setup.latency / dice.pick(&[2, 20]);
        Self {
            cuts: network::Network::new(machines, || 0),
            flaky_until: vec![0; machines],
            distances: (0..machines).map(|_| dice.between(nearest, setup.latency / 2)).collect(),
            filters: Vec::new(),
            firewalls: Vec::new(),
            late: Vec::new(),
            exchanges: BTreeMap::new(),
            next_exchange: 0,
            recorded: BTreeMap::new(),
        }
    }

    pub(super) fn set_latency(&mut self, latency: u64) {
        self.distances.fill(latency / 2);
    }

    pub(super) fn heal(&mut self) {
        self.cuts = network::Network::new(self.distances.len(), || 0);
        self.flaky_until.fill(0);
        self.late.clear();
    }
}

impl World {
    pub(super) fn send_request(&mut self, caller: usize, PeerRequest { link, body, is_sent_once }: PeerRequest) {
        let (callee, exchange, machine) = (index(link.peer()), self.network.next_exchange, &mut self.machines[caller]);
        machine.process.iter_mut().for_each(|process| _ = process.links.insert(link.peer(), link.clone()));
        self.network.next_exchange += 1;
        let boot = machine.boot;
        let handshake = self.connect(caller, &link);
        let since = self.now + handshake;
        let previous = self.network.exchanges.iter().rfind(|(_, it)| it.link.is_same(&link)).map(|(number, _)| *number);
        self.reach_if(previous.is_some(), Sometimes::Pipelined);
        let pending = Exchange { link, caller, boot, since, previous, is_answered: false, held: Vec::new() };
        self.network.exchanges.insert(exchange, pending);
        // Hash the body up to the first `/`. That prefix ends with the method name, so the hash identifies the method.
        let method = xxh3_64(body.split(|byte| *byte == b'/').next().unwrap_or_default());
        let route = Route { caller, callee, exchange, method, is_sent_once };
        let packet = Packet { route, kind: Kind::Request, body: Rc::new(body), sent: self.now };
        if !is_sent_once {
            self.record(&packet);
        }
        let is_due = |(time, late): &(u64, Packet)| {
            *time <= self.now && (late.route.caller, late.route.callee) == (caller, callee)
        };
        if let Some(position) = self.network.late.iter().position(is_due) {
            let (_, late) = self.network.late.swap_remove(position);
            self.after(0, Event::Network(NetworkEvent::Arrive(Packet { route, ..late })));
        }
        if self.draws_fault(route, self.faults.replay) {
            let kind = self.dice.pick(&[Kind::Request, Kind::Response]);
            if let Some(mut old) = self.recorded(route, kind) {
                // A proxy may return an old response in place of the real one.
                old.route = if kind == Kind::Response { route } else { old.route };
                self.reach_if(old.sent + 30 * SECOND < self.now, Sometimes::LateReplay);
                self.transmit(Packet { sent: self.now, ..old }, 0);
            }
        }
        self.transmit(packet, handshake);
    }

    /// Opens a link's connection if it has none, and returns how long that takes. A refusal takes no extra time.
    fn connect(&mut self, caller: usize, link: &Link) -> u64 {
        let callee = index(link.peer());
        let is_listening = self.machines[callee].process.is_some();
        let Some(process) = &mut self.machines[caller].process else { return 0 };
        if !is_listening || process.established.iter().any(|open| open.is_same(link)) {
            return 0;
        }
        process.established.push(link.clone());
        2 * HANDSHAKE_ROUND_TRIPS * (self.network.distances[caller] + self.network.distances[callee])
    }

    pub(super) fn send_response(&mut self, route: Route, body: Vec<u8>) {
        let packet = Packet { route, kind: Kind::Response, body: Rc::new(body), sent: self.now };
        self.record(&packet);
        self.transmit(packet, 0);
        self.network.exchanges.get_mut(&route.exchange).into_iter().for_each(|exchange| exchange.is_answered = true);
        self.release_after(route.exchange);
    }

    /// Delivers the packets that were held back because the exchange `previous`, on the same connection, had to come
    /// first.
    fn release_after(&mut self, previous: u64) {
        let mut later = self.network.exchanges.range_mut(previous..).map(|(_, exchange)| exchange);
        let Some(next) = later.find(|exchange| exchange.previous == Some(previous)) else { return };
        next.since = self.now;
        for packet in mem::take(&mut next.held) {
            self.after(0, Event::Network(NetworkEvent::Arrive(packet)));
        }
    }

    /// Whether a packet must wait for the previous exchange of its connection.
    fn is_early(&self, Packet { route, kind, .. }: &Packet) -> bool {
        let exchanges = &self.network.exchanges;
        let previous = exchanges.get(&route.exchange).and_then(|exchange| exchanges.get(&exchange.previous?));
        previous.is_some_and(|previous| *kind == Kind::Response || !previous.is_answered)
    }

    fn record(&mut self, packet: &Packet) {
        let Route { caller, callee, method, .. } = packet.route;
        let shape = (method, memchr::memchr_iter(b'<', &packet.body).count().min(MAX_TAGS));
        let kept = self.network.recorded.entry((caller, callee, packet.kind)).or_default().entry(shape).or_default();
        if kept.len() < RECORDED {
            return kept.push(packet.clone());
        }
        // Each position is overwritten eight times less often than the previous one, so both recent and very old
        // packets are kept.
        kept[(self.dice.any().trailing_zeros() as usize / 3).min(RECORDED - 1)] = packet.clone();
    }

    fn recorded(&mut self, route: Route, kind: Kind) -> Option<Packet> {
        let shapes = self.network.recorded.get(&(route.caller, route.callee, kind))?;
        let is_any = self.dice.one_in(2);
        let candidates = shapes.iter().filter(|((method, _), _)| is_any || *method == route.method);
        let (_, packets) = self.dice.choose(&candidates.collect::<Vec<_>>())?;
        self.dice.choose(packets)
    }

    /// Replays a sample of all requests ever sent to a machine, spread over the duration `lasts`.
    pub(super) fn replay_requests(&mut self, at: usize, lasts: u64) {
        let links =
            self.network.recorded.iter().filter(|((_, callee, kind), _)| (*callee, *kind) == (at, Kind::Request));
        let packets: Vec<Packet> =
            links.flat_map(|(_, shapes)| shapes.values()).filter_map(|kept| self.dice.choose(kept)).collect();
        for packet in packets {
            let delay = self.dice.between(0, lasts);
            self.reach_if(packet.sent + 30 * SECOND < self.now, Sometimes::LateReplay);
            self.after(delay, Event::Network(NetworkEvent::Arrive(packet)));
        }
    }

    pub(super) fn block_random_methods(&mut self, at: usize, until: u64) {
        let all = Message::methods().chain(["paxos.batch", "prepare", "accept", "commit", "learn"]);
        // Spare the election's methods: blocking heartbeats would amount to a partition.
        let names: Vec<&str> = all.filter(|name| !name.starts_with("bully.") && self.dice.one_in(4)).collect();
        self.block_methods(at, &names, until);
    }

    /// Blocks all or most packets with these methods, between a machine and all or some others.
    pub(super) fn block_methods(&mut self, at: usize, names: &[&str], until: u64) {
        let (is_total, rate) = (self.dice.one_in(2), self.dice.pick(&[700, 1000, 1000]));
        let peers: Vec<usize> = (0..self.machines.len()).filter(|_| is_total || !self.dice.one_in(3)).collect();
        self.log(|_| format!("blocked to {:?}: {names:?}", peers.iter().map(|at| at + 1).collect::<Vec<_>>()));
        self.network.filters.push(Filter { at, peers, methods: finders(names), rate, until });
    }

    /// Cuts a machine off from these peers. Each link heals at its own time, so information may first arrive via a
    /// third node.
    pub(super) fn disconnect(&mut self, at: usize, peers: &[usize], lasts: u64) {
        for &peer in peers {
            let (until, methods) = (self.now + self.dice.between(lasts / 2, lasts), vec![Finder::new("")]);
            self.network.filters.push(Filter { at, peers: vec![peer], methods, rate: 1000, until });
        }
    }

    /// Blocks the connections to a machine, or less often those from it, for all or some of its peers. Returns whether
    /// for all.
    pub(super) fn raise_firewall(&mut self, at: usize, until: u64) -> bool {
        let (is_total, is_inbound, refuses) = (!self.dice.one_in(3), !self.dice.one_in(4), self.dice.one_in(2));
        let peers: Vec<usize> = (0..self.machines.len()).filter(|_| is_total || self.dice.one_in(2)).collect();
        let (callers, callees) = if is_inbound { (peers, vec![at]) } else { (vec![at], peers) };
        let wall = Firewall { callers, callees, refuses, until };
        self.log(|_| format!("{wall:?}, with machines counted from 0"));
        self.network.firewalls.push(wall);
        is_total
    }

    /// Makes the seed's unreliable methods fail on all links, until the fault phase ends.
    pub(super) fn impair_methods(&mut self) {
        let (machines, until) = (self.machines.len(), self.fault_phase_end);
        for &(name, rate) in &self.faults.unreliable {
            let filter = |at| Filter { at, peers: (0..at).collect(), methods: finders(&[name]), rate, until };
            self.network.filters.extend((1..machines).map(filter));
        }
    }

    fn draws_fault(&mut self, route: Route, rate: u64) -> bool {
        let is_flaky = [route.caller, route.callee].iter().any(|at| self.network.flaky_until[*at] > self.now);
        self.dice.per_thousand(if is_flaky { FLAKY_RATE } else { rate })
    }

    fn latency(&mut self, from: usize, to: usize) -> u64 {
        let most = self.network.distances[from] + self.network.distances[to];
        self.dice.between(most * 3 / 4, most)
    }

    fn transmit(&mut self, packet: Packet, handshake: u64) {
        let route = packet.route;
        let transfer = packet.body.len() as u64 * MS / self.setup.bytes_per_ms;
        let mut delay = handshake + self.latency(route.caller, route.callee) + transfer;
        if self.draws_fault(route, self.faults.delay) {
            delay += self.dice.scaled(MS, self.faults.outage / 4);
        }
        self.network.filters.retain(|filter| filter.until > self.now);
        if self.network.filters.iter().any(|filter| filter.matches(&packet) && self.dice.per_thousand(filter.rate))
            || self.draws_fault(route, self.faults.loss)
        {
            let error = self.dice.pick(&[LinkError::Closed, LinkError::Broken]);
            self.fail(route, error);
            if self.dice.per_thousand(self.faults.lateness) {
                self.deliver_late(packet, delay);
            }
            return;
        }
        for part in 1..=transfer / PROGRESS {
            self.after(delay - transfer + part * PROGRESS, Event::Network(NetworkEvent::Progress(route)));
        }
        self.after(delay, Event::Network(NetworkEvent::Arrive(packet)));
    }

    /// Delivers a packet of a broken connection late, out of order, and perhaps twice, as a proxy might.
    fn deliver_late(&mut self, packet: Packet, delay: u64) {
        for _ in 0..self.dice.between(1, 3) {
            let latest = if self.dice.one_in(4) { self.fault_phase_end.saturating_sub(self.now) } else { SECOND };
            let delay = delay + self.dice.scaled(latest / 8 + 1, latest);
            match packet.kind {
                Kind::Request => self.after(delay, Event::Network(NetworkEvent::Arrive(packet.clone()))),
                Kind::Response => self.network.late.push((self.now + delay, packet.clone())),
            }
            if packet.route.is_sent_once {
                break;
            }
        }
    }

    fn fail(&mut self, route: Route, error: LinkError) {
        let delay = self.latency(route.caller, route.callee);
        self.after(delay, Event::Network(NetworkEvent::Fail { exchange: route.exchange, error }));
    }

    /// The callee has crashed during a call.
    pub(super) fn close_connection(&mut self, route: Route) {
        if self.machines[route.callee].has_power {
            self.fail(route, LinkError::Closed);
        }
    }

    pub(super) fn announce_exit(&mut self, peer: usize) {
        for at in 0..self.machines.len() {
            self.machines[at]
                .process
                .iter_mut()
                .for_each(|it| it.established.retain(|open| index(open.peer()) != peer));
            let delay = 3 * self.latency(peer, at);
            self.after(delay, Event::Network(NetworkEvent::PeerExited { at, peer }));
        }
    }

    pub(super) fn on_network(&mut self, event: NetworkEvent) {
        match event {
            NetworkEvent::Arrive(packet) => self.arrive(packet),
            NetworkEvent::Progress(route) => self.progress(route),
            NetworkEvent::Fail { exchange, error } => self.break_connection(exchange, error),
            NetworkEvent::PeerExited { at, peer } => {
                let is_pending = |exchange: &Exchange| exchange.caller == at && index(exchange.link.peer()) == peer;
                let is_noticed = self.machines[peer].process.is_none()
                    && !self.network.cuts.is_cut(peer, at)
                    && !self.network.exchanges.values().any(is_pending);
                let process = self.machines[at].enter(self.now).filter(|_| is_noticed);
                if let Some(link) = process.and_then(|process| process.links.remove(&node_id(peer))) {
                    link.fail(LinkError::Refused);
                    self.wake_for_input(at);
                }
            }
            NetworkEvent::Heal(cut) => self.network.cuts.heal(&cut),
            NetworkEvent::CheckTimeouts => {
                // Only the oldest request of a connection can time out.
                let is_late = |exchange: &Exchange| {
                    u128::from(self.now.saturating_sub(exchange.since)) > PEER_TIMEOUT.as_micros()
                        && exchange.previous.is_none_or(|previous| !self.network.exchanges.contains_key(&previous))
                };
                let late = self.network.exchanges.iter().filter(|(_, exchange)| is_late(exchange));
                for number in Vec::from_iter(late.map(|(number, _)| *number)) {
                    self.reach(Sometimes::PeerTimeout);
                    self.break_connection(number, LinkError::Broken);
                }
                self.after(TIMEOUT_CHECK, Event::Network(NetworkEvent::CheckTimeouts));
            }
        }
    }

    /// Reports the progress of a transfer to its caller, if both ends run and bytes can pass in both directions.
    fn progress(&mut self, Route { caller, callee, exchange, .. }: Route) {
        let Network { cuts, firewalls, exchanges, .. } = &mut self.network;
        let is_oldest =
            exchanges.get(&exchange).and_then(|it| it.previous).is_none_or(|it| !exchanges.contains_key(&it));
        let is_open = is_oldest
            && !cuts.is_cut(caller, callee)
            && !cuts.is_cut(callee, caller)
            && !firewalls.iter().any(|wall| wall.until > self.now && wall.blocks(caller, callee))
            && self.machines[callee].process.as_ref().is_some_and(|process| process.paused_until <= self.now);
        if let Some(exchange) = exchanges.get_mut(&exchange).filter(|it| is_open && self.machines[caller].runs(it.boot))
        {
            self.machines[caller].enter(self.now);
            exchange.since = self.now;
            exchange.link.progress();
        }
    }

    fn arrive(&mut self, packet: Packet) {
        let route @ Route { caller, callee, exchange, .. } = packet.route;
        let (from, to) = if packet.kind == Kind::Request { (caller, callee) } else { (callee, caller) };
        let is_awaited = self.network.exchanges.contains_key(&exchange);
        if self.is_early(&packet) {
            return self.network.exchanges.get_mut(&exchange).into_iter().for_each(|it| it.held.push(packet.clone()));
        }
        let machine = &self.machines[to];
        self.network.firewalls.retain(|wall| wall.until > self.now);
        let blocks = |wall: &&Firewall| wall.blocks(caller, callee);
        if let Some(wall) = self.network.firewalls.iter().find(blocks).filter(|_| packet.kind == Kind::Request) {
            if wall.refuses {
                self.fail(route, LinkError::Refused);
            } else if is_awaited {
                self.after(RETRANSMISSION, Event::Network(NetworkEvent::Arrive(packet)));
            }
            return;
        }
        if self.network.cuts.is_cut(from, to) || !machine.has_power {
            if machine.has_power && !self.dice.per_thousand(self.faults.blackhole) {
                self.fail(route, LinkError::Broken);
            } else if is_awaited || self.is_fault_phase() && packet.kind == Kind::Request {
                self.after(RETRANSMISSION, Event::Network(NetworkEvent::Arrive(packet)));
            }
            return;
        }
        match (&machine.process, packet.kind) {
            (None, _) => self.fail(route, LinkError::Refused),
            (Some(process), _) if process.paused_until > self.now => {
                self.after(process.paused_until - self.now, Event::Network(NetworkEvent::Arrive(packet)));
            }
            (_, Kind::Request) => self.accept(to, Caller::Peer(route), &packet.body),
            // The caller has given up, or the request was a duplicate.
            (_, Kind::Response) if !is_awaited => {
                if self.dice.per_thousand(self.faults.lateness) {
                    self.network.late.push((self.now, packet));
                }
            }
            (_, Kind::Response) => {
                self.release_after(exchange);
                self.complete(exchange, |link| link.respond(&packet.body));
            }
        }
    }

    /// Fails an exchange, and with it all others of its connection. The callee may still read the requests that have
    /// already reached its machine.
    fn break_connection(&mut self, exchange: u64, error: LinkError) {
        let Some((link, caller)) = self.network.exchanges.get(&exchange).map(|it| (it.link.clone(), it.caller)) else {
            return;
        };
        self.machines[caller].process.iter_mut().for_each(|it| it.established.retain(|open| !open.is_same(&link)));
        let is_other = |number: &u64, other: &mut Exchange| *number != exchange && other.link.is_same(&link);
        let others = Vec::from_iter(self.network.exchanges.extract_if(.., is_other));
        self.reach_if(!others.is_empty(), Sometimes::PipelineBroken);
        for packet in others.into_iter().flat_map(|(_, other)| other.held) {
            if packet.kind == Kind::Request && self.dice.one_in(2) {
                self.after(0, Event::Network(NetworkEvent::Arrive(packet)));
            }
        }
        self.complete(exchange, |link| link.fail(error));
    }

    /// Ends an exchange, if its caller still waits, and sends the connection's next request.
    fn complete(&mut self, exchange: u64, end: impl FnOnce(&Link)) {
        let Some(Exchange { link, caller, boot, .. }) = self.network.exchanges.remove(&exchange) else { return };
        if self.machines[caller].runs(boot) {
            self.machines[caller].enter(self.now);
            end(&link);
            link.next_request().into_iter().for_each(|request| self.send_request(caller, request));
            self.wake_for_input(caller);
        }
    }
}
