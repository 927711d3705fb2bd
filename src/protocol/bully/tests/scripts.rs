//! Golden tests of the election. Each runs a script in `tests/data/scripts/bully`, which describes its scenario.
//!
//! Each line of output begins with its tick (10 ms). Heartbeats and the log's messages are not shown.

use synod_testkit::scripts::{Args, Fallible, Interpreter, key, pos, rest, word};

use super::super::{Announcement, Answer, Election, Heartbeat, Message, Options, Rank};
use super::adapter::BullyCluster;
use super::format;
use crate::Message as AnyMessage;
use crate::quorum::Members;
use crate::types::NodeId;

synod_testkit::scripts! { BullyCluster::create(5, Options::default(), 1), "bully":
    recovers_from_plausible_forged_message
    bridge
    chain
    chain_of_five
    cluster_of_one
    coordinator_dies
    coordinator_dies_among_three
    coordinator_message_lost
    coordinator_restarts_unnoticed
    deaf_coordinator_resigns
    deaf_node_starts_nothing
    forced_election
    epoch_refused
    false_alarm
    flapping_highest
    heartbeats_at_start
    highest_id_wins_at_start
    implausible_messages
    isolated_coordinator
    late_messages_of_a_crashed_coordinator
    late_answer_counts_for_nothing
    lost_answers
    machine_of_the_coordinator_dies
    membership_changes
    minority_cut_off
    minority_missing_at_start
    mute_coordinator_resigns
    mute_node_starts_nothing
    no_preemption_by_default
    preemption_when_asked_for
    quorum_lost_and_back
    ring
    ring_of_strangers
    silent_higher_rank
    stale_coordinator
    short_stall_starts_no_election
    star
    textbook_best_and_worst_case
    textbook_crash_and_return
    textbook_lost_messages
    textbook_mode_switches
    textbook_partition
    textbook_winner_crashes
    vouching
    vouching_ends_with_the_coordinator
    crashed_peer_is_not_waited_for
    newer_log_wins
    winner_dies
    winner_is_cut_off
    winner_waits_for_its_epoch
}

impl Interpreter for BullyCluster {
    fn command(&mut self, name: &str, args: &mut Args<'_>) -> Fallible<String> {
        match name {
            "cluster" => *self = cluster(args)?,
            // `crash ID [silently]`: ends the node's process. With `silently`, its peers see no connection close.
            "crash" => self.kill(pos(args)?, args.next_pos() == Some("silently")),
            // disconnect AT PEER: AT suspects that PEER has crashed
            "disconnect" => self.disconnect(pos(args)?, pos(args)?),
            // stop | resume ID: the process is suspended, and incoming messages wait
            "stop" => _ = self.paused.insert(pos(args)?),
            "resume" => _ = self.paused.remove(&pos::<NodeId>(args)?),
            // `know ID counter=N [epoch=B]`: sets the end of the node's log.
            "know" => self.set_log(pos(args)?, key(args, "epoch")?, key(args, "counter")?.unwrap_or(0)),
            // `promised ID B`: makes the node's log promise epoch B to a candidate that no other node knows of.
            "promised" => self.set_promised(pos(args)?, pos(args)?),
            "elect" => self.elect(pos(args)?),
            // textbook | default ID: switches the mode at this node
            "textbook" | "default" => {
                _ = self.step(pos(args)?, |bully, out| bully.set_textbook(name == "textbook", out))
            }
            // count: the messages of the last textbook election, as the nodes report them
            "count" => {
                let sent = self.nodes.values().filter_map(|bully| bully.textbook_messages());
                let (election, ok, won) =
                    sent.fold((0, 0, 0), |sum, sent| (sum.0 + sent.election, sum.1 + sent.ok, sum.2 + sent.won));
                self.print(&format!("{election} election, {ok} ok, {won} I won"));
            }
            // members ID ...: all nodes learn of new members
            "members" => self.set_members(&Members::new(rest::<NodeId>(args)?).ok_or("no members")?),
            // deaf | mute | isolate ID
            "deaf" | "mute" | "isolate" => {
                let id: NodeId = pos(args)?;
                for other in self.ids().into_iter().filter(|&other| other != id) {
                    if name != "mute" {
                        self.cut(other, id);
                    }
                    if name != "deaf" {
                        self.cut(id, other);
                    }
                }
            }
            // `cut FROM TO`: cuts the link from FROM to TO, in that direction only.
            "cut" => self.cut(pos(args)?, pos(args)?),
            // only 8000-8001 8001-8002 ...: only these pairs are connected
            "only" => {
                let pair = |text: &str| -> Fallible<(NodeId, NodeId)> {
                    let (one, other) = text.split_once('-').ok_or("write 8000-8001")?;
                    Ok((one.parse()?, other.parse()?))
                };
                let pairs: Vec<_> = std::iter::from_fn(|| args.next_pos()).map(pair).collect::<Fallible<_>>()?;
                self.connect_only(&pairs);
            }
            // forge FROM TO KIND ...: delivers a message that no node has sent; see `parse_forged`
            "forge" => {
                let (from, to) = (pos(args)?, pos(args)?);
                let envelope = self.envelope(from, to, AnyMessage::Bully(forged(self, from, to, args)?));
                self.receive(envelope, None);
            }
            "status" => self.ids().into_iter().for_each(|id| self.print(&format::status(id, self.nodes.get(&id)))),
            _ => self.common_command(name, args)?,
        }
        if matches!(name, "crash" | "disconnect" | "elect" | "members" | "forge" | "textbook") {
            self.deliver_due();
        }
        Ok(std::mem::take(&mut self.output))
    }
}

/// Runs the script command `cluster nodes=5 [seed=1] [delay=0] [preempt=true] [heartbeats=true] [up=false]
/// [settled=true] [textbook=true]`. With `settled`, the highest ID is already coordinator; `textbook` then switches to
/// that mode.
fn cluster(args: &mut Args<'_>) -> Fallible<BullyCluster> {
    let options = Options { preempt: key(args, "preempt")?.unwrap_or(false), ..Options::default() };
    let mut cluster = BullyCluster::create(key(args, "nodes")?.unwrap_or(5), options, key(args, "seed")?.unwrap_or(1));
    cluster.adapter.delay = key(args, "delay")?.unwrap_or(0);
    cluster.adapter.prints_heartbeats = key(args, "heartbeats")?.unwrap_or(false);
    if key(args, "up")?.unwrap_or(true) {
        cluster.start_all();
    }
    if key(args, "settled")?.unwrap_or(false) {
        cluster.run(50);
        if key(args, "textbook")?.unwrap_or(false) {
            cluster.step(cluster.ids()[0], |bully, out| bully.set_textbook(true, out));
            cluster.run(150);
        }
        let last = *cluster.ids().last().ok_or("no nodes")?;
        cluster.output = format::status(last, cluster.nodes.get(&last));
    }
    Ok(cluster)
}

/// Parses the message of a `forge` command: `election counter=N [epoch=B] [of=ID] | answer [ok=ID] [coordinator=B]
/// [late=true] | coordinator B | resign B | heartbeat [coordinator=B] [hears=true] [of=ID]`.
fn forged(cluster: &BullyCluster, from: NodeId, to: NodeId, args: &mut Args<'_>) -> Fallible<Message> {
    let kind = word(args)?;
    let of = key(args, "of")?.unwrap_or(from);
    let rank = Rank { epoch: key(args, "epoch")?, counter: key(args, "counter")?.unwrap_or(0), id: of };
    Ok(match kind {
        "election" => Message::Election(Election { rank, number: 1, forced: false }),
        "answer" => {
            let (running, before) = cluster.adapter.numbers.get(&to).copied().unwrap_or_default();
            let number = if key(args, "late")?.unwrap_or(false) { before } else { running };
            Message::Answer(Answer { number, ok: key(args, "ok")?, coordinator: key(args, "coordinator")? })
        }
        "coordinator" => Message::Coordinator(Announcement { epoch: pos(args)? }),
        "resign" => Message::Resign(Announcement { epoch: pos(args)? }),
        "heartbeat" => Message::Heartbeat(Heartbeat {
            rank,
            coordinator: key(args, "coordinator")?,
            hears_coordinator: key(args, "hears")?.unwrap_or(false),
            eligible: true,
            hears: cluster.ids().into_iter().collect(),
            asks: false,
            version: 2,
            time: None,
            quiet: false,
        }),
        _ => return Err(format!("there is no message '{kind}'").into()),
    })
}
