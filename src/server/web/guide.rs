//! The guide: a list of its chapters, and a page for each chapter.

use pulldown_cmark::{Event, HeadingLevel, Tag, TagEnd};

use super::html::Html;
use super::page;
use crate::guide::{self, CHAPTERS, Chapter};

/// The page of the guide with this path, if there is one.
pub(super) fn page(path: &str) -> Option<String> {
    match path.strip_prefix("/guide")? {
        "" | "/" => Some(list()),
        rest => guide::chapter(rest.strip_prefix('/')?).map(text),
    }
}

fn list() -> String {
    let mut html = Html::new();
    page::begin(&mut html, "guide", false);
    html.raw("<body class=\"text guide\"><main><h1>Guide</h1><ul>");
    for chapter in CHAPTERS {
        html.fill("<li><a href=\"/guide/{}\">{}</a>: {}</li>", &[&chapter.name, &chapter.title(), &chapter.summary]);
    }
    html.raw(
        "</ul><p><a href=\"/\">The page of this node</a> <a href=\"/RPC2\">Its methods</a></p></main></body></html>",
    );
    html.into_string()
}

fn text(chapter: &Chapter) -> String {
    let mut html = Html::new();
    page::begin(&mut html, chapter.title(), false);
    html.raw("<body class=\"text guide\"><main>");
    let mut is_head = false;
    for event in chapter.parse() {
        match event {
            Event::Start(tag) => {
                is_head |= tag == Tag::TableHead;
                open(&mut html, &tag, is_head);
            }
            Event::End(tag) => {
                close(&mut html, tag, is_head);
                is_head &= tag != TagEnd::TableHead;
            }
            Event::Text(text) | Event::Html(text) | Event::InlineHtml(text) => _ = html.fill("{}", &[&text]),
            Event::Code(code) => _ = html.fill("<code>{}</code>", &[&code]),
            Event::SoftBreak | Event::HardBreak => _ = html.raw("\n"),
            _ => {}
        }
    }
    html.raw("<p><a href=\"/guide\">All chapters</a> <a href=\"/\">The page of this node</a></p></main></body></html>");
    html.into_string()
}

fn open(html: &mut Html, tag: &Tag<'_>, is_head: bool) {
    match tag {
        Tag::Link { dest_url, .. } => match guide::linked(dest_url) {
            Some(chapter) => html.fill("<a href=\"/guide/{}\">", &[&chapter.name]),
            None => html.fill("<a href=\"{}\">", &[dest_url]),
        },
        Tag::Table(_) => html.raw("<div class=\"scroll\"><table>"),
        Tag::TableHead => html.raw("<thead><tr>"),
        other => html.fill("<{}>", &[&name(other.to_end(), is_head)]),
    };
}

fn close(html: &mut Html, tag: TagEnd, is_head: bool) {
    match tag {
        TagEnd::Table => html.raw("</tbody></table></div>"),
        TagEnd::TableHead => html.raw("</tr></thead><tbody>"),
        other => html.fill("</{}>", &[&name(other, is_head)]),
    };
}

/// The name of the HTML element.
const fn name(tag: TagEnd, is_head: bool) -> &'static str {
    match tag {
        TagEnd::Paragraph => "p",
        TagEnd::Heading(HeadingLevel::H1) => "h1",
        TagEnd::Heading(HeadingLevel::H2) => "h2",
        TagEnd::Heading(_) => "h3",
        TagEnd::CodeBlock => "pre",
        TagEnd::List(true) => "ol",
        TagEnd::List(false) => "ul",
        TagEnd::Item => "li",
        TagEnd::TableRow => "tr",
        TagEnd::TableCell if is_head => "th",
        TagEnd::TableCell => "td",
        TagEnd::Link => "a",
        TagEnd::Emphasis => "em",
        TagEnd::Strong => "strong",
        _ => "span",
    }
}
