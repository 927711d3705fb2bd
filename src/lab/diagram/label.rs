//! Determines how a diagram shows an event: its label, its colour, and the vote that it represents.

use super::{Mark, Tone};
use crate::explain::printable;
use crate::names::Names;
use crate::trace::{Event, Kind};

/// The description of one event.
pub(super) struct Description<'a> {
    /// The short label.
    pub(super) label: String,
    pub(super) tone: Tone,
    /// Whether the event belongs to single-decree Paxos, or to a node's start and stop.
    pub(super) is_single_decree: bool,
    /// Whether a picture can omit it without losing anything important.
    pub(super) is_noise: bool,
    /// See [`super::Row::is_key`].
    pub(super) is_key: bool,
    /// The symbol to draw for a local event; `None` for a message.
    pub(super) mark: Option<Mark>,
    /// The vote that the event expresses: promise or acceptance, the instance, and the ballot.
    pub(super) vote: Option<(&'static str, &'a str, &'a str)>,
}

pub(super) fn describe<'a>(event: &'a Event, names: &Names) -> Description<'a> {
    let name = event.name.as_deref().unwrap_or_default();
    let facts = &event.about;
    let ballot = names.relabel(facts.ballot.as_deref().unwrap_or_default());
    let value = facts.value.as_deref().map(short).unwrap_or_default();
    let described = |label: String, tone| plain(label, tone, facts.instance.is_some());
    let vote = |what| vote(event, what);
    let is_key = matches!(name, "propose" | "Answered" | "Coordinates" | "lock.grant");
    let marked = |label: String, tone, mark| Description { mark: Some(mark), is_key, ..described(label, tone) };
    let lifecycle = |label: String, mark| Description { is_single_decree: true, ..marked(label, Tone::Plain, mark) };
    match (event.kind, name) {
        (Kind::Save | Kind::Note, "Promise") => {
            Description { vote: vote("promised"), ..marked(format!("promises {ballot}"), Tone::Promise, Mark::Other) }
        }
        (Kind::Save, "log.promise") => {
            Description { vote: vote("promised"), ..described(String::new(), Tone::Promise) }
        }
        (Kind::Save | Kind::Note, "Accept") => {
            Description { vote: vote("accepted"), mark: Some(Mark::Other), ..message(event, names, &ballot, &value) }
        }
        (Kind::Tell, "Proposing") => marked(format!("starts ballot {ballot}"), Tone::Prepare, Mark::Begins),
        (Kind::Tell, "Decided") => marked(format!("learns {value} is chosen"), Tone::Commit, Mark::Knows),
        (Kind::Tell, "Answered") => {
            let outcome = facts.note.as_deref().and_then(|note| note.split_once(": ")).map_or("", |(_, word)| word);
            let what = if value.is_empty() { outcome.to_owned() } else { value };
            Description {
                is_single_decree: true,
                ..marked(format!("responds to client: {what}"), Tone::Plain, Mark::Answers)
            }
        }
        (Kind::Tell, "Coordinates") => marked(format!("leads, epoch {ballot}"), Tone::Election, Mark::Knows),
        (Kind::Tell, "Follows") => {
            let leader = event.ballot().map_or_else(|| "a new leader".to_owned(), |(_, node)| names.node(node));
            marked(format!("follows {leader}"), Tone::Election, Mark::Other)
        }
        (Kind::Tell, "Looks") => marked("loses its leader".to_owned(), Tone::Election, Mark::Other),
        (Kind::Tell, "Stands") => marked("starts an election".to_owned(), Tone::Election, Mark::Begins),
        (Kind::Call, "propose") => marked(format!("client proposes {value}"), Tone::Plain, Mark::Asked),
        (Kind::Call, "request") => {
            marked(format!("request: {}", short(facts.note.as_deref().unwrap_or_default())), Tone::Plain, Mark::Asked)
        }
        (Kind::Tell, "Promise") => marked(format!("promises {ballot}"), Tone::Promise, Mark::Other),
        (Kind::Tell, "Reject") => Description { mark: Some(Mark::Other), ..message(event, names, &ballot, &value) },
        (Kind::Tell, "lock.request") => marked(printable(&event.text), Tone::Prepare, Mark::Asked),
        (Kind::Tell, "lock.grant") => marked(printable(&event.text), Tone::Commit, Mark::Answers),
        (Kind::Tell, "lock.release") => marked(printable(&event.text), Tone::Plain, Mark::Asked),
        // A scenario's caption is used as the label without being shortened.
        (Kind::Phase, _) if event.tick.is_none() => lifecycle(printable(&event.text), Mark::Other),
        (Kind::Start, _) => lifecycle("starts".to_owned(), Mark::Starts),
        (Kind::Crash, _) => lifecycle("crashes".to_owned(), Mark::Crashes),
        (Kind::Quarantine, _) => lifecycle("detects disk corruption".to_owned(), Mark::Crashes),
        (Kind::Pause, _) => lifecycle("is paused".to_owned(), Mark::Other),
        (Kind::Resume, _) => lifecycle("resumes".to_owned(), Mark::Other),
        (Kind::Tell, "Restarted") => lifecycle("is reset".to_owned(), Mark::Other),
        (Kind::Cut | Kind::Mend | Kind::Phase | Kind::Violation, _) => lifecycle(short(&event.text), Mark::Other),
        (Kind::Send | Kind::Receive | Kind::Lose | Kind::Hold, _) => message(event, names, &ballot, &value),
        _ => described(String::new(), Tone::Plain),
    }
}

fn vote<'a>(event: &'a Event, what: &'static str) -> Option<(&'static str, &'a str, &'a str)> {
    Some((what, event.about.instance.as_deref().unwrap_or("the log"), event.about.ballot.as_deref()?))
}

/// Describes the event of a message: its send, receipt, loss or hold.
fn message<'a>(event: &'a Event, names: &Names, ballot: &str, value: &str) -> Description<'a> {
    let name = event.name.as_deref().unwrap_or_default();
    let facts = &event.about;
    let described = |label: String, tone| plain(label, tone, facts.instance.is_some());
    let vote = |what| vote(event, what);
    let bare = |tone| described(format!("{name} {ballot}").trim_end().to_owned(), tone);
    match name {
        "Prepare" => bare(Tone::Prepare),
        "Promise" => {
            let label = match &facts.accepted {
                Some(accepted) => format!("Promise {ballot}: {value} in {}", names.relabel(accepted)),
                None => format!("Promise {ballot}"),
            };
            Description { vote: vote("promised"), is_key: facts.accepted.is_some(), ..described(label, Tone::Promise) }
        }
        "Accept" => described(format!("Accept {ballot} {value}").trim_end().to_owned(), Tone::Accept),
        "Accepted" => Description { vote: vote("accepted"), ..bare(Tone::Accepted) },
        "Reject" => {
            let promised = names.relabel(facts.promised.as_deref().unwrap_or("a higher one"));
            described(format!("Reject {ballot}: promised {promised}"), Tone::Reject)
        }
        "Commit" => described(format!("Commit {ballot} {value}").trim_end().to_owned(), Tone::Commit),
        // No node waits for these responses, and no result depends on them.
        "Committed" | "Learn" | "Learned" => Description { is_noise: true, ..bare(Tone::Plain) },
        _ => describe_other_message(event, names, ballot, value),
    }
}

/// Describes a message of any protocol but single-decree Paxos, such as the election or the log.
fn describe_other_message<'a>(event: &'a Event, names: &Names, epoch: &str, value: &str) -> Description<'a> {
    let (facts, name) = (&event.about, event.name.as_deref().unwrap_or_default());
    let last = facts.counter.unwrap_or_default();
    let note = facts.note.as_deref().unwrap_or_default();
    let timestamp = || names.relabel(note.rsplit(' ').next().unwrap_or_default());
    let (label, tone) = match name {
        "bully.election" | "textbook.election" => ("Election".to_owned(), Tone::Election),
        "textbook.ok" => ("OK".to_owned(), Tone::Election),
        "bully.answer" if facts.ballot.is_some() => ("I still have a leader".to_owned(), Tone::Election),
        "bully.answer" if note.starts_with("ok") => ("OK".to_owned(), Tone::Election),
        "bully.answer" => ("No objection".to_owned(), Tone::Election),
        "bully.coordinator" | "textbook.won" => ("I won".to_owned(), Tone::Election),
        "bully.resign" => ("I resign".to_owned(), Tone::Election),
        "log.prepare" => (format!("Prepare epoch {epoch}"), Tone::Prepare),
        "log.promise" => (format!("Promise epoch {epoch}"), Tone::Promise),
        "log.reject" => (format!("Reject epoch {epoch}"), Tone::Reject),
        "log.accept" => match facts.entries {
            Some(0) | None => (format!("Committed up to {}", facts.committed.unwrap_or_default()), Tone::Commit),
            Some(1) => (format!("Accept entry {last}"), Tone::Accept),
            Some(entries) => (format!("Accept entries {}–{last}", last.saturating_sub(entries - 1)), Tone::Accept),
        },
        "log.accepted" if facts.counter.is_none() => ("needs to catch up".to_owned(), Tone::Plain),
        "log.accepted" => (format!("Accepted up to {last}"), Tone::Accepted),
        "log.forward" => ("forwards a write".to_owned(), Tone::Plain),
        "log.answer" => ("write result".to_owned(), Tone::Plain),
        "log.read" => ("requests read index".to_owned(), Tone::Plain),
        "log.renew" => ("renews sessions".to_owned(), Tone::Plain),
        "log.confirm" => ("Am I still the leader?".to_owned(), Tone::Prepare),
        "log.confirmed" => ("You still lead".to_owned(), Tone::Promise),
        "log.readable" => ("read index".to_owned(), Tone::Plain),
        "log.fetch" => (format!("fetch entries after {last}"), Tone::Prepare),
        "log.fetched" => (format!("entries up to {last}"), Tone::Promise),
        "log.change" => ("forwards a membership change".to_owned(), Tone::Plain),
        "log.unchanged" => ("rejects the membership change".to_owned(), Tone::Reject),
        "log.transfer" => ("requests leadership transfer".to_owned(), Tone::Election),
        "log.lead" => ("transfers leadership".to_owned(), Tone::Election),
        "Elsewhere" => ("stale generation".to_owned(), Tone::Plain),
        "eventual.spread" => (update(note, &names.relabel(facts.stamp.as_deref().unwrap_or_default())), Tone::Accept),
        "eventual.ask" => ("requests missing updates".to_owned(), Tone::Prepare),
        "eventual.tell" if facts.entries == Some(1) => ("sends 1 missed update".to_owned(), Tone::Promise),
        "eventual.tell" => (format!("sends {} missed updates", facts.entries.unwrap_or_default()), Tone::Promise),
        "register.query" => (format!("Query {}", short(note)), Tone::Prepare),
        "register.held" if facts.value.is_none() => ("has no value".to_owned(), Tone::Promise),
        "register.held" => (format!("has {value}, timestamp {}", timestamp()), Tone::Promise),
        "register.store" => (format!("Store {value}, timestamp {}", timestamp()), Tone::Accept),
        "register.stored" => (format!("Stored {}", timestamp()), Tone::Accepted),
        "tpc.prepare" => (format!("Prepare {}", short(note)), Tone::Prepare),
        "tpc.vote" => (format!("Vote {}", short(note)), Tone::Promise),
        "tpc.commit" => (format!("Commit {note}"), Tone::Commit),
        "tpc.abort" => (format!("Abort {note}"), Tone::Reject),
        "tpc.acknowledge" => (format!("Acknowledge {note}"), Tone::Accepted),
        "tpc.inquire" => (format!("Outcome of {note}?"), Tone::Plain),
        "dht.find" => ("Who owns this position?".to_owned(), Tone::Prepare),
        "dht.next" => ("names a closer node".to_owned(), Tone::Promise),
        "dht.found" => ("names the owner".to_owned(), Tone::Promise),
        "dht.fetch" | "index.fetch" => (format!("Fetch {}", short(note)), Tone::Prepare),
        "dht.held" | "index.held" => ("returns its copy, if any".to_owned(), Tone::Promise),
        "dht.copies" => (format!("Store {}", short(facts.note.as_deref().unwrap_or("keys"))), Tone::Accept),
        "dht.copied" => ("Stored".to_owned(), Tone::Accepted),
        "flood.query" | "index.ask" => (format!("Who has {}?", short(note)), Tone::Prepare),
        "index.holder" => ("names the holder, if any".to_owned(), Tone::Promise),
        "index.enter" => (format!("I hold {}", short(note)), Tone::Accept),
        "index.entered" => ("Index updated".to_owned(), Tone::Accepted),
        "flood.hit" => ("I have it".to_owned(), Tone::Promise),
        _ => (format!("{name} {epoch}").trim_end().to_owned(), Tone::Plain),
    };
    let promises = name == "log.promise" && facts.note.is_none();
    let vote = vote(event, "promised").filter(|_| promises);
    Description { vote, ..plain(label, tone, facts.instance.is_some()) }
}

/// The label for an update of the eventual board, from a note such as `7.8000 modifies 3.8001: text`.
fn update(note: &str, stamp: &str) -> String {
    match note.split_once(": ") {
        Some((what, text)) if what.ends_with("posted") => format!("Post {} ({stamp})", short(text)),
        Some((_, text)) => format!("Modify to {} ({stamp})", short(text)),
        None => format!("Delete ({stamp})"),
    }
}

/// Builds a description that has only a label and a tone, with no mark and no vote.
const fn plain<'a>(label: String, tone: Tone, is_single_decree: bool) -> Description<'a> {
    Description { label, tone, is_single_decree, is_noise: false, is_key: false, mark: None, vote: None }
}

/// Shortens a value for a label.
fn short(text: &str) -> String {
    const MAX_CHARS: usize = 24;
    let clean = printable(text);
    if clean.chars().count() <= MAX_CHARS {
        return clean;
    }
    clean.chars().take(MAX_CHARS - 1).chain(['…']).collect()
}
