//! The environment variables that the program and [`Builder::from_env`](crate::Builder::from_env) both read.

use std::env;

/// The user's secret.
pub const SECRET: &str = "SYNOD_SECRET";
/// The variable with the path of a file that holds the user's secret.
pub const SECRET_FILE: &str = "SYNOD_SECRET_FILE";
/// The fencing token of a program that runs under a lock.
pub const TOKEN: &str = "SYNOD_LOCK_TOKEN";
/// The variable with the name of the lock under which a program runs.
pub const LOCK: &str = "SYNOD_LOCK";

/// A fencing token, and the lock that it must belong to.
#[derive(Clone, Debug)]
pub struct Fence {
    pub token: u64,
    pub lock: Option<String>,
}

pub(crate) fn variable(name: &str) -> Result<Option<String>, String> {
    match env::var(name) {
        Ok(text) => Ok(Some(text)),
        Err(env::VarError::NotPresent) => Ok(None),
        Err(env::VarError::NotUnicode(_)) => Err(format!("{name} is not valid UTF-8")),
    }
}

/// This process's fencing token, if it runs under a lock. An invalid token is an error, because ignoring it would leave
/// all writes unfenced.
pub fn fence() -> Result<Option<Fence>, String> {
    let Some(text) = variable(TOKEN)? else { return Ok(None) };
    let invalid = |_| format!("invalid {TOKEN}: expected a number, got '{}'", text.escape_debug());
    Ok(Some(Fence { token: text.parse().map_err(invalid)?, lock: variable(LOCK)? }))
}

/// The user's secret, if there is one.
pub fn secret() -> Result<Option<String>, String> {
    if let Some(secret) = variable(SECRET)?.filter(|secret| !secret.is_empty()) {
        // A secret that was copied from a file into the variable may still have the file's line end.
        return Ok(Some(secret.trim_end_matches(['\r', '\n']).to_owned()));
    }
    let Some(file) = env::var_os(SECRET_FILE).filter(|file| !file.is_empty()) else { return Ok(None) };
    let text = synod_base::text::read(&file).map_err(|error| format!("{SECRET_FILE}: {}: {error}", file.display()))?;
    Ok(Some(text.trim_matches('\n').to_owned()))
}
