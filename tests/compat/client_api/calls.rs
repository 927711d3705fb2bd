//! Calls every function of `synod-client`. Each result has an explicit type, so that a changed signature is an error.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_client::{
    Builder, Chosen, Client, Committed, Condition, Entry, Error, ErrorKind, EventualPost, FileInfo, KeyEvent, Listing,
    Lock, Operation, Post, PostEvent, Result, Session, Transaction, Watch, Written,
};

const TTL: Duration = Duration::from_secs(30);

// Each type has only the traits that its calls need, so that a new bound is an error.
#[derive(Serialize)]
struct Sent(PhantomData<*const ()>);

#[derive(Deserialize)]
struct Received(PhantomData<*const ()>);

#[derive(Deserialize)]
struct Watched(Cell<u32>);

#[derive(Serialize, Deserialize)]
struct Proposal(PhantomData<*const ()>);

fn connect(addresses: Vec<String>, list: &str) -> Result<[Client; 5]> {
    Ok([
        Client::connect(["127.0.0.1:8000"])?,
        Client::connect(list.split(','))?,
        Client::connect(&addresses)?,
        Client::connect(addresses)?,
        Client::from_env()?,
    ])
}

fn connect_securely(addresses: Vec<String>, user: &str, secret: &str) -> Result<[Client; 3]> {
    let builder: Builder = Builder::new(["10.0.0.1:7001", "10.0.0.2:7001"]);
    let from_env: Builder = Builder::from_env()?;
    Ok([
        builder.credentials(user, secret).tls_ca("ca.pem").client_cert("alice.pem").deadline(TTL).connect()?,
        Builder::new(addresses).tls_ca(PathBuf::from("ca.pem")).client_cert(PathBuf::from("alice.pem")).connect()?,
        from_env.tls_ca(Path::new("ca.pem")).client_cert(Path::new("alice.pem")).connect()?,
    ])
}

fn connect_through_the_facade() -> Result<Client> {
    use synod::client::Client as Exported;
    Exported::from_env()
}

fn choose(client: &Client, proposal: &Proposal) -> Result<(Proposal, bool)> {
    let _: Option<Received> = client.decided::<Received>("color")?;
    let Chosen { value, is_yours, .. } = client.propose::<Proposal>("color", proposal)?;
    Ok((value, is_yours))
}

fn write_keys(client: &Client, value: &Sent) -> Result<(u64, u64)> {
    let _: Written = client.put::<Sent>("key", value)?;
    let _: Written = client.put::<str>("key", "unsized")?;
    let _: Written = client.put("key", &BTreeMap::from([("replicas", 3)]))?;
    let _: Written = client.put_with_ttl::<Sent>("key", value, TTL)?;
    let _: Written = client.put_with_ttl::<str>("key", "unsized", TTL)?;
    let _: Written = client.compare_and_set::<str>("key", 0_u64, "unsized")?;
    let _: i64 = client.increment("runs", -1_i64)?;
    let _: bool = client.delete("key")?;
    let _: u64 = client.delete_prefix("jobs/")?;
    let Written { version, revision, .. } = client.compare_and_set::<Sent>("key", 1_u64, value)?;
    Ok((version, revision))
}

fn read_key(client: &Client) -> Result<Option<(String, Received, u64)>> {
    Ok(client.get::<Received>("key")?.map(|Entry { key, value, version, .. }| (key, value, version)))
}

fn list_keys(client: &Client) -> Result<(Vec<Entry<Received>>, u64)> {
    let Listing { entries, revision, .. } = client.list::<Received>("jobs/")?;
    Ok((entries, revision))
}

/// A watch borrows neither the client nor the prefix.
fn watch_keys(client: Client, prefix: String) -> Result<Watch<KeyEvent<Watched>>> {
    let revision: u64 = client.revision()?;
    Ok(client.watch::<Watched>(&prefix, revision))
}

fn follow_keys(watch: Watch<KeyEvent<Watched>>) -> thread::JoinHandle<Result<()>> {
    thread::spawn(move || {
        for event in watch {
            let KeyEvent { key, value, revision, .. } = event?;
            let _: (String, Option<Watched>, u64) = (key, value, revision);
        }
        Ok(())
    })
}

/// A transaction borrows neither keys nor values.
fn build_transaction(key: String, value: Sent) -> Transaction {
    let conditions: [Condition; 5] = [
        Condition::exists(&key),
        Condition::absent(&key),
        Condition::version(&key, 1_u64),
        Condition::value::<Sent>(&key, &value),
        Condition::value::<str>(&key, "unsized"),
    ];
    let operations: [Operation; 8] = [
        Operation::get(&key),
        Operation::put::<Sent>(&key, &value),
        Operation::put::<str>(&key, "unsized"),
        Operation::delete(&key),
        Operation::delete_prefix(&key),
        Operation::increment(&key, -1_i64),
        Operation::append_to_file("notes", "line"),
        Operation::post("text"),
    ];
    let transaction = conditions.into_iter().fold(Transaction::new(), Transaction::when);
    operations.into_iter().fold(transaction, Transaction::then).otherwise(Operation::get(&key))
}

fn commit(client: &Client, transaction: Transaction) -> Result<(bool, u64, Option<Received>)> {
    let committed: Committed = client.commit(transaction)?;
    let Committed { succeeded, revision, .. } = committed;
    Ok((succeeded, revision, committed.value::<Received>(0_usize)?))
}

/// A lock borrows neither the client nor its name.
fn acquire(client: Client, name: String) -> Result<Lock> {
    let lock: Option<Lock> = client.try_lock(&name, TTL, Duration::ZERO)?;
    lock.map_or_else(|| client.lock(&name, TTL), Ok)
}

fn hold(lock: Lock) -> Result<()> {
    let _: (u64, &Client, Option<Duration>) = (lock.token(), lock.fenced(), lock.valid_for());
    Lock::release(lock)
}

const fn fence(lock: &Lock) -> (u64, &Client) {
    (lock.token(), lock.fenced())
}

/// A session borrows neither the client nor its name.
fn open_session(client: Client, name: String) -> Result<Session> {
    client.session(&name, TTL)
}

fn register(session: Session, value: &Sent) -> Result<()> {
    let _: Written = session.put::<Sent>("workers/7", value)?;
    let _: Written = session.put::<str>("workers/7", "unsized")?;
    let _: Option<Duration> = session.valid_for();
    Session::close(session)
}

const fn session_id(session: &Session) -> u64 {
    session.id()
}

fn use_files(client: &Client) -> Result<Vec<(String, u64, u64)>> {
    let () = client.create_file("notes")?;
    let () = client.append_to_file("notes", "line")?;
    let _: String = client.read_file("notes")?;
    let () = client.delete_file("notes")?;
    let files: Vec<FileInfo> = client.files()?;
    Ok(files.into_iter().map(|FileInfo { name, lines, bytes, .. }| (name, lines, bytes)).collect())
}

fn use_replicated_board(client: &Client) -> Result<Vec<(u64, String)>> {
    let id: u64 = client.post("hello")?;
    let () = client.modify_post(id, "hi")?;
    let () = client.delete_post(id)?;
    let posts: Vec<Post> = client.posts()?;
    Ok(posts.into_iter().map(|Post { id, text, .. }| (id, text)).collect())
}

fn next_post(client: &Client) -> Result<Option<(u64, Option<String>, u64)>> {
    let mut watch: Watch<PostEvent> = client.watch_posts(0_u64);
    let event: Option<Result<PostEvent>> = watch.next();
    Ok(event.transpose()?.map(|PostEvent { id, text, revision, .. }| (id, text, revision)))
}

fn use_eventual_board(client: &Client) -> Result<Vec<(String, String)>> {
    let id: String = client.post_eventually("hello")?;
    let () = client.modify_eventual_post(&id, "hi")?;
    let () = client.delete_eventual_post(&id)?;
    let posts: Vec<EventualPost> = client.eventual_posts()?;
    Ok(posts.into_iter().map(|EventualPost { id, text, .. }| (id, text)).collect())
}

const fn classify(error: &Error) -> (ErrorKind, Option<i32>) {
    (error.kind(), error.fault_code())
}

fn should_retry(error: &Error) -> bool {
    let _: Option<&str> = error.request_id();
    match error.kind() {
        ErrorKind::Unavailable | ErrorKind::Conflict => true,
        ErrorKind::OutcomeUnknown
        | ErrorKind::InvalidInput
        | ErrorKind::WrongType
        | ErrorKind::PermissionDenied
        | ErrorKind::NotFound
        | ErrorKind::AlreadyExists
        | ErrorKind::Expired
        | ErrorKind::Retired
        | ErrorKind::LimitExceeded
        | ErrorKind::HistoryLost
        | ErrorKind::OtherCluster
        | ErrorKind::Rejected => false,
        _ => error.is_definite(),
    }
}

fn box_error(result: Result<()>) -> std::result::Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let result: std::result::Result<(), Error> = result;
    Ok(result?)
}
