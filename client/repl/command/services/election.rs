//! `election`: leader election among clients.

use std::time::Duration;

use serde_json::json;
use synod::api::{LeaderAnswer, LockAnswer};

use super::Timer;
use super::unlock::release;
use crate::cluster::caller::Caller;
use crate::repl::command::values::decimal_seconds;
use crate::repl::command::{Arguments, Command, Definition, Ended, Kind, Lab, Status, UsageError, one_line, word_of};

/// The long-poll timeout, which bounds how long the shell takes to notice Ctrl-C.
const WAIT: Duration = Duration::from_millis(500);

pub(crate) const COMMAND: Definition = Definition {
    usage: "election campaign|resign|leader ...",
    summary: "elect a leader among clients",
    forms: &[
        ("election campaign <name> <who> <s>", "lead for s seconds, if vacant"),
        ("election resign <name> <who>", "give up leadership"),
        ("election leader <name>", "show the leader"),
        ("election observe <name> <s>", "watch the leader for s seconds"),
    ],
    help: "\
Lets client programs elect one of themselves. This is unrelated to the leader
of the cluster: for that, see 'leader' and 'elect'.

An election is a lock of the same name, so the leader has a fencing token, and
'locks' shows the waiting candidates.

Examples:
  election campaign scheduler ann 60
  election leader scheduler
  election observe scheduler 2
  election resign scheduler ann",
    parse,
    complete: |typed| match typed.words {
        [_, verb] if verb.is("leader") => typed.known(2, Kind::Lock),
        [_, _] => typed.known_with_space(2, Kind::Lock),
        _ => typed.first(&["campaign ", "resign ", "leader ", "observe "]),
    },
    missing: |definition, words| {
        let verbs = [
            ("campaign", "<name> <who> <s>"),
            ("resign", "<name> <who>"),
            ("leader", "<name>"),
            ("observe", "<name> <s>"),
        ];
        definition.missing_after_verb(words, &verbs)
    },
    takes_node: true,
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let verb = words.keyword(&["campaign", "resign", "leader", "observe"])?;
    let name = words.text("election name")?;
    let spelling = format!("election {verb} {}", word_of(&name));
    if verb == "leader" {
        return Ok(Command::new(spelling, name, leader));
    }
    if verb == "observe" {
        let time = words.seconds()?;
        return Ok(Command::new(format!("{spelling} {}", decimal_seconds(time)), (name, time), observe));
    }
    let candidate = words.text("candidate")?;
    let spelling = format!("{spelling} {}", word_of(&candidate));
    if verb == "resign" {
        return Ok(Command::new(spelling, (name, candidate), resign).beginning_a_run());
    }
    let ttl = words.seconds()?;
    Ok(Command::new(format!("{spelling} {}", decimal_seconds(ttl)), (name, candidate, ttl), campaign).beginning_a_run())
}

fn campaign(lab: &mut Lab, (name, candidate, ttl): &(String, String, Duration)) -> Ended {
    let params = |options| (name, candidate, ttl.as_millis() as u64, 0, options);
    // Fork the caller, so that each candidate has its own client ID.
    let answer = lab.caller.fork().until(&lab.interrupted).write::<_, LockAnswer>("election.campaign", params)?.answer;
    let Some(token) = answer.token.filter(|_| answer.granted) else {
        lab.console.say_bad(format!("'{}' was not elected.", one_line(candidate)));
        return leader(lab, name).map(|_| Status::Refused);
    };
    lab.tokens.insert((name.clone(), candidate.clone()), token);
    lab.console.put_all(json!({ "leader": candidate, "token": token }));
    let (candidate, name, ttl) = (one_line(candidate), one_line(name), decimal_seconds(*ttl));
    lab.console.say_good(format!("'{candidate}' leads '{name}' for {ttl} s, with token {token}."));
    Ok(Status::Done)
}

fn resign(lab: &mut Lab, (name, candidate): &(String, String)) -> Ended {
    release(lab, name, candidate)?;
    lab.console.say_good(format!("'{}' has resigned from '{}'.", one_line(candidate), one_line(name)));
    Ok(Status::Done)
}

fn leader(lab: &mut Lab, name: &String) -> Ended {
    let answer = lab.caller.read::<_, LeaderAnswer>("election.leader", |options| (name, options))?.answer;
    lab.console.put_all(json!(answer));
    say_leader(lab, name, &answer);
    Ok(Status::Done)
}

fn observe(lab: &mut Lab, (name, time): &(String, Duration)) -> Ended {
    let (timer, mut seen) = (Timer::start(Some(*time)), Vec::<LeaderAnswer>::new());
    let status = loop {
        let left = timer.left();
        // The first call returns the current leader immediately.
        let (token, wait) = seen.last().map_or((None, Duration::ZERO), |last| (last.token, left.min(WAIT)));
        let params = (name, token.unwrap_or(0), wait.as_millis() as u64);
        let found = lab.caller.waiting(timer.limit(), Caller::find_current_node);
        let polled = found.and_then(|()| lab.caller.waiting(timer.limit(), |it| it.ask("election.observe", &params)));
        if lab.is_interrupted() {
            break Status::Refused;
        }
        let answer: LeaderAnswer = polled?.answer;
        if seen.is_empty() || answer.token != token {
            say_leader(lab, name, &answer);
            seen.push(answer);
        }
        if left.is_zero() || lab.console.is_reader_gone() {
            break Status::Done;
        }
    };
    lab.console.put("leaders", json!(seen));
    Ok(status)
}

fn say_leader(lab: &mut Lab, name: &str, answer: &LeaderAnswer) {
    let name = one_line(name);
    match answer.leader.as_ref().zip(answer.token) {
        Some((leader, token)) => lab.console.say(format!("'{}' leads '{name}', with token {token}.", one_line(leader))),
        None => lab.console.tell(format!("Election '{name}' has no leader.")),
    }
}
