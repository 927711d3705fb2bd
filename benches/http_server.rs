//! Compares the HTTP server with a thread-per-connection echo server over `std::net` that knows the request length in
//! advance and parses nothing. Both get the same payload and clients, in alternating runs.
//!
//! Run with `cargo bench --bench http_server`.

#![allow(clippy::print_stdout)] // A benchmark reports to the terminal.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use synod::rpc::http::{Options, Reply, Request, Server, Service};
use synod::rpc::raw_connection::{RawConnection, request_head};

/// The duration of one run. Both servers get the same number of runs.
const RUN_TIME: Duration = Duration::from_millis(700);
const RUNS: usize = 5;
/// The approximate sizes of a request and a reply, including the head.
const REQUEST_BYTES: usize = 300;
const REPLY_BYTES: usize = 400;
const IDLE: usize = 1_000;
const NEW_CALLS: usize = 500;

/// Responds to every call with the same document.
struct FixedReply {
    body: Vec<u8>,
}

impl Service for FixedReply {
    fn answer(&self, request: &Request<'_>) -> Reply {
        assert!(!request.body.is_empty(), "an empty call");
        Reply::xml(self.body.clone())
    }
}

fn main() {
    let service = Arc::new(FixedReply { body: vec![b'x'; REPLY_BYTES - 160] });
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let server = Server::open(listener, Options::default(), service).expect("an HTTP server");
    let request = request();
    let reply_bytes = one_reply(server.local_addr(), &request);
    let echo = echo(request.len(), reply_bytes);
    println!("{} bytes in, {reply_bytes} bytes out, {RUNS} runs of {RUN_TIME:?} each", request.len());
    println!("connections  server  calls/s     p50     p99   p99.9      max");
    for connections in [1, 16, 64] {
        let (mut plain, mut ours) = (Vec::new(), Vec::new());
        let mut ratios = Vec::new();
        for _ in 0..RUNS {
            let (a, b) = (plain.len(), ours.len());
            plain.extend(measure(echo, connections, &request, reply_bytes));
            ours.extend(measure(server.local_addr(), connections, &request, reply_bytes));
            ratios.push((ours.len() - b) as f64 / (plain.len() - a) as f64);
        }
        show(connections, "echo", &mut plain);
        show(connections, "http", &mut ours);
        ratios.sort_by(f64::total_cmp);
        let (low, median, high) = (ratios[0], ratios[RUNS / 2], ratios[RUNS - 1]);
        println!("{connections:11}  ratio   {median:.2} (runs from {low:.2} to {high:.2}; goal 0.70)");
    }
    new_calls(&server, &request);
    server.close(Duration::from_secs(5));
}

/// Measures the latency of a call on a new connection, while a thousand others are idle.
fn new_calls(server: &Server, request: &[u8]) {
    let began = Instant::now();
    let idle: Vec<TcpStream> = (0..IDLE).map(|_| connect(server.local_addr())).collect();
    while server.connections() < IDLE {
        thread::yield_now();
    }
    println!("{IDLE} idle connections, opened and served after {:?}", began.elapsed());
    let mut took: Vec<Duration> = (0..NEW_CALLS)
        .map(|_| {
            let began = Instant::now();
            one_reply(server.local_addr(), request);
            began.elapsed()
        })
        .collect();
    took.sort_unstable();
    let (p50, p99, max) = (took[NEW_CALLS / 2], took[NEW_CALLS * 99 / 100], took[NEW_CALLS - 1]);
    println!("connect and call while they are open: p50 {p50:.0?}, p99 {p99:.0?}, max {max:.0?} (goal 50 ms)");
    drop(idle);
}

fn request() -> Vec<u8> {
    let headers = ["Host: 127.0.0.1:7001", "User-Agent: bench", "Content-Type: text/xml", "Content-Length: 180"];
    let mut request = request_head("POST", "/RPC2", &headers).into_bytes();
    request.resize(request.len() + 180, b'x');
    assert!(request.len().abs_diff(REQUEST_BYTES) < 20, "{}", request.len());
    request
}

fn connect(addr: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(addr).expect("a connection");
    stream.set_nodelay(true).expect("a live socket");
    stream
}

/// The size of one reply, which is the same each time.
fn one_reply(addr: SocketAddr, request: &[u8]) -> usize {
    let mut connection = RawConnection::open(addr, Duration::from_secs(30)).expect("a connection");
    connection.send(request).expect("a server that takes calls");
    let reply = connection.receive_reply().expect("a whole reply");
    assert_eq!(reply.status, 200);
    reply.head.len() + reply.body.len()
}

/// Starts a server that responds to any `request_bytes` bytes with `reply_bytes` bytes.
fn echo(request_bytes: usize, reply_bytes: usize) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let addr = listener.local_addr().expect("an address");
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.expect("a connection");
            thread::spawn(move || {
                stream.set_nodelay(true).expect("a live socket");
                let (mut request, reply) = (vec![0; request_bytes], vec![b'x'; reply_bytes]);
                while stream.read_exact(&mut request).is_ok() && stream.write_all(&reply).is_ok() {}
            });
        }
    });
    addr
}

/// The latency of each call in nanoseconds, under closed-loop load on keep-alive connections.
fn measure(addr: SocketAddr, connections: usize, request: &[u8], reply_bytes: usize) -> Vec<u32> {
    let stop = AtomicBool::new(false);
    let mut streams: Vec<TcpStream> = (0..connections).map(|_| connect(addr)).collect();
    thread::scope(|scope| {
        let callers: Vec<_> = streams
            .iter_mut()
            .map(|stream| {
                scope.spawn(|| {
                    let (mut reply, mut took_ns) = (vec![0; reply_bytes], Vec::with_capacity(1 << 16));
                    while !stop.load(Ordering::Relaxed) {
                        let began = Instant::now();
                        stream.write_all(request).expect("a server that takes calls");
                        stream.read_exact(&mut reply).expect("a whole reply");
                        took_ns.push(u32::try_from(began.elapsed().as_nanos()).unwrap_or(u32::MAX));
                    }
                    took_ns
                })
            })
            .collect();
        thread::sleep(RUN_TIME);
        stop.store(true, Ordering::Relaxed);
        callers.into_iter().flat_map(|caller| caller.join().expect("a caller")).collect()
    })
}

fn show(connections: usize, server: &str, took_ns: &mut [u32]) {
    took_ns.sort_unstable();
    let rate = took_ns.len() as f64 / (RUN_TIME * RUNS as u32).as_secs_f64();
    let at = |share: f64| Duration::from_nanos(took_ns[(took_ns.len() as f64 * share) as usize].into());
    let max = Duration::from_nanos(took_ns[took_ns.len() - 1].into());
    println!(
        "{connections:11}  {server}  {rate:8.0}  {:>6.0?}  {:>6.0?}  {:>6.0?}  {max:>7.0?}",
        at(0.5),
        at(0.99),
        at(0.999)
    );
}
