//! Scenarios of the two blackboards. Each runs on both, so that the outcomes can be compared.

use std::thread;

use serde_json::{Value, json};
use synod_lab::topics::Topic;
use synod_lab::trace::Name;
use synod_protocol::types::NodeId;

use super::lab::{SHORT_MS, TTL_MS, Write, is_indefinite, is_unavailable};
use super::run::{REPLICATION, Run};
use crate::control::{self, Error};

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
    let (lab, leader) = (&run.lab, run.converge()?.leader);
    let (why, shown): (_, &[Name]) = if run.topic == Topic::Eventual {
        // Boards that look equal can differ in deleted posts, and so in their clocks.
        lab.poll("the boards' clocks to agree", || {
            let boards = control::call_all::<Value>(lab, "board.eventual.status", &())?;
            let clocks = boards.values().map(|board| (&board["clock"], &board["versions"]));
            Ok(clocks.is_sorted_by(|one, next| one == next).then_some(()))
        })?;
        // Anti-entropy would race with the broadcasts.
        lab.members.iter().try_for_each(|&node| lab.hold(Name::EventualAsk, node, &lab.members))?;
        let why = "There is no leader. Posts are ordered by their timestamp: clock, then node.";
        (why.to_owned(), &[Name::EventualSpread, Name::EventualTell])
    } else {
        (format!("The leader {leader} numbers the posts."), REPLICATION)
    };
    run.begin("Every node has its own copy of the board.", &why)?;
    run.shown = shown;
    Ok(())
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
        Ok(self.write())
    }

    fn write(&self) -> Write {
        Write::new(self.methods[0], self.arguments.clone())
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
        run.remark("Ann's change is refused.", "In the leader's order, the post was already deleted.")?;
        return narrate_end(run, "All nodes apply the delete first, so all refuse Ann's change.");
    }
    narrate_end(run, "All nodes apply both writes in the same order.")
}

/// Delays Ann's write on its way to the leader until Bob's write is applied. Returns whether Ann's write succeeds.
fn reorder_edits(run: &mut Run<'_>, leader: NodeId, [ann, bob]: [Edit; 2]) -> Result<bool, Error> {
    let lab = run.lab.clone();
    lab.hold(Name::LogForward, ann.node, &lab.members)?;
    let first = ann.narrate(run, "A follower forwards each write to the leader. This one is slow.")?;
    let first = first.option("deadline_ms", TTL_MS);
    let mut second = || {
        lab.wait_until_held(Name::LogForward, ann.node, leader)?;
        lab.write(bob.node, &bob.narrate(run, FORWARDS)?)?;
        run.converge()?;
        run.remark("Bob's write is on all boards.", "Only now does Ann's reach the leader.")
    };
    let no_thread = || Error::Unknown("cannot run a second client; play the scenario again".to_owned());
    let response = thread::scope(|scope| {
        let client = thread::Builder::new().spawn_scoped(scope, || lab.try_write(ann.node, &first));
        let (result, released) = (second(), lab.open(Name::LogForward, ann.node, &lab.members));
        result.and(released)?;
        client.ok().and_then(|client| client.join().ok()).ok_or_else(no_thread)?
    })?;
    run.converge().map(|_| response.is_some())
}

pub(super) fn replicated_partition(run: &mut Run<'_>) -> Result<(), Error> {
    let (leader, followers) = prepare(run)?;
    begin(run)?;
    let minority = &followers[..run.lab.minority()];
    run.partition(minority, "Only the other side has a majority.")?;
    run.suspect(minority, &run.lab.others(minority))?;
    post_on_both_sides(run, followers[0], leader)?;
    run.shown = &[Name::LogAccept];
    run.heal("The minority receives the entries that it has missed.")?;
    run.suspect(minority, &[])?;
    narrate_end(run, "The strong board gives up availability to keep one order.")
}

/// Ann posts on the minority's side of a partition, and Bob on the majority's.
pub(super) fn post_on_both_sides(run: &mut Run<'_>, minority: NodeId, majority: NodeId) -> Result<(), Error> {
    let [ann, bob] = Edit::posts([minority, majority]);
    run.lab.wait("the minority to lose its leader", |cluster| {
        cluster.get(&minority).is_some_and(|state| state.epoch.is_none())
    })?;
    let write = ann.write().option("deadline_ms", SHORT_MS);
    let what = match run.lab.send_once(minority, &write) {
        Err(error) if is_unavailable(&error) => format!("Ann's post at {minority} is refused."),
        Err(error) if is_indefinite(&error) => format!("Ann's post at {minority} is not confirmed."),
        Err(error) => return Err(error),
        Ok(_) => return Err(Error::Unknown("the partition has ended early; play the scenario again".to_owned())),
    };
    run.narrate_at(minority, "Ann gets an error", &what, "A post needs a majority of all nodes.")?;
    // The election's view does not draw the post's messages, so there the outcome is the step.
    let is_drawn = run.topic == Topic::Board;
    let write = if is_drawn { bob.narrate(run, "That is the majority's side.")? } else { bob.write() };
    run.lab.write(majority, &write)?;
    run.converge()?;
    let (what, why) = (format!("Bob's post at {majority} is committed."), "Only the majority's side can post.");
    if is_drawn { run.remark(&what, why) } else { run.narrate_at(majority, "Bob's post is committed", &what, why) }
}

// The eventual board.

pub(super) fn eventual_concurrent(run: &mut Run<'_>) -> Result<(), Error> {
    let (highest, others) = prepare(run)?;
    begin(run)?;
    edit_concurrently(run, Edit::posts([highest, others[0]]))?;
    narrate_end(run, "Every node sorts by timestamp, not by the time of posting or arrival.")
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
    let lab = run.lab.clone();
    for edit in &edits {
        lab.hold(Name::EventualSpread, edit.node, &lab.members)?;
        edit.apply_eventually(run)?;
    }
    run.narrate(
        "the boards differ",
        "Both writes are confirmed, and the boards differ.",
        "The messages are still on their way.",
    )?;
    edits
        .iter()
        .try_for_each(|edit| lab.open(Name::EventualSpread, edit.node, &lab.members).and_then(|()| run.collect()))
}

pub(super) fn eventual_partition(run: &mut Run<'_>) -> Result<(), Error> {
    let (highest, others) = prepare(run)?;
    let minority = &others[..run.lab.minority()];
    let majority = run.lab.others(minority);
    begin(run)?;
    run.partition(minority, "The eventual board needs no majority.")?;
    Edit::posts([others[0], highest]).iter().try_for_each(|edit| edit.apply_eventually(run))?;
    run.narrate(
        "the boards differ",
        "Both posts are confirmed, and the two sides differ.",
        "Neither knows the other's post.",
    )?;
    // Each side fetches from the other side's author. The requests that were held so far are outdated, and get lost.
    let repairs = [(&majority[..], others[0]), (minority, highest)];
    for (node, author) in repairs.iter().flat_map(|(side, author)| side.iter().map(move |&node| (node, author))) {
        run.lab.let_through(Name::EventualAsk, node, *author)?;
    }
    run.heal("Each node fetches what it has missed: anti-entropy.")?;
    for ((side, author), text) in repairs.into_iter().zip([PIZZA, SUSHI]) {
        side.iter().try_for_each(|&node| run.lab.open(Name::EventualAsk, node, &[author]))?;
        run.lab.wait("anti-entropy", |cluster| {
            cluster.values().all(|state| state.eventual.iter().any(|post| post.text == text))
        })?;
        run.collect()?;
    }
    narrate_end(run, "The eventual board stays available, and its copies differ for a while.")
}
