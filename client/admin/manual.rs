//! `synod man` and `synod completions`: man pages and shell completions, generated from the same definitions as
//! `--help`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::Command;
use clap_complete::Shell;
use clap_mangen::Man;
use log::error;

use crate::output;
use crate::status::Status;

/// Where manual pages go.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ManArgs {
    /// Write one page per subcommand into this directory, instead of the main page to stdout.
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
}

/// Writes all manual pages into a directory. Without a directory, writes the first page to stdout.
pub(crate) fn write_pages(program: Command, args: &ManArgs) -> Status {
    match &args.dir {
        Some(dir) => match write_all_pages(program, dir) {
            Ok(()) => Status::Done,
            Err(error) => {
                error!("cannot write man pages to {}: {error}", dir.display());
                Status::Refused
            }
        },
        None => {
            let mut text = Vec::new();
            match Man::new(program).render(&mut text) {
                Ok(()) => print(&text),
                Err(error) => output::failed(&error, ""),
            }
        }
    }
}

fn write_all_pages(program: Command, dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    clap_mangen::generate_to(program, dir)
}

/// Writes the shell completion script to stdout.
pub(crate) fn write_completions(mut program: Command, shell: Shell) -> Status {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut program, "synod", &mut text);
    print(&text)
}

/// Writes fully generated text to stdout. A closed pipe is not an error.
fn print(text: &[u8]) -> Status {
    output::print(&String::from_utf8_lossy(text), "")
}

pub(crate) const MAN_EXAMPLES: &str = "\
Examples:
  synod man | man -l -
  synod man --dir /usr/local/share/man/man1";

pub(crate) const COMPLETIONS_EXAMPLES: &str = "\
Examples:
  synod completions bash > ~/.local/share/bash-completion/completions/synod
  synod completions fish > ~/.config/fish/completions/synod.fish
  synod completions zsh > /usr/local/share/zsh/site-functions/_synod";
