//! Converts the replies of the state machine to the results that clients get.

use synod_api::calls::AnyWrote;
use synod_api::locks::LockAnswer;
use synod_api::outcome::OutcomeAnswer;
use synod_api::txn::{TxnAnswer, TxnResult};
use synod_xmlrpc::Fault;

use super::{LockStatus, Outcome, Position, Reply, Wrote};
use crate::faults::UNKNOWN;
use crate::service::kv::KvEntry;
use crate::values::integer;

impl Reply {
    /// The result of any write.
    pub fn result(self) -> Result<AnyWrote, Fault> {
        match self {
            Self::Lock { standing, .. } => Ok(AnyWrote::Lock(standing.into())),
            Self::Txn { .. } => self.txn_result().map(AnyWrote::Txn),
            _ => self.wrote().map(AnyWrote::Wrote),
        }
    }

    /// The result of a plain write.
    pub fn wrote(self) -> Result<Wrote, Fault> {
        let wrote = |at: Position| Wrote { epoch: at.epoch, counter: at.counter, ..Wrote::default() };
        Ok(match self {
            Self::Put { at, version } => Wrote { version: Some(version), ..wrote(at) },
            Self::Counted { at, version, value } => {
                Wrote { version: Some(version), value: Some(integer(value)), ..wrote(at) }
            }
            Self::Deleted { at, version } => Wrote { version, ..wrote(at) },
            Self::DeletedPrefix { at, count } => Wrote { deleted: Some(count), ..wrote(at) },
            Self::Board { at, id } | Self::Added { at, id } => Wrote { id: Some(id), ..wrote(at) },
            Self::Opened { at } => Wrote { id: Some(at.counter), ..wrote(at) },
            Self::File { at, change } => Wrote { message: Some(change.to_string()), ..wrote(at) },
            Self::Members { at }
            | Self::MemberUnaware { at }
            | Self::Lock { at, .. }
            | Self::Limited { at }
            | Self::Txn { at, .. } => wrote(at),
            Self::Released { at } => Wrote { released: Some(true), ..wrote(at) },
            Self::Ticked | Self::Got { .. } => Wrote::default(),
            Self::Refused(refusal) => return Err(refusal.fault()),
        })
    }

    /// The result of a transaction.
    pub fn txn_result(self) -> Result<TxnAnswer, Fault> {
        let Self::Txn { at: Position { epoch, counter }, succeeded, results } = self else {
            // Any other reply to a transaction is a refusal, which `wrote` converts to a fault.
            let wrote = self.wrote()?;
            return Ok(TxnAnswer { succeeded: false, results: Vec::new(), epoch: wrote.epoch, counter: wrote.counter });
        };
        let results = results.into_iter().map(Self::operation_result).collect::<Result<_, _>>()?;
        Ok(TxnAnswer { succeeded, results, epoch, counter })
    }

    fn operation_result(self) -> Result<TxnResult, Fault> {
        let none = TxnResult::default();
        Ok(match self {
            Self::Got { entry: None } => TxnResult { found: Some(false), ..none },
            Self::Got { entry: Some(KvEntry { value, version, at }) } => TxnResult {
                found: Some(true),
                value: Some(value),
                version: Some(version),
                epoch: Some(at.epoch),
                counter: Some(at.counter),
                ..none
            },
            reply => {
                let Wrote { id, version, value, message, deleted, .. } = reply.wrote()?;
                TxnResult { id, version, value, message, deleted, ..none }
            }
        })
    }
}

impl From<LockStatus> for LockAnswer {
    fn from(standing: LockStatus) -> Self {
        let (token, position) = match standing {
            LockStatus::Held { token, .. } => (Some(token), None),
            LockStatus::Queued { position } => (None, Some(position)),
            LockStatus::Without => (None, None),
        };
        Self { granted: token.is_some(), token, position, ..Self::default() }
    }
}

/// An unknown outcome is converted to the fault code 102, which `synod.outcome` then raises as a fault.
impl From<Outcome> for OutcomeAnswer {
    fn from(outcome: Outcome) -> Self {
        let none = Self { applied: false, answer: None, fault_code: None, fault_string: None, last: None };
        match outcome {
            Outcome::Applied { reply, .. } => match reply.result() {
                Ok(answer) => Self { applied: true, answer: Some(answer), ..none },
                Err(Fault { code, string }) => {
                    Self { applied: true, fault_code: Some(code), fault_string: Some(string), ..none }
                }
            },
            Outcome::AppliedEarlier { last } => Self { applied: true, last: Some(last), ..none },
            Outcome::Superseded { .. } | Outcome::Evicted | Outcome::Untracked => {
                let text =
                    "outcome unknown: the cluster no longer has a record of this request; read the data to check";
                Self { fault_code: Some(UNKNOWN.code), fault_string: Some(text.to_owned()), ..none }
            }
            Outcome::NotApplied { last } => Self { last, ..none },
        }
    }
}

#[cfg(test)]
mod tests;
