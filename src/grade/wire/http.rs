//! HTTP for the proxies: complete requests and responses, with headers and bodies preserved as the servers wrote them.
//!
//! `httparse` parses headers and chunk sizes. The rest does not use an HTTP library, because students' servers often
//! parse HTTP by hand and the proxies must be transparent to them. Header names keep their case, and a message is sent
//! in one write; `ureq` lowercases names and writes the body separately. A proxy must also be able to close a
//! persistent connection without responding, which `tiny_http` cannot do.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use flate2::read::GzDecoder;

use super::message::{Headers, Request, Response};
use super::{MAX_BODY_BYTES, excerpt};

const MAX_HEAD_BYTES: u64 = 64 << 10;
const MAX_HEADERS: usize = 64;

/// Headers that describe one connection, or the encoding of a body on it. A proxy writes its own.
const NOT_FORWARDED: [&str; 9] = [
    "accept-encoding",
    "connection",
    "content-encoding",
    "content-length",
    "expect",
    "host",
    "keep-alive",
    "transfer-encoding",
    "upgrade",
];

/// Sends a request, and reads its response.
pub(super) fn exchange(request: &Request, stream: &TcpStream, to: SocketAddr) -> io::Result<Response> {
    // Close with a reset, to avoid `TIME_WAIT`. Grading makes thousands of connections per second, and each closed
    // connection would otherwise block its port for a minute.
    _ = rustix::net::sockopt::set_socket_linger(stream, Some(Duration::ZERO));
    let start = format!("{} {} HTTP/1.1\r\nHost: {to}\r\nConnection: close", request.method, request.path);
    write(stream, &start, &request.headers, &request.body)?;

    let mut reader = BufReader::new(stream);
    let (head, mut headers) = (read_head(&mut reader)?, [httparse::EMPTY_HEADER; MAX_HEADERS]);
    let mut parsed = httparse::Response::new(&mut headers);
    parsed.parse(&head).map_err(io::Error::other)?;
    let (status, headers) = (parsed.code.unwrap_or_default(), copy_headers(parsed.headers));
    let is_empty = request.method == "HEAD" || matches!(status, 204 | 304);
    let body = if is_empty { Vec::new() } else { read_body(&mut reader, &headers, MAX_BODY_BYTES)? };
    Ok(Response { transport: request.transport, status, headers, body })
}

/// Reads the next request of a connection, and whether the caller keeps the connection open after it.
pub(super) fn read_request(reader: &mut BufReader<&TcpStream>) -> io::Result<(Request, bool)> {
    let (head, mut headers) = (read_head(reader)?, [httparse::EMPTY_HEADER; MAX_HEADERS]);
    let mut parsed = httparse::Request::new(&mut headers);
    parsed.parse(&head).map_err(io::Error::other)?;
    let headers = copy_headers(parsed.headers);
    if header_has(&headers, "expect", "100-continue") {
        reader.get_mut().write_all(b"HTTP/1.1 100 Continue\r\n\r\n")?;
    }
    let keeps_alive = parsed.version == Some(1) && !header_has(&headers, "connection", "close");
    let body = read_body(reader, &headers, 0)?;
    let [method, path] = [parsed.method, parsed.path].map(|word| word.unwrap_or_default().to_owned());
    Ok((Request { method, path, headers, body, ..Request::default() }, keeps_alive))
}

pub(super) fn write_response(response: &Response, stream: &TcpStream, keeps_alive: bool) -> io::Result<()> {
    let reason = tiny_http::StatusCode(response.status).default_reason_phrase();
    let connection = if keeps_alive { "keep-alive" } else { "close" };
    let start = format!("HTTP/1.1 {} {reason}\r\nConnection: {connection}", response.status);
    write(stream, &start, &response.headers, &response.body)
}

fn write(mut stream: &TcpStream, start: &str, headers: &Headers, body: &[u8]) -> io::Result<()> {
    let forwarded = headers.iter().filter(|(name, _)| !NOT_FORWARDED.contains(&&*name.to_ascii_lowercase()));
    let lines: Vec<String> = forwarded.map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    let head = format!("{start}\r\n{}Content-Length: {}\r\n\r\n", lines.concat(), body.len());
    stream.write_all(&[head.as_bytes(), body].concat())
}

/// Reads up to the next empty line.
fn read_head(reader: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let (mut head, mut reader) = (Vec::new(), reader.take(MAX_HEAD_BYTES));
    loop {
        let start = head.len();
        if reader.read_until(b'\n', &mut head)? == 0 {
            let other = || io::Error::other(format!("expected HTTP, but got {:?}", excerpt(&head)));
            return Err(if head.is_empty() { io::ErrorKind::UnexpectedEof.into() } else { other() });
        }
        if head[start..].trim_ascii().is_empty() {
            return Ok(head);
        }
    }
}

/// Reads a body. If the headers give no length, it reads up to `unstated_bytes` or the end of the connection.
fn read_body(reader: &mut impl BufRead, headers: &Headers, unstated_bytes: u64) -> io::Result<Vec<u8>> {
    let (mut body, mut reader) = (Vec::new(), reader.take(MAX_BODY_BYTES));
    if header_has(headers, "transfer-encoding", "chunked") {
        loop {
            let mut line = Vec::new();
            reader.read_until(b'\n', &mut line)?;
            let Ok(httparse::Status::Complete((_, bytes))) = httparse::parse_chunk_size(&line) else {
                return Err(io::Error::other("invalid chunk size in the body"));
            };
            append(&mut reader, bytes, &mut body)?;
            // An empty line follows each chunk; after the last one, trailers may come before it.
            read_head(&mut reader)?;
            if bytes == 0 {
                break;
            }
        }
    } else if let Some(length) = header(headers, "content-length") {
        append(&mut reader, length.parse().map_err(io::Error::other)?, &mut body)?;
    } else {
        reader.take(unstated_bytes).read_to_end(&mut body)?;
    }
    if header_has(headers, "content-encoding", "gzip") {
        let packed = std::mem::take(&mut body);
        GzDecoder::new(&packed[..]).take(MAX_BODY_BYTES).read_to_end(&mut body)?;
    }
    Ok(body)
}

fn append(reader: &mut impl Read, bytes: u64, body: &mut Vec<u8>) -> io::Result<()> {
    let is_whole = reader.take(bytes).read_to_end(body)? as u64 == bytes;
    if is_whole { Ok(()) } else { Err(io::Error::other("the body is incomplete or too long")) }
}

fn copy_headers(headers: &[httparse::Header<'_>]) -> Headers {
    headers.iter().map(|header| (header.name.to_owned(), String::from_utf8_lossy(header.value).into_owned())).collect()
}

fn header<'a>(headers: &'a Headers, name: &str) -> Option<&'a str> {
    headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

fn header_has(headers: &Headers, name: &str, word: &str) -> bool {
    header(headers, name).is_some_and(|value| value.to_ascii_lowercase().contains(word))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::thread;

    use super::*;

    #[test]
    fn exchange_works_with_a_naive_hand_written_http_server() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let server = thread::spawn(move || {
            let (mut stream, mut buffer) = (listener.accept().unwrap().0, [0; 1024]);
            let length = stream.read(&mut buffer).unwrap();
            stream.write_all(b"HTTP/1.0 200 OK\n\npong").unwrap();
            String::from_utf8_lossy(&buffer[..length]).into_owned()
        });
        let response = Request::http("POST", "/", "text/xml", b"ping".into()).send(address, Duration::from_secs(60));
        assert_eq!(response.unwrap().body, b"pong");
        assert!(server.join().unwrap().ends_with("Content-Type: text/xml\r\nContent-Length: 4\r\n\r\nping"));
    }
}
