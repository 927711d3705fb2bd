//! The overlays.

use synod_api::faults::{
    KEY_TOO_LONG, NO_KEY, NOT_CONFIRMED, NOT_FOUND, NOT_NOW, NOT_REACHED, OVERLAY_FULL, RESTARTED,
};
use synod_api::overlay::{
    DhtGet, DhtRemove, DhtSet, FingerRow, Fingers, FloodGet, FloodRemove, FloodSet, IndexGet, IndexRemove, IndexSet,
    Join, KeyAnswer, Leave, OverlayOptions, OwnRow, PointRow, Ring, RingAnswer,
};
use synod_api::types::NodeId;
use synod_api::values::check_size;
use synod_protocol::overlay::chord::{Chord, Phase};
use synod_protocol::overlay::{Answer, Ask, Call, Failure, Key, Overlay, OverlayKind};
use synod_xmlrpc::Fault;

use super::plan::{Caller, Method, NodeInfo, Plan, deadline};

type Started = Result<Plan<KeyAnswer>, Fault>;

/// Plans an operation on a key, and converts its result.
fn plan_key_call(
    node_info: &NodeInfo,
    which: OverlayKind,
    text: &str,
    call: impl FnOnce(Key) -> Call,
    options: OverlayOptions,
) -> Started {
    let Some(key) = Key::new(text) else {
        let (most, got) = (Key::MAX_BYTES, text.len());
        return Err(KEY_TOO_LONG.fault(format!("a key has at most {most} bytes, got {got}; nothing was done")));
    };
    let shown: String = text.chars().take(40).flat_map(char::escape_debug).collect();
    let call = call(key);
    let gets = matches!(call, Call::Get { .. });
    ask(node_info, Ask::Key(which, call), options, format!("key '{shown}'"), move |answer| KeyAnswer {
        found: gets.then_some(answer.value.is_some()),
        value: answer.value,
        hops: answer.hops,
        copies: answer.copies as u64,
        messages: (answer.messages > 0).then_some(answer.messages as u64),
    })
}

fn ask(
    node_info: &NodeInfo,
    ask: Ask,
    options: OverlayOptions,
    about: String,
    answer: impl FnOnce(Answer) -> KeyAnswer + Send + 'static,
) -> Started {
    let (me, deadline_ticks) = (node_info.id, deadline(options.deadline_ms)?);
    Ok(Plan::ask_protocol::<Overlay>(node_info, ask.into(), deadline_ticks, move |done| {
        done.unwrap_or(Err(Failure::Restarted)).map(answer).map_err(|failure| to_fault(me, &failure, &about))
    }))
}

/// Implements the set, get and remove methods of each overlay.
macro_rules! keys {
    ($($which:ident: $Set:ident, $Get:ident, $Remove:ident;)*) => {$(
        impl Method for $Set {
            type Node = NodeInfo;

            fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Started {
                let Self { key, value, options } = self;
                check_size(&value, "it was not written")?;
                plan_key_call(node_info, OverlayKind::$which, &key, |key| Call::Set { key, value }, options)
            }
        }

        impl Method for $Get {
            type Node = NodeInfo;

            fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Started {
                plan_key_call(node_info, OverlayKind::$which, &self.key, |key| Call::Get { key }, self.options)
            }
        }

        impl Method for $Remove {
            type Node = NodeInfo;

            fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Started {
                plan_key_call(node_info, OverlayKind::$which, &self.key, |key| Call::Remove { key }, self.options)
            }
        }
    )*};
}

keys! {
    Dht: DhtSet, DhtGet, DhtRemove;
    Flood: FloodSet, FloodGet, FloodRemove;
    Index: IndexSet, IndexGet, IndexRemove;
}

impl Method for Join {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Started {
        plan_join_or_leave(node_info, true, self.options)
    }
}

impl Method for Leave {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Started {
        plan_join_or_leave(node_info, false, self.options)
    }
}

fn plan_join_or_leave(node_info: &NodeInfo, joins: bool, options: OverlayOptions) -> Started {
    ask(node_info, Ask::Ring { joins }, options, "the ring".to_owned(), |answer| KeyAnswer {
        found: None,
        value: None,
        hops: answer.hops,
        copies: answer.copies as u64,
        messages: None,
    })
}

fn to_fault(me: NodeId, failure: &Failure, about: &str) -> Fault {
    match failure {
        Failure::NotFound => NO_KEY.fault(format!("{about} not found by {me}; nothing was changed")),
        Failure::Unavailable(why) => NOT_REACHED
            .fault(format!("{me} could not complete the request for {about}: {why}; nothing was changed; try again")),
        Failure::Unknown(why) => NOT_CONFIRMED.fault(format!(
            "outcome unknown: {me} started the request for {about}, but {why}; check the result, or retry"
        )),
        Failure::Full => {
            OVERLAY_FULL.fault(format!("a node that would store {about} is full; nothing was changed; remove keys"))
        }
        Failure::Refused(why) => {
            NOT_NOW.fault(format!("{me} refused the request for {about}: {why}; nothing was changed"))
        }
        Failure::Restarted => {
            RESTARTED.fault(format!("{me} was restarted during the request for {about}; outcome unknown"))
        }
    }
}

impl Method for Ring {
    type Node = NodeInfo;

    fn start(self, _: &NodeInfo, _: &Caller<'_>) -> Result<Plan<RingAnswer>, Fault> {
        Ok(Plan::Look(Box::new(|host| chord(host.protocol()).map(ring))))
    }
}

fn chord(overlay: Option<&Overlay>) -> Result<&Chord, Fault> {
    overlay.map(Overlay::chord).ok_or_else(|| NOT_FOUND.fault("this node has no overlays"))
}

fn ring(chord: &Chord) -> RingAnswer {
    let state = match chord.phase() {
        Phase::Joining { .. } => "joining",
        Phase::Joined => "joined",
        Phase::Leaving { .. } => "leaving",
        Phase::Left => "left",
    };
    let own = chord.virtuals().iter().map(|table| OwnRow {
        position: table.at,
        predecessor: table.predecessor.map(|(point, _)| point.node),
        successors: table.successors.iter().map(|point| point.node).collect(),
    });
    // A node that has left has no positions on the ring.
    let outside = *chord.phase() == Phase::Left;
    let points = chord.points().into_iter().filter(|_| !outside);
    RingAnswer {
        state: state.to_owned(),
        keys: chord.items().live() as u64,
        points: points.map(|point| PointRow { position: point.at, node: point.node }).collect(),
        own: own.filter(|_| !outside).collect(),
    }
}

impl Method for Fingers {
    type Node = NodeInfo;

    fn start(self, _: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Vec<FingerRow>>, Fault> {
        Ok(Plan::Look(Box::new(|host| {
            let rows = chord(host.protocol())?.virtuals().iter().flat_map(|table| {
                table.fingers.iter().map(|&(exponent, point)| FingerRow {
                    position: table.at,
                    exponent,
                    start: table.start(exponent),
                    node: point.node,
                    at: point.at,
                })
            });
            Ok(rows.collect())
        })))
    }
}
