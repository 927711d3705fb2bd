//! The live pages with their navigation, and the small static pages.

use maud::{Html, html};
use synod_protocol::types::Instance;

use super::assets::VERSION;
use super::html::{document, static_page};
use super::panels::{self, Panel};
use super::site::{Site, styles};
use super::stage::{self, Selection};
use super::view::View;
use crate::rpc::access::Grant;

/// A page of the navigation.
pub(super) struct Page {
    pub(super) path: &'static str,
    title: &'static str,
    /// Its panels, row by row.
    rows: &'static [&'static [Panel]],
}

pub(super) const STAGE: &str = "/stage";
pub(super) const DASHBOARD: &str = "/dashboard";

pub(super) static PAGES: [Page; 8] = [
    Page { path: STAGE, title: "Stage", rows: &[&[Panel::Acceptors]] },
    Page { path: DASHBOARD, title: "Dashboard", rows: &[&[Panel::Cluster], &[Panel::Health, Panel::Xray]] },
    Page {
        path: "/boards",
        title: "Boards",
        rows: &[&[Panel::Strong, Panel::Eventual], &[Panel::Cluster], &[Panel::Faults]],
    },
    Page { path: "/keys", title: "Keys", rows: &[&[Panel::Keys], &[Panel::Changes]] },
    Page { path: "/files", title: "Files", rows: &[&[Panel::Files]] },
    Page { path: "/locks", title: "Locks", rows: &[&[Panel::Locks], &[Panel::Elections]] },
    Page { path: "/services", title: "Services", rows: &[&[Panel::Services], &[Panel::Sessions, Panel::Queues]] },
    Page { path: "/overlays", title: "Overlays", rows: &[&[Panel::Lookup], &[Panel::Ring]] },
];

/// The inputs of a page that depend on the request.
pub(super) struct Context<'a> {
    /// The ID of the state that the page shows. The page requests the changes since this ID.
    pub(super) after: &'a str,
    /// The instance that the user chose.
    pub(super) pinned: Option<&'a Instance>,
    pub(super) token: &'a str,
    /// The roles of the user.
    pub(super) grant: Grant,
    pub(super) site: Site,
}

/// A live page, with the stage at its top if `selection` is given.
pub(super) fn live(page: &Page, selection: Option<&Selection<'_>>, view: &View, context: &Context<'_>) -> Html {
    let node = view.here.node;
    let head = html! {
        (styles())
        script type="module" src={ "/assets/page.js?" (*VERSION) } {}
    };
    let badges = html! {
        p class="mode" { (if view.is_lab() { "lab" } else { "production" }) }
        p id="live" class="live" role="status" { noscript { a href=(page.path) { "Reload" } } }
    };
    let body = html! {
        body data-after=(context.after) data-pinned=(context.pinned.map_or("", Instance::as_str)) {
            (context.site.header(&format!("node {node}"), if page.path == STAGE { STAGE } else { DASHBOARD }, badges))
            main id="main" {
                @if page.path != STAGE {
                    nav aria-label="Store" {
                        @for Page { path, title, .. } in PAGES.iter().filter(|page| page.path != STAGE) {
                            a href=(path) aria-current=(if *path == page.path { "page" } else { "false" }) { (title) }
                        }
                    }
                }
                @if let Some(selection) = selection {
                    (stage::draw(selection, view, context))
                } @else if page.path == STAGE {
                    p class="note" { "Only administrators can see the nodes' messages." }
                }
                @for row in page.rows.iter().filter(|_| selection.is_none()) {
                    div class="row" {
                        @for panel in *row { (panels::section(*panel, view, context, None)) }
                    }
                }
            }
            footer {
                p class="hint" {
                    a href="/RPC2" { "Methods" } " · " a href="/metrics" { "Metrics" } " · From Python: "
                    code {
                        "from xmlrpc.client import ServerProxy; "
                        "ServerProxy(\"http://" (view.here.address) "\").propose(5)"
                    }
                }
            }
            @if selection.is_none() { p id="said" class="said" role="status" aria-live="polite" {} }
        }
    };
    document(&format!("node {node}: {}", page.title), head, body)
}

/// A page with only one board.
pub(super) fn board(panel: Panel, view: &View, token: &str) -> Html {
    let content = html! {
        h1 { (panel.labels().1) }
        (panels::draw(panel, view, token))
        p { a href="/boards" { "Both boards" } }
    };
    static_page(&format!("node {}: {}", view.here.node, panel.labels().1), "text", content)
}

/// A page with one sentence: a refusal, or the result of a form that changes no page.
pub(super) fn notice(title: &str, text: &str, back_to: &str) -> Html {
    let content = html! {
        h1 { (title) }
        p { (text) }
        p { a href=(back_to) { "Back to the page" } }
    };
    static_page(title, "text", content)
}
