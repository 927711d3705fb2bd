//! Runs steps against one binary, and describes each response as JSON.
//!
//! Steps and recordings name the ports 8000 to 8009; the driver substitutes free ones. `<dir>` is the working directory.
//!
//! | action | what it does |
//! |---|---|
//! | `lab N` | starts a shell with `--output json`, and with it N lab nodes from port 8000 on |
//! | `ready PORT...` | waits until these nodes are ready and agree on the log; `lab` does that too |
//! | `shell COMMAND` | sends a command to that shell |
//! | `commands COMMAND` | lists the shell commands that this help command prints |
//! | `serve PORT ARGUMENTS` | starts `synod serve` on a port |
//! | `rpc PORT METHOD PARAMS` | calls a method with XML-RPC; the parameters are a JSON array |
//! | `v1 PORT METHOD PARAMS` | calls a method with JSON |
//! | `method PORT NAME` | requests a method's signatures |
//! | `get PORT PATH`, `post PORT PATH FORM`, `events PORT PATH` | sends an HTTP request |
//! | `metrics PORT`, `openapi PORT` | lists the metrics, or the operations of the OpenAPI document |
//! | `run [NAME=VALUE...] ARGUMENTS` | runs the binary; single quotes group words |
//! | `help [SUBCOMMAND...]` | lists the subcommands and options of `--help` |
//! | `write FILE TEXT`, `exists FILE` | writes a file, with `\n` for a line feed; checks for one |
//! | `python` | lists the public names of the Python client |

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::{env, fs, iter, thread};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use regex::{Captures, Regex};
use serde_json::{Value as Json, json};
use synod::xmlrpc::{self, Limits};
use tempfile::TempDir;

use super::pattern::{Variables, words};
use super::script::Step;
use super::surface;
use crate::support::http::{self, Events, Response};
use crate::support::nodes::{address_of, is_listening, is_ready, wait_until_settled};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::{MAX_WAIT, wait_for};

/// The changelog's upgrade steps: what a recorded step begins with, and the command that must now follow it.
const UPGRADE_STEPS: [(&str, &str); 4] = [
    ("serve 8000 --id 1 ", "run SYNOD_SECRET=$root init --connect 127.0.0.1:8000 --user root"),
    ("serve 8003 --id 3 ", "run init --connect 127.0.0.1:8003"),
    ("serve 8005 --id 1 ", "run SYNOD_SECRET=$root init --connect 127.0.0.1:8005 --user root --tls-ca certs/ca.pem"),
    ("serve 8007 --id 7 ", "run SYNOD_SECRET=$root init --connect 127.0.0.1:8007 --user root"),
];

const FIRST_PORT: u16 = 8000;
const PORT_COUNT: u16 = 10;

static NUMBER: LazyLock<Regex> = LazyLock::new(|| Regex::new("[0-9]+").unwrap());
static VARIABLE: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\$([a-z_]+)").unwrap());
/// Every number in a script or a recording that could be mistaken for a port.
static RECORDED_NUMBERS: LazyLock<BTreeSet<u16>> = LazyLock::new(|| {
    let entries = |dir: PathBuf| fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let dirs = ["recordings", "scripts"].into_iter().map(|dir| super::root().join(dir));
    let text = String::from_iter(dirs.flat_map(entries).map(|file| fs::read_to_string(file).unwrap()));
    NUMBER.find_iter(&text).filter_map(|number| number.as_str().parse().ok()).collect()
});

/// The version under test.
pub(super) struct Subject {
    pub(super) binary: PathBuf,
    /// The source file of the Python client.
    pub(super) python_client: PathBuf,
}

pub(super) struct Driver<'a> {
    subject: &'a Subject,
    pub(super) variables: Variables,
    servers: Vec<Process>,
    /// The lab's shell, and the lines of its stdout.
    shell: Option<(Process, Receiver<String>)>,
    ports: Ports,
    dir: TempDir,
}

impl Drop for Driver<'_> {
    /// Lets the shell stop its nodes before their directories are removed.
    fn drop(&mut self) {
        if let Some((mut shell, _)) = self.shell.take().filter(|_| !thread::panicking()) {
            drop(shell.0.stdin.take());
            shell.wait_exit();
        }
    }
}

impl<'a> Driver<'a> {
    pub(super) fn new(subject: &'a Subject) -> Self {
        // `renumber` cannot tell a port from another number, such as the 32600 of a fault code.
        let is_unambiguous = |ports: &Ports| ports.all().iter().all(|port| !RECORDED_NUMBERS.contains(port));
        let ports = iter::repeat_with(|| Ports::take(PORT_COUNT)).find(is_unambiguous).unwrap();
        let dir = TempDir::new().unwrap();
        Self { subject, variables: Variables::new(), servers: Vec::new(), shell: None, ports, dir }
    }

    /// Saves the response members that the step's `@save` directives name.
    pub(super) fn save(&mut self, step: &Step, answer: &Json) {
        for (name, pointer) in step.directives("save").filter_map(|arguments| arguments.split_once(' ')) {
            let member = pointer.rsplit('/').next().unwrap().to_owned();
            // A missing member is already reported as a mismatch of this step. Save a substitute, so that later steps
            // can still run.
            self.variables
                .insert(name.to_owned(), (member, answer.pointer(pointer).cloned().unwrap_or_else(|| json!(0))));
        }
    }

    /// Runs the [`UPGRADE_STEPS`] that belong after this step. The last release rejects them, and does not need them.
    pub(super) fn follow_up(&mut self, step: &Step) {
        for (_, command) in UPGRADE_STEPS.iter().filter(|(recorded, _)| step.action.starts_with(recorded)) {
            self.run(&Step::new(command));
        }
    }

    /// Runs a step. Its response has the same placeholders as the step.
    pub(super) fn run(&mut self, step: &Step) -> Json {
        let line = VARIABLE.replace_all(&step.line, |found: &Captures<'_>| match self.variables.get(&found[1]) {
            Some((_, Json::String(text))) => text.clone(),
            Some((_, value)) => value.to_string(),
            None => panic!("{}: no earlier step saves {}", step.line, &found[0]),
        });
        let answer = self.perform(&Step::new(&renumber(&line, FIRST_PORT, self.ports.first()))).to_string();
        let answer = answer.replace(self.dir.path().to_str().unwrap(), "<dir>");
        serde_json::from_str(&renumber(&answer, self.ports.first(), FIRST_PORT)).unwrap()
    }

    fn perform(&mut self, step: &Step) -> Json {
        let (verb, rest) = first_word(&step.action);
        match verb {
            "lab" => self.start_lab(rest),
            "ready" => wait_until_ready(rest.split(' ').map(|port| port.parse().unwrap())),
            "shell" => self.shell(rest),
            "commands" => {
                let answer = self.shell(rest);
                let rows = answer["lines"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(|line| line.as_str()?.strip_prefix("  "));
                json!({ "names": words(rows.map(|row| first_word(row).0).filter(|name| !name.is_empty())) })
            }
            "serve" => self.serve(rest),
            "run" => self.run_binary(rest, step.has("stdout")),
            "help" => surface::help(&Ran::run(&mut self.command(&format!("{rest} --help")), "").stdout),
            "write" => {
                let (file, text) = first_word(rest);
                fs::write(self.dir.path().join(file), text.replace("\\n", "\n")).unwrap();
                json!({})
            }
            "exists" => json!(self.dir.path().join(rest).exists()),
            "python" => surface::python(&self.subject.python_client),
            _ => request(verb, rest, step),
        }
    }

    /// The binary with these arguments, isolated from the user's configuration and state.
    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(&self.subject.binary);
        command.current_dir(self.dir.path()).env_clear().env("HOME", self.dir.path()).env("TMPDIR", self.dir.path());
        command.envs(env::var_os("PATH").map(|path| ("PATH", path)));
        let quoted = arguments.split('\'').enumerate();
        let mut words = quoted
            .flat_map(|(index, part)| if index % 2 == 1 { vec![part] } else { part.split_whitespace().collect() })
            .peekable();
        while let Some(assignment) = words.next_if(|word| word.starts_with("SYNOD_")) {
            command.envs(assignment.split_once('='));
        }
        command.args(words);
        command
    }

    fn start_lab(&mut self, nodes: &str) -> Json {
        let arguments =
            format!("--nodes {nodes} --base-port {} --data lab --output json --keep-going", self.ports.first());
        let mut command = self.command(&arguments);
        let mut shell =
            Process(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap());
        let stdout = BufReader::new(shell.0.stdout.take().unwrap());
        let (sender, lines) = channel();
        thread::spawn(move || stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        self.shell = Some((shell, lines));
        // The shell starts its nodes when a command needs them.
        self.shell("status");
        wait_until_ready((self.ports.first()..).take(nodes.parse().unwrap()))
    }

    fn shell(&mut self, command: &str) -> Json {
        let (shell, lines) = self.shell.as_mut().expect("a `lab` step comes first");
        // Ignore a failed write. If the shell has exited, the test fails on the missing response.
        _ = writeln!(shell.0.stdin.as_mut().unwrap(), "{command}");
        let response = lines.recv_timeout(MAX_WAIT);
        // A late response would be mistaken for that of the next command.
        assert_ne!(response, Err(RecvTimeoutError::Timeout), "shell {command}");
        response.ok().and_then(|line| output_object(&line)).unwrap_or_default()
    }

    fn serve(&mut self, rest: &str) -> Json {
        let (port, arguments) = first_word(rest);
        let port = port.parse().unwrap();
        let mut command =
            self.command(&format!("serve --listen {} {arguments} --until-stdin-closes", address_of(port)));
        let mut server =
            Process(command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
        wait_for("a node to listen or exit", || is_listening(port) || server.0.try_wait().unwrap().is_some());
        self.servers.push(server);
        json!({ "listening": is_listening(port) })
    }

    fn run_binary(&self, arguments: &str, with_stdout: bool) -> Json {
        let ran = Ran::run(&mut self.command(arguments), "");
        let mut answer = json!({ "exit_code": ran.code });
        let objects: Option<Vec<Json>> = ran.stdout.lines().map(output_object).collect();
        if with_stdout {
            answer["stdout"] = ran.stdout.lines().collect();
        } else if let Some(objects) = objects.filter(|objects| !objects.is_empty()) {
            answer["json"] = json!(objects);
        }
        answer
    }
}

fn wait_until_ready(ports: impl Iterator<Item = u16>) -> Json {
    match &ports.collect::<Vec<_>>()[..] {
        // A single node has no peer to agree with, and its status may need credentials.
        &[port] => wait_for("a node to be ready", || is_ready(port)),
        ports => wait_until_settled(ports),
    }
    json!({})
}

/// A line of JSON output. The text of `lines` is not compared, so `<table>` records that it includes a table.
fn output_object(line: &str) -> Option<Json> {
    let mut object: Json = serde_json::from_str(line).ok().filter(Json::is_object)?;
    if object["lines"]
        .as_array()
        .is_some_and(|lines| lines.iter().filter_map(Json::as_str).any(|line| line.starts_with('╞')))
    {
        object["<table>"] = json!(true);
    }
    Some(object)
}

/// Runs an action that sends an HTTP request to a node.
fn request(verb: &str, rest: &str, step: &Step) -> Json {
    let (port, rest) = first_word(rest);
    let port: u16 = port.parse().unwrap_or_else(|_| panic!("invalid step: {}", step.line));
    if !is_listening(port) {
        return json!({ "listening": false });
    }
    let (target, body) = first_word(rest);
    let credentials = step.directives("user").map(|user| format!("Authorization: Basic {}", STANDARD.encode(user)));
    let headers: Vec<String> = step.directives("header").map(str::to_owned).chain(credentials).collect();
    let headers: Vec<&str> = headers.iter().map(String::as_str).collect();
    match verb {
        "rpc" => call(port, target, body, &headers),
        "v1" => {
            let headers = [&["Content-Type: application/json"], &headers[..]].concat();
            let mut answer = describe(&http::post(port, &format!("/v1/{target}"), body, &headers));
            // Use the same member name as the `rpc` action, so that one script serves both.
            answer["result"] = answer.as_object_mut().unwrap().remove("body").unwrap_or_default();
            answer
        }
        "method" => {
            surface::signatures(&call(port, "system.methodSignature", &json!([target]).to_string(), &headers)["result"])
        }
        "get" => describe(&http::get(port, target, &headers)),
        "post" => describe(&http::post(port, target, body, &headers)),
        "events" => {
            let mut events = Events::open(port, target, &headers);
            let status = events.status();
            let first = (status == 200).then(|| serde_json::from_str::<Json>(&events.until(|_| true).data).ok());
            json!({ "status": status, "data": first })
        }
        "metrics" => surface::metrics(&http::get(port, "/metrics", &headers).body, |name| step.names("values", name)),
        "openapi" => surface::openapi(&describe(&http::get(port, "/v1/openapi.json", &headers))["body"]),
        _ => panic!("unknown action: {}", step.line),
    }
}

fn call(port: u16, method: &str, params: &str, headers: &[&str]) -> Json {
    let limits = Limits::default();
    let parsed =
        xmlrpc::from_json(params.as_bytes(), &limits).unwrap_or_else(|error| panic!("{method} {params}: {error}"));
    let xmlrpc::Value::Array(values) = &parsed else { panic!("{method} {params}: not an array") };
    let mut body = Vec::new();
    xmlrpc::to_call(method, values, &mut body).unwrap();
    let headers = [&["Content-Type: text/xml"], headers].concat();
    let response = http::post(port, "/RPC2", str::from_utf8(&body).unwrap(), &headers);
    let mut answer = match xmlrpc::from_response::<xmlrpc::Value>(response.body.as_bytes(), &limits) {
        Ok(Ok(value)) => json!({ "result": serde_json::from_slice::<Json>(&xmlrpc::to_json(&value)).unwrap() }),
        Ok(Err(fault)) => json!({ "fault": fault.code }),
        Err(_) => describe(&response),
    };
    // JSON does not distinguish `<i8>` from `<int>`, but old clients do.
    if response.body.contains("<i8>") {
        answer["i8"] = json!(true);
    }
    answer
}

/// The status, the headers that programs act on, and the body if it is JSON.
fn describe(response: &Response) -> Json {
    let mut answer = json!({ "status": response.status });
    for name in ["Content-Type", "Location", "Allow", "WWW-Authenticate"] {
        if let Some(value) = response.header(name) {
            answer[name] = json!(value);
        }
    }
    if let Ok(body) = serde_json::from_str(&response.body) {
        answer["body"] = body;
    }
    answer
}

/// Maps each port number in `text` from the range that starts at `from` to the range that starts at `to`.
fn renumber(text: &str, from: u16, to: u16) -> String {
    let port = |found: &Captures<'_>| match found[0].parse::<u16>() {
        Ok(port) if (from..from + PORT_COUNT).contains(&port) && !found[0].starts_with('0') => {
            (port - from + to).to_string()
        }
        _ => found[0].to_owned(),
    };
    NUMBER.replace_all(text, port).into_owned()
}

fn first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

#[test]
fn fault_codes_are_never_used_as_ports() {
    assert!([32600, 32601, 32602].iter().all(|code| RECORDED_NUMBERS.contains(code)));
    assert_eq!(renumber("-32600", 32600, FIRST_PORT), "-8000", "the reason for excluding them");
}
