//! Parses durations, for shell commands and for options.

use std::ops::RangeInclusive;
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

/// A parser for an option in whole milliseconds.
pub(crate) fn millis_in(range: RangeInclusive<u32>) -> impl Fn(&str) -> Result<u32, String> + Clone {
    whole_units_in(range, Duration::from_millis(1), "milliseconds", "500ms or 1s")
}

/// A parser for an option in whole days.
pub(crate) fn days_in(range: RangeInclusive<u32>) -> impl Fn(&str) -> Result<u32, String> + Clone {
    whole_units_in(range, Duration::from_secs(86_400), "days", "90d or 48h")
}

fn whole_units_in(
    range: RangeInclusive<u32>,
    unit: Duration,
    name: &'static str,
    examples: &'static str,
) -> impl Fn(&str) -> Result<u32, String> + Clone {
    move |text| {
        let count = whole_units(text, unit).and_then(|count| u32::try_from(count).ok());
        count.filter(|count| range.contains(count)).ok_or_else(|| {
            let (least, most) = (range.start(), range.end());
            format!("expected whole {name} in {least}..={most}, as a number or a duration such as {examples}")
        })
    }
}

/// A bare number of `unit`s, or a duration with units that is a multiple of `unit`.
pub(crate) fn whole_units(text: &str, unit: Duration) -> Option<u64> {
    text.parse().ok().or_else(|| {
        let nanos = with_units(text)?.as_nanos();
        u64::try_from(nanos / unit.as_nanos()).ok().filter(|_| nanos.is_multiple_of(unit.as_nanos()))
    })
}

/// Parses decimal seconds to the nanosecond, without floating-point rounding, so that the value prints as it was typed.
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
