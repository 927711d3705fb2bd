//! The tour as a page. Choices are links, so it works without scripts; `tour.js` plays the pictures in turn.

use maud::{Html, html};
use synod_server::drawing::{self, Wire, prose, value};
use synod_server::site::{EXPLORER, Site, TOUR};

use super::super::picture;
use super::{CHAPTERS, Chapter, Frame, Scene, Subject};

/// The content for a query such as `chapter=bully&scene=2&answer=1`. The scene after the last one is the summary.
pub(in crate::lessons) fn draw(query: &str, site: Site) -> Result<Html, String> {
    let name = argument(query, "chapter").unwrap_or(CHAPTERS[0].name);
    let chapter = CHAPTERS.into_iter().find(|chapter| chapter.name == name);
    let chapter = chapter.ok_or_else(|| format!("chapter must be one of {}", CHAPTERS.map(|it| it.name).join(", ")))?;
    let number = parameter(query, "scene", chapter.scenes.len() + 1)?.unwrap_or(1);
    let content = match chapter.scenes.get(number - 1) {
        Some(scene) => draw_scene(chapter, scene, number, parameter(query, "answer", scene.choices.len())?)?,
        None => ending(chapter, site),
    };
    let titles = chapter.scenes.iter().map(|scene| scene.title).chain(["What to try next"]);
    Ok(html! {
        section id="stage" class="tour" aria-labelledby="title" {
            nav aria-label="Chapters" {
                @for other in CHAPTERS { a href=(link(other, 1)) aria-current=(other.name == name) { (other.title) } }
            }
            div class="heading" {
                h2 id="title" { (titles.clone().nth(number - 1).unwrap_or_default()) }
                nav aria-label="Scenes" {
                    @for (title, other) in titles.zip(1_usize..) {
                        a href=(link(chapter, other)) title=(title) aria-current=(other == number) {
                            @if other <= chapter.scenes.len() { (other) } @else { "End" }
                        }
                    }
                }
            }
            (content)
        }
    })
}

fn link(chapter: &Chapter, scene: usize) -> String {
    format!("{TOUR}?chapter={}&scene={scene}", chapter.name)
}

fn argument<'a>(query: &'a str, name: &str) -> Option<&'a str> {
    query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

fn parameter(query: &str, name: &str, most: usize) -> Result<Option<usize>, String> {
    let text = argument(query, name);
    let parse = |text: &str| text.parse().ok().filter(|number| (1..=most).contains(number));
    text.map(|text| parse(text).ok_or_else(|| format!("{name} must be a number from 1 to {most}"))).transpose()
}

fn draw_scene(chapter: &Chapter, scene: &Scene, number: usize, answer: Option<usize>) -> Result<Html, String> {
    let (first, frames) = scene.play()?;
    let nodes = picture::ids(&first.view);
    let Some(answer) = answer else {
        return Ok(html! {
            div class="frame" {
                div class="picture" { (draw_frame(scene, &first, &first)) }
                div class="caption" {
                    p class="why" { (prose(scene.text, &nodes)) }
                    p class="what" { (prose(scene.question, &nodes)) }
                    @for (choice, answer) in scene.choices.iter().zip(1_usize..) {
                        a class="button plain" href={ (link(chapter, number)) "&answer=" (answer) } { (choice) }
                    }
                }
            }
        });
    };
    let is_right = answer == scene.right + 1;
    Ok(html! {
        div class="frame" {
            @for (at, (frame, before)) in frames.iter().zip([&first].into_iter().chain(&frames)).enumerate() {
                div class="picture" hidden[at + 1 < frames.len()] { (draw_frame(scene, frame, before)) }
            }
            div class="caption" {
                p class="note" { (prose(scene.question, &nodes)) }
                p.verdict.missed[!is_right] {
                    strong { @if is_right { "Right. " } @else { "Not quite. The answer is: " } }
                    (scene.choices[scene.right]) "."
                }
                ol class="beats" { @for frame in &frames { li { button class="plain" { (frame.caption) } } } }
                p class="why" { (scene.lesson) }
                @if let Some(name) = scene.mistake {
                    p class="note" { a href={ (EXPLORER) "?exhibit=" (name) } { "Open this bug in the explorer" } }
                }
                a class="button" rel="next" href=(link(chapter, number + 1)) {
                    "Next: " (chapter.scenes.get(number).map_or("What to try", |next| next.title))
                }
            }
        }
    })
}

fn draw_frame(scene: &Scene, frame: &Frame, before: &Frame) -> Html {
    let (mut wires, mut labels): (Vec<Wire>, Vec<&str>) =
        frame.arrows.iter().map(|(wire, label)| (*wire, label.as_str())).unzip();
    wires.extend(picture::cuts(&frame.view));
    labels.resize(wires.len(), "cut");
    if wires.is_empty() {
        let nodes = picture::ids(&frame.view);
        for (at, &from) in nodes.iter().enumerate() {
            wires.extend(nodes[at + 1..].iter().map(|&to| Wire { from, to, fate: "idle", tone: None }));
        }
    }
    labels.resize(wires.len(), "");
    let mut cards = picture::cards(&frame.view, &before.view);
    for (card, node) in cards.iter_mut().zip(&frame.view.nodes) {
        match scene.subject {
            Subject::Votes => card.fields.retain(|field| field.name == "accepted value"),
            Subject::Ballots => {}
            Subject::Log => card.fields.retain(|field| ["promised", "entries"].contains(&field.name)),
            Subject::Election | Subject::StrongBoard | Subject::EventualBoard => {
                for (field, (_, cell)) in card.fields.iter_mut().zip(&node.cells) {
                    if let Some((post, id)) = cell.split_once(' ') {
                        field.content = Some(html! { (value(post)) " " small { (id) } });
                    }
                }
            }
        }
    }
    html! {
        (drawing::Scene { tone: "", label: frame.caption, wires, cards, inboxes: None }.labelled(&labels))
        p class="conflict" {
            @if frame.view.mistake.is_some() && frame.view.conflict.is_some() { "✕ The nodes disagree (planted bug)" }
        }
    }
}

fn ending(chapter: &Chapter, site: Site) -> Html {
    html! {
        p { (chapter.summary) }
        ol class="rules" { @for (name, rule) in chapter.rules { li { b { (name) ". " } (rule) } } }
        p class="about" { (chapter.remark) }
        ul class="exhibits" {
            @for next in chapter.next.iter().filter(|next| site == Site::Lab || !next.path.starts_with("/stage")) {
                li { a href=(next.path) { strong { (next.text) } small { "In the shell: " code { (next.command) } } } }
            }
        }
    }
}
