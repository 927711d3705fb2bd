//! Parses the text of scalars: numbers, booleans and base64. All errors have code −32602.

use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::PAD;

use super::error::DecodeError;

/// Base64 with padding, by vector instructions where the processor has them. Nodes send log entries as base64, and without
/// these instructions that took a tenth of a follower's time.
#[cfg(any(target_arch = "x86_64", all(target_arch = "aarch64", target_feature = "neon")))]
pub(super) static BASE64: LazyLock<base64::engine::Simd> = LazyLock::new(|| base64::engine::Simd::standard(PAD));
/// Base64 with padding.
#[cfg(not(any(target_arch = "x86_64", all(target_arch = "aarch64", target_feature = "neon"))))]
pub(super) static BASE64: LazyLock<base64::engine::GeneralPurpose> =
    LazyLock::new(|| base64::engine::GeneralPurpose::new(&base64::alphabet::STANDARD, PAD));

const WHITE: [char; 4] = [' ', '\t', '\n', '\r'];

/// A 64-bit integer. It may have a sign, leading zeros and outer white space.
pub(super) fn parse_int(text: &str) -> Result<i64, DecodeError> {
    let trimmed = text.trim_matches(WHITE);
    // Rust's parser accepts exactly an optional sign and digits.
    trimmed.parse().map_err(|_| {
        let digits = trimmed.strip_prefix(['+', '-']).unwrap_or(trimmed);
        if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) {
            DecodeError::params("an integer does not fit in 64 bits")
        } else {
            DecodeError::mismatch("an integer", quote_prefix(text))
        }
    })
}

/// A finite double, with or without an exponent.
pub(super) fn parse_double(text: &str) -> Result<f64, DecodeError> {
    let trimmed = text.trim_matches(WHITE);
    // Check the characters first, because Rust's parser would also accept `inf`, `infinity` and `nan`.
    let plain = trimmed.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E'));
    match trimmed.parse::<f64>() {
        Ok(number) if plain && number.is_finite() => Ok(number),
        Ok(_) if plain => Err(DecodeError::params("a double is out of range")),
        _ => Err(DecodeError::mismatch("a double", quote_prefix(text))),
    }
}

/// `0` or `1`, or the words that some clients write instead; outer white space is ignored.
pub(super) fn parse_boolean(text: &str) -> Result<bool, DecodeError> {
    match text.trim_matches(WHITE) {
        "0" | "false" => Ok(false),
        "1" | "true" => Ok(true),
        _ => Err(DecodeError::mismatch("a boolean (0, 1, false or true)", quote_prefix(text))),
    }
}

/// Decodes padded base64 in the standard alphabet, ignoring white space. It first tries the text as it is, because
/// nodes send no white space, and searching for white space takes longer than decoding.
pub(super) fn parse_base64(text: &str) -> Result<Vec<u8>, DecodeError> {
    let packed = |_| {
        let mut packed = Vec::with_capacity(text.len());
        text.split(WHITE).for_each(|run| packed.extend_from_slice(run.as_bytes()));
        BASE64.decode(packed)
    };
    BASE64.decode(text).or_else(packed).map_err(|error| DecodeError::params(format!("invalid base64: {error}")))
}

/// The beginning of a string in quotes, for messages.
pub(super) fn quote_prefix(text: &str) -> String {
    const LENGTH: usize = 40;
    let mut clipped: String = text.chars().take(LENGTH).collect();
    if clipped.len() < text.len() {
        clipped.push('…');
    }
    format!("{clipped:?}")
}
