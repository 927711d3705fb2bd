//! The HTTP server of a real node, tested from outside the process: resource use under attack, descriptor exhaustion,
//! and shutdown. Individual responses are tested over raw sockets in the server's unit tests.

use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::write::GzEncoder;
use tempfile::TempDir;

use crate::support::wait_for_count;

/// The timeout after which a test fails.
const MAX_WAIT: Duration = Duration::from_secs(60);
const MIB: usize = 1 << 20;
/// The allowed growth of resident memory, in KiB. It applies once to all attacks together, and once more to 1000 open
/// connections.
const MAX_GROWTH_KIB: u64 = 32 << 10;

/// A `synod serve` process, killed on drop.
struct Server {
    process: Child,
    addr: SocketAddr,
    /// The number of sockets that the node has open without any connection.
    own_sockets: usize,
    _data: TempDir,
}

impl Server {
    /// Starts a node, under `launcher` (such as `prlimit`) if that is not empty.
    fn start(launcher: &[&str]) -> Self {
        let data = tempfile::tempdir().unwrap();
        let words = launcher.iter().copied().chain([env!("CARGO_BIN_EXE_synod"), "serve", "--new", "--id", "1"]);
        let words: Vec<&str> = words.collect();
        let mut process = Command::new(words[0])
            .args(&words[1..])
            .args(["--listen", "127.0.0.1:0", "--member", "1=127.0.0.1:1", "--data"])
            .arg(data.path())
            .env("RUST_LOG", "info")
            .stdin(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(process.stderr.take().unwrap()).lines();
        let addr = loop {
            let line = lines.next().expect("the node ended before it listened").unwrap();
            if let Some((_, addr)) = line.split_once("listens on ") {
                // The line is JSON, because stderr is not a terminal.
                break addr.split(' ').next().unwrap_or(addr).parse().unwrap();
            }
        };
        // Drain stderr, or the node would eventually block on its diagnostic log.
        thread::spawn(move || lines.for_each(drop));
        let own_sockets = sockets(&process);
        Self { process, addr, own_sockets, _data: data }
    }

    fn connect(&self) -> Client {
        connect(self.addr).unwrap()
    }

    /// Puts a key, retrying until the node is the leader.
    fn put(&self, key: &str) {
        let mut writer = self.connect();
        wait_until("a leader", || {
            writer.stream.write_all(&method("kv.put", &[key, "new"])).unwrap();
            writer.receive().unwrap().unwrap();
            !writer.last.contains("<fault>")
        });
    }

    /// A client that waits for a change of keys with this prefix.
    fn watch(&self, prefix: &str) -> Client {
        let mut client = self.connect();
        let since = "<string></string>";
        client.stream.write_all(&method("kv.watch", &[prefix, since, "<int>50000</int>"])).unwrap();
        client
    }

    /// A field of `/proc/PID/status` in KiB: `VmRSS` is the current resident size, `VmHWM` its peak.
    fn status_kib(&self, field: &str) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.process.id())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
        line.trim_start_matches(':').trim().trim_end_matches(" kB").parse().unwrap()
    }

    /// The number of open connections.
    fn connections(&self) -> usize {
        sockets(&self.process) - self.own_sockets
    }

    fn threads(&self) -> usize {
        fs::read_dir(format!("/proc/{}/task", self.process.id())).unwrap().count()
    }

    fn terminate(&self) {
        let status = Command::new("kill").args(["-TERM", &self.process.id().to_string()]).status().unwrap();
        assert!(status.success());
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may already have exited after SIGTERM.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn sockets(process: &Child) -> usize {
    let descriptors = fs::read_dir(format!("/proc/{}/fd", process.id())).unwrap();
    // A descriptor that was closed after the listing has no symlink to read.
    let links = descriptors.filter_map(|entry| fs::read_link(entry.unwrap().path()).ok());
    links.filter(|link| link.to_string_lossy().starts_with("socket:")).count()
}

fn connect(addr: SocketAddr) -> io::Result<Client> {
    let stream = TcpStream::connect(addr)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(MAX_WAIT))?;
    stream.set_write_timeout(Some(MAX_WAIT))?;
    Ok(Client { stream, ahead: Vec::new(), last: String::new() })
}

fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let end = Instant::now() + MAX_WAIT;
    while !holds() {
        assert!(Instant::now() < end, "waited in vain for {what}");
        thread::sleep(Duration::from_millis(5));
    }
}

struct Client {
    stream: TcpStream,
    /// Bytes received but not yet consumed.
    ahead: Vec<u8>,
    /// The last response.
    last: String,
}

impl Client {
    /// Reads the next response and returns its status line and headers; `None` if the connection ends before its first
    /// byte.
    fn receive(&mut self) -> io::Result<Option<String>> {
        let mut length = None;
        loop {
            if length.is_none()
                && let Some(end) = self.ahead.windows(4).position(|four| four == b"\r\n\r\n")
            {
                let head = String::from_utf8_lossy(&self.ahead[..end]).into_owned();
                let body = head.lines().find_map(|line| line.strip_prefix("Content-Length: "));
                length = Some((end + 4 + body.map_or(0, |body| body.parse::<usize>().unwrap()), head));
            }
            match &length {
                Some((whole, head)) if self.ahead.len() >= *whole => {
                    self.last = String::from_utf8_lossy(&self.ahead[..*whole]).into_owned();
                    self.ahead.drain(..whole);
                    return Ok(Some(head.clone()));
                }
                _ => {}
            }
            let mut piece = [0; 4096];
            match self.stream.read(&mut piece)? {
                0 if self.ahead.is_empty() => return Ok(None),
                0 => return Err(io::Error::other("the answer is cut off")),
                count => self.ahead.extend_from_slice(&piece[..count]),
            }
        }
    }

    fn call(&mut self) -> io::Result<Option<String>> {
        self.stream.write_all(&call())?;
        self.receive()
    }

    /// Makes a call and asserts HTTP status 200.
    fn assert_served(&mut self) {
        let head = self.call().unwrap().expect("an answer");
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
    }
}

/// A call to an unknown method, to which every node responds with a fault.
fn call() -> Vec<u8> {
    post("", b"<?xml version=\"1.0\"?><methodCall><methodName>no.such.method</methodName></methodCall>")
}

fn post(headers: &str, body: &[u8]) -> Vec<u8> {
    let head = format!("POST /RPC2 HTTP/1.1\r\nHost: localhost\r\n{headers}Content-Length: {}\r\n\r\n", body.len());
    [head.as_bytes(), body].concat()
}

fn zip_bomb() -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    let zeros = vec![0; MIB];
    (0..64).for_each(|_| encoder.write_all(&zeros).unwrap());
    post("Content-Encoding: gzip\r\n", &encoder.finish().unwrap())
}

/// A hostile request.
struct Attack {
    what: &'static str,
    begin: Vec<u8>,
    /// Bytes sent `times` times after `begin`.
    more: Vec<u8>,
    times: usize,
    /// The expected HTTP status.
    status: &'static str,
}

fn attack(what: &'static str, begin: impl Into<Vec<u8>>, more: (Vec<u8>, usize), status: &'static str) -> Attack {
    Attack { what, begin: begin.into(), more: more.0, times: more.1, status }
}

impl Attack {
    fn run(&self, addr: SocketAddr) {
        let mut client = connect(addr).unwrap();
        client.stream.write_all(&self.begin).unwrap();
        for _ in 0..self.times {
            // The server may reject the request before all of it is sent.
            if client.stream.write_all(&self.more).is_err() {
                break;
            }
        }
        match client.receive() {
            Ok(head) => {
                let head = head.unwrap_or_else(|| panic!("{}: no answer", self.what));
                assert_eq!(head.split(' ').nth(1), Some(self.status), "{}: {head}", self.what);
            }
            // A client that keeps sending after the server has stopped reading may get a reset instead of the response.
            Err(error) => assert_eq!(error.kind(), io::ErrorKind::ConnectionReset, "{}: {error}", self.what),
        }
    }
}

#[test]
fn hostile_clients_cause_bounded_memory_growth() {
    let server = Server::start(&[]);
    let addr = server.addr;
    server.connect().assert_served();
    let before = server.status_kib("VmRSS");

    let head = "POST /RPC2 HTTP/1.1\r\nHost: localhost\r\n";
    let chunked = format!("{head}Transfer-Encoding: chunked\r\n\r\n");
    let chunk = [b"100000\r\n".as_slice(), &vec![b'x'; MIB], b"\r\n"].concat();
    let set = [
        attack("a line of 64 MB", "GET /", (vec![b'a'; MIB], 64), "431"),
        attack("a header of 64 MB", format!("{head}X: "), (vec![b'a'; MIB], 64), "431"),
        attack("10,000 headers", head, (b"a: b\r\n".repeat(10_000), 1), "431"),
        attack(
            "10 TB announced",
            format!("{head}Content-Length: 10000000000000\r\n\r\n"),
            (vec![b'x'; MIB], 16),
            "413",
        ),
        attack("2^64 announced", format!("{head}Content-Length: 18446744073709551616\r\n\r\n"), (vec![], 0), "413"),
        attack("a chunk line without end", chunked.clone(), (vec![b'1'; MIB], 64), "400"),
        attack("a chunk of 1 GB", format!("{chunked}40000000\r\n"), (vec![b'x'; MIB], 16), "413"),
        attack("chunks without end", chunked.clone(), (chunk, 64), "413"),
        attack("trailers without end", format!("{chunked}0\r\n"), (b"a: b\r\n".repeat(100_000), 16), "400"),
        attack("a bomb", zip_bomb(), (vec![], 0), "413"),
        attack("noise", (0..=255).collect::<Vec<u8>>(), (vec![0x16; MIB], 4), "400"),
    ];
    thread::scope(|scope| {
        for attack in &set {
            scope.spawn(move || (0..4).for_each(|_| attack.run(addr)));
        }
    });

    // Pipelined calls: one client never reads the responses, and the other does.
    let many = call().repeat(10_000);
    let mut deaf = server.connect();
    deaf.stream.set_write_timeout(Some(Duration::from_millis(500))).unwrap();
    let _ = deaf.stream.write_all(&many);
    let mut patient = server.connect();
    let mut writer = patient.stream.try_clone().unwrap();
    thread::scope(|scope| {
        scope.spawn(move || writer.write_all(&many).unwrap());
        for _ in 0..10_000 {
            assert!(patient.receive().unwrap().unwrap().starts_with("HTTP/1.1 200"));
        }
    });

    let most = server.status_kib("VmHWM");
    eprintln!("{before} KiB before, {most} KiB at most");
    assert!(most - before < MAX_GROWTH_KIB, "grew by {} KiB", most - before);

    // 1000 clients that send part of a request and then stall.
    let half: Vec<Client> = (0..1_000)
        .map(|_| {
            let mut client = server.connect();
            client.stream.write_all(head.as_bytes()).unwrap();
            client
        })
        .collect();
    wait_until("a thousand connections", || server.connections() >= 1_000);
    server.connect().assert_served();

    let more = server.status_kib("VmHWM") - most;
    eprintln!("{more} KiB for a thousand connections");
    assert!(more < MAX_GROWTH_KIB, "{more} KiB for a thousand connections");
    drop((half, deaf, patient));
    wait_until("the connections to end", || server.connections() == 0);
    server.connect().assert_served();
}

/// A call of a method with parameters in XML.
fn method(name: &str, params: &[&str]) -> Vec<u8> {
    let params: String = params.iter().map(|value| format!("<param><value>{value}</value></param>")).collect();
    let call = format!("<methodCall><methodName>{name}</methodName><params>{params}</params></methodCall>");
    post("", call.as_bytes())
}

#[test]
fn memory_use_drops_after_a_burst_of_large_invalid_calls() {
    let server = Server::start(&[]);
    server.put("ready");
    let before = server.status_kib("RssAnon");
    let structs = "<value><struct><member><name>a</name><value>b</value></member></struct></value>".repeat(30_000);
    let burst = |name, value: &str| {
        let request = &method(name, &[value]);
        thread::scope(|scope| {
            for mut client in (0..32).map(|_| server.connect()) {
                scope.spawn(move || {
                    client.stream.write_all(request).unwrap();
                    client.receive().unwrap().unwrap();
                    assert!(client.last.contains("<fault>"), "{}", client.last);
                });
            }
        });
    };
    burst("propose", &"x".repeat(3 * MIB));
    burst("propose", &format!("{}<", "x".repeat(3 * MIB)));
    wait_until("the node to shrink", || server.status_kib("RssAnon") < before + MAX_GROWTH_KIB);

    for name in ["propose", "system.multicall"] {
        burst(name, &format!("<array><data>{structs}</data></array>"));
    }
    // In the worst case, each of the allocator's two arenas has held all raw requests plus one decoded request.
    let peak = server.status_kib("VmHWM") - before;
    assert!(peak < (2 * (32 * 4 + 35)) << 10, "{peak} KiB");
}

#[test]
fn watches_hold_no_thread_and_wake_only_on_matching_changes() {
    let server = Server::start(&[]);
    server.put("other");
    let idle: Vec<Client> = (0..400).map(|_| server.connect()).collect();
    let mut concerned: Vec<Client> = (0..200).map(|_| server.watch("red")).collect();
    let mut others: Vec<Client> = (0..200).map(|_| server.watch("blue")).collect();
    wait_until("all connections", || server.connections() == 800);
    // A worker thread stays alive for some seconds after its last call.
    wait_until("the threads to go", || server.threads() < 40);
    server.put("red rose");
    for client in &mut concerned {
        client.receive().unwrap().unwrap();
        assert!(client.last.contains("red rose"), "{}", client.last);
    }
    for client in &mut others {
        client.stream.set_nonblocking(true).unwrap();
        assert_eq!(client.stream.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
    }
    drop(idle);
}

/// Idle connections do not lock out active clients.
#[test]
fn with_few_descriptors_every_call_is_served() {
    let server = Server::start(&["prlimit", "--nofile=64"]);
    let crowd: Vec<Client> = (0..300).map(|_| server.connect()).collect();
    for _ in 0..20 {
        server.connect().assert_served();
    }
    drop(crowd);
    server.connect().assert_served();
}

/// Pending watches return early, and their clients can repeat them.
#[test]
fn with_few_descriptors_watches_return_early_for_new_connections() {
    let server = Server::start(&["prlimit", "--nofile=64"]);
    server.put("other");
    let mut waiting: Vec<Client> = Vec::new();
    for _ in 0..100 {
        waiting.push(server.watch("red"));
        server.connect().assert_served();
    }
    let first = &mut waiting[0];
    let head = first.receive().unwrap().expect("an early answer");
    assert!(head.starts_with("HTTP/1.1 200") && head.contains("Connection: close"), "{head}");
    assert!(first.last.contains("events") && !first.last.contains("<fault>"), "{}", first.last);
    assert!(first.receive().unwrap().is_none(), "nothing follows the last answer");
}

#[test]
fn the_soft_descriptor_limit_is_raised() {
    let server = Server::start(&["prlimit", "--nofile=64:512"]);
    let mut crowd: Vec<Client> = (0..300).map(|_| server.connect()).collect();
    crowd.iter_mut().for_each(Client::assert_served);
}

#[test]
fn sigterm_resets_no_connection() {
    for _ in 0..5 {
        let mut server = Server::start(&[]);
        let (addr, calls) = (server.addr, AtomicUsize::new(0));
        thread::scope(|scope| {
            let clients: Vec<_> = (0..32)
                .map(|_| {
                    let calls = &calls;
                    // Connect before the shutdown, during which the node may refuse new connections.
                    let mut client = connect(addr).unwrap();
                    // Returns whether the server announced the close.
                    scope.spawn(move || -> io::Result<bool> {
                        loop {
                            let Some(head) = client.call()? else { return Ok(false) };
                            assert!(head.starts_with("HTTP/1.1 200"), "{head}");
                            calls.fetch_add(1, Ordering::Relaxed);
                            if head.contains("Connection: close") {
                                assert!(client.receive()?.is_none(), "nothing follows the last answer");
                                return Ok(true);
                            }
                        }
                    })
                })
                .collect();
            wait_for_count("load", 2_001, || calls.load(Ordering::Relaxed));
            server.terminate();
            let ends: Vec<_> = clients.into_iter().map(|client| client.join().unwrap()).collect();
            for end in &ends {
                assert!(end.is_ok(), "{end:?}");
            }
            let announced = ends.iter().filter(|end| matches!(end, Ok(true))).count();
            eprintln!("{} calls, {announced} of {} ends announced", calls.load(Ordering::Relaxed), ends.len());
        });
        assert!(server.process.wait().unwrap().success());
    }
}
