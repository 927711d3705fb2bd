//! The header fields of a request.

use std::ops::Range;

/// The position of a header field in the text of its head.
#[derive(Clone, Debug)]
pub(super) struct Field {
    name: Range<usize>,
    value: Range<usize>,
}

impl Field {
    /// The position of `header`, which was parsed from `text`.
    pub(super) fn of(header: &httparse::Header<'_>, text: &[u8]) -> Self {
        Self { name: range_of(header.name.as_bytes(), text), value: range_of(header.value, text) }
    }
}

/// The byte range of the subslice `part` within `whole`. If `part` is empty, it need not point into `whole`.
fn range_of(part: &[u8], whole: &[u8]) -> Range<usize> {
    if part.is_empty() {
        return 0..0;
    }
    let start = part.as_ptr() as usize - whole.as_ptr() as usize;
    start..start + part.len()
}

/// The header fields of a request. Names are compared case-insensitively.
#[derive(Clone, Copy, Debug, Default)]
pub struct Headers<'a> {
    pub(super) text: &'a [u8],
    pub(super) fields: &'a [Field],
}

impl<'a> Headers<'a> {
    /// The value of the first field of that name, trimmed; `None` if there is none or if it is not UTF-8.
    pub fn value(&self, name: &str) -> Option<&'a str> {
        self.all(name).next().and_then(|value| std::str::from_utf8(value).ok())
    }

    /// The values of all fields of that name, in order.
    pub(super) fn all<'n>(&self, name: &'n str) -> impl Iterator<Item = &'a [u8]> + use<'a, 'n> {
        let text = self.text;
        let named = move |field: &&Field| text[field.name.clone()].eq_ignore_ascii_case(name.as_bytes());
        self.fields.iter().filter(named).map(move |field| &text[field.value.clone()])
    }

    /// Whether the comma-separated lists in the fields of that name contain `token`.
    pub(super) fn lists(&self, name: &str, token: &str) -> bool {
        self.items(name).any(|item| item.eq_ignore_ascii_case(token.as_bytes()))
    }

    /// The items of the comma-separated lists in the fields of that name, without the empty ones.
    pub(super) fn items<'n>(&self, name: &'n str) -> impl Iterator<Item = &'a [u8]> + use<'a, 'n> {
        let lists = self.all(name);
        lists.flat_map(|list| list.split(|&b| b == b',')).map(<[u8]>::trim_ascii).filter(|item| !item.is_empty())
    }
}
