//! The settings of a connection.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use crate::environment::address::to_called_address;
use crate::environment::contexts::Context;
use crate::environment::{self, Fence};
use crate::failover::{DEADLINE, RESPONSE_TIMEOUT};
use crate::node::{Authorities, Calling, Identity, basic};
use crate::{Client, Error, Result};

/// The settings of a [`Client`].
#[derive(Clone)]
#[must_use]
pub struct Builder {
    addresses: Vec<String>,
    authorization: Option<String>,
    tls_ca: Option<PathBuf>,
    client_cert: Option<PathBuf>,
    deadline: Duration,
    fence: Option<Fence>,
}

impl Builder {
    /// Creates a builder with the addresses of some nodes, or of a load balancer: each is `HOST:PORT` or `unix:PATH`.
    pub fn new(addresses: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let addresses = addresses.into_iter().map(Into::into).collect();
        Self { addresses, authorization: None, tls_ca: None, client_cert: None, deadline: DEADLINE, fence: None }
    }

    /// Selects the cluster that the `synod` program selects: that of `SYNOD_CONNECT`, else of `SYNOD_CONTEXT` or the
    /// default context, else the local lab, whose ports begin at `SYNOD_BASE_PORT`. `SYNOD_USER` with `SYNOD_SECRET` or
    /// `SYNOD_SECRET_FILE`, `SYNOD_TLS_CA` and `SYNOD_CLIENT_CERT` apply too. In a program that `synod lock` runs, writes
    /// are fenced by that lock.
    ///
    /// # Errors
    /// A variable is invalid or misspelt, or the context file or the secret cannot be read.
    pub fn from_env() -> Result<Self> {
        let read = || {
            let Context { connect, user, tls_ca, client_cert } = environment::selected()?;
            let builder = Self { tls_ca, client_cert, fence: environment::fence()?, ..Self::new(connect) };
            Ok::<_, String>(match user {
                Some(user) => builder.credentials(&user, &environment::secret()?.unwrap_or_default()),
                None => builder,
            })
        };
        read().map_err(Error::invalid_input)
    }

    /// Authenticates with a user name and its secret.
    pub fn credentials(self, user: &str, secret: &str) -> Self {
        Self { authorization: Some(basic(user, secret)), ..self }
    }

    /// Uses TLS, and trusts only the CA certificates in this PEM file.
    pub fn tls_ca(self, file: impl Into<PathBuf>) -> Self {
        Self { tls_ca: Some(file.into()), ..self }
    }

    /// Authenticates with the certificate in this PEM file, unless there are credentials. The private key is in the same
    /// file, or in the `.key` file beside it.
    pub fn client_cert(self, file: impl Into<PathBuf>) -> Self {
        Self { client_cert: Some(file.into()), ..self }
    }

    /// Sets the time limit of a call with all its retries, and of each page of a listing; 10 s by default. Connecting
    /// may take this long too, or 2 s if that is longer.
    pub fn deadline(self, deadline: Duration) -> Self {
        Self { deadline, ..self }
    }

    /// Connects, and discovers the members.
    ///
    /// # Errors
    /// A setting is invalid, or no node responds.
    pub fn connect(self) -> Result<Client> {
        let Self { addresses, authorization, tls_ca, client_cert, deadline, fence } = self;
        if addresses.is_empty() {
            return Err(Error::invalid_input("no address was given"));
        }
        let check = |address: &String| {
            // What precedes an `@` may be a secret.
            let shown = address.rsplit('@').next().unwrap_or_default();
            to_called_address(address)
                .map_err(|why| Error::invalid_input(format_args!("invalid address {shown:?}: {why}")))
        };
        let addresses = addresses.iter().map(check).collect::<Result<_>>()?;
        if client_cert.is_some() && tls_ca.is_none() {
            return Err(Error::invalid_input("a client certificate requires TLS; set the CA file"));
        }
        let unreadable = |file: &PathBuf, error| Error::invalid_input(format_args!("{}: {error}", file.display()));
        let authorities = tls_ca.map(|file| Authorities::read(&file).map_err(|error| unreadable(&file, error)));
        let identity = client_cert.filter(|_| authorization.is_none());
        let identity = identity.map(|file| Identity::read(&file).map_err(|error| unreadable(&file, error)));
        let (authorities, identity) = (authorities.transpose()?, identity.transpose()?);
        let calling = Calling { timeout: RESPONSE_TIMEOUT, authorization, authorities, identity };
        Client::open(addresses, calling, deadline, fence)
    }
}

// Omits the secret.
impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder").field("addresses", &self.addresses).finish_non_exhaustive()
    }
}
