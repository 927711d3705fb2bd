//! The batch queues, and the driver that is handed from thread to thread.
//!
//! The fake driver keeps the relevant behaviour of the real one: it takes no command while the log replicates a batch,
//! until a follower acknowledges it.

#[path = "../../src/server/node/batch_queue.rs"]
#[allow(dead_code, reason = "nothing here abstains")]
mod batch_queue;
#[path = "../../src/server/node/combining_queue.rs"]
#[allow(dead_code, reason = "one function is for tests without a driver")]
mod combining_queue;

use std::sync::Arc;

use shuttle::rand::Rng;
use shuttle::sync::mpsc::{Receiver, Sender, channel};
use shuttle::thread;

use self::batch_queue::{BatchQueues, Demand};
use self::combining_queue::CombiningQueue;
use self::driver::Driver;
use self::input::{Call, Input};
use crate::sync::Race;
use crate::{assert_detects, explore};

type Era = ();
type Problem = ();

mod input {
    use shuttle::sync::mpsc::Sender;

    /// A client's call. Dropping it signals that there will be no response.
    pub(crate) struct Call {
        pub(crate) number: u32,
        pub(crate) answer: Sender<u32>,
    }

    pub(crate) enum Input {
        /// A call that changes the log.
        Command(Call),
        /// A call that the driver responds to immediately.
        Look(Call),
        /// A follower has accepted these commands.
        Accepted(Vec<Call>),
        Waiting,
        Stop,
    }
}

mod driver {
    use std::collections::VecDeque;
    use std::sync::Arc;
    use std::time::Duration;

    use shuttle::sync::mpsc::Sender;

    use super::StoreError;
    use super::batch_queue::{BatchQueues, Demand};
    use super::input::{Call, Input};
    use crate::sync::Instant;

    #[derive(Clone, Copy, PartialEq, Eq)]
    pub(crate) enum TurnOutcome {
        More,
        Wait,
        Stop,
    }

    pub(crate) struct Driver {
        pub(crate) batch_queues: Arc<BatchQueues>,
        pub(crate) follower: Sender<Vec<Call>>,
        pub(crate) is_writing: bool,
    }

    impl Driver {
        pub(crate) const fn outcome(&self) -> Result<(), super::NodeError> {
            Ok(())
        }

        pub(crate) fn begin(&mut self) {}

        /// Schedules the next tick far in the future, so that no tick hides a lost wake-up.
        pub(crate) fn wake_at(&self) -> Instant {
            Instant::now() + Duration::from_secs(60)
        }

        fn demand(&self) -> Demand {
            Demand { commands: !self.is_writing, reads: true, proposals: true }
        }

        pub(crate) fn turn(&mut self, mut batch: VecDeque<Input>) -> Result<TurnOutcome, StoreError> {
            self.batch_queues.take(self.demand(), &mut batch);
            let (mut commands, mut stopping) = (Vec::new(), false);
            for input in batch {
                match input {
                    Input::Command(call) => commands.push(call),
                    Input::Look(call) => call.answer(),
                    Input::Accepted(calls) => {
                        self.is_writing = false;
                        calls.into_iter().for_each(Call::answer);
                    }
                    Input::Waiting => {}
                    Input::Stop => stopping = true,
                }
            }
            if !commands.is_empty() {
                self.is_writing = true;
                self.follower.send(commands).map_err(|_| StoreError)?;
            }
            Ok(match stopping {
                true => TurnOutcome::Stop,
                false if self.batch_queues.listen(self.demand()) => TurnOutcome::Wait,
                false => TurnOutcome::More,
            })
        }
    }

    impl Drop for Driver {
        fn drop(&mut self) {
            self.batch_queues.close();
        }
    }
}

#[derive(Debug)]
struct StoreError;

#[derive(Debug)]
enum NodeError {
    Store,
    Panicked,
}

impl From<StoreError> for NodeError {
    fn from(_: StoreError) -> Self {
        Self::Store
    }
}

impl Call {
    fn new(number: u32) -> (Self, Receiver<u32>) {
        let (answer, answered) = channel();
        (Self { number, answer }, answered)
    }

    fn answer(self) {
        // The send cannot fail, because the client is waiting for the response.
        self.answer.send(self.number).unwrap();
    }
}

/// The clients' handle to the driver.
#[derive(Clone, Default)]
struct Node {
    batch_queues: Arc<BatchQueues>,
    inputs: Arc<CombiningQueue>,
}

impl Node {
    /// Submits a command, as the real `Handle` does.
    fn command(&self, number: u32) -> Receiver<u32> {
        let (call, answered) = Call::new(number);
        if self.batch_queues.commands.push(Input::Command(call)) {
            _ = self.inputs.send(Input::Waiting);
        }
        answered
    }

    fn read(&self, number: u32) -> Receiver<u32> {
        let (call, answered) = Call::new(number);
        if self.batch_queues.reads.push(Input::Look(call)) {
            _ = self.inputs.send(Input::Waiting);
        }
        answered
    }

    fn look(&self, number: u32) -> Receiver<u32> {
        let (call, answered) = Call::new(number);
        _ = self.inputs.send(Input::Look(call));
        answered
    }
}

/// Three clients call a driver, and a follower acknowledges its batches. Every call gets its own response, or none if
/// the node stops.
fn driver_handoff() {
    let node = Node::default();
    let (follower, written) = channel();
    let driver = Driver { batch_queues: node.batch_queues.clone(), follower, is_writing: false };
    let inputs = node.inputs.clone();
    let drives = thread::spawn(move || inputs.run(driver));
    let inputs = node.inputs.clone();
    let follows = thread::spawn(move || {
        for commands in written {
            _ = inputs.send(Input::Accepted(commands));
        }
    });
    let stops_early = shuttle::rand::thread_rng().gen_bool(0.5);
    let expect = move |answered: Receiver<u32>, number| match answered.recv() {
        Ok(answer) => assert_eq!(answer, number, "the answer to another call"),
        Err(_) => assert!(stops_early, "call {number} is lost"),
    };
    let clients = [0, 10, 20].map(|first| {
        let node = node.clone();
        thread::spawn(move || match first {
            0 => {
                let (one, two) = node.inputs.together(|| (node.command(first), node.look(first + 1)));
                expect(one, first);
                expect(two, first + 1);
            }
            10 => {
                expect(node.inputs.hand_over(|| node.command(first)), first);
                expect(node.inputs.hand_over(|| node.look(first + 1)), first + 1);
            }
            _ => {
                expect(node.command(first), first);
                expect(node.read(first + 1), first + 1);
            }
        })
    });
    if stops_early {
        _ = node.inputs.send(Input::Stop);
    }
    clients.into_iter().for_each(|client| client.join().unwrap());
    _ = node.inputs.send(Input::Stop);
    drives.join().unwrap().unwrap();
    follows.join().unwrap();
    assert!(node.command(99).recv().is_err() && node.look(99).recv().is_err(), "the driver has ended");
}

/// Three clients fill the queues, and another thread drains them at each wake-up, until it has served a random number
/// of calls.
fn queueing() {
    const CALLS: u32 = 6;
    let queues = Arc::new(BatchQueues::default());
    let (wake, woken) = channel();
    let clients = [0, 10, 20].map(|first| {
        let (queues, wake): (_, Sender<()>) = (queues.clone(), wake.clone());
        thread::spawn(move || {
            let mut answers = 0;
            for number in [first, first + 1] {
                let (call, answered) = Call::new(number);
                let queue = if number == first { &queues.commands } else { &queues.reads };
                if queue.push(Input::Look(call)) {
                    _ = wake.send(());
                }
                if let Ok(answer) = answered.recv() {
                    assert_eq!(answer, number, "the answer to another call");
                    answers += 1;
                }
            }
            answers
        })
    });
    let enough = shuttle::rand::thread_rng().gen_range(1..=CALLS);
    let (demand, mut answered, mut listened) = (Demand { commands: true, reads: true, proposals: true }, 0, 0);
    while answered < enough {
        let mut batch = Vec::new();
        queues.take(demand, &mut batch);
        for input in batch {
            if let Input::Look(call) = input {
                call.answer();
                answered += 1;
            }
        }
        if answered < enough && queues.listen(demand) {
            listened += 1;
            woken.recv().unwrap();
        }
    }
    queues.close();
    let received: u32 = clients.map(|client| client.join().unwrap()).iter().sum();
    assert_eq!(received, answered, "an answer is lost");
    assert!(woken.try_iter().count() <= listened + 2, "a call woke a driver that did not listen");
}

#[test]
fn no_call_is_lost_between_a_batch_queue_and_the_driver() {
    explore(queueing);
}

#[test]
fn every_call_gets_its_own_response_across_driver_handoffs() {
    explore(driver_handoff);
}

#[test]
fn driver_that_sleeps_without_rechecking_its_queues_is_detected() {
    assert_detects(Race::MissedCall, queueing);
    assert_detects(Race::MissedCall, driver_handoff);
}

#[test]
fn thread_that_releases_the_driver_without_rechecking_inputs_is_detected() {
    assert_detects(Race::LostInput, driver_handoff);
}
