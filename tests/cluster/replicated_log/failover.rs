//! The leader is killed, paused and partitioned away, under load.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use synod::history::{History, Process, Recorder};
use synod::rpc::client::Client;

use super::load::Writers;
use super::{all_but, assert_states_converge, leader, leader_among, wait_until_caught_up};
use crate::support::load::StopOnDrop;
use crate::support::nodes::{Nodes, address_of};
use crate::support::security;
use crate::support::wait_for_more;
use crate::teaching::histories::check_history;

const CLIENTS: usize = 3;
/// The client timeout. It is short, because every call to a paused node waits this long.
const CALL_TIMEOUT: Duration = Duration::from_millis(400);
/// The pause between a client's steps: these tests are about faults, not throughput.
const PACE: Duration = Duration::from_millis(3);

/// Kills the leader, pauses the next one, and partitions the third. Each fault lasts until the other nodes have elected
/// a leader and `wait_for_progress` has returned. Needs lab nodes.
#[track_caller]
pub(crate) fn lose_leaders(nodes: &mut Nodes, wait_for_progress: impl Fn(&Nodes)) {
    for way in ["kill", "stop", "cut"] {
        wait_for_progress(nodes);
        let (lost, epoch) = leader(nodes);
        let others = all_but(nodes, lost);
        match way {
            "kill" => nodes.kill(lost),
            "stop" => nodes.process(lost).signal("STOP"),
            _ => nodes.partition(&[lost], &others),
        }
        let (_, next) = leader_among(nodes, &others);
        assert!(next > epoch, "{way}: {next} after {epoch}");
        wait_for_progress(nodes);
        match way {
            "kill" => nodes.start(lost),
            "stop" => nodes.process(lost).signal("CONT"),
            _ => nodes.heal(),
        }
        wait_until_caught_up(nodes, lost, &others);
    }
}

/// A client that calls all nodes in turn.
pub(super) struct Worker<'a> {
    pub(super) number: usize,
    /// The number of completed steps.
    pub(super) step: usize,
    pub(super) process: Process<'a>,
    clients: Vec<Client>,
    turn: usize,
}

impl Worker<'_> {
    /// The client for the next node in turn.
    pub(super) fn next_node(&mut self) -> Client {
        self.turn += 1;
        self.clients[self.turn % self.clients.len()].clone()
    }
}

/// Runs clients while leaders are lost, then checks and returns their history. `step` gets the client's own state, and
/// returns whether it made progress.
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
                let mut state = S::default();
                while !over.load(Ordering::Relaxed) {
                    done.fetch_add(step(&mut worker, &mut state).into(), Ordering::Relaxed);
                    worker.step += 1;
                    thread::sleep(PACE);
                }
            });
        }
        // Stop the clients on a panic too, or the test would hang.
        let _over = StopOnDrop(&over);
        lose_leaders(nodes, |_| wait_for_more("completed calls", 4 * CLIENTS, &done));
    });
    check_history(&recorder);
    recorder.history().unwrap()
}

/// The workload of [`Writers`]: keys, files, transactions, listings and watches.
#[test]
fn leader_kills_pauses_and_partitions_under_load_lose_and_duplicate_nothing() {
    let mut nodes = Nodes::lab(3);
    Writers::during(&mut nodes, CLIENTS, |nodes, writers| {
        lose_leaders(nodes, |_| writers.wait_for_writes(2 * CLIENTS))
    });
    assert_states_converge(&nodes);
}
