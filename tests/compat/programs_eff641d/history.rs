//! Checks a history for linearizability.

use std::error::Error;
use std::num::NonZeroUsize;

use synod::history::{self, Answer, Event, History, Op, Options, Report};

fn main() -> Result<(), Box<dyn Error>> {
    let events = [
        Event::Invoke { process: 1, time_ns: 0, op: Op::Put { key: "a".to_owned(), value: "1".to_owned() } },
        Event::Return { process: 1, time_ns: 1, answer: Answer::Written { version: 1 }, revision: None },
        Event::Invoke { process: 2, time_ns: 2, op: Op::Get { key: "a".to_owned() } },
        Event::Unknown { process: 2, time_ns: 3, reason: "timeout".to_owned() },
    ];
    let history = History::from_events(events).map_err(|(index, error)| format!("event {index}: {error}"))?;
    let report: Report = history::check(&history, Options { budget: Options::BUDGET, threads: NonZeroUsize::new(1) })?;
    assert!(report.is_valid());
    Ok(())
}
