//! Which running cluster is meant: from options, the environment and the context file.
//!
//! An option beats the environment, and that beats the file. A context that `--context` names is an option, too, so it
//! beats the environment. The file's default context is for those who name no address at all: its name and its
//! authorities are for its own nodes.

mod file;
mod show;
#[cfg(test)]
mod tests;
mod why;

use std::env;
use std::path::PathBuf;

use synod::rpc::access::basic;
use synod::rpc::client::{Calling, Identity};

use crate::args::ConnectArgs;
use crate::cluster::{ClusterError, TIMEOUT};
use crate::serve;
use file::ContextFile;

pub(crate) use show::{absolute, print as print_settings, run as show};
pub(crate) use why::{is_absent, is_closed, state_of, why};

/// Where a node of the shell on this machine listens, unless it was told another port.
const LOCAL: &str = "127.0.0.1:8000";
/// The variable with the secret of the user.
const SECRET: &str = "SYNOD_SECRET";

/// A value, and who gave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Given<T> {
    pub(crate) value: T,
    pub(crate) origin: Origin,
}

/// Who gave a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// An option of the command line.
    Option,
    /// A variable of the environment.
    Environment,
    /// The context file.
    File,
    /// The file that lists the members of a node's cluster.
    Cluster,
    /// The program itself.
    Default,
}

impl Origin {
    const fn name(self) -> &'static str {
        match self {
            Self::Option => "option",
            Self::Environment => "environment",
            Self::File => "context file",
            Self::Cluster => "cluster file",
            Self::Default => "default",
        }
    }
}

/// A running cluster, and how it is called.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Connection {
    /// The context that it was taken from.
    pub(crate) context: Option<Given<String>>,
    /// Addresses of some of its nodes; `None` if no running cluster is meant.
    connect: Option<Given<Vec<String>>>,
    user: Option<Given<String>>,
    tls_ca: Option<Given<PathBuf>>,
    client_cert: Option<Given<PathBuf>>,
}

impl Connection {
    /// Which cluster is meant. The default context counts only if `takes_default` is set.
    ///
    /// # Errors
    /// The context file cannot be understood, there is no such context, or options say how to call a cluster, but not which.
    pub(crate) fn find(args: &ConnectArgs, takes_default: bool) -> Result<Self, ClusterError> {
        let takes_default = takes_default && args.connect.is_none() && !args.is_local;
        // A file that is not needed cannot be in the way.
        let file =
            if takes_default || args.context.is_some() { ContextFile::read() } else { Ok(ContextFile::default()) };
        file.and_then(|file| Self::choose(args, &file, takes_default)).map_err(ClusterError::Settings)
    }

    /// The same for commands that only look at a cluster: without any address the one of the shell on this machine.
    pub(crate) fn find_or_local(args: &ConnectArgs) -> Result<Self, ClusterError> {
        let found = Self::find(args, true)?;
        let local = || Given { value: vec![LOCAL.to_owned()], origin: Origin::Default };
        Ok(Self { connect: found.connect.or_else(|| Some(local())), ..found })
    }

    fn choose(args: &ConnectArgs, file: &ContextFile, takes_default: bool) -> Result<Self, String> {
        let default =
            || file.default_context().filter(|_| takes_default).map(|value| Given { value, origin: Origin::File });
        let context = args.context.clone().or_else(default);
        let settings = context.as_ref().map(|context| file.context(&context.value)).transpose()?.unwrap_or_default();
        let is_option = context.as_ref().is_some_and(|context| context.origin == Origin::Option);
        let connect = Some(settings.connect).filter(|addresses| !addresses.is_empty());
        let found = Self {
            connect: strongest(&args.connect, connect, is_option),
            user: strongest(&args.user, settings.user, is_option),
            tls_ca: strongest(&args.tls_ca, settings.tls_ca, is_option),
            client_cert: strongest(&args.client_cert, settings.client_cert, is_option),
            context,
        };
        Ok(found)
    }

    /// The addresses to try, one after the other; `None` if no running cluster is meant.
    ///
    /// # Errors
    /// An option says how to call a cluster, but nothing says which one.
    pub(crate) fn addresses(&self) -> Result<Option<&[String]>, ClusterError> {
        let user = self.user.as_ref().map(|user| ("--user", user.origin));
        let tls_ca = self.tls_ca.as_ref().map(|tls_ca| ("--tls-ca", tls_ca.origin));
        let client_cert = self.client_cert.as_ref().map(|file| ("--client-cert", file.origin));
        let lonely = [user, tls_ca, client_cert].into_iter().flatten().find(|(_, origin)| *origin == Origin::Option);
        match (&self.connect, lonely) {
            (Some(connect), _) => Ok(Some(&connect.value)),
            (None, Some((option, _))) => Err(ClusterError::Settings(format!(
                "{option} is for a cluster that runs: say which one with --connect or --context"
            ))),
            (None, None) => Ok(None),
        }
    }

    /// How to call its nodes.
    ///
    /// # Errors
    /// The secret or the file with the authorities cannot be read.
    pub(crate) fn calling(&self) -> Result<Calling, ClusterError> {
        let user = self.user.as_ref().map(|user| &user.value);
        let authorization = user.map(|user| secret().map(|secret| basic(user, &secret.unwrap_or_default())));
        let authorization = authorization.transpose().map_err(ClusterError::NotOurs)?;
        let authorities = self.tls_ca.as_ref().map(|file| serve::authorities(&file.value));
        let authorities = authorities.transpose().map_err(ClusterError::NotOurs)?;
        let identity =
            self.client_cert.as_ref().filter(|_| authorization.is_none()).map(|Given { value: file, .. }| {
                if authorities.is_none() {
                    return Err("--client-cert needs TLS: give --tls-ca, too".to_owned());
                }
                Identity::read(file).map_err(|error| format!("{}: {error}", file.display()))
            });
        let identity = identity.transpose().map_err(ClusterError::NotOurs)?;
        Ok(Calling { timeout: TIMEOUT, authorization, authorities, identity })
    }
}

/// What counts of what was given directly and what the context says; an option is the strongest.
fn strongest<T: Clone>(given: &Option<Given<T>>, in_context: Option<T>, context_is_option: bool) -> Option<Given<T>> {
    let in_context = in_context.map(|value| Given { value, origin: Origin::File });
    match given {
        Some(given) if context_is_option && given.origin != Origin::Option => {
            in_context.or_else(|| Some(given.clone()))
        }
        Some(given) => Some(given.clone()),
        None => in_context,
    }
}

/// The secret of the user, if there is one.
fn secret() -> Result<Option<String>, String> {
    match env::var(SECRET) {
        Ok(secret) => Ok(Some(secret)),
        Err(env::VarError::NotPresent) => Ok(None),
        Err(env::VarError::NotUnicode(_)) => Err(format!("{SECRET} is no UTF-8 text, and every secret is")),
    }
}
