//! Tests the tokens of `pull.rs`, and the well-formedness checks that it adds to those of quick-xml.

use proptest::collection::vec;
use proptest::prelude::*;
use quick_xml::Reader;
use quick_xml::events::Event;

use super::pull::{Pull, Token};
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
    fn tokens_match_the_events_of_quick_xml(items in vec(prop::sample::select(vec![
        "<a>", "</a>", "<a>", "</a>", "<a/>", "<b>", "</b>", "<a >", "</a >", "<a x='>'>", "<a x=\"/>\"/>", "<a\n/>", "<ns:a-b.c_1>",
        "</ns:a-b.c_1>", "<é>", "</é>", "<a", "</a", "</", "<", ">", "/>", "/", "'", "\"", "text", " ", "\r\n", "ü", "<!-- c -->",
        "<!-- -- -->", "<![CDATA[", "]]>", "<![CDATA[x]]>", "<?pi ?>", "<?", "?>", "<!", "<1>", "<>", "</>", "<a<b>", "<a'>", "</a'>",
        "<int>", "</int>", "<int></int>", "<int/>", "</int >", "</in>", "<boolean>", "</boolean>", "</booleans>", "<i4>?</i8>",
    ]), 0..14)) {
        for document in [items.concat(), format!("\u{feff}<params>{}</params> ", items.concat())] {
            if let Some(theirs) = quick_xml_tokens(&document) {
                prop_assert_eq!(own_tokens(&document), theirs, "{}", document);
            }
        }
    }
}

/// The first error in a document.
fn first_error(pull: &mut Pull<'_>) -> String {
    loop {
        match pull.token() {
            Ok(Token::End) => panic!("accepted: {}", pull.source().0),
            Ok(_) => {}
            Err(error) => return error.to_string(),
        }
    }
}

#[test]
fn ill_formed_documents_have_their_messages() {
    for (document, message) in [
        (" ", "the document is empty"),
        ("<a>", "the document ends inside an element"),
        ("<a></b>", "unmatched end tag"),
        ("<a/></a>", "unmatched end tag"),
        ("<a>b & c</a>", "line 1, column 6: a bare &"),
        ("<a><!-- </a>", "syntax error: comment not closed"),
        ("<a/><a/>", "a second root element"),
        ("<a/>&#32;", "text after the root element"),
        ("\u{feff}\u{feff}<a/>", "text before the root element"),
        (" <?xml version='1.0'?><a/>", "the XML declaration must come first"),
        ("<!DOCTYPE a><a/>", "a DOCTYPE is not allowed"),
    ] {
        let error = first_error(&mut Pull::new(document, &Limits::default()));
        assert!(error.contains(message), "{document}: {error}");
    }
}

#[test]
fn reading_does_not_resume_after_a_syntax_error() {
    for document in ["<a>& </a>", "<a><!-- -- --></a>", "<a></b></a>", "<a/><", "<a/><b></b>"] {
        let mut pull = Pull::new(document, &Limits::default());
        let error = first_error(&mut pull);
        assert_eq!(pull.token().unwrap_err().to_string(), error, "{document}");
    }
}
