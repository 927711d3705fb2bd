//! The manual. Its source is `docs/<section>/<name>.md`, and it is shown in three ways:
//!
//! | where | how |
//! |---|---|
//! | this documentation | the modules below |
//! | a terminal | `synod help <chapter>`, and `help <chapter>` in the shell |
//! | every node | `/guide`, and `/guide/<chapter>` |
//!
//! The chapter [`contributing`] explains how to add a chapter and how to regenerate its tables.

mod terminal;
#[cfg(test)]
mod tests;

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

/// A chapter of the manual.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chapter {
    /// The name in `synod help` and `/guide`: one lower-case word.
    pub name: &'static str,
    /// The chapter's directory in `docs/`.
    pub section: &'static str,
    /// A one-line summary.
    pub summary: &'static str,
    /// The text, in Markdown.
    pub markdown: &'static str,
}

/// Declares [`CHAPTERS`], and for each chapter a module whose documentation is its text.
macro_rules! chapters {
    ($($section:literal { $($name:ident: $summary:literal,)* })*) => {
        /// All chapters, by section and in reading order.
        pub const CHAPTERS: &[Chapter] = &[$($(Chapter {
            name: stringify!($name),
            section: $section,
            summary: $summary,
            markdown: include_str!(concat!("guide/pages/", $section, "/", stringify!($name), ".md")),
        },)*)*];

        macro_rules! module_links {
            () => { concat!($($("[", stringify!($name), "]: crate::guide::", stringify!($name), "\n",)*)*) };
        }

        $($(
            // Markdown uses the first definition of a link label. Defining the labels first therefore turns the links
            // between chapter files into links between these modules.
            #[doc = module_links!()]
            #[doc = include_str!(concat!("guide/pages/", $section, "/", stringify!($name), ".md"))]
            pub mod $name {}
        )*)*
    };
}

chapters! {
    "tutorial" {
        races: "how Paxos chooses a value, and the four textbook races",
        breaking: "inject crashes, partitions and message delays",
        exploring: "deliver each message by hand; the museum of mistakes",
        machines: "deploy and operate a cluster on three machines",
    }
    "concepts" {
        guarantees: "consistency, the failure model, and how each is tested",
        walks: "each race, message by message",
        algorithms: "Bully, log replication, blackboards, mutual exclusion",
        instances: "the fast ballot, batches and the archive",
        log: "keys, transactions, locks, sessions and watches",
        consistency: "stale reads, quorum registers, overlays, two-phase commit",
        membership: "how a cluster forms, changes and readmits nodes",
        security: "what is trusted, and what is not protected",
        glossary: "the terms of this manual",
    }
    "how-to" {
        seeing: "diagrams, explanations, traces and the web page",
        scripts: "script the shell; call a node by XML-RPC or JSON",
        python: "a client with failover and exactly-once writes",
        rust: "the same for Rust, with typed values",
        teaching: "run a lab course: kit, grading and reports",
        operating: "install Synod and run it in production",
        kubernetes: "deploy, scale, back up and repair on Kubernetes",
        configuration: "addresses, contexts and environment variables",
        access: "credentials, roles, access rules and the audit log",
        tls: "encrypt connections and rotate certificates",
        reconfiguration: "add, remove and replace members; transfer leadership",
        monitoring: "probes, metrics, alerts, logs and support bundles",
        troubleshooting: "symptoms, the doctor's findings, and their fixes",
        backups: "back up, restore, export and import",
        storage: "the data directory, storage limits and full disks",
        recovery: "recover from corrupt or lost state",
        upgrading: "upgrades, migrations and downgrades",
    }
    "reference" {
        reference: "every command, method, fault and limit",
        grading: "the lab file, cases and rules of the grader",
        performance: "throughput and latency, beside etcd and ZooKeeper",
    }
    "internals" {
        code: "a proposal, an election and a post, through the source",
        architecture: "crates, threads, invariants and dependencies",
        protocols: "the protocol interface, peer messages, adding a protocol",
        state: "boot IDs and other counters; starts on a wrong directory",
        simulation: "deterministic simulation testing",
        histories: "check recorded histories for linearizability",
        contributing: "layout, tests, CI, and how to add a method",
    }
}

/// The chapters of each section, with the section's name.
pub fn sections() -> impl Iterator<Item = (&'static str, &'static [Chapter])> {
    CHAPTERS.chunk_by(|chapter, next| chapter.section == next.section).map(|chapters| (chapters[0].section, chapters))
}

/// Looks up a chapter by name, ignoring case.
#[must_use]
pub fn chapter(name: &str) -> Option<&'static Chapter> {
    CHAPTERS.iter().find(|chapter| chapter.name.eq_ignore_ascii_case(name))
}

/// The glossary's spelling and definition of a term. Ignores case, and accepts plurals.
#[must_use]
pub fn term(name: &str) -> Option<(&'static str, &'static str)> {
    let name = name.to_lowercase();
    let plural = |term: &str| term.strip_suffix('y').map_or_else(|| format!("{term}s"), |stem| format!("{stem}ies"));
    terms().find(|(term, _)| term.eq_ignore_ascii_case(&name) || plural(term).eq_ignore_ascii_case(&name))
}

/// The rows of the glossary. Definitions are in Markdown.
pub fn terms() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = chapter("glossary").into_iter().flat_map(|glossary| glossary.markdown.lines());
    lines.filter_map(|line| line.strip_prefix("| ")?.strip_suffix(" |")?.split_once(" | ")).skip(1)
}

impl Chapter {
    /// The title, which is the first line of the text.
    #[must_use]
    pub(crate) fn title(&self) -> &'static str {
        self.markdown.lines().next().unwrap_or_default().trim_start_matches("# ")
    }

    /// The text rendered for a terminal. Ends in a line feed.
    #[must_use]
    pub fn in_terminal(&self) -> String {
        terminal::draw(self.parse())
    }

    /// The Markdown events of the text, without the comments that mark generated tables.
    pub(crate) fn parse(&self) -> impl Iterator<Item = Event<'static>> + use<> {
        let is_comment = |event: &Event<'_>| match event {
            Event::Start(Tag::HtmlBlock) | Event::End(TagEnd::HtmlBlock) => true,
            Event::Html(html) => html.starts_with("<!--"),
            _ => false,
        };
        Parser::new_ext(self.markdown, Options::ENABLE_TABLES).filter(move |event| !is_comment(event))
    }
}

/// The chapter that a link points to, if any.
pub(crate) fn linked_chapter(address: &str) -> Option<&'static Chapter> {
    let path = address.strip_suffix(".md").filter(|path| !path.contains("://"))?;
    chapter(path.rsplit('/').next()?)
}

/// The source file that a link points to, if any, as a path from the repository's root.
pub(crate) fn linked_source(address: &str) -> Option<&str> {
    address.strip_prefix("../../").filter(|path| path.ends_with(".rs"))
}

/// The anchor of the element that begins with `tag`; `rest` are the events after the tag.
///
/// A heading has the same anchor as on GitHub. A table row that begins with a fault code uses the code as its anchor,
/// so that the `type` URL of a problem response can link to the row.
pub(crate) fn anchor(tag: &Tag<'_>, rest: &[Event<'_>]) -> Option<String> {
    match (tag, rest) {
        (Tag::Heading { .. }, _) => {
            let content = rest.iter().take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_))));
            let text = content.flat_map(|event| match event {
                Event::Text(text) | Event::Code(text) => text.chars(),
                _ => "".chars(),
            });
            let kept: String = text.filter(|c| c.is_alphanumeric() || " -_".contains(*c)).collect();
            Some(kept.to_lowercase().replace(' ', "-"))
        }
        (Tag::TableRow, [Event::Start(Tag::TableCell), Event::Code(code), ..]) => {
            code.parse::<u16>().ok().filter(|code| *code < 1000).map(|code| code.to_string())
        }
        _ => None,
    }
}
