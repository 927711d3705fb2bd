//! `decisions`: lists the decided Paxos instances that a node has learned.

use serde_json::json;
use synod::api::{DecisionOptions, DecisionRow, ListedDecisions};

use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Lab, Notation, Port, Status, Typed, UsageError, and, one_line,
    word_of,
};
use crate::value::with_value;

const KEYWORDS: [&str; 3] = ["after", "limit", "on"];

pub(crate) const COMMAND: Definition = Definition {
    usage: "decisions [prefix] ...",
    summary: "list decided Paxos instances",
    help: "\
Lists the decided instances in name order: all, or those with the prefix. The
list shows what one node has learned, so it may lack the latest decisions.
These options can follow the prefix (which may be \"\"), in any order:

  after <instance>  start after this instance
  limit <n>         list at most this many
  on <port>         ask this node instead of the first that responds

Examples:
  decisions
  decisions jobs/ limit 20
  decisions \"\" after jobs/17 on 8001",
    parse,
    complete,
    ..Definition::COMMON
};

#[derive(Debug, Default)]
struct Query {
    prefix: String,
    after: Option<String>,
    limit: Option<u64>,
    on: Option<Port>,
}

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    // Keywords come in pairs with their values, so an odd word is the prefix.
    let starts_with_node =
        words.peek().is_some_and(|word| word.is("on")) && words.words.clone().count().is_multiple_of(2);
    let prefix = if starts_with_node { None } else { words.optional_text("prefix")? };
    let mut query = Query { prefix: prefix.unwrap_or_default(), ..Query::default() };
    let mut spelling = String::new();
    while !words.is_at_end() {
        let keyword = words.keyword(&KEYWORDS)?;
        let value = match keyword {
            "after" => word_of(query.after.insert(words.text("instance")?)).to_string(),
            "limit" => query.limit.insert(words.number("limit")?).to_string(),
            _ => query.on.insert(words.port("port")?).to_string(),
        };
        spelling.push_str(&format!(" {keyword} {value}"));
    }
    if query.limit == Some(0) {
        return Err(words.error("the limit must be at least 1"));
    }
    let prefix = (!query.prefix.is_empty() || !spelling.is_empty()).then(|| word_of(&query.prefix));
    Ok(Command::new(format!("decisions{}{spelling}", and(prefix)), query, list))
}

fn complete(typed: &Typed<'_>) -> Vec<String> {
    match typed.words {
        // The name and the prefix, then pairs of a keyword and its value.
        words if words.len().is_multiple_of(2) => KEYWORDS.map(|keyword| format!("{keyword} ")).into(),
        [_, _, .., keyword] if keyword.is("on") => typed.any_port(),
        _ => Vec::new(),
    }
}

fn list(lab: &mut Lab, query: &Query) -> Ended {
    let (mut entries, mut on): (Vec<DecisionRow>, _) = (Vec::new(), query.on);
    let (node, more) = loop {
        let after = entries.last().map(|row| row.instance.to_string()).or_else(|| query.after.clone());
        let remaining = query.limit.map(|limit| limit.saturating_sub(entries.len() as u64));
        let limit = remaining.map(|remaining| u32::try_from(remaining).unwrap_or(u32::MAX));
        let options = DecisionOptions { after, limit, ..DecisionOptions::default() };
        let Answered { node, answer: ListedDecisions { entries: page, more } } =
            lab.ask_one(on, "decisions", &(&query.prefix, options))?;
        // Nodes learn decisions independently, so fetch all pages from the same node.
        on = Some(node);
        entries.extend(page);
        if !more || query.limit.is_some_and(|limit| entries.len() as u64 >= limit) {
            break (node, more);
        }
    };
    let as_json = |row: &DecisionRow| {
        with_value(json!({ "instance": row.instance.as_str(), "ballot": row.ballot.to_string() }), &row.value)
    };
    lab.console.put_all(json!({ "node": node.number(), "more": more }));
    lab.console.put("entries", entries.iter().map(as_json).collect());
    let notation = Notation::of(entries.iter().map(|row| &row.value));
    let rows =
        entries.iter().map(|row| [one_line(row.instance.as_str()), notation.cell(&row.value), row.ballot.to_string()]);
    let none = format!("Node {node} has learned no matching decisions.");
    lab.console.table(["instance", "value", "ballot"], &[2], rows, &none);
    if let Some(last) = entries.last().filter(|_| more) {
        lab.console.say(format!("There are more; continue with: after {}", word_of(last.instance.as_str())));
    }
    Ok(Status::Done)
}
