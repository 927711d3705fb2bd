//! `service`: service discovery.

use serde_json::json;
use synod::api::{EndpointRow, ListedEndpoints, WriteOptions, Wrote, all_rows};
use synod::protocol::values::shown;

use super::{put_wrote, value_line};
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Kind, Lab, Literal, Notation, Status, UsageError, one_line,
    word_of,
};
use crate::value::typed;

pub(crate) const COMMAND: Definition = Definition {
    usage: "service register|list <name> [...]",
    summary: "register and discover services",
    forms: &[
        ("service register <name> <id> <address> <session>", "add an instance"),
        ("service list <name>", "show the instances"),
    ],
    help: "\
A service instance is listed while its session is open: see 'help session'. It
is stored as the key service/<name>/<id>, so 'watch service/<name>/' shows
instances joining and leaving, and 'del' removes one.

Examples:
  service register mail first 10.0.0.7:25 12
  service list mail",
    parse,
    complete: |typed| match typed.words {
        [_, verb, ..] if verb.is("register") => typed.known(5, Kind::Session),
        _ => typed.first(&["register ", "list "]),
    },
    missing: |definition, words| {
        definition.missing_after_verb(words, &[("register", "<name> <id> <address> <session>"), ("list", "<name>")])
    },
    takes_node: true,
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let verb = words.keyword(&["register", "list"])?;
    let name = words.text("service name")?;
    let spelling = format!("service {verb} {}", word_of(&name));
    if verb == "list" {
        return Ok(Command::new(spelling, name, list));
    }
    let (id, address, session) = (words.text("instance ID")?, words.value("address")?, words.number("session ID")?);
    let spelling = format!("{spelling} {} {address} {session}", word_of(&id));
    Ok(Command::new(spelling, (name, id, address, session), register).beginning_a_run())
}

fn register(lab: &mut Lab, (name, id, address, session): &(String, String, Literal, u64)) -> Ended {
    let address = address.encoded()?;
    let params = |options| (name, id, &address, WriteOptions { session: Some(*session), ..options });
    let done: Answered<Wrote> = lab.caller.write_fenced("service.register", params)?;
    put_wrote(&mut lab.console, &done);
    let (name, id, address) = (one_line(name), one_line(id), value_line(&address));
    lab.console.say_good(format!("Instance '{id}' of '{name}' is at {address} until session {session} ends."));
    Ok(Status::Done)
}

fn list(lab: &mut Lab, name: &String) -> Ended {
    let instances = all_rows(|start| {
        let list = |options| (name, start.options(options));
        lab.caller.read::<_, ListedEndpoints>("service.list", list).map(|page| page.answer)
    })?;
    let as_json = |row: &EndpointRow| json!({ "id": row.id, "address": shown(&row.address), "typed_address": typed(&row.address) });
    lab.console.put("instances", instances.iter().map(as_json).collect());
    let notation = Notation::of(instances.iter().map(|row| &row.address));
    let rows = instances.iter().map(|row| [one_line(&row.id), notation.cell(&row.address)]);
    lab.console.table(["instance", "address"], &[], rows, &format!("Service '{}' has no instances.", one_line(name)));
    Ok(Status::Done)
}
