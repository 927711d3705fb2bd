//! Plays every procedure of the manual under load, and then checks every acknowledged write.
//!
//! A procedure waits only for the signals that the manual names: a command's result, `/readyz` and `handoff`. If it
//! needs more, the product or the manual is wrong.
//!
//! `SYNOD_TEST_PROCEDURE=undo_discard/joined` plays the rows whose names contain that string.

mod deployment;
mod ledger;

use std::{env, thread};

use serde_json::json;
use synod_testkit::sample_or_full;

use self::deployment::{ALL, Deployment, LEARNER, SPARE, Variant};
use super::writes::Kind;
use crate::support::cluster::THREE;
use crate::support::nodes::SYNOD;
use crate::support::releases::earlier_binary;
use crate::support::{until, wait_for};

const INITIAL: Variant = Variant { name: "initial", has_joined: false, has_seal: false };
const JOINED: Variant = Variant { name: "joined", has_joined: true, has_seal: false };
const SEALED_INITIAL: Variant = Variant { name: "sealed_initial", has_seal: true, ..INITIAL };
const SEALED_JOINED: Variant = Variant { name: "sealed_joined", has_seal: true, ..JOINED };

/// A name, the steps, and the variant that belongs to the sample.
type Procedure = (&'static str, fn(&mut Deployment), Option<Variant>);

const PROCEDURES: &[Procedure] = &[
    ("replace_disks", replace_disks, Some(SEALED_JOINED)),
    ("replace_live_machines", replace_live_machines, Some(INITIAL)),
    ("replace_dead_machine", replace_dead_machine, Some(INITIAL)),
    ("add_before_removing_dead_machine", add_before_removing_dead_machine, None),
    ("promote_learner", promote_learner, None),
    ("scale_up_and_down", scale_up_and_down, None),
    ("move_one", move_one, None),
    ("move_all", move_all, None),
    ("rolling_restart", restart_in_turn, None),
    ("rolling_upgrade", restart_in_turn, None),
    ("upgrade_at_once", restart_at_once, None),
    ("restore_with_one_command", restore_with_one_command, None),
    ("restore_on_each_machine", restore_on_each_machine, None),
    ("restore_from_survivor", restore_from_survivor, None),
    ("force_new_cluster", force_new_cluster, Some(JOINED)),
    ("force_same_members", force_same_members, None),
    ("discard_in_turn", discard_in_turn, None),
    ("undo_new_cluster", undo_new_cluster, Some(SEALED_INITIAL)),
    ("undo_discard", undo_discard, None),
];

#[test]
fn every_procedure_of_the_manual_keeps_all_acknowledged_writes() {
    let filter = env::var("SYNOD_TEST_PROCEDURE").ok();
    let mut failed = Vec::new();
    for &(name, steps, sample) in PROCEDURES {
        for variant in [INITIAL, JOINED, SEALED_INITIAL, SEALED_JOINED] {
            let row = format!("{name}/{}", variant.name);
            let is_default = sample_or_full(sample == Some(variant), true);
            if !filter.as_deref().map_or(is_default, |filter| row.contains(filter)) {
                continue;
            }
            eprintln!("playing {row}");
            let play = move || {
                let program = if name.contains("upgrade") { earlier_binary() } else { SYNOD.into() };
                let mut deployment = Deployment::new(variant, program);
                deployment.cluster.program = SYNOD.into();
                steps(&mut deployment);
                deployment.assert_intact();
            };
            // In its own thread, a row that fails is named in the panic, and does not stop the others.
            if thread::Builder::new().name(row.clone()).spawn(play).unwrap().join().is_err() {
                failed.push(row);
            }
        }
    }
    assert!(failed.is_empty(), "{failed:#?}");
}

// docs/tutorial/machines.md

fn replace_disks(deployment: &mut Deployment) {
    for machine in ALL {
        deployment.cluster.wipe(&[machine]);
        deployment.start(&[machine]);
        deployment.cluster.wait_until_ready(&[machine]);
    }
}

// docs/how-to/reconfiguration.md

fn replace_live_machines(deployment: &mut Deployment) {
    for (old, new) in THREE.into_iter().zip(SPARE) {
        deployment.join(new);
        deployment.retire(old);
    }
}

fn replace_dead_machine(deployment: &mut Deployment) {
    deployment.cluster.wipe(&[3]);
    deployment.remove(3);
    deployment.join(5);
}

fn add_before_removing_dead_machine(deployment: &mut Deployment) {
    deployment.cluster.wipe(&[3]);
    deployment.join(5);
    deployment.remove(3);
}

fn promote_learner(deployment: &mut Deployment) {
    deployment.start_joining(5);
    deployment.change("cluster.add", &json!([5, deployment.cluster.address(5), { "learner": true }]));
    deployment.change("cluster.promote", &json!([5]));
    deployment.members.push(5);
    deployment.retire(1);
}

/// Only the newest member remains, so it must have received everything.
fn scale_up_and_down(deployment: &mut Deployment) {
    [5, 6].into_iter().for_each(|machine| deployment.join(machine));
    [1, 2, 3, 5].into_iter().for_each(|machine| deployment.retire(machine));
}

fn move_one(deployment: &mut Deployment) {
    move_directory(deployment, 3, 5);
    deployment.start(&[5]);
    deployment.change("cluster.update", &json!([3, deployment.cluster.address(5)]));
}

fn move_all(deployment: &mut Deployment) {
    deployment.stop(&[LEARNER]);
    THREE.into_iter().zip(SPARE).for_each(|(old, new)| move_directory(deployment, old, new));
    deployment.options.values_mut().for_each(|options| options.contacts = SPARE.to_vec());
    deployment.start(&[5, 6, 7, LEARNER]);
    deployment.cluster.wait_until_ready(&SPARE);
    // Its advice ends with: run `synod doctor` again.
    wait_for("the doctor to have no more advice", || {
        let steps = deployment.cluster.doctor(&SPARE)["repair"].take();
        deployment.cluster.run_repair(&steps, &|_, machine| panic!("advised to restart machine {machine}"));
        steps == json!([])
    });
}

/// Stops a member, moves its data to another machine, and updates its address in all start options.
fn move_directory(deployment: &mut Deployment, old: u32, new: u32) {
    let Deployment { cluster, members, options, .. } = deployment;
    cluster.terminate(old);
    cluster.run(&format!("mv {old} {new}"));
    cluster.ids.insert(new, old);
    let moved = options.remove(&old).unwrap();
    options.insert(new, moved);
    let contacts = options.values_mut().flat_map(|options| &mut options.contacts);
    contacts.chain(members.iter_mut()).filter(|machine| **machine == old).for_each(|machine| *machine = new);
}

// docs/how-to/upgrading.md

fn restart_in_turn(deployment: &mut Deployment) {
    for machine in [LEARNER, 1, 2, 3] {
        deployment.stop(&[machine]);
        deployment.start(&[machine]);
        deployment.cluster.wait_until_ready(&[machine]);
    }
}

fn restart_at_once(deployment: &mut Deployment) {
    deployment.stop(&ALL);
    deployment.start(&ALL);
}

// docs/how-to/backups.md

fn restore_with_one_command(deployment: &mut Deployment) {
    back_up_and_wipe(deployment);
    restore(deployment, "synod restore backup --data 1 2 3");
}

fn restore_on_each_machine(deployment: &mut Deployment) {
    back_up_and_wipe(deployment);
    let members = THREE.map(|node| format!("--member {node}={}", deployment.cluster.address(node))).join(" ");
    restore(deployment, &THREE.map(|node| format!("synod restore backup --data {node}={node} {members}")).join(" && "));
}

fn restore_from_survivor(deployment: &mut Deployment) {
    deployment.lose_majority();
    deployment.stop(&[1, LEARNER]);
    deployment.cluster.run(&format!("synod backup --data 1 backup && rm -r 1 {LEARNER}"));
    restore(deployment, "synod restore backup --data 1 2 3");
}

fn back_up_and_wipe(deployment: &mut Deployment) {
    let before_backup = deployment.ledger.acknowledged.lock().len();
    deployment.cluster.run(&format!("synod backup --connect {} backup", deployment.cluster.address(2)));
    deployment.cluster.wipe(&ALL);
    deployment.ledger.acknowledged.lock().truncate(before_backup);
}

fn restore(deployment: &mut Deployment, command: &str) {
    // A backup has no overlays.
    deployment.ledger.acknowledged.lock().retain(|(kind, _)| *kind != Kind::DhtKey);
    deployment.cluster.run(command);
    deployment.start_as_members(&THREE);
    deployment.join(LEARNER);
}

// docs/how-to/recovery.md

fn force_new_cluster(deployment: &mut Deployment) {
    deployment.lose_majority();
    let best = until("a ranking", || deployment.cluster.doctor(&[LEARNER, 1])["survivors"][0]["node"].as_u64());
    assert_eq!(best, 1, "the learner has no decisions");
    deployment.stop(&[1, LEARNER]);
    deployment.recover(&[1], "--new-cluster");
    deployment.recover(&[LEARNER], "--discard");
    deployment.members = vec![1];
    deployment.start(&ALL);
    [2, 3, LEARNER].into_iter().for_each(|machine| deployment.add(machine));
}

fn force_same_members(deployment: &mut Deployment) {
    deployment.lose_majority();
    // The operator first tries automatic recovery.
    deployment.start(&[2, 3]);
    deployment.stop(&[2, 3]);
    deployment.recover(&[2, 3], "");
    deployment.start(&[2, 3]);
    deployment.cluster.wait_until_ready(&THREE);
    discard(deployment, LEARNER);
}

fn discard_in_turn(deployment: &mut Deployment) {
    ALL.into_iter().for_each(|machine| discard(deployment, machine));
}

fn discard(deployment: &mut Deployment, machine: u32) {
    deployment.stop(&[machine]);
    deployment.recover(&[machine], "--discard");
    deployment.start(&[machine]);
    deployment.cluster.wait_until_ready(&[machine]);
}

fn undo_new_cluster(deployment: &mut Deployment) {
    deployment.stop(&ALL);
    deployment.recover(&[1], "--new-cluster");
    deployment.recover(&[2, 3, LEARNER], "--discard");
    undo(deployment);
}

/// The operator notices the mistake when no node has a peer to copy from.
fn undo_discard(deployment: &mut Deployment) {
    deployment.stop(&ALL);
    deployment.recover(&ALL, "--discard");
    deployment.start(&ALL);
    deployment.stop(&ALL);
    undo(deployment);
}

fn undo(deployment: &mut Deployment) {
    for machine in ALL {
        deployment.cluster.run(&format!("mv {machine} undone-{machine} && mv undone-{machine}/set-aside-1 {machine}"));
    }
    deployment.start(&ALL);
}
