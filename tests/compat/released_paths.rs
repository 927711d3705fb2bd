// The public Rust paths of all releases. `generate_paths.py COMMIT` appends those that a release adds. Do not edit.

mod release_fa7ad32 {
use super::*;
use synod::api as _;
fn api__AddOptions() { use synod::api::AddOptions as It; let It { deadline_ms: _, learner: _, .. } = any(); }
fn api__AnswerOptions() { use synod::api::AnswerOptions as It; let It { i8: _, .. } = any(); }
fn api__AnyWrote() { use synod::api::AnyWrote as It; { use synod::api::AnyWrote::*; } if let It::Lock { 0: _, .. } = any() {} if let It::Txn { 0: _, .. } = any() {} if let It::Wrote { 0: _, .. } = any() {} }
fn api__BoardRow() { use synod::api::BoardRow as It; let It { what: _, epoch: _, counter: _, id: _, author: _, text: _, .. } = any(); }
fn api__BoardStatus() { use synod::api::BoardStatus as It; let It { clock: _, versions: _, digest: _, posts: _, tombstones: _, pending: _, changes: _, astray: _, .. } = any(); }
fn api__BoardWatched() { use synod::api::BoardWatched as It; let It { events: _, next: _, position: _, .. } = any(); }
fn api__ChangeOptions() { use synod::api::ChangeOptions as It; let It { deadline_ms: _, .. } = any(); }
fn api__ChangeRow__serialize<__S: Serializer + 'static>() { use synod::api::ChangeRow as It; _ = It::serialize::<__S>(any(), any()); }
fn api__ChangeRow__deserialize<__D: Deserializer<'static> + 'static>() { use synod::api::ChangeRow as It; _ = It::deserialize::<__D>(any()); }
fn api__ChangeRow() { use synod::api::ChangeRow as It; let It { what: _, counter: _, entry: _, .. } = any(); }
fn api__Changes() { use synod::api::Changes as It; let It { events: _, next: _, position: _, .. } = any(); }
fn api__Cleared() { use synod::api::Cleared as It; let It { next: _, .. } = any(); }
fn api__ClockRow() { use synod::api::ClockRow as It; let It { lamport: _, vector: _, .. } = any(); }
fn api__CompareRow() { use synod::api::CompareRow as It; let It { key: _, value: _, version: _, exists: _, lock: _, token: _, .. } = any(); }
fn api__Consistency() { use synod::api::Consistency as It; { use synod::api::Consistency::*; } if let It::Linearizable { .. } = any() {} if let It::Local { .. } = any() {} }
fn api__Decided() { use synod::api::Decided as It; let It { decided: _, value: _, ballot: _, .. } = any(); }
fn api__EndpointRow() { use synod::api::EndpointRow as It; let It { id: _, address: _, .. } = any(); }
fn api__EntryRow() { use synod::api::EntryRow as It; let It { id: _, text: _, author: _, clock: _, server: _, .. } = any(); }
fn api__EventRow() { use synod::api::EventRow as It; let It { what: _, epoch: _, counter: _, key: _, value: _, version: _, previous: _, .. } = any(); }
fn api__FaultRow() { use synod::api::FaultRow as It; let It { code: _, name: _, definite: _, meaning: _, .. } = any(); }
fn api__FileAnswer__serialize<__S: Serializer + 'static>() { use synod::api::FileAnswer as It; _ = It::serialize::<__S>(any(), any()); }
fn api__FileAnswer__deserialize<__D: Deserializer<'static> + 'static>() { use synod::api::FileAnswer as It; _ = It::deserialize::<__D>(any()); }
fn api__FileAnswer() { use synod::api::FileAnswer as It; let It { name: _, text: _, lines: _, epoch: _, counter: _, freshness: _, .. } = any(); }
fn api__FileRow() { use synod::api::FileRow as It; let It { name: _, lines: _, bytes: _, epoch: _, counter: _, .. } = any(); }
fn api__FingerRow() { use synod::api::FingerRow as It; let It { position: _, exponent: _, start: _, node: _, at: _, .. } = any(); }
fn api__Freshness() { use synod::api::Freshness as It; let It { applied: _, behind: _, behind_ms: _, .. } = any(); }
fn api__GateRow() { use synod::api::GateRow as It; let It { method: _, to: _, held: _, .. } = any(); }
fn api__Got__serialize<__S: Serializer + 'static>() { use synod::api::Got as It; _ = It::serialize::<__S>(any(), any()); }
fn api__Got__deserialize<__D: Deserializer<'static> + 'static>() { use synod::api::Got as It; _ = It::deserialize::<__D>(any()); }
fn api__Got() { use synod::api::Got as It; let It { found: _, value: _, version: _, epoch: _, counter: _, session: _, expires_in_ms: _, freshness: _, .. } = any(); }
fn api__Healed() { use synod::api::Healed as It; let It { healed: _, .. } = any(); }
fn api__Held() { use synod::api::Held as It; let It { held: _, .. } = any(); }
fn api__History() { use synod::api::History as It; let It { lines: _, next: _, position: _, .. } = any(); }
fn api__HistoryRow() { use synod::api::HistoryRow as It; let It { history_ms: _, history_bytes: _, used: _, oldest: _, .. } = any(); }
fn api__InstanceRow() { use synod::api::InstanceRow as It; let It { instance: _, decided: _, proposing_ballot: _, promised_ballot: _, accepted_ballot: _, accepted_value: _, ballot: _, value: _, .. } = any(); }
fn api__ItemRow() { use synod::api::ItemRow as It; let It { id: _, value: _, deliveries: _, owner: _, token: _, .. } = any(); }
fn api__KeyAnswer() { use synod::api::KeyAnswer as It; let It { found: _, value: _, hops: _, copies: _, messages: _, .. } = any(); }
fn api__KeyHistory() { use synod::api::KeyHistory as It; let It { changes: _, more: _, oldest: _, .. } = any(); }
fn api__KeyOptions() { use synod::api::KeyOptions as It; let It { read: _, max_behind_ms: _, deadline_ms: _, i8: _, at: _, after: _, limit: _, from: _, until: _, newest: _, keys: _, count: _, .. } = any(); }
fn api__KeyRow() { use synod::api::KeyRow as It; let It { key: _, value: _, version: _, .. } = any(); }
fn api__KvLimits() { use synod::api::KvLimits as It; let It { keys: _, bytes: _, value_bytes: _, .. } = any(); }
fn api__KvLimitsChange() { use synod::api::KvLimitsChange as It; let It { keys: _, bytes: _, value_bytes: _, .. } = any(); }
fn api__KvUsage() { use synod::api::KvUsage as It; let It { limits: _, used: _, .. } = any(); _ = It::is_alarming; _ = It::nearly_full; _ = It::alarm; }
fn api__KvUsed() { use synod::api::KvUsed as It; let It { keys: _, bytes: _, .. } = any(); }
fn api__LeaderAnswer() { use synod::api::LeaderAnswer as It; let It { leader: _, token: _, led_for_ms: _, .. } = any(); }
fn api__LimitsAnswer__serialize<__S: Serializer + 'static>() { use synod::api::LimitsAnswer as It; _ = It::serialize::<__S>(any(), any()); }
fn api__LimitsAnswer__deserialize<__D: Deserializer<'static> + 'static>() { use synod::api::LimitsAnswer as It; _ = It::deserialize::<__D>(any()); }
fn api__LimitsAnswer() { use synod::api::LimitsAnswer as It; let It { limits: _, used: _, history: _, freshness: _, .. } = any(); }
fn api__LimitsChange() { use synod::api::LimitsChange as It; let It { keys: _, bytes: _, value_bytes: _, history_ms: _, history_bytes: _, .. } = any(); }
fn api__LinkGroup() { use synod::api::LinkGroup as It; let It { links: _, fault: _, ttl_ms: _, .. } = any(); _ = It::of; }
fn api__LinkRow() { use synod::api::LinkRow as It; let It { to: _, cut: _, delay_ms: _, drop_percent: _, ttl_ms: _, .. } = any(); _ = It::fault; }
fn api__ListOptions() { use synod::api::ListOptions as It; let It { after: _, limit: _, newest: _, .. } = any(); }
fn api__Listed__serialize<__S: Serializer + 'static>() { use synod::api::Listed as It; _ = It::serialize::<__S>(any(), any()); }
fn api__Listed__deserialize<__D: Deserializer<'static> + 'static>() { use synod::api::Listed as It; _ = It::deserialize::<__D>(any()); }
fn api__Listed() { use synod::api::Listed as It; let It { count: _, keys: _, entries: _, more: _, revision: _, freshness: _, .. } = any(); }
fn api__ListedEndpoints__serialize<__S: Serializer + 'static>() { use synod::api::ListedEndpoints as It; _ = It::serialize::<__S>(any(), any()); }
fn api__ListedEndpoints__deserialize<__D: Deserializer<'static> + 'static>() { use synod::api::ListedEndpoints as It; _ = It::deserialize::<__D>(any()); }
fn api__ListedEndpoints() { use synod::api::ListedEndpoints as It; let It { entries: _, more: _, freshness: _, .. } = any(); }
fn api__ListedItems__serialize<__S: Serializer + 'static>() { use synod::api::ListedItems as It; _ = It::serialize::<__S>(any(), any()); }
fn api__ListedItems__deserialize<__D: Deserializer<'static> + 'static>() { use synod::api::ListedItems as It; _ = It::deserialize::<__D>(any()); }
fn api__ListedItems() { use synod::api::ListedItems as It; let It { entries: _, more: _, freshness: _, .. } = any(); }
fn api__ListedQueues__serialize<__S: Serializer + 'static>() { use synod::api::ListedQueues as It; _ = It::serialize::<__S>(any(), any()); }
fn api__ListedQueues__deserialize<__D: Deserializer<'static> + 'static>() { use synod::api::ListedQueues as It; _ = It::deserialize::<__D>(any()); }
fn api__ListedQueues() { use synod::api::ListedQueues as It; let It { entries: _, more: _, freshness: _, .. } = any(); }
fn api__ListedSessions__serialize<__S: Serializer + 'static>() { use synod::api::ListedSessions as It; _ = It::serialize::<__S>(any(), any()); }
fn api__ListedSessions__deserialize<__D: Deserializer<'static> + 'static>() { use synod::api::ListedSessions as It; _ = It::deserialize::<__D>(any()); }
fn api__ListedSessions() { use synod::api::ListedSessions as It; let It { entries: _, more: _, freshness: _, .. } = any(); }
fn api__LockAnswer() { use synod::api::LockAnswer as It; let It { granted: _, token: _, position: _, holder: _, held_for_ms: _, deadlock: _, item: _, .. } = any(); }
fn api__LockOptions() { use synod::api::LockOptions as It; let It { request: _, token: _, lock: _, session: _, ttl_ms: _, deadline_ms: _, shared: _, holders: _, together: _, wait_ms: _, .. } = any(); }
fn api__LockRow() { use synod::api::LockRow as It; let It { name: _, owner: _, token: _, held_for_ms: _, expires_in_ms: _, session: _, shared: _, holders: _, together: _, item: _, queue: _, .. } = any(); }
use synod::api::MAX_EVENTS as _;
fn api__Member() { use synod::api::Member as It; let It { node: _, address: _, .. } = any(); }
fn api__MembersAnswer__serialize<__S: Serializer + 'static>() { use synod::api::MembersAnswer as It; _ = It::serialize::<__S>(any(), any()); }
fn api__MembersAnswer__deserialize<__D: Deserializer<'static> + 'static>() { use synod::api::MembersAnswer as It; _ = It::deserialize::<__D>(any()); }
fn api__MembersAnswer() { use synod::api::MembersAnswer as It; let It { members: _, learners: _, changing: _, freshness: _, .. } = any(); }
fn api__NextRow() { use synod::api::NextRow as It; let It { held: _, method: _, to: _, waiting_ms: _, .. } = any(); }
fn api__OperationRow() { use synod::api::OperationRow as It; let It { get: _, put: _, delete: _, incr: _, append: _, post: _, value: _, session: _, ttl_ms: _, by: _, line: _, .. } = any(); }
fn api__OutcomeAnswer() { use synod::api::OutcomeAnswer as It; let It { applied: _, answer: _, fault_code: _, fault_string: _, last: _, .. } = any(); }
fn api__OverlayOptions() { use synod::api::OverlayOptions as It; let It { deadline_ms: _, i8: _, .. } = any(); }
fn api__OwnRow() { use synod::api::OwnRow as It; let It { position: _, predecessor: _, successors: _, .. } = any(); }
fn api__Piece() { use synod::api::Piece as It; let It { epoch: _, counter: _, generation: _, rows: _, next: _, .. } = any(); }
fn api__PointRow() { use synod::api::PointRow as It; let It { position: _, node: _, .. } = any(); }
fn api__PostRow() { use synod::api::PostRow as It; let It { id: _, text: _, author: _, epoch: _, counter: _, .. } = any(); }
fn api__PreviousRow() { use synod::api::PreviousRow as It; let It { value: _, version: _, epoch: _, counter: _, .. } = any(); }
fn api__ProcessState() { use synod::api::ProcessState as It; let It { up: _, .. } = any(); }
fn api__ProposeOptions() { use synod::api::ProposeOptions as It; let It { deadline_ms: _, impatient: _, ballot_ms: _, i8: _, .. } = any(); }
fn api__Proposed() { use synod::api::Proposed as It; let It { instance: _, value: _, outcome: _, ballot: _, attempts: _, message: _, .. } = any(); }
fn api__QueueRow() { use synod::api::QueueRow as It; let It { name: _, items: _, .. } = any(); }
fn api__Quorum() { use synod::api::Quorum as It; let It { read: _, write: _, nodes: _, intersect: _, .. } = any(); }
fn api__ReadAnswer() { use synod::api::ReadAnswer as It; let It { found: _, value: _, timestamp: _, .. } = any(); }
fn api__ReadOptions() { use synod::api::ReadOptions as It; let It { read: _, max_behind_ms: _, deadline_ms: _, after: _, limit: _, newest: _, i8: _, .. } = any(); }
fn api__RegisterOptions() { use synod::api::RegisterOptions as It; let It { deadline_ms: _, i8: _, .. } = any(); }
fn api__Released() { use synod::api::Released as It; let It { released: _, .. } = any(); }
fn api__Renewed() { use synod::api::Renewed as It; let It { ttl_ms: _, .. } = any(); }
fn api__RenewedAll() { use synod::api::RenewedAll as It; let It { ended: _, .. } = any(); }
fn api__RestartOptions() { use synod::api::RestartOptions as It; let It { all: _, .. } = any(); }
fn api__Restarted() { use synod::api::Restarted as It; let It { generation: _, message: _, .. } = any(); }
fn api__Revision() { use synod::api::Revision as It; { use synod::api::Revision::*; } if let It::Now { .. } = any() {} if let It::At { 0: _, .. } = any() {} }
fn api__RingAnswer() { use synod::api::RingAnswer as It; let It { state: _, keys: _, points: _, own: _, .. } = any(); }
fn api__SessionRow() { use synod::api::SessionRow as It; let It { id: _, name: _, ttl_ms: _, keys: _, locks: _, .. } = any(); }
fn api__Status() { use synod::api::Status as It; let It { node: _, address: _, members: _, founders: _, mode: _, generation: _, restarts: _, uptime_ms: _, disk: _, certificate_expiry_s: _, instances: _, counters: _, log: _, register_quorum: _, memory: _, clock: _, .. } = any(); }
fn api__StrongStatus() { use synod::api::StrongStatus as It; let It { leader: _, epoch: _, state: _, eligible: _, hears: _, member: _, learner: _, votes: _, length: _, committed: _, applied: _, snapshot: _, state_hash: _, waiting: _, kv: _, .. } = any(); }
fn api__Switched() { use synod::api::Switched as It; let It { on: _, .. } = any(); }
fn api__TracePage() { use synod::api::TracePage as It; let It { node: _, on: _, next: _, last: _, lost: _, now_us: _, events: _, .. } = any(); }
fn api__TxnAnswer() { use synod::api::TxnAnswer as It; let It { succeeded: _, results: _, epoch: _, counter: _, .. } = any(); }
fn api__TxnResult() { use synod::api::TxnResult as It; let It { found: _, value: _, version: _, id: _, message: _, epoch: _, counter: _, .. } = any(); }
fn api__Version() { use synod::api::Version as It; let It { synod: _, protocol: _, process: _, .. } = any(); }
fn api__WatchOptions() { use synod::api::WatchOptions as It; let It { i8: _, prev: _, also: _, .. } = any(); }
fn api__Watched() { use synod::api::Watched as It; let It { events: _, next: _, position: _, .. } = any(); }
fn api__Whose() { use synod::api::Whose as It; { use synod::api::Whose::*; } if let It::Yours { .. } = any() {} if let It::Anothers { .. } = any() {} }
fn api__WriteOptions() { use synod::api::WriteOptions as It; let It { request: _, token: _, lock: _, session: _, ttl_ms: _, deadline_ms: _, .. } = any(); }
fn api__Written() { use synod::api::Written as It; let It { timestamp: _, .. } = any(); }
fn api__Wrote() { use synod::api::Wrote as It; let It { id: _, version: _, value: _, released: _, epoch: _, counter: _, message: _, knows: _, .. } = any(); }
use synod::control as _;
fn control__Error() { use synod::control::Error as It; { use synod::control::Error::*; } if let It::Usage { 0: _, .. } = any() {} if let It::Refused { 0: _, .. } = any() {} if let It::Unavailable { 0: _, .. } = any() {} if let It::Unknown { 0: _, .. } = any() {} if let It::Call { 0: _, 1: _, .. } = any() {} }
fn control__Nodes__call<X: synod::control::Nodes, P: Serialize + 'static, T: DeserializeOwned + 'static>() { use synod::control::Nodes as It; _ = <X as It>::call::<P, T>(any(), any(), any(), any()); }
fn control__Nodes<X: synod::control::Nodes>() { use synod::control::Nodes as It; _ = <X as It>::all; }
fn control__Scope() { use synod::control::Scope as It; { use synod::control::Scope::*; } if let It::Agreement { .. } = any() {} if let It::All { .. } = any() {} }
use synod::control::crash as _;
use synod::control::crashed as _;
use synod::control::race as _;
fn control__race__Answer() { use synod::control::race::Answer as It; let It { node: _, value: _, ballot: _, yours: _, .. } = any(); }
fn control__race__Case() { use synod::control::race::Case as It; { use synod::control::race::Case::*; } if let It::Single { .. } = any() {} if let It::AWins { .. } = any() {} if let It::BWins { .. } = any() {} if let It::BBWins { .. } = any() {} if let It::Livelock { 0: _, .. } = any() {} _ = It::ALL; _ = It::name; _ = It::named; }
fn control__race__Line() { use synod::control::race::Line as It; let It { text: _, events: _, .. } = any(); }
use synod::control::race::MAX_ROUNDS as _;
fn control__race__Observer<X: synod::control::race::Observer>() { use synod::control::race::Observer as It; _ = <X as It>::told; _ = <X as It>::is_interrupted; _ = <X as It>::wants_another_round; }
fn control__race__Played() { use synod::control::race::Played as It; let It { narration: _, answers: _, value: _, down: _, trace: _, .. } = any(); }
fn control__race__Race__play<I1: synod::control::Nodes + 'static>() { use synod::control::race::Race as It; _ = It::play(any(), &mut any::<I1>(), any()); }
fn control__race__Race() { use synod::control::race::Race as It; let It { case: _, proposers: _, values: _, .. } = any(); }
fn control__race__Rounds() { use synod::control::race::Rounds as It; { use synod::control::race::Rounds::*; } if let It::Count { 0: _, .. } = any() {} if let It::Forever { .. } = any() {} }
use synod::control::race::trace_in as _;
use synod::control::restart as _;
use synod::control::start as _;
use synod::control::started as _;
use synod::guide as _;
use synod::guide::CHAPTERS as _;
fn guide__Chapter() { use synod::guide::Chapter as It; let It { name: _, summary: _, markdown: _, .. } = any(); _ = It::title; _ = It::in_terminal; }
use synod::guide::breaking as _;
use synod::guide::chapter as _;
use synod::guide::consistency as _;
use synod::guide::exploring as _;
use synod::guide::grading as _;
use synod::guide::log as _;
use synod::guide::machines as _;
use synod::guide::operating as _;
use synod::guide::protocols as _;
use synod::guide::python as _;
use synod::guide::races as _;
use synod::guide::reference as _;
use synod::guide::scripts as _;
use synod::guide::seeing as _;
use synod::guide::simulation as _;
use synod::guide::teaching as _;
use synod::guide::walks as _;
use synod::history as _;
fn history__Answer() { use synod::history::Answer as It; { use synod::history::Answer::*; } if let It::Chosen { value: _, .. } = any() {} if let It::Undecided { .. } = any() {} if let It::Done { .. } = any() {} if let It::Written { version: _, .. } = any() {} if let It::Found { value: _, version: _, .. } = any() {} if let It::Absent { .. } = any() {} if let It::Conflict { version: _, .. } = any() {} if let It::Exists { .. } = any() {} if let It::Content { text: _, .. } = any() {} if let It::Granted { token: _, .. } = any() {} if let It::Busy { .. } = any() {} if let It::NotHeld { .. } = any() {} if let It::Taken { item: _, token: _, .. } = any() {} if let It::Posted { id: _, .. } = any() {} if let It::Listed { posts: _, .. } = any() {} if let It::Transacted { succeeded: _, results: _, .. } = any() {} if let It::Lists { lists: _, refused: _, .. } = any() {} if let It::Changed { changes: _, next: _, .. } = any() {} if let It::Keys { keys: _, .. } = any() {} if let It::Forgotten { oldest: _, .. } = any() {} }
fn history__Change() { use synod::history::Change as It; let It { revision: _, row: _, .. } = any(); }
fn history__Element() { use synod::history::Element as It; let It { list: _, element: _, .. } = any(); }
fn history__Event() { use synod::history::Event as It; { use synod::history::Event::*; } if let It::Invoke { process: _, time_ns: _, op: _, .. } = any() {} if let It::Return { process: _, time_ns: _, answer: _, revision: _, .. } = any() {} if let It::Fail { process: _, time_ns: _, reason: _, .. } = any() {} if let It::Unknown { process: _, time_ns: _, reason: _, .. } = any() {} _ = It::process; _ = It::time_ns; }
fn history__EventError() { use synod::history::EventError as It; { use synod::history::EventError::*; } if let It::Busy { 0: _, .. } = any() {} if let It::Idle { 0: _, .. } = any() {} if let It::Backwards { before: _, after: _, .. } = any() {} if let It::Again { list: _, element: _, .. } = any() {} if let It::Misfit { op: _, answer: _, .. } = any() {} }
fn history__Held() { use synod::history::Held as It; let It { key: _, value: _, .. } = any(); }
fn history__History__read<I0: BufRead + 'static>() { use synod::history::History as It; _ = It::read(any::<I0>()); }
fn history__History__from_events<I0: IntoIterator<Item = synod::history::Event> + 'static>() { use synod::history::History as It; _ = It::from_events(any::<I0>()); }
fn history__History() { use synod::history::History as It; let It { .. } = any(); _ = It::objects; _ = It::failed; _ = It::count; _ = It::open; }
fn history__Kind() { use synod::history::Kind as It; { use synod::history::Kind::*; } if let It::Decision { .. } = any() {} if let It::Key { .. } = any() {} if let It::Keys { .. } = any() {} if let It::Lists { .. } = any() {} if let It::File { .. } = any() {} if let It::Lock { .. } = any() {} if let It::Queue { .. } = any() {} if let It::Board { .. } = any() {} if let It::Register { .. } = any() {} if let It::Changes { .. } = any() {} }
fn history__Moment() { use synod::history::Moment as It; let It { position: _, time_ns: _, .. } = any(); }
fn history__Object() { use synod::history::Object as It; let It { kind: _, name: _, .. } = any(); }
fn history__Op() { use synod::history::Op as It; { use synod::history::Op::*; } if let It::Propose { instance: _, value: _, .. } = any() {} if let It::Decided { instance: _, .. } = any() {} if let It::Put { key: _, value: _, .. } = any() {} if let It::Get { key: _, .. } = any() {} if let It::Remove { key: _, .. } = any() {} if let It::Cas { key: _, version: _, value: _, .. } = any() {} if let It::Txn { compare: _, then: _, otherwise: _, .. } = any() {} if let It::OpenSession { ttl_ms: _, session: _, .. } = any() {} if let It::RenewSession { session: _, .. } = any() {} if let It::CloseSession { session: _, .. } = any() {} if let It::PutFor { session: _, key: _, value: _, .. } = any() {} if let It::EndSession { session: _, .. } = any() {} if let It::Lists { read: _, append: _, .. } = any() {} if let It::Watch { prefixes: _, since: _, .. } = any() {} if let It::ListKeys { prefix: _, at: _, .. } = any() {} if let It::Create { name: _, .. } = any() {} if let It::Append { name: _, text: _, .. } = any() {} if let It::ReadFile { name: _, .. } = any() {} if let It::DeleteFile { name: _, .. } = any() {} if let It::Acquire { name: _, owner: _, ttl_ms: _, shared: _, holders: _, .. } = any() {} if let It::Renew { name: _, owner: _, token: _, ttl_ms: _, .. } = any() {} if let It::Release { name: _, owner: _, token: _, .. } = any() {} if let It::Enqueue { name: _, value: _, .. } = any() {} if let It::Take { name: _, ttl_ms: _, .. } = any() {} if let It::Acknowledge { name: _, token: _, .. } = any() {} if let It::Post { text: _, .. } = any() {} if let It::Modify { id: _, text: _, .. } = any() {} if let It::DeletePost { id: _, .. } = any() {} if let It::List { .. } = any() {} if let It::ReadRegister { key: _, .. } = any() {} if let It::WriteRegister { key: _, value: _, .. } = any() {} _ = It::object; _ = It::keys; _ = It::session; _ = It::admits; _ = It::texts; }
fn history__Operation() { use synod::history::Operation as It; let It { process: _, op: _, invoked: _, returned: _, revision: _, .. } = any(); _ = It::answer; }
fn history__Options() { use synod::history::Options as It; let It { budget: _, threads: _, .. } = any(); _ = It::BUDGET; }
fn history__Pending__failed<I1: Into<String> + 'static>() { use synod::history::Pending as It; _ = It::failed(any(), any::<I1>()); }
fn history__Pending__unknown<I1: Into<String> + 'static>() { use synod::history::Pending as It; _ = It::unknown(any(), any::<I1>()); }
fn history__Pending() { use synod::history::Pending as It; let It { .. } = any(); _ = It::returned; _ = It::returned_at; }
fn history__Post() { use synod::history::Post as It; let It { id: _, text: _, .. } = any(); }
fn history__Process() { use synod::history::Process as It; let It { .. } = any(); _ = It::number; _ = It::invoke; }
fn history__ReadError() { use synod::history::ReadError as It; { use synod::history::ReadError::*; } if let It::Io { line: _, error: _, .. } = any() {} if let It::NotAHistory { .. } = any() {} if let It::Version { 0: _, .. } = any() {} if let It::Malformed { line: _, error: _, .. } = any() {} if let It::TooLong { line: _, .. } = any() {} if let It::Event { line: _, error: _, .. } = any() {} }
fn history__Recorder__write_to<I1: Write + 'static>() { use synod::history::Recorder as It; _ = It::write_to(any(), any::<I1>()); }
fn history__Recorder() { use synod::history::Recorder as It; let It { .. } = any(); _ = It::new; _ = It::to_file; _ = It::process; _ = It::history; _ = It::finish; }
fn history__Report() { use synod::history::Report as It; let It { trials: _, .. } = any(); _ = It::is_valid; _ = It::witnesses; _ = It::undecided; }
fn history__Row() { use synod::history::Row as It; let It { key: _, value: _, version: _, .. } = any(); }
fn history__Trial() { use synod::history::Trial as It; let It { object: _, operations: _, steps: _, verdict: _, .. } = any(); }
use synod::history::VERSION as _;
fn history__Verdict() { use synod::history::Verdict as It; { use synod::history::Verdict::*; } if let It::Valid { .. } = any() {} if let It::Invalid { 0: _, .. } = any() {} if let It::Undecided { .. } = any() {} }
fn history__Witness() { use synod::history::Witness as It; let It { object: _, of: _, operations: _, sources: _, culprit: _, is_unwritten: _, instead: _, is_all: _, circle: _, .. } = any(); }
use synod::history::check as _;
use synod::history::models as _;
fn history__models__Board() { use synod::history::models::Board as It; let It { .. } = any(); }
fn history__models__Call() { use synod::history::models::Call as It; let It { .. } = any(); _ = It::of; _ = It::unheard; _ = It::operation; _ = It::op; _ = It::invoked; _ = It::returned; _ = It::answer; }
fn history__models__Decision() { use synod::history::models::Decision as It; let It { .. } = any(); }
fn history__models__Key() { use synod::history::models::Key as It; let It { .. } = any(); }
fn history__models__Keys() { use synod::history::models::Keys as It; let It { .. } = any(); }
fn history__models__Lock() { use synod::history::models::Lock as It; let It { .. } = any(); }
fn history__models__Model<X: synod::history::models::Model>() { use synod::history::models::Model as It; let _: <X as It>::State; _ = <X as It>::initial; _ = <X as It>::step; _ = <X as It>::is_in_time; _ = <X as It>::leads_to; }
fn history__models__Queue() { use synod::history::models::Queue as It; let It { .. } = any(); }
fn history__models__Register() { use synod::history::models::Register as It; let It { .. } = any(); }
fn history__models__TextFile() { use synod::history::models::TextFile as It; let It { .. } = any(); }
use synod::lab as _;
use synod::lab::diagram as _;
fn lab__diagram__Arrow() { use synod::lab::diagram::Arrow as It; let It { from: _, to: _, fate: _, times: _, title: _, .. } = any(); }
fn lab__diagram__Fate() { use synod::lab::diagram::Fate as It; { use synod::lab::diagram::Fate::*; } if let It::Arrives { .. } = any() {} if let It::Lost { .. } = any() {} if let It::Held { .. } = any() {} if let It::Open { .. } = any() {} }
fn lab__diagram__Mark() { use synod::lab::diagram::Mark as It; { use synod::lab::diagram::Mark::*; } if let It::Asked { .. } = any() {} if let It::Begins { .. } = any() {} if let It::Knows { .. } = any() {} if let It::Answers { .. } = any() {} if let It::Crashes { .. } = any() {} if let It::Starts { .. } = any() {} if let It::Other { .. } = any() {} }
fn lab__diagram__Picture() { use synod::lab::diagram::Picture as It; let It { nodes: _, rows: _, cut: _, later: _, names: _, .. } = any(); _ = It::of; _ = It::named; _ = It::until_answered; _ = It::majority; }
fn lab__diagram__Quorum() { use synod::lab::diagram::Quorum as It; let It { lanes: _, what: _, .. } = any(); }
fn lab__diagram__Row() { use synod::lab::diagram::Row as It; let It { shape: _, label: _, tone: _, is_key: _, quorum: _, down: _, first: _, events: _, .. } = any(); _ = It::arrows; }
fn lab__diagram__Scope() { use synod::lab::diagram::Scope as It; { use synod::lab::diagram::Scope::*; } if let It::Fitting { .. } = any() {} if let It::All { .. } = any() {} }
fn lab__diagram__Shape() { use synod::lab::diagram::Shape as It; { use synod::lab::diagram::Shape::*; } if let It::Arrows { 0: _, .. } = any() {} if let It::Marks { 0: _, 1: _, .. } = any() {} }
fn lab__diagram__Tone() { use synod::lab::diagram::Tone as It; { use synod::lab::diagram::Tone::*; } if let It::Prepare { .. } = any() {} if let It::Promise { .. } = any() {} if let It::Accept { .. } = any() {} if let It::Accepted { .. } = any() {} if let It::Reject { .. } = any() {} if let It::Commit { .. } = any() {} if let It::Election { .. } = any() {} if let It::Plain { .. } = any() {} }
use synod::lab::diagram::html as _;
use synod::lab::diagram::html::draw as _;
use synod::lab::diagram::html::draw_dark as _;
use synod::lab::diagram::mermaid as _;
use synod::lab::diagram::mermaid::draw as _;
use synod::lab::diagram::shiviz as _;
use synod::lab::diagram::shiviz::EXPRESSION as _;
use synod::lab::diagram::shiviz::draw as _;
use synod::lab::diagram::svg as _;
fn lab__diagram__svg__Slide() { use synod::lab::diagram::svg::Slide as It; let It { svg: _, is_crowded: _, .. } = any(); }
fn lab__diagram__svg__Theme() { use synod::lab::diagram::svg::Theme as It; { use synod::lab::diagram::svg::Theme::*; } if let It::Light { .. } = any() {} if let It::Dark { .. } = any() {} }
use synod::lab::diagram::svg::draw as _;
use synod::lab::diagram::svg::embedded as _;
use synod::lab::diagram::svg::lane_names as _;
use synod::lab::diagram::svg::slide as _;
use synod::lab::diagram::svg::stylesheet as _;
use synod::lab::diagram::svg::themed as _;
use synod::lab::diagram::terminal as _;
use synod::lab::diagram::terminal::WIDTH as _;
use synod::lab::diagram::terminal::draw as _;
use synod::lab::diagram::terminal::legend as _;
use synod::lab::explain as _;
use synod::lab::explain::WIDTH as _;
use synod::lab::explain::board as _;
use synod::lab::explain::board::tell as _;
use synod::lab::explain::counterfactual as _;
fn lab__explain__counterfactual__Branch() { use synod::lab::explain::counterfactual::Branch as It; { use synod::lab::explain::counterfactual::Branch::*; } if let It::Begin { 0: _, .. } = any() {} if let It::Before { 0: _, 1: _, .. } = any() {} }
fn lab__explain__counterfactual__Counterfactual() { use synod::lab::explain::counterfactual::Counterfactual as It; let It { value: _, proposer: _, majority: _, branch: _, at: _, .. } = any(); _ = It::holds; }
use synod::lab::explain::counterfactual::find as _;
use synod::lab::explain::entry as _;
use synod::lab::explain::entry::tell as _;
use synod::lab::explain::last_run as _;
use synod::lab::explain::leader as _;
use synod::lab::explain::leader::is_missing as _;
use synod::lab::explain::leader::tell as _;
use synod::lab::explain::paragraphs as _;
use synod::lab::explain::questions as _;
fn lab__explain__questions__Question() { use synod::lab::explain::questions::Question as It; { use synod::lab::explain::questions::Question::*; } if let It::Roles { .. } = any() {} if let It::Adopt { .. } = any() {} if let It::Ballots { .. } = any() {} if let It::Majority { .. } = any() {} if let It::Livelock { .. } = any() {} _ = It::ALL; _ = It::word; }
use synod::lab::explain::questions::answer as _;
use synod::lab::explain::single as _;
use synod::lab::explain::single::otherwise as _;
use synod::lab::explain::single::tell as _;
use synod::lab::explain::single::tell_ballot as _;
use synod::lab::explain::story as _;
fn lab__explain__story__Acceptor() { use synod::lab::explain::story::Acceptor as It; let It { promised: _, accepted: _, decided: _, is_down: _, is_uncertain: _, .. } = any(); }
fn lab__explain__story__Ballot() { use synod::lab::explain::story::Ballot as It; let It { number: _, wish: _, begun: _, promises: _, is_complete: _, value: _, accepted: _, interrupted: _, refused: _, .. } = any(); _ = It::proposer; _ = It::adopts; _ = It::is_recorded; _ = It::promisers; _ = It::reports; }
fn lab__explain__story__Chosen() { use synod::lab::explain::story::Chosen as It; let It { ballot: _, value: _, by: _, at: _, .. } = any(); }
use synod::lab::explain::story::Number as _;
fn lab__explain__story__Promise() { use synod::lab::explain::story::Promise as It; let It { node: _, accepted: _, .. } = any(); }
fn lab__explain__story__Reason() { use synod::lab::explain::story::Reason as It; { use synod::lab::explain::story::Reason::*; } if let It::Free { .. } = any() {} if let It::Adopted { 0: _, .. } = any() {} if let It::Unexplained { .. } = any() {} }
fn lab__explain__story__Story() { use synod::lab::explain::story::Story as It; let It { nodes: _, instance: _, ballots: _, chosen: _, overruled: _, knows: _, damaged: _, is_mixed: _, .. } = any(); _ = It::of; _ = It::majority; _ = It::ballot; _ = It::reason; _ = It::conflict; _ = It::acceptor; _ = It::acceptor_before; }
use synod::lab::explain::story::shown as _;
use synod::lab::explain::tell as _;
use synod::lab::explain::wrap as _;
use synod::lab::gates as _;
fn lab__gates__Gates__admit<I2: FnOnce(&synod::protocol::delivery::Outgoing) -> () + 'static>() { use synod::lab::gates::Gates as It; _ = It::admit(any(), any(), any::<I2>()); }
fn lab__gates__Gates() { use synod::lab::gates::Gates as It; let It { .. } = any(); _ = It::hold; _ = It::let_through; _ = It::open; _ = It::open_all; _ = It::open_expired; _ = It::wait_for; _ = It::next; _ = It::standing; }
fn lab__gates__Next() { use synod::lab::gates::Next as It; let It { kind: _, to: _, waiting: _, .. } = any(); }
fn lab__gates__Standing() { use synod::lab::gates::Standing as It; let It { kind: _, to: _, held: _, .. } = any(); }
use synod::lab::links as _;
fn lab__links__Fate() { use synod::lab::links::Fate as It; { use synod::lab::links::Fate::*; } if let It::Passes { .. } = any() {} if let It::Late { 0: _, .. } = any() {} if let It::Lost { .. } = any() {} }
fn lab__links__Links() { use synod::lab::links::Links as It; let It { .. } = any(); _ = It::new; _ = It::cut; _ = It::delay; _ = It::lose; _ = It::heal; _ = It::forget; _ = It::fate; _ = It::standing; }
use synod::lab::links::MAX_DELAY as _;
fn lab__links__Standing() { use synod::lab::links::Standing as It; let It { to: _, cut: _, delay: _, loss_percent: _, ends_in: _, .. } = any(); }
use synod::lab::names as _;
fn lab__names__Names() { use synod::lab::names::Names as It; let It { .. } = any(); _ = It::parse; _ = It::node; _ = It::ballot; _ = It::list; }
use synod::lab::parent as _;
fn lab__parent__Parent() { use synod::lab::parent::Parent as It; let It { .. } = any(); _ = It::new; }
fn lab__parent__Request() { use synod::lab::parent::Request as It; let It { node: _, up: _, .. } = any(); }
use synod::lab::parent::serve as _;
use synod::lab::steps as _;
fn lab__steps__Cells() { use synod::lab::steps::Cells as It; let It { node: _, promised: _, accepted_ballot: _, accepted_value: _, decided: _, down: _, leads: _, .. } = any(); }
use synod::lab::steps::LECTURE as _;
fn lab__steps__Message() { use synod::lab::steps::Message as It; let It { from: _, to: _, label: _, tone: _, fate: _, .. } = any(); }
fn lab__steps__Question() { use synod::lab::steps::Question as It; let It { text: _, choices: _, right: _, explanation: _, .. } = any(); }
fn lab__steps__Step() { use synod::lab::steps::Step as It; let It { what: _, why: _, lecture: _, at: _, messages: _, held: _, nodes: _, chosen: _, question: _, events: _, .. } = any(); }
use synod::lab::steps::of as _;
use synod::lab::trace as _;
fn lab__trace__Event() { use synod::lab::trace::Event as It; let It { step: _, tick: _, us: _, node: _, clock: _, kind: _, message: _, peer: _, name: _, about: _, text: _, .. } = any(); _ = It::time_us; _ = It::ballot; _ = It::is; _ = It::compare; }
fn lab__trace__Facts() { use synod::lab::trace::Facts as It; let It { instance: _, ballot: _, value: _, accepted: _, promised: _, counter: _, entries: _, committed: _, entry: _, stamp: _, note: _, .. } = any(); _ = It::words; }
fn lab__trace__Header() { use synod::lab::trace::Header as It; let It { synod_trace: _, nodes: _, founders: _, seed: _, steps: _, faults: _, protocol: _, .. } = any(); _ = It::of; }
fn lab__trace__Kind() { use synod::lab::trace::Kind as It; { use synod::lab::trace::Kind::*; } if let It::Start { .. } = any() {} if let It::Crash { .. } = any() {} if let It::Quarantine { .. } = any() {} if let It::Pause { .. } = any() {} if let It::Resume { .. } = any() {} if let It::Clock { .. } = any() {} if let It::Call { .. } = any() {} if let It::Restart { .. } = any() {} if let It::Disconnect { .. } = any() {} if let It::Receive { .. } = any() {} if let It::Save { .. } = any() {} if let It::Note { .. } = any() {} if let It::Sync { .. } = any() {} if let It::Send { .. } = any() {} if let It::Hold { .. } = any() {} if let It::Release { .. } = any() {} if let It::Lose { .. } = any() {} if let It::Double { .. } = any() {} if let It::Tell { .. } = any() {} if let It::Cut { .. } = any() {} if let It::Mend { .. } = any() {} if let It::Phase { .. } = any() {} if let It::Violation { .. } = any() {} }
fn lab__trace__MessageId() { use synod::lab::trace::MessageId as It; let It { from: _, count: _, .. } = any(); _ = It::of; }
fn lab__trace__Trace__write<I1: Write + 'static>() { use synod::lab::trace::Trace as It; _ = It::write(any(), any::<I1>()); }
fn lab__trace__Trace() { use synod::lab::trace::Trace as It; let It { header: _, events: _, .. } = any(); _ = It::instances; _ = It::unsynced; _ = It::name_of; _ = It::read; }
use synod::lab::trace::VERSION as _;
use synod::lab::trace::about as _;
use synod::lab::trace::merge as _;
fn lab__trace__merge__Part() { use synod::lab::trace::merge::Part as It; let It { node: _, offset_us: _, rows: _, .. } = any(); }
use synod::lab::trace::merge::merge as _;
use synod::lab::trace::parse_ballot as _;
use synod::lab::trace::ring as _;
use synod::lab::trace::ring::CAPACITY as _;
fn lab__trace__ring__Page() { use synod::lab::trace::ring::Page as It; let It { rows: _, next: _, lost: _, now_us: _, .. } = any(); }
fn lab__trace__ring__Ring__record<I3: FnOnce() -> synod::protocol::about::About + 'static>() { use synod::lab::trace::ring::Ring as It; _ = It::record(any(), any(), any(), any::<I3>()); }
fn lab__trace__ring__Ring() { use synod::lab::trace::ring::Ring as It; let It { .. } = any(); _ = It::new; _ = It::is_on; _ = It::switch; _ = It::clear; _ = It::message; _ = It::since; _ = It::next; }
fn lab__trace__ring__Row__serialize<__S: Serializer + 'static>() { use synod::lab::trace::ring::Row as It; _ = It::serialize::<__S>(any(), any()); }
fn lab__trace__ring__Row__deserialize<__D: Deserializer<'static> + 'static>() { use synod::lab::trace::ring::Row as It; _ = It::deserialize::<__D>(any()); }
fn lab__trace__ring__Row() { use synod::lab::trace::ring::Row as It; let It { seq: _, us: _, clock: _, kind: _, message: _, peer: _, name: _, about: _, text: _, .. } = any(); }
use synod::lab::xray as _;
fn lab__xray__Acceptor() { use synod::lab::xray::Acceptor as It; let It { accepted: _, decided: _, .. } = any(); }
fn lab__xray__Cluster() { use synod::lab::xray::Cluster as It; let It { founders: _, members: _, up: _, cut: _, .. } = any(); _ = It::xray; _ = It::nodes; _ = It::is_linked; }
fn lab__xray__Finding() { use synod::lab::xray::Finding as It; let It { protocol: _, deciders: _, critical: _, text: _, .. } = any(); }
fn lab__xray__Node() { use synod::lab::xray::Node as It; let It { acceptor: _, abstains: _, register_quorum: _, .. } = any(); }
fn lab__xray__Outcome() { use synod::lab::xray::Outcome as It; { use synod::lab::xray::Outcome::*; } if let It::Known { .. } = any() {} if let It::Chosen { .. } = any() {} if let It::Open { .. } = any() {} if let It::Undecidable { .. } = any() {} }
fn lab__xray__Protocol() { use synod::lab::xray::Protocol as It; { use synod::lab::xray::Protocol::*; } if let It::Paxos { .. } = any() {} if let It::Log { .. } = any() {} if let It::Registers { .. } = any() {} _ = It::ALL; _ = It::title; }
fn lab__xray__Side() { use synod::lab::xray::Side as It; let It { nodes: _, findings: _, .. } = any(); }
fn lab__xray__Verdict() { use synod::lab::xray::Verdict as It; let It { outcome: _, what: _, why: _, .. } = any(); }
fn lab__xray__Xray() { use synod::lab::xray::Xray as It; let It { sides: _, down: _, instance: _, .. } = any(); _ = It::heading; }
use synod::mutants as _;
use synod::mutants::single_decree as _;
use synod::mutants::switch_on as _;
use synod::node as _;
fn node__NodeError() { use synod::node::NodeError as It; { use synod::node::NodeError::*; } if let It::Settings { 0: _, .. } = any() {} if let It::Store { 0: _, .. } = any() {} if let It::Io { doing: _, source: _, .. } = any() {} if let It::Panicked { .. } = any() {} }
fn node__Room() { use synod::node::Room as It; let It { free: _, size: _, .. } = any(); _ = It::on_disk_of; _ = It::alarm; }
use synod::node::driver as _;
use synod::node::driver::TICK as _;
use synod::node::measure as _;
fn node__measure__Histogram() { use synod::node::measure::Histogram as It; let It { .. } = any(); _ = It::observe; _ = It::cumulative; _ = It::count; _ = It::sum; }
use synod::node::rate_limiter as _;
fn node__rate_limiter__RateLimiter() { use synod::node::rate_limiter::RateLimiter as It; let It { .. } = any(); _ = It::new; _ = It::allows; }
use synod::node::status as _;
fn node__status__Counters() { use synod::node::status::Counters as It; let It { messages_in: _, proposals: _, ballots: _, decisions: _, batches: _, records: _, syncs: _, leader_changes: _, commands_failed: _, reads_failed: _, .. } = any(); }
fn node__status__DamageRow() { use synod::node::status::DamageRow as It; let It { table: _, what: _, at: _, .. } = any(); }
fn node__status__ForgottenRow() { use synod::node::status::ForgottenRow as It; let It { part: _, waits_for: _, needed: _, .. } = any(); }
fn node__status__GapRow() { use synod::node::status::GapRow as It; let It { first: _, last: _, .. } = any(); }
fn node__status__InstanceStatus() { use synod::node::status::InstanceStatus as It; let It { instance: _, state: _, proposing: _, .. } = any(); }
fn node__status__MemoryStatus() { use synod::node::status::MemoryStatus as It; let It { incarnation: _, start: _, whole: _, forgotten: _, gaps: _, damage: _, blank_until: _, alarm: _, .. } = any(); }
fn node__status__Snapshot() { use synod::node::status::Snapshot as It; let It { generation: _, restarts: _, instances: _, instances_total: _, decided_total: _, ballots_running: _, disk: _, files_pending: _, counters: _, members: _, founders: _, strong: _, register_quorum: _, memory: _, clock: _, .. } = any(); }
use synod::protocol as _;
fn protocol__Effect() { use synod::protocol::Effect as It; { use synod::protocol::Effect::*; } if let It::Save { 0: _, .. } = any() {} if let It::Note { 0: _, .. } = any() {} if let It::Send { to: _, message: _, .. } = any() {} if let It::Notify { 0: _, .. } = any() {} }
fn protocol__Event() { use synod::protocol::Event as It; { use synod::protocol::Event::*; } if let It::Done { request: _, done: _, .. } = any() {} if let It::Correspondents { addresses: _, .. } = any() {} if let It::Proposing { instance: _, ballot: _, .. } = any() {} if let It::Decided { instance: _, ballot: _, value: _, .. } = any() {} if let It::Restarted { generation: _, .. } = any() {} if let It::Ignored { from: _, reason: _, .. } = any() {} _ = It::about; }
fn protocol__Message() { use synod::protocol::Message as It; { use synod::protocol::Message::*; } if let It::Paxos { 0: _, .. } = any() {} if let It::Log { 0: _, .. } = any() {} if let It::Bully { 0: _, .. } = any() {} if let It::Strong { 0: _, .. } = any() {} if let It::Recovery { 0: _, .. } = any() {} if let It::Registered { 0: _, .. } = any() {} if let It::Elsewhere { .. } = any() {} _ = It::about; _ = It::in_full; }
fn protocol__Out__send<I2: Into<synod::protocol::Message> + 'static>() { use synod::protocol::Out as It; _ = It::send(any(), any(), any::<I2>()); }
fn protocol__Out() { use synod::protocol::Out as It; let It { .. } = any(); _ = It::save; _ = It::note; _ = It::notify; _ = It::done; _ = It::ignore; _ = It::len; _ = It::is_empty; _ = It::drain; }
fn protocol__Record() { use synod::protocol::Record as It; { use synod::protocol::Record::*; } if let It::Promise { instance: _, ballot: _, .. } = any() {} if let It::Accept { instance: _, ballot: _, value: _, .. } = any() {} if let It::Inherit { instance: _, ballot: _, value: _, .. } = any() {} if let It::Decide { instance: _, ballot: _, value: _, .. } = any() {} if let It::Log { 0: _, .. } = any() {} if let It::Recovery { 0: _, .. } = any() {} if let It::Registered { 0: _, .. } = any() {} if let It::Restart { restarts: _, .. } = any() {} if let It::Generation { generation: _, followed: _, .. } = any() {} _ = It::about; _ = It::in_full; }
use synod::protocol::about as _;
fn protocol__about__About__text<I0: Into<Cow<'static, str>> + 'static>() { use synod::protocol::about::About as It; _ = It::text(any::<I0>()); }
fn protocol__about__About__named<I1: Into<Cow<'static, str>> + 'static>() { use synod::protocol::about::About as It; _ = It::named(any(), any::<I1>()); }
fn protocol__about__About() { use synod::protocol::about::About as It; let It { name: _, instance: _, ballot: _, value: _, accepted: _, promised: _, counter: _, entries: _, committed: _, call: _, entry: _, stamp: _, note: _, .. } = any(); _ = It::wish; }
use synod::protocol::ask as _;
fn protocol__ask__Ask() { use synod::protocol::ask::Ask as It; { use synod::protocol::ask::Ask::*; } if let It::Propose { 0: _, .. } = any() {} if let It::Command { command: _, keyed: _, .. } = any() {} if let It::Change { 0: _, .. } = any() {} if let It::Read { .. } = any() {} if let It::ReadWithin { 0: _, .. } = any() {} if let It::Renew { sessions: _, caller: _, .. } = any() {} if let It::Registered { 0: _, .. } = any() {} _ = It::without_room; }
fn protocol__ask__Done() { use synod::protocol::ask::Done as It; { use synod::protocol::ask::Done::*; } if let It::Chosen { 0: _, .. } = any() {} if let It::Applied { result: _, entry: _, .. } = any() {} if let It::Readable { 0: _, .. } = any() {} if let It::Registered { 0: _, .. } = any() {} _ = It::withheld; }
use synod::protocol::bully as _;
fn protocol__bully__Announcement() { use synod::protocol::bully::Announcement as It; let It { epoch: _, .. } = any(); }
fn protocol__bully__Answer() { use synod::protocol::bully::Answer as It; let It { number: _, ok: _, coordinator: _, .. } = any(); }
fn protocol__bully__Bully() { use synod::protocol::bully::Bully as It; let It { .. } = any(); _ = It::new; _ = It::on_message; _ = It::on_tick; _ = It::set_rank; _ = It::set_may_lead; _ = It::take_victory; _ = It::established; _ = It::deposed; _ = It::disconnected; _ = It::heard; _ = It::elect; _ = It::set_members; _ = It::coordinator; _ = It::status; _ = It::check_invariants; }
fn protocol__bully__Election() { use synod::protocol::bully::Election as It; let It { rank: _, number: _, forced: _, .. } = any(); }
fn protocol__bully__Heartbeat() { use synod::protocol::bully::Heartbeat as It; let It { rank: _, coordinator: _, hears_coordinator: _, eligible: _, hears: _, asks: _, version: _, .. } = any(); }
use synod::protocol::bully::MIN_SILENCE_TICKS as _;
fn protocol__bully__Message() { use synod::protocol::bully::Message as It; { use synod::protocol::bully::Message::*; } if let It::Election { 0: _, .. } = any() {} if let It::Answer { 0: _, .. } = any() {} if let It::Coordinator { 0: _, .. } = any() {} if let It::Heartbeat { 0: _, .. } = any() {} if let It::Resign { 0: _, .. } = any() {} }
fn protocol__bully__Options() { use synod::protocol::bully::Options as It; let It { preempt: _, heartbeat_ticks: _, silence_ticks: _, answer_ticks: _, coordinator_ticks: _, epoch_ticks: _, .. } = any(); }
fn protocol__bully__Rank() { use synod::protocol::bully::Rank as It; let It { epoch: _, counter: _, id: _, .. } = any(); }
fn protocol__bully__State() { use synod::protocol::bully::State as It; { use synod::protocol::bully::State::*; } if let It::Looking { .. } = any() {} if let It::Electing { .. } = any() {} if let It::Yielding { .. } = any() {} if let It::Won { .. } = any() {} if let It::Following { .. } = any() {} if let It::Coordinating { .. } = any() {} }
fn protocol__bully__Status() { use synod::protocol::bully::Status as It; let It { leader: _, epoch: _, eligible: _, hears: _, state: _, .. } = any(); }
use synod::protocol::clock as _;
fn protocol__clock__Clocks() { use synod::protocol::clock::Clocks as It; let It { .. } = any(); _ = It::new; _ = It::tick; _ = It::receive; _ = It::now; }
fn protocol__clock__Lamport() { use synod::protocol::clock::Lamport as It; let It { .. } = any(); _ = It::new; _ = It::number; _ = It::tick; _ = It::merge; }
use synod::protocol::clock::MAX_ENTRIES as _;
use synod::protocol::clock::MAX_LEAP as _;
fn protocol__clock__Relation() { use synod::protocol::clock::Relation as It; { use synod::protocol::clock::Relation::*; } if let It::Before { .. } = any() {} if let It::After { .. } = any() {} if let It::Equal { .. } = any() {} if let It::Concurrent { .. } = any() {} }
fn protocol__clock__Stamp() { use synod::protocol::clock::Stamp as It; let It { lamport: _, vector: _, .. } = any(); }
fn protocol__clock__VectorClock() { use synod::protocol::clock::VectorClock as It; let It { .. } = any(); _ = It::of; _ = It::iter; _ = It::tick; _ = It::merge; _ = It::compare; _ = It::join; _ = It::meet; _ = It::capped; _ = It::raise_to; _ = It::covers; _ = It::covers_all; }
use synod::protocol::delivery as _;
fn protocol__delivery__Kind() { use synod::protocol::delivery::Kind as It; { use synod::protocol::delivery::Kind::*; } if let It::Prepare { .. } = any() {} if let It::Accept { .. } = any() {} if let It::Commit { .. } = any() {} if let It::Learn { .. } = any() {} if let It::Strong { 0: _, .. } = any() {} if let It::All { .. } = any() {} if let It::Answer { .. } = any() {} _ = It::CALLS; _ = It::name; }
fn protocol__delivery__Outgoing() { use synod::protocol::delivery::Outgoing as It; let It { to: _, generation: _, identity: _, clock: _, message: _, .. } = any(); _ = It::kind; }
use synod::protocol::durable as _;
fn protocol__durable__Durable() { use synod::protocol::durable::Durable as It; let It { generation: _, followed: _, restarts: _, instances: _, decided: _, log: _, registered: _, recovery: _, .. } = any(); _ = It::empty; _ = It::apply; _ = It::is_blank; _ = It::begin_in; _ = It::begin; _ = It::give_up; }
fn protocol__durable__Remembered() { use synod::protocol::durable::Remembered as It; let It { promised: _, accepted: _, is_inherited: _, decided: _, .. } = any(); }
use synod::protocol::eventual as _;
fn protocol__eventual__Eventual() { use synod::protocol::eventual::Eventual as It; let It { .. } = any(); _ = It::post; _ = It::modify; _ = It::delete; _ = It::members; _ = It::is_member; _ = It::board; _ = It::status; _ = It::is_repairing; }
use synod::protocol::eventual::MAX_CLOCK as _;
use synod::protocol::eventual::MAX_LEAP as _;
fn protocol__eventual__Message() { use synod::protocol::eventual::Message as It; { use synod::protocol::eventual::Message::*; } if let It::Spread { 0: _, .. } = any() {} if let It::Have { 0: _, .. } = any() {} if let It::Ask { 0: _, .. } = any() {} if let It::Tell { 0: _, .. } = any() {} }
fn protocol__eventual__Options() { use synod::protocol::eventual::Options as It; let It { gossip_ticks: _, idle_ticks: _, page: _, page_bytes: _, tombstones: _, text_bytes: _, entries: _, bytes: _, merged: _, .. } = any(); }
fn protocol__eventual__Refusal() { use synod::protocol::eventual::Refusal as It; { use synod::protocol::eventual::Refusal::*; } if let It::Unknown { id: _, .. } = any() {} if let It::TooLarge { bytes: _, most: _, .. } = any() {} if let It::Full { entries: _, bytes: _, .. } = any() {} if let It::Forgetful { .. } = any() {} if let It::Newcomer { .. } = any() {} if let It::Blank { .. } = any() {} if let It::Alone { .. } = any() {} if let It::NoMember { .. } = any() {} if let It::Spent { .. } = any() {} }
fn protocol__eventual__Status() { use synod::protocol::eventual::Status as It; let It { clock: _, versions: _, digest: _, posts: _, tombstones: _, pending: _, changes: _, astray: _, .. } = any(); }
use synod::protocol::eventual::board as _;
fn protocol__eventual__board__Board() { use synod::protocol::eventual::board::Board as It; let It { .. } = any(); _ = It::memory; _ = It::text; _ = It::posts; _ = It::changes_since; _ = It::len; _ = It::is_empty; _ = It::bytes; _ = It::digest; _ = It::check_invariants; }
fn protocol__eventual__board__Change() { use synod::protocol::eventual::board::Change as It; let It { id: _, by: _, what: _, .. } = any(); }
fn protocol__eventual__board__What() { use synod::protocol::eventual::board::What as It; { use synod::protocol::eventual::board::What::*; } if let It::Posted { 0: _, .. } = any() {} if let It::Modified { 0: _, .. } = any() {} if let It::Deleted { .. } = any() {} }
use synod::protocol::eventual::memory as _;
fn protocol__eventual__memory__Entry() { use synod::protocol::eventual::memory::Entry as It; let It { stamp: _, text: _, .. } = any(); }
fn protocol__eventual__memory__Memory() { use synod::protocol::eventual::memory::Memory as It; let It { entries: _, versions: _, forgotten: _, changes: _, .. } = any(); _ = It::is_blank; _ = It::changes_once_forgotten; _ = It::clock; }
fn protocol__eventual__memory__Operation() { use synod::protocol::eventual::memory::Operation as It; let It { id: _, stamp: _, text: _, .. } = any(); _ = It::beats; }
fn protocol__eventual__memory__Record() { use synod::protocol::eventual::memory::Record as It; let It { put: _, gone: _, versions: _, forgotten: _, changes: _, .. } = any(); }
fn protocol__eventual__memory__Stamp() { use synod::protocol::eventual::memory::Stamp as It; let It { clock: _, server: _, .. } = any(); }
use synod::protocol::eventual::message as _;
fn protocol__eventual__message__Ask() { use synod::protocol::eventual::message::Ask as It; let It { have: _, repair: _, whole: _, after: _, .. } = any(); }
fn protocol__eventual__message__Have() { use synod::protocol::eventual::message::Have as It; let It { clock: _, versions: _, forgotten: _, digest: _, .. } = any(); }
fn protocol__eventual__message__Message() { use synod::protocol::eventual::message::Message as It; { use synod::protocol::eventual::message::Message::*; } if let It::Spread { 0: _, .. } = any() {} if let It::Have { 0: _, .. } = any() {} if let It::Ask { 0: _, .. } = any() {} if let It::Tell { 0: _, .. } = any() {} }
fn protocol__eventual__message__Spread() { use synod::protocol::eventual::message::Spread as It; let It { have: _, previous: _, operation: _, .. } = any(); }
fn protocol__eventual__message__Tell() { use synod::protocol::eventual::message::Tell as It; let It { have: _, repair: _, after: _, era: _, whole: _, operations: _, more: _, .. } = any(); }
use synod::protocol::eventual::methods as _;
fn protocol__eventual__methods__BoardStatus() { use synod::protocol::eventual::methods::BoardStatus as It; let It { clock: _, versions: _, digest: _, posts: _, tombstones: _, pending: _, changes: _, astray: _, .. } = any(); }
fn protocol__eventual__methods__ChangeRow__serialize<__S: Serializer + 'static>() { use synod::protocol::eventual::methods::ChangeRow as It; _ = It::serialize::<__S>(any(), any()); }
fn protocol__eventual__methods__ChangeRow__deserialize<__D: Deserializer<'static> + 'static>() { use synod::protocol::eventual::methods::ChangeRow as It; _ = It::deserialize::<__D>(any()); }
fn protocol__eventual__methods__ChangeRow() { use synod::protocol::eventual::methods::ChangeRow as It; let It { what: _, counter: _, entry: _, .. } = any(); }
fn protocol__eventual__methods__Changes() { use synod::protocol::eventual::methods::Changes as It; let It { events: _, next: _, position: _, .. } = any(); }
fn protocol__eventual__methods__EntryRow() { use synod::protocol::eventual::methods::EntryRow as It; let It { id: _, text: _, author: _, clock: _, server: _, .. } = any(); }
fn protocol__eventual__methods__ListOptions() { use synod::protocol::eventual::methods::ListOptions as It; let It { after: _, limit: _, newest: _, .. } = any(); }
use synod::protocol::faults as _;
use synod::protocol::faults::ABORTED as _;
use synod::protocol::faults::APART as _;
use synod::protocol::faults::BAD_OPTION as _;
use synod::protocol::faults::CHANGING as _;
use synod::protocol::faults::COMPARE as _;
use synod::protocol::faults::DISK_FULL as _;
use synod::protocol::faults::EXISTS as _;
use synod::protocol::faults::FAULTS as _;
use synod::protocol::faults::FENCED as _;
use synod::protocol::faults::FORBIDDEN as _;
use synod::protocol::faults::FORGOTTEN as _;
use synod::protocol::faults::FULL as _;
fn protocol__faults__FaultKind__fault<I1: Into<String> + 'static>() { use synod::protocol::faults::FaultKind as It; _ = It::fault(any(), any::<I1>()); }
fn protocol__faults__FaultKind() { use synod::protocol::faults::FaultKind as It; let It { code: _, name: _, definite: _, meaning: _, .. } = any(); _ = It::of_code; }
use synod::protocol::faults::HALF_WRITTEN as _;
use synod::protocol::faults::IGNORED as _;
use synod::protocol::faults::KEY_TOO_LONG as _;
use synod::protocol::faults::MEMBER as _;
use synod::protocol::faults::MEMBER_COUNT as _;
use synod::protocol::faults::NEWCOMER_SILENT as _;
use synod::protocol::faults::NOT_A_LAB as _;
use synod::protocol::faults::NOT_CONFIRMED as _;
use synod::protocol::faults::NOT_FOUND as _;
use synod::protocol::faults::NOT_HOLDER as _;
use synod::protocol::faults::NOT_NOW as _;
use synod::protocol::faults::NOT_REACHED as _;
use synod::protocol::faults::NO_KEY as _;
use synod::protocol::faults::NO_LINK as _;
use synod::protocol::faults::NO_MEMBER as _;
use synod::protocol::faults::NO_SESSION as _;
use synod::protocol::faults::OTHER_HISTORY as _;
use synod::protocol::faults::OVERLAY_FULL as _;
use synod::protocol::faults::PREEMPTED as _;
use synod::protocol::faults::RESTARTED as _;
use synod::protocol::faults::REUSED as _;
use synod::protocol::faults::STOPPED as _;
use synod::protocol::faults::SUPERSEDED as _;
use synod::protocol::faults::TOO_LARGE as _;
use synod::protocol::faults::UNAVAILABLE as _;
use synod::protocol::faults::UNKNOWN as _;
use synod::protocol::host as _;
fn protocol__host__Host__new<I1: Into<synod::protocol::log::members::Membership> + 'static>() { use synod::protocol::host::Host as It; _ = It::new(any(), any::<I1>(), any(), any(), any()); }
fn protocol__host__Host() { use synod::protocol::host::Host as It; let It { .. } = any(); _ = It::memory_status; _ = It::restart_agreement; _ = It::restarts; _ = It::on_message; _ = It::decides; _ = It::on_tick; _ = It::ask; _ = It::disconnected; _ = It::tell; _ = It::flush; _ = It::strong; _ = It::strong_mut; _ = It::changes; _ = It::restart; _ = It::set_short; _ = It::lose_room; _ = It::id; _ = It::members; _ = It::later_generation; _ = It::generation; _ = It::identity; _ = It::set_progress; _ = It::recovery; _ = It::paxos; }
use synod::protocol::host::MAX_GENERATION_LEAP as _;
fn protocol__host__Options() { use synod::protocol::host::Options as It; let It { lab: _, paxos: _, strong: _, registry: _, .. } = any(); }
fn protocol__host__Sender() { use synod::protocol::host::Sender as It; let It { from: _, generation: _, identity: _, .. } = any(); _ = It::GUEST; }
use synod::protocol::log as _;
fn protocol__log__Beginning() { use synod::protocol::log::Beginning as It; let It { accepted: _, length: _, start: _, .. } = any(); }
fn protocol__log__Begun() { use synod::protocol::log::Begun as It; { use synod::protocol::log::Begun::*; } if let It::Entered { epoch: _, slot: _, .. } = any() {} if let It::Preparing { .. } = any() {} }
fn protocol__log__Holding() { use synod::protocol::log::Holding as It; let It { accepted: _, length: _, committed: _, .. } = any(); }
fn protocol__log__Log__new<I1: Into<synod::protocol::log::members::Membership> + 'static>() { use synod::protocol::log::Log as It; _ = It::new(any(), any::<I1>(), any(), any()); }
fn protocol__log__Log() { use synod::protocol::log::Log as It; let It { .. } = any(); _ = It::campaign; _ = It::change; _ = It::set_learners; _ = It::leaving; _ = It::take_correspondents; _ = It::correspondents; _ = It::is_aware; _ = It::members; _ = It::membership; _ = It::resign; _ = It::append; _ = It::read; _ = It::tell_committed; _ = It::farewell; _ = It::disconnected; _ = It::votes; _ = It::alarmed; _ = It::hand_over; _ = It::on_message; _ = It::on_tick; _ = It::flush; _ = It::take_notices; _ = It::memory; _ = It::leads; _ = It::is_writing; _ = It::is_confirming; _ = It::follows; _ = It::campaigns; _ = It::is_fetching; _ = It::compact; _ = It::check_invariants; }
use synod::protocol::log::MAX_ROUND_LEAP as _;
fn protocol__log__Message() { use synod::protocol::log::Message as It; { use synod::protocol::log::Message::*; } if let It::Prepare { epoch: _, .. } = any() {} if let It::Promise { epoch: _, holds: _, votes: _, members: _, .. } = any() {} if let It::Reject { epoch: _, promised: _, .. } = any() {} if let It::Accept { epoch: _, began: _, after: _, hash: _, entries: _, committed: _, .. } = any() {} if let It::Accepted { epoch: _, length: _, .. } = any() {} if let It::Fetch { epoch: _, after: _, offset: _, rows: _, .. } = any() {} if let It::Fetched { epoch: _, piece: _, .. } = any() {} if let It::Confirm { epoch: _, round: _, .. } = any() {} if let It::Confirmed { epoch: _, round: _, .. } = any() {} if let It::Lead { epoch: _, .. } = any() {} }
fn protocol__log__Notice() { use synod::protocol::log::Notice as It; { use synod::protocol::log::Notice::*; } if let It::Established { 0: _, .. } = any() {} if let It::Deposed { 0: _, .. } = any() {} if let It::Discarded { epoch: _, after: _, .. } = any() {} if let It::Readable { read: _, slot: _, .. } = any() {} if let It::Joined { node: _, epoch: _, slot: _, .. } = any() {} if let It::Ready { .. } = any() {} if let It::Succeeds { .. } = any() {} if let It::NotJoined { why: _, .. } = any() {} if let It::Unreadable { read: _, .. } = any() {} }
fn protocol__log__Options() { use synod::protocol::log::Options as It; let It { batch_entries: _, batch_bytes: _, window: _, thrifty: _, campaign_ticks: _, resend_ticks: _, idle_ticks: _, newcomer_ticks: _, tail: _, .. } = any(); }
fn protocol__log__Piece() { use synod::protocol::log::Piece as It; { use synod::protocol::log::Piece::*; } if let It::Entries { after: _, entries: _, .. } = any() {} if let It::Rows { slot: _, hash: _, offset: _, rows: _, next: _, members: _, .. } = any() {} if let It::Snapshot { slot: _, hash: _, offset: _, total: _, bytes: _, members: _, .. } = any() {} }
use synod::protocol::log::entries as _;
fn protocol__log__entries__Command() { use synod::protocol::log::entries::Command as It; { use synod::protocol::log::entries::Command::*; } if let It::Noop { .. } = any() {} if let It::Service { 0: _, .. } = any() {} if let It::Members { 0: _, .. } = any() {} _ = It::weight; }
fn protocol__log__entries__Entries() { use synod::protocol::log::entries::Entries as It; let It { .. } = any(); _ = It::after; _ = It::base; _ = It::length; _ = It::weight; _ = It::get; _ = It::hash_at; _ = It::last_hash; _ = It::append; _ = It::extend; _ = It::truncate; _ = It::forget; _ = It::members; _ = It::page; }
fn protocol__log__entries__Entry() { use synod::protocol::log::entries::Entry as It; let It { epoch: _, command: _, hash: _, .. } = any(); _ = It::after; _ = It::follows; }
use synod::protocol::log::entries::Forgotten as _;
use synod::protocol::log::entries::decode as _;
use synod::protocol::log::entries::encode as _;
use synod::protocol::log::members as _;
fn protocol__log__members__Change() { use synod::protocol::log::members::Change as It; { use synod::protocol::log::members::Change::*; } if let It::Add { node: _, address: _, .. } = any() {} if let It::Learn { node: _, address: _, .. } = any() {} if let It::Remove { node: _, .. } = any() {} }
use synod::protocol::log::members::MAX_ADDRESS as _;
use synod::protocol::log::members::MAX_MEMBERS as _;
fn protocol__log__members__Membership() { use synod::protocol::log::members::Membership as It; let It { .. } = any(); _ = It::new; _ = It::members; _ = It::addresses; _ = It::after; _ = It::encode; _ = It::encoded_len; _ = It::decode; }
fn protocol__log__members__Unchanged() { use synod::protocol::log::members::Unchanged as It; { use synod::protocol::log::members::Unchanged::*; } if let It::Member { .. } = any() {} if let It::AddressTaken { .. } = any() {} if let It::NoMember { .. } = any() {} if let It::Last { .. } = any() {} if let It::Full { .. } = any() {} if let It::Busy { .. } = any() {} if let It::Silent { .. } = any() {} }
use synod::protocol::log::memory as _;
fn protocol__log__memory__Gap() { use synod::protocol::log::memory::Gap as It; let It { through: _, hash: _, rest: _, .. } = any(); }
fn protocol__log__memory__Memory() { use synod::protocol::log::memory::Memory as It; let It { promised: _, accepted: _, entries: _, committed: _, snapshot: _, proven: _, gaps: _, .. } = any(); _ = It::apply; _ = It::votes; _ = It::end; _ = It::length; _ = It::members_at; _ = It::is_changing; _ = It::rank; }
fn protocol__log__memory__Record() { use synod::protocol::log::memory::Record as It; { use synod::protocol::log::memory::Record::*; } if let It::Promise { epoch: _, .. } = any() {} if let It::Append { after: _, entries: _, .. } = any() {} if let It::Sync { epoch: _, after: _, entries: _, .. } = any() {} if let It::Install { epoch: _, snapshot: _, entries: _, .. } = any() {} if let It::Compact { snapshot: _, through: _, .. } = any() {} if let It::Commit { slot: _, .. } = any() {} if let It::Fill { after: _, entries: _, .. } = any() {} if let It::Restore { accepted: _, snapshot: _, after: _, entries: _, .. } = any() {} if let It::Prove { .. } = any() {} _ = It::snapshot; }
fn protocol__log__memory__Snapshot() { use synod::protocol::log::memory::Snapshot as It; let It { slot: _, hash: _, state: _, members: _, .. } = any(); }
use synod::protocol::method as _;
use synod::protocol::method::ANY as _;
fn protocol__method__AnswerOptions() { use synod::protocol::method::AnswerOptions as It; let It { i8: _, .. } = any(); }
use synod::protocol::method::BALLOT as _;
use synod::protocol::method::DEFAULT_DEADLINE as _;
use synod::protocol::method::MAX_DEADLINE as _;
fn protocol__method__Parameter() { use synod::protocol::method::Parameter as It; let It { name: _, places: _, types: _, is_optional: _, .. } = any(); _ = It::names; }
fn protocol__method__Role() { use synod::protocol::method::Role as It; { use synod::protocol::method::Role::*; } if let It::Peer { .. } = any() {} if let It::Reader { .. } = any() {} if let It::Client { .. } = any() {} if let It::Admin { .. } = any() {} }
use synod::protocol::method::TICK as _;
use synod::protocol::overlay as _;
fn protocol__overlay__Answer() { use synod::protocol::overlay::Answer as It; let It { value: _, hops: _, copies: _, messages: _, .. } = any(); }
fn protocol__overlay__Ask() { use synod::protocol::overlay::Ask as It; { use synod::protocol::overlay::Ask::*; } if let It::Key { 0: _, 1: _, .. } = any() {} if let It::Ring { joins: _, .. } = any() {} }
fn protocol__overlay__Call() { use synod::protocol::overlay::Call as It; { use synod::protocol::overlay::Call::*; } if let It::Set { key: _, value: _, .. } = any() {} if let It::Get { key: _, .. } = any() {} if let It::Remove { key: _, .. } = any() {} _ = It::key; }
fn protocol__overlay__Failure() { use synod::protocol::overlay::Failure as It; { use synod::protocol::overlay::Failure::*; } if let It::NotFound { .. } = any() {} if let It::Unavailable { 0: _, .. } = any() {} if let It::Unknown { 0: _, .. } = any() {} if let It::Full { .. } = any() {} if let It::Refused { 0: _, .. } = any() {} if let It::Restarted { .. } = any() {} }
fn protocol__overlay__Item() { use synod::protocol::overlay::Item as It; let It { key: _, version: _, .. } = any(); }
fn protocol__overlay__Key() { use synod::protocol::overlay::Key as It; let It { .. } = any(); _ = It::MAX_BYTES; _ = It::new; _ = It::as_str; _ = It::position; }
use synod::protocol::overlay::MAX_HOPS as _;
fn protocol__overlay__Memory() { use synod::protocol::overlay::Memory as It; let It { dht: _, flood: _, index: _, directory: _, left: _, reserved: _, .. } = any(); _ = It::reserved; }
fn protocol__overlay__Message() { use synod::protocol::overlay::Message as It; { use synod::protocol::overlay::Message::*; } if let It::Dht { 0: _, .. } = any() {} if let It::Flood { 0: _, .. } = any() {} if let It::Index { 0: _, .. } = any() {} _ = It::name; _ = It::key; _ = It::is_upkeep; }
fn protocol__overlay__Options() { use synod::protocol::overlay::Options as It; let It { chord: _, flood: _, .. } = any(); }
fn protocol__overlay__Overlay() { use synod::protocol::overlay::Overlay as It; let It { .. } = any(); _ = It::chord; _ = It::flood; _ = It::index; _ = It::check_invariants; }
fn protocol__overlay__Record() { use synod::protocol::overlay::Record as It; { use synod::protocol::overlay::Record::*; } if let It::Hold { shelf: _, item: _, .. } = any() {} if let It::Release { shelf: _, key: _, .. } = any() {} if let It::Membership { joined: _, .. } = any() {} if let It::Reserve { shelf: _, upto: _, .. } = any() {} }
fn protocol__overlay__Shelf() { use synod::protocol::overlay::Shelf as It; { use synod::protocol::overlay::Shelf::*; } if let It::Dht { .. } = any() {} if let It::Flood { .. } = any() {} if let It::Index { .. } = any() {} if let It::Directory { .. } = any() {} _ = It::ALL; _ = It::name; }
fn protocol__overlay__Stamp() { use synod::protocol::overlay::Stamp as It; let It { counter: _, node: _, .. } = any(); _ = It::MAX_COUNTER; }
fn protocol__overlay__Version() { use synod::protocol::overlay::Version as It; let It { stamp: _, value: _, .. } = any(); }
fn protocol__overlay__Which() { use synod::protocol::overlay::Which as It; { use synod::protocol::overlay::Which::*; } if let It::Dht { .. } = any() {} if let It::Flood { .. } = any() {} if let It::Index { .. } = any() {} }
use synod::protocol::overlay::chord as _;
fn protocol__overlay__chord__Chord() { use synod::protocol::overlay::chord::Chord as It; let It { .. } = any(); _ = It::call; _ = It::waiting; _ = It::join; _ = It::leave; _ = It::new; _ = It::meet; _ = It::on_message; _ = It::on_tick; _ = It::disconnected; _ = It::points; _ = It::id; _ = It::phase; _ = It::virtuals; _ = It::items; _ = It::check_invariants; }
use synod::protocol::overlay::chord::Digest as _;
use synod::protocol::overlay::chord::MAX_LIST as _;
fn protocol__overlay__chord__Message() { use synod::protocol::overlay::chord::Message as It; { use synod::protocol::overlay::chord::Message::*; } if let It::Find { id: _, target: _, upkeep: _, silent: _, .. } = any() {} if let It::Next { id: _, nearer: _, upkeep: _, .. } = any() {} if let It::Found { id: _, owners: _, upkeep: _, .. } = any() {} if let It::Outside { id: _, joining: _, .. } = any() {} if let It::Stabilise { of: _, by: _, .. } = any() {} if let It::Neighbours { to: _, of: _, predecessor: _, successors: _, .. } = any() {} if let It::Leaving { .. } = any() {} if let It::Fetch { id: _, key: _, .. } = any() {} if let It::Held { id: _, version: _, room: _, unsure: _, .. } = any() {} if let It::Copies { id: _, items: _, .. } = any() {} if let It::Copied { id: _, kept: _, .. } = any() {} if let It::Compare { from: _, to: _, digest: _, .. } = any() {} if let It::Holding { from: _, to: _, have: _, .. } = any() {} if let It::Want { positions: _, .. } = any() {} }
fn protocol__overlay__chord__Options() { use synod::protocol::overlay::chord::Options as It; let It { virtual_nodes: _, replicas: _, successors: _, .. } = any(); }
use synod::protocol::overlay::chord::PERIOD_TICKS as _;
fn protocol__overlay__chord__Phase() { use synod::protocol::overlay::chord::Phase as It; { use synod::protocol::overlay::chord::Phase::*; } if let It::Joining { pause: _, defers: _, .. } = any() {} if let It::Joined { .. } = any() {} if let It::Leaving { waiting: _, deadline: _, .. } = any() {} if let It::Left { .. } = any() {} }
fn protocol__overlay__chord__Virtual() { use synod::protocol::overlay::chord::Virtual as It; let It { at: _, predecessor: _, successors: _, fingers: _, .. } = any(); _ = It::start; _ = It::owners; _ = It::own; _ = It::replicas; }
use synod::protocol::overlay::flood as _;
fn protocol__overlay__flood__Flood() { use synod::protocol::overlay::flood::Flood as It; let It { .. } = any(); _ = It::new; _ = It::meet; _ = It::on_message; _ = It::on_tick; _ = It::disconnected; _ = It::call; _ = It::waiting; _ = It::neighbours; _ = It::items; }
fn protocol__overlay__flood__Message() { use synod::protocol::overlay::flood::Message as It; { use synod::protocol::overlay::flood::Message::*; } if let It::Hello { .. } = any() {} if let It::Welcome { taken: _, .. } = any() {} if let It::Query { id: _, key: _, time_to_live: _, route: _, .. } = any() {} if let It::Hit { id: _, version: _, route: _, .. } = any() {} if let It::Forget { id: _, key: _, upto: _, .. } = any() {} if let It::Forgot { id: _, .. } = any() {} }
fn protocol__overlay__flood__Options() { use synod::protocol::overlay::flood::Options as It; let It { neighbours: _, time_to_live: _, .. } = any(); }
use synod::protocol::overlay::index as _;
fn protocol__overlay__index__Index() { use synod::protocol::overlay::index::Index as It; let It { .. } = any(); _ = It::new; _ = It::call; _ = It::on_message; _ = It::on_tick; _ = It::waiting; _ = It::server; _ = It::items; _ = It::directory; }
fn protocol__overlay__index__Message() { use synod::protocol::overlay::index::Message as It; { use synod::protocol::overlay::index::Message::*; } if let It::Ask { id: _, key: _, sets: _, .. } = any() {} if let It::Holder { id: _, entry: _, serial: _, .. } = any() {} if let It::Enter { id: _, key: _, serial: _, .. } = any() {} if let It::Strike { id: _, key: _, entry: _, .. } = any() {} if let It::Entered { id: _, serial: _, done: _, .. } = any() {} if let It::Fetch { id: _, key: _, .. } = any() {} if let It::Claim { copies: _, .. } = any() {} if let It::Held { id: _, version: _, .. } = any() {} if let It::Drop { key: _, serial: _, .. } = any() {} }
use synod::protocol::overlay::items as _;
fn protocol__overlay__items__Items() { use synod::protocol::overlay::items::Items as It; let It { .. } = any(); _ = It::version; _ = It::is_news; _ = It::has_room; _ = It::highest; _ = It::put; _ = It::forget; _ = It::between; _ = It::behind; _ = It::iter; _ = It::digest; _ = It::len; _ = It::is_empty; _ = It::live; }
use synod::protocol::overlay::items::MAX_BYTES as _;
use synod::protocol::overlay::items::MAX_KEYS as _;
use synod::protocol::overlay::methods as _;
fn protocol__overlay__methods__FingerRow() { use synod::protocol::overlay::methods::FingerRow as It; let It { position: _, exponent: _, start: _, node: _, at: _, .. } = any(); }
fn protocol__overlay__methods__KeyAnswer() { use synod::protocol::overlay::methods::KeyAnswer as It; let It { found: _, value: _, hops: _, copies: _, messages: _, .. } = any(); }
fn protocol__overlay__methods__OverlayOptions() { use synod::protocol::overlay::methods::OverlayOptions as It; let It { deadline_ms: _, i8: _, .. } = any(); }
fn protocol__overlay__methods__OwnRow() { use synod::protocol::overlay::methods::OwnRow as It; let It { position: _, predecessor: _, successors: _, .. } = any(); }
fn protocol__overlay__methods__PointRow() { use synod::protocol::overlay::methods::PointRow as It; let It { position: _, node: _, .. } = any(); }
fn protocol__overlay__methods__RingAnswer() { use synod::protocol::overlay::methods::RingAnswer as It; let It { state: _, keys: _, points: _, own: _, .. } = any(); }
use synod::protocol::overlay::ring as _;
fn protocol__overlay__ring__Point() { use synod::protocol::overlay::ring::Point as It; let It { at: _, node: _, .. } = any(); }
fn protocol__overlay__ring__Position() { use synod::protocol::overlay::ring::Position as It; let It { 0: _, .. } = any(); _ = It::of_key; _ = It::of_node; _ = It::way_to; _ = It::plus; _ = It::is_within; }
fn protocol__overlay__ring__Ring() { use synod::protocol::overlay::ring::Ring as It; let It { .. } = any(); _ = It::add; _ = It::remove; _ = It::owners; _ = It::shares; _ = It::points; _ = It::after; }
use synod::protocol::overlay::ring::points_of as _;
use synod::protocol::paxos as _;
use synod::protocol::paxos::MAX_ROUND_LEAP as _;
fn protocol__paxos__Message() { use synod::protocol::paxos::Message as It; { use synod::protocol::paxos::Message::*; } if let It::Prepare { instance: _, ballot: _, .. } = any() {} if let It::Promise { instance: _, ballot: _, accepted: _, .. } = any() {} if let It::Accept { instance: _, ballot: _, value: _, .. } = any() {} if let It::Accepted { instance: _, ballot: _, .. } = any() {} if let It::Reject { instance: _, ballot: _, promised: _, .. } = any() {} if let It::Commit { instance: _, ballot: _, value: _, .. } = any() {} if let It::Committed { instance: _, ballot: _, .. } = any() {} if let It::Learn { 0: _, .. } = any() {} if let It::Learned { 0: _, .. } = any() {} }
fn protocol__paxos__Options() { use synod::protocol::paxos::Options as It; let It { ballot_ticks: _, max_pause_ticks: _, learn_ticks: _, max_instances: _, thrifty: _, finish_ticks: _, .. } = any(); _ = It::for_service; }
fn protocol__paxos__Outcome() { use synod::protocol::paxos::Outcome as It; { use synod::protocol::paxos::Outcome::*; } if let It::Chosen { ballot: _, value: _, yours: _, attempts: _, .. } = any() {} if let It::Preempted { ballot: _, attempts: _, .. } = any() {} if let It::Unavailable { silent: _, attempts: _, .. } = any() {} if let It::Unknown { ballot: _, silent: _, attempts: _, .. } = any() {} if let It::Restarted { .. } = any() {} if let It::Full { .. } = any() {} if let It::NoRoom { .. } = any() {} }
fn protocol__paxos__Paxos() { use synod::protocol::paxos::Paxos as It; let It { .. } = any(); _ = It::propose; _ = It::new; _ = It::on_message; _ = It::on_tick; _ = It::remembered; _ = It::instances; _ = It::decided_count; _ = It::running; _ = It::running_ballot; _ = It::waiting; _ = It::tell; _ = It::check_invariants; }
fn protocol__paxos__Proposal() { use synod::protocol::paxos::Proposal as It; let It { instance: _, value: _, impatient: _, ballot_ticks: _, .. } = any(); }
use synod::protocol::paxos::learner as _;
fn protocol__paxos__learner__Answer() { use synod::protocol::paxos::learner::Answer as It; let It { life: _, upto: _, more: _, decided: _, accepted: _, .. } = any(); }
fn protocol__paxos__learner__Ask() { use synod::protocol::paxos::learner::Ask as It; let It { life: _, after: _, count: _, digest: _, open: _, .. } = any(); }
fn protocol__paxos__learner__Known() { use synod::protocol::paxos::learner::Known as It; let It { instance: _, ballot: _, value: _, .. } = any(); }
use synod::protocol::paxos::methods as _;
fn protocol__paxos__methods__Decided() { use synod::protocol::paxos::methods::Decided as It; let It { decided: _, value: _, ballot: _, .. } = any(); }
fn protocol__paxos__methods__ProposeOptions() { use synod::protocol::paxos::methods::ProposeOptions as It; let It { deadline_ms: _, impatient: _, ballot_ms: _, i8: _, .. } = any(); }
fn protocol__paxos__methods__Proposed() { use synod::protocol::paxos::methods::Proposed as It; let It { instance: _, value: _, outcome: _, ballot: _, attempts: _, message: _, .. } = any(); }
fn protocol__paxos__methods__Whose() { use synod::protocol::paxos::methods::Whose as It; { use synod::protocol::paxos::methods::Whose::*; } if let It::Yours { .. } = any() {} if let It::Anothers { .. } = any() {} }
use synod::protocol::paxos::methods::committed as _;
use synod::protocol::quorum as _;
fn protocol__quorum__Members__new<I0: IntoIterator<Item = synod::protocol::types::NodeId> + 'static>() { use synod::protocol::quorum::Members as It; _ = It::new(any::<I0>()); }
fn protocol__quorum__Members() { use synod::protocol::quorum::Members as It; let It { .. } = any(); _ = It::contains; _ = It::iter; _ = It::others; _ = It::len; _ = It::majority; }
fn protocol__quorum__Tally() { use synod::protocol::quorum::Tally as It; let It { .. } = any(); _ = It::add; _ = It::remove; _ = It::contains; _ = It::is_majority; _ = It::missing; }
use synod::protocol::recovery as _;
fn protocol__recovery__Beginning() { use synod::protocol::recovery::Beginning as It; let It { is_new: _, joins: _, progress: _, random: _, .. } = any(); }
fn protocol__recovery__Hearing() { use synod::protocol::recovery::Hearing as It; { use synod::protocol::recovery::Hearing::*; } if let It::Counts { .. } = any() {} if let It::Forgotten { .. } = any() {} if let It::Reminded { .. } = any() {} }
fn protocol__recovery__Identity() { use synod::protocol::recovery::Identity as It; let It { life: _, incarnations: _, restarts: _, .. } = any(); }
fn protocol__recovery__Lack() { use synod::protocol::recovery::Lack as It; let It { silent: _, needed: _, .. } = any(); }
fn protocol__recovery__Message() { use synod::protocol::recovery::Message as It; { use synod::protocol::recovery::Message::*; } if let It::Blank { .. } = any() {} if let It::Memory { blank: _, .. } = any() {} if let It::Remember { life: _, progress: _, .. } = any() {} if let It::Progress { batches: _, .. } = any() {} if let It::Inquire { 0: _, .. } = any() {} if let It::Told { 0: _, .. } = any() {} }
fn protocol__recovery__Recovery__ask<I2: Fn(synod::protocol::recovery::memory::Part) -> synod::protocol::quorum::Members + 'static>() { use synod::protocol::recovery::Recovery as It; _ = It::ask(any(), any(), any::<I2>(), any()); }
fn protocol__recovery__Recovery__status<I1: Fn(synod::protocol::recovery::memory::Part) -> synod::protocol::quorum::Members + 'static>() { use synod::protocol::recovery::Recovery as It; _ = It::status(any(), any::<I1>()); }
fn protocol__recovery__Recovery() { use synod::protocol::recovery::Recovery as It; let It { .. } = any(); _ = It::new; _ = It::memory; _ = It::identity; _ = It::is_blank; _ = It::is_forgotten; _ = It::set_progress; _ = It::counts; _ = It::hear; _ = It::renewed; _ = It::on_remember; _ = It::on_progress; _ = It::on_blank; _ = It::on_memory; _ = It::on_tick; _ = It::expects; _ = It::take_page; _ = It::has_heard_enough; _ = It::logs; _ = It::newest_log; _ = It::recovered; _ = It::begin_anew; _ = It::unasked; }
fn protocol__recovery__Status() { use synod::protocol::recovery::Status as It; let It { life: _, is_blank: _, waits: _, .. } = any(); }
use synod::protocol::recovery::memory as _;
fn protocol__recovery__memory__Damage() { use synod::protocol::recovery::memory::Damage as It; let It { table: _, what: _, at: _, .. } = any(); _ = It::BY_HAND; }
fn protocol__recovery__memory__Heard() { use synod::protocol::recovery::memory::Heard as It; let It { life: _, progress: _, .. } = any(); }
fn protocol__recovery__memory__Life() { use synod::protocol::recovery::memory::Life as It; let It { incarnation: _, start: _, nonce: _, progress: _, .. } = any(); _ = It::count; _ = It::renewed; _ = It::has_lost_all_between; _ = It::next; _ = It::goes_on_from; _ = It::accounts_for; }
fn protocol__recovery__memory__Memory() { use synod::protocol::recovery::memory::Memory as It; let It { life: _, is_founded: _, forgotten: _, heard: _, damages: _, .. } = any(); _ = It::empty; _ = It::apply; }
fn protocol__recovery__memory__Part() { use synod::protocol::recovery::memory::Part as It; { use synod::protocol::recovery::memory::Part::*; } if let It::Single { .. } = any() {} if let It::Log { .. } = any() {} if let It::Register { .. } = any() {} if let It::Board { .. } = any() {} if let It::Overlay { .. } = any() {} _ = It::ALL; _ = It::is_founders; _ = It::name; }
fn protocol__recovery__memory__Record() { use synod::protocol::recovery::memory::Record as It; { use synod::protocol::recovery::memory::Record::*; } if let It::Start { life: _, .. } = any() {} if let It::Found { .. } = any() {} if let It::Forget { parts: _, .. } = any() {} if let It::Renew { incarnation: _, .. } = any() {} if let It::Recover { part: _, .. } = any() {} if let It::Mark { what: _, at: _, .. } = any() {} if let It::Hear { node: _, heard: _, .. } = any() {} }
use synod::protocol::recovery::message as _;
fn protocol__recovery__message__Inquiry() { use synod::protocol::recovery::message::Inquiry as It; let It { part: _, incarnation: _, after: _, .. } = any(); }
fn protocol__recovery__message__Log() { use synod::protocol::recovery::message::Log as It; let It { promised: _, holds: _, hash: _, members: _, .. } = any(); }
fn protocol__recovery__message__Message() { use synod::protocol::recovery::message::Message as It; { use synod::protocol::recovery::message::Message::*; } if let It::Blank { .. } = any() {} if let It::Memory { blank: _, .. } = any() {} if let It::Remember { life: _, progress: _, .. } = any() {} if let It::Progress { batches: _, .. } = any() {} if let It::Inquire { 0: _, .. } = any() {} if let It::Told { 0: _, .. } = any() {} }
fn protocol__recovery__message__Page() { use synod::protocol::recovery::message::Page as It; { use synod::protocol::recovery::message::Page::*; } if let It::Single { rows: _, more: _, .. } = any() {} if let It::Held { rows: _, more: _, .. } = any() {} if let It::Log { 0: _, .. } = any() {} if let It::Nothing { .. } = any() {} }
fn protocol__recovery__message__Told() { use synod::protocol::recovery::message::Told as It; let It { part: _, incarnation: _, after: _, page: _, .. } = any(); }
use synod::protocol::recovery::needed as _;
use synod::protocol::recovery::resort as _;
fn protocol__recovery__resort__Resort() { use synod::protocol::recovery::resort::Resort as It; let It { losses: _, records: _, .. } = any(); }
use synod::protocol::register as _;
fn protocol__register__Answer() { use synod::protocol::register::Answer as It; let It { call: _, held: _, .. } = any(); }
fn protocol__register__Ask() { use synod::protocol::register::Ask as It; let It { name: _, value: _, .. } = any(); }
fn protocol__register__BadSizes() { use synod::protocol::register::BadSizes as It; { use synod::protocol::register::BadSizes::*; } if let It::Impossible { nodes: _, .. } = any() {} if let It::Apart { read: _, write: _, nodes: _, majority: _, .. } = any() {} }
fn protocol__register__Done() { use synod::protocol::register::Done as It; { use synod::protocol::register::Done::*; } if let It::Written { 0: _, .. } = any() {} if let It::Read { 0: _, .. } = any() {} }
fn protocol__register__Failure() { use synod::protocol::register::Failure as It; { use synod::protocol::register::Failure::*; } if let It::Unavailable { heard: _, needed: _, .. } = any() {} if let It::Unknown { timestamp: _, stored: _, needed: _, .. } = any() {} if let It::Full { .. } = any() {} if let It::NoRoom { .. } = any() {} if let It::Restarted { .. } = any() {} }
use synod::protocol::register::MAX_COUNTER as _;
use synod::protocol::register::MAX_LEAP as _;
use synod::protocol::register::MAX_NAME_BYTES as _;
use synod::protocol::register::MAX_VALUE_BYTES as _;
fn protocol__register__Message() { use synod::protocol::register::Message as It; { use synod::protocol::register::Message::*; } if let It::Query { 0: _, .. } = any() {} if let It::Held { 0: _, .. } = any() {} if let It::Store { 0: _, .. } = any() {} if let It::Stored { 0: _, .. } = any() {} }
fn protocol__register__Options() { use synod::protocol::register::Options as It; let It { again_ticks: _, registers: _, bytes: _, calls: _, .. } = any(); }
fn protocol__register__Query() { use synod::protocol::register::Query as It; let It { call: _, name: _, .. } = any(); }
fn protocol__register__Register() { use synod::protocol::register::Register as It; let It { .. } = any(); _ = It::read; _ = It::write; _ = It::sizes; _ = It::set_sizes; _ = It::memory; _ = It::waiting; }
fn protocol__register__Sizes() { use synod::protocol::register::Sizes as It; let It { read: _, write: _, .. } = any(); }
fn protocol__register__Store() { use synod::protocol::register::Store as It; let It { call: _, name: _, held: _, .. } = any(); }
fn protocol__register__Stored() { use synod::protocol::register::Stored as It; let It { call: _, timestamp: _, .. } = any(); }
fn protocol__register__Timestamp() { use synod::protocol::register::Timestamp as It; let It { counter: _, node: _, .. } = any(); }
use synod::protocol::register::memory as _;
fn protocol__register__memory__Held() { use synod::protocol::register::memory::Held as It; let It { timestamp: _, value: _, .. } = any(); }
fn protocol__register__memory__Memory() { use synod::protocol::register::memory::Memory as It; let It { registers: _, .. } = any(); }
fn protocol__register__memory__Record() { use synod::protocol::register::memory::Record as It; let It { name: _, held: _, .. } = any(); }
fn protocol__register__memory__Timestamp() { use synod::protocol::register::memory::Timestamp as It; let It { counter: _, node: _, .. } = any(); }
use synod::protocol::register::methods as _;
fn protocol__register__methods__Quorum() { use synod::protocol::register::methods::Quorum as It; let It { read: _, write: _, nodes: _, intersect: _, .. } = any(); }
fn protocol__register__methods__ReadAnswer() { use synod::protocol::register::methods::ReadAnswer as It; let It { found: _, value: _, timestamp: _, .. } = any(); }
fn protocol__register__methods__RegisterOptions() { use synod::protocol::register::methods::RegisterOptions as It; let It { deadline_ms: _, i8: _, .. } = any(); }
fn protocol__register__methods__Written() { use synod::protocol::register::methods::Written as It; let It { timestamp: _, .. } = any(); }
use synod::protocol::registry as _;
fn protocol__registry__Ask() { use synod::protocol::registry::Ask as It; { use synod::protocol::registry::Ask::*; } if let It::Eventual { 0: _, .. } = any() {} if let It::Register { 0: _, .. } = any() {} if let It::Overlay { 0: _, .. } = any() {} if let It::Tpc { 0: _, .. } = any() {} }
fn protocol__registry__Done() { use synod::protocol::registry::Done as It; { use synod::protocol::registry::Done::*; } if let It::Eventual { 0: _, .. } = any() {} if let It::Register { 0: _, .. } = any() {} if let It::Overlay { 0: _, .. } = any() {} if let It::Tpc { 0: _, .. } = any() {} }
fn protocol__registry__Losses<X: synod::protocol::registry::Losses>() { use synod::protocol::registry::Losses as It; _ = <X as It>::part; _ = <X as It>::set_back; _ = <X as It>::set_forgetful; _ = <X as It>::renewed; _ = <X as It>::founded; _ = <X as It>::has_voted; _ = <X as It>::page; _ = <X as It>::inherit; _ = <X as It>::recovered; }
fn protocol__registry__Memories() { use synod::protocol::registry::Memories as It; let It { eventual: _, register: _, overlay: _, tpc: _, .. } = any(); }
fn protocol__registry__Message() { use synod::protocol::registry::Message as It; { use synod::protocol::registry::Message::*; } if let It::Eventual { 0: _, .. } = any() {} if let It::Register { 0: _, .. } = any() {} if let It::Overlay { 0: _, .. } = any() {} if let It::Tpc { 0: _, .. } = any() {} }
fn protocol__registry__Options() { use synod::protocol::registry::Options as It; let It { eventual: _, register: _, overlay: _, tpc: _, .. } = any(); _ = It::all; }
fn protocol__registry__Protocol<X: synod::protocol::registry::Protocol>() { use synod::protocol::registry::Protocol as It; _ = <X as It>::NAME; _ = <X as It>::ENDED; _ = <X as It>::IS_FOUNDERS; _ = <X as It>::IS_SEEDED_FIRST; let _: <X as It>::Options; let _: <X as It>::Message; let _: <X as It>::Ask; let _: <X as It>::Done; let _: <X as It>::Memory; _ = <X as It>::new; _ = <X as It>::on_message; _ = <X as It>::hears; _ = <X as It>::follow; _ = <X as It>::ask; _ = <X as It>::lose_room; _ = <X as It>::without_room; _ = <X as It>::withheld; _ = <X as It>::weight; _ = <X as It>::values; _ = <X as It>::is_upkeep; _ = <X as It>::about; _ = <X as It>::about_done; }
fn protocol__registry__Protocols() { use synod::protocol::registry::Protocols as It; let It { .. } = any(); }
fn protocol__registry__Record() { use synod::protocol::registry::Record as It; { use synod::protocol::registry::Record::*; } if let It::Eventual { 0: _, .. } = any() {} if let It::Register { 0: _, .. } = any() {} if let It::Overlay { 0: _, .. } = any() {} if let It::Tpc { 0: _, .. } = any() {} }
use synod::protocol::registry::RecordOf as _;
fn protocol__registry__Registered<X: synod::protocol::registry::Registered>() { use synod::protocol::registry::Registered as It; _ = <X as It>::of; _ = <X as It>::of_mut; _ = <X as It>::done; _ = <X as It>::to_save; _ = <X as It>::saved; }
fn protocol__registry__Start() { use synod::protocol::registry::Start as It; let It { id: _, founders: _, members: _, recovery: _, .. } = any(); }
fn protocol__registry__Steps<X: synod::protocol::registry::Steps>() { use synod::protocol::registry::Steps as It; _ = <X as It>::on_tick; _ = <X as It>::meet; _ = <X as It>::disconnected; _ = <X as It>::abandon; _ = <X as It>::is_blank; _ = <X as It>::changes; _ = <X as It>::check_invariants; }
use synod::protocol::registry::memory as _;
fn protocol__registry__memory__Change() { use synod::protocol::registry::memory::Change as It; let It { protocol: _, rows: _, .. } = any(); }
fn protocol__registry__memory__Field() { use synod::protocol::registry::memory::Field as It; { use synod::protocol::registry::memory::Field::*; } if let It::Null { .. } = any() {} if let It::Int { 0: _, .. } = any() {} if let It::Text { 0: _, .. } = any() {} }
fn protocol__registry__memory__Memory__write<X: synod::protocol::registry::memory::Memory, W: synod::protocol::registry::memory::Writer + 'static>() { use synod::protocol::registry::memory::Memory as It; _ = <X as It>::write::<W>(any(), any()); }
fn protocol__registry__memory__Memory__write_forgetting<X: synod::protocol::registry::memory::Memory, W: synod::protocol::registry::memory::Writer + 'static>() { use synod::protocol::registry::memory::Memory as It; _ = <X as It>::write_forgetting::<W>(any()); }
fn protocol__registry__memory__Memory<X: synod::protocol::registry::memory::Memory>() { use synod::protocol::registry::memory::Memory as It; let _: <X as It>::Record; _ = <X as It>::TABLES; _ = <X as It>::apply; _ = <X as It>::read; _ = <X as It>::forget; _ = <X as It>::give_up; _ = <X as It>::put_back; _ = <X as It>::about; _ = <X as It>::weight; }
use synod::protocol::registry::memory::Rows as _;
fn protocol__registry__memory__Table() { use synod::protocol::registry::memory::Table as It; let It { name: _, columns: _, keys: _, part: _, is_copy: _, sql: _, .. } = any(); }
fn protocol__registry__memory__Writer<X: synod::protocol::registry::memory::Writer>() { use synod::protocol::registry::memory::Writer as It; let _: <X as It>::Error; _ = <X as It>::put; _ = <X as It>::remove; _ = <X as It>::clear; }
use synod::protocol::rules as _;
fn protocol__rules__Object() { use synod::protocol::rules::Object as It; let It { space: _, name: _, usage: _, .. } = any(); }
fn protocol__rules__Rule() { use synod::protocol::rules::Rule as It; let It { .. } = any(); _ = It::writes; _ = It::allows; }
use synod::protocol::rules::Rules as _;
fn protocol__rules__Space() { use synod::protocol::rules::Space as It; { use synod::protocol::rules::Space::*; } if let It::Kv { .. } = any() {} if let It::Files { .. } = any() {} if let It::Lock { .. } = any() {} if let It::Board { .. } = any() {} if let It::Instance { .. } = any() {} if let It::Register { .. } = any() {} if let It::Dht { .. } = any() {} if let It::Flood { .. } = any() {} if let It::Index { .. } = any() {} if let It::Node { .. } = any() {} }
fn protocol__rules__Use() { use synod::protocol::rules::Use as It; { use synod::protocol::rules::Use::*; } if let It::Read { .. } = any() {} if let It::List { .. } = any() {} if let It::Write { .. } = any() {} }
use synod::protocol::service as _;
fn protocol__service__Services__read<I0: Read + 'static>() { use synod::protocol::service::Services as It; _ = It::read(any::<I0>(), any()); }
fn protocol__service__Services() { use synod::protocol::service::Services as It; let It { .. } = any(); _ = It::keeps_history; _ = It::kv_history_usage; _ = It::kv_get_at; _ = It::kv_list; _ = It::kv_history; _ = It::kv_changes; _ = It::state_hash; _ = It::keys; _ = It::is_part; _ = It::write; _ = It::page; _ = It::snapshot; _ = It::restore; _ = It::restore_with_limits; _ = It::with_limits; _ = It::apply; _ = It::applied; _ = It::version; _ = It::learners; _ = It::time_ms; _ = It::next_deadline; _ = It::limits; _ = It::kv_usage; _ = It::kv_get; _ = It::kv_watch; _ = It::board_list; _ = It::board_newest; _ = It::board_watch; _ = It::file_read; _ = It::files_list; _ = It::files_history; _ = It::sessions_list; _ = It::kv_life; _ = It::locks_list; _ = It::lock; _ = It::queue_taken; _ = It::queue_list; _ = It::queue_names; _ = It::has_locks_by; _ = It::lock_place; _ = It::outcome; }
use synod::protocol::service::answers as _;
use synod::protocol::service::board as _;
fn protocol__service__board__BoardChange() { use synod::protocol::service::board::BoardChange as It; { use synod::protocol::service::board::BoardChange::*; } if let It::Posted { 0: _, .. } = any() {} if let It::Modified { 0: _, .. } = any() {} if let It::Deleted { .. } = any() {} }
fn protocol__service__board__BoardEvent() { use synod::protocol::service::board::BoardEvent as It; let It { id: _, change: _, author: _, .. } = any(); }
fn protocol__service__board__Post() { use synod::protocol::service::board::Post as It; let It { text: _, author: _, at: _, .. } = any(); }
use synod::protocol::service::board::methods as _;
fn protocol__service__board__methods__BoardRow() { use synod::protocol::service::board::methods::BoardRow as It; let It { what: _, epoch: _, counter: _, id: _, author: _, text: _, .. } = any(); }
fn protocol__service__board__methods__BoardWatched() { use synod::protocol::service::board::methods::BoardWatched as It; let It { events: _, next: _, position: _, .. } = any(); }
fn protocol__service__board__methods__PostRow() { use synod::protocol::service::board::methods::PostRow as It; let It { id: _, text: _, author: _, epoch: _, counter: _, .. } = any(); }
use synod::protocol::service::calls as _;
fn protocol__service__calls__AnyWrote() { use synod::protocol::service::calls::AnyWrote as It; { use synod::protocol::service::calls::AnyWrote::*; } if let It::Lock { 0: _, .. } = any() {} if let It::Txn { 0: _, .. } = any() {} if let It::Wrote { 0: _, .. } = any() {} }
fn protocol__service__calls__Consistency() { use synod::protocol::service::calls::Consistency as It; { use synod::protocol::service::calls::Consistency::*; } if let It::Linearizable { .. } = any() {} if let It::Local { .. } = any() {} }
fn protocol__service__calls__Freshness() { use synod::protocol::service::calls::Freshness as It; let It { applied: _, behind: _, behind_ms: _, .. } = any(); }
fn protocol__service__calls__ReadOptions() { use synod::protocol::service::calls::ReadOptions as It; let It { read: _, max_behind_ms: _, deadline_ms: _, after: _, limit: _, newest: _, i8: _, .. } = any(); }
fn protocol__service__calls__WriteOptions() { use synod::protocol::service::calls::WriteOptions as It; let It { request: _, token: _, lock: _, session: _, ttl_ms: _, deadline_ms: _, .. } = any(); }
use synod::protocol::service::command as _;
fn protocol__service__command__Action() { use synod::protocol::service::command::Action as It; { use synod::protocol::service::command::Action::*; } if let It::KvPut { key: _, value: _, fence: _, .. } = any() {} if let It::KvDelete { key: _, fence: _, .. } = any() {} if let It::KvCas { key: _, version: _, value: _, fence: _, .. } = any() {} if let It::BoardPost { text: _, .. } = any() {} if let It::BoardModify { id: _, text: _, .. } = any() {} if let It::BoardDelete { id: _, .. } = any() {} if let It::FileCreate { name: _, fence: _, .. } = any() {} if let It::FileAppend { name: _, text: _, fence: _, .. } = any() {} if let It::FileDelete { name: _, fence: _, .. } = any() {} if let It::LockAcquire { name: _, owner: _, ttl_ms: _, wait_ms: _, .. } = any() {} if let It::LockRenew { name: _, owner: _, token: _, ttl_ms: _, .. } = any() {} if let It::LockRelease { name: _, owner: _, token: _, .. } = any() {} if let It::Expire { .. } = any() {} if let It::LockTake { name: _, owner: _, ttl_ms: _, wait_ms: _, token: _, .. } = any() {} if let It::KvIncr { key: _, by: _, fence: _, .. } = any() {} if let It::KvLimit { change: _, .. } = any() {} if let It::Learner { node: _, address: _, .. } = any() {} if let It::LockSteal { name: _, owner: _, ttl_ms: _, .. } = any() {} if let It::SessionOpen { name: _, caller: _, ttl_ms: _, .. } = any() {} if let It::SessionClose { session: _, .. } = any() {} if let It::SessionExpire { id: _, .. } = any() {} if let It::KvPutFor { key: _, value: _, version: _, lease: _, fence: _, .. } = any() {} if let It::LockTakeFor { name: _, owner: _, wait_ms: _, session: _, .. } = any() {} if let It::KvHistory { limits: _, history: _, .. } = any() {} if let It::Txn { body: _, fence: _, .. } = any() {} if let It::LockShare { name: _, owner: _, wait_ms: _, lease: _, share: _, .. } = any() {} if let It::QueuePut { name: _, value: _, fence: _, .. } = any() {} if let It::QueueAck { name: _, token: _, .. } = any() {} if let It::TxnFor { body: _, session: _, fence: _, .. } = any() {} }
fn protocol__service__command__Command() { use synod::protocol::service::command::Command as It; let It { request: _, time_ms: _, author: _, action: _, .. } = any(); _ = It::encode; _ = It::decode; _ = It::check; }
fn protocol__service__command__Fence() { use synod::protocol::service::command::Fence as It; let It { token: _, lock: _, .. } = any(); }
fn protocol__service__command__Lease() { use synod::protocol::service::command::Lease as It; { use synod::protocol::service::command::Lease::*; } if let It::Time { 0: _, .. } = any() {} if let It::Session { 0: _, .. } = any() {} }
fn protocol__service__command__Malformed() { use synod::protocol::service::command::Malformed as It; { use synod::protocol::service::command::Malformed::*; } if let It::Version { found: _, .. } = any() {} if let It::Content { 0: _, .. } = any() {} if let It::Trailing { 0: _, .. } = any() {} }
fn protocol__service__command__RequestKey() { use synod::protocol::service::command::RequestKey as It; let It { client: _, sequence: _, .. } = any(); }
fn protocol__service__command__SessionKey() { use synod::protocol::service::command::SessionKey as It; let It { id: _, caller: _, .. } = any(); }
use synod::protocol::service::command::VERSION as _;
use synod::protocol::service::command::proposed_time as _;
use synod::protocol::service::command::raise as _;
use synod::protocol::service::command::stamp as _;
use synod::protocol::service::command::version as _;
use synod::protocol::service::elections as _;
fn protocol__service__elections__LeaderAnswer() { use synod::protocol::service::elections::LeaderAnswer as It; let It { leader: _, token: _, led_for_ms: _, .. } = any(); }
use synod::protocol::service::endpoints as _;
fn protocol__service__endpoints__EndpointRow() { use synod::protocol::service::endpoints::EndpointRow as It; let It { id: _, address: _, .. } = any(); }
fn protocol__service__endpoints__ListedEndpoints__serialize<__S: Serializer + 'static>() { use synod::protocol::service::endpoints::ListedEndpoints as It; _ = It::serialize::<__S>(any(), any()); }
fn protocol__service__endpoints__ListedEndpoints__deserialize<__D: Deserializer<'static> + 'static>() { use synod::protocol::service::endpoints::ListedEndpoints as It; _ = It::deserialize::<__D>(any()); }
fn protocol__service__endpoints__ListedEndpoints() { use synod::protocol::service::endpoints::ListedEndpoints as It; let It { entries: _, more: _, freshness: _, .. } = any(); }
use synod::protocol::service::files as _;
fn protocol__service__files__FileChange() { use synod::protocol::service::files::FileChange as It; { use synod::protocol::service::files::FileChange::*; } if let It::Created { .. } = any() {} if let It::Appended { 0: _, .. } = any() {} if let It::Deleted { .. } = any() {} }
fn protocol__service__files__FileEvent() { use synod::protocol::service::files::FileEvent as It; let It { name: _, change: _, .. } = any(); _ = It::command; }
fn protocol__service__files__FileInfo() { use synod::protocol::service::files::FileInfo as It; let It { lines: _, bytes: _, created: _, changed: _, .. } = any(); }
fn protocol__service__files__FileText() { use synod::protocol::service::files::FileText as It; let It { info: _, lines: _, .. } = any(); _ = It::text; }
use synod::protocol::service::files::methods as _;
fn protocol__service__files__methods__FileAnswer__serialize<__S: Serializer + 'static>() { use synod::protocol::service::files::methods::FileAnswer as It; _ = It::serialize::<__S>(any(), any()); }
fn protocol__service__files__methods__FileAnswer__deserialize<__D: Deserializer<'static> + 'static>() { use synod::protocol::service::files::methods::FileAnswer as It; _ = It::deserialize::<__D>(any()); }
fn protocol__service__files__methods__FileAnswer() { use synod::protocol::service::files::methods::FileAnswer as It; let It { name: _, text: _, lines: _, epoch: _, counter: _, freshness: _, .. } = any(); }
fn protocol__service__files__methods__FileRow() { use synod::protocol::service::files::methods::FileRow as It; let It { name: _, lines: _, bytes: _, epoch: _, counter: _, .. } = any(); }
fn protocol__service__files__methods__History() { use synod::protocol::service::files::methods::History as It; let It { lines: _, next: _, position: _, .. } = any(); }
use synod::protocol::service::journal as _;
fn protocol__service__journal__Watched<E: 'static>() { use synod::protocol::service::journal::Watched as It; let It::<E> { events: _, next: _, .. } = any(); }
use synod::protocol::service::kv as _;
fn protocol__service__kv__KvChange() { use synod::protocol::service::kv::KvChange as It; { use synod::protocol::service::kv::KvChange::*; } if let It::Put { 0: _, .. } = any() {} if let It::Deleted { .. } = any() {} }
fn protocol__service__kv__KvEntry() { use synod::protocol::service::kv::KvEntry as It; let It { value: _, version: _, at: _, .. } = any(); }
fn protocol__service__kv__KvEvent() { use synod::protocol::service::kv::KvEvent as It; let It { key: _, change: _, version: _, .. } = any(); }
fn protocol__service__kv__Page<T: 'static>() { use synod::protocol::service::kv::Page as It; let It::<T> { entries: _, more: _, .. } = any(); }
use synod::protocol::service::kv::history as _;
fn protocol__service__kv__history__HistoryChange() { use synod::protocol::service::kv::history::HistoryChange as It; let It { history_ms: _, history_bytes: _, compact: _, .. } = any(); }
fn protocol__service__kv__history__HistoryLimits() { use synod::protocol::service::kv::history::HistoryLimits as It; let It { history_ms: _, history_bytes: _, .. } = any(); }
fn protocol__service__kv__history__HistoryUsage() { use synod::protocol::service::kv::history::HistoryUsage as It; let It { limits: _, bytes: _, oldest: _, .. } = any(); }
fn protocol__service__kv__history__KvBefore() { use synod::protocol::service::kv::history::KvBefore as It; let It { value: _, version: _, at: _, .. } = any(); }
fn protocol__service__kv__history__KvSeen() { use synod::protocol::service::kv::history::KvSeen as It; let It { event: _, before: _, .. } = any(); }
use synod::protocol::service::kv::history::methods as _;
fn protocol__service__kv__history__methods__HistoryRow() { use synod::protocol::service::kv::history::methods::HistoryRow as It; let It { history_ms: _, history_bytes: _, used: _, oldest: _, .. } = any(); }
fn protocol__service__kv__history__methods__KeyHistory() { use synod::protocol::service::kv::history::methods::KeyHistory as It; let It { changes: _, more: _, oldest: _, .. } = any(); }
fn protocol__service__kv__history__methods__KeyOptions() { use synod::protocol::service::kv::history::methods::KeyOptions as It; let It { read: _, max_behind_ms: _, deadline_ms: _, i8: _, at: _, after: _, limit: _, from: _, until: _, newest: _, keys: _, count: _, .. } = any(); }
fn protocol__service__kv__history__methods__Revision() { use synod::protocol::service::kv::history::methods::Revision as It; { use synod::protocol::service::kv::history::methods::Revision::*; } if let It::Now { .. } = any() {} if let It::At { 0: _, .. } = any() {} }
use synod::protocol::service::kv::limits as _;
fn protocol__service__kv__limits__KvLimits() { use synod::protocol::service::kv::limits::KvLimits as It; let It { keys: _, bytes: _, value_bytes: _, .. } = any(); }
fn protocol__service__kv__limits__KvLimitsChange() { use synod::protocol::service::kv::limits::KvLimitsChange as It; let It { keys: _, bytes: _, value_bytes: _, .. } = any(); }
fn protocol__service__kv__limits__KvUsage() { use synod::protocol::service::kv::limits::KvUsage as It; let It { limits: _, used: _, .. } = any(); _ = It::is_alarming; _ = It::nearly_full; _ = It::alarm; }
fn protocol__service__kv__limits__KvUsed() { use synod::protocol::service::kv::limits::KvUsed as It; let It { keys: _, bytes: _, .. } = any(); }
use synod::protocol::service::kv::lives as _;
fn protocol__service__kv__lives__Life() { use synod::protocol::service::kv::lives::Life as It; { use synod::protocol::service::kv::lives::Life::*; } if let It::Until { 0: _, .. } = any() {} if let It::Session { 0: _, .. } = any() {} }
use synod::protocol::service::kv::methods as _;
fn protocol__service__kv__methods__EventRow() { use synod::protocol::service::kv::methods::EventRow as It; let It { what: _, epoch: _, counter: _, key: _, value: _, version: _, previous: _, .. } = any(); }
fn protocol__service__kv__methods__Got__serialize<__S: Serializer + 'static>() { use synod::protocol::service::kv::methods::Got as It; _ = It::serialize::<__S>(any(), any()); }
fn protocol__service__kv__methods__Got__deserialize<__D: Deserializer<'static> + 'static>() { use synod::protocol::service::kv::methods::Got as It; _ = It::deserialize::<__D>(any()); }
fn protocol__service__kv__methods__Got() { use synod::protocol::service::kv::methods::Got as It; let It { found: _, value: _, version: _, epoch: _, counter: _, session: _, expires_in_ms: _, freshness: _, .. } = any(); }
fn protocol__service__kv__methods__KeyRow() { use synod::protocol::service::kv::methods::KeyRow as It; let It { key: _, value: _, version: _, .. } = any(); }
fn protocol__service__kv__methods__LimitsAnswer__serialize<__S: Serializer + 'static>() { use synod::protocol::service::kv::methods::LimitsAnswer as It; _ = It::serialize::<__S>(any(), any()); }
fn protocol__service__kv__methods__LimitsAnswer__deserialize<__D: Deserializer<'static> + 'static>() { use synod::protocol::service::kv::methods::LimitsAnswer as It; _ = It::deserialize::<__D>(any()); }
fn protocol__service__kv__methods__LimitsAnswer() { use synod::protocol::service::kv::methods::LimitsAnswer as It; let It { limits: _, used: _, history: _, freshness: _, .. } = any(); }
fn protocol__service__kv__methods__LimitsChange() { use synod::protocol::service::kv::methods::LimitsChange as It; let It { keys: _, bytes: _, value_bytes: _, history_ms: _, history_bytes: _, .. } = any(); }
fn protocol__service__kv__methods__Listed__serialize<__S: Serializer + 'static>() { use synod::protocol::service::kv::methods::Listed as It; _ = It::serialize::<__S>(any(), any()); }
fn protocol__service__kv__methods__Listed__deserialize<__D: Deserializer<'static> + 'static>() { use synod::protocol::service::kv::methods::Listed as It; _ = It::deserialize::<__D>(any()); }
fn protocol__service__kv__methods__Listed() { use synod::protocol::service::kv::methods::Listed as It; let It { count: _, keys: _, entries: _, more: _, revision: _, freshness: _, .. } = any(); }
fn protocol__service__kv__methods__PreviousRow() { use synod::protocol::service::kv::methods::PreviousRow as It; let It { value: _, version: _, epoch: _, counter: _, .. } = any(); }
fn protocol__service__kv__methods__WatchOptions() { use synod::protocol::service::kv::methods::WatchOptions as It; let It { i8: _, prev: _, also: _, .. } = any(); }
fn protocol__service__kv__methods__Watched() { use synod::protocol::service::kv::methods::Watched as It; let It { events: _, next: _, position: _, .. } = any(); }
use synod::protocol::service::learners as _;
fn protocol__service__learners__Learners() { use synod::protocol::service::learners::Learners as It; let It { .. } = any(); _ = It::addresses; _ = It::check; }
use synod::protocol::service::limits as _;
fn protocol__service__limits__Limits() { use synod::protocol::service::limits::Limits as It; let It { name_bytes: _, key_bytes: _, text_bytes: _, posts: _, board_bytes: _, files: _, file_bytes: _, files_bytes: _, locks: _, waiters: _, items: _, items_bytes: _, lock_ms: _, clients: _, clients_bytes: _, events: _, events_bytes: _, .. } = any(); _ = It::LINE; _ = It::PAGE_BYTES; _ = It::PAGE; _ = It::SESSIONS; _ = It::KEY_MS; }
use synod::protocol::service::locks as _;
fn protocol__service__locks__LockInfo() { use synod::protocol::service::locks::LockInfo as It; let It { name: _, share: _, owner: _, token: _, expires_ms: _, session: _, at: _, since_ms: _, queue: _, .. } = any(); }
fn protocol__service__locks__Share() { use synod::protocol::service::locks::Share as It; { use synod::protocol::service::locks::Share::*; } if let It::Alone { .. } = any() {} if let It::Shared { .. } = any() {} if let It::Holders { 0: _, .. } = any() {} if let It::Together { 0: _, .. } = any() {} if let It::Items { .. } = any() {} }
use synod::protocol::service::locks::methods as _;
fn protocol__service__locks__methods__LockAnswer() { use synod::protocol::service::locks::methods::LockAnswer as It; let It { granted: _, token: _, position: _, holder: _, held_for_ms: _, deadlock: _, item: _, .. } = any(); }
fn protocol__service__locks__methods__LockOptions() { use synod::protocol::service::locks::methods::LockOptions as It; let It { request: _, token: _, lock: _, session: _, ttl_ms: _, deadline_ms: _, shared: _, holders: _, together: _, wait_ms: _, .. } = any(); }
fn protocol__service__locks__methods__LockRow() { use synod::protocol::service::locks::methods::LockRow as It; let It { name: _, owner: _, token: _, held_for_ms: _, expires_in_ms: _, session: _, shared: _, holders: _, together: _, item: _, queue: _, .. } = any(); }
use synod::protocol::service::outcome as _;
fn protocol__service__outcome__OutcomeAnswer() { use synod::protocol::service::outcome::OutcomeAnswer as It; let It { applied: _, answer: _, fault_code: _, fault_string: _, last: _, .. } = any(); }
use synod::protocol::service::pieces as _;
fn protocol__service__pieces__Place() { use synod::protocol::service::pieces::Place as It; let It { end: _, hash: _, .. } = any(); }
use synod::protocol::service::queues as _;
fn protocol__service__queues__Item() { use synod::protocol::service::queues::Item as It; let It { value: _, deliveries: _, token: _, .. } = any(); }
use synod::protocol::service::queues::methods as _;
fn protocol__service__queues__methods__ItemRow() { use synod::protocol::service::queues::methods::ItemRow as It; let It { id: _, value: _, deliveries: _, owner: _, token: _, .. } = any(); }
fn protocol__service__queues__methods__ListedItems__serialize<__S: Serializer + 'static>() { use synod::protocol::service::queues::methods::ListedItems as It; _ = It::serialize::<__S>(any(), any()); }
fn protocol__service__queues__methods__ListedItems__deserialize<__D: Deserializer<'static> + 'static>() { use synod::protocol::service::queues::methods::ListedItems as It; _ = It::deserialize::<__D>(any()); }
fn protocol__service__queues__methods__ListedItems() { use synod::protocol::service::queues::methods::ListedItems as It; let It { entries: _, more: _, freshness: _, .. } = any(); }
fn protocol__service__queues__methods__ListedQueues__serialize<__S: Serializer + 'static>() { use synod::protocol::service::queues::methods::ListedQueues as It; _ = It::serialize::<__S>(any(), any()); }
fn protocol__service__queues__methods__ListedQueues__deserialize<__D: Deserializer<'static> + 'static>() { use synod::protocol::service::queues::methods::ListedQueues as It; _ = It::deserialize::<__D>(any()); }
fn protocol__service__queues__methods__ListedQueues() { use synod::protocol::service::queues::methods::ListedQueues as It; let It { entries: _, more: _, freshness: _, .. } = any(); }
fn protocol__service__queues__methods__QueueRow() { use synod::protocol::service::queues::methods::QueueRow as It; let It { name: _, items: _, .. } = any(); }
use synod::protocol::service::reply as _;
fn protocol__service__reply__Notice() { use synod::protocol::service::reply::Notice as It; { use synod::protocol::service::reply::Notice::*; } if let It::Kv { key: _, .. } = any() {} if let It::Board { .. } = any() {} if let It::Holders { name: _, .. } = any() {} if let It::Lock { name: _, owner: _, standing: _, .. } = any() {} }
fn protocol__service__reply__Outcome() { use synod::protocol::service::reply::Outcome as It; { use synod::protocol::service::reply::Outcome::*; } if let It::Applied { at: _, reply: _, .. } = any() {} if let It::Superseded { last: _, .. } = any() {} if let It::NotApplied { last: _, .. } = any() {} }
fn protocol__service__reply__Position() { use synod::protocol::service::reply::Position as It; let It { epoch: _, counter: _, .. } = any(); }
fn protocol__service__reply__Refusal() { use synod::protocol::service::reply::Refusal as It; { use synod::protocol::service::reply::Refusal::*; } if let It::Malformed { .. } = any() {} if let It::Compare { key: _, wanted: _, current: _, .. } = any() {} if let It::NoPost { id: _, .. } = any() {} if let It::FileExists { name: _, .. } = any() {} if let It::NoFile { name: _, .. } = any() {} if let It::TokenOld { token: _, lock: _, newest: _, .. } = any() {} if let It::NotHolder { name: _, owner: _, holder: _, .. } = any() {} if let It::Superseded { client: _, sequence: _, last: _, .. } = any() {} if let It::Reused { client: _, sequence: _, .. } = any() {} if let It::TooLarge { what: _, bytes: _, most: _, .. } = any() {} if let It::BadName { what: _, .. } = any() {} if let It::BadTime { what: _, ms: _, least: _, most: _, .. } = any() {} if let It::Full { what: _, most: _, .. } = any() {} if let It::Forgotten { since: _, oldest: _, .. } = any() {} if let It::NoRoom { .. } = any() {} if let It::NoSum { key: _, by: _, .. } = any() {} if let It::BadLimit { what: _, wanted: _, most: _, .. } = any() {} if let It::NoSession { id: _, .. } = any() {} if let It::Compacted { revision: _, oldest: _, .. } = any() {} if let It::NotYet { revision: _, newest: _, .. } = any() {} if let It::NoKey { key: _, .. } = any() {} if let It::TxnTooLong { count: _, most: _, .. } = any() {} if let It::OtherShare { name: _, has: _, wanted: _, .. } = any() {} if let It::NotTaken { name: _, token: _, .. } = any() {} }
fn protocol__service__reply__Reply() { use synod::protocol::service::reply::Reply as It; { use synod::protocol::service::reply::Reply::*; } if let It::Ticked { .. } = any() {} if let It::Put { at: _, version: _, .. } = any() {} if let It::Deleted { at: _, version: _, .. } = any() {} if let It::Board { at: _, id: _, .. } = any() {} if let It::File { at: _, change: _, .. } = any() {} if let It::Lock { at: _, standing: _, .. } = any() {} if let It::Released { at: _, .. } = any() {} if let It::Refused { 0: _, .. } = any() {} if let It::Members { at: _, .. } = any() {} if let It::MemberUnaware { at: _, .. } = any() {} if let It::Counted { at: _, version: _, value: _, .. } = any() {} if let It::Limited { at: _, .. } = any() {} if let It::Opened { at: _, .. } = any() {} if let It::Txn { at: _, succeeded: _, results: _, .. } = any() {} if let It::Got { entry: _, .. } = any() {} _ = It::encode; _ = It::decode; _ = It::position; }
fn protocol__service__reply__Resource() { use synod::protocol::service::reply::Resource as It; { use synod::protocol::service::reply::Resource::*; } if let It::Client { .. } = any() {} if let It::Key { .. } = any() {} if let It::Value { .. } = any() {} if let It::Post { .. } = any() {} if let It::File { .. } = any() {} if let It::Line { .. } = any() {} if let It::Lock { .. } = any() {} if let It::Owner { .. } = any() {} if let It::Ttl { .. } = any() {} if let It::Wait { .. } = any() {} if let It::Keys { .. } = any() {} if let It::KvBytes { .. } = any() {} if let It::Posts { .. } = any() {} if let It::BoardBytes { .. } = any() {} if let It::Files { .. } = any() {} if let It::FileBytes { .. } = any() {} if let It::FilesBytes { .. } = any() {} if let It::Locks { .. } = any() {} if let It::Waiters { .. } = any() {} if let It::Session { .. } = any() {} if let It::Sessions { .. } = any() {} if let It::SessionKeys { .. } = any() {} if let It::Txn { .. } = any() {} if let It::TxnAnswer { .. } = any() {} if let It::HistoryMs { .. } = any() {} if let It::HistoryBytes { .. } = any() {} if let It::Holders { .. } = any() {} if let It::Items { .. } = any() {} if let It::ItemsBytes { .. } = any() {} }
fn protocol__service__reply__Standing() { use synod::protocol::service::reply::Standing as It; { use synod::protocol::service::reply::Standing::*; } if let It::Held { token: _, expires_ms: _, .. } = any() {} if let It::Queued { position: _, .. } = any() {} if let It::Without { .. } = any() {} }
fn protocol__service__reply__Wrote() { use synod::protocol::service::reply::Wrote as It; let It { id: _, version: _, value: _, released: _, epoch: _, counter: _, message: _, knows: _, .. } = any(); }
use synod::protocol::service::sessions as _;
fn protocol__service__sessions__Session() { use synod::protocol::service::sessions::Session as It; let It { name: _, ttl_ms: _, .. } = any(); }
fn protocol__service__sessions__SessionIds() { use synod::protocol::service::sessions::SessionIds as It; { use synod::protocol::service::sessions::SessionIds::*; } if let It::One { 0: _, .. } = any() {} if let It::Many { 0: _, .. } = any() {} _ = It::as_slice; }
fn protocol__service__sessions__SessionInfo() { use synod::protocol::service::sessions::SessionInfo as It; let It { id: _, session: _, keys: _, locks: _, .. } = any(); }
use synod::protocol::service::sessions::methods as _;
fn protocol__service__sessions__methods__ListedSessions__serialize<__S: Serializer + 'static>() { use synod::protocol::service::sessions::methods::ListedSessions as It; _ = It::serialize::<__S>(any(), any()); }
fn protocol__service__sessions__methods__ListedSessions__deserialize<__D: Deserializer<'static> + 'static>() { use synod::protocol::service::sessions::methods::ListedSessions as It; _ = It::deserialize::<__D>(any()); }
fn protocol__service__sessions__methods__ListedSessions() { use synod::protocol::service::sessions::methods::ListedSessions as It; let It { entries: _, more: _, freshness: _, .. } = any(); }
fn protocol__service__sessions__methods__RenewOptions() { use synod::protocol::service::sessions::methods::RenewOptions as It; let It { deadline_ms: _, .. } = any(); }
fn protocol__service__sessions__methods__Renewed() { use synod::protocol::service::sessions::methods::Renewed as It; let It { ttl_ms: _, .. } = any(); }
fn protocol__service__sessions__methods__RenewedAll() { use synod::protocol::service::sessions::methods::RenewedAll as It; let It { ended: _, .. } = any(); }
fn protocol__service__sessions__methods__SessionRow() { use synod::protocol::service::sessions::methods::SessionRow as It; let It { id: _, name: _, ttl_ms: _, keys: _, locks: _, .. } = any(); }
use synod::protocol::service::snapshot as _;
fn protocol__service__snapshot__Builder() { use synod::protocol::service::snapshot::Builder as It; let It { .. } = any(); _ = It::add; _ = It::rows; _ = It::finish; }
fn protocol__service__snapshot__Page() { use synod::protocol::service::snapshot::Page as It; let It { rows: _, next: _, .. } = any(); }
fn protocol__service__snapshot__RestoreError() { use synod::protocol::service::snapshot::RestoreError as It; { use synod::protocol::service::snapshot::RestoreError::*; } if let It::Version { .. } = any() {} if let It::Content { 0: _, .. } = any() {} if let It::Damaged { found: _, expected: _, .. } = any() {} }
use synod::protocol::service::txn as _;
fn protocol__service__txn__Comparison() { use synod::protocol::service::txn::Comparison as It; { use synod::protocol::service::txn::Comparison::*; } if let It::Value { key: _, value: _, .. } = any() {} if let It::Version { key: _, version: _, .. } = any() {} if let It::Exists { key: _, exists: _, .. } = any() {} if let It::Lock { name: _, token: _, .. } = any() {} }
use synod::protocol::service::txn::MOST as _;
use synod::protocol::service::txn::MOST_BYTES as _;
fn protocol__service__txn__Operation() { use synod::protocol::service::txn::Operation as It; { use synod::protocol::service::txn::Operation::*; } if let It::Get { key: _, .. } = any() {} if let It::Write { 0: _, .. } = any() {} }
fn protocol__service__txn__Txn() { use synod::protocol::service::txn::Txn as It; let It { compare: _, then: _, otherwise: _, .. } = any(); _ = It::encode; _ = It::action; }
use synod::protocol::service::txn::methods as _;
fn protocol__service__txn__methods__CompareRow() { use synod::protocol::service::txn::methods::CompareRow as It; let It { key: _, value: _, version: _, exists: _, lock: _, token: _, .. } = any(); }
fn protocol__service__txn__methods__OperationRow() { use synod::protocol::service::txn::methods::OperationRow as It; let It { get: _, put: _, delete: _, incr: _, append: _, post: _, value: _, session: _, ttl_ms: _, by: _, line: _, .. } = any(); }
fn protocol__service__txn__methods__TxnAnswer() { use synod::protocol::service::txn::methods::TxnAnswer as It; let It { succeeded: _, results: _, epoch: _, counter: _, .. } = any(); }
fn protocol__service__txn__methods__TxnResult() { use synod::protocol::service::txn::methods::TxnResult as It; let It { found: _, value: _, version: _, id: _, message: _, epoch: _, counter: _, .. } = any(); }
use synod::protocol::strong as _;
fn protocol__strong__Failure() { use synod::protocol::strong::Failure as It; { use synod::protocol::strong::Failure::*; } if let It::Unavailable { leader: _, .. } = any() {} if let It::Unknown { .. } = any() {} if let It::Restarted { .. } = any() {} if let It::Unchanged { 0: _, .. } = any() {} if let It::NoMember { .. } = any() {} if let It::Older { node: _, .. } = any() {} if let It::NoRoom { node: _, .. } = any() {} }
fn protocol__strong__Message() { use synod::protocol::strong::Message as It; { use synod::protocol::strong::Message::*; } if let It::Forward { id: _, epoch: _, command: _, .. } = any() {} if let It::Change { id: _, change: _, .. } = any() {} if let It::Unchanged { id: _, why: _, .. } = any() {} if let It::Answer { id: _, reply: _, .. } = any() {} if let It::AskRead { id: _, .. } = any() {} if let It::Transfer { node: _, .. } = any() {} if let It::ReadAt { id: _, slot: _, .. } = any() {} if let It::Renew { id: _, sessions: _, caller: _, .. } = any() {} _ = It::is_sent_once; }
fn protocol__strong__Options() { use synod::protocol::strong::Options as It; let It { bully: _, log: _, snapshots: _, .. } = any(); _ = It::for_service; }
fn protocol__strong__Snapshots() { use synod::protocol::strong::Snapshots as It; let It { entries: _, bytes: _, .. } = any(); }
fn protocol__strong__Strong__new<I1: Into<synod::protocol::log::members::Membership> + 'static>() { use synod::protocol::strong::Strong as It; _ = It::new(any(), any::<I1>(), any(), any(), any()); }
fn protocol__strong__Strong() { use synod::protocol::strong::Strong as It; let It { .. } = any(); _ = It::set_clock; _ = It::behind_ms; _ = It::read_within; _ = It::command; _ = It::change; _ = It::read; _ = It::forget; _ = It::waiting; _ = It::is_learner; _ = It::take_due; _ = It::snapshot_written; _ = It::give_snapshot_up; _ = It::transfer; _ = It::retire; _ = It::on_message; _ = It::on_tick; _ = It::flush; _ = It::disconnected; _ = It::elect; _ = It::is_member; _ = It::take_changes; _ = It::leader; _ = It::bully; _ = It::log; _ = It::services; _ = It::applied; _ = It::check_invariants; }
use synod::protocol::strong::backup as _;
fn protocol__strong__backup__Piece() { use synod::protocol::strong::backup::Piece as It; let It { epoch: _, counter: _, generation: _, rows: _, next: _, .. } = any(); }
use synod::protocol::strong::methods as _;
fn protocol__strong__methods__AddOptions() { use synod::protocol::strong::methods::AddOptions as It; let It { deadline_ms: _, learner: _, .. } = any(); }
fn protocol__strong__methods__ChangeOptions() { use synod::protocol::strong::methods::ChangeOptions as It; let It { deadline_ms: _, .. } = any(); }
fn protocol__strong__methods__Member() { use synod::protocol::strong::methods::Member as It; let It { node: _, address: _, .. } = any(); }
fn protocol__strong__methods__MembersAnswer__serialize<__S: Serializer + 'static>() { use synod::protocol::strong::methods::MembersAnswer as It; _ = It::serialize::<__S>(any(), any()); }
fn protocol__strong__methods__MembersAnswer__deserialize<__D: Deserializer<'static> + 'static>() { use synod::protocol::strong::methods::MembersAnswer as It; _ = It::deserialize::<__D>(any()); }
fn protocol__strong__methods__MembersAnswer() { use synod::protocol::strong::methods::MembersAnswer as It; let It { members: _, learners: _, changing: _, freshness: _, .. } = any(); }
use synod::protocol::strong::room as _;
use synod::protocol::strong::room::withheld as _;
use synod::protocol::strong::snapshots as _;
fn protocol__strong__snapshots__Due() { use synod::protocol::strong::snapshots::Due as It; let It { .. } = any(); _ = It::state; }
fn protocol__strong__snapshots__Snapshots() { use synod::protocol::strong::snapshots::Snapshots as It; let It { entries: _, bytes: _, .. } = any(); }
use synod::protocol::strong::status as _;
fn protocol__strong__status__StrongStatus() { use synod::protocol::strong::status::StrongStatus as It; let It { leader: _, epoch: _, state: _, eligible: _, hears: _, member: _, learner: _, votes: _, length: _, committed: _, applied: _, snapshot: _, state_hash: _, waiting: _, kv: _, .. } = any(); }
use synod::protocol::tpc as _;
fn protocol__tpc__Ask() { use synod::protocol::tpc::Ask as It; let It { 0: _, .. } = any(); }
fn protocol__tpc__Done() { use synod::protocol::tpc::Done as It; let It { id: _, silent: _, .. } = any(); }
fn protocol__tpc__Failure() { use synod::protocol::tpc::Failure as It; { use synod::protocol::tpc::Failure::*; } if let It::Refused { 0: _, 1: _, 2: _, .. } = any() {} if let It::Unavailable { 0: _, 1: _, .. } = any() {} if let It::Invalid { 0: _, .. } = any() {} if let It::NoRoom { .. } = any() {} if let It::Unknown { .. } = any() {} }
use synod::protocol::tpc::MAX_BALANCE as _;
fn protocol__tpc__Message() { use synod::protocol::tpc::Message as It; { use synod::protocol::tpc::Message::*; } if let It::Prepare { id: _, changes: _, .. } = any() {} if let It::Vote { id: _, refusal: _, .. } = any() {} if let It::Commit { id: _, .. } = any() {} if let It::Abort { id: _, .. } = any() {} if let It::Acknowledge { id: _, .. } = any() {} if let It::Inquire { id: _, .. } = any() {} }
fn protocol__tpc__Outcome() { use synod::protocol::tpc::Outcome as It; { use synod::protocol::tpc::Outcome::*; } if let It::Committed { .. } = any() {} if let It::Aborted { .. } = any() {} if let It::Undecided { .. } = any() {} if let It::Unknown { .. } = any() {} }
fn protocol__tpc__Pending() { use synod::protocol::tpc::Pending as It; let It { id: _, waits_for: _, ms: _, why: _, .. } = any(); }
fn protocol__tpc__Reason() { use synod::protocol::tpc::Reason as It; { use synod::protocol::tpc::Reason::*; } if let It::Busy { .. } = any() {} if let It::Missing { .. } = any() {} if let It::Short { .. } = any() {} if let It::Full { .. } = any() {} }
fn protocol__tpc__Refusal() { use synod::protocol::tpc::Refusal as It; let It { account: _, reason: _, .. } = any(); }
fn protocol__tpc__Tpc() { use synod::protocol::tpc::Tpc as It; let It { .. } = any(); _ = It::outcome; _ = It::pending; _ = It::open; _ = It::memory; }
fn protocol__tpc__TransactionId() { use synod::protocol::tpc::TransactionId as It; let It { coordinator: _, counter: _, .. } = any(); }
use synod::protocol::tpc::invariants as _;
use synod::protocol::tpc::invariants::check as _;
use synod::protocol::tpc::memory as _;
fn protocol__tpc__memory__Memory() { use synod::protocol::tpc::memory::Memory as It; let It { accounts: _, opened: _, prepared: _, committed: _, ended: _, reserved: _, incarnation: _, .. } = any(); _ = It::of; _ = It::apply; _ = It::has_ended; }
fn protocol__tpc__memory__Record() { use synod::protocol::tpc::memory::Record as It; { use synod::protocol::tpc::memory::Record::*; } if let It::Opened { account: _, balance: _, .. } = any() {} if let It::Prepared { id: _, changes: _, .. } = any() {} if let It::Ended { id: _, commits: _, .. } = any() {} if let It::Reserved { counter: _, .. } = any() {} if let It::Committed { id: _, participants: _, .. } = any() {} if let It::Acknowledged { id: _, by: _, .. } = any() {} }
use synod::protocol::tpc::methods as _;
fn protocol__tpc__methods__Outcome() { use synod::protocol::tpc::methods::Outcome as It; { use synod::protocol::tpc::methods::Outcome::*; } if let It::Committed { .. } = any() {} if let It::Aborted { .. } = any() {} if let It::Undecided { .. } = any() {} if let It::Unknown { .. } = any() {} }
fn protocol__tpc__methods__Pending() { use synod::protocol::tpc::methods::Pending as It; let It { id: _, waits_for: _, ms: _, why: _, .. } = any(); }
fn protocol__tpc__methods__TransferOptions() { use synod::protocol::tpc::methods::TransferOptions as It; let It { deadline_ms: _, .. } = any(); }
use synod::protocol::types as _;
fn protocol__types__Ballot() { use synod::protocol::types::Ballot as It; let It { round: _, node: _, .. } = any(); }
fn protocol__types__Instance() { use synod::protocol::types::Instance as It; let It { .. } = any(); _ = It::MAX_BYTES; _ = It::DEFAULT; _ = It::as_str; }
fn protocol__types__Malformed() { use synod::protocol::types::Malformed as It; let It { .. } = any(); }
fn protocol__types__NodeId() { use synod::protocol::types::NodeId as It; let It { .. } = any(); _ = It::GUEST; _ = It::new; _ = It::number; }
fn protocol__types__RequestId() { use synod::protocol::types::RequestId as It; let It { 0: _, .. } = any(); }
fn protocol__types__Value() { use synod::protocol::types::Value as It; let It { .. } = any(); _ = It::new; _ = It::as_str; }
use synod::protocol::values as _;
use synod::protocol::values::MAX_VALUE_BYTES as _;
use synod::protocol::values::shown as _;
use synod::protocol::values::shown_value as _;
use synod::rpc as _;
use synod::rpc::access as _;
fn rpc__access__Access() { use synod::rpc::access::Access as It; let It { .. } = any(); _ = It::open; _ = It::load; _ = It::reload; _ = It::is_open; _ = It::check; _ = It::header_for; _ = It::local; _ = It::counts; }
fn rpc__access__AccessError() { use synod::rpc::access::AccessError as It; { use synod::rpc::access::AccessError::*; } if let It::Io { path: _, source: _, .. } = any() {} if let It::Owner { path: _, source: _, .. } = any() {} if let It::Exists { path: _, name: _, .. } = any() {} if let It::Untold { 0: _, .. } = any() {} if let It::Malformed { path: _, what: _, .. } = any() {} }
fn rpc__access__Counts() { use synod::rpc::access::Counts as It; let It { hashes: _, busy: _, put_off: _, wrong: _, .. } = any(); }
fn rpc__access__Denied() { use synod::rpc::access::Denied as It; { use synod::rpc::access::Denied::*; } if let It::Unknown { .. } = any() {} if let It::NotInFile { .. } = any() {} if let It::Busy { .. } = any() {} if let It::PutOff { 0: _, .. } = any() {} }
fn rpc__access__Grant() { use synod::rpc::access::Grant as It; { use synod::rpc::access::Grant::*; } if let It::All { .. } = any() {} if let It::Role { 0: _, .. } = any() {} _ = It::includes; _ = It::is_node; }
fn rpc__access__Known() { use synod::rpc::access::Known as It; let It { grant: _, name: _, rules: _, from: _, .. } = any(); }
use synod::rpc::access::NODE_NAME as _;
fn rpc__access__Secret() { use synod::rpc::access::Secret as It; let It { .. } = any(); _ = It::read; _ = It::header; }
use synod::rpc::access::add as _;
use synod::rpc::access::allow as _;
use synod::rpc::access::basic as _;
use synod::rpc::access::list as _;
use synod::rpc::access::make_cluster_secret as _;
use synod::rpc::access::remove as _;
use synod::rpc::client as _;
fn rpc__client__Authorities() { use synod::rpc::client::Authorities as It; let It { .. } = any(); _ = It::read; }
fn rpc__client__CallError() { use synod::rpc::client::CallError as It; { use synod::rpc::client::CallError::*; } if let It::Fault { 0: _, .. } = any() {} if let It::Unreachable { 0: _, .. } = any() {} if let It::NoAnswer { 0: _, .. } = any() {} if let It::Status { 0: _, .. } = any() {} if let It::Garbled { 0: _, .. } = any() {} if let It::Arguments { 0: _, .. } = any() {} _ = It::is_given_up; _ = It::is_refused; }
fn rpc__client__Calling() { use synod::rpc::client::Calling as It; let It { timeout: _, authorization: _, authorities: _, identity: _, .. } = any(); _ = It::plain; }
fn rpc__client__Client__call<P: Serialize + 'static, T: DeserializeOwned + 'static>() { use synod::rpc::client::Client as It; _ = It::call::<P, T>(any(), any(), any()); }
fn rpc__client__Client__call_while<P: Serialize + 'static, T: DeserializeOwned + 'static, I3: FnMut() -> bool + 'static>() { use synod::rpc::client::Client as It; _ = It::call_while::<P, T>(any(), any(), any(), any::<I3>()); }
fn rpc__client__Client() { use synod::rpc::client::Client as It; let It { .. } = any(); _ = It::new; _ = It::calling; _ = It::naming; _ = It::counting; _ = It::get; }
fn rpc__client__Identity() { use synod::rpc::client::Identity as It; let It { .. } = any(); _ = It::read; }
use synod::rpc::client::PEER_TIMEOUT as _;
fn rpc__client__Traffic() { use synod::rpc::client::Traffic as It; let It { sent: _, received: _, failures: _, round_trips: _, .. } = any(); }
use synod::rpc::client::UNIX as _;
use synod::rpc::client::open_socket as _;
use synod::rpc::http as _;
fn rpc__http__Certified() { use synod::rpc::http::Certified as It; let It { .. } = any(); _ = It::read; _ = It::read_for_clients_of; _ = It::reload; _ = It::check; _ = It::names; _ = It::expires_in; }
fn rpc__http__DeferredReply() { use synod::rpc::http::DeferredReply as It; let It { .. } = any(); _ = It::send; }
fn rpc__http__Headers() { use synod::rpc::http::Headers as It; let It { .. } = any(); _ = It::value; }
fn rpc__http__Listener() { use synod::rpc::http::Listener as It; { use synod::rpc::http::Listener::*; } if let It::Tcp { 0: _, .. } = any() {} if let It::Unix { 0: _, .. } = any() {} }
fn rpc__http__Names__new<I0: Fn(&str) -> bool + Send + Sync + 'static>() { use synod::rpc::http::Names as It; _ = It::new(any::<I0>()); }
fn rpc__http__Names() { use synod::rpc::http::Names as It; let It { .. } = any(); }
use synod::rpc::http::OF_SERVER as _;
fn rpc__http__Options() { use synod::rpc::http::Options as It; let It { max_connections: _, head_deadline: _, body_deadline: _, write_deadline: _, slow_grace: _, idle_timeout: _, max_head_bytes: _, max_headers: _, max_body_bytes: _, allowed_hosts: _, names: _, loopback_only: _, tls: _, .. } = any(); }
use synod::rpc::http::RefusalForm as _;
fn rpc__http__Reply__xml<I0: Into<Vec<u8>> + 'static>() { use synod::rpc::http::Reply as It; _ = It::xml(any::<I0>()); }
fn rpc__http__Reply__text<I0: Into<StatusCode> + 'static, I1: Into<String> + 'static>() { use synod::rpc::http::Reply as It; _ = It::text(any::<I0>(), any::<I1>()); }
fn rpc__http__Reply__new<I0: Into<StatusCode> + 'static, I2: Into<Vec<u8>> + 'static>() { use synod::rpc::http::Reply as It; _ = It::new(any::<I0>(), any(), any::<I2>()); }
fn rpc__http__Reply() { use synod::rpc::http::Reply as It; let It { status: _, content_type: _, body: _, .. } = any(); _ = It::line; _ = It::stream; _ = It::with_header; _ = It::header; }
fn rpc__http__Request() { use synod::rpc::http::Request as It; let It { method: _, path: _, query: _, headers: _, body: _, peer: _, certified: _, .. } = any(); _ = It::defer; }
fn rpc__http__Server__open<I0: Into<synod::rpc::http::Listener> + 'static>() { use synod::rpc::http::Server as It; _ = It::open(any::<I0>(), any(), any()); }
fn rpc__http__Server() { use synod::rpc::http::Server as It; let It { .. } = any(); _ = It::local_addr; _ = It::connections; _ = It::close; }
fn rpc__http__Service<X: synod::rpc::http::Service>() { use synod::rpc::http::Service as It; _ = <X as It>::answer; _ = <X as It>::takes; _ = <X as It>::refusal_form; }
fn rpc__http__Stream<X: synod::rpc::http::Stream>() { use synod::rpc::http::Stream as It; _ = <X as It>::next; }
fn rpc__http__TlsError() { use synod::rpc::http::TlsError as It; { use synod::rpc::http::TlsError::*; } if let It::Unreadable { path: _, source: _, .. } = any() {} if let It::Damaged { path: _, source: _, .. } = any() {} if let It::Missing { path: _, what: _, begins: _, .. } = any() {} if let It::Form { path: _, what: _, .. } = any() {} if let It::Expired { path: _, at: _, .. } = any() {} if let It::TooEarly { path: _, at: _, .. } = any() {} if let It::Mismatch { certificates: _, key: _, .. } = any() {} if let It::Unusable { certificates: _, key: _, source: _, .. } = any() {} if let It::Authority { path: _, source: _, .. } = any() {} }
use synod::rpc::http::is_for_calls as _;
use synod::rpc::http::is_rpc2 as _;
use synod::rpc::http::raise_limit as _;
use synod::rpc::lab as _;
fn rpc__lab__Cleared() { use synod::rpc::lab::Cleared as It; let It { next: _, .. } = any(); }
fn rpc__lab__GateRow() { use synod::rpc::lab::GateRow as It; let It { method: _, to: _, held: _, .. } = any(); }
fn rpc__lab__Healed() { use synod::rpc::lab::Healed as It; let It { healed: _, .. } = any(); }
fn rpc__lab__Held() { use synod::rpc::lab::Held as It; let It { held: _, .. } = any(); }
fn rpc__lab__LinkGroup() { use synod::rpc::lab::LinkGroup as It; let It { links: _, fault: _, ttl_ms: _, .. } = any(); _ = It::of; }
fn rpc__lab__LinkRow() { use synod::rpc::lab::LinkRow as It; let It { to: _, cut: _, delay_ms: _, drop_percent: _, ttl_ms: _, .. } = any(); _ = It::fault; }
use synod::rpc::lab::MAX_EVENTS as _;
use synod::rpc::lab::MAX_TTL as _;
fn rpc__lab__NextRow() { use synod::rpc::lab::NextRow as It; let It { held: _, method: _, to: _, waiting_ms: _, .. } = any(); }
fn rpc__lab__Released() { use synod::rpc::lab::Released as It; let It { released: _, .. } = any(); }
fn rpc__lab__Switched() { use synod::rpc::lab::Switched as It; let It { on: _, .. } = any(); }
fn rpc__lab__TracePage() { use synod::rpc::lab::TracePage as It; let It { node: _, on: _, next: _, last: _, lost: _, now_us: _, events: _, .. } = any(); }
use synod::rpc::methods as _;
use synod::rpc::methods::METHODS as _;
fn rpc__methods__Method() { use synod::rpc::methods::Method as It; let It { name: _, signatures: _, usage: _, help: _, lab: _, role: _, parameters: _, .. } = any(); _ = It::named; _ = It::is_multicall; _ = It::typed_signatures; _ = It::help_text; }
use synod::rpc::node as _;
fn rpc__node__ClockRow() { use synod::rpc::node::ClockRow as It; let It { lamport: _, vector: _, .. } = any(); }
fn rpc__node__InstanceRow() { use synod::rpc::node::InstanceRow as It; let It { instance: _, decided: _, proposing_ballot: _, promised_ballot: _, accepted_ballot: _, accepted_value: _, ballot: _, value: _, .. } = any(); }
fn rpc__node__ProcessState() { use synod::rpc::node::ProcessState as It; let It { up: _, .. } = any(); }
fn rpc__node__RestartOptions() { use synod::rpc::node::RestartOptions as It; let It { all: _, .. } = any(); }
fn rpc__node__Restarted() { use synod::rpc::node::Restarted as It; let It { generation: _, message: _, .. } = any(); }
fn rpc__node__Status() { use synod::rpc::node::Status as It; let It { node: _, address: _, members: _, founders: _, mode: _, generation: _, restarts: _, uptime_ms: _, disk: _, certificate_expiry_s: _, instances: _, counters: _, log: _, register_quorum: _, memory: _, clock: _, .. } = any(); }
use synod::rpc::peers as _;
use synod::rpc::reply_head as _;
use synod::rpc::reply_head::MAX_REPLY_BYTES as _;
fn rpc__reply_head__ReplyHead() { use synod::rpc::reply_head::ReplyHead as It; let It { bytes: _, body_bytes: _, status: _, closes: _, .. } = any(); _ = It::parse; }
use synod::rpc::system as _;
fn rpc__system__Capability() { use synod::rpc::system::Capability as It; let It { .. } = any(); }
fn rpc__system__FaultRow() { use synod::rpc::system::FaultRow as It; let It { code: _, name: _, definite: _, meaning: _, .. } = any(); }
fn rpc__system__Version() { use synod::rpc::system::Version as It; let It { synod: _, protocol: _, process: _, .. } = any(); }
use synod::rpc::wire as _;
fn rpc__wire__Envelope() { use synod::rpc::wire::Envelope as It; let It { from: _, to: _, generation: _, clock: _, life: _, .. } = any(); _ = It::sender; }
use synod::rpc::xray as _;
fn rpc__xray__Report() { use synod::rpc::xray::Report as It; let It { status: _, links: _, .. } = any(); }
use synod::rpc::xray::observe as _;
use synod::server as _;
fn server__LocalSocket() { use synod::server::LocalSocket as It; let It { .. } = any(); _ = It::bind; }
fn server__Node() { use synod::server::Node as It; let It { .. } = any(); _ = It::start; _ = It::address; _ = It::access; _ = It::has_ended; _ = It::retire; _ = It::stop; }
fn server__Settings() { use synod::server::Settings as It; let It { id: _, members: _, join: _, new: _, generation: _, data: _, seal: _, lab: _, parent: _, trace: _, access: _, open_metrics: _, tls: _, listen: _, hosts: _, local: _, calling: _, paxos: _, strong: _, .. } = any(); }
use synod::sim as _;
fn sim__Fault() { use synod::sim::Fault as It; { use synod::sim::Fault::*; } if let It::Loss { .. } = any() {} if let It::Duplication { .. } = any() {} if let It::Delay { .. } = any() {} if let It::Reorder { .. } = any() {} if let It::Cut { .. } = any() {} if let It::Pause { .. } = any() {} if let It::Crash { .. } = any() {} if let It::Tear { .. } = any() {} if let It::Rot { .. } = any() {} if let It::Stale { .. } = any() {} if let It::Sync { .. } = any() {} if let It::Clock { .. } = any() {} if let It::Restart { .. } = any() {} if let It::Wipe { .. } = any() {} if let It::Full { .. } = any() {} if let It::Unsaid { .. } = any() {} _ = It::ALL; _ = It::COUNT; _ = It::name; }
fn sim__Filter() { use synod::sim::Filter as It; let It { .. } = any(); _ = It::NONE; _ = It::window; _ = It::with; }
use synod::sim::LIVENESS_TICKS as _;
use synod::sim::MAX_NODES as _;
fn sim__Options() { use synod::sim::Options as It; let It { protocol: _, nodes: _, steps: _, faults: _, .. } = any(); _ = It::of; }
fn sim__Protocol() { use synod::sim::Protocol as It; { use synod::sim::Protocol::*; } if let It::Paxos { .. } = any() {} if let It::Log { .. } = any() {} if let It::Bully { .. } = any() {} if let It::Eventual { .. } = any() {} if let It::Register { .. } = any() {} if let It::Overlay { .. } = any() {} if let It::Tpc { .. } = any() {} _ = It::ALL; _ = It::name; _ = It::steps; _ = It::options; }
fn sim__Report() { use synod::sim::Report as It; let It { seed: _, steps: _, ticks: _, trace_hash: _, tally: _, .. } = any(); }
fn sim__Tally() { use synod::sim::Tally as It; let It { faults: _, recoveries: _, cut_tails: _, quarantined: _, distrusted: _, delivered: _, unreachable: _, proposals: _, ballots: _, chosen: _, answered_chosen: _, answered_refused: _, answered_unknown: _, commands: _, reads: _, answered_reads: _, repeats: _, elections: _, epochs: _, entries: _, snapshots: _, installs: _, grants: _, fenced: _, transactions: _, histories_with_transactions: _, sessions: _, sessions_expired: _, items_done: _, changes_watched: _, past_lists: _, linearized: _, undecided: _, changes_asked: _, changes: _, learners: _, transfers: _, bounded_reads: _, hopeless: _, slowest_core_ticks: _, .. } = any(); _ = It::of; _ = It::named; }
fn sim__Violation() { use synod::sim::Violation as It; let It { seed: _, step: _, tick: _, rule: _, what: _, .. } = any(); }
use synod::sim::disk as _;
fn sim__disk__Disk() { use synod::sim::disk::Disk as It; let It { .. } = any(); _ = It::write; _ = It::unsynced; _ = It::progress; _ = It::sync; _ = It::lose; _ = It::recover; _ = It::crash; _ = It::read; _ = It::durable; }
fn sim__disk__Harmed() { use synod::sim::disk::Harmed as It; let It { forgot: _, noticed: _, .. } = any(); }
fn sim__disk__Recovered() { use synod::sim::disk::Recovered as It; let It { records: _, cut: _, harmed: _, .. } = any(); }
use synod::sim::faults as _;
fn sim__faults__Fault() { use synod::sim::faults::Fault as It; { use synod::sim::faults::Fault::*; } if let It::Loss { .. } = any() {} if let It::Duplication { .. } = any() {} if let It::Delay { .. } = any() {} if let It::Reorder { .. } = any() {} if let It::Cut { .. } = any() {} if let It::Pause { .. } = any() {} if let It::Crash { .. } = any() {} if let It::Tear { .. } = any() {} if let It::Rot { .. } = any() {} if let It::Stale { .. } = any() {} if let It::Sync { .. } = any() {} if let It::Clock { .. } = any() {} if let It::Restart { .. } = any() {} if let It::Wipe { .. } = any() {} if let It::Full { .. } = any() {} if let It::Unsaid { .. } = any() {} _ = It::ALL; _ = It::COUNT; _ = It::name; }
fn sim__faults__Filter() { use synod::sim::faults::Filter as It; let It { .. } = any(); _ = It::NONE; _ = It::window; _ = It::with; }
use synod::sim::manual as _;
fn sim__manual__Choice() { use synod::sim::manual::Choice as It; { use synod::sim::manual::Choice::*; } if let It::Call { 0: _, 1: _, .. } = any() {} if let It::Message { 0: _, 1: _, .. } = any() {} if let It::Crash { 0: _, .. } = any() {} if let It::Restart { 0: _, .. } = any() {} if let It::Timeout { 0: _, .. } = any() {} if let It::Cut { 0: _, 1: _, .. } = any() {} if let It::Heal { .. } = any() {} if let It::Tick { 0: _, .. } = any() {} if let It::Wait { .. } = any() {} if let It::Settle { .. } = any() {} if let It::Run { 0: _, .. } = any() {} if let It::Replay { 0: _, .. } = any() {} }
fn sim__manual__FlightView() { use synod::sim::manual::FlightView as It; let It { name: _, from: _, to: _, text: _, delayed: _, routine: _, .. } = any(); }
fn sim__manual__Found() { use synod::sim::manual::Found as It; let It { from: _, choices: _, .. } = any(); }
fn sim__manual__Goal() { use synod::sim::manual::Goal as It; { use synod::sim::manual::Goal::*; } if let It::Violation { .. } = any() {} if let It::TwoValues { .. } = any() {} if let It::Preempted { .. } = any() {} if let It::SecondWins { .. } = any() {} if let It::TwoLeaders { .. } = any() {} _ = It::words; }
fn sim__manual__Handling() { use synod::sim::manual::Handling as It; { use synod::sim::manual::Handling::*; } if let It::Deliver { .. } = any() {} if let It::Drop { .. } = any() {} if let It::Double { .. } = any() {} if let It::Delay { .. } = any() {} if let It::Interrupt { .. } = any() {} }
use synod::sim::manual::MAX_STEPS as _;
fn sim__manual__MessageName() { use synod::sim::manual::MessageName as It; let It { from: _, to: _, label: _, number: _, .. } = any(); }
fn sim__manual__NodeView() { use synod::sim::manual::NodeView as It; let It { id: _, status: _, cells: _, .. } = any(); }
fn sim__manual__Request() { use synod::sim::manual::Request as It; { use synod::sim::manual::Request::*; } if let It::Propose { 0: _, .. } = any() {} if let It::Elect { .. } = any() {} if let It::Write { .. } = any() {} if let It::Read { .. } = any() {} if let It::Post { 0: _, .. } = any() {} if let It::Edit { 0: _, .. } = any() {} if let It::Delete { .. } = any() {} if let It::Set { 0: _, .. } = any() {} if let It::Get { 0: _, .. } = any() {} if let It::Leave { .. } = any() {} if let It::Join { .. } = any() {} if let It::Transfer { 0: _, .. } = any() {} _ = It::examples; }
fn sim__manual__Session() { use synod::sim::manual::Session as It; let It { .. } = any(); _ = It::save; _ = It::open; _ = It::has_reached; _ = It::find; _ = It::find_nearby; _ = It::follow; _ = It::view; _ = It::picture; _ = It::new; _ = It::choose; _ = It::go_to; _ = It::setup; _ = It::choices; _ = It::with_mistake; }
fn sim__manual__Setup() { use synod::sim::manual::Setup as It; let It { .. } = any(); _ = It::new; _ = It::with_mistake; }
fn sim__manual__StepView() { use synod::sim::manual::StepView as It; let It { position: _, sentence: _, effects: _, broken: _, alternatives: _, .. } = any(); }
fn sim__manual__View() { use synod::sim::manual::View as It; let It { protocol: _, mistake: _, position: _, length: _, ticks: _, instance: _, nodes: _, cuts: _, flights: _, steps: _, invariants: _, violation: _, conflict: _, requests: _, goals: _, .. } = any(); }
fn sim__manual__ViolationView() { use synod::sim::manual::ViolationView as It; let It { position: _, rule: _, what: _, .. } = any(); }
use synod::sim::museum as _;
use synod::sim::museum::EXHIBITS as _;
fn sim__museum__Exhibit() { use synod::sim::museum::Exhibit as It; let It { name: _, title: _, protocol: _, mistake: _, explanation: _, paper: _, .. } = any(); _ = It::play; }
use synod::sim::museum::find as _;
use synod::sim::network as _;
fn sim__network__Shape() { use synod::sim::network::Shape as It; { use synod::sim::network::Shape::*; } if let It::OneWay { .. } = any() {} if let It::Isolated { .. } = any() {} if let It::Deaf { .. } = any() {} if let It::Mute { .. } = any() {} if let It::Halves { .. } = any() {} if let It::Bridge { .. } = any() {} if let It::Ring { .. } = any() {} if let It::Chain { .. } = any() {} if let It::QuorumLoss { .. } = any() {} _ = It::ALL; _ = It::cuts; }
use synod::sim::overlay as _;
use synod::sim::overlay::MAX_NODES as _;
use synod::sim::overlay::churn as _;
fn sim__overlay__churn__Blow() { use synod::sim::overlay::churn::Blow as It; let It { gone: _, keys: _, without_copy: _, found_at_once: _, found_later: _, .. } = any(); }
fn sim__overlay__churn__Churn() { use synod::sim::overlay::churn::Churn as It; let It { gone: _, lookups: _, again: _, lost: _, without_copy: _, .. } = any(); }
use synod::sim::overlay::churn::MEND_ROUNDS as _;
use synod::sim::overlay::churn::PERCENT as _;
use synod::sim::overlay::churn::ROUNDS as _;
use synod::sim::overlay::churn::TRIES as _;
use synod::sim::overlay::measure as _;
fn sim__overlay__measure__Balance() { use synod::sim::overlay::measure::Balance as It; let It { virtual_nodes: _, largest: _, deviation: _, .. } = any(); }
fn sim__overlay__measure__Figures() { use synod::sim::overlay::measure::Figures as It; let It { nodes: _, misplaced: _, chord: _, flood: _, index: _, moved: _, balance: _, churn: _, blow: _, delivered: _, .. } = any(); }
fn sim__overlay__measure__Lookups() { use synod::sim::overlay::measure::Lookups as It; let It { count: _, found: _, hops: _, messages: _, .. } = any(); }
fn sim__overlay__measure__Spread() { use synod::sim::overlay::measure::Spread as It; let It { median: _, p99: _, max: _, .. } = any(); }
use synod::sim::overlay::measure::measure as _;
use synod::sim::overlay::measure::work as _;
use synod::sim::overlay::net as _;
fn sim__overlay__net__Member<X: synod::sim::overlay::net::Member>() { use synod::sim::overlay::net::Member as It; _ = <X as It>::start; _ = <X as It>::hear; _ = <X as It>::tick; _ = <X as It>::ask; }
fn sim__overlay__net__Net__step<P: synod::sim::overlay::net::Member + 'static, I2: FnOnce(&mut P, &mut synod::protocol::Out) -> () + 'static>() { use synod::sim::overlay::net::Net as It; _ = It::<P>::step(any(), any(), any::<I2>()); }
fn sim__overlay__net__Net<P: synod::sim::overlay::net::Member + 'static>() { use synod::sim::overlay::net::Net as It; let It::<P> { work: _, delivered: _, asked: _, copies: _, durable: _, watch: _, shown: _, .. } = any(); _ = It::<P>::new; _ = It::<P>::add; _ = It::<P>::start; _ = It::<P>::crash; _ = It::<P>::cut; _ = It::<P>::heal; _ = It::<P>::node; _ = It::<P>::places; _ = It::<P>::running; _ = It::<P>::call; _ = It::<P>::name; _ = It::<P>::take; _ = It::<P>::ask; _ = It::<P>::tick; _ = It::<P>::run; _ = It::<P>::now; }
use synod::sim::overlay::net::Outcome as _;
fn sim__overlay__net__Start() { use synod::sim::overlay::net::Start as It; let It { .. } = any(); }
use synod::sim::overlay::net::Watch as _;
use synod::sim::overlay::net::id as _;
use synod::sim::overlay::sizes as _;
use synod::sim::report as _;
fn sim__report__Report() { use synod::sim::report::Report as It; let It { seed: _, steps: _, ticks: _, trace_hash: _, tally: _, .. } = any(); }
fn sim__report__Tally() { use synod::sim::report::Tally as It; let It { faults: _, recoveries: _, cut_tails: _, quarantined: _, distrusted: _, delivered: _, unreachable: _, proposals: _, ballots: _, chosen: _, answered_chosen: _, answered_refused: _, answered_unknown: _, commands: _, reads: _, answered_reads: _, repeats: _, elections: _, epochs: _, entries: _, snapshots: _, installs: _, grants: _, fenced: _, transactions: _, histories_with_transactions: _, sessions: _, sessions_expired: _, items_done: _, changes_watched: _, past_lists: _, linearized: _, undecided: _, changes_asked: _, changes: _, learners: _, transfers: _, bounded_reads: _, hopeless: _, slowest_core_ticks: _, .. } = any(); _ = It::of; _ = It::named; }
use synod::sim::run as _;
use synod::sim::shrink as _;
fn sim__shrink__Shrunk() { use synod::sim::shrink::Shrunk as It; let It { options: _, violation: _, runs: _, .. } = any(); }
use synod::sim::shrink::shrink as _;
use synod::sim::trace as _;
fn sim__trace__Event() { use synod::sim::trace::Event as It; let It { step: _, tick: _, us: _, node: _, clock: _, kind: _, message: _, peer: _, name: _, about: _, text: _, .. } = any(); _ = It::time_us; _ = It::ballot; _ = It::is; _ = It::compare; }
fn sim__trace__Header() { use synod::sim::trace::Header as It; let It { synod_trace: _, nodes: _, founders: _, seed: _, steps: _, faults: _, protocol: _, .. } = any(); _ = It::of; }
fn sim__trace__Kind() { use synod::sim::trace::Kind as It; { use synod::sim::trace::Kind::*; } if let It::Start { .. } = any() {} if let It::Crash { .. } = any() {} if let It::Quarantine { .. } = any() {} if let It::Pause { .. } = any() {} if let It::Resume { .. } = any() {} if let It::Clock { .. } = any() {} if let It::Call { .. } = any() {} if let It::Restart { .. } = any() {} if let It::Disconnect { .. } = any() {} if let It::Receive { .. } = any() {} if let It::Save { .. } = any() {} if let It::Note { .. } = any() {} if let It::Sync { .. } = any() {} if let It::Send { .. } = any() {} if let It::Hold { .. } = any() {} if let It::Release { .. } = any() {} if let It::Lose { .. } = any() {} if let It::Double { .. } = any() {} if let It::Tell { .. } = any() {} if let It::Cut { .. } = any() {} if let It::Mend { .. } = any() {} if let It::Phase { .. } = any() {} if let It::Violation { .. } = any() {} }
fn sim__trace__Trace__write<I1: Write + 'static>() { use synod::sim::trace::Trace as It; _ = It::write(any(), any::<I1>()); }
fn sim__trace__Trace() { use synod::sim::trace::Trace as It; let It { header: _, events: _, .. } = any(); _ = It::instances; _ = It::unsynced; _ = It::name_of; _ = It::read; }
use synod::sim::trace::VERSION as _;
use synod::sim::traced as _;
use synod::store as _;
fn store__Decision() { use synod::store::Decision as It; let It { instance: _, value: _, at: _, .. } = any(); }
use synod::store::StateWriter as _;
fn store__Store<X: synod::store::Store>() { use synod::store::Store as It; _ = <X as It>::load; _ = <X as It>::write; _ = <X as It>::decisions; _ = <X as It>::progress; _ = <X as It>::state_writer; _ = <X as It>::is_short; _ = <X as It>::find_room; _ = <X as It>::idle; }
fn store__StoreError() { use synod::store::StoreError as It; { use synod::store::StoreError::*; } if let It::InUse { dir: _, .. } = any() {} if let It::Foreign { dir: _, owner: _, id: _, .. } = any() {} if let It::Damaged { file: _, what: _, .. } = any() {} if let It::Format { file: _, found: _, expected: _, .. } = any() {} if let It::Io { path: _, source: _, .. } = any() {} if let It::NoRoom { file: _, why: _, .. } = any() {} if let It::Sqlite { file: _, source: _, .. } = any() {} }
use synod::store::backup as _;
fn store__backup__BackupError() { use synod::store::backup::BackupError as It; { use synod::store::backup::BackupError::*; } if let It::Foreign { 0: _, .. } = any() {} if let It::Damaged { file: _, what: _, .. } = any() {} if let It::Directories { 0: _, .. } = any() {} if let It::Io { path: _, source: _, .. } = any() {} if let It::Store { 0: _, .. } = any() {} }
fn store__backup__Head() { use synod::store::backup::Head as It; let It { generation: _, at: _, time: _, .. } = any(); _ = It::bytes; }
fn store__backup__Writer() { use synod::store::backup::Writer as It; let It { .. } = any(); _ = It::create; _ = It::add; _ = It::finish; }
use synod::store::backup::look as _;
use synod::store::backup::read as _;
use synod::store::backup::restore as _;
use synod::store::decided_files as _;
fn store__decided_files__DecidedFiles() { use synod::store::decided_files::DecidedFiles as It; let It { .. } = any(); _ = It::open; _ = It::write; _ = It::rebuild; _ = It::clear; }
fn store__decided_files__Line() { use synod::store::decided_files::Line as It; let It { instance: _, text: _, .. } = any(); _ = It::new; }
use synod::store::decided_files::file_name as _;
use synod::store::memory as _;
fn store__memory__Memory() { use synod::store::memory::Memory as It; let It { .. } = any(); }
use synod::store::recover as _;
fn store__recover__Outlook() { use synod::store::recover::Outlook as It; let It { id: _, losses: _, .. } = any(); }
fn store__recover__Plan() { use synod::store::recover::Plan as It; let It { .. } = any(); _ = It::of; _ = It::id; _ = It::losses; _ = It::carry_out; }
fn store__recover__RecoverError() { use synod::store::recover::RecoverError as It; { use synod::store::recover::RecoverError::*; } if let It::Verify { 0: _, .. } = any() {} if let It::Nobodys { 0: _, .. } = any() {} if let It::Store { 0: _, .. } = any() {} if let It::Random { 0: _, .. } = any() {} }
use synod::store::recover::look as _;
use synod::store::sqlite as _;
fn store__sqlite__Sqlite() { use synod::store::sqlite::Sqlite as It; let It { .. } = any(); _ = It::open; _ = It::open_with; }
use synod::store::verify as _;
fn store__verify__Log() { use synod::store::verify::Log as It; let It { base: _, length: _, end: _, missing: _, .. } = any(); }
fn store__verify__Report() { use synod::store::verify::Report as It; let It { dir: _, id: _, tables: _, log: _, seal: _, damages: _, noted: _, forgotten: _, .. } = any(); _ = It::is_whole; }
fn store__verify__Table() { use synod::store::verify::Table as It; let It { name: _, rows: _, damaged: _, is_digest_right: _, .. } = any(); }
fn store__verify__VerifyError() { use synod::store::verify::VerifyError as It; { use synod::store::verify::VerifyError::*; } if let It::NotANode { 0: _, .. } = any() {} if let It::Store { 0: _, .. } = any() {} }
use synod::store::verify::verify as _;
use synod::xmlrpc as _;
fn xmlrpc__ArrayResponse__push<T: Serialize + 'static>() { use synod::xmlrpc::ArrayResponse as It; _ = It::push::<T>(any(), any()); }
fn xmlrpc__ArrayResponse__push_within<T: Serialize + 'static>() { use synod::xmlrpc::ArrayResponse as It; _ = It::push_within::<T>(any(), any(), any()); }
fn xmlrpc__ArrayResponse() { use synod::xmlrpc::ArrayResponse as It; let It { .. } = any(); _ = It::begin; _ = It::end; }
fn xmlrpc__Bytes() { use synod::xmlrpc::Bytes as It; let It { 0: _, .. } = any(); }
fn xmlrpc__Call__params<T: Deserialize<'static> + 'static>() { use synod::xmlrpc::Call as It; _ = It::params::<T>(any()); }
fn xmlrpc__Call__params_seed<S: DeserializeSeed<'static> + 'static>() { use synod::xmlrpc::Call as It; _ = It::params_seed::<S>(any(), any()); }
fn xmlrpc__Call() { use synod::xmlrpc::Call as It; let It { .. } = any(); _ = It::parse; _ = It::method; _ = It::skip; }
fn xmlrpc__DateTime() { use synod::xmlrpc::DateTime as It; let It { .. } = any(); _ = It::as_str; }
fn xmlrpc__DecodeError() { use synod::xmlrpc::DecodeError as It; let It { .. } = any(); _ = It::kind; _ = It::message; }
fn xmlrpc__DecodeErrorKind() { use synod::xmlrpc::DecodeErrorKind as It; { use synod::xmlrpc::DecodeErrorKind::*; } if let It::NotWellFormed { .. } = any() {} if let It::Encoding { .. } = any() {} if let It::Character { .. } = any() {} if let It::InvalidRequest { .. } = any() {} if let It::InvalidParams { .. } = any() {} _ = It::code; }
fn xmlrpc__EncodeError() { use synod::xmlrpc::EncodeError as It; { use synod::xmlrpc::EncodeError::*; } if let It::NotFinite { .. } = any() {} if let It::Character { 0: _, .. } = any() {} if let It::Range { 0: _, .. } = any() {} if let It::Nil { .. } = any() {} if let It::Depth { 0: _, .. } = any() {} if let It::Key { .. } = any() {} if let It::Variant { 0: _, .. } = any() {} if let It::Method { 0: _, .. } = any() {} if let It::NotAList { .. } = any() {} if let It::Fragment { 0: _, .. } = any() {} if let It::Custom { 0: _, .. } = any() {} }
fn xmlrpc__Fault() { use synod::xmlrpc::Fault as It; let It { code: _, string: _, .. } = any(); }
fn xmlrpc__Fragment() { use synod::xmlrpc::Fragment as It; let It { 0: _, .. } = any(); }
fn xmlrpc__I8() { use synod::xmlrpc::I8 as It; { use synod::xmlrpc::I8::*; } if let It::Everywhere { .. } = any() {} if let It::InFragments { .. } = any() {} if let It::Nowhere { .. } = any() {} }
fn xmlrpc__Limits() { use synod::xmlrpc::Limits as It; let It { body_bytes: _, depth: _, values: _, .. } = any(); }
fn xmlrpc__Probe() { use synod::xmlrpc::Probe as It; let It { .. } = any(); }
fn xmlrpc__Shape__of<T: 'static, I0: FnOnce(synod::xmlrpc::Probe<'_>) -> Result<T, synod::xmlrpc::DecodeError> + 'static>() { use synod::xmlrpc::Shape as It; _ = It::of::<T>(any::<I0>()); }
fn xmlrpc__Shape() { use synod::xmlrpc::Shape as It; { use synod::xmlrpc::Shape::*; } if let It::Any { .. } = any() {} if let It::Boolean { .. } = any() {} if let It::Int { .. } = any() {} if let It::Double { .. } = any() {} if let It::String { .. } = any() {} if let It::DateTime { .. } = any() {} if let It::Base64 { .. } = any() {} if let It::OneOf { 0: _, .. } = any() {} if let It::Optional { 0: _, .. } = any() {} if let It::Array { 0: _, .. } = any() {} if let It::Tuple { 0: _, .. } = any() {} if let It::Struct { 0: _, .. } = any() {} if let It::Map { .. } = any() {} }
fn xmlrpc__Value() { use synod::xmlrpc::Value as It; { use synod::xmlrpc::Value::*; } if let It::Int { 0: _, .. } = any() {} if let It::Boolean { 0: _, .. } = any() {} if let It::Double { 0: _, .. } = any() {} if let It::String { 0: _, .. } = any() {} if let It::DateTime { 0: _, .. } = any() {} if let It::Base64 { 0: _, .. } = any() {} if let It::Array { 0: _, .. } = any() {} if let It::Struct { 0: _, .. } = any() {} if let It::Nil { .. } = any() {} }
fn xmlrpc__WithI8<T: 'static>() { use synod::xmlrpc::WithI8 as It; let It::<T> { 0: _, 1: _, .. } = any(); }
use synod::xmlrpc::any_u64 as _;
use synod::xmlrpc::from_fragment as _;
use synod::xmlrpc::from_json as _;
use synod::xmlrpc::from_params as _;
use synod::xmlrpc::from_response as _;
use synod::xmlrpc::text as _;
use synod::xmlrpc::to_call as _;
use synod::xmlrpc::to_fault as _;
use synod::xmlrpc::to_fragment as _;
use synod::xmlrpc::to_json as _;
use synod::xmlrpc::to_response as _;
use synod::xmlrpc::to_response_with_nil as _;
use synod::xmlrpc::to_value as _;
}

mod release_eff641d {
use super::*;
fn api__BackupChunk() { use synod::api::BackupChunk as It; let It { epoch: _, counter: _, generation: _, rows: _, next: _, .. } = any(); }
fn api__DecisionOptions() { use synod::api::DecisionOptions as It; let It { after: _, limit: _, i8: _, .. } = any(); }
fn api__DecisionRow() { use synod::api::DecisionRow as It; let It { instance: _, value: _, ballot: _, .. } = any(); }
fn api__InstanceUsage() { use synod::api::InstanceUsage as It; let It { used: _, limit: _, .. } = any(); _ = It::nearly_full; _ = It::alarm; }
fn api__KeyOptions() { use synod::api::KeyOptions as It; let It { delimiter: _, .. } = any(); }
fn api__KeyRow() { use synod::api::KeyRow as It; let It { session: _, expires_in_ms: _, .. } = any(); }
fn api__LeaderlessChunk() { use synod::api::LeaderlessChunk as It; let It { rows: _, next: _, .. } = any(); }
fn api__LimitsAnswer() { use synod::api::LimitsAnswer as It; let It { instance_limit: _, .. } = any(); }
fn api__LimitsChange() { use synod::api::LimitsChange as It; let It { instances: _, .. } = any(); }
fn api__Listed() { use synod::api::Listed as It; let It { prefixes: _, .. } = any(); }
fn api__ListedDecisions() { use synod::api::ListedDecisions as It; let It { entries: _, more: _, .. } = any(); }
fn api__OperationRow() { use synod::api::OperationRow as It; let It { delete_prefix: _, keep_ttl: _, .. } = any(); }
fn api__Status() { use synod::api::Status as It; let It { handoff: _, cluster_id: _, initial_members: _, members_without_contacts: _, resets: _, formats: _, .. } = any(); _ = It::instance_usage; }
fn api__StrongStatus() { use synod::api::StrongStatus as It; let It { instance_limit: _, has_data: _, .. } = any(); }
fn api__TxnResult() { use synod::api::TxnResult as It; let It { deleted: _, .. } = any(); }
fn api__WriteOptions() { use synod::api::WriteOptions as It; let It { keep_ttl: _, .. } = any(); }
fn api__Wrote() { use synod::api::Wrote as It; let It { deleted: _, warning: _, .. } = any(); }
fn control__race__Observer<X: synod::control::race::Observer>() { use synod::control::race::Observer as It; _ = <X as It>::instance_reset; }
fn control__race__Played() { use synod::control::race::Played as It; let It { chosen: _, .. } = any(); }
fn control__race__Race__prepare<I1: synod::control::Nodes + 'static>() { use synod::control::race::Race as It; _ = It::prepare(any(), &mut any::<I1>(), any()); }
use synod::formats as _;
fn formats__Versions() { use synod::formats::Versions as It; let It { reads_from: _, writes: _, .. } = any(); }
use synod::formats::all as _;
fn guide__Chapter() { use synod::guide::Chapter as It; let It { section: _, .. } = any(); }
use synod::guide::access as _;
use synod::guide::architecture as _;
use synod::guide::backups as _;
use synod::guide::configuration as _;
use synod::guide::contributing as _;
use synod::guide::glossary as _;
use synod::guide::guarantees as _;
use synod::guide::histories as _;
use synod::guide::instances as _;
use synod::guide::membership as _;
use synod::guide::monitoring as _;
use synod::guide::performance as _;
use synod::guide::reconfiguration as _;
use synod::guide::recovery as _;
use synod::guide::sections as _;
use synod::guide::security as _;
use synod::guide::storage as _;
use synod::guide::term as _;
use synod::guide::terms as _;
use synod::guide::tls as _;
use synod::guide::upgrading as _;
fn history__ObjectReport() { use synod::history::ObjectReport as It; let It { object: _, operations: _, steps: _, verdict: _, .. } = any(); }
fn lab__diagram__Delivery() { use synod::lab::diagram::Delivery as It; { use synod::lab::diagram::Delivery::*; } if let It::Arrives { .. } = any() {} if let It::Lost { .. } = any() {} if let It::Held { .. } = any() {} if let It::Open { .. } = any() {} }
use synod::lab::explain::outcome as _;
fn lab__explain__outcome__Case() { use synod::lab::explain::outcome::Case as It; { use synod::lab::explain::outcome::Case::*; } if let It::AlreadyChosen { .. } = any() {} if let It::Adopted { .. } = any() {} if let It::Unseen { .. } = any() {} if let It::Duel { .. } = any() {} _ = It::name; }
fn lab__explain__outcome__Outcome() { use synod::lab::explain::outcome::Outcome as It; let It { ballot: _, value: _, origin: _, proposers: _, case: _, has_conflict: _, .. } = any(); _ = It::of; }
fn lab__gates__GateStatus() { use synod::lab::gates::GateStatus as It; let It { kind: _, to: _, held: _, .. } = any(); }
fn lab__gates__Gates__admit<I2: FnOnce(&synod::rpc::peers::Outgoing) -> () + 'static>() { use synod::lab::gates::Gates as It; _ = It::admit(any(), any(), any::<I2>()); }
fn lab__links__FaultAction() { use synod::lab::links::FaultAction as It; { use synod::lab::links::FaultAction::*; } if let It::Passes { .. } = any() {} if let It::Late { 0: _, .. } = any() {} if let It::Lost { .. } = any() {} }
fn lab__links__LinkStatus() { use synod::lab::links::LinkStatus as It; let It { to: _, cut: _, delay: _, loss_percent: _, ends_in: _, .. } = any(); }
use synod::lab::scenario as _;
fn lab__scenario__Fault() { use synod::lab::scenario::Fault as It; { use synod::lab::scenario::Fault::*; } if let It::Loss { .. } = any() {} if let It::Duplication { .. } = any() {} if let It::Delay { .. } = any() {} if let It::Reorder { .. } = any() {} if let It::Cut { .. } = any() {} if let It::Pause { .. } = any() {} if let It::Crash { .. } = any() {} if let It::Tear { .. } = any() {} if let It::Rot { .. } = any() {} if let It::Stale { .. } = any() {} if let It::Sync { .. } = any() {} if let It::Clock { .. } = any() {} if let It::Restart { .. } = any() {} if let It::Wipe { .. } = any() {} if let It::Full { .. } = any() {} if let It::Unsaid { .. } = any() {} _ = It::ALL; _ = It::COUNT; _ = It::name; _ = It::index; }
fn lab__scenario__Filter() { use synod::lab::scenario::Filter as It; let It { .. } = any(); _ = It::ANY; _ = It::NONE; _ = It::window; _ = It::with; _ = It::lets; }
fn lab__scenario__Options() { use synod::lab::scenario::Options as It; let It { protocol: _, nodes: _, steps: _, faults: _, .. } = any(); _ = It::of; }
fn lab__scenario__Protocol() { use synod::lab::scenario::Protocol as It; { use synod::lab::scenario::Protocol::*; } if let It::Paxos { .. } = any() {} if let It::Log { .. } = any() {} if let It::Bully { .. } = any() {} if let It::Eventual { .. } = any() {} if let It::Register { .. } = any() {} if let It::Overlay { .. } = any() {} if let It::Tpc { .. } = any() {} _ = It::ALL; _ = It::name; _ = It::steps; _ = It::options; }
use synod::lab::trace::description as _;
fn lab__trace__description__Description__text<I0: Into<Cow<'static, str>> + 'static>() { use synod::lab::trace::description::Description as It; _ = It::text(any::<I0>()); }
fn lab__trace__description__Description__named<I1: Into<Cow<'static, str>> + 'static>() { use synod::lab::trace::description::Description as It; _ = It::named(any(), any::<I1>()); }
fn lab__trace__description__Description() { use synod::lab::trace::description::Description as It; let It { name: _, instance: _, ballot: _, value: _, accepted: _, promised: _, counter: _, entries: _, committed: _, call: _, entry: _, stamp: _, note: _, .. } = any(); _ = It::wish; }
fn lab__trace__ring__MessageId() { use synod::lab::trace::ring::MessageId as It; let It { from: _, count: _, .. } = any(); _ = It::of; }
fn lab__trace__ring__Ring__record<I3: FnOnce() -> synod::protocol::description::Description + 'static>() { use synod::lab::trace::ring::Ring as It; _ = It::record(any(), any(), any(), any::<I3>()); }
fn node__FreeSpace() { use synod::node::FreeSpace as It; let It { free: _, size: _, .. } = any(); _ = It::on_disk_of; _ = It::alarm; }
fn node__status__RecoveryStatus() { use synod::node::status::RecoveryStatus as It; let It { incarnation: _, start: _, whole: _, forgotten: _, gaps: _, damage: _, blank_until: _, alarm: _, .. } = any(); _ = It::is_reported; }
fn node__status__Snapshot() { use synod::node::status::Snapshot as It; let It { resets: _, cluster: _, handoff: _, members_without_contacts: _, commit_stall: _, .. } = any(); }
fn node__status__StrongStatus() { use synod::node::status::StrongStatus as It; let It { leader: _, epoch: _, state: _, eligible: _, hears: _, member: _, learner: _, votes: _, length: _, committed: _, applied: _, snapshot: _, state_hash: _, waiting: _, kv: _, instance_limit: _, has_data: _, .. } = any(); }
fn protocol__Event() { use synod::protocol::Event as It; if let It::Reset { instance: _, .. } = any() {} }
fn protocol__Record() { use synod::protocol::Record as It; if let It::Archive { instance: _, ballot: _, value: _, .. } = any() {} if let It::Cursor { peer: _, cursor: _, .. } = any() {} }
use synod::protocol::acl as _;
fn protocol__acl__Object() { use synod::protocol::acl::Object as It; let It { space: _, name: _, usage: _, .. } = any(); }
fn protocol__acl__Rule() { use synod::protocol::acl::Rule as It; let It { .. } = any(); _ = It::writes; _ = It::allows; }
use synod::protocol::acl::Rules as _;
fn protocol__acl__Space() { use synod::protocol::acl::Space as It; { use synod::protocol::acl::Space::*; } if let It::Kv { .. } = any() {} if let It::Files { .. } = any() {} if let It::Lock { .. } = any() {} if let It::Board { .. } = any() {} if let It::Instance { .. } = any() {} if let It::Register { .. } = any() {} if let It::Dht { .. } = any() {} if let It::Flood { .. } = any() {} if let It::Index { .. } = any() {} if let It::Node { .. } = any() {} }
fn protocol__acl__Use() { use synod::protocol::acl::Use as It; { use synod::protocol::acl::Use::*; } if let It::Read { .. } = any() {} if let It::List { .. } = any() {} if let It::Write { .. } = any() {} if let It::Clear { .. } = any() {} }
fn protocol__ask__Ask() { use synod::protocol::ask::Ask as It; _ = It::disk_full_result; }
fn protocol__bully__Bully() { use synod::protocol::bully::Bully as It; _ = It::with_version; }
fn protocol__bully__Heartbeat() { use synod::protocol::bully::Heartbeat as It; let It { time: _, .. } = any(); }
fn protocol__bully__LogTime() { use synod::protocol::bully::LogTime as It; let It { epoch: _, time_ms: _, .. } = any(); }
use synod::protocol::cluster as _;
fn protocol__cluster__Cluster() { use synod::protocol::cluster::Cluster as It; let It { id: _, initial: _, view: _, .. } = any(); _ = It::view_number; _ = It::merged; }
fn protocol__cluster__ClusterId() { use synod::protocol::cluster::ClusterId as It; let It { random: _, generation: _, .. } = any(); }
fn protocol__cluster__Stored() { use synod::protocol::cluster::Stored as It; let It { cluster: _, generation: _, addresses: _, is_used: _, .. } = any(); }
fn protocol__cluster__View() { use synod::protocol::cluster::View as It; let It { number: _, acceptors: _, .. } = any(); }
use synod::protocol::description as _;
fn protocol__description__Description__text<I0: Into<Cow<'static, str>> + 'static>() { use synod::protocol::description::Description as It; _ = It::text(any::<I0>()); }
fn protocol__description__Description__named<I1: Into<Cow<'static, str>> + 'static>() { use synod::protocol::description::Description as It; _ = It::named(any(), any::<I1>()); }
fn protocol__description__Description() { use synod::protocol::description::Description as It; let It { name: _, instance: _, ballot: _, value: _, accepted: _, promised: _, counter: _, entries: _, committed: _, call: _, entry: _, stamp: _, note: _, .. } = any(); _ = It::wish; }
fn protocol__description__Facts() { use synod::protocol::description::Facts as It; let It { instance: _, ballot: _, value: _, accepted: _, promised: _, counter: _, entries: _, committed: _, entry: _, stamp: _, note: _, .. } = any(); _ = It::words; }
fn protocol__durable__Durable() { use synod::protocol::durable::Durable as It; let It { archive: _, cursors: _, .. } = any(); _ = It::load_archive; _ = It::archiving; }
fn protocol__durable__InstanceState() { use synod::protocol::durable::InstanceState as It; let It { promised: _, accepted: _, is_inherited: _, decided: _, .. } = any(); _ = It::archived; _ = It::is_archived; _ = It::weight; }
fn protocol__eventual__board__ChangeKind() { use synod::protocol::eventual::board::ChangeKind as It; { use synod::protocol::eventual::board::ChangeKind::*; } if let It::Posted { 0: _, .. } = any() {} if let It::Modified { 0: _, .. } = any() {} if let It::Deleted { .. } = any() {} }
use synod::protocol::eventual::state as _;
fn protocol__eventual__state__DurableState() { use synod::protocol::eventual::state::DurableState as It; let It { entries: _, versions: _, forgotten: _, changes: _, .. } = any(); _ = It::is_blank; _ = It::changes_once_forgotten; _ = It::clock; }
fn protocol__eventual__state__Entry() { use synod::protocol::eventual::state::Entry as It; let It { stamp: _, text: _, .. } = any(); }
fn protocol__eventual__state__Operation() { use synod::protocol::eventual::state::Operation as It; let It { id: _, stamp: _, text: _, .. } = any(); _ = It::beats; }
fn protocol__eventual__state__Record() { use synod::protocol::eventual::state::Record as It; let It { put: _, gone: _, versions: _, forgotten: _, changes: _, .. } = any(); }
fn protocol__eventual__state__Stamp() { use synod::protocol::eventual::state::Stamp as It; let It { clock: _, server: _, .. } = any(); }
use synod::protocol::faults::OTHER_CLUSTER as _;
use synod::protocol::faults::RESULT_EVICTED as _;
fn protocol__host__Host() { use synod::protocol::host::Host as It; _ = It::cluster; _ = It::acceptors; _ = It::foreign; _ = It::members_without_contacts; _ = It::addresses; _ = It::set_latency; _ = It::set_disk_low; _ = It::on_disk_full; _ = It::reset_default_instance; _ = It::resets; }
fn protocol__log__Message() { use synod::protocol::log::Message as It; if let It::Promise { previous: _, .. } = any() {} }
fn protocol__log__entries__Command() { use synod::protocol::log::entries::Command as It; if let It::Identify { 0: _, .. } = any() {} }
use synod::protocol::log::entries::Compacted as _;
fn protocol__log__members__ChangeRefusal() { use synod::protocol::log::members::ChangeRefusal as It; { use synod::protocol::log::members::ChangeRefusal::*; } if let It::Member { .. } = any() {} if let It::AddressTaken { .. } = any() {} if let It::NoMember { .. } = any() {} if let It::Last { .. } = any() {} if let It::Full { .. } = any() {} if let It::Busy { .. } = any() {} if let It::Silent { .. } = any() {} }
use synod::protocol::log::state as _;
fn protocol__log__state__DurableState() { use synod::protocol::log::state::DurableState as It; let It { promised: _, accepted: _, entries: _, committed: _, snapshot: _, proven: _, gaps: _, .. } = any(); _ = It::apply; _ = It::votes; _ = It::end; _ = It::length; _ = It::members_at; _ = It::is_changing; _ = It::rank; }
fn protocol__log__state__Gap() { use synod::protocol::log::state::Gap as It; let It { through: _, hash: _, rest: _, .. } = any(); }
fn protocol__log__state__Record() { use synod::protocol::log::state::Record as It; { use synod::protocol::log::state::Record::*; } if let It::Promise { epoch: _, .. } = any() {} if let It::Append { after: _, entries: _, .. } = any() {} if let It::Sync { epoch: _, after: _, entries: _, .. } = any() {} if let It::Install { epoch: _, snapshot: _, entries: _, .. } = any() {} if let It::Compact { snapshot: _, through: _, .. } = any() {} if let It::Commit { slot: _, .. } = any() {} if let It::Fill { after: _, entries: _, .. } = any() {} if let It::Restore { accepted: _, snapshot: _, after: _, entries: _, .. } = any() {} if let It::Prove { .. } = any() {} _ = It::snapshot; }
fn protocol__log__state__Snapshot() { use synod::protocol::log::state::Snapshot as It; let It { slot: _, hash: _, state: _, members: _, .. } = any(); }
use synod::protocol::method::limits as _;
use synod::protocol::method::limits::LIMITS as _;
fn protocol__method__limits__Limit() { use synod::protocol::method::limits::Limit as It; let It { methods: _, names: _, what: _, max: _, unit: _, fault: _, .. } = any(); _ = It::of; }
fn protocol__method__limits__Unit() { use synod::protocol::method::limits::Unit as It; { use synod::protocol::method::limits::Unit::*; } if let It::Bytes { .. } = any() {} if let It::Elements { .. } = any() {} }
use synod::protocol::mutants as _;
use synod::protocol::mutants::single_decree as _;
use synod::protocol::mutants::switch_on as _;
fn protocol__overlay__DurableState() { use synod::protocol::overlay::DurableState as It; let It { dht: _, flood: _, index: _, directory: _, left: _, reserved: _, .. } = any(); _ = It::reserved; }
fn protocol__overlay__Namespace() { use synod::protocol::overlay::Namespace as It; { use synod::protocol::overlay::Namespace::*; } if let It::Dht { .. } = any() {} if let It::Flood { .. } = any() {} if let It::Index { .. } = any() {} if let It::Directory { .. } = any() {} _ = It::ALL; _ = It::name; }
fn protocol__overlay__OverlayKind() { use synod::protocol::overlay::OverlayKind as It; { use synod::protocol::overlay::OverlayKind::*; } if let It::Dht { .. } = any() {} if let It::Flood { .. } = any() {} if let It::Index { .. } = any() {} }
fn protocol__overlay__chord__VirtualNode() { use synod::protocol::overlay::chord::VirtualNode as It; let It { at: _, predecessor: _, successors: _, fingers: _, .. } = any(); _ = It::start; _ = It::owners; _ = It::own; _ = It::replicas; }
fn protocol__paxos__Batch() { use synod::protocol::paxos::Batch as It; let It { 0: _, .. } = any(); }
fn protocol__paxos__Message() { use synod::protocol::paxos::Message as It; if let It::Offer { instance: _, ballot: _, value: _, tag: _, .. } = any() {} if let It::Vote { instance: _, tag: _, accepted: _, .. } = any() {} if let It::Batch { 0: _, .. } = any() {} _ = It::parts; }
fn protocol__paxos__Options() { use synod::protocol::paxos::Options as It; let It { fast: _, archive: _, .. } = any(); }
fn protocol__paxos__Outcome() { use synod::protocol::paxos::Outcome as It; if let It::NoMember { .. } = any() {} }
fn protocol__paxos__Paxos() { use synod::protocol::paxos::Paxos as It; _ = It::state; _ = It::states_from; _ = It::decisions_from; _ = It::instance_count; _ = It::has_read_failed; _ = It::flush; _ = It::is_batch_in_flight; _ = It::set_instance_limit; _ = It::acceptors; }
use synod::protocol::paxos::archive as _;
fn protocol__paxos__archive__Archive() { use synod::protocol::paxos::archive::Archive as It; let It { loaded: _, source: _, .. } = any(); _ = It::after; }
fn protocol__paxos__archive__Source<X: synod::protocol::paxos::archive::Source>() { use synod::protocol::paxos::archive::Source as It; _ = <X as It>::last; _ = <X as It>::get; _ = <X as It>::after; _ = <X as It>::named_from; _ = <X as It>::digest_at; _ = <X as It>::has_failed; }
fn protocol__paxos__archive__Summary() { use synod::protocol::paxos::archive::Summary as It; let It { last: _, count: _, digest: _, .. } = any(); _ = It::add; }
use synod::protocol::paxos::batch as _;
fn protocol__paxos__batch__Batch() { use synod::protocol::paxos::batch::Batch as It; let It { 0: _, .. } = any(); }
use synod::protocol::paxos::catch_up as _;
fn protocol__paxos__catch_up__Cursor() { use synod::protocol::paxos::catch_up::Cursor as It; let It { number: _, digest: _, .. } = any(); }
use synod::protocol::paxos::fast_ballot as _;
use synod::protocol::paxos::fast_ballot::is_fast as _;
fn protocol__paxos__learner__Answer() { use synod::protocol::paxos::learner::Answer as It; let It { upto_digest: _, nonce: _, batches: _, .. } = any(); }
fn protocol__paxos__learner__Ask() { use synod::protocol::paxos::learner::Ask as It; let It { after_digest: _, prefixes: _, nonce: _, batches: _, .. } = any(); }
use synod::protocol::paxos::limit as _;
use synod::protocol::paxos::limit::DEFAULT_INSTANCES as _;
fn protocol__paxos__limit__InstanceUsage() { use synod::protocol::paxos::limit::InstanceUsage as It; let It { used: _, limit: _, .. } = any(); _ = It::nearly_full; _ = It::alarm; }
fn protocol__paxos__methods__DecisionOptions() { use synod::protocol::paxos::methods::DecisionOptions as It; let It { after: _, limit: _, i8: _, .. } = any(); }
fn protocol__paxos__methods__DecisionRow() { use synod::protocol::paxos::methods::DecisionRow as It; let It { instance: _, value: _, ballot: _, .. } = any(); }
fn protocol__paxos__methods__ListedDecisions() { use synod::protocol::paxos::methods::ListedDecisions as It; let It { entries: _, more: _, .. } = any(); }
fn protocol__quorum__Configuration() { use synod::protocol::quorum::Configuration as It; let It { members: _, previous: _, .. } = any(); _ = It::sets; _ = It::contains; _ = It::nodes; }
fn protocol__quorum__Members() { use synod::protocol::quorum::Members as It; _ = It::blocking; }
fn protocol__quorum__Tally() { use synod::protocol::quorum::Tally as It; _ = It::is_quorum; }
fn protocol__recovery__Disposition() { use synod::protocol::recovery::Disposition as It; { use synod::protocol::recovery::Disposition::*; } if let It::Counts { .. } = any() {} if let It::Forgotten { .. } = any() {} if let It::Reminded { .. } = any() {} }
fn protocol__recovery__Identity() { use synod::protocol::recovery::Identity as It; let It { cluster: _, lacks_contacts: _, .. } = any(); }
fn protocol__recovery__Message() { use synod::protocol::recovery::Message as It; if let It::Memory { life: _, initial: _, .. } = any() {} }
fn protocol__recovery__MissingResponses() { use synod::protocol::recovery::MissingResponses as It; let It { silent: _, needed: _, .. } = any(); }
fn protocol__recovery__Recovery__ask<I2: Fn(synod::protocol::recovery::state::Part) -> synod::protocol::quorum::Members + 'static>() { use synod::protocol::recovery::Recovery as It; _ = It::ask(any(), any(), any::<I2>(), any()); }
fn protocol__recovery__Recovery__status<I1: Fn(synod::protocol::recovery::state::Part) -> synod::protocol::quorum::Members + 'static>() { use synod::protocol::recovery::Recovery as It; _ = It::status(any(), any::<I1>()); }
fn protocol__recovery__Recovery() { use synod::protocol::recovery::Recovery as It; _ = It::copy; }
fn protocol__recovery__StartContext() { use synod::protocol::recovery::StartContext as It; let It { is_new: _, joins: _, progress: _, random: _, .. } = any(); }
use synod::protocol::recovery::forced as _;
fn protocol__recovery__forced__ForcedRecovery() { use synod::protocol::recovery::forced::ForcedRecovery as It; let It { losses: _, records: _, .. } = any(); }
fn protocol__recovery__message__Inquiry() { use synod::protocol::recovery::message::Inquiry as It; let It { learn: _, .. } = any(); }
fn protocol__recovery__message__InquiryResponse() { use synod::protocol::recovery::message::InquiryResponse as It; let It { part: _, incarnation: _, after: _, page: _, learned: _, referral: _, .. } = any(); }
fn protocol__recovery__message__Log() { use synod::protocol::recovery::message::Log as It; let It { previous: _, .. } = any(); }
fn protocol__recovery__message__Message() { use synod::protocol::recovery::message::Message as It; if let It::Memory { life: _, initial: _, .. } = any() {} }
fn protocol__recovery__message__Referral() { use synod::protocol::recovery::message::Referral as It; let It { members: _, initial: _, is_unused: _, .. } = any(); }
use synod::protocol::recovery::state as _;
fn protocol__recovery__state__BootId() { use synod::protocol::recovery::state::BootId as It; let It { incarnation: _, start: _, nonce: _, progress: _, .. } = any(); _ = It::count; _ = It::renewed; _ = It::has_lost_all_between; _ = It::next; _ = It::goes_on_from; _ = It::accounts_for; }
fn protocol__recovery__state__Corruption() { use synod::protocol::recovery::state::Corruption as It; let It { table: _, what: _, at: _, .. } = any(); _ = It::BY_HAND; }
fn protocol__recovery__state__DurableState() { use synod::protocol::recovery::state::DurableState as It; let It { life: _, is_founded: _, forgotten: _, heard: _, damages: _, cluster: _, .. } = any(); _ = It::empty; _ = It::is_empty; _ = It::apply; }
fn protocol__recovery__state__Part() { use synod::protocol::recovery::state::Part as It; { use synod::protocol::recovery::state::Part::*; } if let It::Single { .. } = any() {} if let It::Log { .. } = any() {} if let It::Register { .. } = any() {} if let It::Board { .. } = any() {} if let It::Overlay { .. } = any() {} _ = It::ALL; _ = It::is_founders; _ = It::name; }
fn protocol__recovery__state__PeerState() { use synod::protocol::recovery::state::PeerState as It; let It { life: _, progress: _, .. } = any(); _ = It::is_first_hand; }
fn protocol__recovery__state__Record() { use synod::protocol::recovery::state::Record as It; { use synod::protocol::recovery::state::Record::*; } if let It::Start { life: _, .. } = any() {} if let It::Found { .. } = any() {} if let It::Forget { parts: _, .. } = any() {} if let It::Renew { incarnation: _, .. } = any() {} if let It::Recover { part: _, .. } = any() {} if let It::Mark { what: _, at: _, .. } = any() {} if let It::Hear { node: _, heard: _, .. } = any() {} if let It::Cluster { 0: _, .. } = any() {} }
fn protocol__register__Failure() { use synod::protocol::register::Failure as It; if let It::NoMember { .. } = any() {} }
fn protocol__register__InvalidQuorumSizes() { use synod::protocol::register::InvalidQuorumSizes as It; { use synod::protocol::register::InvalidQuorumSizes::*; } if let It::Impossible { nodes: _, .. } = any() {} if let It::Apart { read: _, write: _, nodes: _, majority: _, .. } = any() {} }
fn protocol__register__QuorumSizes() { use synod::protocol::register::QuorumSizes as It; let It { read: _, write: _, .. } = any(); }
use synod::protocol::register::state as _;
fn protocol__register__state__DurableState() { use synod::protocol::register::state::DurableState as It; let It { registers: _, .. } = any(); }
fn protocol__register__state__Record() { use synod::protocol::register::state::Record as It; let It { name: _, held: _, .. } = any(); }
fn protocol__register__state__Timestamp() { use synod::protocol::register::state::Timestamp as It; let It { counter: _, node: _, .. } = any(); }
fn protocol__register__state__Timestamped() { use synod::protocol::register::state::Timestamped as It; let It { timestamp: _, value: _, .. } = any(); }
fn protocol__registry__DurableStates() { use synod::protocol::registry::DurableStates as It; let It { eventual: _, register: _, overlay: _, tpc: _, .. } = any(); }
fn protocol__registry__Protocol<X: synod::protocol::registry::Protocol>() { use synod::protocol::registry::Protocol as It; _ = <X as It>::on_disk_full; _ = <X as It>::disk_full_result; }
fn protocol__registry__Recoverable<X: synod::protocol::registry::Recoverable>() { use synod::protocol::registry::Recoverable as It; _ = <X as It>::part; _ = <X as It>::on_state_loss; _ = <X as It>::set_recovering; _ = <X as It>::renewed; _ = <X as It>::founded; _ = <X as It>::has_voted; _ = <X as It>::page; _ = <X as It>::inherit; _ = <X as It>::recovered; }
fn protocol__registry__Steps<X: synod::protocol::registry::Steps>() { use synod::protocol::registry::Steps as It; _ = <X as It>::set_initial_members; _ = <X as It>::set_acceptors; }
use synod::protocol::registry::state as _;
fn protocol__registry__state__Change() { use synod::protocol::registry::state::Change as It; let It { protocol: _, rows: _, .. } = any(); }
fn protocol__registry__state__Field() { use synod::protocol::registry::state::Field as It; { use synod::protocol::registry::state::Field::*; } if let It::Null { .. } = any() {} if let It::Int { 0: _, .. } = any() {} if let It::Text { 0: _, .. } = any() {} }
fn protocol__registry__state__Persistent__write<X: synod::protocol::registry::state::Persistent, W: synod::protocol::registry::state::Writer + 'static>() { use synod::protocol::registry::state::Persistent as It; _ = <X as It>::write::<W>(any(), any()); }
fn protocol__registry__state__Persistent__write_forgetting<X: synod::protocol::registry::state::Persistent, W: synod::protocol::registry::state::Writer + 'static>() { use synod::protocol::registry::state::Persistent as It; _ = <X as It>::write_forgetting::<W>(any()); }
fn protocol__registry__state__Persistent<X: synod::protocol::registry::state::Persistent>() { use synod::protocol::registry::state::Persistent as It; let _: <X as It>::Record; _ = <X as It>::TABLES; _ = <X as It>::apply; _ = <X as It>::read; _ = <X as It>::forget; _ = <X as It>::give_up; _ = <X as It>::put_back; _ = <X as It>::about; _ = <X as It>::weight; }
use synod::protocol::registry::state::Rows as _;
fn protocol__registry__state__Table() { use synod::protocol::registry::state::Table as It; let It { name: _, columns: _, keys: _, part: _, is_copy: _, sql: _, .. } = any(); }
fn protocol__registry__state__Writer<X: synod::protocol::registry::state::Writer>() { use synod::protocol::registry::state::Writer as It; let _: <X as It>::Error; _ = <X as It>::put; _ = <X as It>::remove; _ = <X as It>::clear; }
fn protocol__service__Services() { use synod::protocol::service::Services as It; _ = It::acceptors; _ = It::instance_limit; }
use synod::protocol::service::acceptors as _;
fn protocol__service__acceptors__Acceptors() { use synod::protocol::service::acceptors::Acceptors as It; let It { .. } = any(); _ = It::number; _ = It::members; _ = It::previous; _ = It::view; }
fn protocol__service__calls__WriteOptions() { use synod::protocol::service::calls::WriteOptions as It; let It { keep_ttl: _, .. } = any(); }
use synod::protocol::service::chunks as _;
fn protocol__service__chunks__FilePosition() { use synod::protocol::service::chunks::FilePosition as It; let It { end: _, hash: _, .. } = any(); }
fn protocol__service__command__Action() { use synod::protocol::service::command::Action as It; if let It::SessionsIdle { .. } = any() {} if let It::SessionsRenewed { ids: _, .. } = any() {} if let It::Acceptors { members: _, previous: _, .. } = any() {} if let It::InstanceLimit { instances: _, limits: _, history: _, .. } = any() {} if let It::KvDeletePrefix { prefix: _, fence: _, .. } = any() {} if let It::KvUpdate { key: _, value: _, version: _, fence: _, .. } = any() {} if let It::TxnV8 { body: _, session: _, fence: _, .. } = any() {} }
use synod::protocol::service::dedup as _;
use synod::protocol::service::kv::expiry as _;
fn protocol__service__kv__expiry__Lifetime() { use synod::protocol::service::kv::expiry::Lifetime as It; { use synod::protocol::service::kv::expiry::Lifetime::*; } if let It::Until { 0: _, .. } = any() {} if let It::Session { 0: _, .. } = any() {} }
fn protocol__service__kv__history__methods__KeyOptions() { use synod::protocol::service::kv::history::methods::KeyOptions as It; let It { delimiter: _, .. } = any(); }
fn protocol__service__kv__methods__KeyRow() { use synod::protocol::service::kv::methods::KeyRow as It; let It { session: _, expires_in_ms: _, .. } = any(); }
fn protocol__service__kv__methods__LimitsAnswer() { use synod::protocol::service::kv::methods::LimitsAnswer as It; let It { instance_limit: _, .. } = any(); }
fn protocol__service__kv__methods__LimitsChange() { use synod::protocol::service::kv::methods::LimitsChange as It; let It { instances: _, .. } = any(); }
fn protocol__service__kv__methods__Listed() { use synod::protocol::service::kv::methods::Listed as It; let It { prefixes: _, .. } = any(); }
fn protocol__service__limits__Limits() { use synod::protocol::service::limits::Limits as It; let It { tombstones: _, .. } = any(); }
fn protocol__service__reply__LockStatus() { use synod::protocol::service::reply::LockStatus as It; { use synod::protocol::service::reply::LockStatus::*; } if let It::Held { token: _, expires_ms: _, .. } = any() {} if let It::Queued { position: _, .. } = any() {} if let It::Without { .. } = any() {} }
fn protocol__service__reply__Outcome() { use synod::protocol::service::reply::Outcome as It; if let It::AppliedEarlier { last: _, .. } = any() {} if let It::Evicted { .. } = any() {} if let It::Untracked { .. } = any() {} }
fn protocol__service__reply__Refusal() { use synod::protocol::service::reply::Refusal as It; if let It::RequestUnknown { client: _, sequence: _, .. } = any() {} if let It::ResultEvicted { at: _, succeeded: _, .. } = any() {} if let It::NoHistory { .. } = any() {} if let It::TooManyDeletes { .. } = any() {} if let It::NoKeyToUpdate { .. } = any() {} }
fn protocol__service__reply__Reply() { use synod::protocol::service::reply::Reply as It; if let It::DeletedPrefix { at: _, count: _, .. } = any() {} }
fn protocol__service__reply__Resource() { use synod::protocol::service::reply::Resource as It; if let It::Instances { .. } = any() {} }
fn protocol__service__reply__Wrote() { use synod::protocol::service::reply::Wrote as It; let It { deleted: _, warning: _, .. } = any(); }
fn protocol__service__txn__methods__OperationRow() { use synod::protocol::service::txn::methods::OperationRow as It; let It { delete_prefix: _, keep_ttl: _, .. } = any(); }
fn protocol__service__txn__methods__TxnResult() { use synod::protocol::service::txn::methods::TxnResult as It; let It { deleted: _, .. } = any(); }
fn protocol__strong__Message() { use synod::protocol::strong::Message as It; if let It::Answer { epoch: _, .. } = any() {} if let It::Copied { number: _, .. } = any() {} }
fn protocol__strong__Strong() { use synod::protocol::strong::Strong as It; _ = It::returned_commands; }
fn protocol__strong__backup__BackupChunk() { use synod::protocol::strong::backup::BackupChunk as It; let It { epoch: _, counter: _, generation: _, rows: _, next: _, .. } = any(); }
use synod::protocol::strong::disk_full as _;
use synod::protocol::strong::disk_full::withheld as _;
fn protocol__strong__status__StrongStatus() { use synod::protocol::strong::status::StrongStatus as It; let It { instance_limit: _, has_data: _, .. } = any(); }
use synod::protocol::text as _;
use synod::protocol::text::escape_controls as _;
use synod::protocol::text::is_control as _;
use synod::protocol::text::shell_word as _;
use synod::protocol::tpc::state as _;
fn protocol__tpc__state__DurableState() { use synod::protocol::tpc::state::DurableState as It; let It { accounts: _, opened: _, prepared: _, committed: _, ended: _, reserved: _, incarnation: _, .. } = any(); _ = It::of; _ = It::apply; _ = It::has_ended; }
fn protocol__tpc__state__Record() { use synod::protocol::tpc::state::Record as It; { use synod::protocol::tpc::state::Record::*; } if let It::Opened { account: _, balance: _, .. } = any() {} if let It::Prepared { id: _, changes: _, .. } = any() {} if let It::Ended { id: _, commits: _, .. } = any() {} if let It::Reserved { counter: _, .. } = any() {} if let It::Committed { id: _, participants: _, .. } = any() {} if let It::Acknowledged { id: _, by: _, .. } = any() {} }
use synod::protocol::types::MAX_ROUND_LEAP as _;
fn rpc__access__Access() { use synod::rpc::access::Access as It; _ = It::refresh; }
fn rpc__access__Principal() { use synod::rpc::access::Principal as It; let It { grant: _, name: _, rules: _, from: _, .. } = any(); }
fn rpc__access__Role() { use synod::rpc::access::Role as It; { use synod::rpc::access::Role::*; } if let It::Peer { .. } = any() {} if let It::Reader { .. } = any() {} if let It::Client { .. } = any() {} if let It::Admin { .. } = any() {} }
fn rpc__client__Authorities() { use synod::rpc::client::Authorities as It; _ = It::certificates; }
fn rpc__client__CallError() { use synod::rpc::client::CallError as It; _ = It::is_other_cluster; }
fn rpc__client__Client() { use synod::rpc::client::Client as It; _ = It::expecting; }
use synod::rpc::cluster_id as _;
fn rpc__cluster_id__ExpectedCluster() { use synod::rpc::cluster_id::ExpectedCluster as It; let It { .. } = any(); _ = It::id; }
use synod::rpc::cluster_id::HEADER as _;
fn rpc__http__Options() { use synod::rpc::http::Options as It; let It { proxy_hosts: _, .. } = any(); }
fn rpc__http__ServerCertificate() { use synod::rpc::http::ServerCertificate as It; let It { .. } = any(); _ = It::read; _ = It::read_for_clients_of; _ = It::reload; _ = It::reload_for_peers; _ = It::check; _ = It::names; _ = It::expires_in; }
fn rpc__http__TlsError() { use synod::rpc::http::TlsError as It; if let It::Untrusted { path: _, source: _, .. } = any() {} }
fn rpc__node__Status() { use synod::rpc::node::Status as It; let It { handoff: _, cluster_id: _, initial_members: _, members_without_contacts: _, resets: _, formats: _, .. } = any(); _ = It::instance_usage; }
fn rpc__peers__Kind() { use synod::rpc::peers::Kind as It; { use synod::rpc::peers::Kind::*; } if let It::Prepare { .. } = any() {} if let It::Accept { .. } = any() {} if let It::Commit { .. } = any() {} if let It::Learn { .. } = any() {} if let It::Strong { 0: _, .. } = any() {} if let It::All { .. } = any() {} if let It::Answer { .. } = any() {} _ = It::CALLS; _ = It::name; }
fn rpc__peers__Outgoing() { use synod::rpc::peers::Outgoing as It; let It { to: _, generation: _, identity: _, clock: _, message: _, .. } = any(); _ = It::kind; }
fn rpc__wire__Envelope() { use synod::rpc::wire::Envelope as It; let It { cluster: _, alone: _, .. } = any(); }
fn server__Settings() { use synod::server::Settings as It; let It { decided_files: _, .. } = any(); _ = It::new; }
fn sim__Fault() { use synod::sim::Fault as It; _ = It::index; }
fn sim__Filter() { use synod::sim::Filter as It; _ = It::ANY; _ = It::lets; }
use synod::sim::cluster as _;
fn sim__cluster__Branch() { use synod::sim::cluster::Branch as It; let It { at_ms: _, seed: _, .. } = any(); }
fn sim__cluster__Case() { use synod::sim::cluster::Case as It; let It { seed: _, branches: _, .. } = any(); }
use synod::sim::cluster::MAX_INITIAL_MEMBERS as _;
fn sim__cluster__Options() { use synod::sim::cluster::Options as It; let It { nodes: _, data: _, logs_events: _, .. } = any(); }
fn sim__cluster__Report() { use synod::sim::cluster::Report as It; let It { case: _, violation: _, duration: _, hash: _, coverage: _, events: _, .. } = any(); }
fn sim__cluster__Violation() { use synod::sim::cluster::Violation as It; let It { rule: _, what: _, .. } = any(); }
use synod::sim::cluster::campaign as _;
fn sim__cluster__campaign__Campaign() { use synod::sim::cluster::campaign::Campaign as It; let It { .. } = any(); _ = It::new; _ = It::next_round; _ = It::record; _ = It::totals; }
fn sim__cluster__campaign__Totals() { use synod::sim::cluster::campaign::Totals as It; let It { runs: _, branched: _, duration: _, states: _, conditions: _, .. } = any(); _ = It::unreached; }
use synod::sim::cluster::coverage as _;
fn sim__cluster__coverage__Coverage() { use synod::sim::cluster::coverage::Coverage as It; let It { counts: _, states: _, .. } = any(); }
use synod::sim::cluster::coverage::conditions as _;
use synod::sim::cluster::run as _;
fn sim__disk__DiskFaultEffects() { use synod::sim::disk::DiskFaultEffects as It; let It { forgot: _, noticed: _, .. } = any(); }
fn sim__faults__Fault() { use synod::sim::faults::Fault as It; _ = It::index; }
fn sim__faults__Filter() { use synod::sim::faults::Filter as It; _ = It::ANY; _ = It::lets; }
fn sim__manual__NodeView() { use synod::sim::manual::NodeView as It; let It { acceptor: _, wants: _, .. } = any(); }
fn sim__overlay__churn__MassFailure() { use synod::sim::overlay::churn::MassFailure as It; let It { gone: _, keys: _, without_copy: _, found_at_once: _, found_later: _, .. } = any(); }
fn store__ArchiveReader() { use synod::store::ArchiveReader as It; let It { .. } = any(); _ = It::decisions_after; _ = It::failure; }
fn store__Store<X: synod::store::Store>() { use synod::store::Store as It; _ = <X as It>::check_reads; }
fn store__StoreError() { use synod::store::StoreError as It; if let It::Migration { file: _, found: _, why: _, .. } = any() {} }
fn store__backup__BackupError() { use synod::store::backup::BackupError as It; if let It::Source { 0: _, .. } = any() {} }
fn store__backup__Contents() { use synod::store::backup::Contents as It; let It { head: _, state: _, leaderless: _, .. } = any(); }
fn store__backup__Head() { use synod::store::backup::Head as It; let It { has_leaderless: _, may_be_stale: _, .. } = any(); }
use synod::store::backup::STDIO as _;
fn store__backup__Writer() { use synod::store::backup::Writer as It; _ = It::add_leaderless; }
use synod::store::backup::from_directory as _;
use synod::store::backup::node_of as _;
use synod::store::backup::read_contents as _;
use synod::store::backup::restore_nodes as _;
fn store__decided_files__DecidedFiles__begin_rebuild<I1: IntoIterator<Item = synod::store::decided_files::Line> + 'static>() { use synod::store::decided_files::DecidedFiles as It; _ = It::begin_rebuild(any(), any::<I1>(), any()); }
fn store__decided_files__DecidedFiles() { use synod::store::decided_files::DecidedFiles as It; _ = It::has; _ = It::remove; }
fn store__decided_files__Rebuild() { use synod::store::decided_files::Rebuild as It; let It { .. } = any(); _ = It::step; _ = It::skip; }
fn store__memory__MemoryStore() { use synod::store::memory::MemoryStore as It; let It { .. } = any(); }
fn store__recover__Preview() { use synod::store::recover::Preview as It; let It { id: _, losses: _, .. } = any(); }
fn store__sqlite__Sqlite() { use synod::store::sqlite::Sqlite as It; _ = It::archive; _ = It::unarchived_decisions; }
fn store__verify__Report() { use synod::store::verify::Report as It; let It { older_format: _, .. } = any(); }
fn xmlrpc__Limits() { use synod::xmlrpc::Limits as It; _ = It::CALL; _ = It::RESPONSE; }
}

mod release_d66019c {
use super::*;
fn api__ByteUsage() { use synod::api::ByteUsage as It; let It { used: _, limit: _, .. } = any(); _ = It::nearly_full; _ = It::alarm; }
fn api__DecidedOptions() { use synod::api::DecidedOptions as It; let It { read: _, wait_ms: _, deadline_ms: _, i8: _, .. } = any(); }
fn api__Problem() { use synod::api::Problem as It; let It { name: _, what: _, peers: _, refuses: _, .. } = any(); _ = It::LOG_DIVERGED; _ = It::INSTANCES_DIVERGED; _ = It::RIVAL_CLUSTER; _ = It::NOT_ADMITTED; _ = It::STALE_ADDRESS; }
fn api__Status() { use synod::api::Status as It; let It { instance_bytes: _, problems: _, data_dir: _, seal_dir: _, .. } = any(); _ = It::instance_alarms; }
fn api__StrongStatus() { use synod::api::StrongStatus as It; let It { textbook: _, coordinator: _, messages: _, .. } = any(); }
use synod::client as _;
fn client__Builder__new<I0: IntoIterator<Item: Into<String> + 'static> + 'static>() { use synod::client::Builder as It; _ = It::new(any::<I0>()); }
fn client__Builder__tls_ca<I1: Into<PathBuf> + 'static>() { use synod::client::Builder as It; _ = It::tls_ca(any(), any::<I1>()); }
fn client__Builder__client_cert<I1: Into<PathBuf> + 'static>() { use synod::client::Builder as It; _ = It::client_cert(any(), any::<I1>()); }
fn client__Builder() { use synod::client::Builder as It; let It { .. } = any(); _ = It::from_env; _ = It::credentials; _ = It::deadline; _ = It::connect; }
fn client__Chosen<T: 'static>() { use synod::client::Chosen as It; let It::<T> { value: _, is_yours: _, .. } = any(); }
fn client__Client__connect<I0: IntoIterator<Item: Into<String> + 'static> + 'static>() { use synod::client::Client as It; _ = It::connect(any::<I0>()); }
fn client__Client__get<T: DeserializeOwned + 'static>() { use synod::client::Client as It; _ = It::get::<T>(any(), any()); }
fn client__Client__put<T: Serialize + 'static>() { use synod::client::Client as It; _ = It::put::<T>(any(), any(), any()); }
fn client__Client__put_with_ttl<T: Serialize + 'static>() { use synod::client::Client as It; _ = It::put_with_ttl::<T>(any(), any(), any(), any()); }
fn client__Client__compare_and_set<T: Serialize + 'static>() { use synod::client::Client as It; _ = It::compare_and_set::<T>(any(), any(), any(), any()); }
fn client__Client__list<T: DeserializeOwned + 'static>() { use synod::client::Client as It; _ = It::list::<T>(any(), any()); }
fn client__Client__watch<T: DeserializeOwned + Send + 'static>() { use synod::client::Client as It; _ = It::watch::<T>(any(), any(), any()); }
fn client__Client__propose<T: Serialize + DeserializeOwned + 'static>() { use synod::client::Client as It; _ = It::propose::<T>(any(), any(), any()); }
fn client__Client__decided<T: DeserializeOwned + 'static>() { use synod::client::Client as It; _ = It::decided::<T>(any(), any()); }
fn client__Client() { use synod::client::Client as It; let It { .. } = any(); _ = It::post; _ = It::modify_post; _ = It::delete_post; _ = It::posts; _ = It::watch_posts; _ = It::post_eventually; _ = It::modify_eventual_post; _ = It::delete_eventual_post; _ = It::eventual_posts; _ = It::from_env; _ = It::revision; _ = It::create_file; _ = It::append_to_file; _ = It::read_file; _ = It::delete_file; _ = It::files; _ = It::increment; _ = It::delete; _ = It::delete_prefix; _ = It::lock; _ = It::try_lock; _ = It::session; _ = It::commit; }
fn client__Committed__value<T: DeserializeOwned + 'static>() { use synod::client::Committed as It; _ = It::value::<T>(any(), any()); }
fn client__Committed() { use synod::client::Committed as It; let It { succeeded: _, revision: _, .. } = any(); }
fn client__Condition__value<T: Serialize + 'static>() { use synod::client::Condition as It; _ = It::value::<T>(any(), any()); }
fn client__Condition() { use synod::client::Condition as It; let It { .. } = any(); _ = It::exists; _ = It::absent; _ = It::version; }
fn client__Entry<T: 'static>() { use synod::client::Entry as It; let It::<T> { key: _, value: _, version: _, .. } = any(); }
fn client__Error() { use synod::client::Error as It; let It { .. } = any(); _ = It::kind; _ = It::is_definite; _ = It::fault_code; _ = It::request_id; }
fn client__ErrorKind() { use synod::client::ErrorKind as It; { use synod::client::ErrorKind::*; } if let It::OutcomeUnknown { .. } = any() {} if let It::Unavailable { .. } = any() {} if let It::InvalidInput { .. } = any() {} if let It::WrongType { .. } = any() {} if let It::PermissionDenied { .. } = any() {} if let It::NotFound { .. } = any() {} if let It::AlreadyExists { .. } = any() {} if let It::Conflict { .. } = any() {} if let It::Expired { .. } = any() {} if let It::Retired { .. } = any() {} if let It::LimitExceeded { .. } = any() {} if let It::HistoryLost { .. } = any() {} if let It::OtherCluster { .. } = any() {} if let It::Rejected { .. } = any() {} }
fn client__EventualPost() { use synod::client::EventualPost as It; let It { id: _, text: _, .. } = any(); }
fn client__FileInfo() { use synod::client::FileInfo as It; let It { name: _, lines: _, bytes: _, .. } = any(); }
fn client__KeyEvent<T: 'static>() { use synod::client::KeyEvent as It; let It::<T> { key: _, value: _, revision: _, .. } = any(); }
fn client__Listing<T: 'static>() { use synod::client::Listing as It; let It::<T> { entries: _, revision: _, .. } = any(); }
fn client__Lock() { use synod::client::Lock as It; let It { .. } = any(); _ = It::token; _ = It::fenced; _ = It::valid_for; _ = It::release; }
fn client__Operation__put<T: Serialize + 'static>() { use synod::client::Operation as It; _ = It::put::<T>(any(), any()); }
fn client__Operation() { use synod::client::Operation as It; let It { .. } = any(); _ = It::get; _ = It::delete; _ = It::delete_prefix; _ = It::increment; _ = It::append_to_file; _ = It::post; }
fn client__Post() { use synod::client::Post as It; let It { id: _, text: _, .. } = any(); }
fn client__PostEvent() { use synod::client::PostEvent as It; let It { id: _, text: _, revision: _, .. } = any(); }
use synod::client::Result as _;
fn client__Session__put<T: Serialize + 'static>() { use synod::client::Session as It; _ = It::put::<T>(any(), any(), any()); }
fn client__Session() { use synod::client::Session as It; let It { .. } = any(); _ = It::id; _ = It::valid_for; _ = It::close; }
fn client__Transaction() { use synod::client::Transaction as It; let It { .. } = any(); _ = It::new; _ = It::when; _ = It::then; _ = It::otherwise; }
fn client__Watch<E: 'static>() { use synod::client::Watch as It; let It::<E> { .. } = any(); }
fn client__Written() { use synod::client::Written as It; let It { version: _, revision: _, .. } = any(); }
use synod::guide::algorithms as _;
use synod::guide::code as _;
use synod::guide::kubernetes as _;
use synod::guide::rust as _;
use synod::guide::troubleshooting as _;
fn node__status__Snapshot() { use synod::node::status::Snapshot as It; let It { instance_bytes: _, pinned_instances: _, retired_prefixes: _, are_files_paused: _, problems: _, .. } = any(); }
fn node__status__StrongStatus() { use synod::node::status::StrongStatus as It; let It { textbook: _, coordinator: _, messages: _, .. } = any(); }
fn protocol__Record() { use synod::protocol::Record as It; if let It::Retire { prefix: _, .. } = any() {} if let It::Delete { instances: _, .. } = any() {} }
fn protocol__bully__Bully() { use synod::protocol::bully::Bully as It; _ = It::mark_alive; }
fn protocol__bully__MessageCounts() { use synod::protocol::bully::MessageCounts as It; let It { election: _, ok: _, won: _, .. } = any(); }
fn protocol__durable__Durable() { use synod::protocol::durable::Durable as It; let It { retired: _, .. } = any(); }
fn protocol__eventual__board__Board() { use synod::protocol::eventual::board::Board as It; _ = It::durable; }
use synod::protocol::faults::RETIRED as _;
fn protocol__host__Host() { use synod::protocol::host::Host as It; _ = It::recovery_status; }
fn protocol__host__Problem() { use synod::protocol::host::Problem as It; let It { name: _, what: _, peers: _, refuses: _, .. } = any(); _ = It::LOG_DIVERGED; _ = It::INSTANCES_DIVERGED; _ = It::RIVAL_CLUSTER; _ = It::NOT_ADMITTED; _ = It::STALE_ADDRESS; }
fn protocol__log__Log() { use synod::protocol::log::Log as It; _ = It::notify_committed; _ = It::broadcast_committed; _ = It::incomplete_epoch; _ = It::durable; }
fn protocol__log__members__Change() { use synod::protocol::log::members::Change as It; if let It::Update { node: _, address: _, .. } = any() {} }
fn protocol__log__members__ChangeRefusal() { use synod::protocol::log::members::ChangeRefusal as It; if let It::NoMajority { .. } = any() {} }
fn protocol__paxos__Message() { use synod::protocol::paxos::Message as It; if let It::Chosen { instance: _, ballot: _, hash: _, .. } = any() {} if let It::Query { instance: _, tag: _, has_learned: _, .. } = any() {} if let It::Report { instance: _, tag: _, accepted: _, .. } = any() {} if let It::Retired { prefix: _, .. } = any() {} }
fn protocol__paxos__Outcome() { use synod::protocol::paxos::Outcome as It; if let It::OverByteLimit { .. } = any() {} if let It::Retired { .. } = any() {} if let It::Undecided { .. } = any() {} }
fn protocol__paxos__Paxos() { use synod::protocol::paxos::Paxos as It; _ = It::used_instances; _ = It::byte_usage; _ = It::retired; _ = It::cached_state; }
fn protocol__paxos__archive__Source<X: synod::protocol::paxos::archive::Source>() { use synod::protocol::paxos::archive::Source as It; _ = <X as It>::contains; }
fn protocol__paxos__learner__Answer() { use synod::protocol::paxos::learner::Answer as It; let It { hashes: _, .. } = any(); }
fn protocol__paxos__learner__Ask() { use synod::protocol::paxos::learner::Ask as It; let It { hashes: _, .. } = any(); }
fn protocol__paxos__limit__ByteUsage() { use synod::protocol::paxos::limit::ByteUsage as It; let It { used: _, limit: _, .. } = any(); _ = It::nearly_full; _ = It::alarm; }
fn protocol__paxos__methods__DecidedOptions() { use synod::protocol::paxos::methods::DecidedOptions as It; let It { read: _, wait_ms: _, deadline_ms: _, i8: _, .. } = any(); }
use synod::protocol::paxos::retirement as _;
use synod::protocol::paxos::retirement::MAX_PREFIXES as _;
fn protocol__paxos__retirement__Prefixes() { use synod::protocol::paxos::retirement::Prefixes as It; let It { .. } = any(); _ = It::covering; _ = It::iter; }
fn protocol__recovery__Identity() { use synod::protocol::recovery::Identity as It; let It { progress: _, is_lab: _, .. } = any(); }
fn protocol__recovery__Message() { use synod::protocol::recovery::Message as It; if let It::Probe { life: _, is_listed: _, .. } = any() {} if let It::Present { life: _, serves: _, is_listed: _, .. } = any() {} if let It::Refused { life: _, is_duplicate: _, .. } = any() {} if let It::Compare { digests: _, .. } = any() {} if let It::Compared { verdict: _, .. } = any() {} }
fn protocol__recovery__Recovery() { use synod::protocol::recovery::Recovery as It; _ = It::durable; _ = It::has_enough_responses; _ = It::set_restart_count; _ = It::is_lost; }
fn protocol__recovery__message__Digests() { use synod::protocol::recovery::message::Digests as It; let It { .. } = any(); }
fn protocol__recovery__message__Inquiry() { use synod::protocol::recovery::message::Inquiry as It; let It { is_forced: _, .. } = any(); }
fn protocol__recovery__message__InquiryResponse() { use synod::protocol::recovery::message::InquiryResponse as It; let It { is_salvaged: _, retired: _, .. } = any(); }
fn protocol__recovery__message__Message() { use synod::protocol::recovery::message::Message as It; if let It::Probe { life: _, is_listed: _, .. } = any() {} if let It::Present { life: _, serves: _, is_listed: _, .. } = any() {} if let It::Refused { life: _, is_duplicate: _, .. } = any() {} if let It::Compare { digests: _, .. } = any() {} if let It::Compared { verdict: _, .. } = any() {} }
fn protocol__recovery__message__Verdict() { use synod::protocol::recovery::message::Verdict as It; let It { .. } = any(); }
fn protocol__register__Register() { use synod::protocol::register::Register as It; _ = It::durable; }
fn protocol__service__Services() { use synod::protocol::service::Services as It; _ = It::retired; }
fn protocol__service__command__Action() { use synod::protocol::service::command::Action as It; if let It::InstanceByteLimit { bytes: _, instances: _, limits: _, history: _, .. } = any() {} if let It::Retire { prefix: _, .. } = any() {} }
fn protocol__service__reply__Refusal() { use synod::protocol::service::reply::Refusal as It; if let It::TooManyRetired { .. } = any() {} }
fn protocol__service__reply__Resource() { use synod::protocol::service::reply::Resource as It; if let It::InstanceBytes { .. } = any() {} }
fn protocol__strong__status__StrongStatus() { use synod::protocol::strong::status::StrongStatus as It; let It { textbook: _, coordinator: _, messages: _, .. } = any(); }
fn protocol__tpc__Tpc() { use synod::protocol::tpc::Tpc as It; _ = It::durable; }
fn protocol__tpc__methods__Lost() { use synod::protocol::tpc::methods::Lost as It; let It { state_lost: _, accounts: _, .. } = any(); }
fn rpc__node__Status() { use synod::rpc::node::Status as It; let It { instance_bytes: _, problems: _, data_dir: _, seal_dir: _, .. } = any(); _ = It::instance_alarms; }
fn rpc__wire__Envelope() { use synod::rpc::wire::Envelope as It; let It { progress: _, lab: _, .. } = any(); }
fn server__DecidedFormat() { use synod::server::DecidedFormat as It; { use synod::server::DecidedFormat::*; } if let It::Unchanged { .. } = any() {} if let It::Files { .. } = any() {} if let It::Journal { .. } = any() {} if let It::Auto { .. } = any() {} }
fn server__Node() { use synod::server::Node as It; _ = It::start_with_format; _ = It::drain; }
}

// What only the first release has. Some inherent methods of that release are now trait methods, so this module imports
// the traits. `paths_2ffe049_omitted.txt` lists the paths that fa7ad32 removed without an equivalent.
mod release_2ffe049 {
use super::*;
use synod::protocol::registry::{Protocol as _, Steps as _, memory::Memory as _};
fn history__Op() { use synod::history::Op as It; _ = It::text; }
fn lab__trace__Header() { use synod::lab::trace::Header as It; _ = It::options; }
fn lab__trace__about__About__text<I0: Into<Cow<'static, str>> + 'static>() { use synod::lab::trace::about::About as It; _ = It::text(any::<I0>()); }
fn lab__trace__about__About__named<I1: Into<Cow<'static, str>> + 'static>() { use synod::lab::trace::about::About as It; _ = It::named(any(), any::<I1>()); }
fn lab__trace__about__About() { use synod::lab::trace::about::About as It; let It { name: _, instance: _, ballot: _, value: _, accepted: _, promised: _, counter: _, entries: _, committed: _, call: _, entry: _, stamp: _, note: _, .. } = any(); _ = It::message; _ = It::wish; _ = It::record; _ = It::news; _ = It::facts; }
fn lab__trace__ring__Ring__record<I3: FnOnce() -> synod::lab::trace::about::About + 'static>() { use synod::lab::trace::ring::Ring as It; _ = It::record(any(), any(), any(), any::<I3>()); }
fn node__Node() { use synod::node::Node as It; let It { .. } = any(); _ = It::start; _ = It::address; _ = It::has_ended; _ = It::stop; }
fn node__Settings() { use synod::node::Settings as It; let It { id: _, members: _, join: _, data: _, lab: _, trace: _, access: _, tls: _, calling: _, paxos: _, strong: _, .. } = any(); }
fn protocol__eventual__Eventual() { use synod::protocol::eventual::Eventual as It; _ = It::new; _ = It::meet; _ = It::on_message; _ = It::on_tick; _ = It::check_invariants; }
fn protocol__eventual__memory__Memory() { use synod::protocol::eventual::memory::Memory as It; _ = It::apply; }
fn protocol__host__Host() { use synod::protocol::host::Host as It; _ = It::eventual; _ = It::eventual_mut; _ = It::register; _ = It::register_mut; _ = It::overlay; _ = It::overlay_mut; }
fn protocol__overlay__Memory() { use synod::protocol::overlay::Memory as It; _ = It::apply; }
fn protocol__overlay__Overlay() { use synod::protocol::overlay::Overlay as It; _ = It::new; _ = It::is_blank; _ = It::meet; _ = It::on_message; _ = It::on_tick; _ = It::disconnected; _ = It::abandon; }
fn protocol__register__Register() { use synod::protocol::register::Register as It; _ = It::new; _ = It::on_message; _ = It::on_tick; _ = It::abandon; _ = It::check_invariants; }
fn protocol__register__memory__Memory() { use synod::protocol::register::memory::Memory as It; _ = It::apply; }
use synod::rpc::answers as _;
fn rpc__answers__ClockRow() { use synod::rpc::answers::ClockRow as It; let It { lamport: _, vector: _, .. } = any(); }
fn rpc__answers__Decided() { use synod::rpc::answers::Decided as It; let It { decided: _, value: _, ballot: _, .. } = any(); }
fn rpc__answers__FaultRow() { use synod::rpc::answers::FaultRow as It; let It { code: _, name: _, definite: _, meaning: _, .. } = any(); }
fn rpc__answers__GateRow() { use synod::rpc::answers::GateRow as It; let It { method: _, to: _, held: _, .. } = any(); }
fn rpc__answers__Held() { use synod::rpc::answers::Held as It; let It { held: _, .. } = any(); }
fn rpc__answers__InstanceRow() { use synod::rpc::answers::InstanceRow as It; let It { instance: _, decided: _, proposing_ballot: _, promised_ballot: _, accepted_ballot: _, accepted_value: _, ballot: _, value: _, .. } = any(); }
fn rpc__answers__Member() { use synod::rpc::answers::Member as It; let It { node: _, address: _, .. } = any(); }
fn rpc__answers__Proposed() { use synod::rpc::answers::Proposed as It; let It { instance: _, value: _, outcome: _, ballot: _, attempts: _, message: _, .. } = any(); }
fn rpc__answers__Restarted() { use synod::rpc::answers::Restarted as It; let It { generation: _, message: _, .. } = any(); }
fn rpc__answers__Status() { use synod::rpc::answers::Status as It; let It { node: _, address: _, members: _, founders: _, mode: _, generation: _, uptime_ms: _, disk: _, instances: _, counters: _, log: _, clock: _, .. } = any(); }
fn rpc__answers__Version() { use synod::rpc::answers::Version as It; let It { synod: _, protocol: _, process: _, .. } = any(); }
fn rpc__answers__Whose() { use synod::rpc::answers::Whose as It; { use synod::rpc::answers::Whose::*; } if let It::Yours { .. } = any() {} if let It::Anothers { .. } = any() {} }
use synod::rpc::door as _;
fn rpc__door__Door() { use synod::rpc::door::Door as It; let It { .. } = any(); _ = It::local_addr; _ = It::connections; _ = It::close; }
fn rpc__door__Headers() { use synod::rpc::door::Headers as It; let It { .. } = any(); _ = It::value; }
fn rpc__door__Options() { use synod::rpc::door::Options as It; let It { max_connections: _, head_deadline: _, body_deadline: _, write_deadline: _, idle_timeout: _, max_head_bytes: _, max_headers: _, max_body_bytes: _, allowed_hosts: _, loopback_only: _, tls: _, .. } = any(); }
fn rpc__door__Promise() { use synod::rpc::door::Promise as It; let It { .. } = any(); _ = It::keep; }
fn rpc__door__Reply__xml<I0: Into<Vec<u8>> + 'static>() { use synod::rpc::door::Reply as It; _ = It::xml(any::<I0>()); }
fn rpc__door__Reply__text<I0: Into<StatusCode> + 'static, I1: Into<String> + 'static>() { use synod::rpc::door::Reply as It; _ = It::text(any::<I0>(), any::<I1>()); }
fn rpc__door__Reply__new<I0: Into<StatusCode> + 'static, I2: Into<Vec<u8>> + 'static>() { use synod::rpc::door::Reply as It; _ = It::new(any::<I0>(), any(), any::<I2>()); }
fn rpc__door__Reply() { use synod::rpc::door::Reply as It; let It { status: _, content_type: _, body: _, .. } = any(); _ = It::stream; _ = It::with_header; _ = It::has_header; }
fn rpc__door__Request() { use synod::rpc::door::Request as It; let It { method: _, path: _, query: _, headers: _, body: _, peer: _, .. } = any(); _ = It::promise; }
fn rpc__door__Service<X: synod::rpc::door::Service>() { use synod::rpc::door::Service as It; _ = <X as It>::answer; _ = <X as It>::takes; }
fn rpc__door__Stream<X: synod::rpc::door::Stream>() { use synod::rpc::door::Stream as It; _ = <X as It>::next; }
fn rpc__door__TlsError() { use synod::rpc::door::TlsError as It; { use synod::rpc::door::TlsError::*; } if let It::Unreadable { path: _, source: _, .. } = any() {} if let It::Damaged { path: _, source: _, .. } = any() {} if let It::Missing { path: _, what: _, begins: _, .. } = any() {} if let It::Unusable { certificates: _, key: _, source: _, .. } = any() {} if let It::Authority { path: _, source: _, .. } = any() {} }
use synod::rpc::door::server_config as _;
use synod::rpc::faults as _;
use synod::rpc::faults::APART as _;
use synod::rpc::faults::BAD_OPTION as _;
use synod::rpc::faults::CHANGING as _;
use synod::rpc::faults::COMPARE as _;
use synod::rpc::faults::DISK_FULL as _;
use synod::rpc::faults::EXISTS as _;
use synod::rpc::faults::FAULTS as _;
use synod::rpc::faults::FENCED as _;
use synod::rpc::faults::FORBIDDEN as _;
use synod::rpc::faults::FORGOTTEN as _;
use synod::rpc::faults::FULL as _;
fn rpc__faults__FaultKind__fault<I1: Into<String> + 'static>() { use synod::rpc::faults::FaultKind as It; _ = It::fault(any(), any::<I1>()); }
fn rpc__faults__FaultKind() { use synod::rpc::faults::FaultKind as It; let It { code: _, name: _, definite: _, meaning: _, .. } = any(); _ = It::of_code; }
use synod::rpc::faults::HALF_WRITTEN as _;
use synod::rpc::faults::IGNORED as _;
use synod::rpc::faults::KEY_TOO_LONG as _;
use synod::rpc::faults::MEMBER as _;
use synod::rpc::faults::MEMBER_COUNT as _;
use synod::rpc::faults::NEWCOMER_SILENT as _;
use synod::rpc::faults::NOT_A_LAB as _;
use synod::rpc::faults::NOT_CONFIRMED as _;
use synod::rpc::faults::NOT_FOUND as _;
use synod::rpc::faults::NOT_HOLDER as _;
use synod::rpc::faults::NOT_NOW as _;
use synod::rpc::faults::NOT_REACHED as _;
use synod::rpc::faults::NO_KEY as _;
use synod::rpc::faults::NO_LINK as _;
use synod::rpc::faults::NO_MEMBER as _;
use synod::rpc::faults::OVERLAY_FULL as _;
use synod::rpc::faults::PREEMPTED as _;
use synod::rpc::faults::RESTARTED as _;
use synod::rpc::faults::REUSED as _;
use synod::rpc::faults::STOPPED as _;
use synod::rpc::faults::SUPERSEDED as _;
use synod::rpc::faults::TOO_LARGE as _;
use synod::rpc::faults::UNAVAILABLE as _;
use synod::rpc::faults::UNKNOWN as _;
fn rpc__methods__ProposeOptions() { use synod::rpc::methods::ProposeOptions as It; let It { deadline_ms: _, impatient: _, ballot_ms: _, .. } = any(); }
use synod::rpc::overlay as _;
fn rpc__overlay__FingerRow() { use synod::rpc::overlay::FingerRow as It; let It { position: _, exponent: _, start: _, node: _, at: _, .. } = any(); }
fn rpc__overlay__KeyAnswer() { use synod::rpc::overlay::KeyAnswer as It; let It { found: _, value: _, hops: _, copies: _, messages: _, .. } = any(); }
fn rpc__overlay__OverlayOptions() { use synod::rpc::overlay::OverlayOptions as It; let It { deadline_ms: _, .. } = any(); }
fn rpc__overlay__OwnRow() { use synod::rpc::overlay::OwnRow as It; let It { position: _, predecessor: _, successors: _, .. } = any(); }
fn rpc__overlay__PointRow() { use synod::rpc::overlay::PointRow as It; let It { position: _, node: _, .. } = any(); }
fn rpc__overlay__RingAnswer() { use synod::rpc::overlay::RingAnswer as It; let It { state: _, keys: _, points: _, own: _, .. } = any(); }
use synod::rpc::peers::TIMEOUT as _;
use synod::rpc::strong as _;
fn rpc__strong__ChangeOptions() { use synod::rpc::strong::ChangeOptions as It; let It { deadline_ms: _, .. } = any(); }
fn rpc__strong__Consistency() { use synod::rpc::strong::Consistency as It; { use synod::rpc::strong::Consistency::*; } if let It::Linearizable { .. } = any() {} if let It::Local { .. } = any() {} }
fn rpc__strong__ReadOptions() { use synod::rpc::strong::ReadOptions as It; let It { read: _, deadline_ms: _, after: _, limit: _, newest: _, .. } = any(); }
fn rpc__strong__WriteOptions() { use synod::rpc::strong::WriteOptions as It; let It { request: _, token: _, lock: _, deadline_ms: _, .. } = any(); }
use synod::rpc::strong::answers as _;
fn rpc__strong__answers__EventRow() { use synod::rpc::strong::answers::EventRow as It; let It { what: _, epoch: _, counter: _, key: _, value: _, version: _, .. } = any(); }
fn rpc__strong__answers__FileAnswer() { use synod::rpc::strong::answers::FileAnswer as It; let It { name: _, text: _, lines: _, epoch: _, counter: _, freshness: _, .. } = any(); }
fn rpc__strong__answers__FileRow() { use synod::rpc::strong::answers::FileRow as It; let It { name: _, lines: _, bytes: _, epoch: _, counter: _, .. } = any(); }
fn rpc__strong__answers__Freshness() { use synod::rpc::strong::answers::Freshness as It; let It { applied: _, behind: _, .. } = any(); }
fn rpc__strong__answers__Got() { use synod::rpc::strong::answers::Got as It; let It { found: _, value: _, version: _, epoch: _, counter: _, freshness: _, .. } = any(); }
fn rpc__strong__answers__History() { use synod::rpc::strong::answers::History as It; let It { lines: _, next: _, .. } = any(); }
fn rpc__strong__answers__KeyRow() { use synod::rpc::strong::answers::KeyRow as It; let It { key: _, value: _, version: _, .. } = any(); }
use synod::rpc::strong::answers::LeaderAnswer as _;
fn rpc__strong__answers__Listed() { use synod::rpc::strong::answers::Listed as It; let It { entries: _, more: _, freshness: _, .. } = any(); }
fn rpc__strong__answers__LockAnswer() { use synod::rpc::strong::answers::LockAnswer as It; let It { granted: _, token: _, position: _, .. } = any(); }
fn rpc__strong__answers__LockRow() { use synod::rpc::strong::answers::LockRow as It; let It { name: _, owner: _, token: _, expires_in_ms: _, queue: _, .. } = any(); }
fn rpc__strong__answers__MembersAnswer() { use synod::rpc::strong::answers::MembersAnswer as It; let It { members: _, changing: _, freshness: _, .. } = any(); }
fn rpc__strong__answers__OutcomeAnswer() { use synod::rpc::strong::answers::OutcomeAnswer as It; let It { applied: _, answer: _, fault_code: _, fault_string: _, last: _, .. } = any(); }
fn rpc__strong__answers__PostRow() { use synod::rpc::strong::answers::PostRow as It; let It { id: _, text: _, author: _, epoch: _, counter: _, .. } = any(); }
fn rpc__strong__answers__Watched() { use synod::rpc::strong::answers::Watched as It; let It { events: _, next: _, .. } = any(); }
fn rpc__strong__answers__Wrote() { use synod::rpc::strong::answers::Wrote as It; let It { id: _, version: _, released: _, epoch: _, counter: _, message: _, .. } = any(); }
use synod::rpc::text as _;
use synod::rpc::text::shown as _;
use synod::rpc::text::shown_value as _;
use synod::rpc::weak as _;
fn rpc__weak__ListOptions() { use synod::rpc::weak::ListOptions as It; let It { after: _, limit: _, newest: _, .. } = any(); }
fn rpc__weak__RegisterOptions() { use synod::rpc::weak::RegisterOptions as It; let It { deadline_ms: _, .. } = any(); }
use synod::rpc::weak::answers as _;
fn rpc__weak__answers__BoardStatus() { use synod::rpc::weak::answers::BoardStatus as It; let It { clock: _, versions: _, digest: _, posts: _, tombstones: _, pending: _, changes: _, astray: _, .. } = any(); }
fn rpc__weak__answers__EntryRow() { use synod::rpc::weak::answers::EntryRow as It; let It { id: _, text: _, author: _, clock: _, server: _, .. } = any(); }
fn rpc__weak__answers__EventRow() { use synod::rpc::weak::answers::EventRow as It; let It { what: _, counter: _, entry: _, .. } = any(); }
fn rpc__weak__answers__Quorum() { use synod::rpc::weak::answers::Quorum as It; let It { read: _, write: _, nodes: _, intersect: _, .. } = any(); }
fn rpc__weak__answers__ReadAnswer() { use synod::rpc::weak::answers::ReadAnswer as It; let It { found: _, value: _, timestamp: _, .. } = any(); }
fn rpc__weak__answers__Watched() { use synod::rpc::weak::answers::Watched as It; let It { events: _, next: _, .. } = any(); }
fn rpc__weak__answers__Written() { use synod::rpc::weak::answers::Written as It; let It { timestamp: _, .. } = any(); }
fn rpc__wire__Answer() { use synod::rpc::wire::Answer as It; let It { promised: _, accepted: _, committed: _, promised_ballot: _, accepted_ballot: _, accepted_value: _, learned: _, generation: _, ignored: _, late_ms: _, .. } = any(); }
use synod::rpc::wire::MAX_VALUE_BYTES as _;
use synod::service as _;
fn service__RestoreError() { use synod::service::RestoreError as It; { use synod::service::RestoreError::*; } if let It::Version { .. } = any() {} if let It::Content { 0: _, .. } = any() {} if let It::Damaged { found: _, expected: _, .. } = any() {} }
fn service__Services() { use synod::service::Services as It; let It { .. } = any(); _ = It::with_limits; _ = It::apply; _ = It::applied; _ = It::time_ms; _ = It::next_deadline; _ = It::limits; _ = It::kv_get; _ = It::kv_list; _ = It::kv_watch; _ = It::board_list; _ = It::board_newest; _ = It::board_watch; _ = It::file_read; _ = It::files_list; _ = It::files_history; _ = It::locks_list; _ = It::outcome; _ = It::state_hash; _ = It::snapshot; _ = It::restore; _ = It::restore_with_limits; }
use synod::service::board as _;
fn service__board__BoardChange() { use synod::service::board::BoardChange as It; { use synod::service::board::BoardChange::*; } if let It::Posted { 0: _, .. } = any() {} if let It::Modified { 0: _, .. } = any() {} if let It::Deleted { .. } = any() {} }
fn service__board__BoardEvent() { use synod::service::board::BoardEvent as It; let It { id: _, change: _, author: _, .. } = any(); }
fn service__board__Post() { use synod::service::board::Post as It; let It { text: _, author: _, at: _, .. } = any(); }
use synod::service::command as _;
fn service__command__Action() { use synod::service::command::Action as It; { use synod::service::command::Action::*; } if let It::KvPut { key: _, value: _, fence: _, .. } = any() {} if let It::KvDelete { key: _, fence: _, .. } = any() {} if let It::KvCas { key: _, version: _, value: _, fence: _, .. } = any() {} if let It::BoardPost { text: _, .. } = any() {} if let It::BoardModify { id: _, text: _, .. } = any() {} if let It::BoardDelete { id: _, .. } = any() {} if let It::FileCreate { name: _, fence: _, .. } = any() {} if let It::FileAppend { name: _, text: _, fence: _, .. } = any() {} if let It::FileDelete { name: _, fence: _, .. } = any() {} if let It::LockAcquire { name: _, owner: _, ttl_ms: _, wait_ms: _, .. } = any() {} if let It::LockRenew { name: _, owner: _, token: _, ttl_ms: _, .. } = any() {} if let It::LockRelease { name: _, owner: _, token: _, .. } = any() {} if let It::Expire { .. } = any() {} }
fn service__command__Command() { use synod::service::command::Command as It; let It { request: _, time_ms: _, author: _, action: _, .. } = any(); _ = It::encode; _ = It::decode; _ = It::check; }
fn service__command__Fence() { use synod::service::command::Fence as It; let It { token: _, lock: _, .. } = any(); }
fn service__command__Malformed() { use synod::service::command::Malformed as It; { use synod::service::command::Malformed::*; } if let It::Version { found: _, .. } = any() {} if let It::Content { 0: _, .. } = any() {} if let It::Trailing { 0: _, .. } = any() {} }
fn service__command__RequestKey() { use synod::service::command::RequestKey as It; let It { client: _, sequence: _, .. } = any(); }
use synod::service::command::VERSION as _;
use synod::service::command::stamp as _;
use synod::service::files as _;
fn service__files__FileChange() { use synod::service::files::FileChange as It; { use synod::service::files::FileChange::*; } if let It::Created { .. } = any() {} if let It::Appended { 0: _, .. } = any() {} if let It::Deleted { .. } = any() {} }
fn service__files__FileEvent() { use synod::service::files::FileEvent as It; let It { name: _, change: _, .. } = any(); _ = It::command; }
fn service__files__FileInfo() { use synod::service::files::FileInfo as It; let It { lines: _, bytes: _, created: _, changed: _, .. } = any(); }
fn service__files__FileText() { use synod::service::files::FileText as It; let It { info: _, lines: _, .. } = any(); _ = It::text; }
use synod::service::journal as _;
fn service__journal__Watched<E: 'static>() { use synod::service::journal::Watched as It; let It::<E> { events: _, next: _, .. } = any(); }
use synod::service::kv as _;
fn service__kv__KvChange() { use synod::service::kv::KvChange as It; { use synod::service::kv::KvChange::*; } if let It::Put { 0: _, .. } = any() {} if let It::Deleted { .. } = any() {} }
fn service__kv__KvEntry() { use synod::service::kv::KvEntry as It; let It { value: _, version: _, at: _, .. } = any(); }
fn service__kv__KvEvent() { use synod::service::kv::KvEvent as It; let It { key: _, change: _, version: _, .. } = any(); }
fn service__kv__Page<T: 'static>() { use synod::service::kv::Page as It; let It::<T> { entries: _, more: _, .. } = any(); }
use synod::service::limits as _;
fn service__limits__Limits() { use synod::service::limits::Limits as It; let It { name_bytes: _, key_bytes: _, text_bytes: _, posts: _, board_bytes: _, files: _, file_bytes: _, files_bytes: _, locks: _, waiters: _, lock_ms: _, clients: _, clients_bytes: _, events: _, events_bytes: _, .. } = any(); _ = It::LINE; _ = It::PAGE_BYTES; }
use synod::service::locks as _;
fn service__locks__LockInfo() { use synod::service::locks::LockInfo as It; let It { name: _, owner: _, token: _, expires_ms: _, at: _, queue: _, .. } = any(); }
use synod::service::reply as _;
fn service__reply__Notice() { use synod::service::reply::Notice as It; { use synod::service::reply::Notice::*; } if let It::Kv { key: _, .. } = any() {} if let It::Board { .. } = any() {} if let It::Lock { name: _, owner: _, standing: _, .. } = any() {} }
fn service__reply__Outcome() { use synod::service::reply::Outcome as It; { use synod::service::reply::Outcome::*; } if let It::Applied { at: _, reply: _, .. } = any() {} if let It::Superseded { last: _, .. } = any() {} if let It::NotApplied { last: _, .. } = any() {} }
fn service__reply__Position() { use synod::service::reply::Position as It; let It { epoch: _, counter: _, .. } = any(); }
fn service__reply__Refusal() { use synod::service::reply::Refusal as It; { use synod::service::reply::Refusal::*; } if let It::Malformed { .. } = any() {} if let It::Compare { key: _, wanted: _, current: _, .. } = any() {} if let It::NoPost { id: _, .. } = any() {} if let It::FileExists { name: _, .. } = any() {} if let It::NoFile { name: _, .. } = any() {} if let It::TokenOld { token: _, lock: _, newest: _, .. } = any() {} if let It::NotHolder { name: _, owner: _, holder: _, .. } = any() {} if let It::Superseded { client: _, sequence: _, last: _, .. } = any() {} if let It::Reused { client: _, sequence: _, .. } = any() {} if let It::TooLarge { what: _, bytes: _, most: _, .. } = any() {} if let It::BadName { what: _, .. } = any() {} if let It::BadTime { what: _, ms: _, least: _, most: _, .. } = any() {} if let It::Full { what: _, most: _, .. } = any() {} if let It::Forgotten { since: _, oldest: _, .. } = any() {} if let It::NoRoom { .. } = any() {} }
fn service__reply__Reply() { use synod::service::reply::Reply as It; { use synod::service::reply::Reply::*; } if let It::Ticked { .. } = any() {} if let It::Put { at: _, version: _, .. } = any() {} if let It::Deleted { at: _, version: _, .. } = any() {} if let It::Board { at: _, id: _, .. } = any() {} if let It::File { at: _, change: _, .. } = any() {} if let It::Lock { at: _, standing: _, .. } = any() {} if let It::Released { at: _, .. } = any() {} if let It::Refused { 0: _, .. } = any() {} if let It::Members { at: _, .. } = any() {} _ = It::encode; _ = It::decode; _ = It::position; }
fn service__reply__Resource() { use synod::service::reply::Resource as It; { use synod::service::reply::Resource::*; } if let It::Client { .. } = any() {} if let It::Key { .. } = any() {} if let It::Value { .. } = any() {} if let It::Post { .. } = any() {} if let It::File { .. } = any() {} if let It::Line { .. } = any() {} if let It::Lock { .. } = any() {} if let It::Owner { .. } = any() {} if let It::Ttl { .. } = any() {} if let It::Wait { .. } = any() {} if let It::Keys { .. } = any() {} if let It::KvBytes { .. } = any() {} if let It::Posts { .. } = any() {} if let It::BoardBytes { .. } = any() {} if let It::Files { .. } = any() {} if let It::FileBytes { .. } = any() {} if let It::FilesBytes { .. } = any() {} if let It::Locks { .. } = any() {} if let It::Waiters { .. } = any() {} }
fn service__reply__Standing() { use synod::service::reply::Standing as It; { use synod::service::reply::Standing::*; } if let It::Held { token: _, expires_ms: _, .. } = any() {} if let It::Queued { position: _, .. } = any() {} if let It::Without { .. } = any() {} }
use synod::service::sessions as _;
fn sim__trace__Header() { use synod::sim::trace::Header as It; _ = It::options; }
}

mod release_5aef14b {
use super::*;
fn client__Bytes() { use synod::client::Bytes as It; let It { 0: _, .. } = any(); }
fn client__Client__call<P: Serialize + 'static, T: DeserializeOwned + 'static>() { use synod::client::Client as It; _ = It::call::<P, T>(any(), any(), any()); }
fn client__Client__put_many<K: AsRef<str> + 'static, T: Serialize + 'static, I1: IntoIterator<Item = (K, T, )> + 'static>() { use synod::client::Client as It; _ = It::put_many::<K, T>(any(), any::<I1>()); }
fn client__Client__propose_many<K: AsRef<str> + 'static, T: Serialize + DeserializeOwned + 'static, I1: IntoIterator<Item = (K, T, )> + 'static>() { use synod::client::Client as It; _ = It::propose_many::<K, T>(any(), any::<I1>()); }
fn client__Client() { use synod::client::Client as It; _ = It::cancel_on; }
fn client__ErrorKind() { use synod::client::ErrorKind as It; if let It::Cancelled { .. } = any() {} }
fn client__Lock() { use synod::client::Lock as It; _ = It::wait_until_lost; }
fn client__Session() { use synod::client::Session as It; _ = It::wait_until_lost; }
fn client__Watch<E: 'static>() { use synod::client::Watch as It; _ = It::<E>::next_timeout; }
use synod::compat as _;
fn node__status__RecoveryStatus() { use synod::node::status::RecoveryStatus as It; let It { has_state: _, holds: _, fetching: _, previous_acceptors: _, .. } = any(); }
fn protocol__ask__ClientRequest() { use synod::protocol::ask::ClientRequest as It; { use synod::protocol::ask::ClientRequest::*; } if let It::Propose { 0: _, .. } = any() {} if let It::Command { command: _, keyed: _, .. } = any() {} if let It::Change { 0: _, .. } = any() {} if let It::Read { .. } = any() {} if let It::ReadWithin { 0: _, .. } = any() {} if let It::Renew { sessions: _, caller: _, .. } = any() {} if let It::Registered { 0: _, .. } = any() {} _ = It::disk_full_result; }
fn protocol__ask__ClientResult() { use synod::protocol::ask::ClientResult as It; { use synod::protocol::ask::ClientResult::*; } if let It::Chosen { 0: _, .. } = any() {} if let It::Applied { result: _, entry: _, .. } = any() {} if let It::Readable { 0: _, .. } = any() {} if let It::Registered { 0: _, .. } = any() {} _ = It::withheld; }
fn protocol__bully__Heartbeat() { use synod::protocol::bully::Heartbeat as It; let It { quiet: _, .. } = any(); }
fn protocol__host__Host() { use synod::protocol::host::Host as It; _ = It::report_instance; }
fn protocol__log__EpochStart() { use synod::protocol::log::EpochStart as It; let It { accepted: _, length: _, start: _, .. } = any(); }
fn protocol__log__LogSummary() { use synod::protocol::log::LogSummary as It; let It { accepted: _, length: _, committed: _, .. } = any(); }
fn protocol__paxos__Paxos() { use synod::protocol::paxos::Paxos as It; _ = It::report_instance; }
fn protocol__recovery__Survivor() { use synod::protocol::recovery::Survivor as It; let It { intact_acceptor: _, epoch: _, entry: _, instances: _, registers: _, .. } = any(); _ = It::RANKING; _ = It::rank; _ = It::running; _ = It::stopped; }
fn protocol__recovery__message__InquiryResponse() { use synod::protocol::recovery::message::InquiryResponse as It; let It { is_new_to_board: _, .. } = any(); }
fn protocol__strong__Replica__new<I1: Into<synod::protocol::log::members::Membership> + 'static>() { use synod::protocol::strong::Replica as It; _ = It::new(any(), any::<I1>(), any(), any(), any()); }
fn protocol__strong__Replica() { use synod::protocol::strong::Replica as It; let It { .. } = any(); _ = It::command; _ = It::change; _ = It::read; _ = It::read_within; _ = It::forget; _ = It::waiting; _ = It::returned_commands; _ = It::is_learner; _ = It::on_message; _ = It::on_tick; _ = It::set_clock; _ = It::flush; _ = It::disconnected; _ = It::elect; _ = It::is_member; _ = It::take_due; _ = It::snapshot_written; _ = It::give_snapshot_up; _ = It::transfer; _ = It::retire; _ = It::take_changes; _ = It::leader; _ = It::bully; _ = It::log; _ = It::services; _ = It::behind_ms; _ = It::applied; _ = It::check_invariants; }
}

mod release_57fec12 {
use super::*;
fn api__Restarted() { use synod::api::Restarted as It; let It { restarted: _, unreached: _, .. } = any(); }
fn api__TracePage() { use synod::api::TracePage as It; let It { started_us: _, .. } = any(); }
fn client__Watch__on_connection<E: 'static, I1: Fn(bool) -> () + Send + Sync + 'static>() { use synod::client::Watch as It; _ = It::<E>::on_connection(any(), any::<I1>()); }
fn node__status__Snapshot() { use synod::node::status::Snapshot as It; let It { has_copies: _, .. } = any(); }
fn protocol__eventual__message__Tell() { use synod::protocol::eventual::message::Tell as It; let It { newcomer: _, .. } = any(); }
fn protocol__eventual__methods__Stamp() { use synod::protocol::eventual::methods::Stamp as It; let It { clock: _, server: _, .. } = any(); }
fn protocol__host__Survivor() { use synod::protocol::host::Survivor as It; let It { intact_acceptor: _, epoch: _, entry: _, instances: _, registers: _, .. } = any(); _ = It::RANKING; _ = It::rank; _ = It::running; _ = It::stopped; }
use synod::protocol::quorum::needed as _;
fn protocol__recovery__message__Page() { use synod::protocol::recovery::message::Page as It; if let It::Keys { rows: _, more: _, .. } = any() {} }
fn protocol__register__methods__Timestamp() { use synod::protocol::register::methods::Timestamp as It; let It { counter: _, node: _, .. } = any(); }
fn protocol__service__calls__Wrote() { use synod::protocol::service::calls::Wrote as It; let It { id: _, version: _, value: _, released: _, deleted: _, epoch: _, counter: _, message: _, knows: _, warning: _, .. } = any(); }
fn protocol__strong__Failure() { use synod::protocol::strong::Failure as It; if let It::Overloaded { .. } = any() {} }
fn protocol__strong__methods__BackupChunk() { use synod::protocol::strong::methods::BackupChunk as It; let It { epoch: _, counter: _, generation: _, rows: _, next: _, .. } = any(); }
fn protocol__strong__methods__MessageCounts() { use synod::protocol::strong::methods::MessageCounts as It; let It { election: _, ok: _, won: _, .. } = any(); }
fn protocol__strong__methods__StrongStatus() { use synod::protocol::strong::methods::StrongStatus as It; let It { leader: _, epoch: _, state: _, eligible: _, hears: _, member: _, learner: _, votes: _, length: _, committed: _, applied: _, snapshot: _, state_hash: _, waiting: _, kv: _, instance_limit: _, has_data: _, textbook: _, coordinator: _, messages: _, .. } = any(); }
fn protocol__tpc__methods__Done() { use synod::protocol::tpc::methods::Done as It; let It { id: _, silent: _, .. } = any(); }
fn protocol__tpc__methods__TransactionId() { use synod::protocol::tpc::methods::TransactionId as It; let It { coordinator: _, counter: _, .. } = any(); }
fn rpc__lab__TracePage() { use synod::rpc::lab::TracePage as It; let It { started_us: _, .. } = any(); }
fn rpc__node__Restarted() { use synod::rpc::node::Restarted as It; let It { restarted: _, unreached: _, .. } = any(); }
fn server__DecidedFormat() { use synod::server::DecidedFormat as It; if let It::Journal1 { .. } = any() {} if let It::Journal2 { .. } = any() {} }
fn sim__manual__FlightView() { use synod::sim::manual::FlightView as It; let It { kind: _, value: _, .. } = any(); }
}
