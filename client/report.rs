//! `synod report`: what is known of a running cluster as a file, for people who help.
//!
//! No value of a user is in it, no name of a key, a file or an instance, and no secret. What could hold one is left out
//! or emptied here; metrics and findings only count.

mod redact;

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{SystemTime, UNIX_EPOCH};

use flate2::Compression;
use flate2::write::GzEncoder;
use log::error;
use serde_json::json;
use tar::{Builder, Header};
use tempfile::NamedTempFile;

use crate::args::{Output, ReportArgs};
use crate::console::Console;
use crate::doctor::look::{Seen, look};
use crate::doctor::rules::{Finding, findings};
use crate::output;
use crate::shell::Status;

/// The directory that the archive makes.
const FOLDER: &str = "synod-report";

/// A file of the archive.
type Part = (String, Vec<u8>);

pub(crate) fn run(args: &ReportArgs) -> Status {
    // Read before any node is asked: a file that cannot be understood is a mistake in the arguments.
    let given = match given(args) {
        Ok(given) => given,
        Err(why) => {
            error!("{why}; no report was written");
            return Status::Usage;
        }
    };
    let cluster = crate::running(&args.connection);
    let lab = match crate::open(cluster, Console::new(Output::Text), Arc::new(AtomicBool::new(false)), false) {
        Ok(lab) => lab,
        Err(status) => return status,
    };
    let seen = look(&lab);
    let parts = [about(&seen, &findings(&seen)), given].concat();
    if let Err(error) = write(&args.file, &parts) {
        error!("{}: {error}; no report was written", args.file.display());
        return Status::Refused;
    }
    let list: String = parts.iter().map(|(name, bytes)| format!("  {name}, {} bytes\n", bytes.len())).collect();
    output::print(&format!("{} has, without values, names of keys and secrets:\n{list}", args.file.display()), "")
}

/// What is known of the cluster.
fn about(seen: &Seen, findings: &[Finding]) -> Vec<Part> {
    let lines: String = findings.iter().map(|finding| format!("{finding}\n")).collect();
    let members = seen.nodes.iter().map(|node| {
        let said = node.said.as_ref();
        json!({
            "node": node.id.number(),
            "address": node.address,
            "version": said.map(|said| &said.version).ok(),
            "clock_ahead_s": said.ok().and_then(|said| Some(said.clock?.ahead)),
            "silent_because": said.err(),
        })
    });
    let members = json!({ "written_by": env!("CARGO_PKG_VERSION"), "members": members.collect::<Vec<_>>() });
    let mut parts = vec![part("findings.txt", lines), part("members.json", format!("{members:#}\n"))];
    for node in &seen.nodes {
        let Ok(said) = &node.said else { continue };
        let mut status = json!(redact::status(said.status.clone()));
        // The default value would read as lost state.
        if let Some(members) = status.as_object_mut().filter(|_| !said.status.memory.is_reported()) {
            members.remove("memory");
        }
        parts.push(part(&format!("status-{}.json", node.id), format!("{status:#}\n")));
        parts.push(part(&format!("metrics-{}.txt", node.id), said.metrics.0.clone()));
    }
    parts
}

/// The traces and logs that were given.
fn given(args: &ReportArgs) -> Result<Vec<Part>, String> {
    let read = |files: &[PathBuf], kind: &str, redact: fn(&str) -> Result<String, String>| {
        let files = files.iter().enumerate().map(|(at, file)| {
            let text = fs::read_to_string(file).map_err(|error| error.to_string());
            let text = text.and_then(|text| redact(&text)).map_err(|why| format!("{}: {why}", file.display()))?;
            // Not under its own name, which may tell more than its owner thinks of.
            Ok(part(&format!("{kind}-{}.jsonl", at + 1), text))
        });
        files.collect::<Result<Vec<_>, String>>()
    };
    Ok([read(&args.traces, "trace", redact::trace)?, read(&args.logs, "log", redact::log)?].concat())
}

fn part(name: &str, text: String) -> Part {
    (name.to_owned(), text.into_bytes())
}

/// Writes the archive; a file that is there is replaced once the new one is complete. Only its owner can read it.
fn write(file: &Path, parts: &[Part]) -> io::Result<()> {
    let folder = file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
    let mut new = NamedTempFile::with_prefix_in(".synod-report", folder)?;
    let mut archive = Builder::new(GzEncoder::new(&mut new, Compression::default()));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs());
    for (name, bytes) in parts {
        let mut header = Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(now);
        archive.append_data(&mut header, format!("{FOLDER}/{name}"), &**bytes)?;
    }
    archive.into_inner()?.finish()?.flush()?;
    new.persist(file)?;
    Ok(())
}
