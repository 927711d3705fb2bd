//! Whether the chapters, and the README beside them, hold together.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use pulldown_cmark::{CodeBlockKind, Event, Tag};

use super::terminal::COLUMNS;
use super::*;

fn root() -> &'static Path {
    synod_testkit::root()
}

#[test]
fn every_chapter_is_in_the_list_and_says_something() {
    let files = fs::read_dir(root().join("docs")).unwrap().map(|entry| entry.unwrap().path());
    let written: BTreeSet<String> = files
        .filter(|path| path.extension().is_some_and(|ending| ending == "md"))
        .map(|path| path.file_stem().unwrap().to_str().unwrap().to_owned())
        .collect();
    assert_eq!(written, CHAPTERS.iter().map(|chapter| chapter.name.to_owned()).collect());
    for found in CHAPTERS {
        assert!(found.markdown.starts_with("# ") && found.markdown.len() > 500, "{}", found.name);
        assert!(!found.title().is_empty() && found.summary.len() <= 60, "{}", found.name);
        assert_eq!(chapter(&found.name.to_uppercase()), Some(found));
        let link = format!("[{0}]: crate::guide::{0}", found.name);
        assert!(include_str!("links.txt").lines().any(|line| line == link), "{link}");
    }
}

#[test]
fn code_is_marked_and_links_lead_somewhere() {
    for chapter in CHAPTERS {
        for event in chapter.parse() {
            match event {
                Event::Start(Tag::CodeBlock(kind)) => {
                    // Anything else would be compiled, as an example in Rust.
                    let marks = ["console", "python", "toml", "text"];
                    let is_marked = matches!(&kind, CodeBlockKind::Fenced(mark) if marks.contains(&&**mark));
                    assert!(is_marked, "{}: {kind:?}", chapter.name);
                }
                Event::Start(Tag::Link { dest_url, .. }) => {
                    let leads = linked(&dest_url).is_some() || dest_url.starts_with("http");
                    assert!(leads, "{}: {dest_url}", chapter.name);
                }
                Event::Html(html) | Event::InlineHtml(html) => panic!("{}: {html}", chapter.name),
                _ => {}
            }
        }
        // A link whose end is nowhere defined is only text.
        let text = chapter.in_terminal();
        assert!(!text.contains("]["), "{}: {text}", chapter.name);
    }
}

#[test]
fn the_readme_is_one_page_whose_links_lead_somewhere() {
    let text = fs::read_to_string(root().join("README.md")).unwrap();
    assert!(text.lines().count() <= 200);
    let mut linked = BTreeSet::new();
    for event in Parser::new_ext(&text, Options::ENABLE_TABLES) {
        match event {
            Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                linked.insert(dest_url.to_string());
            }
            // Pictures whose size is set.
            Event::Html(html) | Event::InlineHtml(html) => {
                let sources = html.split("src=\"").skip(1).filter_map(|rest| rest.split('"').next());
                linked.extend(sources.map(str::to_owned));
            }
            _ => {}
        }
    }
    for address in linked.iter().filter(|address| !address.starts_with("http")) {
        assert!(root().join(address).exists(), "{address}");
    }
    for chapter in CHAPTERS {
        assert!(linked.contains(&format!("docs/{}.md", chapter.name)), "{}", chapter.name);
    }
}

#[test]
fn chapters_fit_a_terminal() {
    for chapter in CHAPTERS {
        let text = chapter.in_terminal();
        for line in text.lines() {
            // A word that is longer than a line stays whole.
            let is_word = !line.trim_start().contains(' ');
            assert!(line.chars().count() <= COLUMNS || is_word, "{}: {line}", chapter.name);
        }
        assert!(!text.contains("\n\n\n") && !text.contains("**") && !text.contains("\\|"), "{text}");
    }
}

#[test]
fn a_terminal_shows_blocks_as_text() {
    let markdown = "# A *b*\n\nSee `c` in [d e][log].\n\n1. one\n2. two\n   - in it\n\n| `f` | g | h |\n|---|---|---|\n| `i \\| j` | \
                    `k` | l |\n\n```text\n  m\n\nn\n```\n\n[log]: log.md\n";
    let text = terminal::draw(Parser::new_ext(markdown, Options::ENABLE_TABLES));
    let expected = "A b\n===\n\nSee 'c' in d e (help log).\n\n1. one\n2. two\n   - in it\n\n  i | j\n      g: 'k'\n      h: l\n\n      m\n\n    n\n";
    assert_eq!(text, expected);
}
