//! The labs. Paxos is graded with schedules that order every message; the others depend on timers and use [`script`]s.

mod board;
mod bully;
mod calls;
pub(crate) mod paxos;
mod repetition;
mod script;
mod tpc;

use script::Scripted;

use crate::args::LabKind;
use crate::engine::Suite;

pub(crate) fn suite(kind: LabKind) -> Suite {
    match kind {
        LabKind::Paxos => Suite::of::<paxos::Paxos>(),
        LabKind::TwoPhaseCommit => Suite::of::<Scripted<tpc::TwoPhaseCommit>>(),
        LabKind::Bully => Suite::of::<Scripted<bully::Bully>>(),
        LabKind::Board => Suite::of::<Scripted<board::Board>>(),
    }
}
