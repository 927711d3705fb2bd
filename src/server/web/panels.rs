//! Panels: the live parts of the page. Each is rendered from a [`View`], identically for all users.

pub(super) mod acceptors;
mod boards;
mod cluster;
mod faults;
mod overlays;
mod tables;
mod xray;

use maud::{Html, html};
use synod_api::method::Role;
use synod_lab::topics::Topic;

use super::page::Context;
use super::stage::{self, Selection};
use super::view::View;

/// A part of the page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Panel {
    Stage,
    /// The stage for a topic other than Paxos.
    View(Topic),
    Controls,
    Xray,
    Cluster,
    Health,
    Strong,
    Eventual,
    Acceptors,
    Faults,
    /// The part of `Faults` that the stage's own controls lack.
    Links,
    Locks,
    Elections,
    Sessions,
    Queues,
    Services,
    Files,
    Keys,
    Changes,
    Lookup,
    Ring,
}

impl Panel {
    pub(super) const ALL: [Self; 26] = [
        Self::Stage,
        Self::Controls,
        Self::Xray,
        Self::Cluster,
        Self::Health,
        Self::Strong,
        Self::Eventual,
        Self::Acceptors,
        Self::Faults,
        Self::Links,
        Self::Locks,
        Self::Elections,
        Self::Sessions,
        Self::Queues,
        Self::Services,
        Self::Files,
        Self::Keys,
        Self::Changes,
        Self::Lookup,
        Self::Ring,
        Self::View(Topic::Bully),
        Self::View(Topic::Board),
        Self::View(Topic::Eventual),
        Self::View(Topic::Log),
        Self::View(Topic::Quorum),
        Self::View(Topic::Mutex),
    ];

    /// The name of the panel in its HTML element and in its events.
    pub(super) const fn name(self) -> &'static str {
        self.labels().0
    }

    /// The name, the heading, and the hint under the heading.
    pub(super) const fn labels(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::Stage => ("stage", "Stage", ""),
            Self::View(Topic::Bully) => ("stage-bully", "Stage", ""),
            Self::View(Topic::Board) => ("stage-board", "Stage", ""),
            Self::View(Topic::Eventual) => ("stage-eventual", "Stage", ""),
            Self::View(Topic::Log) => ("stage-log", "Stage", ""),
            Self::View(Topic::Quorum) => ("stage-quorum", "Stage", ""),
            Self::View(Topic::Mutex) => ("stage-mutex", "Stage", ""),
            Self::Controls => ("controls", "Controls", ""),
            Self::Xray => {
                ("xray", "Quorum x-ray", "Which nodes can reach a quorum, and which single crash would stop them.")
            }
            Self::Cluster => ("cluster", "Cluster", ""),
            Self::Health => ("health", "Node health", ""),
            Self::Strong => (
                "strong",
                "Replicated board",
                "Strongly consistent: all nodes show the same order. A post appears once it is durable on a majority.",
            ),
            Self::Eventual => (
                "eventual",
                "Eventual board",
                "Accepts posts immediately, even during a partition. The nodes converge once they reconnect.",
            ),
            Self::Acceptors => ("acceptors", "Paxos instances", "Each instance chooses one value, permanently."),
            Self::Faults => ("faults", "Fault injection", "A link fault lasts ten minutes, or until healed."),
            Self::Links => ("links", "Links now", ""),
            Self::Locks => ("locks", "Locks", ""),
            Self::Elections => {
                ("elections", "Elections", "The exclusive holder of a lock is the leader of the election of that name.")
            }
            Self::Sessions => ("sessions", "Sessions", ""),
            Self::Queues => ("queues", "Queues", ""),
            Self::Services => {
                ("services", "Services", "An instance stays registered until its session ends or its TTL expires.")
            }
            Self::Files => ("files", "Files", ""),
            Self::Keys => ("keys", "Keys", ""),
            Self::Changes => {
                ("changes", "Recent changes", "Newest first. The changes of one transaction share a revision.")
            }
            Self::Lookup => (
                "lookup",
                "Three ways to find a key",
                "Each overlay has its own keys. Compare the routes and the numbers of messages.",
            ),
            Self::Ring => ("ring", "Ring of the distributed hash table", ""),
        }
    }

    /// The role that a user needs to see the panel. It is the role required by the methods that supply the panel's
    /// data.
    pub(super) const fn role(self) -> Role {
        match self {
            Self::Stage | Self::Controls | Self::View(_) | Self::Xray | Self::Faults | Self::Links => Role::Admin,
            _ => Role::Reader,
        }
    }
}

/// Renders a panel with its heading, if this node offers the panel and the user may see it. On the stage page, adds a
/// container that shows the panel at the selected replay step. While that container has content, the live panel's
/// elements of class `current` are hidden.
pub(super) fn section(panel: Panel, view: &View, context: &Context<'_>, selection: Option<&Selection<'_>>) -> Html {
    let exists = match panel {
        Panel::Eventual => view.eventual.is_some(),
        Panel::Faults | Panel::Links => view.is_lab(),
        _ => true,
    };
    let (id, title, hint) = panel.labels();
    html! {
        @if exists && context.grant.includes(panel.role()) {
            section id=(id) aria-labelledby={ (id) "-title" } {
                h2 id={ (id) "-title" } { (title) }
                @if !hint.is_empty() { p class="hint" { (hint) } }
                @if let Some(selection) = selection { div class="moment" data-moment=(id) { (selection.moment()) } }
                (container(panel, view, context.token))
            }
        }
    }
}

/// A panel, in the element that the script keeps up to date.
pub(super) fn container(panel: Panel, view: &View, token: &str) -> Html {
    html! { div class="panel" data-panel=(panel.name()) { (draw(panel, view, token)) } }
}

/// Draws a panel. Its forms contain `token`.
pub(super) fn draw(panel: Panel, view: &View, token: &str) -> Html {
    match panel {
        Panel::Stage => stage::frame::now(view),
        Panel::View(topic) => html! { @if view.is_lab() { (stage::frame::topic_now(view, topic, token)) } },
        Panel::Controls => stage::controls(view, token),
        Panel::Xray => xray::draw(view),
        Panel::Cluster => cluster::draw(view),
        Panel::Health => cluster::health(view),
        Panel::Strong => boards::replicated(view, token),
        Panel::Eventual => boards::eventual(view, token),
        Panel::Acceptors => acceptors::draw(view, token),
        Panel::Faults => faults::draw(view, token),
        Panel::Links => faults::links_only(view, token),
        Panel::Locks => tables::locks(view),
        Panel::Sessions => tables::sessions(view),
        Panel::Files => tables::files(view),
        Panel::Keys => tables::keys(view),
        Panel::Changes => tables::changes(view),
        Panel::Elections => tables::elections(view),
        Panel::Queues => tables::queues(view),
        Panel::Services => tables::services(view),
        Panel::Lookup => overlays::lookup(token),
        Panel::Ring => overlays::ring(view),
    }
}

/// Truncates a string to fit a table cell.
pub(super) fn short(text: &str) -> String {
    const MAX_CHARS: usize = 120;
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
