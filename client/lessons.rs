//! The tour, the explorer and the museum: the pages that run on the simulator.
//!
//! A lab node serves them along with its own pages, and `synod explore` serves them alone. Their mutants are enabled
//! only on the calling thread while it computes a simulated step, so they never affect the node itself. Actions carry
//! no CSRF token: as for calls, the HTTP server rejects a POST from another origin.
//!
//! | route | purpose |
//! |---|---|
//! | `GET /tour?chapter=NAME&scene=N&answer=M` | a scene, before or after the prediction |
//! | `GET /explore` | the explorer; `?exhibit=NAME` opens that counterexample |
//! | `POST /explore/act`, `GET /explore/run` | an action as JSON; the run as a file |
//! | `GET /museum` | the exhibits, as a page or as JSON |

mod explorer;
mod museum;
mod picture;
pub(crate) mod tour;

use std::fmt;
use std::time::Duration;

pub(crate) use explorer::Explorer;
use maud::{Html, html};
use parking_lot::Mutex;
use serde_json::json;
use synod::rpc::http::{Reply, Request, Service};
use synod::sim::Protocol;
use synod::sim::manual::{Session, Setup};
use synod::sim::museum::EXHIBITS;
use synod_server::site::{EXPLORER, Lessons, MUSEUM, Site, TOUR};
use synod_server::{wants_html, with_security_headers};

const ACT: &str = "/explore/act";
const RUN: &str = "/explore/run";
/// How long a request may occupy a thread of the HTTP server while it waits for the explorer.
const MAX_WAIT: Duration = Duration::from_secs(10);
const JSON: &str = "application/json";
const SCRIPT: &str = "text/javascript; charset=utf-8";

pub(crate) struct Pages {
    site: Site,
    /// Shared by all visitors, and created on first use.
    explorer: Mutex<Option<Explorer>>,
}

impl fmt::Debug for Pages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pages").finish_non_exhaustive()
    }
}

impl Pages {
    pub(crate) fn for_lab() -> Box<dyn Lessons> {
        Box::new(Self { site: Site::Lab, explorer: Mutex::default() })
    }

    pub(crate) fn standalone(explorer: Explorer) -> Self {
        Self { site: Site::Simulator, explorer: Mutex::new(Some(explorer)) }
    }

    fn route(&self, path: &str, request: &Request<'_>) -> Option<Reply> {
        let ok = |content_type, body: &str| Reply::new(200_u16, content_type, body);
        let page = |title, script, content| self.site.lesson(title, path, head(script), content);
        let reply = match path {
            TOUR => tour::page::draw(request.query, self.site).map(|content| page("tour", Some("tour"), content)),
            EXPLORER => Ok(page(
                "explorer",
                Some("explorer"),
                Html::from_already_escaped_const(include_str!("lessons/assets/explorer.html")),
            )),
            MUSEUM if wants_html(request) => Ok(page("museum", None, museum::draw())),
            MUSEUM => Ok(ok(JSON, &json!(EXHIBITS).to_string())),
            ACT if request.method.as_str() == "POST" => self.with_explorer(|explorer| {
                explorer.act(serde_json::from_slice(request.body).map_err(|why| format!("invalid action: {why}"))?)?;
                Ok(ok(JSON, &explorer.json()))
            }),
            RUN => self.with_explorer(|explorer| Ok(Reply::text(200_u16, explorer.save()))),
            "/assets/lessons.css" => Ok(ok("text/css; charset=utf-8", include_str!("lessons/assets/lessons.css"))),
            "/assets/explorer.js" => Ok(ok(SCRIPT, include_str!("lessons/assets/explorer.js"))),
            "/assets/selection.js" => Ok(ok(SCRIPT, include_str!("lessons/assets/selection.js"))),
            "/assets/tour.js" => Ok(ok(SCRIPT, include_str!("lessons/assets/tour.js"))),
            _ => return None,
        };
        Some(reply.unwrap_or_else(|why| Reply::line(400, &why)))
    }

    fn with_explorer(&self, work: impl FnOnce(&mut Explorer) -> Result<Reply, String>) -> Result<Reply, String> {
        let setup = Setup::new(Protocol::Paxos, 3)?;
        let Some(mut explorer) = self.explorer.try_lock_for(MAX_WAIT) else {
            return Ok(Reply::line(503, "the explorer is busy with an earlier action; try again later"));
        };
        work(explorer.get_or_insert_with(|| Explorer::new(Session::new(setup))))
    }
}

fn head(script: Option<&str>) -> Html {
    html! {
        link rel="stylesheet" href="/assets/lessons.css";
        @if let Some(name) = script { script type="module" src={ "/assets/" (name) ".js" } {} }
    }
}

impl Lessons for Pages {
    fn respond(&self, request: &Request<'_>) -> Option<Reply> {
        self.route(request.path, request)
    }

    fn accepts_post(&self, path: &str) -> bool {
        path == ACT
    }
}

/// In `synod explore`, the explorer's routes are also at the root.
fn from_root(path: &str) -> &str {
    match path {
        "/" => EXPLORER,
        "/act" => ACT,
        "/run" => RUN,
        path => path,
    }
}

impl Service for Pages {
    fn answer(&self, request: &Request<'_>) -> Reply {
        let reply = self.route(from_root(request.path), request).or_else(|| Site::Simulator.static_content(request));
        with_security_headers(reply.unwrap_or_else(|| Reply::line(404, "not found; the page is at /")))
    }

    fn takes(&self, path: &str) -> bool {
        self.accepts_post(from_root(path))
    }
}
