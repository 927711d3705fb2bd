//! The scenarios' clusters, and what an administrator does to them.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value as Json, json};
use synod::rpc::access::basic;
use synod::rpc::client::{Authorities, Calling};
use tempfile::TempDir;

use super::programs::Settings;
use crate::support::cluster::Cluster;
use crate::support::nodes::{Nodes, TIMEOUT, address_of, retry_unavailable};
use crate::support::process::Ran;
use crate::support::shell::Shell;
use crate::support::wait_for;

/// A production cluster, and the settings that connect to it.
pub(super) fn cluster_of(members: &[u32]) -> (Cluster, Settings) {
    let mut cluster = Cluster::new(members.len().try_into().unwrap());
    start(&mut cluster, members);
    let settings = cluster.settings(members);
    (cluster, settings)
}

pub(super) fn start(cluster: &mut Cluster, members: &[u32]) {
    cluster.start(members, members, &["--new"]);
    cluster.wait_until_voting(members);
    cluster.wait_until_ready(members);
}

impl Cluster {
    pub(super) fn settings(&self, nodes: &[u32]) -> Settings {
        Settings::new(nodes.iter().map(|&node| self.contact(node)))
    }

    /// Takes a lock for longer than any test, also from its holder. Returns the token.
    pub(super) fn seize(&self, lock: &str) -> Json {
        self.retry::<Json>(1, "lock.steal", &(lock, "admin", 3_600_000))["token"].take()
    }

    pub(super) fn unlock(&self, lock: &str, token: &Json) {
        self.retry::<Json>(
            1,
            "lock.release",
            &(lock, "admin", token, json!({ "request": format!("unlock-{lock}/1") })),
        );
    }

    /// A lock's row of `lock.list`; null if it is free.
    pub(super) fn lock_row(&self, lock: &str) -> Json {
        self.retry::<Vec<Json>>(1, "lock.list", &()).into_iter().find(|row| row["name"] == lock).unwrap_or_default()
    }

    pub(super) fn has_waiter(&self, lock: &str) -> bool {
        self.lock_row(lock)["queue"].get(0).is_some()
    }

    pub(super) fn wait_for_waiter(&self, lock: &str) {
        wait_for(&format!("a waiter for '{lock}'"), || self.has_waiter(lock));
    }

    /// Replaces a member with a new machine. The old process is left as it is.
    pub(super) fn replace_member(&mut self, old: u32, new: u32, at: u32) {
        self.start(&[new], &[at], &["--join"]);
        self.add(at, new);
        self.remove(at, old);
        self.wait_until_ready(&[new]);
    }
}

/// A CA, and its certificate for 127.0.0.1.
pub(super) struct Certificates(TempDir);

impl Certificates {
    pub(super) fn new() -> Self {
        let certificates = Self(TempDir::new().unwrap());
        certificates.run("certs init");
        certificates.run("certs node n --address 127.0.0.1");
        certificates
    }

    fn run(&self, line: &str) -> String {
        let mut command = Shell::bare().with(line.split(' ')).into_command();
        Ran::run(command.current_dir(&self.0), "").assert_exit(0)[0].to_owned()
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    pub(super) fn ca(&self) -> PathBuf {
        self.path("certs/ca.pem")
    }

    pub(super) fn server(&self) -> Arc<ServerConfig> {
        let certificate = CertificateDer::from_pem_file(self.path("certs/n.pem")).unwrap();
        let key = PrivateKeyDer::from_pem_file(self.path("certs/n.key")).unwrap();
        #[allow(deprecated, reason = "the product uses ring too")]
        let builder = ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
        let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        builder.with_single_cert(vec![certificate], key).unwrap().into()
    }

    /// A production cluster that requires TLS and credentials, and the settings of a user with this role.
    pub(super) fn nodes(&self, count: u16, role: &str) -> (Nodes, Settings) {
        let admin = self.run("credentials add admin --role admin");
        let secret = self.run(&format!("credentials add app --role {role}"));
        self.run("credentials cluster");
        let files = [
            ("--credentials", "credentials.toml"),
            ("--cluster-secret", "cluster.secret"),
            ("--tls-ca", "certs/ca.pem"),
            ("--tls-cert", "certs/n.pem"),
            ("--tls-key", "certs/n.key"),
        ];
        let args: Vec<OsString> =
            files.into_iter().flat_map(|(flag, file)| [flag.into(), self.path(file).into()]).collect();
        let (authorization, authorities) = (Some(basic("admin", &admin)), Authorities::read(&self.ca()).ok());
        let nodes =
            Nodes::with_args(count, false, &args, Calling { authorization, authorities, ..Calling::plain(TIMEOUT) });
        let settings = Settings { tls_ca: Some(self.ca()), user: "app", secret, ..settings_of(&nodes) };
        (nodes, settings)
    }
}

/// Waits until the nodes serve, and returns the settings that connect to them.
pub(super) fn settings_of(nodes: &Nodes) -> Settings {
    for node in nodes.all() {
        retry_unavailable(|| nodes.client(node).call::<_, Json>("kv.get", &("ready",))).unwrap();
    }
    Settings::new(nodes.ports.all().into_iter().map(address_of))
}
