//! Complete hosts with disks and contact lists, on a network on which a node reaches only the addresses that it knows.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::*;
use crate::protocol::log::members::Change;
use crate::protocol::recovery::Beginning;
use crate::protocol::service::command::{Action, Command};

struct InFlight {
    due: u64,
    sender: Sender,
    to: u32,
    message: Message,
}

pub(super) struct Network {
    pub(super) hosts: BTreeMap<u32, Host>,
    pub(super) disks: BTreeMap<u32, Durable>,
    /// The results of calls.
    pub(super) results: BTreeMap<u64, Done>,
    /// The one-way delay in ticks, and a random addition.
    pub(super) delay: (u64, u64),
    /// The share of messages that are lost, and of those that are duplicated much later.
    pub(super) faults: f64,
    /// Messages that are all lost.
    pub(super) is_lost: fn(&Message) -> bool,
    pub(super) rng: Pcg64Mcg,
    in_flight: VecDeque<InFlight>,
    now: u64,
    requests: u64,
}

impl Network {
    /// Bootstraps these members.
    pub(super) fn of(members: &[u32], seed: u64) -> Self {
        let mut network = Self::empty(seed);
        members.iter().for_each(|id| network.start(*id, members));
        network.until("bootstrap", |network| members.iter().all(|id| network.hosts[id].cluster().id.is_some()));
        network
    }

    pub(super) fn empty(seed: u64) -> Self {
        let (hosts, disks, results, in_flight) = Default::default();
        Self {
            hosts,
            disks,
            results,
            delay: (0, 0),
            faults: 0.0,
            is_lost: |_| false,
            rng: Pcg64Mcg::seed_from_u64(seed),
            in_flight,
            now: 0,
            requests: 0,
        }
    }

    /// Starts a node; it joins unless it is among its contacts.
    pub(super) fn start(&mut self, id: u32, contacts: &[u32]) {
        self.start_as(false, id, contacts);
    }

    /// The same, with or without `--new`.
    pub(super) fn start_as(&mut self, is_new: bool, id: u32, contacts: &[u32]) {
        let disk = self.disks.entry(id).or_insert_with(Durable::empty);
        let how = Beginning { is_new, joins: !contacts.contains(&id), random: self.rng.random(), progress: 0 };
        disk.begin(how).iter().for_each(|record| disk.apply(record));
        let registry = registry::Options { register: Some(Default::default()), ..Default::default() };
        let (paxos, strong) = (paxos::Options::default().for_service(), Some(strong::Options::default().for_service()));
        let options = Options { lab: false, paxos, strong, registry };
        let contacts = Members::new(contacts.iter().copied().map(node)).unwrap();
        self.hosts.insert(id, Host::new(node(id), contacts, options, disk.clone(), self.rng.random()));
    }

    pub(super) fn stop(&mut self, ids: &[u32]) {
        self.hosts.retain(|id, _| !ids.contains(id));
    }

    pub(super) fn wipe(&mut self, id: u32) {
        self.hosts.remove(&id);
        self.disks.remove(&id);
    }

    fn step(&mut self, id: u32, mut caller: Option<NodeId>, input: impl FnOnce(&mut Host, &mut Out)) {
        let Some(host) = self.hosts.get_mut(&id) else { return };
        let mut out = Out::default();
        input(host, &mut out);
        host.flush(&mut out);
        for effect in out.drain() {
            match effect {
                Effect::Save(record) | Effect::Note(record) => self.disks.get_mut(&id).unwrap().apply(&record),
                Effect::Notify(Event::Done { request, done }) => _ = self.results.insert(request.0, done),
                Effect::Notify(_) => {}
                Effect::Send { message, .. } if (self.is_lost)(&message) => {}
                Effect::Send { to, message } => {
                    let identity = Some(host.identity().clone()).filter(|_| to != node(id));
                    let sender = Sender { identity, ..of(id, host.generation()) };
                    if to == node(id) {
                        self.in_flight.push_front(InFlight { due: 0, sender, to: id, message });
                        continue;
                    }
                    let is_reachable =
                        caller.take_if(|caller| *caller == to).is_some() || host.addresses().unwrap().contains_key(&to);
                    let is_sent_once = matches!(&message, Message::Strong(call) if call.is_sent_once());
                    let due = self.now + self.delay.0 + self.rng.random_range(0..=self.delay.1);
                    let copies = [(due, 1.0 - self.faults), (due + 200, if is_sent_once { 0.0 } else { self.faults })];
                    for (due, _) in
                        copies.into_iter().filter(|(_, chance)| is_reachable && self.rng.random_bool(*chance))
                    {
                        self.in_flight.push_back(InFlight {
                            due,
                            sender: sender.clone(),
                            to: to.number(),
                            message: message.clone(),
                        });
                    }
                }
            }
        }
    }

    fn deliver(&mut self) {
        while let Some(at) = self.in_flight.iter().position(|message| message.due <= self.now) {
            let InFlight { sender, to, message, .. } = self.in_flight.remove(at).unwrap();
            self.step(to, Some(sender.from), |host, out| host.on_message(sender, message, out));
        }
    }

    pub(super) fn run(&mut self, ticks: u64) {
        for _ in 0..ticks {
            self.deliver();
            self.now += 1;
            self.hosts
                .keys()
                .copied()
                .collect::<BTreeSet<_>>()
                .into_iter()
                .for_each(|id| self.step(id, None, Host::on_tick));
            self.deliver();
        }
    }

    pub(super) fn until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) {
        for _ in 0..6000 {
            if is_done(self) {
                return;
            }
            self.run(1);
        }
        let states: Vec<_> =
            self.hosts.iter().map(|(id, host)| (id, host.cluster().to_string(), host.memory_status())).collect();
        panic!("no {what}: {states:?}");
    }

    /// Whether a node votes in all protocols.
    pub(super) fn votes(&self, id: u32) -> bool {
        self.hosts
            .get(&id)
            .is_some_and(|host| host.strong().unwrap().log().votes() && host.memory_status().waits.is_empty())
    }

    /// Starts a call, and returns its number.
    pub(super) fn ask(&mut self, id: u32, ask: impl Into<Ask>) -> u64 {
        self.requests += 1;
        let request = self.requests;
        self.step(id, None, |host, out| _ = host.ask(RequestId(request), ask.into(), 1000, out));
        request
    }

    pub(super) fn call(&mut self, id: u32, ask: impl Into<Ask>) -> Done {
        let request = self.ask(id, ask);
        self.until("result", |network| network.results.contains_key(&request));
        self.results[&request].clone()
    }

    /// Whether a write through this node is acknowledged.
    pub(super) fn put(&mut self, id: u32, value: &str) -> bool {
        let action = Action::KvPut { key: "k", value, fence: None };
        let command = Command { request: None, time_ms: 0, author: id, action }.encode();
        self.call(id, Ask::Command { command, keyed: false }).applied().is_ok()
    }

    /// Starts an empty node with one contact, and adds it.
    pub(super) fn add(&mut self, id: u32, contact: u32) {
        self.start(id, &[contact]);
        self.call(contact, Ask::Change(Change::Add { node: node(id), address: "".into() })).applied().unwrap();
    }

    pub(super) fn remove(&mut self, id: u32, by: u32) {
        self.call(by, Ask::Change(Change::Remove { node: node(id) })).applied().unwrap();
    }
}
