//! No input is silently misread. The table over all commands is in `client/repl/command/tests/options.rs`.

use std::os::unix::fs::MetadataExt;

use serde_json::json;
use synod::api::Got;

use super::Workdir;
use crate::support::nodes::Nodes;
use crate::support::ports::Ports;
use crate::support::tools::has_strace;

#[test]
fn options_and_node_selectors_are_not_stored_as_data() {
    let nodes = Nodes::production(3);
    let (work, last) = (Workdir::connect(&nodes), nodes.ports.at(2));
    work.run("synod -c 'put --ttl=31536000 k v'").success();
    assert!(nodes.call::<Got>(0, "kv.get", &("k",)).expires_in_ms.unwrap() > 86_400_000);
    for line in ["put --lease 5 k v", "put k v --ttl 5", "list --prefix a"] {
        work.fails(&format!("synod -c '{line}'"), 2, "unknown or misplaced option");
    }
    work.run("synod put -- --output --help").success();
    assert_eq!(work.json("list '' keys")["keys"], json!(["--output", "k"]));

    assert_eq!(work.json(&format!("board post hello on {last}"))["node"], last);
    let post = &work.json("board show")["posts"][0];
    assert_eq!([&post["text"], &post["author"]], [&json!("hello"), &json!(last)]);
    work.fails("synod board post hello on 1", 2, "unknown node 1");
    work.fails(&format!("synod put k v on {last}"), 2, "would be part of the value");

    for (option, exists, code) in [("", false, 0), ("--check", false, 1), ("--check", true, 0)] {
        work.run(&format!(r#"synod txn {option} '[{{"key": "k", "exists": {exists}}}]' '[]'"#)).assert_exit(code);
    }
}

#[test]
fn a_wrong_cluster_file_is_refused_with_its_line() {
    let work = Workdir::new();
    let (toml, columns) = ("[members]\n1 = \"127.0.0.1:1\"\n", "# servers\n1 127.0.0.1 3 2 1\n");
    for (start, line, message) in [
        (toml, r#"2 = """#, "invalid address of member 2"),
        (toml, r#"2 = "localhost""#, "invalid address of member 2"),
        (toml, r#"2 = "http://localhost:2""#, "invalid address of member 2: remove 'http://'"),
        (toml, r#"2 = "127.0.0.1:1""#, "members 1 and 2 both have the address"),
        (toml, r#"two = "127.0.0.1:2""#, "'two' is not a node ID"),
        (toml, "2 = 2", "invalid type"),
        (columns, "2 127.0.0.1 4 5", "expected the five columns"),
        (columns, "1 127.0.0.1 4 5 6", "member 1 is listed twice"),
        (columns, "2 127.0.0.1 4 5 1", "members 1 and 2 both have the address"),
    ] {
        work.write("cluster", format!("{start}{line}\n"));
        let serve = "synod serve --id 1 --cluster cluster --data data --until-stdin-closes";
        work.fails(serve, 2, &format!("cluster, line 3: {message}"));
    }
    assert!(!work.path("data").exists());
}

#[test]
fn an_unknown_variable_gets_a_warning() {
    let work = Workdir::new();
    work.fails("SYNOD_DATA_DIR=x synod config", 0, "SYNOD_DATA_DIR; did you mean SYNOD_DATA?");
    work.fails("SYNOD_ENDPOINTS=x synod config", 0, "unknown environment variable SYNOD_ENDPOINTS");
    work.run(
        "SYNOD_PORT=tcp://a:1 SYNOD_PORT_7001_TCP_ADDR=a SYNOD_SERVICE_HOST=a SYNOD_UI_PORT=tcp://a:1 SYNOD_DATA=x \
         SYNOD_BENCH_KEYS=1 SYNOD_ARGS=x SYNOD_SECRET=x synod config",
    )
    .success();
}

#[test]
fn the_parents_of_a_new_data_directory_are_synced() {
    if !has_strace() {
        return;
    }
    let (work, ports) = (Workdir::new(), Ports::take(1));
    let serve = format!("synod serve --id 1 --member 1=127.0.0.1:{} --data a/b --until-stdin-closes", ports.first());
    work.run(&format!("strace -f -y -e fsync -o calls {serve}")).assert_exit(0);
    for parent in [work.dir.path(), &work.path("a")] {
        assert!(work.read("calls").contains(&format!("<{}>", parent.display())), "{}", work.read("calls"));
    }
}

#[test]
fn a_final_on_port_that_could_be_text_is_reported() {
    let nodes = Nodes::lab(1);
    let (work, port) = (Workdir::connect(&nodes), nodes.ports.first());
    work.run("synod create log").success();
    for command in ["board post", "register write r"] {
        let ran = work.run(&format!("synod {command} server started on {port}"));
        assert!(ran.success()[0].contains(&format!(" on {port} (")) && ran.stderr.is_empty(), "{ran:?}");
    }
    for command in ["append log", "put k", "queue put q"] {
        work.fails(&format!("synod {command} server started on {port}"), 0, &format!("selects node {port}"));
        work.run(&format!(r#"synod -c '{command} "server started" on {port}'"#)).success();
    }
    assert_eq!(work.run("synod read log").success(), ["server started"; 2]);
    assert!(work.run(&format!("synod board eventual post hi on {port}")).success()[0].contains(&format!("at {port}")));
}

#[test]
fn a_misspelt_variable_is_an_error() {
    let work = Workdir::new();
    for (name, meant) in
        [("CONECT", "CONNECT"), ("connect", "CONNECT"), ("BASEPORT", "BASE_PORT"), ("TLS_AC", "TLS_CA")]
    {
        work.fails(&format!("SYNOD_{name}=1 synod --no-start put release v2"), 2, &format!("write SYNOD_{meant}"));
    }
}

#[test]
fn a_doubtful_line_stores_nothing() {
    let nodes = Nodes::lab(2);
    let (work, [first, second]) = (Workdir::connect(&nodes), [0, 1].map(|at| nodes.ports.all()[at]));
    let post = format!("board eventual post hi on {first},{second}");
    for line in
        ["put n 5 # note", "put a 1; put b 2", "put otp 1234 ttl 60", r#"put dir "C:\new""#, "put k v on 1", &post]
    {
        work.write("script", line);
        work.fails("synod -f script", 2, "to keep the text: ");
    }
    for value in ["grep -v error", "curl --verbose", "curl --data foo", "df -h", "ls --help"] {
        work.fails(&format!("synod put cmd {value}"), 2, &format!("put cmd -- {value}"));
    }
    for line in ["synod put --help", "synod board post -h", "synod get cmd -h"] {
        assert!(work.run(line).success().concat().contains("Example"), "{line}");
    }
    assert_eq!([&work.json("list")["entries"], &work.json("board eventual show")["entries"]], [&json!([]); 2]);
    work.write("script", [r"put a 'x\ny'", r#"put a "x\ny""#, "put a 5", "put a '5'"].join("\n"));
    let ran = work.run("synod -f script");
    let confirmed: Vec<&str> = ran.success().iter().map(|line| line.split(" (").next().unwrap()).collect();
    let values = [r"'x\ny'", r#""x\ny" [\n is a line feed]"#, "'5'", "the string '5'"];
    assert_eq!(confirmed, values.map(|value| format!("Key 'a' is {value}")));
}

#[test]
fn an_import_names_a_well_known_format() {
    let nodes = Nodes::production(1);
    let work = Workdir::connect(&nodes);
    for (input, name) in [
        (
            r#"[{"LockIndex":0,"Key":"a","Flags":0,"Value":"MQ==","CreateIndex":1,"ModifyIndex":1}]"#,
            "Consul's HTTP API",
        ),
        (r#"{"action":"get","node":{"dir":true,"nodes":[{"key":"/a","value":"1"}]}}"#, "etcd's v2 API"),
        (r#"{"apiVersion":"v1","kind":"ConfigMap","data":{"a":"1"}}"#, "a Kubernetes object"),
    ] {
        work.write("input", input);
        work.fails("synod import input", 2, name);
    }
}

#[test]
fn the_tools_leave_a_users_data_alone_and_write_private_files() {
    let nodes = Nodes::lab(3);
    let work = Workdir::connect(&nodes);
    let prepare = ["create stage", "append stage mine", "lock stage me 600", "put bench/00000000 mine"];
    let scenarios = ["scenario log-append", "scenario mutex-queue", "trace save saved.jsonl", "diagram drawn.svg"];
    work.write("script", [prepare, scenarios].concat().join("\n"));
    work.run("umask 022; touch drawn.svg; synod -f script").assert_exit(0);
    work.run("synod bench --workload put --keys 1 --clients 1 --seconds 1 --warm-up 0").assert_exit(0);
    assert_eq!([work.last_line("synod read stage"), work.last_line("synod get bench/00000000")], ["mine"; 2]);
    assert_eq!(work.json("locks")["locks"][0]["owner"], "me");
    for file in ["saved.jsonl", "drawn.svg"] {
        assert_eq!(work.path(file).metadata().unwrap().mode() & 0o777, 0o600, "{file}");
    }
}
