//! Three members and a learner under load, and the steps that the manual's procedures share.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::{Value as Json, json};
use synod::protocol::faults::{CHANGING, MEMBER, NO_MEMBER, UNAVAILABLE, UNKNOWN};
use synod::rpc::client::CallError;
use synod_testkit::sample_or_full;

use super::ledger::Ledger;
use crate::cluster::recovery::writes::{JOURNAL, Kind, PAGE};
use crate::support::cluster::{Cluster, THREE};
use crate::support::wait_for;

/// The members start on the machines [`THREE`], and the learner on this one.
pub(super) const LEARNER: u32 = 4;
pub(super) const ALL: [u32; 4] = [1, 2, 3, LEARNER];
pub(super) const SPARE: [u32; 3] = [5, 6, 7];
/// The only initial member of a cluster whose members have all joined.
const REMOVED: u32 = 8;
const MACHINES: u16 = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Variant {
    pub(super) name: &'static str,
    /// Whether all members were added later, and still have `--join` in their options.
    pub(super) has_joined: bool,
    pub(super) has_seal: bool,
}

/// A machine's start options.
pub(super) struct Options {
    pub(super) contacts: Vec<u32>,
    pub(super) joins: bool,
}

pub(super) struct Deployment {
    pub(super) ledger: Ledger,
    pub(super) cluster: Cluster,
    /// The machines that must be the members. The operator connects to the first.
    pub(super) members: Vec<u32>,
    pub(super) options: BTreeMap<u32, Options>,
    has_seal: bool,
    /// The number of eventual posts.
    posts: usize,
}

impl Deployment {
    pub(super) fn new(Variant { has_joined, has_seal, .. }: Variant, program: PathBuf) -> Self {
        let mut cluster = Cluster::new(MACHINES);
        cluster.program = program;
        let (members, options, posts) = (Vec::new(), BTreeMap::new(), THREE.len() * sample_or_full(4, 8) * PAGE);
        let mut this = Self { ledger: Ledger::default(), cluster, members, options, has_seal, posts };
        this.set_members(if has_joined { &[REMOVED] } else { &THREE });
        this.start(&this.members.clone());
        this.cluster.init(this.members[0]);
        this.cluster.put(this.members[0], "first", "write");
        if has_joined {
            THREE.into_iter().for_each(|machine| this.join(machine));
            this.retire(REMOVED);
        }
        this.join(LEARNER);
        this.cluster.wait_for_handoff(&THREE);
        this.cluster.wait_until_voting(&THREE);
        this.cluster.post_many(&THREE, posts / THREE.len());
        let many = sample_or_full(4, 8) * PAGE;
        for (kind, count) in
            [(Kind::Decision, many), (Kind::Key, 20), (Kind::Register, PAGE + 20), (Kind::DhtKey, many)]
        {
            let names = this.cluster.write_many(1, kind, count);
            this.ledger.acknowledged.lock().extend(names.into_iter().map(|name| (kind, name)));
        }
        this.ledger.start(ALL.into_iter().chain(SPARE).map(|machine| this.cluster.client(machine)).collect());
        this.ledger.wait_for_progress();
        this
    }

    /// Asserts that the cluster serves, with the expected membership and every acknowledged write.
    pub(super) fn assert_intact(&self) {
        let Self { cluster, members, ledger, .. } = self;
        cluster.wait_until_ready(members);
        cluster.wait_until_ready(&[LEARNER]);
        members.iter().for_each(|&machine| assert_eq!(cluster.count_posts(machine), self.posts, "machine {machine}"));
        cluster.assert_kept(members[0], Kind::DhtKey, &ledger.names(Kind::DhtKey));
        ledger.wait_for_progress();
        for kind in [Kind::Decision, Kind::Key] {
            members.iter().for_each(|&machine| cluster.assert_kept(machine, kind, &ledger.names(kind)));
        }
        // Every member reads a register from a majority, so one suffices.
        cluster.assert_kept(members[members.len() - 1], Kind::Register, &ledger.names(Kind::Register));
        cluster.assert_kept(LEARNER, Kind::Key, &ledger.names(Kind::Key));

        let row = |&machine: &u32| json!({ "node": cluster.id_of(machine), "address": cluster.address(machine) });
        let listed: Json = cluster.retry(members[0], "cluster.members", &());
        assert_eq!(listed["members"], members.iter().map(row).collect::<Json>());
        assert_eq!(listed["learners"], json!([row(&LEARNER)]));
    }

    /// Starts machines with the options that they had before.
    pub(super) fn start(&mut self, machines: &[u32]) {
        for &machine in machines {
            let (options, seal) = (&self.options[&machine], self.seal_flag(machine));
            let flags = [Some(JOURNAL), options.joins.then_some("--join"), seal.as_deref()];
            self.cluster.spawn(machine, &options.contacts, &flags.into_iter().flatten().collect::<Vec<_>>());
        }
        machines.iter().for_each(|&machine| assert!(self.cluster.has_started(machine), "machine {machine} has exited"));
    }

    /// Starts machines with each other as contacts, and waits until they are ready.
    pub(super) fn start_as_members(&mut self, machines: &[u32]) {
        self.set_members(machines);
        self.start(machines);
        self.cluster.wait_until_ready(machines);
    }

    fn set_members(&mut self, machines: &[u32]) {
        self.members = machines.to_vec();
        for &machine in machines {
            self.options.insert(machine, Options { contacts: machines.to_vec(), joins: false });
        }
    }

    pub(super) fn stop(&mut self, machines: &[u32]) {
        machines.iter().for_each(|&machine| self.cluster.terminate(machine));
    }

    pub(super) fn start_joining(&mut self, machine: u32) {
        self.options.insert(machine, Options { contacts: self.members.clone(), joins: true });
        self.start(&[machine]);
    }

    pub(super) fn join(&mut self, machine: u32) {
        self.start_joining(machine);
        self.add(machine);
    }

    /// Adds [`LEARNER`] as a learner, and any other machine as a member.
    pub(super) fn add(&mut self, machine: u32) {
        self.change("cluster.add", &json!([machine, self.cluster.address(machine), { "learner": machine == LEARNER }]));
        self.members.extend((machine != LEARNER).then_some(machine));
    }

    pub(super) fn remove(&mut self, machine: u32) {
        self.members.retain(|&member| member != machine);
        self.change("cluster.remove", &json!([machine]));
    }

    /// Removes a running member, and wipes it as soon as the node that took the call reports no handoff.
    pub(super) fn retire(&mut self, machine: u32) {
        self.remove(machine);
        wait_for("the handoff to end", || self.cluster.status(self.members[0])["handoff"] != true);
        self.cluster.wipe(&[machine]);
    }

    /// Changes the membership. Repeats the call only after a timeout, or a fault that advises a retry.
    pub(super) fn change(&self, method: &str, params: &Json) {
        let done = if method == "cluster.remove" { NO_MEMBER.code } else { MEMBER.code };
        let transient = [UNAVAILABLE.code, UNKNOWN.code, CHANGING.code];
        let mut faults = Vec::new();
        wait_for(&format!("{method}{params}"), || match self.cluster.call::<Json>(self.members[0], method, params) {
            Ok(_) => true,
            Err(CallError::Fault(fault)) if fault.code == done && faults.contains(&UNKNOWN.code) => true,
            Err(CallError::Fault(fault)) if transient.contains(&fault.code) => {
                if !faults.contains(&fault.code) {
                    eprintln!("{method}{params}: {fault}");
                    faults.push(fault.code);
                }
                false
            }
            Err(error) => panic!("{method}{params}: {error}"),
        });
    }

    /// Runs `synod recover --yes` on stopped machines.
    pub(super) fn recover(&self, machines: &[u32], mode: &str) {
        for &machine in machines {
            let seal = self.seal_flag(machine).unwrap_or_default();
            self.cluster.run(&format!("synod recover {machine} {seal} {mode} --yes"));
        }
    }

    /// Wipes members 3 and 2, in such a way that member 1 has every acknowledged write. A forced recovery must then
    /// lose nothing.
    pub(super) fn lose_majority(&mut self) {
        self.cluster.wipe(&[3]);
        // Every quorum now includes member 1, so these reads bring it up to date, and later writes reach it.
        Kind::ALL.into_iter().for_each(|kind| self.cluster.assert_kept(1, kind, &self.ledger.names(kind)));
        self.ledger.wait_for_progress();
        self.cluster.wipe(&[2]);
    }

    /// The seal is on another disk, so it outlasts a wipe.
    fn seal_flag(&self, machine: u32) -> Option<String> {
        self.has_seal.then(|| format!("--seal=seal-{}", self.cluster.id_of(machine)))
    }
}
