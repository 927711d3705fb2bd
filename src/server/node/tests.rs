//! Tests of the driver in a single-node cluster, with a store that fails on demand.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use synod_lab::trace::ring::Ring;
use synod_protocol::Record;
use synod_protocol::ask::ClientRequest;
use synod_protocol::durable::Durable;
use synod_protocol::host::{self, Host};
use synod_protocol::log::state::Record as LogRecord;
use synod_protocol::paxos::Proposal;
use synod_protocol::quorum::Members;
use synod_protocol::service::command::{Action, Command};
use synod_protocol::service::reply::Reply;
use synod_protocol::strong::{self, Failure, Replica};
use synod_protocol::types::{Instance, NodeId, Value};
use synod_store::decided_files::DecidedFiles;
use synod_store::memory::MemoryStore;
use synod_store::{Decision, Store, StoreError};
use tempfile::TempDir;

use super::batch_queue::{BatchQueue, BatchQueues};
use super::combining_queue::CombiningQueue;
use super::decided_files::{FileWriter, Stored};
use super::driver::Driver;
use super::input::{Completion, Input};
use super::snapshot_writer::{SnapshotWriter, thread_spawner};
use super::{NodeError, Transport};
use crate::rpc::client::Calling;
use crate::rpc::peers::Peers;

const TIMEOUT: Duration = Duration::from_secs(60);

/// How the store behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Works,
    DiskFull,
    Fails,
}

struct FaultyStore {
    memory: MemoryStore,
    mode: Arc<Mutex<Mode>>,
    /// Whether a write failed for lack of disk space, and no space has been found since.
    is_short: bool,
}

impl Store for FaultyStore {
    fn load(&mut self) -> Result<Durable, StoreError> {
        self.memory.load()
    }

    fn progress(&self) -> u64 {
        self.memory.progress()
    }

    fn write(&mut self, records: &[Record], at: &str, sync: bool) -> Result<(), StoreError> {
        match *self.mode.lock() {
            Mode::Works => self.memory.write(records, at, sync),
            Mode::DiskFull => {
                self.is_short = true;
                Err(StoreError::NoRoom { file: "node.db".into(), why: "no space left".to_owned() })
            }
            Mode::Fails => {
                let (path, source) = ("node.db".into(), std::io::Error::other("the sync failed"));
                Err(StoreError::Io { path, source })
            }
        }
    }

    fn decisions(&mut self) -> Result<Vec<Decision>, StoreError> {
        self.memory.decisions()
    }

    fn is_short(&self) -> bool {
        self.is_short
    }

    fn find_room(&mut self) -> Result<bool, StoreError> {
        self.is_short = *self.mode.lock() == Mode::DiskFull;
        Ok(!self.is_short)
    }
}

/// A single-node cluster.
struct SingleNode {
    mode: Arc<Mutex<Mode>>,
    inputs: Arc<CombiningQueue>,
    batch_queues: Arc<BatchQueues>,
    thread: JoinHandle<Result<(), NodeError>>,
    _dir: TempDir,
}

impl SingleNode {
    fn start() -> Self {
        let (id, dir) = (NodeId::new(8000).unwrap(), TempDir::new().unwrap());
        let mode = Arc::new(Mutex::new(Mode::Works));
        let mut store = FaultyStore { memory: MemoryStore::default(), mode: mode.clone(), is_short: false };
        store.write(&[Record::Log(LogRecord::Prove)], "", true).unwrap();
        let options = host::Options { strong: Some(strong::Options::default()), ..host::Options::default() };
        let mut host = Host::new(id, Members::new([id]).unwrap(), options, store.load().unwrap(), 1);
        host.request_init(10_000);
        let inputs = Arc::new(CombiningQueue::default());
        let ring = Arc::new(Ring::new(false));
        let peers =
            Peers::start(id, &BTreeMap::new(), &Calling::plain(TIMEOUT), inputs.clone(), (1, ring.clone()), true);
        let file_writer =
            FileWriter::start(DecidedFiles::open(dir.path()).unwrap(), Stored::default(), "files".to_owned()).unwrap();
        // Wait for the startup rebuild of the decided files. It counts as one pending file even if the directory is
        // empty.
        let deadline = Instant::now() + TIMEOUT;
        while file_writer.pending() > 0 {
            assert!(Instant::now() < deadline, "the rebuild did not finish");
            thread::sleep(Duration::from_millis(1));
        }
        let batch_queues = Arc::new(BatchQueues::default());
        let helpers = (file_writer, SnapshotWriter::new(thread_spawner(id), inputs.clone()));
        let channels: (_, Arc<dyn Transport>) = (batch_queues.clone(), Arc::new(peers.unwrap()));
        let driver = Driver::new(host, Box::new(store), channels, helpers, (1, ring));
        let drives = inputs.clone();
        let single = Self { mode, inputs, batch_queues, thread: thread::spawn(move || drives.run(driver)), _dir: dir };
        wait_until("it to lead", || single.inspect(|strong| strong.log().leads().is_some()).recv().unwrap());
        single
    }

    /// Reads the state of election, log and services.
    fn inspect<T: Send + 'static>(&self, look: impl FnOnce(&Replica) -> T + Send + 'static) -> Receiver<T> {
        let (reply, answer) = sync_channel(1);
        let look = Box::new(move |host: &Host| _ = reply.send(look(host.strong().unwrap())));
        self.inputs.send(Input::Look(look)).unwrap();
        answer
    }

    /// Blocks the driver until the test signals the returned channel, so that all inputs until then form one batch.
    fn block_driver(&self) -> Sender<()> {
        let ((open, gate), (entered, entrance)) = (channel::<()>(), channel());
        let look = Box::new(move |_: &Host| {
            _ = entered.send(());
            _ = gate.recv();
        });
        let inputs = self.inputs.clone();
        thread::spawn(move || inputs.send(Input::Look(look)));
        entrance.recv().unwrap();
        open
    }

    fn wake(&self, wanted: bool) {
        if wanted {
            self.inputs.send(Input::Waiting).unwrap();
        }
    }

    fn has_key(&self) -> Receiver<bool> {
        self.inspect(|strong| strong.services().kv_get("k").is_some())
    }

    fn put(&self) -> Receiver<Result<Reply, Failure>> {
        let (reply, answer) = sync_channel(1);
        let action = Action::KvPut { key: "k", value: "<int>1</int>", fence: None };
        let command = Command { request: None, time_ms: 0, author: 1, action }.encode();
        let end: Completion = Box::new(move |_, done| _ = reply.send(done.applied()));
        let ask = ClientRequest::Command { command, keyed: false };
        self.wake(self.batch_queues.commands.push(Input::Ask {
            ask,
            deadline_ticks: 500,
            run: None,
            arrived: None,
            end,
        }));
        answer
    }

    fn read(&self) -> Result<(), Failure> {
        let (reply, answer) = sync_channel(1);
        let end: Completion = Box::new(move |_, done| _ = reply.send(done.readable()));
        self.wake(self.batch_queues.reads.push(Input::Ask {
            ask: ClientRequest::Read,
            deadline_ticks: 500,
            run: None,
            arrived: None,
            end,
        }));
        answer.recv().unwrap()
    }
}

#[track_caller]
fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < deadline, "waited in vain for {what}");
    }
}

#[test]
fn local_read_never_sees_unsaved_state() {
    let single = SingleNode::start();
    let open = single.block_driver();
    let (read, put) = (single.has_key(), single.put());
    let (instance, value) = (Instance::default(), Value::new("<int>5</int>"));
    let ask = ClientRequest::Propose(Proposal { instance, value, impatient: 0, ballot_ticks: None });
    single
        .inputs
        .send(Input::Ask { ask, deadline_ticks: 500, run: None, arrived: None, end: Box::new(|_, _| ()) })
        .unwrap();
    let (reply, status) = sync_channel(1);
    single.inputs.send(Input::Status { from: None, limit: 9, reply }).unwrap();
    *single.mode.lock() = Mode::Fails;
    open.send(()).unwrap();
    assert!(single.thread.join().unwrap().is_err());
    assert_eq!(put.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected), "nothing was saved");
    assert_ne!(read.recv_timeout(TIMEOUT), Ok(true), "it was seen, and is not there");
    assert_eq!(status.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected), "a promise that is not on disk");
}

#[test]
fn bounded_stale_read_never_sees_unsaved_state() {
    let single = SingleNode::start();
    single.read().unwrap();
    let (open, (reply, seen)) = (single.block_driver(), sync_channel(1));
    let has_key = |host: &Host| host.strong().unwrap().services().kv_get("k").is_some();
    let end: Completion = Box::new(move |host, _| _ = reply.send(host.is_some_and(has_key)));
    single
        .inputs
        .send(Input::Ask { ask: ClientRequest::ReadWithin(60_000), deadline_ticks: 500, run: None, arrived: None, end })
        .unwrap();
    let put = single.put();
    *single.mode.lock() = Mode::DiskFull;
    open.send(()).unwrap();
    assert_eq!(put.recv().unwrap(), Err(Failure::NoRoom { node: NodeId::new(8000).unwrap() }));
    assert_eq!(seen.recv(), Ok(false));
    single.inputs.send(Input::Stop).unwrap();
    single.thread.join().unwrap().unwrap();
}

#[test]
fn sending_thread_runs_the_driver() {
    let single = SingleNode::start();
    let me = thread::current().id();
    // Retry until this thread runs the turn. When a tick is due, the driver's own thread may run it instead.
    wait_until("a turn in this thread", || single.inspect(|_| thread::current().id()).recv().unwrap() == me);
    single.inputs.send(Input::Stop).unwrap();
    single.thread.join().unwrap().unwrap();
    assert!(single.inputs.send(Input::Waiting).is_err());
}

#[test]
fn inputs_sent_together_share_one_turn() {
    let single = SingleNode::start();
    let batches = || {
        let (reply, status) = sync_channel(1);
        single.inputs.send(Input::Status { from: None, limit: 0, reply }).unwrap();
        status.recv_timeout(TIMEOUT).unwrap().counters.batches
    };
    // Retry, because a tick may split the batch by taking the puts that are already queued.
    wait_until("twenty puts in one batch", || {
        let before = batches();
        let answers = single.inputs.together(|| [(); 20].map(|()| single.put()));
        answers.into_iter().for_each(|answer| drop(answer.recv_timeout(TIMEOUT).unwrap().unwrap()));
        batches() == before + 1
    });
    single.inputs.send(Input::Stop).unwrap();
    single.thread.join().unwrap().unwrap();
}

#[test]
fn inputs_queued_while_driver_is_busy_are_processed() {
    let single = SingleNode::start();
    let open = single.block_driver();
    let answers: Vec<_> = (0..3000).map(|number| single.inspect(move |_| number)).collect();
    open.send(()).unwrap();
    // The queue holds more inputs than one turn takes, and no later input triggers another turn. All must still get a
    // response.
    for (number, answer) in answers.into_iter().enumerate() {
        assert_eq!(answer.recv_timeout(TIMEOUT), Ok(number));
    }
    single.inputs.send(Input::Stop).unwrap();
    single.thread.join().unwrap().unwrap();
}

#[test]
fn driver_panic_on_any_thread_stops_the_node() {
    let single = SingleNode::start();
    let open = single.block_driver();
    let put = single.put();
    drop(single.inspect(|_| panic!("on purpose")));
    open.send(()).unwrap();
    assert_matches!(single.thread.join().unwrap(), Err(NodeError::Panicked));
    assert_eq!(put.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected));
    assert!(single.inputs.send(Input::Waiting).is_err());
}

#[test]
fn status_counts_unwritten_file_of_a_new_decision_as_pending() {
    let single = SingleNode::start();
    let open = single.block_driver();
    let (instance, value) = (Instance::default(), Value::new("<int>5</int>"));
    let ask = ClientRequest::Propose(Proposal { instance, value, impatient: 0, ballot_ticks: None });
    single
        .inputs
        .send(Input::Ask { ask, deadline_ticks: 500, run: None, arrived: None, end: Box::new(|_, _| ()) })
        .unwrap();
    let (reply, status) = sync_channel(1);
    single.inputs.send(Input::Status { from: None, limit: 9, reply }).unwrap();
    open.send(()).unwrap();
    let seen = status.recv_timeout(TIMEOUT).unwrap();
    assert_eq!((seen.decided_total, seen.files_pending), (1, 1), "decided in this batch, and not written yet");
    single.inputs.send(Input::Stop).unwrap();
    single.thread.join().unwrap().unwrap();
}

#[test]
fn writes_fail_with_a_definite_error_while_disk_is_full() {
    let single = SingleNode::start();
    let node = NodeId::new(8000).unwrap();
    *single.mode.lock() = Mode::DiskFull;
    for _ in 0..3 {
        assert_eq!(single.put().recv().unwrap(), Err(Failure::NoRoom { node }));
        assert!(!single.has_key().recv().unwrap());
    }
    *single.mode.lock() = Mode::Works;
    wait_until("room to be found", || single.put().recv().unwrap().is_ok());
    assert!(single.has_key().recv().unwrap());
    // Now the save fails before the driver knows that the disk is full, and the batch holds more than one call.
    let open = single.block_driver();
    let puts = [single.put(), single.put()];
    let seen = single.inspect(|strong| strong.services().kv_get("k").map(|entry| entry.version));
    *single.mode.lock() = Mode::DiskFull;
    open.send(()).unwrap();
    for put in puts {
        assert_eq!(put.recv().unwrap(), Err(Failure::NoRoom { node }));
    }
    let before = single.inspect(|strong| strong.services().kv_get("k").map(|entry| entry.version)).recv().unwrap();
    assert_eq!(seen.recv().unwrap(), before, "the state that is on disk");
    assert_eq!(single.read(), Err(Failure::NoRoom { node }));
    *single.mode.lock() = Mode::Works;
    wait_until("room to be found", || single.put().recv().unwrap().is_ok());
    single.inputs.send(Input::Stop).unwrap();
    single.thread.join().unwrap().unwrap();
}

fn call() -> (Input, Receiver<()>) {
    let (reply, answer) = sync_channel(1);
    (Input::Look(Box::new(move |_| _ = reply.send(()))), answer)
}

#[test]
fn only_first_queued_call_wakes_the_driver() {
    let queue = BatchQueue::default();
    assert!(!queue.push(call().0), "nobody listens yet");
    assert!(!queue.listen(), "one waits already");
    let mut batch = Vec::new();
    queue.take(&mut batch);
    assert_eq!(batch.len(), 1);
    assert!(queue.listen());
    assert!(queue.push(call().0));
    assert!(!queue.push(call().0));
}

#[test]
fn closing_batch_queue_disconnects_waiting_clients() {
    let queue = BatchQueue::default();
    let (before, answer_before) = call();
    assert!(!queue.push(before));
    queue.close();
    let (after, answer_after) = call();
    assert!(!queue.push(after));
    assert_eq!(answer_before.try_recv(), Err(TryRecvError::Disconnected));
    assert_eq!(answer_after.try_recv(), Err(TryRecvError::Disconnected));
}
