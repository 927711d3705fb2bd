//! Redacts user data from a support bundle: values, secrets, and names of keys, files and instances.

use serde_json::{Map, Value as Json};
use synod::api::Status as NodeStatus;
use synod::lab::trace::{Event, Facts, Trace};

/// The modules that log only about nodes, disks and connections. Other modules may quote user data, so only the
/// metadata of their lines is kept.
const SAFE_MODULES: [&str; 6] = [
    "synod_server::node::reports",
    "synod_protocol::log",
    "synod_protocol::recovery",
    "synod_server::rpc::connection",
    "synod::serve",
    "synod_server::node::disk_space",
];
/// The levels at which [`SAFE_MODULES`] log no user data.
const SAFE_LEVELS: [&str; 3] = ["ERROR", "WARN", "INFO"];

/// Removes the Paxos instances from a status, and any field that could confirm a guess about the stored data.
pub(super) fn status(mut status: NodeStatus) -> NodeStatus {
    status.instances.clear();
    status.log.iter_mut().for_each(|log| log.state_hash.clear());
    status.memory.damage.iter_mut().for_each(|damage| damage.what.clear());
    status
}

/// Keeps only the sender, receiver, kind and ballot of each message.
pub(super) fn trace(text: &str) -> Result<String, String> {
    let Trace { header, events } = Trace::read(text)?;
    let event = |event: Event| {
        let about = Facts { instance: None, value: None, note: None, ..event.about };
        Event { text: about.words(event.name.as_deref()), about, ..event }
    };
    let mut out = Vec::new();
    let trace = Trace { header, events: events.into_iter().map(event).collect() };
    trace.write(&mut out).map_err(|error| error.to_string())?;
    String::from_utf8(out).map_err(|error| error.to_string())
}

/// Redacts the messages of a diagnostic log that may quote user data. Lines that are not JSON are dropped.
pub(super) fn log(text: &str) -> Result<String, String> {
    let lines: Vec<Map<String, Json>> =
        text.split(['\n', '\r', '\0']).filter_map(|line| serde_json::from_str(line).ok()).collect();
    if lines.is_empty() && !text.trim().is_empty() {
        return Err("not a diagnostic log in JSON lines format; if it is one, save it as UTF-8".to_owned());
    }
    Ok(lines.iter().map(|line| format!("{}\n", redact_line(line))).collect())
}

fn redact_line(line: &Map<String, Json>) -> Json {
    let of = |name: &str| line.get(name).and_then(Json::as_str).unwrap_or_default();
    let is_of =
        |module: &str| of("target").strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"));
    let known = ["at", "level", "target", "thread"].map(|name| (name.to_owned(), Json::from(of(name))));
    let is_safe = SAFE_MODULES.iter().any(|module| is_of(module)) && SAFE_LEVELS.contains(&of("level"));
    let message = if is_safe { without_quotes(of("message")) } else { "(redacted)".to_owned() };
    known.into_iter().chain([("message".to_owned(), message.into())]).collect::<Map<_, _>>().into()
}

/// Elides everything between the first and the last quotation mark.
fn without_quotes(message: &str) -> String {
    match (message.find(['\'', '"']), message.rfind(['\'', '"'])) {
        (Some(first), Some(last)) if first < last => format!("{}…{}", &message[..=first], &message[last..]),
        _ => message.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_redaction_keeps_only_messages_of_safe_modules() {
        let line = |level: &str, target: &str, message: &str| {
            format!(
                "{}\n",
                serde_json::json!({ "at": "x", "level": level, "target": target, "thread": "t", "message": message })
            )
        };
        for (level, target, message, stays) in [
            ("INFO", "synod_server::node::reports", "node 3 leads", "node 3 leads"),
            ("WARN", "synod::serve::running", "it's 'a' or \"b\" now", "it'…\" now"),
            ("INFO", "synod_server::startup", "hunter2", "(redacted)"),
            ("DEBUG", "synod_server::node::reports", "hunter2", "(redacted)"),
            ("ERROR", "synod_protocol::paxos", "decided as hunter2", "(redacted)"),
        ] {
            assert_eq!(log(&line(level, target, message)).unwrap(), line(level, target, stays));
        }
        assert!(log("[2026-11-20T10:00:00Z ERROR synod] hunter2").is_err());
        assert_eq!(log("").unwrap(), "");
    }

    #[test]
    fn trace_redaction_keeps_sender_receiver_and_ballot() {
        let text = "{\"synod_trace\":2,\"nodes\":[1,2]}\n{\"us\":7,\"node\":1,\"clock\":[1,0],\"kind\":\"send\",\"peer\":2,\
                    \"name\":\"Accept\",\"instance\":\"mine\",\"ballot\":\"1.1\",\"value\":\"red\",\"note\":\"mine\",\
                    \"text\":\"Accept(1.1, 'red') in mine\"}\n";
        let kept = "{\"synod_trace\":2,\"nodes\":[1,2]}\n{\"us\":7,\"node\":1,\"clock\":[1,0],\"kind\":\"send\",\"peer\":2,\
                    \"name\":\"Accept\",\"ballot\":\"1.1\",\"text\":\"Accept(1.1)\"}\n";
        assert_eq!(trace(text).unwrap(), kept);
    }
}
