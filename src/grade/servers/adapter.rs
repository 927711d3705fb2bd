//! Installs `adapter.py`, which Python loads into each server before its own code. Other languages ignore it.

use std::path::Path;
use std::{env, fs, io};

use super::Settings;
use crate::wire::transport::Transport;

/// Environment variables, by name.
pub(crate) type Environment = Vec<(&'static str, String)>;

/// Writes the adapter to a new directory if the servers need it, and returns the variables that activate it.
pub(super) fn install(settings: &Settings, dir: &Path) -> io::Result<Environment> {
    let transport = settings.transport();
    if transport.is_some_and(Transport::is_http) && settings.sleep_scale.is_none() {
        return Ok(Vec::new());
    }
    fs::create_dir(dir)?;
    fs::write(dir.join("sitecustomize.py"), include_str!("adapter.py"))?;
    let inherited = env::var("PYTHONPATH").map(|path| format!(":{path}")).unwrap_or_default();
    let mut variables = vec![("PYTHONPATH", format!("{}{inherited}", dir.display()))];
    variables.extend(settings.sleep_scale.map(|scale| ("GRADER_SLEEP_SCALE", scale.to_string())));
    if transport.is_none_or(|transport| transport == Transport::Multiprocessing) {
        let mut key = [0; 16];
        getrandom::fill(&mut key).map_err(|error| io::Error::other(error.to_string()))?;
        variables.push(("GRADER_PICKLE_KEY", format!("{:x}", u128::from_le_bytes(key))));
    }
    Ok(variables)
}
