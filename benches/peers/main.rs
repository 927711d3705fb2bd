//! A closed-loop load generator for etcd and ZooKeeper, with the workloads and JSON output of `synod bench`.
//!
//! ```text
//! peer-load etcd|zookeeper HOST:PORT,... put|get|propose CLIENTS SECONDS [CA.pem]
//! ```
//!
//! With a CA certificate, clients use TLS and authenticate as `root` with the password `secret`.
//!
//! Both systems multiplex requests, so the clients share a few connections, which is their fastest configuration.

use std::error::Error;
use std::process::{self, ExitCode};
use std::time::{Duration, Instant};
use std::{env, fs};

use etcd_client::{Certificate, Compare, CompareOp, ConnectOptions, TlsOptions, Txn, TxnOp};
use tokio::task::JoinSet;
use zookeeper_client::{Acls, CreateMode};

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const USAGE: &str = "usage: peer-load etcd|zookeeper HOST:PORT,... put|get|propose CLIENTS SECONDS [CA.pem]";
// The defaults of `synod bench`.
const VALUE: &[u8] = &[b'v'; 256];
const KEYS: usize = 10_000;
const WARM_UP: Duration = Duration::from_secs(1);

const CONNECTIONS: usize = 8;
/// The number of concurrent requests that create the keys.
const LOADERS: usize = 64;

#[derive(Clone, Copy)]
enum Workload {
    /// Overwrite an existing key.
    Put,
    /// Read a key linearizably.
    Get,
    /// Write a new key unless it exists.
    Propose,
}

#[derive(Clone)]
enum Connection {
    Etcd(Box<etcd_client::KvClient>),
    ZooKeeper(zookeeper_client::Client),
}

impl Connection {
    async fn open(system: &str, address: &str, ca: Option<&str>) -> Result<Self> {
        match system {
            "etcd" => {
                let tls = ca.map(|ca| TlsOptions::new().ca_certificate(Certificate::from_pem(ca)));
                let options = tls.map(|tls| ConnectOptions::new().with_tls(tls).with_user("root", "secret"));
                Ok(Self::Etcd(Box::new(etcd_client::Client::connect([address], options).await?.kv_client())))
            }
            "zookeeper" => Ok(Self::ZooKeeper(match ca {
                None => zookeeper_client::Client::connect(address).await?,
                Some(ca) => {
                    let tls = zookeeper_client::TlsOptions::new().with_pem_ca(ca)?;
                    let connector = zookeeper_client::Client::connector().with_tls(tls);
                    connector.with_auth("digest", b"root:secret").secure_connect(address).await?
                }
            })),
            _ => Err(USAGE.into()),
        }
    }

    /// Writes the key unless it exists, and returns whether it was written.
    async fn create(&mut self, key: &str) -> Result<bool> {
        match self {
            Self::Etcd(client) => {
                let txn = Txn::new()
                    .when([Compare::create_revision(key, CompareOp::Equal, 0)])
                    .and_then([TxnOp::put(key, VALUE, None)])
                    .or_else([TxnOp::get(key, None)]);
                Ok(client.txn(txn).await?.succeeded())
            }
            Self::ZooKeeper(client) => {
                match client.create(key, VALUE, &CreateMode::Persistent.with_acls(Acls::anyone_all())).await {
                    Ok(_) => Ok(true),
                    Err(zookeeper_client::Error::NodeExists) => Ok(false),
                    Err(error) => Err(error.into()),
                }
            }
        }
    }

    async fn put(&mut self, key: &str) -> Result<()> {
        match self {
            Self::Etcd(client) => _ = client.put(key, VALUE, None).await?,
            Self::ZooKeeper(client) => _ = client.set_data(key, VALUE, None).await?,
        }
        Ok(())
    }

    async fn get(&mut self, key: &str) -> Result<()> {
        match self {
            Self::Etcd(client) => _ = client.get(key, None).await?,
            // ZooKeeper's reads may be stale. A pipelined `sync` is its closest equivalent of a linearizable read.
            Self::ZooKeeper(client) => _ = tokio::try_join!(client.sync(key), client.get_data(key))?,
        }
        Ok(())
    }
}

fn key(number: usize) -> String {
    format!("/key-{:08}", number % KEYS)
}

async fn create_keys(connection: &Connection) -> Result<()> {
    let mut loaders = JoinSet::<Result<()>>::new();
    for first in 0..LOADERS {
        let mut connection = connection.clone();
        loaders.spawn(async move {
            for number in (first..KEYS).step_by(LOADERS) {
                connection.create(&key(number)).await?;
            }
            Ok(())
        });
    }
    loaders.join_all().await.into_iter().collect()
}

/// Runs one client until `end`, and returns the latencies of the requests that it sent after `start`.
async fn run_client(
    mut connection: Connection,
    workload: Workload,
    client: usize,
    (start, end): (Instant, Instant),
) -> Result<Vec<Duration>> {
    let mut latencies = Vec::new();
    for sequence in 0.. {
        let sent = Instant::now();
        if sent >= end {
            break;
        }
        // A prime stride spreads the clients over the keys.
        let existing = key(client * 7919 + sequence);
        match workload {
            Workload::Put => connection.put(&existing).await?,
            Workload::Get => connection.get(&existing).await?,
            Workload::Propose => {
                let name = format!("/instance-{}-{client}-{sequence}", process::id());
                if !connection.create(&name).await? {
                    return Err(format!("{name} already exists").into());
                }
            }
        }
        if sent >= start {
            latencies.push(sent.elapsed());
        }
    }
    Ok(latencies)
}

async fn run() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [system, addresses, workload, clients, seconds, ca @ ..] = &arguments[..] else { return Err(USAGE.into()) };
    let addresses: Vec<&str> = addresses.split(',').collect();
    let ca = ca.first().map(fs::read_to_string).transpose()?;

    let workload = match workload.as_str() {
        "put" => Workload::Put,
        "get" => Workload::Get,
        "propose" => Workload::Propose,
        _ => return Err(USAGE.into()),
    };
    let (clients, duration) = (clients.parse::<usize>()?, Duration::try_from_secs_f64(seconds.parse()?)?);

    let mut connections = Vec::new();
    for address in addresses.iter().cycle().take(clients.clamp(1, CONNECTIONS.next_multiple_of(addresses.len()))) {
        connections.push(Connection::open(system, address, ca.as_deref()).await?);
    }
    // An earlier run on this cluster may have created them.
    if !matches!(workload, Workload::Propose) && connections[0].create("/loaded").await? {
        create_keys(&connections[0]).await?;
    }

    let start = Instant::now() + WARM_UP;
    let tasks: JoinSet<_> = (0..clients)
        .zip(connections.iter().cycle())
        .map(|(client, connection)| run_client(connection.clone(), workload, client, (start, start + duration)))
        .collect();
    let mut latencies = tasks.join_all().await.into_iter().collect::<Result<Vec<_>>>()?.concat();
    latencies.sort_unstable();
    let last = latencies.len().checked_sub(1).ok_or("no request completed")?;
    let percentile_ms = |percent: usize| latencies[last * percent / 100].as_secs_f64() * 1e3;
    println!(
        r#"{{"ops_per_second": {:.1}, "p50_ms": {:.3}, "p99_ms": {:.3}}}"#,
        latencies.len() as f64 / duration.as_secs_f64(),
        percentile_ms(50),
        percentile_ms(99)
    );
    Ok(())
}

#[tokio::main]
async fn main() -> ExitCode {
    match run().await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}
