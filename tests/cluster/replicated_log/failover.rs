//! The leader is lost in each way in which a machine or a network can take it away, while clients are at work.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use synod::history::{History, Process, Recorder};
use synod::rpc::client::Client;

use super::load::{Load, Over};
use super::{all_but, leader, leader_among, states_become_equal, wait_until_caught_up};
use crate::support::nodes::{Nodes, address_of};
use crate::support::security;
use crate::support::until_so;
use crate::teaching::histories::is_valid;

const CLIENTS: usize = 3;
/// How long a client waits for an answer: each time that it comes to a node that is stopped.
const CALL_TIMEOUT: Duration = Duration::from_millis(400);
/// Between two steps of a client: this is about faults, not about speed.
const PACE: Duration = Duration::from_millis(3);

/// Kills the leader, stops the next one, and cuts the third one off from the others, each until these have a leader of their
/// own and `goes_on` has returned. The nodes must be a lab.
#[track_caller]
pub(crate) fn lose_leaders(nodes: &mut Nodes, goes_on: impl Fn(&Nodes)) {
    for way in ["kill", "stop", "cut"] {
        goes_on(nodes);
        let (lost, epoch) = leader(nodes);
        let others = all_but(nodes, lost);
        match way {
            "kill" => nodes.kill(lost),
            "stop" => nodes.process(lost).signal("STOP"),
            _ => cut_off(nodes, lost, &others),
        }
        let (_, next) = leader_among(nodes, &others);
        assert!(next > epoch, "{way}: {next} after {epoch}");
        goes_on(nodes);
        match way {
            "kill" => nodes.start(lost),
            "stop" => nodes.process(lost).signal("CONT"),
            _ => nodes.all().for_each(|node| _ = nodes.call::<serde::de::IgnoredAny>(node, "lab.link.heal", &())),
        }
        wait_until_caught_up(nodes, lost, &others);
    }
}

/// Cuts all links between a node and these, in both directions.
fn cut_off(nodes: &Nodes, one: usize, others: &[usize]) {
    for &other in others {
        for (from, to) in [(one, other), (other, one)] {
            let _: serde::de::IgnoredAny = nodes.call(from, "lab.link.cut", &(nodes.ports.at(to),));
        }
    }
}

/// A client of all nodes, one after the other.
pub(super) struct Worker<'a> {
    pub(super) number: usize,
    /// How many steps it has done.
    pub(super) step: usize,
    pub(super) process: Process<'a>,
    clients: Vec<Client>,
    turn: usize,
}

impl Worker<'_> {
    /// The node that is called next.
    pub(super) fn next_node(&mut self) -> Client {
        self.turn += 1;
        self.clients[self.turn % self.clients.len()].clone()
    }
}

/// Has clients at work while leaders are lost, and checks and returns what they have recorded. Each step is given what its
/// client remembers, and says whether it has brought anything.
#[track_caller]
pub(super) fn work<S: Default>(nodes: &mut Nodes, step: impl Fn(&mut Worker<'_>, &mut S) -> bool + Sync) -> History {
    let recorder = Recorder::new();
    let (done, over) = (AtomicUsize::new(0), AtomicBool::new(false));
    let client = |node: usize| security::client(&address_of(nodes.ports.at(node)), CALL_TIMEOUT);
    let workers: Vec<Worker<'_>> = (0..CLIENTS)
        .map(|number| Worker {
            number,
            step: 0,
            process: recorder.process(),
            clients: nodes.all().map(client).collect(),
            turn: number,
        })
        .collect();
    thread::scope(|scope| {
        for mut worker in workers {
            let (done, over, step) = (&done, &over, &step);
            scope.spawn(move || {
                let mut memory = S::default();
                while !over.load(Ordering::Relaxed) {
                    done.fetch_add(step(&mut worker, &mut memory).into(), Ordering::Relaxed);
                    worker.step += 1;
                    thread::sleep(PACE);
                }
            });
        }
        // Also if the losses panic, or the test would not end.
        let _over = Over(&over);
        lose_leaders(nodes, |_| {
            let enough = done.load(Ordering::Relaxed) + 4 * CLIENTS;
            until_so("the clients to go on", || done.load(Ordering::Relaxed) >= enough);
        });
    });
    is_valid(&recorder);
    recorder.history().unwrap()
}

/// Keys, files, transactions, lists and watches, as [`Load`] has them.
#[test]
fn leaders_are_killed_stopped_and_cut_off_under_load_and_nothing_is_lost_or_doubled() {
    let mut nodes = Nodes::lab(3);
    Load::default().during(&mut nodes, CLIENTS, |nodes, load| lose_leaders(nodes, |_| load.goes_on(2 * CLIENTS)));
    states_become_equal(&nodes);
}
