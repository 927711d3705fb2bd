//! `synod explore`: serves a page on loopback for stepping through a simulated cluster.
//!
//! The process owns the [`Session`]. The page posts an [`Action`] to `/act` and renders the response. Like a node's
//! HTTP server, this one rejects cross-origin posts and foreign host names.

use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use log::error;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::json;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use synod::lab::diagram::svg;
use synod::rpc::http::{Options, Reply, Request, Server, Service};
use synod::sim::manual::{Choice, Found, Goal, Session, Setup};
use synod::sim::museum::{self, EXHIBITS, Exhibit};
use synod::sim::{MAX_NODES, Protocol};

use crate::output;
use crate::repl::command::traces;
use crate::screen;
use crate::status::Status;

/// The run with which the page begins.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ExploreArgs {
    /// A run saved from the page, a 'synod sim' trace, or a Paxos trace saved from the shell.
    #[arg(value_name = "FILE", conflicts_with_all = ["protocol", "nodes", "museum"])]
    pub(crate) file: Option<PathBuf>,

    /// The protocol: paxos, bully, log, eventual, register, dht or tpc.
    #[arg(long, value_name = "NAME", default_value_t)]
    pub(crate) protocol: Protocol,

    /// Number of nodes.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_NODES)))]
    pub(crate) nodes: u32,

    /// Start with the counterexample for this mistake; 'synod museum' lists them.
    #[arg(long, value_name = "NAME", value_parser = museum::find, conflicts_with_all = ["protocol", "nodes"])]
    pub(crate) museum: Option<&'static Exhibit>,

    /// The port of the page on 127.0.0.1 [default: a free one].
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
}

/// What to show of the museum.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct MuseumArgs {
    /// The mistake to show; without it, all are listed.
    #[arg(value_name = "NAME", value_parser = museum::find)]
    pub(crate) exhibit: Option<&'static Exhibit>,
}

/// The largest file that the page can open: traces of seeds have megabytes.
const MAX_FILE_BYTES: usize = 64 << 20;
const POLICY: &str = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Serves the page until Ctrl-C or SIGTERM.
pub(crate) fn run(args: &ExploreArgs) -> Status {
    let explorer = match begin(args) {
        Ok(explorer) => explorer,
        Err(why) => return fail(Status::Usage, &why),
    };
    let port = args.port.unwrap_or(0);
    let options = Options { loopback_only: true, max_body_bytes: MAX_FILE_BYTES, ..Options::default() };
    let opened = Signals::new([SIGINT, SIGTERM]).and_then(|signals| {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        Ok((signals, Server::open(listener, options, Arc::new(Page(Mutex::new(explorer))))?))
    });
    let (mut signals, server) = match opened {
        Ok(opened) => opened,
        Err(why) => {
            return fail(Status::Unavailable, &format!("cannot listen on port {port}: {why}; try another --port"));
        }
    };
    let status =
        output::print(&format!("Open http://{}/ in a browser. Press Ctrl-C to stop.\n", server.local_addr()), "");
    if status == Status::Done {
        signals.forever().next();
    }
    server.close(Duration::ZERO);
    status
}

/// `synod museum`
pub(crate) fn print_museum(args: &MuseumArgs) -> Status {
    match traces::museum::text(args.exhibit) {
        Ok(text) if screen::page(&Vec::from_iter(text.lines().map(str::to_owned))) => Status::Done,
        Ok(text) => output::print(&text, ""),
        Err(why) => fail(Status::Unavailable, &why),
    }
}

fn fail(status: Status, why: &str) -> Status {
    error!("{why}");
    status
}

fn begin(args: &ExploreArgs) -> Result<Explorer, String> {
    match (&args.file, args.museum) {
        (Some(file), _) => {
            let text = synod_base::text::read(file).map_err(|why| why.to_string());
            text.and_then(|text| Explorer::of_file(&text)).map_err(|why| format!("{}: {why}", file.display()))
        }
        (None, Some(exhibit)) => Explorer::of_exhibit(exhibit),
        (None, None) => Ok(Explorer::new(Session::new(Setup::new(args.protocol, args.nodes)?))),
    }
}

/// A request from the page, as JSON: `{"action": "choose", "choice": "crash 8000"}`.
#[derive(Debug, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
enum Action {
    Look,
    New {
        protocol: Protocol,
        nodes: u32,
        mistake: Option<String>,
    },
    Choose {
        choice: String,
    },
    Go {
        position: usize,
    },
    Find {
        goal: Goal,
    },
    /// Makes the way that is on offer the present branch, and goes to its beginning.
    Follow,
    Open {
        text: String,
    },
    Exhibit {
        name: String,
    },
    /// Repeats the branch with nodes that make no mistake.
    Correct,
}

/// The session, and the notes that the page shows above it.
struct Explorer {
    session: Session,
    notes: Vec<String>,
    /// A way that the notes introduce.
    way: Option<Found>,
}

impl Explorer {
    const fn new(session: Session) -> Self {
        Self { session, notes: Vec::new(), way: None }
    }

    fn of_exhibit(exhibit: &Exhibit) -> Result<Self, String> {
        let mut session = exhibit.play()?;
        session.go_to(0)?;
        Ok(Self::new(session))
    }

    /// If the file has a race that the first value won, this also offers a way in which the second one does.
    fn of_file(text: &str) -> Result<Self, String> {
        let (session, notes) = Session::open(text)?;
        let end = session.choices().len();
        let is_race = session.choices().iter().filter(|choice| matches!(choice, Choice::Call(..))).count() == 2;
        let way = is_race.then(|| session.find_nearby(Goal::SecondWins)).flatten().filter(|way| way.from < end);
        let mut explorer = Self { notes, ..Self::new(session) };
        way.into_iter().for_each(|way| explorer.offer(Goal::SecondWins, way));
        Ok(explorer)
    }

    fn offer(&mut self, goal: Goal, way: Found) {
        self.notes.push(format!("To {}, choose this after step {}:", goal.words(), way.from));
        self.way = Some(way);
    }

    fn act(&mut self, action: Action) -> Result<(), String> {
        match action {
            Action::Look => {}
            Action::New { protocol, nodes, mistake } => {
                let mistake = mistake.as_deref().map(museum::find).transpose()?;
                *self = Self::new(Session::new(Setup::new(protocol, nodes)?.with_mistake(mistake)?));
            }
            Action::Choose { choice } => {
                self.session.choose(choice.parse()?)?;
                // The way stays on the page while the reader takes it by hand.
                let made = self.session.choices();
                let is_taken = |way: &Found| made.len() > way.from && way.choices.starts_with(&made[way.from..]);
                if !self.way.as_ref().is_some_and(is_taken) {
                    (self.notes, self.way) = (Vec::new(), None);
                }
            }
            Action::Go { position } => self.session.go_to(position)?,
            Action::Find { goal } => self.find(goal),
            Action::Follow => {
                let way = self.way.as_ref().ok_or("no search result to follow; run a search first")?;
                self.session.follow(way)?;
                self.session.go_to(way.from)?;
            }
            Action::Open { text } => *self = Self::of_file(&text)?,
            Action::Exhibit { name } => *self = Self::of_exhibit(museum::find(&name)?)?,
            Action::Correct => {
                let (session, left_out) = self.session.with_mistake(None)?;
                *self = Self::new(session);
                self.notes.push("These are the same choices with correct nodes.".to_owned());
                let note = || format!("They do not send every message of the original run: {left_out} skipped.");
                self.notes.extend((left_out > 0).then(note));
            }
        }
        Ok(())
    }

    fn find(&mut self, goal: Goal) {
        (self.notes, self.way) = (Vec::new(), None);
        match self.session.find(goal) {
            Some(way) if way.choices.is_empty() => {
                self.notes.push("This run has already reached that goal.".to_owned())
            }
            Some(way) => self.offer(goal, way),
            None => {
                let advice = match (goal, self.session.view().mistake) {
                    (Goal::Violation | Goal::TwoValues, None) => "Correct nodes should have none: pick a mistake.",
                    _ => "It is not exhaustive: go back to an earlier step, or use fewer nodes.",
                };
                self.notes.push(format!("The search found no way to {}. {advice}", goal.words()));
            }
        }
    }

    fn json(&self) -> String {
        let picture = self.session.picture();
        let way = self.way.iter().flat_map(|way| &way.choices);
        let answer = json!({
            "view": self.session.view(),
            "picture": svg::embedded(&picture),
            "lanes": svg::lane_names(&picture),
            "notes": self.notes,
            "way": way.map(ToString::to_string).collect::<Vec<_>>(),
        });
        answer.to_string()
    }
}

struct Page(Mutex<Explorer>);

impl Page {
    fn act(&self, body: &[u8]) -> Result<String, String> {
        let action = serde_json::from_slice(body).map_err(|why| format!("invalid action: {why}"))?;
        let mut explorer = self.0.lock();
        explorer.act(action)?;
        Ok(explorer.json())
    }
}

impl Service for Page {
    fn answer(&self, request: &Request<'_>) -> Reply {
        const CSS: &str = "text/css; charset=utf-8";
        const SCRIPT: &str = "text/javascript; charset=utf-8";
        const JSON: &str = "application/json";
        let ok = |content_type, body: &str| Reply::new(200_u16, content_type, body);
        let reply = match request.path {
            "/" => ok("text/html; charset=utf-8", include_str!("page.html")),
            "/page.js" => ok(SCRIPT, include_str!("page.js")),
            "/ring.js" => ok(SCRIPT, include_str!("ring.js")),
            "/page.css" => ok(CSS, include_str!("page.css")),
            "/style.css" => ok(CSS, synod_server::STYLE),
            "/diagram.css" => ok(CSS, &svg::stylesheet()),
            "/icon.svg" => ok("image/svg+xml", synod_server::ICON),
            "/museum" => ok(JSON, &json!(EXHIBITS).to_string()),
            "/run" => Reply::text(200_u16, self.0.lock().session.save()),
            "/act" => self.act(request.body).map_or_else(|why| Reply::line(400, &why), |answer| ok(JSON, &answer)),
            _ => Reply::line(404, "not found; the page is at /"),
        };
        reply
            .with_header("Content-Security-Policy", POLICY)
            .with_header("X-Content-Type-Options", "nosniff")
            .with_header("Cache-Control", "no-store")
    }

    fn takes(&self, path: &str) -> bool {
        path == "/act"
    }
}

pub(crate) const EXAMPLES: &str = "\
Examples:
  synod explore
  synod explore --protocol bully --nodes 3
  synod explore --museum broken-promise
  synod explore sim-42.jsonl

'synod help exploring' describes the page and its files.";

pub(crate) const MUSEUM_EXAMPLES: &str = "\
Examples:
  synod museum
  synod museum value-not-adopted";
