//! A request that is encoded once and sent many times with different numbers.
//!
//! Each [`BLANK`] in the arguments is overwritten with eight digits, so the length never changes.

use std::net::SocketAddr;

use memchr::memmem::find_iter;
use serde::Serialize;
use synod::rpc::raw_connection::request_head;
use synod::xmlrpc::{EncodeError, to_call};

/// The placeholder for a number. Nothing else in the arguments may contain it.
pub(super) const BLANK: &str = "~~~~~~~~";
/// How many different numbers fit into the eight digits of a placeholder.
pub(super) const NUMBERS: u64 = 100_000_000;

/// An encoded HTTP request, with head and body in one buffer.
pub(super) struct Template {
    bytes: Vec<u8>,
    /// The offset of the body.
    body: usize,
    /// The offsets of the placeholders within the body.
    blanks: Vec<usize>,
}

impl Template {
    /// Encodes the body of a call. [`Self::address`] adds the HTTP head.
    pub(super) fn new<P: Serialize + ?Sized>(method: &str, params: &P) -> Result<Self, EncodeError> {
        let mut bytes = Vec::new();
        to_call(method, params, &mut bytes)?;
        let blanks = find_iter(&bytes, BLANK).collect();
        Ok(Self { bytes, body: 0, blanks })
    }

    /// Writes the HTTP head for a call to the node at `to`.
    pub(super) fn address(&mut self, to: SocketAddr, authorization: Option<&str>) {
        let (host, length) = (format!("Host: {to}"), format!("Content-Length: {}", self.bytes.len() - self.body));
        let authorization = authorization.map(|value| format!("Authorization: {value}"));
        let headers = [Some(&*host), authorization.as_deref(), Some("Content-Type: text/xml"), Some(&*length)];
        let head = request_head("POST", "/RPC2", &headers.into_iter().flatten().collect::<Vec<_>>());
        self.bytes.splice(..self.body, head.bytes());
        self.body = head.len();
    }

    /// The number of placeholders.
    pub(super) fn blanks(&self) -> usize {
        self.blanks.len()
    }

    /// Fills the placeholder with the index `blank`.
    pub(super) fn set(&mut self, blank: usize, number: u64) {
        let mut rest = number % NUMBERS;
        let start = self.body + self.blanks[blank];
        for digit in self.bytes[start..start + BLANK.len()].iter_mut().rev() {
            *digit = b"0123456789"[(rest % 10) as usize];
            rest /= 10;
        }
    }

    /// Fills all placeholders with the same number.
    pub(super) fn set_all(&mut self, number: u64) {
        (0..self.blanks()).for_each(|blank| self.set(blank, number));
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use synod::xmlrpc::{Call, Limits};

    use super::*;

    fn params(template: &Template) -> (String, String) {
        let text = std::str::from_utf8(template.bytes()).unwrap();
        let (_, body) = text.split_once("\r\n\r\n").unwrap();
        Call::parse(body, &Limits::default()).unwrap().params().unwrap()
    }

    #[test]
    fn placeholders_are_filled_with_padded_numbers() {
        let mut template = Template::new("kv.put", &(format!("a/{BLANK}"), format!("x{BLANK}<y>"))).unwrap();
        template.address(SocketAddr::from(([127, 0, 0, 1], 8000)), None);
        assert_eq!(template.blanks(), 2);
        template.set(0, 7);
        template.set(1, 12_345_678);
        assert_eq!(params(&template), ("a/00000007".to_owned(), "x12345678<y>".to_owned()));
        template.set_all(NUMBERS + 1);
        assert_eq!(params(&template), ("a/00000001".to_owned(), "x00000001<y>".to_owned()));
    }

    #[test]
    fn readdressing_replaces_the_request_head() {
        let mut template = Template::new("kv.put", &(BLANK, "x")).unwrap();
        template.address(SocketAddr::from(([127, 0, 0, 1], 8000)), Some("Basic Zm9v"));
        template.set(0, 1);
        let text = String::from_utf8(template.bytes().to_vec()).unwrap();
        assert!(text.starts_with("POST /RPC2 HTTP/1.1\r\nHost: 127.0.0.1:8000\r\n"), "{text}");
        assert!(text.contains("\r\nAuthorization: Basic Zm9v\r\n"), "{text}");
        template.address("[::1]:65535".parse().unwrap(), None);
        template.set(0, 2);
        let text = String::from_utf8(template.bytes().to_vec()).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        assert!(head.contains("Host: [::1]:65535"), "{text}");
        assert!(head.ends_with(&format!("Content-Length: {}", body.len())), "{text}");
        assert!(!head.contains("Authorization"), "{text}");
        assert_eq!(params(&template).0, "00000002");
    }
}
