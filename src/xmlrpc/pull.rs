//! Turns the events of quick-xml into the tokens of XML-RPC.
//!
//! One [`Reader`] reads the whole document, and checks its syntax and that end tags match. This module performs the
//! well-formedness checks that quick-xml leaves to its caller: there is one complete root and no text outside it, no
//! DOCTYPE, and only the five predefined entities and valid character references.

use std::borrow::Cow;

use memchr::memchr;
use quick_xml::Reader;
use quick_xml::errors::{Error, IllFormedError};
use quick_xml::events::Event;

use super::Limits;
use super::error::DecodeError;
use super::escape::{is_whitespace, is_xml_char};

/// The tags of XML-RPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tag {
    MethodCall,
    MethodResponse,
    MethodName,
    Params,
    Param,
    Fault,
    Value,
    Data,
    Member,
    Name,
    Type(Type),
    Unknown,
}

/// The accepted type tags, as an error message names them.
pub(super) const TYPES: &str = "a value type (int, i1, i2, i4, i8, biginteger, boolean, double, ex:float, string, \
                                dateTime.iso8601, ex:dateTime, base64, array, struct, nil)";

const BARE_AMPERSAND: &str = "a bare &; write it as &amp;";

/// The type tags within a `<value>`; tags with the same meaning share one variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Int,
    Boolean,
    Double,
    String,
    DateTime,
    Base64,
    Array,
    Struct,
    Nil,
}

impl Type {
    /// The tag as messages show it.
    pub(super) fn tag(self) -> &'static str {
        match self {
            Self::Int => "<int>",
            Self::Boolean => "<boolean>",
            Self::Double => "<double>",
            Self::String => "<string>",
            Self::DateTime => "<dateTime.iso8601>",
            Self::Base64 => "<base64>",
            Self::Array => "<array>",
            Self::Struct => "<struct>",
            Self::Nil => "<nil/>",
        }
    }
}

/// A token. Comments and processing instructions produce none.
#[derive(Clone, Copy, Debug)]
pub(super) enum Token<'de> {
    Open(Tag),
    Close,
    /// Character data as in the document, line ends included.
    Text(&'de str),
    /// The character that a reference stands for.
    Char(char),
    End,
}

/// The reader of one document.
pub(super) struct Pull<'de> {
    reader: Reader<&'de [u8]>,
    /// The document without its byte order mark, which the reader's positions do not count.
    text: &'de str,
    limits: Limits,
    /// Whether the document contains `\r`, so that line ends need normalizing; most have none.
    has_return: bool,
    /// The byte offset of the last token.
    at: usize,
    /// The number of open elements.
    open: usize,
    /// Whether the last token was the `Open` of a self-closing tag such as `<nil/>`, so that the next token must be its
    /// `Close`.
    empty: bool,
    has_root: bool,
    /// The error after which the reader reads no further.
    failure: Option<String>,
    /// The number of open arrays and structs.
    depth: usize,
    /// The number of values opened so far.
    values: usize,
    /// The member names of all open structs, the innermost last; they share one vector, so that a struct costs no
    /// allocation.
    pub(super) names: Vec<Cow<'de, str>>,
}

impl<'de> Pull<'de> {
    pub(super) fn new(text: &'de str, limits: &Limits) -> Self {
        // The other defaults fit. Trimming would lose the white space of strings, and `expand_empty_elements` allocates
        // for each `<nil/>`.
        let mut reader = Reader::from_str(text);
        reader.config_mut().check_comments = true;
        Self {
            reader,
            text: text.strip_prefix('\u{feff}').unwrap_or(text),
            limits: *limits,
            has_return: memchr(b'\r', text.as_bytes()).is_some(),
            at: 0,
            open: 0,
            empty: false,
            has_root: false,
            failure: None,
            depth: 0,
            values: 0,
            names: Vec::new(),
        }
    }

    /// The whole document and its limits.
    pub(super) fn source(&self) -> (&'de str, &Limits) {
        (self.text, &self.limits)
    }

    /// The next token. [`Token::End`] comes only after a complete document, and then every time.
    #[inline(always)]
    pub(super) fn token(&mut self) -> Result<Token<'de>, DecodeError> {
        if self.empty {
            self.empty = false;
            return Ok(self.close_element());
        }
        loop {
            self.at = self.position();
            // Every arm takes its event by value. Otherwise each token pays for a call that drops the whole `Result`.
            match self.reader.read_event() {
                Ok(Event::Start(start)) => return self.open_element(start.name().0),
                Ok(Event::End(_end)) => return Ok(self.close_element()),
                Ok(Event::Text(_text)) if self.open > 0 => {
                    return Ok(Token::Text(&self.text[self.at..self.position()]));
                }
                Ok(event) => {
                    if let Some(token) = self.rare_token(event)? {
                        return Ok(token);
                    }
                }
                Err(error) => return Err(self.fail(error)),
            }
        }
    }

    /// The token for an event other than a start tag, an end tag or text within the root. `None` if it produces none.
    #[cold]
    fn rare_token(&mut self, event: Event<'de>) -> Result<Option<Token<'de>>, DecodeError> {
        let inside = self.open > 0;
        match &event {
            Event::Empty(start) => {
                let token = self.open_element(start.name().0)?;
                self.empty = true;
                Ok(Some(token))
            }
            Event::CData(text) if inside => {
                Ok(Some(Token::Text(&self.text[self.at + "<![CDATA[".len()..][..text.len()])))
            }
            Event::GeneralRef(name) if inside => {
                resolve(name).map(Token::Char).map(Some).map_err(|error| error.at(&self.place()))
            }
            Event::Text(text) if is_whitespace(text) => Ok(None),
            Event::Comment(_) | Event::PI(_) => Ok(None),
            Event::Decl(_) if self.at == 0 => Ok(None),
            Event::Decl(_) => Err(self.ill_formed("the XML declaration must come first")),
            Event::DocType(_) => Err(self.ill_formed("a DOCTYPE is not allowed")),
            Event::Eof => self.end_of_input().map(Some),
            _ => Err(self.stray_text()),
        }
    }

    /// The byte offset of the next event.
    fn position(&self) -> usize {
        // The cast is lossless: it is a position in a slice.
        self.reader.buffer_position() as usize
    }

    #[inline(always)]
    fn open_element(&mut self, name: &str) -> Result<Token<'de>, DecodeError> {
        if self.open == 0 {
            if self.has_root {
                return Err(self.stop("a second root element".to_owned()));
            }
            self.has_root = true;
        }
        self.open += 1;
        Ok(Token::Open(tag(name.as_bytes()).unwrap_or_else(|| extension_tag(name))))
    }

    /// Cannot underflow, because the reader refuses an end tag without a start tag.
    fn close_element(&mut self) -> Token<'de> {
        self.open -= 1;
        Token::Close
    }

    #[cold]
    fn fail(&mut self, error: Error) -> DecodeError {
        self.stop(match error {
            // For these errors, quick-xml's messages would quote the tag names, which may have any length.
            Error::IllFormed(IllFormedError::MismatchedEndTag { .. } | IllFormedError::UnmatchedEndTag(_)) => {
                "unmatched end tag".to_owned()
            }
            Error::IllFormed(IllFormedError::UnclosedReference) => BARE_AMPERSAND.to_owned(),
            Error::IllFormed(cause) => format!("ill-formed XML: {cause}"),
            Error::Syntax(cause) => format!("syntax error: {cause}"),
            _ => error.to_string(),
        })
    }

    /// Ends the input at an error. The reader would otherwise resume after the ill-formed markup, and a `Deserialize`
    /// implementation that ignores an error could get the document accepted.
    #[cold]
    fn stop(&mut self, message: String) -> DecodeError {
        let error = self.ill_formed(&message);
        self.reader = Reader::from_str("");
        self.failure = Some(error.message().to_owned());
        error
    }

    /// The error for the last token.
    #[cold]
    fn ill_formed(&self, message: &str) -> DecodeError {
        DecodeError::not_well_formed(message).at(&self.place())
    }

    /// The line and column of the last token, both counted from 1.
    #[cold]
    fn place(&self) -> String {
        let before = self.text.get(..self.at).unwrap_or(self.text);
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        format!("line {}, column {column}", before.matches('\n').count() + 1)
    }

    fn end_of_input(&self) -> Result<Token<'de>, DecodeError> {
        if let Some(message) = &self.failure {
            return Err(DecodeError::not_well_formed(message.clone()));
        }
        if !self.has_root {
            return Err(DecodeError::not_well_formed("the document is empty"));
        }
        if self.open > 0 {
            return Err(self.ill_formed("the document ends inside an element"));
        }
        Ok(Token::End)
    }

    #[cold]
    fn stray_text(&self) -> DecodeError {
        self.ill_formed(if self.has_root {
            "text after the root element"
        } else {
            "text before the root element; not XML"
        })
    }

    /// Reads all character data up to the next tag, with line ends normalized to LF. Returns the text and that tag,
    /// which is `None` for an end tag.
    pub(super) fn text_to_tag(&mut self) -> Result<(Cow<'de, str>, Option<Tag>), DecodeError> {
        let mut text = Cow::Borrowed("");
        loop {
            match self.token()? {
                Token::Text(chunk) => {
                    let returns = self.has_return && chunk.contains('\r');
                    if text.is_empty() && !returns {
                        text = Cow::Borrowed(chunk);
                    } else if returns {
                        text.to_mut().push_str(&chunk.replace("\r\n", "\n").replace('\r', "\n"));
                    } else {
                        text.to_mut().push_str(chunk);
                    }
                }
                Token::Char(c) => text.to_mut().push(c),
                Token::Open(tag) => return Ok((text, Some(tag))),
                // Within an element `End` cannot occur; `end_of_input` checks that.
                Token::Close | Token::End => return Ok((text, None)),
            }
        }
    }

    /// The text of an element without child elements; consumes its end tag.
    #[inline]
    pub(super) fn text(&mut self) -> Result<Cow<'de, str>, DecodeError> {
        match self.text_to_tag()? {
            (text, None) => Ok(text),
            (_, Some(_)) => Err(self.unexpected("text")),
        }
    }

    /// Like [`text`](Self::text), but discards the text.
    pub(super) fn skip_text(&mut self) -> Result<(), DecodeError> {
        loop {
            match self.token()? {
                Token::Text(_) | Token::Char(_) => {}
                Token::Close | Token::End => return Ok(()),
                Token::Open(_) => return Err(self.unexpected("text")),
            }
        }
    }

    /// The next tag where only white space is allowed between tags; `None` for an end tag.
    pub(super) fn tag(&mut self) -> Result<Option<Tag>, DecodeError> {
        loop {
            match self.token()? {
                Token::Open(tag) => return Ok(Some(tag)),
                Token::Close | Token::End => return Ok(None),
                Token::Text(text) if is_whitespace(text) => {}
                Token::Char(' ' | '\t' | '\n' | '\r') => {}
                Token::Text(_) | Token::Char(_) => {
                    return Err(DecodeError::request("text between tags"));
                }
            }
        }
    }

    /// Consumes an end tag, and white space before it.
    #[inline]
    pub(super) fn close(&mut self) -> Result<(), DecodeError> {
        match self.tag()? {
            None => Ok(()),
            Some(_) => Err(self.unexpected("an end tag")),
        }
    }

    /// Consumes the start tag `wanted`, and any white space before it. `name` is the tag as an error shows it.
    #[inline]
    pub(super) fn expect(&mut self, wanted: Tag, name: &str) -> Result<(), DecodeError> {
        match self.tag()? {
            Some(tag) if tag == wanted => Ok(()),
            _ => Err(self.unexpected(name)),
        }
    }

    /// Consumes a start tag, or else an end tag; returns whether it was the start tag. `name` is as for [`Self::expect`].
    #[inline]
    pub(super) fn next_is(&mut self, wanted: Tag, name: &str) -> Result<bool, DecodeError> {
        match self.tag()? {
            Some(tag) if tag != wanted => Err(self.unexpected(name)),
            tag => Ok(tag.is_some()),
        }
    }

    /// Consumes the white space, comments and processing instructions after the root element.
    pub(super) fn end(&mut self) -> Result<(), DecodeError> {
        loop {
            if let Token::End = self.token()? {
                return Ok(());
            }
        }
    }

    /// Counts a value that was just opened, and checks the limit.
    pub(super) fn count_value(&mut self) -> Result<(), DecodeError> {
        self.values += 1;
        if self.values > self.limits.values {
            let limit = self.limits.values;
            return Err(DecodeError::request(format!("number of values exceeds the limit of {limit}")));
        }
        if self.depth >= self.limits.depth {
            return Err(DecodeError::request(self.limits.too_deep().to_string()));
        }
        Ok(())
    }

    /// Enters an array or a struct.
    pub(super) fn descend(&mut self) {
        self.depth += 1;
    }

    /// Leaves an array or a struct.
    pub(super) fn ascend(&mut self) {
        self.depth -= 1;
    }

    /// The error for the last tag.
    #[cold]
    pub(super) fn unexpected(&self, expected: &str) -> DecodeError {
        let found = self.text.get(self.at..).unwrap_or_default();
        let name: String = found
            .trim_start_matches('<')
            .chars()
            .take_while(|c| !matches!(c, '>' | ' ' | '\t' | '\n' | '\r'))
            .take(40)
            .collect();
        DecodeError::request(format!("expected {expected}, found <{name}>"))
    }
}

#[inline(always)]
fn tag(name: &[u8]) -> Option<Tag> {
    // Match on bytes: the compiler builds a decision tree for byte patterns, but would compare string patterns one by
    // one.
    Some(match name {
        b"value" => Tag::Value,
        b"string" => Tag::Type(Type::String),
        b"int" | b"i4" | b"i8" | b"i1" | b"i2" | b"biginteger" => Tag::Type(Type::Int),
        b"member" => Tag::Member,
        b"name" => Tag::Name,
        b"struct" => Tag::Type(Type::Struct),
        b"array" => Tag::Type(Type::Array),
        b"data" => Tag::Data,
        b"boolean" => Tag::Type(Type::Boolean),
        b"double" => Tag::Type(Type::Double),
        b"base64" => Tag::Type(Type::Base64),
        b"dateTime.iso8601" => Tag::Type(Type::DateTime),
        b"nil" => Tag::Type(Type::Nil),
        b"param" => Tag::Param,
        b"params" => Tag::Params,
        b"methodName" => Tag::MethodName,
        b"methodCall" => Tag::MethodCall,
        b"methodResponse" => Tag::MethodResponse,
        b"fault" => Tag::Fault,
        _ => return None,
    })
}

/// Looks up the tag of an extension type, such as `ex:i8`. Only these types may have a namespace prefix. Any prefix is
/// accepted, because the sender chooses it.
fn extension_tag(name: &str) -> Tag {
    match name.split_once(':') {
        Some((_, "i1" | "i2" | "i8" | "biginteger")) => Tag::Type(Type::Int),
        Some((_, "float")) => Tag::Type(Type::Double),
        Some((_, "dateTime")) => Tag::Type(Type::DateTime),
        Some((_, "nil")) => Tag::Type(Type::Nil),
        _ => Tag::Unknown,
    }
}

/// The character that `&name;` stands for: one of the five entities, or a character reference.
fn resolve(name: &str) -> Result<char, DecodeError> {
    let (digits, radix) = match name {
        "amp" => return Ok('&'),
        "lt" => return Ok('<'),
        "gt" => return Ok('>'),
        "quot" => return Ok('"'),
        "apos" => return Ok('\''),
        _ => match name.strip_prefix('#') {
            None => return Err(DecodeError::not_well_formed(format!("an unknown entity, or {BARE_AMPERSAND}"))),
            Some(number) => match number.strip_prefix('x') {
                Some(digits) => (digits, 16),
                None => (number, 10),
            },
        },
    };
    if digits.is_empty() || !digits.chars().all(|c| c.is_digit(radix)) {
        return Err(DecodeError::not_well_formed("a malformed character reference"));
    }
    // There are only digits, so parsing fails only if the number is too large.
    u32::from_str_radix(digits, radix)
        .ok()
        .and_then(char::from_u32)
        .filter(|&c| is_xml_char(c))
        .ok_or_else(|| DecodeError::character("a reference to a character that XML does not allow"))
}
