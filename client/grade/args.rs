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

    /// The lab file of a submission, or the directory that holds its lab.toml.
    #[arg(value_name = "LAB.toml", default_value = "lab.toml")]
    pub(crate) files: Vec<PathBuf>,

    /// Grade a whole class, and print one line for each submission.
    #[arg(long)]
    pub(crate) all: bool,

    /// How many submissions to grade at a time.
    #[arg(short, long, value_name = "N", default_value = "1")]
    pub(crate) jobs: NonZeroUsize,

    /// The lab; without it the one that the file names, or paxos.
    #[arg(long, value_enum)]
    pub(crate) lab: Option<LabKind>,

    /// Play only these cases; 'b-wins' also selects 'b-wins-seen'.
    #[arg(long = "case", value_name = "ID", value_delimiter = ',')]
    pub(crate) cases: Vec<String>,

    /// Take the lab, points, limits and number of schedules from this lab file, whatever a submission says.
    #[arg(long, value_name = "FILE")]
    pub(crate) rubric: Option<PathBuf>,

    /// The seed of the first random schedule.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) seed: u64,

    /// How many random schedules to play, in place of the file's number.
    #[arg(long, value_name = "N")]
    pub(crate) schedules: Option<NonZeroUsize>,

    /// How much a failure tells: 0 what happened, 1 also the broken rule, 2 also a question, 3 also where to look.
    #[arg(long, value_name = "0..3", default_value_t = 2, value_parser = value_parser!(u8).range(0..=3))]
    pub(crate) hints: u8,

    /// How the report is written to stdout.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Format::Text)]
    pub(crate) output: Format,

    /// Write the report as one HTML file, with diagrams.
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,

    /// Write the report as JSON.
    #[arg(long, value_name = "FILE")]
    pub(crate) json: Option<PathBuf>,

    /// Write the results.json of a Gradescope autograder.
    #[arg(long, value_name = "FILE", conflicts_with = "all")]
    pub(crate) gradescope: Option<PathBuf>,

    /// Write the report as JUnit XML.
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,

    /// Write a table with a line for each submission and a column for each case.
    #[arg(long, value_name = "FILE")]
    pub(crate) csv: Option<PathBuf>,

    /// Write an HTML report for each submission into this directory, to hand back.
    #[arg(long, value_name = "DIR")]
    pub(crate) reports: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum GradeAction {
    /// Ask running servers for their methods, and write a first lab file to stdout.
    Init {
        /// The servers, as in localhost:8001.
        #[arg(value_name = "URL", required = true)]
        urls: Vec<String>,
    },
    /// Run one server for the grader.
    #[command(hide = true)]
    Supervise {
        /// The command and its limits, as JSON.
        job: String,
    },
}

/// The format of the report on stdout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// For people.
    Text,
    /// One JSON object on a line for each result.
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
It runs the commands of the lab file with your rights: grade other people's code in a container or a virtual machine.
'synod help teaching' and 'synod help grading' tell more.

Exit codes: 0 no case failed, 1 a case failed, 2 wrong arguments or lab file, 5 a report was not written, 130 interrupted.

Examples:
  synod grade                                        the lab.toml of this directory
  synod grade --case b-wins --hints 3 --html report.html
  synod grade --all submissions/*/lab.toml -j 2 --csv class.csv --reports reports
  synod grade init localhost:8001 localhost:8002 localhost:8003 > lab.toml";

/// What `synod lab` does.
#[derive(Debug, Subcommand)]
pub enum LabAction {
    /// Write a handout, a starter server and its lab file into a new directory.
    #[command(after_help = "Examples:\n  synod lab new paxos-lab --language python\n  synod grade paxos-lab")]
    New {
        /// The directory; it must be empty or not exist.
        dir: PathBuf,
        /// The language of the starter server.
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
