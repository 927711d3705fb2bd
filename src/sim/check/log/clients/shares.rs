//! The clients' operations on shared locks, semaphores, barriers and a queue.

use std::collections::BTreeMap;

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_protocol::service::locks::Share;

use super::super::operation::{ClientOperation, QUEUE};

/// The locks before the queue, by number; those that one client holds at a time have lower ones.
const BARRIER: u64 = QUEUE - 1;
const SEMAPHORE: u64 = QUEUE - 2;
const READ_WRITE: u64 = QUEUE - 3;

/// The next wish of a client that knows these tokens.
pub(super) fn draw(tokens: &BTreeMap<u64, u64>, value: u64, chance: &mut Pcg64Mcg) -> ClientOperation {
    // An item is done only after three calls that fit together. By chance alone that would hardly ever happen.
    if let Some(&token) = tokens.get(&QUEUE).filter(|_| chance.random_bool(0.7)) {
        return ClientOperation::Acknowledge { token };
    }
    let lock = if chance.random_bool(0.3) { QUEUE } else { chance.random_range(READ_WRITE..=QUEUE) };
    let (token, act) = (tokens.get(&lock).copied(), chance.random_range(0..12));
    match act {
        2..7 if lock == QUEUE => ClientOperation::Enqueue { value },
        0 => ClientOperation::Renew { lock },
        1..4 => ClientOperation::Release { lock, token: token.filter(|_| chance.random_bool(0.7)) },
        4 => ClientOperation::Put { key: 0, value, token },
        _ => {
            let share = match lock {
                READ_WRITE if chance.random_bool(0.7) => Share::Shared,
                SEMAPHORE => Share::Holders(2),
                BARRIER => Share::Together(2),
                QUEUE => Share::Items,
                _ => Share::Alone,
            };
            let wait_ms = [0, 200, 1500, 1500][chance.random_range(0..4)];
            ClientOperation::Take { lock, ttl_ms: chance.random_range(20..=1500), wait_ms, share }
        }
    }
}
