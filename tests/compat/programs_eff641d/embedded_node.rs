//! Embeds a node.

use std::collections::BTreeMap;
use std::error::Error;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::time::Duration;

use synod::protocol::types::NodeId;
use synod::protocol::{bully, log, paxos, strong};
use synod::rpc::access::Access;
use synod::rpc::client::Calling;
use synod::server::{Node, Settings};

fn main() -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let id: NodeId = "1".parse()?;
    let bully = bully::Options {
        preempt: false,
        heartbeat_ticks: 5,
        silence_ticks: 30,
        answer_ticks: 6,
        coordinator_ticks: 30,
        epoch_ticks: 100,
    };
    let snapshots = strong::Snapshots { entries: 10_000, bytes: 1 << 24 };
    let settings = Settings {
        id,
        members: BTreeMap::from([(id, listener.local_addr()?.to_string())]),
        join: false,
        new: true,
        generation: None,
        data: PathBuf::from("data"),
        seal: None,
        lab: false,
        parent: None,
        trace: true,
        decided_files: true,
        access: Access::open(),
        open_metrics: false,
        tls: None,
        listen: None,
        hosts: vec!["localhost".to_owned()],
        local: None,
        calling: Calling::plain(Duration::from_secs(2)),
        paxos: paxos::Options::default().for_service(),
        strong: strong::Options { bully, log: log::Options::default(), snapshots },
    };
    let node = Node::start(settings, listener)?;
    let _: SocketAddr = node.address();
    node.retire();
    Ok(node.stop()?)
}

fn with_defaults(id: NodeId, members: BTreeMap<NodeId, String>, data: PathBuf) -> Settings {
    Settings { new: true, ..Settings::new(id, members, data) }
}
