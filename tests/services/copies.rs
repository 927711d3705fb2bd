//! An import copies all of a complete export, or refuses it.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde::de::IgnoredAny;
use serde_json::json;
use synod::api::{Listed, ListedItems, LockAnswer, PostRow, Wrote};
use synod::protocol::service::limits::Limits;
use synod::protocol::values::shown;

use super::guarantees::call_many;
use super::pages::{fill, only_route, single_node};
use crate::support::exports::{END, HEADER};
use crate::support::nodes::{Nodes, address_of};
use crate::support::process::Ran;
use crate::support::shell::Shell;

const JOBS: &str = r#"{"queue":"jobs","value":"mail"}
{"queue":"jobs","value":"print"}
{"queue":"jobs","value":"print"}
{"post":"hello"}
"#;

#[track_caller]
fn import_at(address: &str, input: &str) -> Ran {
    Shell::bare().with(["import", "--connect", address, "-"]).run(input)
}

#[track_caller]
fn import(nodes: &Nodes, input: &str) -> Ran {
    import_at(&address_of(nodes.ports.first()), input)
}

fn jobs(nodes: &Nodes) -> Vec<String> {
    nodes.call::<ListedItems>(0, "queue.list", &("jobs",)).entries.iter().map(|item| shown(&item.value)).collect()
}

fn finish_first_job(nodes: &Nodes) {
    let taken: LockAnswer = nodes.call(0, "queue.take", &("jobs", "worker", 600_000));
    let _: IgnoredAny = nodes.call(0, "queue.ack", &("jobs", taken.token));
}

fn key_count(nodes: &Nodes) -> u64 {
    nodes.call::<Listed>(0, "kv.list", &("", json!({"count": true}))).count.unwrap()
}

/// A response with a definite fault that no client retries.
fn refusal() -> String {
    let body = "<methodResponse><fault><value><struct><member><name>faultCode</name><value><int>123</int></value>\
                </member><member><name>faultString</name><value>refused</value></member></struct></value></fault>\
                </methodResponse>";
    format!("HTTP/1.1 200 OK\r\nContent-Type: text/xml\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

#[test]
fn an_export_that_failed_between_two_lines_is_refused() {
    let (from, to) = (single_node(), single_node());
    fill(&from, "kv.put", |row| json!([format!("k{row}"), row]));
    let proxy = only_route(
        &from,
        |request, forward| {
            if request.contains("<name>after</name>") { Some(refusal()) } else { forward() }
        },
    );
    let partial = Shell::bare().with(["export", "--connect", &proxy.address]).run("");
    assert_eq!((partial.code, partial.stdout.lines().count()), (Some(1), 1001));

    let ran = import(&to, &partial.stdout);
    ran.assert_exit(2);
    ran.assert_stderr(&["the export is incomplete", "nothing was imported"]);
    assert_eq!(key_count(&to), 0);
}

#[test]
fn filtered_and_concatenated_exports_are_imported() {
    let nodes = single_node();
    let key = |name: &str| json!({"key": name, "value": "synod_export"}).to_string();
    for (lines, code, keys) in [
        (vec![HEADER], 2, 0),
        (vec![HEADER, &key("a"), HEADER, &key("b"), END], 2, 0),
        (vec![&HEADER.replace('3', "4"), &key("a"), END], 2, 0),
        (vec![HEADER, END], 0, 0),
        (vec![&key("a")], 0, 1),
        (vec![&key("b"), END], 0, 2),
        (vec![HEADER, &key("c"), END, HEADER, &key("d"), END], 0, 4),
    ] {
        import(&nodes, &lines.join("\n")).assert_exit(code);
        assert_eq!(key_count(&nodes), keys, "{lines:?}");
    }
}

#[test]
fn an_equal_job_of_another_client_does_not_count_as_imported() {
    let nodes = single_node();
    let _: Wrote = nodes.call(0, "queue.put", &("jobs", "mail"));
    let _: Wrote = nodes.call(0, "board.strong.post", &("hello",));
    for _ in 0..2 {
        import(&nodes, JOBS).assert_exit(0);
        assert_eq!(jobs(&nodes), ["mail", "mail", "print", "print"]);
        assert_eq!(nodes.call::<Vec<PostRow>>(0, "board.strong.list", &()).len(), 2);
    }
}

#[test]
fn a_repeated_import_adds_nothing_if_item_ids_exceed_revisions() {
    let nodes = Nodes::lab(1);
    call_many(&nodes, "queue.put", (0..50).map(|_| json!(["earlier", 1])));
    nodes.restart_all();
    for _ in 0..2 {
        import(&nodes, JOBS).assert_exit(0);
        assert_eq!(jobs(&nodes), ["mail", "print", "print"]);
    }
}

#[test]
fn a_repeated_import_continues_where_it_failed() {
    let (nodes, puts) = (single_node(), AtomicUsize::new(0));
    let proxy = only_route(&nodes, move |request, forward| {
        let is_third_put = request.contains(">queue.put<") && puts.fetch_add(1, Ordering::Relaxed) == 2;
        if is_third_put { Some(refusal()) } else { forward() }
    });
    import_at(&proxy.address, JOBS).assert_exit(1);
    finish_first_job(&nodes);
    let _: Wrote = nodes.call(0, "queue.put", &("jobs", "print"));
    import(&nodes, JOBS).assert_exit(0);
    assert_eq!(jobs(&nodes), ["print", "print", "print"]);
}

#[test]
fn a_repeated_import_adds_a_job_whose_outcome_the_cluster_has_forgotten() {
    let (nodes, puts) = (single_node(), AtomicUsize::new(0));
    let client = nodes.client(0).clone();
    let proxy = only_route(&nodes, move |request, forward| {
        if !request.contains(">queue.put<") || puts.fetch_add(1, Ordering::Relaxed) != 2 {
            return forward();
        }
        // Uses up the request ID without adding the job, as a full queue does.
        let id = request.split(['<', '>']).find(|text| text.starts_with("import-")).unwrap();
        let _: Wrote = client.call("kv.put", &("other", 1, json!({"request": id}))).unwrap();
        Some(refusal())
    });
    import_at(&proxy.address, JOBS).assert_exit(1);
    let others = 0..=Limits::default().clients;
    call_many(&nodes, "kv.put", others.map(|client| json!(["other", 1, {"request": format!("{client}/1")}])));
    import(&nodes, JOBS).assert_exit(0);
    assert_eq!(jobs(&nodes), ["mail", "print", "print"]);
}

#[test]
fn a_repeated_import_adds_a_job_that_is_gone() {
    let nodes = single_node();
    import(&nodes, JOBS).assert_exit(0);
    finish_first_job(&nodes);
    let _: Wrote = nodes.call(0, "queue.put", &("jobs", "mail"));
    for _ in 0..2 {
        import(&nodes, JOBS).assert_exit(0);
        assert_eq!(jobs(&nodes), ["print", "print", "mail", "mail"]);
    }
}
