//! Scripts, and a small simulation that loses, doubles and reorders messages and crashes nodes in the middle of a step.
//!
//! The scripts stand in `scripts` beside this file. `UPDATE_GOLDENFILES=1 cargo test --lib tpc::tests` writes their outputs
//! anew, to be read as a diff.

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::str::FromStr;

use goldenscript::{ArgumentConsumer, Command, Context};
use rand::SeedableRng;

use super::invariants::check;
use super::*;
use crate::protocol::ask::Done as End;
use crate::protocol::recovery::memory::Memory as Recollection;
use crate::protocol::registry;
use crate::protocol::registry::memory::{Change, Memory as _};
use crate::protocol::{Effect, Event, Message as AnyMessage, Record as AnyRecord, wire};

type Fallible<T = ()> = Result<T, Box<dyn Error>>;

// How what is this protocol's own comes out of what all protocols share.

fn message(message: AnyMessage) -> Message {
    let AnyMessage::Registered(registry::Message::Tpc(message)) = message else { panic!("{message:?}") };
    message
}

fn change(record: AnyRecord) -> Change {
    Tpc::saved(&record).unwrap().clone()
}

fn result(done: End) -> Result<Done, Failure> {
    done.of::<Tpc>().unwrap()
}

/// Starts a node in this incarnation.
fn start(id: NodeId, members: &Members, incarnation: u64, rows: &Rows, seed: u64) -> Tpc {
    let life = Life { incarnation, ..Life::default() };
    let recovery = &Recollection { life, ..Recollection::default() };
    let start = Start { id, founders: members, members, recovery };
    Tpc::new(start, (), rows.clone(), Pcg64Mcg::seed_from_u64(seed))
}

/// The beginning of the keys of rows that a defective node never saves.
type Unsaved = &'static str;

#[derive(Debug, Clone)]
struct Flying {
    from: NodeId,
    to: NodeId,
    message: Message,
}

/// A cluster on a table.
struct World {
    members: Members,
    nodes: BTreeMap<NodeId, Tpc>,
    disks: BTreeMap<NodeId, Rows>,
    /// What was noted since the last save: a crash forgets it.
    notes: BTreeMap<NodeId, Vec<Change>>,
    flying: Vec<Flying>,
    /// From whom to whom, and which message.
    holds: BTreeSet<(NodeId, NodeId, String)>,
    held: Vec<Flying>,
    unsaved: Option<Unsaved>,
    /// How transactions ended, as the disks have it.
    known: BTreeMap<TransactionId, bool>,
    /// How clients were answered.
    answers: Vec<Result<Done, Failure>>,
    lives: u64,
    text: String,
}

impl World {
    fn new(count: u32) -> Self {
        let members = Members::new((8000..8000 + count).filter_map(NodeId::new)).unwrap();
        let mut world = Self {
            nodes: BTreeMap::new(),
            disks: members.iter().map(|id| (id, Rows::new())).collect(),
            notes: BTreeMap::new(),
            flying: Vec::new(),
            holds: BTreeSet::new(),
            held: Vec::new(),
            unsaved: None,
            known: BTreeMap::new(),
            answers: Vec::new(),
            lives: 0,
            text: String::new(),
            members,
        };
        world.members.clone().iter().for_each(|id| world.start(id));
        world
    }

    fn start(&mut self, id: NodeId) {
        self.lives += 1;
        let node = start(id, &self.members, 0, &self.disks[&id], self.lives);
        self.nodes.insert(id, node);
    }

    fn crash(&mut self, id: NodeId) {
        self.nodes.remove(&id);
        self.notes.remove(&id);
    }

    /// One step of a node. It crashes before the effect of this number, if it has one.
    fn step<T>(&mut self, at: NodeId, crash: Option<usize>, run: impl FnOnce(&mut Tpc, &mut Out) -> T) -> Option<T> {
        let mut out = Out::default();
        let done = run(self.nodes.get_mut(&at)?, &mut out);
        self.nodes[&at].check_invariants();
        for (number, effect) in out.drain().enumerate() {
            if crash == Some(number) {
                self.crash(at);
                break;
            }
            match effect {
                Effect::Save(saved) => self.keep(at, change(saved), true),
                Effect::Note(noted) => self.keep(at, change(noted), false),
                Effect::Send { to, message: sent } => self.send(Flying { from: at, to, message: message(sent) }),
                Effect::Notify(Event::Done { done, .. }) => {
                    let answer = result(done);
                    let text = answer.as_ref().map_or_else(ToString::to_string, |done| match done.silent.as_slice() {
                        [] => format!("{} is committed", done.id),
                        silent => format!("{} is committed, not acknowledged by {}", done.id, trace::nodes(silent)),
                    });
                    writeln!(self.text, "{at} answers: {text}").unwrap();
                    self.answers.push(answer);
                }
                Effect::Notify(Event::Ignored { from, reason }) => {
                    writeln!(self.text, "{at} ignores {from}: {reason}").unwrap();
                }
                Effect::Notify(event) => panic!("{event:?}"),
            }
        }
        Some(done)
    }

    fn keep(&mut self, at: NodeId, mut change: Change, now: bool) {
        // The incarnation is in every change.
        let mut shown = change.clone();
        shown.rows.remove("incarnation");
        let how = if now { "saves" } else { "notes" };
        writeln!(self.text, "{at} {how} {}", Rows::about(&shown).note.unwrap_or_default()).unwrap();
        if let Some(unsaved) = self.unsaved {
            change.rows.retain(|key, _| !key.starts_with(unsaved));
        }
        let notes = self.notes.entry(at).or_default();
        notes.push(change);
        if now {
            let disk = self.disks.get_mut(&at).unwrap();
            notes.drain(..).for_each(|change| disk.apply(&change));
        }
    }

    fn send(&mut self, flying: Flying) {
        let Flying { from, to, message } = &flying;
        let name = wire::name(message);
        let is_held = self.holds.contains(&(*from, *to, name.replace("tpc.", "")));
        let fate = match () {
            () if is_held => ", held",
            () if !self.nodes.contains_key(to) => ", lost",
            () => "",
        };
        writeln!(self.text, "{from} → {to} {name} {}{fate}", message.about(name).note.unwrap_or_default()).unwrap();
        if is_held { self.held.push(flying) } else { self.flying.push(flying) }
    }

    /// Delivers all that is under way, and what that leads to.
    fn deliver(&mut self) {
        while !self.flying.is_empty() {
            let Flying { from, to, message } = self.flying.remove(0);
            self.step(to, None, |node, out| node.on_message(from, message, out));
            self.look().unwrap();
        }
    }

    fn tick(&mut self) {
        for id in self.members.clone().iter() {
            self.step(id, None, Tpc::on_tick);
            self.deliver();
        }
    }

    fn ask(&mut self, at: NodeId, ask: Ask, deadline_ticks: u64) {
        self.step(at, None, |node, out| node.ask(RequestId(1), ask, deadline_ticks, out));
    }

    fn look(&mut self) -> Result<(), String> {
        let memories = self.disks.iter().map(|(&id, rows)| (id, Memory::of(rows).unwrap())).collect();
        check(&memories, &mut self.known)
    }
}

/// Moves money from one account to another.
fn transfer(amount: i64, from: (NodeId, &str), to: (NodeId, &str)) -> Ask {
    let mut ask = Ask::default();
    for ((node, account), change) in [(from, -amount), (to, amount)] {
        *ask.0.entry(node).or_default().entry(account.into()).or_default() += change;
    }
    ask
}

// The scripts.

#[derive(Default)]
struct Script(Option<World>);

impl goldenscript::Runner for Script {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Fallible<String> {
        let mut args = command.consume_args();
        let world = self.0.get_or_insert_with(|| World::new(3));
        run(world, &command.name, &mut args)?;
        args.reject_next()?;
        world.deliver();
        Ok(std::mem::take(&mut world.text))
    }
}

fn next<T: FromStr<Err: std::fmt::Display>>(args: &mut ArgumentConsumer<'_>) -> Fallible<T> {
    let value = args.next_pos().ok_or("an argument is missing")?;
    value.parse().map_err(|error| format!("{value}: {error}").into())
}

fn run(world: &mut World, name: &str, args: &mut ArgumentConsumer<'_>) -> Fallible {
    match name {
        // open 8001 A 100
        "open" => {
            let (at, account, balance): (NodeId, String, i64) = (next(args)?, next(args)?, next(args)?);
            world.step(at, None, |node, out| node.open(&account, balance, out)).ok_or("it is down")??;
        }
        // transfer 20 from A on 8001 to B on 8002 [deadline=500]; 8000 coordinates
        "transfer" => {
            let deadline = args.take_key("deadline").map_or(Ok(500), str::parse)?;
            let words: Vec<String> = (0..9).map(|_| next(args)).collect::<Fallible<_>>()?;
            let (from, to): (NodeId, NodeId) = (words[4].parse()?, words[8].parse()?);
            let ask = transfer(words[0].parse()?, (from, &words[2]), (to, &words[6]));
            world.ask(NodeId::new(8000).unwrap(), ask, deadline);
        }
        // hold vote 8001 8000: that message of the first to the second
        "hold" => {
            let (kind, from, to): (String, NodeId, NodeId) = (next(args)?, next(args)?, next(args)?);
            world.holds.insert((from, to, kind));
        }
        "release" => {
            world.holds.clear();
            let held = std::mem::take(&mut world.held);
            world.flying.extend(held);
        }
        // What is held is delivered, and stays held: it comes once more later.
        "copy" => world.flying.extend(world.held.iter().cloned()),
        "drop" => {
            world.holds.clear();
            world.held.clear();
        }
        "crash" => world.crash(next(args)?),
        "start" => world.start(next(args)?),
        "tick" => (0..next::<u32>(args)?).for_each(|_| world.tick()),
        "accounts" => {
            for (id, node) in &world.nodes {
                for (account, balance) in &node.memory().accounts {
                    writeln!(world.text, "{account} on {id} holds {balance}")?;
                }
            }
        }
        // status: who waits for whom, and why
        "status" => {
            for (id, node) in &world.nodes {
                for Pending { id: transaction, waits_for, why, .. } in node.pending() {
                    writeln!(world.text, "{id}: {transaction} waits for {waits_for}: {why}")?;
                }
            }
        }
        // outcome 1.8000: what each node knows of it
        "outcome" => {
            let transaction = next(args)?;
            for (id, node) in &world.nodes {
                writeln!(world.text, "{id}: {:?}", node.outcome(transaction))?;
            }
        }
        _ => return Err("there is no such command".into()),
    }
    Ok(())
}

#[test]
fn scripts() {
    let folder = synod_testkit::root().join("src/protocol/tpc/scripts");
    let mut paths: Vec<_> = folder.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    assert!(!paths.is_empty());
    for path in paths {
        goldenscript::run(&mut Script::default(), path).unwrap();
    }
}

// The simulation.

/// Runs a seed: says what did not hold.
fn simulate(seed: u64, unsaved: Option<Unsaved>) -> Result<[usize; 2], String> {
    let mut rng = Pcg64Mcg::seed_from_u64(seed);
    let mut world = World::new(4);
    let ids: Vec<NodeId> = world.members.iter().collect();
    for &id in &ids {
        for account in ["A", "B"] {
            world.step(id, None, |node, out| node.open(account, 50, out)).unwrap().unwrap();
        }
    }
    world.unsaved = unsaved;
    for _ in 0..600 {
        let mut any = || ids[rng.random_range(0..ids.len())];
        let (at, one, other) = (any(), any(), any());
        let crash = rng.random_bool(0.02).then(|| rng.random_range(0..4));
        match rng.random_range(0..20) {
            0 if world.nodes.contains_key(&at) => world.crash(at),
            0 | 1 if !world.nodes.contains_key(&at) => world.start(at),
            0..3 => {
                let mut ask = transfer(rng.random_range(1..40), (one, "A"), (other, "B"));
                if rng.random_bool(0.3) {
                    // A third participant.
                    ask.0.entry(at).or_default().extend([("A".into(), -5), ("B".into(), 5)]);
                }
                let deadline = rng.random_range(1..60);
                world.step(at, crash, |node, out| node.ask(RequestId(1), ask, deadline, out));
            }
            3..8 => _ = (0..rng.random_range(1..30)).map(|_| world.step(at, crash, Tpc::on_tick)).count(),
            _ if world.flying.is_empty() => {}
            _ => {
                let number = rng.random_range(0..world.flying.len());
                let Flying { from, to, message } = match rng.random_range(0..10) {
                    0 => world.flying[number].clone(),
                    _ => world.flying.swap_remove(number),
                };
                if rng.random_bool(0.9) {
                    world.step(to, crash, |node, out| node.on_message(from, message, out));
                }
            }
        }
        world.look()?;
        world.text.clear();
    }
    // Everybody is there again, and nothing is lost any more: all ends.
    for &id in &ids {
        if !world.nodes.contains_key(&id) {
            world.start(id);
        }
    }
    for _ in 0..200 {
        for &id in &ids {
            world.step(id, None, Tpc::on_tick);
        }
        for Flying { from, to, message } in std::mem::take(&mut world.flying) {
            world.step(to, None, |node, out| node.on_message(from, message, out));
            world.look()?;
        }
        world.text.clear();
    }
    for (id, node) in &world.nodes {
        if let Some(pending) = node.pending().first() {
            return Err(format!("{id} waits for ever: {pending:?}"));
        }
    }
    let mut counts = [0, 0];
    for answer in &world.answers {
        let (id, commits) = match answer {
            Ok(done) => (done.id, true),
            Err(Failure::Refused(id, ..) | Failure::Unavailable(id, _)) => (*id, false),
            Err(_) => continue,
        };
        counts[usize::from(commits)] += 1;
        if world.known.get(&id).copied().unwrap_or(false) != commits {
            return Err(format!("a client was told otherwise: {answer:?}"));
        }
    }
    Ok(counts)
}

#[test]
fn money_is_moved_whole_or_not_at_all() {
    let mut sum = [0, 0];
    for seed in 0..300 {
        let counts = simulate(seed, None).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
        sum = [sum[0] + counts[0], sum[1] + counts[1]];
    }
    assert!(sum[0] > 300 && sum[1] > 300, "too little happens: {sum:?} were aborted and committed");
}

/// Every row counts: a node that does not save it is found out.
#[test]
fn unsaved_rows_are_found_out() {
    for unsaved in ["prepared/", "committed/", "account/", "reserved"] {
        let found = (0..300).any(|seed| {
            let run = std::panic::AssertUnwindSafe(|| simulate(seed, Some(unsaved)));
            !matches!(std::panic::catch_unwind(run), Ok(Ok(_)))
        });
        assert!(found, "no rule notices that {unsaved} was not saved");
    }
}

// Tables.

#[test]
fn what_cannot_be_is_refused() {
    let mut world = World::new(2);
    let [one, other, stranger] = [8000, 8001, 9000].map(|id| NodeId::new(id).unwrap());
    let mut open =
        |account: &str, balance| world.step(one, None, |node, out| node.open(account, balance, out)).unwrap();
    assert_eq!((open("A", 5), open("A", 5).is_ok()), (Ok(()), false));
    assert!(open("", 5).is_err() && open("B", -1).is_err() && open("B", MAX_BALANCE + 1).is_err());
    let one_sided = Ask([(one, [("A".into(), 5)].into())].into());
    for ask in
        [Ask::default(), one_sided, transfer(1, (one, "A"), (stranger, "B")), transfer(1, (one, "A"), (one, "A"))]
    {
        world.ask(one, ask, 10);
        assert!(matches!(world.answers.pop(), Some(Err(Failure::Invalid(_)))));
    }
    let message = Message::Prepare { id: "1.8000".parse().unwrap(), changes: [("A".into(), 5)].into() };
    for from in [other, stranger, NodeId::GUEST] {
        world.step(one, None, |node, out| node.on_message(from, message.clone(), out));
    }
    assert!(world.flying.is_empty() && world.nodes[&one].memory().prepared.is_empty());
}

/// Damage elsewhere begins a new incarnation too, and leaves the accounts as they are.
#[test]
fn only_the_loss_of_everything_puts_the_accounts_in_doubt() {
    let mut world = World::new(1);
    let id = NodeId::new(8000).unwrap();
    world.step(id, None, |node, out| node.open("A", 5, out)).unwrap().unwrap();
    let start = |incarnation, rows: &Rows| start(id, &world.members, incarnation, rows, 1);
    let (part, all) = (Life::renewed(0, 7, false), Life::renewed(0, 7, true));
    assert!(!start(part, &world.disks[&id]).is_damaged);
    assert!(start(all, &world.disks[&id]).is_damaged);
    let mut wiped = start(all, &Rows::new());
    assert!(!wiped.is_damaged && wiped.last_counter > 0, "its counters must be new ones");
    wiped.set_back(1, &mut Out::default());
    assert!(wiped.open("B", 5, &mut Out::default()).is_err());
}

#[test]
fn an_old_prepare_is_known_for_one() {
    let mut memory = Memory::default();
    let id = |counter| TransactionId { coordinator: NodeId::new(8000).unwrap(), counter };
    for counter in 10..5000 {
        assert!(!memory.has_ended(id(counter)));
        memory.apply(&Record::Ended { id: id(counter), commits: counter % 2 == 0 });
        assert!(memory.has_ended(id(counter)) && memory.has_ended(id(10)));
    }
    assert!(memory.ended.values().map(BTreeMap::len).sum::<usize>() <= 1000);
}

#[test]
fn messages_travel_as_methods() {
    let id: TransactionId = "3.8000".parse().unwrap();
    let refusal = Refusal { account: "A".into(), reason: Reason::Busy };
    let all = [
        (Message::Prepare { id, changes: [("A".into(), -20)].into() }, r#"{"id":"3.8000","changes":{"A":-20}}"#),
        (Message::Vote { id, refusal: None }, r#"{"id":"3.8000"}"#),
        (Message::Vote { id, refusal: Some(refusal) }, r#"{"id":"3.8000","refusal":{"account":"A","reason":"busy"}}"#),
        (Message::Commit { id }, r#"{"id":"3.8000"}"#),
        (Message::Abort { id }, r#"{"id":"3.8000"}"#),
        (Message::Acknowledge { id }, r#"{"id":"3.8000"}"#),
        (Message::Inquire { id }, r#"{"id":"3.8000"}"#),
    ];
    for (message, members) in all {
        let mut written = Vec::new();
        wire::write(&message, &mut serde_json::Serializer::new(&mut written)).unwrap();
        assert_eq!(String::from_utf8(written).unwrap(), members);
        let mut members = serde_json::Deserializer::from_str(members);
        assert_eq!(wire::read::<Message, _>(wire::name(&message), &mut members).unwrap(), message);
    }
    for text in ["", "3", "0.8000", "3.0", "+3.8000", "3.8000.1"] {
        assert!(text.parse::<TransactionId>().is_err(), "{text}");
    }
}
