//! `synod verify`: checks the integrity of a stopped node's data directory.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use synod::store::verify;

use crate::output;

/// A directory to check.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct VerifyArgs {
    /// The node's data directory.
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,

    /// The seal directory, if the node runs with --seal.
    #[arg(long, value_name = "DIR")]
    pub(crate) seal: Option<PathBuf>,
}

const INTACT: u8 = 0;
const CORRUPT: u8 = 1;
const NOT_CHECKED: u8 = 2;

pub(crate) fn run(args: &VerifyArgs) -> ExitCode {
    // `output::write` tolerates a closed pipe, because the calling program may want only the exit code.
    let code = match verify::verify(&args.dir, args.seal.as_deref()) {
        Ok(report) => {
            if let Err(error) = output::write(&report.to_string()) {
                return output::failed(&error, "").into();
            }
            if report.is_whole() { INTACT } else { CORRUPT }
        }
        Err(error) => {
            _ = writeln!(output::stderr(), "error: not checked: {error}");
            NOT_CHECKED
        }
    };
    ExitCode::from(code)
}

pub(crate) const EXAMPLES: &str = "\
Exit codes: 0 intact, 1 corrupt, 2 not a data directory, unreadable or in use.

Examples:
  synod verify data/8000
  synod verify --seal /mnt/other/seals /var/lib/synod";
