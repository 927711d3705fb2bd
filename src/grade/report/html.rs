//! The report as one self-contained HTML file, without scripts.

use maud::{DOCTYPE, Html, html};
use synod_lab::diagram::svg;

use super::{DISAGREEMENT, Report, counts, headline, listed_cases, points, printable, remark, total};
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
                style { (Html::from_already_escaped_const(include_str!("style.css"))) (Html::from_already_escaped(svg::stylesheet())) }
                main {
                    @if single.is_none() { (self.overview()) }
                    @for (at, graded) in self.class.iter().enumerate() { (self.section(at, graded)) }
                }
            }
        };
        page.into_string() + "\n"
    }

    fn overview(&self) -> Html {
        html! {
            h1 { "Class" }
            p { (self.summary()) }
            table {
                tr { th { "Submission" } th { "Points" } th { "Cases" } th { "Remark" } }
                @for (at, graded) in self.class.iter().enumerate() {
                    tr {
                        td { a href={ "#s" (at) } { (printable(&graded.name)) } }
                        td { @if let Some(score) = graded.score() { (score) } @else { "–" } }
                        td { (score_bar(at, graded)) }
                        td { (printable(&remark(graded))) }
                    }
                }
            }
        }
    }

    fn section(&self, at: usize, graded: &Grade) -> Html {
        let (defects, cases) = (graded.defects(), listed_cases(graded));
        html! {
            section id={ "s" (at) } {
                h1 { (printable(&graded.name)) " " span { (total(graded)) } }
                @if !cases.is_empty() { (score_bar(at, graded)) p { (counts(graded)) } }
                @if let Some(stop) = &graded.stop { pre { (printable(&stop.to_string())) } }
                @for (number, defect) in (1..).zip(&defects) {
                    article class="failed" {
                        details open[number == 1 && !self.is_class] {
                            summary { b { "defect " (number) } " " span { (headline(defect)) } }
                            dl { dt { "Cases" } dd { (defect.cases().join(", ")) } }
                            (self.failure_html(defect.example()))
                            @if let Some(failure) = defect.disagreement() {
                                h3 { (DISAGREEMENT) }
                                (Self { hints: 0, ..*self }.failure_html(failure))
                            }
                        }
                    }
                }
                @if !defects.is_empty() { h2 { "Cases" } }
                @for case in cases {
                    @let heading = heading(graded, case);
                    article id={ "s" (at) "-" (case.id) } class=(case.verdict.label()) {
                        @match &case.verdict {
                            Verdict::Passed(note) => { header { (heading) } @if let Some(note) = note { p { (note) } } }
                            Verdict::Skipped(why) => { header { (heading) } p { "Skipped: " (printable(why)) "." } }
                            Verdict::Failed(failures) => {
                                details { summary { (heading) } (self.failure_html(&failures[0])) }
                            }
                        }
                    }
                }
            }
        }
    }

    fn failure_html(&self, failure: &Failure) -> Html {
        html! {
            dl {
                @for (term, text) in self.explanation(failure) { dt { (term) } dd { (printable(&text)) } }
                @if !failure.schedule.is_empty() {
                    dt { "Schedule" }
                    dd { ol { @for step in &failure.schedule { li { (printable(step)) } } } }
                }
            }
            @if let Some(picture) = &failure.picture { figure { (Html::from_already_escaped(svg::embedded(picture))) } }
        }
    }
}

/// The verdict, title and score of a case.
fn heading(graded: &Grade, case: &CaseResult) -> Html {
    html! {
        b { (case.verdict.label()) } " "
        span { (case.title) " " code { (case.id) } } " "
        @if let Some((score, points)) = points(graded, case) { i { (score) " / " (points) } }
    }
}

/// A bar with a link to each case, as wide as its points.
fn score_bar(at: usize, graded: &Grade) -> Html {
    html! {
        div class="strip" {
            @for case in listed_cases(graded) {
                @let label = case.verdict.label();
                a href={ "#s" (at) "-" (case.id) } class=(label) style={ "flex:" (case.points) }
                    title={ (case.id) ": " (label) } {}
            }
        }
    }
}
