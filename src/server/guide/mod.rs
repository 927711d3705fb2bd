//! The guide: short chapters about what Synod does and how to use it, written once and shown in three places.
//!
//! | place | how |
//! |---|---|
//! | this documentation | the modules below |
//! | a terminal | `synod help <chapter>`, and `help <chapter>` in the shell |
//! | every node | `/guide`, and `/guide/<chapter>` |
//!
//! # To add a chapter
//!
//! Write `docs/<name>.md`, and add it to the list in `src/server/guide/mod.rs` and to `links.txt`. A chapter begins with its
//! title, and uses headings, paragraphs, lists, tables and marked code blocks (`console`, `python`, `text` ...). It refers to
//! another one as `[some words][name]`, with `[name]: name.md` at its end. Tests check all of that.
//!
//! A table that repeats definitions, such as those of the faults or the commands, is made from them. It stands between
//! `<!-- made from PATH -->` and `<!-- end -->`, and this writes it anew:
//!
//! ```text
//! UPDATE_GOLDENFILES=1 cargo test --lib --bins record::
//! ```

mod terminal;
#[cfg(test)]
mod tests;

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

/// One chapter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chapter {
    /// What it is asked for by: one lower-case word.
    pub name: &'static str,
    /// What it is about, in one line.
    pub summary: &'static str,
    /// The text, in Markdown.
    pub markdown: &'static str,
}

/// Makes of each chapter a row of [`CHAPTERS`], and a module whose documentation is its text.
macro_rules! chapters {
    ($($name:ident: $summary:literal,)*) => {
        /// All chapters, in the order in which they are best read.
        pub const CHAPTERS: &[Chapter] = &[$(Chapter {
            name: stringify!($name),
            summary: $summary,
            markdown: include_str!(concat!("pages/", stringify!($name), ".md")),
        }),*];

        $(
            // Of several definitions of a link the first one counts: so links between files become links between modules.
            #[doc = include_str!("links.txt")]
            #[doc = include_str!(concat!("pages/", stringify!($name), ".md"))]
            pub mod $name {}
        )*
    };
}

chapters! {
    races: "how Paxos decides, and the four textbook races",
    walks: "each race step by step, beside the lecture's seven steps",
    log: "the replicated log: keys, files, a board, locks",
    consistency: "strong, eventual, quorums, hash tables: what each costs",
    seeing: "diagrams, explanations, traces, and the page of a node",
    breaking: "crashes, cut links and held messages, by hand",
    exploring: "every message by hand, with undo; a museum of mistakes",
    teaching: "a week with a class: the lab kit, grading, reports",
    grading: "the lab file, cases and rules of the Paxos grader",
    scripts: "commands from scripts, and calls from programs",
    python: "a client that fails over, and does each write once",
    reference: "every command, method, fault and limit",
    machines: "three machines in ten minutes, and a year with them",
    operating: "nodes for service: members, access, disks, monitoring",
    membership: "bootstrap, membership changes and recovery: the design",
    upgrading: "releases, formats, migration, and what changed",
    simulation: "how Synod is tested and measured, and how to do it yourself",
    protocols: "how a protocol is built, and how to add one",
}

/// The chapter of a name, in any case.
#[must_use]
pub fn chapter(name: &str) -> Option<&'static Chapter> {
    CHAPTERS.iter().find(|chapter| chapter.name.eq_ignore_ascii_case(name))
}

impl Chapter {
    /// The title, with which the text begins.
    #[must_use]
    pub fn title(&self) -> &'static str {
        self.markdown.lines().next().unwrap_or_default().trim_start_matches("# ")
    }

    /// The text as a terminal shows it. Ends in a line feed.
    #[must_use]
    pub fn in_terminal(&self) -> String {
        terminal::draw(self.parse())
    }

    /// The text, taken apart, without the comments that say where a table comes from.
    pub(crate) fn parse(&self) -> impl Iterator<Item = Event<'static>> + use<> {
        let is_comment = |event: &Event<'_>| match event {
            Event::Start(Tag::HtmlBlock) | Event::End(TagEnd::HtmlBlock) => true,
            Event::Html(html) => html.starts_with("<!--"),
            _ => false,
        };
        Parser::new_ext(self.markdown, Options::ENABLE_TABLES).filter(move |event| !is_comment(event))
    }
}

/// The chapter that a link leads to, if it leads to one.
pub(crate) fn linked(address: &str) -> Option<&'static Chapter> {
    address.strip_suffix(".md").and_then(chapter)
}
