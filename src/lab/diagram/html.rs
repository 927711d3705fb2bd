//! Renders a diagram as one self-contained HTML file. The reader steps through it or plays it, and sees each step's
//! explanation and the acceptors' state beside the diagram.

use maud::{DOCTYPE, Html, Output, ToHtml, html};

use super::Picture;
use super::svg::{self, Theme, escape_xml};
use crate::steps::{self, Cells, LECTURE, Step};
use crate::trace::Trace;

const STYLE: &str = include_str!("html.css");
const SCRIPT: &str = include_str!("html.js");
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'";

/// Renders the picture of a trace as a page with this title; it is light or dark as the reader's system prefers.
#[must_use]
pub fn draw(trace: &Trace, picture: &Picture, title: &str) -> String {
    page(trace, picture, title, None, &svg::stylesheet())
}

/// Like [`draw`], but always dark.
#[must_use]
pub fn draw_dark(trace: &Trace, picture: &Picture, title: &str) -> String {
    page(trace, picture, title, Some("dark"), &svg::theme_css(Theme::Dark))
}

/// Text from a trace. It is escaped in the same way as in the diagram, so control characters become visible.
struct Text<'a>(&'a str);

impl ToHtml for Text<'_> {
    fn append_html_to(&self, output: &mut Output) {
        output.push_already_escaped(&escape_xml(self.0));
    }
}

fn page(trace: &Trace, picture: &Picture, title: &str, class: Option<&str>, colours: &str) -> String {
    let steps = steps::of(trace, picture);
    let has_acceptors = !trace.instances().is_empty();
    let page = html! {
        (DOCTYPE) "\n"
        html lang="en" class=[class] {
            head {
                meta charset="utf-8";
                title { (Text(title)) } "\n"
                meta name="viewport" content="width=device-width"; "\n"
                meta http-equiv="Content-Security-Policy" content=(POLICY); "\n"
                style { (Html::from_already_escaped_const(STYLE)) (Html::from_already_escaped(colours.to_owned())) }
            } "\n"
            body {
                header {
                    h1 { (Text(title)) } "\n"
                    div class="controls" {
                        button id="back" { "Back" } " "
                        button id="next" { "Next" } " "
                        button id="play" { "Play" } "\n"
                        input id="at" type="range" min="1" value="1" aria-label="Step";
                    } "\n"
                    div class="keys" {
                        kbd { "←" } " " kbd { "→" } " step, " kbd { "space" } " play, "
                        kbd { "Home" } " " kbd { "End" }
                    }
                } "\n"
                main {
                    div class="diagram" tabindex="0" {
                        (Html::from_already_escaped(svg::embedded(picture)))
                        (Html::from_already_escaped(svg::lane_names(picture)))
                        (Html::from_already_escaped(svg::legend(picture)))
                    } "\n"
                    div class="steps" role="status" tabindex="0" {
                        "\n"
                        @for at in 0..steps.len() { (section(picture, &steps, at, has_acceptors)) "\n" }
                    }
                } "\n"
                script { (Html::from_already_escaped_const(SCRIPT)) }
            }
        } "\n"
    };
    page.into_string()
}

fn section(picture: &Picture, steps: &[Step], at: usize, has_acceptors: bool) -> Html {
    let step = &steps[at];
    html! {
        section {
            h2 { "Step " (at + 1) " of " (steps.len()) }
            @if has_acceptors { (table(picture, step, steps[..at].last())) }
            p class="what" { (Text(&step.what)) }
            p { (Text(&step.why)) }
            @for (number, title) in (1_u8..).zip(LECTURE).filter(|(number, _)| step.lecture.contains(number)) {
                p class="lecture" { "Paxos, " (number) " of " (LECTURE.len()) ": " (title) }
            }
        }
    }
}

/// Renders the table of the acceptors' states, and marks the cells that this step has changed.
fn table(picture: &Picture, step: &Step, before: Option<&Step>) -> Html {
    let texts = |cells: &Cells| {
        [&cells.promised, &cells.accepted_ballot, &cells.accepted_value, &cells.decided].map(Clone::clone)
    };
    // HTML allows some end tags to be omitted. Omitting them keeps the file small, because every step has its own
    // table.
    html! {
        table {
            thead;
            tr;
            @for column in ["node", "promised", "accepted ballot", "accepted value", "learned"] { th; (column) }
            tbody;
            @for (at, cells) in step.nodes.iter().enumerate() {
                @let earlier = before.map(|before| texts(&before.nodes[at])).unwrap_or_default();
                tr;
                th; (Text(&picture.names.node(cells.node))) @if cells.down { " (down)" }
                @for (text, earlier) in texts(cells).into_iter().zip(earlier) {
                    td class=[(text != earlier).then_some("changed")]; (Text(text.as_deref().unwrap_or("–")))
                }
            }
        }
    }
}
