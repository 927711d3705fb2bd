//! The context in which commands run: the cluster, the console and the state kept between commands.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use rayon::prelude::*;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use synod::api::Status as NodeStatus;
use synod::protocol::faults::OTHER_CLUSTER;
use synod::protocol::types::Instance;
use synod::rpc::client::{CallError, Client};

use crate::cluster::caller::{Answered, Caller};
use crate::cluster::failed::Failed;
use crate::cluster::wait::Wait;
use crate::cluster::{Cluster, ClusterError, Member, Refreshed};
use crate::connection::Connection;
use crate::console::Console;
use crate::interrupt::Input;
use crate::port::{Port, listed};
use crate::repl::command::lab::proposer::ballots::Ballots;
use crate::repl::signals::SignalGuard;
use crate::repl::trace_cache::TraceCache;
use crate::repl::watches::Watches;
use crate::status::Status;

/// The longest answer, in bytes.
const MAX_ANSWER: usize = 4096;

/// The execution context of commands.
pub(crate) struct Lab {
    /// The background watches. They are dropped before the nodes stop, so that they report no connection errors.
    pub(crate) watches: Watches,
    pub(crate) cluster: Cluster,
    /// The settings that have selected the cluster, which programs inherit.
    pub(crate) connection: Connection,
    pub(crate) console: Console,
    pub(crate) trace_cache: TraceCache,
    pub(crate) interrupted: Arc<AtomicBool>,
    /// Threads for parallel calls to all nodes, because calls block.
    pub(crate) pool: rayon::ThreadPool,
    /// The failover client that calls the services.
    pub(crate) caller: Caller,
    /// Whether the shell reads its script from stdin. If so, no command may read stdin.
    pub(crate) script_on_stdin: bool,
    /// Defers fatal signals, so that the shell outlives the programs that it runs.
    pub(crate) guard: Option<SignalGuard>,
    /// False in a lab that this shell has started by default.
    pub(crate) runs_programs: bool,
    /// The fatal signal that was deferred, if any.
    pub(crate) ended_by: Option<u8>,
    /// The fencing tokens of the locks that this shell has acquired, by lock and owner.
    pub(crate) tokens: BTreeMap<(String, String), u64>,
    /// The state of `prepare`, `accept` and `commit`.
    pub(crate) ballots: Ballots,
}

impl Lab {
    /// Prepares for commands on a cluster, or prints why there is none and returns the exit status.
    pub(crate) fn open(
        cluster: Result<Cluster, ClusterError>,
        mut console: Console,
        interrupted: Arc<AtomicBool>,
        script_on_stdin: bool,
    ) -> Result<Self, Status> {
        let opened = cluster.and_then(|mut cluster| {
            cluster.interrupted = interrupted.clone();
            // Use one thread per node, plus two threads for nodes that join later.
            let threads = cluster.ports().len() + 2;
            let pool =
                rayon::ThreadPoolBuilder::new().num_threads(threads).thread_name(|at| format!("caller {at}")).build();
            let pool = pool.map_err(|error| ClusterError::NotOurs(format!("cannot start threads: {error}")))?;
            let caller = Caller::new(&cluster)?.until(&interrupted);
            Ok((cluster, pool, caller))
        });
        match opened {
            Ok((cluster, pool, caller)) => Ok(Self {
                watches: Watches::default(),
                cluster,
                connection: Connection::default(),
                console,
                trace_cache: TraceCache::default(),
                interrupted,
                pool,
                caller,
                script_on_stdin,
                guard: None,
                runs_programs: true,
                ended_by: None,
                tokens: BTreeMap::new(),
                ballots: Ballots::default(),
            }),
            Err(error) => Err(error.report(&mut console)),
        }
    }

    /// Reports a failure and returns its status, without ending the command.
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
        self.cluster.member(port).ok_or_else(|| Failed::unknown_node(port, &self.cluster.ports()))
    }

    /// The status of every member, for the instance `default`.
    pub(crate) fn statuses(&self) -> Vec<(Port, Result<NodeStatus, CallError>)> {
        self.ask_all(|member| member.quick.call("status", &(&Instance::default(),)))
    }

    /// Like [`Self::statuses`], for the acceptors.
    pub(crate) fn statuses_of_acceptors(&self) -> Vec<(Port, Result<NodeStatus, CallError>)> {
        self.ask_each(&self.cluster.acceptors(), |member| member.quick.call("status", &(&Instance::default(),)))
    }

    /// Refreshes the membership, and updates the caller's endpoints.
    ///
    /// # Errors
    /// Another cluster has replaced the one that the command was meant for.
    pub(crate) fn follow_members(&mut self) -> Result<(), Failed> {
        let stopped = match self.cluster.refresh_members(&self.caller.addresses()) {
            Refreshed::Same { stopped } => stopped,
            Refreshed::Replaced { at } => return self.switch_cluster(at),
        };
        for port in stopped {
            self.console.say(format!("Node {port} was removed and has been stopped; its data directory is kept."));
        }
        self.caller.update_endpoints(&self.cluster);
        Ok(())
    }

    /// Discards the watches and tokens of the former cluster, and continues with the one at this node's address.
    fn switch_cluster(&mut self, at: Port) -> Result<(), Failed> {
        let former = self.cluster.id().unwrap_or_default().to_owned();
        let what = format!("another cluster has replaced cluster {former} at these addresses");
        let refusal = |text| Failed { code: Some(OTHER_CLUSTER.code), ..Failed::refused(text) };
        self.watches.stop(None);
        self.tokens.clear();
        self.ballots = Ballots::default();
        // Refuse to switch while running under a lock, because the fencing token could equal that of an unrelated grant
        // in the new cluster.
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

    /// Calls all members in parallel, and returns the results in port order.
    pub(crate) fn ask_all<T: Send>(&self, ask: impl Fn(&Member) -> T + Sync) -> Vec<(Port, T)> {
        self.ask_each(&self.cluster.ports(), ask)
    }

    /// Calls these nodes in parallel.
    pub(crate) fn ask_each<T: Send>(&self, ports: &[Port], ask: impl Fn(&Member) -> T + Sync) -> Vec<(Port, T)> {
        let members: Vec<_> = ports.iter().filter_map(|&port| Some((port, self.cluster.member(port)?))).collect();
        let answers: Vec<_> = members.iter().map(|_| Mutex::new(None)).collect();
        self.in_parallel(members.len(), &|at| *answers[at].lock() = Some(ask(members[at].1)));
        members.iter().zip(answers).filter_map(|((port, _), answer)| Some((*port, answer.into_inner()?))).collect()
    }

    /// Runs `job` for each index below `count`. Not generic, because rayon's code is large.
    fn in_parallel(&self, count: usize, job: &(dyn Fn(usize) + Sync)) {
        self.pool.install(|| (0..count).into_par_iter().for_each(job));
    }

    /// Calls the node `on`, or else the first reachable one. A request that a node has received is never sent to
    /// another.
    pub(crate) fn ask_one<P: Serialize, T: DeserializeOwned>(
        &self,
        on: Option<Port>,
        method: &str,
        params: &P,
    ) -> Result<Answered<T>, Failed> {
        self.ask_one_with(|member| &member.service, on, method, params)
    }

    /// Like [`Self::ask_one`], with another of a member's clients, for a different timeout.
    pub(crate) fn ask_one_with<P: Serialize, T: DeserializeOwned>(
        &self,
        client: fn(&Member) -> &Client,
        on: Option<Port>,
        method: &str,
        params: &P,
    ) -> Result<Answered<T>, Failed> {
        let mut last = None;
        for (port, member) in self.cluster.candidates(on) {
            match self.wait().call((port, client(member)), method, params) {
                Ok(answer) => return Ok(Answered { node: port, answer }),
                Err(error) if error.is_absent() => last = Some(Failed::of(port, &error)),
                Err(error) => return Err(Failed::of(port, &error)),
            }
        }
        let missing = on.map_or_else(String::new, |on| format!("unknown node {on}; "));
        Err(last
            .unwrap_or_else(|| Failed::refused(format!("{missing}the nodes are {}", listed(&self.cluster.ports())))))
    }

    /// An interruptible wait with a spinner, for a call that may take long.
    pub(crate) fn wait(&self) -> Wait {
        Wait::until(&self.interrupted)
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed)
    }

    /// Whether the user can be prompted: the output is not JSON, and stdin holds no script.
    pub(super) const fn can_prompt(&self) -> bool {
        !self.script_on_stdin && !self.console.is_json()
    }

    /// Prompts until the user enters the number of a choice, and returns its index.
    pub(super) fn choose(&mut self, question: &str, choices: &[impl AsRef<str>]) -> Option<usize> {
        self.console.say(question);
        for (choice, number) in choices.iter().zip(1..) {
            self.console.say(format!("  {number}. {}", choice.as_ref()));
        }
        loop {
            let number = self.ask(&format!("Your answer (1 to {})? ", choices.len()))?.parse::<usize>();
            if let Some(number) = number.ok().filter(|number| (1..=choices.len()).contains(number)) {
                return Some(number - 1);
            }
        }
    }

    /// Shows a prompt, and reads a line; `None` for `q`, at Ctrl-C and at the end of the input.
    pub(super) fn ask(&mut self, prompt: &str) -> Option<String> {
        self.console.raw(prompt);
        let line = self.read_line();
        // Only a terminal echoes the Enter key.
        if line.is_none() || !io::stdin().is_terminal() {
            self.console.raw("\n");
        }
        line.filter(|typed| !typed.eq_ignore_ascii_case("q"))
    }

    /// Prompts for confirmation, and returns whether the user refuses. Without a terminal there is no prompt.
    pub(super) fn declines(&mut self, question: &str) -> bool {
        let is_interactive = self.can_prompt() && io::stdin().is_terminal() && io::stdout().is_terminal();
        let is_yes = |answer: String| ["y", "yes"].contains(&answer.to_lowercase().as_str());
        is_interactive && !self.ask(&format!("{question} [y/N] ")).is_some_and(is_yes)
    }

    /// Reads byte by byte, so that the following lines are left for the shell's prompt.
    fn read_line(&self) -> Option<String> {
        let (mut stdin, mut line, mut byte) = (Input::stdin(), Vec::new(), [0]);
        while line.len() < MAX_ANSWER {
            stdin.read_exact(&mut byte).ok()?;
            if byte == *b"\n" {
                return Some(String::from_utf8_lossy(&line).trim().to_owned());
            }
            line.extend(byte);
        }
        None
    }
}
