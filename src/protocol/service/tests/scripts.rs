//! Runs the golden scripts in `tests/data/scripts/service`.
//!
//! Two nodes apply every entry, and one of them restores itself from a snapshot after each: both must reach the same
//! state.

use std::fmt::Write as _;

use synod_testkit::scripts::{Args, Fallible, Interpreter, key, pos, word};

use super::Node;
use crate::service::board::BoardChange;
use crate::service::command::{Action, Command, Fence, RequestKey};
use crate::service::kv::KvChange;
use crate::service::kv::limits::KvLimitsChange;
use crate::service::limits::Limits;
use crate::service::reply::{LockStatus, Notice, Outcome, Refusal, Reply};

synod_testkit::scripts! { Replicas::default(), "service":
    board_keeps_the_leaders_order
    clients_are_bounded
    compare_and_set
    exactly_once
    fencing
    files
    kv
    lock_queue
    increments
    limits_of_keys
    locks_expire_with_entries
    watches
}

#[derive(Default)]
struct Replicas {
    node: Node,
    twin: Node,
    time_ms: u64,
    author: u32,
    /// The output of the running command.
    output: String,
}

impl Interpreter for Replicas {
    fn command(&mut self, name: &str, args: &mut Args<'_>) -> Fallible<String> {
        if !self.configure(name, args)? && !self.read(name, args)? {
            self.write(name, args)?;
        }
        Ok(std::mem::take(&mut self.output))
    }
}

impl Replicas {
    /// Runs a script command that configures the test; returns `false` for any other command.
    fn configure(&mut self, name: &str, args: &mut Args<'_>) -> Fallible<bool> {
        match name {
            // limits [clients=N] [events=N]: starts again with these limits
            "limits" => {
                let usual = Limits::default();
                let limits = Limits {
                    clients: key(args, "clients")?.unwrap_or(usual.clients),
                    events: key(args, "events")?.unwrap_or(usual.events),
                    ..usual
                };
                *self = Self { node: Node::new(limits), twin: Node::new(limits), ..Self::default() };
            }
            // time MS: the time that the leader proposes for the following entries
            "time" => self.time_ms = pos(args)?,
            // at NODE: the node that receives the following calls
            "at" => self.author = pos(args)?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Runs a script command that only reads; returns `false` for any other command.
    fn read(&mut self, name: &str, args: &mut Args<'_>) -> Fallible<bool> {
        match name {
            // get KEY
            "get" => match self.node.services.kv_get(word(args)?) {
                Some(entry) => writeln!(self.output, "{} version {} of {}", entry.value, entry.version, entry.at)?,
                None => writeln!(self.output, "not found")?,
            },
            // list [PREFIX] [after=KEY] [limit=N]
            "list" => {
                let prefix = args.next_pos().unwrap_or_default();
                let (after, limit) = (args.take_key("after"), limit(args)?);
                let page = self.node.services.kv_list(prefix, after, limit);
                for (key, entry) in page.entries {
                    writeln!(self.output, "{key} = {} version {}", entry.value, entry.version)?;
                }
                self.print_more(page.more)?;
            }
            // watch PREFIX SINCE [limit=N]
            "watch" => {
                let watched = self.node.services.kv_watch(word(args)?, pos(args)?, limit(args)?);
                self.print_events(watched, |event| match &event.change {
                    KvChange::Put(value) => format!("{} = {value} version {}", event.key, event.version),
                    KvChange::Deleted => format!("{} deleted, version {}", event.key, event.version),
                })?;
            }
            // board [after=ID] [limit=N]
            "board" => {
                let page = self.node.services.board_list(key(args, "after")?.unwrap_or(0), limit(args)?);
                for (id, post) in page.entries {
                    writeln!(self.output, "{id}: '{}' by {} at {}", post.text, post.author, post.at)?;
                }
                self.print_more(page.more)?;
            }
            // board-watch SINCE [limit=N]
            "board-watch" => {
                let watched = self.node.services.board_watch(pos(args)?, limit(args)?);
                self.print_events(watched, |event| match &event.change {
                    BoardChange::Posted(text) => format!("{} posted '{text}' by {}", event.id, event.author),
                    BoardChange::Modified(text) => format!("{} modified '{text}' by {}", event.id, event.author),
                    BoardChange::Deleted => format!("{} deleted by {}", event.id, event.author),
                })?;
            }
            // read FILE
            "read" => match self.node.services.file_read(word(args)?) {
                Ok(file) => writeln!(self.output, "{:?}", file.text())?,
                Err(refusal) => writeln!(self.output, "refused: {refusal}")?,
            },
            "files" => {
                for (name, info) in self.node.services.files_list() {
                    let (lines, bytes) = (info.lines, info.bytes);
                    writeln!(self.output, "{name}: {lines} lines, {bytes} bytes, {}, {}", info.created, info.changed)?;
                }
            }
            // history [SINCE] [limit=N]
            "history" => {
                let since = args.next_pos().map(str::parse).transpose()?;
                match self.node.services.files_history(since, limit(args)?) {
                    Ok(history) => {
                        for (at, event) in history.events {
                            writeln!(self.output, "{} {at}", escape(&event.command()))?;
                        }
                    }
                    Err(refusal) => writeln!(self.output, "refused: {refusal}")?,
                }
            }
            "locks" => {
                for info in self.node.services.locks_list() {
                    let queue =
                        if info.queue.is_empty() { String::new() } else { format!(", then {}", info.queue.join(", ")) };
                    let (name, owner, token, until) = (info.name, info.owner, info.token, info.expires_ms);
                    writeln!(self.output, "{name}: {owner} with token {token} until {until}{queue}")?;
                }
            }
            "deadline" => match self.node.services.next_deadline() {
                Some(time_ms) => writeln!(self.output, "{time_ms}")?,
                None => writeln!(self.output, "none")?,
            },
            // outcome CLIENT/SEQUENCE
            "outcome" => {
                let (client, sequence) = request(word(args)?)?;
                let text = match self.node.services.outcome(&RequestKey { client, sequence }) {
                    Outcome::Applied { at, reply } => format!("applied at {at}: {}", show_reply(&reply)),
                    Outcome::Superseded { last } => format!("superseded by {last}"),
                    Outcome::NotApplied { last: Some(last) } => format!("not applied; {last} was"),
                    Outcome::NotApplied { last: None } => "not applied".to_owned(),
                    Outcome::AppliedEarlier { last } => format!("applied before {last}"),
                    Outcome::Evicted | Outcome::Untracked => "unknown".to_owned(),
                };
                writeln!(self.output, "{text}")?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Applies a write as a log entry: COMMAND [request=CLIENT/SEQUENCE] [token=N [lock=NAME]]
    fn write(&mut self, name: &str, args: &mut Args<'_>) -> Fallible {
        let request = args.take_key("request").map(request).transpose()?;
        let request = request.map(|(client, sequence)| RequestKey { client, sequence });
        let action = action(name, args)?;
        let bytes = Command { request, time_ms: self.time_ms, author: self.author, action }.encode();
        let reply = self.node.apply(&bytes);
        writeln!(self.output, "{}", show_reply(&reply))?;
        for notice in &self.node.notices {
            match notice {
                Notice::Kv { key } => writeln!(self.output, "→ kv {key}")?,
                Notice::Board => writeln!(self.output, "→ board")?,
                // Not printed, because the replies already show a change of holders.
                Notice::Holders { .. } => {}
                Notice::Lock { name, owner, standing } => {
                    writeln!(self.output, "→ lock {name}, {owner}: {}", show_status(*standing))?;
                }
            }
        }
        if self.twin.apply(&bytes) != reply {
            return Err("the twin answers something else".into());
        }
        self.twin.restore_snapshot();
        if self.twin.services.state_hash() != self.node.services.state_hash() {
            return Err("the twin came to another state".into());
        }
        Ok(())
    }

    fn print_more(&mut self, more: bool) -> Fallible {
        if more {
            writeln!(self.output, "…")?;
        }
        Ok(())
    }

    fn print_events<E>(
        &mut self,
        watched: Result<crate::service::journal::Watched<E>, Refusal>,
        describe: impl Fn(&E) -> String,
    ) -> Fallible {
        match watched {
            Ok(watched) => {
                for (at, event) in &watched.events {
                    writeln!(self.output, "{at}: {}", describe(event))?;
                }
                writeln!(self.output, "next {}", watched.next)?;
            }
            Err(refusal) => writeln!(self.output, "refused: {refusal}")?,
        }
        Ok(())
    }
}

fn action<'a>(name: &str, args: &mut Args<'a>) -> Fallible<Action<'a>> {
    let lock = args.take_key("lock");
    let token = key(args, "token")?;
    let fence = token.map(|token| Fence { token, lock });
    Ok(match name {
        // put KEY VALUE
        "put" => Action::KvPut { key: word(args)?, value: word(args)?, fence },
        // cas KEY VERSION VALUE
        "cas" => Action::KvCas { key: word(args)?, version: pos(args)?, value: word(args)?, fence },
        // incr KEY BY
        "incr" => Action::KvIncr { key: word(args)?, by: pos(args)?, fence },
        // del KEY
        "del" => Action::KvDelete { key: word(args)?, fence },
        // limit [keys=N] [bytes=N] [value=N]
        "limit" => {
            let change = KvLimitsChange {
                keys: key(args, "keys")?,
                bytes: key(args, "bytes")?,
                value_bytes: key(args, "value")?,
            };
            Action::KvLimit { change }
        }
        // post TEXT
        "post" => Action::BoardPost { text: word(args)? },
        // modify ID TEXT
        "modify" => Action::BoardModify { id: pos(args)?, text: word(args)? },
        // unpost ID
        "unpost" => Action::BoardDelete { id: pos(args)? },
        // create | delete FILE
        "create" => Action::FileCreate { name: word(args)?, fence },
        "delete" => Action::FileDelete { name: word(args)?, fence },
        // append FILE TEXT
        "append" => Action::FileAppend { name: word(args)?, text: word(args)?, fence },
        // acquire LOCK OWNER TTL WAIT
        "acquire" => {
            let (name, owner) = (word(args)?, word(args)?);
            Action::LockAcquire { name, owner, ttl_ms: pos(args)?, wait_ms: pos(args)? }
        }
        // renew LOCK OWNER [token=N] [ttl=MS]
        "renew" => Action::LockRenew { name: word(args)?, owner: word(args)?, token, ttl_ms: key(args, "ttl")? },
        // release LOCK OWNER [token=N]
        "release" => Action::LockRelease { name: word(args)?, owner: word(args)?, token },
        "expire" => Action::Expire,
        _ => return Err(format!("there is no command '{name}'").into()),
    })
}

fn show_reply(reply: &Reply) -> String {
    match reply {
        Reply::Ticked => "time passes".to_owned(),
        Reply::Put { at, version } => format!("version {version} at {at}"),
        Reply::Counted { at, version, value } => format!("{value}, version {version} at {at}"),
        Reply::Deleted { at, version: Some(version) } => format!("version {version} deleted at {at}"),
        Reply::Deleted { at, version: None } => format!("nothing to delete at {at}"),
        Reply::DeletedPrefix { at, count } => format!("{count} deleted at {at}"),
        Reply::Board { at, id } => format!("post {id} at {at}"),
        Reply::File { at, change } => format!("{} at {at}", escape(&change.to_string())),
        Reply::Lock { at, standing } => format!("{} at {at}", show_status(*standing)),
        Reply::Released { at } => format!("released at {at}"),
        Reply::Limited { at } => format!("limited at {at}"),
        Reply::Opened { at } => format!("opened at {at}"),
        Reply::Added { at, id } => format!("item {id} at {at}"),
        Reply::Members { at } | Reply::MemberUnaware { at } => format!("members at {at}"),
        Reply::Txn { at, succeeded, results } => {
            format!("{succeeded} at {at}: {}", results.iter().map(show_reply).collect::<Vec<_>>().join("; "))
        }
        Reply::Got { entry } => format!("got {entry:?}"),
        Reply::Refused(refusal) => format!("refused: {refusal}"),
    }
}

/// Escapes control characters, so that a string fits on one line.
fn escape(text: &str) -> String {
    text.chars()
        .map(|char| if char.is_control() { char.escape_debug().to_string() } else { char.to_string() })
        .collect()
}

fn show_status(standing: LockStatus) -> String {
    match standing {
        LockStatus::Held { token, expires_ms } => format!("held with token {token} until {expires_ms}"),
        LockStatus::Queued { position } => format!("queued in place {position}"),
        LockStatus::Without => "without".to_owned(),
    }
}

fn request(text: &str) -> Fallible<(&str, u64)> {
    let (client, sequence) = text.rsplit_once('/').ok_or("a request is CLIENT/SEQUENCE")?;
    Ok((client, sequence.parse()?))
}

fn limit(args: &mut Args<'_>) -> Fallible<usize> {
    Ok(key(args, "limit")?.unwrap_or(usize::MAX))
}
