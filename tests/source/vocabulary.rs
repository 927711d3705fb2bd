//! The docs and the source must use the standard terms of `docs/concepts/glossary.md`.
//!
//! This covers the Markdown files, the product's string literals, and in all Rust files the comments and the names of
//! tests and of non-public functions, types and constants. Public names and names on the wire are exempt, because they
//! cannot change: in prose, write them in backticks, single quotes or braces.

use std::fs;
use std::sync::LazyLock;

use regex::Regex;
use synod_testkit::{files_below, markdown_files, root};

/// Each retired term, as a pattern, with its replacement.
const RETIRED: &[(&str, &str)] = &[
    ("memor(?:y|ies)|remember(?:s|ed|ing)?", "persistent state, stores"),
    (r"forg[eo]t\w*", "loses state, recovering, compacts"),
    ("damage[ds]?", "corrupt"),
    ("set back", "rolled back"),
    ("li(?:fe|ves)", "incarnation, TTL"),
    ("says|said|tells|told", "logs, prints, reports"),
    ("hears?|heard", "receives"),
    ("asks|answers", "requests, responds, returns"),
    ("place", "leadership, slot, offset"),
    ("strong", "replicated, linearizable"),
    ("counters?", "revision, log index"),
    ("room", "free disk space"),
    ("found(?:ers?|ing)", "initial member, bootstrap"),
    ("(?:in|for) service", "in production"),
    ("fold(?:s|ed|ers?)?", "WAL checkpoint, directory"),
    ("doors?", "HTTP server"),
    ("strangers?", "unauthenticated client, non-member"),
    ("shel(?:f|ves)|pieces?|standing|manner|resort", "namespace, chunk, status, options, forced recovery"),
    ("wish(?:es)?|fates?|fortune|storms?|calm", "client operation, fault action, fault phase, quiescent phase"),
    ("mend(?:s|ed)?|doubled|anew|for good", "heal, duplicated, again, permanently"),
    ("a text|so many|stands? in|whoever", "a string, N, appears in, any client that"),
    ("past of keys", "key history"),
];

/// Standard phrases that contain a retired word.
const STANDARD: &str = concat!(
    r"in[- ]memory|(?:of|resident|shar(?:ed|ing)|much|more|less|heap|peak) memory",
    r"|memory (?:use|usage|limit|grow\w*|allocat\w*|cap)",
    "|in place|board strong|strong (?:eventual|consistency|(?:black)?board)|(?:atomic|prometheus|lamport) counters?",
);

/// Items of public traits, which cannot be renamed, and Prometheus' name of a metric type.
const FIXED: &str = "COUNTER IS_FOUNDERS find_room forget hear hears lose_room set_back set_forgetful told without_room write_forgetting";

/// Code spans, placeholders, quoted names, link targets, signatures, paths and options.
const NAMES: &str = r"`[^`]*`|\{[^{}]*\}|\B'[^' ]+'\B|\]\([^)]*\)|[\w.]+\([^()]*\)|[\w.]*\w[_./]\w[\w./]*|--[\w-]+";

/// The retired terms in a paragraph, each with its replacement.
fn retired_terms(paragraph: &str) -> Vec<String> {
    static EXEMPT: LazyLock<Regex> = LazyLock::new(|| ascii(&format!(r"{NAMES}|\b(?i:{STANDARD})\b")));
    static TERMS: LazyLock<Regex> = LazyLock::new(|| {
        let groups: Vec<_> = RETIRED.iter().map(|(pattern, _)| format!("({pattern})")).collect();
        ascii(&format!(r"\b(?i:{})\b", groups.join("|")))
    });
    let unescaped = paragraph.replace("```", "").replace("\\n", " ").replace("\\\n", " ");
    let line = unescaped.split_whitespace().collect::<Vec<_>>().join(" ");
    let describe = |found: regex::Captures<'_>| {
        let group = found.iter().skip(1).position(|group| group.is_some()).unwrap();
        format!("'{}' (write: {})", &found[0], RETIRED[group].1)
    };
    TERMS.captures_iter(&EXEMPT.replace_all(&line, "…")).map(describe).collect()
}

/// With ASCII word boundaries, which are far faster to match.
fn ascii(pattern: &str) -> Regex {
    Regex::new(&pattern.replace(r"\b", r"(?-u:\b)").replace(r"\B", r"(?-u:\B)").replace(r"\w", "[[:word:]]")).unwrap()
}

/// The comments, literals and item declarations of a Rust file. Group 1 is `pub`, group 2 the declared name.
fn tokens(source: &str) -> impl Iterator<Item = regex::Captures<'_>> {
    const TEXT: &str = r##"(?s)(?://[^\n]*\n\s*)+|'(?:[^'\\]|\\.)'|r#".*?"#|"(?:[^"\\]|\\.)*""##;
    const ITEM: &str = r"(pub (?:const )?)?\b(?:fn|struct|enum|const|static) (\w+)";
    static TOKEN: LazyLock<Regex> = LazyLock::new(|| ascii(&format!("{TEXT}|{ITEM}")));
    TOKEN.captures_iter(source)
}

/// The string literals of several words, outside the file's tests.
fn messages(source: &str) -> Vec<String> {
    let source = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    // SQL names tables and columns, which are a stored format.
    let is_sql = |text: &str| ["SELECT ", "INSERT ", "DELETE ", "CREATE "].iter().any(|verb| text.contains(verb));
    let is_message = |text: &String| text.trim_matches('"').split_whitespace().count() > 1 && !is_sql(text);
    let literals = tokens(source).filter(|token| token.get(2).is_none() && !token[0].starts_with("//"));
    literals.map(|token| token[0].to_owned()).filter(is_message).collect()
}

/// The comments, and the names that are not public, split into words.
fn comments_and_names(source: &str) -> Vec<String> {
    static MARKER: LazyLock<Regex> = LazyLock::new(|| ascii(r"(?m)^\s*//[/!]?"));
    static BOUNDARY: LazyLock<Regex> = LazyLock::new(|| ascii("([a-z])([A-Z])|_"));
    let prose = |token: regex::Captures<'_>| match token.get(2) {
        Some(name) if token.get(1).is_some() || FIXED.split(' ').any(|fixed| fixed == name.as_str()) => None,
        Some(name) => Some(BOUNDARY.replace_all(name.as_str(), "$1 $2").into_owned()),
        None => token[0].starts_with("//").then(|| MARKER.replace_all(&token[0], "").into_owned()),
    };
    tokens(source).filter_map(prose).collect()
}

fn assert_standard(files: Vec<String>, paragraphs: impl Fn(&str) -> Vec<String>) {
    assert!(files.len() > 30, "{files:?}");
    let mut found = Vec::new();
    for file in files {
        for paragraph in paragraphs(&fs::read_to_string(root().join(&file)).unwrap()) {
            found.extend(retired_terms(&paragraph).iter().map(|term| format!("{file}: {term} in {paragraph:.60}")));
        }
    }
    assert!(found.is_empty(), "retired terms:\n{}", found.join("\n"));
}

#[test]
fn docs_use_no_retired_term() {
    assert_standard(markdown_files(), |text| text.split("\n\n").map(str::to_owned).collect());
}

#[test]
fn help_faults_and_messages_use_no_retired_term() {
    let is_product = |file: &String| file.ends_with(".rs") && !file.contains("/tests/") && !file.ends_with("/tests.rs");
    assert_standard(["src", "client"].into_iter().flat_map(files_below).filter(is_product).collect(), messages);
}

#[test]
fn comments_and_private_names_use_no_retired_term() {
    // These are frozen or generated from a release, or list the terms.
    let exempt = ["tests/compat/paths_", "tests/compat/programs_", file!()];
    let is_checked = |file: &String| file.ends_with(".rs") && !exempt.iter().any(|start| file.starts_with(start));
    let files = ["src", "client", "tests", "benches"].into_iter().flat_map(files_below);
    assert_standard(files.filter(is_checked).collect(), comments_and_names);
}

#[test]
fn retired_terms_are_found_in_prose_and_private_names_only() {
    let source = concat!(
        "//! It is set\n//! back.\nf('\"', \"damaged\", \"chosen for \\\n good\", \"`counter` in memory\");",
        "/// `room`, anew\npub fn remember() {} fn a_stranger() {} pub(crate) struct FrontDoor;",
    );
    let terms = |texts: Vec<String>| -> Vec<String> {
        let found = texts.iter().flat_map(|text| retired_terms(text));
        found.map(|finding| finding.split('\'').nth(1).unwrap().to_owned()).collect()
    };
    assert_eq!(terms(messages(source)), ["for good"]);
    assert_eq!(terms(comments_and_names(source)), ["set back", "anew", "stranger", "Door"]);
}
