//! The connection that `lock` and `watch` pass to their programs in the environment.
//!
//! The settings belong together. So they come with a record of what they have replaced, and a `synod` command that selects
//! another cluster undoes them all.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::path::{self, Path};

use synod::rpc::client::UNIX;
use synod_client::environment::SECRET_FILE;

use super::{ConnectArgs, Connection, Given, Origin};

const CONNECT: &str = "SYNOD_CONNECT";
const CONTEXT: &str = "SYNOD_CONTEXT";
const USER: &str = "SYNOD_USER";
const TLS_CA: &str = "SYNOD_TLS_CA";
const CLIENT_CERT: &str = "SYNOD_CLIENT_CERT";
/// Holds a [`Record`] as JSON.
const RECORD: &str = "SYNOD_INHERITED";

/// For each variable, the value that the wrapper has passed, and the user's own.
type Record = BTreeMap<String, (Option<String>, Option<String>)>;

impl Connection {
    /// The variables that give a program this connection in any working directory; `None` removes one. The addresses of
    /// `members` follow the given ones. A secret is never read from its file into a variable.
    pub(crate) fn variables(&self, members: &[String]) -> Vec<(&'static str, Option<OsString>)> {
        let absolute = |file: &Path| path::absolute(file).unwrap_or_else(|_| file.to_owned()).into_os_string();
        let given = self.connect.as_ref().map_or(&[][..], |connect| &connect.value);
        let addresses = given.iter().chain(members.iter().filter(|member| !given.contains(member))).map(|address| {
            let socket = address.strip_prefix(UNIX).map(|socket| absolute(socket.as_ref()));
            socket.map_or_else(|| address.clone(), |socket| format!("{UNIX}{}", socket.display()))
        });
        // The local lab is called without credentials and TLS.
        let used = if given.is_empty() { &Self::default() } else { self };
        let mut variables: Vec<(_, Option<OsString>)> = vec![
            (CONTEXT, None),
            (CONNECT, Some(Vec::from_iter(addresses).join(",").into())),
            (USER, used.user.as_ref().map(|user| user.value.clone().into())),
            (TLS_CA, used.tls_ca.as_ref().map(|file| absolute(&file.value))),
            (CLIENT_CERT, used.client_cert.as_ref().map(|file| absolute(&file.value))),
        ];
        let entry = |(name, value): &(&str, Option<OsString>)| ((*name).to_owned(), (text(value.clone()), own(name)));
        let record: Record = variables.iter().map(entry).collect();
        variables.push((RECORD, serde_json::to_string(&record).ok().map(Into::into)));
        variables.push((SECRET_FILE, env::var_os(SECRET_FILE).map(|file| absolute(file.as_ref()))));
        variables
    }
}

impl ConnectArgs {
    /// Undoes a wrapper's settings if these arguments select a cluster of their own.
    pub(super) fn without_overridden_inheritance(mut self) -> Self {
        let Some((passed, _)) = record().remove(CONNECT) else { return self };
        let is_inherited = self.connect.as_ref().map(|connect| connect.value.join(",")) == passed;
        if !is_inherited || self.context.is_some() {
            self.connect.take_if(|connect| is_inherited && connect.origin == Origin::Environment);
            restore(&mut self.context, CONTEXT);
            restore(&mut self.user, USER);
            restore(&mut self.tls_ca, TLS_CA);
            restore(&mut self.client_cert, CLIENT_CERT);
        }
        self
    }
}

fn restore<T: From<String>>(setting: &mut Option<Given<T>>, name: &str) {
    if setting.as_ref().is_none_or(|given| given.origin == Origin::Environment) {
        *setting = own(name).map(|value| Given { value: value.into(), origin: Origin::Environment });
    }
}

/// The value that a variable would have without any wrapper.
fn own(name: &str) -> Option<String> {
    let current = text(env::var_os(name));
    record().remove(name).filter(|(passed, _)| *passed == current).map_or(current, |(_, own)| own)
}

fn record() -> Record {
    env::var(RECORD).ok().and_then(|json| serde_json::from_str(&json).ok()).unwrap_or_default()
}

fn text(value: Option<OsString>) -> Option<String> {
    value.filter(|value| !value.is_empty()).map(|value| value.to_string_lossy().into_owned())
}
