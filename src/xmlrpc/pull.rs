//! The XML tokenizer.
//!
//! Nearly every document consists of tags without attributes and text without references. [`Pull::token`] splits these
//! itself, with a few comparisons each. All other markup is left to quick-xml, one event at a time, in
//! [`Pull::slow_token`]. This module also performs the well-formedness checks that quick-xml leaves to its caller: end
//! tags match, there is one root and no text outside it, no DOCTYPE, and only the five predefined entities and valid
//! character references. A test compares the tokens with those of quick-xml alone.

use std::borrow::Cow;

use memchr::{memchr, memchr2};
use quick_xml::Reader;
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

/// An element that is open.
struct Element<'de> {
    name: &'de [u8],
    /// The name packed by [`short_name`]; 0 if it is not known.
    word: u64,
}

/// The reader of one document.
pub(super) struct Pull<'de> {
    text: &'de str,
    limits: Limits,
    /// Whether the document contains `\r`, so that line ends need normalizing; most have none.
    has_return: bool,
    /// The byte offset of the last token.
    at: usize,
    /// The byte offset of the next token.
    next: usize,
    /// The open elements, the innermost last.
    open: Vec<Element<'de>>,
    /// Whether the last token was the `Open` of a self-closing tag such as `<nil/>`, so that the next token must be its
    /// `Close`.
    empty: bool,
    has_root: bool,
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
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        Self {
            text,
            limits: *limits,
            has_return: memchr(b'\r', text.as_bytes()).is_some(),
            at: 0,
            next: 0,
            open: Vec::with_capacity(16),
            empty: false,
            has_root: false,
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
    #[inline]
    pub(super) fn token(&mut self) -> Result<Token<'de>, DecodeError> {
        match self.short_tag() {
            Some(Some(tag)) => Ok(Token::Open(tag)),
            Some(None) => Ok(Token::Close),
            None => self.any_token(),
        }
    }

    /// The fast path for tags: consumes the next token if it is a short XML-RPC tag inside the root element. Returns
    /// `Some(None)` for an end tag, and `None` if the fast path does not apply.
    fn short_tag(&mut self) -> Option<Option<Tag>> {
        if self.closes_short(self.next) {
            return Some(None);
        }
        let [b'<', rest @ ..] = self.text.as_bytes().get(self.next..)? else { return None };
        let opened = short_name(rest).filter(|_| !self.empty && !self.open.is_empty())?;
        let tag = tag(opened.name)?;
        (self.at, self.next) = (self.next, self.next + opened.name.len() + 2);
        self.open.push(opened);
        Some(Some(tag))
    }

    /// Consumes the start tag `markup` if it comes next inside the root element. This is a fast path for places where
    /// the grammar determines the next tag: it takes one comparison with a constant, and each call site gets its own
    /// well-predicted branch.
    #[inline(always)]
    pub(super) fn opens_short(&mut self, markup: &str) -> bool {
        let rest = self.text.as_bytes().get(self.next..).filter(|rest| rest.starts_with(markup.as_bytes()));
        let opened = rest.filter(|_| !self.empty && !self.open.is_empty()).and_then(|rest| short_name(&rest[1..]));
        let Some(opened) = opened else { return false };
        self.open.push(opened);
        (self.at, self.next) = (self.next, self.next + markup.len());
        true
    }

    /// Consumes the input through the short end tag of the innermost element, if that tag begins at this offset.
    #[inline(always)]
    fn closes_short(&mut self, at: usize) -> bool {
        let Some([b'<', b'/', rest @ ..]) = self.text.as_bytes().get(at..) else { return false };
        let innermost = self.open.last().filter(|_| !self.empty).map(|innermost| innermost.word);
        let Some(closed) = short_name(rest).filter(|closed| Some(closed.word) == innermost) else { return false };
        self.open.pop();
        (self.at, self.next) = (at, at + closed.name.len() + 3);
        true
    }

    fn any_token(&mut self) -> Result<Token<'de>, DecodeError> {
        if self.empty {
            self.empty = false;
            return Ok(self.close_element());
        }
        loop {
            self.at = self.next;
            let rest = &self.text[self.at..];
            match rest.as_bytes() {
                [] => return self.end_of_input(),
                [b'<', b'/', ..] if self.consume_end_tag(&rest[2..]) => return Ok(self.close_element()),
                [b'<', ..] => {
                    if let Some((name, empty)) = plain_tag(&rest[1..]) {
                        self.next = self.at + name.len() + if empty { 3 } else { 2 };
                        return self.open_element(name, empty);
                    }
                    if let Some(token) = self.slow_token()? {
                        return Ok(token);
                    }
                }
                [b'&', ..] => {
                    if let Some(token) = self.slow_token()? {
                        return Ok(token);
                    }
                }
                bytes => {
                    let length = memchr2(b'<', b'&', bytes).unwrap_or(bytes.len());
                    self.next = self.at + length;
                    let text = &rest[..length];
                    if !self.open.is_empty() {
                        return Ok(Token::Text(text));
                    }
                    if !is_whitespace(text) {
                        return Err(self.stray_text());
                    }
                }
            }
        }
    }

    /// Consumes the end tag of the innermost element, and returns whether it did. `rest` is the text after `</`. An end
    /// tag that contains white space is not matched here.
    fn consume_end_tag(&mut self, rest: &str) -> bool {
        let Some(Element { name, .. }) = self.open.last() else { return false };
        // A start tag's name can contain a quoted `>`, as in `<a'>'>`. No end tag matches such a name, because
        // quick-xml ends every end tag at the first `>`.
        let closes = rest.as_bytes().get(name.len()) == Some(&b'>')
            && rest.as_bytes().starts_with(name)
            && !name.contains(&b'>');
        if closes {
            self.next = self.at + name.len() + 3;
        }
        closes
    }

    fn close_element(&mut self) -> Token<'de> {
        self.open.pop();
        Token::Close
    }

    fn open_element(&mut self, name: &'de str, empty: bool) -> Result<Token<'de>, DecodeError> {
        if self.open.is_empty() {
            if self.has_root {
                return Err(DecodeError::not_well_formed("a second root element"));
            }
            self.has_root = true;
        }
        self.open.push(Element { name: name.as_bytes(), word: 0 });
        self.empty = empty;
        Ok(Token::Open(tag(name.as_bytes()).unwrap_or_else(|| extension_tag(name))))
    }

    /// Lets quick-xml read the markup or reference that begins here. `None` if it produces no token.
    #[cold]
    fn slow_token(&mut self) -> Result<Option<Token<'de>>, DecodeError> {
        let mut reader = Reader::from_str(&self.text[self.at..]);
        let config = reader.config_mut();
        config.check_comments = true;
        // This module checks the end tags itself.
        config.check_end_names = false;
        config.allow_unmatched_ends = true;
        let event = reader.read_event().map_err(|error| DecodeError::not_well_formed(error.to_string()))?;
        // The cast is lossless: it is a position in a slice.
        self.next = self.at + reader.buffer_position() as usize;
        let inside = !self.open.is_empty();
        match &event {
            Event::Start(start) | Event::Empty(start) => {
                let name = &self.text[self.at + 1..][..start.name().0.len()];
                self.open_element(name, matches!(event, Event::Empty(_))).map(Some)
            }
            Event::End(end) if self.open.last().is_some_and(|open| open.name == end.name().0.as_bytes()) => {
                Ok(Some(self.close_element()))
            }
            Event::End(_) => Err(DecodeError::not_well_formed("unmatched end tag")),
            Event::CData(text) if inside => {
                // The text between `<![CDATA[` and `]]>`.
                Ok(Some(Token::Text(&self.text[self.at + 9..][..text.len()])))
            }
            Event::GeneralRef(name) if inside => resolve(name).map(Token::Char).map(Some),
            Event::Comment(_) | Event::PI(_) => Ok(None),
            Event::Decl(_) if self.at == 0 => Ok(None),
            Event::Decl(_) => Err(DecodeError::not_well_formed("the XML declaration must come first")),
            Event::DocType(_) => Err(DecodeError::not_well_formed("a DOCTYPE is not allowed")),
            _ => Err(self.stray_text()),
        }
    }

    fn end_of_input(&self) -> Result<Token<'de>, DecodeError> {
        if !self.has_root {
            return Err(DecodeError::not_well_formed("the document is empty"));
        }
        if !self.open.is_empty() {
            return Err(DecodeError::not_well_formed("the document ends inside an element"));
        }
        Ok(Token::End)
    }

    #[cold]
    fn stray_text(&self) -> DecodeError {
        DecodeError::not_well_formed(if self.has_root {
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
        // Most text is a single token, and can be borrowed unchanged.
        let (text, begin) = (self.text, self.next);
        let end = begin + memchr2(b'<', b'&', &text.as_bytes()[begin..]).unwrap_or(0);
        if !self.has_return && self.closes_short(end) {
            return Ok(Cow::Borrowed(&text[begin..end]));
        }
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
        if self.closes_short(self.next) {
            return Ok(());
        }
        match self.tag()? {
            None => Ok(()),
            Some(_) => Err(self.unexpected("an end tag")),
        }
    }

    /// Consumes the start tag `wanted`, and any white space before it. `name` must be the tag's exact markup, such as
    /// `<value>`, because the fast path compares it with the input.
    #[inline(always)]
    pub(super) fn expect(&mut self, wanted: Tag, name: &str) -> Result<(), DecodeError> {
        if self.opens_short(name) {
            return Ok(());
        }
        match self.tag()? {
            Some(tag) if tag == wanted => Ok(()),
            _ => Err(self.unexpected(name)),
        }
    }

    /// Consumes a start tag, or else an end tag; returns whether it was the start tag. `name` is as for [`Self::expect`].
    #[inline(always)]
    pub(super) fn next_is(&mut self, wanted: Tag, name: &str) -> Result<bool, DecodeError> {
        if self.opens_short(name) {
            return Ok(true);
        }
        if self.closes_short(self.next) {
            return Ok(false);
        }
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

/// Parses a tag name if its closing `>` is within the first eight bytes. The name and the `>` are packed into one
/// `u64`, so that comparing tags takes a single instruction.
#[inline]
fn short_name(rest: &[u8]) -> Option<Element<'_>> {
    const fn repeat_byte(byte: u8) -> u64 {
        u64::from_le_bytes([byte; 8])
    }
    let word = u64::from_le_bytes(*rest.first_chunk()?);
    // Find the first `>` without a loop. The XOR turns each `>` into a zero byte. Subtracting 1 from every byte then
    // borrows first at the lowest zero byte, so the lowest set bit of `ends` is that byte's top bit.
    let others = word ^ repeat_byte(b'>');
    let ends = others.wrapping_sub(repeat_byte(1)) & !others & repeat_byte(0x80);
    let through = ends ^ ends.checked_sub(1)?;
    Some(Element { name: &rest[..ends.trailing_zeros() as usize / 8], word: word & through })
}

/// Parses a start tag without attributes and white space, whose `<` is consumed: its name, and whether it is empty.
fn plain_tag(rest: &str) -> Option<(&str, bool)> {
    let of_name = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b':' | b'_' | b'-');
    let length = rest.bytes().position(|byte| !of_name(&byte))?;
    match rest.as_bytes()[length..] {
        _ if length == 0 => None,
        [b'>', ..] => Some((&rest[..length], false)),
        [b'/', b'>', ..] => Some((&rest[..length], true)),
        _ => None,
    }
}

#[inline]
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
            None => return Err(DecodeError::not_well_formed("an unknown entity")),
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
