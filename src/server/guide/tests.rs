//! The structure of the manual, and the links in every Markdown file.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use pulldown_cmark::{BrokenLink, CodeBlockKind, Event, LinkType, Tag};
use synod_testkit::{markdown_files, root};

use super::terminal::COLUMNS;
use super::*;

fn path_of(chapter: &Chapter) -> String {
    format!("docs/{}/{}.md", chapter.section, chapter.name)
}

#[test]
fn every_docs_page_is_a_chapter_and_is_listed_in_the_readme() {
    let pages: BTreeSet<String> = markdown_files().into_iter().filter(|file| file.starts_with("docs/")).collect();
    assert_eq!(pages, CHAPTERS.iter().map(path_of).collect());
    let readme = fs::read_to_string(root().join("README.md")).unwrap();
    assert!(readme.lines().count() <= 200);
    for found in CHAPTERS {
        assert!(found.markdown.starts_with("# ") && found.markdown.len() > 500, "{}", found.name);
        assert!(!found.title().is_empty() && found.summary.len() <= 60, "{}", found.name);
        assert_eq!(chapter(&found.name.to_uppercase()), Some(found));
        assert!(readme.contains(&format!("({})", path_of(found))), "{}", found.name);
    }
}

#[test]
fn released_chapter_names_still_resolve() {
    let names = "breaking consistency exploring grading log machines operating protocols python races reference scripts \
                 seeing simulation teaching walks";
    for name in names.split(' ') {
        assert!(chapter(name).is_some(), "{name}");
    }
}

#[test]
fn chapters_use_only_markdown_that_every_renderer_supports() {
    for chapter in CHAPTERS {
        for event in chapter.parse() {
            match event {
                Event::Start(Tag::CodeBlock(kind)) => {
                    // A code block must use one of these languages, because rustdoc would compile any other block as a
                    // doctest.
                    let marks = ["console", "python", "rust,no_run", "toml", "text"];
                    let is_marked = matches!(&kind, CodeBlockKind::Fenced(mark) if marks.contains(&&**mark));
                    assert!(is_marked, "{}: {kind:?}", chapter.name);
                }
                Event::Start(Tag::Link { dest_url, id, .. }) => {
                    // Rustdoc resolves a link between chapters by its label, so the label must name the target chapter.
                    let is_chapter = linked_chapter(&dest_url).is_some_and(|target| target.name == &*id);
                    let is_source = linked_source(&dest_url).is_some();
                    let is_supported =
                        is_chapter || is_source || dest_url.starts_with("http") || dest_url.starts_with('#');
                    assert!(is_supported, "{}: write [text][chapter] for {dest_url}", chapter.name);
                }
                Event::Html(html) | Event::InlineHtml(html) => panic!("{}: {html}", chapter.name),
                _ => {}
            }
        }
    }
}

fn anchors(markdown: &str) -> Vec<String> {
    let events: Vec<_> = Parser::new_ext(markdown, Options::ENABLE_TABLES).collect();
    let anchor_at = |(at, event): (usize, &Event<'_>)| match event {
        Event::Start(tag) => anchor(tag, &events[at + 1..]),
        _ => None,
    };
    events.iter().enumerate().filter_map(anchor_at).collect()
}

/// Returns the links and images in `markdown` whose label, file or anchor does not exist. Relative paths are resolved
/// against `directory`.
fn broken_links(directory: &Path, markdown: &str) -> Vec<String> {
    let (mut broken, mut targets) = (Vec::new(), Vec::new());
    let undefined = |link: BrokenLink<'_>| {
        // Bracketed text without a link target, such as `[port]`, is plain text and not a broken link.
        broken.extend((link.link_type == LinkType::Reference).then(|| link.reference.to_string()));
        None
    };
    for event in Parser::new_with_broken_link_callback(markdown, Options::ENABLE_TABLES, Some(undefined)) {
        match event {
            Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                targets.push(dest_url.to_string())
            }
            Event::Html(html) | Event::InlineHtml(html) => {
                targets
                    .extend(html.split("src=\"").skip(1).filter_map(|rest| rest.split('"').next()).map(str::to_owned));
            }
            _ => {}
        }
    }
    let exists = |target: &str| match target.split_once('#') {
        None => directory.join(target).exists(),
        Some(("", anchor)) => anchors(markdown).iter().any(|found| found == anchor),
        Some((file, anchor)) => fs::read_to_string(directory.join(file))
            .is_ok_and(|text| anchors(&text).iter().any(|found| found == anchor)),
    };
    broken.extend(targets.into_iter().filter(|target| !target.starts_with("http") && !exists(target)));
    broken
}

#[test]
fn no_link_or_anchor_is_broken() {
    for file in markdown_files() {
        let path = root().join(&file);
        let broken = broken_links(path.parent().unwrap(), &fs::read_to_string(&path).unwrap());
        assert!(broken.is_empty(), "{file}: {broken:?}");
    }
}

#[test]
fn broken_links_are_detected() {
    let markdown =
        "# A `b`, c\n\n[ok](#a-b-c) [ok](README.md#synod) [x][label] [x](#d) [x](README.md#d) ![x](none.png)";
    assert_eq!(broken_links(root(), markdown), ["label", "#d", "README.md#d", "none.png"]);
}

/// Whether `source` defines `item`, which is `name` or `Type::name`.
fn defines(source: &str, item: &str) -> bool {
    let code = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    let words: Vec<&str> = code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_')).collect();
    let follows =
        |keywords: &[&str], name: &str| words.windows(2).any(|pair| keywords.contains(&pair[0]) && pair[1] == name);
    match item.split_once("::") {
        Some((owner, name)) => follows(&["impl", "for", "struct"], owner) && follows(&["fn"], name),
        None => follows(&["fn", "struct", "enum", "trait"], item),
    }
}

#[test]
fn each_source_link_names_an_item_of_its_file() {
    let mut checked = 0;
    for chapter in CHAPTERS {
        let events: Vec<_> = chapter.parse().collect();
        for pair in events.windows(2) {
            let Event::Start(Tag::Link { dest_url, .. }) = &pair[0] else { continue };
            let Some(file) = linked_source(dest_url) else { continue };
            let page = path_of(chapter);
            let Event::Code(item) = &pair[1] else { panic!("{page}: the link to {file} must name an item") };
            let source = fs::read_to_string(root().join(file)).unwrap_or_default();
            assert!(defines(&source, item), "{page}: {file} is missing or does not define {item}; update the link");
            checked += 1;
        }
    }
    assert!(checked > 30, "{checked}");
}

#[test]
fn source_link_check_ignores_calls_and_comments() {
    let source = "impl Log {\n    // fn old()\n    fn append(&self) { flush() }\n}";
    let items = ["Log::append", "append", "Log::old", "Log::flush", "Bully::append"];
    assert_eq!(items.map(|item| defines(source, item)), [true, true, false, false, false]);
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
fn markdown_blocks_render_as_plain_terminal_text() {
    let markdown = "# A *b*\n\nSee `c` in [d e][log].\n\n1. one\n2. two\n   - in it\n\n| `f` | g | h |\n|---|---|---|\n| `i \\| j` | \
                    `k` | l |\n\n```text\n  m\n\nn\n```\n\n[log]: log.md\n";
    let text = terminal::draw(Parser::new_ext(markdown, Options::ENABLE_TABLES));
    let expected = "A b\n===\n\nSee 'c' in d e (help log).\n\n1. one\n2. two\n   - in it\n\n  i | j\n      g: 'k'\n      h: l\n\n      m\n\n    n\n";
    assert_eq!(text, expected);
}
