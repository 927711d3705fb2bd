//! `synod init`: creates a cluster of running, empty nodes.

use serde_json::json;
use synod::api::{Status as NodeStatus, StrongStatus};
use synod::protocol::faults::{STOPPED, UNAVAILABLE};
use synod::protocol::types::Instance;
use synod::rpc::client::{CallError, Calling, Client};
use synod_client::hedge::First;

use crate::cluster::diagnosis::why;
use crate::cluster::{ClusterError, QUICK_TIMEOUT, routes};
use crate::connection::{ConnectArgs, Connection};
use crate::console::Console;
use crate::output::Output;
use crate::status::Status;

/// Which nodes become a cluster.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct InitArgs {
    /// Any of the nodes.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// The output format.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    pub(crate) output: Output,
}

pub(crate) fn run(args: &InitArgs) -> Status {
    let mut console = Console::new(args.output);
    let (First { address, response: NodeStatus { members, .. }, .. }, calling) = match find_node(&args.connection) {
        Ok(found) => found,
        Err(error) => return error.report(&mut console),
    };
    let status = match Client::calling(&address, &calling).call::<_, StrongStatus>("cluster.init", &()) {
        Ok(log) => {
            let members: Vec<u32> = members.iter().map(|member| member.node.number()).collect();
            let names: Vec<String> = members.iter().map(u32::to_string).collect();
            console.put_all(json!({ "members": members, "leader": log.leader }));
            console.say_good(format!("Created a cluster with the members {}.", names.join(", ")));
            Status::Done
        }
        Err(error) => report(&mut console, &address, &error, &calling),
    };
    console.end("init", status)
}

/// The first of the given nodes that responds, and how to call it.
fn find_node(args: &ConnectArgs) -> Result<(First<NodeStatus>, Calling), ClusterError> {
    let connection = Connection::find_or_local(args)?;
    let (addresses, calling) = (connection.addresses()?.unwrap_or_default(), connection.calling()?);
    let quick = Calling { timeout: QUICK_TIMEOUT, ..calling.clone() };
    let (client, status) = (|address: &str| Client::calling(address, &quick), ("status", (Instance::default(),)));
    let first = routes::first(addresses, client, status, |address, error| why(address, error, &calling))?;
    Ok((first, calling))
}

fn report(console: &mut Console, address: &str, error: &CallError, calling: &Calling) -> Status {
    match error {
        CallError::Fault(fault) => console.error(&fault.string),
        _ => console.error(&why(address, error, calling)),
    }
    match error {
        CallError::Fault(fault) if fault.code == UNAVAILABLE.code => Status::Unavailable,
        CallError::Fault(fault) if fault.code == STOPPED.code => Status::Unknown,
        CallError::Fault(_) | CallError::Status(_) | CallError::Arguments(_) => Status::Refused,
        CallError::Unreachable(_) => Status::Unavailable,
        CallError::NoAnswer(_) | CallError::Garbled(_) => Status::Unknown,
    }
}

pub(crate) const EXAMPLES: &str = "\
Start every initial member with the same --cluster or --member list first, and then
run this once, against any of them. It needs the role admin. It refuses if any member
knows of a cluster.

A node cannot tell a new disk from one that is not mounted. So never put this command
into a unit file or a start script.

Examples:
  synod init --connect 127.0.0.1:7001
  synod init --connect 10.0.0.1:7001 --user admin --tls-ca ca.pem";
