//! Operator actions on a [`Cluster`], and the check that every service works.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use serde::de::IgnoredAny;
use serde_json::{Value as Json, json};

use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::SYNOD;
use crate::support::process::Ran;
use crate::support::security;
use crate::support::wait_for;

impl Cluster {
    /// Starts three members among this many machines, and writes the key `k`, the instance `i` and the register `r`.
    pub(super) fn with_data(machines: u16, flags: &[&str]) -> Self {
        let mut cluster = Self::new(machines);
        cluster.start(&THREE, &THREE, flags);
        cluster.init(1);
        cluster.fill();
        cluster
    }

    pub(crate) fn fill(&self) {
        self.wait_until_voting(&THREE);
        self.put(1, "k", "kept");
        for node in THREE {
            assert_eq!(self.propose(node, "i", "kept"), "kept");
            self.write_register(node, "r", "kept");
        }
        self.wait_until_equal(&THREE);
    }

    /// Runs a line of `sh` in the directory that has the machines' directories.
    pub(super) fn sh(&self, line: &str) -> Ran {
        let path = format!("{}:{}", Path::new(SYNOD).parent().unwrap().display(), std::env::var("PATH").unwrap());
        Ran::run(
            Command::new("sh")
                .args(["-c", line])
                .env("PATH", path)
                .envs(security::variables())
                .current_dir(self.root()),
            "",
        )
    }

    /// Runs a line of `sh` that must succeed, and returns its output.
    #[track_caller]
    pub(super) fn run(&self, line: &str) -> String {
        let ran = self.sh(line);
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
        ran.stdout
    }

    /// Copies the disk of a running machine to `snapshot-N`.
    pub(super) fn snapshot(&self, machine: u32) {
        self.signal(&[machine], "STOP");
        // SIGSTOP takes effect asynchronously, so the copy is valid only if no file changed while it was made.
        let line = format!(
            "rm -rf snapshot-{machine} && cp -R {machine} snapshot-{machine} && diff -r {machine} snapshot-{machine}"
        );
        wait_for("a consistent copy", || self.sh(&line).code == Some(0));
        self.signal(&[machine], "CONT");
    }

    /// Replaces the directory of a stopped machine.
    pub(super) fn copy(&self, from: &str, machine: u32) {
        _ = fs::remove_dir_all(self.data(machine));
        self.run(&format!("cp -R {from} {machine}"));
    }

    pub(crate) fn doctor(&self, machines: &[u32]) -> Json {
        let addresses: Vec<String> = machines.iter().map(|machine| self.address(*machine)).collect();
        let ran = self.sh(&format!("synod doctor --output json --connect {}", addresses.join(",")));
        serde_json::from_str(&ran.stdout).unwrap_or_else(|error| panic!("{error}: {ran:?}"))
    }

    /// Asserts what `synod doctor` promises when it finds nothing: the first attempt of a write succeeds at each member.
    #[track_caller]
    pub(super) fn assert_takes_writes(&self, machines: &[u32]) {
        for &machine in machines {
            self.call::<Json>(machine, "kv.put", &("healthy", 1, json!({ "deadline_ms": 30_000 }))).unwrap();
        }
    }

    /// Runs the repair steps from `synod doctor`, and calls `start` to start a node.
    pub(super) fn run_repair(&mut self, steps: &Json, start: &dyn Fn(&mut Self, u32)) {
        for step in steps.as_array().unwrap() {
            let command = step["command"].as_str().unwrap();
            eprintln!("advice: {step}");
            let Some(verb) = command.strip_prefix("systemctl ") else {
                eprintln!("{:?}", self.sh(command));
                continue;
            };
            let machine = (1..).find(|machine| step["address"] == self.address(*machine)).unwrap();
            if verb != "start synod" {
                self.stop(machine);
            }
            if verb != "stop synod" && !self.is_running(machine) {
                start(self, machine);
            }
        }
    }

    /// Asserts that each machine has the data written by [`Cluster::with_data`], and that every service works.
    #[track_caller]
    pub(crate) fn assert_intact(&self, machines: &[u32]) {
        for &machine in machines {
            assert_eq!(self.get(machine, "k").as_deref(), Some("kept"), "{machine}");
            assert_eq!(self.propose(machine, "i", "other"), "kept", "{machine}");
            assert_eq!(self.read_register(machine, "r").as_deref(), Some("kept"), "{machine}");
        }
        self.assert_works(machines);
    }

    #[track_caller]
    pub(super) fn assert_works(&self, machines: &[u32]) {
        static SERIAL: AtomicU32 = AtomicU32::new(0);
        let new_name = || format!("new{}", SERIAL.fetch_add(1, Ordering::Relaxed));
        for (&machine, &next) in machines.iter().zip(machines.iter().cycle().skip(1)) {
            let name = new_name();
            self.put(machine, &name, "v");
            self.write_register(machine, &name, "v");
            assert_eq!([self.get(next, &name), self.read_register(next, &name)], [Some("v".into()), Some("v".into())]);
            assert_eq!([self.propose(machine, &name, "v"), self.propose(next, &name, "w")], ["v"; 2]);
            // Without a request ID, a repeated call would find the lock held.
            let acquire = json!([name, "owner", 60_000, 0, { "request": format!("{name}/1") }]);
            assert_eq!(self.retry::<Json>(machine, "lock.acquire", &acquire)["granted"], true);
            self.retry::<IgnoredAny>(machine, "board.eventual.post", &(&name,));
            self.retry::<IgnoredAny>(machine, "dht.set", &(&name, 1));
            let other = new_name();
            self.retry::<IgnoredAny>(machine, "tpc.open", &(&name, 99));
            self.retry::<IgnoredAny>(next, "tpc.open", &(&other, 99));
            self.retry::<IgnoredAny>(
                machine,
                "tpc.transfer",
                &json!([1, name, self.id_of(machine), other, self.id_of(next)]),
            );
        }
    }
}
