//! The drawing of a cluster that the stage, the tour, the explorer and the museum share: a row of nodes, with their
//! messages as arcs above them. Its styles are in `assets/stage.css`.

use maud::{Html, Output, ToHtml, html};
use synod_lab::diagram::{Picture, svg};
use synod_lab::names::{Names, is_client};
use synod_lab::steps::Cells;

use super::panels::short;

/// The size of the area above the nodes, in its own units.
const WIDTH: f64 = 1000.0;
const HEIGHT: f64 = 140.0;
const LABELLED_HEIGHT: f64 = 290.0;
/// The colours of values; the style sheet has a class for each.
const COLOURS: [&str; 6] = ["red", "blue", "green", "orange", "purple", "teal"];

/// A cluster at one moment.
#[derive(Debug, Default)]
pub struct Scene<'a> {
    /// The kind of message that gives the scene its colour, such as `prepare`.
    pub tone: &'a str,
    /// The headline.
    pub label: &'a str,
    /// The messages and links.
    pub wires: Vec<Wire>,
    /// The nodes, from left to right.
    pub cards: Vec<Card<'a>>,
    /// For each node, the messages that wait in front of it.
    pub inboxes: Option<Vec<Html>>,
}

impl ToHtml for Scene<'_> {
    fn append_html_to(&self, output: &mut Output) {
        output.push(self.draw(None));
    }
}

impl Scene<'_> {
    /// Renders the scene with `labels[i]` on wire `i`. The arcs are drawn higher than usual, and a response is drawn
    /// below its request.
    #[must_use]
    pub fn labelled(&self, labels: &[&str]) -> Html {
        self.draw(Some(labels))
    }

    fn draw(&self, labels: Option<&[&str]>) -> Html {
        let height = if labels.is_some() { LABELLED_HEIGHT } else { HEIGHT };
        let nodes: Vec<u32> = self.cards.iter().map(|card| card.cells.node).collect();
        html! {
            div class="scene" data-tone=(self.tone) {
                p class="message" { bdi { (prose(self.label, &nodes)) } }
                svg class="wires" viewBox={ "0 0 " (WIDTH) " " (height) } aria-hidden="true" {
                    @for (at, wire) in self.wires.iter().enumerate() {
                        @let label = labels.and_then(|labels| labels.get(at).copied());
                        @let is_reverse = |other: &Wire| (other.to, other.from) == (wire.from, wire.to);
                        (wire.draw(&nodes, height, label, label.is_some() && self.wires[..at].iter().any(is_reverse)))
                    }
                }
                @if let Some(inboxes) = &self.inboxes {
                    div class="nodes inboxes" { @for inbox in inboxes { div class="inbox" { (inbox) } } }
                }
                ol class="nodes" { @for card in &self.cards { (card) } }
            }
        }
    }
}

/// An arc between two nodes. It ends in an arrowhead, or has a sign where the message stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wire {
    /// The sender.
    pub from: u32,
    /// The receiver.
    pub to: u32,
    /// `arrives`, `lost` or `held` for a message; `idle` or `severed` for a link.
    pub fate: &'static str,
    /// Overrides [`Scene::tone`].
    pub tone: Option<&'static str>,
}

impl Wire {
    fn draw(&self, nodes: &[u32], height: f64, label: Option<&str>, is_nested: bool) -> Html {
        let centre = |node| nodes.iter().position(|&known| known == node).map(|at| at as f64 + 0.5);
        let Some((from, to)) = centre(self.from).zip(centre(self.to)).filter(|_| self.from != self.to) else {
            return Html::default();
        };
        let (column, span) = (WIDTH / nodes.len() as f64, to - from);
        // Longer arcs are higher and end further out, so that the arcs of one node do not cross.
        let outward = match label {
            None => 0.2,
            Some(_) if is_nested => 0.16,
            Some(_) => 0.27,
        };
        let inset = column * span.signum() * (0.5 * (1.0 - span.abs() / nodes.len() as f64) - outward);
        let (start, end) = ((from * column + inset).round(), (to * column - inset).round());
        let foot = height - 16.0;
        let rise = match label {
            None => foot * (0.2 + 0.85 * span.abs() / nodes.len() as f64),
            Some(_) => foot * (0.84 * span.abs() / (nodes.len() - 1) as f64 - if is_nested { 0.26 } else { 0.0 }),
        };
        // A cubic curve reaches three quarters of the height of its control points.
        let (control, tip) = ((foot - rise / 0.75).round(), height - 8.0);
        let path = format!("M{start} {height}V{foot}C{start} {control} {end} {control} {end} {foot}V{tip}");
        let (x, y) = (start.midpoint(end), (foot - rise).round());
        let sign = if self.fate == "held" { "m-4-6v12m8-12v12" } else { "m-5-5l10 10m0-10l-10 10" };
        html! {
            g class={ "wire " (self.fate) } data-tone=[self.tone] data-link={ (self.from) " " (self.to) } {
                path class="arc" d=(path) {}
                @match self.fate {
                    "idle" => path d=(format!("M{end} {foot}V{height}")) {},
                    "arrives" => path class="head" d=(format!("M{end} {height}l-9-17h18z")) {},
                    _ => g class="sign" { circle cx=(x) cy=(y) r="14" {} path d=(format!("M{x} {y}{sign}")) {} },
                }
                @if let Some(label) = label.filter(|label| !label.is_empty()) {
                    text x=(x) y=(y - if self.fate == "arrives" { 12.0 } else { 22.0 }) { (label) }
                }
                path class="envelope" d="M-17-12h34v24h-34zl17 14 17-14" {}
            }
        }
    }
}

/// One node of the row.
#[derive(Debug, Default)]
pub struct Card<'a> {
    /// Its state.
    pub cells: Cells,
    /// A further CSS class.
    pub class: &'static str,
    /// A short note on a fault, such as `cut off`.
    pub note: &'static str,
    /// The value that a client has asked it to propose.
    pub wants: Option<&'a str>,
    /// The rows under its name.
    pub fields: Vec<Field>,
    /// Whether it has a row for the learned value.
    pub is_acceptor: bool,
    /// Whether its name is a button.
    pub is_selectable: bool,
}

/// A row of a [`Card`].
#[derive(Debug)]
pub struct Field {
    /// The label.
    pub name: &'static str,
    /// The content, if there is any.
    pub content: Option<Html>,
    /// Whether the last step changed it.
    pub is_changed: bool,
}

impl ToHtml for Card<'_> {
    fn append_html_to(&self, output: &mut Output) {
        let Self { cells, class, note, .. } = self;
        let name = html! {
            b { (Names::default().node(cells.node)) } " "
            span {
                @match self.wants {
                    _ if is_client(cells.node) => "proposer",
                    _ if cells.down => "✕ down",
                    Some(text) => { "wants " (value(text)) },
                    None if !note.is_empty() => em { (note) },
                    None => "up",
                }
                @if cells.leads { strong class="leader" { " ★ leader" } }
            }
        };
        let none = html! { span class="none" { @if cells.down { "?" } @else { "none" } } };
        output.push(html! {
            li class={ "node " (class) " " @if cells.down { "is-down" } } data-key=(cells.node) {
                @if self.is_selectable {
                    button class="name" data-node=(cells.node) aria-pressed="false" { (name) }
                } @else {
                    p class="name" { (name) }
                }
                @if !self.fields.is_empty() {
                    dl class=[(!self.is_acceptor).then_some("texts")] {
                        @for Field { name, content, is_changed } in &self.fields {
                            div class=(if *is_changed { "changed" } else { "" }) {
                                dt { (name) }
                                dd { (content.as_ref().unwrap_or(&none)) }
                            }
                        }
                    }
                }
                @if self.is_acceptor {
                    p class="knows" { @if let Some(text) = &cells.decided { "✓ learned " (value(text)) } }
                }
            }
        });
    }
}

/// The fields of an acceptor's persistent state, with the changes since `before` marked.
#[must_use]
pub fn acceptor_fields(now: &Cells, before: &Cells) -> Vec<Field> {
    let field = |name, draw: fn(&str) -> Html, now: &Option<String>, before: &Option<String>| Field {
        name,
        content: now.as_deref().map(draw),
        is_changed: now != before,
    };
    vec![
        field("promised", ballot, &now.promised, &before.promised),
        field("accepted ballot", ballot, &now.accepted_ballot, &before.accepted_ballot),
        field("accepted value", value, &now.accepted_value, &before.accepted_value),
    ]
}

/// A value in its colour. A value that names a colour gets that one.
#[must_use]
pub fn value(text: &str) -> Html {
    let named = COLOURS.iter().position(|colour| colour.eq_ignore_ascii_case(text));
    let colour = COLOURS[named.unwrap_or_else(|| text.bytes().map(usize::from).sum::<usize>() % COLOURS.len())];
    html! { bdi class={ "value " (colour) } title=(short(text)) { (short(text)) } }
}

/// Renders a ballot, an epoch or a timestamp as `round.node`.
#[must_use]
pub(crate) fn ballot(text: &str) -> Html {
    let Some((round, node)) = text.split_once('.') else { return html! { (text) } };
    html! {
        span class="ballot" title={ "round " (round) ", node " (node) } {
            span class="round" { (round) } "." span class="owner" { (node) }
        }
    }
}

/// Renders a sentence, with the ballots of these nodes styled as by `ballot`.
#[must_use]
pub fn prose(text: &str, nodes: &[u32]) -> Html {
    html! {
        @for (found, rest) in split_ballots(text, nodes) { @if let Some(found) = found { (ballot(found)) } (rest) }
    }
}

/// A space-time diagram with one row marked. It has two layouts; the style sheet shows the one that fits the screen.
#[must_use]
pub(crate) fn diagram(picture: &Picture, marked: Option<usize>) -> Html {
    let layouts = [("wide", (svg::lane_names(picture), svg::embedded(picture))), ("narrow", svg::narrow(picture))];
    let mark = |rows: String| match marked {
        Some(row) => rows.replace(&format!(r#""r" data-step="{row}""#), &format!(r#""r now" data-step="{row}""#)),
        None => rows,
    };
    html! {
        div class="canvas" tabindex="0" role="region" aria-label="Lanes and messages" {
            @for (class, (names, rows)) in layouts {
                div class=(class) {
                    @if picture.cut && class == "narrow" { small { "Earlier rows are omitted." } }
                    // This copy of the lane names does not scroll.
                    div class="lanes" aria-hidden="true" { (Html::from_already_escaped(names)) }
                    (Html::from_already_escaped(mark(rows)))
                }
            }
        }
    }
}

/// Splits a string into words. For each word, yields the ballot at its start, if any, and the rest of the word.
fn split_ballots<'a>(text: &'a str, nodes: &[u32]) -> impl Iterator<Item = (Option<&'a str>, &'a str)> {
    text.split_inclusive([' ', '(']).map(move |word| {
        let start = word.trim_end_matches([' ', ',', '.', ':', ';', ')', '?']);
        let is_ballot = start.split_once('.').is_some_and(|(round, node)| {
            round.parse::<u64>().is_ok() && nodes.iter().any(|known| known.to_string() == node)
        });
        if is_ballot { (Some(start), &word[start.len()..]) } else { (None, word) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_recognised_as_a_ballot_only_for_known_nodes() {
        let text = "Accept(1.8000, '2.8000') after 0.5 s, in 12.8001.";
        let found: Vec<_> = split_ballots(text, &[8000, 8001]).filter_map(|(ballot, _)| ballot).collect();
        assert_eq!(found, ["1.8000", "12.8001"]);
        assert_eq!(prose("<b> 1.2", &[]).into_string(), "&lt;b&gt; 1.2");
    }
}
