//! The arguments of `grade` and `lab`.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Subcommand, ValueEnum, value_parser};
use serde::Deserialize;

/// What to grade, and which reports to write.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
pub struct GradeArgs {
    #[command(subcommand)]
    pub(crate) action: Option<GradeAction>,

    /// A submission's lab file, or the directory that contains its lab.toml.
    #[arg(value_name = "LAB.toml", default_value = "lab.toml")]
    pub(crate) files: Vec<PathBuf>,

    /// Grade a whole class and print one line per submission.
    #[arg(long)]
    pub(crate) all: bool,

    /// Grade N submissions concurrently.
    #[arg(short, long, value_name = "N", default_value = "1")]
    pub(crate) jobs: NonZeroUsize,

    /// Select the lab (default: the lab file's, or paxos).
    #[arg(long, value_enum)]
    pub(crate) lab: Option<LabKind>,

    /// Run only these cases; 'b-wins' also selects 'b-wins-seen'.
    #[arg(long = "case", value_name = "ID", value_delimiter = ',')]
    pub(crate) cases: Vec<String>,

    /// Override each submission's lab, points, limits and number of schedules with this lab file.
    #[arg(long, value_name = "FILE")]
    pub(crate) rubric: Option<PathBuf>,

    /// Set the seed of the first random schedule.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) seed: u64,

    /// Run N random schedules, overriding the lab file.
    #[arg(long, value_name = "N")]
    pub(crate) schedules: Option<NonZeroUsize>,

    /// Set the hint level: 0 shows the evidence, 1 adds the violated rule, 2 a question, 3 where to look.
    #[arg(long, value_name = "0..3", default_value_t = 2, value_parser = value_parser!(u8).range(0..=3))]
    pub(crate) hints: u8,

    /// Set the format of the report on stdout.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Format::Text)]
    pub(crate) output: Format,

    /// Write the report as one HTML file, with diagrams.
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,

    /// Write the report as JSON.
    #[arg(long, value_name = "FILE")]
    pub(crate) json: Option<PathBuf>,

    /// Write the report as a Gradescope autograder's results.json.
    #[arg(long, value_name = "FILE", conflicts_with = "all")]
    pub(crate) gradescope: Option<PathBuf>,

    /// Write the report as JUnit XML.
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,

    /// Write a CSV table with one row per submission and one column per case.
    #[arg(long, value_name = "FILE")]
    pub(crate) csv: Option<PathBuf>,

    /// Write one HTML report per submission to this directory, for students.
    #[arg(long, value_name = "DIR")]
    pub(crate) reports: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum GradeAction {
    /// Record one Paxos proposal, infer a lab file from it, and print the file.
    Init(InitArgs),
    /// Run one server for the grader.
    #[command(hide = true)]
    Supervise {
        /// The command and its limits, as JSON.
        job: String,
    },
}

#[derive(Debug, clap::Args)]
#[command(after_help = INIT_EXAMPLES)]
pub(crate) struct InitArgs {
    /// Without --start: running XML-RPC servers, from whose method names a draft is guessed. With --start: the addresses
    /// of all servers, if the submission hard-codes them.
    #[arg(value_name = "URL", required_unless_present = "start")]
    pub(crate) urls: Vec<String>,

    /// Start each server with this command, in a copy of the current directory. Repeat it for one command per server.
    #[arg(long, value_name = "COMMAND")]
    pub(crate) start: Vec<String>,

    /// Propose with this command (default: wait until you run the client).
    #[arg(long, value_name = "COMMAND", requires = "start")]
    pub(crate) client: Option<String>,

    /// Name the value that the client proposes.
    #[arg(long, allow_hyphen_values = true, default_value = "apple", requires = "start")]
    pub(crate) value: String,

    /// Run this command once, before the servers start.
    #[arg(long, value_name = "COMMAND", requires = "start")]
    pub(crate) build: Option<String>,

    /// Start N servers: 3 (default) or 5.
    #[arg(long, value_name = "N", requires = "start")]
    pub(crate) count: Option<u8>,
}

const INIT_EXAMPLES: &str = "\
Let the client also read the chosen value, unless the servers only write it to a file.

Examples:
  synod grade init --start 'python3 server.py {id} {port} {peers}' \\
    --client 'python3 client.py {port} {value}' > lab.toml
  synod grade init --start 'python3 node.py {id}' --value 4711 \\
    localhost:8001 localhost:8002 localhost:8003 > lab.toml";

/// The format of the report on stdout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    Text,
    /// One line of JSON: an object, or an array with --all.
    Json,
}

/// The protocols that can be graded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LabKind {
    Paxos,
    #[value(name = "2pc")]
    #[serde(rename = "2pc")]
    TwoPhaseCommit,
    Bully,
    Board,
}

const EXAMPLES: &str = "\
The lab file's commands run with your privileges: grade untrusted code in a container or a virtual machine.
See 'synod help teaching' and 'synod help grading'.

Exit codes: 0 no case failed, 1 a case failed or a submission could not be graded, 2 invalid arguments or lab file, \
5 report not written, 130 interrupted.

Examples:
  synod grade                                        grade ./lab.toml
  synod grade --case b-wins --hints 3 --html report.html
  synod grade --all submissions/*/lab.toml -j 2 --csv class.csv --reports reports
  synod grade init --start 'python3 server.py {id} {port} {peers}' > lab.toml";

/// What `synod lab` does.
#[derive(Debug, Subcommand)]
pub enum LabAction {
    /// Create a lab directory with a handout, a starter server and its lab file.
    #[command(after_help = "Examples:\n  synod lab new paxos-lab --language python\n  synod grade paxos-lab")]
    New {
        /// The directory to create; it must be empty if it exists.
        dir: PathBuf,
        /// Select the starter server's language.
        #[arg(long, value_enum, default_value_t = Language::Python)]
        language: Language,
    },
}

/// The language of a starter server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[expect(missing_docs, reason = "clap would add the comments to --help")]
pub enum Language {
    Python,
    Rust,
}
