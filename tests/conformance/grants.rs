//! A grant belongs to one acquisition.

use std::time::Duration;

use synod::client::{Client, ErrorKind};

use super::programs::{Kind, each};
use super::setup::cluster_of;
use crate::support::MAX_WAIT;
use crate::support::until;

#[test]
fn threads_that_share_a_lock_enter_one_at_a_time() {
    let (cluster, settings) = cluster_of(&[1]);
    each(settings.connect(), |program| {
        let lock = &program.name;
        let token = cluster.seize(lock);
        let mut waiting = Vec::from([(); 3].map(|()| program.start("lock @ 600")));
        cluster.wait_for_waiter(lock);
        cluster.unlock(lock, &token);
        let mut tokens = Vec::new();
        while !waiting.is_empty() {
            let (index, entered) =
                until("a thread to enter", || (0..waiting.len()).find_map(|at| Some((at, waiting[at].try_report()?))));
            let (holder, token) = (waiting.remove(index), entered.expect(lock).parse::<u64>().unwrap());
            assert_eq!(cluster.lock_row(lock)["token"], token, "{lock}");
            program.fails("lock @ 600 0", Kind::LockBusy);
            waiting.iter().for_each(|other| assert_eq!(other.try_report(), None, "{lock}"));
            holder.leave().ok();
            tokens.push(token);
        }
        assert!(tokens.is_sorted_by(|earlier, later| earlier < later), "{lock}: {tokens:?}");
        assert!(cluster.lock_row(lock).is_null(), "{lock}");
    });
}

#[test]
fn a_thread_that_gives_up_does_not_release_the_grant_of_another() {
    let (cluster, settings) = cluster_of(&[1]);
    each(settings.connect(), |program| {
        let holder = program.enter("lock @ 600 0");
        program.fails("lock @ 600 0", Kind::LockBusy);
        assert!(!cluster.lock_row(&program.name).is_null(), "{}", program.name);
        holder.leave().ok();
    });
}

#[test]
fn a_holder_learns_that_its_lock_was_taken_or_cannot_be_renewed() {
    let (mut cluster, settings) = cluster_of(&[1]);
    let programs = settings.connect();
    let holders = each(&programs, |program| {
        let (robbed, holder) = (program.enter("lock @ 5"), program.enter("lock other-@ 5"));
        let token = cluster.seize(&program.name);
        robbed.fails(&[Kind::LockLost]);
        assert_eq!(cluster.lock_row(&program.name)["token"], token);
        holder
    });
    cluster.kill(&[1]);
    each(holders, |holder| holder.fails(&[Kind::LockLost]));
}

#[test]
fn an_expired_rust_guard_makes_no_call() {
    let (mut cluster, settings) = cluster_of(&[1]);
    let (client, ttl) = (Client::connect(settings.addresses).unwrap(), Duration::from_secs(2));
    let (lock, session) = (client.lock("job", ttl).unwrap(), client.session("me", ttl).unwrap());
    cluster.kill(&[1]);
    assert!(lock.wait_until_lost(MAX_WAIT) && session.wait_until_lost(MAX_WAIT));
    // The client must report the expiry without calling the cluster: such a call would fail as unavailable instead.
    // Dropping a guard takes the same path.
    assert_eq!([lock.release(), session.close()].map(|ended| ended.unwrap_err().kind()), [ErrorKind::Expired; 2]);
}
