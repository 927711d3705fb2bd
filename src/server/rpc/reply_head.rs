//! Parses the head of an HTTP response from a node, for peer connections and the benchmark's clients.

/// The maximum size of a reply's body. It is larger than the limit for a request, because a reply can contain the
/// values of several earlier calls, wrapped in more XML.
pub(crate) const MAX_REPLY_BYTES: usize = 16 << 20;
const MAX_HEADERS: usize = 64;
const MAX_HEAD_BYTES: usize = 16 << 10;

/// The parsed head of a reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReplyHead {
    /// The length of the head in bytes.
    pub bytes: usize,
    /// Where the body ends.
    pub framing: Framing,
    /// The HTTP status.
    pub status: u16,
    /// Whether the server closes the connection after this reply.
    pub closes: bool,
}

/// How the end of a reply's body is marked. A node always sends a length, but a proxy may choose another way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Framing {
    Length(usize),
    Chunked,
    UntilClose,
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
        if field("Content-Encoding").is_some() {
            return Err("unexpected content encoding".to_owned());
        }
        let status = response.code.unwrap_or_default();
        let framing = match (field("Transfer-Encoding"), field("Content-Length")) {
            _ if status < 200 || status == 204 => Framing::Length(0),
            (Some(encoding), _) if encoding.eq_ignore_ascii_case("chunked") => Framing::Chunked,
            (Some(_), _) => return Err("unexpected transfer encoding".to_owned()),
            (None, Some(length)) => {
                let length = length.trim().parse().ok().filter(|&length| length <= MAX_REPLY_BYTES);
                Framing::Length(length.ok_or("invalid or too large Content-Length")?)
            }
            (None, None) => Framing::UntilClose,
        };
        let mut options = field("Connection").unwrap_or_default().split(',').map(str::trim);
        let closes = match response.version {
            Some(0) => !options.any(|option| option.eq_ignore_ascii_case("keep-alive")),
            _ => options.any(|option| option.eq_ignore_ascii_case("close")),
        } || framing == Framing::UntilClose;
        Ok(Some(Self { bytes: head_bytes, framing, status, closes }))
    }
}
