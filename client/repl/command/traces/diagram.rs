//! `diagram`: draws a trace as a sequence diagram.

use std::io::{self, Write as _};
use std::ops::RangeInclusive;
use std::path::Path;

use serde_json::json;
use synod::lab::diagram::svg::{self, Theme};
use synod::lab::diagram::{Picture, Scope, html, mermaid, shiviz, terminal};
use synod::lab::explain::wrap;
use synod::lab::names::Names;
use synod::lab::rules;
use synod::lab::steps::slides;
use synod::lab::trace::{Name, Trace};

use super::{from, from_file, unwritten};
use crate::repl::command::words::quote;
use crate::repl::command::{
    Arguments, Command, Definition, Ended, Failed, Lab, Status, UsageError, and, shown, word_of,
};
use crate::repl::operation::Operation;
use crate::{home, screen};

/// The maximum rows of a diagram in the terminal, and in a file.
const TERMINAL_ROWS: usize = 400;
const FILE_ROWS: usize = 4000;
/// The size of PNG and PDF without `--size`, and the possible lengths of a side, in pixels.
const SLIDE: (u32, u32) = (1920, 1080);
const SIDE: RangeInclusive<u32> = 200..=8000;
/// The keywords that tab completion offers.
const KEYWORDS: [&str; 6] = ["all", "--all", "--dark", "--size ", "--names ", "--from "];

pub(crate) const COMMAND: Definition = Definition {
    usage: "diagram [all] [file]",
    summary: "draw the last run as a sequence diagram",
    forms: &[
        ("diagram", "draw in the terminal"),
        ("diagram all", "include the other protocols"),
        ("diagram <file>.png", "write a slide-sized image"),
        ("diagram <file>.pdf", "write a slide-sized vector image"),
        ("diagram <file>.svg", "write a vector image for a handout"),
        ("diagram <file>.html", "write an interactive page"),
        ("diagram <file>.mmd", "write a Mermaid diagram"),
        ("diagram <file>.log", "write a ShiViz log"),
        ("diagram <file> --size 1280x720", "set the size of a PNG, PDF or SVG in pixels"),
        ("diagram <file> --dark", "use a dark theme"),
        ("diagram --names S1,S2,S3,S4,S5", "rename the nodes"),
        ("diagram --all", "include late messages, and all candidates"),
        ("diagram --from <file>", "draw a saved or simulated trace"),
    ],
    help: "\
Each node has a lane, and time runs downwards. A message is an arrow; a lost
message ends in a cross. A broadcast takes one row, and so do its responses.
The diagram ends at the last response to a client. After a proposal, it shows
all ballots since the last restart, and marks a step that breaks a rule.

'set diagram on' draws every race; '--diagram' after a race draws that one.

Examples:
  diagram
  diagram B_wins.svg
  diagram B_wins.png --size 1280x720 --dark --names S1,S2,S3,S4,S5
  diagram all --from sim-42.jsonl",
    parse,
    complete: |typed| typed.first(&KEYWORDS),
    ..Definition::COMMON
};

/// The arguments of `diagram`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Request {
    scope: Scope,
    /// The file to write; its extension selects the format.
    file: Option<String>,
    /// Whether to draw every message in its place, also after the last response.
    is_whole: bool,
    theme: Theme,
    size: Option<(u32, u32)>,
    names: Option<String>,
    /// The file of the trace.
    source: Option<String>,
}

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let mut request = Request::default();
    while let Some(word) = words.peek() {
        if let Some(source) = from(words)? {
            request.source = Some(source);
        } else if words.takes("all") {
            request.scope = Scope::All;
        } else if words.takes("--all") {
            request.is_whole = true;
        } else if words.takes("--dark") {
            request.theme = Theme::Dark;
        } else if words.option("--size") {
            request.size = Some(size(words)?);
        } else if words.option("--names") {
            request.names = Some(words.text("list after --names")?);
        } else if word.raw.starts_with("--") && !word.is("--") && !words.is_past_options {
            let known = "--all, --dark, --size, --names and --from";
            return Err(words.error(&format!("unknown option '{}'; the options are {known}", shown(word.raw))));
        } else if request.file.is_none() {
            request.file = Some(words.text("file")?);
        } else {
            break;
        }
    }
    let is_live = request.source.is_none();
    Ok(Command::new(request.spelling(), request, run).needing_nodes(is_live))
}

fn size(words: &mut Arguments<'_>) -> Result<(u32, u32), UsageError> {
    let text = words.word("size after --size")?.raw;
    let side = |text: &str| text.parse().ok().filter(|side| SIDE.contains(side));
    text.split_once(['x', 'X', '×']).and_then(|(width, height)| side(width).zip(side(height))).ok_or_else(|| {
        let (least, most) = SIDE.into_inner();
        words.error(&format!("expected a size such as 1280x720, each side {least} to {most}, got '{}'", shown(text)))
    })
}

impl Request {
    fn spelling(&self) -> String {
        // Unquoted, these file names would be parsed as keywords.
        let is_keyword = |file: &str| file.eq_ignore_ascii_case("all") || file.starts_with("--");
        let words = [
            (self.scope == Scope::All).then(|| "all".to_owned()),
            self.file.as_deref().map(|file| if is_keyword(file) { quote(file) } else { word_of(file) }),
            self.is_whole.then(|| "--all".to_owned()),
            self.size.map(|(width, height)| format!("--size {width}x{height}")),
            (self.theme == Theme::Dark).then(|| "--dark".to_owned()),
            self.names.as_deref().map(|names| format!("--names {}", word_of(names))),
        ];
        format!("diagram{}{}", words.map(and).concat(), from_file(self.source.as_ref()))
    }

    /// The file's extension in lower case. An option that its format would ignore is an error.
    fn format(&self) -> Result<String, Failed> {
        let extension = self.file.as_ref().and_then(|file| Path::new(file).extension()?.to_str());
        let extension = extension.unwrap_or_default().to_lowercase();
        let wrong = match extension.as_str() {
            "png" | "pdf" | "svg" => return Ok(extension),
            _ if self.size.is_some() => "--size needs a file that ends in .png, .pdf or .svg",
            "html" | "htm" => return Ok(extension),
            _ if self.theme == Theme::Dark => "--dark needs a file that ends in .png, .pdf, .svg or .html",
            "log" if self.names.is_some() => "--names cannot be used with a ShiViz log, which uses node IDs",
            _ => return Ok(extension),
        };
        Err(Failed::usage(wrong))
    }

    fn picture(&self, trace: &Trace, max_rows: usize) -> Result<Picture, Failed> {
        let names = self.names.as_ref().map(|list| Names::parse(&trace.header.nodes, list)).transpose();
        let names = names.map_err(|error| Failed::usage(format!("--names: {error}")))?;
        let (names, is_whole) = (names.unwrap_or_default(), self.is_whole || self.scope == Scope::All);
        if is_whole {
            return Ok(Picture::named(trace, self.scope, max_rows, names));
        }
        // In a race or a simulation the order of the deliveries matters, so its Paxos messages are not regrouped. Only
        // the record of an ordinary lab has `Era` events.
        let is_ordinary = trace.events.iter().any(|event| event.name() == Name::Era);
        if !is_ordinary && !trace.instances().is_empty() {
            return Ok(Picture::named(trace, self.scope, max_rows, names).until_answered());
        }
        let mut picture = Picture::brief(trace, max_rows, names);
        // The interactive page folds its own steps.
        if !self.format()?.starts_with("htm") {
            slides::fold(trace, &mut picture);
        }
        Ok(picture)
    }
}

impl Lab {
    /// Draws the finished race, if `--diagram` or `set diagram on` requests it.
    pub(crate) fn draw_race(&mut self, asked: bool) {
        if asked || self.trace_cache.draws_races {
            match self.last_trace().and_then(|trace| Request::default().picture(&trace, TERMINAL_ROWS)) {
                // No pager here: it would hide the race's output.
                Ok(picture) => lines(self, &picture).into_iter().for_each(|line| self.console.say(line)),
                // A failure to draw is reported, but does not fail the race.
                Err(failed) => _ = self.fail(&failed),
            }
        }
    }
}

/// The file's bytes, and whether the font lacks some of its characters.
#[cfg(feature = "slides")]
fn render(svg: &str, format: &str) -> Result<(Vec<u8>, bool), String> {
    let drawing = crate::repl::render::Drawing::of(svg)?;
    Ok((if format == "png" { drawing.png() } else { drawing.pdf() }?, drawing.lacks_characters))
}

#[cfg(not(feature = "slides"))]
fn render(_: &str, _: &str) -> Result<(Vec<u8>, bool), String> {
    Err("this server build has no PNG or PDF support; write .svg or .html, or use a default cargo build".to_owned())
}

fn run(lab: &mut Lab, request: &Request) -> Ended {
    let format = request.format()?;
    let trace = if request.source.is_some() || request.scope == Scope::All {
        lab.trace_of(request.source.as_deref())?
    } else {
        let Operation { name, trace, .. } = lab.last_operation()?;
        if trace.events.is_empty() {
            lab.console.say(format!("Cannot draw {name}: the trace shows no messages for it."));
            if request.file.is_none() {
                lab.console.put("diagram", json!(""));
                return Ok(Status::Done);
            }
        }
        trace
    };
    let Some(file) = &request.file else {
        let lines = lines(lab, &request.picture(&trace, TERMINAL_ROWS)?);
        lab.console.page([lines, notes(&trace)].concat());
        return Ok(Status::Done);
    };
    // Slide formats use the terminal's row limit, because a slide cannot show more rows than a terminal.
    let size = request.size.or_else(|| matches!(format.as_str(), "png" | "pdf").then_some(SLIDE));
    let picture = request.picture(&trace, if size.is_some() { TERMINAL_ROWS } else { FILE_ROWS })?;
    let slide = size.map(|size| svg::slide(&picture, request.theme, size));
    let mut lacks_characters = false;
    let bytes = match (format.as_str(), &slide) {
        ("png" | "pdf", Some(slide)) => render(&slide.svg, &format).map(|(bytes, lacks)| {
            lacks_characters = lacks;
            bytes
        }),
        ("svg", Some(slide)) => Ok(slide.svg.clone().into()),
        ("svg", None) => Ok(svg::themed(&picture, request.theme).into()),
        ("html" | "htm", _) if request.theme == Theme::Dark => {
            Ok(html::draw_dark(&trace, &picture, &title(&trace)).into())
        }
        ("html" | "htm", _) => Ok(html::draw(&trace, &picture, &title(&trace)).into()),
        ("mmd", _) => Ok(mermaid::draw(&picture).into()),
        ("log", _) => Ok(shiviz::draw(&trace).into()),
        _ => {
            let extensions = ".png, .pdf, .svg, .html, .mmd (Mermaid) or .log (ShiViz)";
            return Err(Failed::usage(format!("the file name must end in {extensions}; nothing was written")));
        }
    };
    bytes
        .map_err(io::Error::other)
        .and_then(|bytes: Vec<u8>| crate::data_dir::create_private(&home::expand(file))?.write_all(&bytes))
        .map_err(|error| unwritten(file, &error))?;
    lab.console.put("file", json!(file));
    lab.console.say(format!("Wrote {file}."));
    notes(&trace).into_iter().for_each(|line| lab.console.tell(line));
    if lacks_characters {
        lab.console.tell("Characters missing from the font are drawn as boxes; use .svg to show them.");
    }
    if slide.is_some_and(|slide| slide.is_crowded) {
        let rows = picture.rows.len();
        lab.console.tell(format!("With {rows} rows the text is small; use .html to step through them."));
    }
    Ok(Status::Done)
}

/// A picture for the terminal with its legend; the JSON object gets the picture alone.
fn lines(lab: &mut Lab, picture: &Picture) -> Vec<String> {
    let text = terminal::draw(picture, screen::width());
    lab.console.put("diagram", json!(text));
    let later =
        (picture.later > 0).then(|| "'diagram --all' also draws the messages after the last response.".to_owned());
    text.lines().chain([""]).map(str::to_owned).chain(terminal::legend(picture, screen::width())).chain(later).collect()
}

/// The broken rules and the gaps in the record, each after an empty line.
fn notes(trace: &Trace) -> Vec<String> {
    rules::paragraphs(trace)
        .iter()
        .flat_map(|note| [vec![String::new()], wrap(note, screen::width())].concat())
        .collect()
}

fn title(trace: &Trace) -> String {
    match trace.header.seed {
        Some(seed) => format!("Simulated run, seed {seed}"),
        None => format!("Trace of {} nodes", trace.header.nodes.len()),
    }
}
