//! Generates the tables of the README and the manual from the library's definitions.

use synod_api::method::limits::{LIMITS, Limit, Unit};
use synod_api::method::{MAX_DEADLINE, Role};
use synod_protocol::capacity::{CAPACITIES, Capacity};
use synod_protocol::faults::FAULTS;
use synod_protocol::host::{self, Host};
use synod_protocol::log::members::{MAX_ADDRESS, MAX_MEMBERS};
use synod_protocol::paxos::wire::CALLS;
use synod_protocol::quorum::Members;
use synod_protocol::service::kv::history::HistoryLimits;
use synod_protocol::service::kv::limits::KvLimits;
use synod_protocol::service::limits::Limits;
use synod_protocol::service::txn;
use synod_protocol::types::{Instance, NodeId};
use synod_protocol::{overlay, register, registry, values};
use synod_testkit::golden_tables;
use synod_xmlrpc as xmlrpc;

use crate::guide::{self, Chapter};
use crate::methods::writes::MAX_ENTRY_BYTES;
use crate::node::status::STATUS_BYTES;
use crate::rpc::methods::{METHODS, Method};

#[test]
fn doc_tables_match_the_definitions() {
    golden_tables("src/", |path, wanted| match path {
        "src/server/guide.rs" => chapters(),
        "src/server/rpc/methods.rs" if wanted == "paxos" => paxos_methods(),
        "src/server/rpc/methods.rs" => methods(wanted == "lab"),
        "src/api/faults.rs" => faults(),
        "src/protocol/service/limits.rs" => limits(),
        "src/protocol/capacity.rs" => capacities(),
        "src/api/method/limits.rs" => parameter_limits(),
        _ => panic!("there are no definitions for a table in {path}"),
    });
}

fn chapters() -> String {
    let link = |chapter: &Chapter| format!("[{}](docs/{}/{}.md)", chapter.title(), chapter.section, chapter.name);
    let row = |(section, chapters): (&str, &[Chapter])| {
        format!("| {section} | {} |\n", chapters.iter().map(link).collect::<Vec<_>>().join(" · "))
    };
    format!("| section | chapters |\n|---|---|\n{}", guide::sections().map(row).collect::<String>())
}

/// The table of the methods that only lab nodes serve, or of the others, with the unprefixed ones first. It omits peer
/// messages and the validation suite.
fn methods(lab: bool) -> String {
    // A lab's guests have no envelope, so they may send only the Paxos messages that need none.
    let is_for_guests = |method: &Method| {
        CALLS.iter().any(|it| it.name == method.name) && method.parameters.iter().all(|it| it.name != "envelope")
    };
    let is_peer_message = |method: &Method| method.role == Role::Peer && !is_for_guests(method);
    let is_listed = |method: &&Method| !is_peer_message(method) && !method.name.starts_with("validator1.");
    let mut methods: Vec<_> = METHODS.iter().filter(is_listed).filter(|method| method.lab == lab).collect();
    methods.sort_by_key(|method| method.name.split_once('.').map(|(family, _)| family));
    let row = |method: &&Method| {
        let is_for_admins = !matches!(method.role, Role::Reader | Role::Client);
        assert!(is_for_admins || !lab, "the guide states that the lab's methods need an administrator");
        let whose = match method.role {
            Role::Peer => " Only in a lab.",
            _ if is_for_admins && !lab => " Administrators only.",
            _ => "",
        };
        format!("| `{}({})` | {}.{whose} |\n", method.name, method.usage, first_clause(method.help))
    };
    format!("| method | what it does |\n|---|---|\n{}", methods.iter().map(row).collect::<String>())
}

/// The whole help of the four methods of Paxos, which describes their results.
fn paxos_methods() -> String {
    let section = |name| {
        let method = METHODS.iter().find(|method| method.name == name).unwrap();
        format!("#### `{name}({})`\n\n{}\n", method.usage, method.help)
    };
    ["propose", "prepare", "accept", "commit"].map(section).join("\n")
}

/// The first clause of a help string: up to the first colon, semicolon or full stop outside parentheses.
fn first_clause(help: &str) -> &str {
    let mut depth = 0;
    for (at, c) in help.char_indices() {
        match c {
            '(' => depth += 1,
            ')' => depth -= 1,
            '.' | ':' | ';' if depth == 0 && help[at + 1..].chars().next().is_none_or(char::is_whitespace) => {
                return &help[..at];
            }
            _ => {}
        }
    }
    help
}

fn faults() -> String {
    let rows = FAULTS.iter().map(|fault| {
        let outcome = if fault.definite { "definite" } else { "indefinite" };
        let meaning = fault.meaning.split_whitespace().collect::<Vec<_>>().join(" ");
        format!("| `{}` `{}` | {outcome} | {meaning} |\n", fault.code, fault.name)
    });
    format!("| fault | outcome | meaning |\n|---|---|---|\n{}", rows.collect::<String>())
}

/// Generates the table of capacities, with the limits of a new node.
fn capacities() -> String {
    let id = NodeId::new(1).unwrap();
    let options = host::Options {
        strong: Some(Default::default()),
        registry: registry::Options::all(),
        ..host::Options::default()
    };
    let usage = Host::new(id, Members::new([id]).unwrap(), options, Default::default(), 1).usage();
    assert_eq!(usage.len(), CAPACITIES.len());
    let row = |capacity @ Capacity { metric, what, remedy }: &Capacity| {
        let limit = usage.iter().find(|usage| usage.capacity == *capacity).unwrap().limit;
        let limit = if what.starts_with("bytes") { bytes(limit) } else { count(limit) };
        format!("| {what} | {limit} | `{metric}` | {remedy} |\n")
    };
    format!(
        "| what | at most | metric | remedy |\n|---|---|---|---|\n{}",
        CAPACITIES.iter().map(row).collect::<String>()
    )
}

/// Generates the table of the other limits. The code names every field, so a new limit fails to compile until it has a
/// row here or among the capacities.
fn limits() -> String {
    let Limits {
        name_bytes,
        key_bytes,
        text_bytes,
        posts: _,
        board_bytes: _,
        files: _,
        file_bytes,
        files_bytes: _,
        locks: _,
        waiters: _,
        items: _,
        items_bytes: _,
        lock_ms,
        clients,
        clients_bytes,
        tombstones,
        events,
        events_bytes,
    } = Limits::default();
    let KvLimits { keys: _, bytes: _, value_bytes } = KvLimits::default();
    let request = xmlrpc::Limits::default();
    let both = |number: u64, of: u64| format!("{}, and {} in all", count(number), bytes(of));
    let rows = [
        ("a proposed value", bytes(values::MAX_VALUE_BYTES)),
        ("an instance name", bytes(Instance::MAX_BYTES)),
        ("a key", bytes(key_bytes)),
        ("the value of a key, unless `kv.set_limits` sets less", bytes(value_bytes)),
        ("a transaction, and what it reads", format!("{}, and {}", bytes(txn::MOST_BYTES), bytes(Limits::PAGE_BYTES))),
        ("comparisons in a transaction, and operations in each branch", count(txn::MOST)),
        ("key history, unless `kv.set_limits` sets another limit", history_limits(HistoryLimits::default())),
        ("a post, or one append to a file", bytes(text_bytes)),
        ("a file", bytes(file_bytes)),
        ("the name of a file, a lock, an owner or a client", bytes(name_bytes)),
        ("keys of one session", count(Limits::PAGE as u64)),
        ("the TTL of a key", format!("{} days", Limits::KEY_MS / 86_400_000)),
        ("the TTL of a lock or session, and a wait for a lock", format!("{} hours", lock_ms / 3_600_000)),
        ("clients whose last response is cached", count(clients)),
        ("cached transaction results", bytes(clients_bytes)),
        ("evicted clients whose retries are still detected", count(tombstones)),
        ("events retained for watches, per service", both(events, events_bytes)),
        ("the name of a register", bytes(register::MAX_NAME_BYTES)),
        ("the value of a register", bytes(register::MAX_VALUE_BYTES)),
        ("a key of an overlay", bytes(overlay::Key::MAX_BYTES)),
        ("members of a cluster", count(MAX_MEMBERS)),
        ("`deadline_ms` and `timeout_ms`", format!("{} seconds", MAX_DEADLINE.as_secs())),
        ("unfinished request bodies of all clients", bytes(synod_http::Options::default().client_body_bytes)),
        ("a request", format!("{} values, and {} in all", count(request.values), bytes(request.body_bytes))),
        ("the address of a member", bytes(MAX_ADDRESS)),
        ("an entry of the replicated log", bytes(MAX_ENTRY_BYTES)),
        ("values of instances in `status`", bytes(STATUS_BYTES)),
    ];
    let rows = rows.map(|(what, most)| format!("| {what} | {most} |\n"));
    format!("| what | at most |\n|---|---|\n{}", rows.concat())
}

fn parameter_limits() -> String {
    let list = |names: Vec<String>, all: &str| if names.is_empty() { all.to_owned() } else { names.join(", ") };
    let row = |limit: &Limit| {
        let method = |prefix: &&str| format!("`{prefix}{}`", if prefix.ends_with('.') { "*" } else { "" });
        let methods = list(limit.methods.iter().map(method).collect(), "all");
        let (other, max) = match limit.unit {
            Unit::Bytes => ("any other string", bytes(limit.max)),
            Unit::Elements => ("any other array", format!("{} elements", count(limit.max))),
        };
        let names = list(limit.names.iter().map(|name| format!("`{name}`")).collect(), other);
        format!("| {methods} | {names} | {max} | {} |\n", limit.fault.code)
    };
    let rows: String = LIMITS.iter().map(row).collect();
    format!("| methods | parameter, option or member | at most | fault |\n|---|---|---|---|\n{rows}")
}

fn history_limits(HistoryLimits { history_ms, history_bytes }: HistoryLimits) -> String {
    format!("{}, and {} minutes", bytes(history_bytes), history_ms / 60_000)
}

/// Formats a size in the largest unit that divides it.
fn bytes(number: impl TryInto<u64>) -> String {
    let number = number.try_into().unwrap_or(u64::MAX);
    match number {
        _ if number.is_multiple_of(1 << 30) => format!("{} GiB", number >> 30),
        _ if number.is_multiple_of(1 << 20) => format!("{} MiB", number >> 20),
        _ if number.is_multiple_of(1 << 10) => format!("{} KiB", number >> 10),
        _ => format!("{number} bytes"),
    }
}

/// Formats a number with thousands separators.
fn count(number: impl TryInto<u64>) -> String {
    let digits = number.try_into().unwrap_or(u64::MAX).to_string();
    let groups: Vec<&str> =
        digits.as_bytes().rchunks(3).rev().map(|group| str::from_utf8(group).unwrap_or_default()).collect();
    groups.join(",")
}
