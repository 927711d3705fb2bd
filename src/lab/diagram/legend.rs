//! The legend: the symbols used in a diagram, with their meanings.

use super::{Delivery, Mark, Picture, Row, Tone};

/// A symbol, which each format draws in its own way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Symbol {
    Mark(Mark),
    Message(Delivery),
    /// See [`Row::own_vote`].
    Own,
    /// See [`Row::is_extra_vote`].
    ExtraVote,
    Majority,
}

/// Lists the symbols that occur in the picture, each with its meaning.
pub(super) fn of(picture: &Picture) -> Vec<(Symbol, &'static str)> {
    let elects = picture.rows.iter().any(|row| row.tone == Tone::Election);
    let all = [
        (Symbol::Mark(Mark::Asked), "client request"),
        (Symbol::Mark(Mark::Begins), if elects { "new election or ballot" } else { "new ballot" }),
        (Symbol::Message(Delivery::Arrives), "message"),
        (Symbol::Message(Delivery::Held), "held back"),
        (Symbol::Message(Delivery::Lost), "lost"),
        (Symbol::Message(Delivery::Open), "arrival not recorded"),
        (Symbol::Own, "own vote"),
        (Symbol::Majority, "majority"),
        (Symbol::ExtraVote, "extra vote"),
        (Symbol::Mark(Mark::Knows), if elects { "leads or learns" } else { "learns the value" }),
        (Symbol::Mark(Mark::Answers), "client response"),
        (Symbol::Mark(Mark::Crashes), "crash"),
        (Symbol::Mark(Mark::Starts), "start"),
        (Symbol::Mark(Mark::Other), "other event"),
    ];
    all.into_iter().filter(|(symbol, _)| picture.rows.iter().any(|row| uses(row, *symbol))).collect()
}

fn uses(row: &Row, symbol: Symbol) -> bool {
    match symbol {
        Symbol::Mark(mark) => !row.lanes_with(mark).is_empty(),
        Symbol::Message(delivery) => row.arrows().iter().any(|arrow| arrow.fate == delivery),
        Symbol::Own => row.own_vote().is_some(),
        Symbol::ExtraVote => row.arrows().iter().any(|arrow| row.is_extra_vote(arrow)),
        Symbol::Majority => row.quorum.is_some(),
    }
}
