//! The tour as a page. Choices are links, so it works without scripts; `tour.js` plays the pictures in turn.

use maud::{Markup, html};
use synod::sim::manual::{Choice, Handling};
use synod_server::drawing::{self, Wire, prose};
use synod_server::site::{EXPLORER, Site, TOUR};

use super::super::picture;
use super::{Frame, NEXT, SCENES, Scene};

/// The content for a query such as `scene=2&answer=1`. The scene after the last one says what to try next.
pub(in crate::lessons) fn draw(query: &str, site: Site) -> Result<Markup, String> {
    let number = parameter(query, "scene", SCENES.len() + 1)?.unwrap_or(1);
    let content = match SCENES.get(number - 1) {
        Some(scene) => draw_scene(scene, number, parameter(query, "answer", scene.choices.len())?)?,
        None => ending(site),
    };
    let titles = SCENES.iter().map(|scene| scene.title).chain(["What to try next"]);
    Ok(html! {
        section id="stage" class="tour" aria-labelledby="title" {
            div class="heading" {
                h2 id="title" { (titles.clone().nth(number - 1).unwrap_or_default()) }
                nav aria-label="Scenes" {
                    @for (title, other) in titles.zip(1_usize..) {
                        a href={ (TOUR) "?scene=" (other) } title=(title) aria-current=(other == number) {
                            @if other <= SCENES.len() { (other) } @else { "End" }
                        }
                    }
                }
            }
            (content)
        }
    })
}

fn parameter(query: &str, name: &str, most: usize) -> Result<Option<usize>, String> {
    let text = query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
    let parse = |text: &str| text.parse().ok().filter(|number| (1..=most).contains(number));
    text.map(|text| parse(text).ok_or_else(|| format!("{name} must be a number from 1 to {most}"))).transpose()
}

fn draw_scene(scene: &Scene, number: usize, answer: Option<usize>) -> Result<Markup, String> {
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
                        a class="button plain" href={ (TOUR) "?scene=" (number) "&answer=" (answer) } { (choice) }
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
                p.verdict.bad[!is_right] {
                    strong { @if is_right { "Right. " } @else { "Not quite. " } } (scene.choices[scene.right]) "."
                }
                ol class="beats" { @for frame in &frames { li { button class="plain" { (frame.caption) } } } }
                p class="why" { (scene.lesson) }
                @if let Some(name) = scene.mistake {
                    p class="note" { a href={ (EXPLORER) "?exhibit=" (name) } { "Open this bug in the explorer" } }
                }
                a class="button" rel="next" href={ (TOUR) "?scene=" (number + 1) } {
                    "Next: " (SCENES.get(number).map_or("What to try", |next| next.title))
                }
            }
        }
    })
}

fn draw_frame(scene: &Scene, frame: &Frame, before: &Frame) -> Markup {
    let messages = frame.drawn.iter().filter_map(|choice| {
        let Choice::Message(Handling::Deliver, name) = choice else { return None };
        Some(Wire {
            from: name.from.number(),
            to: name.to.number(),
            fate: "arrives",
            tone: Some(picture::tone(&name.label)),
        })
    });
    let held = frame.view.flights.iter().filter(|flight| flight.delayed);
    let held = held.map(|it| Wire { from: it.from, to: it.to, fate: "held", tone: Some(picture::tone(&it.text)) });
    let mut wires: Vec<Wire> = picture::cuts(&frame.view).into_iter().chain(held).chain(messages).collect();
    if wires.is_empty() {
        let nodes = picture::ids(&frame.view);
        for (at, &from) in nodes.iter().enumerate() {
            wires.extend(nodes[at + 1..].iter().map(|&to| Wire { from, to, fate: "idle", tone: None }));
        }
    }
    let mut cards = picture::cards(&frame.view, &before.view);
    for card in &mut cards {
        card.fields.retain(|field| match field.name {
            "promised" | "accepted ballot" => scene.shows_ballots,
            name => ["accepted value", "entries"].contains(&name),
        });
    }
    let is_broken = frame.view.conflict.is_some();
    let tone = if is_broken { "reject" } else { "" };
    html! {
        (drawing::Scene { tone, label: frame.caption, wires, cards, inboxes: None })
        p class="conflict" { @if is_broken { "✕ The nodes disagree" } }
    }
}

fn ending(site: Site) -> Markup {
    html! {
        p { "That is Paxos. A proposer takes three steps:" }
        ol class="rules" {
            li { b { "Prepare. " } "Pick a new ballot, and get promises from a majority." }
            li { b { "Adopt. " } "Take the reported value with the highest ballot, or your own if there is none." }
            li { b { "Accept. " } "Once a majority accepts that ballot, its value is chosen and final." }
        }
        p class="about" { "Every node keeps its promises, reports its last vote, and writes both to disk first." }
        ul class="exhibits" {
            @for next in NEXT.iter().filter(|next| site == Site::Lab || next.path != "/stage") {
                li { a href=(next.path) { strong { (next.text) } small { "In the shell: " code { (next.command) } } } }
            }
        }
    }
}
