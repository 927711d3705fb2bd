//! Request ids, which ensure that a repeated call is applied once. Clients choose them; for calls without one, the node
//! makes one.
//!
//! Two clients with different credentials may choose the same name. So if a caller has credentials, the replicated
//! state stores its ids with the name of the credentials: no client can get another's answer, and no write is mistaken
//! for a repetition of another client's. Without credentials an id is stored unchanged, as the first release
//! stored all of them: see `legacy`.
//!
//! # Caveats
//!
//! The last request that each client made under the first release has no caller. Any caller with that client's name
//! and no higher number is taken to repeat it.
//!
//! The name of the credentials counts towards the length limit of the client's name.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::command::RequestKey;
use super::reply::Refusal;
use crate::protocol::faults::BAD_OPTION;
use crate::protocol::method::Caller;
use crate::protocol::types::NodeId;
use crate::xmlrpc::Fault;

/// Separates the name of the credentials from the client's name. XML does not allow this character, so no client can
/// send it, and an id without credentials never looks like one with them.
const OF_CALLER: char = '\u{ffff}';

/// A request id with the name of the caller's credentials.
pub(super) fn caller_key(caller: &Caller<'_>, request: &str) -> String {
    caller.name.map_or_else(|| request.to_owned(), |caller| format!("{caller}{OF_CALLER}{request}"))
}

/// A client's name without the name of its credentials; `None` if it has none.
pub(super) fn unscoped(client: &str) -> Option<&str> {
    client.split_once(OF_CALLER).map(|(_, client)| client)
}

/// Parses `client/sequence`.
pub(super) fn request_key(text: &str) -> Result<RequestKey<'_>, Fault> {
    text.rsplit_once('/')
        .filter(|(client, _)| !client.is_empty() && !client.ends_with(OF_CALLER))
        .and_then(|(client, sequence)| Some(RequestKey { client, sequence: sequence.parse().ok()? }))
        .ok_or_else(|| {
            BAD_OPTION.fault(
                "a request id is client/sequence, such as 'printer-3/17', with a number that grows; nothing was done",
            )
        })
}

/// The text of a refusal, with the client's name as the client itself knows it.
pub(super) fn in_words(refusal: &Refusal) -> String {
    let text = refusal.to_string();
    let (Refusal::Superseded { client, .. } | Refusal::Reused { client, .. } | Refusal::RequestUnknown { client, .. }) =
        refusal
    else {
        return text;
    };
    match client.rsplit_once(OF_CALLER) {
        Some((caller, _)) => text.replace(&format!("{caller}{OF_CALLER}"), ""),
        None => text,
    }
}

/// A request id that the node makes for a call without one, so that the caller can be identified while it waits. The
/// names are reused by later calls, because each stays in the replicated table as long as any client's.
#[derive(Debug)]
pub(super) struct Slot {
    /// `None` if no other call may use the slot.
    number: Option<u64>,
    request: String,
}

/// The free numbers, and the highest number ever used.
static SLOTS: Mutex<(BTreeSet<u64>, u64)> = Mutex::new((BTreeSet::new(), 0));
static SEQUENCE: AtomicU64 = AtomicU64::new(1);

impl Slot {
    pub(super) fn take(node: NodeId, process: u64) -> Self {
        let mut slots = SLOTS.lock();
        let (free, last) = &mut *slots;
        let number = free.pop_first().unwrap_or_else(|| {
            *last += 1;
            *last
        });
        let sequence = SEQUENCE.fetch_add(1, Ordering::Relaxed);
        Self { number: Some(number), request: format!("{node}-waits-{process:016x}-{number}/{sequence}") }
    }

    /// The id of this call.
    pub(super) fn id(&self) -> &str {
        &self.request
    }

    /// The id of a later call in the same slot.
    pub(super) fn next(&self) -> String {
        let client = self.request.rsplit_once('/').map_or("", |(client, _)| client);
        format!("{client}/{}", SEQUENCE.fetch_add(1, Ordering::Relaxed))
    }

    /// Keeps the slot from other calls: the cluster may know a grant by its name.
    pub(super) fn retire(mut self) {
        self.number = None;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        SLOTS.lock().0.extend(self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(name: Option<&str>, id: &str) -> String {
        caller_key(&Caller { name, ..Caller::default() }, id)
    }

    #[test]
    fn an_id_is_its_callers_own() {
        assert_eq!(kept(None, "me/17"), "me/17", "nothing changes where nobody has a name");
        let mut seen = BTreeSet::new();
        for caller in [None, Some("alice"), Some("bob"), Some("alice-me"), Some("al")] {
            for client in ["me", "ice-me", "alice", "bob/me"] {
                let written = kept(caller, &format!("{client}/17"));
                let RequestKey { client: name, sequence } = request_key(&written).unwrap();
                assert_eq!(sequence, 17);
                assert!(seen.insert(name.to_owned()), "{caller:?}'s {client} is somebody else, too");
            }
        }
        for wrong in ["", "/", "/17", "17", "me/x"] {
            let written = kept(Some("alice"), wrong);
            assert_eq!(request_key(&written).unwrap_err().code, BAD_OPTION.code, "{wrong}");
        }
    }

    #[test]
    fn a_refusal_tells_a_caller_of_its_client_only() {
        for caller in [None, Some("alice")] {
            let written = kept(caller, "me/3");
            let client = request_key(&written).unwrap().client;
            let reused = in_words(&Refusal::Reused { client: client.into(), sequence: 3 });
            assert!(reused.starts_with("request me/3 was another call"), "{reused}");
            let superseded = in_words(&Refusal::Superseded { client: client.into(), sequence: 3, last: 4 });
            assert!(superseded.starts_with("request me/3 comes after me/4;"), "{superseded}");
        }
    }

    #[test]
    fn a_request_id_is_a_client_and_a_number() {
        for (text, client, sequence) in [
            ("printer-3/17", "printer-3", 17),
            ("a/0", "a", 0),
            ("host/7/2", "host/7", 2),
            ("Ü n/18446744073709551615", "Ü n", u64::MAX),
            // The number follows the last slash.
            ("//1", "/", 1),
        ] {
            assert_eq!(request_key(text), Ok(RequestKey { client, sequence }), "{text}");
        }
    }

    #[test]
    fn what_is_no_request_id_is_a_bad_option() {
        for text in ["", "/", "a", "a/", "/1", "a/-1", "a/1.0", "a/ 1", "a/x", "a/18446744073709551616", "17"] {
            let fault = request_key(text).unwrap_err();
            assert_eq!(fault.code, BAD_OPTION.code, "{text}");
            assert!(fault.string.contains("client/sequence"), "{}", fault.string);
        }
    }
}
