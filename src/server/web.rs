//! A node's HTTP routes: RPC, the web pages, the course's board routes, and the endpoints for operators.
//!
//! | route | purpose |
//! |---|---|
//! | `POST /`, `POST /RPC2` | XML-RPC, see [`crate::rpc`]; also `/RPC2/` and `//RPC2`, which some clients send |
//! | `POST /v1/<method>`, `GET /v1/openapi.json` | the same calls with JSON, and their description |
//! | `GET /` | the stage for the administrator of a lab, the dashboard otherwise |
//! | `GET /stage` | the [`stage`]; `instance=NAME` or `show=TOPIC` chooses the run, `step=N` a step of it |
//! | `GET /run` | that run alone; 204 if its version is `after` |
//! | `GET /dashboard`, `/boards`, `/keys`, `/files`, `/locks`, `/services`, `/overlays` | the store's pages |
//! | `GET /tour`, `/explore`, `/museum` | the [`Lessons`], for the administrators of a lab |
//! | `GET /board` | the replicated board, as a page or as JSON |
//! | `POST /board` | a new post: `entry`, and optionally the node `on` which to post |
//! | `POST /board/<id>/` | changes a post (`entry`, `delete` is 0) or deletes it (`delete` is 1) |
//! | `GET /eventual`, `POST /eventual`, `POST /eventual/<id>/` | the same for the eventual board |
//! | `POST /propose` | proposes `value` in `instance` on this node; 409 if another value is chosen |
//! | `POST /race` | plays a race in a lab: `case`, `p1`, `p2`, `v1`, `v2`; or a `scenario` |
//! | `POST /lab` | injects or heals faults: `do`, and `node`, or `from` and `to`, or `side-<node>` for each node on one side |
//! | `POST /overlays` | gets or sets (`do`) the `value` of a `key` in an `overlay` |
//! | `GET /live` | the panels that have changed since `after` or `Last-Event-ID`; as a stream or as JSON |
//! | `GET /panel/<name>` | one panel of the page |
//! | `GET /RPC2` | the descriptions of all methods |
//! | `GET /guide`, `GET /guide/<chapter>` | the [`guide`](crate::guide) |
//! | `GET /assets/<name>` | style, scripts, icon |
//! | `GET /livez`, `GET /readyz` | liveness and readiness probes; 503 with a reason on failure |
//! | `GET /readyz?stalled_ms` | for other nodes: how long this leader has been unable to commit |
//! | `GET /metrics` | metrics for Prometheus |
//!
//! The page works without scripts: the server renders all of it, and its forms are plain HTML forms.
//! Scripts keep it up to date, send the forms in the background, and play the steps of a run.
//!
//! # Security
//!
//! - User input never becomes markup: the templates escape every value ([`html`]). Scripts and styles come from
//!   separate files, and the content security policy allows no others.
//! - Another site cannot make a browser act here ([`csrf`]), read responses (there is no CORS header), or frame the
//!   page.
//! - The page gives no user more rights than XML-RPC: every panel and every form calls the methods, in process, with
//!   the roles of the user ([`nodes`]).
//! - Open pages cannot exhaust the HTTP server's threads: at most 64 streams are open, and further pages poll.
//!
//! # Caveats
//!
//! All users of a node share one CSRF token. It protects against other sites; credentials protect against other users.
//! The page sends no request IDs, so if the response to a new post is lost and the user submits the form again, the
//! post appears twice.

mod actions;
mod assets;
mod csrf;
pub mod drawing;
mod form;
mod guide;
mod health;
mod html;
mod live_view;
mod methods;
mod metrics;
mod nodes;
mod page;
mod panels;
pub mod site;
mod stage;
mod view;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_api::method::Role;
use synod_client::node_id;
use synod_protocol::faults::FORBIDDEN;
use synod_protocol::text::{escape_controls, shell_word};
use synod_protocol::types::Instance;
use tiny_http::Method;

use self::csrf::Token;
use self::form::Form;
use self::live_view::LiveView;
use self::nodes::{Caller, Nodes};
use self::page::{PAGES, Page};
use self::panels::Panel;
use self::site::{Lessons, Site};
use self::stage::Selection;
use self::stage::run::Runs;
use self::stage::tracer::Topic;
use crate::rpc::access::{Denied, OTHER_USER, Principal};
use crate::rpc::client::Calling;
use crate::rpc::cluster_id;
use crate::rpc::handle::Handle;
use crate::rpc::http::{self, RefusalForm, Reply, Request, is_for_calls, is_rpc2};
use crate::rpc::json::{OPENAPI, early_refusal, method_of};
use crate::rpc::openapi;
use crate::rpc::pieces::{self, Assembler};
use crate::rpc::problem::{problem, status_of};
use crate::rpc::service::{self, Service};

/// The content security policy: the page may load styles, scripts, images and data from this node and post forms to it,
/// and nothing else.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

const NOT_FOUND: &str = "Not found. The home page is at /, the guide at /guide, and XML-RPC calls are POSTed to /RPC2.";

/// The service behind a node's HTTP server.
pub(crate) struct Web {
    service: Arc<Service>,
    nodes: Arc<Nodes>,
    pieces: Assembler,
    live_view: Arc<LiveView>,
    runs: Mutex<Runs>,
    /// Locked while a form plays a race.
    race_lock: Mutex<()>,
    token: Token,
    /// Whether callers without credentials may read the metrics.
    open_metrics: bool,
    lessons: Option<Box<dyn Lessons>>,
}

impl http::Service for Web {
    fn answer(&self, request: &Request<'_>) -> Reply {
        if self.is_for_another_node(request) {
            let text = "The header Synod-Node names another node; nothing was done.";
            return self.refusal_form(request.path)(node_id::MISDIRECTED, text);
        }
        if let Some(reply) = health::answer(&self.nodes, request) {
            return reply;
        }
        if self.open_metrics && request.method == Method::Get && request.path == "/metrics" {
            return with_security_headers(self.metrics(request));
        }
        if request.is_of_other_user {
            self.nodes.handle.refusals.unauthenticated(request.peer.ip());
            return forbidden(request, OTHER_USER.to_owned());
        }
        let authorization = request.headers.value("Authorization");
        match self.nodes.handle.access.check(authorization, request.certified, request.peer.ip()) {
            Ok(principal) => self.answer_authenticated(request, principal),
            Err(denied) => {
                self.nodes.handle.refusals.unauthenticated(request.peer.ip());
                match (denied, request.certified) {
                    (Denied::NotInFile, Some(name)) => not_in_file(request, name),
                    _ => denial(denied, self.nodes.handle.tls.is_some(), self.refusal_form(request.path)),
                }
            }
        }
    }

    fn is_quick(&self, request: &Request<'_>) -> bool {
        let authorization = request.headers.value("Authorization");
        let known = || self.nodes.handle.access.known(authorization, request.certified, request.peer.ip());
        !request.is_of_other_user && self.is_quick_call(request, known)
    }

    fn is_from_node(&self, headers: http::Headers<'_>) -> bool {
        headers.value("Authorization").is_some_and(|header| self.nodes.handle.access.is_of_node(header))
    }

    fn takes(&self, path: &str) -> bool {
        is_for_calls(path)
            || method_of(path).is_some()
            || actions::Route::of(path).is_some()
            || self.lessons.as_ref().is_some_and(|lessons| lessons.accepts_post(path))
    }

    fn is_probe(&self, path: &str) -> bool {
        matches!(path, "/livez" | "/readyz")
    }

    fn refusal_form(&self, path: &str) -> RefusalForm {
        if method_of(path).is_some() { early_refusal } else { Reply::line }
    }
}

/// The same service for the clients of the node's Unix socket, who are administrators.
pub(crate) struct LocalWeb(pub(crate) Arc<Web>);

impl http::Service for LocalWeb {
    fn answer(&self, request: &Request<'_>) -> Reply {
        health::answer(&self.0.nodes, request).unwrap_or_else(|| {
            self.0.answer_authenticated(request, self.0.nodes.handle.access.local(request.peer.ip()))
        })
    }

    fn is_quick(&self, request: &Request<'_>) -> bool {
        self.0.is_quick_call(request, || Some(self.0.nodes.handle.access.local(request.peer.ip())))
    }

    fn takes(&self, path: &str) -> bool {
        self.0.takes(path)
    }

    fn is_probe(&self, path: &str) -> bool {
        self.0.is_probe(path)
    }

    fn refusal_form(&self, path: &str) -> RefusalForm {
        self.0.refusal_form(path)
    }
}

impl Web {
    /// Whether a request calls a method that can be started without blocking.
    fn is_quick_call(&self, request: &Request<'_>, auth: impl FnOnce() -> Option<Principal>) -> bool {
        let method = match is_for_calls(request.path) {
            true => service::peek_method(request.body),
            false => method_of(request.path).map(str::as_bytes),
        };
        // A local read waits for no other node, so it is fastest in a thread that may run the driver itself.
        let is_local_read = |method| method == b"kv.get" && request.body.windows(5).any(|it| it == b"local");
        // A call may have to wait until the node knows its cluster's ID.
        self.nodes.handle.cluster_id().is_some()
            && request.method == Method::Post
            && method.is_some_and(|it| !is_local_read(it) && service::is_quick(it, auth))
            && request.headers.value(pieces::HEADER).is_none()
    }

    /// Whether the request is addressed to another node of this cluster; see [`node_id`]. Returns `false` for a POST to
    /// another cluster, because that request gets a different fault, which names both clusters.
    fn is_for_another_node(&self, request: &Request<'_>) -> bool {
        let Some(node) = request.headers.value(node_id::HEADER) else { return false };
        let (handle, cluster) = (&self.nodes.handle, request.headers.value(cluster_id::HEADER));
        let is_foreign = cluster.zip(handle.cluster_id()).is_some_and(|(expected, own)| *expected != *own);
        node != handle.node_info.id.to_string() && !(is_foreign && request.method == Method::Post)
    }

    /// Handles a request of an authenticated client.
    fn answer_authenticated(&self, request: &Request<'_>, principal: Principal) -> Reply {
        let method = method_of(request.path);
        if request.method == Method::Post && (method.is_some() || is_for_calls(request.path)) {
            let cluster = request.headers.value(cluster_id::HEADER);
            let call = || match method {
                Some(method) => self.service.answer_json(method, request, &principal),
                None if let Some(piece) = request.headers.value(pieces::HEADER) => {
                    self.answer_piece(piece, request, &principal)
                }
                None => self.service.answer(request.body, &principal, cluster, &|| Some(request.defer())),
            };
            return if http::may_block() { call() } else { self.nodes.handle.inputs.hand_over(call) };
        }
        let authorization = request.headers.value("Authorization").map(str::to_owned);
        let authorization =
            authorization.or_else(|| request.certified.and_then(|user| self.nodes.handle.access.header_for(user)));
        let caller = Caller { principal, authorization };
        let reply = if !caller.principal.grant.includes(Role::Reader) {
            refusal(request, 403, "This page needs a user's credentials, not the cluster secret.")
        } else if caller.principal.rules.is_some() {
            // Users with access rules cannot open the page, because its parts are cached and shared between all users.
            refusal(request, 403, "This page shows all data, so users with access rules cannot open it; use the API.")
        } else if let Some(reply) = self.lessons_for(&caller).and_then(|lessons| lessons.respond(request)) {
            reply
        } else if request.method == Method::Post {
            actions::answer(self, request, &caller)
        } else {
            self.show(request, &caller)
        };
        with_security_headers(reply)
    }

    /// Handles a piece of a peer's request, and the call after its last piece.
    fn answer_piece(&self, piece: &str, request: &Request<'_>, principal: &Principal) -> Reply {
        if !principal.grant.is_node() {
            return Reply::line(403, "only nodes of the cluster may send a request in pieces");
        }
        http::caller_is_a_node();
        match self.pieces.add(piece, request.body) {
            Ok(Some(body)) => self.service.answer(&body, principal, None, &|| Some(request.defer())),
            Ok(None) => Reply::text(pieces::ACCEPTED, ""),
            Err(why) => Reply::line(409, why),
        }
    }

    /// # Errors
    /// The system's random number generator fails.
    pub(crate) fn new(
        handle: Arc<Handle>,
        calling: &Calling,
        open_metrics: bool,
        lessons: Option<Box<dyn Lessons>>,
    ) -> io::Result<Self> {
        let random = |_| io::Error::other("cannot get random numbers from the system");
        let (token, boot_id) = (Token::random().map_err(random)?, getrandom::u64().map_err(random)?);
        let service = Arc::new(Service::new(Arc::clone(&handle)));
        let nodes = Arc::new(Nodes::new(handle, Arc::clone(&service), calling));
        let live_view = LiveView::new(Arc::clone(&nodes), token.as_str().to_owned(), format!("{boot_id:016x}"));
        let (runs, race_lock) = (Mutex::new(Runs::new()), Mutex::default());
        let (pieces, live_view) = (Assembler::default(), Arc::new(live_view));
        Ok(Self { service, nodes, pieces, live_view, runs, race_lock, token, open_metrics, lessons })
    }

    fn lessons_for(&self, caller: &Caller) -> Option<&dyn Lessons> {
        self.lessons.as_deref().filter(|_| caller.principal.grant.includes(Role::Admin))
    }

    fn site(&self, caller: &Caller) -> Site {
        if self.lessons_for(caller).is_some() { Site::Lab } else { Site::Node }
    }

    fn show(&self, request: &Request<'_>, caller: &Caller) -> Reply {
        let Ok(query) = Form::read(request.query.as_bytes()) else {
            return refusal(request, 400, "Invalid query string.");
        };
        let path = match request.path {
            "/" if self.nodes.handle.node_info.lab && caller.principal.grant.includes(Role::Admin) => page::STAGE,
            "/" => page::DASHBOARD,
            path => path,
        };
        if let Some(page) = PAGES.iter().find(|page| page.path == path) {
            return self.page(page, request, caller, &query);
        }
        match path {
            "/run" => self.run(request, caller, &query),
            "/board" | "/board/" => self.board(request, caller, Panel::Strong),
            "/eventual" | "/eventual/" => self.board(request, caller, Panel::Eventual),
            "/live" => self.live(request, caller, &query),
            "/metrics" => self.metrics(request),
            OPENAPI => Reply::new(200_u16, "application/json", openapi::DOCUMENT.as_str()),
            path if method_of(path).is_some() => {
                let why = format!("Use POST with a JSON body; see {OPENAPI}.");
                early_refusal(405, &why).with_header("Allow", "POST")
            }
            path if is_rpc2(path) => html::reply(200, methods::page(&self.nodes.handle)),
            path => self
                .panel(path, caller, &query)
                .or_else(|| self.site(caller).static_content(request))
                .unwrap_or_else(|| refusal(request, 404, NOT_FOUND)),
        }
    }

    fn metrics(&self, request: &Request<'_>) -> Reply {
        match metrics::text(&self.nodes.handle, self.live_view.streams(), || health::is_ready(&self.nodes).is_ok()) {
            Ok(text) => Reply::new(200_u16, metrics::CONTENT_TYPE, text),
            Err(why) => refusal(request, 503, why),
        }
    }

    fn page(&self, page: &Page, request: &Request<'_>, caller: &Caller, query: &Form) -> Reply {
        let Ok(instance) = query.value("instance").map(str::parse::<Instance>).transpose() else {
            return refusal(request, 400, "Invalid instance name.");
        };
        let topic = topic(query, self.nodes.handle.node_info.lab);
        let has_stage = page.path == page::STAGE && caller.principal.grant.includes(Panel::Stage.role());
        let run = has_stage.then(|| self.runs.lock().last(&self.nodes, caller, topic, instance.as_ref()));
        let step = query.value("step").and_then(|step| step.parse::<usize>().ok()?.checked_sub(1));
        let selection = run.as_deref().map(|run| Selection { run, topic, step });
        let after = self.live_view.current_id();
        match self.live_view.snapshot(caller, instance.clone()) {
            Ok(view) => {
                let token = self.token.as_str();
                let site = self.site(caller);
                let context = page::Context {
                    after: &after,
                    pinned: instance.as_ref(),
                    token,
                    grant: caller.principal.grant,
                    site,
                };
                html::reply(200, page::live(page, selection.as_ref(), &view, &context))
            }
            Err(fault) => refusal(request, status_of(&fault), &fault.string),
        }
    }

    /// Responds with the last operation's replay for the stage page, or with 204 if the client has this version.
    fn run(&self, request: &Request<'_>, caller: &Caller, query: &Form) -> Reply {
        if !caller.principal.grant.includes(Panel::Stage.role()) {
            return refusal(request, 403, "Only administrators can see the nodes' messages.");
        }
        let instance = query.value("instance").and_then(|name| name.parse().ok());
        let run = self.runs.lock().last(
            &self.nodes,
            caller,
            topic(query, self.nodes.handle.node_info.lab),
            instance.as_ref(),
        );
        match query.value("after") == Some(&run.version) {
            true => Reply::new(204_u16, "", ""),
            false => html::reply(200, run.draw(None)),
        }
    }

    /// Invalidates the cached views, because the submitted form may have changed other nodes. Returns `result`
    /// unchanged.
    fn expire_views<T>(&self, result: T) -> T {
        self.live_view.expire();
        self.runs.lock().expire();
        result
    }

    fn board(&self, request: &Request<'_>, caller: &Caller, panel: Panel) -> Reply {
        match self.live_view.snapshot(caller, None) {
            Ok(view) if wants_html(request) => html::reply(200, page::board(panel, &view, self.token.as_str())),
            Ok(view) if panel == Panel::Eventual => {
                json(200, &view.eventual.map(|eventual| eventual.entries).unwrap_or_default())
            }
            Ok(view) => json(200, &view.services.posts),
            Err(fault) => refusal(request, status_of(&fault), &fault.string),
        }
    }

    /// One panel, for the requested instance.
    fn panel(&self, path: &str, caller: &Caller, query: &Form) -> Option<Reply> {
        let name = path.strip_prefix("/panel/")?;
        let panel = Panel::ALL.into_iter().find(|panel| panel.name() == name)?;
        if !caller.principal.grant.includes(panel.role()) {
            return Some(Reply::text(403_u16, "Only administrators can see this panel.\n"));
        }
        let instance = query.value("instance").and_then(|name| name.parse().ok());
        Some(match self.live_view.snapshot(caller, instance) {
            Ok(view) => html::reply(200, panels::draw(panel, &view, self.token.as_str())),
            Err(fault) => Reply::text(status_of(&fault), format!("{}\n", fault.string)),
        })
    }

    /// The changes since the last id that the client has seen.
    fn live(&self, request: &Request<'_>, caller: &Caller, query: &Form) -> Reply {
        // When a browser reconnects automatically, it repeats its original query and sends the latest ID in this
        // header. So the header takes precedence.
        let after = request.headers.value("Last-Event-ID").or_else(|| query.value("after")).unwrap_or_default();
        if !accepts(request, "text/event-stream") {
            return json(200, &self.live_view.updates(caller, after));
        }
        match self.live_view.stream(caller.clone(), after) {
            // nginx would otherwise hold the events back until its buffer is full.
            Some(events) => Reply::stream("text/event-stream", Box::new(events)).with_header("X-Accel-Buffering", "no"),
            None => Reply::text(503_u16, "Too many event streams are open on this node; poll instead.\n")
                .with_header("Retry-After", "5"),
        }
    }
}

/// The topic that a query selects for the stage. Only a lab has the views of the other topics.
fn topic(query: &Form, is_lab: bool) -> Topic {
    match query.value("show") {
        Some("replication") => Topic::Replication,
        name => synod_lab::topics::Topic::ALL
            .into_iter()
            .find(|topic| is_lab && Some(topic.name()) == name)
            .map_or(Topic::Paxos, Topic::View),
    }
}

/// The response to a caller whose valid certificate names a user that is not in the credentials file.
fn not_in_file(request: &Request<'_>, name: &str) -> Reply {
    let escaped = escape_controls(name);
    let (name, word) = (name.escape_debug(), shell_word(&escaped));
    let why = format!(
        "forbidden: your certificate names '{name}', who is not in this node's credentials file; an administrator can \
         add the user with: synod credentials add {word}; nothing was done"
    );
    forbidden(request, why)
}

/// Refuses a caller in the form of its request: a call gets a fault, so that every client shows the reason.
fn forbidden(request: &Request<'_>, why: String) -> Reply {
    let is_post = request.method == Method::Post;
    if is_post && is_for_calls(request.path) {
        let mut out = Vec::new();
        synod_xmlrpc::to_fault(&FORBIDDEN.fault(why), &mut out);
        return Reply::xml(out);
    }
    if is_post && method_of(request.path).is_some() {
        return problem(&FORBIDDEN.fault(why));
    }
    with_security_headers(refusal(request, 403, &why))
}

/// The response to a caller whose authentication failed or was throttled.
fn denial(denied: Denied, is_tls: bool, form: RefusalForm) -> Reply {
    let later = |status: u16, text: &str, after: Duration| {
        // Rounded up to whole seconds.
        let seconds = after.as_secs() + u64::from(after.subsec_nanos() > 0);
        form(status, text).with_header("Retry-After", &seconds.to_string())
    };
    match denied {
        Denied::Unknown | Denied::NotInFile => {
            let scheme = if is_tls { "https" } else { "http" };
            let text = format!(
                "Authentication required: use {scheme}://NAME:SECRET@HOST:PORT. Create users with 'synod credentials'."
            );
            form(401, &text).with_header("WWW-Authenticate", "Basic realm=\"synod\"")
        }
        Denied::Busy => {
            let text = "Too many clients are waiting for authentication; try again later.";
            later(503, text, Duration::from_secs(1))
        }
        Denied::PutOff(after) => {
            let text = "Too many wrong secrets came from your address; yours was not checked; try again later.";
            later(429, text, after)
        }
    }
}

/// Adds the security headers that every response to a browser needs.
#[must_use]
pub fn with_security_headers(reply: Reply) -> Reply {
    let reply =
        if reply.header("Cache-Control").is_some() { reply } else { reply.with_header("Cache-Control", "no-store") };
    reply
        .with_header("Content-Security-Policy", POLICY)
        .with_header("X-Content-Type-Options", "nosniff")
        .with_header("Referrer-Policy", "same-origin")
        .with_header("Cross-Origin-Resource-Policy", "same-origin")
        .with_header("Cross-Origin-Opener-Policy", "same-origin")
}

/// A refusal, as HTML or as JSON, depending on what the client accepts.
fn refusal(request: &Request<'_>, status: u16, why: &str) -> Reply {
    let reply = if wants_html(request) {
        html::reply(status, page::notice(&status.to_string(), why, "/"))
    } else {
        json(status, &serde_json::json!({ "ok": false, "message": why }))
    };
    if status == 503 { reply.with_header("Retry-After", "1") } else { reply }
}

fn json(status: u16, value: &impl serde::Serialize) -> Reply {
    // All keys in these values are strings, so encoding cannot fail.
    Reply::new(status, "application/json", serde_json::to_vec(value).unwrap_or_default())
}

/// Whether the client accepts HTML, as a browser does for a page.
#[must_use]
pub fn wants_html(request: &Request<'_>) -> bool {
    accepts(request, "text/html")
}

fn accepts(request: &Request<'_>, media: &str) -> bool {
    request.headers.value("Accept").is_some_and(|accept| {
        accept.split(',').any(|item| item.split(';').next().is_some_and(|name| name.trim().eq_ignore_ascii_case(media)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_and_throttled_denials_include_retry_after_header() {
        for (denied, status, retry_after) in [
            (Denied::Unknown, 401, None),
            (Denied::Busy, 503, Some("1")),
            (Denied::PutOff(Duration::from_millis(1)), 429, Some("1")),
            (Denied::PutOff(Duration::from_secs(2)), 429, Some("2")),
            (Denied::PutOff(Duration::from_millis(2001)), 429, Some("3")),
        ] {
            for form in [Reply::line, early_refusal] {
                let reply = denial(denied, false, form);
                assert_eq!((reply.status.0, reply.header("Retry-After")), (status, retry_after), "{denied:?}");
            }
        }
    }

    #[test]
    fn unauthorized_reply_suggests_https_url_only_with_tls() {
        for (is_tls, address) in [(false, " http://NAME:SECRET@"), (true, " https://NAME:SECRET@")] {
            let reply = denial(Denied::Unknown, is_tls, Reply::line);
            assert!(str::from_utf8(&reply.body).unwrap().contains(address), "{address}");
        }
    }
}
