//! Gives the tests' nodes and clients TLS and credentials, if `SYNOD_TEST_TLS` names a directory for their files.
//!
//! `tests/slow` sets it for a second run of the tests of failover, recovery and membership.

use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use synod::rpc::access::basic;
use synod::rpc::client::{Authorities, Calling, Client};
use synod::rpc::raw_connection::{RawConnection, request_head};
use tempfile::TempDir;

use super::nodes::{SYNOD, TIMEOUT, address_of};
use super::process::Ran;

/// The directory of this process's files, and the secret of `admin`.
static FILES: LazyLock<Option<(PathBuf, String)>> = LazyLock::new(|| {
    let dir = TempDir::new_in(std::env::var_os("SYNOD_TEST_TLS")?).unwrap().keep();
    let run =
        |line: &str| Ran::run(Command::new(SYNOD).current_dir(&dir).args(line.split(' ')), "").success()[0].to_owned();
    let [secret, ..] =
        ["credentials add admin --role admin", "credentials cluster", "certs init", "certs node n --address 127.0.0.1"]
            .map(run);
    Some((dir, secret))
});

/// The environment of nodes and of the commands that call them.
pub(crate) fn variables() -> Vec<(&'static str, PathBuf)> {
    let Some((dir, secret)) = &*FILES else { return Vec::new() };
    vec![
        ("SYNOD_CREDENTIALS", dir.join("credentials.toml")),
        ("SYNOD_CLUSTER_SECRET", dir.join("cluster.secret")),
        ("SYNOD_TLS_CA", dir.join("certs/ca.pem")),
        ("SYNOD_TLS_CERT", dir.join("certs/n.pem")),
        ("SYNOD_TLS_KEY", dir.join("certs/n.key")),
        ("SYNOD_USER", "admin".into()),
        ("SYNOD_SECRET", secret.into()),
    ]
}

pub(crate) fn calling(timeout: Duration) -> Calling {
    let Some((dir, secret)) = &*FILES else { return Calling::plain(timeout) };
    let authorities = Some(Authorities::read(&dir.join("certs/ca.pem")).unwrap());
    Calling { authorization: Some(basic("admin", secret)), authorities, ..Calling::plain(timeout) }
}

pub(crate) fn client(address: &str, timeout: Duration) -> Client {
    Client::calling(address, &calling(timeout))
}

/// The body of the response to `GET path`, whatever its status.
pub(crate) fn page(port: u16, path: &str) -> String {
    let (address, calling) = (address_of(port), calling(TIMEOUT));
    let mut connection =
        RawConnection::open(address.parse().unwrap(), TIMEOUT).unwrap().secured(&address, &calling).unwrap();
    let authorization = calling.authorization.map(|value| format!("Authorization: {value}"));
    let headers = Vec::from_iter(authorization.as_deref().into_iter().chain(["Host: localhost"]));
    connection.send(request_head("GET", path, &headers).as_bytes()).unwrap();
    String::from_utf8(connection.receive_reply().unwrap().body.to_vec()).unwrap()
}
