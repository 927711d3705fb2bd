//! Finds sections of the manual for `help`, by heading or by content.

use std::cmp::Reverse;

use synod::guide::{CHAPTERS, Chapter};

const MAX_RESULTS: usize = 8;
/// The minimum length of a search query. A shorter query would match almost every section.
const MIN_QUERY_BYTES: usize = 3;

/// A heading and the text up to the next one, as a terminal shows them.
struct Section {
    chapter: &'static str,
    heading: String,
    text: String,
}

/// The text of every section with this heading, ignoring case; empty if there is none.
pub(super) fn titled(heading: &str) -> String {
    let found = candidates(heading).filter(|section| section.heading.eq_ignore_ascii_case(heading));
    let shown =
        found.map(|Section { chapter, text, .. }| format!("{}\n\nWhole chapter: help {chapter}\n", text.trim_end()));
    shown.collect::<Vec<_>>().join("\n")
}

/// Lists the sections that mention `query` most often, each with an excerpt.
pub(super) fn search(query: &str) -> Option<String> {
    if query.len() < MIN_QUERY_BYTES {
        return None;
    }
    let mut hits: Vec<_> = candidates(query).filter_map(|section| section.match_query(query)).collect();
    hits.sort_by_key(|(count, _)| Reverse(*count));
    let rows: String = hits.iter().take(MAX_RESULTS).map(|(_, row)| row.as_str()).collect();
    let more = match hits.len() {
        0 => return None,
        1..=MAX_RESULTS => String::new(),
        all => format!("  and {} more\n", all - MAX_RESULTS),
    };
    Some(format!("'{query}' in the guide:\n{rows}{more}'help <chapter>' or 'help <heading>' shows the text.\n"))
}

/// The sections to search. Only chapters that contain all words of `query` are included, so that the other chapters
/// need not be rendered.
fn candidates(query: &str) -> impl Iterator<Item = Section> {
    let query = query.to_ascii_lowercase();
    let has_words = move |chapter: &&Chapter| {
        let text = chapter.markdown.to_ascii_lowercase();
        query.split([' ', '\'']).all(|word| text.contains(word))
    };
    CHAPTERS.iter().filter(has_words).flat_map(sections)
}

fn sections(chapter: &Chapter) -> Vec<Section> {
    let mut sections = Vec::new();
    for block in chapter.in_terminal().split_inclusive("\n\n") {
        if let Some((heading, underline)) = block.trim_end().split_once('\n')
            && underline.trim_matches(['-', '=']).is_empty()
        {
            sections.push(Section { chapter: chapter.name, heading: heading.to_owned(), text: String::new() });
        }
        if let Some(section) = sections.last_mut() {
            section.text.push_str(block);
        }
    }
    sections
}

impl Section {
    /// How often `query` occurs at the start of a word, and the section's entry in the results.
    fn match_query(&self, query: &str) -> Option<(usize, String)> {
        let words = self.text.split_whitespace().filter(|word| !word.starts_with("---") && !word.starts_with("==="));
        let text = words.collect::<Vec<_>>().join(" ");
        // Lowercasing only ASCII keeps byte offsets valid in `text`.
        let (folded, query) = (text.to_ascii_lowercase(), query.to_ascii_lowercase());
        let starts = folded.match_indices(&query).map(|(at, _)| at);
        let starts: Vec<_> = starts.filter(|&at| !text[..at].ends_with(char::is_alphanumeric)).collect();
        let from = text[..*starts.first()?].rmatch_indices(' ').nth(3).map_or(0, |(at, _)| at + 1);
        let excerpt: String = text[from..].chars().take(70).collect();
        let excerpt = excerpt.rsplit_once(' ').map_or(&*excerpt, |(whole_words, _)| whole_words);
        Some((starts.len(), format!("  {}: {}\n      …{excerpt}…\n", self.chapter, self.heading)))
    }
}
