//! Formats operations, results and objects for reports.

use std::fmt;

use super::{Answer, Change, Element, Kind, Object, Op, Post, Row};

/// Writes the elements of a list with commas between them.
pub(super) fn write_list<T>(
    f: &mut fmt::Formatter<'_>,
    list: &[T],
    write: impl Fn(&mut fmt::Formatter<'_>, &T) -> fmt::Result,
) -> fmt::Result {
    for (at, element) in list.iter().enumerate() {
        f.write_str(if at > 0 { ", " } else { "" })?;
        write(f, element)?;
    }
    Ok(())
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Propose { instance, value } => write!(f, "propose {value:?} in {instance:?}"),
            Self::Decided { instance } => write!(f, "decided {instance:?}"),
            Self::Put { key, value } => write!(f, "kv.put {key:?} {value:?}"),
            Self::Get { key } => write!(f, "kv.get {key:?}"),
            Self::Remove { key } => write!(f, "kv.delete {key:?}"),
            Self::Cas { key, version, value } => write!(f, "kv.cas {key:?} {version} {value:?}"),
            Self::Txn { compare, then, otherwise } => {
                write!(f, "kv.txn if [")?;
                write_list(f, compare, |f, held| match &held.value {
                    Some(value) => write!(f, "{:?} is {value:?}", held.key),
                    None => write!(f, "no {:?}", held.key),
                })?;
                write!(f, "] then [")?;
                write_list(f, then, |f, op| op.fmt(f))?;
                write!(f, "] else [")?;
                write_list(f, otherwise, |f, op| op.fmt(f))?;
                write!(f, "]")
            }
            Self::OpenSession { ttl_ms, .. } => write!(f, "session.open, {ttl_ms} ms"),
            Self::RenewSession { session } => write!(f, "session.renew {session}"),
            Self::CloseSession { session } => write!(f, "session.close {session}"),
            Self::PutFor { session, key, value } => write!(f, "kv.put {key:?} {value:?} for session {session}"),
            Self::EndSession { session } => write!(f, "expiry of session {session}"),
            Self::Lists { read, append } => {
                write!(f, "read {read:?}")?;
                append.iter().try_for_each(|Element { list, element }| write!(f, ", append {element:?} to {list:?}"))
            }
            Self::Watch { prefixes, since } => write!(f, "kv.watch {prefixes:?} after {since}"),
            Self::ListKeys { prefix, at: Some(at) } => write!(f, "kv.list {prefix:?} at {at}"),
            Self::ListKeys { prefix, at: None } => write!(f, "kv.list {prefix:?}"),
            Self::Create { name } => write!(f, "files.create {name:?}"),
            Self::Append { name, text } => write!(f, "files.append {name:?} {text:?}"),
            Self::ReadFile { name } => write!(f, "files.read {name:?}"),
            Self::DeleteFile { name } => write!(f, "files.delete {name:?}"),
            Self::Acquire { name, owner, ttl_ms, shared, holders } => {
                write!(f, "lock.acquire {name:?} for {owner:?}, {ttl_ms} ms{}", if *shared { ", shared" } else { "" })?;
                holders.map_or(Ok(()), |count| write!(f, ", {count} holders"))
            }
            Self::Renew { name, owner, token, ttl_ms } => {
                write!(f, "lock.renew {name:?} for {owner:?} with token {token}, {ttl_ms} ms")
            }
            Self::Release { name, owner, token } => write!(f, "lock.release {name:?} for {owner:?} with token {token}"),
            Self::Enqueue { name, value } => write!(f, "queue.put {name:?} {value:?}"),
            Self::Take { name, ttl_ms } => write!(f, "queue.take {name:?}, {ttl_ms} ms"),
            Self::Acknowledge { name, token } => write!(f, "queue.ack {name:?} with token {token}"),
            Self::Post { text } => write!(f, "board.strong.post {text:?}"),
            Self::Modify { id, text } => write!(f, "board.strong.modify {id:?} {text:?}"),
            Self::DeletePost { id } => write!(f, "board.strong.delete {id:?}"),
            Self::List => write!(f, "board.strong.list"),
            Self::ReadRegister { key } => write!(f, "register.read {key:?}"),
            Self::WriteRegister { key, value } => write!(f, "register.write {key:?} {value:?}"),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Chosen { value } => write!(f, "chosen {value:?}"),
            Self::Undecided => write!(f, "undecided"),
            Self::Done => write!(f, "done"),
            Self::Written { version } => write!(f, "written at version {version}"),
            Self::Found { value, version: Some(version) } => write!(f, "found {value:?} at version {version}"),
            Self::Found { value, version: None } => write!(f, "found {value:?}"),
            Self::Absent => write!(f, "absent"),
            Self::Conflict { version: 0 } => write!(f, "conflict: it does not exist"),
            Self::Conflict { version } => write!(f, "conflict: it is at version {version}"),
            Self::Exists => write!(f, "already exists"),
            Self::Content { text } => write!(f, "content {text:?}"),
            Self::Granted { token } => write!(f, "granted with token {token}"),
            Self::Busy => write!(f, "busy"),
            Self::NotHeld => write!(f, "not held"),
            Self::Taken { item: Post { id, text }, token } => write!(f, "taken {id:?}: {text:?} with token {token}"),
            Self::Posted { id } => write!(f, "posted as {id:?}"),
            Self::Listed { posts } => {
                write!(f, "listed [")?;
                write_list(f, posts, |f, Post { id, text }| write!(f, "{id:?}: {text:?}"))?;
                write!(f, "]")
            }
            Self::Transacted { succeeded, results } => {
                write!(f, "{} [", if *succeeded { "succeeded:" } else { "comparison failed:" })?;
                write_list(f, results, |f, result| result.fmt(f))?;
                write!(f, "]")
            }
            Self::Lists { lists, refused } => {
                let mut parts: Vec<String> = lists.iter().map(|(list, has)| format!("{list:?} has {has:?}")).collect();
                if *refused || parts.is_empty() {
                    parts.push(if *refused { "nothing appended" } else { "done" }.to_owned());
                }
                f.write_str(&parts.join(", "))
            }
            Self::Changed { changes, next } => {
                write!(f, "up to {next} [")?;
                write_list(f, changes, |f, Change { revision, row }| write!(f, "{revision}: {row}"))?;
                write!(f, "]")
            }
            Self::Keys { keys } => {
                write!(f, "[")?;
                write_list(f, keys, |f, row| row.fmt(f))?;
                write!(f, "]")
            }
            Self::Forgotten { oldest } => write!(f, "compacted before {oldest}"),
        }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, value, version } = self;
        match value {
            Some(value) => write!(f, "{key:?} is {value:?} at version {version}"),
            None => write!(f, "{key:?} is deleted at version {version}"),
        }
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            Kind::Decision => write!(f, "instance {:?}", self.name),
            Kind::Key => write!(f, "key {:?}", self.name),
            Kind::Keys => write!(f, "keys {:?}", self.name),
            Kind::File => write!(f, "file {:?}", self.name),
            Kind::Lock => write!(f, "lock {:?}", self.name),
            Kind::Queue => write!(f, "queue {:?}", self.name),
            Kind::Board => write!(f, "the board"),
            Kind::Lists => write!(f, "the lists"),
            Kind::Register => write!(f, "register {:?}", self.name),
            Kind::Changes => write!(f, "the key history"),
        }
    }
}
