//! Decodes a body to text, rejects characters that XML does not allow, and validates method names. No other module
//! handles character encodings.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252, mem};
use quick_xml::events::{BytesDecl, BytesStart};

use super::Limits;
use super::error::{DecodeError, DecodeErrorKind};
use super::escape::illegal_char;

/// The text of a body, borrowed if its bytes are already UTF-8.
///
/// The encoding is that of the byte order mark (UTF-8, UTF-16), else the one in the XML declaration (any of the WHATWG
/// Encoding Standard), else UTF-8. The mark is not part of the text.
///
/// # Errors
///
/// `InvalidRequest` for a body over [`Limits::body_bytes`], `Encoding` for an unsupported encoding, `Character` for
/// bytes that are invalid in their encoding or no characters of XML.
pub fn text<'a>(body: &'a [u8], limits: &Limits) -> Result<Cow<'a, str>, DecodeError> {
    if body.len() > limits.body_bytes {
        return Err(DecodeError::request(format!(
            "the body has {} bytes; the limit is {}",
            body.len(),
            limits.body_bytes
        )));
    }
    let text = match Encoding::for_bom(body) {
        Some((encoding, mark_bytes)) => decode(encoding, &body[mark_bytes..])?,
        None if matches!(body, [0, b'<', ..] | [b'<', 0, ..]) => return Err(missing_mark()),
        None => decode_as_declared(body)?,
    };
    match illegal_char(&text) {
        None => Ok(text),
        Some(c) => {
            Err(DecodeError::character(format!("the body contains U+{:04X}, which XML does not allow", u32::from(c))))
        }
    }
}

fn encoding_error(message: impl Into<String>) -> DecodeError {
    DecodeError::new(DecodeErrorKind::Encoding, message)
}

fn missing_mark() -> DecodeError {
    encoding_error("UTF-16 needs a byte order mark")
}

fn decode_as_declared(body: &[u8]) -> Result<Cow<'_, str>, DecodeError> {
    let Some(mut name) = declared_name(body) else { return decode(UTF_8, body) };
    name.make_ascii_lowercase();
    let encoding = match name.as_str() {
        "utf-8" => UTF_8,
        // Python's name for ISO-8859-1, which the standard lacks.
        "latin-1" => WINDOWS_1252,
        name => Encoding::for_label_no_replacement(name.as_bytes())
            .ok_or_else(|| encoding_error("unsupported encoding; use UTF-8"))?,
    };
    // The declaration was readable as single bytes, so the document cannot really be UTF-16.
    if encoding == UTF_16LE || encoding == UTF_16BE {
        return Err(missing_mark());
    }
    if encoding != WINDOWS_1252 || name.ends_with("1252") {
        return decode(encoding, body);
    }
    // The standard reads US-ASCII and ISO-8859-1 as windows-1252. A client would get back another string than it stored.
    let is_ascii = matches!(name.as_str(), "us-ascii" | "ascii" | "ansi_x3.4-1968");
    if is_ascii && let Some(byte) = body.iter().find(|byte| !byte.is_ascii()) {
        return Err(DecodeError::character(format!("byte 0x{byte:02X} is not US-ASCII")));
    }
    Ok(mem::decode_latin1(body))
}

/// The encoding in the XML declaration, if it names one. Malformed declarations are ignored here; the reader reports
/// them.
fn declared_name(body: &[u8]) -> Option<String> {
    let inner = body.strip_prefix(b"<?")?;
    // A declaration is short, so the search is limited to the first bytes.
    let inner = &inner[..inner.len().min(1024)];
    let end = inner.windows(2).position(|pair| pair == b"?>")?;
    let inner = str::from_utf8(&inner[..end]).ok()?;
    inner.strip_prefix("xml")?.starts_with([' ', '\t', '\n', '\r']).then_some(())?;
    let declaration = BytesDecl::from_start(BytesStart::from_content(inner, 3));
    Some(declaration.encoding()?.ok()?.into_owned())
}

fn decode<'a>(encoding: &'static Encoding, bytes: &'a [u8]) -> Result<Cow<'a, str>, DecodeError> {
    if encoding == UTF_8 {
        // Unlike encoding_rs, this reports the offset of an error.
        return str::from_utf8(bytes)
            .map(Cow::Borrowed)
            .map_err(|error| DecodeError::character(format!("invalid UTF-8 at byte {}", error.valid_up_to())));
    }
    let text = encoding.decode_without_bom_handling_and_without_replacement(bytes);
    // The standard maps the five undefined bytes of windows-1252 to control characters.
    let is_undefined = |c| encoding == WINDOWS_1252 && ('\u{80}'..='\u{9f}').contains(&c);
    text.filter(|text| !text.contains(is_undefined))
        .ok_or_else(|| DecodeError::character(format!("the body is not valid {}", encoding.name())))
}

/// Whether this is a valid method name: one or more of `A-Za-z0-9_.:/`.
pub(super) fn is_method_name(name: &str) -> bool {
    !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b':' | b'/'))
}
