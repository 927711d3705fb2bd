//! Membership changes under load: no acknowledged write is lost, and all nodes agree on the members.

mod leader_failure;
mod learners;

use std::thread;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod::api::StrongStatus;
use synod::api::{Consistency, ReadOptions, WriteOptions};
use synod::api::{Decided, Status, Version};
use synod::api::{Got, MembersAnswer, ReadAnswer, Wrote};
use synod::protocol::faults::{BAD_OPTION, CHANGING, MEMBER, MEMBER_COUNT, NEWCOMER_SILENT, NO_MEMBER, UNAVAILABLE};
use synod::protocol::values::shown;
use synod::rpc::client::{CallError, Client};
use tempfile::TempDir;

use crate::support::cluster::{Cluster, THREE};
use crate::support::http::{get, post};
use crate::support::load::{Load, Stop};
use crate::support::nodes::{address_of, fault};
use crate::support::ports::Ports;
use crate::support::shell::Shell;
use crate::support::{until, wait_for};

/// Starts the `initial` members among `machines` machines, and waits for a first write. Node IDs are ports, as in a shell.
fn bootstrap(machines: u16, initial: &[u32], flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(machines);
    cluster.ids = (1..=u32::from(machines)).map(|machine| (machine, cluster.port(machine).into())).collect();
    cluster.start(initial, initial, flags);
    cluster.init(initial[0]);
    wait_for("a leader", || cluster.call::<Wrote>(1, "kv.put", &("first", 0)).is_ok());
    cluster
}

/// Helpers that, unlike those of the recovery tests, do not retry on every error.
impl Cluster {
    fn log_status_once(&self, at: u32) -> StrongStatus {
        self.call(at, "bully.status", &()).unwrap()
    }

    /// Makes a membership change. Retries only while there is no leader or another change is in progress.
    #[track_caller]
    fn change_members(&self, at: u32, method: &str, params: &impl Serialize) {
        until(method, || match self.call::<Wrote>(at, method, params) {
            Ok(wrote) => {
                assert!(wrote.counter > 0);
                Some(())
            }
            Err(CallError::Fault(fault)) if [CHANGING.code, UNAVAILABLE.code].contains(&fault.code) => None,
            Err(error) => panic!("{method}: {error}"),
        });
    }

    #[track_caller]
    fn add_member(&self, at: u32, node: u32) {
        self.change_members(at, "cluster.add", &(self.id_of(node), self.address(node)));
    }

    #[track_caller]
    fn remove_member(&self, at: u32, node: u32) {
        self.change_members(at, "cluster.remove", &(self.id_of(node),));
    }

    /// Waits until each of these nodes reports exactly these members, with their addresses.
    #[track_caller]
    fn wait_for_members(&self, members: &[u32]) {
        let ids: Vec<u32> = members.iter().map(|&at| self.id_of(at)).collect();
        for &at in members {
            wait_for("a node to know the members", || {
                self.call::<MembersAnswer>(at, "cluster.members", &()).is_ok_and(|found| {
                    let nodes: Vec<u32> = found.members.iter().map(|member| member.node.number()).collect();
                    let has_addresses =
                        found.members.iter().all(|member| member.address.ends_with(&format!(":{}", member.node)));
                    !found.changing && nodes == ids && has_addresses
                })
            });
        }
    }

    /// Waits until the first of these machines reports one of them as the leader, and returns that machine.
    fn leader_among(&self, members: &[u32]) -> u32 {
        until("a leader", || {
            let leader = self.log_status_once(members[0]).leader?.number();
            members.iter().copied().find(|&at| self.id_of(at) == leader)
        })
    }
}

/// Starts clients that each write a sequence of keys, at any node that responds, and count their acknowledged writes.
fn start_writers(cluster: &Cluster, clients: usize) -> Load<u64> {
    let nodes: Vec<Client> = cluster.ids.keys().map(|&at| cluster.client(at)).collect();
    Load::start(0..clients, move |name, stop| write_until(stop, &nodes, name))
}

fn write_until(stop: &Stop, nodes: &[Client], name: usize) -> u64 {
    let (mut at, mut written) = (name, 0);
    // After the stop request, a client without any successful write continues until one write succeeds or 60 attempts
    // have failed.
    while !stop.is_requested() || (written == 0 && at < name + 60) {
        let next = written + 1;
        let request = Some(format!("client{name}/{next}"));
        let options = WriteOptions { request, deadline_ms: Some(1000), ..WriteOptions::default() };
        match nodes[at % nodes.len()].call::<_, Wrote>("kv.put", &(format!("k{name}/{next}"), next, options)) {
            Ok(_) => written = next,
            Err(_) => at += 1,
        }
    }
    written
}

/// Asserts that every acknowledged write was applied exactly once.
#[track_caller]
fn check_written(cluster: &Cluster, at: u32, written: &[u64]) {
    for (name, &count) in written.iter().enumerate() {
        assert!(count > 0, "client {name} wrote nothing");
        for number in 1..=count {
            let options = ReadOptions { deadline_ms: Some(60_000), ..ReadOptions::default() };
            let got: Got = cluster.call(at, "kv.get", &(format!("k{name}/{number}"), options)).unwrap();
            assert!(got.found && got.version == Some(1), "k{name}/{number} of {count}: {got:?}");
        }
    }
}

#[test]
fn a_cluster_grows_and_removes_its_initial_members_under_load() {
    let mut cluster = bootstrap(5, &THREE, &[]);
    let load = start_writers(&cluster, 3);
    cluster.start(&[4], &THREE, &["--join"]);
    // Once it has the log, the node knows that it has not been added yet.
    wait_for("the joiner to receive the log", || cluster.log_status_once(4).votes);
    let answer =
        cluster.call::<Wrote>(4, "kv.put", &("x", 1, WriteOptions { deadline_ms: Some(50), ..Default::default() }));
    assert_eq!(fault(answer).code, NO_MEMBER.code);
    cluster.add_member(1, 4);
    cluster.start(&[5], &THREE, &["--join"]);
    cluster.add_member(4, 5);
    cluster.wait_for_members(&[1, 2, 3, 4, 5]);
    wait_for("the new members to vote", || [4, 5].iter().all(|&at| cluster.log_status_once(at).votes));
    let mut initial = THREE.to_vec();
    while !initial.is_empty() {
        let members: Vec<u32> = initial.iter().copied().chain([4, 5]).collect();
        // Remove the leader first, if it is an initial member.
        let leader = cluster.leader_among(&members);
        let epoch = cluster.log_status_once(5).epoch;
        let removed = if initial.contains(&leader) { leader } else { initial[0] };
        initial.retain(|&member| member != removed);
        cluster.remove_member(5, removed);
        let rest: Vec<u32> = members.into_iter().filter(|&member| member != removed).collect();
        cluster.wait_for_members(&rest);
        assert_ne!(cluster.leader_among(&rest), removed);
        // The leader that removed the node notifies it.
        if removed == leader || cluster.log_status_once(5).epoch == epoch {
            wait_for("the removed node to know", || !cluster.log_status_once(removed).member);
        }
        cluster.kill(&[removed]);
    }
    let written = load.end();
    check_written(&cluster, 4, &written);
    // The membership in the replicated log overrides the start options.
    cluster.kill(&[4, 5]);
    cluster.start(&[4, 5], &THREE, &["--join"]);
    cluster.wait_for_members(&[4, 5]);
    check_written(&cluster, 5, &written);
    wait_for("a write after all", || cluster.call::<Wrote>(4, "kv.put", &("last", 1)).is_ok());
}

#[test]
fn a_fresh_node_replaces_one_that_was_wiped() {
    let mut cluster = bootstrap(4, &THREE, &[]);
    let load = start_writers(&cluster, 2);
    cluster.wipe(&[2]);
    cluster.remove_member(1, 2);
    cluster.start(&[4], &THREE, &["--join"]);
    cluster.add_member(3, 4);
    cluster.wait_for_members(&[1, 3, 4]);
    let written = load.end();
    // With an old member down, every write needs the new member's vote.
    cluster.kill(&[3]);
    let put = |key: &str| cluster.call::<Wrote>(1, "kv.put", &(key, 1)).is_ok();
    wait_for("a write with the new member's vote", || put("after"));
    check_written(&cluster, 4, &written);
    // The wiped node rejoins under its old ID.
    cluster.start(&[3], &THREE, &[]);
    cluster.start(&[2], &[1], &["--join"]);
    cluster.add_member(1, 2);
    cluster.wait_for_members(&[1, 2, 3, 4]);
    check_written(&cluster, 2, &written);
}

#[test]
fn invalid_membership_changes_are_refused_with_a_reason() {
    let mut cluster = bootstrap(3, &[1, 2], &[]);
    let [first, second, third] = THREE.map(|at| cluster.id_of(at));
    let refused = |at, method: &str, params: (u32, Option<&str>)| {
        let answer = match params {
            (node, Some(address)) => cluster.call::<Wrote>(at, method, &(node, address)),
            (node, None) => cluster.call(at, method, &(node,)),
        };
        fault(answer)
    };
    for at in [1, 2] {
        let taken = refused(at, "cluster.add", (second, Some("127.0.0.1:7")));
        assert!(taken.code == MEMBER.code && taken.string.contains("is already a member"), "{taken}");
        let address = refused(at, "cluster.add", (third, Some(&cluster.address(2))));
        assert!(address.code == MEMBER.code && address.string.contains("another member has the address"), "{address}");
        let nobody = refused(at, "cluster.add", (third, Some(&cluster.address(3))));
        assert!(nobody.code == NEWCOMER_SILENT.code && nobody.string.contains("--join"), "{nobody}");
        let none = refused(at, "cluster.remove", (third, None));
        assert_eq!(none.code, NO_MEMBER.code, "{none}");
        for bad in ["", "here", ":1", "127.0.0.1:0", "127.0.0.1:65536", "::1:7", "a b:7"] {
            let bad = refused(at, "cluster.add", (third, Some(bad)));
            assert_eq!(bad.code, BAD_OPTION.code, "{bad}");
        }
    }
    // A second change while the first waits for its node.
    let client = cluster.client(1);
    let silent = cluster.address(3);
    let waiting = thread::spawn(move || {
        until("its turn", || {
            let answer = fault(client.call::<_, Wrote>("cluster.add", &(third, &silent)));
            (answer.code != CHANGING.code).then_some(answer)
        })
    });
    wait_for("a change under way", || {
        let answer = cluster.call::<Wrote>(2, "cluster.add", &(third, "127.0.0.1:7"));
        fault(answer).code == CHANGING.code
    });
    assert_eq!(waiting.join().unwrap().code, NEWCOMER_SILENT.code);
    cluster.wait_for_members(&[1, 2]);
    cluster.remove_member(2, 1);
    cluster.wait_for_members(&[2]);
    let last = fault(cluster.call::<Wrote>(2, "cluster.remove", &(second,)));
    assert_eq!(last.code, MEMBER_COUNT.code, "{last}");
    wait_for("the removed node to know", || !cluster.log_status_once(1).member);
    assert_ne!(first, second);

    // Grow from one member to two again, through the shell.
    cluster.start(&[3], &[1, 2], &["--join"]);
    let ran = Shell::connect(cluster.port(2)).commands([format!("members add {third}"), "members".to_owned()]);
    let lines = ran.success();
    assert_eq!(lines[0], format!("{third} at 127.0.0.1:{third} is now a member."));
    for node in [second, third] {
        assert!(lines[1..].iter().any(|line| line.contains(&format!("127.0.0.1:{node}"))), "{lines:?}");
    }
    cluster.wait_for_members(&[2, 3]);
}

/// The HTML of a node's pages `/stage` and `/boards`.
fn page(port: u16) -> String {
    ["/stage", "/boards"].map(|path| get(port, path, &["Accept: text/html"]).body).concat()
}

/// Waits until a node's page contains all these strings, and returns the page.
#[track_caller]
fn until_page(port: u16, parts: &[&str]) -> String {
    until("the expected page", || {
        let page = page(port);
        parts.iter().all(|part| page.contains(part)).then_some(page)
    })
}

#[test]
fn the_page_shows_the_current_members() {
    let initial = [1, 2, 3, 4, 5];
    let mut cluster = bootstrap(6, &initial, &["--lab"]);
    let (first, sixth) = (cluster.port(1), cluster.port(6));
    let (row, side) = (format!("data-key=\"{sixth}\""), format!("name=\"side-{sixth}\""));
    let five = until_page(first, &["5 of 5 nodes are up; 2 more may fail"]);
    assert!(!five.contains(&row) && !five.contains(&side), "{five}");
    cluster.start(&[6], &initial, &["--join", "--lab"]);
    // A non-member keeps no board, and its fault names the remedy.
    let early = fault(cluster.call::<Written>(6, "board.eventual.post", &("early",)));
    assert!(early.code == NO_MEMBER.code && early.string.contains("cluster.add"), "{early}");
    assert_eq!(fault(cluster.call::<Vec<Entry>>(6, "board.eventual.list", &())).code, NO_MEMBER.code);
    wait_for("the joiner to receive the log", || cluster.log_status_once(6).votes);
    assert_eq!(fault(cluster.call::<ReadAnswer>(6, "register.read", &("x",))).code, NO_MEMBER.code);
    assert_eq!(post(first, "/eventual", "entry=before", &[]).status, 201);
    cluster.add_member(1, 6);
    // The new member's row and fault button appear on its own page and on another's. It also becomes an acceptor.
    for port in [first, sixth] {
        until_page(port, &["6 of 6 nodes are up; 2 more may fail", &row, &side, "Propose here"]);
        wait_for("the handoff to end", || !page(port).contains("not an acceptor"));
    }
    // The lab's forms work for the new member.
    let cut = format!("do=cut&from={sixth}&to={first}");
    assert_eq!(post(first, "/lab", &cut, &[]).status, 200);
    until_page(first, &["Faulty links: 1<"]);
    assert_eq!(post(first, "/lab", "do=heal", &[]).status, 200);
    until_page(first, &["All links are healthy"]);

    // All six members replicate the eventual board.
    let written =
        until("the new member to accept a post", || cluster.call::<Written>(6, "board.eventual.post", &("now",)).ok());
    assert!(written.id.ends_with(&format!(".{sixth}")), "{written:?}");
    let texts = |at| -> Vec<String> {
        let entries: Vec<Entry> = cluster.call(at, "board.eventual.list", &()).unwrap();
        entries.into_iter().map(|entry| entry.text).collect()
    };
    for at in 1..=6 {
        wait_for("the boards to be the same", || texts(at) == ["before", "now"]);
    }
    let everywhere = |port: u16, posts: usize| {
        wait_for("everywhere", || page(port).matches("</span> everywhere</span>").count() == posts);
    };
    everywhere(first, 2);
    everywhere(sixth, 2);
    let register: ReadAnswer = until("a register read", || cluster.call(6, "register.read", &("x",)).ok());
    assert!(!register.found, "{register:?}");

    // A node that is down counts as missing until it is removed.
    cluster.kill(&[6]);
    until_page(first, &["5 of 6 nodes are up; 1 more may fail"]);
    assert_eq!(post(first, "/eventual", "entry=after", &[]).status, 201);
    let status = || -> BoardStatus { cluster.call(1, "board.eventual.status", &()).unwrap() };
    wait_for("an entry that waits", || status().pending > 0);
    cluster.remove_member(1, 6);
    until_page(first, &["5 of 5 nodes are up; 2 more may fail"]);
    wait_for("the page to drop the node", || {
        let five = page(first);
        !five.contains(&row) && !five.contains(&side) && !five.contains("not an acceptor")
    });
    wait_for("nothing that waits", || status().pending == 0);
    everywhere(first, 3);
}

/// The relevant members of the eventual board's responses.
#[derive(Debug, Deserialize)]
struct Written {
    id: String,
}

#[derive(Debug, Deserialize)]
struct Entry {
    text: String,
}

#[derive(Debug, Deserialize)]
struct BoardStatus {
    pending: u64,
}

#[test]
fn the_shell_tracks_members_and_starts_joining_nodes() {
    let (ports, data) = (Ports::take(6), TempDir::new().unwrap());
    let shell = || {
        let base = ports.first().to_string();
        Shell::bare().with(["--nodes", "5", "--base-port", &base, "--data"]).with([data.path()]).session()
    };
    let [first, second, fifth, sixth] = [0, 1, 4, 5].map(|at| ports.at(at));
    let is_in = |lines: &[String], port: u16| lines.iter().any(|line| line.contains(&format!("│ {port} ")));
    let mut session = shell();
    session.send("put a 1", "Key 'a'");
    let lines =
        session.send(&format!("members add {sixth}"), &format!("{sixth} at 127.0.0.1:{sixth} is now a member."));
    assert_eq!(lines[0], format!("Started joining node {sixth}."));
    assert!(is_in(&session.send("members", "└"), sixth));
    let lines = session.send("status", "6 of 6 nodes are up; 2 more may fail.");
    assert_eq!(lines.iter().filter(|line| line.contains(&format!("│ {sixth} "))).count(), 2, "{lines:?}");
    let lines = session.send("leader", "");
    assert!(lines[0].contains("of 6 nodes."), "{lines:?}");
    session.send(&format!("crash {sixth}"), &format!("Node {sixth} was killed"));
    session.send("status", "5 of 6 nodes are up; 1 more may fail.");
    session.close();

    // A later shell starts the added node with the others. The node is a Paxos acceptor, too.
    let mut session = shell();
    session.send("status", "6 of 6 nodes are up; 2 more may fail.");
    session.send(
        &format!("A_wins {first} {second} red blue"),
        "Checked: all 6 nodes have learned 'red', and their decided files agree",
    );
    session.send("put a 2", "Key 'a'");
    let gone = format!("Node {sixth} was removed and has been stopped; its data directory is kept.");
    session.send(&format!("members remove {sixth}"), &gone);
    assert!(Client::new(&address_of(sixth), Duration::from_secs(1)).call::<_, Version>("synod.version", &()).is_err());
    let lines = session.send("status", "5 of 5 nodes are up; 2 more may fail.");
    assert!(!is_in(&lines, sixth), "{lines:?}");
    assert!(!is_in(&session.send("members", "└"), sixth));

    // A removed initial member keeps running, and keeps its decisions.
    session.send("put a 3", "Key 'a'");
    session.send(&format!("members remove {fifth}"), "The node was not stopped");
    let lines = session.send("status", "4 of 4 nodes are up; 1 more may fail.");
    assert!(!is_in(&lines, fifth), "{lines:?}");
    let decided: Decided = Client::new(&address_of(fifth), Duration::from_secs(5)).call("decided", &()).unwrap();
    assert!(decided.decided);
    session.close();
}

#[test]
fn the_shell_tracks_membership_changes_by_other_clients() {
    let (ports, data) = (Ports::take(3), TempDir::new().unwrap());
    let base = ports.first().to_string();
    let mut session =
        Shell::bare().with(["--nodes", "3", "--base-port", &base, "--data"]).with([data.path()]).session();
    session.send("put a 1", "Key 'a'");
    let third = ports.at(2);
    let client = Client::new(&address_of(ports.at(0)), Duration::from_secs(60));
    let _: Wrote = client.call("cluster.remove", &(u32::from(third),)).unwrap();
    wait_for("the node that the shell asks to know", || {
        client.call::<_, MembersAnswer>("cluster.members", &()).is_ok_and(|found| found.members.len() == 2)
            && client.call::<_, Status>("status", &()).is_ok_and(|status| status.members.len() == 2)
    });
    session.send("status", "2 of 2 nodes are up; 0 more may fail.");
    session.close();
}

/// A stand-in for a host name. The resolver reads `127.1` as 127.0.0.1, but the `Host` header check treats it as a
/// name.
const NAME: &str = "127.1";

#[test]
fn a_joiner_can_be_called_by_the_name_it_listens_on() {
    let mut cluster = bootstrap(3, &[1, 2], &[]);
    let port = cluster.port(3);
    cluster.host = NAME;
    cluster.spawn(3, &[1, 2], &["--join"]);
    let named = Client::new(&format!("{NAME}:{port}"), Duration::from_secs(70));
    wait_for("a node to answer to its name", || named.call::<_, Version>("synod.version", &()).is_ok());
    let wrote: Wrote = cluster.call(1, "cluster.add", &(u32::from(port), format!("{NAME}:{port}"))).unwrap();
    assert_eq!(wrote.knows, Some(true), "{wrote:?}");
    wait_for("the newcomer to know", || cluster.log_status_once(3).member);
    // Every node accepts the new member's name, and refuses any other.
    let status = |name: &str, at: u32| {
        let port = cluster.port(at);
        get(port, "/", &[&format!("Host: {name}")]).status
    };
    for at in THREE {
        wait_for("a node to know the name", || status(&format!("{NAME}:{port}"), at) != 403);
        assert_eq!(status("elsewhere.example", at), 403);
    }
}
