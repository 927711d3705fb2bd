//! `synod grade` and `synod lab`: grade servers in any language by what they do on the wire.
//!
//! The grader starts a group's servers, puts a proxy on every link between them, and plays cases by holding, losing and
//! delivering their messages. A verdict rests on messages, answers and files, never on what a server prints.
//!
//! | module | what it is |
//! |---|---|
//! | [`class`] | from lab files to results, several submissions at a time |
//! | [`servers`] | a group's processes: directories, ports, limits, network namespaces |
//! | [`proxy`], [`http`], [`recorder`] | the links between the servers, and their trace |
//! | [`dialect`], [`init`] | how a group's calls and answers look |
//! | [`paxos`], [`shrink`] | the Paxos lab, and the shortest schedule that fails |
//! | [`labs`] | the labs on two-phase commit, Bully and boards |
//! | [`results`], [`report`] | verdicts and points, and their formats |
//! | [`kit`] | the handout and the starter servers |

mod args;
mod class;
mod dialect;
mod http;
mod init;
mod kit;
mod labs;
mod paxos;
mod proxy;
mod recorder;
mod report;
mod results;
mod servers;
mod shrink;

use std::io::Write;

use crate::output;
use crate::output::Output;
use crate::output::has_colours;
use crate::status::Status;
use args::GradeAction;
pub(crate) use args::{GradeArgs, LabAction};
use report::Report;
use results::Graded;
use servers::{Stop, supervisor};

/// The exit code that shells give a program after Ctrl-C.
const INTERRUPTED: Status = Status::Program(130);

/// `synod grade`.
pub(crate) fn run(args: &GradeArgs) -> Status {
    match &args.action {
        None => grade(args).unwrap_or_else(|why| fail(Status::Usage, &why)),
        Some(GradeAction::Init { urls }) => print(init::init(urls)),
        Some(GradeAction::Supervise { job }) => {
            supervisor::run(job);
            Status::Done
        }
    }
}

/// `synod lab`.
pub(crate) fn lab(LabAction::New { dir, language }: &LabAction) -> Status {
    print(kit::write(dir, *language))
}

fn grade(args: &GradeArgs) -> Result<Status, String> {
    if args.files.len() > 1 && !args.all {
        return Err("add --all to grade several submissions".to_owned());
    }
    report::check_paths(args)?;
    let mut class = class::grade(args)?;
    let submitted = class.len();
    class.retain(|graded| graded.stop != Some(Stop::Interrupted));
    match &class[..] {
        [] => return Ok(fail(INTERRUPTED, "interrupted; all servers are stopped")),
        // Gradescope shows a student nothing but the report, so the error must go there.
        [Graded { stop: Some(Stop::Setup(why)), .. }] if !args.all && args.gradescope.is_none() => {
            return Err(why.clone());
        }
        _ => {}
    }
    let report = Report { class: &class, is_class: args.all, hints: args.hints };
    let text = if args.output == Output::Text { report.text(has_colours()) } else { report.json() };
    let printed = output::print_styled(&text);
    let has_failed = |graded: &Graded| graded.stop.is_some() || graded.with("failed").count() > 0;
    Ok(match report.write_files(args) {
        Err(why) => fail(Status::Unwritten, &why),
        Ok(()) if class.len() < submitted => {
            fail(INTERRUPTED, &format!("interrupted; the reports hold {} of {submitted} submissions", class.len()))
        }
        Ok(()) if printed == Status::Done && class.iter().any(has_failed) => Status::Refused,
        Ok(()) => printed,
    })
}

fn print(result: Result<String, String>) -> Status {
    result.map_or_else(|why| fail(Status::Usage, &why), |text| output::print(&text, ""))
}

fn fail(status: Status, why: &str) -> Status {
    // Nowhere is left to complain if stderr is closed.
    _ = writeln!(output::stderr(), "error: {}", why.trim_end());
    status
}
