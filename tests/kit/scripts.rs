//! The runner of the golden scripts in `tests/data/scripts`. A script holds prose, commands and their recorded output.
//!
//! `UPDATE_GOLDENFILES=1 cargo test scripts::` records the output again; review the diff.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Display;
use std::fs;
use std::path::PathBuf;
use std::str::FromStr;

/// The arguments of a command that have not been consumed yet.
pub use goldenscript::ArgumentConsumer as Args;
use goldenscript::{Command, Context};

/// The result of a command.
pub type Fallible<T = ()> = Result<T, Box<dyn Error>>;

/// Executes the commands of a script.
pub trait Interpreter {
    /// Executes one command and returns its output. An argument that it does not consume fails the script.
    fn command(&mut self, name: &str, args: &mut Args<'_>) -> Fallible<String>;
}

/// Generates a test for each script, and one that fails on an unlisted script. Each script gets a new interpreter. Also
/// defines `NAMES` and `holds`, with which the mutant tests run the scripts.
///
/// ```text
/// scripts! { Board::new(), "eventual": page_by_page wiped_node; "register": read_repair }
/// ```
#[macro_export]
macro_rules! scripts {
    ($interpreter:expr, $($folder:literal: $($name:ident)+);+) => {
        $($(#[test]
        fn $name() {
            $crate::scripts::run(&mut $interpreter, concat!($folder, "/", stringify!($name)));
        })+)+

        /// All scripts, as `folder/name`.
        pub(crate) const NAMES: &[&str] = &[$($(concat!($folder, "/", stringify!($name))),+),+];

        /// Whether a script still produces its recorded output.
        #[allow(dead_code, reason = "only some protocols have mutants that scripts kill")]
        pub(crate) fn holds(name: &str) -> bool {
            $crate::scripts::holds(&mut $interpreter, name)
        }

        #[test]
        fn every_script_is_run() {
            let names = NAMES.iter().map(|&name| name.to_owned()).collect();
            assert_eq!($crate::scripts::list(&[$($folder),+]), names);
        }
    };
}

/// Runs the script `folder/name`. Panics with a diff if its output differs from the recorded one.
pub fn run(interpreter: &mut dyn Interpreter, name: &str) {
    goldenscript::run(&mut Runner(interpreter), path(name)).unwrap_or_else(|error| panic!("{name}: {error}"));
}

/// Whether the script `folder/name` still produces its recorded output. Prints and records nothing.
pub fn holds(interpreter: &mut dyn Interpreter, name: &str) -> bool {
    let script = fs::read_to_string(path(name)).unwrap();
    generate(interpreter, &script).is_ok_and(|output| output == script)
}

/// Runs the text of a script, and returns it with the output of each block.
pub fn generate(interpreter: &mut dyn Interpreter, script: &str) -> std::io::Result<String> {
    goldenscript::generate(&mut Runner(interpreter), script)
}

/// The scripts in these directories, as `folder/name`.
pub fn list(folders: &[&str]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for folder in folders {
        let files = path(folder).read_dir().unwrap();
        names.extend(files.map(|file| format!("{folder}/{}", file.unwrap().file_name().display())));
    }
    names
}

/// The next positional argument.
pub fn word<'a>(args: &mut Args<'a>) -> Fallible<&'a str> {
    Ok(args.next_pos().ok_or("an argument is missing")?)
}

/// The next positional argument, parsed.
pub fn pos<T: FromStr<Err: Display>>(args: &mut Args<'_>) -> Fallible<T> {
    parse(word(args)?)
}

/// The next positional argument, a list such as `8000/8001`.
pub fn separated<T: FromStr<Err: Display>>(args: &mut Args<'_>, separator: char) -> Fallible<Vec<T>> {
    word(args)?.split(separator).map(parse).collect()
}

/// All remaining positional arguments.
pub fn rest<T: FromStr<Err: Display>>(args: &mut Args<'_>) -> Fallible<Vec<T>> {
    std::iter::from_fn(|| args.next_pos()).map(parse).collect()
}

/// The value of the argument `name=value`, if it is given.
pub fn key<T: FromStr<Err: Display>>(args: &mut Args<'_>, name: &str) -> Fallible<Option<T>> {
    args.take_key(name).map(parse).transpose()
}

fn parse<T: FromStr<Err: Display>>(text: &str) -> Fallible<T> {
    text.parse().map_err(|error| format!("{text}: {error}").into())
}

fn path(name: &str) -> PathBuf {
    crate::root().join("tests/data/scripts").join(name)
}

/// Adapts an interpreter to goldenscript. It uses `dyn` instead of a type parameter, so that goldenscript's runner is
/// compiled only once.
struct Runner<'a>(&'a mut dyn Interpreter);

impl goldenscript::Runner for Runner<'_> {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Fallible<String> {
        let mut args = command.consume_args();
        let output = self.0.command(&command.name, &mut args)?;
        args.reject_next()?;
        Ok(output)
    }
}
