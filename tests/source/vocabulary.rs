//! Text that users read must use the standard terms of `docs/concepts/glossary.md`.
//!
//! This covers the Markdown files, and in the product's source all string literals, module headers and command-line help.
//! Names on the wire are exempt: write them in backticks, single quotes or braces.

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
    r"in[- ]memory|(?:of|resident|shar(?:ed|ing)|much|more|less) memory|memory (?:use|usage|limit|grow\w*)",
    "|in place|strong (?:eventual|consistency|(?:black)?board)|(?:atomic|prometheus|lamport) counters?",
);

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

/// The string literals of several words and the module header of a Rust file; with clap also its doc comments.
fn user_text(source: &str) -> Vec<String> {
    static TOKEN: LazyLock<Regex> =
        LazyLock::new(|| ascii(r##"(?s)(?://![^\n]*\n)+|//[^\n]*|'(?:[^'\\]|\\.)'|r#".*?"#|"(?:[^"\\]|\\.)*""##));
    let source = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let has_clap = source.contains("clap");
    let is_read =
        |token: &&str| !token.starts_with("//") || token.starts_with("//!") || has_clap && token.starts_with("///");
    let tokens = TOKEN.find_iter(source).map(|token| token.as_str()).filter(is_read);
    // SQL names tables and columns, which are a stored format.
    let is_sql = |text: &str| ["SELECT ", "INSERT ", "DELETE ", "CREATE "].iter().any(|verb| text.contains(verb));
    let is_prose = |text: &String| text.trim_matches('"').split_whitespace().count() > 1 && !is_sql(text);
    tokens.map(|token| token.replace("//!", "")).filter(is_prose).collect()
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
    assert_standard(["src", "client"].into_iter().flat_map(files_below).filter(is_product).collect(), user_text);
}

#[test]
fn retired_terms_are_found_in_prose_but_not_in_names() {
    let source =
        "//! It is set\n//! back.\n// anew\nf('\"', \"damaged\", \"chosen for \\\n good\", \"`counter` in memory\");";
    let found: Vec<_> = user_text(source).iter().flat_map(|text| retired_terms(text)).collect();
    assert_eq!(found, ["'set back' (write: rolled back)", "'for good' (write: heal, duplicated, again, permanently)"]);
}
