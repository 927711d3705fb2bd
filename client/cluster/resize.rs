//! Starts a lab with its stored members, and resizes it through membership changes if `--nodes` gives another size.
//!
//! Starting the nodes with another member list instead would create majorities that do not intersect the earlier ones.
//!
//! Repeating the `--nodes` of the last start does not undo `members add` and `members remove`. So the file
//! `lab-PORT.size` keeps the size of the last resize. Safety does not depend on it.

mod local_data;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, thread};

use log::warn;
use synod::api::{MembersAnswer, Wrote};

use super::args::LocalArgs;
use super::stored::{Directories, StoredLab};
use super::unreplicated::immovable_data;
use super::{Calling, Cluster, ClusterError, Member, Mode, TIMEOUT, address_of, is_listening, ports, status_of};
use crate::port::{Port, listed};

/// How long one membership change may take, with its election and handoff.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(20);

impl Cluster {
    /// Starts the stored lab that these options name, or else a new one.
    pub(super) fn start_lab(local: &LocalArgs) -> Result<Self, ClusterError> {
        let dirs = Directories::read(&local.data_dir().log_choice());
        let Some(lab) = dirs.lab(local)? else {
            return Self::start(&local.ports(), &dirs.data, Mode::Lab, &Calling::plain(TIMEOUT), Vec::new());
        };
        let mut cluster = Self::local(&lab.initial, Calling::plain(TIMEOUT), Mode::Lab);
        (cluster.data, cluster.last_source) = (Some(dirs.data.clone()), Some(lab.source));
        for &port in lab.acceptors.iter().filter(|port| dirs.has_state(**port) && !is_listening(**port)) {
            cluster.nodes.insert(port, cluster.member_at(port, &address_of(port)));
            cluster.present.insert(port);
        }
        cluster.start_all()?;
        if let Some(size) = local.size().filter(|size| cluster.requested_size(&dirs.data) != Some(*size)) {
            cluster.resize(size, &dirs, &lab, &local.command(local.base_port))?;
        }
        Ok(cluster)
    }

    /// Adds or removes members until there are `size`. Errors suggest `command`, which starts the lab without resizing
    /// it.
    fn resize(&mut self, size: usize, dirs: &Directories, lab: &StoredLab, command: &str) -> Result<(), ClusterError> {
        let failure = |why: String, outcome: &str| {
            format!("cannot resize the lab to --nodes {size}: {why}; {outcome}; '{command}' starts it as it is")
        };
        let unchanged = |why| failure(why, "nothing was changed");
        if self.present.len() == size && !self.is_in_handoff {
            return self.record_size(&dirs.data, Some(size));
        }
        self.check_members(dirs).map_err(|why| ClusterError::Settings(unchanged(why)))?;
        self.retry(Self::check_settled).map_err(|why| ClusterError::NotOurs(unchanged(why)))?;
        let changes = self.plan(size, dirs, lab).map_err(|why| ClusterError::Settings(unchanged(why)))?;
        let before = self.present.len();
        self.record_size(&dirs.data, None)?;
        for port in changes {
            let changed = if size > before { self.add_member(port) } else { self.remove_member(port) };
            changed.and_then(|()| self.retry(Self::check_settled)).map_err(|why| {
                let outcome = format!("its members are now {}, and all data is kept", listed(&self.ports()));
                ClusterError::NotOurs(failure(why, &outcome))
            })?;
        }
        warn!("resized the lab from {before} to {size} nodes, keeping all data");
        self.record_size(&dirs.data, Some(size))
    }

    /// Fails immediately if the members have a problem that waiting would not fix.
    fn check_members(&self, dirs: &Directories) -> Result<(), String> {
        if let Some((port, _)) = self.members().find(|(_, member)| member.process.is_none()) {
            return Err(format!("member {port} is not started with the lab, so use 'members add' or 'members remove'"));
        }
        let lost: Vec<Port> = self.ports().into_iter().filter(|port| !dirs.has_state(*port)).collect();
        if lost.len() > self.present.len() / 2 {
            return Err(format!("a majority has lost its state ({}), see 'synod recover --help'", listed(&lost)));
        }
        Ok(())
    }

    /// Chooses the nodes to remove (highest port first) or to add (lowest port first).
    fn plan(&self, size: usize, dirs: &Directories, lab: &StoredLab) -> Result<Vec<Port>, String> {
        let Some(missing) = size.checked_sub(self.present.len()) else {
            let removed: Vec<Port> = self.ports().into_iter().skip(size).rev().collect();
            for (port, member) in self.members().filter(|(port, _)| removed.contains(port)) {
                if let Some(what) = immovable_data(&member.client, port.node()).map_err(|error| error.to_string())? {
                    return Err(format!("node {port} {what}, which 'members remove {port} --discard' would give up"));
                }
            }
            return Ok(removed);
        };
        let candidates = (self.base_port()..).map_while(Port::new).filter(|port| !self.present.contains(port));
        let check = |port| {
            if dirs.is_foreign(port, lab) {
                Err(format!("{} holds the state of another lab, and must be moved away", dirs.path(port).display()))
            } else if !self.nodes.contains_key(&port) && is_listening(port) {
                Err(format!("port {port} is in use"))
            } else {
                Ok(port)
            }
        };
        candidates.take(missing).map(check).collect()
    }

    fn add_member(&mut self, port: Port) -> Result<(), String> {
        self.start_joining(port, &address_of(port)).map_err(|error| error.to_string())?;
        self.change_member(port, true)
    }

    /// Removes a node, after moving the data that only it may hold to the others.
    fn remove_member(&mut self, port: Port) -> Result<(), String> {
        let leaver = local_data::Leaver::new(self, port)?;
        let moved =
            self.retry(|_| leaver.hand_off().map_err(|why| format!("cannot move the data of node {port}: {why}")));
        let removed = moved.and_then(|()| self.change_member(port, false));
        leaver.rejoin_ring();
        removed
    }

    /// Adds or removes one node. Repeating a change with an unknown outcome is harmless.
    fn change_member(&mut self, port: Port, adds: bool) -> Result<(), String> {
        self.retry(|cluster| {
            cluster.check_settled()?;
            if cluster.present.contains(&port) == adds {
                return Ok(());
            }
            let client = &cluster.first_member()?.client;
            let wrote: Result<Wrote, _> = if adds {
                client.call("cluster.add", &(port.number(), address_of(port)))
            } else {
                client.call("cluster.remove", &(port.number(),))
            };
            cluster.expect(wrote.map_err(|error| error.to_string())?.counter);
            Ok(())
        })
    }

    /// Succeeds if all members vote, know the committed membership, and have completed its handoff.
    fn check_settled(&mut self) -> Result<(), String> {
        self.start_joined().map_err(|error| error.to_string())?;
        let committed: MembersAnswer =
            self.first_member()?.service.call("cluster.members", &()).map_err(|error| error.to_string())?;
        let members: BTreeSet<Port> = ports(committed.members.iter().map(|member| member.node)).collect();
        if committed.changing || members != self.present || self.is_in_handoff {
            return Err("a membership change is incomplete".to_owned());
        }
        for (port, member) in self.members() {
            let status = status_of(member).map_err(|error| format!("node {port}: {error}"))?;
            if !status.log.is_some_and(|log| log.votes) {
                return Err(format!("node {port} does not vote"));
            }
            let acceptors: BTreeSet<Port> = ports(status.founders.into_iter()).collect();
            if status.cluster_id.is_none() || status.handoff || acceptors != members {
                return Err(format!("the handoff to node {port} is incomplete"));
            }
        }
        Ok(())
    }

    fn retry(&mut self, attempt: impl Fn(&mut Self) -> Result<(), String>) -> Result<(), String> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            match attempt(self) {
                Err(_) if Instant::now() < deadline => thread::sleep(POLL),
                result => return result,
            }
        }
    }

    fn first_member(&self) -> Result<&Member, String> {
        self.members().next().map(|(_, member)| member).ok_or_else(|| "no member is known".to_owned())
    }

    fn base_port(&self) -> u32 {
        self.initial.first().map_or(1, |port| port.number())
    }

    /// The size with which the lab was created or last resized; `None` after an incomplete resize.
    pub(super) fn requested_size(&self, data: &Path) -> Option<usize> {
        let (file, prefix) = self.size_file(data);
        let text = fs::read_to_string(file).unwrap_or_default();
        text.strip_prefix(&prefix).map_or(Some(self.initial.len()), |size| size.trim().parse().ok())
    }

    fn record_size(&self, data: &Path, size: Option<usize>) -> Result<(), ClusterError> {
        let (file, prefix) = self.size_file(data);
        let size = size.map_or_else(|| "-".to_owned(), |size| size.to_string());
        fs::write(&file, format!("{prefix}{size}\n"))
            .map_err(|source| ClusterError::Io { doing: format!("cannot write {}", file.display()), source })
    }

    /// The file that stores the lab's size, and a prefix for its content that identifies this cluster and generation.
    fn size_file(&self, data: &Path) -> (PathBuf, String) {
        let prefix = format!("{} {} ", self.id().unwrap_or("-"), self.known.0);
        (data.join(format!("lab-{}.size", self.base_port())), prefix)
    }
}
