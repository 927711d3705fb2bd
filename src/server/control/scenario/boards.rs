//! Scenarios of the two blackboards. Each runs on both, so that the outcomes can be compared.

use std::thread;

use serde_json::{Value, json};
use synod_lab::topics::Topic;
use synod_protocol::types::NodeId;

use super::lab::{SHORT_MS, Write, is_indefinite, is_unavailable};
use super::run::Run;
use crate::control::{BRIEF_TIMEOUT, Error};

const PIZZA: &str = "Ann: pizza?";
const PASTA: &str = "Ann: pasta?";
const SUSHI: &str = "Bob: sushi?";

const FORWARDS: &str = "A follower forwards each write to the leader.";
const AT_ONCE: &str = "The node applies it at once, and then sends it to the others.";

/// Deletes the visible posts that earlier scenarios created, and keeps all other posts. Only the newest posts are
/// visible, so a deletion may reveal an older post.
pub(super) fn clear(run: &Run<'_>) -> Result<(), Error> {
    let board = if run.topic == Topic::Eventual { Topic::Eventual } else { Topic::Board };
    run.lab.poll("earlier posts to be deleted", || {
        let settled = run.converge()?;
        let earlier = settled.state.posts(board).iter().find(|post| [PIZZA, PASTA, SUSHI].contains(&&*post.text));
        let Some(post) = earlier else { return Ok(Some(())) };
        match post.id.parse::<u64>() {
            Ok(id) => run.lab.write(settled.leader, &Write::new("board.strong.delete", json!([id])))?,
            Err(_) => run.lab.rpc(settled.leader, "board.eventual.delete", json!([post.id]))?,
        };
        Ok(None)
    })
}

/// Prepares the lab, and deletes the posts of earlier scenarios. Returns the leader and the other nodes.
fn prepare(run: &mut Run<'_>) -> Result<(NodeId, Vec<NodeId>), Error> {
    run.prepare().and_then(|nodes| clear(run).map(|()| nodes))
}

fn begin(run: &mut Run<'_>) -> Result<(), Error> {
    let why = match (run.topic, run.converge()?.leader) {
        (Topic::Eventual, _) => "There is no leader. Posts are ordered by (clock, node).".to_owned(),
        (_, leader) => format!("The leader {leader} numbers the posts."),
    };
    run.begin("Every node has its own copy of the board.", &why)
}

/// Reports the scenario's posts, once all boards are equal.
fn narrate_end(run: &mut Run<'_>, why: &str) -> Result<(), Error> {
    let state = run.converge()?.state;
    let own = state.posts(run.topic).iter().filter(|post| [PIZZA, PASTA, SUSHI].contains(&&*post.text));
    let what = match &Vec::from_iter(own.map(|post| format!("'{}'", post.text)))[..] {
        [] => "The post is deleted on all boards.".to_owned(),
        texts => format!("All boards show {}.", texts.join(", then ")),
    };
    run.narrate("all boards agree", &what, why)
}

/// A client's write to either board.
struct Edit {
    node: NodeId,
    /// The caption's diagram label and its sentence.
    caption: (&'static str, String),
    /// The methods of the replicated and of the eventual board.
    methods: [&'static str; 2],
    arguments: Value,
}

impl Edit {
    fn posts([ann, bob]: [NodeId; 2]) -> [Self; 2] {
        [(ann, "Ann posts", PIZZA), (bob, "Bob posts", SUSHI)].map(|(node, label, text)| Self {
            node,
            caption: (label, format!("{label} at {node}.")),
            methods: ["board.strong.post", "board.eventual.post"],
            arguments: json!([text]),
        })
    }

    fn conflict([ann, bob]: [NodeId; 2], id: &Value) -> [Self; 2] {
        let modify = Self {
            node: ann,
            caption: ("Ann modifies", format!("Ann changes her post at {ann}.")),
            methods: ["board.strong.modify", "board.eventual.modify"],
            arguments: json!([id, PASTA]),
        };
        let delete = Self {
            node: bob,
            caption: ("Bob deletes", format!("Meanwhile, Bob deletes it at {bob}.")),
            methods: ["board.strong.delete", "board.eventual.delete"],
            arguments: json!([id]),
        };
        [modify, delete]
    }

    /// Narrates the edit in a caption, and returns it as a write to the replicated board.
    fn narrate(&self, run: &mut Run<'_>, why: &str) -> Result<Write, Error> {
        run.narrate_at(self.node, self.caption.0, &self.caption.1, why)?;
        Ok(Write::new(self.methods[0], self.arguments.clone()))
    }

    fn apply_eventually(&self, run: &mut Run<'_>) -> Result<(), Error> {
        self.narrate(run, AT_ONCE)?;
        run.lab.rpc(self.node, self.methods[1], self.arguments.clone()).map(drop)
    }
}

// The replicated board.

pub(super) fn replicated_concurrent(run: &mut Run<'_>) -> Result<(), Error> {
    let (leader, followers) = prepare(run)?;
    begin(run)?;
    reorder_edits(run, leader, Edit::posts([followers[0], followers[1]]))?;
    narrate_end(run, "The order of arrival at the leader counts. No board ever showed another order.")
}

pub(super) fn replicated_conflict(run: &mut Run<'_>) -> Result<(), Error> {
    let (leader, followers) = prepare(run)?;
    let posted = run.lab.write(followers[0], &Write::new("board.strong.post", json!([PIZZA])))?;
    begin(run)?;
    if !reorder_edits(run, leader, Edit::conflict([followers[0], followers[1]], &posted["id"]))? {
        let why = "In the leader's order, the post was already deleted.";
        run.narrate_at(followers[0], "Ann gets an error", "Ann's change is refused.", why)?;
    }
    narrate_end(run, "All nodes apply both writes in the same order.")
}

/// Delays Ann's write on its way to the leader until Bob's write is applied. Returns whether Ann's write succeeds.
fn reorder_edits(run: &mut Run<'_>, leader: NodeId, [ann, bob]: [Edit; 2]) -> Result<bool, Error> {
    let lab = run.lab.clone();
    lab.hold("log.forward", ann.node, &lab.members)?;
    let first = ann.narrate(run, "A follower forwards each write to the leader. This one is slow.")?;
    let no_thread = || Error::Unknown("cannot run a second client; play the scenario again".to_owned());
    let response = thread::scope(|scope| {
        let client = thread::Builder::new().spawn_scoped(scope, || lab.try_write(ann.node, &first));
        let mut second = || {
            lab.rpc(ann.node, "lab.gate.wait", json!(["log.forward", leader, 1, BRIEF_TIMEOUT.as_millis() as u32]))?;
            lab.write(bob.node, &bob.narrate(run, FORWARDS)?)?;
            run.converge()?;
            run.narrate("Bob's write is applied", "Bob's write is on all boards.", "Ann's is no longer held back.")
        };
        let (result, released) = (second(), lab.release(ann.node));
        result.and(released)?;
        client.ok().and_then(|client| client.join().ok()).ok_or_else(no_thread)?
    })?;
    run.converge().map(|_| response.is_some())
}

pub(super) fn replicated_partition(run: &mut Run<'_>) -> Result<(), Error> {
    let (leader, followers) = prepare(run)?;
    begin(run)?;
    run.partition(&followers[..run.lab.minority()], "Only the other side has a majority.")?;
    post_on_both_sides(run, followers[0], leader)?;
    run.heal("The minority receives the entries that it has missed.")?;
    narrate_end(run, "The strong board gives up availability to keep one order.")
}

/// Ann posts on the minority's side of a partition, and Bob on the majority's.
pub(super) fn post_on_both_sides(run: &mut Run<'_>, minority: NodeId, majority: NodeId) -> Result<(), Error> {
    let [ann, bob] = Edit::posts([minority, majority]);
    run.lab.wait("the minority to lose its leader", |cluster| {
        cluster.get(&minority).is_some_and(|state| state.epoch.is_none())
    })?;
    let write = ann.narrate(run, "That is the minority's side.")?.option("deadline_ms", SHORT_MS);
    let what = match run.lab.send_once(minority, &write) {
        Err(error) if is_unavailable(&error) => "Ann's post is refused.",
        Err(error) if is_indefinite(&error) => "Ann's post is not confirmed.",
        Err(error) => return Err(error),
        Ok(_) => return Err(Error::Unknown("the partition has ended early; play the scenario again".to_owned())),
    };
    run.narrate_at(minority, "Ann gets an error", what, "A post needs a majority of all nodes.")?;
    let write = bob.narrate(run, "That is the majority's side.")?;
    run.lab.write(majority, &write)?;
    run.converge()?;
    run.narrate("Bob's post is committed", "Bob's post is committed.", "Only the majority's side can post.")
}

// The eventual board.

pub(super) fn eventual_concurrent(run: &mut Run<'_>) -> Result<(), Error> {
    let (highest, others) = prepare(run)?;
    begin(run)?;
    edit_concurrently(run, Edit::posts([highest, others[0]]))?;
    narrate_end(run, "Every node sorts by (clock, node), not by the time of posting or arrival.")
}

pub(super) fn eventual_conflict(run: &mut Run<'_>) -> Result<(), Error> {
    let (highest, others) = prepare(run)?;
    let posted = run.lab.rpc(highest, "board.eventual.post", json!([PIZZA]))?;
    begin(run)?;
    edit_concurrently(run, Edit::conflict([highest, others[0]], &posted["id"]))?;
    narrate_end(run, "A delete beats every change. Ann's change was confirmed, and is lost.")
}

/// Makes two edits at different nodes before either node learns of the other edit. Then lets both edits replicate.
fn edit_concurrently(run: &mut Run<'_>, edits: [Edit; 2]) -> Result<(), Error> {
    let (lab, authors) = (run.lab.clone(), edits.each_ref().map(|edit| edit.node));
    // Hold the anti-entropy messages too, or the nodes would fetch each other's edits too early.
    lab.members.iter().try_for_each(|&node| lab.hold("eventual.ask", node, &authors))?;
    for edit in &edits {
        lab.hold("eventual.spread", edit.node, &lab.members)?;
        edit.apply_eventually(run)?;
    }
    run.narrate(
        "the boards differ",
        "Both writes are confirmed, and the boards differ.",
        "The messages are still on their way.",
    )?;
    for author in authors {
        for node in lab.others(&[author]) {
            lab.rpc(author, "lab.gate.release", json!(["eventual.spread", node]))?;
        }
    }
    lab.wait_briefly(|cluster| cluster.values().is_sorted_by(|one, next| one.eventual == next.eventual))?;
    lab.members.iter().try_for_each(|&node| lab.release(node))
}

pub(super) fn eventual_partition(run: &mut Run<'_>) -> Result<(), Error> {
    let (highest, others) = prepare(run)?;
    let minority = &others[..run.lab.minority()];
    begin(run)?;
    run.partition(minority, "The eventual board needs no majority.")?;
    for (edit, side) in Edit::posts([others[0], highest]).iter().zip([minority, &run.lab.others(minority)]) {
        edit.apply_eventually(run)?;
        run.lab.wait("the post to spread", |cluster| {
            side.iter().filter_map(|node| cluster.get(node)).is_sorted_by(|one, next| one.eventual == next.eventual)
        })?;
    }
    run.narrate(
        "the boards differ",
        "Both posts are confirmed, and the two sides differ.",
        "Neither knows the other's post.",
    )?;
    run.heal("Each node fetches what it has missed: anti-entropy.")?;
    narrate_end(run, "The eventual board stays available, and its copies differ for a while.")
}
