//! Messages that this release never sends, but other releases and lab clients might: which are rejected, and which
//! accepted.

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

/// An envelope with only the required members and `more`.
fn envelope(more: &[(&str, &str)]) -> String {
    let least = [("from", "<int>8000</int>"), ("to", "<int>8001</int>"), ("generation", "<int>1</int>")];
    members(&[&least, more].concat())
}

/// Describes how a node decodes a call. If the node accepts the message, the result is the message as this version
/// encodes it. If not, the result is only the fault code, because the text of a fault may change.
fn describe_decoding(body: &str) -> String {
    match exchange::decode_request(body) {
        Err(code) => format!("refused with fault {code}"),
        Ok((message, sender)) => format!("accepted from {sender}, as\n{}", exchange::encode_request(&[message])),
    }
}

/// The unusual messages of single-decree Paxos, which lab clients may send too.
fn paxos_cases() -> Vec<(&'static str, String)> {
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

fn other_cases() -> Vec<(&'static str, String)> {
    let plain = envelope(&[]);
    let message = |method: &str, fields: &[(&str, &str)]| call(method, &[&members(fields), &plain]);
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
        ("all members", message("log.confirm", &[epoch, round])),
        ("an unknown member", message("log.confirm", &[epoch, round, ("colour", FIVE)])),
        ("a member of another message", message("log.confirm", &[epoch, round, ("slot", FIVE)])),
        ("a member is missing", message("log.confirm", &[epoch])),
        ("a member of the wrong type", message("log.confirm", &[epoch, ("round", "<boolean>1</boolean>")])),
        ("a number as text", message("log.confirm", &[epoch, ("round", "<string>5</string>")])),
        ("a negative number", message("log.confirm", &[epoch, ("round", "<int>-5</int>")])),
        ("no struct", call("log.confirm", &[FIVE, &plain])),
        ("no envelope", call("log.confirm", &[&members(&[epoch, round])])),
        ("entries that are none", message("log.accept", &rubbish)),
        ("a member is missing further in", message("bully.election", &[("election", &election)])),
        ("an overlay's message", message("dht.message", &[("dht", &find(&[("key", "<string>k</string>")]))])),
        ("an overlay's message without its key", message("dht.message", &[("dht", &find(&[]))])),
        ("an overlay's message of no known kind", message("dht.message", &[("dht", &unknown)])),
        ("an unknown part of the state", message("recovery.inquire", &[("part", "<string>all</string>")])),
        ("an unknown method", message("log.guess", &[epoch])),
    ]
}

#[test]
fn unusual_messages_match_golden_file() {
    let mut text = String::new();
    for (what, body) in paxos_cases().into_iter().chain(other_cases()) {
        writeln!(text, "== {what}\n{body}\n{}\n", describe_decoding(&body)).unwrap();
    }
    golden("odd_messages.txt", &text);
}

#[test]
fn message_without_members_is_rejected() {
    for method in Message::methods().filter(|method| *method != "recovery.blank") {
        let body = call(method, &[&members(&[]), &envelope(&[])]);
        assert!(exchange::decode_request(&body).is_err(), "{method}");
    }
}
