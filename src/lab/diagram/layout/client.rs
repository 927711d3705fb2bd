//! Arranges the calls of a client that acts as the proposer.
//!
//! The same request to several nodes shares a row, and so do equal reactions to it, but only while nothing else happens
//! between the calls. Every row therefore ends in a state that the nodes were really in.

use super::{Arrow, Delivery, Layout, Shape};
use crate::names::client_lane;
use crate::trace::Kind;
use crate::words::Words;

impl Layout<'_> {
    /// Adds an event in which a node handles the call that it received at the index `call`.
    pub(super) fn add_to_call(&mut self, at: usize, call: usize, words: &Words) {
        let events = self.events;
        let event = &events[at];
        let client = client_lane(self.nodes, events[call].ballot().unwrap_or_default());
        let (Some(client), Some(node)) = (self.lane(Some(client)), self.lane(event.node)) else { return };
        let arrow = |from, to| Arrow {
            from,
            to,
            fate: Delivery::Arrives,
            times: 1,
            title: event.text.clone(),
            ends: (at, at),
            label: words.label.clone(),
            origin: None,
            is_single_decree: true,
        };
        let row = match (event.kind, words.mark) {
            (Kind::Receive, _) => Some(self.add_request(arrow(client, node), words)),
            (Kind::Send, _) if event.ends_manual_call() => {
                let row = self.add_reaction(Shape::Arrows(vec![arrow(node, client)]), words, at);
                let quorum = self.count(event, node, events[call].about.value.as_deref());
                self.rows[row].quorum = self.rows[row].quorum.take().or(quorum);
                Some(row)
            }
            (Kind::Tell, Some(mark)) => Some(self.add_reaction(Shape::Marks(mark, vec![node]), words, at)),
            // A Commit may end the node's own proposal, which then sends messages.
            (Kind::Send | Kind::Lose | Kind::Hold, _) => return self.add_event(at, words),
            _ => None,
        };
        self.assign(at, row);
    }

    fn add_request(&mut self, arrow: Arrow, words: &Words) -> usize {
        let is_latest = self.exchange.end == self.rows.len() && !self.exchange.is_empty();
        let is_further_receiver = |other: &Arrow| other.title == arrow.title && other.to != arrow.to;
        if is_latest
            && let Shape::Arrows(arrows) = &mut self.rows[self.exchange.start].shape
            && arrows.iter().all(is_further_receiver)
        {
            arrows.push(arrow);
            return self.exchange.start;
        }
        let at = arrow.ends.1;
        let row = self.push(Shape::Arrows(vec![arrow]), words, at);
        self.exchange = row..row + 1;
        row
    }

    /// Draws a response or a mark, in a row below its request.
    fn add_reaction(&mut self, shape: Shape, words: &Words, at: usize) -> usize {
        let request = self.lane(self.events[at].node).and_then(|lane| self.current.get(&lane)).copied();
        let is_latest = self.exchange.end == self.rows.len() && request >= Some(self.exchange.start);
        let mut below = request.map_or(0, |row| row + 1)..self.rows.len();
        let equal = below.find(|&row| is_latest && self.events[self.rows[row].first].text == self.events[at].text);
        match (equal.map(|row| (row, &mut self.rows[row].shape)), shape) {
            (Some((row, Shape::Arrows(arrows))), Shape::Arrows(more)) => {
                arrows.extend(more);
                row
            }
            (Some((row, Shape::Marks(_, lanes))), Shape::Marks(_, more)) => {
                lanes.extend(more);
                row
            }
            (_, shape) => {
                let row = self.push(shape, words, at);
                self.exchange = if is_latest { self.exchange.start } else { row + 1 }..row + 1;
                row
            }
        }
    }
}
