//! Environment variables for options. Names are derived here for all commands, so a new option gets one automatically.
//!
//! `--base-port` is `SYNOD_BASE_PORT`. Options specific to a subcommand include its name, as in `SYNOD_BENCH_CLIENTS`,
//! so that a variable meant for a node or a shell cannot change what a benchmark measures.

use std::env;

use clap::builder::BoolishValueParser;
use clap::{Arg, ArgAction, Command};
use synod_client::environment;

const PREFIX: &str = "SYNOD_";

/// The subcommands whose variables omit the subcommand's name. They configure either the shell's cluster, like the
/// program itself, or a node, which has its own environment.
const UNPREFIXED: [&str; 4] = ["", "serve", "up", "config"];

/// The options that mean the same in every command.
const SHARED: [&str; 6] = ["connect", "user", "tls-ca", "client-cert", "context", "output"];

/// The options that have no environment variable, by subcommand. These options are meant for a single run, and a
/// leftover variable would silently apply them to later runs.
const SINGLE_RUN_OPTIONS: [(&str, &[&str]); 12] = [
    // The commands and programs to run.
    ("", &["command", "file"]),
    ("grade", &["start", "client", "value", "build", "count"]),
    // Only a node's first start bootstraps its cluster, and only a node that a shell started exits with that shell.
    ("serve", &["new", "until-stdin-closes", "parent-on-stdout"]),
    ("up", &["detach"]),
    // Options by which the user consents to losing or replacing data.
    ("recover", &["yes", "new-cluster", "discard", "highest"]),
    ("import", &["format", "replace"]),
    // The permissions of one user, and the names of one node.
    ("credentials", &["replace", "role", "allow"]),
    ("certs", &["replace", "address"]),
    // Files to disclose, and directories to create.
    ("report", &["trace", "log"]),
    ("restore", &["data", "member", "cluster", "highest"]),
    ("man", &["dir"]),
    // These options allow an incomplete backup.
    ("backup", &["data", "seal", "replicated-only"]),
];

/// Assigns an environment variable to a top-level option.
pub(super) fn add_variable(arg: Arg) -> Arg {
    with_variable(arg, "")
}

/// Assigns an environment variable to each option of a subcommand and of its nested subcommands.
pub(super) fn add_variables(command: Command) -> Command {
    let name = command.get_name().to_owned();
    add_variables_as(command, &name)
}

fn add_variables_as(command: Command, subcommand: &str) -> Command {
    command.mut_args(|arg| with_variable(arg, subcommand)).mut_subcommands(|below| {
        // `synod config serve` takes the options of `synod serve`.
        let subcommand = if below.get_name() == "serve" { "serve" } else { subcommand };
        add_variables_as(below, subcommand)
    })
}

/// The name of an option's environment variable, if it has one. `--verbose` has none of its own, because `RUST_LOG`
/// serves that purpose.
fn name_of(option: &str, subcommand: &str) -> Option<String> {
    let is_single_run = SINGLE_RUN_OPTIONS.iter().any(|(of, options)| *of == subcommand && options.contains(&option));
    if is_single_run || option == "verbose" {
        return None;
    }
    let is_plain = UNPREFIXED.contains(&subcommand) || SHARED.contains(&option);
    let name = if is_plain { option.to_owned() } else { format!("{subcommand}-{option}") };
    Some(format!("{PREFIX}{}", name.replace('-', "_").to_uppercase()))
}

/// Makes an option fall back to its environment variable. An empty variable counts as unset.
fn with_variable(arg: Arg, subcommand: &str) -> Arg {
    let Some(name) = arg.get_long().and_then(|option| name_of(option, subcommand)) else { return arg };
    if env::var_os(&name).is_some_and(|value| value.is_empty()) {
        return arg;
    }
    // The current values do not belong in the help.
    let arg = arg.env(name).hide_env_values(true);
    match arg.get_action() {
        ArgAction::SetTrue => arg.value_parser(BoolishValueParser::new()),
        ArgAction::Append => arg.value_delimiter(','),
        _ => arg,
    }
}

/// Known variables that belong to no option: the secret, the variables that `lock` and `watch` pass to child programs,
/// and the variables of the Debian package.
const NON_OPTION_VARIABLES: [&str; 11] = [
    "SECRET",
    "SECRET_FILE",
    "INHERITED",
    "LOCK",
    "LOCK_TOKEN",
    "WATCH_KEY",
    "WATCH_EVENT",
    "WATCH_VERSION",
    "WATCH_REVISION",
    "ARGS",
    "MUTANT",
];

/// Refuses a variable that is a near miss of a known one, because the command would run without that setting. Warns of
/// other variables that look like settings, but that no command reads.
pub(crate) fn check_unknown(command: impl FnOnce() -> Command) -> Result<(), String> {
    let own = environment::variables().filter(|(name, value)| !is_foreign(name, value));
    let names: Vec<String> = own.map(|(name, _)| name).collect();
    if names.is_empty() {
        return Ok(());
    }
    let mut known: Vec<String> = NON_OPTION_VARIABLES.map(str::to_owned).into();
    each_option(&command(), "", &mut |arg, words| {
        // Not `get_env`, which omits a variable that is set but empty.
        let subcommand = if words == "config serve" { "serve" } else { words.split(' ').next().unwrap_or_default() };
        let name = arg.get_long().and_then(|option| name_of(option, subcommand));
        known.extend(name.and_then(|name| Some(name.strip_prefix(PREFIX)?.to_owned())));
    });
    for name in names.iter().filter(|name| !known.contains(name)) {
        environment::refuse_near_miss(name, &known)?;
        let similarities = known.iter().map(|known| (strsim::jaro_winkler(known, &name.to_uppercase()), known));
        let hint = match similarities.max_by(|one, other| one.0.total_cmp(&other.0)) {
            Some((0.8.., nearest)) => format!("did you mean {PREFIX}{nearest}?"),
            _ => "--help lists the variables".to_owned(),
        };
        log::warn!("ignoring the unknown environment variable {PREFIX}{}; {hint}", name.escape_debug());
    }
    Ok(())
}

/// Whether a variable is one of the test suite's, or one that Kubernetes sets for a service whose name starts with `synod`.
fn is_foreign(name: &str, value: &str) -> bool {
    name.starts_with("TEST_")
        || name == "PORT"
        || name.ends_with("PORT") && value.contains("://")
        || ["SERVICE_HOST", "SERVICE_PORT", "_TCP", "_UDP"].iter().any(|part| name.contains(part))
}

/// Visits the options of a command and its subcommands, each with its command's path.
fn each_option(command: &Command, words: &str, visit: &mut impl FnMut(&Arg, &str)) {
    command.get_arguments().filter(|arg| arg.get_long().is_some()).for_each(|arg| visit(arg, words));
    for below in command.get_subcommands() {
        let name = below.get_name();
        let words = if words.is_empty() { name.to_owned() } else { format!("{words} {name}") };
        each_option(below, &words, visit);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use clap::CommandFactory;

    use super::*;
    use crate::args::Args;

    #[test]
    fn every_option_has_a_variable_except_single_run_options() {
        let mut without: BTreeSet<(String, String)> = BTreeSet::new();
        let mut meanings: BTreeMap<String, BTreeSet<(String, String)>> = BTreeMap::new();
        each_option(&Args::command(), "", &mut |arg, words| {
            let option = arg.get_long().unwrap().to_owned();
            let subcommand = if words == "config serve" { "serve" } else { words.split(' ').next().unwrap() };
            match arg.get_env() {
                None => _ = without.insert((subcommand.to_owned(), option)),
                Some(name) => {
                    let name = name.to_str().unwrap().to_owned();
                    assert!(name.starts_with(PREFIX), "{name}");
                    _ = meanings.entry(name).or_default().insert((words.to_owned(), option));
                }
            }
        });
        let listed = SINGLE_RUN_OPTIONS.iter().flat_map(|(of, options)| options.iter().map(|option| (*of, *option)));
        let listed = listed.chain([("", "verbose")]).map(|(of, option)| (of.to_owned(), option.to_owned()));
        assert_eq!(without, listed.collect());
        for (name, options) in &meanings {
            let of_one_name: BTreeSet<&String> = options.iter().map(|(_, option)| option).collect();
            assert_eq!(of_one_name.len(), 1, "{name} stands for {options:?}");
            // Kubernetes sets these for a service that is called synod.
            assert!(!["SYNOD_PORT", "SYNOD_SERVICE"].iter().any(|taken| name.starts_with(taken)), "{name}");
        }
        for (name, option) in [("SYNOD_DATA", "data"), ("SYNOD_BASE_PORT", "base-port"), ("SYNOD_BENCH_NODES", "nodes")]
        {
            assert!(meanings[name].iter().all(|(_, known)| known == option), "{name}");
        }
    }
}
