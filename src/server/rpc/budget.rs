//! Bounds the results that the calls of one multicall produce.
//!
//! The driver completes all calls of a multicall before the response is written, so the limit on the response alone
//! would bound neither memory use nor driver time. Each result is charged to a shared budget as soon as it exists. Once
//! that is spent, large results are dropped and reads are skipped.

use std::sync::atomic::{AtomicUsize, Ordering};

use synod_protocol::faults::TOO_LARGE;
use synod_protocol::mutant;
use synod_xmlrpc::Fault;

use super::multicall::result_omitted;
use super::run::MethodResult;

/// The size of the budget, as a multiple of the response size limit. The budget exceeds that limit, so that small
/// results are still produced after a few large ones that did not fit into the response.
const RESPONSES: usize = 3;
/// A result of up to this size is always kept, so that writes are acknowledged.
const SMALL_BYTES: usize = 1 << 10;

/// The bytes of results that a multicall may still produce.
#[derive(Debug)]
pub(super) struct Budget {
    left: AtomicUsize,
    output_bytes: usize,
}

impl Budget {
    /// The budget for a response of at most this size.
    pub(super) const fn new(output_bytes: usize) -> Self {
        Self { left: AtomicUsize::new(output_bytes.saturating_mul(RESPONSES)), output_bytes }
    }

    pub(super) fn is_spent(&self) -> bool {
        self.left.load(Ordering::Relaxed) == 0
    }

    /// The fault that replaces a result which exceeds the budget.
    pub(super) fn omission_fault(&self) -> Fault {
        result_omitted(self.output_bytes)
    }
}

/// The definite fault of a call that a multicall did not start.
pub(super) fn not_started() -> Fault {
    TOO_LARGE
        .fault("the earlier calls of this multicall reached its limits; nothing was done; send fewer calls at once")
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Budget {
    /// Charges a result to the budget, or replaces it with a fault if it does not fit.
    pub(super) fn charge(&self, outcome: MethodResult) -> MethodResult {
        mutant!(MulticallUnbounded => return outcome);
        let result = outcome?;
        let size = result.size_within(self.left.load(Ordering::Relaxed).max(SMALL_BYTES));
        let rest = |left: usize| Some(size.map_or(0, |size| left.saturating_sub(size)));
        _ = self.left.try_update(Ordering::Relaxed, Ordering::Relaxed, rest);
        size.map(|_| result).ok_or_else(|| self.omission_fault())
    }
}
