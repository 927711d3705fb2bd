//! `synod recover`: a person gives up what a stopped node cannot recover. Without `--yes` it only says what that would be.

use std::path::PathBuf;
use std::process::ExitCode;

use log::LevelFilter;
use synod::store::recover::{Plan, Preview, RecoverError, look};

use crate::data_dir;
use crate::output::{self, quoted};

/// A stopped node whose memory cannot be recovered.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct RecoverArgs {
    /// The node's directory.
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,

    /// Where its seal is, if it is kept elsewhere.
    #[arg(long, value_name = "DIR")]
    pub(crate) seal: Option<PathBuf>,

    /// Do it. Without this nothing is changed.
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

/// Says what would be given up, and changes nothing.
fn ask(args: &RecoverArgs) -> Result<(String, Outcome), RecoverError> {
    let Preview { id, losses } = look_quietly(args)?;
    let dir = args.dir.display();
    if losses.is_empty() {
        return Ok((format!("{dir}: node {id} has nothing that would have to be given up\n"), Outcome::Done));
    }
    let text = format!(
        "{dir}: node {id} does not remember all it should. As long as the other members can tell it the rest, start it \
         with them, and it recovers by itself.\nIf they cannot, it can be told to go on with what it has. Lost for \
         good then, or wrong afterwards:\n{}Nothing was changed. To do it: {}\n",
        listed(&losses),
        command(args)
    );
    Ok((text, Outcome::Asked))
}

/// What a store warns of is that it has noted damage, or made a file anew. Here that was a copy, which is gone.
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
        return Ok((format!("{dir}: node {id} has nothing that would have to be given up\n"), Outcome::Done));
    }
    plan.carry_out()?;
    let text = format!(
        "{dir}: node {id} goes on with what it has. Given up:\n{losses}That this was done is noted in its directory, and in \
         its status.\n"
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
