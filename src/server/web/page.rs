//! The live pages with their navigation, and the small pages besides them.

use super::assets::VERSION;
use super::html::Html;
use super::panels::{self, Panel};
use super::stage::{self, Showing};
use super::view::View;
use crate::protocol::types::Instance;
use crate::rpc::access::Grant;

/// The content type of all pages and panels.
pub(super) const HTML: &str = "text/html; charset=utf-8";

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
    Page { path: STAGE, title: "Stage", rows: &[&[Panel::Acceptors, Panel::Faults]] },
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

/// The data of the page besides the view.
pub(super) struct About<'a> {
    /// The id of the state that the page shows. The page asks for the changes since this id.
    pub(super) after: &'a str,
    /// The instance that the user chose.
    pub(super) pinned: Option<&'a Instance>,
    pub(super) token: &'a str,
    /// The roles of the user.
    pub(super) grant: Grant,
}

/// Writes the start of the document, up to the body.
pub(super) fn begin(html: &mut Html, title: &str, with_script: bool) {
    html.fill(
        "<!DOCTYPE html><html lang=\"en\"><head><meta charset=\"utf-8\"><title>Synod, {}</title>\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
         <meta name=\"color-scheme\" content=\"light dark\">\
         <link rel=\"icon\" href=\"/assets/icon.svg\" type=\"image/svg+xml\">\
         <link rel=\"stylesheet\" href=\"/assets/style.css?{}\">",
        &[&title, &*VERSION],
    );
    if with_script {
        html.fill(
            "<link rel=\"stylesheet\" href=\"/assets/diagram.css?{}\"><link rel=\"stylesheet\" href=\"/assets/stage.css?{}\">\
             <script type=\"module\" src=\"/assets/page.js?{}\"></script>",
            &[&*VERSION, &*VERSION, &*VERSION],
        );
    }
    html.raw("</head>");
}

/// A live page, with the stage at its top if `showing` is given.
pub(super) fn whole(page: &Page, showing: Option<&Showing<'_>>, view: &View, about: &About<'_>) -> String {
    let mut html = Html::new();
    let node = view.here.node;
    begin(&mut html, &format!("node {node}: {}", page.title), true);
    html.fill(
        "<body data-after=\"{}\" data-pinned=\"{}\">",
        &[&about.after, &about.pinned.map_or("", Instance::as_str)],
    );
    html.raw("<a class=\"skip\" href=\"#main\">Skip the navigation</a><header class=\"top\">");
    html.fill("<h1>Synod <span>node {}</span></h1><p class=\"mode\">{}</p>", &[&node, &view.here.mode]);
    html.fill(
        "<p id=\"live\" class=\"live\" role=\"status\"><noscript><a href=\"{}\">Look again</a></noscript></p>\
         <nav aria-label=\"Pages\">",
        &[&page.path],
    );
    for Page { path, title, .. } in &PAGES {
        let current = if *path == page.path { "page" } else { "false" };
        html.fill("<a href=\"{}\" aria-current=\"{}\">{}</a>", &[path, &current, title]);
    }
    html.raw("<a href=\"/guide\">Guide</a></nav></header><main id=\"main\">");
    match showing {
        Some(showing) => stage::draw(&mut html, showing, view, about),
        None if page.path == STAGE => {
            _ = html.raw("<p class=\"note\">Only administrators see the nodes' messages.</p>")
        }
        None => {}
    }
    for row in page.rows {
        html.raw("<div class=\"row\">");
        row.iter().for_each(|panel| section(&mut html, *panel, view, about));
        html.raw("</div>");
    }
    html.fill(
        "</main><footer><p class=\"hint\"><a href=\"/RPC2\">Methods</a> · <a href=\"/metrics\">Metrics</a> · From Python: \
         <code>from xmlrpc.client import ServerProxy; ServerProxy(\"http://{}\").propose(5)</code></p></footer>",
        &[&view.here.address],
    );
    html.raw("<p id=\"said\" class=\"said\" role=\"status\" aria-live=\"polite\"></p></body></html>");
    html.into_string()
}

/// A panel under its heading, if this node has it and the user may see it.
pub(super) fn section(html: &mut Html, part: Panel, view: &View, about: &About<'_>) {
    let exists = match part {
        Panel::Eventual => view.eventual.is_some(),
        Panel::Faults => view.is_lab(),
        _ => true,
    };
    if !exists || !about.grant.includes(part.role()) {
        return;
    }
    let (id, title, hint) = part.words();
    html.fill("<section id=\"{}\" aria-labelledby=\"{}-title\"><h2 id=\"{}-title\">{}</h2>", &[&id, &id, &id, &title]);
    if !hint.is_empty() {
        html.fill("<p class=\"hint\">{}</p>", &[&hint]);
    }
    panel(html, part, view, about);
    html.raw("</section>");
}

/// A panel, in the element that the script keeps up to date.
pub(super) fn panel(html: &mut Html, panel: Panel, view: &View, about: &About<'_>) {
    html.fill("<div class=\"panel\" data-panel=\"{}\">", &[&panel.name()]);
    html.push(&panels::draw(panel, view, about.token)).raw("</div>");
}

/// A page with only one board.
pub(super) fn board(panel: Panel, view: &View, token: &str) -> String {
    let mut html = Html::new();
    begin(&mut html, &format!("node {}: {} board", view.here.node, panel.name()), false);
    html.fill("<body class=\"text\"><main><h1>The {} board</h1>", &[&panel.name()]);
    html.push(&panels::draw(panel, view, token));
    html.raw("<p><a href=\"/boards\">Both boards</a></p></main></body></html>");
    html.into_string()
}

/// A page with one sentence: a refusal, or the result of a form that changes no page.
pub(super) fn notice(title: &str, text: &str, back_to: &str) -> String {
    let mut html = Html::new();
    begin(&mut html, title, false);
    html.fill("<body class=\"text\"><main><h1>{}</h1><p>{}</p>", &[&title, &text]);
    html.fill("<p><a href=\"{}\">Back to the page</a></p></main></body></html>", &[&back_to]);
    html.into_string()
}
