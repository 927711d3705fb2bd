//! Scenarios of the quorum register. A write reaches the nodes with the lowest IDs, and a read queries those with the
//! highest IDs.

use std::collections::BTreeSet;

use serde_json::json;
use synod_lab::explain::list;
use synod_lab::topics::NAME;
use synod_lab::trace::Kind;
use synod_protocol::types::NodeId;

use super::run::Run;
use crate::control::Error;

pub(super) fn overlap(run: &mut Run<'_>) -> Result<(), Error> {
    let count = run.lab.members.len();
    play_with_quorum_sizes(run, count.div_ceil(2), count / 2 + 1)
}

pub(super) fn stale(run: &mut Run<'_>) -> Result<(), Error> {
    let count = run.lab.members.len();
    play_with_quorum_sizes(run, count / 2, count / 2)
}

fn play_with_quorum_sizes(run: &mut Run<'_>, read: usize, write: usize) -> Result<(), Error> {
    let (reader, others) = run.prepare()?;
    let (lab, clients) = (run.lab.clone(), [others[0], reader]);
    let before: Result<Vec<_>, _> = clients.iter().map(|&node| lab.rpc(node, "register.quorum", json!([]))).collect();
    let mut before = clients.into_iter().zip(before?);
    let result = write_and_read(run, clients, read, write);
    let restored = before.try_for_each(|(node, sizes)| {
        lab.rpc(node, "register.quorum", json!([sizes["read"], sizes["write"]])).map(drop)
    });
    result.and(restored)
}

fn write_and_read(run: &mut Run<'_>, [writer, reader]: [NodeId; 2], read: usize, write: usize) -> Result<(), Error> {
    let (lab, count) = (run.lab.clone(), run.lab.members.len());
    lab.rpc(writer, "register.quorum", json!([count, count]))?;
    lab.rpc(writer, "register.write", json!([NAME, "old"]))?;
    for node in [writer, reader] {
        lab.rpc(node, "register.quorum", json!([read, write]))?;
    }
    let why = "A read waits for R nodes, and a write for W, of N.";
    run.begin(&format!("All nodes hold 'old'. R = {read}, W = {write}, N = {count}."), why)?;

    lab.hold("register.store", writer, &lab.members[write..])?;
    let why = "It finds the highest timestamp, and stores with a higher one.";
    run.narrate_at(writer, "client writes new", &format!("A client writes 'new' at {writer}."), why)?;
    let written = lab.rpc(writer, "register.write", json!([NAME, "new"]))?;
    let timestamp = written["timestamp"].as_str();
    let holders = lab.states()?.into_iter().filter(|(_, it)| it.register.as_ref().map(|held| &*held.1) == timestamp);
    run.setting.write_set = holders.map(|(node, _)| node.number()).collect();
    let what = format!("The write is confirmed by {}.", list(&run.setting.write_set));
    run.narrate("the write is confirmed", &what, "The messages to the other nodes are slow.")?;

    lab.hold("register.query", reader, &lab.members[..count - read])?;
    let why = "It returns the newest value among the first R responses.";
    run.narrate_at(reader, "client reads", &format!("Then a client reads at {reader}."), why)?;
    let response = lab.rpc(reader, "register.read", json!([NAME]))?;
    let value = response["value"].as_str().unwrap_or_default();
    if value == "new" {
        // The read writes the newest value back to its quorum. Wait until the nodes' states show that.
        lab.wait_briefly(|cluster| cluster.values().is_sorted_by(|one, next| one.register == next.register))?;
    }
    run.collect()?;
    let responses =
        run.events.iter().filter(|it| it.node == Some(reader.number()) && it.is(Kind::Receive, "register.held"));
    let read_set: BTreeSet<u32> = responses.filter_map(|event| event.peer).chain([reader.number()]).collect();
    let shared = Vec::from_iter(run.setting.write_set.iter().copied().filter(|node| read_set.contains(node)));
    run.setting.read_set = read_set.into_iter().collect();
    let (overlap, why) = match shared[..] {
        [] => {
            ("do not overlap".to_owned(), format!("{read} + {write} ≤ {count}, so a read can miss a confirmed write."))
        }
        _ => (format!("overlap in {}", list(&shared)), format!("{read} + {write} > {count}, so they always overlap.")),
    };
    run.narrate(
        &format!("the read returns {value}"),
        &format!("The read returns '{value}': the two sets {overlap}."),
        &why,
    )
}
