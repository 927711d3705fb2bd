//! Parses the head of an HTTP response from a node, for peer connections and the benchmark's clients.

/// The maximum size of a reply's body. It is larger than the limit for a request, because a reply can contain the
/// values of several earlier calls, wrapped in more XML.
pub(crate) const MAX_REPLY_BYTES: usize = 16 << 20;
/// The status of an interim response, by which a peer reports that a request's body is still arriving.
pub(crate) const PROCESSING: u16 = 102;
const MAX_HEADERS: usize = 64;
const MAX_HEAD_BYTES: usize = 16 << 10;

/// The parsed head of a reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReplyHead {
    /// The length of the head in bytes.
    pub bytes: usize,
    /// The length of the body in bytes.
    pub body_bytes: usize,
    /// The HTTP status.
    pub status: u16,
    /// Whether the server closes the connection after this reply.
    pub closes: bool,
}

impl ReplyHead {
    /// Parses the head at the start of `bytes`; returns `None` if it is incomplete.
    ///
    /// # Errors
    /// The head is malformed or unsupported. The string is a short reason.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Option<Self>, String> {
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut response = httparse::Response::new(&mut headers);
        let head_bytes = match response.parse(bytes) {
            Ok(httparse::Status::Complete(head_bytes)) => head_bytes,
            Ok(httparse::Status::Partial) if bytes.len() > MAX_HEAD_BYTES => {
                return Err("the response head is too long".to_owned());
            }
            Ok(httparse::Status::Partial) => return Ok(None),
            Err(error) => return Err(error.to_string()),
        };
        let field = |name: &str| {
            let header = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
            str::from_utf8(header.value).ok()
        };
        if field("Transfer-Encoding").is_some() || field("Content-Encoding").is_some() {
            return Err("unexpected transfer or content encoding".to_owned());
        }
        // Require a `Content-Length`, which a node sends with every body. Without it, the reply would end only when the
        // connection closes.
        let length = field("Content-Length").and_then(|length| length.trim().parse().ok());
        let length = if matches!(response.code, Some(PROCESSING | 204)) { Some(0) } else { length };
        let body_bytes =
            length.filter(|&length| length <= MAX_REPLY_BYTES).ok_or("missing, invalid or too large Content-Length")?;
        let closes = field("Connection").is_some_and(|value| value.eq_ignore_ascii_case("close"));
        Ok(Some(Self { bytes: head_bytes, body_bytes, status: response.code.unwrap_or_default(), closes }))
    }
}
