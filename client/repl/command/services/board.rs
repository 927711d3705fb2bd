//! `board`: the message boards. Without `eventual`, its verbs use the replicated board, which the leader orders.

mod diff;
mod eventual;

use serde::Serialize;
use serde_json::json;
use synod::api::{PostRow, WriteOptions, Wrote, all_rows};

use super::{log_position, on, put_wrote};
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Lab, Port, Status, Typed, UsageError, one_line, word_of,
};

pub(crate) const COMMAND: Definition = Definition {
    usage: "board post|modify|delete|show [...]",
    summary: "use the shared message boards",
    forms: &[
        ("board post <text> [on <port>]", "post a message"),
        ("board modify <id> <text> [on <port>]", "edit a post"),
        ("board delete <id> [on <port>]", "delete a post"),
        ("board show [on <port>]", "show the replicated board"),
        ("board strong <verb> [...]", "the same four verbs"),
        ("board eventual post <text> [on <port>]", "post a message at one node"),
        ("board eventual modify <id> <text> [on <port>]", "edit a post"),
        ("board eventual delete <id> [on <port>]", "delete a post permanently"),
        ("board eventual show [on <port>]", "show one node's board"),
        ("board eventual status", "show replication progress"),
        ("board diff", "compare all boards"),
    ],
    help: "\
On the replicated board, every node shows the same posts in the same order, and
IDs are never reused. The eventual board needs no quorum: each node responds at
once, even during a partition, and the nodes converge when they reconnect.

Without a port, the first reachable node is used. The text is the rest of the
line as typed, or one quoted string.

Examples:
  board post The lecture begins at nine
  board modify 1 The lecture begins at ten
  board show
  board delete 1",
    parse,
    complete,
    missing: |definition, words| {
        definition.missing_after_verb(
            words,
            &[
                ("post", "<text>"),
                ("modify", "<id> <text>"),
                ("delete", "<id>"),
                ("strong", "post|modify|delete|show [...]"),
                ("eventual", "post|modify|delete|show|status [...]"),
            ],
        )
    },
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    // The confirmations name the node, so a final `on <port>` needs no warning.
    parse_verb(words).inspect(|_| words.ambiguous_node = None)
}

fn parse_verb(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let verbs = ["post", "modify", "delete", "show", "eventual", "diff"];
    let verbs = if words.takes("strong") { &verbs[..4] } else { &verbs };
    Ok(match words.keyword(verbs)? {
        "post" => {
            let (text, port) = words.rest_and_node("text", Arguments::bare_text)?;
            let text = text.into_text();
            Command::new(format!("board post {}{}", word_of(&text), on(port)), (text, port), |lab, (text, port)| {
                change(lab, *port, "board.strong.post", "posted", |options| (text, options))
            })
            .beginning_a_run()
        }
        "modify" => {
            let (id, (text, port)) = (words.number("post ID")?, words.rest_and_node("text", Arguments::bare_text)?);
            let text = text.into_text();
            let spelling = format!("board modify {id} {}{}", word_of(&text), on(port));
            let modify = Command::new(spelling, (id, text, port), |lab, (id, text, port)| {
                change(lab, *port, "board.strong.modify", "modified", |options| (id, text, options))
            });
            modify.beginning_a_run()
        }
        "delete" => {
            let (id, port) = (words.number("post ID")?, words.on_node()?);
            let delete = Command::new(format!("board delete {id}{}", on(port)), (id, port), |lab, (id, port)| {
                change(lab, *port, "board.strong.delete", "deleted", |options| (id, options))
            });
            delete.beginning_a_run()
        }
        "eventual" => return eventual::parse(words),
        "diff" => Command::new("board diff", (), diff::diff),
        _ => {
            let port = words.on_node()?;
            Command::new(format!("board show{}", on(port)), port, show)
        }
    })
}

fn complete(typed: &Typed<'_>) -> Vec<String> {
    match typed.words {
        [_, word] if word.is("eventual") => {
            ["post ", "modify ", "delete ", "show", "status"].map(str::to_owned).to_vec()
        }
        [_, word] if word.is("strong") => ["post ", "modify ", "delete ", "show"].map(str::to_owned).to_vec(),
        _ => typed.first(&["post ", "modify ", "delete ", "show", "strong ", "eventual ", "diff"]),
    }
}

fn change<P: Serialize>(
    lab: &mut Lab,
    on: Option<Port>,
    method: &str,
    what: &str,
    params: impl Fn(WriteOptions) -> P,
) -> Ended {
    let done: Answered<Wrote> = lab.caller.on(on, |caller| caller.write(method, params))?;
    let id = done.answer.id.unwrap_or(0);
    put_wrote(&mut lab.console, &done);
    lab.console.put("id", json!(id));
    let position = log_position(&done.answer);
    let node = on.map(|_| format!(" on {}", done.node)).unwrap_or_default();
    lab.console.say_good(format!("Post {id} was {what}{node} ({position})."));
    Ok(Status::Done)
}

fn show(lab: &mut Lab, &on: &Option<Port>) -> Ended {
    let posts = all_rows(|start| {
        let options = |options| (start.options(options),);
        Ok::<Vec<PostRow>, Failed>(lab.caller.on(on, |caller| caller.read("board.strong.list", options))?.answer)
    })?;
    lab.console.put("posts", json!(posts));
    let rows = posts
        .iter()
        .map(|post| [post.id.to_string(), post.counter.to_string(), post.author.to_string(), one_line(&post.text)]);
    lab.console.table(["post", "revision", "author", "text"], &[0], rows, "The board is empty.");
    Ok(Status::Done)
}
