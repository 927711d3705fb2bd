//! Decodes a body to text, rejects characters that XML does not allow, and validates method names. No other module
//! handles character encodings.

use std::borrow::Cow;

use quick_xml::events::{BytesDecl, BytesStart};

use super::Limits;
use super::error::{DecodeError, DecodeErrorKind};
use super::escape::illegal_char;

/// The text of a body, borrowed if its bytes are already UTF-8.
///
/// The encoding is that of the byte order mark (UTF-8, UTF-16), else the one in the XML declaration (UTF-8, US-ASCII,
/// ISO-8859-1, windows-1252; for a body of only ASCII, any encoding that contains ASCII), else UTF-8. The mark is not part of the text.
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
    let text = match body {
        [0xef, 0xbb, 0xbf, rest @ ..] => utf8(rest)?,
        [0xff, 0xfe, rest @ ..] => Cow::Owned(utf16(rest, u16::from_le_bytes)?),
        [0xfe, 0xff, rest @ ..] => Cow::Owned(utf16(rest, u16::from_be_bytes)?),
        [0, b'<', ..] | [b'<', 0, ..] => {
            return Err(encoding_error("UTF-16 needs a byte order mark"));
        }
        _ => decode_as_declared(body)?,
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

fn decode_as_declared(body: &[u8]) -> Result<Cow<'_, str>, DecodeError> {
    let Some(name) = declared_name(body) else { return utf8(body) };
    match name.to_ascii_lowercase().as_str() {
        "utf-8" | "utf8" => utf8(body),
        "us-ascii" | "ascii" => match body.iter().find(|byte| !byte.is_ascii()) {
            None => utf8(body),
            Some(byte) => Err(DecodeError::character(format!("byte 0x{byte:02X} is not US-ASCII"))),
        },
        "iso-8859-1" | "iso8859-1" | "iso_8859-1" | "latin1" | "latin-1" => Ok(latin1(body)),
        "windows-1252" | "cp1252" => windows_1252(body),
        // The declaration was readable as single bytes, so the document cannot really be UTF-16.
        "utf-16" | "utf-16le" | "utf-16be" => Err(encoding_error("UTF-16 needs a byte order mark")),
        name if body.is_ascii() && contains_ascii(name) => utf8(body),
        _ => Err(encoding_error("unsupported encoding; use UTF-8")),
    }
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

fn utf8(bytes: &[u8]) -> Result<Cow<'_, str>, DecodeError> {
    str::from_utf8(bytes)
        .map(Cow::Borrowed)
        .map_err(|error| DecodeError::character(format!("invalid UTF-8 at byte {}", error.valid_up_to())))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, DecodeError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    if !rest.is_empty() {
        return Err(DecodeError::character("UTF-16 with an odd number of bytes"));
    }
    char::decode_utf16(pairs.iter().map(|&pair| unit(pair)))
        .collect::<Result<_, _>>()
        .map_err(|_| DecodeError::character("UTF-16 with an unpaired surrogate"))
}

fn latin1(bytes: &[u8]) -> Cow<'_, str> {
    match str::from_utf8(bytes) {
        Ok(text) if text.is_ascii() => Cow::Borrowed(text),
        _ => Cow::Owned(bytes.iter().map(|&byte| char::from(byte)).collect()),
    }
}

/// Whether this is a valid method name: one or more of `A-Za-z0-9_.:/`.
pub(super) fn is_method_name(name: &str) -> bool {
    !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b':' | b'/'))
}

/// Windows-1252 differs from ISO-8859-1 only in the bytes 0x80 to 0x9F. It leaves five of them undefined.
fn windows_1252(bytes: &[u8]) -> Result<Cow<'_, str>, DecodeError> {
    const FROM_0X80: &str = "€\0‚ƒ„…†‡ˆ‰Š‹Œ\0Ž\0\0‘’“”•–—˜™š›œ\0žŸ";
    let decode = |&byte: &u8| match byte {
        0x80..=0x9f => FROM_0X80.chars().nth(usize::from(byte - 0x80)).filter(|c| *c != '\0').ok_or(byte),
        _ => Ok(char::from(byte)),
    };
    let text: Result<String, u8> = bytes.iter().map(decode).collect();
    text.map(Cow::Owned).map_err(|byte| DecodeError::character(format!("byte 0x{byte:02X} is not windows-1252")))
}

/// Whether the bytes below 0x80 are ASCII in the encoding with this lower-case name.
fn contains_ascii(name: &str) -> bool {
    const FAMILIES: &str = "iso8859 latin windows125 windows874 cp125 cp437 cp85 cp866 cp874 cp932 cp936 cp949 cp950 ibm437 \
                            ibm85 ibm866 koi8 mac tis620 euc gb big5 shiftjis sjis windows31j ansix3.4 iso646us";
    let name = name.replace(['-', '_'], "");
    FAMILIES.split(' ').any(|family| name.starts_with(family))
}
