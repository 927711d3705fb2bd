//! `synod recover`: forced recovery of a stopped node, which abandons state that cannot be recovered. Without `--yes`
//! it is a dry run.

use std::path::PathBuf;
use std::process::ExitCode;

use log::LevelFilter;
use synod::store::recover::{Plan, Preview, RecoverError, look};

use crate::data_dir;
use crate::output::{self, quoted};

/// A stopped node whose persistent state cannot be recovered.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct RecoverArgs {
    /// The node's data directory.
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,

    /// The seal directory, if the node runs with --seal.
    #[arg(long, value_name = "DIR")]
    pub(crate) seal: Option<PathBuf>,

    /// Force the recovery; without this, only show what would be lost.
    #[arg(long)]
    pub(crate) yes: bool,
}

/// What came of it; the number is the exit code, which has a meaning of its own here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// It was done, or there is nothing to do.
    Done = 0,
    /// There is something to give up, and the user has not confirmed that yet.
    Asked = 1,
    /// It cannot be done.
    Refused = 2,
}

pub(crate) fn run(args: &RecoverArgs) -> ExitCode {
    data_dir::keep_private();
    let said = if args.yes { recover(args) } else { ask(args) };
    let (text, outcome) = match said {
        Ok(said) => said,
        Err(error) => (format!("error: not recovered: {error}\n"), Outcome::Refused),
    };
    match output::write(&text) {
        Ok(()) => ExitCode::from(outcome as u8),
        Err(error) => output::failed(&error, "").into(),
    }
}

/// The dry run: describes what would be lost.
fn ask(args: &RecoverArgs) -> Result<(String, Outcome), RecoverError> {
    let Preview { id, losses } = look_quietly(args)?;
    let dir = args.dir.display();
    if losses.is_empty() {
        return Ok((format!("{dir}: node {id} does not need forced recovery\n"), Outcome::Done));
    }
    let text = format!(
        "{dir}: node {id} has lost state. If the other members can supply it, start the node with them and it \
         recovers automatically.\nOtherwise, forced recovery makes it continue with the state it has. The following \
         would be permanently lost or incorrect:\n{}Nothing was changed. To force recovery: {}\n",
        listed(&losses),
        command(args)
    );
    Ok((text, Outcome::Asked))
}

/// Suppresses the store's warnings about corrupt or recreated files: they concern a temporary copy.
fn look_quietly(args: &RecoverArgs) -> Result<Preview, RecoverError> {
    let level = log::max_level();
    if level == LevelFilter::Warn {
        log::set_max_level(LevelFilter::Error);
    }
    let found = look(&args.dir, args.seal.as_deref());
    log::set_max_level(level);
    found
}

/// Gives it up.
fn recover(args: &RecoverArgs) -> Result<(String, Outcome), RecoverError> {
    let plan = Plan::of(&args.dir, args.seal.as_deref())?;
    let (dir, id, losses) = (args.dir.display(), plan.id(), listed(plan.losses()));
    if losses.is_empty() {
        return Ok((format!("{dir}: node {id} does not need forced recovery\n"), Outcome::Done));
    }
    plan.carry_out()?;
    let text = format!(
        "{dir}: node {id} will continue with the state it has. Abandoned:\n{losses}The forced recovery is recorded in \
         its data directory and shown in its status.\n"
    );
    Ok((text, Outcome::Done))
}

fn listed(losses: &[String]) -> String {
    losses.iter().map(|loss| format!("  - {loss}\n")).collect()
}

/// What to type to do it, with all that was given now.
fn command(args: &RecoverArgs) -> String {
    // Named in full, so that another one is not forgotten here.
    let RecoverArgs { dir, seal, yes: _ } = args;
    let seal = seal.as_deref().map(|seal| format!(" --seal {}", quoted(seal))).unwrap_or_default();
    format!("synod recover {}{seal} --yes", quoted(dir))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    #[test]
    fn the_command_that_does_it_has_all_that_was_given() {
        let of = |dir: &str, seal: Option<&str>| {
            command(&RecoverArgs { dir: PathBuf::from(dir), seal: seal.map(PathBuf::from), yes: false })
        };
        assert_eq!(of("data/8000", None), "synod recover data/8000 --yes");
        assert_eq!(of("my data", Some("it's")), r"synod recover 'my data' --seal 'it'\''s' --yes");
    }
}
