//! The program in Python: one process of `driver.py`.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::thread;

use parking_lot::Mutex;
use serde_json::json;
use synod_testkit::root;

use super::{Control, Driver, Report, Settings, Signal};
use crate::support::process::Process;

pub(super) struct Python {
    process: Arc<Mutex<Process>>,
    /// Indexed by the task's number.
    tasks: Arc<Mutex<Vec<Sender<Report>>>>,
}

impl Python {
    pub(super) fn new(settings: &Settings, user: &str) -> Self {
        let Settings { addresses, tls_ca, secret, deadline, bug, .. } = settings;
        let timeout = deadline.as_secs();
        let options =
            json!({ "addresses": addresses, "ca": tls_ca, "user": user, "secret": secret, "timeout": timeout });
        let mut command = Command::new("python3");
        command.args(["-S", "-B"]).arg(root().join("tests/conformance/programs/driver.py"));
        command.arg(options.to_string()).args(bug).env("PYTHONPATH", root().join("client/python"));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("python3 is on the PATH");
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let python = Self { process: Arc::new(Process(child).into()), tasks: Arc::default() };
        let tasks = python.tasks.clone();
        thread::spawn(move || {
            for line in stdout.lines().map_while(Result::ok) {
                let (task, report): (usize, Report) = serde_json::from_str(&line).unwrap();
                _ = tasks.lock()[task].send(report);
            }
            tasks.lock().clear();
        });
        python
    }
}

impl Driver for Python {
    fn start(&self, command: &str, reports: Sender<Report>) -> Control {
        let task = {
            let mut tasks = self.tasks.lock();
            tasks.push(reports);
            tasks.len() - 1
        };
        let process = self.process.clone();
        let send = move |line: &str| writeln!(process.lock().0.stdin.as_ref().unwrap(), "{task} {line}").unwrap();
        send(command);
        Box::new(move |signal| match signal {
            Signal::Leave => send("leave"),
            Signal::Cancel => send("cancel"),
        })
    }
}
