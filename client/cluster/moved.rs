//! Moves the default lab to other ports if another user's lab has the default ones.
//!
//! The file `lab.port` in the data directory records the new base port. So later shells and commands find the same lab
//! and its data, whether or not the other user's lab still runs.

use std::fs;
use std::path::PathBuf;

use log::warn;
use synod::api::Version;
use synod::rpc::access::OTHER_USER;
use synod::rpc::client::{CallError, Client};
use synod_client::environment::lab::{PORT_FILE, recorded_port};

use super::args::LocalArgs;
use super::free_ports::FreePorts;
use super::{ClusterError, QUICK_TIMEOUT, address_of};
use crate::port::Port;

fn file(local: &LocalArgs) -> PathBuf {
    local.data_dir().path().join(PORT_FILE)
}

/// The same options with this base port. The default data directory depends on the ports, so it is fixed here.
fn at(local: &LocalArgs, base_port: u32) -> LocalArgs {
    let mut moved = LocalArgs { base_port, data: local.data_dir().path().to_owned(), ..local.clone() };
    moved.given.push("data");
    moved
}

fn has_default_ports(local: &LocalArgs) -> bool {
    !local.given.contains(&"base_port")
}

/// The options of the lab at its present ports.
pub(super) fn follow(local: &LocalArgs) -> LocalArgs {
    let recorded = recorded_port(local.data_dir().path()).and_then(|port| Port::new(port.into()));
    let Some(port) = recorded.filter(|_| has_default_ports(local)) else {
        return local.clone();
    };
    warn!(
        "your lab is on the ports from {port}; delete {} to use those from {}",
        file(local).display(),
        local.base_port
    );
    at(local, port.node().number())
}

/// Whether the node on this port serves only another user.
pub(super) fn is_of_other_user(port: Port) -> bool {
    let version = Client::new(&address_of(port), QUICK_TIMEOUT).call::<_, Version>("synod.version", &());
    matches!(version, Err(CallError::Fault(fault)) if fault.string == OTHER_USER)
}

/// Whether the lab must move, because another user's node has one of its ports.
pub(super) fn is_needed(local: &LocalArgs, listening: &[Port]) -> bool {
    has_default_ports(local) && listening.iter().copied().any(is_of_other_user)
}

/// Chooses free ports for the lab, and records them.
pub(super) fn choose(local: &LocalArgs) -> Result<LocalArgs, ClusterError> {
    let (chosen, _leases) = FreePorts::choose(&at(local, 0))?;
    let (port, file) = (chosen.base_port, file(local));
    _ = synod::store::create_directory(&chosen.data);
    fs::write(&file, format!("{port}\n"))
        .map_err(|source| ClusterError::Io { doing: format!("cannot write {}", file.display()), source })?;
    warn!(
        "another user's lab has the usual ports, so your own lab is on the ports from {port}; {} records that",
        file.display()
    );
    Ok(chosen)
}
