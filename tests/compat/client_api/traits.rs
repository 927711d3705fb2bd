//! Requires the traits that the types of `synod-client` implement, including the automatic ones.

use std::fmt::Debug;
use std::hash::Hash;

use synod_client::{
    Builder, Chosen, Client, Committed, Condition, Entry, Error, ErrorKind, EventualPost, FileInfo, KeyEvent, Listing,
    Lock, Operation, Post, PostEvent, Session, Transaction, Watch, Written,
};

fn movable<T: Debug + Send + Unpin + 'static>() {}
fn shareable<T: Debug + Send + Sync + Unpin + 'static>() {}
fn cloneable<T: Clone + Debug + Send + Sync + Unpin + 'static>() {}
fn comparable<T: Clone + Debug + Eq + Send + Sync + Unpin + 'static>() {}
fn copyable<T: Copy>() {}
fn hashable<T: Hash>() {}
fn error<T: std::error::Error>() {}

fn main() {
    movable::<Watch<KeyEvent<String>>>();
    movable::<Watch<PostEvent>>();

    shareable::<Condition>();
    shareable::<Lock>();
    shareable::<Operation>();
    shareable::<Session>();
    shareable::<Transaction>();

    cloneable::<Builder>();
    cloneable::<Client>();
    cloneable::<Committed>();
    cloneable::<Error>();

    comparable::<Chosen<String>>();
    comparable::<Entry<String>>();
    comparable::<ErrorKind>();
    comparable::<EventualPost>();
    comparable::<FileInfo>();
    comparable::<KeyEvent<String>>();
    comparable::<Listing<String>>();
    comparable::<Post>();
    comparable::<PostEvent>();
    comparable::<Written>();

    copyable::<ErrorKind>();
    copyable::<Written>();
    hashable::<ErrorKind>();
    error::<Error>();
    let _: Transaction = Default::default();
}

/// Doubles have no `Eq`.
fn compare_doubles(chosen: Chosen<f64>, entry: Entry<f64>, event: KeyEvent<f64>, listing: Listing<f64>) -> bool {
    chosen == chosen.clone() && entry == entry.clone() && event == event.clone() && listing == listing.clone()
}
