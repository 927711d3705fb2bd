//! Resolves which running cluster to connect to, from options, the environment and the context file.
//!
//! Options override the environment, which overrides the file. A context selected with `--context` counts as an option.
//! The file's default context applies only when no address is given, because its user and CA are meant for its own
//! nodes.

mod inherited;
#[cfg(test)]
mod tests;

use std::env;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, Command, FromArgMatches};
use synod::rpc::access::basic;
use synod::rpc::client::{Calling, Identity};
use synod_client::environment::contexts::ContextFile;
use synod_client::environment::lab;
pub(crate) use synod_client::environment::{SECRET, secret};

use crate::cluster::args::LocalArgs;
use crate::cluster::{Cluster, ClusterError, TIMEOUT};
use crate::tls;
use synod_client::environment::address::to_called_address;

/// The address of the first node of the shell's local cluster.
pub(crate) fn local_address() -> Result<Given<String>, ClusterError> {
    let is_set = env::var_os("SYNOD_BASE_PORT").is_some_and(|text| !text.is_empty());
    let origin = if is_set { Origin::Environment } else { Origin::Default };
    Ok(Given { value: lab::first_address().map_err(ClusterError::Settings)?, origin })
}

/// A setting's value and its origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Given<T> {
    pub(crate) value: T,
    pub(crate) origin: Origin,
}

/// The source of a setting.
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
    /// The built-in default.
    Default,
}

impl Origin {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Option => "option",
            Self::Environment => "environment",
            Self::File => "context file",
            Self::Cluster => "cluster file",
            Self::Default => "default",
        }
    }
}

/// The connection settings from options and environment variables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConnectArgs {
    pub(crate) connect: Option<Given<Vec<String>>>,
    pub(crate) user: Option<Given<String>>,
    pub(crate) tls_ca: Option<Given<PathBuf>>,
    pub(crate) client_cert: Option<Given<PathBuf>>,
    pub(crate) context: Option<Given<String>>,
    /// Whether an option selects a local cluster instead.
    pub(crate) is_local: bool,
}

/// The same, as clap reads it.
#[derive(clap::Args)]
struct ConnectOptions {
    /// Connect to a running cluster: comma-separated addresses of some of its nodes; the others are discovered.
    /// unix:PATH is a local node's Unix socket, which needs no credentials.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', value_parser = to_called_address)]
    connect: Vec<String>,

    /// The user name; its secret is read from the environment variable SYNOD_SECRET, or from the file that
    /// SYNOD_SECRET_FILE names.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,

    /// Connect with TLS, trusting the CA certificates in this PEM file.
    #[arg(long, value_name = "FILE")]
    tls_ca: Option<PathBuf>,

    /// Authenticate with this PEM certificate instead of --user (TLS only). The private key is read from the same file,
    /// or from the .key file beside it.
    #[arg(long, value_name = "FILE")]
    client_cert: Option<PathBuf>,

    /// Take the remaining settings from this context in config.toml (see 'synod config').
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
}

impl clap::Args for ConnectArgs {
    fn augment_args(command: Command) -> Command {
        ConnectOptions::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        ConnectOptions::augment_args_for_update(command)
    }
}

impl FromArgMatches for ConnectArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let ConnectOptions { connect, user, tls_ca, client_cert, context } = ConnectOptions::from_arg_matches(matches)?;
        let connect = Some(connect).filter(|addresses| !addresses.is_empty());
        let args = Self {
            connect: given(matches, "connect", connect),
            user: given(matches, "user", user),
            tls_ca: given(matches, "tls_ca", tls_ca),
            client_cert: given(matches, "client_cert", client_cert),
            context: given(matches, "context", context),
            is_local: false,
        };
        Ok(args.with_inheritance())
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// The ids of the options.
const OPTIONS: [&str; 5] = ["connect", "user", "tls_ca", "client_cert", "context"];

fn given<T>(matches: &ArgMatches, id: &str, value: Option<T>) -> Option<Given<T>> {
    let is_variable = matches.value_source(id) == Some(ValueSource::EnvVariable);
    let origin = if is_variable { Origin::Environment } else { Origin::Option };
    value.map(|value| Given { value, origin })
}

impl ConnectArgs {
    /// Whether the cluster was selected by a command-line option, as opposed to an environment variable.
    pub(crate) fn is_named_by_option(&self) -> bool {
        let connect = self.connect.as_ref().map(|connect| connect.origin);
        [connect, self.context.as_ref().map(|context| context.origin)].contains(&Some(Origin::Option))
    }

    /// Ignores environment variables that select a running cluster if a command-line option selects a local cluster.
    /// Clap's own conflict check does not distinguish options from variables.
    pub(crate) fn unless_local(&mut self, matches: &ArgMatches) -> Result<(), String> {
        let is_option = |id: &&str| matches.value_source(id) == Some(ValueSource::CommandLine);
        let Some(local) = LocalArgs::OPTIONS.iter().find(|id| is_option(id)) else { return Ok(()) };
        if let Some(running) = OPTIONS.iter().find(|id| is_option(id)) {
            let [local, running] = [local, running].map(|id| id.replace('_', "-"));
            return Err(format!(
                "--{running} applies to a running cluster and cannot be used with --{local}, which configures a local \
                 one"
            ));
        }
        *self = Self { is_local: true, ..Self::default() };
        Ok(())
    }
}

/// The resolved addresses and credentials of a running cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Connection {
    /// The context that supplied the settings.
    pub(crate) context: Option<Given<String>>,
    /// Addresses of some of its nodes; `None` if no running cluster is selected.
    pub(crate) connect: Option<Given<Vec<String>>>,
    pub(crate) user: Option<Given<String>>,
    pub(crate) tls_ca: Option<Given<PathBuf>>,
    pub(crate) client_cert: Option<Given<PathBuf>>,
}

impl Connection {
    /// Resolves the settings. The default context applies only if `takes_default` is set.
    ///
    /// # Errors
    /// The context file is invalid, or has no such context.
    pub(crate) fn find(args: &ConnectArgs, takes_default: bool) -> Result<Self, ClusterError> {
        let takes_default = takes_default && args.connect.is_none() && !args.is_local;
        // The file is read only if needed, so that an invalid one does not block other commands.
        let file =
            if takes_default || args.context.is_some() { ContextFile::read() } else { Ok(ContextFile::default()) };
        file.and_then(|file| Self::choose(args, &file, takes_default)).map_err(ClusterError::Settings)
    }

    /// Like [`Self::find`], for read-only commands: without an address, it selects the shell's local cluster.
    pub(crate) fn find_or_local(args: &ConnectArgs) -> Result<Self, ClusterError> {
        let found = Self::find(args, true)?;
        let local = || local_address().map(|Given { value, origin }| Given { value: vec![value], origin });
        Ok(Self { connect: Some(found.connect.map_or_else(local, Ok)?), ..found })
    }

    /// Connects to the cluster that [`Self::find_or_local`] finds.
    pub(crate) fn open(args: &ConnectArgs) -> Result<Cluster, ClusterError> {
        let connection = Self::find_or_local(args)?;
        Cluster::connect(connection.addresses()?.unwrap_or_default(), &connection.calling()?)
    }

    fn choose(args: &ConnectArgs, file: &ContextFile, takes_default: bool) -> Result<Self, String> {
        let default =
            || file.default_context().filter(|_| takes_default).map(|value| Given { value, origin: Origin::File });
        let context = args.context.clone().or_else(default);
        let settings = context.as_ref().map(|context| file.context(&context.value)).transpose()?.unwrap_or_default();
        let is_option = context.as_ref().is_some_and(|context| context.origin == Origin::Option);
        let connect = Some(settings.connect).filter(|addresses| !addresses.is_empty());
        let found = Self {
            connect: resolve(&args.connect, connect, is_option),
            user: resolve(&args.user, settings.user, is_option),
            tls_ca: resolve(&args.tls_ca, settings.tls_ca, is_option),
            client_cert: resolve(&args.client_cert, settings.client_cert, is_option),
            context,
        };
        Ok(found)
    }

    /// The addresses to try in order; `None` if no running cluster is selected.
    ///
    /// # Errors
    /// A connection option is given without a cluster.
    pub(crate) fn addresses(&self) -> Result<Option<&[String]>, ClusterError> {
        let user = self.user.as_ref().map(|user| ("--user", user.origin));
        let tls_ca = self.tls_ca.as_ref().map(|tls_ca| ("--tls-ca", tls_ca.origin));
        let client_cert = self.client_cert.as_ref().map(|file| ("--client-cert", file.origin));
        let stray = [user, tls_ca, client_cert].into_iter().flatten().find(|(_, origin)| *origin == Origin::Option);
        match (&self.connect, stray) {
            (Some(connect), _) => Ok(Some(&connect.value)),
            (None, Some((option, _))) => Err(ClusterError::Settings(format!(
                "{option} applies to a running cluster; select one with --connect or --context"
            ))),
            (None, None) => Ok(None),
        }
    }

    /// The timeout, credentials and TLS settings for calls to its nodes.
    ///
    /// # Errors
    /// The secret or a certificate file cannot be read.
    pub(crate) fn calling(&self) -> Result<Calling, ClusterError> {
        let user = self.user.as_ref().map(|user| &user.value);
        let authorization = user.map(|user| secret().map(|secret| basic(user, &secret.unwrap_or_default())));
        let authorization = authorization.transpose().map_err(ClusterError::NotOurs)?;
        let authorities = self.tls_ca.as_ref().map(|file| tls::authorities(&file.value));
        let authorities = authorities.transpose().map_err(ClusterError::NotOurs)?;
        let identity =
            self.client_cert.as_ref().filter(|_| authorization.is_none()).map(|Given { value: file, .. }| {
                if authorities.is_none() {
                    return Err("--client-cert requires TLS; add --tls-ca".to_owned());
                }
                Identity::read(file).map_err(|error| format!("{}: {error}", file.display()))
            });
        let identity = identity.transpose().map_err(ClusterError::NotOurs)?;
        Ok(Calling { timeout: TIMEOUT, authorization, authorities, identity })
    }
}

/// Picks between a value given directly and the context's; an option takes precedence.
fn resolve<T: Clone>(given: &Option<Given<T>>, in_context: Option<T>, context_is_option: bool) -> Option<Given<T>> {
    let in_context = in_context.map(|value| Given { value, origin: Origin::File });
    match given {
        Some(given) if context_is_option && given.origin != Origin::Option => {
            in_context.or_else(|| Some(given.clone()))
        }
        Some(given) => Some(given.clone()),
        None => in_context,
    }
}
