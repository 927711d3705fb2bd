//! The replicated board lab. It uses the same HTTP routes as Synod's own board page.
//!
//! | request | meaning |
//! |---|---|
//! | `GET /board` | lists the posts in order, as HTML or JSON |
//! | `POST /board` with `entry` | creates a post |
//! | `POST /board/ID/` with `entry` and `delete` | edits a post (`delete=0`) or deletes it (`delete=1`) |
//!
//! The grader finds its posts in a page by their content, so servers may use any markup and any peer protocol. If a
//! page has forms, the grader submits those instead; see [`form`].

mod form;
mod page;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::Deserialize;

use self::form::{Form, Operation, Table};
use self::page::PageParser;
use super::calls::{Query, describe};
use super::script::{Abort, Action, Message, Plan, Run, ScriptResult, Scripts, case, fits, require};
use crate::defects::Cause;
use crate::engine::{Case, Driver, RequestId};
use crate::results::Rule;
use crate::servers::Stop;
use crate::wire::message::{Endpoint, Request, Response};

/// The dialect: the paths of the two boards. The cases of a board without a path are skipped.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Board {
    strong: Option<String>,
    eventual: Option<String>,
    /// Extra fields submitted with every form.
    #[serde(default)]
    fields: Table,
    /// The fields of each operation, if the page does not make them clear. `{text}` is the text of the post.
    post: Option<Table>,
    edit: Option<Table>,
    delete: Option<Table>,
}

impl Scripts for Board {
    const CASES: &'static [Case<Plan<Self>>] = &[
        case("strong-post", 10.0, "Posts appear on all servers", |lab: &Self, run| lab.replicated(run)?.posts(run))
            .repeating(|lab, run| lab.replicated(run).map(drop)),
        case("strong-edit", 10.0, "Posts can be edited and deleted", |lab, run| lab.replicated(run)?.edits(run)),
        case("strong-order", 15.0, "Concurrent posts always appear in one order", |lab, run| {
            lab.replicated(run)?.same_order(run)
        }),
        case("strong-crash", 15.0, "The board tolerates any single crash", |lab, run| {
            lab.replicated(run)?.crashes(run)
        }),
        case("eventual-post", 10.0, "Posts appear on all servers", |lab, run| lab.eventual(run)?.posts(run)),
        case("eventual-edit", 10.0, "Posts can be edited and deleted", |lab, run| lab.eventual(run)?.edits(run)),
        case("eventual-order", 10.0, "Concurrent posts converge to one order", |lab, run| {
            lab.eventual(run)?.converges(run)
        }),
        case("eventual-partition", 10.0, "Both sides of a partition stay available", |lab, run| {
            lab.eventual(run)?.partition(run)
        }),
        case("eventual-conflict", 5.0, "Two servers edit one post concurrently", |lab, run| {
            lab.eventual(run)?.conflict(run)
        }),
        case("eventual-late", 5.0, "Duplicate messages have no effect", |lab, run| {
            lab.eventual(run)?.late_updates(run)
        }),
    ];

    fn queries(&self) -> Vec<&Query> {
        Vec::new()
    }

    fn validate(&self, endpoint: &Endpoint) -> Result<(), String> {
        let paths: Vec<_> = self.strong.iter().chain(&self.eventual).collect();
        if paths.is_empty() || paths.iter().any(|path| !path.starts_with('/') || path.contains(char::is_whitespace)) {
            return Err("set `strong` or `eventual` to the path of a board, such as \"/board\"".to_owned());
        }
        if self.post.iter().chain(&self.edit).any(|fields| !fields.values().any(|value| value.contains("{text}"))) {
            return Err("`post` and `edit` need a field with the value \"{text}\"".to_owned());
        }
        if endpoint.transport.is_http() { Ok(()) } else { Err("a board uses HTTP; remove transport".to_owned()) }
    }

    fn restrict_to(&mut self, cases: &[String]) {
        for (key, path) in [("strong", &mut self.strong), ("eventual", &mut self.eventual)] {
            path.take_if(|_| !cases.iter().any(|id| id.starts_with(key)));
        }
    }

    fn handshake(&self, run: &mut Run) -> ScriptResult {
        run.start_all()?;
        let boards = [("strong", &self.strong), ("eventual", &self.eventual)];
        boards.into_iter().filter(|(_, path)| path.is_some()).try_for_each(|(key, path)| {
            run.cluster.network.transcript.start();
            self.client(run, path.as_deref(), key)?.handshake(run, key)
        })
    }
}

impl Board {
    fn replicated(&self, run: &mut Run) -> ScriptResult<Client> {
        let client = self.client(run, self.strong.as_deref(), "strong")?;
        run.start_up(|run| client.start(run)).map(|()| client)
    }

    fn eventual(&self, run: &mut Run) -> ScriptResult<Client> {
        let client = self.client(run, self.eventual.as_deref(), "eventual")?;
        client.start(run).map(|()| client)
    }

    fn client(&self, run: &Run, path: Option<&str>, key: &str) -> ScriptResult<Client> {
        let path = path.ok_or_else(|| Abort::Skipped(format!("the lab file does not set {key} = \"/PATH\"")))?;
        // Externally started servers still have the posts of earlier cases.
        let nonce = run.submission().why_no_restarts().and_then(|_| getrandom::u32().ok()).unwrap_or(0);
        let (prefix, root) = (format!("post{nonce}"), run.endpoint.path.as_deref().unwrap_or("").trim_end_matches('/'));
        Ok(Client {
            path: format!("{root}{path}"),
            home: format!("{root}/"),
            parser: PageParser::new(path, &prefix).map_err(|error| Stop::Setup(format!("{key}: {error}")))?,
            prefix,
            lab: self.clone(),
            post_forms: RefCell::default(),
            submitted: RefCell::default(),
            probes: Cell::new(0),
        })
    }
}

/// A user of one board. Its posts are named by letters; post A has the text `post0A`.
struct Client {
    path: String,
    /// The page with the new-post form, if the board page has none.
    home: String,
    /// The prefix of all post texts in this case.
    prefix: String,
    parser: PageParser,
    lab: Board,
    /// Each server's form for a new post.
    post_forms: RefCell<BTreeMap<usize, Vec<Form>>>,
    /// The requests whose effect was not checked yet.
    submitted: RefCell<Vec<Submitted>>,
    probes: Cell<usize>,
}

struct Submitted {
    id: RequestId,
    node: usize,
    form: Form,
    /// The post that must appear, or disappear after a deletion.
    name: char,
    description: String,
}

impl Client {
    fn start(&self, run: &mut Run) -> ScriptResult {
        run.start_all()?;
        self.await_service(run, &REPLICATED)
    }

    /// Checks that a post appears on at least one server.
    fn handshake(&self, run: &mut Run, key: &'static str) -> ScriptResult {
        let text = self.probe_text();
        run.eventually(|run| {
            for node in run.running() {
                self.try_post(run, node, &text)?;
                if run.request(node, get(&self.path))?.is_some_and(|page| contains(&page.body, &text)) {
                    return Ok(());
                }
            }
            fits(false, key, format!("A post to {} did not appear there on any server.", self.path))
        })
    }

    fn posts(&self, run: &mut Run) -> ScriptResult {
        for (node, name, all) in [(3, 'A', "A"), (2, 'B', "AB"), (1, 'C', "ABC")] {
            self.post(run, node, name)?;
            self.expect(run, &[all], &REPLICATED)?;
        }
        Ok(())
    }

    fn edits(&self, run: &mut Run) -> ScriptResult {
        self.posts(run)?;
        self.edit(run, 1, 'A', None)?;
        self.expect(run, &["BC"], &REPLICATED)?;
        self.edit(run, 3, 'B', Some('D'))?;
        self.expect(run, &["CD"], &REPLICATED)
    }

    fn same_order(&self, run: &mut Run) -> ScriptResult {
        let (posts, mut allowed) = (self.post_concurrently(run)?, vec![String::new()]);
        self.expect_prefixes(run, posts, &mut allowed)?;
        // At least one of the two receivers is a follower.
        for (from, to, [first, second]) in [(3, 1, ['D', 'E']), (1, 2, ['F', 'G'])] {
            let text = format!("{}{first}", self.prefix);
            let is_held = move |message: &Message| message.to == to && message.contains(&text);
            let is_sent = is_held.clone();
            run.set_policy(&format!("Hold the messages that carry post {first} to server {to}."), move |message| {
                if is_held(message) { Action::Hold } else { Action::Deliver }
            })?;
            let earlier = self.post(run, from, first)?;
            run.wait(run.patience / 5, |run| run.messages.iter().any(&is_sent))?;
            let later = self.post(run, from, second)?;
            // The wait is short, so that the sender of a held message does not time out.
            run.settle()?;
            self.expect_prefixes(run, vec![(earlier, first), (later, second)], &mut allowed)?;
        }
        Ok(())
    }

    /// Reads all boards while messages are held, and expects the final board to extend each of them.
    fn expect_prefixes(&self, run: &mut Run, posts: Vec<(RequestId, char)>, allowed: &mut Vec<String>) -> ScriptResult {
        let has_older_posts = allowed.iter().all(|names| !names.is_empty());
        run.step("Read all boards.");
        // A linearizable board may block a read until the held messages arrive.
        let reads = (1..=3).map(|node| run.send(node, get(&self.path))).collect::<ScriptResult<Vec<_>>>()?;
        run.await_quiet()?;
        run.heal()?;
        self.expect_acknowledged(run, posts, allowed, &ONE_ORDER)?;
        let last = self.read(run, 1, &ONE_ORDER)?;
        for (read, node) in reads.into_iter().zip(1..) {
            let early = run.response(read)?.map(|page| self.names(&page.body)).unwrap_or_default();
            let evidence = format!("Server {node} showed {}; the final order is {}.", as_list(&early), as_list(&last));
            // If a page lists the newest post first, the early board is a suffix of the final one. Accept a suffix only
            // if the board has older posts, because only they reveal the direction of the list.
            require(last.starts_with(&early) || has_older_posts && last.ends_with(&early), &ONE_ORDER, evidence)?;
        }
        Ok(())
    }

    /// The grader does not know which server leads, so each crashes once, in a fresh cluster.
    fn crashes(&self, run: &mut Run) -> ScriptResult {
        for node in (1..=run.count()).rev() {
            if node < run.count() {
                run.wipe()?;
                run.start_up(|run| self.start(run))?;
            }
            self.post(run, node, 'A')?;
            self.expect(run, &["A"], &REPLICATED)?;
            run.kill(node)?;
            self.await_service(run, &SURVIVES)?;
            self.expect(run, &["A"], &SURVIVES)?;
        }
        Ok(())
    }

    fn converges(&self, run: &mut Run) -> ScriptResult {
        let posts = self.post_concurrently(run)?;
        self.await_sent(run, &[(1, 'A'), (2, 'B'), (3, 'C')])?;
        run.heal()?;
        self.expect_acknowledged(run, posts, &mut vec![String::new()], &CONVERGES)
    }

    fn partition(&self, run: &mut Run) -> ScriptResult {
        run.set_policy("Drop all messages to and from server 1.", |message| {
            if message.from == 1 || message.to == 1 { Action::Drop } else { Action::Deliver }
        })?;
        for (node, name) in [(1, 'A'), (2, 'B')] {
            self.post(run, node, name)?;
            run.eventually(|run| {
                let is_shown = self.read(run, node, &AVAILABLE)?.contains(name);
                require(is_shown, &AVAILABLE, format!("Server {node} does not show its own post {name}."))
            })?;
        }
        run.await_quiet()?;
        run.heal()?;
        self.expect(run, &["AB"], &CONVERGES)
    }

    fn conflict(&self, run: &mut Run) -> ScriptResult {
        self.post(run, 3, 'A')?;
        self.expect(run, &["A"], &REPLICATED)?;
        run.set_policy("Hold all messages.", |_| Action::Hold)?;
        self.edit(run, 1, 'A', Some('B'))?;
        self.edit(run, 2, 'A', Some('C'))?;
        self.await_sent(run, &[(1, 'B'), (2, 'C')])?;
        run.heal()?;
        // The concurrent changes conflict. Either change may win, or the board may keep both.
        self.expect(run, &["B", "C", "BC"], &CONVERGES)
    }

    fn late_updates(&self, run: &mut Run) -> ScriptResult {
        run.require_proxies()?;
        run.messages.clear();
        self.posts(run)?;
        let old = run.messages.clone();
        self.edit(run, 1, 'A', None)?;
        self.expect(run, &["BC"], &REPLICATED)?;
        run.step("Redeliver all messages sent before the deletion.");
        old.iter().try_for_each(|message| run.redeliver(message))?;
        run.await_quiet()?;
        self.expect(run, &["BC"], &IDEMPOTENT)
    }

    /// Waits until each server has sent its own update, so that all updates are concurrent. A timeout is not a failure,
    /// because an update may not be recognisable in the messages.
    fn await_sent(&self, run: &mut Run, updates: &[(usize, char)]) -> ScriptResult {
        let is_sent = |run: &Run, (node, name): (usize, char)| {
            let text = format!("{}{name}", self.prefix);
            run.messages.iter().any(|message| message.from == node && message.contains(&text))
        };
        run.wait(run.patience / 5, |run| updates.iter().all(|&update| is_sent(run, update)))?;
        run.await_quiet()
    }

    /// Submits posts until every server has had one post replicated to all servers. Retries are needed because a
    /// correct board may refuse or lose posts during an election, and the election may start only after every server
    /// has received a request.
    fn await_service(&self, run: &mut Run, rule: &'static Rule) -> ScriptResult {
        run.step("Wait until each server accepts and replicates a post.");
        let running = run.running();
        let mut pending: VecDeque<_> = running.iter().map(|&node| (node, self.probe_text())).collect();
        while !pending.is_empty() {
            run.retry_for(2 * run.patience, |run| {
                let (from, text) = pending[0].clone();
                pending.rotate_left(1);
                let response = self.try_post(run, from, &text)?;
                let evidence = format!("Server {from} did not accept a post: it {}.", describe(response.as_ref()));
                require(response.is_none_or(|response| response.status < 400), rule, evidence)?;
                run.retry_for(run.patience / 5, |run| {
                    running.iter().try_for_each(|&to| {
                        let is_shown = contains(&self.page(run, to, rule)?, &text);
                        require(is_shown, rule, format!("Posts on server {from} do not appear on server {to}."))
                    })
                })
            })?;
            pending.pop_back();
        }
        Ok(())
    }

    fn probe_text(&self) -> String {
        format!("{}probe{}x", self.prefix, self.probes.replace(self.probes.get() + 1))
    }

    /// Loads the form and submits a post, as a browser does. It does not wait long for a server without a leader.
    fn try_post(&self, run: &mut Run, node: usize, text: &str) -> ScriptResult<Option<Response>> {
        let mut request = |request| {
            let id = run.send(node, request)?;
            run.wait(run.patience / 5, |run| run.cluster.is_completed(id))?;
            ScriptResult::Ok(run.cluster.take_response(id))
        };
        for path in [&self.path, &self.home] {
            let forms = request(get(path))?.map(|page| self.parser.forms(&page.body, None)).unwrap_or_default();
            if !forms.is_empty() {
                self.post_forms.borrow_mut().insert(node, forms);
                break;
            }
        }
        request(self.request(&self.new_post(node, text)?))
    }

    fn new_post(&self, node: usize, text: &str) -> ScriptResult<Form> {
        self.fill(self.post_forms.borrow().get(&node).cloned().unwrap_or_default(), Operation::Post, text)
    }

    fn fill(&self, mut forms: Vec<Form>, operation: Operation, text: &str) -> ScriptResult<Form> {
        let Board { fields, post, edit, delete, .. } = &self.lab;
        for form in &mut forms {
            // The text belongs in the input that shows the post, or else in one that the lab file does not fill.
            let shown = form.fields.iter().find(|it| form.inputs.contains(&it.0) && it.1.contains(&self.prefix));
            form.inputs.retain(|name| shown.map_or_else(|| !fields.contains_key(name), |it| it.0 == *name));
        }
        let setting = [post, edit, delete][operation as usize].as_ref();
        let mut form = Form::fill(&forms, operation, setting, text).ok_or_else(|| unclear(operation))?;
        let mut extra = fields.clone();
        extra.retain(|name, _| name != "entry" && (name != "delete" || operation == Operation::Post));
        extra.retain(|name, _| form.value(name) != Some(text) && setting.is_none_or(|it| !it.contains_key(name)));
        form.set(extra);
        Ok(form)
    }

    fn request(&self, form: &Form) -> Request {
        let path = if form.action.is_empty() { &self.path } else { self.path.trim_end_matches('/') };
        Request { method: "POST".to_owned(), body: form.body().into_bytes(), ..get(&format!("{path}{}", form.action)) }
    }

    /// Posts A, B and C on three servers while all messages between them are held.
    fn post_concurrently(&self, run: &mut Run) -> ScriptResult<Vec<(RequestId, char)>> {
        run.set_policy("Hold all messages.", |_| Action::Hold)?;
        let posts = (1..=3).zip('A'..).map(|(node, name)| Ok((self.post(run, node, name)?, name))).collect();
        run.await_quiet()?;
        posts
    }

    /// Adds the posts to the `allowed` sets, and expects one of those. A post whose request failed, for example by
    /// timeout, may be missing.
    fn expect_acknowledged(
        &self,
        run: &mut Run,
        posts: Vec<(RequestId, char)>,
        allowed: &mut Vec<String>,
        rule: &'static Rule,
    ) -> ScriptResult {
        for (request_id, name) in posts {
            let is_acknowledged = run.response(request_id)?.is_some_and(|response| response.status < 400);
            let without = allowed.iter().filter(|_| !is_acknowledged).cloned();
            *allowed = allowed.iter().map(|names| format!("{names}{name}")).chain(without).collect();
        }
        self.await_service(run, missing_post_rule(rule))?;
        self.expect(run, &allowed.iter().map(String::as_str).collect::<Vec<_>>(), rule)
    }

    /// Waits until all servers show the same posts in the same order, and these are one of the `allowed` sets.
    fn expect(&self, run: &mut Run, allowed: &[&str], rule: &'static Rule) -> ScriptResult {
        run.step("Wait until all boards are identical.");
        let compare = |run: &mut Run| self.compare(run, allowed, rule);
        // Conflicting updates still in flight can make the boards equal briefly.
        let outcome = if *rule == REPLICATED { run.eventually(compare).map(drop) } else { run.stably(rule, compare) };
        let submitted = self.submitted.take();
        if matches!(outcome, Err(Abort::Violated(violated, _)) if !violated.cause.is_safety) {
            self.expect_accepted(run, &submitted, rule)?;
        }
        outcome
    }

    /// Replication is not blamed for a request that its server rejected, or may not have understood.
    fn expect_accepted(&self, run: &mut Run, requests: &[Submitted], rule: &Rule) -> ScriptResult {
        let is_applied = |run: &mut Run, node, request: &Submitted| {
            let board = self.read(run, node, &REPLICATED);
            board.map(|board| board.contains(request.name) != (request.form.operation == Operation::Delete))
        };
        let mut is_ignored = |it| run.running().into_iter().all(|node| matches!(is_applied(run, node, it), Ok(false)));
        let ignored: Vec<_> = requests.iter().filter(|&it| it.form.is_assumed && is_ignored(it)).collect();
        // Of conflicting requests, all but one may rightly have no effect.
        if let Some(request) = ignored.first().filter(|_| *rule == REPLICATED || ignored.len() == requests.len()) {
            return Err(unclear(request.form.operation));
        }
        requests.iter().try_for_each(|request| {
            let status = run.cluster.take_response(request.id).map_or(0, |response| response.status);
            let is_rejected = status >= 400 && !is_applied(run, request.node, request)?;
            require(!is_rejected, &ACCEPTED, format!("{} with HTTP status {status}.", request.description))
        })
    }

    /// Checks that all servers show the same allowed board, and returns it.
    fn compare(&self, run: &mut Run, allowed: &[&str], rule: &'static Rule) -> ScriptResult<String> {
        let (mut boards, mut seen) = (Vec::new(), Vec::new());
        for node in run.running() {
            let board = self.read(run, node, missing_post_rule(rule))?;
            run.mark(node, &format!("shows {}", as_list(&board)));
            seen.push(format!("server {node} shows {}", as_list(&board)));
            boards.push(board);
        }
        let has_posts =
            |board: &String, set: &str| set.len() == board.len() && set.chars().all(|name| board.contains(name));
        let is_complete = allowed.iter().any(|set| boards.iter().all(|board| has_posts(board, set)));
        let sets = allowed.iter().map(|set| as_list(set)).collect::<Vec<_>>().join(" or ");
        let evidence = format!("Expected {sets} in the same order on all servers, but {}.", seen.join(", "));
        // Report a duplicate only if no post is missing and no deleted post is back. Otherwise the report of the
        // duplicate would hide those defects.
        let distinct = |names: &str| names.chars().collect::<BTreeSet<_>>();
        let has_right_names = allowed.iter().any(|set| boards.iter().all(|board| distinct(board) == distinct(set)));
        require(is_complete || !has_right_names, &NO_DUPLICATES, &evidence)?;
        require(is_complete, missing_post_rule(rule), &evidence)?;
        require(boards.iter().all(|board| *board == boards[0]), rule, evidence).map(|()| boards.swap_remove(0))
    }

    fn submit(&self, run: &mut Run, node: usize, form: Form, what: &str, name: char) -> ScriptResult<RequestId> {
        run.mark(node, &format!("request: {what}"));
        let request = self.request(&form);
        let description = format!("Server {node} rejected the request to {what} ({} {})", request.path, form.body());
        let id = run.send(node, request)?;
        self.submitted.borrow_mut().push(Submitted { id, node, form, name, description });
        Ok(id)
    }

    fn post(&self, run: &mut Run, node: usize, name: char) -> ScriptResult<RequestId> {
        run.step(&format!("Post {name} on server {node}."));
        let form = self.new_post(node, &format!("{}{name}", self.prefix))?;
        self.submit(run, node, form, &format!("post {name}"), name)
    }

    /// Edits a post, or deletes it if `new` is `None`.
    fn edit(&self, run: &mut Run, node: usize, old: char, new: Option<char>) -> ScriptResult {
        let page = self.page(run, node, &REPLICATED)?;
        let Some(id) = self.parser.posts(&page).into_iter().find(|post| post.name == old).and_then(|it| it.id) else {
            return Err(Abort::Skipped(format!("server {node} shows neither a form nor an ID for post {old}")));
        };
        let what = new.map_or_else(|| format!("delete {old}"), |new| format!("change {old} to {new}"));
        run.step(&format!("On server {node}, {what}."));
        let (operation, name) = new.map_or((Operation::Delete, old), |new| (Operation::Edit, new));
        let mut form = self.fill(self.parser.forms(&page, Some(&id)), operation, &format!("{}{name}", self.prefix))?;
        if form.action.is_empty() {
            form.action = format!("/{id}/");
        }
        self.submit(run, node, form, &what, name).map(drop)
    }

    fn page(&self, run: &mut Run, node: usize, rule: &'static Rule) -> ScriptResult<Vec<u8>> {
        let response = run.request(node, get(&self.path))?;
        let evidence = format!("GET {} failed: server {node} {}.", self.path, describe(response.as_ref()));
        response.filter(|page| page.status == 200).map(|page| page.body).ok_or(Abort::Violated(rule, evidence))
    }

    fn read(&self, run: &mut Run, node: usize, rule: &'static Rule) -> ScriptResult<String> {
        Ok(self.names(&self.page(run, node, rule)?))
    }

    fn names(&self, page: &[u8]) -> String {
        self.parser.posts(page).iter().map(|post| post.name).collect()
    }
}

/// The rule that a missing post violates in a case about `rule`. A missing post is no evidence of a wrong order.
fn missing_post_rule(rule: &'static Rule) -> &'static Rule {
    if *rule == ONE_ORDER { &REPLICATED } else { rule }
}

fn unclear(operation: Operation) -> Abort {
    let (key, fields) = match operation {
        Operation::Post => ("post", r#"FIELD = "{text}""#),
        Operation::Edit => ("edit", r#"FIELD = "{text}", BUTTON = "VALUE""#),
        Operation::Delete => ("delete", r#"BUTTON = "VALUE""#),
    };
    Stop::MissingSetting(format!("the page does not show how to {key}; add {key} = {{ {fields} }} to the lab file"))
        .into()
}

fn get(path: &str) -> Request {
    let mut request = Request::http("GET", path, "application/x-www-form-urlencoded", Vec::new());
    request.headers.push(("Accept".to_owned(), "application/json, */*;q=0.5".to_owned()));
    request
}

fn contains(page: &[u8], text: &str) -> bool {
    String::from_utf8_lossy(page).contains(text)
}

/// Formats post names as `[A B]`.
fn as_list(names: &str) -> String {
    format!("[{}]", names.chars().map(String::from).collect::<Vec<_>>().join(" "))
}

const MACHINES: &str = "Schneider, Implementing Fault-Tolerant Services Using the State Machine Approach";
const DATA_TYPES: &str = "Shapiro et al., Conflict-free Replicated Data Types";

const REPLICATED: Rule = Rule {
    name: "replicated",
    cause: Cause::liveness("An update does not reach all servers"),
    source: MACHINES,
    statement: "Every running server receives every post, edit and deletion.",
    hints: [
        "Does an ID identify the same post on every server?",
        "Trace one request from its handler to the other servers.",
    ],
};
const ACCEPTED: Rule = Rule {
    name: "accepted",
    cause: Cause::liveness("A server rejects a valid request"),
    source: "the lab file",
    statement: "A server accepts a post, edit or deletion that is submitted from its own form.",
    hints: [
        "What does the same request do when you submit it in a browser?",
        "Compare the fields of the form with those that the handler reads. `fields` in the lab file adds others.",
    ],
};
const ONE_ORDER: Rule = Rule {
    name: "one-order",
    cause: Cause::safety("Servers show posts in different orders"),
    source: MACHINES,
    statement: "All servers apply posts in the same order, so each board is always a prefix of the final board.",
    hints: [
        "Which server determines the position of a post?",
        "Look at when a server first shows a post from its own client, or one that has overtaken another.",
    ],
};
const SURVIVES: Rule = Rule {
    name: "survives",
    cause: Cause::liveness("One crash stops the board"),
    source: MACHINES,
    statement: "After one server crashes, the others keep their posts and accept new ones.",
    hints: ["Which role did only the crashed server have?", "Look at what happens after a call to the leader fails."],
};
const AVAILABLE: Rule = Rule {
    name: "available",
    cause: Cause::liveness("A partition stops the board"),
    source: DATA_TYPES,
    statement: "A server accepts and shows a post without waiting for another server.",
    hints: ["What does a server need to assign an ID to a post?", "Look for calls that run before the post is stored."],
};
const CONVERGES: Rule = Rule {
    name: "converges",
    cause: Cause::liveness("The boards do not converge"),
    source: DATA_TYPES,
    statement: "Every update eventually reaches all servers, and servers with the same updates show the same board.",
    hints: [
        "Does your board depend on the order in which updates arrive?",
        "Look at how ties are broken, and at failed sends.",
    ],
};
const IDEMPOTENT: Rule = Rule {
    name: "idempotent",
    cause: Cause::safety("A duplicated message undoes a later update"),
    source: DATA_TYPES,
    statement: "Receiving an update a second time has no effect.",
    hints: [
        "Can a server distinguish a deleted post from a new one?",
        "Look at what remains of a post after its deletion.",
    ],
};
const NO_DUPLICATES: Rule = Rule {
    cause: Cause::safety("A post is duplicated"),
    hints: ["How does a server recognise a post that it already has?", "Look at where a received post is added."],
    ..IDEMPOTENT
};
