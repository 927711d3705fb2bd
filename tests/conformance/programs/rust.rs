//! The program in Rust: each thread has a clone of one client.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use serde::de::IgnoredAny;
use synod::client::{Builder, Client, Error, ErrorKind};

use super::{Control, Driver, Failure, Kind, Report, Settings, Signal};

const TTL: Duration = Duration::from_secs(60);

pub(super) struct Rust {
    builder: Builder,
    client: Arc<OnceLock<Result<Client, Error>>>,
}

impl Rust {
    pub(super) fn new(settings: &Settings, user: &str) -> Self {
        let builder = Builder::new(&settings.addresses).deadline(settings.deadline).credentials(user, &settings.secret);
        Self { builder: settings.tls_ca.iter().fold(builder, Builder::tls_ca), client: Arc::default() }
    }
}

impl Driver for Rust {
    fn start(&self, command: &str, reports: Sender<Report>) -> Control {
        let (builder, client, command) = (self.builder.clone(), self.client.clone(), command.to_owned());
        let (leave, left) = channel();
        let cancel = Cancel(Arc::default());
        let is_cancelled = cancel.0.clone();
        thread::spawn(move || {
            let client = client.get_or_init(|| builder.connect()).clone().map_err(Failure::from);
            _ = reports.send(client.and_then(|client| run(&client.cancel_on(is_cancelled), &command, &reports, &left)));
        });
        let mut cancel = Some(cancel);
        Box::new(move |signal| match signal {
            Signal::Leave => _ = leave.send(()),
            Signal::Cancel => drop(cancel.take()),
        })
    }
}

/// Cancels a command when dropped, so that no wait outlasts its test.
struct Cancel(Arc<AtomicBool>);

impl Drop for Cancel {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn run(client: &Client, command: &str, reports: &Sender<Report>, left: &Receiver<()>) -> Report {
    let seconds = |word: &str| Duration::from_secs(word.parse().unwrap());
    match command.split(' ').collect::<Vec<_>>()[..] {
        ["get", key] => return Ok(client.get(key)?.map(|entry| entry.value).unwrap_or_default()),
        ["incr", key] => return Ok(client.increment(key, 1)?.to_string()),
        ["read", file] => return Ok(client.read_file(file)?),
        ["put", key, text] => _ = client.put(key, text)?,
        ["cas", key, version, text] => _ = client.compare_and_set(key, version.parse().unwrap(), text)?,
        ["create", file] => client.create_file(file)?,
        ["append", file, line] => client.append_to_file(file, line)?,
        ["register", "write", name, text] => client.call("register.write", &(name, text)).map(|_: IgnoredAny| ())?,
        ["put-stale", key] => {
            let stale = client.lock(key, TTL)?.fenced().clone();
            stale.put(key, "stale")?;
        }
        ["lock-briefly", name] => drop(client.lock(name, TTL)?),
        ["lock", name, ttl, ref wait @ ..] => {
            let busy = Failure { kind: Kind::LockBusy, message: String::new(), request_id: None };
            let lock = match wait {
                [wait] => client.try_lock(name, seconds(ttl), seconds(wait))?.ok_or(busy)?,
                _ => client.lock(name, seconds(ttl))?,
            };
            _ = reports.send(Ok(lock.token().to_string()));
            while left.try_recv() == Err(TryRecvError::Empty) {
                if lock.wait_until_lost(Duration::from_millis(20)) {
                    return Err(Failure { kind: Kind::LockLost, message: String::new(), request_id: None });
                }
            }
            lock.release()?;
        }
        ["watch", key, revision, ref wait @ ..] => {
            let mut watch = client.watch::<i64>(key, revision.parse().unwrap());
            let mut next = || match wait {
                [wait] => watch.next_timeout(seconds(wait)),
                _ => watch.next().transpose(),
            };
            while let Some(event) = next()? {
                _ = reports.send(Ok(event.value.unwrap().to_string()));
            }
        }
        ["watch-connection", key] => {
            let states = reports.clone();
            for event in client.watch::<i64>(key, 0).on_connection(move |is_up| _ = states.send(Ok(is_up.to_string())))
            {
                _ = reports.send(Ok(event?.value.unwrap().to_string()));
            }
        }
        ["put-many", prefix, puts, keys, bytes] => {
            let [puts, keys, bytes] = [puts, keys, bytes].map(|word| word.parse::<usize>().unwrap());
            let pairs = (0..puts).map(|n| (format!("{prefix}{}", n % keys), format!("{n}{}", "x".repeat(bytes))));
            client.put_many(pairs).into_iter().try_for_each(|result| result.map(drop))?;
        }
        _ => panic!("unknown command '{command}'"),
    }
    Ok(String::new())
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let kind = match error.kind() {
            _ if !error.is_definite() => Kind::Unknown,
            ErrorKind::Unavailable => Kind::Unavailable,
            ErrorKind::PermissionDenied => Kind::Forbidden,
            ErrorKind::Conflict => Kind::Conflict,
            ErrorKind::NotFound => Kind::NotFound,
            ErrorKind::AlreadyExists => Kind::Exists,
            ErrorKind::LimitExceeded => Kind::TooLarge,
            ErrorKind::HistoryLost => Kind::HistoryLost,
            ErrorKind::OtherCluster => Kind::OtherCluster,
            ErrorKind::Expired => Kind::LockLost,
            ErrorKind::Cancelled => Kind::Cancelled,
            _ => Kind::Rejected,
        };
        Self { kind, message: error.to_string(), request_id: error.request_id().map(str::to_owned) }
    }
}
