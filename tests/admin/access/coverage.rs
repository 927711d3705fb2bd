//! Each method's access check covers exactly the names that the method reads and writes.
//!
//! One script runs on two clusters. They differ only in data that no rule of the script covers: one has keys, files,
//! locks and more next to the script's names, and the other has none. For every call of the script:
//!
//! - its rules allow it, and it is refused if any one of them is weakened;
//! - both clusters return the same response, so it reads nothing else;
//! - its write rules cover every name that it changes, and each write rule of a method is needed for some change.
//!
//! A new method fails the test until it is in the script.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use serde_json::{Value as Json, json};
use synod::protocol::acl::{Object, Rule, Space, Use};
use synod::protocol::faults::FORBIDDEN;
use synod::rpc::access::basic;
use synod::rpc::methods::METHODS;
use synod::xmlrpc::{Value, to_json};

use super::Keys;
use super::roles::arguments;
use super::rules::{Who, access};
use crate::support::http::post;
use crate::support::nodes::Nodes;
use crate::support::until;

/// Each line is `RULES | METHOD PARAMETERS | TEXT THAT THE RESPONSE CONTAINS`.
///
/// A rule ends in `r` or `w`. A leading `+` marks a rule without which the call is still allowed. In place of rules,
/// `root` marks an administrator's call, and `hidden` a call sent only to the first cluster. `$token` and `$id` are the
/// latest such values in a response. `$foreign` is the token of a hidden lock, held in the first cluster and expired in
/// the second.
const SCRIPT: &str = r#"
kv:app/x w | kv.put ["app/x", 1] | "version":1
kv:app/x w | kv.cas ["app/x", 1, 2] | "version":2
kv:app/x w | kv.cas ["app/x", 7, 2] | "code":116
kv:app/y w | kv.incr ["app/y", 5] | "value":5
kv:app/x r | kv.get ["app/x"] | "value":2
kv:app/x r | kv.get ["app/x", {"at": "now"}] | "value":2
kv:app/x r | kv.history ["app/x"] | "value":1
kv:app/* r | kv.list ["app/"] | app/y
kv:app/* r | kv.list ["app/", {"newest": true, "after": "app/y"}] | app/x
kv:app/* r | kv.list ["app/", {"newest": true, "after": "payroll/ann"}] | "code":114
kv:app/* r | kv.list ["app/", {"newest": true, "from": "a", "until": "z"}] | app/y
kv:app/* r | kv.list ["app/", {"after": "a"}] | app/y
kv:app/* r | kv.list ["app/", {"after": "payroll/ann"}] | "entries":[]
kv:app/* r | kv.list ["app/", {"from": "a", "until": "z", "keys": true, "limit": 2}] | "more":false
kv:app/* r | kv.list ["app/", {"from": "a", "count": true}] | "count":2
kv:app/* r | kv.list ["app/", {"at": "now", "after": "a", "until": "z"}] | app/y
kv:app/* r, kv:more/* r | kv.watch ["app/", 0, 0, {"prev": true, "also": ["more/"]}] | previous
kv:app/y w | kv.delete ["app/y"] | "version":1
kv:app/* r | kv.list ["app/", {"delimiter": "x", "after": "a"}] | "prefixes":["app/x"]
kv:app/old/1 w | kv.put ["app/old/1", 1] | version
kv:app/old/* w | kv.delete_prefix ["app/old/"] | "deleted":1
kv:app/old/* w | kv.txn [[], [{"delete_prefix": "app/old/"}]] | "deleted":0

files:app w | files.create ["app"] | counter
files:app w | files.append ["app", "first"] | counter
files:app r | files.read ["app"] | first
files:app r | files.lines ["app"] | first
files:* r | files.list [] | "app"
files:* r | files.history [] | app

lock:app w | lock.acquire ["app", "me", 600000] | "granted":true
lock:app w | lock.acquire ["app", "other", 600000] | "holder":"me"
lock:app w | lock.renew ["app", "me", $token, 200000] | "granted":true
lock:* r | lock.list [] | "app"
kv:app/x w, lock:app r | kv.put ["app/x", 3, {"token": $token, "lock": "app"}] | "version":3
kv:app/x w, lock:app r | kv.put ["app/x", 4, {"token": $foreign, "lock": "app"}] | "code":119
kv:app/x w, +lock:app r | kv.put ["app/x", 4, {"token": $token, "request": "fenced/1"}] | "version":4
kv:app/x w | kv.put ["app/x", 5, {"token": $token}] | "code":119
kv:app/x w, +lock:app r | kv.put ["app/x", 5, {"token": $foreign}] | "code":119
kv:app/x w | kv.cas ["app/x", 4, 5, {"token": $foreign}] | "code":119
kv:app/x w | kv.incr ["app/x", 1, {"token": $foreign}] | "code":119
kv:app/x w | kv.delete ["app/x", {"token": $foreign}] | "code":119
files:app w | files.append ["app", "x", {"token": $foreign}] | "code":119
lock:jobs w | queue.put ["jobs", 1, {"token": $foreign}] | "code":119
 | kv.txn [[], [], [], {"token": $foreign}] | "code":119
lock:app r | kv.txn [[{"lock": "app", "token": $token}], []] | "succeeded":true
lock:app r | kv.txn [[{"lock": "app", "token": $foreign}], []] | "succeeded":false
lock:app w | lock.renew ["app", "me", $foreign] | "code":120
lock:app w | lock.release ["app", "me", $foreign] | "code":120
lock:app w | lock.release ["app", "me", $token] | "released":true
kv:app/x w, +lock:app r | kv.put ["app/x", 4, {"token": $token, "request": "fenced/1"}] | "version":4
+kv:app/x w, +lock:app r | synod.outcome ["fenced/1"] | "applied":true
hidden | kv.txn [[], [{"get": "payroll/ann"}], [], {"request": "theirs/1"}] | hidden-kv
 | synod.outcome ["theirs/1"] | "applied":false

kv:app/x r, kv:app/y w, files:app w, board:strong w | kv.txn [[{"key": "app/x", "exists": true}], [{"put": "app/y", "value": 1}, {"append": "app", "line": "x"}, {"post": "x"}]] | "succeeded":true
kv:app/x r, kv:app/y w, kv:app/z w | kv.txn [[{"key": "app/y", "version": 0}], [], [{"get": "app/x"}, {"delete": "app/y"}, {"incr": "app/z"}]] | "value":4
files:app w | files.delete ["app"] | counter

root | lock.acquire ["app/a", "other", 600000] | "granted":true
hidden | lock.acquire ["hidden-lock/circle", "me", 600000] | "granted":true
hidden | lock.acquire ["hidden-lock/circle", "other", 600000, 600000, {"request": "a/1", "deadline_ms": 200}] | position
lock:app/a w | lock.acquire ["app/a", "me", 600000, 10] | "holder":"other"
root | lock.acquire ["app/b", "other", 600000, 0, {"shared": true}] | "granted":true
root | lock.acquire ["app/c", "you", 600000] | "granted":true
root | lock.acquire ["app/c", "other", 600000, 600000, {"request": "b/1", "deadline_ms": 200}] | position
lock:app/b w, +lock:app/c r | lock.acquire ["app/b", "you", 600000, 10] | "deadlock":["you","other"]

lock:chair w | election.campaign ["chair", "me", 600000] | "granted":true
lock:chair r | election.leader ["chair"] | "leader":"me"
lock:chair r | election.observe ["chair", $foreign, 0] | "leader":"me"
lock:chair w | election.resign ["chair", "me", $token] | "released":true

lock:jobs w | queue.put ["jobs", "job"] | "id"
lock:jobs r | queue.list ["jobs"] | "job"
lock:* r | queue.names [] | "jobs"
lock:jobs w | queue.take ["jobs", "me", 600000] | "job"
lock:jobs w | queue.ack ["jobs", $foreign] | "code":120
lock:jobs w | queue.ack ["jobs", $token] | "released":true

kv:service/web/a w | service.register ["web", "a", "here", {"ttl_ms": 600000}] | version
kv:service/web/* r | service.list ["web"] | here
kv:service/web/* r | service.watch ["web", 0, 0] | here

root | session.open [600000] | "id"
hidden | kv.put ["hidden-kv/session", 1, {"session": $id}] | counter
 | session.renew [$id] | "code":133
 | session.renew_all [[$id]] | "ended":[0]
 | session.close [$id] | "code":133
kv:app/x w | kv.put ["app/x", 1, {"session": $id}] | "code":133
lock:app w | lock.acquire ["app", "me", 600000, 0, {"session": $id}] | "code":133
 | session.open [600000, "mine"] | "id"
 | session.renew [$id] | ttl_ms
 | session.renew_all [[$id]] | "ended":[]
lock:* r | session.list [] | mine
 | session.close [$id] | "released":true

board:strong w | board.strong.post ["first"] | "id"
board:strong w | board.strong.modify [$id, "second"] | counter
board:strong r | board.strong.list [] | second
board:strong r | board.strong.watch [0, 0] | second
board:strong w | board.strong.delete [$id] | counter
board:eventual w | board.eventual.post ["first"] | first
board:eventual w | board.eventual.modify [$id, "second"] | second
board:eventual r | board.eventual.list [] | second
board:eventual r | board.eventual.watch [0, 0] | second
board:eventual r | board.eventual.status [] | "posts":1
board:eventual w | board.eventual.delete [$id] | "id"

instance:app w | propose ["mine", "app"] | mine
instance:app r | decided ["app"] | mine
instance:app/x w | propose ["listed", "app/x"] | listed
instance:app/* r | decisions ["app/"] | listed
instance:app/* r | decisions ["app/", {"after": "a", "limit": 1}] | "more":false
instance:default w | propose ["usual"] | usual
instance:default r | decided [] | usual
register:app w | register.write ["app", "mine"] | {
register:app r | register.read ["app"] | mine
dht:app w | dht.set ["app", "mine"] | copies
dht:app r | dht.get ["app"] | mine
dht:app w | dht.remove ["app"] | copies
flood:app w | flood.set ["app", "mine"] | copies
flood:app r | flood.get ["app"] | mine
flood:app w | flood.remove ["app"] | copies
index:app w | index.set ["app", "mine"] | copies
index:app r | index.get ["app"] | mine
index:app w | index.remove ["app"] | copies
"#;

/// The keys that only the first cluster has. They sort directly before and after those of the script.
const HIDDEN_KEYS: [&str; 6] = ["app", "app.", "app0", "payroll/ann", "service/web", "service/web2/a"];
/// The namespaces that no method lists, each with its write method and its read method.
const UNLISTED: [(Space, &str, &str); 4] = [
    (Space::Register, "register.write", "register.read"),
    (Space::Dht, "dht.set", "dht.get"),
    (Space::Flood, "flood.set", "flood.get"),
    (Space::Index, "index.set", "index.get"),
];
/// The JSON members whose numbers are the same in every cluster. All other numbers are log positions, times and ports,
/// which differ between clusters.
const DATA: [&str; 9] = ["code", "deleted", "count", "value", "version", "items", "posts", "deliveries", "position"];

struct Line {
    /// The caller: `root`, `hidden`, or the access rules of a restricted user.
    who: &'static str,
    method: &'static str,
    parameters: &'static str,
    expected: &'static str,
}

impl Line {
    fn parse(text: &'static str) -> Self {
        let [who, call, expected] = text.split('|').map(str::trim).collect::<Vec<_>>()[..] else { panic!("{text}") };
        let (method, parameters) = call.split_once(' ').unwrap();
        Self { who, method, parameters, expected }
    }

    fn is_setup(&self) -> bool {
        matches!(self.who, "root" | "hidden")
    }

    fn short_rules(&self) -> impl Iterator<Item = &'static str> {
        self.who.split(", ").filter(|rule| rule.contains(':'))
    }

    fn rules(&self) -> Vec<String> {
        self.short_rules()
            .map(|rule| rule.trim_start_matches('+').replace(" r", " read").replace(" w", " read,write"))
            .collect()
    }

    /// Variants of the rule set that are just too weak. In each variant, one rule loses its write permission, its
    /// wildcard, or its name.
    fn weakened(&self) -> Vec<Vec<String>> {
        let needed = self.short_rules().enumerate().filter(|(_, rule)| !rule.starts_with('+'));
        let weaken = |(index, _)| {
            let mut rules = self.rules();
            let rule: &mut String = &mut rules[index];
            *rule = match () {
                () if rule.ends_with(",write") => rule.replace(",write", ""),
                () if rule.contains("/*") => rule.replace("/*", "/"),
                () => rule.replace(':', ":other-"),
            };
            rules
        };
        needed.map(weaken).collect()
    }
}

/// The name of the caller for each set of rules. All have the same secret.
struct Callers {
    names: BTreeMap<Vec<String>, String>,
    secret: String,
}

impl Callers {
    fn add(keys: &Keys, rule_sets: BTreeSet<Vec<String>>) -> Self {
        let path = keys.path("credentials.toml");
        let mut file = fs::read_to_string(&path).unwrap();
        let hash = file.parse::<toml::Table>().unwrap()["alice"]["secret"].as_str().unwrap().to_owned();
        let names: BTreeMap<_, _> = rule_sets.into_iter().zip(0..).map(|(rules, n)| (rules, format!("c{n}"))).collect();
        for (rules, name) in &names {
            file += &format!("\n[{name}]\nrole = \"client\"\nsecret = \"{hash}\"\nallow = {rules:?}\n");
        }
        fs::write(path, file).unwrap();
        Self { names, secret: keys.alice.clone() }
    }

    fn with(&self, rules: &[String]) -> String {
        basic(&self.names[rules], &self.secret)
    }
}

struct PopulatedNode {
    nodes: Nodes,
    root: String,
    variables: BTreeMap<&'static str, Json>,
    flooded: Vec<(String, Json)>,
}

impl PopulatedNode {
    fn start(keys: &Keys, has_hidden_data: bool) -> Self {
        let (nodes, root) = (keys.cluster(1, true), basic("root", &keys.root));
        let mut cluster = Self { nodes, root, variables: BTreeMap::new(), flooded: Vec::new() };
        let granted = cluster.setup("lock.acquire", r#"["hidden-lock", "hidden-lock", 600000]"#, "token");
        cluster.variables.insert("$foreign", granted["token"].clone());
        if !has_hidden_data {
            let release = format!(r#"["hidden-lock", "hidden-lock", {}]"#, granted["token"]);
            cluster.setup("lock.release", &release, "released");
            return cluster;
        }
        for key in HIDDEN_KEYS {
            cluster.setup("kv.put", &json!([key, "hidden-kv"]).to_string(), "counter");
        }
        cluster.setup("files.create", r#"["app-hidden-files"]"#, "counter");
        cluster.setup("queue.put", r#"["jobs-hidden-lock", "hidden-lock"]"#, "counter");
        cluster.setup("propose", r#"["hidden-instance", "app-hidden-instance"]"#, "hidden-instance");
        for (_, write, _) in UNLISTED {
            cluster.setup(write, r#"["app0", "hidden-value"]"#, "{");
        }
        cluster.refresh_flooded();
        cluster
    }

    fn call(&self, authorization: &str, method: &str, parameters: &str) -> Json {
        let substitute = |text: String, (name, value): (&&str, &Json)| text.replace(name, &value.to_string());
        let body = self.variables.iter().fold(parameters.to_owned(), substitute);
        let headers = ["Content-Type: application/json", &format!("Authorization: {authorization}")];
        serde_json::from_str(&post(self.nodes.ports.at(0), &format!("/v1/{method}"), &body, &headers).body).unwrap()
    }

    /// A call of the administrator, repeated while the node is unavailable or misses a deadline.
    fn setup(&self, method: &str, parameters: &str, expected: &str) -> Json {
        let is_settled = |answer: &Json| answer["status"].as_u64().is_none_or(|status| status < 500);
        let answer = until(method, || Some(self.call(&self.root, method, parameters)).filter(is_settled));
        assert!(
            answer.get("code").is_none() && answer.to_string().contains(expected),
            "{method} {parameters}: {answer}"
        );
        answer
    }

    fn save_variables(&mut self, answer: &Json) {
        for (variable, member) in [("$token", "token"), ("$id", "id")] {
            self.variables.extend(answer.get(member).map(|value| (variable, value.clone())));
        }
    }

    /// Reads the values in the flooding overlay. This waits for a timeout, so [`Self::state`] reuses the last result.
    fn refresh_flooded(&mut self) {
        self.flooded = self.values("flood.get");
    }

    /// The values under the script's name and the hidden name, in a namespace that no method lists.
    fn values(&self, method: &str) -> Vec<(String, Json)> {
        let value = |name: &str| self.call(&self.root, method, &json!([name]).to_string())["value"].clone();
        ["app", "app0"].map(|name| (name.to_owned(), value(name))).into()
    }

    /// All stored data, by namespace and name.
    fn state(&self) -> Vec<(Space, String, Json)> {
        let read = |method: &str, parameters: Json| self.setup(method, &parameters.to_string(), "");
        let rows = |list: &Json, member: &str| -> Vec<(String, Json)> {
            list.as_array().unwrap().iter().map(|row| (row[member].as_str().unwrap().to_owned(), row.clone())).collect()
        };
        let mut state = Vec::new();
        let mut add =
            |space, rows: Vec<(String, Json)>| state.extend(rows.into_iter().map(|(name, row)| (space, name, row)));
        let mut keys = rows(&read("kv.list", json!([""]))["entries"], "key");
        keys.iter_mut().for_each(|(_, row)| row["expires_in_ms"] = json!(row["expires_in_ms"].is_number()));
        add(Space::Kv, keys);
        add(Space::Files, rows(&read("files.list", json!([])), "name"));
        add(Space::Instance, rows(&read("status", json!([]))["instances"], "instance"));
        let mut locks = rows(&read("lock.list", json!([])), "name");
        for (_, row) in &mut locks {
            // Round coarsely enough to ignore elapsed time, but finely enough to detect the script's renewal.
            row["expires_in_ms"] = json!(row["expires_in_ms"].as_u64().unwrap() > 200_000);
            row["held_for_ms"] = Json::Null;
        }
        add(Space::Lock, locks);
        for (name, _) in rows(&read("queue.names", json!([]))["entries"], "name") {
            add(Space::Lock, vec![(name.clone(), read("queue.list", json!([name])))]);
        }
        for board in ["strong", "eventual"] {
            add(Space::Board, vec![(board.to_owned(), read(&format!("board.{board}.list"), json!([])))]);
        }
        for (space, _, method) in UNLISTED {
            add(space, if space == Space::Flood { self.flooded.clone() } else { self.values(method) });
        }
        state
    }
}

/// A response without the numbers that differ by cluster.
fn masked(answer: &Json) -> Json {
    let without_digits = |text: &str| text.replace(|c: char| c.is_ascii_digit(), "");
    match answer {
        Json::Number(_) => json!(0),
        Json::String(text) => json!(without_digits(text)),
        Json::Array(items) => items.iter().map(masked).collect(),
        Json::Object(members) => {
            let mask = |name: &str, value: &Json| {
                if DATA.contains(&name) && value.is_number() { value.clone() } else { masked(value) }
            };
            // The eventual board's digest covers node IDs.
            Json::Object(
                members
                    .iter()
                    .filter(|(name, _)| *name != "digest")
                    .map(|(name, value)| (without_digits(name), mask(name, value)))
                    .collect(),
            )
        }
        other => other.clone(),
    }
}

/// The names under which two states differ.
fn changes(before: &[(Space, String, Json)], after: &[(Space, String, Json)]) -> Vec<Object<'static>> {
    let changed =
        before.iter().filter(|row| !after.contains(row)).chain(after.iter().filter(|row| !before.contains(row)));
    changed.map(|(space, name, _)| Object { space: *space, name: name.clone().into(), usage: Use::Write }).collect()
}

#[test]
fn each_method_is_authorized_against_the_names_that_it_reads_and_writes() {
    let script: Vec<Line> = SCRIPT.lines().filter(|line| !line.is_empty()).map(Line::parse).collect();
    let calls = || script.iter().filter(|line| !line.is_setup());
    for method in METHODS.iter().filter(|method| matches!(access(method), Who::Clients | Who::Readers | Who::Writers)) {
        assert!(calls().any(|line| line.method == method.name), "add a call of {} to the script", method.name);
    }
    let keys = Keys::make();
    let callers =
        Callers::add(&keys, calls().flat_map(|line| line.weakened().into_iter().chain([line.rules()])).collect());
    let (mut full, mut bare) = (PopulatedNode::start(&keys, true), PopulatedNode::start(&keys, false));

    let mut failures = Vec::new();
    // For each method and each namespace that it may write: whether any call has changed a name in that namespace.
    let mut has_written: BTreeMap<(&str, String), bool> = BTreeMap::new();
    let mut state = full.state();
    for line @ &Line { who, method, parameters, expected } in &script {
        if line.is_setup() {
            for cluster in [&mut full, &mut bare].into_iter().take(if who == "root" { 2 } else { 1 }) {
                let answer = cluster.setup(method, parameters, expected);
                cluster.save_variables(&answer);
            }
            state = full.state();
            continue;
        }
        let mut fail = |what: String| failures.push(format!("{who} | {method} {parameters}: {what}"));
        for rules in line.weakened() {
            let answer = full.call(&callers.with(&rules), method, parameters);
            if answer["code"] != FORBIDDEN.code {
                fail(format!("not refused with {rules:?}: {answer}"));
            }
        }
        let rules = line.rules();
        let [answer, other] = [&mut full, &mut bare].map(|cluster| {
            let answer = cluster.call(&callers.with(&rules), method, parameters);
            cluster.save_variables(&answer);
            masked(&answer)
        });
        let text = answer.to_string();
        if !text.contains(expected) {
            fail(format!("expected {expected} in {text}"));
        }
        // A wildcard rule for a whole namespace covers its hidden names too.
        let is_leak = match who.split_once(":*") {
            Some((space, _)) => text.replace(&format!("hidden-{space}"), "").contains("hidden"),
            None => answer != other,
        };
        if is_leak {
            fail(format!("the answer depends on other names: {answer} and {other}"));
        }
        if method.starts_with("flood.") {
            full.refresh_flooded();
        }
        let before = std::mem::replace(&mut state, full.state());
        let changed = changes(&before, &state);
        let rules: Vec<Rule> = rules.iter().map(|rule| rule.parse().unwrap()).collect();
        for object in changed.iter().filter(|object| !rules.iter().any(|rule| rule.allows(object))) {
            fail(format!("changed {object}"));
        }
        for rule in rules.iter().filter(|rule| rule.writes() && is_write(method)) {
            let space = rule.to_string().split(':').next().unwrap().to_owned();
            *has_written.entry((method, space)).or_default() |= changed.iter().any(|object| rule.allows(object));
        }
    }
    let idle = has_written.iter().filter(|(_, has_written)| !**has_written);
    failures.extend(
        idle.map(|((method, space), _)| format!("{method} needs a write rule for {space}, and changed nothing")),
    );

    // Methods that need no rule may report totals, but no name or value.
    for method in METHODS.iter().filter(|method| access(method) == Who::Everyone) {
        let parameters = to_json(&Value::Array(arguments(method.name, full.nodes.ports.at(0))));
        let parameters = String::from_utf8(parameters).unwrap();
        let answer = full.call(&callers.with(&[]), method.name, &parameters);
        if answer["code"] == FORBIDDEN.code || answer.to_string().contains("hidden-") || state != full.state() {
            failures.push(format!("{} is refused, or touches names: {answer}", method.name));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn is_write(method: &str) -> bool {
    METHODS.iter().any(|known| known.name == method && access(known) == Who::Writers)
}
