//! `synod grade` and `synod lab`: connects the grader, a crate in `src/grade/`, to the terminal and the exit code.

use std::io::Write;

use synod::protocol::text::shell_word;
use synod_grade::{Error, Outcome};
pub(crate) use synod_grade::{GradeArgs, LabAction};

use crate::interrupt;
use crate::output::{self, has_colours};
use crate::status::Status;

pub(crate) fn run(args: &GradeArgs) -> Status {
    // The grader stops its servers on both SIGINT and SIGTERM. This handler records whether the signal was SIGINT.
    interrupt::install();
    let mut printed = Status::Done;
    match synod_grade::run(args, has_colours(), &mut |report| printed = output::print_styled(report)) {
        Ok(Outcome::Failure) if printed == Status::Done => Status::Refused,
        Ok(Outcome::Success | Outcome::Failure) => printed,
        Ok(Outcome::LabFile(text)) => output::print(&text, ""),
        Err(error) => fail(&error),
    }
}

pub(crate) fn lab(action: &LabAction) -> Status {
    synod_grade::lab(action, shell_word).map_or_else(|error| fail(&error), |message| output::print(&message, ""))
}

fn fail(error: &Error) -> Status {
    // If stderr is closed, only the exit code can report the error.
    _ = writeln!(output::stderr(), "error: {}", error.to_string().trim_end());
    match error {
        Error::Usage(_) => Status::Usage,
        Error::Write(_) => Status::Unwritten,
        Error::Interrupted(_) => Status::INTERRUPTED,
    }
}
