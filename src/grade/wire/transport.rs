//! Transports: how requests and responses are framed on a connection.

use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

use clap::ValueEnum;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::message::{Request, Response};
use super::{MAX_BODY_BYTES, excerpt, http};

/// How long detection waits for a line end that is written separately from its message.
const LINE_END_TIMEOUT: Duration = Duration::from_millis(30);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Transport {
    #[default]
    XmlRpc,
    JsonHttp,
    /// One message per line.
    JsonLine,
    /// Each message follows its length: four bytes, big-endian.
    JsonLength,
    /// One request and one response per connection.
    JsonConnection,
    /// Python's `multiprocessing.connection`, which the adapter turns into length-prefixed JSON.
    Multiprocessing,
}

impl Request {
    /// Sends the request on a new connection, and waits for the response. `timeout` applies to each read and write.
    pub(crate) fn send(&self, to: SocketAddr, timeout: Duration) -> io::Result<Response> {
        let (stream, transport) = (TcpStream::connect_timeout(&to, timeout)?, self.transport);
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        if transport.is_http() {
            return http::exchange(self, &stream, to);
        }
        transport.write_frame(&stream, &self.body)?;
        if transport == Transport::JsonConnection || self.may_be_one_way {
            _ = stream.shutdown(Shutdown::Write);
        }
        let body = transport.read_frame(&mut BufReader::new(&stream))?;
        Ok(Response { transport, status: 200, headers: Vec::new(), body })
    }
}

impl Response {
    pub(super) fn write(&self, stream: &TcpStream, keeps_alive: bool) -> io::Result<()> {
        match self.transport.is_http() {
            true => http::write_response(self, stream, keeps_alive),
            false => self.transport.write_frame(stream, &self.body),
        }
    }
}

impl Transport {
    pub(crate) const fn is_http(self) -> bool {
        matches!(self, Self::XmlRpc | Self::JsonHttp)
    }

    /// Reads the next request of a connection, and whether the caller may send another one.
    pub(super) fn read_request(self, reader: &mut BufReader<&TcpStream>) -> io::Result<(Request, bool)> {
        let (request, keeps_alive) = match self.is_http() {
            true => http::read_request(reader)?,
            false => (Request { body: self.read_frame(reader)?, ..Request::default() }, self != Self::JsonConnection),
        };
        Ok((Request { transport: self, ..request }, keeps_alive))
    }

    /// Like [`Self::read_request`], for any transport.
    pub(super) fn detect_request(reader: &mut BufReader<&TcpStream>) -> io::Result<(Request, bool)> {
        let guess = match reader.fill_buf()?.first() {
            Some(b'A'..=b'Z') => Self::JsonHttp,
            Some(0) => Self::JsonLength,
            _ => Self::JsonConnection,
        };
        let (request, keeps_alive) = guess.read_request(reader)?;
        let transport = match guess {
            Self::JsonHttp if request.body.trim_ascii().starts_with(b"<") => Self::XmlRpc,
            Self::JsonLength if request.body.starts_with(b"{\"pickle\"") => Self::Multiprocessing,
            Self::JsonConnection if request.body.ends_with(b"\n") || has_late_line_end(reader)? => Self::JsonLine,
            _ => guess,
        };
        Ok((Request { transport, ..request }, keeps_alive || transport == Self::JsonLine))
    }

    /// A frame is sent in one write, because many servers read only once.
    fn write_frame(self, mut stream: &TcpStream, body: &[u8]) -> io::Result<()> {
        stream.write_all(&match self {
            Self::JsonLength | Self::Multiprocessing => [&(body.len() as u32).to_be_bytes(), body].concat(),
            Self::JsonLine if !body.ends_with(b"\n") => [body, b"\n"].concat(),
            _ => body.to_vec(),
        })
    }

    fn read_frame(self, reader: &mut impl BufRead) -> io::Result<Vec<u8>> {
        let (mut body, mut reader) = (Vec::new(), reader.take(MAX_BODY_BYTES));
        match self {
            Self::JsonLength | Self::Multiprocessing => {
                let mut prefix = [0; 4];
                reader.read_exact(&mut prefix)?;
                let length = u32::from_be_bytes(prefix);
                if u64::from(length) > reader.limit() {
                    return Err(io::Error::other(format!("expected a length, but got {:?}", excerpt(&prefix))));
                }
                body.resize(length as usize, 0);
                reader.read_exact(&mut body)?;
            }
            Self::JsonLine => while body.trim_ascii().is_empty() && reader.read_until(b'\n', &mut body)? > 0 {},
            // The sender may wait for the response without closing its half of the connection.
            _ => {
                while serde_json::from_slice::<IgnoredAny>(&body).map_or_else(|error| error.is_eof(), |_| false)
                    && let length @ 1.. = body.write(reader.fill_buf()?)?
                {
                    reader.consume(length);
                }
            }
        }
        if body.is_empty() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(body) }
    }
}

fn has_late_line_end(reader: &mut BufReader<&TcpStream>) -> io::Result<bool> {
    reader.get_ref().set_read_timeout(Some(LINE_END_TIMEOUT))?;
    let found = reader.fill_buf().is_ok_and(|rest| rest.contains(&b'\n'));
    reader.get_ref().set_read_timeout(None).map(|()| found)
}

impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_may_arrive_byte_by_byte() {
        for (transport, stream, expected) in [
            (Transport::JsonLine, "\n[1]\n[2]\n", Some("[1]")),
            (Transport::JsonLine, "", None),
            (Transport::JsonLength, "\0\0\0\x03[1][2]", Some("[1]")),
            (Transport::JsonLength, "\0\0\0\x04[1]", None),
            (Transport::JsonLength, "HTTP/1.0 400", None),
            (Transport::JsonConnection, "{\"a\": \"}\"}rest", Some("{\"a\": \"}\"}")),
        ] {
            let frame = transport.read_frame(&mut BufReader::with_capacity(1, stream.as_bytes()));
            assert_eq!(frame.ok().map(|frame| excerpt(&frame)).as_deref(), expected, "{transport}: {stream:?}");
        }
    }
}
