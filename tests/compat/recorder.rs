//! Records a script with the binary of a release.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::driver::{Driver, Subject};
use super::pattern::{generalize, merge, words_of};
use super::script::{Recording, Step};
use super::surface::is_for_peers;

/// The number of runs that are merged. A value that differs between them is volatile.
const RUNS: usize = 3;
const MAX_RUNS: usize = 7;
/// How long the recorder waits before a `@poll` step. A replay polls until it gets the recorded response, but the
/// recorder does not know the response yet.
const SETTLE_TIME: Duration = Duration::from_secs(1);

/// Records a script by merging several runs. Only runs in which every step has the same outcome are merged, so that a
/// timeout on a busy machine cannot weaken a pattern.
pub(super) fn record(subject: &Subject, steps: &[Step]) -> Recording {
    let mut groups: BTreeMap<Vec<String>, Vec<Recording>> = BTreeMap::new();
    for _ in 0..MAX_RUNS {
        let (mut driver, mut recording) = (Driver::new(subject), Recording::new());
        steps.iter().for_each(|step| record_step(&mut driver, step, &mut recording));
        let group = groups.entry(recording.iter().map(outcome).collect()).or_default();
        group.push(recording);
        if group.len() == RUNS {
            let merge_runs = |a: Recording, b: Recording| {
                a.into_iter().zip(b).map(|((step, a), (_, b))| (step, merge(&a, &b))).collect()
            };
            return group.drain(..).reduce(merge_runs).unwrap();
        }
    }
    let is_unstable = |outcome: &&String| groups.keys().any(|outcomes| !outcomes.contains(outcome));
    panic!("these outcomes vary: {:#?}", groups.keys().flatten().filter(is_unstable).collect::<BTreeSet<_>>());
}

fn outcome((step, pattern): &(Step, Json)) -> String {
    format!("{} => {} {} {}", step.action, pattern["fault"], pattern["status"], pattern["exit_code"])
}

/// Records a step, and the steps derived from its response: `help` of each subcommand, and each client method.
fn record_step(driver: &mut Driver<'_>, step: &Step, recording: &mut Recording) {
    if step.has("poll") {
        thread::sleep(SETTLE_TIME);
    }
    let answer = driver.run(step);
    recording.push((step.clone(), generalize(&answer, step, &driver.variables)));
    driver.save(step, &answer);
    driver.follow_up(step);

    let mut derived = Vec::new();
    match step.action.split(' ').collect::<Vec<_>>()[..] {
        ["help", ..] => {
            let subcommands = words_of(&answer["subcommands"]).unwrap();
            // The `help` subcommand that clap generates takes no `--help`.
            derived.extend(
                subcommands.iter().filter(|name| **name != "help").map(|name| format!("{} {name}", step.action)),
            );
        }
        ["rpc", port, "system.listMethods", ..] => {
            for name in answer["result"].as_array().unwrap().iter().filter_map(Json::as_str) {
                let help = driver.run(&Step::new(&format!("rpc {port} system.methodHelp {}", json!([name]))));
                let is_excepted = step.directives("except").any(|excepted| excepted == name);
                if !is_excepted && !is_for_peers(name, help["result"].as_str().unwrap()) {
                    derived.push(format!("method {port} {name}"));
                }
            }
        }
        _ => {}
    }
    derived.iter().for_each(|line| record_step(driver, &Step::new(line), recording));
}
