//! Drafts a lab file from a running server's method names, without changing server state.

use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

use synod_xmlrpc::Value;

use crate::labs::paxos::dialect::SAMPLES;
use crate::wire::message::{DEFAULT_PATH, Endpoint, Payload, Request};
use crate::wire::pattern::Reply;

const TIMEOUT: Duration = Duration::from_secs(10);
/// The prefix of the synthetic fault for a response that is not XML-RPC.
const NO_XML_RPC: &str = "HTTP status";

/// The lab file keys that name a method. Each key has a list of words that such a method's name usually contains, the
/// most likely first.
const WORDS: [(&str, &[&str]); 7] = [
    ("prepare", &["prepare", "phase1", "promise"]),
    ("accept", &["accept", "phase2"]),
    ("propose", &["propose", "submit", "request"]),
    ("read", &["decided", "read", "chosen", "get"]),
    ("commit", &["commit", "decide", "learn", "update", "write", "announce"]),
    ("learn", &["learn", "catch"]),
    ("reset", &["reset", "restart", "clear", "wipe"]),
];

/// The text of a lab file for the servers at these URLs.
pub(super) fn lab_file(urls: &[String]) -> Result<String, String> {
    let servers = urls.iter().map(|url| Server::reach(url)).collect::<Result<Vec<_>, _>>()?;
    let first = servers.first().ok_or("expected a server address, such as localhost:8001")?;
    let mut text = dialect(first.methods()?);
    if first.path != DEFAULT_PATH {
        text += &format!("path = {:?}\n", first.path);
    }
    text += &super::rubric(&[]);
    let start = "start = \"python3 server.py {id} {port} {peers}\"";
    let table = if [3, 5].contains(&servers.len()) {
        let addresses: Vec<_> = servers.iter().map(|server| server.address.to_string()).collect();
        format!(
            "addresses = {addresses:?}\n# Most cases need servers that the grader starts. Replace the addresses \
             with:\n# count = {}\n# {start}",
            servers.len()
        )
    } else {
        format!("count = 3\n{start} # write your command here")
    };
    Ok(format!("{text}\n[servers]\n{table}\n"))
}

/// The keys of the closest sample dialect, with these method names substituted.
fn dialect(mut methods: Vec<String>) -> String {
    let has = |name: &str| methods.iter().any(|method| method == name);
    if has("synod.version") {
        return "dialect = \"synod\"\n".to_owned();
    }
    let [(_, course), (_, textbook), _] = SAMPLES;
    let sample = if has("decided") { textbook } else { course };
    let mut text =
        "# The method names come from the server. The arguments, responses, ballot format and file name\n# are \
         guesses: check them, or infer them from a run with 'synod grade init --start'.\n"
            .to_owned();
    let line = |key| sample.lines().find(|line| line.starts_with(key));
    methods.retain(|method| !method.starts_with("system.") && encode("/", method).is_some());
    methods.sort_by_key(String::len);
    for (key, words) in WORDS {
        let found = words.iter().find_map(|word| methods.iter().position(|name| name.to_lowercase().contains(word)));
        text += &match (found.map(|at| methods.remove(at)), line(key)) {
            (Some(method), _) if key == "learn" => format!("learn = \"{method}\"\n"),
            (Some(method), Some(line)) if line.contains("file =") => {
                format!("read = {{ call = \"{method}()\", yes = \"value\" }}\n")
            }
            (Some(method), Some(line)) => {
                let old = line.split(['"', '(']).nth(1).unwrap_or_default();
                line.replacen(&format!("\"{old}("), &format!("\"{method}("), 1) + "\n"
            }
            (None, Some(line)) if ["commit", "learn", "reset"].contains(&key) => format!("# {line}\n"),
            (None, Some(line)) => format!("{line} # method not found\n"),
            (_, None) => String::new(),
        };
    }
    text += &format!("{} # int, float, pair or string\n", line("ballots").unwrap_or_default());
    if !methods.is_empty() {
        text += &format!("# Other methods of the server: {}\n", methods.join(", "));
    }
    text
}

/// A call without arguments.
fn encode(path: &str, method: &str) -> Option<Request> {
    Endpoint { path: Some(path.to_owned()), ..Endpoint::default() }.encode(&Payload::call(method, Vec::new()))
}

struct Server {
    address: SocketAddr,
    path: String,
}

impl Server {
    fn reach(url: &str) -> Result<Self, String> {
        let rest = url.strip_prefix("http://").unwrap_or(url);
        let (host, path) =
            rest.find('/').map_or_else(|| (rest, DEFAULT_PATH.to_owned()), |at| (&rest[..at], rest[at..].to_owned()));
        let mut why = format!("invalid address '{url}'; expected HOST:PORT or http://HOST:PORT/PATH");
        for address in host.to_socket_addrs().into_iter().flatten() {
            let server = Self { address, path: path.clone() };
            match server.call("system.listMethods") {
                Ok(_) => return Ok(server),
                Err(error) => why = error,
            }
        }
        Err(why)
    }

    fn methods(&self) -> Result<Vec<String>, String> {
        if let Ok(Value::Array(names)) = &self.call("system.listMethods")? {
            return Ok(names
                .iter()
                .filter_map(|name| if let Value::String(name) = name { Some(name.clone()) } else { None })
                .collect());
        }
        // A call with missing arguments fails differently from a call to an unknown method. Reset is not probed,
        // because it needs no arguments.
        let failure =
            |name: &str| self.call(name).map(|reply| reply.err().map(|fault| fault.string.replace(name, ""))).ok();
        let unknown = failure("no_such_method");
        let names = WORDS.iter().filter(|(key, _)| !["reset", "learn"].contains(key)).flat_map(|(_, words)| *words);
        let found: Vec<_> = names.filter(|name| failure(name) != unknown).map(|name| (*name).to_owned()).collect();
        match unknown.flatten().filter(|why| found.is_empty() && why.starts_with(NO_XML_RPC)) {
            Some(why) => {
                let Self { address, path } = self;
                Err(format!(
                    "{address} returns {why} for every call to {path}; specify the path as http://HOST:PORT/PATH"
                ))
            }
            None => Ok(found),
        }
    }

    fn call(&self, method: &str) -> Result<Reply, String> {
        let Self { address, path } = self;
        let request = encode(path, method).ok_or("cannot encode the call")?;
        let response = request
            .send(*address, TIMEOUT)
            .map_err(|error| format!("cannot reach {address}: {error}; start the servers first"))?;
        // Some libraries respond to an unknown method with an HTTP error instead of a fault.
        let fault = synod_xmlrpc::Fault { code: 0, string: format!("{NO_XML_RPC} {}", response.status) };
        Ok(response.reply().unwrap_or(Err(fault)))
    }
}

#[cfg(test)]
mod tests {
    use crate::labs::paxos::dialect::{Dialect, Read};

    #[test]
    fn methods_are_recognised_by_their_names() {
        let names =
            ["Paxos.onAccept", "Paxos.onPrepare", "submitValue", "getValue", "update_file", "system.listMethods"];
        let dialect =
            Dialect::new(None, super::dialect(names.map(String::from).into()).parse().unwrap(), Default::default())
                .unwrap();
        let Read::Method(read) = dialect.read else { panic!("reads a file") };
        let found =
            [dialect.accept.call, dialect.prepare.call, dialect.propose.call, read.call, dialect.commit.unwrap()];
        assert_eq!(found.map(|call| call.name), names[..5]);
        assert!(dialect.reset.is_none());
    }
}
