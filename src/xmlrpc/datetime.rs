//! The `<dateTime.iso8601>` type of XML-RPC, validated and in canonical form.

use std::fmt::{self, Display};
use std::str::FromStr;

use serde::de::{self, Deserialize, Deserializer};
use serde::ser::{Serialize, Serializer};

use super::error::DecodeError;

/// The serde name by which the codec distinguishes a date from a string.
pub(super) const DATE_TIME: &str = "$synod::xmlrpc::DateTime";

/// A date and a time of day, of the proleptic Gregorian calendar.
///
/// The canonical text is `YYYYMMDDThh:mm:ss`, followed by `.` and a fraction if it is not zero (no trailing zeros) and
/// by the zone if one was given: `Z` for no offset, else `±hh:mm`. The parser also accepts every other unambiguous form
/// of ISO 8601, in any combination:
///
/// | Part | Forms |
/// |---|---|
/// | date | `YYYYMMDD`, `YYYY-MM-DD` |
/// | separator | `T`, `t`, a blank |
/// | time | `hh:mm:ss`, `hhmmss` (all that the Java client aXMLRPC can send); without seconds `hh:mm`, `hhmm` |
/// | midnight | `24:00:00` is the beginning of the next day |
/// | fraction of a second | one to nine digits after `.` or `,` |
/// | zone | none, `Z`, `z`, `±hh:mm`, `±hhmm`, `±hh` |
///
/// Outer white space is ignored. Without a zone the sender's zone is unknown, as XML-RPC specifies it; times are never
/// converted. Equality and order compare the canonical text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DateTime(String);

impl DateTime {
    /// The canonical text, for example `19980717T14:08:55`.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Display for DateTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for DateTime {
    type Err = DecodeError;

    fn from_str(text: &str) -> Result<Self, DecodeError> {
        canonical(text.trim_matches([' ', '\t', '\n', '\r']).as_bytes())
            .map(Self)
            .ok_or_else(|| DecodeError::params(FORMS))
    }
}

/// The error message, which lists every accepted form; a test parses them.
const FORMS: &str = "invalid date: expected 19980717T14:08:55, 1998-07-17T14:08:55, 1998-07-17 14:08:55, \
    19980717T140855, 19980717T14:08, 19980717T24:00:00; optional fraction: .5, ,5; optional zone: \
    Z, +02:00, +0200, +02";

fn canonical(text: &[u8]) -> Option<String> {
    let mut rest = Rest(text);
    let (mut year, mut month, mut day) = rest.date()?;
    if !b"Tt ".iter().any(|&between| rest.take(between)) {
        return None;
    }
    let (mut hour, minute, second) = rest.time()?;
    // ISO 8601 also allows fractions of a minute, but no client sends them.
    let has_fraction = second.is_some() && (rest.take(b'.') || rest.take(b','));
    let fraction = if has_fraction { rest.fraction()? } else { "" };
    let (second, zone) = (second.unwrap_or(0), rest.zone()?);
    if (hour, minute, second, fraction) == (24, 0, 0, "") {
        (year, month, day) = next_day(year, month, day);
        hour = 0;
    }
    // Second 60 is a leap second.
    let valid = (1..=9999).contains(&year)
        && (1..=12).contains(&month)
        && (1..=days_in_month(year, month)).contains(&day)
        && hour <= 23
        && minute <= 59
        && second <= 60;
    if !valid || !rest.0.is_empty() {
        return None;
    }
    let mut out = format!("{year:04}{month:02}{day:02}T{hour:02}:{minute:02}:{second:02}");
    if !fraction.is_empty() {
        out.push('.');
        out.push_str(fraction);
    }
    out.push_str(&zone);
    Some(out)
}

fn days_in_month(year: u32, month: u32) -> u32 {
    let leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    match month {
        2 if leap => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// The next day. The day after an invalid one is invalid too.
fn next_day(year: u32, month: u32, day: u32) -> (u32, u32, u32) {
    match (month, day) {
        (12, 31) => (year + 1, 1, 1),
        (_, day) if day == days_in_month(year, month) => (year, month + 1, 1),
        _ => (year, month, day + 1),
    }
}

/// The part of a date that is not parsed yet.
struct Rest<'a>(&'a [u8]);

impl<'a> Rest<'a> {
    fn take(&mut self, byte: u8) -> bool {
        let found = self.0.first() == Some(&byte);
        if found {
            self.0 = &self.0[1..];
        }
        found
    }

    fn expect(&mut self, byte: u8) -> Option<()> {
        self.take(byte).then_some(())
    }

    fn digits(&mut self, count: usize) -> Option<u32> {
        let (digits, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        digits.iter().try_fold(0, |number, digit| digit.is_ascii_digit().then(|| number * 10 + u32::from(digit - b'0')))
    }

    /// Year, month and day.
    fn date(&mut self) -> Option<(u32, u32, u32)> {
        let year = self.digits(4)?;
        let hyphens = self.take(b'-');
        let month = self.digits(2)?;
        (self.take(b'-') == hyphens).then_some(())?;
        Some((year, month, self.digits(2)?))
    }

    /// Hour, minute and, if there is one, second.
    fn time(&mut self) -> Option<(u32, u32, Option<u32>)> {
        let hour = self.digits(2)?;
        let colons = self.take(b':');
        let minute = self.digits(2)?;
        let has_second = if colons { self.take(b':') } else { self.0.first().is_some_and(u8::is_ascii_digit) };
        let second = if has_second { Some(self.digits(2)?) } else { None };
        Some((hour, minute, second))
    }

    /// One to nine digits, without their trailing zeros.
    fn fraction(&mut self) -> Option<&'a str> {
        let length = self.0.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (digits, rest) = self.0.split_at(length);
        self.0 = rest;
        let digits = str::from_utf8(digits).ok()?;
        (1..=9).contains(&length).then(|| digits.trim_end_matches('0'))
    }

    fn zone(&mut self) -> Option<String> {
        if self.0.is_empty() {
            return Some(String::new());
        }
        if self.take(b'Z') || self.take(b'z') {
            return Some("Z".to_owned());
        }
        let sign = if self.take(b'-') {
            '-'
        } else {
            self.expect(b'+')?;
            '+'
        };
        let hour = self.digits(2)?;
        let minute = if self.0.is_empty() {
            0
        } else {
            self.take(b':');
            self.digits(2)?
        };
        match (hour, minute) {
            (0, 0) => Some("Z".to_owned()),
            (0..=23, 0..=59) => Some(format!("{sign}{hour:02}:{minute:02}")),
            _ => None,
        }
    }
}

impl Serialize for DateTime {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_newtype_struct(DATE_TIME, &self.0)
    }
}

impl<'de> Deserialize<'de> for DateTime {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_newtype_struct(DATE_TIME, DateVisitor)
    }
}

struct DateVisitor;

impl<'de> de::Visitor<'de> for DateVisitor {
    type Value = DateTime;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a date")
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<DateTime, D::Error> {
        inner.deserialize_str(self)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<DateTime, E> {
        text.parse().map_err(E::custom)
    }
}
