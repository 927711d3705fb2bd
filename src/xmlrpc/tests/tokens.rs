//! Tests that the tokenizer in `pull.rs` produces the same tokens as quick-xml.

use std::iter;

use proptest::collection::vec;
use proptest::prelude::*;
use quick_xml::Reader;
use quick_xml::events::Event;

use super::pull::{Pull, Tag, Token};
use super::*;

/// A normalized token. Adjacent text is joined, because its boundaries do not matter.
#[derive(Debug, PartialEq)]
enum Item {
    Open,
    Close,
    Text(String),
}

fn push_text(items: &mut Vec<Item>, more: &str) {
    match items.last_mut() {
        Some(Item::Text(text)) => text.push_str(more),
        _ if more.is_empty() => {}
        _ => items.push(Item::Text(more.to_owned())),
    }
}

/// The tokens of `pull.rs`, and whether the document is well formed.
fn own_tokens(document: &str) -> (Vec<Item>, bool) {
    let mut pull = Pull::new(document, &Limits::default());
    let mut items = Vec::new();
    loop {
        match pull.token() {
            Ok(Token::Open(_)) => items.push(Item::Open),
            Ok(Token::Close) => items.push(Item::Close),
            Ok(Token::Text(text)) => push_text(&mut items, text),
            Ok(Token::Char(c)) => push_text(&mut items, c.encode_utf8(&mut [0; 4])),
            Ok(Token::End) => return (items, true),
            Err(_) => return (items, false),
        }
    }
}

/// The tokens of quick-xml alone, with all its checks and the rules about the root. `None` for documents that it does
/// not check: with declarations, document types or references.
fn quick_xml_tokens(document: &str) -> Option<(Vec<Item>, bool)> {
    let mut reader = Reader::from_str(document);
    reader.config_mut().check_comments = true;
    let mut items = Vec::new();
    let (mut open, mut rooted) = (0, false);
    loop {
        let Ok(event) = reader.read_event() else { return Some((items, false)) };
        if open == 0 {
            let stray = match &event {
                Event::Start(_) | Event::Empty(_) => std::mem::replace(&mut rooted, true),
                Event::Text(text) => !escape::is_whitespace(text),
                Event::CData(_) => true,
                _ => false,
            };
            if stray {
                return Some((items, false));
            }
        }
        match event {
            Event::Start(_) => {
                open += 1;
                items.push(Item::Open);
            }
            Event::Empty(_) => items.extend([Item::Open, Item::Close]),
            Event::End(_) => {
                open -= 1;
                items.push(Item::Close);
            }
            Event::Text(text) if open > 0 => push_text(&mut items, &text),
            Event::CData(text) => push_text(&mut items, &text),
            Event::Text(_) | Event::Comment(_) | Event::PI(_) => {}
            Event::Eof => return Some((items, rooted && open == 0)),
            Event::Decl(_) | Event::DocType(_) | Event::GeneralRef(_) => return None,
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3000))]

    #[test]
    fn tokenizer_agrees_with_quick_xml(items in vec(prop::sample::select(vec![
        "<a>", "</a>", "<a>", "</a>", "<a/>", "<b>", "</b>", "<a >", "</a >", "<a x='>'>", "<a x=\"/>\"/>", "<a\n/>", "<ns:a-b.c_1>",
        "</ns:a-b.c_1>", "<é>", "</é>", "<a", "</a", "</", "<", ">", "/>", "/", "'", "\"", "text", " ", "\r\n", "ü", "<!-- c -->",
        "<!-- -- -->", "<![CDATA[", "]]>", "<![CDATA[x]]>", "<?pi ?>", "<?", "?>", "<!", "<1>", "<>", "</>", "<a<b>", "<a'>", "</a'>",
        "<int>", "</int>", "<int></int>", "<int/>", "</int >", "</in>", "<boolean>", "</boolean>", "</booleans>", "<i4>?</i8>",
    ]), 0..14)) {
        for document in [items.concat(), format!("<params>{}</params> ", items.concat())] {
            if let Some(theirs) = quick_xml_tokens(&document) {
                prop_assert_eq!(own_tokens(&document), theirs, "{}", document);
            }
        }
    }
}

/// Runs one parsing operation, selected by `step`, and returns its result as text. With `has_shortcuts` it uses the
/// fast path; otherwise it uses only the general tokenizer.
fn step(pull: &mut Pull<'_>, step: u8, has_shortcuts: bool) -> Result<String, DecodeError> {
    let is_value = |pull: &mut Pull<'_>| match pull.tag()? {
        Some(tag) if tag != Tag::Value => Err(pull.unexpected("<value>")),
        tag => Ok(tag.is_some()),
    };
    Ok(match (step, has_shortcuts) {
        (0, true) => pull.next_is(Tag::Value, "<value>")?.to_string(),
        (0, false) => is_value(pull)?.to_string(),
        (1, true) => pull.expect(Tag::Value, "<value>").map(|()| String::new())?,
        (1, false) => is_value(pull)?.then(String::new).ok_or_else(|| pull.unexpected("<value>"))?,
        (2, true) => pull.close().map(|()| String::new())?,
        (2, false) => pull.tag()?.is_none().then(String::new).ok_or_else(|| pull.unexpected("an end tag"))?,
        (3, true) => pull.text()?.into_owned(),
        (3, false) => match pull.text_to_tag()? {
            (text, None) => text.into_owned(),
            (_, Some(_)) => return Err(pull.unexpected("text")),
        },
        _ => format!("{:?}", pull.token()?),
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3000))]

    /// Tries every parsing operation at every token position, with and without its fast path. Both the result and the
    /// remaining tokens must be equal.
    #[test]
    fn fast_paths_match_the_tokenizer(items in vec(prop::sample::select(vec![
        "<value>", "</value>", "<value>", "</value>", "<value/>", "<value >", "</value >", "<values>", "<name>", "</name>", "<name/>",
        "text", " ", "\r\n", "ü", "&amp;", "<!-- c -->", "<![CDATA[x]]>", "<", "</",
    ]), 0..10)) {
        let document = items.concat();
        for (before, tried) in (0..=items.len()).flat_map(|before| (0..4).map(move |tried| (before, tried))) {
            let read = |has_shortcuts| {
                let mut pull = Pull::new(&document, &Limits::default());
                let steps = iter::repeat_n(4, before).chain([tried]).chain(iter::repeat_n(4, items.len()));
                let mut steps = steps.map(|next| step(&mut pull, next, has_shortcuts).map_err(|error| error.to_string()));
                let mut read = Vec::new();
                while read.last().is_none_or(Result::is_ok) && let Some(next) = steps.next() {
                    read.push(next);
                }
                read
            };
            prop_assert_eq!(read(true), read(false), "{}", &document);
        }
    }
}

#[test]
fn tag_name_containing_a_closing_bracket_never_matches() {
    let document = "<a'><a x='>'></a'><a>";
    assert_eq!(Some(own_tokens(document)), quick_xml_tokens(document));
}
