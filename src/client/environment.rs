//! The variables and files by which the program and [`Builder::from_env`](crate::Builder::from_env) select a cluster.

pub mod address;
pub mod contexts;
pub mod lab;

use std::env;

use contexts::{Context, ContextFile};

/// A mistake in one of these names would select another cluster.
const SELECTING: [&str; 3] = ["CONNECT", "CONTEXT", "BASE_PORT"];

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

fn variable(name: &str) -> Result<Option<String>, String> {
    match env::var(name) {
        Ok(text) => Ok(Some(text)),
        Err(env::VarError::NotPresent) => Ok(None),
        Err(env::VarError::NotUnicode(_)) => Err(format!("{name} is not valid UTF-8")),
    }
}

/// A variable's value; an empty one counts as unset.
fn setting(name: &str) -> Result<Option<String>, String> {
    Ok(variable(name)?.filter(|value| !value.is_empty()))
}

/// The settings of the selected cluster: that of `SYNOD_CONNECT`, else of a context, else the local lab. A variable
/// overrides the context's setting.
pub(crate) fn selected() -> Result<Context, String> {
    refuse_near_misses(&SELECTING)?;
    let (connect, name) = (setting("SYNOD_CONNECT")?, setting("SYNOD_CONTEXT")?);
    let file = if connect.is_none() || name.is_some() { ContextFile::read()? } else { ContextFile::default() };
    let context = name.or_else(|| file.default_context()).map(|name| file.context(&name)).transpose()?;
    let Context { connect: in_context, user, tls_ca, client_cert } = context.unwrap_or_default();
    Ok(Context {
        connect: match connect {
            Some(addresses) => addresses.split(',').map(str::to_owned).collect(),
            None if in_context.is_empty() => vec![lab::first_address()?],
            None => in_context,
        },
        user: setting("SYNOD_USER")?.or(user),
        tls_ca: setting("SYNOD_TLS_CA")?.map(Into::into).or(tls_ca),
        client_cert: setting("SYNOD_CLIENT_CERT")?.map(Into::into).or(client_cert),
    })
}

/// The variables that start with `SYNOD_` and have a value, each without that prefix.
pub fn variables() -> impl Iterator<Item = (String, String)> {
    env::vars_os().filter(|(_, value)| !value.is_empty()).filter_map(|(name, value)| {
        Some((name.to_str()?.strip_prefix("SYNOD_")?.to_owned(), value.to_string_lossy().into_owned()))
    })
}

fn refuse_near_misses(known: &[&str]) -> Result<(), String> {
    variables().try_for_each(|(name, _)| refuse_near_miss(&name, known))
}

/// Fails if `name` is not one of the `known` variables, but differs from one only by a typing error or in case.
pub fn refuse_near_miss(name: &str, known: &[impl AsRef<str>]) -> Result<(), String> {
    if known.iter().any(|known| known.as_ref() == name) {
        return Ok(());
    }
    let distances =
        known.iter().map(AsRef::as_ref).map(|known| (strsim::osa_distance(known, &name.to_uppercase()), known));
    // A short name is near many unrelated ones.
    let is_near = |&(distance, known): &(usize, &str)| distance <= (known.len() / 4).min(2);
    match distances.filter(is_near).min() {
        Some((_, meant)) => {
            Err(format!("unknown environment variable SYNOD_{}; write SYNOD_{meant}, or unset it", name.escape_debug()))
        }
        None => Ok(()),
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
    if let Some(secret) = setting(SECRET)? {
        // A secret that was copied from a file into the variable may still have the file's line end.
        return Ok(Some(secret.trim_end_matches(['\r', '\n']).to_owned()));
    }
    let Some(file) = env::var_os(SECRET_FILE).filter(|file| !file.is_empty()) else { return Ok(None) };
    let text = synod_base::text::read(&file).map_err(|error| format!("{SECRET_FILE}: {}: {error}", file.display()))?;
    Ok(Some(text.trim_matches('\n').to_owned()))
}
