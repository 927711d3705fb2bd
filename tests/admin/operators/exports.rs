//! An import reproduces what was exported, and both report what they leave out.

use std::collections::BTreeMap;

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use serde_json::json;
use synod::api::{FileAnswer, Got, Listed, ListedItems, PostRow, WriteOptions, Wrote};
use synod::protocol::types;
use synod::rpc::access::basic;
use synod::rpc::client::Calling;
use synod::xmlrpc::{Value, from_fragment};

use super::Workdir;
use crate::support::exports::{END, HEADER, records};
use crate::support::nodes::{Nodes, TIMEOUT};

const NAME: &str = "[a-c/é<\"]{1,3}";
const TEXT: &str = "[ab \t\r\n<&\"\\\\é\u{feff}\u{2028}😀]{0,4}";

fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        any::<i64>().prop_map(Value::Int),
        any::<bool>().prop_map(Value::Boolean),
        prop_oneof![-1e300..1e300, Just(5.0), Just(1e12)].prop_map(Value::Double),
        TEXT.prop_map(Value::String),
        vec(any::<u8>(), 0..4).prop_map(Value::Base64),
        Just(Value::DateTime("19980717T14:08:55".parse().unwrap())),
    ];
    leaf.prop_recursive(3, 8, 3, |inner| {
        let members = btree_map("base64|struct|value|dateTime\\.iso8601", inner.clone(), 0..3);
        prop_oneof![vec(inner, 0..3).prop_map(Value::Array), members.prop_map(Value::Struct)]
    })
}

#[test]
fn export_then_import_reproduces_any_state() {
    let keys = btree_map(NAME, (value(), prop::option::of(1_000_000..9_000_000_000_u64)), 0..40);
    let (files, queues) = (btree_map(NAME, vec(TEXT, 0..4), 0..5), btree_map(NAME, vec(value(), 1..5), 0..4));
    let config =
        ProptestConfig { cases: 12, max_shrink_iters: 30, failure_persistence: None, ..ProptestConfig::default() };
    let check = TestRunner::new(config).run(&(keys, files, queues, vec(TEXT, 0..8)), |(keys, files, queues, posts)| {
        let (from, to) = (Nodes::production(1), Nodes::production(1));
        for (key, (value, ttl_ms)) in &keys {
            let _: Wrote =
                from.call(0, "kv.put", &(key, value, WriteOptions { ttl_ms: *ttl_ms, ..Default::default() }));
        }
        for (file, lines) in &files {
            let _: Wrote = from.call(0, "files.create", &(file,));
            lines.iter().for_each(|line| _ = from.call::<Wrote>(0, "files.append", &(file, line)));
        }
        for (queue, items) in &queues {
            items.iter().for_each(|item| _ = from.call::<Wrote>(0, "queue.put", &(queue, item)));
            let _: Value = from.call(0, "queue.take", &(queue, "worker", 600_000));
        }
        posts.iter().for_each(|post| _ = from.call::<Wrote>(0, "board.strong.post", &(post,)));

        let source = Workdir::connect(&from).connect;
        Workdir::connect(&to)
            .run(&format!(
                "synod export --connect {source} > e; synod import --format synod e; synod import --format synod e"
            ))
            .assert_exit(0);

        let decoded = |value: &types::Value| from_fragment(value.as_str()).unwrap();
        let listed = to.call::<Listed>(0, "kv.list", &("",)).entries;
        let found: BTreeMap<_, _> = listed.iter().map(|row| (&row.key, decoded(&row.value))).collect();
        prop_assert_eq!(found, keys.iter().map(|(key, (value, _))| (key, value.clone())).collect());
        for (key, (_, ttl_ms)) in &keys {
            let left = to.call::<Got>(0, "kv.get", &(key,)).expires_in_ms;
            prop_assert!((ttl_ms.map(|ms| ms - 600_000)..=*ttl_ms).contains(&left), "{left:?} of {ttl_ms:?}");
        }
        for (file, lines) in &files {
            prop_assert_eq!(to.call::<FileAnswer>(0, "files.read", &(file,)).text, lines.join("\n"));
            prop_assert_eq!(&to.call::<Vec<String>>(0, "files.lines", &(file,)), lines);
        }
        for (queue, items) in &queues {
            let listed = to.call::<ListedItems>(0, "queue.list", &(queue,)).entries;
            prop_assert_eq!(&listed.iter().map(|item| decoded(&item.value)).collect::<Vec<_>>(), items);
        }
        let board: Vec<PostRow> = to.call(0, "board.strong.list", &());
        prop_assert_eq!(board.into_iter().map(|post| post.text).collect::<Vec<_>>(), posts);
        Ok(())
    });
    check.unwrap();
}

#[test]
fn a_user_with_one_prefix_exports_and_imports_it() {
    let keys = Workdir::new();
    let secret = keys
        .last_line("synod credentials cluster; synod credentials add app --allow 'kv:app/* read,write' | head -n 1");
    let args = [
        "--credentials".into(),
        keys.path("credentials.toml").into(),
        "--cluster-secret".into(),
        keys.path("cluster.secret").into(),
    ];
    let calling = Calling { authorization: Some(basic("app", &secret)), ..Calling::plain(TIMEOUT) };
    let nodes = Nodes::with_args(1, false, &args, calling);
    let session = nodes.call::<Wrote>(0, "session.open", &(600_000,)).id.unwrap();
    let ran = Workdir::connect(&nodes).run(&format!(
        "export SYNOD_USER=app SYNOD_SECRET='{secret}\n'; synod put app/a 1; synod session put {session} app/b 2
         synod export --prefix app/ > e; synod del --prefix app/; synod import e; synod export --prefix app/"
    ));
    assert!(
        ran.assert_exit(0).ends_with(&["Imported 1 lines.", HEADER, r#"{"key":"app/a","value":1}"#, END]),
        "{ran:?}"
    );
    ran.assert_stderr(&["left out: keys that end with a session (1)", "left out: files", "left out: queues"]);
}

#[test]
fn a_bad_import_changes_nothing_and_the_later_line_wins_with_replace() {
    let nodes = Nodes::production(1);
    let work = Workdir::connect(&nodes);
    for (last, code, message) in [
        ("{", 2, "line 3: invalid"),
        (r#"{"key": "b", "value": null}"#, 2, "line 3: invalid"),
        (r#"{"key": "", "value": 1}"#, 1, "line 3: a key is empty"),
        (r#"{"key": "a", "value": 2}"#, 1, "line 3 has the same name as line 1"),
    ] {
        work.write("e", format!("{{\"key\": \"a\", \"value\": 1}}\n{{\"file\": \"f\", \"lines\": []}}\n{last}\n\n"));
        work.fails("synod import e", code, message);
        assert_eq!(records(&work.run("synod export").stdout), "");
    }
    assert_eq!(work.last_line("synod import --replace e; synod get a"), "2");
}

#[test]
fn exports_of_etcd_and_consul_are_imported() {
    let nodes = Nodes::production(1);
    let work = Workdir::connect(&nodes);
    let kvs = json!([{"key": "YQ==", "version": 1, "value": "AP8="}, {"key": "Yg=="}, {"key": "Yw==", "lease": 7}]);
    work.write("etcd", json!({"header": {"cluster_id": u64::MAX}, "kvs": kvs, "count": 3}).to_string());
    work.write(
        "consul",
        json!([{"key": "d/", "flags": 0, "value": ""}, {"key": "d/e", "flags": 4, "value": "NQ=="}]).to_string(),
    );
    work.fails("synod import etcd", 0, "left out: keys that end with an etcd lease (1)");
    work.fails("synod import consul", 0, "left out: Consul's flags of keys (1)");
    work.fails(r#"echo '{"header": {}, "more": true}' | synod import -"#, 2, "--limit");
    let listed = work.json("list");
    let rows: Vec<_> =
        listed["entries"].as_array().unwrap().iter().map(|row| [&row["key"], &row["typed_value"]]).collect();
    assert_eq!(json!(rows), json!([["a", {"base64": "AP8="}], ["b", ""], ["d/", ""], ["d/e", "5"]]));
}
