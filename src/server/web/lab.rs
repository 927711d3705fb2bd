//! The forms of a lab: they play races, crash and start nodes, and break and heal links.

use std::collections::BTreeSet;

use serde::de::IgnoredAny;

use super::Web;
use super::actions::{outcome, value};
use super::form::{Done, Form, Undone, bad};
use super::nodes::{Caller, Nodes};
use super::page::STAGE;
use crate::control::race::{Case, Observer, Race};
use crate::control::{self, Scope};
use crate::protocol::types::NodeId;
use crate::rpc::client::CallError;
use crate::xmlrpc::Value;

/// A call to one node.
struct Call {
    node: NodeId,
    method: &'static str,
    params: Vec<Value>,
}

impl Call {
    fn new(node: NodeId, method: &'static str, params: impl IntoIterator<Item = u32>) -> Self {
        Self { node, method, params: params.into_iter().map(|number| Value::Int(number.into())).collect() }
    }
}

/// Plays a race from its beginning, or lets one node propose to the acceptors as they are.
pub(super) fn race(web: &Web, caller: &Caller, form: &Form) -> Result<Done, Undone> {
    let nodes = &*web.nodes;
    permit(nodes, caller)?;
    let case = form.value("case").and_then(Case::named).ok_or_else(|| {
        bad(&format!("The field case is one of {}; nothing was done.", Case::ALL.map(|case| case.name()).join(", ")))
    })?;
    let (first, wanted) = (node(nodes, form, "p1")?, value(form, "v1")?);
    let busy = || Undone { status: 409, why: "Another race is running; try again in a moment.".to_owned() };
    let _alone = web.racing.try_lock().ok_or_else(busy)?;
    let mut notice = ResetNotice(None);
    let message = if matches!(case, Case::Single) {
        let proposed = nodes.patiently(first, caller, "propose", &(&wanted,));
        outcome(&wanted, proposed.map_err(|error| control::Error::Call(first, error))?)?
    } else {
        let race = Race { case, proposers: [first, node(nodes, form, "p2")?], values: [wanted, value(form, "v2")?] };
        // What would stop the race must be found before anything is changed.
        race.check_nodes(&(nodes, caller))?;
        control::end_faults(&(nodes, caller))?;
        format!("The race has chosen '{}'.", race.play(&(nodes, caller), &mut notice)?.value)
    };
    Ok(Done { back_to: "/stage?step=1", notice: notice.0, ..done(message) })
}

/// Keeps the line in which a race reports a reset.
struct ResetNotice(Option<String>);

impl Observer for ResetNotice {
    fn instance_reset(&mut self, line: &str) {
        self.0 = Some(line.to_owned());
    }
}

/// Carries out a form about nodes or links.
pub(super) fn act(nodes: &Nodes, caller: &Caller, form: &Form) -> Result<Done, Undone> {
    permit(nodes, caller)?;
    let lab = (nodes, caller);
    Ok(done(match form.value("do") {
        Some("restart") => control::restart(&lab, Scope::Agreement)?.pop().unwrap_or_default(),
        Some("start") => control::start(&lab, node(nodes, form, "node")?)?,
        Some("crash") => match node(nodes, form, "node")? {
            node if node == nodes.handle.place.id => {
                return Err(bad("This node serves the page: crash it from another node's page; nothing was done."));
            }
            node => control::crash(&lab, node)?,
        },
        _ => {
            let (calls, message) = plan(nodes, form)?;
            make(nodes, caller, calls)?;
            message
        }
    }))
}

/// Fails with the fault of the lab's methods, unless this is a lab and the user may control it.
fn permit(nodes: &Nodes, caller: &Caller) -> Result<IgnoredAny, Undone> {
    Ok(nodes.here(caller, "lab.link.list", &())?)
}

fn done(message: String) -> Done {
    Done { status: 200, message, notice: None, location: None, back_to: STAGE }
}

/// The node in a field.
fn node(nodes: &Nodes, form: &Form, field: &str) -> Result<NodeId, Undone> {
    let node = form.value(field).and_then(|node| node.parse().ok()).filter(|node| nodes.all().contains(node));
    node.ok_or_else(|| bad(&format!("The field {field} is no member of this cluster; nothing was done.")))
}

/// The calls that a form about links or an election needs, and the sentence for the user.
fn plan(nodes: &Nodes, form: &Form) -> Result<(Vec<Call>, String), Undone> {
    let members = Vec::from_iter(nodes.all());
    let link = |field: &str| node(nodes, form, field);
    Ok(match form.value("do") {
        Some("partition") => partition(&members, form)?,
        Some("isolate") => {
            let node = link("node")?;
            (between("lab.link.cut", &[node], &members), format!("{node} is cut off."))
        }
        Some("rejoin") => {
            let node = link("node")?;
            (between("lab.link.heal", &[node], &members), format!("The links of {node} are whole."))
        }
        Some("sever") => match (link("from")?, link("to")?) {
            (from, to) if from == to => return Err(bad("A link is between two different nodes; nothing was done.")),
            (from, to) => {
                (between("lab.link.cut", &[from], &[to]), format!("The link between {from} and {to} is cut."))
            }
        },
        Some("heal") => {
            let heal = |&node: &NodeId| Call::new(node, "lab.link.heal", []);
            (members.iter().map(heal).collect(), "All links are whole.".to_owned())
        }
        Some("elect") => (vec![Call::new(nodes.handle.place.id, "bully.elect", [])], "An election is held.".to_owned()),
        Some(fault @ ("cut" | "delay" | "drop" | "mend")) => {
            let (from, to) = (link("from")?, link("to")?);
            let (method, how, says) = match fault {
                "cut" => ("lab.link.cut", None, "is cut"),
                "delay" => ("lab.link.delay", Some(200), "is 200 ms late"),
                "drop" => ("lab.link.drop", Some(30), "loses 30 % of the messages"),
                _ => ("lab.link.heal", None, "is whole"),
            };
            let params = [Some(to.number()), how];
            (
                vec![Call::new(from, method, params.into_iter().flatten())],
                format!("The link from {from} to {to} {says}."),
            )
        }
        _ => {
            return Err(bad(
                "The field do is partition, isolate, rejoin, sever, cut, delay, drop, mend, heal, elect, crash, start or \
                 restart; nothing was done.",
            ));
        }
    })
}

/// A call for each link between two groups of nodes, in both directions.
fn between(method: &'static str, one: &[NodeId], other: &[NodeId]) -> Vec<Call> {
    let pairs = one.iter().flat_map(|&a| other.iter().flat_map(move |&b| [(a, b), (b, a)]));
    pairs.filter(|(from, to)| from != to).map(|(from, to)| Call::new(from, method, [to.number()])).collect()
}

/// Cuts the links in both directions between the chosen nodes and all others.
fn partition(members: &[NodeId], form: &Form) -> Result<(Vec<Call>, String), Undone> {
    let is_chosen = |node: &&NodeId| form.value(&format!("side-{node}")).is_some();
    let one: Vec<NodeId> = members.iter().filter(is_chosen).copied().collect();
    let other: Vec<NodeId> = members.iter().filter(|node| !one.contains(node)).copied().collect();
    if one.is_empty() || other.is_empty() {
        return Err(bad("Choose some of the nodes, and not all; nothing was done."));
    }
    let calls = between("lab.link.cut", &one, &other);
    let names: Vec<String> = one.iter().map(ToString::to_string).collect();
    Ok((calls, format!("Cut off: {}.", names.join(", "))))
}

/// Makes all calls, and reports the nodes that failed.
fn make(nodes: &Nodes, caller: &Caller, calls: Vec<Call>) -> Result<(), Undone> {
    let mut failed = Vec::new();
    let mut silent = BTreeSet::new();
    for Call { node, method, params } in &calls {
        // A node that did not answer gets no further calls.
        if silent.contains(node) {
            continue;
        }
        match nodes.at::<_, IgnoredAny>(*node, caller, method, params) {
            Ok(_) => {}
            Err(CallError::Fault(fault)) if calls.len() == 1 => return Err(fault.into()),
            // A node that is down has no links to break or heal.
            Err(error) if error.is_refused() && calls.len() > 1 => {}
            Err(error) => {
                silent.insert(*node);
                failed.push(format!("{node}: {error}"));
            }
        }
    }
    if failed.is_empty() {
        return Ok(());
    }
    Err(Undone { status: 502, why: format!("Not all nodes have done it. {}", failed.join("; ")) })
}
