//! Runs the golden scripts in `tests/data/scripts/eventual` and `tests/data/scripts/register`.

use synod_testkit::scripts::{Args, Fallible, Interpreter, key, pos, separated, word};

use super::adapter::BoardCluster;
use crate::Out;
use crate::durable::Durable;
use crate::eventual::message::{Have, Spread};
use crate::eventual::state::{Operation, Stamp};
use crate::eventual::{Eventual, Message, Options, Refusal};
use crate::quorum::Members;
use crate::register::QuorumSizes;
use crate::types::{NodeId, Value};

synod_testkit::scripts! { BoardCluster::with_nodes(3, Options::default()), "eventual":
    away_for_too_long
    both_sides_modify_and_delete
    delete_stamped_lower_between_pages
    far_future_is_clamped
    new_member_receives_the_board_first
    lost_operation_is_repaired
    old_modification_of_a_deleted_entry
    page_by_page
    posts_reach_all
    refused
    removed_node_comes_back
    removed_node_is_not_waited_for
    sender_crashes_during_repair
    tombstone_gone_between_pages
    tombstone_waits_for_all
    wiped_node
    wiped_node_waits_for_its_lost_operations;
    "register":
    crash_between_the_rounds
    minority
    read_repair
    sizes
    stale_read
    two_writers
}

impl Interpreter for BoardCluster {
    fn command(&mut self, name: &str, args: &mut Args<'_>) -> Fallible<String> {
        match name {
            // cluster nodes=3 [page=256] [tombstones=10000] [all=true]
            "cluster" => {
                let mut options = Options::default();
                options.page = key(args, "page")?.unwrap_or(options.page);
                options.tombstones = key(args, "tombstones")?.unwrap_or(options.tombstones);
                *self = Self::with_nodes(key(args, "nodes")?.unwrap_or(3), options);
                self.adapter.prints_all = key(args, "all")?.unwrap_or(false);
            }
            "wipe" => self.replace_disk(pos(args)?, Durable::default()),
            // newcomer 8003: a node that is to join
            "newcomer" => self.add_node(pos(args)?),
            // members 8000/8001/8003 [at=8000/8001]: sets the members in the logs of these nodes, or of all
            "members" => {
                let members = Members::new(separated::<NodeId>(args, '/')?).ok_or("no members")?;
                let ids = match args.take_key("at") {
                    Some(ids) => ids.split('/').map(str::parse).collect::<Result<_, _>>()?,
                    None => self.ids(),
                };
                ids.into_iter().for_each(|id| self.set_members(id, &members));
            }
            // cut 8000/8001 8002: cuts every link between the two sides
            "cut" => self.partition(&separated::<NodeId>(args, '/')?, &separated::<NodeId>(args, '/')?),
            // post 8000 TEXT | modify 8000 ENTRY TEXT | delete 8000 ENTRY
            "post" => {
                let (at, text) = (pos(args)?, word(args)?);
                self.change(at, |board, out| board.post(text, out));
            }
            "modify" => {
                let (at, id, text) = (pos(args)?, pos(args)?, word(args)?);
                self.change(at, |board, out| board.modify(id, text, out));
            }
            "delete" => {
                let (at, id) = (pos(args)?, pos(args)?);
                self.change(at, |board, out| board.delete(id, out));
            }
            // forge 8001 8000 9000000: 8001 claims to have posted with this clock
            "forge" => {
                let (server, to, clock) = (pos(args)?, pos(args)?, pos(args)?);
                let stamp = Stamp { clock, server };
                let operation = Operation { id: stamp, stamp, text: Some("forged".into()) };
                let have = Have { clock, ..Have::default() };
                self.send_from(server, to, Message::Spread(Spread { have, previous: 0, operation }));
                self.deliver_due();
            }
            "boards" => return Ok(self.nodes.keys().map(|&id| posts(id, self.board(id))).collect()),
            "status" => return Ok(self.nodes.keys().map(|&id| status(id, self.board(id))).collect()),
            // write 8000 x 5 [deadline=100] | read 8000 x [deadline=100]
            "write" | "read" => {
                let (at, register, deadline) = (pos(args)?, word(args)?, key(args, "deadline")?.unwrap_or(100));
                let value = if name == "write" { Some(Value::new(word(args)?)) } else { None };
                self.call(at, |registers, request, out| match value {
                    Some(value) => registers.write(request, register, value, deadline, out),
                    None => registers.read(request, register, deadline, out),
                });
            }
            // sizes 8000 1 1 [service=true]
            "sizes" => {
                let (at, sizes) = (pos(args)?, QuorumSizes { read: pos(args)?, write: pos(args)? });
                let allow_all = !key(args, "service")?.unwrap_or(false);
                if let Err(error) = self.call(at, |registers, _, _| registers.set_sizes(sizes, allow_all)) {
                    self.print(&format!("{at} refuses: {error}"));
                }
            }
            _ => self.common_command(name, args)?,
        }
        Ok(std::mem::take(&mut self.output))
    }
}

impl BoardCluster {
    fn change(&mut self, at: NodeId, change: impl FnOnce(&mut Eventual, &mut Out) -> Result<Stamp, Refusal>) {
        if let Err(refusal) = self.act(at, change) {
            self.print(&format!("{at} refuses: {refusal}"));
        }
    }
}

fn posts(node: NodeId, eventual: &Eventual) -> String {
    let row = |(id, by, text): (Stamp, Stamp, &std::sync::Arc<str>)| {
        if id == by { format!("{id} {text:?}") } else { format!("{id} {text:?} by {by}") }
    };
    let rows: Vec<String> = eventual.board().posts(None).map(row).collect();
    format!("{node} [{:04x}] {}\n", eventual.board().digest() >> 48, rows.join(", "))
}

fn status(node: NodeId, eventual: &Eventual) -> String {
    let status = eventual.status();
    let astray = if status.astray { ", astray" } else { "" };
    format!(
        "{node} clock {}, covers {}, {} posts, {} tombstones, {} pending{astray}\n",
        status.clock, status.versions, status.posts, status.tombstones, status.pending
    )
}
