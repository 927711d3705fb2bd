//! Shared locks, barriers, queues and elections on real nodes: concurrent holders, expired holders, and queue items
//! while nodes are killed.

use std::collections::BTreeSet;
use std::fs;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use synod::api::{Got, ItemRow, LeaderAnswer, ListedItems, LockAnswer, LockOptions, LockRow, WriteOptions, Wrote};
use synod::history::{Answer, Op, Post, Process, Recorder};
use synod::protocol::faults::{FENCED, NOT_HOLDER};
use synod::protocol::values::shown;
use synod::rpc::client::{CallError, Client};
use tempfile::TempDir;

use crate::python::script;
use crate::support::http::get;
use crate::support::load::StopOnDrop;
use crate::support::nodes::{Nodes, address_of, fault};
use crate::support::process::{Process as Child, Running};
use crate::support::shell::{Sandbox, Shell};
use crate::support::{until, wait_for, wait_for_count};
use crate::teaching::histories::{check_history, record_failure};

fn barrier(count: u64) -> LockOptions {
    LockOptions { together: Some(count), ..LockOptions::default() }
}

fn shared() -> LockOptions {
    LockOptions { shared: Some(true), ..LockOptions::default() }
}

/// An owner name does not identify a caller: a node distinguishes even consecutive calls without request IDs.
#[test]
fn a_waiter_is_not_mistaken_for_a_holder_of_the_same_name() {
    let nodes = Nodes::production(1);
    let acquire = |wait_ms: u64| nodes.call::<LockAnswer>(0, "lock.acquire", &("l", "web1", 600_000, wait_ms));
    let first = acquire(60_000).token.unwrap();
    for _ in 0..3 {
        let second = acquire(20);
        assert!(!second.granted, "{second:?}, and token {first} holds the lock");
    }
    let _: Wrote = nodes.call(0, "lock.release", &("l", "web1", first));
    assert_eq!(acquire(60_000).token, Some(first + 1));
}

#[test]
fn a_timed_out_wait_reports_a_deadlock() {
    let nodes = Nodes::production(1);
    let acquire = |name, owner, wait_ms| nodes.call::<LockAnswer>(0, "lock.acquire", &(name, owner, 600_000, wait_ms));
    assert!(acquire("a", "ann", 0).granted && acquire("b", "bob", 0).granted);
    assert_eq!(acquire("a", "bob", 20).deadlock, None);
    // The queue entry of a client with a request ID outlasts its call.
    let keeps = WriteOptions { request: Some("ann/1".to_owned()), deadline_ms: Some(100), ..WriteOptions::default() };
    wait_for("ann to wait", || {
        nodes.client(0).call::<_, LockAnswer>("lock.acquire", &("b", "ann", 600_000, 600_000, &keeps)).is_ok()
    });
    assert_eq!(acquire("a", "bob", 20).deadlock, Some(vec!["bob".to_owned(), "ann".to_owned()]));
}

#[test]
fn all_parties_of_a_barrier_begin_and_leave_together() {
    const PARTIES: usize = 4;
    let nodes = Nodes::production(3);
    let (inside, left) = (AtomicUsize::new(0), AtomicUsize::new(0));
    thread::scope(|scope| {
        for number in 0..PARTIES {
            let (nodes, inside, left) = (&nodes, &inside, &left);
            scope.spawn(move || {
                let (client, owner) = (nodes.client(number % 3), format!("party {number}"));
                for round in 1..=3 {
                    let wanted = ("phase", &owner, 600_000, 60_000, barrier(PARTIES as u64));
                    let token = client.call::<_, LockAnswer>("lock.acquire", &wanted).unwrap().token.unwrap();
                    assert_eq!(left.load(Ordering::SeqCst), (round - 1) * PARTIES, "one is still in the last round");
                    inside.fetch_add(1, Ordering::SeqCst);
                    let waits = LockOptions { wait_ms: Some(60_000), ..LockOptions::default() };
                    let gone: Wrote = client.call("lock.release", &("phase", &owner, token, waits)).unwrap();
                    assert_eq!((gone.released, inside.load(Ordering::SeqCst)), (Some(true), round * PARTIES));
                    left.fetch_add(1, Ordering::SeqCst);
                }
            });
        }
    });
}

/// For every kind of grant: after the TTL its token is fenced, and the next client gets the grant.
#[test]
fn every_kind_of_expired_grant_is_fenced() {
    const SHORT_MS: u64 = 100;
    let nodes = Nodes::production(3);
    let _: Wrote = nodes.call(0, "queue.put", &("queue", "work"));
    let takes = |name: &str, ttl_ms: u64| -> Option<u64> {
        let client = nodes.client(1);
        let answer = match name {
            "queue" => client.call("queue.take", &(name, "one", ttl_ms)),
            "election" => client.call("election.campaign", &(name, "one", ttl_ms)),
            // A reader does not exclude other readers, but its grant must expire before a writer gets the lock.
            "readers" if ttl_ms == SHORT_MS => client.call("lock.acquire", &(name, "one", ttl_ms, 0, shared())),
            "readers" => client.call("lock.acquire", &(name, "one", ttl_ms)),
            "semaphore" => {
                let options = LockOptions { holders: Some(1), ..LockOptions::default() };
                client.call("lock.acquire", &(name, "one", ttl_ms, 0, options))
            }
            _ => client.call("lock.acquire", &(name, "one", ttl_ms, 60_000, barrier(1))),
        };
        answer.map(|answer: LockAnswer| answer.token).unwrap()
    };
    for name in ["queue", "election", "readers", "semaphore", "barrier"] {
        let write = |value: &str, token| {
            let options = WriteOptions { token: Some(token), lock: Some(name.to_owned()), ..WriteOptions::default() };
            nodes.client(2).call::<_, Wrote>("kv.put", &("guarded", value, options))
        };
        // On a busy machine such a short grant may expire before the node responds.
        let old = until("a short grant", || takes(name, SHORT_MS));
        let new = until("the next grant", || takes(name, 600_000).filter(|token| *token != old));
        assert!(new > old, "{name}: token {new} after {old}");
        assert_eq!(fault(write("old", old)).code, FENCED.code, "{name}");
        write("new", new).unwrap();
    }
    let late = fault(nodes.client(0).call::<_, Wrote>("queue.ack", &("queue", 1)));
    assert_eq!(late.code, NOT_HOLDER.code, "{late}");
}

/// The recipes of `holder.py`, each with its number of concurrent holders.
const RECIPES: [(&str, usize); 7] =
    [("queue", 1), ("election", 1), ("semaphore", 2), ("barrier", 2), ("reader", 1), ("writer", 1), ("service", 1)];

/// As in Jepsen's lock tests, the grants guard a file outside the cluster; `locks` has the same test for a plain lock.
/// Clients write the file, and are then paused until other clients have taken over their grants. A resumed client still
/// believes that it holds its grant. Both the file and the cluster must refuse its writes.
#[test]
fn paused_holders_are_fenced_from_an_external_file() {
    let nodes = Nodes::production(3);
    let _: Wrote = nodes.call(0, "queue.put", &("queue", "work"));
    thread::scope(|scope| {
        for (recipe, holders) in RECIPES {
            let nodes = &nodes;
            scope.spawn(move || stop_holders(nodes, recipe, holders));
        }
    });
}

/// Pauses as many holders as the recipe admits at once, and starts as many successors.
fn stop_holders(nodes: &Nodes, recipe: &str, holders: usize) {
    let files = TempDir::new().unwrap();
    let path = |name: &str| files.path().join(name);
    let start = |number: usize| {
        let mut command = script("holder.py");
        command.arg(recipe).arg(files.path()).arg(number.to_string());
        command.args(nodes.ports.all().into_iter().map(address_of));
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Running::capture(Child(command.spawn().unwrap()))
    };
    let has_written = |number: usize| {
        let token_file = path(&number.to_string());
        until(recipe, || fs::read_to_string(&token_file).ok()?.strip_suffix('\n')?.parse::<u64>().ok())
    };
    let (mut running, mut tokens) = (Vec::new(), Vec::new());
    for round in [0..holders, holders..2 * holders] {
        running.extend(round.clone().map(start));
        tokens.extend(round.clone().map(has_written));
        // The holders of one round write in any order.
        tokens[round.clone()].sort_unstable();
        if round.start == 0 {
            running.iter().for_each(|holder| holder.process.signal("STOP"));
        }
    }
    assert!(tokens.is_sorted_by(|one, next| one < next), "{recipe}: {tokens:?}");
    fs::write(path("go"), "").unwrap();
    running[..holders].iter().for_each(|stopped| stopped.process.signal("CONT"));
    for (number, holder) in running.into_iter().enumerate() {
        let ran = holder.finish();
        assert_eq!(ran.code, Some(if number < holders { 3 } else { 0 }), "{recipe} {number}: {}", ran.stderr);
    }
    let written = fs::read_to_string(path("register")).unwrap();
    let mut written: Vec<u64> = written.lines().map(|line| line.parse().unwrap()).collect();
    written.chunks_mut(holders).for_each(<[u64]>::sort_unstable);
    assert_eq!(written, [&tokens[..], &tokens[holders..]].concat(), "{recipe}");
}

#[test]
fn observers_are_notified_of_each_leader() {
    let nodes = Nodes::production(3);
    let observe = |token: u64| {
        let client = nodes.client(2).clone();
        thread::spawn(move || client.call::<_, LeaderAnswer>("election.observe", &("chief", token, 60_000)).unwrap())
    };
    let first = observe(0);
    let campaign = |owner: &str| -> LockAnswer { nodes.call(0, "election.campaign", &("chief", owner, 600_000)) };
    let token = campaign("ann").token;
    let observed = first.join().unwrap();
    assert_eq!((observed.leader.as_deref(), observed.token), (Some("ann"), token));
    assert!(!campaign("bob").granted);
    let next = observe(token.unwrap());
    let _: Wrote = nodes.call(1, "election.resign", &("chief", "ann", token));
    assert_eq!(next.join().unwrap(), LeaderAnswer::default());
    assert_eq!(nodes.call::<LeaderAnswer>(1, "election.leader", &("chief",)), LeaderAnswer::default());
}

const ITEMS: usize = 60;

/// Clients put, take and acknowledge items and read under a shared lock, while two nodes are killed one after the other.
#[test]
fn no_item_is_lost_or_done_twice_while_nodes_are_killed() {
    let mut nodes = Nodes::production(3);
    let clients: Vec<Client> = nodes.all().map(|node| nodes.client(node).clone()).collect();
    let (recorder, over, done) = (Recorder::new(), AtomicBool::new(false), AtomicUsize::new(0));
    let finished = thread::scope(|scope| {
        let producer = scope.spawn(|| {
            let mut process = recorder.process();
            (0..ITEMS).for_each(|item| put(&clients, item, &mut process));
        });
        let workers: Vec<_> = (0..3)
            .map(|number| {
                let (clients, over, done, mut process) = (&clients, &over, &done, recorder.process());
                scope.spawn(move || {
                    let mut finished = Vec::new();
                    for step in (number..).take_while(|_| !over.load(Ordering::Relaxed)) {
                        let client = &clients[step % clients.len()];
                        finished.extend(work(client, &mut process));
                        done.store(done.load(Ordering::Relaxed).max(finished.len()), Ordering::Relaxed);
                        read(client, number, &mut process);
                    }
                    finished
                })
            })
            .collect();
        let stop_workers = StopOnDrop(&over);
        for node in [0, 1] {
            let enough = done.load(Ordering::Relaxed) + 3;
            wait_for("items to be done", || done.load(Ordering::Relaxed) >= enough || producer.is_finished());
            nodes.kill(node);
            thread::yield_now();
            nodes.start(node);
        }
        producer.join().unwrap();
        wait_for_count("items to leave the queue", ITEMS, || {
            let listed = clients[0].call::<_, ListedItems>("queue.list", &("q",));
            listed.map_or(0, |listed| ITEMS.saturating_sub(listed.entries.len()))
        });
        drop(stop_workers);
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect::<Vec<_>>()
    });
    let unique: BTreeSet<&String> = finished.iter().collect();
    assert_eq!(unique.len(), finished.len(), "an item was acknowledged twice");
    check_history(&recorder);
}

/// Enqueues an item, trying the nodes in turn.
fn put(clients: &[Client], item: usize, process: &mut Process<'_>) {
    let value = format!("item {item}");
    for client in clients.iter().cycle().skip(item) {
        let pending = process.invoke(Op::Enqueue { name: "q".to_owned(), value: value.clone() });
        match client.call::<_, Wrote>("queue.put", &("q", &value)) {
            Ok(wrote) => return pending.returned(Answer::Posted { id: wrote.id.unwrap().to_string() }),
            // An indefinite write is not retried.
            Err(error) if record_failure(&error, pending) => {}
            Err(_) => return,
        }
    }
}

/// Takes an item and acknowledges it. Returns its value if the acknowledgement definitely succeeded.
fn work(client: &Client, process: &mut Process<'_>) -> Option<String> {
    const TTL_MS: u64 = 1000;
    let pending = process.invoke(Op::Take { name: "q".to_owned(), ttl_ms: TTL_MS });
    let (token, ItemRow { id, value, .. }) = match client.call("queue.take", &("q", "worker", TTL_MS)) {
        Ok(LockAnswer { token: Some(token), item: Some(item), .. }) => (token, item),
        Ok(_) => {
            pending.returned(Answer::Busy);
            return None;
        }
        Err(error) => {
            record_failure(&error, pending);
            return None;
        }
    };
    let text = shown(&value);
    pending.returned(Answer::Taken { item: Post { id: id.to_string(), text: text.clone() }, token });
    let pending = process.invoke(Op::Acknowledge { name: "q".to_owned(), token });
    match client.call::<_, Wrote>("queue.ack", &("q", token)) {
        Ok(_) => {
            pending.returned(Answer::Done);
            return Some(text);
        }
        Err(CallError::Fault(fault)) if fault.code == NOT_HOLDER.code => pending.returned(Answer::NotHeld),
        Err(error) => _ = record_failure(&error, pending),
    }
    None
}

/// Acquires and releases a lock: exclusively for client 0, and shared for the others.
fn read(client: &Client, number: usize, process: &mut Process<'_>) {
    const TTL_MS: u64 = 500;
    let (name, owner, is_shared) = ("l".to_owned(), format!("reader {number}"), number > 0);
    let options = if is_shared { shared() } else { LockOptions::default() };
    let pending = process.invoke(Op::Acquire {
        name: name.clone(),
        owner: owner.clone(),
        ttl_ms: TTL_MS,
        shared: is_shared,
        holders: None,
    });
    let token = match client.call::<_, LockAnswer>("lock.acquire", &(&name, &owner, TTL_MS, 0, options)) {
        Ok(LockAnswer { token: Some(token), .. }) => token,
        Ok(_) => return pending.returned(Answer::Busy),
        Err(error) => {
            record_failure(&error, pending);
            return;
        }
    };
    pending.returned(Answer::Granted { token });
    let pending = process.invoke(Op::Release { name: name.clone(), owner: owner.clone(), token });
    match client.call::<_, Wrote>("lock.release", &(&name, &owner, token)) {
        Ok(_) => pending.returned(Answer::Done),
        Err(CallError::Fault(fault)) if fault.code == NOT_HOLDER.code => pending.returned(Answer::NotHeld),
        Err(error) => _ = record_failure(&error, pending),
    }
}

#[test]
fn the_shell_runs_the_election_and_service_registration_recipes() {
    let sandbox = Sandbox::new();
    let mut shell = sandbox.shell().session();
    shell.send("election campaign boss ann 600", "'ann' leads 'boss' for 600 s");
    let second = sandbox.shell().commands(["election campaign boss bob 600"]);
    assert!(second.assert_exit(1)[1].starts_with("'ann' leads 'boss', with token"), "{}", second.stdout);
    shell.send("election observe boss 0", "'ann' leads 'boss', with token");
    shell.send("election resign boss ann", "'ann' has resigned");
    shell.send("election leader boss", "Election 'boss' has no leader.");
    let opened = shell.send("session open 600", "Session ");
    let id = opened[0].split(' ').nth(1).unwrap();
    shell.send(&format!("service register mail first host:25 {id}"), "Instance 'first'");
    assert!(shell.send("service list mail", "└").concat().contains("host:25"));
    shell.send(&format!("session lock {id} mail"), "Lock 'mail' is held until session");
    assert!(shell.send("locks", "└").concat().contains(&format!("with session {id}")));
    shell.send(&format!("session close {id}"), "Session ");
    shell.send("locks", "No lock is held.");
    shell.send("service list mail", "Service 'mail' has no instances.");
    shell.close();
}

#[test]
fn shells_wait_for_each_other_at_a_barrier() {
    let nodes = Nodes::production(1);
    let start = || Shell::connect(nodes.ports.at(0)).start("lock start --together 2 -- echo go");
    let first = start();
    wait_for("a party that waits", || {
        nodes.call::<Vec<LockRow>>(0, "lock.list", &()).first().is_some_and(|lock| lock.token == 0)
    });
    for party in [start(), first] {
        assert_eq!(party.finish().assert_exit(0), ["go"]);
    }
}

#[test]
fn the_shell_and_the_page_show_increments_and_key_history() {
    let nodes = Nodes::production(1);
    let shell = || Shell::connect(nodes.ports.at(0));
    let first = nodes.call::<Wrote>(0, "kv.put", &("n", 1)).counter;
    assert_eq!(
        shell().commands(["incr n", "incr n -5", &format!("get n at {first}"), "get n within 60"]).success(),
        ["2", "-3", "1", "-3"]
    );
    let watched = shell().commands([format!("watch n 0.1 since {first}")]);
    assert!(watched.success().len() == 2 && watched.stdout.contains("'-3'"), "{}", watched.stdout);
    shell().commands(["put --ttl 600 otp 1234"]).success();
    assert!(nodes.call::<Got>(0, "kv.get", &("otp",)).expires_in_ms.is_some());
    let panel = get(nodes.ports.at(0), "/panel/changes", &[]).body;
    assert!(panel.find("1234").is_some_and(|newest| Some(newest) < panel.find(">-3<")), "{panel}");

    let next = first + 1;
    let ran = shell().commands([&format!("compact {next}"), "limits history_ms 600000", "limits"]);
    let line = *ran.success().iter().rfind(|line| line.starts_with("Key history")).unwrap();
    assert!(line.contains(&format!("starts at revision {next}:")) && line.ends_with("for 600000 ms."), "{line}");
    for command in [format!("get n at {first}"), format!("watch n 0.1 since {first}")] {
        shell().commands([command]).assert_exit(1);
    }
}
