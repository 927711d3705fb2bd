//! A proxy on a directed link between two servers. It is independent of the protocol being graded.
//!
//! Each request becomes a [`Call`], and its owner decides what happens:
//!
//! | action | how |
//! |---|---|
//! | hold | keep the call |
//! | deliver | send [`Call::request`] to the server, and pass the response to [`Call::respond`] |
//! | drop | drop the call: the caller sees its connection close |
//! | drop the response | send the request, then drop the call |
//! | duplicate, delay | send a copy of the request, at any time |

use std::io::{self, BufReader};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

use super::listener::Listener;
use super::message::{Request, Response};
use super::transport::Transport;

/// The most open connections of one link; each has a thread.
const MAX_CONNECTIONS: usize = 128;

/// A request of one server to another, whose caller waits for the response.
pub(crate) struct Call {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) request: Request,
    response: oneshot::Sender<Response>,
}

impl Call {
    /// A call, and the receiver of its response. The receiver disconnects if the call is dropped.
    pub(crate) fn new(from: usize, to: usize, request: Request) -> (Self, oneshot::Receiver<Response>) {
        let (response, receiver) = oneshot::channel();
        (Self { from, to, request, response }, receiver)
    }

    /// Sends the response to the caller, if it still waits.
    pub(crate) fn respond(self, response: Response) {
        _ = self.response.send(response);
    }
}

/// Receives each call, on the thread of the caller's connection.
pub(crate) type Handler = Arc<dyn Fn(Call) + Send + Sync>;

/// The proxy of one link. It stops listening when dropped.
pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    /// The server that receives this link's calls.
    pub(crate) to: usize,
    pub(crate) listener: Listener,
}

impl Proxy {
    /// Opens a proxy. Without a `transport`, it detects the transport of each request.
    pub(crate) fn open(
        from: usize,
        to: usize,
        address: SocketAddr,
        transport: Option<Transport>,
        handle: Handler,
    ) -> io::Result<Self> {
        let listener = bind(address)?;
        let address = listener.local_addr()?;
        let serve = Arc::new(move |stream: TcpStream| serve(&stream, from, to, transport, &handle));
        let listener = Listener::start(listener.into(), move |stream| {
            if Arc::strong_count(&serve) <= MAX_CONNECTIONS {
                let serve = serve.clone();
                _ = thread::Builder::new().spawn(move || serve(stream.into()));
            }
        })?;
        Ok(Self { address, to, listener })
    }
}

/// Binds to an explicit port number, even if any port will do: only such a socket keeps its port while it is not
/// listening.
fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let attempt = || {
        let free = TcpListener::bind(address)?.local_addr()?;
        TcpListener::bind(free)
    };
    // Retry, because another program may take the port between choosing it and binding it.
    (0..20).find_map(|_| attempt().ok()).map_or_else(attempt, Ok)
}

fn serve(stream: &TcpStream, from: usize, to: usize, transport: Option<Transport>, handle: &Handler) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut reader = BufReader::new(stream);
    loop {
        let (request, keeps_alive) = match transport {
            Some(transport) => transport.read_request(&mut reader)?,
            None => Transport::detect_request(&mut reader)?,
        };
        let (call, response) = Call::new(from, to, request);
        handle(call);
        let Ok(response) = response.recv() else { return Ok(()) };
        response.write(stream, keeps_alive)?;
        if !keeps_alive {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;

    /// A proxy that echoes the path and the body of a request, and drops the requests for `/lose`.
    fn echo() -> Proxy {
        let handle = |call: Call| {
            if call.request.path != "/lose" {
                let body = [call.request.path.as_bytes(), &call.request.body].concat();
                call.respond(Response::xml(body));
            }
        };
        Proxy::open(1, 2, ([127, 0, 0, 1], 0).into(), Some(Transport::XmlRpc), Arc::new(handle)).unwrap()
    }

    #[test]
    fn one_connection_carries_requests_of_every_framing() {
        let proxy = echo();
        let mut stream = TcpStream::connect(proxy.address).unwrap();
        let requests = "POST /a HTTP/1.1\r\nExpect: 100-continue\r\ncontent-length: 3\r\n\r\none\
                        POST /b?c HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nt\r\n2;x\r\nwo\r\n0\r\nA: b\r\n\r\n\
                        GET /d HTTP/1.0\r\n\r\n";
        stream.write_all(requests.as_bytes()).unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        let bodies: Vec<_> = text.split("HTTP/1.1 ").filter_map(|one| Some(one.split_once("\r\n\r\n")?.1)).collect();
        assert_eq!(bodies, ["", "/aone", "/b?ctwo", "/d"]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn dropped_call_closes_connection_and_down_server_refuses_connections() {
        let proxy = echo();
        let send = |path| {
            Request::http("POST", path, "text/xml", vec![]).send(proxy.address, std::time::Duration::from_secs(60))
        };
        assert_eq!(send("/lose").unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        proxy.listener.set_refusing(true);
        assert_eq!(send("/").unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
        proxy.listener.set_refusing(false);
        assert_eq!(send("/").unwrap().body, b"/");
    }

    #[test]
    fn a_connection_waits_for_data_after_a_repeated_refusal() {
        let socket = bind(([127, 0, 0, 1], 0).into()).unwrap();
        let (address, (sender, accepted)) = (socket.local_addr().unwrap(), std::sync::mpsc::channel());
        let listener = Listener::start(socket.into(), move |caller| _ = sender.send(caller)).unwrap();
        [true, true, false].into_iter().for_each(|is_refusing| listener.set_refusing(is_refusing));
        let _caller = TcpStream::connect(address).unwrap();
        let mut stream = TcpStream::from(accepted.recv().unwrap());
        stream.set_nonblocking(true).unwrap();
        assert_eq!(stream.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
    }
}
