//! What the shell's commands work on: a cluster, and what is remembered between two commands.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use rayon::prelude::*;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use synod::api::Status as NodeStatus;
use synod::protocol::faults::OTHER_CLUSTER;
use synod::protocol::types::Instance;
use synod::rpc::client::CallError;

use crate::caller::{Answered, Caller};
use crate::cluster::{Cluster, Member, Refreshed};
use crate::command::seeing::Seeing;
use crate::command::services::lock::Guard;
use crate::command::services::watch::Watches;
use crate::command::usage::Place;
use crate::command::{Command, Port, UsageError, Work};
use crate::connection::is_absent;
use crate::console::Console;
use crate::failed::{Failed, listed};
use crate::names::Names;
use crate::shell::{Executor, Printer, Status};
use crate::waiting::Wait;

/// Everything that commands work on.
pub(crate) struct Lab {
    /// Ended before the nodes are, so that they do not complain.
    pub(crate) watches: Watches,
    pub(crate) cluster: Cluster,
    pub(crate) console: Console,
    /// What it remembers of what happened.
    pub(crate) seeing: Seeing,
    pub(crate) interrupted: Arc<AtomicBool>,
    /// For calls to all nodes at once: they block, so they have threads of their own.
    pub(crate) pool: rayon::ThreadPool,
    /// For the services.
    pub(crate) caller: Caller,
    /// Whether a script is read from stdin, which no command may read then.
    pub(crate) script_on_stdin: bool,
    /// What keeps signals from ending the shell before a program under a lock.
    pub(crate) guard: Option<Guard>,
    /// The signal that would have ended the shell meanwhile.
    pub(crate) ended_by: Option<u8>,
    /// The tokens of the locks that were taken here, by lock and owner.
    pub(crate) tokens: BTreeMap<(String, String), u64>,
}

impl Executor for Lab {
    fn run(&mut self, command: &Command) -> Status {
        for port in self.cluster.reap() {
            self.note_death(port, Instant::now());
            self.console.error(&format!("node {port} has ended by itself; 'start {port}' starts it again"));
        }
        if command.needs_nodes
            && let Err(failed) = self.follow_members()
        {
            let status = self.fail(&failed);
            return self.console.end(&command.to_string(), status);
        }
        if command.begins_a_run {
            self.note_run();
        }
        let ended = match &command.work {
            Work::Lab(work) => work.run(self),
            // The shell keeps these for itself.
            Work::Say(_) | Work::Help(_) | Work::Sleep(_) | Work::History | Work::Leave => Ok(Status::Done),
        };
        let status = ended.unwrap_or_else(|failed| self.fail(&failed));
        self.console.end(&command.to_string(), status)
    }

    fn set_place(&mut self, place: Place) {
        self.console.set_place(place);
    }

    fn ports(&self) -> Vec<Port> {
        self.cluster.ports()
    }

    fn names(&self) -> Names {
        Names::at(self.cluster.members().map(|(_, member)| member.quick.clone()))
    }

    fn report_usage(&mut self, error: &UsageError) {
        self.console.error(&error.to_string());
        self.console.end("", Status::Usage);
    }

    fn conclude(&mut self, command: &Command, text: &str, status: Status) -> Status {
        self.console.page(text.lines().map(str::to_owned).collect());
        self.console.end(&command.to_string(), status)
    }

    fn set_printer(&mut self, print: Printer) {
        self.watches.set_printer(print);
    }

    fn ended_by(&self) -> Option<u8> {
        self.ended_by
    }

    fn is_reader_gone(&self) -> bool {
        self.console.is_reader_gone()
    }
}

impl Lab {
    /// Says why something failed, for a command that goes on or has ended.
    pub(crate) fn fail(&mut self, failed: &Failed) -> Status {
        if let Some(node) = failed.node {
            self.console.put("node", json!(node.number()));
        }
        if let Some(code) = failed.code {
            self.console.put("fault_code", json!(code));
        }
        self.console.error(&failed.text);
        failed.status
    }

    /// The node with this port.
    pub(crate) fn member(&self, port: Port) -> Result<&Member, Failed> {
        self.cluster.member(port).ok_or_else(|| Failed::stranger(port, &self.cluster.ports()))
    }

    /// The status of every node, about the instance `default`.
    pub(crate) fn statuses(&self) -> Vec<(Port, Result<NodeStatus, CallError>)> {
        self.ask_all(|member| member.quick.call("status", &(&Instance::default(),)))
    }

    /// The same of the acceptors.
    pub(crate) fn statuses_of_acceptors(&self) -> Vec<(Port, Result<NodeStatus, CallError>)> {
        self.ask_each(&self.cluster.acceptors(), |member| member.quick.call("status", &(&Instance::default(),)))
    }

    /// Goes by who the members are now.
    ///
    /// # Errors
    /// Another cluster has replaced the one that the command was meant for.
    pub(crate) fn follow_members(&mut self) -> Result<(), Failed> {
        let stopped = match self.cluster.look_again() {
            Refreshed::Same { stopped } => stopped,
            Refreshed::Replaced { at } => return self.switch_cluster(at),
        };
        for port in stopped {
            self.console.say(format!("Node {port} is no member any more, and is stopped. What it had is on its disk."));
        }
        self.caller.meet(&self.cluster);
        Ok(())
    }

    /// Ends all that belongs to the former cluster, and continues with the one at this node's address.
    fn switch_cluster(&mut self, at: Port) -> Result<(), Failed> {
        let former = self.cluster.id().unwrap_or_default().to_owned();
        let what = format!("another cluster has replaced cluster {former} at these addresses");
        let refusal = |text| Failed { code: Some(OTHER_CLUSTER.code), ..Failed::refused(text) };
        self.watches.stop(None);
        self.tokens.clear();
        // The token could equal that of an unrelated grant in the new cluster.
        if self.caller.is_fenced() {
            return Err(refusal(format!("{what}, so the lock that this shell runs under is lost; nothing was done")));
        }
        self.cluster.switch_to(at);
        self.caller.switch_to(&self.cluster);
        let what = format!("{what}; its locks, sessions, elections and watches have ended");
        if self.cluster.is_own() {
            // The user has emptied the nodes' directories, and started them with this shell.
            self.console.say_bad(format!("Note: {what}."));
            return Ok(());
        }
        Err(refusal(format!("{what}; nothing was done; later commands use the new cluster")))
    }

    /// Asks all members at once; the answers come in the order of the ports.
    pub(crate) fn ask_all<T: Send>(&self, ask: impl Fn(&Member) -> T + Sync) -> Vec<(Port, T)> {
        self.ask_each(&self.cluster.ports(), ask)
    }

    /// Asks these nodes at once.
    pub(crate) fn ask_each<T: Send>(&self, ports: &[Port], ask: impl Fn(&Member) -> T + Sync) -> Vec<(Port, T)> {
        let members: Vec<_> = ports.iter().filter_map(|&port| Some((port, self.cluster.member(port)?))).collect();
        self.pool.install(|| members.par_iter().map(|(port, member)| (*port, ask(member))).collect())
    }

    /// Asks one node: this one, or else the first that can be reached. What it took is never sent to another.
    pub(crate) fn ask_one<P: Serialize, T: DeserializeOwned>(
        &self,
        on: Option<Port>,
        method: &str,
        params: &P,
    ) -> Result<Answered<T>, Failed> {
        let mut last = None;
        for (port, member) in self.cluster.members().filter(|(port, _)| on.is_none_or(|on| on == *port)) {
            match self.wait().call((port, &member.service), method, params) {
                Ok(answer) => return Ok(Answered { node: port, answer }),
                Err(error) if is_absent(&error) => last = Some(Failed::of(port, &error)),
                Err(error) => return Err(Failed::of(port, &error)),
            }
        }
        let missing = on.map_or_else(String::new, |on| format!("there is no node {on}; "));
        Err(last
            .unwrap_or_else(|| Failed::refused(format!("{missing}the nodes are {}", listed(&self.cluster.ports())))))
    }

    /// For a call that may take long.
    pub(crate) fn wait(&self) -> Wait {
        Wait::until(&self.interrupted)
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed)
    }
}
