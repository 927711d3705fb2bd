//! Records the proxied traffic as a [`Trace`], adding vector clocks, which the servers do not send.

use synod_lab::trace::{Event, Facts, Header, Kind, Trace};

/// The synthetic time between two events. Real timestamps would make two reports of the same schedule differ.
const STEP_US: u64 = 1000;

/// A trace that is being recorded. Nodes count from 1.
#[derive(Clone)]
pub(crate) struct Recorder {
    trace: Trace,
    clocks: Vec<Vec<u64>>,
}

/// A handle to a recorded send event.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sent {
    event: usize,
    from: usize,
    to: usize,
}

impl Recorder {
    pub(crate) fn new(count: usize) -> Self {
        let trace = Trace { header: Header::of((1..=count as u32).collect()), events: Vec::new() };
        Self { trace, clocks: vec![vec![0; count]; count] }
    }

    /// Records an event of one node.
    pub(crate) fn event(&mut self, node: usize, kind: Kind, name: &str, about: Facts) -> &mut Event {
        self.clocks[node - 1][node - 1] += 1;
        let words = [Some(name), about.ballot.as_deref(), about.value.as_deref()];
        let text = words.into_iter().flatten().collect::<Vec<_>>().join(" ");
        let (clock, name, node) = (self.clocks[node - 1].clone(), Some(name.to_owned()), Some(node as u32));
        self.push(Event {
            step: None,
            tick: None,
            us: None,
            node,
            clock,
            kind,
            message: None,
            peer: None,
            name,
            about,
            text,
        })
    }

    pub(crate) fn send(&mut self, from: usize, to: usize, name: &str, about: Facts) -> Sent {
        let event = self.event(from, Kind::Send, name, about);
        (event.message, event.peer) = (Some(format!("{from}:{}", event.clock[from - 1])), Some(to as u32));
        Sent { event: self.trace.events.len() - 1, from, to }
    }

    /// Records that a message arrives; it may arrive several times.
    pub(crate) fn receive(&mut self, Sent { event, from, to }: Sent) {
        let (send, clock) = (self.trace.events[event].clone(), &mut self.clocks[to - 1]);
        clock.iter_mut().zip(&send.clock).for_each(|(own, sent)| *own = (*own).max(*sent));
        clock[to - 1] += 1;
        let clock = clock.clone();
        self.push(Event { kind: Kind::Receive, node: Some(to as u32), peer: Some(from as u32), clock, ..send });
    }

    pub(crate) fn lose(&mut self, sent: Sent) {
        self.push(Event { kind: Kind::Lose, ..self.trace.events[sent.event].clone() });
    }

    /// Returns the trace. A message that arrived after being recorded as lost appears as late instead.
    pub(crate) fn finish(mut self) -> Trace {
        let arrivals = self.trace.events.iter().filter(|event| event.kind == Kind::Receive);
        let arrived: Vec<_> = arrivals.map(|event| event.message.clone()).collect();
        self.trace.events.retain(|event| event.kind != Kind::Lose || !arrived.contains(&event.message));
        self.trace
    }

    fn push(&mut self, event: Event) -> &mut Event {
        let at = self.trace.events.len();
        self.trace.events.push(Event { us: Some(at as u64 * STEP_US), ..event });
        &mut self.trace.events[at]
    }
}
