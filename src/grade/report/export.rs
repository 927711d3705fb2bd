//! Machine-readable reports: JSON, Gradescope, JUnit XML and CSV.

use serde_json::{Value, json};

use super::{Report, counts, headline, points, printable, remark};
use crate::defects::Defect;
use crate::results::{CaseResult, Failure, Grade, Verdict};
use crate::servers::Stop;

impl Report<'_> {
    /// One line with an object for a submission, or with an array of them for a class.
    pub(crate) fn json(&self) -> String {
        let object = |graded: &Grade| {
            json!({
                "name": graded.name,
                "status": graded.status(),
                "score": graded.score(),
                "possible": graded.possible(),
                "seconds": graded.duration.as_secs_f64(),
                "error": graded.stop.as_ref().map(ToString::to_string),
                "mismatch": graded.stop.as_ref().and_then(mismatch_json),
                "defects": graded.defects().iter().map(|defect| self.defect_json(defect)).collect::<Value>(),
                "cases": graded.cases.iter().map(|case| self.case_json(case)).collect::<Value>(),
            })
        };
        let all: Value = self.class.iter().map(object).collect();
        format!("{}\n", if self.is_class { &all } else { &all[0] })
    }

    fn case_json(&self, case: &CaseResult) -> Value {
        let CaseResult { id, title, points, verdict, .. } = case;
        let mut object =
            json!({"id": id, "title": title, "verdict": verdict.label(), "points": points, "score": case.score()});
        match verdict {
            Verdict::Passed(note) => note.iter().for_each(|note| object["note"] = json!(note)),
            Verdict::Skipped(why) => object["reason"] = json!(why),
            Verdict::Failed(failures) => object = self.with_failure(object, &failures[0]),
        }
        object
    }

    fn defect_json(&self, defect: &Defect<'_>) -> Value {
        let object = json!({
            "title": defect.title,
            "safety": defect.is_safety(),
            "needs_no_fault": defect.needs_no_fault(),
            "cost": defect.cost,
            "cases": defect.cases(),
            "disagreement": defect.disagreement().map(|failure| self.with_failure(json!({}), failure)),
        });
        self.with_failure(object, defect.example())
    }

    fn with_failure(&self, mut object: Value, failure: &Failure) -> Value {
        object["evidence"] = json!(failure.evidence);
        object["schedule"] = json!(failure.schedule);
        object["seed"] = json!(failure.seed);
        object["hints"] = json!(self.hints(failure));
        if let Some(rule) = self.rule(failure) {
            object["rule"] = json!({"name": rule.name, "source": rule.source, "statement": rule.statement});
        }
        object
    }

    /// Formats the `results.json` of a Gradescope autograder. Gradescope has no status for skipped tests, so they are
    /// reported as failed, with the reason for skipping. Gradescope also requires a score, even if the submission could
    /// not be graded.
    pub(super) fn gradescope(&self) -> String {
        let test = |graded: &Grade, case: &CaseResult| {
            let (status, output) = match &case.verdict {
                Verdict::Passed(note) => ("passed", note.clone().unwrap_or_default()),
                Verdict::Skipped(why) => ("failed", format!("Skipped: {why}.")),
                Verdict::Failed(failures) => ("failed", self.failure_text(&failures[0])),
            };
            let name = format!("{}: {}", case.id, case.title);
            let mut test = json!({"name": name, "status": status, "output": output});
            if graded.deductions.is_none() || points(graded, case).is_some() {
                (test["score"], test["max_score"]) = (json!(case.score()), json!(case.points));
            }
            test
        };
        let results = self.class.first().map(|graded| {
            let explained = |defect: &Defect<'_>| format!("\n\n{}\n{}", headline(defect), self.defect_text(defect));
            let output = match &graded.stop {
                Some(stop) => format!("This submission could not be graded, so its score is not a grade.\n\n{stop}"),
                None => counts(graded) + &graded.defects().iter().map(explained).collect::<String>(),
            };
            json!({
                "score": graded.score().unwrap_or(0.0),
                "execution_time": graded.duration.as_secs(),
                "output": output,
                "output_format": "text",
                "test_output_format": "text",
                "tests": graded.cases.iter().map(|case| test(graded, case)).collect::<Value>(),
            })
        });
        format!("{:#}\n", results.unwrap_or_default())
    }

    /// A test suite for each submission. If grading stopped, an extra test case holds the error.
    pub(super) fn junit(&self) -> String {
        let mut xml = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n".to_owned();
        for graded in self.class {
            let (name, errors) = (to_xml(&graded.name), graded.stop.iter().count());
            let [failures, skipped] = ["failed", "skipped"].map(|word| graded.cases_with(word).count());
            let (tests, time) = (graded.cases.len() + errors, graded.duration.as_secs_f64());
            xml += &format!(
                "  <testsuite name=\"{name}\" tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\" \
                 skipped=\"{skipped}\" time=\"{time:.3}\">\n"
            );
            let cases = graded.cases.iter().map(|case| (&*case.id, self.junit_verdict(&case.verdict)));
            let error = graded.stop.iter().map(|stop| format!("<error message=\"{}\"/>", to_xml(&stop.to_string())));
            for (id, inner) in cases.chain(error.map(|inner| ("grading", inner))) {
                xml += &format!("    <testcase classname=\"{name}\" name=\"{id}\">{inner}</testcase>\n");
            }
            xml += "  </testsuite>\n";
        }
        xml + "</testsuites>\n"
    }

    fn junit_verdict(&self, verdict: &Verdict) -> String {
        match verdict {
            Verdict::Passed(_) => String::new(),
            Verdict::Skipped(why) => format!("<skipped message=\"{}\"/>", to_xml(why)),
            Verdict::Failed(failures) => {
                let failure = &failures[0];
                let (message, text) = (to_xml(&failure.evidence), to_xml(&self.failure_text(failure)));
                format!("<failure message=\"{message}\">{text}</failure>")
            }
        }
    }

    /// A line for each submission and a column for each case. The cell of a skipped case is empty.
    pub(super) fn csv(&self) -> String {
        let mut ids: Vec<&str> = Vec::new();
        for case in self.class.iter().flat_map(|graded| &graded.cases) {
            if !ids.contains(&&*case.id) {
                ids.push(&case.id);
            }
        }
        // Writing rows of equal length to a `Vec` cannot fail.
        let mut table = csv::Writer::from_writer(Vec::new());
        _ = table.write_record(["submission", "score", "possible"].iter().chain(&ids).chain(&["remark", "status"]));
        for graded in self.class {
            let score = |id: &&str| {
                let case = graded.cases_with("passed").chain(graded.cases_with("failed")).find(|case| case.id == *id);
                case.map(|case| case.score().to_string()).unwrap_or_default()
            };
            let total = graded.score().map(|score| score.to_string()).unwrap_or_default();
            let last = [csv_cell(&remark(graded)), graded.status().to_owned()];
            let first = [csv_cell(&graded.name), total, graded.possible().to_string()];
            _ = table.write_record(first.into_iter().chain(ids.iter().map(score)).chain(last));
        }
        String::from_utf8_lossy(&table.into_inner().unwrap_or_default()).into_owned()
    }
}

fn mismatch_json(stop: &Stop) -> Option<Value> {
    let Stop::Mismatch(mismatch) = stop else { return None };
    let line = mismatch.line.as_ref().map(|(number, _)| number);
    Some(json!({"key": mismatch.key, "line": line, "exchange": mismatch.exchange}))
}

/// Escapes a CSV cell, so that a spreadsheet does not run it as a formula.
fn csv_cell(text: &str) -> String {
    let guard = if text.trim_start().starts_with(['=', '+', '-', '@']) { "'" } else { "" };
    format!("{guard}{}", printable(text))
}

/// Escapes a string for XML.
fn to_xml(text: &str) -> String {
    quick_xml::escape::escape(printable(text)).into_owned()
}
