//! The table of all commands: lookup by name, parsing of a line, and suggestions for an unknown name.

use strsim::osa_distance;

use super::arguments::split_node;
use super::values::is_bare;
use super::words::{Words, is_option, quote};
use super::{
    Arguments, Command, Definition, UsageError, Work, failures, lab, overlays, races, services, shell, shown, traces,
};

/// Every command, in the order of `help`, whose groups are contiguous ranges of this list.
pub(crate) const COMMANDS: &[&Definition] = &[
    // Single-decree Paxos, races and node control.
    &lab::set::COMMAND,
    &lab::proposer::PREPARE,
    &lab::proposer::ACCEPT,
    &lab::proposer::COMMIT,
    &races::race::COMMAND,
    &races::a_wins::COMMAND,
    &races::b_wins::COMMAND,
    &races::bb_wins::COMMAND,
    &races::livelock::COMMAND,
    &traces::scenario::COMMAND,
    &lab::restart::COMMAND,
    &lab::status::COMMAND,
    &lab::decisions::COMMAND,
    &lab::retire::COMMAND,
    &lab::crash::COMMAND,
    &lab::start::COMMAND,
    // Traces and explanations.
    &traces::explain::COMMAND,
    &traces::diagram::COMMAND,
    &traces::xray::COMMAND,
    &traces::trace::COMMAND,
    &traces::happened_before::COMMAND,
    &traces::tutorial::COMMAND,
    &traces::explore::COMMAND,
    &traces::museum::COMMAND,
    // Fault injection.
    &failures::partition::COMMAND,
    &failures::cut::COMMAND,
    &failures::heal::COMMAND,
    &failures::delay::COMMAND,
    &failures::drop::COMMAND,
    &failures::hold::COMMAND,
    &failures::release::COMMAND,
    &failures::step::COMMAND,
    &failures::pause::COMMAND,
    &failures::resume::COMMAND,
    &failures::faults::COMMAND,
    // The services.
    &services::leader::COMMAND,
    &services::elect::COMMAND,
    &services::members::COMMAND,
    &services::create::COMMAND,
    &services::append::COMMAND,
    &services::read::COMMAND,
    &services::delete::COMMAND,
    &services::ls::COMMAND,
    &services::files::COMMAND,
    &services::board::COMMAND,
    &services::put::COMMAND,
    &services::get::COMMAND,
    &services::cas::COMMAND,
    &services::incr::COMMAND,
    &services::txn::COMMAND,
    &services::del::COMMAND,
    &services::list::COMMAND,
    &services::limits::COMMAND,
    &services::compact::COMMAND,
    &services::watch::COMMAND,
    &services::unwatch::COMMAND,
    &services::lock::COMMAND,
    &services::unlock::COMMAND,
    &services::locks::COMMAND,
    &services::queue::COMMAND,
    &services::election::COMMAND,
    &services::service::COMMAND,
    &services::session::COMMAND,
    &services::outcome::COMMAND,
    &services::register::COMMAND,
    &services::clock::COMMAND,
    &services::mutex::COMMAND,
    &services::transfer::ACCOUNTS,
    &services::transfer::TRANSFER,
    // The overlays.
    &overlays::dht::COMMAND,
    &overlays::flood::COMMAND,
    &overlays::index::COMMAND,
    // The shell itself.
    &shell::sleep::COMMAND,
    &shell::help::COMMAND,
    &shell::history::COMMAND,
    &shell::exit::COMMAND,
];

/// The listings that cover every node, and so also the one that `on <port>` names.
pub(super) const OF_EVERY_NODE: [&str; 8] =
    ["status", "leader", "members", "xray", "faults", "clock", "accounts", "board eventual status"];

/// Parses one line; `None` if it is blank or a comment that starts with `#`.
pub(crate) fn parse(line: &str) -> Result<Option<Command>, UsageError> {
    parse_line(line, None)
}

/// Like [`parse`], but refuses a line that may mean something else.
pub(crate) fn parse_checked(line: &str) -> Result<Option<Command>, UsageError> {
    checked(parse(line)?)
}

pub(crate) fn checked(command: Option<Command>) -> Result<Option<Command>, UsageError> {
    command.iter().try_for_each(Command::check).map(|()| command)
}

/// A command whose words the user's own shell has already split and unquoted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Subcommand {
    pub(crate) words: Vec<String>,
    /// The program's own options that appeared among the words, each with the index of the word after it.
    pub(crate) removed: Vec<(usize, String)>,
}

impl Subcommand {
    /// `None` if there are no words.
    pub(crate) fn parse(&self) -> Result<Option<Command>, UsageError> {
        let word = |text: &str| if is_bare(text) { text.to_owned() } else { quote(text) };
        let options_end = self.words.iter().position(|argument| argument == "--").unwrap_or(usize::MAX);
        let words = self.words.iter().enumerate().map(|(at, argument)| match argument.split_once('=') {
            Some((name, value)) if at < options_end && is_option(name) && is_bare(name) => {
                format!("{name}={}", word(value))
            }
            _ => word(argument),
        });
        let words: Vec<String> = words.collect();
        let offset = |index: usize| words.iter().take(index).map(|word| word.len() + 1).sum();
        let removed: Vec<_> = self.removed.iter().map(|(index, option)| (offset(*index), option.as_str())).collect();
        parse_line(&words.join(" "), Some(&removed))
    }

    /// Whether the removed option with this index may be part of a value.
    pub(crate) fn may_be_text(&self, option: usize) -> bool {
        let doubts = |removed: &[(usize, String)]| {
            let command = Self { words: self.words.clone(), removed: removed.to_vec() }.parse();
            command.ok().flatten().map_or(0, |command| command.doubts.len())
        };
        doubts(&self.removed[option..=option]) > doubts(&[])
    }
}

/// Parses a line. `removed` is `Some` only for a subcommand of `synod`: see [`Arguments::removed`].
fn parse_line<'a>(line: &'a str, removed: Option<&'a [(usize, &'a str)]>) -> Result<Option<Command>, UsageError> {
    let mut words = Words::new(line);
    let Some(first) = words.next().filter(|first| !first.raw.starts_with('#')) else {
        return Ok(None);
    };
    let definition = find(first.raw).ok_or_else(|| unknown_command(first.raw))?;
    let whole = parse_arguments(Arguments::new(words.clone(), definition, removed));
    let Some((before, port)) = split_node(line) else { return whole.map(Some) };
    if whole.is_ok() && (!definition.takes_node || words.any(|word| word.raw == "--")) {
        return whole.map(Some);
    }
    let mut words = Words::new(before);
    words.next();
    match parse_arguments(Arguments::new(words, definition, removed)) {
        Ok(command) if definition.takes_node && matches!(command.work, Work::Lab(_)) => {
            let (spelling, as_data) = (format!("{command} on {port}"), whole.ok().map(Box::new));
            Ok(Some(Command {
                spelling,
                on: Some(port),
                ambiguous_node: as_data.as_ref().map(|_| port),
                as_data,
                ..command
            }))
        }
        Ok(command) if OF_EVERY_NODE.contains(&&*command.spelling) => Ok(Some(Command { on: Some(port), ..command })),
        Ok(command) => Err(UsageError::new(
            format!("'{}' has no node to choose; leave out 'on {port}'", shown(&command.spelling)),
            format!("usage: {}", definition.usage),
        )),
        Err(_) => whole.map(Some),
    }
}

fn parse_arguments(mut words: Arguments<'_>) -> Result<Command, UsageError> {
    let definition = words.definition;
    let command = (definition.parse)(&mut words)?;
    words.end(&format!("for '{}'", definition.name()))?;
    let Arguments { reads_stdin, runs_program, doubts, ambiguous_node, .. } = words;
    Ok(Command { reads_stdin, runs_program, doubts, ambiguous_node, ..command })
}

/// The command whose name or alias is `word`, ignoring case.
pub(crate) fn find(word: &str) -> Option<&'static Definition> {
    COMMANDS.iter().copied().find(|definition| definition.names().any(|name| name.eq_ignore_ascii_case(word)))
}

/// Every name and alias, with its command.
pub(crate) fn all_names() -> impl Iterator<Item = (&'static Definition, &'static str)> {
    COMMANDS.iter().flat_map(|&definition| definition.names().map(move |name| (definition, name)))
}

/// The error for an unknown command, with a suggestion if there is one.
pub(crate) fn unknown_command(word: &str) -> UsageError {
    let hint = suggestion(word).map_or_else(
        || "'help all' lists the commands".to_owned(),
        |command| format!("did you mean '{}'? usage: {}", command.name(), command.usage),
    );
    UsageError::new(format!("unknown command '{}'", shown(word)), hint)
}

/// The command to suggest: by synonym, else by unique prefix, else by edit distance.
fn suggestion(word: &str) -> Option<&'static Definition> {
    if let Some(command) = super::synonyms::command(word) {
        return Some(command);
    }
    let begins =
        |name: &str| word.len() > 1 && name.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    let begun: Vec<_> = all_names().filter(|(_, name)| begins(name)).map(|(command, _)| command).collect();
    match begun[..] {
        [only] => Some(only),
        _ => nearest(word).or_else(|| begun.first().copied()),
    }
}

/// The command whose name or alias is nearest to `word`, unless the distance is too large for a typo.
fn nearest(word: &str) -> Option<&'static Definition> {
    const LONGEST: usize = 16; // no name is longer, so nothing longer is a typo; it also bounds the work
    if word.chars().nth(LONGEST).is_some() {
        return None;
    }
    let word = word.to_lowercase();
    let length = word.chars().count();
    let allowed = if length <= 3 { 1 } else { 2 };
    all_names()
        .map(|(command, name)| (osa_distance(&word, &name.to_lowercase()), command))
        .filter(|(distance, _)| *distance <= allowed && *distance < length)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, command)| command)
}
