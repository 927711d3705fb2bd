//! The cluster on this machine that `--nodes`, `--base-port` and `--data` describe.

use std::fs::{File, TryLockError};

use log::debug;
use synod::api::Version;
use synod::rpc::client::{Calling, Client};

use super::{Cluster, ClusterError, Mode, QUICK_TIMEOUT, TIMEOUT, address_of, is_listening};
use crate::args::LocalArgs;
use crate::command::Port;
use crate::failed::listed;

impl Cluster {
    /// The cluster on these ports: started if nothing listens there, used if nodes answer.
    pub(crate) fn open(local: &LocalArgs) -> Result<Self, ClusterError> {
        let ports = local.ports();
        let listening: Vec<Port> = ports.iter().copied().filter(|&port| is_listening(port)).collect();
        let Some(&first) = listening.first() else {
            return Self::start(&ports, &local.data_dir().announce(), Mode::Lab, None);
        };
        for &port in &listening {
            let answer: Result<Version, _> = Client::new(&address_of(port), QUICK_TIMEOUT).call("synod.version", &());
            if let Err(error) = answer {
                debug!("{port}: {error}");
                return Err(ClusterError::PortInUse { port });
            }
        }
        let cluster = Self::connect(&[address_of(first)], &Calling::plain(TIMEOUT))?;
        let Some(option) = cluster.contradicted(local, first) else { return Ok(cluster) };
        Err(ClusterError::Settings(format!(
            "the nodes {} run already, and were not started with {option}; leave that out to use them, or choose other \
             ports with --base-port",
            listed(&cluster.initial_members())
        )))
    }

    /// The same nodes by name only, for commands that call none.
    pub(crate) fn unstarted(local: &LocalArgs) -> Self {
        Self::local(&local.ports(), Calling::plain(TIMEOUT), Mode::Lab)
    }

    /// An option that the user gave and that is not true of these nodes, of which `up` runs.
    fn contradicted(&self, local: &LocalArgs, up: Port) -> Option<String> {
        // A node locks its directory while it runs.
        let lock = File::open(local.data.join(up.to_string()).join("lock"));
        let is_its_data = lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)));
        local.given.iter().find_map(|option| match *option {
            "nodes" if self.initial.len() != local.ports().len() => Some(format!("--nodes {}", local.nodes)),
            "base_port" if self.initial.first() != local.ports().first() => {
                Some(format!("--base-port {}", local.base_port))
            }
            "data" if !is_its_data => Some(format!("--data {}", local.data.display())),
            _ => None,
        })
    }
}
