//! `unlock`: releases a lock.

use synod::api::Wrote;
use synod::protocol::faults::NOT_HOLDER;

use super::lock::holders;
use super::put_wrote;
use crate::repl::command::{Answered, Command, Definition, Ended, Failed, Kind, Lab, Status, and, one_line, word_of};

pub(crate) const COMMAND: Definition = Definition {
    usage: "unlock <name> [owner]",
    summary: "release a lock",
    help: "\
Releases a lock held by this shell or by the named owner. The next waiter
acquires it.

Examples:
  unlock printer
  unlock printer alice",
    parse: |words| {
        let (name, owner) = (words.text("lock name")?, words.optional_text("owner")?);
        let spelling = format!("unlock {}{}", word_of(&name), and(owner.as_deref().map(word_of)));
        Ok(Command::new(spelling, (name, owner), unlock).beginning_a_run())
    },
    complete: |typed| typed.known(1, Kind::Lock),
    takes_node: true,
    ..Definition::COMMON
};

/// Releases a lock. The owner defaults to this shell.
fn unlock(lab: &mut Lab, (name, owner): &(String, Option<String>)) -> Ended {
    let owner = owner.clone().unwrap_or_else(|| lab.caller.name().to_owned());
    release(lab, name, &owner).map_err(|failed| {
        let hint = "; use 'unlock <name> <owner>' with the owner that 'locks' shows";
        let hint = if failed.is(NOT_HOLDER) { hint } else { "" };
        Failed { text: format!("{}{hint}", failed.text), ..failed }
    })?;
    lab.console.say_good(format!("Lock '{}' was released by '{}'.", one_line(name), one_line(&owner)));
    Ok(Status::Done)
}

/// Releases an owner's grant, or removes the owner from the wait queue.
pub(super) fn release(lab: &mut Lab, name: &str, owner: &str) -> Result<(), Failed> {
    let key = (name.to_owned(), owner.to_owned());
    // Another process may have a grant under the same explicit name, so this shell's own token comes first.
    let token = match lab.tokens.get(&key).filter(|_| owner != lab.caller.name()) {
        Some(&own) => Some(own),
        None => holders(lab, name)?.into_iter().find(|lock| lock.owner == owner).map(|lock| lock.token),
    };
    let done: Result<Answered<Wrote>, Failed> = match token {
        Some(token) => lab.caller.write("lock.release", |options| (name, owner, token, options)),
        // The owner may be a waiter. Leaving the queue is idempotent, and the method takes no options without a token.
        None => lab.caller.ask("lock.release", &(name, owner)),
    };
    if done.as_ref().err().is_none_or(|failed| failed.is(NOT_HOLDER)) {
        lab.tokens.remove(&key);
    }
    put_wrote(&mut lab.console, &done?);
    Ok(())
}
