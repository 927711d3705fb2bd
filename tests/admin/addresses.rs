//! How the target cluster and the user are selected: address lists, environment variables, and the context file.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value as Json, json};
use synod::api::Status;
use synod::rpc::client::Client;
use tempfile::TempDir;

use crate::support::nodes::{Nodes, SYNOD, TIMEOUT, address_of};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::shell::{Sandbox, Shell};
use crate::support::until;

/// The addresses of all nodes, as `--connect` takes them.
fn addresses(nodes: &Nodes) -> String {
    nodes.ports.all().into_iter().map(address_of).collect::<Vec<_>>().join(",")
}

#[test]
fn one_reachable_address_suffices_and_clients_fail_over() {
    let mut nodes = Nodes::production(3);
    let all = addresses(&nodes);
    nodes.kill(0);
    let mut session = Shell::bare().with(["--connect", &all]).session();
    session.send("put k v", "Key 'k'");
    session.send("status", "2 of 3 nodes are up");
    let ran = Shell::bare().with(["status", "--connect", &all]).run("");
    assert!(ran.success().last().unwrap().starts_with("2 of 3 nodes are up"), "{}", ran.stdout);
    let load = ["bench", "--connect", &all, "--seconds", "2", "--warm-up", "0", "--clients", "2", "--json"];
    let ran = Shell::bare().with(load).run("");
    let printed: Json = serde_json::from_str(ran.assert_exit(0)[0]).unwrap();
    assert!(printed["operations"].as_u64().unwrap() > 0, "{printed}");

    // Kill the node that responded first.
    nodes.start(0);
    until("the first node to vote again", || nodes.status(0).log.filter(|log| log.votes));
    nodes.kill(1);
    session.send("get k", "v");
    session.send("status", "2 of 3 nodes are up");
    session.close();

    nodes.kill(0);
    nodes.kill(2);
    let ran = Shell::bare().with(["--connect", &all]).commands(["status"]);
    assert_eq!(ran.assert_exit(3), Vec::<&str>::new());
    let each = nodes.ports.all().into_iter().map(|port| format!("{} refused the connection", address_of(port)));
    ran.assert_stderr(&each.collect::<Vec<_>>().iter().map(String::as_str).collect::<Vec<_>>());
}

/// A shell whose user has this context file.
fn with_file(home: &Path, text: &str) -> Shell {
    fs::create_dir_all(home.join("synod")).unwrap();
    fs::write(home.join("synod").join("config.toml"), text).unwrap();
    Shell::bare().env("XDG_CONFIG_HOME", home.to_str().unwrap())
}

#[test]
fn a_context_selects_the_target_cluster() {
    let nodes = Nodes::production(1);
    let port = nodes.ports.first();
    let home = TempDir::new().unwrap();
    let file = |default: &str| format!("{default}\n[contexts.one]\nconnect = ['{}']\n", addresses(&nodes));
    let shell = |default: &str| with_file(home.path(), &file(default));
    shell("").with(["--context", "one"]).commands(["put k v"]).success();
    assert_eq!(shell("").env("SYNOD_CONTEXT", "one").commands(["get k"]).success(), ["v"]);
    assert_eq!(shell("context = 'one'").commands(["get k"]).success(), ["v"]);
    assert_eq!(shell("").env("SYNOD_CONNECT", &addresses(&nodes)).commands(["get k"]).success(), ["v"]);
    let ran = shell("context = 'one'").with(["status"]).run("");
    assert!(ran.success().iter().any(|line| line.contains(&port.to_string())), "{}", ran.stdout);

    // The shells are built lazily, because each overwrites the context file.
    let wrong: [&dyn Fn() -> Shell; 3] =
        [&|| shell("").with(["--context", "two"]), &|| shell("context = 'two'"), &|| {
            shell("").env("SYNOD_CONTEXT", "two")
        }];
    for wrong in wrong {
        let ran = wrong().commands(["get k"]);
        assert_eq!(ran.assert_exit(2), Vec::<&str>::new());
        ran.assert_stderr(&["unknown context 'two'", "config.toml defines one"]);
    }
    let ran = with_file(home.path(), "[contexts.one]\nconect = []\n").commands(["get k"]);
    assert_eq!(ran.assert_exit(2), Vec::<&str>::new());
    ran.assert_stderr(&["config.toml, line 2", "unknown field `conect`", "`connect`, `user`, `tls_ca`"]);
    // With `--connect` the context file is not needed.
    let named = with_file(home.path(), "nonsense").with(["--connect", &address_of(port)]);
    assert_eq!(named.commands(["get k"]).success(), ["v"]);
}

/// The settings that `synod config` prints as JSON: name, value and origin.
fn settings(printed: &Json) -> Vec<(String, Json, Json)> {
    let settings = printed["settings"].as_array().unwrap().iter();
    let part = |setting: &Json, name: &str| setting[name].clone();
    settings
        .map(|setting| {
            (part(setting, "name").as_str().unwrap().to_owned(), part(setting, "value"), part(setting, "from"))
        })
        .collect()
}

#[test]
fn config_prints_the_origin_of_each_setting_and_no_secret() {
    let home = TempDir::new().unwrap();
    let file =
        "context = 'a'\n[contexts.a]\nconnect = ['a:1', 'a:2']\nuser = 'alice'\n[contexts.b]\nconnect = ['b:1']\n";
    let config = || with_file(home.path(), file).with(["config"]).env("SYNOD_SECRET", "hunter2");
    let json = |shell: Shell| -> Json {
        let ran = shell.with(["--output", "json"]).run("");
        assert!(!ran.stdout.contains("hunter2"), "{}", ran.stdout);
        serde_json::from_str(ran.success()[0]).unwrap()
    };
    // The first six settings concern a running cluster; the others concern the lab that a shell starts.
    let settings = |printed: &Json| -> Vec<(Json, Json)> {
        settings(printed).into_iter().take(6).map(|(_, value, from)| (value, from)).collect()
    };
    let row = |value: Json, from: &str| (value, Json::from(from));
    let (none, secret) = (row(Json::Null, "default"), row("set".into(), "environment"));
    let printed = json(config());
    let from_file = |value: &str| row(value.into(), "context file");
    assert_eq!(
        settings(&printed),
        [from_file("a"), from_file("a:1,a:2"), from_file("alice"), none.clone(), none.clone(), secret.clone()]
    );
    assert_eq!(
        printed["contexts"][1],
        json!({ "name": "b", "connect": ["b:1"], "user": null, "tls_ca": null, "client_cert": null })
    );
    let printed = json(config().with(["--connect", "x:1"]).env("SYNOD_USER", "bob"));
    let expected = [
        none.clone(),
        row("x:1".into(), "option"),
        row("bob".into(), "environment"),
        none.clone(),
        none.clone(),
        secret.clone(),
    ];
    assert_eq!(settings(&printed), expected);

    let ran = config().run("");
    let text = ran.success().join("\n");
    for part in ["a:1,a:2", "context file", "SYNOD_CONNECT", "b:1", "the default is 'a'"] {
        assert!(text.contains(part), "no '{part}' in {text}");
    }
    assert!(!text.contains("hunter2"), "{text}");
    let ran = Shell::bare().with(["config"]).run("");
    assert!(ran.success().join("\n").contains("127.0.0.1:8000"), "{}", ran.stdout);
}

#[test]
fn config_prints_the_effective_shell_and_node_settings() {
    let dir = TempDir::new().unwrap();
    let parse = |shell: Shell| -> Vec<(String, Json, Json)> {
        settings(&serde_json::from_str(shell.with(["--output", "json"]).run("").success()[0]).unwrap())
    };
    let has = |config: &[(String, Json, Json)], name: &str, value: Json, from: &str| {
        let row = (name.to_owned(), value, Json::from(from));
        assert!(config.contains(&row), "no {row:?} in {config:?}");
    };
    let shell =
        parse(Shell::bare().env("SYNOD_NODES", "3").env("SYNOD_DATA", "/srv").with(["config", "--base-port", "9000"]));
    has(&shell, "nodes", "3".into(), "environment");
    has(&shell, "data", "/srv".into(), "environment");
    has(&shell, "base_port", "9000".into(), "option");
    has(&shell, "output", "json".into(), "option");

    let (cluster, secret) = (dir.path().join("synod.toml"), dir.path().join("cluster.secret"));
    fs::write(&cluster, "[members]\n1 = '10.0.0.1:7001'\n2 = '10.0.0.2:7001'\n").unwrap();
    fs::write(&secret, "hunter2").unwrap();
    let config = |args: &[&str]| {
        let shell = Shell::bare().env("SYNOD_CLUSTER", cluster.to_str().unwrap()).env("SYNOD_LAB", "yes");
        shell.env("SYNOD_CLUSTER_SECRET", secret.to_str().unwrap()).with(["config", "serve"]).with(args)
    };
    let node = parse(config(&["--id", "2", "--data", "/srv/2", "--member", "3=c:1"]));
    has(&node, "id", "2".into(), "option");
    has(&node, "data", "/srv/2".into(), "option");
    has(&node, "listen", "10.0.0.2:7001".into(), "cluster file");
    has(&node, "member", "1=10.0.0.1:7001,2=10.0.0.2:7001".into(), "cluster file");
    has(&node, "member", "3=c:1".into(), "option");
    has(&node, "lab", "yes".into(), "environment");
    has(&node, "open_metrics", "no".into(), "default");
    has(&node, "cluster_secret", secret.to_str().unwrap().into(), "environment");
    has(&node, "tls_cert", Json::Null, "default");
    has(&parse(config(&["--id", "2"]).env("XDG_STATE_HOME", "/srv")), "log", "stderr".into(), "default");
    // Missing options are reported, and the secret is not.
    let ran = config(&[]).run("");
    let text = ran.success().join("\n");
    assert!(text.contains("also needs --id") && !text.contains("hunter2"), "{text}");
    let ran = config(&["--id", "2", "--cluster", "/nowhere"]).run("");
    assert_eq!(ran.assert_exit(2), Vec::<&str>::new());
    ran.assert_stderr(&["cannot read /nowhere"]);
}

#[test]
fn a_shell_takes_its_options_from_the_environment() {
    let sandbox = Sandbox::new();
    let (first, data) = (sandbox.ports.first().to_string(), sandbox.data.path().to_str().unwrap());
    let shell = Shell::bare().env("SYNOD_NODES", "1").env("SYNOD_BASE_PORT", &first).env("SYNOD_DATA", data);
    // The nodes get their data directories as options, and do not inherit the shell's variable.
    let ran = shell.env("SYNOD_OUTPUT", "json").commands(["status"]);
    let status: Json = serde_json::from_str(ran.success()[0]).unwrap();
    assert!(status["nodes"].as_array().is_some_and(|nodes| nodes.len() == 1), "{status}");
    assert!(sandbox.data.path().join(&first).join("node.db").exists());
}

#[test]
fn a_node_takes_its_options_from_the_environment() {
    let (ports, data) = (Ports::take(2), TempDir::new().unwrap());
    let (address, id) = (address_of(ports.first()), ports.first().to_string());
    let mut serve = Command::new(SYNOD);
    serve.env("SYNOD_ID", &id).env("SYNOD_DATA", data.path()).env("SYNOD_LAB", "yes").env("SYNOD_JOIN", "");
    // The option overrides the variable.
    serve.env("SYNOD_LISTEN", address_of(ports.at(1))).args(["serve", "--new", "--listen", &address]);
    let _node = Process(serve.env("SYNOD_MEMBER", format!("{id}={address}")).spawn().unwrap());
    let client = Client::new(&address, TIMEOUT);
    let status: Status = until("the node", || client.call("status", &()).ok());
    assert_eq!((status.mode.as_str(), status.members.len()), ("lab", 1));
    assert!(data.path().join("node.db").exists());

    let ran = Ran::run(Command::new(SYNOD).arg("serve").env("SYNOD_ID", "x"), "");
    assert_eq!(ran.code, Some(2));
    ran.assert_stderr(&["invalid value 'x'"]);
}

/// Variables meant for a running cluster or another node are not passed to the nodes that a shell starts.
#[test]
fn a_shell_with_its_own_nodes_ignores_cluster_variables() {
    let sandbox = Sandbox::new();
    let shell = sandbox.shell().env("SYNOD_CONNECT", "127.0.0.1:1").env("SYNOD_CREDENTIALS", "/nowhere");
    let ran = shell.env("SYNOD_TLS_CA", "/nowhere").env("SYNOD_USER", "alice").commands(["status"]);
    assert!(ran.success().last().unwrap().starts_with("5 of 5 nodes are up"), "{}", ran.stdout);
}
