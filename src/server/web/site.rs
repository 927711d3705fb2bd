//! The navigation shared by all pages, and the interface of the lessons.
//!
//! The tour, the explorer and the museum need the simulator, which depends on this crate. So the program implements
//! them, and passes them to a lab node as [`Lessons`].

use maud::{Html, html};

use super::assets::{self, VERSION};
use super::page::{DASHBOARD, STAGE};
use super::{guide, html as markup};
use crate::rpc::http::{Reply, Request};

/// The path of the guided tour.
pub const TOUR: &str = "/tour";
/// The path of the explorer.
pub const EXPLORER: &str = "/explore";
/// The path of the museum.
pub const MUSEUM: &str = "/museum";

/// Further pages for the administrators of a lab node.
pub trait Lessons: std::fmt::Debug + Send + Sync {
    /// The response; `None` for a path that is not a lesson's.
    fn respond(&self, request: &Request<'_>) -> Option<Reply>;

    /// Whether this path accepts POST.
    fn accepts_post(&self, path: &str) -> bool;
}

/// Which pages a user can reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Site {
    /// All pages.
    Lab,
    /// The pages of a real node.
    Node,
    /// The pages of the simulator, in `synod explore`.
    Simulator,
}

impl Site {
    /// The top of a page. `current` is the path of its entry in the navigation.
    pub(super) fn header(self, subtitle: &str, current: &str, badges: Html) -> Html {
        let (has_node, has_lessons) = (self != Self::Simulator, self != Self::Node);
        let entries = [
            (TOUR, "Tour", has_lessons),
            (STAGE, "Stage", has_node),
            (EXPLORER, "Explorer", has_lessons),
            (MUSEUM, "Museum", has_lessons),
            (DASHBOARD, "Store", has_node),
            (guide::PATH, "Guide", true),
        ];
        html! {
            a class="skip" href="#main" { "Skip the navigation" }
            header class="top" {
                h1 { "Synod " span { (subtitle) } }
                (badges)
                nav aria-label="Pages" {
                    @for (path, title, exists) in entries {
                        @if exists { a href=(path) aria-current=(path == current) { (title) } }
                    }
                }
            }
        }
    }

    /// Serves an asset or a page of the guide, neither of which needs a running node. Returns `None` for any other
    /// path.
    #[must_use]
    pub fn static_content(self, request: &Request<'_>) -> Option<Reply> {
        assets::asset(request).or_else(|| guide::page(request.path, self).map(|page| markup::reply(200, page)))
    }

    /// A lesson's page. `head` links its own styles and scripts.
    #[must_use]
    pub fn lesson(self, title: &str, path: &str, head: Html, content: Html) -> Reply {
        let body = html! {
            body {
                (self.header(title, path, html! { p class="mode" { "simulated nodes" } }))
                main id="main" { (content) }
            }
        };
        markup::reply(200, markup::document(title, html! { (styles()) (head) }, body))
    }
}

/// The style sheets of the drawing and the diagram.
pub(super) fn styles() -> Html {
    html! {
        link rel="stylesheet" href={ "/assets/diagram.css?" (*VERSION) };
        link rel="stylesheet" href={ "/assets/stage.css?" (*VERSION) };
    }
}
