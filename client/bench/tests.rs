//! The requests that benchmark clients send, and how they check replies.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use clap::Parser;
use serde::Serialize;
use synod::api::{Freshness, Got, KvLimits, Proposed, Whose, Wrote};
use synod::protocol::types::{Instance, Value};
use synod::xmlrpc::{Call, Fault, Limits, to_fault, to_response};

use super::args::LoadArgs;
use super::template::Template;
use super::workload::{Expected, Plan, Verdict, Work, disagreement, letters};

#[derive(Parser)]
struct Words {
    #[command(flatten)]
    load: LoadArgs,
}

fn args(line: &str) -> LoadArgs {
    Words::try_parse_from(std::iter::once("bench").chain(line.split_whitespace())).unwrap().load
}

fn response<T: Serialize>(value: &T) -> Vec<u8> {
    let mut body = Vec::new();
    to_response(value, &mut body).unwrap();
    body
}

fn fault() -> Fault {
    Fault { code: 100, string: "unavailable: nobody leads".to_owned() }
}

fn fault_reply() -> Vec<u8> {
    let mut body = Vec::new();
    to_fault(&fault(), &mut body);
    body
}

fn done(operations: u64) -> Verdict {
    Verdict { done: operations, ..Verdict::default() }
}

#[test]
fn fault_is_detected_with_and_without_full_decoding() {
    for whole in [true, false] {
        for expected in [Expected::Wrote, Expected::Got, Expected::Proposed, Expected::Many(3)] {
            let failed = if expected == Expected::Many(3) { 3 } else { 1 };
            assert_eq!(
                expected.check(&fault_reply(), whole),
                Verdict::failed(failed, fault().to_string()),
                "{expected:?}"
            );
        }
        let wrote = response(&Wrote { epoch: 1, counter: 7, ..Wrote::default() });
        assert_eq!(Expected::Wrote.check(&wrote, whole), done(1));
    }
}

#[test]
fn fully_decoded_reply_must_have_the_expected_result() {
    let freshness = Freshness::default();
    let (found, value, version, epoch, counter) = (false, None, None, None, None);
    let none = Got { found, value, version, epoch, counter, session: None, expires_in_ms: None, freshness };
    assert_eq!(Expected::Got.check(&response(&none), true).failed, 1);
    assert_eq!(Expected::Got.check(&response(&Got { found: true, ..none }), true), done(1));
    assert_eq!(Expected::Wrote.check(b"<html>", true).failed, 1);
}

#[test]
fn multicall_results_are_counted_individually() {
    let good = response(&[[1], [2], [3]]);
    #[derive(Serialize)]
    struct Failed {
        #[serde(rename = "faultCode")]
        code: i32,
        #[serde(rename = "faultString")]
        string: String,
    }
    let Fault { code, string } = fault();
    let mixed = response(&([1], Failed { code, string }, [3]));
    for whole in [true, false] {
        assert_eq!(Expected::Many(3).check(&good, whole), done(3));
        let verdict = Verdict { done: 2, failed: 1, why: Some(fault().to_string()) };
        assert_eq!(Expected::Many(3).check(&mixed, whole), verdict);
    }
    assert_eq!(Expected::Many(4).check(&good, true).failed, 1);
}

/// The method and the string arguments of a request.
fn decode(request: &Template) -> (String, Vec<String>) {
    let text = std::str::from_utf8(request.bytes()).unwrap();
    let (_, body) = text.split_once("\r\n\r\n").unwrap();
    let call = Call::parse(body, &Limits::default()).unwrap();
    (call.method().to_owned(), call.params().unwrap())
}

fn with_heads(work: &mut Work) -> &mut Work {
    work.requests().iter_mut().for_each(|request| request.address(SocketAddr::from(([127, 0, 0, 1], 1)), None));
    work
}

#[test]
fn generated_keys_cover_exactly_the_key_space() {
    let args = args("--keys 5 --value-bytes 10");
    let plan = Plan { args: &args, run: "r".to_owned() };
    let mut work = plan.work(0).unwrap();
    with_heads(&mut work);
    let mut keys = BTreeSet::new();
    for _ in 0..200 {
        let (request, expected) = work.next();
        assert_eq!(expected, Expected::Wrote);
        let (method, params) = decode(request);
        assert_eq!((method.as_str(), params.len(), params[1].as_str()), ("kv.put", 2, "abcdefghij"));
        keys.insert(params[0].clone());
    }
    assert_eq!(keys, (0..5).map(|key| format!("bench/.synod/{key:08}")).collect());
}

#[test]
fn mixed_workload_is_half_reads_and_half_writes() {
    let args = args("--workload mixed");
    let plan = Plan { args: &args, run: "r".to_owned() };
    let mut work = plan.work(3).unwrap();
    let gets = (0..1000).filter(|_| work.next().1 == Expected::Got).count();
    assert!((400..600).contains(&gets), "{gets}");
}

#[test]
fn instances_are_never_used_twice() {
    let args = args("--workload propose --value-bytes 1");
    let plan = Plan { args: &args, run: "r".to_owned() };
    let mut instances = BTreeSet::new();
    for client in 0..2 {
        let mut work = plan.work(client).unwrap();
        with_heads(&mut work);
        for _ in 0..10 {
            instances.insert(decode(work.next().0).1[1].clone());
        }
    }
    assert_eq!(instances.len(), 20, "{instances:?}");
}

#[test]
fn append_workload_deletes_old_files_before_creating_new_ones() {
    // With many clients and long lines, each file holds only a few lines.
    let args = args("--workload append --value-bytes 1000 --clients 1000");
    let plan = Plan { args: &args, run: "r".to_owned() };
    let mut work = plan.work(7).unwrap();
    let (mut files, mut most, mut lines) = (BTreeSet::new(), 0, 0);
    for _ in 0..500 {
        if let Some(mut maintenance) = work.maintenance().unwrap() {
            maintenance.address(SocketAddr::from(([127, 0, 0, 1], 1)), None);
            let (method, params) = decode(&maintenance);
            match method.as_str() {
                "files.create" => assert!(files.insert(params[0].clone())),
                "files.delete" => assert!(files.remove(&params[0])),
                other => panic!("{other}"),
            }
            most = most.max(files.len());
            work.maintenance_done().unwrap();
            with_heads(&mut work);
            continue;
        }
        lines += 1;
        let (method, params) = decode(work.next().0);
        assert_eq!((method.as_str(), params[1].len()), ("files.append", 1000));
        assert!(files.contains(&params[0]));
        assert!(params[1].starts_with(&format!("{lines:08}")), "{}", params[1]);
    }
    assert_eq!(most, 4);
}

#[test]
fn fill_batch_size_is_bounded_for_any_key_count() {
    for (line, most) in [("--keys 10000000 --value-bytes 10", 500), ("--keys 99 --value-bytes 65000", 16)] {
        let args = args(&format!("--workload get {line}"));
        let plan = Plan { args: &args, run: "r".to_owned() };
        let (request, count) = plan.fill().unwrap().unwrap();
        assert!(request.blanks() == count && count == most, "{line}: {count}");
        assert!(request.bytes().len() < 3 << 19, "{line}: {}", request.bytes().len());
    }
}

#[test]
fn load_beyond_cluster_limits_is_refused_in_advance() {
    let check = |line: &str, limits| {
        let args = args(line);
        Plan { args: &args, run: "r".to_owned() }.check(limits).map_err(|failure| failure.to_string())
    };
    let usual = KvLimits::default();
    assert_eq!(check("--keys 10000000 --value-bytes 10", usual), Ok(()));
    let keys = check("--keys 10000001 --value-bytes 10", usual).unwrap_err();
    assert!(keys.contains("'limits keys 10000001'"), "{keys}");
    // With its tags and its key, a value of 10 bytes takes 48.
    let limits = KvLimits { bytes: 480, ..usual };
    assert_eq!(check("--keys 10 --value-bytes 10", limits), Ok(()));
    let bytes = check("--keys 10 --value-bytes 11", limits).unwrap_err();
    assert!(bytes.contains("490 bytes") && bytes.contains("'limits bytes 490'"), "{bytes}");
    let limits = KvLimits { value_bytes: 27, ..usual };
    assert_eq!(check("--value-bytes 10", limits), Ok(()));
    assert!(check("--value-bytes 11", limits).unwrap_err().contains("'limits value 28'"));
    assert_eq!(check("--workload append --value-bytes 11", limits), Ok(()));
}

#[test]
fn filler_has_the_requested_length() {
    assert_eq!((letters(0).as_str(), letters(28).as_str()), ("", "abcdefghijklmnopqrstuvwxyzab"));
}

#[test]
fn contenders_propose_different_values_in_the_same_instance() {
    let args = args("--workload propose --contenders 2 --value-bytes 2");
    let plan = Plan { args: &args, run: "r".to_owned() };
    let first = |client| decode(with_heads(&mut plan.work(client).unwrap()).next().0).1.join(" ");
    assert_eq!([0, 1, 2].map(first), ["ab bench-r-0-00000001", "bc bench-r-0-00000001", "ab bench-r-1-00000001"]);
}

#[test]
fn different_chosen_values_count_as_an_error() {
    let chosen = |value| Proposed {
        instance: Instance::default(),
        value: Value::new(value),
        outcome: Whose::Yours,
        ballot: "1.8000".parse().unwrap(),
        attempts: 1,
        message: String::new(),
    };
    assert_eq!(disagreement(&["a", "a"].map(chosen)), None);
    assert_eq!(disagreement(&["a", "a", "b"].map(chosen)).unwrap().failed, 1);
}

#[test]
fn invalid_contender_count_is_refused() {
    let check = |line: &str| {
        let args = args(&format!("--contenders {line}"));
        Plan { args: &args, run: "r".to_owned() }.check_contenders(3).map_err(|failure| failure.to_string())
    };
    assert_eq!(check("2 --workload propose"), Ok(()));
    for (line, needed) in [
        ("2", "--workload propose"),
        ("2 --workload propose --at leader", "--at any"),
        ("2 --workload propose --value-bytes 0", "--value-bytes"),
        ("3 --workload propose", "a multiple of 3"),
        ("4 --workload propose", "at least 4 nodes"),
    ] {
        assert!(check(line).unwrap_err().contains(needed), "{line}");
    }
}
