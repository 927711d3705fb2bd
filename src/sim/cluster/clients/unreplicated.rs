//! Clients of the services without quorums, for which histories have no model: overlays and two-phase commit.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};
use synod_protocol::tpc::Tpc;

use crate::check::{Verdict, ensure};
use crate::cluster::coverage::Sometimes;
use crate::cluster::oracle::rule;
use crate::cluster::world::{World, node_id};
use crate::workload::{Request, tag};

/// Transfer N moves 2^N from an account `OUT` to an account `IN`, so a balance shows which transfers it includes.
const OUT: &str = "out";
const IN: &str = "in";
const MAX_TRANSFERS: usize = 39;
const FUNDS: i64 = 1 << MAX_TRANSFERS;

#[derive(Default)]
pub(super) struct Unreplicated {
    /// The overlay writes, by value.
    writes: BTreeMap<String, Write>,
    accounts: BTreeSet<(usize, String)>,
    transfers: Vec<Transfer>,
}

struct Write {
    /// The key, prefixed with the overlay's name.
    key: String,
    has_effect: Option<bool>,
}

struct Transfer {
    payer: usize,
    payee: usize,
    coordinator: usize,
    is_committed: Option<bool>,
}

impl World {
    pub(super) fn overlay_request(&mut self, value: &str) -> Request {
        let (overlay, set, get) = self.dice.pick(&[
            ("dht", "dht.set", "dht.get"),
            ("flood", "flood.set", "flood.get"),
            ("index", "index.set", "index.get"),
        ]);
        let key = format!("{overlay}-{}", self.dice.between(0, 1));
        if self.dice.one_in(2) {
            return Request::plain(get, json!([key, {}]));
        }
        self.clients.unreplicated.writes.insert(tag(&value.into()), Write { key: key.clone(), has_effect: None });
        Request::plain(set, json!([key, value, {}]))
    }

    /// Builds a transfer between two initial members. If one of the two accounts is not open yet, builds the call that
    /// opens it instead.
    pub(super) fn transfer_request(&mut self, client: usize) -> Request {
        let [payer, payee, coordinator] = [(); 3].map(|()| self.dice.index(self.oracle.initial.len()));
        let (Unreplicated { accounts, transfers, .. }, node) =
            (&mut self.clients.unreplicated, &mut self.clients.all[client].node);
        for (at, account, balance) in [(payer, OUT, FUNDS), (payee, IN, 0)] {
            if !accounts.contains(&(at, account.to_owned())) {
                *node = Some(at);
                return Request::plain("tpc.open", json!([account, balance]));
            }
        }
        if transfers.len() == MAX_TRANSFERS {
            return Request::plain("tpc.status", json!([]));
        }
        *node = Some(coordinator);
        let amount = 1_i64 << transfers.len();
        transfers.push(Transfer { payer, payee, coordinator, is_committed: None });
        Request::plain("tpc.transfer", json!([amount, OUT, node_id(payer), IN, node_id(payee), {}]))
    }

    /// Records and checks the outcome of a call. `result` is `None` if the call failed definitely.
    pub(super) fn on_unreplicated(&mut self, request: &Request, at: usize, result: Option<&Json>) -> Verdict {
        let (Unreplicated { writes, accounts, transfers }, params) = (&mut self.clients.unreplicated, &request.params);
        let value = match request.method {
            "tpc.open" => {
                accounts.extend(result.map(|_| (at, tag(&params[0]))));
                None
            }
            "tpc.transfer" => {
                transfers[params[0].as_u64().unwrap_or(1).ilog2() as usize].is_committed = Some(result.is_some());
                None
            }
            "dht.set" | "flood.set" | "index.set" => Some(&params[1]),
            "dht.get" | "flood.get" | "index.get" => result.and_then(|result| result.get("value")),
            _ => None,
        };
        let Some(value) = value.map(tag) else { return Ok(()) };
        let has_effect = result.is_some();
        let write = writes.get_mut(&value).filter(|write| params[0] == write.key);
        let is_possible = write.is_some_and(|it| *it.has_effect.get_or_insert(has_effect) == has_effect);
        self.reach_if(request.method.ends_with("get"), Sometimes::OverlayRead);
        ensure(is_possible, rule::OVERLAY, || format!("{} {}: {value}", request.method, params[0]))
    }

    /// Checks that each transfer is in both accounts or in neither, as its response reported. Accounts have no
    /// replicas, so this holds only on disks that have lost nothing.
    pub(crate) fn check_transfers(&mut self) -> Verdict {
        let balance = |at: usize, account: &str, coordinator: usize| {
            let state = self.machines[at].host()?.protocol::<Tpc>()?.durable();
            let is_in_doubt = state.prepared.keys().any(|id| id.coordinator == node_id(coordinator));
            state.accounts.get(account).copied().filter(|_| !is_in_doubt)
        };
        let mut has_moved = false;
        for (bit, &Transfer { payer, payee, coordinator, is_committed }) in
            self.clients.unreplicated.transfers.iter().enumerate()
        {
            if [payer, payee, coordinator].iter().any(|at| self.oracle.nodes[*at].last_fault.is_some()) {
                continue;
            }
            let moved = [balance(payer, OUT, coordinator).map(|left| FUNDS - left), balance(payee, IN, coordinator)];
            let [is_paid, is_received] = moved.map(|moved| moved.map(|moved| moved >> bit & 1 == 1));
            let outcomes: BTreeSet<bool> = [is_committed, is_paid, is_received].into_iter().flatten().collect();
            ensure(outcomes.len() <= 1, rule::ATOMIC, || {
                format!("transfer {bit}: committed {is_committed:?}, paid {is_paid:?}, received {is_received:?}")
            })?;
            has_moved |= payer != payee && is_received == Some(true);
        }
        self.reach_if(has_moved, Sometimes::Paid);
        Ok(())
    }
}
