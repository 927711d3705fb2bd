//! A small summary of one node's state in all topics.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use synod_protocol::bully::State;
use synod_protocol::eventual::Eventual;
use synod_protocol::host::Host;
use synod_protocol::log::entries::Command;
use synod_protocol::register::Register;
use synod_protocol::service::command::{Action, Command as ServiceCommand};
use synod_protocol::strong::Replica;
use synod_protocol::types::NodeId;
use synod_protocol::values::unambiguous;

use super::{NAME, Topic};
use crate::trace::{Event, Kind, Name};

/// The maximum number of items that the summary keeps of a board, a file or a queue.
const MAX_ITEMS: usize = 5;
const MAX_ENTRIES: u64 = 4;
/// How many entries are searched for the last used objects, and for an earlier copy of a request.
const RECENT_ENTRIES: u64 = 256;
const MAX_CHARS: usize = 60;

/// A node's local state, which may be behind that of the others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeState {
    /// The node's role in the election.
    pub role: Role,
    /// Whether it runs the textbook's election.
    pub textbook: bool,
    /// The coordinator that the node knows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coordinator: Option<u32>,
    /// The coordinator's epoch; absent until a majority has promised it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<String>,
    /// The last posts of the strong board.
    pub board: Vec<Post>,
    /// The last posts of the eventual board.
    pub eventual: Vec<Post>,
    /// The last entries of the log.
    pub entries: Vec<Entry>,
    /// The index of the log's last entry, which may be compacted.
    pub last_index: u64,
    /// The last lines of the file.
    pub file: Vec<String>,
    /// The value and the timestamp of the register.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub register: Option<(String, String)>,
    /// The lock that the view shows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock: Option<Lock>,
    /// The names of the file, the register and the lock above, where they differ from the scenarios' [`NAME`].
    pub names: ObjectNames,
    /// The objects that were last used, unless those are the scenarios' own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_used: Option<Objects>,
    /// In a recorded state: whether the next change is recorded too. Otherwise only the election's part stays valid.
    pub is_watched: bool,
}

/// A file, a register and a lock, as in [`NodeState`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Objects {
    names: ObjectNames,
    file: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    register: Option<(String, String)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lock: Option<Lock>,
}

/// The name of the file, register or lock that a topic shows, by the topic's name.
pub type ObjectNames = BTreeMap<String, String>;

/// A node's role in the election.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The node knows no coordinator.
    #[default]
    Searching,
    /// The node has started an election.
    Candidate,
    /// A node with a higher ID has taken over the election, and this node waits for the result.
    Waiting,
    /// The node follows a coordinator.
    Follower,
    /// The node is the coordinator.
    Coordinator,
}

/// A post on a board.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Post {
    /// The ID assigned by the leader, or `clock.node`. A board is ordered by it.
    pub id: String,
    /// Its text.
    pub text: String,
}

/// An entry of the replicated log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// `(round of the epoch, log index)`. Older traces have only this, without `index` and `epoch`.
    pub position: String,
    /// Its log index.
    #[serde(default)]
    pub index: u64,
    /// The epoch in which it was appended.
    #[serde(default)]
    pub epoch: String,
    /// A description of its command.
    pub command: String,
    /// How far it has come on this node.
    pub progress: Progress,
    /// Whether an earlier entry has the same request ID, so that this one changes nothing.
    #[serde(default)]
    pub is_duplicate: bool,
    /// Whether the entry is a write to a file that was applied, but changed no file.
    #[serde(default)]
    pub is_refused: bool,
}

/// How far a node has processed an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Progress {
    /// The node has stored the entry.
    Accepted,
    /// The node knows that a majority has stored it.
    Committed,
    /// The node has applied it.
    Applied,
}

/// A held lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// The owner that holds it.
    pub holder: String,
    /// The fencing token of the grant.
    pub token: u64,
    /// The owners that wait, in order.
    pub queue: Vec<String>,
}

/// One line of a node's displayed state, such as a post or a log entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Line {
    /// The item's sort key; may be empty.
    pub key: String,
    /// Its text.
    pub text: String,
    /// The item's status text; may be empty.
    pub status: &'static str,
}

impl NodeState {
    /// The present state of a node.
    #[must_use]
    pub fn of(host: &Host) -> Self {
        let mut state = host.strong().map(Self::from_log_state).unwrap_or_default();
        if let Some(eventual) = host.protocol::<Eventual>() {
            let newest = eventual.board().posts(None).rev().take(MAX_ITEMS);
            state.eventual = newest.map(|(id, _, text)| Post { id: id.to_string(), text: short(text) }).collect();
            state.eventual.reverse();
        }
        state.with_objects(host)
    }

    /// Like [`Self::of`], with [`Self::last_used`]. `names` are the objects that were last used, as far as is known.
    pub(super) fn with_last_used(host: &Host, names: &mut ObjectNames) -> Self {
        use Action::{
            FileAppend, FileCreate, FileDelete, LockAcquire, LockRelease, LockShare, LockSteal, LockTake, LockTakeFor,
        };
        let recent = host.strong().into_iter().flat_map(|strong| {
            commands_through(strong, strong.log().durable().length()).filter(|(at, it)| !is_refused(strong, *at, it))
        });
        let used = recent.filter_map(|(_, command)| match command.action {
            FileCreate { name, .. } | FileAppend { name, .. } | FileDelete { name, .. } => Some((Topic::Log, name)),
            LockAcquire { name, .. }
            | LockTake { name, .. }
            | LockTakeFor { name, .. }
            | LockShare { name, .. }
            | LockSteal { name, .. }
            | LockRelease { name, .. } => Some((Topic::Mutex, name)),
            _ => None,
        });
        names.extend(BTreeMap::from_iter(used).into_iter().map(|(topic, name)| (topic.name().into(), name.into())));
        names.retain(|_, name| name != NAME);
        let last_used = (!names.is_empty()).then(|| {
            let Self { file, register, lock, names, .. } =
                Self { names: names.clone(), ..Self::default() }.with_objects(host);
            Objects { names, file, register, lock }
        });
        Self { last_used, ..Self::of(host) }
    }

    fn with_objects(mut self, host: &Host) -> Self {
        let held = host.protocol::<Register>().and_then(|it| it.durable().registers.get(self.object(Topic::Quorum)));
        self.register = held.map(|held| (short(&unambiguous(&held.value)), held.timestamp.to_string()));
        let Some(services) = host.strong().map(Replica::services) else { return self };
        let lines = services.file_read(self.object(Topic::Log)).map(|file| file.lines).unwrap_or_default();
        self.file = lines.iter().rev().take(MAX_ITEMS).rev().map(|line| short(line)).collect();
        self.lock = services.lock(self.object(Topic::Mutex)).first().map(|lock| Lock {
            holder: short(&lock.owner),
            token: lock.token,
            queue: lock.queue.iter().take(MAX_ITEMS).map(|owner| short(owner)).collect(),
        });
        self
    }

    /// The name of the topic's file, register or lock.
    #[must_use]
    pub fn object(&self, topic: Topic) -> &str {
        self.names.get(topic.name()).map_or(NAME, String::as_str)
    }

    /// What the page shows outside a scenario.
    #[must_use]
    pub fn into_last_used(mut self) -> Self {
        let Some(Objects { names, file, register, lock }) = self.last_used.take() else { return self };
        Self { file, register, lock, names, ..self }
    }

    fn from_log_state(strong: &Replica) -> Self {
        let (bully, services) = (strong.bully(), strong.services());
        let status = bully.status();
        let posts = services.board_newest(MAX_ITEMS).entries.into_iter();
        let length = strong.log().durable().length();
        Self {
            role: match status.state {
                State::Looking => Role::Searching,
                State::Won if bully.is_textbook() => Role::Coordinator,
                State::Electing | State::Won => Role::Candidate,
                State::Yielding => Role::Waiting,
                State::Following => Role::Follower,
                // In the textbook's election, a coordinator keeps its epoch while it is a candidate again.
                State::Coordinating if bully.elected().is_none() => Role::Candidate,
                State::Coordinating => Role::Coordinator,
            },
            textbook: bully.is_textbook(),
            coordinator: bully.elected().map(NodeId::number),
            epoch: status.epoch.map(|epoch| epoch.to_string()),
            board: posts.map(|(id, post)| Post { id: id.to_string(), text: short(&post.text) }).collect(),
            entries: (length.saturating_sub(MAX_ENTRIES - 1)..=length).filter_map(|at| Entry::of(strong, at)).collect(),
            last_index: length,
            ..Self::default()
        }
    }

    /// Extracts the node and its new state from a state-change event; `None` for any other event.
    #[must_use]
    pub fn in_event(event: &Event) -> Option<(u32, Self)> {
        let node = event.node.filter(|_| event.is_a(Kind::Tell, Name::State))?;
        Some((node, serde_json::from_str(event.remark()).ok()?))
    }

    /// Whether it leads the log.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.role == Role::Coordinator && self.epoch.is_some()
    }

    /// The posts of the topic's board; none for the other topics.
    #[must_use]
    pub fn posts(&self, topic: Topic) -> &[Post] {
        match topic {
            Topic::Board => &self.board,
            Topic::Eventual => &self.eventual,
            _ => &[],
        }
    }

    /// One line for each of the last log indexes up to `end`, the end of the longest log, so that all logs line up.
    #[must_use]
    pub fn log_window(&self, end: u64) -> Vec<Line> {
        let start = end.saturating_sub(MAX_ENTRIES) + 1;
        let gap = |index: u64| {
            let (text, status) = match self.last_index {
                last if index <= last => (String::new(), "compacted"),
                last if index == start && last + 1 < start => (format!("ends at #{last}"), "missing"),
                _ => (String::new(), "missing"),
            };
            Line { key: format!("#{index}"), text, status }
        };
        let line =
            |index| self.entries.iter().find(|entry| entry.index == index).map_or_else(|| gap(index), Entry::line);
        (start..=end).map(line).collect()
    }

    /// The node's fields for a topic, by name.
    #[must_use]
    pub fn fields(&self, topic: Topic) -> Vec<(&'static str, Vec<Line>)> {
        let posts = |key: fn(&str) -> String| {
            let line = |post: &Post| Line { key: key(&post.id), text: post.text.clone(), status: "" };
            self.posts(topic).iter().map(line).collect()
        };
        let (register, lock) = (self.register.as_ref(), self.lock.as_ref());
        match topic {
            Topic::Bully => vec![
                ("role", lines([format!("{:?}", self.role).to_lowercase()])),
                ("coordinator", lines(self.coordinator)),
                ("epoch", lines(&self.epoch)),
            ],
            Topic::Board => vec![("posts", posts(|id| format!("#{id}")))],
            Topic::Eventual => vec![("posts", posts(str::to_owned))],
            Topic::Log => vec![("log", self.entries.iter().map(Entry::line).collect()), ("file", lines(&self.file))],
            Topic::Quorum => vec![
                ("value", lines(register.map(|(value, _)| value))),
                ("timestamp", lines(register.map(|(_, timestamp)| timestamp))),
            ],
            Topic::Mutex => vec![
                ("holder", lines(lock.map(|lock| &lock.holder))),
                ("token", lines(lock.map(|lock| lock.token))),
                ("queue", lines(lock.iter().flat_map(|lock| &lock.queue))),
            ],
        }
    }
}

impl Entry {
    fn of(strong: &Replica, index: u64) -> Option<Self> {
        let log = strong.log().durable();
        let entry = log.entries.get(index)?;
        let command = match &entry.command {
            Command::Noop | Command::Identify(_) => "new epoch".to_owned(),
            Command::Members(_) => "new members".to_owned(),
            Command::Service(bytes) => match ServiceCommand::decode(bytes).map(|command| command.action) {
                Ok(Action::FileAppend { text, .. }) => format!("append {}", short(text)),
                Ok(Action::FileCreate { name, .. }) => format!("create {}", short(name)),
                Ok(Action::FileDelete { name, .. }) => format!("delete {}", short(name)),
                Ok(Action::KvPut { key, .. }) => format!("put {}", short(key)),
                Ok(Action::BoardPost { text }) => format!("post {}", short(text)),
                _ => "other write".to_owned(),
            },
        };
        let progress = match index {
            _ if index <= strong.applied() => Progress::Applied,
            _ if index <= log.committed => Progress::Committed,
            _ => Progress::Accepted,
        };
        let position = format!("({}, {index})", entry.epoch.round);
        let request = service_command(&entry.command).and_then(|command| command.request);
        let is_duplicate =
            request.is_some() && commands_through(strong, index - 1).any(|(_, it)| it.request == request);
        let is_refused = service_command(&entry.command).is_some_and(|it| is_refused(strong, index, &it));
        Some(Self { position, index, epoch: entry.epoch.to_string(), command, progress, is_duplicate, is_refused })
    }

    fn line(&self) -> Line {
        let status = match self.progress {
            Progress::Accepted => "accepted",
            Progress::Committed => "committed",
            Progress::Applied if self.is_duplicate => "duplicate",
            Progress::Applied if self.is_refused => "refused",
            Progress::Applied => "applied",
        };
        let key = if self.epoch.is_empty() { self.position.clone() } else { format!("#{} {}", self.index, self.epoch) };
        Line { key, text: self.command.clone(), status }
    }
}

/// The recent commands up to this log index with their indexes, oldest first.
fn commands_through(strong: &Replica, last: u64) -> impl Iterator<Item = (u64, ServiceCommand<'_>)> {
    (last.saturating_sub(RECENT_ENTRIES)..=last)
        .filter_map(|at| Some((at, service_command(&strong.log().durable().entries.get(at)?.command)?)))
}

fn is_refused(strong: &Replica, index: u64, command: &ServiceCommand<'_>) -> bool {
    let changes = || strong.services().files_history(index.checked_sub(1), 1);
    matches!(command.action, Action::FileCreate { .. } | Action::FileAppend { .. } | Action::FileDelete { .. })
        && index <= strong.applied()
        && changes().is_ok_and(|changes| changes.events.iter().all(|(at, _)| at.counter != index))
}

fn service_command(command: &Command) -> Option<ServiceCommand<'_>> {
    if let Command::Service(bytes) = command { ServiceCommand::decode(bytes).ok() } else { None }
}

fn lines(texts: impl IntoIterator<Item = impl ToString>) -> Vec<Line> {
    texts.into_iter().map(|text| Line { text: text.to_string(), ..Line::default() }).collect()
}

fn short(text: &str) -> String {
    let mut chars = text.chars().map(|char| if char.is_control() { '·' } else { char });
    let mut start: String = chars.by_ref().take(MAX_CHARS).collect();
    start.extend(chars.next().map(|_| '…'));
    start
}
