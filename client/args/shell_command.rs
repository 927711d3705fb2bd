//! Shell commands as subcommands, as in `synod get color --connect 10.0.0.1:7001`.

use std::ffi::{OsStr, OsString};

use clap::{Arg, Command};

use crate::repl::command::table::{Subcommand, find};

/// If the arguments name a shell command, removes and returns its words. The program's own options remain, wherever
/// they appear before a `--`. A request for help becomes `synod help COMMAND`, unless it may be part of a
/// value, as in `synod put cmd df -h`: the shell then refuses the command.
pub(super) fn extract(program: &Command, arguments: &mut Vec<OsString>) -> Result<Subcommand, String> {
    let mut start = 1;
    while let Some(width) = arguments.get(start).and_then(|argument| option_width(program, argument)) {
        start += width;
    }
    let name = arguments.get(start).and_then(|name| name.to_str());
    if name.is_none_or(|name| program.find_subcommand(name).is_some() || find(name).is_none()) {
        return Ok(Subcommand::default());
    }
    let (mut rest, mut words) = (arguments.split_off(start).into_iter(), Vec::<OsString>::new());
    let (mut removed, mut help) = (Vec::new(), None);
    while let Some(argument) = rest.next() {
        if argument == "--help" || argument == "-h" {
            help.get_or_insert(removed.len());
            removed.push((words.len(), argument.to_string_lossy().into_owned()));
        } else if let Some(width) = option_width(program, &argument) {
            let option = Vec::from_iter([argument].into_iter().chain(rest.by_ref().take(width - 1)));
            removed.push((words.len(), option.join(OsStr::new(" ")).to_string_lossy().into_owned()));
            arguments.extend(option);
        } else if argument == "--" {
            words.push(argument);
            words.extend(rest.by_ref());
        } else {
            words.push(argument);
        }
    }
    let text = |word: OsString| {
        word.into_string().map_err(|word| format!("{word:?} is not valid UTF-8; pass bytes on stdin or with --from"))
    };
    let subcommand = Subcommand { words: words.into_iter().map(text).collect::<Result<_, _>>()?, removed };
    match help {
        Some(at) if !subcommand.may_be_text(at) => {
            arguments.truncate(1);
            arguments.extend(["help".into(), subcommand.words[0].as_str().into()]);
            Ok(Subcommand::default())
        }
        _ => Ok(subcommand),
    }
}

/// How many arguments one of the program's options takes up; `None` for any other argument.
fn option_width(program: &Command, argument: &OsStr) -> Option<usize> {
    let argument = argument.to_string_lossy();
    let (name, has_value) = argument.split_once('=').map_or((&*argument, false), |(name, _)| (name, true));
    let is_named = |option: &&Arg| match name.strip_prefix("--") {
        Some(long) => option.get_long() == Some(long),
        // A short option may be repeated, as in -vv.
        None => name
            .strip_prefix('-')
            .is_some_and(|short| !short.is_empty() && short.chars().all(|c| Some(c) == option.get_short())),
    };
    let option = program.get_arguments().find(is_named)?;
    Some(if option.get_action().takes_values() && !has_value { 2 } else { 1 })
}
