//! The words for each event: its label and colour in a diagram, its sentence in a step, and the rule behind it.

use synod_protocol::bully::{Change, Transition};

use crate::diagram::{Mark, Tone};
use crate::explain::call::{Request, Response};
use crate::explain::{plural, printable, quoted};
use crate::names::Names;
use crate::trace::{Detail, Event, Family, Kind, Name, Stance, Update};

pub(crate) struct Words {
    pub(crate) label: String,
    pub(crate) tone: Tone,
    /// The symbol of a local event; `None` for a message, and for an event that is not drawn.
    pub(crate) mark: Option<Mark>,
    pub(crate) sentence: Sentence,
    /// The rule behind the event; may be empty.
    pub(crate) why: &'static str,
}

/// A sentence without its nodes. The examples have the sender A and the receiver B.
pub(crate) enum Sentence {
    /// `A sends "LABEL" to B.` For a local event: `A LABEL.`
    Label,
    /// `A VERBs OBJECT to B.` For a local event: `A VERBs OBJECT.`
    Does(&'static str, String),
    /// `A asks B OBJECT.`
    Requests(String),
    /// `B receives NAME from A OBJECT.`
    Receives(String),
    /// `A client calls A OBJECT.`
    Called(String),
}

impl Words {
    pub(crate) fn of(event: &Event, names: &Names) -> Self {
        let words = match event.kind {
            Kind::Send | Kind::Receive | Kind::Lose | Kind::Hold => message(event, names),
            _ => local(event, names).unwrap_or_else(|| label("")),
        };
        let is_commit = event.name() == Name::LogAccept && event.about.entries.unwrap_or(0) == 0;
        Self { tone: if is_commit { Tone::Commit } else { tone(event.name()) }, ..words }
    }

    fn mark(self, mark: Mark) -> Self {
        Self { mark: Some(mark), ..self }
    }

    fn sentence(self, sentence: Sentence) -> Self {
        Self { sentence, ..self }
    }

    fn does(self, verb: &'static str, object: impl Into<String>) -> Self {
        self.sentence(Sentence::Does(verb, object.into()))
    }

    fn sends(self, object: impl Into<String>) -> Self {
        self.does("send", object)
    }

    fn requests(self, object: impl Into<String>) -> Self {
        self.sentence(Sentence::Requests(object.into()))
    }

    fn why(self, why: &'static str) -> Self {
        Self { why, ..self }
    }
}

fn label(text: impl AsRef<str>) -> Words {
    let label = printable(text.as_ref().trim_end());
    Words { label, tone: Tone::Plain, mark: None, sentence: Sentence::Label, why: "" }
}

/// The colour of the events with this name.
#[must_use]
pub fn tone(name: Name) -> Tone {
    use Name::*;
    match name {
        Proposing | Prepare | LogPrepare | LogConfirm | LogFetch | EventualAsk | RegisterQuery | TpcPrepare
        | DhtFind | DhtFetch | FloodQuery | IndexAsk | IndexFetch | LockRequest => Tone::Prepare,
        Promise | LogPromise | LogConfirmed | LogFetched | EventualTell | RegisterHeld | TpcVote | DhtNext
        | DhtFound | DhtHeld | FloodHit | IndexHolder | IndexHeld => Tone::Promise,
        Accept | LogAccept | EventualSpread | RegisterStore | DhtCopies | IndexEnter => Tone::Accept,
        Accepted | LogAccepted | RegisterStored | TpcAcknowledge | DhtCopied | IndexEntered => Tone::Accepted,
        Reject | LogReject | LogUnchanged | TpcAbort => Tone::Reject,
        Commit | Decided | TpcCommit | LockGrant => Tone::Commit,
        LogTransfer | LogLead => Tone::Election,
        _ if matches!(Family::of(name.as_str()), Family::Role | Family::Bully | Family::Textbook) => Tone::Election,
        _ => Tone::Plain,
    }
}

/// An event's ballot, its value for a label, and its value for a sentence.
fn ballot_and_value(event: &Event, names: &Names) -> (String, String, String) {
    let value = event.about.value.as_deref().unwrap_or_default();
    (names.relabel(event.about.ballot.as_deref().unwrap_or_default()), short(value), quoted(value))
}

fn local(event: &Event, names: &Names) -> Option<Words> {
    let (ballot, value, in_full) = ballot_and_value(event, names);
    let words = match (event.kind, event.name(), event.detail()) {
        (Kind::Tell, _, Detail::Transition(change)) => transition(change, &ballot, names)?,
        (Kind::Call, Name::Propose, _) => label(format!("client proposes {value}"))
            .sentence(Sentence::Called(format!("to propose {in_full}")))
            .mark(Mark::Asked),
        (Kind::Call, Name::Request, _) => label(format!("request: {}", short(event.remark())))
            .sentence(Sentence::Called(format!("to {}", printable(event.remark()))))
            .mark(Mark::Asked),
        (Kind::Call, Name::ClientRequest, _) => {
            let request = Request::of(event)?;
            label(request.label()).sentence(Sentence::Called(format!("with {}", request.name()))).mark(Mark::Asked)
        }
        (Kind::Tell, Name::ClientResponse, _) => label(Response::of(event)?.label()).mark(Mark::Answers),
        (Kind::Tell, Name::Answered, Detail::Response { outcome, .. }) if event.about.value.is_none() => {
            label(format!("responds to client: {outcome}")).mark(Mark::Answers)
        }
        (Kind::Tell, Name::Answered, _) => {
            let why = "A client receives the chosen value, even if it proposed another.";
            label(format!("responds to client: {value}"))
                .does("return", format!("{in_full} to the client"))
                .why(if event.is_overruled() { why } else { "" })
                .mark(Mark::Answers)
        }
        (Kind::Tell, Name::Proposing, _) => label(format!("starts ballot {ballot}"))
            .why("A proposer's own acceptor promises first: that is the first vote.")
            .mark(Mark::Begins),
        (Kind::Save | Kind::Note, Name::Promise, _) => label(format!("promises {ballot}")),
        // A proposer's own acceptance shares the row of its Accept messages.
        (Kind::Save | Kind::Note, Name::Accept, _) if event.ballot().map(|(_, owner)| owner) == event.node => {
            message(event, names)
        }
        (Kind::Save | Kind::Note, Name::Accept, _) => {
            label(format!("accepts {value} in {ballot}")).does("accept", format!("{in_full} in {ballot}"))
        }
        (Kind::Tell, _, Detail::Ignored(reason)) if event.ends_manual_call() => {
            label("ignores the call").does("ignore", format!("the call, because {}", printable(reason)))
        }
        (Kind::Tell, Name::Decided, _) => label(format!("learns {value} is chosen"))
            .does("learn", format!("that {in_full} is chosen"))
            .mark(Mark::Knows),
        (Kind::Tell, Name::Restarted, _) => label("is reset"),
        (Kind::Start, ..) => label("starts").does("start", "").mark(Mark::Starts),
        (Kind::Crash, ..) => label("crashes").why("Only its persistent state survives.").mark(Mark::Crashes),
        (Kind::Quarantine, ..) => label("detects disk corruption").mark(Mark::Crashes),
        (Kind::Pause, ..) => label("is paused"),
        (Kind::Resume, ..) => label("resumes"),
        // A scenario's caption is not shortened.
        (Kind::Phase, ..) if event.tick.is_none() => label(&event.text),
        (Kind::Cut | Kind::Mend | Kind::Phase | Kind::Violation, ..) => label(short(&event.text)),
        _ => return None,
    };
    Some(Words { mark: words.mark.or(Some(Mark::Other)), ..words })
}

fn transition(transition: Transition, epoch: &str, names: &Names) -> Option<Words> {
    let because = transition.cause.map(|cause| format!(", because {}", names.rename(&cause.to_string())));
    let does =
        |text: &str, verb, object: &str| label(text).does(verb, format!("{object}{}", because.unwrap_or_default()));
    Some(match transition.change {
        Change::Looks => does("loses its leader", "lose", "the leader"),
        Change::Stands => does("starts an election", "start", "an election").mark(Mark::Begins),
        Change::Follows => {
            let leader = transition.epoch.map_or_else(|| "a new leader".to_owned(), |it| names.node(it.node.number()));
            does(&format!("follows {leader}"), "follow", &leader)
        }
        Change::Coordinates => does(&format!("leads, epoch {epoch}"), "lead", &format!("in epoch {epoch}"))
            .why("A majority has promised to reject earlier epochs.")
            .mark(Mark::Knows),
        Change::StepsDown => does("steps down", "step", "down"),
        Change::Wins => does("wins", "win", "the election").why(NO_OK).mark(Mark::Knows),
        Change::Withdraws => return None,
    })
}

/// When the default election replaces a leader.
pub const LEADER_RULE: &str = "A leader stays while it reaches a majority, unless a requested election finds a higher rank: a \
                               more up-to-date log, or an equal log and a higher ID.";

const NO_OK: &str = "No higher node responded, so it is the coordinator.";

#[rustfmt::skip]
fn message(event: &Event, names: &Names) -> Words {
    use Name::*;
    let (facts, (ballot, value, in_full)) = (&event.about, ballot_and_value(event, names));
    let [last, entries, committed] = [facts.counter, facts.entries, facts.committed].map(Option::unwrap_or_default);
    let (note, timestamp) = (short(event.remark()), event.timestamp().map(|it| names.ballot(it)).unwrap_or_default());
    let reporting = |what: &str| Sentence::Receives(format!("for {ballot}, reporting {what}"));
    match (event.name(), event.detail()) {
        (Promise, _) => match facts.accepted.as_ref().map(|accepted| names.relabel(accepted)) {
            Some(accepted) => label(format!("Promise {ballot}: {value} in {accepted}"))
                .sentence(reporting(&format!("{in_full} in {accepted}")))
                .why("A proposer cannot determine from one promise whether the reported value is chosen."),
            None => label(format!("Promise {ballot}")).sentence(reporting("nothing"))
                .why("A proposer uses the first majority of promises that it receives."),
        },
        (Accept, _) => label(format!("Accept {ballot} {value}")),
        (Accepted, _) => label(format!("Accepted {ballot}")).sentence(Sentence::Receives(format!("for {ballot}")))
            .why("A proposer needs acceptances from a majority."),
        (Reject, _) => {
            let higher = names.relabel(facts.promised.as_deref().unwrap_or("a higher one"));
            label(format!("Reject {ballot}: promised {higher}")).sentence(reporting(&format!("a promise for {higher}")))
                .why("A proposer whose ballot is rejected can only retry with a higher one.")
        }
        (Commit, _) => label(format!("Commit {ballot} {value}"))
            .why("Acceptors do not see each other's votes, so the proposer announces the chosen value."),

        (TextbookElection, _) => label("Election").sends("Election").why("A candidate challenges only the higher IDs."),
        (TextbookOk, _) => label("OK").sends("OK").why("A higher node is alive, so the lower one drops out."),
        (TextbookWon, _) => label("I won").why(NO_OK),

        (BullyElection, _) => label("Candidacy").does("announce", "a candidacy")
            .why("The most up-to-date log wins; the highest ID breaks a tie."),
        (_, Detail::Stance(Stance::HasLeader)) => label("I still have a leader").does("report", "an existing leader")
            .why(LEADER_RULE),
        (_, Detail::Stance(Stance::TakesOver)) => label("Outranked").does("report", "a higher rank")
            .why("A node of higher rank takes over the election."),
        (_, Detail::Stance(Stance::Yields)) => label("No objection").sends("no objection")
            .why("A candidate wins unless a higher rank takes over."),
        (BullyCoordinator, _) => label(format!("New leader {ballot}")).does("announce", format!("epoch {ballot}"))
            .why("A new leader announces itself to the others."),
        (BullyResign, _) => label("I resign").why("The others can elect a leader without waiting."),

        (LogPrepare, _) => label(format!("Prepare epoch {ballot}")).requests(format!("to promise epoch {ballot}"))
            .why("A winner needs a majority before it leads."),
        (LogPromise, _) => label(format!("Promise epoch {ballot}")).sends(format!("a promise for epoch {ballot}"))
            .why("A promise shuts out earlier leaders."),
        (LogReject, _) => label(format!("Reject epoch {ballot}")).sends(format!("a rejection of epoch {ballot}"))
            .why("A later epoch was already promised."),
        (LogAccept, _) if entries == 0 => label(format!("Committed up to {committed}"))
            .does("report", format!("commit index {committed}")).why("Followers apply only committed entries."),
        (LogAccept, _) if entries == 1 => label(format!("Accept entry {last}")).sends(format!("entry {last}"))
            .why("The leader alone decides the order of entries."),
        (LogAccept, _) => label(format!("Accept entries {}–{last}", last.saturating_sub(entries - 1)))
            .sends(format!("{entries} entries")).why("A follower receives the entries that it lacks."),
        (LogAccepted, _) if facts.counter.is_none() => label("needs to catch up").requests("for its log")
            .why("A follower must catch up first."),
        (LogAccepted, _) => label(format!("Accepted up to {last}")).does("confirm", format!("entry {last}"))
            .why("An entry is committed once a majority stores it."),
        (LogForward, _) => label("forwards a write").sends("a client's write")
            .why("Only the leader appends to the log."),
        (LogAnswer, _) => label("write result").sends("the write's result")
            .why("The follower passes it on to its client."),
        (LogRead, _) => label("requests read index").requests("for the commit index")
            .why("A read must see every committed write."),
        (LogReadable, _) => label("read index").sends("the read index")
            .why("The read waits until that entry is applied."),
        (LogConfirm, _) => label("Am I still the leader?").requests("to confirm its leadership")
            .why("A leader can be replaced without noticing."),
        (LogConfirmed, _) => label("You still lead").does("confirm", format!("epoch {ballot}"))
            .why("A read needs a majority's confirmation."),
        (LogFetch, _) => label(format!("fetch entries after {last}")).requests(format!("for the entries after {last}")),
        (LogFetched, _) => label(format!("entries up to {last}")).sends("the missing entries"),
        (LogRenew, _) => label("renews sessions"),
        (LogChange, _) => label("forwards a membership change"),
        (LogUnchanged, _) => label("rejects the membership change"),
        (LogTransfer, _) => label("requests leadership transfer"),
        (LogLead, _) => label("transfers leadership"),
        (Elsewhere, _) => label("stale generation"),

        (LockRequest, _) => label(format!("Request ({value})")).why("Requests wait in the order of the log."),
        (LockGrant, _) => label(format!("Grant ({value}, token {last})"))
            .why("Each grant has a higher token than the last."),
        (LockRelease, _) => label(format!("Release ({value})")).why("The first client in the queue is next."),

        (EventualSpread, detail) => label(match detail {
            Detail::Update(Update::Post(text)) => format!("Post {} ({timestamp})", short(text)),
            Detail::Update(Update::Modify(text)) => format!("Modify to {} ({timestamp})", short(text)),
            Detail::Update(Update::Delete) => format!("Delete ({timestamp})"),
            _ => format!("Update ({timestamp})"),
        }).why("A node applies an update first, and spreads it afterwards."),
        (EventualAsk, _) => label("requests missing updates").requests("for missed updates")
            .why("Nodes compare their boards periodically."),
        (EventualTell, _) => label(format!("sends {}", plural(entries as usize, "missed update", "missed updates")))
            .sends("missed updates").why("Boards with the same updates are equal."),

        (RegisterQuery, _) => label(format!("Query {note}")).requests("for the register's value")
            .why("Reads and writes first query a read quorum."),
        (RegisterHeld, _) if facts.value.is_none() => label("has no value").does("report", "no value")
            .why("No write has reached an empty copy."),
        (RegisterHeld, _) => label(format!("has {value}, timestamp {timestamp}")).does("report", in_full)
            .why("The value with the highest timestamp is the newest."),
        (RegisterStore, _) => label(format!("Store {value}, timestamp {timestamp}"))
            .requests(format!("to store {in_full}")).why("A node keeps the higher timestamp."),
        (RegisterStored, _) => label(format!("Stored {timestamp}")).does("confirm", "the write")
            .why("A write is complete once a write quorum confirms it."),

        (TpcPrepare, _) => label(format!("Prepare {note}")).requests("to prepare the transfer")
            .why("Phase 1: every participant must vote."),
        (TpcVote, _) => label(format!("Vote {note}")).why("One no aborts; a yes locks the account until the decision."),
        (TpcCommit, _) => label(format!("Commit {note}")).sends("Commit").why("Phase 2: all participants voted yes."),
        (TpcAbort, _) => label(format!("Abort {note}")).sends("Abort")
            .why("Without a yes from everyone, nothing moves."),
        (TpcAcknowledge, _) => label(format!("Acknowledge {note}")),
        (TpcInquire, _) => label(format!("Outcome of {note}?")),

        (DhtFind, _) => label("Who owns this position?"),
        (DhtNext, _) => label("names a closer node"),
        (DhtFound, _) => label("names the owner"),
        (DhtFetch | IndexFetch, _) => label(format!("Fetch {note}")),
        (DhtHeld | IndexHeld, _) => label("returns its copy, if any"),
        (DhtCopies, _) => label(format!("Store {}", if note.is_empty() { "keys" } else { &note })),
        (DhtCopied, _) => label("Stored"),
        (FloodQuery | IndexAsk, _) => label(format!("Who has {note}?")),
        (FloodHit, _) => label("I have it"),
        (IndexHolder, _) => label("names the holder, if any"),
        (IndexEnter, _) => label(format!("I hold {note}")),
        (IndexEntered, _) => label("Index updated"),

        _ => label(format!("{} {ballot}", event.title())),
    }
}

/// Shortens a value for a label.
fn short(text: &str) -> String {
    const MAX_CHARS: usize = 24;
    if text.chars().count() <= MAX_CHARS {
        return text.to_owned();
    }
    text.chars().take(MAX_CHARS - 1).chain(['…']).collect()
}
