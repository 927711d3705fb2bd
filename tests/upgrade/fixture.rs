//! Directories written by the real binary of a release, with that release's responses to calls on them.
//!
//! `tests/upgrade/record COMMIT` regenerates them.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use flate2::read::GzDecoder;
use serde::Deserialize;
use serde_json::Value as Json;
use synod::rpc::access::basic;
use synod::rpc::client::{Calling, Client};
use synod::xmlrpc::{Limits, Value, from_json, to_json};
use tempfile::TempDir;

use crate::support::nodes::{SYNOD, TIMEOUT, retry_unavailable};
use crate::support::ports::Ports;
use crate::support::process::Process;
use crate::support::{until, wait_for};

/// The contents of `NAME.json`.
#[derive(Deserialize)]
pub(super) struct Recorded {
    /// The name and secret of an administrator, if the cluster needs credentials.
    pub(super) caller: Option<(String, String)>,
    pub(super) nodes: Vec<Node>,
    /// The removed members whose directories were kept.
    #[serde(default)]
    pub(super) removed: Vec<Node>,
    /// Method, parameters and response.
    pub(super) calls: Vec<(String, Json, Json)>,
}

#[derive(Deserialize)]
pub(super) struct Node {
    pub(super) id: u32,
    pub(super) address: String,
    /// The arguments with which the release ran the node.
    pub(super) serve: Vec<String>,
    /// The last applied entry and the state hash, when the node is started without its peers.
    applied: Json,
    state_hash: Json,
}

/// An unpacked fixture. It holds the lease on its ports, which are part of the stored membership.
pub(super) struct Fixture {
    pub(super) recorded: Recorded,
    archive: PathBuf,
    pub(super) dir: TempDir,
    _ports: Ports,
}

pub(super) fn file(release: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/upgrade").join(release).join(name)
}

impl Recorded {
    pub(super) fn read(release: &str, name: &str) -> Self {
        serde_json::from_slice(&fs::read(file(release, &format!("{name}.json"))).unwrap()).unwrap()
    }

    /// Makes the recorded calls of the methods that `wanted` selects, and compares the responses.
    #[track_caller]
    pub(super) fn replay(&self, client: &Client, wanted: impl Fn(&str) -> bool) {
        for (method, params, expected) in self.calls.iter().filter(|(method, ..)| wanted(method)) {
            // An overlay may miss a key while its nodes are still finding each other.
            if ["dht.get", "flood.get", "index.get"].contains(&method.as_str()) {
                wait_for(&format!("{method}{params} to return {expected}"), || {
                    contains(&call(client, method, params), expected)
                });
                continue;
            }
            let found = call(client, method, params);
            assert!(contains(&found, expected), "{method}{params}\n recorded: {expected}\n found: {found}");
        }
    }
}

impl Fixture {
    pub(super) fn unpack(release: &str, name: &str) -> Self {
        let recorded = Recorded::read(release, name);
        let port = |node: &Node| node.address.rsplit_once(':').unwrap().1.parse::<u16>().unwrap();
        let (first, last) = (port(&recorded.nodes[0]), port(recorded.nodes.last().unwrap()));
        let ports = Ports::wait_for(first, last - first + 1);
        let archive = file(release, &format!("{name}.tar.gz"));
        let fixture = Self { recorded, archive, dir: TempDir::new().unwrap(), _ports: ports };
        fixture.reset();
        fixture
    }

    /// Puts all directories back as the release left them.
    pub(super) fn reset(&self) {
        _ = fs::remove_dir_all(self.dir.path().join("data"));
        tar::Archive::new(GzDecoder::new(File::open(&self.archive).unwrap())).unpack(self.dir.path()).unwrap();
    }

    pub(super) fn data(&self, node: &Node) -> PathBuf {
        self.dir.path().join("data").join(node.id.to_string())
    }

    /// Starts the current binary with the release's arguments, run by the command `under` if there is one.
    pub(super) fn spawn(&self, node: &Node, under: &[&str]) -> Process {
        let words: Vec<&str> = under.iter().copied().chain([SYNOD, "serve", "--until-stdin-closes"]).collect();
        let mut command = Command::new(words[0]);
        command.args(&words[1..]).args(&node.serve).current_dir(self.dir.path()).env_remove("RUST_LOG");
        let log = File::create(self.log_file(node)).unwrap();
        Process(command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log).spawn().unwrap())
    }

    /// Waits until a node responds or has exited. Returns whether it is running.
    pub(super) fn wait_started(&self, node: &Node, process: &mut Process) -> bool {
        let client = self.client(node);
        until("a node to respond or exit", || match process.0.try_wait().unwrap() {
            Some(_) => Some(false),
            None => client.get("/livez").ok().map(|_| true),
        })
    }

    #[track_caller]
    pub(super) fn start(&self, node: &Node) -> Process {
        let mut process = self.spawn(node, &[]);
        assert!(self.wait_started(node, &mut process), "{}", self.log(node));
        process
    }

    #[track_caller]
    pub(super) fn start_all(&self) -> Vec<Process> {
        let processes = self.recorded.nodes.iter().map(|node| self.start(node)).collect();
        let is_ready = |node| self.client(node).get("/readyz").is_ok();
        wait_for("all nodes to be ready", || self.recorded.nodes.iter().all(is_ready));
        processes
    }

    /// Asserts that a node running without peers has the same state as under the old release, and may vote.
    #[track_caller]
    pub(super) fn assert_intact(&self, node: &Node) {
        let status = call(&self.client(node), "status", &Json::Array(Vec::new()));
        let expected = serde_json::json!({
            "log": {"applied": node.applied, "state_hash": node.state_hash, "votes": true},
            "memory": {"whole": true},
        });
        assert!(contains(&status, &expected), "expected {expected} in {status}\n{}", self.log(node));
    }

    pub(super) fn client(&self, node: &Node) -> Client {
        let authorization = self.recorded.caller.as_ref().map(|(name, secret)| basic(name, secret));
        Client::calling(&node.address, &Calling { authorization, ..Calling::plain(TIMEOUT) })
    }

    /// The diagnostic log of a node's most recent process.
    pub(super) fn log(&self, node: &Node) -> String {
        fs::read_to_string(self.log_file(node)).unwrap()
    }

    fn log_file(&self, node: &Node) -> PathBuf {
        self.dir.path().join(format!("{}.log", node.id))
    }
}

/// Makes a read or a write with a request ID, and repeats it while the cluster is unavailable.
#[track_caller]
pub(super) fn call(client: &Client, method: &str, params: &Json) -> Json {
    let Ok(Value::Array(arguments)) = &from_json(params.to_string().as_bytes(), &Limits::default()) else {
        panic!("not an array of parameters: {params}")
    };
    match retry_unavailable(|| client.call::<_, Value>(method, &arguments)) {
        Ok(answer) => serde_json::from_slice(&to_json(&answer)).unwrap(),
        Err(error) => panic!("{method}{params}: {error}"),
    }
}

/// Whether two values are equal, except for members that only `found` has.
fn contains(found: &Json, expected: &Json) -> bool {
    match (found, expected) {
        (Json::Object(found), Json::Object(expected)) => {
            expected.iter().all(|(name, expected)| found.get(name).is_some_and(|found| contains(found, expected)))
        }
        (Json::Array(found), Json::Array(expected)) => {
            found.len() == expected.len()
                && found.iter().zip(expected).all(|(found, expected)| contains(found, expected))
        }
        _ => found == expected,
    }
}
