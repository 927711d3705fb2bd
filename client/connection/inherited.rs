//! The connection that `lock` and `watch` pass to their programs in the environment.
//!
//! Such a command is a *wrapper*. It keeps the variables that the user has set, but makes a relative path absolute. If
//! the user's variables select another cluster than the wrapper uses, the wrapper passes nothing. The passed address,
//! user and certificates are valid only together, so `SYNOD_INHERITED` records them. If the program runs
//! `synod --connect OTHER`, that command ignores all of them.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::path::{self, Path, PathBuf};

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
/// The key in a [`Record`] for all known addresses of the cluster. The user's own `SYNOD_CONNECT` may list only some.
const ADDRESSES: &str = "addresses";
/// The key in a [`Record`] for a local lab's addresses, which `synod` calls without the user's credentials and TLS.
const LAB: &str = "lab";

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
        let addresses = Vec::from_iter(addresses);
        if !self.agrees_with_variables(&addresses) {
            // Undo what an outer wrapper has passed.
            let passed = [CONTEXT, CONNECT, USER, TLS_CA, CLIENT_CERT].into_iter().filter(|name| own(name).is_none());
            return passed.chain([RECORD]).map(|name| (name, None)).collect();
        }
        let word = |name, used: Option<String>| (name, own(name).or(used).map(OsString::from));
        let file = |name, used: &Option<Given<PathBuf>>| {
            let own = own(name).and_then(|_| env::var_os(name)).map(PathBuf::from);
            (name, own.as_ref().or_else(|| Some(&used.as_ref()?.value)).map(|file| absolute(file)))
        };
        // The local lab is called without credentials and TLS.
        let used = if given.is_empty() { &Self::default() } else { self };
        let mut variables = vec![
            word(CONTEXT, None),
            word(CONNECT, Some(addresses.join(","))),
            word(USER, used.user.as_ref().map(|user| user.value.clone())),
            file(TLS_CA, &used.tls_ca),
            file(CLIENT_CERT, &used.client_cert),
        ];
        let entry = |(name, value): &(&str, Option<OsString>)| ((*name).to_owned(), (text(value.clone()), own(name)));
        let mut record: Record = variables.iter().map(entry).collect();
        record.insert(ADDRESSES.to_owned(), (Some(addresses.join(",")), None));
        let lab = if given.is_empty() { Some(addresses.join(",")) } else { passed(LAB) };
        record.insert(LAB.to_owned(), (lab, None));
        variables.extend([(RECORD, serde_json::to_string(&record).ok().map(Into::into)), file(SECRET_FILE, &None)]);
        variables
    }

    /// Whether the user's own variables are meant for this connection's cluster.
    fn agrees_with_variables(&self, addresses: &[String]) -> bool {
        let Some(connect) = &self.connect else {
            return own(CONTEXT).is_none() && own(CONNECT).is_none();
        };
        match (own(CONNECT), own(CONTEXT)) {
            _ if connect.origin == Origin::Environment => true,
            (Some(own), _) => own.split(',').all(|own| addresses.iter().any(|address| address == own)),
            (None, Some(own)) => connect.origin == Origin::File && self.context.iter().any(|it| it.value == own),
            (None, None) => true,
        }
    }
}

impl ConnectArgs {
    /// If these arguments select the wrapper's cluster, adds the other addresses that the wrapper knows. If they select
    /// another cluster, drops the settings that the wrapper has passed.
    pub(super) fn with_inheritance(mut self) -> Self {
        let Some(passed_connect) = passed(CONNECT) else { return self };
        let is_same_context =
            |it: &Given<_>| it.origin == Origin::Environment && passed(CONTEXT).as_ref() == Some(&it.value);
        match self.connect.as_mut().filter(|_| self.context.as_ref().is_none_or(is_same_context)) {
            Some(Given { value, origin: Origin::Environment }) if env::var(CONNECT).as_ref() == Ok(&passed_connect) => {
                *value = passed(ADDRESSES).unwrap_or(passed_connect).split(',').map(str::to_owned).collect();
            }
            Some(connect) if connect.value.join(",") == passed_connect => {}
            _ => self.undo_inheritance(),
        }
        if self.connect.as_ref().is_some_and(|connect| Some(connect.value.join(",")) == passed(LAB)) {
            self.user.take_if(|user| user.origin == Origin::Environment);
            self.tls_ca.take_if(|file| file.origin == Origin::Environment);
            self.client_cert.take_if(|file| file.origin == Origin::Environment);
        }
        self
    }

    /// Drops the settings that a wrapper has passed, unless an option or the user's own variables select a cluster.
    pub(crate) fn without_inherited_cluster(mut self) -> Self {
        if !self.is_named_by_option() && own(CONNECT).is_none() && own(CONTEXT).is_none() {
            self.undo_inheritance();
        }
        self
    }

    fn undo_inheritance(&mut self) {
        self.connect.take_if(|connect| connect.origin == Origin::Environment && own(CONNECT).is_none());
        restore(&mut self.context, CONTEXT);
        restore(&mut self.user, USER);
        restore(&mut self.tls_ca, TLS_CA);
        restore(&mut self.client_cert, CLIENT_CERT);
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

fn passed(name: &str) -> Option<String> {
    record().remove(name)?.0
}

fn record() -> Record {
    env::var(RECORD).ok().and_then(|json| serde_json::from_str(&json).ok()).unwrap_or_default()
}

fn text(value: Option<OsString>) -> Option<String> {
    value.filter(|value| !value.is_empty()).map(|value| value.to_string_lossy().into_owned())
}
