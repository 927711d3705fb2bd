//! Chooses the ports of a lab for `--base-port 0`.
//!
//! A lab needs consecutive ports, and must keep a node's port while that node is down. So the lab leases the ports by
//! binding a UDP socket to each. Such a lease does not affect TCP, but keeps other labs from choosing the port. The
//! kernel ends the lease when the process exits, even on SIGKILL.

use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;

use tempfile::TempDir;

use super::ClusterError;
use super::args::{LocalArgs, MAX_NODES};

/// Below the ports that Linux and macOS give to outgoing connections, which could take a port while its node is down.
const CANDIDATES: Range<u32> = 10_000..32_000;
const ATTEMPTS: u32 = 200;

/// The leases of a lab's ports, and its directory unless `--data` names one.
pub(super) struct FreePorts {
    _leases: Vec<UdpSocket>,
    _data: Option<TempDir>,
}

impl FreePorts {
    /// Returns the options of a new lab on free ports, with room for the nodes that `members add` may start.
    pub(super) fn choose(local: &LocalArgs) -> Result<(LocalArgs, Self), ClusterError> {
        let mut chosen = local.clone();
        let data = (!local.given.contains(&"data")).then(|| TempDir::with_prefix("synod-lab-")).transpose();
        let data = data.map_err(|source| ClusterError::Io { doing: "cannot create a directory".to_owned(), source })?;
        if let Some(data) = &data {
            data.path().clone_into(&mut chosen.data);
            chosen.given.push("data");
        }
        let lease = |port: u32| {
            let address = (Ipv4Addr::LOCALHOST, u16::try_from(port).ok()?);
            let is_unused = || !chosen.data.join(port.to_string()).exists() && TcpListener::bind(address).is_ok();
            UdpSocket::bind(address).ok().filter(|_| is_unused())
        };
        let random = |attempt| u32::try_from(RandomState::new().hash_one(attempt) % CANDIDATES.len() as u64).ok();
        let mut bases = (0..ATTEMPTS).filter_map(random).map(|offset| CANDIDATES.start + offset - offset % 10);
        let found = bases.find_map(|base| Some((base, (base..base + MAX_NODES).map(lease).collect::<Option<_>>()?)));
        let text = "cannot find free ports; choose them with --base-port";
        let (base_port, leases) = found.ok_or_else(|| ClusterError::NotOurs(text.to_owned()))?;
        Ok((LocalArgs { base_port, ..chosen }, Self { _leases: leases, _data: data }))
    }
}
