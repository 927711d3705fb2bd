//! `synod recover`: forced recovery of a stopped node, which abandons state that cannot be recovered. Without `--yes`
//! it is a dry run.

use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fmt, fs, io};

use log::LevelFilter;
use synod::protocol::host::Survivor;
use synod::store::recover::{self, NewCluster, Plan, Preview, RecoverError, look};

use super::backup::revision_notice;
use crate::data_dir;
use crate::output::{self, quoted};
use crate::process::this_program;

/// A stopped node whose persistent state cannot be recovered.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct RecoverArgs {
    /// The node's data directory.
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,

    /// The seal directory, if the node runs with --seal.
    #[arg(long, value_name = "DIR")]
    pub(crate) seal: Option<PathBuf>,

    /// Make this node the only member of a new cluster, with all that it holds. For when a majority is lost permanently.
    #[arg(long)]
    pub(crate) new_cluster: bool,
    /// The highest revision, fencing token or ID that was ever issued, as for 'synod restore'.
    #[arg(long, value_name = "N", requires = "new_cluster")]
    pub(crate) highest: Option<u64>,
    /// Set this node's state aside, so that it copies that of its contacts' cluster.
    #[arg(long, conflicts_with = "new_cluster")]
    pub(crate) discard: bool,
    /// Force the recovery; without this, only show what would be lost.
    #[arg(long)]
    pub(crate) yes: bool,
}

/// The result of `synod recover`. The discriminant is the exit code; other commands use different codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RecoverExit {
    /// Recovery is done or unnecessary.
    Done = 0,
    /// State would be lost, and the user has not confirmed that yet.
    DryRun = 1,
    /// Recovery is impossible.
    Refused = 2,
}

pub(crate) fn run(args: &RecoverArgs) -> ExitCode {
    data_dir::keep_private();
    let result = match become_owner(&args.dir) {
        Some(error) => {
            Err(RecoverError::Refused(format!("cannot run as the owner of {}: {error}", args.dir.display())))
        }
        None if args.new_cluster => new_cluster(args),
        None if args.discard => discard(args),
        None if args.yes => recover(args),
        None => dry_run(args),
    };
    let (text, outcome) =
        result.unwrap_or_else(|error| (format!("error: not recovered: {error}\n"), RecoverExit::Refused));
    match output::write(&text) {
        Ok(()) => ExitCode::from(outcome as u8),
        Err(error) => output::failed(&error, "").into(),
    }
}

/// If run as root, runs the command again as the directory's owner. Otherwise root would create files that the node
/// cannot open.
fn become_owner(dir: &Path) -> Option<io::Error> {
    let owner = fs::metadata(dir).ok().filter(|owner| owner.uid() != 0 && rustix::process::geteuid().is_root())?;
    let again = |program| Command::new(program).args(env::args_os().skip(1)).uid(owner.uid()).gid(owner.gid()).exec();
    Some(this_program().map_or_else(|error| error, again))
}

fn new_cluster(args: &RecoverArgs) -> Result<(String, RecoverExit), RecoverError> {
    let (dir, seal) = (args.dir.display(), args.seal.as_deref());
    let describe = |NewCluster { node, holds, losses, revision, .. }: &NewCluster| {
        format!(
            "{dir}: node {node} {holds}.\n{}\nA new cluster from it may lack:\n  - acknowledged writes that \
             never reached it, so Paxos may choose a second value\n  - the other nodes' accounts and overlay keys\n{}Writes \
             of unknown outcome may count as done, and all locks are released. {}",
            Survivor::RANKING,
            list_losses(losses),
            revision_notice(*revision)
        )
    };
    if !args.yes {
        let text = describe(&without_logs(|| recover::preview_new_cluster(&args.dir, seal, args.highest))?);
        return Ok((
            format!("{text}Nothing was changed. Stop the other nodes, and on this one only, run: {}\n", command(args)),
            RecoverExit::DryRun,
        ));
    }
    let (new, aside) =
        recover::new_cluster(&args.dir, seal, args.highest, getrandom::u64().map_err(RecoverError::Random)?)?;
    let text = format!(
        "{}Node {} is now the only member of cluster {}; to undo this, or to repeat it with --highest, use its \
         former state in {} as the data directory.\nStart it. Then start each other \
         node with --join and an empty directory, or after 'synod recover DIR --discard --yes', and run 'members add ID \
         HOST:PORT'.\n",
        describe(&new),
        new.node,
        new.id,
        aside.display()
    );
    Ok((text, RecoverExit::Done))
}

fn discard(args: &RecoverArgs) -> Result<(String, RecoverExit), RecoverError> {
    let (dir, seal) = (args.dir.display(), args.seal.as_deref());
    if !args.yes {
        let id = without_logs(|| look(&args.dir, seal))?.id;
        let text = format!(
            "{dir}: node {id} would copy the state of its peers. Whatever only this node has would be lost, such as its \
             accounts.\nNothing was changed. To discard its state: {}\n",
            command(args)
        );
        return Ok((text, RecoverExit::DryRun));
    }
    let aside = without_logs(|| recover::discard(&args.dir, seal))?;
    Ok((
        format!(
            "{dir}: the node will wait for peers to copy the state from. If there are none, use its former state in {} as \
             the data directory again.\n",
            aside.display()
        ),
        RecoverExit::Done,
    ))
}

/// Suggests `--new-cluster`, the remaining option if a majority is lost.
fn new_cluster_hint(args: &RecoverArgs) -> String {
    let command = command(&RecoverArgs { new_cluster: true, ..args.clone() });
    format!(
        "If a majority is lost permanently, and this is the best survivor, see: {}\n",
        command.trim_end_matches(" --yes")
    )
}

/// The report on a node that needs no recovery.
fn nothing_lost(args: &RecoverArgs, id: impl fmt::Display) -> (String, RecoverExit) {
    let dir = args.dir.display();
    (format!("{dir}: node {id} has no lost state to give up.\n{}", new_cluster_hint(args)), RecoverExit::Done)
}

/// The dry run: describes what would be lost.
fn dry_run(args: &RecoverArgs) -> Result<(String, RecoverExit), RecoverError> {
    let Preview { id, losses } = without_logs(|| look(&args.dir, args.seal.as_deref()))?;
    let dir = args.dir.display();
    if losses.is_empty() {
        return Ok(nothing_lost(args, id));
    }
    let text = format!(
        "{dir}: node {id} has lost state. If the other members can supply it, start the node with them and it \
         recovers automatically.\nOtherwise, forced recovery waits for all members, and continues with the best of what \
         they still have, under a new cluster ID. Locks may be released, fencing tokens and item IDs may skip beyond \
         32 bits, and revisions may be issued again. Unless another member has it, this would be lost or incorrect:\n{}{}Nothing was changed. To force recovery: {}\n",
        list_losses(&losses),
        new_cluster_hint(args),
        command(args)
    );
    Ok((text, RecoverExit::DryRun))
}

/// Runs `examine` with logging suppressed. The store's warnings about corrupt or recreated files would mislead, because
/// they concern a temporary copy.
fn without_logs<T>(examine: impl FnOnce() -> T) -> T {
    let level = log::max_level();
    if level == LevelFilter::Warn {
        log::set_max_level(LevelFilter::Error);
    }
    let found = examine();
    log::set_max_level(level);
    found
}

/// Forces the recovery, which abandons the lost state.
fn recover(args: &RecoverArgs) -> Result<(String, RecoverExit), RecoverError> {
    let plan = Plan::of(&args.dir, args.seal.as_deref())?;
    let (dir, id, losses) = (args.dir.display(), plan.id(), list_losses(plan.losses()));
    if losses.is_empty() {
        return Ok(nothing_lost(args, id));
    }
    plan.carry_out()?;
    let text = format!(
        "{dir}: node {id} will continue with the best state that any member has, once all members are running. Unless \
         one of them has it, this is abandoned:\n{losses}The forced recovery is recorded in its data directory and shown in \
         its status.\n{}",
        new_cluster_hint(args)
    );
    Ok((text, RecoverExit::Done))
}

fn list_losses(losses: &[String]) -> String {
    losses.iter().map(|loss| format!("  - {loss}\n")).collect()
}

/// Formats the current command line with `--yes` added, for the user to confirm the recovery.
fn command(args: &RecoverArgs) -> String {
    // Destructured exhaustively, so that a new option cannot be missed here.
    let RecoverArgs { dir, seal, new_cluster, highest, discard, yes: _ } = args;
    let mode = match (new_cluster, discard) {
        (true, _) => " --new-cluster",
        (false, true) => " --discard",
        (false, false) => "",
    };
    let highest = highest.map(|number| format!(" --highest {number}")).unwrap_or_default();
    let seal = seal.as_deref().map(|seal| format!(" --seal {}", quoted(seal))).unwrap_or_default();
    format!("synod recover {}{seal}{mode}{highest} --yes", quoted(dir))
}

pub(crate) const EXAMPLES: &str = "\
'synod doctor' prints the commands that a cluster needs.

Examples:
  synod recover /var/lib/synod --new-cluster   a majority of the machines is gone
  synod recover /var/lib/synod                 all can run, but too few are intact
  synod recover /var/lib/synod --discard       this node has the wrong data

Exit codes: 0 done or nothing to do, 1 dry run, 2 refused.";

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    #[test]
    fn suggested_command_repeats_and_quotes_all_arguments() {
        let of = |dir: &str, seal: Option<&str>| {
            command(&RecoverArgs { dir: PathBuf::from(dir), seal: seal.map(PathBuf::from), ..RecoverArgs::default() })
        };
        assert_eq!(of("data/8000", None), "synod recover data/8000 --yes");
        assert_eq!(of("my data", Some("it's")), r"synod recover 'my data' --seal 'it'\''s' --yes");
    }
}
