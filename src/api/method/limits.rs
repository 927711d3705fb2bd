//! Size limits of the strings and arrays in a call.
//!
//! `method!` checks each parameter against [`LIMITS`] before the method starts, by the names of the method and the
//! parameter. Options and struct members are checked under their own names. The last rows match every name, so a new
//! parameter is never unlimited.
//!
//! Values are limited by [`values`](crate::values), and numbers by the functions that interpret them, such as
//! `deadline`. The services repeat some of these checks when they apply an entry, because a log may come from a node
//! of another version.

use synod_xmlrpc::Fault;

use crate::faults::{BAD_OPTION, FaultKind, KEY_TOO_LONG, TOO_LARGE};
use crate::values::MAX_VALUE_BYTES;

/// The longest name of a file, a lock, an owner or a client.
pub const NAME_BYTES: usize = 255;
/// The longest key.
pub const KEY_BYTES: usize = 1024;
/// The longest post or line.
pub const TEXT_BYTES: usize = 64 << 10;
/// The longest key of an overlay.
pub const OVERLAY_KEY_BYTES: usize = 512;
/// The longest name of a register.
pub const REGISTER_NAME_BYTES: usize = 512;
/// The most comparisons of a transaction, and the most operations in each branch.
pub const TXN_ELEMENTS: usize = 128;
/// The maximum length of a request ID: a client's name, a slash and a 64-bit number.
const REQUEST_BYTES: usize = NAME_BYTES + 1 + 20;
/// No limit in the table is lower than this. Most parameters are smaller, so their check skips the table lookup.
const LOWEST: usize = 128;

/// What a limit counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// The bytes of a string, or of each string in an array.
    Bytes,
    /// The elements of an array.
    Elements,
}

/// The limit of some parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    /// Prefixes of the names of the methods; empty for all methods.
    pub methods: &'static [&'static str],
    /// The names of the parameters, options or struct members; empty for all names.
    pub names: &'static [&'static str],
    /// A noun for the parameter's content, for error messages.
    pub what: &'static str,
    /// The largest accepted size.
    pub max: usize,
    /// The unit of `max`.
    pub unit: Unit,
    /// The fault for a larger size.
    pub fault: FaultKind,
}

type Names = &'static [&'static str];

const fn bytes(methods: Names, names: Names, what: &'static str, max: usize) -> Limit {
    Limit { methods, names, what, max, unit: Unit::Bytes, fault: TOO_LARGE }
}

const fn elements(methods: Names, names: Names, what: &'static str, max: usize) -> Limit {
    Limit { unit: Unit::Elements, ..bytes(methods, names, what, max) }
}

const ANY_STRING: Limit = bytes(&[], &[], "a string", 4 << 10);
const ANY_ARRAY: Limit = elements(&[], &[], "an array", 100_000);

/// All limits. The first row that matches applies.
pub const LIMITS: &[Limit] = &[
    bytes(&["kv."], &["key", "get", "put", "delete", "delete_prefix", "incr"], "a key", KEY_BYTES),
    bytes(&["service."], &["name", "id"], "a key component", KEY_BYTES),
    bytes(&["dht.", "flood.", "index."], &["key"], "a key", OVERLAY_KEY_BYTES).with_fault(KEY_TOO_LONG),
    bytes(&["register."], &["name"], "a register name", REGISTER_NAME_BYTES),
    bytes(&["files.", "kv.txn"], &["name", "append"], "a file name", NAME_BYTES),
    bytes(&["files.", "kv.txn"], &["line"], "a line", TEXT_BYTES),
    bytes(&["board.", "kv.txn"], &["text", "post"], "a post", TEXT_BYTES),
    bytes(&["session."], &["name"], "a session name", NAME_BYTES),
    bytes(&["lock.", "queue.", "election."], &["name"], "a lock name", NAME_BYTES),
    bytes(&["lock.", "queue.", "election."], &["owner", "candidate"], "an owner name", NAME_BYTES),
    bytes(&["tpc."], &["account", "from", "to"], "an account name", NAME_BYTES).with_fault(BAD_OPTION),
    bytes(&["cluster.backup"], &["from"], "a cursor", 64 << 10),
    bytes(&["lab.trace.mark"], &["text"], "a mark", 200).with_fault(BAD_OPTION),
    bytes(&["lab.replay"], &["trace"], "a trace", MAX_VALUE_BYTES),
    bytes(&["validator1."], &["text", "string", "bytes"], "a string", MAX_VALUE_BYTES),
    bytes(&[], &["lock"], "a lock name", NAME_BYTES),
    bytes(&[], &["request"], "a request ID", REQUEST_BYTES),
    // These limits are higher than that of a key, because clients build a range bound by appending to a key.
    bytes(&[], &["prefix", "also", "after", "from", "until"], "a prefix or bound", 2 * KEY_BYTES),
    ANY_STRING,
    elements(&[], &["fences"], "a list of fences", LOWEST),
    elements(&["kv.watch"], &["also"], "a list of prefixes", 256),
    elements(&["bully.mode"], &["suspects"], "a list of nodes", LOWEST),
    elements(&["kv.txn"], &["compare", "then", "otherwise"], "a transaction list", TXN_ELEMENTS),
    elements(&["session.renew_all"], &["ids"], "a list of sessions", 10_000).with_fault(BAD_OPTION),
    ANY_ARRAY,
];

impl Limit {
    /// The limit of a method's parameter, option or struct member.
    #[must_use]
    pub fn of(method: &str, name: &str, unit: Unit) -> Self {
        let matches = |limit: &&Self| {
            limit.unit == unit
                && (limit.names.is_empty() || limit.names.contains(&name))
                && (limit.methods.is_empty() || limit.methods.iter().any(|prefix| method.starts_with(prefix)))
        };
        LIMITS.iter().find(matches).copied().unwrap_or(ANY_STRING)
    }

    const fn with_fault(self, fault: FaultKind) -> Self {
        Self { fault, ..self }
    }
}

/// Checks the parameters of the method with this name.
#[derive(Debug, Clone, Copy)]
pub struct Checker(pub &'static str);

impl Checker {
    /// Refuses a size above its limit.
    #[inline]
    pub(crate) fn size(self, name: &str, size: usize, unit: Unit) -> Result<(), Fault> {
        if size <= LOWEST { Ok(()) } else { self.check_against_table(name, size, unit) }
    }

    fn check_against_table(self, name: &str, size: usize, unit: Unit) -> Result<(), Fault> {
        let Limit { what, max, fault, .. } = Limit::of(self.0, name, unit);
        if size <= max {
            return Ok(());
        }
        let unit = if unit == Unit::Bytes { "bytes" } else { "elements" };
        Err(fault.fault(format!(
            "{what} of {size} {unit} is larger than {max}; nothing was done; pass at most {max} {unit} as '{name}'"
        )))
    }

    /// Checks each string that is present, under its own name.
    #[inline]
    pub(crate) fn strings(self, strings: &[(&str, &Option<String>)]) -> Result<(), Fault> {
        let bytes = |string: &Option<String>| string.as_ref().map_or(0, String::len);
        strings.iter().try_for_each(|(name, string)| self.size(name, bytes(string), Unit::Bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_at_least_the_minimum() {
        assert!(LIMITS.iter().all(|limit| limit.max >= LOWEST && limit.fault.definite));
    }
}
