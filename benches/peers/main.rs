//! A closed-loop load generator for etcd and ZooKeeper, with the workloads and JSON output of `synod bench`.
//!
//! ```text
//! peer-load etcd|zookeeper HOST:PORT,... WORKLOAD CLIENTS CONNECTIONS WARM-UP SECONDS [CA.pem]
//! ```
//!
//! Each client has one outstanding request, and the clients share the connections evenly. With a CA certificate, they
//! use TLS and authenticate as `root` with the password `secret`.

use std::error::Error;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::process::ExitCode;
use std::time::{Duration, Instant, UNIX_EPOCH};
use std::{env, fs};

use etcd_client::{Certificate, Compare, CompareOp, ConnectOptions, GetOptions, TlsOptions, Txn, TxnOp};
use tokio::task::JoinSet;
use zookeeper_client::{Acls, CreateMode};

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const USAGE: &str = "usage: peer-load etcd|zookeeper HOST:PORT,... put|get|get-local|propose|propose-random \
                     CLIENTS CONNECTIONS WARM-UP SECONDS [CA.pem]";
// The defaults of `synod bench`.
const VALUE: &[u8] = &[b'v'; 256];
const KEYS: u64 = 10_000;

/// Long enough for a cold JVM on a busy machine.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);
const DELETIONS_PER_REQUEST: usize = 500;
/// The number of concurrent requests that create the keys.
const LOADERS: usize = 64;

#[derive(Clone, Copy)]
enum Workload {
    /// Overwrite an existing key.
    Put,
    /// Read a key linearizably.
    Get,
    /// Read a key from the state of one node, which may be stale.
    GetLocal,
    /// Write a new key unless it exists.
    Propose { is_random: bool },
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
            "zookeeper" => {
                let connector = zookeeper_client::Client::connector().with_session_timeout(SESSION_TIMEOUT);
                Ok(Self::ZooKeeper(match ca {
                    None => connector.connect(address).await?,
                    Some(ca) => {
                        let tls = zookeeper_client::TlsOptions::new().with_pem_ca(ca)?;
                        connector.with_tls(tls).with_auth("digest", b"root:secret").secure_connect(address).await?
                    }
                }))
            }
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
            // Not even after `sync`, which the leader serves without contacting a majority.
            Self::ZooKeeper(_) => return Err("ZooKeeper has no linearizable read".into()),
        }
        Ok(())
    }

    async fn read_locally(&mut self, key: &str) -> Result<()> {
        match self {
            Self::Etcd(client) => _ = client.get(key, Some(GetOptions::new().with_serializable())).await?,
            Self::ZooKeeper(client) => _ = client.get_data(key).await?,
        }
        Ok(())
    }

    /// ZooKeeper keeps all keys on its heap and writes them to every snapshot, so they would slow down later runs.
    async fn clean_up(&self, created: &[String]) -> Result<()> {
        let Self::ZooKeeper(client) = self else { return Ok(()) };
        for keys in created.chunks(DELETIONS_PER_REQUEST) {
            let mut writer = client.new_multi_writer();
            keys.iter().try_for_each(|key| writer.add_delete(key, None))?;
            writer.commit().await?;
        }
        Ok(())
    }
}

fn key(number: u64) -> String {
    format!("/bench{:08}", number % KEYS)
}

async fn create_keys(connection: &Connection) -> Result<()> {
    let mut loaders = JoinSet::<Result<()>>::new();
    for first in 0..LOADERS {
        let mut connection = connection.clone();
        loaders.spawn(async move {
            for number in (first as u64..KEYS).step_by(LOADERS) {
                connection.create(&key(number)).await?;
            }
            Ok(())
        });
    }
    loaders.join_all().await.into_iter().collect()
}

/// Runs one client. Returns the latencies of the requests that ended within the window, and all keys that it created.
async fn run_client(
    mut connection: Connection,
    workload: Workload,
    prefix: String,
    window: Range<Instant>,
) -> Result<(Vec<Duration>, Vec<String>)> {
    let (mut latencies, mut created, hasher) = (Vec::new(), Vec::new(), RandomState::new());
    for sequence in 0_u64.. {
        let (sent, random) = (Instant::now(), hasher.hash_one(sequence));
        if sent >= window.end {
            break;
        }
        match workload {
            Workload::Put => connection.put(&key(random)).await?,
            Workload::Get => connection.get(&key(random)).await?,
            Workload::GetLocal => connection.read_locally(&key(random)).await?,
            Workload::Propose { is_random } => {
                let name = if is_random { format!("/bench{random:024}") } else { format!("{prefix}-{sequence:08}") };
                if !connection.create(&name).await? {
                    return Err(format!("{name} already exists").into());
                }
                created.push(name);
            }
        }
        let now = Instant::now();
        if window.contains(&now) {
            latencies.push(now - sent);
        }
    }
    Ok((latencies, created))
}

async fn run() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [system, addresses, workload, clients, connection_count, warm_up, seconds, ca @ ..] = &arguments[..] else {
        return Err(USAGE.into());
    };
    let addresses: Vec<&str> = addresses.split(',').collect();
    let ca = ca.first().map(fs::read_to_string).transpose()?;

    let workload = match workload.as_str() {
        "put" => Workload::Put,
        "get" => Workload::Get,
        "get-local" => Workload::GetLocal,
        "propose" => Workload::Propose { is_random: false },
        "propose-random" => Workload::Propose { is_random: true },
        _ => return Err(USAGE.into()),
    };
    let (clients, duration) = (clients.parse::<usize>()?, Duration::try_from_secs_f64(seconds.parse()?)?);

    let mut connections = Vec::new();
    for address in addresses.iter().cycle().take(connection_count.parse()?) {
        connections.push(Connection::open(system, address, ca.as_deref()).await?);
    }
    let mut first = connections.first().ok_or(USAGE)?.clone();
    // An earlier run on this cluster may have created them.
    if first.create("/loaded").await? {
        create_keys(&first).await?;
    }

    let run = UNIX_EPOCH.elapsed()?.as_micros();
    let start = Instant::now() + Duration::try_from_secs_f64(warm_up.parse()?)?;
    let tasks: JoinSet<_> = (0..clients)
        .zip(connections.iter().cycle())
        .map(|(client, connection)| {
            run_client(connection.clone(), workload, format!("/bench{run:x}-{client}"), start..start + duration)
        })
        .collect();
    let (latencies, created): (Vec<_>, Vec<_>) = tasks.join_all().await.into_iter().collect::<Result<_>>()?;
    first.clean_up(&created.concat()).await?;
    let mut latencies = latencies.concat();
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
