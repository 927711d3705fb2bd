//! Messages that this release never sends, but other releases and guests might: which are rejected, and which accepted.

use std::fmt::Write as _;

use synod_protocol::Message;
use synod_testkit::golden;

use crate::rpc::exchange;

const BALLOT: &str = "<string>3.8000</string>";
const FIVE: &str = "<int>5</int>";

fn call(method: &str, params: &[&str]) -> String {
    let params: String = params.iter().map(|param| format!("<param><value>{param}</value></param>")).collect();
    format!(
        "<?xml version=\"1.0\"?><methodCall><methodName>{method}</methodName><params>{params}</params></methodCall>"
    )
}

fn members(members: &[(&str, &str)]) -> String {
    let member = |(name, value): &(&str, &str)| format!("<member><name>{name}</name><value>{value}</value></member>");
    format!("<struct>{}</struct>", members.iter().map(member).collect::<String>())
}

/// An envelope without all that may be absent, and with this.
fn envelope(more: &[(&str, &str)]) -> String {
    let least = [("from", "<int>8000</int>"), ("to", "<int>8001</int>"), ("generation", "<int>1</int>")];
    members(&[&least, more].concat())
}

/// What a node makes of a call. A message that is heard is shown as this version says it. Of a fault only the code counts:
/// its words are for people.
fn outcome(body: &str) -> String {
    match exchange::heard(body) {
        Err(code) => format!("refused with fault {code}"),
        Ok((message, speaker)) => format!("accepted from {speaker}, as\n{}", exchange::sent(&[message])),
    }
}

/// About single-decree Paxos, which guests may speak, too.
fn about_paxos() -> Vec<(&'static str, String)> {
    let (plain, instance) = (envelope(&[]), "<string>default</string>");
    let strange = envelope(&[("colour", "<string>red</string>")]);
    let nowhere = members(&[("from", "<int>8000</int>"), ("generation", "<int>1</int>")]);
    let guest = members(&[("from", "<int>0</int>"), ("to", "<int>8001</int>"), ("generation", "<int>1</int>")]);
    let parts = members(&[("round", "<int>3</int>"), ("node", "<int>8000</int>")]);
    let prepare = |params: &[&str]| call("prepare", params);
    vec![
        ("a guest", prepare(&[BALLOT])),
        ("a guest's round", prepare(&["<int>3</int>"])),
        ("a ballot in its parts", prepare(&[&parts, instance])),
        ("an envelope with as little as can be", prepare(&[BALLOT, instance, &plain])),
        ("an unknown member of the envelope", prepare(&[BALLOT, instance, &strange])),
        ("an envelope without a receiver", prepare(&[BALLOT, instance, &nowhere])),
        ("an envelope from node 0", prepare(&[BALLOT, instance, &guest])),
        ("no ballot", prepare(&[])),
        ("a ballot that is none", prepare(&["<string>three</string>"])),
        ("a ballot of the wrong type", prepare(&["<boolean>1</boolean>"])),
        ("an instance of the wrong type", prepare(&[BALLOT, FIVE])),
        ("one parameter too many", prepare(&[BALLOT, instance, &plain, FIVE])),
        ("no value", call("accept", &[BALLOT])),
        ("a value that is nil", call("accept", &[BALLOT, "<nil/>"])),
        ("an ask without an envelope", call("learn", &[&members(&[("after", FIVE)])])),
        ("an ask without most members", call("learn", &[&members(&[("after", FIVE)]), &plain])),
    ]
}

fn about_others() -> Vec<(&'static str, String)> {
    let plain = envelope(&[]);
    let said = |method: &str, fields: &[(&str, &str)]| call(method, &[&members(fields), &plain]);
    let (epoch, round) = (("epoch", BALLOT), ("round", FIVE));
    let rubbish = [epoch, ("after", FIVE), ("hash", FIVE), ("committed", FIVE), ("entries", "<base64>AAAA</base64>")];
    let find = |more: &[(&str, &str)]| {
        let kind = ("kind", "<string>fetch</string>");
        members(&[&[kind, ("id", FIVE)], more].concat())
    };
    let unknown = members(&[("kind", "<string>guess</string>")]);
    let rank = members(&[("counter", FIVE), ("id", "<int>8000</int>")]);
    let election = members(&[("rank", &rank), ("number", FIVE)]);
    vec![
        ("all members", said("log.confirm", &[epoch, round])),
        ("an unknown member", said("log.confirm", &[epoch, round, ("colour", FIVE)])),
        ("a member of another message", said("log.confirm", &[epoch, round, ("slot", FIVE)])),
        ("a member is missing", said("log.confirm", &[epoch])),
        ("a member of the wrong type", said("log.confirm", &[epoch, ("round", "<boolean>1</boolean>")])),
        ("a number as text", said("log.confirm", &[epoch, ("round", "<string>5</string>")])),
        ("a negative number", said("log.confirm", &[epoch, ("round", "<int>-5</int>")])),
        ("no struct", call("log.confirm", &[FIVE, &plain])),
        ("no envelope", call("log.confirm", &[&members(&[epoch, round])])),
        ("entries that are none", said("log.accept", &rubbish)),
        ("a member is missing further in", said("bully.election", &[("election", &election)])),
        ("an overlay's message", said("dht.message", &[("dht", &find(&[("key", "<string>k</string>")]))])),
        ("an overlay's message without its key", said("dht.message", &[("dht", &find(&[]))])),
        ("an overlay's message of no known kind", said("dht.message", &[("dht", &unknown)])),
        ("an unknown part of the state", said("recovery.inquire", &[("part", "<string>all</string>")])),
        ("an unknown method", said("log.guess", &[epoch])),
    ]
}

#[test]
fn odd_messages_are_taken_as_they_were() {
    let mut text = String::new();
    for (what, body) in about_paxos().into_iter().chain(about_others()) {
        writeln!(text, "== {what}\n{body}\n{}\n", outcome(&body)).unwrap();
    }
    golden("odd_messages.txt", &text);
}

#[test]
fn what_lacks_its_members_is_no_message() {
    for method in Message::methods().filter(|method| *method != "recovery.blank") {
        let body = call(method, &[&members(&[]), &envelope(&[])]);
        assert!(exchange::heard(&body).is_err(), "{method}");
    }
}
