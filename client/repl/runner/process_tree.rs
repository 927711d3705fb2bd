//! A program and its descendants, including orphans. The shell and its supervisor each keep a tree, so that either can
//! stop the program if the other is killed; "the shell" below is whichever keeps it.
//!
//! On Linux the shell becomes a subreaper, so every orphan becomes its child. Other systems reparent orphans to `init`.
//! There the shell tracks the descendants it has seen, and scans for new ones every second. If it is the leader of its
//! process group, it also counts new orphans in that group as descendants.
//!
//! # Caveat
//!
//! Without a subreaper, a process is missed if its parent exits before the next scan, and the process is not in a group
//! that the shell leads. The lock is then released while that process runs; its fencing token still protects its writes.
//! On Linux without `/proc`, only the program and a process group that it leads can be found.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitOptions, getpgrp, getpid, kill_process, kill_process_group, waitpid};

use crate::cluster::Processes;
use crate::process::{ProcessInfo, Source};

/// The interval between scans of the process table while the program runs. Scans are needed only if the shell is not a
/// subreaper.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// The ID of the init process, which adopts orphans if the shell is not a subreaper.
const INIT: i32 = 1;

/// A program and its descendants.
pub(super) struct ProcessTree {
    source: Source,
    shell: i32,
    /// The session in which the program starts.
    session: Option<i32>,
    /// The shell's supervisors, which adopt the orphans instead of it.
    pub(super) supervisors: Vec<i32>,
    /// Whether daemons do not count as descendants.
    pub(super) spares_daemons: bool,
    /// The program's process ID; `None` unless the program is running, because the ID may be reused after it exits.
    program: Option<i32>,
    /// The shell's children and orphans from before the program's start.
    unrelated: BTreeSet<i32>,
    /// The shell's node processes, which never count as descendants. Another shell or a web page may start a node while
    /// the program runs.
    nodes: Processes,
    /// The state for recognising orphans; `None` if the shell is a subreaper, and so adopts orphans itself.
    tracking: Option<Tracking>,
}

/// How orphans are recognised without a subreaper.
struct Tracking {
    /// The descendants at the last scan.
    seen: BTreeSet<i32>,
    /// The shell's process group, if the shell is the group leader. Otherwise unrelated programs share the group.
    group: Option<i32>,
    next_scan: Instant,
}

/// A running descendant of the program.
#[derive(Debug, Clone, Copy)]
pub(super) struct Descendant {
    id: i32,
    /// Whether the process has its own session, as a daemon does.
    pub(super) is_detached: bool,
}

impl ProcessTree {
    /// Prepares for a program that is about to start. `leader` is the process that the user has started.
    pub(super) fn new(nodes: Processes, leader: Pid) -> Self {
        #[cfg(target_os = "linux")]
        if let Err(error) = rustix::process::set_child_subreaper(Some(getpid())) {
            log::debug!("cannot become a subreaper, so orphaned processes are not tracked: {error}");
        }
        let (source, shell) = (Source::NATIVE, getpid().as_raw_pid());
        let group = || (getpgrp() == leader).then(|| leader.as_raw_pid());
        let tracking = (!cfg!(target_os = "linux")).then(|| Tracking::new(group()));
        let (session, supervisors, unrelated, spares_daemons) = Default::default();
        let mut tree =
            Self { source, shell, session, supervisors, spares_daemons, program: None, unrelated, nodes, tracking };
        let table = tree.table();
        tree.session = table.iter().find(|row| row.id == shell).and_then(ProcessInfo::session);
        tree.unrelated = table.iter().filter(|row| tree.is_root(row)).map(|row| row.id).collect();
        tree
    }

    /// Sets the program's process ID when it has started, and `None` when it has been waited for.
    pub(super) fn set_program(&mut self, id: Option<u32>) {
        self.program = id.and_then(|id| id.try_into().ok());
    }

    /// Scans for new descendants if that is due. To be called often while the program runs.
    pub(super) fn track(&mut self) {
        if self.tracking.as_ref().is_some_and(|tracking| Instant::now() >= tracking.next_scan) {
            self.descendants();
        }
    }

    /// The descendants that still run, without the program itself.
    pub(super) fn descendants(&mut self) -> Vec<Descendant> {
        let table = self.table();
        let (zombies, running): (Vec<_>, Vec<_>) = self.find(&table).into_iter().partition(|row| row.is_zombie);
        // The shell must reap its own zombie children. The others are reaped by their parents.
        let adopted = zombies.iter().filter(|row| row.parent == self.shell);
        adopted.filter_map(|row| Pid::from_raw(row.id)).for_each(|id| _ = waitpid(Some(id), WaitOptions::NOHANG));
        if let Some(tracking) = &mut self.tracking {
            // An empty table means that the scan failed.
            if !table.is_empty() {
                tracking.seen = running.iter().map(|row| row.id).collect();
            }
            tracking.next_scan = Instant::now() + SCAN_INTERVAL;
        }
        let is_detached =
            |row: &ProcessInfo| self.session.is_some_and(|own| row.session().is_some_and(|its| its != own));
        let all = running.iter().map(|row| Descendant { id: row.id, is_detached: is_detached(row) });
        all.filter(|process| !(self.spares_daemons && process.is_detached)).collect()
    }

    /// Sends a signal to the program and its descendants, at most once per process. `signalled` records which processes
    /// have already received the signal.
    pub(super) fn signal(&mut self, signal: Signal, signalled: &mut BTreeSet<i32>) {
        let descendants = self.descendants();
        // Without a process table, the program's own group is the only way to its descendants.
        let kill_group = |pid| descendants.is_empty() && kill_process_group(pid, signal).is_ok();
        for id in self.program.into_iter().chain(descendants.iter().map(|descendant| descendant.id)) {
            if signalled.insert(id)
                && let Some(pid) = Pid::from_raw(id)
                && !kill_group(pid)
                && let Err(error) = kill_process(pid, signal)
            {
                log::debug!("cannot send signal {} to process {id}: {error}", signal.as_raw());
            }
        }
    }

    fn table(&self) -> Vec<ProcessInfo> {
        self.source.processes().inspect_err(|error| log::debug!("cannot list processes: {error}")).unwrap_or_default()
    }

    /// Whether a process is a child of the shell, the supervisor or the program, or an orphan that is tracked.
    fn is_root(&self, row: &ProcessInfo) -> bool {
        let is_tracked = |tracking: &Tracking| {
            tracking.seen.contains(&row.id) || (row.parent == INIT && Some(row.group) == tracking.group)
        };
        [Some(self.shell), self.program].contains(&Some(row.parent))
            || self.tracking.is_none() && self.supervisors.contains(&row.parent)
            || self.tracking.as_ref().is_some_and(is_tracked)
    }

    /// The program's descendants in a process table, zombies included.
    fn find(&self, table: &[ProcessInfo]) -> Vec<ProcessInfo> {
        let excluded: Vec<i32> = self
            .nodes
            .ids()
            .into_iter()
            .chain(self.program)
            .chain([self.shell])
            .chain(self.supervisors.clone())
            .collect();
        let candidates = table.iter().filter(|row| !excluded.contains(&row.id) && !self.unrelated.contains(&row.id));
        let (mut found, mut rest): (Vec<ProcessInfo>, Vec<ProcessInfo>) = candidates.partition(|row| self.is_root(row));
        let mut next = 0;
        while let Some(&parent) = found.get(next) {
            found.extend(rest.extract_if(.., |row| row.parent == parent.id && !parent.is_zombie));
            next += 1;
        }
        found
    }
}

#[cfg(target_os = "linux")]
impl Drop for ProcessTree {
    fn drop(&mut self) {
        // Nobody would reap later orphans.
        _ = rustix::process::set_child_subreaper(None);
    }
}

impl Tracking {
    fn new(group: Option<i32>) -> Self {
        Self { seen: BTreeSet::new(), group, next_scan: Instant::now() }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};
    use std::thread;

    use super::*;
    use crate::process::has_ps;

    /// A tree in which the shell has process ID 10, and its node has ID 11.
    fn tree(program: Option<i32>, tracking: Option<Tracking>) -> ProcessTree {
        let (unrelated, nodes) = (BTreeSet::from([11]), Processes::default());
        ProcessTree {
            source: Source::Ps,
            shell: 10,
            session: None,
            supervisors: Vec::new(),
            spares_daemons: false,
            program,
            unrelated,
            nodes,
            tracking,
        }
    }

    /// The descendants that `tree` finds in a process table of `(ID, parent, group)` rows.
    fn found_ids(tree: &ProcessTree, rows: &[(i32, i32, i32)]) -> Vec<i32> {
        let row = |&(id, parent, group): &(i32, i32, i32)| ProcessInfo {
            id,
            parent,
            group,
            session: Some(1),
            is_zombie: false,
        };
        let mut ids: Vec<i32> = tree.find(&rows.iter().map(row).collect::<Vec<_>>()).iter().map(|row| row.id).collect();
        ids.sort_unstable();
        ids
    }

    #[test]
    fn process_that_reuses_the_program_pid_is_not_a_descendant() {
        // The program 20 has a child 21, and 22 has lost its parent.
        let rows = [(10, 1), (11, 10), (12, 11), (20, 10), (21, 20), (22, 10), (23, 22)];
        assert_eq!(found_ids(&tree(Some(20), None), &rows.map(|(id, parent)| (id, parent, 10))), [21, 22, 23]);
        // Now 20 is an unrelated process.
        let rows = [(10, 1), (11, 10), (20, 1), (21, 20), (22, 10)];
        assert_eq!(found_ids(&tree(None, None), &rows.map(|(id, parent)| (id, parent, 10))), [22]);
    }

    #[test]
    fn orphans_of_init_are_found_by_group_or_from_an_earlier_scan() {
        // 21 is an orphan in the shell's group, with a child; 30 is in a pipeline with the shell; 40 and 50 are daemons.
        let rows = [(10, 1, 10), (21, 1, 10), (22, 21, 22), (30, 5, 10), (40, 1, 40), (50, 1, 50)];
        let tracking = |group| Some(Tracking { seen: BTreeSet::from([40]), ..Tracking::new(group) });
        assert_eq!(found_ids(&tree(None, tracking(Some(10))), &rows), [21, 22, 40]);
        assert_eq!(found_ids(&tree(None, tracking(None)), &rows), [40]);
    }

    #[test]
    fn child_that_outlives_the_program_is_found_with_ps_and_killed() {
        if !has_ps() {
            return;
        }
        let mut command = Command::new("sh");
        command.args(["-c", "sleep 60 >/dev/null & echo $!; read line"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut program = command.stderr(Stdio::null()).spawn().unwrap();
        let line = BufReader::new(program.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let child: i32 = line.parse().unwrap();
        // No process acts as the shell here, because the test process's children belong to other tests.
        let mut tree = tree(None, Some(Tracking::new(None)));
        (tree.shell, tree.unrelated) = (-1, BTreeSet::new());
        tree.set_program(Some(program.id()));
        tree.track();
        // `wait` closes the program's stdin, which makes the program exit.
        program.wait().unwrap();
        tree.set_program(None);
        assert_eq!(tree.descendants().iter().map(|descendant| descendant.id).collect::<Vec<_>>(), [child]);

        tree.signal(Signal::KILL, &mut BTreeSet::new());
        let deadline = Instant::now() + Duration::from_secs(30);
        while !tree.descendants().is_empty() {
            assert!(Instant::now() < deadline, "{child} still runs");
            thread::sleep(Duration::from_millis(10));
        }
    }
}
