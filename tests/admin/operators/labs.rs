//! Subcommands that find no running cluster.

use super::Workdir;
use crate::support::nodes::is_listening;
use crate::support::ports::Ports;
use crate::support::wait_for;

/// A directory, ports, and the `synod` command for a lab on them.
fn lab() -> (Workdir, Ports, String) {
    let ports = Ports::take(3);
    let synod = format!("synod --nodes 3 --base-port {} --data lab", ports.first());
    (Workdir::new(), ports, synod)
}

#[test]
fn starting_a_lab_is_reported_and_can_be_forbidden() {
    let (work, ports, synod) = lab();
    work.fails(&format!("SYNOD_NO_START=1 {synod} get k"), 3, "--no-start forbids");
    work.fails(&format!("{synod} --no-start -c 'put k v'"), 3, "--no-start forbids");
    assert!(!work.path("ran").exists() && !work.path("lab").exists());
    assert_eq!(work.run(&format!("{synod} put k u")).stderr.matches("note: started a lab in lab").count(), 1);
    // The program that `lock` runs must reach the lab that its script has asked for, also from a nested
    // `synod lock`. A user name and a CA in the environment must not make it look for another cluster.
    let program = format!("sh -c '{synod} --no-start put k v > out; synod lock inner -- synod get k'");
    let ran = work.run(&format!("SYNOD_USER=ann SYNOD_TLS_CA=other {synod} -c \"lock job -- {program}\""));
    assert_eq!(ran.assert_exit(0), ["v"]);
    assert!(!ports.all().into_iter().any(is_listening));
}

#[test]
fn a_command_that_runs_a_program_starts_no_lab() {
    let (work, ports, synod) = lab();
    let by_default = format!("SYNOD_NODES=1 SYNOD_BASE_PORT={} SYNOD_DATA=lab synod", ports.first());
    for line in [
        format!("{synod} lock job -- touch ran"),
        format!("{by_default} watch k -- touch ran"),
        format!("{by_default} -c 'lock job -- touch ran'"),
    ] {
        work.fails(&line, 3, "a command that runs a program never starts one");
        assert!(!work.path("lab").exists(), "{line}");
    }
    // A pipe cannot be read ahead.
    work.fails(&format!("echo 'lock job -- touch ran' | {by_default}"), 3, "never starts one");
    // The lab that another command has started is just as private.
    let other =
        work.start(&format!("{synod} -c 'lock other -- sh -c \"echo up > up; while [ -s up ]; do sleep 0.1; done\"'"));
    work.wait_for("up", "up");
    work.fails(&format!("{synod} lock job -- touch ran"), 3, "never starts one");
    work.write("up", "");
    other.finish().assert_exit(0);
    assert!(!work.path("ran").exists());
}

#[test]
fn concurrent_subcommands_share_a_lab() {
    let (work, ports, synod) = lab();
    let script = format!("echo incr n | {synod}; {synod} incr n; {synod} -c 'lock job -- {synod} incr n'");
    for running in [(); 3].map(|()| work.start(&script)) {
        running.finish().assert_exit(0);
    }
    assert_eq!(work.last_line(&format!("{synod} get --raw n | {synod} put m; {synod} get m")), "9");
    wait_for("the lab to stop", || !ports.all().into_iter().any(is_listening));
}

#[test]
fn a_lab_outlives_its_starter_until_its_last_user_exits() {
    let (work, ports, synod) = lab();
    work.write("job", "echo up > $1; while [ -s $1 ]; do sleep 0.1; done; synod --no-start incr n");
    for (signal, count) in [(None, "2"), (Some("TERM"), "3"), (Some("KILL"), "4")] {
        let users = ["starter", "guest"].map(|name| {
            let running = work.start(&format!("exec {synod} -c 'lock {name} -- sh -e job {name}'"));
            work.wait_for(name, "up");
            (name, running)
        });
        for (name, running) in users {
            match signal.filter(|_| name == "starter") {
                Some(signal) => {
                    running.process.signal(signal);
                    running.finish();
                    work.write(name, "");
                }
                None => {
                    work.write(name, "");
                    running.finish().assert_exit(0);
                }
            }
        }
        assert_eq!(work.last_line(&format!("{synod} get n")), count);
    }
    wait_for("the lab to stop", || !ports.all().into_iter().any(is_listening));
}
