//! `synod bench flood`: the service that legitimate clients get while many other connections flood the leader.
//!
//! Each kind of flood runs in turn, after a baseline without any. During each, clients whose secret the leader has
//! cached send requests continuously, and new clients send one request each, on a new connection and with a secret that
//! the leader has to hash. Floods use different source addresses from legitimate clients.
//!
//! | File | Contents |
//! |---|---|
//! | `connections` | the connections of the flood |
//! | `honest` | the clients that are measured |
//! | `rows` | the output |

mod connections;
mod honest;
mod rows;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use connections::{Flood, KNOWN, Kind};
use honest::Honest;
use rows::Row;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use synod::api::Version;
use synod::protocol::method::Role;
use synod::rpc::access::AccessError;

use super::failure::{Failure, Interrupted};
use super::measured::Measurements;
use super::security::{Security, add_user};
use super::testbed::{self, Testbed};
use crate::bench::args::FloodArgs;
use crate::cluster::Mode;
use crate::process::Source;
use crate::status::Status;

/// Descriptors that this process needs besides those of the connections.
const OTHER_DESCRIPTORS: u64 = 64;

/// The sampling interval of the leader's memory use.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The `Authorization` headers of the honest clients.
struct Credentials {
    /// The header of the user whose secret the leader caches before the measurement.
    known: String,
    /// The headers of the users that the leader has not seen yet. Each of these users calls once.
    new: Vec<String>,
}

/// Measures the baseline, and then each kind of flood.
pub(super) fn run(args: &FloodArgs, interrupted: &AtomicBool) -> Result<Status, Failure> {
    let kinds = [
        (Kind::Idle, args.idle),
        (Kind::Slow, args.slow),
        (Kind::Guessing, args.guessing),
        // The long-poll flood runs last, because a node may hold a poll's resources until the poll times out.
        (Kind::Polling, args.polling),
    ];
    let most = kinds.iter().map(|&(_, count)| count).max().unwrap_or_default();
    let needed = u64::from(most) + u64::from(args.clients) + u64::from(args.newcomers) + OTHER_DESCRIPTORS;
    let limit = raised_limit(needed, getrlimit(Resource::Nofile)).map_err(Failure::Usage)?;
    let kinds: Vec<_> = kinds.into_iter().filter(|&(_, count)| count > 0).collect();

    let data = testbed::directory(&args.own)?;
    let calls = args.newcomers as usize * (1 + kinds.len());
    let (mut credentials, security) =
        Credentials::make(data.path(), calls).map_err(|error| Failure::Unavailable(error.to_string()))?;
    let testbed = Testbed::start_in(data, &args.own, Mode::Production, security)?;
    // Raise the descriptor limit only after the nodes have started, so that they do not inherit it.
    setrlimit(Resource::Nofile, limit).map_err(|error| {
        Failure::Unavailable(format!("cannot raise the file descriptor limit to {needed}: {error}"))
    })?;

    let baseline = measure(&testbed, args, None, &mut credentials, interrupted)?;
    rows::print_baseline(args, &baseline);
    let mut flooded = Vec::new();
    for kind in kinds {
        let row = measure(&testbed, args, Some(kind), &mut credentials, interrupted)?;
        rows::print_flood(args, &baseline, &row);
        flooded.push(row);
    }
    rows::print_json(args, &baseline, &flooded);
    Ok(if baseline.known.operations == 0 { Status::Unavailable } else { Status::Done })
}

/// The limit that allows `needed` open file descriptors, unless the hard limit is lower.
fn raised_limit(needed: u64, limit: Rlimit) -> Result<Rlimit, String> {
    match limit.maximum {
        Some(maximum) if maximum < needed => Err(format!(
            "these connections need {needed} file descriptors, but the hard limit is {maximum}; use fewer \
             connections, or raise the limit (ulimit -Hn)"
        )),
        maximum => Ok(Rlimit { current: limit.current.map(|current| current.max(needed)), maximum }),
    }
}

impl Credentials {
    /// Creates the users, and writes the nodes' credential files.
    fn make(data: &Path, new: usize) -> Result<(Self, Security), AccessError> {
        let known = add_user(data, KNOWN, Role::Admin)?;
        let new =
            (0..new).map(|number| add_user(data, &format!("new-{number}"), Role::Client)).collect::<Result<_, _>>()?;
        let security = Security::with_credentials(data, known.clone())?;
        Ok((Self { known, new }, security))
    }
}

/// Measures during a flood of this kind and number of connections.
fn measure(
    testbed: &Testbed,
    args: &FloodArgs,
    kind: Option<(Kind, u32)>,
    credentials: &mut Credentials,
    interrupted: &AtomicBool,
) -> Result<Row, Failure> {
    let leader = testbed.nodes.wait_for_leader(None, None, interrupted)?;
    let address = testbed.nodes.address(leader);
    let version = testbed.nodes.setup_client(leader).call::<_, Version>("synod.version", &());
    let version = version.map_err(|error| Failure::Unavailable(format!("{}: {error}", testbed.nodes.port(leader))))?;
    let honest = Honest::prepare(address, &credentials.known)?;
    let new = credentials.new.split_off(credentials.new.len() - args.newcomers as usize);
    let before = Source::NATIVE.resident_kib(version.process);
    let flood = kind.map(|(kind, count)| Flood::open(kind, count as usize, address, &credentials.known, interrupted));
    let flood = flood.transpose()?;
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        let (honest, stop) = (&honest, &stop);
        let flood = flood.map(|flood| scope.spawn(move || flood.run_until(stop)));
        let (begin, length) = (Instant::now(), Duration::from_secs_f64(args.seconds));
        let end = begin + length;
        let known: Vec<_> =
            (0..args.clients).map(|_| scope.spawn(move || honest.call_until(end, interrupted))).collect();
        let arrival = |number: u32| begin + length.mul_f64(f64::from(number) / f64::from(args.newcomers));
        let new: Vec<_> = (0..)
            .zip(&new)
            .map(|(number, header)| {
                let at = arrival(number);
                scope.spawn(move || honest.call_once(header, at, interrupted))
            })
            .collect();
        let mut most = before;
        while Instant::now() < end && !interrupted.load(Ordering::Relaxed) {
            most = most.max(Source::NATIVE.resident_kib(version.process));
            thread::sleep(POLL_INTERVAL);
        }
        let got = join_all(known).and_then(|known| Ok((known, join_all(new)?)));
        stop.store(true, Ordering::Relaxed);
        let held = flood.map(ScopedJoinHandle::join).transpose();
        let held = held.map_err(|_| Failure::Refused("the flood thread panicked".to_owned()))?;
        interrupted.check()?;
        let (known, new) = got?;
        let grown_kib = before.zip(most).map(|(before, most)| most - before);
        Ok(Row { kind, held: held.unwrap_or_default(), known, new, grown_kib })
    })
}

/// Joins the client threads, and merges their measurements.
fn join_all(clients: Vec<ScopedJoinHandle<'_, Result<Measurements, Failure>>>) -> Result<Measurements, Failure> {
    let mut all = Measurements::new()?;
    for client in clients {
        all.add(client.join().map_err(|_| Failure::Refused("a client thread panicked".to_owned()))??)?;
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptor_limit_is_raised_only_within_the_hard_limit() {
        let limit = |current, maximum| Rlimit { current, maximum };
        let current = |needed, limit| raised_limit(needed, limit).map(|limit| limit.current);
        assert_eq!(current(5000, limit(Some(1024), Some(20_000))), Ok(Some(5000)));
        assert_eq!(current(500, limit(Some(1024), Some(20_000))), Ok(Some(1024)));
        assert_eq!(current(5000, limit(Some(1024), None)), Ok(Some(5000)));
        assert_eq!(current(5000, limit(None, None)), Ok(None));
        let why = current(5000, limit(Some(1024), Some(4096))).unwrap_err();
        assert!(why.contains("5000") && why.contains("4096"), "{why}");
    }
}
