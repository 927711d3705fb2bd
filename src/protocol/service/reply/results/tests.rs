//! How the services' replies appear on the wire.

use std::sync::Arc;

use super::*;
use crate::faults::{
    BAD_OPTION, COMPARE, DISK_FULL, EXISTS, FENCED, FORGOTTEN, FULL, FaultKind, NO_SESSION, NOT_FOUND, NOT_HOLDER,
    RESULT_EVICTED, REUSED, SUPERSEDED, TOO_LARGE,
};
use crate::service::locks::Share;
use crate::service::reply::{Refusal, Resource};

const NAME: &str = "press";

fn at(counter: u64) -> Position {
    Position { epoch: 1, counter }
}

/// One refusal of each kind, with the fault that a client gets. The `match` forces every new refusal into this list.
fn refusals() -> Vec<(Refusal, FaultKind)> {
    let name: Arc<str> = NAME.into();
    let all = vec![
        (Refusal::Malformed, BAD_OPTION),
        (Refusal::Compare { key: name.clone(), wanted: 3, current: Some(4) }, COMPARE),
        (Refusal::Compare { key: name.clone(), wanted: 3, current: None }, COMPARE),
        (Refusal::NoPost { id: 7 }, NOT_FOUND),
        (Refusal::FileExists { name: name.clone() }, EXISTS),
        (Refusal::NoFile { name: name.clone() }, NOT_FOUND),
        (Refusal::TokenOld { token: 5, lock: Some(name.clone()), newest: Some(6) }, FENCED),
        (Refusal::TokenOld { token: 5, lock: None, newest: None }, FENCED),
        (Refusal::NotHolder { name: name.clone(), owner: "bob".into(), holder: Some(("eve".into(), 6)) }, NOT_HOLDER),
        (Refusal::NotHolder { name: name.clone(), owner: "bob".into(), holder: None }, NOT_HOLDER),
        (Refusal::Superseded { client: name.clone(), sequence: 3, last: 4 }, SUPERSEDED),
        (Refusal::Reused { client: name.clone(), sequence: 3 }, REUSED),
        (Refusal::NoSum { key: name, by: 1 }, BAD_OPTION),
        (Refusal::TooLarge { what: Resource::Value, bytes: 9, most: 8 }, TOO_LARGE),
        (Refusal::BadName { what: Resource::Key }, BAD_OPTION),
        (Refusal::BadTime { what: Resource::Ttl, ms: 0, least: 1, most: 8 }, BAD_OPTION),
        (Refusal::Full { what: Resource::Keys, most: 8 }, FULL),
        (Refusal::Forgotten { since: 3, oldest: 4 }, FORGOTTEN),
        (Refusal::NoRoom, DISK_FULL),
        (Refusal::BadLimit { what: Resource::Keys, wanted: 0, most: 8 }, BAD_OPTION),
        (Refusal::NoSession { id: 7 }, NO_SESSION),
        (Refusal::Compacted { revision: 3, oldest: 4 }, FORGOTTEN),
        (Refusal::NotYet { revision: 4, newest: 3 }, BAD_OPTION),
        (Refusal::NoKey { key: NAME.into() }, BAD_OPTION),
        (Refusal::TxnTooLong { count: 9, most: 8 }, TOO_LARGE),
        (Refusal::OtherShare { name: NAME.into(), has: Share::Holders(2), wanted: Share::Holders(3) }, BAD_OPTION),
        (Refusal::NotTaken { name: NAME.into(), token: 5 }, NOT_HOLDER),
        (Refusal::RequestUnknown { client: NAME.into(), sequence: 3 }, UNKNOWN),
        (Refusal::ResultEvicted { at: at(3), succeeded: true }, RESULT_EVICTED),
        (Refusal::NoHistory, FORGOTTEN),
        (Refusal::TooManyDeletes, TOO_LARGE),
        (Refusal::NoKeyToUpdate, NOT_FOUND),
        (Refusal::TooManyRetired, FULL),
    ];
    for (refusal, _) in &all {
        match refusal {
            Refusal::Malformed
            | Refusal::Compare { .. }
            | Refusal::NoPost { .. }
            | Refusal::FileExists { .. }
            | Refusal::NoFile { .. }
            | Refusal::TokenOld { .. }
            | Refusal::NotHolder { .. }
            | Refusal::Superseded { .. }
            | Refusal::Reused { .. }
            | Refusal::TooLarge { .. }
            | Refusal::BadName { .. }
            | Refusal::BadTime { .. }
            | Refusal::Full { .. }
            | Refusal::Forgotten { .. }
            | Refusal::NoSum { .. }
            | Refusal::BadLimit { .. }
            | Refusal::NoSession { .. }
            | Refusal::Compacted { .. }
            | Refusal::NotYet { .. }
            | Refusal::NoKey { .. }
            | Refusal::TxnTooLong { .. }
            | Refusal::OtherShare { .. }
            | Refusal::NotTaken { .. }
            | Refusal::RequestUnknown { .. }
            | Refusal::ResultEvicted { .. }
            | Refusal::NoHistory
            | Refusal::TooManyDeletes
            | Refusal::NoKeyToUpdate
            | Refusal::TooManyRetired
            | Refusal::NoRoom => {}
        }
    }
    all
}

#[test]
fn each_refusal_maps_to_its_fault_and_message() {
    for (refusal, kind) in refusals() {
        assert_eq!(refusal.fault(), kind.fault(refusal.to_string()));
        // A refused call had no effect, but if it is a retry, an earlier attempt may have been applied.
        let is_retry = matches!(
            refusal,
            Refusal::Superseded { .. } | Refusal::RequestUnknown { .. } | Refusal::ResultEvicted { .. }
        );
        assert_eq!(kind.definite, !is_retry, "{refusal}");
        assert_eq!(Reply::Refused(refusal.clone()).result(), Err(refusal.fault()));
    }
}

#[test]
fn outcome_reports_result_or_fault() {
    let reply = Reply::Put { at: at(4), version: 2 };
    let applied = OutcomeAnswer::from(Outcome::Applied { at: at(4), reply });
    assert!(applied.applied && applied.fault_code.is_none() && applied.last.is_none());
    let put = Wrote { epoch: 1, counter: 4, version: Some(2), ..Wrote::default() };
    assert_eq!(applied.answer, Some(AnyWrote::Wrote(put)));

    let reply = Reply::Refused(Refusal::NoPost { id: 7 });
    let refused = OutcomeAnswer::from(Outcome::Applied { at: at(4), reply });
    assert_eq!((refused.applied, refused.answer, refused.fault_code), (true, None, Some(NOT_FOUND.code)));
    assert!(refused.fault_string.is_some_and(|text| text.contains("post 7 not found")));

    for (found, last) in [(Outcome::NotApplied { last: Some(3) }, Some(3)), (Outcome::NotApplied { last: None }, None)]
    {
        let none = OutcomeAnswer { applied: false, answer: None, fault_code: None, fault_string: None, last };
        assert_eq!(OutcomeAnswer::from(found), none);
    }
    for found in [Outcome::Superseded { last: 9 }, Outcome::Evicted, Outcome::Untracked] {
        assert_eq!(OutcomeAnswer::from(found).fault_code, Some(UNKNOWN.code));
    }
}
