//! The museum's page. Each exhibit opens in the explorer.

use maud::{Html, html};
use synod::sim::Protocol;
use synod::sim::museum::EXHIBITS;
use synod_server::site::EXPLORER;

pub(super) fn draw() -> Html {
    html! {
        p { "Each exhibit is one bug, switched on in Synod's real code, with a short run that shows the harm." }
        @for (title, is_paxos) in [("Mistakes in Paxos", true), ("Mistakes in other protocols", false)] {
            h2 { (title) }
            ul class="exhibits" {
                @for exhibit in EXHIBITS.iter().filter(|exhibit| (exhibit.protocol == Protocol::Paxos) == is_paxos) {
                    li {
                        a href={ (EXPLORER) "?exhibit=" (exhibit.name) } {
                            @if !is_paxos { small { (exhibit.protocol.name()) } }
                            strong { (exhibit.title) }
                            (exhibit.mistake)
                        }
                    }
                }
            }
        }
    }
}
