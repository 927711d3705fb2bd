//! The quorum x-ray: its findings on synthetic clusters, and their agreement with real nodes.

use proptest::prelude::*;
use synod::lab::xray::{Cluster, Node, Outcome, Protocol};
use synod::protocol::types::{Ballot, NodeId, Value};

use crate::support::nodes::Nodes;
use crate::support::shell::Shell;
use crate::support::wait_for;

/// Builds a cluster from one token per node: `x` is down, `-` has accepted nothing, `2red` accepted red in round 2.
fn cluster(words: &str) -> Cluster {
    let node = |word: &str| {
        let mut node = Node::default();
        let ballot = word[..1].parse().ok().map(|round| Ballot { round, node: NodeId::new(1).unwrap() });
        node.acceptor.accepted = ballot.map(|ballot| (ballot, Value::new(&format!("<string>{}</string>", &word[1..]))));
        node
    };
    let up = (1..).zip(words.split(' ')).filter(|(_, word)| *word != "x").map(|(id, word)| (id, node(word))).collect();
    Cluster { founders: (1..=5).collect(), members: (1..=5).collect(), up, ..Cluster::default() }
}

#[test]
fn instance_verdict_includes_its_reason() {
    for (nodes, outcome, text) in [
        ("- - - - -", Outcome::Open, "free to propose its own value"),
        ("1red - - - -", Outcome::Open, "'red' or its own value, depending"),
        ("1red 1red 2blue - -", Outcome::Open, "No value is chosen yet"),
        ("1red 1red 2blue - -", Outcome::Open, "'blue' or 'red', depending"),
        ("1red 1red 1red x x", Outcome::Chosen, "no reachable node has learned it yet"),
        // Round 1 may have had a majority before round 2 replaced one of its votes.
        ("1red 1red 2red - -", Outcome::Open, "No value is known to be chosen"),
        (
            "1red - - x x",
            Outcome::Open,
            "the acceptor state of 4 and 5 is unknown. The next proposer will propose 'red', whichever",
        ),
        ("- - - x x", Outcome::Open, "No value is chosen yet"),
        ("- - x x x", Outcome::Undecidable, "needs 3 acceptors, and no proposer reaches more than 2"),
    ] {
        let verdict = cluster(nodes).xray().instance;
        assert_eq!(verdict.outcome, outcome, "{nodes}");
        assert!(format!("{} {}", verdict.what, verdict.why).contains(text), "{nodes}: {verdict:?}");
    }
}

#[test]
fn xray_counts_voters_separately_for_each_protocol() {
    let deciders =
        |cluster: &Cluster| Vec::from_iter(cluster.xray().sides.remove(0).findings.into_iter().map(|one| one.deciders));
    let mut cluster = cluster("- - - x x");
    cluster.members = [2, 3, 4].into();
    cluster.up.get_mut(&3).unwrap().register_quorum = Some(4);
    assert_eq!(deciders(&cluster), [vec![1, 2, 3], vec![2, 3], vec![1, 2]]);
    cluster.up.get_mut(&1).unwrap().abstains.insert(Protocol::Paxos);
    assert_eq!(deciders(&cluster), [vec![], vec![2, 3], vec![1, 2]]);
}

#[test]
fn only_the_hub_of_a_star_topology_can_decide() {
    let mut star = cluster("- - - - -");
    star.cut = (2..=5).flat_map(|from| (2..from).map(move |to| (from, to))).collect();
    let sides = star.xray().sides;
    assert_eq!(sides.len(), 1);
    assert_eq!(
        sides[0].findings[0].text,
        "1 can choose a value: 5 of 5 voters reachable, 3 needed. Does not tolerate a crash of 1."
    );
}

proptest! {
    #[test]
    fn a_node_is_critical_if_its_crash_leaves_no_quorum(cut in prop::collection::vec((1..=5_u32, 1..=5_u32), 0..14)) {
        let whole = Cluster { cut: cut.into_iter().filter(|(from, to)| from != to).collect(), ..cluster("- - - - -") };
        let decides = |cluster: &Cluster| cluster.xray().instance.outcome == Outcome::Open;
        for node in 1..=5 {
            let mut without = whole.clone();
            without.up.remove(&node);
            let is_critical = whole.xray().sides.iter().any(|side| side.findings[0].critical.contains(&node));
            prop_assert_eq!(is_critical, decides(&whole) && !decides(&without));
        }
    }
}

fn until_xray_prints(port: u16, texts: &[&str]) {
    wait_for(texts[0], || {
        let output = Shell::connect(port).commands(["xray"]).success().join("\n");
        texts.iter().all(|text| output.contains(text))
    });
}

#[test]
fn xray_shows_partitions_and_a_chosen_value_that_no_reachable_node_learned() {
    let mut nodes = Nodes::lab(3);
    let [a, b, c] = [0, 1, 2].map(|node| nodes.ports.at(node));
    until_xray_prints(
        a,
        &["Each node can choose a value: 3 of 3 voters reachable, 2 needed. Tolerates any single crash"],
    );
    nodes.all().for_each(|node| nodes.hold(node, "learn", nodes.all().filter(|&to| to != node)));
    nodes.hold(0, "commit", [1, 2]);
    nodes.propose(0, "red", "default");
    until_xray_prints(b, &[&format!("'red' is chosen. It has been learned by {a}.")]);
    wait_for("all to accept", || {
        nodes.all().all(|node| nodes.row(node, "default").is_some_and(|row| row.accepted_value.is_some()))
    });
    nodes.kill(0);
    let critical = format!("Does not tolerate a crash of any one of {b} and {c}.");
    until_xray_prints(b, &["'red' is chosen, but no reachable node has learned it yet", &critical]);
    let ran = Shell::connect(b).commands([format!("cut {b} -> {c}"), "xray other".to_owned()]);
    assert!(ran.success().contains(&&*format!("Partition: {c}")), "{}", ran.stdout);
    assert!(ran.stdout.contains("Instance other: No value can be chosen now."), "{}", ran.stdout);
}

#[test]
fn production_xray_derives_links_from_heartbeats() {
    let nodes = Nodes::production(3);
    until_xray_prints(nodes.ports.at(0), &["Each node can lead: 3 of 3 voters reachable"]);
}
