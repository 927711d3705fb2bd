//! Parses durations, for shell commands and for options.

use std::time::Duration;

/// Each unit in milliseconds. `ms` must be tried before `m`.
const UNITS: [(&str, u32); 6] =
    [("ms", 1), ("s", 1000), ("min", 60_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];

/// Seconds without a unit, such as `0.5`, or anything that [`with_units`] accepts.
pub(crate) fn parse(text: &str) -> Option<Duration> {
    seconds(text).or_else(|| with_units(text))
}

/// One or more numbers with a unit each: `200ms`, `1.5s`, `1h30m`.
pub(crate) fn with_units(text: &str) -> Option<Duration> {
    let (mut rest, mut total) = (text, Duration::ZERO);
    loop {
        let (number, unit) = rest.split_at(rest.find(|c: char| c.is_ascii_alphabetic())?);
        let (after, ms) = UNITS.iter().find_map(|(name, ms)| Some((unit.strip_prefix(name)?, *ms)))?;
        total = total.checked_add(seconds(number)?.checked_mul(ms)? / 1000)?;
        if after.is_empty() {
            return Some(total);
        }
        rest = after;
    }
}

/// Decimal seconds to the nanosecond, without the rounding of a float, so that printing gives back what was typed.
pub(crate) fn seconds(text: &str) -> Option<Duration> {
    // `parse` alone would accept `+5`.
    let digits = |text: &str| text.parse::<u32>().ok().filter(|_| !text.starts_with('+'));
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    if text.is_empty() || fraction.is_empty() || fraction.len() > 9 {
        return None;
    }
    let seconds = if whole.is_empty() { 0 } else { digits(whole)? };
    Some(Duration::new(seconds.into(), digits(&format!("{fraction:0<9}"))?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_converted_exactly() {
        for (text, ms) in [
            ("2", 2000),
            (".25", 250),
            ("200ms", 200),
            ("0.1s", 100),
            ("5m", 300_000),
            ("5min", 300_000),
            ("1.5h", 5_400_000),
            ("1h30m5s", 5_405_000),
            ("3653d", 315_619_200_000),
        ] {
            assert_eq!(parse(text), Some(Duration::from_millis(ms)), "{text}");
        }
        for text in
            ["", "s", "ms", "5x", "5M", "1h30", "-1s", "+1s", "1.+5", "1e3", "1.s", "5 s", "é5s", "99999999999d"]
        {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
