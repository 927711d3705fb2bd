//! The messages of single-decree Paxos as XML-RPC calls with positional parameters, as a student's server implements
//! them.
//!
//! A request is a call, such as `prepare(ballot, instance, envelope)`, and its response is the call's result. The
//! envelope belongs to the transport; guests omit it.

use serde::de::{Deserializer, Error as _};
use serde::{Deserialize, Serialize};

use super::{Batch, Message, learner};
use crate::answer::{Answer, Refusal};
use crate::method::{ANY, BALLOT, Behavior, Entry, Parameter, Role, Shapes};
use crate::types::{Ballot, Instance, Value};

/// The messages of single-decree Paxos. In a lab, guests may send them, too, without an envelope.
pub const CALLS: [Entry; 5] = [
    Entry {
        name: "accept",
        help: "Runs phase 2 of Paxos on this acceptor: accepts the value unless a higher ballot was promised. \
               Returns accepted (boolean), promised_ballot and promised_pair. Fails with fault 111 if the node has \
               accepted another value in this ballot, or learned another value. Ballots have the same forms as in \
               prepare. The value may have any type but nil.",
        parameters: &[parameter("ballot", &[BALLOT]), parameter("value", &[ANY]), INSTANCE],
        ..CALL
    },
    Entry {
        name: "commit",
        help: "Notifies this node that the value was chosen. Returns committed, which is always true. Fails with \
               fault 111 if the node has accepted another value in this ballot, or learned another value. Otherwise \
               the node trusts the caller: committing a value that no majority has accepted breaks agreement.",
        parameters: &[parameter("ballot", &[BALLOT]), parameter("value", &[ANY]), INSTANCE],
        ..CALL
    },
    Entry {
        name: "learn",
        help: "For nodes among themselves: returns the chosen values that the calling node has missed.",
        parameters: &[parameter("ask", &["struct"]), parameter("envelope", &["struct"])],
        ..CALL
    },
    Entry {
        name: "paxos.batch",
        help: "For production nodes among themselves: carries the messages of many Paxos instances, and returns the \
               responses.",
        parameters: &[parameter("messages", &["base64"]), parameter("envelope", &["struct"])],
        ..CALL
    },
    Entry {
        name: "prepare",
        help: "Runs phase 1 of Paxos on this acceptor: promises to accept no lower ballot, unless a higher one was \
               already promised. Returns promised (boolean), promised_ballot, promised_pair and, if a value was \
               accepted, accepted_ballot, accepted_pair and accepted_value. The ballot is a string such as '3.8000', a \
               pair [round, node], or a round alone: an integer, or a Unix time in seconds or milliseconds. The string \
               is two integers, and no decimal number: '3.10' is higher than '3.9'. So compare the pairs.",
        parameters: &[parameter("ballot", &[BALLOT]), INSTANCE],
        ..CALL
    },
];

const INSTANCE: Parameter = Parameter { is_optional: true, ..parameter("instance", &["string"]) };

const CALL: Entry = Entry {
    name: "",
    help: "",
    role: Role::Peer,
    lab: false,
    is_audited: false,
    behavior: Behavior::MESSAGE,
    parameters: &[],
    returns: "struct",
    shapes: Shapes::unknown,
};

const fn parameter(name: &'static str, types: &'static [&'static str]) -> Parameter {
    Parameter { name, places: 1, types, is_optional: false }
}

/// The parameters of a call, with the envelope at the end.
#[derive(Serialize)]
#[serde(untagged)]
pub enum Params<'a, E> {
    /// Of `prepare`.
    Prepare(Ballot, &'a Instance, E),
    /// Of `accept` and `commit`.
    Value(Ballot, &'a Value, &'a Instance, E),
    /// Of `learn`.
    Learn(&'a learner::Ask, E),
    /// Of `paxos.batch`.
    Batch(&'a Batch, E),
}

type BallotAndValue<E> = (Ballot, Value, Instance, Option<E>);

fn ballot_and_value<'de, D: Deserializer<'de>, E: Deserialize<'de>>(params: D) -> Result<BallotAndValue<E>, D::Error> {
    let (ballot, value, instance, envelope): (_, _, Option<_>, _) = Deserialize::deserialize(params)?;
    Ok((ballot, value, instance.unwrap_or_default(), envelope))
}

impl Message {
    /// The method of a message that is a call; `None` for a response, and for a message that travels only in a batch.
    pub(crate) const fn method(&self) -> Option<&'static str> {
        match self {
            Self::Prepare { .. } => Some("prepare"),
            Self::Accept { .. } => Some("accept"),
            Self::Commit { .. } => Some("commit"),
            Self::Learn(_) => Some("learn"),
            Self::Batch(_) => Some("paxos.batch"),
            Self::Promise { .. }
            | Self::Accepted { .. }
            | Self::Reject { .. }
            | Self::Committed { .. }
            | Self::Learned(_)
            | Self::Offer { .. }
            | Self::Vote { .. }
            | Self::Chosen { .. }
            | Self::Query { .. }
            | Self::Report { .. }
            | Self::Retired { .. } => None,
        }
    }

    /// The parameters of a message that is a call.
    pub fn params<E>(&self, envelope: E) -> Option<Params<'_, E>> {
        match self {
            Self::Prepare { instance, ballot } => Some(Params::Prepare(*ballot, instance, envelope)),
            Self::Accept { instance, ballot, value } | Self::Commit { instance, ballot, value } => {
                Some(Params::Value(*ballot, value, instance, envelope))
            }
            Self::Learn(ask) => Some(Params::Learn(ask, envelope)),
            Self::Batch(batch) => Some(Params::Batch(batch, envelope)),
            _ => None,
        }
    }

    /// Decodes a call into its message and its envelope.
    pub fn read<'de, D: Deserializer<'de>, E: Deserialize<'de>>(
        method: &str,
        params: D,
    ) -> Result<(Self, Option<E>), D::Error> {
        Ok(match method {
            "prepare" => {
                let (ballot, instance, envelope): (_, Option<_>, _) = Deserialize::deserialize(params)?;
                (Self::Prepare { instance: instance.unwrap_or_default(), ballot }, envelope)
            }
            "accept" => {
                let (ballot, value, instance, envelope) = ballot_and_value(params)?;
                (Self::Accept { instance, ballot, value }, envelope)
            }
            "commit" => {
                let (ballot, value, instance, envelope) = ballot_and_value(params)?;
                (Self::Commit { instance, ballot, value }, envelope)
            }
            "learn" => {
                let (ask, envelope) = Deserialize::deserialize(params)?;
                (Self::Learn(ask), Some(envelope))
            }
            "paxos.batch" => {
                let (batch, envelope) = Deserialize::deserialize(params)?;
                (Self::Batch(batch), Some(envelope))
            }
            _ => return Err(D::Error::custom("single-decree Paxos has no such method")),
        })
    }

    /// Encodes a response as the result of its call.
    pub(crate) fn answer(&self) -> Answer {
        let answer = match self.clone() {
            Self::Promise { ballot, accepted, .. } => {
                let (accepted_ballot, accepted_value) = accepted.unzip();
                let (promised, promised_ballot) = (Some(true), Some(ballot));
                Answer { promised, promised_ballot, accepted_ballot, accepted_value, ..Answer::default() }
            }
            Self::Accepted { ballot, .. } => {
                Answer { accepted: Some(true), promised_ballot: Some(ballot), ..Answer::default() }
            }
            // A Reject of a Prepare and of an Accept have the same result; the caller knows which request it sent.
            Self::Reject { promised, .. } => Answer { promised_ballot: Some(promised), ..Answer::default() },
            Self::Committed { .. } => Answer { committed: Some(true), ..Answer::default() },
            Self::Learned(learned) => Answer { learned: Some(learned), ..Answer::default() },
            retired @ Self::Retired { .. } => Answer { batch: Some(Batch(vec![retired])), ..Answer::default() },
            Self::Batch(batch) => Answer { batch: Some(batch), ..Answer::default() },
            Self::Prepare { .. }
            | Self::Accept { .. }
            | Self::Commit { .. }
            | Self::Learn(_)
            | Self::Offer { .. }
            | Self::Vote { .. }
            | Self::Chosen { .. }
            | Self::Query { .. }
            | Self::Report { .. } => Answer::default(),
        };
        let instance = match self {
            Self::Promise { instance, .. } | Self::Accepted { instance, .. } | Self::Reject { instance, .. } => {
                Some(instance)
            }
            _ => None,
        };
        Answer { instance: instance.cloned(), ..answer }
    }

    /// Decodes the result of this call into a response; `None` if the receiver ignored the call.
    pub(crate) fn understand(&self, answer: Answer) -> Option<Self> {
        if let Some(batch) = answer.batch {
            return Some(Self::Batch(batch));
        }
        let (instance, requested, is_granted) = match self {
            Self::Prepare { instance, ballot } => (instance, *ballot, answer.promised?),
            Self::Accept { instance, ballot, .. } => (instance, *ballot, answer.accepted?),
            Self::Learn(_) => return Some(Self::Learned(answer.learned?)),
            // Any other result, such as that of a Commit, yields no response message, because the sender does not act
            // on it.
            _ => return None,
        };
        // A student's server in a lab need not repeat the request's instance.
        let named = (answer.instance.unwrap_or_else(|| instance.clone()), answer.promised_ballot?);
        let (instance, ballot) = voted_for(named, (instance, requested), is_granted);
        Some(match self {
            _ if !is_granted => Self::Reject { instance, ballot: requested, promised: ballot },
            Self::Prepare { .. } => {
                Self::Promise { instance, ballot, accepted: answer.accepted_ballot.zip(answer.accepted_value) }
            }
            _ => Self::Accepted { instance, ballot },
        })
    }

    /// Returns a function that completes the result of a refused call: it sets a missing `promised`, `accepted` or
    /// `committed` field to `false`.
    pub(crate) const fn refusal(&self) -> Refusal {
        match self {
            Self::Prepare { .. } => |answer| _ = answer.promised.get_or_insert(false),
            Self::Accept { .. } => |answer| _ = answer.accepted.get_or_insert(false),
            Self::Commit { .. } => |answer| _ = answer.committed.get_or_insert(false),
            _ => |_| {},
        }
    }

    /// The value that this message requests its receiver to accept or to learn.
    pub const fn value(&self) -> Option<&Value> {
        match self {
            Self::Accept { value, .. } | Self::Commit { value, .. } | Self::Offer { value, .. } => Some(value),
            _ => None,
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A vote counts for the instance and ballot named in the response, not for those in the request. The two can differ,
/// because a proxy may deliver the result of another call.
fn voted_for(named: (Instance, Ballot), request: (&Instance, Ballot), is_granted: bool) -> (Instance, Ballot) {
    mutant!(VoteByPosition if is_granted => return (request.0.clone(), request.1));
    named
}
