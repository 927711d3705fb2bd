//! Fuzz targets for decoding calls and responses.
//!
//! The seeds in `tests/data/corpus` are replayed unchanged. Then they are mutated, mostly at tag boundaries, because
//! random bytes rarely get past the first tag. The slow tests try a few thousand mutations and print the seed of a
//! failing one; `cargo bolero test fuzz::mutated_calls` searches without a limit.

use std::fs;
use std::path::Path;

use synod::xmlrpc::{
    Call, DecodeError, Fault, Limits, Value, from_fragment, from_response, text, to_call, to_fragment,
    to_response_with_nil,
};

/// Mutations tried per run.
const TRIES: usize = 2_000;

/// The seeds of one kind, in the order of their names.
fn seeds(kind: &str) -> Vec<Vec<u8>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/corpus").join(kind);
    let mut paths: Vec<_> = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    assert!(!paths.is_empty(), "no seeds in {}", folder.display());
    paths.iter().map(|path| fs::read(path).unwrap()).collect()
}

/// One mutation of a document. The first three usually keep it well-formed.
#[derive(Clone, Debug, bolero::TypeGenerator)]
enum Edit {
    /// Replaces a value with one from another seed.
    Value { nth: u8, seed: u8, of: u8 },
    /// Inserts a value from another seed before an existing value.
    Before { nth: u8, seed: u8, of: u8 },
    /// Inserts white space or a comment before a tag.
    Gap { tag: u8, gap: u8 },
    /// Inserts one of [`TOKENS`].
    Insert { at: Location, token: u8 },
    /// Overwrites one byte.
    Byte { at: u16, byte: u8 },
    /// Deletes a range.
    Cut { from: Location, to: Location },
    /// Inserts a range of another seed.
    Graft { at: Location, seed: u8, from: Location, to: Location },
    /// Repeats a range.
    Repeat { from: Location, to: Location, times: u8 },
}

/// A position in a document.
#[derive(Clone, Copy, Debug, bolero::TypeGenerator)]
enum Location {
    /// Before a tag.
    Tag(u8),
    /// After a tag.
    Inside(u8),
    /// Between two bytes.
    Byte(u16),
}

impl Location {
    fn within(self, document: &[u8]) -> usize {
        let nth = |byte: u8, n: u8| {
            let all: Vec<usize> = (0..document.len()).filter(|&at| document[at] == byte).collect();
            if all.is_empty() { 0 } else { all[usize::from(n) % all.len()] }
        };
        match self {
            Self::Tag(n) => nth(b'<', n),
            Self::Inside(n) => (nth(b'>', n) + 1).min(document.len()),
            Self::Byte(at) => usize::from(at) % (document.len() + 1),
        }
    }

    fn range(self, other: Self, document: &[u8]) -> std::ops::Range<usize> {
        let (from, to) = (self.within(document), other.within(document));
        from.min(to)..from.max(to)
    }
}

/// The fuzzing dictionary: strings that are significant to the parser.
const TOKENS: [&str; 48] = [
    "<value>",
    "</value>",
    "<value/>",
    "<int>",
    "</int>",
    "<i8>",
    "</i8>",
    "<ex:i8>",
    "<string>",
    "</string>",
    "<string/>",
    "<boolean>1</boolean>",
    "<double>1e5</double>",
    "<base64>",
    "</base64>",
    "<array><data>",
    "</data></array>",
    "<array/>",
    "<struct>",
    "</struct>",
    "<struct/>",
    "<member>",
    "</member>",
    "<name>",
    "</name>",
    "<name>a</name>",
    "<nil/>",
    "<x:nil/>",
    "<param>",
    "</param>",
    "<params>",
    "</params>",
    "<![CDATA[",
    "]]>",
    "<!-- ",
    " -->",
    "<?pi ?>",
    "<!DOCTYPE a>",
    "&amp;",
    "&#13;",
    "&#x1F600;",
    "&#0;",
    "&x;",
    "\r\n",
    " ",
    "😀",
    "\u{feff}",
    "-9223372036854775808",
];

/// Strings that the parser ignores between tags.
const GAPS: [&str; 5] = [" ", "\r\n\t", "<!-- a -->", "<?pi a?>", "&#10;"];

/// The byte range of the `nth` value, including its tags; an empty range at the end if the document has none.
fn value_of(document: &[u8], nth: u8) -> std::ops::Range<usize> {
    let (open, close) = (&b"<value>"[..], &b"</value>"[..]);
    let starts: Vec<usize> = (0..document.len()).filter(|&at| document[at..].starts_with(open)).collect();
    if starts.is_empty() {
        return document.len()..document.len();
    }
    let start = starts[usize::from(nth) % starts.len()];
    let mut depth = 0;
    for at in start..document.len() {
        depth += i32::from(document[at..].starts_with(open));
        if document[at..].starts_with(close) {
            depth -= 1;
            if depth == 0 {
                return start..at + close.len();
            }
        }
    }
    start..document.len()
}

/// Applies `edits` to a valid seed. The edits may copy from valid and invalid seeds.
fn mutate(good: &[Vec<u8>], bad: &[Vec<u8>], first: u8, edits: &[Edit]) -> Vec<u8> {
    const MAX_BYTES: usize = 1 << 13;
    // One donor seed in eight is invalid.
    let seed = |n: u8| {
        let (of, n) = if n < 32 { (bad, n) } else { (good, n - 32) };
        &of[usize::from(n) % of.len()]
    };
    let mut document = good[usize::from(first) % good.len()].clone();
    // Apply at most three edits: with more, almost no document still parses.
    for edit in edits.iter().take(1 + usize::from(first) / 100) {
        match *edit {
            Edit::Value { nth, seed: other, of } => {
                let (range, other) = (value_of(&document, nth), seed(other));
                document.splice(range, other[value_of(other, of)].iter().copied());
            }
            Edit::Before { nth, seed: other, of } => {
                let (at, other) = (value_of(&document, nth).start, seed(other));
                document.splice(at..at, other[value_of(other, of)].iter().copied());
            }
            Edit::Gap { tag, gap } => {
                let at = Location::Tag(tag).within(&document);
                document.splice(at..at, GAPS[usize::from(gap) % GAPS.len()].bytes());
            }
            Edit::Insert { at, token } => {
                let at = at.within(&document);
                let token = TOKENS[usize::from(token) % TOKENS.len()];
                document.splice(at..at, token.bytes());
            }
            Edit::Byte { at, byte } => {
                let length = document.len();
                if let Some(old) = document.get_mut(usize::from(at) % length.max(1)) {
                    // Write mostly ASCII bytes, because otherwise most of these edits would already fail UTF-8
                    // validation.
                    *old = if at < 1 << 13 { byte } else { byte & 0x7f };
                }
            }
            Edit::Cut { from, to } => drop(document.drain(from.range(to, &document))),
            Edit::Graft { at, seed: other, from, to } => {
                let at = at.within(&document);
                let other = seed(other);
                document.splice(at..at, other[from.range(to, other)].iter().copied());
            }
            Edit::Repeat { from, to, times } => {
                let range = from.range(to, &document);
                let part = document[range.clone()].repeat(usize::from(times % 100));
                document.splice(range.end..range.end, part);
            }
        }
        document.truncate(MAX_BYTES);
    }
    document
}

fn read_call(body: &[u8]) -> Result<(String, Vec<Value>), DecodeError> {
    let limits = Limits::default();
    let text = text(body, &limits)?;
    let call = Call::parse(&text, &limits)?;
    Ok((call.method().to_owned(), call.params()?))
}

/// Asserts that a decoding error maps to one of five standard faults, with a message bounded by the input's length.
fn assert_fault(body: &[u8], error: DecodeError) {
    let fault = Fault::from(error);
    assert!([-32700, -32701, -32702, -32600, -32602].contains(&fault.code), "{fault}");
    assert!(fault.string.len() <= body.len() + 500, "{fault}");
}

/// An estimate of a value's size in memory.
fn footprint(value: &Value) -> usize {
    let inner = match value {
        Value::String(text) => text.len(),
        Value::DateTime(date) => date.as_str().len(),
        Value::Base64(bytes) => bytes.len(),
        Value::Array(elements) => elements.iter().map(footprint).sum(),
        Value::Struct(members) => {
            members.iter().map(|(name, value)| size_of::<String>() + name.len() + footprint(value)).sum()
        }
        Value::Int(_) | Value::Boolean(_) | Value::Double(_) | Value::Nil => 0,
    };
    size_of::<Value>() + inner
}

/// Asserts that a decoded value has a bounded size and survives a round trip.
fn assert_round_trip(body: &[u8], value: &Value) {
    assert!(footprint(value) <= 16 * body.len(), "{} bytes from {}", footprint(value), body.len());
    let fragment = to_fragment(value).unwrap();
    assert_eq!(from_fragment(&fragment).unwrap(), *value);
    let mut out = Vec::new();
    to_response_with_nil(value, &mut out).unwrap();
    assert_eq!(from_response::<Value>(&out, &Limits::default()).unwrap().unwrap(), *value);
}

fn check_call(body: &[u8]) {
    match read_call(body) {
        Err(error) => assert_fault(body, error),
        Ok((method, params)) => {
            params.iter().for_each(|param| assert_round_trip(body, param));
            let mut out = Vec::new();
            // The decoder accepts nil, but the encoder refuses it, so encoding may fail here.
            if to_call(&method, &params, &mut out).is_ok() {
                assert_eq!(read_call(&out).unwrap(), (method, params));
            }
            let limits = Limits::default();
            let text = text(body, &limits).unwrap();
            Call::parse(&text, &limits).unwrap().skip().unwrap();
        }
    }
}

fn check_response(body: &[u8]) {
    match from_response::<Value>(body, &Limits::default()) {
        Err(error) => assert_fault(body, error),
        Ok(Ok(value)) => assert_round_trip(body, &value),
        Ok(Err(fault)) => {
            let mut out = Vec::new();
            synod::xmlrpc::to_fault(&fault, &mut out);
            assert_eq!(from_response::<Value>(&out, &Limits::default()).unwrap().unwrap_err(), fault);
        }
    }
}

#[test]
fn valid_seeds_decode_and_invalid_seeds_fail() {
    for body in seeds("call").iter().chain(&seeds("response")).chain(&seeds("bad")) {
        check_call(body);
        check_response(body);
    }
    for body in seeds("call") {
        read_call(&body).unwrap();
    }
    for body in seeds("response") {
        let _ = from_response::<Value>(&body, &Limits::default()).unwrap();
    }
    for body in seeds("bad") {
        read_call(&body).unwrap_err();
        from_response::<Value>(&body, &Limits::default()).unwrap_err();
    }
}

#[test]
fn mutated_calls() {
    let (good, bad) = (seeds("call"), seeds("bad"));
    bolero::check!()
        .with_iterations(TRIES)
        .with_type::<(u8, Vec<Edit>)>()
        .for_each(|(first, edits)| check_call(&mutate(&good, &bad, *first, edits)));
}

#[test]
fn mutated_responses() {
    let (good, bad) = (seeds("response"), seeds("bad"));
    bolero::check!()
        .with_iterations(TRIES)
        .with_type::<(u8, Vec<Edit>)>()
        .for_each(|(first, edits)| check_response(&mutate(&good, &bad, *first, edits)));
}

#[test]
fn any_bytes() {
    bolero::check!().with_iterations(TRIES).for_each(|body| {
        check_call(body);
        check_response(body);
    });
}
