//! Networking and storage for one server. This file is complete; your work is in paxos.rs.

#![allow(dead_code, reason = "some helpers are unused until you add your code")]

mod paxos;
mod value;

use std::error::Error;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::{Mutex, mpsc};
use std::time::Duration;
use std::{env, fs, thread};

use paxos::Paxos;
use tiny_http::{Header, Request, Response, Server};
use value::{Value, elements};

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

fn main() -> Result<(), Box<dyn Error + Send + Sync>> {
    let [_, me, port, addresses, directory] = &env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: server ID PORT HOST:PORT,HOST:PORT,... DIRECTORY".into());
    };
    fs::create_dir_all(directory)?;
    let network = Network(addresses.split(',').map(String::from).collect());
    let paxos = &Paxos { me: me.parse()?, network, disk: Mutex::new(Disk(directory.into())) };
    let server = Server::http(("127.0.0.1", port.parse()?))?;
    // Each call has its own thread, so a server responds while it proposes.
    thread::scope(|scope| {
        loop {
            let request = server.recv()?;
            scope.spawn(|| respond(paxos, request));
        }
    })
}

fn respond(paxos: &Paxos, mut request: Request) -> io::Result<()> {
    let body = io::read_to_string(request.as_reader())?;
    let (_, method) = elements(&body, |tag| tag == "methodName").pop().unwrap_or_default();
    let result = match (method.as_str(), &Value::all_in(&body)[..]) {
        ("propose", [value, instance]) => paxos.propose(value, instance),
        ("prepare", [ballot, instance]) => paxos.prepare(ballot, instance),
        ("accept", [ballot, value, instance]) => paxos.accept(ballot, value, instance),
        ("commit", [value, instance]) => paxos.commit(value, instance),
        ("decided", [instance]) => paxos.decided(instance),
        ("learn", [instance]) => paxos.learn(instance),
        ("reset", []) => paxos.reset(),
        _ => return request.respond(Response::from_string("unknown method or wrong arguments").with_status_code(400)),
    };
    let body = format!("<methodResponse><params><param>{}</param></params></methodResponse>", result.to_xml());
    request.respond(Response::from_string(body).with_header(Header::from_bytes("Content-Type", "text/xml").unwrap()))
}

fn call(address: &str, body: &str) -> Option<Value> {
    let request = ureq::post(format!("http://{address}/RPC2")).content_type("text/xml").config().proxy(None);
    // In a debug build, filling the default buffers would take longer than the call.
    let request = request.input_buffer_size(4096).output_buffer_size(4096);
    let response = request.timeout_global(Some(CALL_TIMEOUT)).build().send(body).ok()?;
    Value::all_in(&response.into_body().read_to_string().ok()?).pop()
}
