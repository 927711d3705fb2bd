//! Networking and storage for one server. This file is complete; your work is in paxos.rs.

#![allow(dead_code, reason = "some helpers are unused until you add your code")]

mod paxos;
mod value;

use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::{Mutex, mpsc};
use std::time::Duration;
use std::{env, fs, thread};

use paxos::Paxos;
use value::Value;

const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The calls to all servers of the cluster.
pub struct Network(Vec<String>);

impl Network {
    pub fn size(&self) -> usize {
        self.0.len()
    }

    /// Calls all servers at once, this one too, and yields their responses as they arrive.
    ///
    /// A failed call yields `{ok: false}`. You may stop reading at any time; the other calls go on.
    pub fn broadcast(&self, method: &str, arguments: &[&Value]) -> mpsc::IntoIter<Value> {
        let params: String = arguments.iter().map(|value| format!("<param>{}</param>", value.to_xml())).collect();
        let body = format!("<methodCall><methodName>{method}</methodName><params>{params}</params></methodCall>");
        let (sender, answers) = mpsc::channel();
        for address in self.0.clone() {
            let (sender, body) = (sender.clone(), body.clone());
            thread::spawn(move || sender.send(call(&address, &body).unwrap_or(Value::ok(false))));
        }
        answers.into_iter()
    }
}

/// Values by name that outlive the process.
pub struct Disk(PathBuf);

impl Disk {
    /// `Nil` if nothing is saved under this name.
    pub fn load(&self, name: &str) -> Value {
        Value::all_in(&fs::read_to_string(self.path(name)).unwrap_or_default()).pop().unwrap_or(Value::Nil)
    }

    /// A killed process leaves the old value or the new one. To survive a power cut, too, it would need `sync_all`.
    pub fn save(&self, name: &str, value: &Value) {
        let new = self.0.join("new");
        fs::write(&new, value.to_xml()).and_then(|()| fs::rename(new, self.path(name))).expect("cannot save");
    }

    /// Appends a line to agreed.txt.
    pub fn write_agreed(&self, instance: &Value, value: &Value) {
        let file = fs::File::options().create(true).append(true).open(self.0.join("agreed.txt"));
        file.and_then(|mut file| file.write_all(format!("{instance}: {value}\n").as_bytes())).expect("cannot write");
    }

    pub fn clear(&self) {
        for path in fs::read_dir(&self.0).into_iter().flatten().flatten().map(|entry| entry.path()) {
            if path.ends_with("agreed.txt") || path.extension().is_some_and(|extension| extension == "saved") {
                fs::remove_file(path).expect("cannot delete");
            }
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name.bytes().map(|byte| format!("{byte:02x}")).collect::<String>() + ".saved")
    }
}

/// A random number from 0 to `bound - 1`.
pub fn random_below(bound: u64) -> u64 {
    RandomState::new().hash_one(()) % bound
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, me, port, addresses, directory] = &env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: server ID PORT HOST:PORT,HOST:PORT,... DIRECTORY".into());
    };
    fs::create_dir_all(directory)?;
    let network = Network(addresses.split(',').map(String::from).collect());
    let paxos = &Paxos { me: me.parse()?, network, disk: Mutex::new(Disk(directory.into())) };
    let listener = TcpListener::bind(("127.0.0.1", port.parse()?))?;
    // Each call has its own thread, so a server responds while it proposes.
    thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            scope.spawn(move || answer(paxos, &stream));
        }
    });
    Ok(())
}

fn answer(paxos: &Paxos, stream: &TcpStream) -> io::Result<()> {
    let body = read_http(stream)?;
    let method = body.split_once("<methodName>").and_then(|(_, rest)| rest.split('<').next()).unwrap_or_default();
    let result = match (method, &Value::all_in(&body)[..]) {
        ("propose", [value, instance]) => paxos.propose(value, instance),
        ("prepare", [ballot, instance]) => paxos.prepare(ballot, instance),
        ("accept", [ballot, value, instance]) => paxos.accept(ballot, value, instance),
        ("commit", [value, instance]) => paxos.commit(value, instance),
        ("decided", [instance]) => paxos.decided(instance),
        ("learn", [instance]) => paxos.learn(instance),
        ("reset", []) => paxos.reset(),
        _ => return write_http(stream, "HTTP/1.0 400 Unknown method or wrong number of arguments", ""),
    };
    let body = format!("<methodResponse><params><param>{}</param></params></methodResponse>", result.to_xml());
    write_http(stream, "HTTP/1.0 200 OK", &body)
}

fn call(address: &str, body: &str) -> Option<Value> {
    let stream = TcpStream::connect(address).ok()?;
    write_http(&stream, &format!("POST /RPC2 HTTP/1.0\r\nHost: {address}"), body).ok()?;
    Value::all_in(&read_http(&stream).ok()?).pop()
}

fn write_http(mut stream: &TcpStream, start: &str, body: &str) -> io::Result<()> {
    let length = body.len();
    stream.write_all(format!("{start}\r\nContent-Type: text/xml\r\nContent-Length: {length}\r\n\r\n{body}").as_bytes())
}

/// The body of a request or a response.
fn read_http(stream: &TcpStream) -> io::Result<String> {
    stream.set_read_timeout(Some(CALL_TIMEOUT))?;
    let (mut reader, mut length) = (BufReader::new(stream), 0);
    for line in reader.by_ref().lines() {
        let line = line?.to_ascii_lowercase();
        if line.is_empty() {
            break;
        } else if let Some(number) = line.strip_prefix("content-length:") {
            length = number.trim().parse().map_err(io::Error::other)?;
        }
    }
    io::read_to_string(reader.take(length))
}
