//! Credentials and a certificate for the nodes that a benchmark starts.

use std::error::Error;
use std::ffi::OsString;
use std::fs;
use std::path::Path;

use synod::protocol::method::Role;
use synod::rpc::access::{AccessError, add, basic, make_cluster_secret};
use synod::rpc::client::Authorities;

use super::failure::Failure;

const CREDENTIALS: &str = "credentials.toml";

/// The security options for the nodes, and the matching settings for clients. The default has neither credentials nor
/// TLS.
#[derive(Default)]
pub(super) struct Security {
    pub(super) options: Vec<OsString>,
    pub(super) authorization: Option<String>,
    pub(super) authorities: Option<Authorities>,
}

impl Security {
    /// Writes a cluster secret into `dir`, for nodes that serve the users of [`add_user`].
    pub(super) fn with_credentials(dir: &Path, authorization: String) -> Result<Self, AccessError> {
        let secret = dir.join("cluster.secret");
        make_cluster_secret(&secret, || Ok(()))?;
        let options =
            vec!["--credentials".into(), dir.join(CREDENTIALS).into(), "--cluster-secret".into(), secret.into()];
        Ok(Self { options, authorization: Some(authorization), authorities: None })
    }

    /// Writes an administrator's credentials, a cluster secret and a self-signed certificate into `dir`.
    pub(super) fn with_tls(dir: &Path) -> Result<Self, Failure> {
        let write = || -> Result<Self, Box<dyn Error>> {
            let mut security = Self::with_credentials(dir, add_user(dir, "bench", Role::Admin)?)?;
            let generated = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
            let (certificate, key) = (dir.join("node.pem"), dir.join("node.key"));
            fs::write(&certificate, generated.cert.pem())?;
            fs::write(&key, generated.signing_key.serialize_pem())?;
            for (option, file) in [("--tls-cert", &certificate), ("--tls-key", &key), ("--tls-ca", &certificate)] {
                security.options.extend([option.into(), file.into()]);
            }
            Ok(Self { authorities: Some(Authorities::read(&certificate)?), ..security })
        };
        write().map_err(|error| Failure::Unavailable(format!("cannot set up TLS in {}: {error}", dir.display())))
    }
}

/// Adds a user to the credentials in `dir`, and returns its `Authorization` header.
pub(super) fn add_user(dir: &Path, name: &str, role: Role) -> Result<String, AccessError> {
    let mut header = String::new();
    add(&dir.join(CREDENTIALS), name, Some(role), None, false, |secret: &str| {
        header = basic(name, secret);
        Ok(())
    })?;
    Ok(header)
}
