//! Reads lab files, applies the rubric, and grades several submissions concurrently.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use parking_lot::Mutex;
use serde::Deserialize;

use crate::args::{GradeArgs, LabKind};
use crate::engine::{Options, Suite};
use crate::labs;
use crate::report::printable;
use crate::results::{CaseResult, Grade, Verdict};
use crate::rubric::{Deductions, Rubric};
use crate::servers::{Settings, Stop, Submission, supervisor};
use crate::wire::message::Endpoint;

/// The keys common to all lab files.
#[derive(Default, Deserialize)]
#[serde(default)]
struct CommonKeys {
    name: Option<String>,
    lab: Option<LabKind>,
    schedules: Option<NonZeroUsize>,
    servers: Settings,
    rubric: Rubric,
}

struct Grader<'a> {
    args: &'a GradeArgs,
    /// The lab file given with `--rubric`.
    teacher: Option<CommonKeys>,
    interrupted: Arc<AtomicBool>,
    /// Advances by [`STEPS`] per submission.
    bar: ProgressBar,
}

const STEPS: u64 = 1000;

/// Grades all submissions, and returns their results in the order of the arguments. A submission with a wrong lab file
/// does not stop the others; only a mistake of the teacher is an error.
pub(super) fn grade(args: &GradeArgs) -> Result<Vec<Grade>, String> {
    let teacher = args.rubric.as_deref().map(|path| read(&lab_file(path))).transpose()?.map(|(common, _)| common);
    let interrupted = supervisor::stop_flag().map_err(|error| format!("cannot install the Ctrl-C handler: {error}"))?;
    let grader = Grader { args, teacher, interrupted, bar: ProgressBar::new(STEPS * args.files.len() as u64) };
    grader.teacher.as_ref().map(|teacher| grader.cases(teacher)).transpose()?;
    let style = ProgressStyle::with_template("{bar:30} {percent:>3}% {elapsed:>3}  {wide_msg}");
    grader.bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    grader.bar.enable_steady_tick(Duration::from_millis(250));

    let files: Vec<PathBuf> = args.files.iter().map(|path| lab_file(path)).collect();
    let ungraded = |name| Grade {
        name,
        cases: Vec::new(),
        deductions: None,
        stop: Some(Stop::Interrupted),
        duration: Duration::ZERO,
    };
    let mut class: Vec<Grade> = names(&files).into_iter().map(ungraded).collect();
    let queue = Mutex::new(files.iter().zip(&mut class));
    let next = || queue.lock().next().filter(|_| !grader.interrupted.load(Ordering::Relaxed));
    thread::scope(|scope| {
        for _ in 0..args.jobs.get().min(files.len()) {
            scope.spawn(|| {
                while let Some((file, graded)) = next() {
                    let (began, mut steps) = (Instant::now(), STEPS);
                    graded.stop = grader.grade(file, graded, &mut steps).err();
                    graded.duration = began.elapsed();
                    grader.bar.inc(steps);
                }
            });
        }
    });
    grader.bar.finish_and_clear();
    Ok(class)
}

impl Grader<'_> {
    /// Fills in the cases of `graded`. `steps` is the submission's remaining share of the progress bar.
    fn grade(&self, file: &Path, graded: &mut Grade, steps: &mut u64) -> Result<(), Stop> {
        let in_file = |why: String| Stop::Setup(format!("{}: {why}", file.display()));
        if let Some(teacher) = &self.teacher {
            (graded.cases, graded.deductions) = self.cases(teacher).map_err(Stop::Setup)?;
        }
        let (mut common, text) = read(file).map_err(Stop::Setup)?;
        match &self.teacher {
            Some(teacher) => common.servers.copy_limits_from(&teacher.servers),
            None => (graded.cases, graded.deductions) = self.cases(&common).map_err(in_file)?,
        }
        // When grading a class, name each group after its directory, because many groups do not change the name in the
        // handout's lab file.
        if let Some(name) = common.name.take().filter(|_| !self.args.all) {
            graded.name = name;
        }
        let keys = self.teacher.as_ref().unwrap_or(&common);
        let endpoint: Endpoint = toml::from_str(&text).map_err(|error| in_file(error.to_string()))?;
        endpoint.validate().map_err(in_file)?;
        let schedules = self.args.schedules.or(keys.schedules).map(usize::from);
        let selected = graded.cases.iter().map(|case| case.id.clone()).collect();
        let options = Options {
            selected,
            waived: keys.rubric.waived(),
            endpoint: endpoint.clone(),
            seed: self.args.seed,
            schedules,
        };
        let lab = (self.suite(keys).load)(&text, options).map_err(in_file)?;
        (common.servers.endpoint, common.servers.client_passes_peers) = (Some(endpoint), lab.passes_peers());
        self.bar.set_message(format!("{}: starting", printable(&graded.name)));
        let submission = Submission::prepare(&common.servers, file.parent().unwrap_or(file), self.interrupted.clone());
        let share = STEPS / graded.cases.len() as u64;
        let mut on_verdict = |case: &CaseResult| {
            *steps -= share;
            self.bar.inc(share);
            self.bar.set_message(format!("{}: {} {}", printable(&graded.name), case.id, case.verdict.label()));
        };
        let result = submission.and_then(|submission| lab.run(&submission, &mut graded.cases, &mut on_verdict));
        if matches!(result, Err(Stop::Mismatch(_))) {
            // Earlier verdicts may rest on messages that the grader has misread.
            let void = Verdict::Skipped("the submission could not be graded".to_owned());
            graded.cases.iter_mut().for_each(|case| case.verdict = void.clone());
        }
        result.map_err(|stop| stop.located_in(&text))
    }

    fn suite(&self, common: &CommonKeys) -> Suite {
        labs::suite(self.args.lab.or(common.lab).unwrap_or(LabKind::Paxos))
    }

    /// The selected cases with the rubric's points, not yet run. There is at least one.
    fn cases(&self, common: &CommonKeys) -> Result<(Vec<CaseResult>, Option<Deductions>), String> {
        let mut cases = self.suite(common).cases;
        let ids: Vec<&str> = cases.iter().map(|case| case.id.as_str()).collect();
        let selects = |word: &String, id: &str| id == word || id.starts_with(&format!("{word}-"));
        let mut unknown = (common.rubric.points.keys().filter(|id| !ids.contains(&id.as_str())))
            .chain(self.args.cases.iter().filter(|word| !ids.iter().any(|id| selects(word, id))));
        if let Some(id) = unknown.next() {
            return Err(format!("unknown case '{id}'; this lab's cases are {}", ids.join(", ")));
        }
        cases.retain(|case| self.args.cases.is_empty() || self.args.cases.iter().any(|word| selects(word, &case.id)));
        common.rubric.apply(&mut cases).map(|deductions| (cases, deductions))
    }
}

fn lab_file(path: &Path) -> PathBuf {
    if path.is_dir() { path.join("lab.toml") } else { path.to_owned() }
}

fn read(file: &Path) -> Result<(CommonKeys, String), String> {
    let text = synod_base::text::read(file).map_err(|error| {
        format!("cannot read {}: {error}; create a lab file with 'synod lab new' or 'synod grade init'", file.display())
    })?;
    Ok((toml::from_str(&text).map_err(|error| format!("{}: {error}", file.display()))?, text))
}

/// Derives a unique name for each file from the path components that differ between the files. Falls back to the file's
/// directory.
fn names(files: &[PathBuf]) -> Vec<String> {
    let parts = |file: &PathBuf| -> Vec<String> {
        let path = std::path::absolute(file).unwrap_or_else(|_| file.clone()).with_extension("");
        path.iter().skip(1).map(|part| part.to_string_lossy().into_owned()).collect()
    };
    let paths: Vec<Vec<String>> = files.iter().map(parts).collect();
    let mut taken = BTreeSet::new();
    let name = |path: &Vec<String>| {
        let is_own = |part: &&String| *part != "lab" && !paths.iter().all(|other| other.contains(part));
        let own: Vec<&str> = path.iter().filter(is_own).map(String::as_str).collect();
        let mut name =
            if own.is_empty() { path.iter().nth_back(1).cloned().unwrap_or_default() } else { own.join("-") };
        while !taken.insert(name.clone()) {
            name.push('+');
        }
        name
    };
    paths.iter().map(name).collect()
}
