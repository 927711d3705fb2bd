//! `synod report`: creates a redacted support bundle from a running cluster.
//!
//! The bundle contains no user values, no names of keys, files or instances, and no secrets. Fields that could hold
//! them are omitted or cleared; metrics and findings contain only counts.

mod redact;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use flate2::Compression;
use flate2::write::GzEncoder;
use log::error;
use serde_json::json;
use synod_base::text;
use tar::{Builder, Header};
use tempfile::NamedTempFile;

use crate::admin::doctor::probe::{Observation, probe};
use crate::admin::doctor::rules::{Finding, findings};
use crate::connection::{ConnectArgs, Connection};
use crate::console::Console;
use crate::output::{self, Output};
use crate::status::Status;

/// What to pack.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ReportArgs {
    /// The cluster; without any address that of the shell on this machine.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// The bundle to write; an existing file is overwritten.
    #[arg(value_name = "FILE.tar.gz")]
    pub(crate) file: PathBuf,

    /// Include a trace written by the shell's 'trace save'; repeatable.
    #[arg(long = "trace", value_name = "FILE")]
    pub(crate) traces: Vec<PathBuf>,

    /// Include a node's diagnostic log (JSON lines); repeatable.
    #[arg(long = "log", value_name = "FILE")]
    pub(crate) logs: Vec<PathBuf>,
}

/// The top-level directory in the archive.
const DIRECTORY: &str = "synod-report";

/// A file of the archive.
type Part = (String, Vec<u8>);

pub(crate) fn run(args: &ReportArgs) -> Status {
    // Read the user's files before querying any node, because an invalid file is a usage error.
    let given = match user_files(args) {
        Ok(given) => given,
        Err(why) => {
            error!("{why}; no support bundle was written");
            return Status::Usage;
        }
    };
    let observation = match Connection::open(&args.connection) {
        Ok(cluster) => probe(&cluster),
        Err(error) => return error.report(&mut Console::new(Output::Text)),
    };
    let parts = [cluster_parts(&observation, &findings(&observation)), given].concat();
    if let Err(error) = write(&args.file, &parts) {
        error!("{}: {error}; no support bundle was written", args.file.display());
        return Status::Refused;
    }
    let list: String = parts.iter().map(|(name, bytes)| format!("  {name}, {} bytes\n", bytes.len())).collect();
    output::print(&format!("Wrote {} (values, key names and secrets are redacted):\n{list}", args.file.display()), "")
}

/// The findings, the member list, and each node's status and metrics.
fn cluster_parts(observation: &Observation, findings: &[Finding]) -> Vec<Part> {
    let lines: String = findings.iter().map(|finding| format!("{finding}\n")).collect();
    let members = observation.nodes.iter().map(|node| {
        let report = node.report.as_ref();
        json!({
            "node": node.id.number(),
            "address": node.address,
            "version": report.map(|report| &report.version).ok(),
            "clock_ahead_s": report.ok().and_then(|report| Some(report.clock?.ahead)),
            "silent_because": report.err(),
        })
    });
    let members = json!({ "written_by": env!("CARGO_PKG_VERSION"), "members": members.collect::<Vec<_>>() });
    let mut parts = vec![text_file("findings.txt", lines), text_file("members.json", format!("{members:#}\n"))];
    for node in &observation.nodes {
        let Ok(report) = &node.report else { continue };
        let status = json!(redact::status(report.status.clone()));
        parts.push(text_file(&format!("status-{}.json", node.id), format!("{status:#}\n")));
        parts.push(text_file(&format!("metrics-{}.txt", node.id), report.metrics.0.clone()));
    }
    parts
}

/// The redacted traces and diagnostic logs from the command line.
fn user_files(args: &ReportArgs) -> Result<Vec<Part>, String> {
    let mut parts = Vec::new();
    let mut add = |kind: &str, at: usize, file: &PathBuf, text: Result<String, String>| {
        let text = text.map_err(|why| format!("{}: {why}", file.display()))?;
        // Use a numbered file name, because the original name may be sensitive.
        parts.push(text_file(&format!("{kind}-{}.jsonl", at + 1), text));
        Ok::<_, String>(())
    };
    for (at, file) in args.traces.iter().enumerate() {
        let trace = text::read_up_to(file, text::MAX_DATA_BYTES).map_err(|error| error.to_string());
        add("trace", at, file, trace.and_then(|trace| redact::trace(&trace)))?;
    }
    for (at, file) in args.logs.iter().enumerate() {
        // A power failure can leave a gap of NULs in a log.
        let log = text::read_corrupt(file, text::MAX_DATA_BYTES).map_err(|error| error.to_string());
        add("log", at, file, log.and_then(|log| redact::log(&log)))?;
    }
    Ok(parts)
}

fn text_file(name: &str, text: String) -> Part {
    (name.to_owned(), text.into_bytes())
}

/// Writes the archive, readable only by its owner. An existing file is replaced atomically.
fn write(file: &Path, parts: &[Part]) -> io::Result<()> {
    let directory = file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
    let mut new = NamedTempFile::with_prefix_in(".synod-report", directory)?;
    let mut archive = Builder::new(GzEncoder::new(&mut new, Compression::default()));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs());
    for (name, bytes) in parts {
        let mut header = Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(now);
        archive.append_data(&mut header, format!("{DIRECTORY}/{name}"), &**bytes)?;
    }
    archive.into_inner()?.finish()?.flush()?;
    new.persist(file)?;
    Ok(())
}

pub(crate) const EXAMPLES: &str = "\
The bundle contains each member's status, metrics and address, and the findings of 'synod doctor'. Values, posts,
secrets and the names of keys, files and instances are never included, and are redacted from traces and logs.

Examples:
  synod report problem.tar.gz
  synod report --connect 10.0.0.1:7001 --user alice --log /var/log/synod/node.log problem.tar.gz
  tar -tzf problem.tar.gz";
