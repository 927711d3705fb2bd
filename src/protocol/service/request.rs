//! Request IDs, which ensure that a retried call is applied exactly once. Clients choose them; for a call that waits
//! without one, the node generates one (the server's `methods::slots`).
//!
//! Two clients with different credentials may choose the same name. So the replicated state scopes an authenticated
//! client's IDs by its user name: no client can get another's result, and no write is mistaken for a retry of another
//! client's. An unauthenticated client's ID is stored unchanged, as the first release stored all IDs: see `legacy`.
//!
//! # Caveats
//!
//! The last request that each client made under the first release has no user name. A request from any user with that
//! client name and no higher sequence number is treated as a retry.
//!
//! The user name counts towards the length limit of the client's name.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;

use crate::faults::BAD_OPTION;

/// Separates the user name from the client's name. XML does not allow this character, so no client can send it, and an
/// unscoped ID never looks like a scoped one.
pub(super) const USER_SEPARATOR: char = '\u{ffff}';

/// A client's ID for one of its calls. A client numbers its calls in ascending order, and makes one at a time; a call
/// repeated with the same number is applied once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestKey<'a> {
    /// The client's name, chosen by itself and unique.
    pub client: &'a str,
    /// The number of the call.
    pub sequence: u64,
}

/// Scopes a request ID by the caller's user name.
pub fn caller_key(caller: Option<&str>, request: &str) -> String {
    caller.map_or_else(|| request.to_owned(), |caller| format!("{caller}{USER_SEPARATOR}{request}"))
}

/// A scoped client name without its user name; `None` if it is not scoped.
pub(super) fn unscoped(client: &str) -> Option<&str> {
    client.split_once(USER_SEPARATOR).map(|(_, client)| client)
}

/// Parses `client/sequence`.
pub fn request_key(text: &str) -> Result<RequestKey<'_>, Fault> {
    text.rsplit_once('/')
        .filter(|(client, _)| !client.is_empty() && !client.ends_with(USER_SEPARATOR))
        .and_then(|(client, sequence)| Some(RequestKey { client, sequence: sequence.parse().ok()? }))
        .ok_or_else(|| {
            BAD_OPTION.fault(
                "a request ID must be client/sequence, such as 'printer-3/17', with an increasing sequence number; \
                 nothing was done",
            )
        })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn request_ids_are_scoped_by_user() {
        assert_eq!(caller_key(None, "me/17"), "me/17", "an unauthenticated ID is unchanged");
        let mut seen = BTreeSet::new();
        for caller in [None, Some("alice"), Some("bob"), Some("alice-me"), Some("al")] {
            for client in ["me", "ice-me", "alice", "bob/me"] {
                let written = caller_key(caller, &format!("{client}/17"));
                let RequestKey { client: name, sequence } = request_key(&written).unwrap();
                assert_eq!(sequence, 17);
                assert!(seen.insert(name.to_owned()), "{caller:?}'s {client} is somebody else, too");
            }
        }
        for wrong in ["", "/", "/17", "17", "me/x"] {
            let written = caller_key(Some("alice"), wrong);
            assert_eq!(request_key(&written).unwrap_err().code, BAD_OPTION.code, "{wrong}");
        }
    }

    #[test]
    fn request_id_parses_as_client_name_and_sequence_number() {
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
    fn malformed_request_id_fails_with_bad_option_fault() {
        for text in ["", "/", "a", "a/", "/1", "a/-1", "a/1.0", "a/ 1", "a/x", "a/18446744073709551616", "17"] {
            let fault = request_key(text).unwrap_err();
            assert_eq!(fault.code, BAD_OPTION.code, "{text}");
            assert!(fault.string.contains("client/sequence"), "{}", fault.string);
        }
    }
}
