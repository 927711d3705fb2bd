//! Composing `synod` with other programs: pipes, JSON, signals and proxies.

use std::collections::BTreeSet;

use serde_json::{Value as Json, json};
use synod::api::{Got, KeyOptions, Listed, Wrote};
use synod::protocol::faults::TOO_LARGE;
use synod::rpc::client::Calling;

use super::Workdir;
use crate::support::http::{Events, get, post};
use crate::support::nodes::{Nodes, TIMEOUT, fault};

#[test]
fn values_come_back_byte_for_byte() {
    let nodes = Nodes::production(1);
    let work = Workdir::connect(&nodes);
    assert_eq!(work.last_line("synod put color 'dark \"blue\"'; synod get color"), "dark \"blue\"");
    assert!(work.run("synod put --help").stdout.contains("--keep-ttl"));
    let all: Vec<u8> = (0..=255).collect();
    for bytes in [&all[..], b"", b"5", b" a\r\nb\r\n\n", "\u{feff}é\u{fffe}".as_bytes(), &[b'<'; 400_000]] {
        work.write("value", bytes);
        work.run(
            "synod put a --from=- < value; synod put b - < value; synod -c 'put c --from value'
             for key in a b c; do synod get --raw $key | cmp value -; done
             synod register write r - < value; synod register read --raw r | cmp value -",
        )
        .success();
    }
    assert_eq!(work.last_line("printf piped | synod put a; synod get a"), "piped");
    work.fails("synod put a < /dev/zero", 2, "larger than");
    work.fails("echo 'put a --from -' | synod", 2, "holds the script");
}

#[test]
fn json_output_has_typed_values() {
    let nodes = Nodes::lab(3);
    let (work, first, last) = (Workdir::connect(&nodes), nodes.ports.first(), nodes.ports.at(2));
    let session = work.json("session open 600")["id"].clone();
    work.run(&format!(
        "synod -c 'queue put q 5' -c 'register write r 5' -c 'index set i 5' -c 'service register s a 5 {session}'"
    ))
    .success();
    for (command, pointer) in [
        ("incr k 5", "/typed_value"),
        ("get k", "/typed_value"),
        ("list k", "/entries/0/typed_value"),
        ("-c 'watch k 0 since 0'", "/events/0/typed_value"),
        (r#"txn '[]' '[{"get": "k"}]'"#, "/typed_results/0/value"),
        ("queue list q", "/items/0/typed_value"),
        ("queue take q", "/taken/item/typed_value"),
        ("register read r", "/typed_value"),
        ("index get i", "/typed_value"),
        ("service list s", "/instances/0/typed_address"),
        (&format!("A_wins {first} {last} 5 6"), "/typed_value"),
        (&format!("set value 5 on {first}"), "/typed_value"),
        ("decisions", "/entries/0/typed_value"),
        ("status", "/nodes/0/typed_value"),
    ] {
        let output = work.json(command);
        assert_eq!(output.pointer(pointer), Some(&json!(5)), "{output}");
        assert!(!output.to_string().contains("<int>"), "{output}");
    }
}

#[test]
fn a_watch_streams_events_and_runs_a_program() {
    let nodes = Nodes::production(1);
    let work = Workdir::connect(&nodes);
    work.run("synod put 'a/$(x)' one").success();
    let _stream = work.start("exec synod watch a/ since 0 --output json > events");
    let script = r#"echo "$SYNOD_WATCH_EVENT $SYNOD_WATCH_KEY $(cat)"; [ $SYNOD_WATCH_EVENT = put ] || exit 7"#;
    let runner = work.start(&format!("exec synod watch a/ since 0 -- sh -c '{script}'"));
    work.wait_for("events", "\n");
    assert_eq!(serde_json::from_str::<Json>(&work.read("events")).unwrap()["event"]["typed_value"], "one");
    work.run("synod del --prefix a/").success();
    assert_eq!(runner.finish().assert_exit(7), ["put a/$(x) one", "deleted a/$(x) "]);
}

#[test]
fn keys_are_deleted_by_prefix() {
    let nodes = Nodes::production(1);
    let work = Workdir::connect(&nodes);
    let keys =
        (0..1200).map(|number| format!("{}\n", json!({ "key": format!("a/{}/{number}", number % 2), "value": 1 })));
    work.write("keys", keys.collect::<String>());
    work.run("synod import keys; synod put a 1; synod put b/1 1").success();
    assert_eq!(fault(nodes.client(0).call::<_, Wrote>("kv.delete_prefix", &("a/",))).code, TOO_LARGE.code);
    work.fails(r#"synod txn '[]' '[{"delete_prefix": "a/0"}, {"delete_prefix": "a/1"}]'"#, 1, "at most 1000");
    work.fails("synod del --prefix ''", 1, "empty");
    assert_eq!(work.json("del --prefix a/")["deleted"], 1200);
    assert_eq!(work.json(r#"txn '[]' '[{"delete_prefix": "b"}]'"#)["typed_results"], json!([{ "deleted": 1 }]));
    assert_eq!(work.json("list '' keys")["keys"], json!(["a"]));
}

#[test]
fn listing_one_level_of_the_key_hierarchy_is_paginated() {
    let nodes = Nodes::production(1);
    let keys = ["a", "a/", "a//x", "a/b", "a/b/c", "a/b/d/e", "a/b0", "a/c::d", "a/é/1", "a\u{10ffff}x", "b/1"];
    keys.iter().for_each(|key| _ = nodes.call::<Wrote>(0, "kv.put", &(key, 1)));
    for (prefix, delimiter) in [("", "/"), ("a/", "/"), ("a/b", "/"), ("a", "::"), ("", "\u{10ffff}")] {
        let cut = |rest: &str| format!("{prefix}{}", rest.split_inclusive(delimiter).next().unwrap_or_default());
        let expected: BTreeSet<String> = keys.iter().filter_map(|key| key.strip_prefix(prefix)).map(cut).collect();
        let mut found: Vec<String> = Vec::new();
        loop {
            let (after, delimiter) = (found.last().cloned(), Some(delimiter.to_owned()));
            let options = KeyOptions { after, delimiter, limit: Some(1), ..KeyOptions::default() };
            let page: Listed = nodes.call(0, "kv.list", &(prefix, options));
            found.extend(page.entries.into_iter().map(|row| row.key).chain(page.prefixes.unwrap()));
            if !page.more {
                break;
            }
        }
        assert_eq!(found, Vec::from_iter(expected), "{prefix} {delimiter}");
    }
    assert_eq!(Workdir::connect(&nodes).json("list a/ --delimiter /")["prefixes"], json!(["a//", "a/b/", "a/é/"]));
}

#[test]
fn an_update_keeps_the_ttl() {
    let nodes = Nodes::production(1);
    let work = Workdir::connect(&nodes);
    work.run("synod put --ttl 600 k 0").success();
    let txn = r#"txn '[]' '[{"put": "k", "value": 3, "keep_ttl": true}]'"#;
    for (version, command) in (2..).zip(["put --keep-ttl k 1", "cas --keep-ttl k 2 2", txn]) {
        let before = nodes.call::<Got>(0, "kv.get", &("k",)).expires_in_ms.unwrap();
        work.json(command);
        let got: Got = nodes.call(0, "kv.get", &("k",));
        assert!(got.version == Some(version) && got.expires_in_ms.unwrap() <= before, "{got:?}");
    }
    work.fails("synod put --keep-ttl expired 1", 1, "key not found");
}

#[test]
fn sigint_sent_only_to_the_lock_command_ends_its_child() {
    let nodes = Nodes::production(1);
    let work = Workdir::connect(&nodes);
    for (setup, code) in [("true", 130), ("trap \"\" INT", 143)] {
        let holder = work
            .start(&format!("exec synod lock job --grace 2 -- sh -c '{setup}; echo {code} > state; exec sleep 200'"));
        work.wait_for("state", &code.to_string());
        holder.process.signal("INT");
        // If SIGINT has ended the program, it ends the shell too.
        assert_eq!(holder.finish().code, (code != 130).then_some(code));
        assert_eq!(work.json("locks")["locks"], json!([]));
    }
}

#[test]
fn the_page_works_behind_a_proxy() {
    let nodes = Nodes::with_args(1, false, &["--host".into(), "synod.example".into()], Calling::plain(TIMEOUT));
    let port = nodes.ports.first();
    assert!(Events::open(port, "/live", &[]).read.contains("X-Accel-Buffering: no"));
    for host in ["localhost.", "synod.localhost"] {
        assert_eq!(get(port, "/livez", &[&format!("Host: {host}")]).status, 200, "{host}");
    }
    let page = get(port, "/boards", &["Accept: text/html"]).body;
    let token = &page.split_once("name=\"token\" value=\"").unwrap().1[..32];
    for (host, origin, is_accepted) in [
        ("synod.example", "https://synod.example", true),
        ("synod.example:8443", "https://synod.example:8443", true),
        ("127.0.0.1:1", "https://synod.example", true),
        ("synod.example", "https://synod.example:8443", false),
        ("synod.example", "https://other.example", false),
        ("localhost", "https://localhost", false),
    ] {
        let headers = [format!("Host: {host}"), format!("Origin: {origin}")];
        let status = post(port, "/board", &format!("entry=hi&token={token}"), &[&headers[0], &headers[1]]).status;
        assert_eq!(status, if is_accepted { 201 } else { 403 }, "{host} {origin}");
    }
}

#[test]
fn put_without_a_value_fails_and_keeps_the_old_value() {
    let nodes = Nodes::lab(1);
    let work = Workdir::connect(&nodes);
    work.run("synod put k v; synod put k $UNSET < /dev/null").assert_exit(2);
    assert_eq!(work.last_line("synod get k"), "v");
    assert_eq!(work.last_line("synod put k - < /dev/null; synod get --raw k | wc -c").trim(), "0");
}

#[test]
fn a_watch_reports_its_whole_backlog_and_ends_when_it_misses_changes() {
    let nodes = Nodes::lab(1);
    let work = Workdir::connect(&nodes);
    work.write("keys", (0..2500).map(|n| format!("{{\"key\":\"k{n}\",\"value\":1}}\n")).collect::<String>());
    assert_eq!(work.last_line("synod import keys; synod watch k 0 since 0 | grep -c 'is now'"), "2500");
    let watch = work.start("exec synod watch k2499 since 0 > seen");
    work.wait_for("seen", "is now");
    work.run("synod restart --all").success();
    watch.finish().assert_exit(1);
}
