//! Link fault injection, on real nodes and through the shell.

use synod::api::LinkRow;
use synod::api::ProposeOptions;
use synod::api::{Decided, Proposed, Whose};
use synod::protocol::faults::{BAD_OPTION, NO_LINK, UNAVAILABLE};
use synod::protocol::types::Instance;
use synod::rpc::client::CallError;
use synod::xmlrpc::Value;

use crate::support::nodes::{Nodes, fault};
use crate::support::shell::{Sandbox, Shell};
use crate::support::wait_for;

const SHORT: ProposeOptions = ProposeOptions { deadline_ms: Some(700), impatient: None, ballot_ms: None, i8: None };

/// A cut drops everything in one direction: a proposer's requests in the first case, its responses in the second.
#[test]
fn a_cut_drops_requests_and_responses_in_one_direction() {
    let nodes = Nodes::lab(3);
    let port = |node| i32::from(nodes.ports.at(node));
    for other in [1, 2] {
        let rows: Vec<LinkRow> = nodes.client(0).call("lab.link.cut", &(port(other),)).unwrap();
        assert!(rows.iter().all(|row| row.cut && row.ttl_ms <= 300_000));
    }
    let mute: Result<Proposed, CallError> = nodes.client(0).call("propose", &(5, "mute", SHORT));
    let mute = fault(mute);
    assert_eq!(mute.code, UNAVAILABLE.code, "its Prepare reaches no node");
    assert!(mute.string.contains("'heal' the partition") && !mute.string.contains("; start"), "{mute}");
    // The responses of nodes 0 and 1 to node 2 are lost, so node 2 gets only its own promise.
    let _: Vec<LinkRow> = nodes.client(1).call("lab.link.cut", &(port(2),)).unwrap();
    let deaf: Result<Proposed, CallError> = nodes.client(2).call("propose", &(6, "deaf", SHORT));
    let deaf = fault(deaf);
    assert_eq!(deaf.code, UNAVAILABLE.code, "its Prepare is promised by all, and it hears no answer");
    assert!(deaf.string.contains("'heal' any faulty links"), "{deaf}");
    let healed: Value = nodes.client(1).call("lab.link.heal", &()).unwrap();
    assert_eq!(healed, Value::Struct([("healed".to_owned(), Value::Int(1))].into()));
    let proposed: Proposed = nodes.client(2).call("propose", &(7, "healed")).unwrap();
    assert_eq!(proposed.outcome, Whose::Yours);
    // The node whose outgoing links are cut still receives messages.
    wait_for("the mute node to hear the decision", || {
        nodes.client(0).call::<_, Decided>("decided", &("healed",)).unwrap().decided
    });
}

#[test]
fn delayed_links_deliver_messages_and_lossy_links_drop_them() {
    let nodes = Nodes::lab(3);
    let port = |node| i32::from(nodes.ports.at(node));
    for (from, to) in [(0, 1), (0, 2), (1, 0), (2, 0)] {
        let _: Vec<LinkRow> = nodes.client(from).call("lab.link.delay", &(port(to), 60)).unwrap();
    }
    let options = ProposeOptions { ballot_ms: Some(5000), ..ProposeOptions::default() };
    let began = std::time::Instant::now();
    let proposed: Proposed = nodes.client(0).call("propose", &(5, Instance::default(), options)).unwrap();
    assert_eq!((proposed.outcome, proposed.attempts), (Whose::Yours, 1));
    // A proposal takes two round trips, which are four link delays.
    assert!(began.elapsed().as_millis() >= 4 * 60, "{:?}", began.elapsed());
    for to in [1, 2] {
        let _: Value = nodes.client(0).call("lab.link.heal", &(port(to),)).unwrap();
        let rows: Vec<LinkRow> = nodes.client(0).call("lab.link.drop", &(port(to), 100)).unwrap();
        assert!(rows.iter().any(|row| row.drop_percent == Some(100) && !row.cut && row.delay_ms.is_none()));
    }
    let lost: Result<Proposed, CallError> = nodes.client(0).call("propose", &(5, "lost", SHORT));
    assert_eq!(fault(lost).code, UNAVAILABLE.code);
    // A restart also clears the link faults.
    for node in 0..3 {
        let _: Value = nodes.client(node).call("restart", &()).unwrap();
    }
    for node in 0..3 {
        assert_eq!(nodes.client(node).call::<_, Vec<LinkRow>>("lab.link.list", &()).unwrap(), []);
    }
}

#[test]
fn invalid_link_faults_are_refused_and_change_nothing() {
    let nodes = Nodes::lab(1);
    let me = i32::from(nodes.ports.at(0));
    let refused = |method: &str, params: &[i32]| fault(nodes.client(0).call::<_, Value>(method, &params.to_vec())).code;
    for method in ["lab.link.cut", "lab.link.heal"] {
        assert_eq!((refused(method, &[me]), refused(method, &[1])), (NO_LINK.code, NO_LINK.code));
    }
    assert_eq!(refused("lab.link.delay", &[1, 5]), NO_LINK.code);
    let nodes = Nodes::lab(2);
    let other = i32::from(nodes.ports.at(1));
    let refused = |method: &str, params: &[i32]| fault(nodes.client(0).call::<_, Value>(method, &params.to_vec())).code;
    assert_eq!(refused("lab.link.cut", &[other, 3_600_001]), BAD_OPTION.code);
    assert_eq!(refused("lab.link.delay", &[other, 60_001]), BAD_OPTION.code);
    assert_eq!(refused("lab.link.drop", &[other, 101]), BAD_OPTION.code);
    assert_eq!(refused("lab.link.cut", &[other, -1]), -32602);
    assert_eq!(nodes.client(0).call::<_, Vec<LinkRow>>("lab.link.list", &()).unwrap(), []);
    // A link fault expires after its TTL.
    let _: Value = nodes.client(0).call("lab.link.cut", &(other, 1)).unwrap();
    wait_for("the cut to end", || nodes.client(0).call::<_, Vec<LinkRow>>("lab.link.list", &()).unwrap().is_empty());
}

/// A partition also affects log and election: the majority elects a leader and writes, and the minority cannot.
#[test]
fn the_shell_partitions_and_heals_the_cluster() {
    let sandbox = Sandbox::new();
    let [p0, p1, p2, p3, p4] = [0, 1, 2, 3, 4].map(|node| sandbox.port(node));
    let mut session = sandbox.shell().session();
    session.send("put color red", "Key 'color'");
    let majority = format!("Isolated group: {p2}, {p3}, {p4} (a majority).");
    let lines = session.send(&format!("partition {p0},{p1} | {p2},{p3},{p4}"), &majority);
    assert_eq!(lines, [format!("Isolated group: {p0}, {p1}."), majority]);
    let lines = session.send("faults", &format!("{p0} and {p1} ↔ {p2}, {p3} and {p4}: cut; heals in "));
    assert_eq!(lines.len(), 1, "{lines:?}");
    session.send("put color blue", "Key 'color'");
    assert_eq!(session.send("heal", "Healed "), ["Healed 12 links."]);
    let all_well = "No faults: all links work, no messages are held, and all nodes are up.";
    session.send("faults", all_well);
    session.send("get color", "blue");
    session.send(&format!("hold accept {p1} -> all"), &format!("{p1} → {p0}, {p1} → {p2}"));
    session.send("release", "All holds are released");
    session.send(&format!("pause {p2}"), &format!("Node {p2} is paused"));
    session.send("faults", &format!("{p2} is paused"));
    session.send(&format!("resume {p2}"), &format!("Node {p2} has resumed"));
    session.send("faults", all_well);
    session.close();
}

#[test]
fn link_faults_outlast_the_nodes_but_not_the_lab() {
    let sandbox = Sandbox::new();
    let ports = [0, 1, 2, 3, 4].map(|node| sandbox.port(node));
    let [p0, p1, p2, ..] = ports;
    let [crashes, starts] = ["crash", "start"].map(|verb| ports.map(|port| format!("{verb} {port}\n")).concat());
    // The faults of a new lab after a script.
    let faults = |script: &str| {
        let ran = sandbox.shell().run(&format!("{script}\nfaults\n"));
        Vec::from_iter(ran.success().iter().filter_map(|line| Some(line.split_once("; heals in")?.0.to_owned())))
    };
    let expected = [format!("{p0} → {p2}: 20 ms late"), format!("{p0} → {p1}: cut")];
    let injection = format!("cut {p0} -> {p1}\ncrash {p0}\ndelay 20ms {p0} -> {p2}");
    assert_eq!(faults(&injection), expected);
    assert_eq!(faults(&format!("{injection}\nstart {p0}\n{crashes}{starts}")), expected);
    assert!(faults("").is_empty());
    for end in ["heal", "restart"] {
        assert!(faults(&format!("{injection}\n{end}\nstart {p0}")).is_empty(), "{end}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn pause_returns_once_the_node_has_stopped() {
    use synod::api::Version;
    use synod::rpc::client::Client;

    let sandbox = Sandbox::new();
    let (port, mut session) = (sandbox.port(0), sandbox.shell().session());
    session.send("put color red", "Key 'color'");
    let client = Client::new(&format!("127.0.0.1:{port}"), crate::support::MAX_WAIT);
    for _ in 0..50 {
        let Version { process, .. } = client.call("synod.version", &()).unwrap();
        session.send(&format!("pause {port}"), &format!("Node {port} is paused"));
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap();
        assert!(status.contains("T (stopped)"), "{status}");
        session.send(&format!("resume {port}"), &format!("Node {port} has resumed"));
    }
    session.close();
}

/// Held messages are delivered one at a time, in the order in which they were held.
#[test]
fn held_messages_are_delivered_step_by_step() {
    let nodes = Nodes::lab(3);
    let [p0, p1, p2] = [0, 1, 2].map(|node| nodes.ports.at(node));
    let shell = |command: &str| Shell::connect(p0).commands([command]);
    shell(&format!("hold accept {p0} -> {p1},{p2}")).success();
    let run = Shell::connect(p0).start(&format!("set value 5 on {p0}"));
    wait_for("both Accepts to be held", || {
        let rows: Vec<synod::api::GateRow> = nodes.client(0).call("lab.gate.list", &()).unwrap();
        rows.iter().filter(|row| row.held >= 1).count() == 2
    });
    let first = shell("step");
    let line = first.success()[0].to_owned();
    let at = if line.ends_with(&format!("{p1}.")) { 1 } else { 2 };
    assert_eq!(line, format!("Delivered: accept {p0} → {}.", nodes.ports.at(at)));
    assert_eq!(run.finish().success(), [format!("Node {p0} responded: Value '5' has been updated and committed.")]);
    shell("release").success();
    let nothing = shell("step");
    assert_eq!(nothing.code, Some(1), "{nothing:?}");
    shell(&format!("cut {p0} -> {p1}")).success();
    let race = shell(&format!("A_wins {p1} {p2} 1 2"));
    assert!(race.stderr.contains("run 'heal' first"), "{race:?}");
    assert_eq!(shell(&format!("cut {p0} -> 1")).code, Some(2));
}
