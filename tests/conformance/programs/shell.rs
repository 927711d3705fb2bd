//! The program as a script: one long-running shell makes the calls in turn, and each lock or watch is a subcommand.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Sender, channel};
use std::thread;

use parking_lot::Mutex;
use serde_json::Value as Json;

use super::{Control, Driver, Failure, Kind, Report, Settings, Signal};
use crate::support::process::Process;
use crate::support::shell::Shell;

/// The program under a lock. It reports its token, and ends after a line of input.
const HOLD: &str = r#"echo "{\"entered\": $SYNOD_LOCK_TOKEN}"; read -r line"#;

pub(super) struct Shells {
    settings: Settings,
    user: String,
    session: Mutex<Option<Running>>,
}

impl Shells {
    pub(super) fn new(settings: &Settings, user: &str) -> Self {
        Self { settings: settings.clone(), user: user.to_owned(), session: Mutex::default() }
    }

    fn command(&self) -> Command {
        let Settings { addresses, tls_ca, secret, .. } = &self.settings;
        let mut command = Shell::bare().into_command();
        command.args(["--output", "json", "--connect", &addresses.join(","), "--user", &self.user]);
        command.env("SYNOD_SECRET", secret).envs(tls_ca.iter().map(|file| ("SYNOD_TLS_CA", file)));
        command
    }

    fn run_in_session(&self, line: &str, reports: Sender<Report>) -> Control {
        let mut session = self.session.lock();
        let session = session.get_or_insert_with(|| {
            let mut command = self.command();
            command.arg("--keep-going");
            Running::spawn(command)
        });
        _ = session.tasks.send(reports);
        session.write_line(line);
        Box::new(|_| unreachable!("only locks and watches take signals"))
    }
}

impl Driver for Shells {
    fn start(&self, line: &str, reports: Sender<Report>) -> Control {
        let mut command = self.command();
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["lock", name, ttl, ref wait @ ..] => {
                let wait = wait.iter().flat_map(|wait| ["--wait", wait, "--exit-code", "75"]);
                command.args(["lock", name, ttl]).args(wait).args(["--", "sh", "-c", HOLD])
            }
            ["watch", key, revision, ref wait @ ..] => {
                command.args(["watch", key]).args(wait).args(["since", revision])
            }
            ["put-stale", key] => {
                command.args(["put", key, "stale"]).env("SYNOD_LOCK", key).env("SYNOD_LOCK_TOKEN", "1")
            }
            ["lock-briefly", name] => return self.run_in_session(&format!("lock {name} 60 -- true"), reports),
            _ => return self.run_in_session(line, reports),
        };
        let running = Running::spawn(command);
        _ = running.tasks.send(reports);
        Box::new(move |signal| match signal {
            Signal::Leave => running.write_line(""),
            Signal::Cancel => running.process.signal("INT"),
        })
    }
}

struct Running {
    process: Process,
    /// The receivers of the commands' reports, in the order of the commands.
    tasks: Sender<Sender<Report>>,
}

impl Running {
    fn spawn(mut command: Command) -> Self {
        // With JSON output, a program under a lock writes to stderr.
        let (output, writer) = io::pipe().unwrap();
        command.stdin(Stdio::piped()).stdout(writer.try_clone().unwrap()).stderr(writer);
        let (tasks, queue) = channel::<Sender<Report>>();
        thread::spawn(move || {
            let parse =
                |line: String| serde_json::from_str::<Json>(&line).inspect_err(|_| eprintln!("shell: {line}")).ok();
            let mut lines = BufReader::new(output).lines().map_while(Result::ok).filter_map(parse);
            for task in queue {
                for line in lines.by_ref() {
                    _ = task.send(report(&line));
                    if line.get("exit_code").is_some() {
                        break;
                    }
                }
            }
        });
        Self { process: Process(command.spawn().unwrap()), tasks }
    }

    fn write_line(&self, line: &str) {
        // A shell that has exited has reported why.
        _ = writeln!(self.process.0.stdin.as_ref().unwrap(), "{line}");
    }
}

fn report(line: &Json) -> Report {
    let message = line["error"].as_str().unwrap_or_default().to_owned();
    let kind = match (line["exit_code"].as_u64(), line["fault_code"].as_i64()) {
        (None | Some(0), _) => {
            let values = [&line["entered"], &line["event"]["value"], &line["value"], &line["text"]];
            let text = |value: &Json| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            return Ok(values.into_iter().find(|value| !value.is_null()).map(text).unwrap_or_default());
        }
        (Some(1), None) if line["found"] == false => return Ok(String::new()),
        _ if line["lost"] == true => Kind::LockLost,
        (Some(1), Some(115 | 401 | 403)) => Kind::Forbidden,
        (Some(1), Some(113 | 413)) => Kind::TooLarge,
        (Some(1), Some(116)) => Kind::Conflict,
        (Some(1), Some(117)) => Kind::NotFound,
        (Some(1), Some(118)) => Kind::Exists,
        (Some(1), Some(119)) => Kind::LockLost,
        (Some(1), Some(123 | 132)) => Kind::HistoryLost,
        (Some(1), Some(170)) => Kind::OtherCluster,
        (Some(1), None) if message.is_empty() || message.starts_with("interrupted") => Kind::Cancelled,
        (Some(1), _) => Kind::Rejected,
        (Some(2), _) if message.contains("longer than 1 MiB") => Kind::TooLarge,
        // Every failure to connect exits with 3.
        (Some(3), _) if line["command"] == "" && message.contains("HTTP status 401") => Kind::Forbidden,
        (Some(3), _) => Kind::Unavailable,
        (Some(4), _) => Kind::Unknown,
        (Some(75), _) => Kind::LockBusy,
        _ => Kind::Crashed,
    };
    let request_id =
        message.split('\'').find_map(|quoted| quoted.strip_prefix("outcome ").filter(|id| !id.contains(' ')));
    Err(Failure { kind, request_id: request_id.map(str::to_owned), message })
}
