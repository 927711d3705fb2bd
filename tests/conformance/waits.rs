//! Only the user ends a wait: by a deadline, or by cancelling it.

use super::programs::{Kind, Language, Program, each};
use super::setup::cluster_of;
use crate::support::cluster::THREE;

#[test]
fn waits_outlast_an_outage_unless_the_user_ends_them() {
    let (mut cluster, settings) = cluster_of(&THREE);
    let programs = settings.connect();
    let queue = |program: &Program, lock: &str, wait: &str| {
        let lock = format!("{lock}-{}", program.name);
        let (token, task) = (cluster.seize(&lock), program.start(&format!("lock {lock} 600{wait}")));
        cluster.wait_for_waiter(&lock);
        (lock, token, task)
    };
    programs[0].ok("incr n");
    let locks = each(&programs, |program| [queue(program, "forever", ""), queue(program, "hour", " 3600")]);
    let watches = each(&programs, |program| ["watch n 0", "watch n 0 3600"].map(|watch| program.enter(watch)));
    let to_cancel = each(&programs, |program| (program, queue(program, "cancelled", "").2, program.enter("watch n 0")));

    // The outage outlasts a call that begins after it.
    cluster.kill(&[2, 3]);
    each(to_cancel, |(program, lock, watch)| {
        let (brief_lock, brief_watch) = (program.start("lock free-@ 5 1"), program.start("watch quiet 0 1"));
        let lock = lock.cancel();
        watch.cancel().fails(&[Kind::Cancelled]);
        program.fails("get k", Kind::Unavailable);
        lock.fails(&[Kind::Cancelled]);
        // Neither may claim to know the state: that the lock is held, or that nothing has changed.
        brief_lock.fails(&[Kind::Unavailable, Kind::Unknown]);
        brief_watch.fails(&[Kind::Unavailable]);
    });
    // Now every address refuses connections.
    cluster.kill(&[1]);
    each(&programs, |program| program.fails("get k", Kind::Unavailable));

    cluster.start(&THREE, &THREE, &[]);
    cluster.wait_until_ready(&THREE);
    programs[0].ok("incr n");
    each(watches.into_iter().flatten(), |watch| watch.yields(2));
    each(locks.into_iter().flatten(), |(lock, token, waiter)| {
        assert_eq!(waiter.try_report(), None, "{lock}");
        cluster.unlock(&lock, &token);
        waiter.ok();
        waiter.leave().ok();
    });
}

#[test]
fn a_wait_that_times_out_or_is_cancelled_leaves_the_queue() {
    let (cluster, settings) = cluster_of(&[1]);
    each(settings.connect(), |program| {
        let lock = &program.name;
        cluster.seize(lock);
        program.fails("lock @ 600 2", Kind::LockBusy);
        assert!(!cluster.has_waiter(lock), "{lock}");

        let waiter = program.start("lock @ 600");
        cluster.wait_for_waiter(lock);
        waiter.cancel().fails(&[Kind::Cancelled]);
        assert!(!cluster.has_waiter(lock), "{lock}");
    });
}

#[test]
fn a_watch_times_out_or_is_cancelled_without_affecting_others() {
    let (_cluster, settings) = cluster_of(&[1]);
    each(settings.connect(), |program| {
        program.ok("incr @");
        let [cancelled, other] = [(); 2].map(|()| program.enter("watch @ 0"));
        program.start("watch quiet 0 2").yields("");
        cancelled.cancel().fails(&[Kind::Cancelled]);
        other.yields(program.ok("incr @"));
    });
}

/// `admin::operators::waits` checks the shell's messages.
#[test]
fn a_watch_reports_each_outage_and_its_end_once() {
    let (mut cluster, settings) = cluster_of(&THREE);
    let programs = [Language::Rust, Language::Python].map(|language| settings.program(language));
    programs[0].ok("incr n");
    let watches = each(&programs, |program| program.enter("watch-connection n"));
    for down in [&THREE[1..], &THREE] {
        cluster.kill(down);
        watches.iter().for_each(|watch| watch.yields(false));
        cluster.start(down, &THREE, &[]);
        watches.iter().for_each(|watch| watch.yields(true));
        let count = programs[0].ok("incr n");
        watches.iter().for_each(|watch| watch.yields(&count));
    }
}
