//! A batch has the effect of a loop. The shell has no batches.

use serde_json::Value as Json;

use super::programs::{Kind, Language, each};
use super::setup::cluster_of;

const LIBRARIES: [Language; 2] = [Language::Rust, Language::Python];

#[test]
fn large_values_are_each_written_once() {
    let (cluster, settings) = cluster_of(&[1]);
    for program in LIBRARIES.map(|language| settings.program(language)) {
        let before = cluster.put(1, "before", "").counter;
        program.ok("put-many @ 64 64 1000000");
        // Each write must make one log entry, and a retry would add another. The cluster may add a few entries of its
        // own.
        let entries = cluster.put(1, "after", "").counter - before;
        assert!((65..70).contains(&entries), "{}: {entries} entries", program.name);
    }
}

#[test]
fn puts_of_one_key_keep_their_order() {
    let (cluster, settings) = cluster_of(&[1]);
    each(LIBRARIES.map(|language| settings.program(language)), |program| {
        // These are too large to share a request.
        program.ok("put-many @ 40 2 20000");
        let history: Json = cluster.retry(1, "kv.history", &(format!("{}0", program.name),));
        let values = history["changes"].as_array().unwrap().iter().rev().map(|row| row["value"].as_str().unwrap());
        let numbers: Vec<u32> = values.map(|value| value.trim_end_matches('x').parse().unwrap()).collect();
        assert_eq!(numbers, Vec::from_iter((0..40).step_by(2)), "{}", program.name);
    });
}

#[test]
fn a_batch_without_a_cluster_fails() {
    let (mut cluster, settings) = cluster_of(&[1]);
    let programs = LIBRARIES.map(|language| settings.program(language));
    each(&programs, |program| program.ok("get k"));
    cluster.kill(&[1]);
    each(&programs, |program| program.fails("put-many @ 3 3 1", Kind::Unavailable));
}
