//! The methods and faults as `system.*` and `synod.faults` report them, and the role and kind of node that each needs.

use std::fmt::Write as _;

use synod_testkit::golden;

use crate::rpc::exchange;

/// A method's role, signatures and help.
fn describe(method: &str) -> String {
    let mut text = format!("== {method}\nfor {}\n", exchange::describe_access(method));
    for types in exchange::signatures(method) {
        let (result, parameters) = types.split_first().unwrap();
        writeln!(text, "{result} ({})", parameters.join(", ")).unwrap();
    }
    text + "\n" + &exchange::help(method) + "\n\n"
}

#[test]
fn methods_and_faults_match_golden_file() {
    let mut text: String = exchange::methods().into_iter().map(describe).collect();
    writeln!(text, "== capabilities\n{}\n", exchange::capabilities()).unwrap();
    text.push_str("== faults\n");
    for (code, name, is_definite, meaning) in exchange::faults() {
        let effect = if is_definite { "no effect" } else { "perhaps an effect" };
        writeln!(text, "{code} {name}, {effect}: {meaning}").unwrap();
    }
    golden("methods.txt", &text);
}
