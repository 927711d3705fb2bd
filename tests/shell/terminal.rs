//! Users' text cannot control a terminal or a shell, and reaches a pipe unchanged.

use std::process::Command;

use serde::de::IgnoredAny;
use synod::api::Wrote;
use synod::protocol::text::shell_word;
use tempfile::TempDir;

use crate::support::nodes::{Nodes, SYNOD, address_of};
use crate::support::process::Ran;
use crate::support::shell::Shell;
use crate::support::tools::runs;
use crate::support::wait_for;

const TEXT: &str = "one\rtwo\u{9b}31m\u{202e}end";
/// Names cannot contain C0 or C1 control characters, but can contain bidirectional ones.
const NAME: &str = "name\u{202e}end";

/// Runs `synod` on a pseudo-terminal, and returns its output with plain line feeds.
fn on_terminal(arguments: &[&str]) -> String {
    let words: Vec<_> = [SYNOD].iter().chain(arguments).map(|word| shell_word(word)).collect();
    let mut script = Command::new("script");
    script.args(["-qec", &words.join(" "), "/dev/null"]).env("SHELL", "/bin/sh").env("NO_COLOR", "1");
    Ran::run(script.env("XDG_CONFIG_HOME", "/nowhere").env_remove("RUST_LOG"), "").stdout.replace("\r\n", "\n")
}

#[test]
fn control_characters_are_escaped_on_a_terminal_only() {
    let nodes = Nodes::production(1);
    wait_for("a leader", || nodes.client(0).call::<_, IgnoredAny>("kv.put", &("key", TEXT)).is_ok());
    nodes.call::<Wrote>(0, "kv.put", &(NAME, 1));
    nodes.call::<Wrote>(0, "files.create", &("file",));
    nodes.call::<Wrote>(0, "files.append", &("file", TEXT));
    nodes.call::<Wrote>(0, "board.strong.post", &(TEXT,));
    nodes.call::<Wrote>(0, "queue.put", &("jobs", TEXT));
    nodes.call::<IgnoredAny>(0, "lock.acquire", &(NAME, NAME, 600_000));
    let port = nodes.ports.at(0);
    for command in ["get key", "read file", "files history"] {
        let ran = Shell::connect(port).commands([command]);
        assert!(ran.stdout.contains(TEXT), "{command}: {:?}", ran.stdout);
    }
    if !runs("script", &["-qec", "true", "/dev/null"]) {
        return;
    }

    let address = address_of(port);
    let assert_escaped = |arguments: &[&str]| {
        let shown = on_terminal(arguments);
        assert!(
            shown.contains("202e") && !shown.contains(['\r', '\u{9b}', '\u{202e}', '\x1b']),
            "{arguments:?}: {shown:?}"
        );
        shown
    };
    let (missing_file, unknown_command) = (format!("read {NAME}"), format!("{NAME}\x1b[31m"));
    for command in
        ["get key", "read file", "files history", "list", "board show", "locks", &missing_file, &unknown_command]
    {
        assert_escaped(&["--connect", &address, "-c", command]);
    }
    assert_escaped(&["export", "--connect", &address]);
    assert_escaped(&["import", "--connect", &address, &format!("/nowhere/{TEXT}")]);
    let json = assert_escaped(&["--connect", &address, "--output", "json", "-c", "get key"]);
    assert_eq!(serde_json::from_str::<serde_json::Value>(&json).unwrap()["value"], TEXT);
}

#[test]
fn suggested_commands_quote_paths() {
    let temporary = TempDir::new().unwrap();
    let parent = temporary.path().join("x'; echo hello #");
    let (certificates, lab) = (parent.join("certificates"), parent.join("lab"));
    let (certificates, lab) = (certificates.to_str().unwrap(), lab.to_str().unwrap());
    for arguments in [
        &["certs", "init", "--dir", certificates][..],
        &["certs", "node", "one", "--address", "127.0.0.1", "--dir", certificates],
        &["certs", "client", "ann", "--dir", certificates],
        &["lab", "new", lab],
    ] {
        let ran = Shell::bare().with(arguments).run("");
        let hint = ran.success().into_iter().rfind(|line| line.starts_with("  synod ")).unwrap();
        let parsed = Ran::run(Command::new("sh").args(["-c", &format!("printf '%s\\n' {hint}")]), "");
        let words = parsed.success();
        assert!(words.last().unwrap().starts_with(parent.to_str().unwrap()), "{hint}: {words:?}");
    }
}
