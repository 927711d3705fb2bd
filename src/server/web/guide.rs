//! The manual as web pages: an index, and one page per chapter.

use std::slice;

use maud::{Html, html};
use pulldown_cmark::{Event, HeadingLevel, Tag};

use super::html::document;
use super::site::Site;
use crate::guide::{self, Chapter};

type Events<'a> = slice::Iter<'a, Event<'static>>;

pub(super) const PATH: &str = "/guide";

/// The page of the guide with this path, if there is one.
pub(super) fn page(path: &str, site: Site) -> Option<Html> {
    let (title, content) = match path.strip_prefix(PATH)? {
        "" | "/" => ("guide", index()),
        rest => guide::chapter(rest.strip_prefix('/')?).map(|found| (found.title(), chapter(found)))?,
    };
    let body = html! {
        body class="guide" {
            (site.header("guide", PATH, Html::default()))
            main id="main" { (content) }
        }
    };
    Some(document(title, Html::default(), body))
}

fn index() -> Html {
    html! {
        h1 { "Guide" }
        @for (section, chapters) in guide::sections() {
            h2 id=(section) { (section[..1].to_uppercase()) (section[1..]) }
            ul {
                @for chapter in chapters {
                    li { a href={ "/guide/" (chapter.name) } { (chapter.title()) } ": " (chapter.summary) }
                }
            }
        }
        p { a href="/RPC2" { "Methods" } }
    }
}

fn chapter(chapter: &Chapter) -> Html {
    let events: Vec<_> = chapter.parse().collect();
    html! {
        (children(&mut events.iter(), false))
        p { a href="/guide" { "All chapters" } }
    }
}

/// Renders the rest of the open element, and consumes its end tag.
fn children(events: &mut Events<'_>, in_table_head: bool) -> Html {
    html! { @while let Some(child) = next_child(events, in_table_head) { (child) } }
}

/// Renders one element or text; `None` at the end of the open element. Raw HTML is shown as text.
fn next_child(events: &mut Events<'_>, in_table_head: bool) -> Option<Html> {
    Some(match events.next()? {
        Event::Start(Tag::Table(_)) => {
            let head = next_child(events, false)?;
            html! { div class="scroll" tabindex="0" { table { (head) tbody { (children(events, false)) } } } }
        }
        Event::Start(tag) => {
            let anchor = guide::anchor(tag, events.as_slice());
            element(tag, anchor, children(events, *tag == Tag::TableHead), in_table_head)
        }
        Event::End(_) => return None,
        Event::Text(text) | Event::Html(text) | Event::InlineHtml(text) => html! { (text) },
        Event::Code(code) => html! { code { (code) } },
        Event::SoftBreak | Event::HardBreak => html! { "\n" },
        _ => Html::default(),
    })
}

fn element(tag: &Tag<'_>, anchor: Option<String>, content: Html, in_table_head: bool) -> Html {
    html! {
        @match tag {
            Tag::Paragraph => p { (content) },
            Tag::Heading { level: HeadingLevel::H1, .. } => h1 id=[anchor] { (content) },
            Tag::Heading { level: HeadingLevel::H2, .. } => h2 id=[anchor] { (content) },
            Tag::Heading { .. } => h3 id=[anchor] { (content) },
            Tag::CodeBlock(_) => pre { (content) },
            Tag::List(Some(_)) => ol { (content) },
            Tag::List(None) => ul { (content) },
            Tag::Item => li { (content) },
            Tag::TableHead => thead { tr { (content) } },
            Tag::TableRow => tr id=[anchor] { (content) },
            Tag::TableCell if in_table_head => th { (content) },
            Tag::TableCell => td { (content) },
            Tag::Link { dest_url, .. } => @match guide::linked_chapter(dest_url) {
                Some(chapter) => a href={ "/guide/" (chapter.name) } { (content) },
                None => {
                    // Show a source file's path instead of a link, because a node does not serve its source code.
                    @if let Some(path) = guide::linked_source(dest_url) {
                        (content) " (" (path) ")"
                    } @else {
                        a href=(dest_url) { (content) }
                    }
                },
            },
            Tag::Emphasis => em { (content) },
            Tag::Strong => strong { (content) },
            _ => span { (content) },
        }
    }
}

#[cfg(test)]
mod tests {
    use synod_protocol::faults::FAULTS;

    use crate::rpc::problem::problem;

    #[test]
    fn each_problem_type_url_links_to_its_fault_in_the_guide() {
        for kind in FAULTS {
            let body: serde_json::Value = serde_json::from_slice(&problem(&kind.fault("")).body).unwrap();
            let (path, anchor) = body["type"].as_str().unwrap().split_once('#').unwrap();
            let row = format!("<tr id=\"{anchor}\"><td><code>{}</code>", kind.code);
            assert!(super::page(path, super::Site::Node).unwrap().into_string().contains(&row), "{row}");
        }
    }
}
