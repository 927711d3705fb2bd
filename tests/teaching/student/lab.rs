//! The student's shell, and direct calls to its nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Value as Json, json};
use synod::rpc::client::Client;
use tempfile::TempDir;

use crate::support::MAX_WAIT;
use crate::support::nodes::address_of;
use crate::support::ports::Ports;
use crate::support::shell::{Sandbox, Session};

/// A round and its leader.
pub(super) type Epoch = (u64, u16);

pub(super) struct Lab {
    session: Session,
    pub(super) sandbox: Sandbox,
}

pub(super) struct Output {
    pub(super) json: Json,
    /// The lines and the error, unwrapped.
    pub(super) text: String,
}

impl Output {
    pub(super) fn is(&self, status: &str) -> bool {
        self.json["status"] == status
    }

    pub(super) fn epoch(&self) -> Option<Epoch> {
        Some((self.json["epoch"].as_u64()?, port(&self.json["leader"])?))
    }
}

impl Lab {
    pub(super) fn start(program: &Path, nodes: u16) -> Self {
        let sandbox = Sandbox { ports: Ports::take(nodes), data: TempDir::new().unwrap() };
        Self { session: sandbox.shell_of(program).with(["--output", "json", "--keep-going"]).session(), sandbox }
    }

    pub(super) fn run(&mut self, line: &str) -> Output {
        let json: Json = serde_json::from_str(&self.session.send(line, "{").concat()).unwrap();
        let lines = rows(&json["lines"]).iter().chain([&json["error"]]).filter_map(Json::as_str);
        Output { text: Vec::from_iter(lines.flat_map(str::split_whitespace)).join(" "), json }
    }
}

pub(super) fn call(node: u16, method: &str, params: Json) -> Json {
    let response = Client::new(&address_of(node), MAX_WAIT).call(method, rows(&params));
    response.unwrap_or_else(|error| panic!("{method} on {node}: {error}"))
}

pub(super) fn rows(array: &Json) -> &[Json] {
    array.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn port(number: &Json) -> Option<u16> {
    number.as_u64()?.try_into().ok()
}

pub(super) fn election_of(node: u16) -> Json {
    call(node, "bully.status", json!([]))
}

pub(super) fn epoch_in(election: &Json) -> Option<Epoch> {
    let epoch: synod::protocol::types::Ballot = serde_json::from_value(election["epoch"].clone()).ok()?;
    Some((epoch.round, port(&election["leader"])?))
}

pub(super) fn cut_links(nodes: &[u16]) -> BTreeSet<(u16, u16)> {
    let of = |&from: &u16| {
        let links = call(from, "lab.link.list", json!([]));
        Vec::from_iter(rows(&links).iter().map(|link| (from, port(&link["to"]).unwrap())))
    };
    nodes.iter().flat_map(of).collect()
}

/// A node's own copy of the board `strong` or `eventual`.
pub(super) fn posts_of(node: u16, board: &str) -> Vec<String> {
    let options = if board == "strong" { json!([{ "read": "local" }]) } else { json!([]) };
    let posts = call(node, &format!("board.{board}.list"), options);
    rows(&posts).iter().map(|post| post["text"].as_str().unwrap().to_owned()).collect()
}

pub(super) fn learned_by(node: u16) -> Option<String> {
    call(node, "status", json!(["default"]))["instances"][0]["value"].as_str().map(str::to_owned)
}

/// The position of each node's trace.
pub(super) fn marks(nodes: &[u16]) -> BTreeMap<u16, Json> {
    nodes.iter().map(|&node| (node, call(node, "lab.trace", json!([0, 0]))["last"].clone())).collect()
}

/// Whether an epoch's leader won it in an election that `elect` forced, rather than after a timeout.
pub(super) fn was_forced((round, leader): Epoch, since: &Json) -> bool {
    let trace = call(leader, "lab.trace", json!([since, 1000]));
    let epoch = format!("{round}.{leader}");
    let before = rows(&trace["events"]).iter().take_while(|event| event["ballot"] != *epoch);
    let candidacies = before.filter(|event| event["kind"] == "send" && event["name"] == "bully.election");
    candidacies.last().is_some_and(|event| event["note"] == "forced")
}
