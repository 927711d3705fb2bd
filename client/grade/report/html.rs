//! The report as one self-contained HTML file, without scripts.

use maud::{DOCTYPE, Markup, PreEscaped, html};
use synod_lab::diagram::svg;

use super::{Report, counts, printable, remark};
use crate::results::{CaseResult, Failure, Grade, Verdict};

impl Report<'_> {
    pub(super) fn html(&self) -> String {
        let single = match self.class {
            [graded] if !self.is_class => Some(graded),
            _ => None,
        };
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'";
                title { (printable(single.map_or("Class", |graded| &graded.name))) ": lab report" }
                style { (PreEscaped(include_str!("style.css"))) (PreEscaped(svg::stylesheet())) }
                main {
                    @if single.is_none() { (self.overview()) }
                    @for (at, graded) in self.class.iter().enumerate() { (self.section(at, graded)) }
                }
            }
        };
        page.into_string() + "\n"
    }

    fn overview(&self) -> Markup {
        html! {
            h1 { "Class" }
            p { (self.summary()) }
            table {
                tr { th { "Submission" } th { "Points" } th { "Cases" } th { "Remark" } }
                @for (at, graded) in self.class.iter().enumerate() {
                    tr {
                        td { a href={ "#s" (at) } { (printable(&graded.name)) } }
                        td { (graded.score()) }
                        td { (strip(at, graded)) }
                        td { (printable(&remark(graded))) }
                    }
                }
            }
        }
    }

    fn section(&self, at: usize, graded: &Grade) -> Markup {
        let first_failed = graded.cases_with("failed").next().filter(|_| !self.is_class);
        html! {
            section id={ "s" (at) } {
                h1 { (printable(&graded.name)) " " span { (graded.score()) " of " (graded.possible()) " points" } }
                (strip(at, graded))
                p { (counts(graded)) }
                @if let Some(stop) = &graded.stop { pre { "Stopped: " (printable(&stop.to_string())) } }
                @for case in &graded.cases {
                    article id={ "s" (at) "-" (case.id) } class=(case.verdict.label()) {
                        @match &case.verdict {
                            Verdict::Passed => { header { (heading(case)) } }
                            Verdict::Skipped(why) => { header { (heading(case)) } p { "Skipped: " (printable(why)) "." } }
                            Verdict::Failed(failure) => {
                                details open[first_failed == Some(case)] {
                                    summary { (heading(case)) }
                                    (self.failure_html(failure))
                                }
                            }
                        }
                    }
                }
            }
        }
    }

    fn failure_html(&self, failure: &Failure) -> Markup {
        html! {
            dl {
                @for (term, text) in self.explanation(failure) { dt { (term) } dd { (printable(&text)) } }
                @if !failure.schedule.is_empty() {
                    dt { "Schedule" }
                    dd { ol { @for step in &failure.schedule { li { (printable(step)) } } } }
                }
            }
            @if let Some(picture) = &failure.picture { figure { (PreEscaped(svg::embedded(picture))) } }
        }
    }
}

/// The verdict, title and score of a case.
fn heading(case: &CaseResult) -> Markup {
    html! {
        b { (case.verdict.label()) } " "
        span { (case.title) " " code { (case.id) } } " "
        i { (case.score()) " / " (case.points) }
    }
}

/// A bar with a link to each case, as wide as its points.
fn strip(at: usize, graded: &Grade) -> Markup {
    html! {
        div class="strip" {
            @for case in &graded.cases {
                @let label = case.verdict.label();
                a href={ "#s" (at) "-" (case.id) } class=(label) style={ "flex:" (case.points) }
                    title={ (case.id) ": " (label) } {}
            }
        }
    }
}
