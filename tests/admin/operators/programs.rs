//! What `lock` and `watch` promise to the programs that they run.

use std::fs;

use rustix::process::{Pid, test_kill_process};

use super::Workdir;
use crate::support::nodes::Nodes;
use crate::support::ports::Ports;
use crate::support::{until, wait_for};

/// Each runs a program once.
const WRAPPERS: [&str; 2] = ["lock job --steal", "watch k 0 since 0"];

/// A cluster with the key `k`. `sh idle FILE` writes its process ID to the file, and runs until that is deleted.
fn cluster() -> (Nodes, Workdir) {
    let nodes = Nodes::production(1);
    let work = Workdir::connect(&nodes);
    work.write("idle", "echo $$ > $1; while [ -e $1 ]; do sleep 0.1; done");
    // More than a pipe holds.
    work.write("value", "v".repeat(200_000));
    work.run("synod put k < value").success();
    (nodes, work)
}

fn pid(work: &Workdir, file: &str) -> Pid {
    until(file, || Pid::from_raw(work.read(file).strip_suffix('\n')?.parse().ok()?))
}

#[track_caller]
fn wait_until_reaped(id: Pid) {
    wait_for("a process to be reaped", || test_kill_process(id).is_err());
}

#[test]
fn the_standard_streams_belong_to_the_program() {
    let (_nodes, work) = cluster();
    work.run("synod lock job other 600").success();
    let waiter =
        work.start("exec synod lock job -- sh -c 'cat; echo >&3; sh idle child &' <value >copy 2>notes 3>more");
    work.wait_for("notes", "Waiting for lock 'job'");
    work.run("synod unlock job other").success();
    pid(&work, "child");
    if cfg!(target_os = "linux") {
        work.wait_for("notes", "holding lock 'job'");
    }
    fs::remove_file(work.path("child")).unwrap();
    waiter.finish().success();
    work.run("cmp value copy; test -s more; synod watch k 0 since 0 -- cat | cmp value -").success();
}

#[test]
#[cfg(target_os = "linux")] // needs a subreaper
fn a_program_and_its_descendants_end_with_the_wrapper_or_the_supervisor() {
    let (_nodes, work) = cluster();
    work.write("job", "echo $PPID > parent; (sh idle orphan &); sh idle child & exec sh idle main");
    for wrapper in WRAPPERS {
        for (signal, target, code) in [
            ("KILL", "wrapper", None),
            ("TERM", "wrapper", Some(143)),
            ("KILL", "parent", Some(1)),
            ("TERM", "parent", Some(143)),
        ] {
            let running = work.start(&format!("echo $$ > wrapper; exec synod {wrapper} -- sh job"));
            let ids = ["main", "child", "orphan"].map(|file| pid(&work, file));
            work.run(&format!("kill -{signal} $(cat {target})")).success();
            ids.into_iter().for_each(wait_until_reaped);
            assert_eq!(running.finish().code, code, "{wrapper}: {signal} to the {target}");
            work.run("rm main child orphan").success();
        }
    }
}

#[test]
fn orphans_are_reaped_while_the_program_runs_and_sigint_is_forwarded() {
    let (_nodes, work) = cluster();
    work.write("job", "(sh idle orphan &); trap 'exit 9' INT; . ./idle");
    for wrapper in WRAPPERS {
        let running = work.start(&format!("exec synod {wrapper} -- sh job main"));
        let [orphan, _] = ["orphan", "main"].map(|file| pid(&work, file));
        fs::remove_file(work.path("orphan")).unwrap();
        wait_until_reaped(orphan);
        running.process.signal("INT");
        running.finish().assert_exit(9);
        fs::remove_file(work.path("main")).unwrap();
    }
}

#[test]
#[cfg(target_os = "linux")] // needs a subreaper and the `setsid` program
fn a_watch_continues_beside_background_processes_and_ends_them_except_daemons() {
    let (_nodes, work) = cluster();
    work.run("synod put k 2").success();
    work.write("job", "n=$1$SYNOD_WATCH_VERSION; sh idle $n & setsid sh idle daemon$n >/dev/null 2>&1 &");
    for signal in ["TERM", "KILL"] {
        let watch = work.start(&format!("exec synod watch k since 0 -- sh job {signal}"));
        let ids = [1, 2].map(|version| pid(&work, &format!("{signal}{version}")));
        let daemon = pid(&work, &format!("daemon{signal}1"));
        watch.process.signal(signal);
        ids.into_iter().for_each(wait_until_reaped);
        watch.finish();
        test_kill_process(daemon).unwrap();
    }
}

#[test]
fn a_program_inherits_the_connection_and_no_secret() {
    let (_default, work) = cluster();
    let ports = Ports::take(1);
    let address = format!("127.0.0.1:{}", ports.first());
    work.run("synod certs init; synod certs node n --address 127.0.0.1; synod credentials cluster shared")
        .assert_exit(0);
    work.run("synod credentials add ann --role admin | sed -n 1p > secret").assert_exit(0);
    let security = "--credentials credentials.toml --cluster-secret shared --tls-cert certs/n.pem \
                    --tls-key certs/n.key --tls-ca certs/ca.pem";
    let _node = work.start(&format!("exec synod serve --id 1 --member 1={address} --data data --new {security}"));
    let other = format!("[contexts.other]\nconnect = ['{}']", work.connect);
    fs::create_dir_all(work.path(".config/synod")).unwrap();
    work.write(".config/synod/config.toml", format!("[contexts.test]\nconnect = ['{address}']\nuser = 'ann'\n{other}"));
    let synod = "SYNOD_CONNECT= SYNOD_SECRET_FILE=secret synod --context test --tls-ca certs/ca.pem";
    wait_for("the node to serve", || work.run(&format!("{synod} locks")).code == Some(0));
    work.run(&format!("{synod} put k test")).success();
    for wrapper in WRAPPERS {
        assert_eq!(
            work.run(&format!("{synod} {wrapper} -- sh -c 'env > seen; cd /; synod get k'")).success(),
            ["test"]
        );
        let seen = work.read("seen");
        assert!(seen.contains(&format!("SYNOD_CONNECT={address}\n")), "{seen}");
        assert!(!seen.contains(work.read("secret").trim()), "{seen}");
    }
    // The other cluster has neither TLS nor users.
    for (variable, option) in
        [("SYNOD_CONTEXT=other", ""), ("SYNOD_CONNECT=$other", ""), ("", "--context other"), ("", "--connect $other")]
    {
        let nested = format!("{synod} lock a -- synod lock b -- env {variable} synod {option} get --raw k");
        work.run(&format!("other=$SYNOD_CONNECT; {nested} | cmp value -")).success();
    }
}

#[test]
fn the_users_own_variables_stay() {
    let ((_from, source), nodes) = (cluster(), Nodes::production(3));
    let (work, a) = (Workdir::connect(&nodes), &source.connect);
    let b = work.connect.split(',').next().unwrap();
    fs::create_dir_all(work.path(".config/synod")).unwrap();
    work.write(".config/synod/config.toml", format!("[contexts.b]\nconnect = ['{b}']"));
    for own in [format!("SYNOD_CONNECT={b}"), "SYNOD_CONNECT= SYNOD_CONTEXT=b".to_owned()] {
        work.run(&format!("{own} synod --connect {a} watch k 0 since 0 -- synod put copy")).success();
        assert_eq!(work.last_line("synod get copy"), source.read("value"));
        work.run("synod del copy").success();
        source.run("synod get copy").assert_exit(1);
    }
    let echo = "sh -c 'echo $SYNOD_CONNECT $SYNOD_USER'";
    let seen = work.last_line(&format!("SYNOD_CONNECT={b} SYNOD_USER=bob synod --user ann lock job -- {echo}"));
    assert_eq!(seen, format!("{b} bob"));
}

#[test]
fn a_benchmark_under_a_lock_starts_its_own_nodes() {
    let (_nodes, work) = cluster();
    let bench = "synod bench --nodes 1 --clients 1 --seconds 1";
    work.run(&format!("SYNOD_CONNECT= synod --connect {} lock job -- {bench}", work.connect)).assert_exit(0);
    assert_eq!(work.json("list")["entries"].as_array().unwrap().len(), 1);
}

#[test]
#[cfg(target_os = "linux")] // needs `setsid`, `timeout` and mount namespaces
fn a_program_in_its_own_group_ends_with_the_wrappers_group_also_without_proc() {
    let (_nodes, work) = cluster();
    work.write("without-proc", r#"mount -t tmpfs none /proc && exec "$@""#);
    for launcher in [""].into_iter().chain(crate::support::tools::may_mount().then_some("unshare -rm sh without-proc"))
    {
        for wrapper in WRAPPERS {
            work.run(&format!("{launcher} synod {wrapper} -- sh -c 'exit 7'")).assert_exit(7);
            // Without a shell's job control, nothing could resume a stopped program. So Ctrl-Z must not stop its
            // process group.
            work.run(&format!("exec setsid {launcher} synod {wrapper} -- sh -c 'kill -TSTP 0'")).success();
            let running = work
                .start(&format!("echo $$ > group; exec setsid {launcher} synod {wrapper} -- timeout 600 sh idle main"));
            let program = pid(&work, "main");
            work.run("kill -KILL -$(cat group)").success();
            wait_until_reaped(program);
            running.finish();
            fs::remove_file(work.path("main")).unwrap();
        }
    }
}

#[test]
fn a_job_ends_before_the_next_holder_starts() {
    let (mut nodes, work) = cluster();
    work.write("job", "trap 'echo TERM >> log' TERM; while :; do echo old >> log; sleep 0.05; done");
    let holder = work.start("exec synod lock job 6 --grace 600 -- sh job");
    work.wait_for("log", "old");
    nodes.process(0).signal("STOP");
    // The node cannot grant the lock during its pause, but the job must not rely on that.
    let ran = holder.finish();
    ran.assert_exit(137);
    ran.assert_stderr(&["lock 'job' was lost: it could not be renewed, and expires within 2.0 s; writes"]);
    nodes.process(0).signal("CONT");
    work.run("synod lock job -- sh -c 'echo new >> log'").assert_exit(0);
    let log = work.read("log");
    assert!(log.contains("TERM\nold") && log.ends_with("old\nnew\n"), "{log}");
}

#[test]
fn a_program_in_the_place_of_the_owner_is_a_usage_error() {
    let (_nodes, work) = cluster();
    work.run("mkdir bin; touch bin/nightly").success();
    for program in ["./nightly", "nightly.sh", "bin/nightly", "'./my job'"] {
        work.fails(&format!("synod lock job {program}"), 2, "did you mean:     lock job -- ");
    }
    assert_eq!(work.json("locks")["locks"], serde_json::json!([]));
}
