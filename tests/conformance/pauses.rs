//! Holders in all three clients contend for one lock, and each is paused until the next one has written.
//!
//! Each program is the obvious one: it appends its token to a file of the cluster for as long as it holds the lock. The
//! shell's job also appends to a local file, which no fence protects.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, fs};

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_pcg::Pcg64Mcg;
use synod::client::{Builder, Client, ErrorKind};
use synod_testkit::{root, sample_or_full};
use tempfile::TempDir;

use super::programs::{LANGUAGES, Language};
use crate::support::nodes::{Nodes, SYNOD, address_of};
use crate::support::process::Process;
use crate::support::shell::Shell;
use crate::support::{MAX_WAIT, until, wait_for};

const TTL_S: u64 = 4;
const PAUSE: Duration = Duration::from_millis(20);

const PYTHON: &str = "
import sys, time, synod
cluster = synod.Cluster.from_env()
try:
    with cluster.lock('job', int(sys.argv[1])) as lock:
        while True:
            cluster.files.append('log', f'{lock.token} Python')
            time.sleep(0.02)
except synod.Fenced:
    pass
";

/// It ignores SIGTERM, and is not paused with its shell.
const JOB: &str = r#"
trap '' TERM
while :; do echo "$SYNOD_LOCK_TOKEN" >> outside; "$0" append log "$SYNOD_LOCK_TOKEN Shell"; done
"#;

/// The Rust program, which runs in a process of its own.
#[test]
fn a_holder_in_rust() {
    if env::var_os("IS_HOLDER").is_none() {
        return;
    }
    let lock = Client::from_env().unwrap().lock("job", Duration::from_secs(TTL_S)).unwrap();
    let error = loop {
        match lock.fenced().append_to_file("log", &format!("{} Rust", lock.token())) {
            Ok(()) => std::thread::sleep(PAUSE),
            Err(error) => break error,
        }
    };
    assert_eq!(error.kind(), ErrorKind::Expired, "{error}");
}

fn start(language: Language, address: &str, dir: &Path) -> Process {
    let ttl = TTL_S.to_string();
    let mut command = match language {
        Language::Rust => Command::new(env::current_exe().unwrap()),
        Language::Python => Command::new("python3"),
        Language::Shell => Shell::bare().into_command(),
    };
    match language {
        Language::Rust => command.args(["--exact", "conformance::pauses::a_holder_in_rust"]).env("IS_HOLDER", "1"),
        Language::Python => command.args(["-B", "-c", PYTHON, &ttl]).env("PYTHONPATH", root().join("client/python")),
        Language::Shell => command.args(["lock", "job", &ttl, "--", "sh", "-c", JOB, SYNOD]),
    };
    Process(command.env("SYNOD_CONNECT", address).current_dir(dir).stdout(Stdio::null()).spawn().unwrap())
}

fn token_of(line: &str) -> u64 {
    line.split(' ').next().unwrap().parse().unwrap()
}

#[test]
fn paused_holders_neither_overlap_nor_write_unfenced() {
    let (nodes, dir) = (Nodes::production(3), TempDir::new().unwrap());
    let address = address_of(nodes.ports.first());
    let client = Builder::new([&address]).deadline(MAX_WAIT).connect().unwrap();
    client.create_file("log").unwrap();
    let last_line = || client.read_file("log").unwrap().lines().last().map(str::to_owned);
    let outside = || fs::read_to_string(dir.path().join("outside")).unwrap_or_default();
    let (mut paused, mut newest) = (None::<(Language, Process)>, 0);
    for seed in 0..sample_or_full(1, 4) {
        let mut order = LANGUAGES.to_vec();
        order.shuffle(&mut Pcg64Mcg::seed_from_u64(seed));
        for language in order.into_iter().chain([Language::Python]) {
            let holder = start(language, &address, dir.path());
            newest =
                until("the next holder to write", || last_line().as_deref().map(token_of).filter(|it| *it > newest));
            let before = outside();
            if let Some((former, mut process)) = paused.take() {
                process.signal("CONT");
                // The shell reports that its job was killed. The others have caught the fence's error.
                let code = process.wait_exit().code();
                assert_eq!(code, Some(if former == Language::Shell { 137 } else { 0 }), "{former:?}");
            }
            assert!(language == Language::Shell || outside() == before, "the shell's job outlived its lease");
            wait_for("a write of the holder", || last_line().is_some_and(|line| token_of(&line) == newest));
            holder.signal("STOP");
            paused = Some((language, holder));
        }
    }
    for text in [client.read_file("log").unwrap(), outside()] {
        assert!(text.lines().map(token_of).is_sorted(), "{text}");
    }
}
