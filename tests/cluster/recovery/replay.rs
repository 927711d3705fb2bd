//! A proxy withholds an acceptor's promises, and later repeats them as the responses to other `prepare` calls.

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::json;
use synod::api::Proposed;

use crate::support::cluster::{Cluster, THREE};
use crate::support::proxy::{Forward, Proxy};
use crate::support::wait_for;

#[derive(Debug, Clone, PartialEq, Eq)]
struct Prepare {
    ballot: String,
    instance: String,
}

impl Prepare {
    /// `None` for any other request, multicalls included.
    fn parse(request: &str) -> Option<Self> {
        let (_, params) = request.split_once("<methodName>prepare</methodName>")?;
        let mut strings = params.split("<string>").skip(1).filter_map(|rest| Some(rest.split_once('<')?.0.to_owned()));
        Some(Self { ballot: strings.next()?, instance: strings.next()? })
    }
}

/// Whether the response to the first call is repeated for the second.
type Selector = fn(&Prepare, &Prepare) -> bool;

#[derive(Default)]
struct Replayer {
    withheld: Vec<(Prepare, String)>,
    replays: usize,
    accepts: usize,
    is_transparent: bool,
}

impl Replayer {
    fn respond(&mut self, selects: Selector, request: &str, forward: Forward<'_>) -> Option<String> {
        self.accepts += usize::from(request.contains(">accept<"));
        if self.is_transparent || !request.contains(">prepare<") {
            return forward();
        }
        let asked = Prepare::parse(request)?;
        if let Some((_, response)) = self.withheld.iter().find(|(earlier, _)| selects(earlier, &asked)) {
            self.replays += 1;
            return Some(response.clone());
        }
        self.withheld.push((asked, forward()?));
        None
    }
}

/// Node 1 proposes while node 3 is down, so it needs the promise of node 2, which is behind the proxy.
fn assert_replays_do_not_count(selects: Selector, instance: fn(usize) -> String) {
    let mut cluster = Cluster::new(3);
    let replayer = Arc::new(Mutex::new(Replayer::default()));
    let shared = replayer.clone();
    let proxy =
        Proxy::start(cluster.address(2), move |request, forward| shared.lock().respond(selects, request, forward));
    cluster.proxies.insert(2, proxy.address.clone());
    cluster.start(&[1, 2], &THREE, &["--new"]);
    cluster.put(1, "k", "ready");
    let mut attempt = 0;
    wait_for("repeated responses", || {
        attempt += 1;
        let proposed = cluster.call::<Proposed>(1, "propose", &("v", instance(attempt), json!({ "deadline_ms": 300 })));
        let replayer = replayer.lock();
        assert!(proposed.is_err() && replayer.accepts == 0, "a repeated promise counted: {proposed:?}");
        replayer.replays >= 2
    });
    replayer.lock().is_transparent = true;
    assert_eq!(cluster.propose(1, &instance(attempt), "v"), "v");
}

#[test]
fn a_replayed_promise_for_another_ballot_is_ignored() {
    let selects: Selector = |earlier, asked| earlier.instance == asked.instance && earlier.ballot != asked.ballot;
    assert_replays_do_not_count(selects, |_| "i".to_owned());
}

#[test]
fn a_replayed_promise_for_another_instance_is_ignored() {
    let selects: Selector = |earlier, asked| earlier.instance != asked.instance && earlier.ballot == asked.ballot;
    assert_replays_do_not_count(selects, |attempt| format!("i{attempt}"));
}
