//! Tests with known histories, random ones compared with an exhaustive checker, the file format, and the recorder.

mod files;
mod lists;
mod random;
mod recording;
mod scripts;
mod size;

use super::*;

/// An operation with its events at these positions; the times are the positions in milliseconds.
fn operation(process: u64, op: Op, began: usize, returned: Option<(usize, Answer)>) -> Operation {
    let moment = |position| Moment { position, time_ns: position as u64 * 1_000_000 };
    let returned = returned.map(|(at, answer)| (moment(at), answer));
    Operation { process, op, invoked: moment(began), returned, revision: None }
}

fn history(operations: Vec<Operation>) -> History {
    History { objects: objects::by_object(operations), failed: 0 }
}

fn put(value: &str) -> Op {
    Op::Put { key: "a".to_owned(), value: value.to_owned() }
}

fn get() -> Op {
    Op::Get { key: "a".to_owned() }
}

fn found(value: &str) -> Answer {
    Answer::Found { value: value.to_owned(), version: None }
}
