//! The guide: a list of its chapters, and a page for each chapter.

use maud::{Markup, html};
use pulldown_cmark::{Event, HeadingLevel, Tag};

use super::html::static_page;
use crate::guide::{self, CHAPTERS, Chapter};

type Events<'a, 'text> = &'a mut dyn Iterator<Item = Event<'text>>;

/// The page of the guide with this path, if there is one.
pub(super) fn page(path: &str) -> Option<Markup> {
    match path.strip_prefix("/guide")? {
        "" | "/" => Some(index()),
        rest => guide::chapter(rest.strip_prefix('/')?).map(chapter),
    }
}

fn index() -> Markup {
    let content = html! {
        h1 { "Guide" }
        ul {
            @for chapter in CHAPTERS {
                li { a href={ "/guide/" (chapter.name) } { (chapter.title()) } ": " (chapter.summary) }
            }
        }
        p { a href="/" { "The page of this node" } " " a href="/RPC2" { "Its methods" } }
    };
    static_page("guide", "text guide", content)
}

fn chapter(chapter: &Chapter) -> Markup {
    let content = html! {
        (children(&mut chapter.parse(), false))
        p { a href="/guide" { "All chapters" } " " a href="/" { "The page of this node" } }
    };
    static_page(chapter.title(), "text guide", content)
}

/// Renders the rest of the open element, and consumes its end tag.
fn children(events: Events<'_, '_>, in_table_head: bool) -> Markup {
    html! { @while let Some(child) = next_child(events, in_table_head) { (child) } }
}

/// Renders one element or text; `None` at the end of the open element. Raw HTML is shown as text.
fn next_child(events: Events<'_, '_>, in_table_head: bool) -> Option<Markup> {
    Some(match events.next()? {
        Event::Start(Tag::Table(_)) => {
            let head = next_child(events, false)?;
            html! { div class="scroll" { table { (head) tbody { (children(events, false)) } } } }
        }
        Event::Start(tag) => element(&tag, children(events, tag == Tag::TableHead), in_table_head),
        Event::End(_) => return None,
        Event::Text(text) | Event::Html(text) | Event::InlineHtml(text) => html! { (text) },
        Event::Code(code) => html! { code { (code) } },
        Event::SoftBreak | Event::HardBreak => html! { "\n" },
        _ => Markup::default(),
    })
}

fn element(tag: &Tag<'_>, content: Markup, in_table_head: bool) -> Markup {
    html! {
        @match tag {
            Tag::Paragraph => p { (content) },
            Tag::Heading { level: HeadingLevel::H1, .. } => h1 { (content) },
            Tag::Heading { level: HeadingLevel::H2, .. } => h2 { (content) },
            Tag::Heading { .. } => h3 { (content) },
            Tag::CodeBlock(_) => pre { (content) },
            Tag::List(Some(_)) => ol { (content) },
            Tag::List(None) => ul { (content) },
            Tag::Item => li { (content) },
            Tag::TableHead => thead { tr { (content) } },
            Tag::TableRow => tr { (content) },
            Tag::TableCell if in_table_head => th { (content) },
            Tag::TableCell => td { (content) },
            Tag::Link { dest_url, .. } => @match guide::linked(dest_url) {
                Some(chapter) => a href={ "/guide/" (chapter.name) } { (content) },
                None => a href=(dest_url) { (content) },
            },
            Tag::Emphasis => em { (content) },
            Tag::Strong => strong { (content) },
            _ => span { (content) },
        }
    }
}
