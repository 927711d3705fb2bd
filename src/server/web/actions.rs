//! Handlers of the page's forms: posts, proposals, overlay lookups, and a lab's races and faults.
//!
//! After a form is submitted, a browser is redirected to the page (303), so that a reload does not submit it again. A
//! client that does not accept HTML gets a status and one line of JSON.

use std::fmt;
use std::sync::atomic::AtomicBool;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use synod_lab::topics::{Caption, Topic};
use synod_protocol::types::{Instance, NodeId, Value};
use synod_protocol::values::shown;
use synod_xmlrpc::{self as xmlrpc, Fault};
use tiny_http::Method;

use super::form::Form;
use super::nodes::{Caller, Nodes};
use super::stage::topic;
use super::{Web, html, json, page, refusal, wants_html};
use crate::api::{KeyAnswer, Proposed, Whose};
use crate::control::network::{self, Change, Link};
use crate::control::race::{Case, Observer, Race};
use crate::control::scenario::Scenario;
use crate::control::{self, Scope};
use crate::rpc::client::CallError;
use crate::rpc::http::{Reply, Request};
use crate::rpc::problem::status_of;

/// How long a request waits for this node to apply the request's own write.
const CATCH_UP_MS: i32 = 2000;

const FORM: &str = "application/x-www-form-urlencoded";

/// The targets of forms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route<'a> {
    /// A new post.
    Board(Board),
    /// An existing post, by its id in the path.
    Post(Board, &'a str),
    /// A proposal.
    Propose,
    /// A lab control: a link fault, an election, a crash, a start or a restart.
    Lab,
    /// A race in a lab.
    Race,
    /// A key of an overlay.
    Overlay,
}

/// One of the two boards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Board {
    Strong,
    Eventual,
}

impl Board {
    /// The path of the board.
    const fn path(self) -> &'static str {
        match self {
            Self::Strong => "/board",
            Self::Eventual => "/eventual",
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Strong => "strong",
            Self::Eventual => "eventual",
        }
    }

    /// The address of the page with this form.
    fn section(self, form: &Form) -> String {
        match (self, form.value("on")) {
            (_, None) => format!("/boards#{}", self.name()),
            (Self::Strong, Some(_)) => topic::path(Topic::Board),
            (Self::Eventual, Some(_)) => topic::path(Topic::Eventual),
        }
    }

    fn method(self, name: &str) -> String {
        format!("board.{}.{name}", self.name())
    }
}

/// The ID of a post: a number on the replicated board, `clock.server` on the eventual one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
enum PostId {
    Number(u64),
    Stamp(String),
}

impl PostId {
    fn read(board: Board, text: &str) -> Result<Self, Failure> {
        let id = match board {
            Board::Strong => text.parse().ok().map(Self::Number),
            Board::Eventual => {
                let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
                let is_stamp =
                    text.split_once('.').is_some_and(|(clock, server)| is_number(clock) && is_number(server));
                is_stamp.then(|| Self::Stamp(text.to_owned()))
            }
        };
        id.ok_or_else(|| Failure { status: 404, why: format!("Post '{text}' not found; nothing was done.") })
    }
}

impl fmt::Display for PostId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Stamp(stamp) => stamp.fmt(f),
        }
    }
}

/// The members of the result of `board.*.post` that are used here.
#[derive(Deserialize)]
struct Posted {
    id: PostId,
    counter: Option<u64>,
}

/// The members of the result of `board.*.modify` and `board.*.delete` that are used here.
#[derive(Deserialize)]
struct Changed {
    counter: Option<u64>,
}

/// The result of a form that succeeded.
struct Success {
    status: u16,
    /// A sentence for the user.
    message: String,
    /// A notice about a side effect. The page shows it even in cases where it hides `message`.
    notice: Option<String>,
    /// The path of a new post.
    location: Option<String>,
    /// The address to which a browser without scripts returns.
    back_to: String,
}

/// The result of a form that failed.
struct Failure {
    status: u16,
    why: String,
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        Self { status: status_of(&fault), why: fault.string }
    }
}

impl From<control::Error> for Failure {
    fn from(error: control::Error) -> Self {
        let status = match &error {
            control::Error::Usage(_) => 400,
            control::Error::Refused(_) => 409,
            control::Error::Unavailable(_) => 503,
            control::Error::Unknown(_) => 504,
            control::Error::Call(_, CallError::Fault(fault)) => status_of(fault),
            control::Error::Call(..) => 502,
        };
        Self { status, why: error.to_string() }
    }
}

fn bad_request(why: &str) -> Failure {
    Failure { status: 400, why: why.to_owned() }
}

impl<'a> Route<'a> {
    pub(super) fn of(path: &'a str) -> Option<Self> {
        let path = path.strip_suffix('/').unwrap_or(path);
        match path {
            "/board" => Some(Self::Board(Board::Strong)),
            "/eventual" => Some(Self::Board(Board::Eventual)),
            "/propose" => Some(Self::Propose),
            "/race" => Some(Self::Race),
            "/overlays" => Some(Self::Overlay),
            "/lab" => Some(Self::Lab),
            path => [Board::Strong, Board::Eventual].into_iter().find_map(|board| {
                let id = path.strip_prefix(board.path())?.strip_prefix('/')?;
                (!id.is_empty() && !id.contains('/')).then_some(Self::Post(board, id))
            }),
        }
    }
}

pub(super) fn answer(web: &Web, request: &Request<'_>, caller: &Caller) -> Reply {
    debug_assert_eq!(request.method, Method::Post);
    match dispatch(web, request, caller) {
        // Show the result of an overlay lookup on a page of its own instead of redirecting, because no regular page
        // displays it.
        Ok(success) if wants_html(request) && Route::of(request.path) == Some(Route::Overlay) => {
            html::reply(200, page::notice("Overlays", &success.message, &success.back_to))
        }
        Ok(success) if wants_html(request) => {
            let view = referring_view(request).filter(|_| success.back_to == page::STAGE);
            Reply::new(303_u16, "", "").with_header("Location", &view.map_or(success.back_to, topic::path))
        }
        Ok(Success { status, message, notice, location, .. }) => {
            let mut body = serde_json::json!({ "ok": true, "message": message });
            if let Some(notice) = notice {
                body["notice"] = notice.into();
            }
            let reply = json(status, &body);
            location.into_iter().fold(reply, |reply, location| reply.with_header("Location", &location))
        }
        Err(Failure { status, why }) => refusal(request, status, &why),
    }
}

/// The topic of the stage page that sent the form. All topics use the same fault forms, so the form itself does not
/// identify the topic.
fn referring_view(request: &Request<'_>) -> Option<Topic> {
    let name = request.headers.value("Referer")?.split(['?', '&']).find_map(|pair| pair.strip_prefix("show="))?;
    Topic::ALL.into_iter().find(|topic| topic.name() == name)
}

fn dispatch(web: &Web, request: &Request<'_>, caller: &Caller) -> Result<Success, Failure> {
    let media = request.headers.value("Content-Type").map(|media| media.split(';').next().unwrap_or(media).trim());
    if media.is_some_and(|media| !media.eq_ignore_ascii_case(FORM)) {
        return Err(Failure { status: 415, why: format!("Expected a form of type {FORM}; nothing was done.") });
    }
    let form = Form::read(request.body).map_err(|error| bad_request(&format!("{error}; nothing was done")))?;
    web.token.check(request.headers, &form).map_err(|why| Failure { status: 403, why: why.to_owned() })?;
    match Route::of(request.path) {
        Some(Route::Board(board)) => post(web, caller, board, &form),
        Some(Route::Post(board, id)) => change_post(web, caller, (board, id), &form),
        Some(Route::Propose) => web.expire_views(propose(web, caller, &form)),
        Some(Route::Lab) => web.expire_views(lab(&web.nodes, caller, &form)),
        Some(Route::Race) => web.expire_views(race(web, caller, &form)),
        Some(Route::Overlay) => overlay(web, caller, &form),
        None => Err(Failure { status: 404, why: "This path accepts no forms.".to_owned() }),
    }
}

fn entry(form: &Form) -> Result<&str, Failure> {
    let entry = form.value("entry").filter(|entry| !entry.trim().is_empty());
    entry.ok_or_else(|| bad_request("The field entry is missing or empty; nothing was done."))
}

fn post(web: &Web, caller: &Caller, board: Board, form: &Form) -> Result<Success, Failure> {
    let Posted { id, counter } = call_board(web, caller, form, &board.method("post"), &(entry(form)?,))?;
    await_applied(web, caller, form, counter);
    Ok(Success {
        status: 201,
        message: format!("Posted with ID {id}."),
        notice: None,
        location: Some(format!("{}/{id}/", board.path())),
        back_to: board.section(form),
    })
}

/// Calls a board method on the node named in the form field `on`, or on this node if the field is absent.
fn call_board<T: DeserializeOwned>(
    web: &Web,
    caller: &Caller,
    form: &Form,
    method: &str,
    params: &impl Serialize,
) -> Result<T, Failure> {
    if form.value("on").is_none() {
        return Ok(web.nodes.call_local(caller, method, params)?);
    }
    let node = node(&web.nodes, form, "on")?;
    web.expire_views(web.nodes.call_long(node, caller, method, params)).map_err(|error| match error {
        CallError::Fault(fault) => Failure::from(fault),
        error => control::Error::Call(node, error).into(),
    })
}

/// Waits until this node has applied the leader's entry, so that the next page shows it. A post on the eventual board
/// has no `counter`, and needs no wait.
fn await_applied(web: &Web, caller: &Caller, form: &Form, counter: Option<u64>) {
    let Some(counter) = counter.filter(|_| form.value("on").is_none()) else { return };
    // An error is ignored: the entry is committed, even if this node applies it much later.
    let _: Result<IgnoredAny, Fault> =
        web.nodes.call_local(caller, "board.strong.watch", &(counter.saturating_sub(1), CATCH_UP_MS));
}

fn change_post(web: &Web, caller: &Caller, (board, id): (Board, &str), form: &Form) -> Result<Success, Failure> {
    let id = PostId::read(board, id)?;
    let (Changed { counter }, verb) = match form.value("delete").unwrap_or("0") {
        "0" => (call_board(web, caller, form, &board.method("modify"), &(&id, entry(form)?))?, "updated"),
        "1" => (call_board(web, caller, form, &board.method("delete"), &(&id,))?, "deleted"),
        _ => return Err(bad_request("The field delete must be 0 (modify) or 1 (delete); nothing was done.")),
    };
    await_applied(web, caller, form, counter);
    let message = format!("Post {id} was {verb}.");
    Ok(Success { status: 200, message, notice: None, location: None, back_to: board.section(form) })
}

fn propose(web: &Web, caller: &Caller, form: &Form) -> Result<Success, Failure> {
    let value = value(form, "value")?;
    let instance: Result<Instance, _> =
        form.value("instance").filter(|name| !name.is_empty()).map_or_else(|| Ok(Instance::default()), str::parse);
    let instance = instance.map_err(|error| bad_request(&format!("{error}; nothing was proposed")))?;
    let proposed: Proposed = web.nodes.call_local(caller, "propose", &(&value, instance))?;
    outcome(&value, proposed, web.nodes.handle.node_info.id).map(back_to_stage)
}

/// Returns the node's message if the user's value was chosen. If another value was chosen, fails with status 409,
/// because the node's message alone would read like a success.
fn outcome(wanted: &Value, proposed: Proposed, node: NodeId) -> Result<String, Failure> {
    if proposed.outcome == Whose::Yours {
        return Ok(proposed.message);
    }
    let (wanted, chosen) = (shown(wanted), shown(&proposed.value));
    let kind = if wanted == chosen { " of another type" } else { "" };
    let why = if proposed.is_adopted_by(node) {
        format!("a promise reported '{chosen}'{kind}, so {node} had to adopt it")
    } else {
        format!("'{chosen}'{kind} was already chosen, and a chosen value never changes")
    };
    let why = format!("Your value '{wanted}' was not chosen: {why}.");
    Err(Failure { status: 409, why })
}

fn overlay(web: &Web, caller: &Caller, form: &Form) -> Result<Success, Failure> {
    let (Some(overlay @ ("dht" | "index" | "flood")), Some(action @ ("get" | "set")), Some(key)) =
        (form.value("overlay"), form.value("do"), form.value("key"))
    else {
        return Err(bad_request(
            "The form needs overlay (dht, index or flood), do (get or set) and key; nothing was done.",
        ));
    };
    let method = format!("{overlay}.{action}");
    let answer: KeyAnswer = match action {
        "get" => web.nodes.call_local(caller, &method, &(key,))?,
        _ => web.nodes.call_local(caller, &method, &(key, value(form, "value")?))?,
    };
    let result = match (action, &answer.value) {
        ("set", _) => "set".to_owned(),
        (_, Some(value)) => format!("'{}'", shown(value)),
        (_, None) => "not found".to_owned(),
    };
    let route: Vec<String> = answer.hops.iter().map(ToString::to_string).collect();
    let count = answer.messages.map(|count| format!(" Messages: {count}.")).unwrap_or_default();
    let message = format!("'{key}' is {result}. Route: {}.{count}", route.join(" → "));
    Ok(Success { status: 200, message, notice: None, location: None, back_to: "/overlays".to_owned() })
}

/// Parses the value in a form field.
fn value(form: &Form, field: &str) -> Result<Value, Failure> {
    let text = form.value(field).filter(|text| !text.is_empty());
    let text = text.ok_or_else(|| bad_request(&format!("The field {field} is missing or empty; nothing was done.")))?;
    let fragment =
        xmlrpc::to_fragment(&parse_value(text)).map_err(|error| bad_request(&format!("{error}; nothing was done")))?;
    Ok(Value::new(&fragment))
}

/// Parses a canonical integer as a number, and anything else as a string.
fn parse_value(text: &str) -> xmlrpc::Value {
    let number = text.parse::<i64>().ok().filter(|number| number.to_string() == text);
    number.map_or_else(|| xmlrpc::Value::String(text.to_owned()), xmlrpc::Value::Int)
}

/// Plays a scenario or a race, or lets one node propose without resetting the acceptors.
fn race(web: &Web, caller: &Caller, form: &Form) -> Result<Success, Failure> {
    let nodes = &*web.nodes;
    require_lab_admin(nodes, caller)?;
    let busy = || Failure { status: 409, why: "Another race is running; try again in a moment.".to_owned() };
    let _race_guard = web.race_lock.try_lock().ok_or_else(busy)?;
    if let Some(name) = form.value("scenario") {
        return scenario(nodes, caller, name);
    }
    let case = form.value("case").and_then(Case::named).ok_or_else(|| {
        bad_request(&format!(
            "The field case must be one of {}; nothing was done.",
            Case::ALL.map(|case| case.name()).join(", ")
        ))
    })?;
    let (first, wanted) = (node(nodes, form, "p1")?, value(form, "v1")?);

    let mut notice = ResetNotice(None);
    let message = if matches!(case, Case::Single) {
        let proposed = nodes.call_long(first, caller, "propose", &(&wanted,));
        outcome(&wanted, proposed.map_err(|error| control::Error::Call(first, error))?, first)?
    } else {
        let race = Race { case, proposers: [first, node(nodes, form, "p2")?], values: [wanted, value(form, "v2")?] };
        // Validate the race before changing anything.
        race.check_nodes(&(nodes, caller))?;
        control::end_faults(&(nodes, caller))?;
        format!("The race chose '{}'.", race.play(&(nodes, caller), &mut notice)?.value)
    };
    Ok(Success { back_to: "/stage?step=1".to_owned(), notice: notice.0, ..back_to_stage(message) })
}

fn scenario(nodes: &Nodes, caller: &Caller, name: &str) -> Result<Success, Failure> {
    let scenario = Scenario::named(name).ok_or_else(|| bad_request("Unknown scenario; nothing was done."))?;
    let played = scenario.play(&(nodes, caller), Some(nodes.handle.node_info.id), &AtomicBool::new(false))?;
    let ending = played.trace.events.iter().rev().find_map(Caption::of).map(|caption| caption.what);
    let back_to = format!("{}&step=1", topic::path(scenario.topic));
    Ok(Success { back_to, notice: Some(played.notices.join(" ")), ..back_to_stage(ending.unwrap_or_default()) })
}

/// A race observer that stores the notice that the race has reset the instance.
struct ResetNotice(Option<String>);

impl Observer for ResetNotice {
    fn instance_reset(&mut self, line: &str) {
        self.0 = Some(line.to_owned());
    }
}

/// Handles a form about nodes or links.
fn lab(nodes: &Nodes, caller: &Caller, form: &Form) -> Result<Success, Failure> {
    require_lab_admin(nodes, caller)?;
    let lab = (nodes, caller);
    Ok(back_to_stage(match form.value("do") {
        Some("restart") => control::restart(&lab, Scope::Agreement)?.pop().unwrap_or_default(),
        Some("start") => control::start(&lab, node(nodes, form, "node")?)?,
        Some("crash") => match node(nodes, form, "node")? {
            node if node == nodes.handle.node_info.id => {
                return Err(bad_request(
                    "This node serves the page: crash it from another node's page; nothing was done.",
                ));
            }
            node => control::crash(&lab, node)?,
        },
        Some("heal") => network::heal(&lab).map(|_| "All links are healed.".to_owned())?,
        Some(mode @ ("textbook" | "default")) => {
            for node in nodes.all() {
                match nodes.call::<_, IgnoredAny>(node, caller, "bully.mode", &(mode,)) {
                    Err(error) if !error.is_refused() => return Err(control::Error::Call(node, error).into()),
                    _ => {}
                }
            }
            format!("The lab runs the {mode} election.")
        }
        Some("elect") => {
            nodes.call_local(caller, "bully.elect", &()).map(|IgnoredAny| "Election requested.".to_owned())?
        }
        _ => {
            let (links, change, message) = link_change(nodes, form)?;
            [vec![message], network::change(&lab, &links, change)?].concat().join(" ")
        }
    }))
}

/// Checks that this is a lab node and that the user may control it. Otherwise fails with the same fault as the `lab.*`
/// methods.
fn require_lab_admin(nodes: &Nodes, caller: &Caller) -> Result<IgnoredAny, Failure> {
    Ok(nodes.call_local(caller, "lab.link.list", &())?)
}

fn back_to_stage(message: String) -> Success {
    Success { status: 200, message, notice: None, location: None, back_to: page::STAGE.to_owned() }
}

/// Parses the node ID in a form field.
fn node(nodes: &Nodes, form: &Form, field: &str) -> Result<NodeId, Failure> {
    let node = form.value(field).and_then(|node| node.parse().ok()).filter(|node| nodes.all().contains(node));
    node.ok_or_else(|| bad_request(&format!("The field {field} must name a member of this cluster; nothing was done.")))
}

/// Translates a form about links into the change to make, and a confirmation for the user.
fn link_change(nodes: &Nodes, form: &Form) -> Result<(Vec<Link>, Change, String), Failure> {
    let field = |field: &str| node(nodes, form, field);
    let links_of = |node| network::between(&[vec![node], Vec::from_iter(nodes.all())]);
    Ok(match form.value("do") {
        Some("partition") => {
            let is_chosen = |node: &NodeId| form.value(&format!("side-{node}")).is_some();
            let (one, other): (Vec<NodeId>, Vec<NodeId>) = nodes.all().into_iter().partition(is_chosen);
            if one.is_empty() || other.is_empty() {
                return Err(bad_request("Select at least one node, but not all; nothing was done."));
            }
            let names = Vec::from_iter(one.iter().map(ToString::to_string)).join(", ");
            (network::between(&[one, other]), Change::Cut, format!("Cut off: {names}."))
        }
        Some("isolate") => field("node").map(|node| (links_of(node), Change::Cut, format!("{node} is cut off.")))?,
        Some("rejoin") => {
            field("node").map(|node| (links_of(node), Change::Heal, format!("The links of {node} are healed.")))?
        }
        Some("sever") => {
            let (from, to) = (field("from")?, field("to")?);
            if from == to {
                return Err(bad_request("A link needs two different nodes; nothing was done."));
            }
            (vec![(from, to), (to, from)], Change::Cut, format!("The link between {from} and {to} is cut."))
        }
        Some(fault @ ("cut" | "delay" | "drop" | "mend")) => {
            let (from, to) = (field("from")?, field("to")?);
            let (change, effect) = match fault {
                "cut" => (Change::Cut, "is cut"),
                "delay" => (Change::Delay { ms: 200 }, "is delayed by 200 ms"),
                "drop" => (Change::Drop { percent: 30 }, "loses 30 % of the messages"),
                _ => (Change::Heal, "is healed"),
            };
            (vec![(from, to)], change, format!("The link from {from} to {to} {effect}."))
        }
        _ => {
            return Err(bad_request(
                "The field do must be partition, isolate, rejoin, sever, cut, delay, drop, 'mend', heal, elect, crash, \
                 start, restart, textbook or default; nothing was done.",
            ));
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn form_paths_parse_to_routes() {
        for (path, route) in [
            ("/board", Some(Route::Board(Board::Strong))),
            ("/board/", Some(Route::Board(Board::Strong))),
            ("/board/3/", Some(Route::Post(Board::Strong, "3"))),
            ("/board/3", Some(Route::Post(Board::Strong, "3"))),
            ("/eventual", Some(Route::Board(Board::Eventual))),
            ("/eventual/7.8000/", Some(Route::Post(Board::Eventual, "7.8000"))),
            ("/eventual7", None),
            ("/board/3/4", None),
            ("/board//", None),
            ("/boards", None),
            ("/propose", Some(Route::Propose)),
            ("/", None),
            ("", None),
        ] {
            assert_eq!(Route::of(path), route, "{path}");
        }
    }

    #[test]
    fn post_ids_follow_the_format_of_their_board() {
        assert_eq!(PostId::read(Board::Strong, "17").ok(), Some(PostId::Number(17)));
        assert_eq!(PostId::read(Board::Eventual, "7.8000").ok(), Some(PostId::Stamp("7.8000".to_owned())));
        for text in ["", "x", "1.2", "-1"] {
            assert!(PostId::read(Board::Strong, text).is_err(), "{text}");
        }
        for text in ["", "x", "7", "7.", ".8", "7.8.9", "7.x"] {
            assert!(PostId::read(Board::Eventual, text).is_err(), "{text}");
        }
    }

    #[test]
    fn canonical_integers_parse_as_integers() {
        assert_eq!(parse_value("5"), xmlrpc::Value::Int(5));
        assert_eq!(parse_value("-5"), xmlrpc::Value::Int(-5));
        for text in ["05", "+5", "5.0", " 5", "9223372036854775808", "red"] {
            assert_eq!(parse_value(text), xmlrpc::Value::String(text.to_owned()));
        }
    }
}
