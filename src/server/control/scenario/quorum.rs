//! Scenarios of the quorum register. A write reaches the nodes with the lowest IDs, and a read queries those with the
//! highest IDs.

use serde_json::json;
use synod_lab::explain::list;
use synod_lab::topics::NAME;
use synod_lab::trace::Name;
use synod_protocol::types::NodeId;

use super::run::Run;
use crate::control::{Error, numbers};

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
    // This read arrives after all retransmissions of that write.
    lab.rpc(writer, "register.read", json!([NAME]))?;
    for node in [writer, reader] {
        lab.rpc(node, "register.quorum", json!([read, write]))?;
    }
    let why = "A read waits for R nodes, and a write for W, of N.";
    run.begin(&format!("All nodes hold 'old'. R = {read}, W = {write}, N = {count}."), why)?;

    lab.hold(Name::RegisterStore, writer, &lab.members[write..])?;
    run.shown = &[Name::RegisterStore, Name::RegisterStored];
    let why = "It finds the highest timestamp, and stores with a higher one.";
    run.narrate_at(writer, "client writes new", &format!("A client writes 'new' at {writer}."), why)?;
    let written = lab.rpc(writer, "register.write", json!([NAME, "new"]))?;
    let timestamp = written["timestamp"].as_str();
    let holders = lab.states()?.into_iter().filter(|(_, it)| it.register.as_ref().map(|held| &*held.1) == timestamp);
    run.setting.write_set = holders.map(|(node, _)| node.number()).collect();
    let what = format!("The write is confirmed by {}.", list(&run.setting.write_set));
    run.narrate("the write is confirmed", &what, "The messages to the other nodes are slow.")?;

    let read_set = &lab.members[count - read..];
    run.setting.read_set = numbers(read_set);
    let shared = Vec::from_iter(numbers(read_set).into_iter().filter(|node| run.setting.write_set.contains(node)));
    let (overlap, why) = match shared[..] {
        [] => {
            ("do not overlap".to_owned(), format!("{read} + {write} ≤ {count}, so a read can miss a confirmed write."))
        }
        _ => (format!("overlap in {}", list(&shared)), format!("{read} + {write} > {count}, so they always overlap.")),
    };
    let what = format!("Then a client reads at {reader}, from {}.", list(&run.setting.read_set));
    run.narrate_at(reader, "client reads", &what, &format!("The read set and the write set {overlap}."))?;
    run.shown = &[Name::RegisterQuery, Name::RegisterHeld, Name::RegisterStore];
    lab.hold(Name::RegisterQuery, reader, &lab.others(read_set))?;
    let response = lab.rpc(reader, "register.read", json!([NAME]))?;
    let value = response["value"].as_str().unwrap_or_default();
    run.results = json!({ "written": timestamp, "read": value });
    let what = format!("The read returns '{value}': the two sets {overlap}.");
    run.narrate(&format!("the read returns {value}"), &what, &why)
}
