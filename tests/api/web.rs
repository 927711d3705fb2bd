//! The web UI of real nodes, as seen by a browser without scripts or a plain HTTP client. `tests/browser/run` tests the
//! scripts in a real browser.

use std::collections::BTreeSet;

use serde_json::Value;
use synod::api::Wrote;
use synod::protocol::method::Role;
use synod::rpc::access::{Secret, basic};
use synod::rpc::client::Calling;
use tempfile::TempDir;

use crate::support::http::{Event, Events, Response, get, post};
use crate::support::nodes::{Nodes, TIMEOUT};
use crate::support::{until, wait_for};

const HTML: &str = "Accept: text/html,application/xhtml+xml;q=0.9";

/// A lab whose nodes all know a leader.
fn lab(count: u16) -> Nodes {
    let nodes = Nodes::lab(count);
    nodes.all().for_each(|node| wait_for("a node to be ready", || ready(&nodes, node).status == 200));
    nodes
}

fn ready(nodes: &Nodes, node: usize) -> Response {
    get(nodes.ports.at(node), "/readyz", &[])
}

/// The CSRF token in the forms of a page.
fn token(page: &Response) -> String {
    let (_, rest) = page.body.split_once("name=\"token\" value=\"").expect("the page has forms");
    rest.split('"').next().unwrap().to_owned()
}

fn json(response: &Response) -> Value {
    serde_json::from_str(&response.body).unwrap_or_else(|error| panic!("{error}: {response:?}"))
}

fn texts(port: u16) -> Vec<String> {
    let posts = json(&get(port, "/board", &[]));
    posts.as_array().unwrap().iter().map(|post| post["text"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn the_page_reads_and_posts_without_scripts() {
    let nodes = lab(3);
    let port = nodes.ports.at(1);
    let origin = format!("Origin: http://127.0.0.1:{port}");
    let as_browser = [HTML, &origin, "Sec-Fetch-Site: same-origin", "User-Agent: Mozilla/5.0"];
    let page = get(port, "/", &as_browser);
    assert_eq!(page.status, 200, "{page:?}");
    let policy = page.header("Content-Security-Policy").unwrap();
    assert!(policy.starts_with("default-src 'none'") && !policy.contains("unsafe"), "{policy}");
    assert_eq!(page.header("X-Content-Type-Options"), Some("nosniff"));
    assert_eq!(page.header("Cache-Control"), Some("no-store"));
    for (path, part) in [
        ("/dashboard", "3 of 3 nodes are up; 1 more may fail"),
        ("/", "minProposal"),
        ("/boards", "action=\"/board\""),
        ("/boards", "No posts yet"),
        ("/keys", "There are no keys"),
    ] {
        wait_for(part, || get(port, path, &as_browser).body.contains(part));
    }

    let attack = "<script>alert(1)</script>\"'&<b>é";
    let form = format!("token={}&entry=%3Cscript%3Ealert%281%29%3C%2Fscript%3E%22%27%26%3Cb%3E%C3%A9", token(&page));
    let posted = post(port, "/board", &form, &as_browser);
    assert_eq!((posted.status, posted.header("Location")), (303, Some("/boards#strong")), "{posted:?}");
    // The redirect target shows the post, even if another node is the leader.
    let page = get(port, "/boards", &as_browser);
    assert!(page.body.contains("&lt;script&gt;alert(1)&lt;/script&gt;&quot;'&amp;&lt;b&gt;é"), "{}", page.body);
    assert!(!page.body.contains("<script>alert"), "{}", page.body);
    assert_eq!(texts(port), [attack]);

    let change = |form: &str| post(port, "/board/1/", &format!("token={}&{form}", token(&page)), &as_browser);
    assert_eq!(change("entry=other%0D%0Atext&delete=0").status, 303);
    assert_eq!(texts(port), ["other\ntext"]);
    // A browser would read a bare carriage return as a line feed.
    assert_eq!(change("entry=bare%0Dreturn&delete=0").status, 303);
    for path in ["/boards", "/panel/strong", "/live"] {
        wait_for(path, || get(port, path, &as_browser).body.contains("<bdi>bare&#13;return</bdi>"));
    }
    assert_eq!(change("entry=x&delete=1").status, 303);
    assert_eq!(texts(port), Vec::<String>::new());
    let gone = change("entry=x&delete=1");
    assert_eq!((gone.status, gone.header("Content-Type")), (404, Some("text/html; charset=utf-8")), "{gone:?}");

    let proposed = post(port, "/propose", &format!("token={}&value=5&instance=a%26b", token(&page)), &as_browser);
    assert_eq!((proposed.status, proposed.header("Location")), (303, Some("/stage")), "{proposed:?}");
    assert_eq!(nodes.learned(0, "a&b"), "5");
    // The other acceptors are polled at most every two seconds.
    let page = until("the acceptors", || {
        let page = get(port, "/?instance=a%26b", &as_browser);
        page.body.contains("so it is chosen").then_some(page)
    });
    assert!(page.body.contains("Instance <strong><bdi>a&amp;b</bdi></strong>"), "{}", page.body);
    assert_eq!(get(port, "/?instance=%00", &as_browser).status, 400);
}

#[test]
fn plain_http_routes_report_the_outcome_in_the_status_code() {
    let nodes = lab(3);
    let port = nodes.ports.at(0);
    let posted = post(port, "/board", "entry=hello+world", &[]);
    assert_eq!((posted.status, posted.header("Location")), (201, Some("/board/1/")), "{posted:?}");
    assert_eq!(json(&posted)["ok"], true);
    wait_for("the post", || texts(port) == ["hello world"]);
    for (path, form, status) in [
        ("/board/1/", "entry=changed&delete=0", 200),
        ("/board/1", "entry=again", 200),
        ("/board/1/", "entry=x&delete=2", 400),
        ("/board/1/", "delete=0", 400),
        ("/board", "", 400),
        ("/board", "entry=++", 400),
        ("/board", "entry=%FF", 400),
        ("/board", "entry=a&entry=b", 400),
        ("/board/7/", "entry=x&delete=0", 404),
        ("/board/x/", "entry=x&delete=0", 404),
        ("/board/1/2/", "entry=x", 404),
        ("/nothing", "entry=x", 404),
        ("/board/1/", "delete=1", 200),
        ("/board/1/", "delete=1", 404),
        ("/propose", "value=5", 200),
        ("/propose", "value=6", 409),
        ("/propose", "instance=x", 400),
        ("/overlays", "overlay=kv&do=get&key=a", 400),
        ("/overlays", "overlay=dht&do=set&key=a", 400),
    ] {
        let answer = post(port, path, form, &[]);
        assert_eq!(answer.status, status, "{path} {form}: {answer:?}");
    }
    let large = post(port, "/board", &format!("entry={}", "x".repeat(70_000)), &[]);
    assert_eq!(large.status, 413, "{large:?}");
    let multipart = post(port, "/board", "entry=x", &["Content-Type: multipart/form-data; boundary=x"]);
    assert_eq!(multipart.status, 415, "{multipart:?}");
    assert_eq!(get(port, "/nothing", &[]).status, 404);
    assert_eq!(get(port, "/panel/nothing", &[]).status, 404);
    assert!(get(port, "/panel/keys", &[]).body.contains("There are no keys"));
    assert!(get(port, "/board", &[HTML]).body.contains("<h1>Replicated board</h1>"));
    assert!(get(port, "/RPC2", &[]).body.contains("<h2 id=\"propose\">"));
    let style = get(port, "/assets/style.css", &[]);
    assert_eq!((style.status, style.header("Content-Type")), (200, Some("text/css; charset=utf-8")));
}

#[test]
fn every_node_serves_the_guide() {
    let nodes = Nodes::lab(1);
    let port = nodes.ports.at(0);
    for (path, text) in [
        ("/guide", "<a href=\"/guide/operating\">Running in production</a>"),
        ("/guide/", "<a href=\"/guide/races\">"),
        ("/guide/operating", "<h1 id=\"running-in-production\">Running in production</h1>"),
        ("/guide/races", "<td><code>A_wins &lt;p1&gt; &lt;p2&gt; &lt;v1&gt; &lt;v2&gt;</code></td>"),
        ("/guide/races", "<a href=\"/guide/seeing\">Diagrams and explanations</a>"),
        ("/guide/code", "<code>Paxos::propose</code> (src/protocol/paxos/proposer.rs)"),
        ("/guide/breaking", "8002, 8003, 8004 (a majority).\nsynod&gt; set value 5 on 8000"),
    ] {
        let page = get(port, path, &[]);
        assert_eq!((page.status, page.header("Content-Type")), (200, Some("text/html; charset=utf-8")), "{page:?}");
        assert!(page.header("Content-Security-Policy").unwrap().starts_with("default-src 'none'"));
        assert!(page.body.contains(text), "{path}: {}", page.body);
    }
    for path in ["/guide/nothing", "/guide/races/", "/guidebook"] {
        assert_eq!(get(port, path, &[HTML]).status, 404, "{path}");
    }
}

#[test]
fn fault_injection_form_redirects_to_its_page_without_scripts() {
    let nodes = lab(1);
    let port = nodes.ports.at(0);
    let form = format!("do=heal&token={}", token(&get(port, "/", &[HTML])));
    for (query, expected) in [("step=2&show=bully", "/stage?show=bully"), ("show=nothing", "/stage")] {
        let answer = post(port, "/lab", &form, &[HTML, &format!("Referer: http://127.0.0.1:{port}/stage?{query}")]);
        assert_eq!(answer.header("Location"), Some(expected), "{answer:?}");
    }
}

#[test]
fn cross_site_posts_are_rejected() {
    let nodes = lab(1);
    let port = nodes.ports.at(0);
    let own = format!("Origin: http://127.0.0.1:{port}");
    let token = token(&get(port, "/", &[HTML]));
    let good = format!("entry=x&token={token}");
    for (form, headers, status) in [
        ("entry=x", &[][..], 201),
        (&*good, &[&*own, "Sec-Fetch-Site: same-origin"], 201),
        (&good, &["Origin: http://evil.example"], 403),
        (&good, &["Origin: null"], 403),
        (&good, &[&own, "Sec-Fetch-Site: cross-site"], 403),
        (&good, &[&own, "Sec-Fetch-Site: same-site"], 403),
        ("entry=x", &[&own], 403),
        ("entry=x", &["Referer: http://evil.example/"], 403),
        ("entry=x", &["User-Agent: Mozilla/5.0 (X11)"], 403),
        ("entry=x&token=", &[], 403),
        ("entry=x&token=00000000000000000000000000000000", &[], 403),
        (&good, &["Host: evil.example"], 403),
        (&good, &["Host: 192.168.0.7:8000"], 403),
    ] {
        let answer = post(port, "/board", form, headers);
        assert_eq!(answer.status, status, "{form} {headers:?}: {answer:?}");
    }
    wait_for("the two posts", || texts(port).len() == 2);
    assert_eq!(get(port, "/", &[HTML, "Host: evil.example"]).status, 403, "a name that was rebound to us");
    let page = get(port, "/", &[HTML, "Origin: http://evil.example"]);
    assert!(!page.head.contains("Access-Control-Allow"), "{page:?}");
}

/// Matches an event that updates `panel` and contains `text`.
fn updates(panel: &str, text: &str) -> impl Fn(&Event) -> bool {
    let (panel, text) = (format!("{{\"panel\":\"{panel}\""), text.to_owned());
    move |event| event.data.starts_with(&panel) && event.data.contains(&text)
}

#[test]
fn event_stream_resumes_after_the_last_event_id() {
    let nodes = lab(3);
    let (here, there) = (nodes.ports.at(0), nodes.ports.at(2));
    let mut events = Events::open(here, "/live", &[]);
    assert_eq!(events.status(), 200);
    events.until(updates("strong", "No posts yet"));
    assert_eq!(post(there, "/board", "entry=first", &[]).status, 201);
    let first = events.until(updates("strong", "first"));
    assert_eq!(post(there, "/board", "entry=second", &[]).status, 201);
    events.until(updates("strong", "second"));
    drop(events);

    // A client that reconnects receives the updates that it missed, once.
    let seen = format!("Last-Event-ID: {}", first.id);
    let mut again = Events::open(here, "/live?after=ignored", &[&seen]);
    let next = again.until(|event| event.data.contains("\"strong\""));
    assert!(next.data.contains("second") && next.id != first.id, "{next:?}");
    let poll = |after: &str| json(&get(here, &format!("/live?after={after}"), &[]));
    let panels = |news: &Value| -> BTreeSet<String> {
        news["panels"].as_array().unwrap().iter().map(|row| row["panel"].as_str().unwrap().to_owned()).collect()
    };
    // An ID from another incarnation of the node gets all panels.
    let all = poll("0123456789abcdef.99999");
    assert!(panels(&all).len() > 5, "{all}");
    wait_for("quiet", || {
        // A change of leader also updates the panel, so each attempt resumes from the latest event.
        let latest = poll(all["id"].as_str().unwrap());
        let news = poll(latest["id"].as_str().unwrap());
        !panels(&news).contains("strong") && panels(&poll(news["id"].as_str().unwrap())).is_empty()
    });
}

#[test]
fn stream_count_is_limited_and_closed_streams_free_their_slots() {
    let nodes = lab(1);
    let port = nodes.ports.at(0);
    let mut open: Vec<Events> = Vec::new();
    let refused = loop {
        let events = Events::open(port, "/live", &[]);
        if events.status() != 200 {
            break events;
        }
        open.push(events);
        assert!(open.len() < 1000, "no bound");
    };
    assert_eq!((refused.status(), open.len()), (503, 64));
    assert!(refused.read.contains("Retry-After: "), "{refused:?}");
    assert_eq!(get(port, "/live", &[]).status, 200, "one may poll");
    let _: Wrote = nodes.call(0, "board.strong.post", &("still served",));
    for events in &mut open {
        events.until(updates("strong", "still served"));
    }
    drop(open);
    wait_for("a place", || Events::open(port, "/live", &[]).status() == 200);
}

#[test]
fn readyz_reports_readiness_with_the_reason() {
    let mut nodes = lab(3);
    assert_eq!(get(nodes.ports.at(0), "/livez", &[]).body, "ok\n");
    nodes.kill(1);
    nodes.kill(2);
    let unready = until("the node to notice", || Some(ready(&nodes, 0)).filter(|answer| answer.status != 200));
    assert_eq!(unready.status, 503);
    assert!(unready.body.contains("lead"), "{unready:?}");
    assert!(unready.header("Retry-After").is_some());
    assert_eq!(get(nodes.ports.at(0), "/livez", &[]).status, 200, "it lives");
    let page = until("the page to notice", || {
        let page = get(nodes.ports.at(0), "/dashboard", &[HTML]);
        page.body.contains("1 of 3 nodes are up; a quorum needs 2").then_some(page)
    });
    assert!(page.body.contains("</span> down</td>"), "{}", page.body);
    let refused = post(nodes.ports.at(0), "/board", "entry=x", &[]);
    assert!(refused.status == 503 && json(&refused)["ok"] == false, "{refused:?}");
    nodes.start_stopped_nodes();
    wait_for("the node to be ready again", || ready(&nodes, 0).status == 200);
}

/// The value of a metric, by its name and labels.
fn metric(text: &str, name: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}

#[test]
fn metrics_reflect_activity_and_are_well_formed() {
    let nodes = lab(3);
    let _: Wrote = nodes.call(0, "kv.put", &("key", 5));
    nodes.propose(0, 5, "default");
    let (port, peer) = (nodes.ports.at(0), nodes.ports.at(1));
    let text = get(port, "/metrics", &[]).body;
    let leaders: f64 = nodes
        .all()
        .map(|node| metric(&get(nodes.ports.at(node), "/metrics", &[]).body, "synod_server_is_leader").unwrap())
        .sum();
    assert!(leaders <= 1.0, "{leaders}");
    let at_least = |name: &str, least: f64| {
        let value = metric(&text, name).unwrap_or_else(|| panic!("no {name}: {text}"));
        assert!(value >= least, "{name}: {value}");
    };
    at_least("synod_server_has_leader", 1.0);
    at_least("synod_server_leader_changes_seen_total", 1.0);
    at_least("synod_server_proposals_committed_total", 1.0);
    at_least("synod_disk_wal_fsync_duration_seconds_count", 1.0);
    at_least("synod_disk_wal_fsync_duration_seconds_bucket{le=\"+Inf\"}", 1.0);
    at_least(&format!("synod_network_peer_sent_bytes_total{{To=\"{peer}\"}}"), 100.0);
    at_least(&format!("synod_network_peer_round_trip_time_seconds_count{{To=\"{peer}\"}}"), 1.0);
    at_least("synod_paxos_proposals_total", 1.0);
    if cfg!(target_os = "linux") {
        at_least("process_open_fds", 3.0);
    } else {
        assert!(!text.contains("process_open_fds") && !text.contains("process_resident_memory_bytes"), "{text}");
    }
    // Every sample follows the `# TYPE` line of its family.
    let mut families = BTreeSet::new();
    for line in text.lines() {
        match line.strip_prefix("# TYPE ") {
            Some(family) => assert!(families.insert(family.split(' ').next().unwrap()), "twice: {line}"),
            None if line.starts_with('#') => {}
            None => {
                let name = line.split(['{', ' ']).next().unwrap();
                let stem = ["_bucket", "_sum", "_count"].iter().find_map(|end| name.strip_suffix(end));
                assert!(families.contains(name) || stem.is_some_and(|stem| families.contains(stem)), "{line}");
            }
        }
    }
}

/// Starts a cluster with the client `alice`. Also returns her `Authorization` header and that of a node.
fn secured_cluster(dir: &TempDir) -> (Nodes, String, String) {
    let (file, cluster) = (dir.path().join("credentials.toml"), dir.path().join("cluster.secret"));
    let mut secret = String::new();
    let save = |new_secret: &str| {
        new_secret.clone_into(&mut secret);
        Ok(())
    };
    synod::rpc::access::add(&file, "alice", Some(Role::Client), None, false, save).unwrap();
    synod::rpc::access::make_cluster_secret(&cluster, || Ok(())).unwrap();
    let (alice, node) = (basic("alice", &secret), Secret::read(&cluster).unwrap().header());
    let args = ["--credentials".into(), file.into(), "--cluster-secret".into(), cluster.into_os_string()];
    let calling = Calling { authorization: Some(alice.clone()), ..Calling::plain(TIMEOUT) };
    let nodes = Nodes::with_args(3, true, &args, calling);
    (nodes, format!("Authorization: {alice}"), format!("Authorization: {node}"))
}

#[test]
fn wrong_secrets_are_throttled_but_valid_credentials_are_not() {
    let dir = TempDir::new().unwrap();
    let (nodes, alice, node) = secured_cluster(&dir);
    let port = nodes.ports.at(0);
    assert_eq!(get(port, "/metrics", &[&alice]).status, 200);
    let guess = format!("Authorization: {}", basic("alice", "a guess"));
    let put_off = until("to be put off", || Some(get(port, "/", &[&guess])).filter(|answer| answer.status != 401));
    assert_eq!(put_off.status, 429, "{put_off:?}");
    assert!(put_off.header("Retry-After").unwrap().parse::<u64>().unwrap() > 0, "{put_off:?}");
    assert_eq!(get(port, "/", &[&node]).status, 403, "a node is known, and may not see the page");
    let text = get(port, "/metrics", &[&alice]).body;
    let count = |name: &str| metric(&text, &format!("synod_access_{name}")).unwrap();
    assert!(count("wrong_secrets_total") >= 8.0 && count("put_off_total") >= 1.0, "{text}");
    assert!(count("hashes_total") > count("wrong_secrets_total") - 1.0 && count("busy_total") == 0.0, "{text}");
}

#[test]
fn pages_enforce_the_same_roles_as_rpc() {
    let dir = TempDir::new().unwrap();
    let (nodes, alice, node) = secured_cluster(&dir);
    let port = nodes.ports.at(0);
    wait_for("a node to be ready", || ready(&nodes, 0).status == 200);
    for path in ["/", "/board", "/live", "/metrics", "/RPC2", "/assets/style.css", "/panel/strong"] {
        let anonymous = get(port, path, &[]);
        assert_eq!(anonymous.status, 401, "{path}");
        assert_eq!(anonymous.header("WWW-Authenticate"), Some("Basic realm=\"synod\""));
        assert_eq!(get(port, path, &[&node]).status, 403, "{path}");
    }
    assert_eq!(post(port, "/board", "entry=x", &[]).status, 401);
    assert_eq!(post(port, "/board", "entry=x", &[&alice]).status, 201);
    // The node queries its peers on Alice's behalf.
    wait_for("the whole view", || get(port, "/", &[HTML, &alice]).body.contains("3 of 3 nodes are up"));
    for path in ["/run", "/panel/stage", "/panel/controls", "/panel/xray"] {
        assert_eq!(get(port, path, &[&alice]).status, 403, "{path}");
    }
    assert!(!get(port, "/stage", &[HTML, &alice]).body.contains("id=\"run\""));
    assert_eq!(post(port, "/lab", "do=restart", &[&alice]).status, 403);
    assert_eq!(get(port, "/metrics", &[&alice]).status, 200);
}

#[test]
fn diagnostic_log_is_json_lines_when_redirected_to_a_file() {
    let nodes = Nodes::with_args(1, true, &["-vv".into()], Calling::plain(TIMEOUT));
    let port = nodes.ports.at(0);
    get(port, "/", &[HTML, "Host: evil.example"]);
    let line = until("a line that tells of it", || {
        let log = nodes.read_log(0);
        log.lines().find(|line| line.contains("rejected a request from ") && line.contains(": 403 ")).map(str::to_owned)
    });
    let line: Value = serde_json::from_str(&line).unwrap();
    assert_eq!((line["level"].as_str(), line["target"].as_str()), (Some("DEBUG"), Some("synod_http::connection")));
    assert!(line["thread"].as_str().unwrap().starts_with("http-"), "{line}");
    let log = nodes.read_log(0);
    let whole = log.lines().take(log.lines().count().saturating_sub(1));
    whole.for_each(|line| assert!(serde_json::from_str::<Value>(line).is_ok(), "{line}"));
}

#[test]
fn the_eventual_board_has_the_same_routes() {
    let nodes = lab(3);
    let (here, there) = (nodes.ports.at(0), nodes.ports.at(2));
    let posted = post(here, "/eventual", "entry=sooner", &[]);
    assert_eq!(posted.status, 201, "{posted:?}");
    let location = posted.header("Location").unwrap().to_owned();
    assert!(location.starts_with("/eventual/") && location.ends_with(&format!(".{here}/")), "{location}");
    let shows = |text: &str| {
        let board = json(&get(there, "/eventual", &[]));
        board.as_array().unwrap().iter().any(|entry| entry["text"] == text)
    };
    wait_for("the post to come", || shows("sooner"));
    assert_eq!(post(there, &location, "entry=later&delete=0", &[]).status, 200);
    wait_for("the change", || shows("later"));
    assert!(get(there, "/eventual", &[HTML]).body.contains("<h1>Eventual board</h1>"));
    assert_eq!(post(here, &location, "delete=1", &[]).status, 200);
    wait_for("the deletion", || !shows("later"));
    for path in ["/eventual/7/", "/eventual/x/", "/eventual/99999.1/"] {
        assert_eq!(post(here, path, "entry=x", &[]).status, 404, "{path}");
    }
    // Without a majority the strong board is unavailable, but the eventual board accepts posts.
    let cut = post(here, "/lab", &format!("do=partition&side-{here}=on"), &[]);
    assert_eq!(cut.status, 200, "{cut:?}");
    wait_for("the node to notice", || ready(&nodes, 0).status == 503);
    assert_eq!(post(here, "/eventual", "entry=alone", &[]).status, 201);
    wait_for("the panel to say so", || {
        let panel = get(here, "/panel/eventual", &[]).body;
        panel.contains("Boards differ") && panel.contains("</span> local")
    });
    assert_eq!(post(there, "/lab", "do=heal", &[]).status, 200);
    wait_for("the post to come", || shows("alone"));
}

#[test]
fn fault_injection_forms_work_only_in_a_lab() {
    let nodes = lab(3);
    let (one, other) = (nodes.ports.at(0), nodes.ports.at(1));
    for (form, status) in [
        (format!("do=delay&from={other}&to={one}"), 200),
        (format!("do=cut&from={one}&to={other}"), 200),
        (format!("do=cut&from={one}&to={one}"), 409),
        (format!("do=cut&from={one}&to=7"), 400),
        (format!("do=cut&from={one}"), 400),
        ("do=partition".to_owned(), 400),
        ("do=partition&side-1=on".to_owned(), 400),
        ("do=nothing".to_owned(), 400),
        (String::new(), 400),
    ] {
        let answer = post(one, "/lab", &form, &[]);
        assert_eq!(answer.status, status, "{form}: {answer:?}");
    }
    wait_for("both faults", || get(other, "/panel/faults", &[]).body.contains("Faulty links: 2"));
    assert_eq!(post(other, "/lab", "do=heal", &[]).status, 200);
    wait_for("no fault", || get(one, "/panel/faults", &[]).body.contains("All links are healthy"));
    assert_eq!(post(one, "/lab", "do=elect", &[]).status, 200);

    let service = Nodes::production(1);
    let port = service.ports.at(0);
    assert_eq!(post(port, "/lab", "do=elect", &[]).status, 403, "of no lab");
    assert!(!get(port, "/stage", &[HTML]).body.contains("action=\"/lab\""));
    assert_eq!(post(port, "/race", &format!("case=single&p1={port}&v1=x"), &[]).status, 403);
    assert!(get(port, "/", &[HTML]).body.contains("Dashboard</title>"));
}

#[test]
fn run_view_shows_the_last_proposal_of_any_node_until_a_restart() {
    let nodes = lab(3);
    let (port, other) = (nodes.ports.at(0), nodes.ports.at(1));
    let run = |query: &str, text: &str| {
        until(text, || Some(get(port, &format!("/run?{query}"), &[]).body).filter(|run| run.contains(text)))
    };
    run("", "Nothing has happened yet");
    nodes.propose(1, "<i>first", "default");
    nodes.propose(2, "second", "other");
    assert!(!run("", "learns that 'second'").contains("&gt;first"));
    let first = run("instance=default", "learns that '&lt;i&gt;first");
    assert!(!first.contains("<i>") && !first.contains("dht."), "{first}");
    wait_for("an unchanged run not to be sent again", || {
        let whole = run("", "data-version");
        let version = whole.split("data-version=\"").nth(1).unwrap().split('"').next().unwrap();
        get(port, &format!("/run?after={version}"), &[]).status == 204
    });
    for form in [
        format!("case=B_wins&p1={port}&p2={port}&v1=a&v2=b"),
        format!("case=B_wins&p1={port}&p2={other}&v1=a"),
        format!("case=B_wins&p1={port}&p2=7&v1=a&v2=b"),
        format!("case=C_wins&p1={port}&p2={other}&v1=a&v2=b"),
    ] {
        assert_eq!(post(port, "/race", &form, &[]).status, 400, "{form}");
    }
    assert_eq!(post(port, "/lab", &format!("do=crash&node={port}"), &[]).status, 400);
    assert_eq!(nodes.learned(2, "other"), "second", "a refused race restarts nothing");
    assert_eq!(post(port, "/lab", "do=restart", &[]).status, 200);
    run("", "Nothing has happened yet");
}

#[test]
fn a_race_refused_for_too_few_nodes_deletes_no_state() {
    let nodes = lab(2);
    let (port, other) = (nodes.ports.at(0), nodes.ports.at(1));
    nodes.propose(0, "kept", "default");
    let refused = post(port, "/race", &format!("case=B_wins&p1={port}&p2={other}&v1=a&v2=b"), &[]);
    assert_eq!(refused.status, 409, "{}", refused.body);
    assert_eq!(nodes.learned(0, "default"), "kept");
}

#[test]
fn xray_shows_an_instance_that_status_omits() {
    let nodes = lab(1);
    (0..100).for_each(|number| _ = nodes.propose(0, number, &format!("a{number}")));
    nodes.propose(0, "last", "z");
    let panel = get(nodes.ports.at(0), "/panel/xray?instance=z", &[]).body;
    assert!(panel.contains("'last' is chosen."), "{panel}");
}
