//! Calls any method, writes in batches, and cancels calls.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod_client::{Bytes, Chosen, Client, KeyEvent, Lock, PostEvent, Result, Session, Watch, Written};

const TIMEOUT: Duration = Duration::from_secs(1);

// Each type has only the traits that its calls need, so that a new bound is an error.
#[derive(Serialize)]
struct Sent(PhantomData<*const ()>);

#[derive(Deserialize)]
struct Received(PhantomData<*const ()>);

#[derive(Serialize, Deserialize)]
struct Proposal(PhantomData<*const ()>);

fn call_any_method(client: &Client, params: &[Sent]) -> Result<[Received; 3]> {
    Ok([
        client.call("status", &())?,
        client.call("kv.get", &("color",))?,
        client.call::<[Sent], Received>("a", params)?,
    ])
}

fn cancellable(client: &Client, flag: Arc<AtomicBool>) -> Client {
    client.cancel_on(flag)
}

fn put_many(client: &Client, entries: BTreeMap<String, Sent>, one: &Sent) -> [Vec<Result<Written>>; 2] {
    [client.put_many::<String, Sent>(entries), client.put_many([("color", one)])]
}

fn propose_many(client: &Client, proposals: Vec<(&str, Proposal)>) -> Vec<Result<Chosen<Proposal>>> {
    client.propose_many::<&str, Proposal>(proposals)
}

fn is_lost(lock: &Lock, session: &Session) -> bool {
    lock.wait_until_lost(TIMEOUT) || session.wait_until_lost(TIMEOUT)
}

fn poll(keys: &mut Watch<KeyEvent<String>>, posts: &mut Watch<PostEvent>) -> Result<()> {
    let _: Option<KeyEvent<String>> = keys.next_timeout(TIMEOUT)?;
    let _: Option<PostEvent> = posts.next_timeout(TIMEOUT)?;
    Ok(())
}

fn store_bytes(client: &Client, bytes: Vec<u8>) -> Result<Written> {
    fn value<T: Clone + Debug + Default + Ord + Hash + DeserializeOwned + Send + Sync + Unpin>(_: &T) {}
    let bytes = Bytes(bytes);
    value(&bytes);
    client.put("bytes", &bytes)
}
