//! Tests of command-line parsing.

use synod::guide::CHAPTERS;

use super::*;
use crate::cluster::args::LocalArgs;
use crate::output::Output;
use crate::serve::args::MemberArg;

/// Parses `synod` with the words of `line`.
fn parse(line: &str) -> Result<Args, clap::Error> {
    Args::read(std::iter::once("synod").chain(line.split_whitespace()))
}

#[test]
fn clap_definition_is_consistent() {
    Args::command().debug_assert();
}

#[test]
fn shell_options_have_default_values() {
    let args = parse("").unwrap();
    assert!(args.action.is_none());
    let local = LocalArgs { nodes: 5, base_port: 8000, data: "data".into(), given: Vec::new() };
    assert_eq!(args.shell.local, local);
    assert_eq!(args.shell.output, Output::Text);
    assert_eq!(args.verbose, 0);
}

#[test]
fn valid_command_lines_parse() {
    for line in [
        "--nodes 9 --base-port 65527 --data /tmp/x",
        "--connect localhost:8000 -c status -c show",
        "--connect [::1]:8000",
        "--connect a:1,b:2,c:3 --context prod --user alice --tls-ca ca.pem",
        "--connect a:1 --connect b:2",
        "status --connect a:1,b:2 --context prod --watch",
        "config --context prod --output json",
        "config --nodes 3 --data d",
        "config serve",
        "config serve --id 1 --cluster c.toml --output json",
        "-f script --keep-going --output json -vv",
        "-f -",
        "up",
        "up --nodes 1 --base-port 9000 --data d -v",
        "-v up",
        "verify data/8000",
        "help races",
        "help set value",
        "verify --seal elsewhere data/8000 -v",
        "check history.jsonl",
        "check - --budget 1 -v",
        "serve --id 8000 --cluster c.toml",
        "serve --id 8000 --cluster c.toml --lab --until-stdin-closes -vvv",
        "serve --id 1 --cluster c.toml --generation 7 --join",
        "backup --connect a:1,b:2 f",
        "backup verify f",
        "restore f --data new/1 new/2",
        "export --prefix p",
        "import --replace -",
        "serve --id 1 --listen 0.0.0.0:0 --member 1=a:1 --member 2=b:2 --data x",
        "sim",
        "sim --protocol paxos --seeds 5 --seed 7 --nodes 15 --steps 10 --faults loss,crash=2..3 --trace t.jsonl -v",
        "sim --shard 15/16 --seeds 16",
        "man",
        "man --dir d",
        "completions zsh",
        "bench",
        "bench --workload put --clients 256 --seconds 5 --value-bytes 256 --nodes 5 --base-port 18800 --json",
        "bench --connect localhost:8000,localhost:8001 --user alice --workload multicall --batch 1000 --at any --warm-up 0",
        "bench failover --nodes 3 --base-port 18800 -v",
        "bench failover --rounds 2 --how stop --data /tmp --timeout-ms 100",
        "bench flood --idle 10 --slow 0 --guessing 1 --polling 2 --clients 1 --newcomers 1 --seconds 0.5 --json",
    ] {
        assert!(parse(line).is_ok(), "{line}: {}", parse(line).unwrap_err());
    }
}

#[test]
fn spaces_around_listed_addresses_are_trimmed() {
    let args = Args::read(["synod", "--connect", "a:1, b:2 , unix:/run/s.sock"]).unwrap();
    assert_eq!(args.shell.connection.connect.unwrap().value, ["a:1", "b:2", "unix:/run/s.sock"]);
    let error = Args::read(["synod", "--connect", "a:1 b:2"]).unwrap_err().to_string();
    assert!(error.contains("separate addresses with commas"), "{error}");
}

#[test]
fn usage_errors_exit_with_2_and_name_the_cause() {
    for (line, expected) in [
        ("--nodes 0", "0 is not in 1..=9"),
        ("--nodes 10", "10 is not in 1..=9"),
        ("--base-port 65536", "65536 is not in 0..=65535"),
        ("--base-port 65532", "ports up to 65536, but the maximum is 65535"),
        ("up --base-port 65535", "ports up to 65539, but the maximum is 65535"),
        ("--connect localhost:8000 --nodes 3", "cannot be used with"),
        ("--connect localhost:8000 --data d", "cannot be used with"),
        ("--connect localhost", "expected HOST:PORT"),
        ("--connect a:1,,b:2", "expected HOST:PORT"),
        ("--context prod --nodes 3", "cannot be used with"),
        ("--connect :8000", "missing host"),
        ("--connect ::1:8000", "needs brackets"),
        ("--connect h:0", "port 0 is only valid for listening"),
        ("--connect https://a:1", "remove 'https://': expected HOST:PORT"),
        ("--connect http://ann:secret@a:1", "remove 'http://'"),
        ("serve --id 1 --listen http://a:1 --member 1=a:1", "remove 'http://'"),
        ("--connect h:65536", "up to 65535"),
        ("--connect h:+80", "up to 65535"),
        ("-c status -f script", "cannot be used with"),
        ("--output xml", "possible values: text, json"),
        ("nonsense", "unrecognized subcommand"),
        ("--nodes 3 up", "--nodes is a shell option"),
        ("-c status serve --id 1 --cluster c", "--command is a shell option"),
        ("sim --nodes 16", "at most 15 nodes, not 16"),
        ("sim --seeds 0", "0 is not in 1.."),
        ("sim --seed -1", "'-1'"),
        ("sim --protocol raft", "unknown protocol 'raft'"),
        ("sim --faults fire", "unknown fault 'fire'"),
        ("sim --shard 4/4", "I from 0 to N-1"),
        ("sim --shard 4", "I from 0 to N-1"),
        ("sim --shard -1/4", "'-1'"),
        ("sim --seed 3 --shard 0/4", "4 shards need at least 4 seeds, got 1"),
        ("sim --seed 18446744073709551615", "too many"),
        ("sim --protocol overlay --nodes 16 --shard 0/4", "--shard"),
        ("--nodes 3 sim", "--nodes is a shell option"),
        ("check", "HISTORY.jsonl"),
        ("check h --budget 0", "0 is not in 1.."),
        ("--nodes 3 check h", "--nodes is a shell option"),
        ("bench --workload sing", "possible values: put, get, get-local, mixed, propose, append, multicall"),
        ("bench --clients 0", "0 is not in 1..=1000"),
        ("bench --seconds 0", "the minimum is 0.01"),
        ("bench --seconds NaN", "expected a number of seconds"),
        ("bench --warm-up -1", "unexpected argument '-1'"),
        ("bench --base-port 65534", "ports up to 65536, but the maximum is 65535"),
        ("bench --connect h:1 --nodes 3", "cannot be used with"),
        ("bench --context prod --base-port 9000", "cannot be used with"),
        ("bench --json failover", "cannot be used with"),
        ("bench failover --connect h:1", "unexpected argument '--connect'"),
        ("bench flood --base-port 65534", "ports up to 65536, but the maximum is 65535"),
        ("bench flood --idle 20001", "20001 is not in 0..=20000"),
        ("bench failover --base-port 65534", "ports up to 65536, but the maximum is 65535"),
        ("serve --id 1", "--member"),
        ("serve --id 1 --listen h:1", "--member"),
        ("serve --id 1 --cluster c --generation 7 --new", "cannot be used with"),
        ("serve --id 1 --cluster c --generation 0", "0 is not in 1.."),
        ("backup", "<FILE>"),
        ("restore f", "--data"),
        ("serve --id x --cluster c", "invalid value 'x'"),
        ("serve --cluster c", "--id"),
        ("serve --id 1 --listen h:1 --member h:1", "expected ID=HOST:PORT"),
        ("serve --id 1 --listen h:1 --member x=h:1", "the ID must be a number"),
        ("serve --id 1 --listen h:1 --member 0=h:1", "the ID must be a number"),
        ("serve --id 1 --listen h:1 --member 1=h", "expected HOST:PORT"),
        ("serve --id 1 --listen h:1 --member 1=h:1 --member 1=h:2", "member 1 is listed twice"),
    ] {
        let error = parse(line).expect_err(line);
        assert_eq!(error.exit_code(), 2, "{line}");
        assert!(error.to_string().contains(expected), "{line}: {error}");
    }
}

#[test]
fn help_subcommand_matches_help_flag() {
    for (line, same) in
        [("help", "--help"), ("help serve", "serve --help"), ("help bench failover", "bench failover --help")]
    {
        let [error, same] = [line, same].map(|line| parse(line).expect_err(line));
        assert_eq!((error.kind(), error.exit_code()), (ErrorKind::DisplayHelp, 0), "{line}");
        assert_eq!(error.to_string(), same.to_string(), "{line}");
    }
    assert!(parse("help").unwrap_err().to_string().contains("operating"));
}

#[test]
fn arguments_in_the_guide_and_the_readme_exist() {
    let program = Args::command();
    let mut checked = 0;
    for text in CHAPTERS.iter().map(|chapter| chapter.markdown).chain([include_str!("../../README.md")]) {
        // A trailing backslash continues the line.
        for line in text.replace("\\\n", " ").lines().filter(|line| line.starts_with("$ ")) {
            // In a kubectl command, `synod` is a resource name and not this program, except in the command that
            // `kubectl exec` runs.
            let line = if line.contains("kubectl ") {
                line.split(';').next().unwrap().split(" -- ").nth(1).unwrap_or_default()
            } else {
                line
            };
            let Some((_, words)) = line.split_once("synod ") else { continue };
            let first = words.split(' ').next().unwrap_or_default();
            if program.find_subcommand(first).is_none() && crate::repl::command::table::find(first).is_some() {
                let args = parse(words.split(['#', '<', '>', '|']).next().unwrap().trim()).unwrap();
                assert!(args.shell.subcommand.parse().is_ok(), "{line}");
                continue;
            }
            let mut command = &program;
            for (at, word) in words.split_whitespace().take_while(|word| !word.starts_with('#')).enumerate() {
                match (command.find_subcommand(word), word.strip_prefix("--")) {
                    (Some(found), _) => command = found,
                    (None, Some(name)) if !name.is_empty() => {
                        let exists = command.get_arguments().any(|arg| arg.get_long() == Some(name));
                        assert!(exists, "--{name} in {line}");
                    }
                    _ => assert!(at > 0 || word.starts_with('-'), "{line}"),
                }
                checked += 1;
            }
        }
    }
    assert!(checked > 40, "{checked}");
}

#[test]
fn member_options_parse_into_id_and_address() {
    let args = parse("serve --id 1 --listen h:1 --member 1=h:1 --member 2=[::1]:9").unwrap();
    let Some(Action::Serve(serve)) = args.action else { panic!("not serve") };
    let members = [MemberArg { id: 1, address: "h:1".to_owned() }, MemberArg { id: 2, address: "[::1]:9".to_owned() }];
    assert_eq!(serve.members, members);
    assert_eq!(serve.address().unwrap(), "h:1");
}

#[test]
fn a_node_listens_on_one_address_and_one_unix_socket() {
    let listen = |options: &str| {
        let args = parse(&format!("serve --id 1 --cluster c.toml {options}")).map_err(|error| error.to_string())?;
        let Some(Action::Serve(serve)) = args.action else { panic!("not serve") };
        serve.check_listen()?;
        Ok::<_, String>(format!("{:?} {:?}", serve.address(), serve.socket()))
    };
    for (options, wanted) in [
        ("--listen unix:/s", r#"None Some("/s")"#),
        ("--listen unix:/s --listen h:1 --unix-mode 660", r#"Some("h:1") Some("/s")"#),
        ("--listen h:1,unix:s", r#"Some("h:1") Some("s")"#),
        // This is a TCP address, not a socket: a host may be named `unix`.
        ("--listen unix:7001", r#"Some("unix:7001") None"#),
    ] {
        assert_eq!(listen(options).unwrap(), wanted);
    }
    for (options, words) in [
        ("--listen h:1,h:2", "one address"),
        ("--listen unix:/a --listen unix:/b", "one Unix socket"),
        ("--listen unix:", "missing socket path"),
        ("--listen h:1 --unix-mode 660", "add --listen unix:PATH"),
    ] {
        assert!(listen(options).unwrap_err().contains(words), "{options}");
    }
}

#[test]
fn until_stdin_closes_is_hidden_from_help() {
    let mut command = Args::command();
    let serve = command.find_subcommand_mut("serve").unwrap();
    assert!(!serve.render_long_help().to_string().contains("until-stdin-closes"));
}

#[test]
fn every_duration_takes_units() {
    // Each duration option, with a bare number and the same duration written with a unit.
    const DURATIONS: [(&str, &str, &str); 7] = [
        ("bench --seconds", "120", "2m"),
        ("bench --warm-up", "0.5", "500ms"),
        ("bench failover --round-trips", "0,100", "0ms,0.1s"),
        ("bench failover --timeout-ms", "2000", "2s"),
        ("certs init --days", "2", "48h"),
        ("sim --full --seed 1 --branch", "1200:7", "1.2s:7"),
        ("status --watch", "0.5", "500ms"),
    ];
    const OTHER_NUMBERS: &str = "base-port batch budget clients connections contenders count generation guessing highest hints \
        id idle jobs keys max-entries max-mib newcomers nodes polling port rounds schedules seed seeds \
        slow steps unix-mode value-bytes";
    for (line, bare, with_unit) in DURATIONS {
        let [bare, with_unit] = [bare, with_unit].map(|value| parse(&format!("{line} {value}")).unwrap().action);
        assert_eq!(format!("{bare:?}"), format!("{with_unit:?}"));
    }
    for line in ["bench failover --timeout-ms 10.5ms", "bench failover --timeout-ms 2m", "certs init --days 36h"] {
        assert!(parse(line).is_err(), "{line}");
    }
    let mut commands = vec![Args::command()];
    while let Some(command) = commands.pop() {
        commands.extend(command.get_subcommands().cloned());
        for arg in command.get_arguments().filter(|arg| arg.get_action().takes_values()) {
            let alone = clap::Command::new("test").arg(Arg::new("value").value_parser(arg.get_value_parser().clone()));
            let takes = |value| alone.clone().try_get_matches_from(["test", value]).is_ok();
            let name = arg.get_long().unwrap_or_else(|| arg.get_id().as_str());
            if (takes("2") || takes("20")) && !OTHER_NUMBERS.split(' ').any(|other| other == name) {
                assert!(takes("1s") || takes("1d"), "{} --{name} takes no units", command.get_name());
            }
        }
    }
}
