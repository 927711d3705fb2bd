//! Wipes, rollbacks and replacements.

use std::assert_matches;

use super::*;
use crate::testing::cluster::node;

impl TpcCluster {
    /// Three nodes, each with 100 in account A.
    fn with_accounts() -> (Self, [NodeId; 3]) {
        let (mut cluster, ids) = (Self::with_nodes(3), [8000, 8001, 8002].map(node));
        for id in ids {
            cluster.open(id);
        }
        (cluster, ids)
    }

    fn open(&mut self, id: NodeId) {
        self.step(id, |tpc, out| tpc.open("A", 100, out)).unwrap().unwrap();
    }

    /// Node 8000 coordinates a transfer of 20 from node 8001 to node 8002. The nodes in `cut` receive no messages of
    /// the given kind.
    fn run_transfer(&mut self, kind: &str, cut: &[NodeId]) -> TransactionId {
        let coordinator = node(8000);
        self.ask(coordinator, transfer(20, (node(8001), "A"), (node(8002), "A")), 1000);
        self.deliver_except(kind, cut);
        TransactionId { coordinator, counter: self.nodes[&coordinator].last_sequence }
    }

    /// Delivers all messages, except those of this kind to the `cut` nodes. Does not check the invariants, because
    /// state loss does not conserve money.
    fn deliver_except(&mut self, kind: &str, cut: &[NodeId]) {
        while let Some(envelope) = self.in_flight.pop_front() {
            if TpcAdapter::kind(&envelope.message) != kind || !cut.contains(&envelope.to) {
                self.receive(envelope, None);
            }
        }
    }

    fn retry(&mut self) {
        for _ in 0..3 * RESEND_TICKS {
            self.tick_nodes();
            self.deliver_except("", &[]);
        }
    }

    /// Restarts a node on these rows, in its first incarnation after a loss.
    fn restore(&mut self, id: NodeId, rows: Rows, random: u64) {
        self.crash(id);
        let disk = self.disk_mut(id);
        disk.registered.tpc = rows;
        disk.recovery.life.incarnation = BootId::renewed(0, random, true);
        self.start(id);
    }

    fn balance(&self, id: NodeId) -> i64 {
        self.nodes[&id].durable().accounts["A"]
    }
}

#[test]
fn rolled_back_accounts_are_reported_as_lost_until_reopened() {
    for is_detected_at_start in [true, false] {
        let (mut cluster, [_, payer, payee]) = TpcCluster::with_accounts();
        if is_detected_at_start {
            cluster.restore(payer, cluster.disks[&payer].registered.tpc.clone(), 7);
        } else {
            cluster.step(payer, |tpc, out| tpc.on_state_loss(1, out));
        }
        cluster.run_transfer("", &[]);
        assert_matches!(cluster.adapter.results.pop(), Some(Err(Failure::Refused(..))));
        cluster.restore(payer, cluster.disks[&payer].registered.tpc.clone(), 7);
        assert_eq!(cluster.nodes[&payer].lost.accounts["A"], 100);
        cluster.open(payer);
        cluster.run_transfer("", &[]);
        cluster.restore(payer, cluster.disks[&payer].registered.tpc.clone(), 7);
        assert_eq!([cluster.balance(payer), cluster.balance(payee)], [80, 120]);
        let lost = cluster.nodes[&payer].lost();
        assert_eq!((lost.state_lost, &lost.accounts), (true, &BTreeMap::new()));
    }
}

#[test]
fn orphaned_transaction_is_resolved_by_another_participant() {
    for is_removed in [true, false] {
        let (mut cluster, [coordinator, payer, payee]) = TpcCluster::with_accounts();
        cluster.run_transfer("commit", &[payee]);
        if is_removed {
            cluster.crash(coordinator);
            cluster.step(payee, |tpc, out| tpc.meet(&Members::new([payer, payee]).unwrap(), out));
        } else {
            cluster.restore(coordinator, Rows::new(), 7);
        }
        cluster.retry();
        assert_eq!(cluster.balance(payee), 120);
    }
}

/// The node's count of state losses is the same as in an earlier incarnation, as can happen after a forced recovery.
#[test]
fn transaction_with_lost_outcome_blocks_until_an_operator_resolves_it() {
    for random in [6, 8] {
        let (mut cluster, [coordinator, payer, payee]) = TpcCluster::with_accounts();
        cluster.restore(coordinator, Rows::new(), 7);
        let id = cluster.run_transfer("commit", &[payer, payee]);
        assert!(cluster.step(payer, |tpc, out| tpc.resolve(id, false, out)).unwrap().is_err());
        cluster.restore(coordinator, Rows::new(), random);
        assert_ne!(cluster.run_transfer("", &[]), id);
        for participant in [payer, payee] {
            cluster.retry();
            assert!(cluster.nodes[&participant].pending()[0].why.contains("tpc.resolve"));
            cluster.step(participant, |tpc, out| tpc.resolve(id, true, out)).unwrap().unwrap();
        }
        assert!(cluster.nodes.values().all(|tpc| tpc.outcome(id) == Outcome::Unknown));
        cluster.run_transfer("", &[]);
        assert_eq!([cluster.balance(payer), cluster.balance(payee)], [60, 140]);
    }
}

#[test]
fn a_vote_from_before_a_wipe_does_not_count() {
    let (mut cluster, [coordinator, payer, payee]) = TpcCluster::with_accounts();
    let id = cluster.run_transfer("prepare", &[payer]);
    cluster.restore(payee, Rows::new(), 7);
    cluster.step(coordinator, |tpc, _| tpc.renewed(payee));
    cluster.retry();
    assert_eq!((cluster.nodes[&coordinator].outcome(id), cluster.balance(payer)), (Outcome::Aborted, 100));
}

#[test]
fn replacement_member_may_restart_with_lower_transaction_ids() {
    let (mut cluster, [coordinator, payer, _]) = TpcCluster::with_accounts();
    cluster.step(payer, |tpc, out| {
        for counter in (5 << 40..).take(state::MAX_ENDED) {
            tpc.save(&Record::Ended { id: TransactionId { coordinator, counter }, commits: true }, out);
        }
        tpc.meet(&Members::new([payer]).unwrap(), out);
        tpc.meet(&members(3), out);
    });
    cluster.run_transfer("", &[]);
    assert_eq!(cluster.balance(payer), 80);
}

#[test]
fn a_forced_recovery_keeps_only_intact_accounts() {
    let (mut cluster, [survivor, ..]) = TpcCluster::with_accounts();
    let (mut rows, renewed) = (cluster.disks[&survivor].registered.tpc.clone(), BootId::renewed(0, 7, true));
    assert_eq!(Tpc::carry_over(&rows, renewed, BootId::renewed(renewed, 7, true)), None);
    let record = Tpc::carry_over(&rows, 0, renewed).unwrap();
    rows.apply(Tpc::saved(&record).unwrap());
    cluster.restore(survivor, rows, 7);
    assert_eq!(cluster.balance(survivor), 100);
}
