//! The request head (request line and headers), which is parsed and validated before the body is read.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use tiny_http::{HTTPVersion, Method};

use super::body::{self, Framing};
use super::gzip;
use super::headers::{Field, Headers};
use super::reply::Refusal;
use super::{Options, is_for_calls};

pub(super) const UNKNOWN_HOST: Refusal = Refusal { status: 403, why: "host name not allowed" };

/// A complete head, with a copy of its text, since the read buffer is reused for the body.
#[derive(Debug)]
pub(super) struct Head {
    pub(super) method: Method,
    /// The host and port in the request's target, if it has them.
    authority: Option<String>,
    /// The path, without scheme, authority and query.
    pub(super) path: String,
    /// The query without the `?`; empty if there is none.
    pub(super) query: String,
    pub(super) version: HTTPVersion,
    text: Vec<u8>,
    fields: Vec<Field>,
}

/// The framing and connection handling of a request whose head passed the checks.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) framing: Framing,
    /// The body is gzipped.
    pub(super) gzipped: bool,
    /// The client wants the connection to stay open.
    pub(super) keep_alive: bool,
    /// The client waits for `100 Continue` before it sends the body.
    pub(super) expects_continue: bool,
}

impl Head {
    /// Parses the head at the start of `bytes`; `None` if its end has not arrived yet.
    pub(super) fn parse(bytes: &[u8], options: &Options) -> Result<Option<Self>, Refusal> {
        let too_large = Refusal::new(431, "the request headers are too large");
        // Allocate the header slots on the heap. On the stack they would touch pages that stay allocated until the
        // thread exits. A short head gets only the slots that it can fill, because a small allocation is faster.
        let lines = bytes.iter().filter(|byte| **byte == b'\n').count();
        let mut slots = Box::new_uninit_slice(options.max_headers.min(lines));
        let mut parsed = httparse::Request::new(&mut []);
        let len = match parsed.parse_with_uninit_headers(bytes, &mut slots) {
            Ok(httparse::Status::Complete(len)) if len <= options.max_head_bytes => len,
            Ok(httparse::Status::Partial) if bytes.len() < options.max_head_bytes => {
                return Ok(None);
            }
            Ok(_) | Err(httparse::Error::TooManyHeaders) => return Err(too_large),
            Err(_) => return Err(Refusal::new(400, "malformed request line or headers")),
        };
        // A proxy may not take a bare line feed for the end of a line, and would then see other headers.
        if bytes[..len].array_windows().any(|&[before, byte]| byte == b'\n' && before != b'\r') || bytes[0] == b'\n' {
            return Err(Refusal::new(400, "a line of the head ends with a bare line feed; use CRLF"));
        }
        let malformed = Refusal::new(400, "malformed request line");
        let method = parsed.method.and_then(|method| method.parse().ok()).ok_or(malformed)?;
        let target = Target::parse(parsed.path.ok_or(malformed)?);
        let (path, query) = (target.path.to_owned(), target.query.to_owned());
        let authority = target.authority.map(str::to_owned);
        let version = HTTPVersion(1, parsed.version.ok_or(malformed)?);
        let text = bytes[..len].to_vec();
        let fields = parsed.headers.iter().map(|header| Field::of(header, bytes)).collect();
        Ok(Some(Self { method, authority, path, query, version, text, fields }))
    }

    /// The length of the head in bytes, with the empty line at its end.
    pub(super) fn len(&self) -> usize {
        self.text.len()
    }

    pub(super) fn headers(&self) -> Headers<'_> {
        Headers { text: &self.text, fields: &self.fields }
    }

    /// Validates the request, and determines how its body is framed. The framing is checked first, because the rest of
    /// the stream cannot be read without it. The caller is checked next, then the method and the path. `takes` returns
    /// whether a path accepts a POST.
    pub(super) fn plan(&self, options: &Options, takes: impl Fn(&str) -> bool) -> Result<Plan, Refusal> {
        let headers = self.headers();
        let host = self.host()?;
        let framing = body::framing(headers, &self.version, options.max_body_bytes)?;
        guard_against_browsers(&self.method, [self.authority.as_deref(), host], headers, options)?;
        match self.method {
            Method::Get | Method::Head | Method::Options => {}
            Method::Post if !takes(&self.path) => {
                return Err(Refusal::new(404, "no such POST endpoint; send calls to / or /RPC2"));
            }
            // A request with neither a length nor chunks has an empty body (RFC 9112, 6.3). An XML-RPC call is never
            // empty, so the XML-RPC paths refuse such a request.
            Method::Post if framing == Framing::Absent && is_for_calls(&self.path) => {
                return Err(Refusal::new(411, "Content-Length or chunked encoding required"));
            }
            Method::Post => {}
            _ => return Err(Refusal::new(405, "method not allowed")),
        }
        let gzipped = gzip::is_coded(headers)?;
        let modern = self.version >= (1, 1);
        let expects_continue = modern && headers.all("expect").next().is_some();
        if expects_continue && !headers.all("expect").all(|value| value.eq_ignore_ascii_case(b"100-continue")) {
            return Err(Refusal::new(417, "unsupported Expect header; use 100-continue"));
        }
        let keep_alive = !headers.lists("connection", "close") && (modern || headers.lists("connection", "keep-alive"));
        Ok(Plan { framing, gzipped, keep_alive, expects_continue })
    }

    /// The reason for the refusal [`UNKNOWN_HOST`].
    pub(super) fn describe_unknown_host(&self) -> String {
        let named = self.authority.as_deref().or_else(|| self.host().ok().flatten()).unwrap_or_default();
        let name = Authority::parse(named).map_or(named, |authority| authority.name).escape_debug();
        format!("{}: '{name}'; call the node by its address, or start it with --host for this name", UNKNOWN_HOST.why)
    }

    /// The value of `Host`. HTTP/1.1 requires exactly one; the result is `None` only for HTTP/1.0.
    fn host(&self) -> Result<Option<&str>, Refusal> {
        let mut hosts = self.headers().all("host");
        match (hosts.next(), hosts.next()) {
            (None, _) if self.version < (1, 1) => Ok(None),
            (None, _) => Err(Refusal::new(400, "HTTP/1.1 requires a Host header")),
            (Some(host), None) => match std::str::from_utf8(host) {
                Ok(host) => Ok(Some(host)),
                Err(_) => Err(Refusal::new(400, "malformed Host header")),
            },
            (Some(_), Some(_)) => Err(Refusal::new(400, "duplicate Host header")),
        }
    }
}

/// Refuses cross-site and DNS rebinding requests from a browser on this machine or network.
///
/// A web page can make its browser POST to this server, but it cannot hide its `Origin`. A page whose host name was
/// rebound to this server's address sends that name, either as `Host` or in the request target (RFC 9112, 3.2.2).
/// `named` holds these two host names. Each must name this server, and an `Origin` must match both. Neither check
/// affects other clients: they send no `Origin`, and call the server by address or by a name that the options allow.
fn guard_against_browsers(
    method: &Method,
    named: [Option<&str>; 2],
    headers: Headers<'_>,
    options: &Options,
) -> Result<(), Refusal> {
    let own = named.map(|name| name.map(Authority::parse));
    if own.iter().flatten().any(|own| !own.is_some_and(|own| is_own_name(own.name, options))) {
        return Err(UNKNOWN_HOST);
    }
    let own = || own.iter().flatten().flatten();
    let own_scheme = if options.tls.is_some() { "https" } else { "http" };
    let is_ours = |origin: &[u8]| {
        let origin = std::str::from_utf8(origin).ok().and_then(|origin| origin.split_once("://"));
        let Some((scheme, authority)) = origin else { return false };
        let Some(theirs) = Authority::parse(authority) else { return false };
        let is_https = scheme.eq_ignore_ascii_case("https");
        let usual_port = if is_https { 443 } else { 80 };
        let is_proxied = is_https && is_listed(theirs.name, &options.proxy_hosts);
        // The port must match too, because a web page from another port of this host belongs to another program.
        let is_same = |own: &Authority<'_>| {
            theirs.name.eq_ignore_ascii_case(own.name)
                && theirs.port.unwrap_or(usual_port) == own.port.unwrap_or(usual_port)
        };
        // A request that names no host matches no `Origin`.
        let matches_host = own().next().is_some() && own().all(is_same);
        // A reverse proxy may have replaced the `Host` header. If the `Origin` then differs from `Host`, it is accepted
        // only with the default port.
        is_proxied && (matches_host || theirs.port.is_none()) || scheme.eq_ignore_ascii_case(own_scheme) && matches_host
    };
    if *method == Method::Post && !headers.all("origin").all(is_ours) {
        return Err(Refusal::new(403, "cross-origin requests are not allowed"));
    }
    Ok(())
}

/// Whether a `Host` names this server. Uses no DNS lookup.
fn is_own_name(name: &str, options: &Options) -> bool {
    let bracketed = name.strip_prefix('[').and_then(|name| name.strip_suffix(']'));
    let address: Option<IpAddr> = match bracketed {
        Some(inner) => inner.parse::<Ipv6Addr>().ok().map(IpAddr::from),
        None => name.parse::<Ipv4Addr>().ok().map(IpAddr::from),
    };
    address.is_some_and(|address| !options.loopback_only || address.is_loopback())
        || is_localhost(name)
        || is_listed(name, &options.allowed_hosts)
        || is_listed(name, &options.proxy_hosts)
        // The operator may have configured the host name with a trailing dot.
        || options.names.as_ref().is_some_and(|names| names.has(name) || names.has(&format!("{name}.")))
}

/// `localhost` and its subdomains always resolve to loopback (RFC 6761, 6.3).
fn is_localhost(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
    let mut labels = name.rsplit('.');
    labels.next().is_some_and(|last| last.eq_ignore_ascii_case("localhost")) && labels.all(is_label)
}

fn is_listed(name: &str, names: &[String]) -> bool {
    names.iter().any(|listed| without_dot(listed).eq_ignore_ascii_case(name))
}

/// Removes a trailing dot from a host name. `vm.` and `vm` name the same host (RFC 1034, 3.1).
fn without_dot(name: &str) -> &str {
    name.strip_suffix('.').unwrap_or(name)
}

/// The parts of `host[:port]`.
#[derive(Clone, Copy)]
struct Authority<'a> {
    /// IPv6 addresses keep their brackets; a dot at the end is removed.
    name: &'a str,
    /// `None` for the scheme's default port.
    port: Option<u16>,
}

impl<'a> Authority<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let end = if text.starts_with('[') { text.find(']')? + 1 } else { text.find(':').unwrap_or(text.len()) };
        let (name, port) = text.split_at(end);
        let port = match port.strip_prefix(':') {
            None if port.is_empty() => None,
            // A colon without a port is allowed (RFC 3986, 3.2.3).
            Some("") => None,
            Some(digits) if digits.bytes().all(|b| b.is_ascii_digit()) => Some(digits.parse().ok()?),
            _ => return None,
        };
        let name = without_dot(name);
        (!name.is_empty()).then_some(Self { name, port })
    }
}

/// The parts of a request's target. Proxies may send it with scheme and authority (RFC 9112, 3.2.2).
#[derive(Debug, PartialEq, Eq)]
struct Target<'a> {
    authority: Option<&'a str>,
    path: &'a str,
    query: &'a str,
}

impl<'a> Target<'a> {
    fn parse(target: &'a str) -> Self {
        let (authority, path) = match target.split_once("://") {
            Some((scheme, rest)) if !scheme.contains(['/', '?']) => {
                let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
                (Some(authority), path)
            }
            _ => (None, target),
        };
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        Self { authority, path: if path.is_empty() { "/" } else { path }, query }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Names;
    use super::*;

    fn plan(head: &str) -> Result<Plan, u16> {
        let options = Options { allowed_hosts: vec!["node1.example".to_owned()], ..Options::default() };
        let head = Head::parse(head.as_bytes(), &options).map_err(|refusal| refusal.status)?;
        let takes = |path: &str| matches!(path, "/" | "/v1/status");
        head.expect("the head is complete").plan(&options, takes).map_err(|refusal| refusal.status)
    }

    #[test]
    fn a_bare_line_feed_is_refused() {
        let lines = ["", "GET / HTTP/1.1", "Host: localhost", ""];
        for bare in 0..lines.len() {
            let end = |index| if index == bare { "\n" } else { "\r\n" };
            let head = String::from_iter(lines.iter().enumerate().flat_map(|(index, line)| [*line, end(index)]));
            assert_eq!(plan(&head), Err(400), "{head:?}");
        }
    }

    /// Validates a POST that has a `Content-Length` and these headers. Returns the status of the refusal, or 0 if the
    /// request is accepted.
    fn post(headers: &str) -> u16 {
        plan(&format!("POST / HTTP/1.1\r\nContent-Length: 1\r\n{headers}\r\n")).err().unwrap_or(0)
    }

    #[test]
    fn head_is_parsed_once_complete() {
        let text = b"\r\nGET /a?b HTTP/1.0\r\nX-One:  1 \r\nEmpty:\r\nx-one: 2\r\n\r\nrest";
        for end in 0..text.len() - 4 {
            assert!(Head::parse(&text[..end], &Options::default()).unwrap().is_none(), "{end}");
        }
        let head = Head::parse(text, &Options::default()).unwrap().unwrap();
        assert_eq!((&head.method, head.path.as_str(), head.version.clone()), (&Method::Get, "/a", HTTPVersion(1, 0)));
        assert_eq!(head.len(), text.len() - 4);
        let headers = head.headers();
        assert_eq!((headers.value("X-ONE"), headers.value("empty"), headers.value("two")), (Some("1"), Some(""), None));
        assert_eq!(headers.all("x-one").count(), 2);
    }

    #[test]
    fn post_needs_a_content_length_only_on_xml_rpc_paths() {
        let framing =
            |path: &str| plan(&format!("POST {path} HTTP/1.1\r\nHost: localhost\r\n\r\n")).map(|plan| plan.framing);
        assert_eq!((framing("/v1/status"), framing("/")), (Ok(Framing::Absent), Err(411)));
    }

    #[test]
    fn malformed_heads_are_refused() {
        for head in [
            "nonsense\r\n\r\n",
            "GET /\r\n\r\n",
            "GET  / HTTP/1.1\r\nHost: localhost\r\n\r\n",
            "GET / HTTP/2.0\r\nHost: localhost\r\n\r\n",
            "GET / HTTP/1.1\r\nHost : localhost\r\n\r\n",
            "GET / HTTP/1.1\r\nHost: localhost\r\n folded\r\n\r\n",
            "GET / HTTP/1.1\r\nHost: local\rhost\r\n\r\n",
            "GET / HTTP/1.1\r\nHost: localhost\r\nX: a\0b\r\n\r\n",
            "GET / HTTP/1.1\r\n\r\n",
            "GET / HTTP/1.1\r\nHost: localhost\r\nHost: localhost\r\n\r\n",
        ] {
            assert_eq!(plan(head), Err(400), "{head:?}");
        }
    }

    #[test]
    fn large_heads_are_refused() {
        let many = format!("GET / HTTP/1.1\r\nHost: localhost\r\n{}\r\n", "a: b\r\n".repeat(100));
        assert_eq!(plan(&many), Err(431));
        let long = format!("GET / HTTP/1.1\r\nHost: localhost\r\nX: {}\r\n\r\n", "a".repeat(16 << 10));
        assert_eq!(plan(&long), Err(431));
        assert_eq!(plan(&long[..16 << 10]), Err(431), "and not waited for");
    }

    #[test]
    fn requests_for_foreign_host_names_are_refused() {
        for host in ["localhost", "LOCALHOST:80", "127.0.0.1:7001", "[::1]", "[::1]:7001", "node1.example:1"] {
            assert_eq!(post(&format!("Host: {host}\r\n")), 0, "{host}");
        }
        for host in
            ["evil.example", "", "127.0.0.1.evil.example", "[::1", "[evil]", "localhost:x", "a@localhost", "::1"]
        {
            assert_eq!(post(&format!("Host: {host}\r\n")), 403, "{host}");
        }
    }

    /// Host names are case-insensitive and may end with a dot, in requests and in an operator's options.
    #[test]
    fn host_names_ignore_case_and_a_trailing_dot() {
        let names = Names::new(|name| ["joined", "Dotted."].iter().any(|known| known.eq_ignore_ascii_case(name)));
        let allowed_hosts = vec!["vm".to_owned(), "Node1.Example.".to_owned()];
        let options = Options { allowed_hosts, names: Some(names), ..Options::default() };
        for (host, is_own) in [
            ("vm", true),
            ("vm.", true),
            ("VM.:8000", true),
            ("localhost.", true),
            ("synod.localhost:8000", true),
            ("a.b.LOCALHOST.", true),
            (".localhost", false),
            ("notlocalhost", false),
            ("LocalHost.:8000", true),
            ("127.0.0.1.:8000", true),
            ("node1.example", true),
            ("NODE1.example.:8000", true),
            ("joined.", true),
            ("JOINED", true),
            ("dotted", true),
            ("dotted.:1", true),
            ("vm..", false),
            (".vm", false),
            (".", false),
            ("vm.evil.example.", false),
            ("localhost.evil.example", false),
            ("[::1].", false),
        ] {
            let known = Authority::parse(host).is_some_and(|authority| is_own_name(authority.name, &options));
            assert_eq!(known, is_own, "{host}");
        }
    }

    #[test]
    fn loopback_server_refuses_non_loopback_ip_in_host_header() {
        let options = Options { loopback_only: true, ..Options::default() };
        for (name, is_own) in [
            ("localhost", true),
            ("127.0.0.1", true),
            ("127.9.9.9", true),
            ("[::1]", true),
            ("192.168.0.7", false),
            ("8.8.8.8", false),
            ("[fe80::1]", false),
            ("evil.example", false),
        ] {
            assert_eq!(is_own_name(name, &options), is_own, "{name}");
        }
        assert!(is_own_name("192.168.0.7", &Options::default()));
    }

    #[test]
    fn post_to_an_unknown_path_is_404() {
        assert_eq!(plan("POST /x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n"), Err(404));
        assert!(plan("GET /x HTTP/1.1\r\nHost: localhost\r\n\r\n").is_ok());
    }

    #[test]
    fn cross_origin_posts_are_refused() {
        for (host, origin) in [
            ("localhost:1", "http://localhost:1"),
            ("localhost:1", "HTTP://LocalHost:1"),
            ("localhost", "http://localhost"),
            ("localhost:80", "http://localhost"),
            ("localhost", "http://localhost:80"),
            ("localhost.:1", "http://localhost.:1"),
            ("[::1]:1", "http://[::1]:1"),
        ] {
            assert_eq!(post(&format!("Host: {host}\r\nOrigin: {origin}\r\n")), 0, "{host} {origin}");
        }
        for origin in [
            "null",
            "",
            "localhost:1",
            "http://evil.example:1",
            "http://localhost.evil.example:1",
            "http://[::1]:1",
            "http://localhost",
            "http://localhost:2",
            "http://localhost:x",
            "http://localhost:65537",
            "http://localhost:1/",
            "https://localhost:1",
        ] {
            assert_eq!(post(&format!("Host: localhost:1\r\nOrigin: {origin}\r\n")), 403, "{origin}");
        }
        assert_eq!(post("Host: localhost\r\nOrigin: http://localhost:3000\r\n"), 403, "of another program");
        assert_eq!(post("Host: localhost\r\nOrigin: https://localhost\r\n"), 403, "of another program");
        assert_eq!(post("Host: localhost\r\nOrigin: http://localhost\r\nOrigin: http://evil.example\r\n"), 403);
        let old = "POST / HTTP/1.0\r\nContent-Length: 1\r\nOrigin: http://localhost\r\n\r\n";
        assert_eq!(plan(old), Err(403), "an origin that cannot be compared is foreign");
    }

    #[test]
    fn keep_alive_follows_the_http_version_and_connection_header() {
        let keep_alive = |line: &str, header: &str| {
            plan(&format!("GET / {line}\r\nHost: localhost\r\n{header}\r\n")).unwrap().keep_alive
        };
        assert!(keep_alive("HTTP/1.1", ""));
        assert!(!keep_alive("HTTP/1.1", "Connection: Close\r\n"));
        assert!(!keep_alive("HTTP/1.1", "Connection: keep-alive, close\r\n"));
        assert!(!keep_alive("HTTP/1.0", ""));
        assert!(keep_alive("HTTP/1.0", "Connection: x\r\nConnection: TE , Keep-Alive\r\n"));
    }

    #[test]
    fn targets_are_reduced_to_their_path() {
        for (target, authority, path, query) in [
            ("/RPC2?a=/b", None, "/RPC2", "a=/b"),
            ("http://localhost:1/RPC2?x", Some("localhost:1"), "/RPC2", "x"),
            ("http://localhost", Some("localhost"), "/", ""),
            ("http://localhost?x", Some("localhost"), "/", "x"),
            ("http:///a", Some(""), "/a", ""),
            ("/a?b?c", None, "/a", "b?c"),
            ("/a://b", None, "/a://b", ""),
            ("/?a=http://b", None, "/", "a=http://b"),
            ("*", None, "*", ""),
        ] {
            assert_eq!(Target::parse(target), Target { authority, path, query }, "{target}");
        }
    }

    /// If either the request target or the `Host` header names another server, the request is refused.
    #[test]
    fn foreign_name_in_request_target_or_host_header_is_refused() {
        let head = |target: &str, rest: &str| format!("POST {target} HTTP/1.1\r\nContent-Length: 1\r\n{rest}\r\n");
        let own = ["localhost:1", "127.0.0.1:1", "[::1]:1", "node1.example:1", "LOCALHOST.:1"];
        let foreign = ["evil.example", "evil.example:1", "localhost@evil.example", "localhost.evil.example", "", ":1"];
        let all = || own.iter().map(|name| (name, true)).chain(foreign.iter().map(|name| (name, false)));
        for (target, target_is_own) in all() {
            for (host, host_is_own) in all() {
                let expected = if target_is_own && host_is_own { None } else { Some(403) };
                for scheme in ["http", "HTTP", "https"] {
                    let called = plan(&head(&format!("{scheme}://{target}/"), &format!("Host: {host}\r\n")));
                    assert_eq!(called.err(), expected, "{scheme}://{target}/ with Host '{host}'");
                }
            }
            let old = format!("POST http://{target}/ HTTP/1.0\r\nContent-Length: 1\r\n\r\n");
            assert_eq!(plan(&old).err(), if target_is_own { None } else { Some(403) }, "{old}");
        }
        for (target, host, origin, expected) in [
            ("localhost:1", "localhost:1", "localhost:1", None),
            ("localhost:2", "localhost:1", "localhost:1", Some(403)),
            ("localhost:1", "localhost:2", "localhost:1", Some(403)),
            ("localhost:1", "localhost:1", "localhost:2", Some(403)),
        ] {
            let fields = format!("Host: {host}\r\nOrigin: http://{origin}\r\n");
            let called = plan(&head(&format!("http://{target}/"), &fields));
            assert_eq!(called.err(), expected, "{target}, {host}, {origin}");
        }
    }

    #[test]
    fn loopback_server_refuses_non_loopback_ip_in_request_target() {
        let options = Options { loopback_only: true, ..Options::default() };
        for (target, is_own) in [("127.0.0.1", true), ("localhost", true), ("192.168.0.7", false), ("8.8.8.8", false)] {
            let head = format!("GET http://{target}/ HTTP/1.1\r\nHost: localhost\r\n\r\n");
            let head = Head::parse(head.as_bytes(), &options).unwrap().unwrap();
            assert_eq!(head.plan(&options, |_| true).is_ok(), is_own, "{target}");
        }
    }
}
