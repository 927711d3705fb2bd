//! Short captions for the messages of all protocols but single-decree Paxos: what arrives, and the rule behind it.

use super::Context;

impl Context<'_> {
    /// The description and the reason for a row of delivered messages; `None` if its label suffices.
    pub(super) fn caption(&self) -> Option<(String, &'static str)> {
        let (facts, to) = (&self.event.about, self.names.list(&self.to));
        let (epoch, value, last) = (self.number(), self.value(), facts.counter.unwrap_or_default());
        let note = facts.note.as_deref().unwrap_or_default();
        let sends = |what: &str| format!("{} {what} to {to}.", self.subject(&self.from, "send"));
        let asks = |what: &str| format!("{} {to} {what}.", self.subject(&self.from, "ask"));
        let reports = |what: &str| format!("{} {what} to {to}.", self.subject(&self.from, "report"));
        let confirms = |what: &str| format!("{} {what} to {to}.", self.subject(&self.from, "confirm"));
        let labelled = || sends(&self.message());
        Some(match self.name() {
            "textbook.election" => (sends("Election"), "A candidate challenges only the higher IDs."),
            "textbook.ok" => (sends("OK"), "A higher node is alive, so the lower one drops out."),
            "textbook.won" => (labelled(), "No higher node responded, so it is the coordinator."),
            "bully.election" => (sends("Election"), "The most up-to-date log wins; the highest ID breaks a tie."),
            "bully.answer" if facts.ballot.is_some() => (reports("an existing leader"), "A working leader is kept."),
            "bully.answer" if note.starts_with("ok") => (sends("OK"), "A node of higher rank takes over the election."),
            "bully.answer" => (sends("no objection"), "A candidate wins unless a higher rank takes over."),
            "bully.coordinator" => (labelled(), "The winner announces itself to the others."),
            "bully.resign" => (labelled(), "The others can elect a leader without waiting."),
            "log.prepare" => (asks(&format!("to promise epoch {epoch}")), "A winner needs a majority before it leads."),
            "log.promise" => (sends(&format!("a promise for epoch {epoch}")), "A promise shuts out earlier leaders."),
            "log.reject" => (sends(&format!("a rejection of epoch {epoch}")), "A later epoch was already promised."),
            "log.accept" => match facts.entries.unwrap_or_default() {
                0 => (
                    reports(&format!("commit index {}", facts.committed.unwrap_or_default())),
                    "Followers apply only committed entries.",
                ),
                1 => (sends(&format!("entry {last}")), "The leader alone decides the order of entries."),
                count => (sends(&format!("{count} entries")), "A follower receives the entries that it lacks."),
            },
            "log.accepted" if facts.counter.is_none() => (asks("for its log"), "A follower must catch up first."),
            "log.accepted" => (confirms(&format!("entry {last}")), "An entry is committed once a majority stores it."),
            "log.forward" => (sends("a client's write"), "Only the leader appends to the log."),
            "log.answer" => (sends("the write's result"), "The follower passes it on to its client."),
            "log.read" => (asks("for the commit index"), "A read must see every committed write."),
            "log.readable" => (sends("the read index"), "The read waits until that entry is applied."),
            "log.confirm" => (asks("to confirm its leadership"), "A leader can be replaced without noticing."),
            "log.confirmed" => (confirms(&format!("epoch {epoch}")), "A read needs a majority's confirmation."),
            "log.fetch" => (asks(&format!("for the entries after {last}")), ""),
            "log.fetched" => (sends("the missing entries"), ""),
            "eventual.spread" => (labelled(), "A node applies an update first, and spreads it afterwards."),
            "eventual.ask" => (asks("for missed updates"), "Nodes compare their boards periodically."),
            "eventual.tell" => (sends("missed updates"), "Boards with the same updates are equal."),
            "register.query" => (asks("for the register's value"), "Reads and writes first query a read quorum."),
            "register.held" if facts.value.is_none() => (reports("no value"), "No write has reached that copy."),
            "register.held" => (reports(&value), "The value with the highest timestamp is the newest."),
            "register.store" => (asks(&format!("to store {value}")), "A node keeps the higher timestamp."),
            "register.stored" => (confirms("the write"), "A write is complete once a write quorum confirms it."),
            "tpc.prepare" => (asks("to prepare the transfer"), "Phase 1: every participant must vote."),
            "tpc.vote" => (labelled(), "One no aborts; a yes locks the account until the decision."),
            "tpc.commit" => (sends("Commit"), "Phase 2: all participants voted yes."),
            "tpc.abort" => (sends("Abort"), "Without a yes from everyone, nothing moves."),
            _ => return None,
        })
    }
}
