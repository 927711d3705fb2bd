//! The diagram style sheet. It avoids CSS variables, which the PNG and PDF renderers do not support.

use crate::diagram::Tone;

/// The colours of a picture.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Theme {
    /// Dark on white.
    #[default]
    Light,
    /// Light on almost black.
    Dark,
}

/// Selectors with their rules. Responses are dashed, so that they differ from requests in a black-and-white print.
const SHAPES: [(&str, &str); 17] = [
    ("text", "font-family:'DejaVu Sans',Verdana,sans-serif;font-size:15px;fill:currentColor"),
    (".name", "font-size:16px;font-weight:bold;text-anchor:middle"),
    (".bold", "font-weight:bold"),
    (".remark", "font-size:13px;fill:currentColor"),
    (".number", "font-size:11px;text-anchor:end"),
    (".lane", "stroke-width:1.5"),
    (".line", "fill:none;stroke:currentColor;stroke-width:2"),
    (".solid", "fill:currentColor"),
    (".hollow", "stroke:currentColor;stroke-width:2"),
    (".promise .shaft", "stroke-dasharray:7 3"),
    (".accepted .shaft", "stroke-dasharray:7 3"),
    (".reject .shaft", "stroke-dasharray:4 3"),
    (".waits", "stroke-dasharray:0.1 5;stroke-linecap:round"),
    (".cross", "stroke-width:2.6;stroke-linecap:round"),
    (".focus", "opacity:0"),
    (".now .focus", "opacity:0.16"),
    (".later", "visibility:hidden"),
];

/// The colour rules. No proposer's row is red or blue, which are the values of the races.
/// An entry holds the CSS selectors, the property, and its colours in the light and the dark theme.
const COLOURS: [(&[&str], &str, [&str; 2]); 13] = [
    (&[".paper", ".hollow"], "fill", ["#ffffff", "#14171c"]),
    (&[".inverse"], "stroke", ["#ffffff", "#14171c"]),
    (&[".plain", ".name"], "color", ["#1b1f24", "#e8ebef"]),
    (&[".remark", ".number"], "color", ["#505862", "#aab3bf"]),
    (&[".lane"], "stroke", ["#b4bbc4", "#525b68"]),
    (&[".prepare", ".promise"], "color", ["#086a75", "#6fd0da"]),
    (&[".accept", ".accepted"], "color", ["#136a30", "#6fd690"]),
    (&[".reject", ".cross"], "color", ["#b3261e", "#ff9088"]),
    (&[".commit"], "color", ["#6a3fa0", "#c9a6ff"]),
    (&[".election"], "color", ["#824d00", "#f0b860"]),
    (&[".voter"], "fill", ["#fbeaa7", "#4d4114"]),
    (&[".voter"], "stroke", ["#c9a400", "#a88d22"]),
    (&[".focus"], "fill", ["#3584e4", "#7db7ff"]),
];

/// The style sheet for [`super::embedded`]: light, or dark on a screen that prefers it. All rules apply only inside an
/// element of class `spacetime`.
#[must_use]
pub fn stylesheet() -> String {
    format!("{}@media screen and (prefers-color-scheme:dark){{{}}}", theme_css(Theme::Light), colours(Theme::Dark))
}

/// The style sheet of one theme.
pub(in crate::diagram) fn theme_css(theme: Theme) -> String {
    SHAPES.map(|(selector, rules)| format!(".spacetime {selector}{{{rules}}}")).concat() + &colours(theme)
}

fn colours(theme: Theme) -> String {
    let rules = COLOURS.map(|(selectors, property, colours)| {
        format!(".spacetime {}{{{property}:{}}}", selectors.join(",.spacetime "), colours[theme as usize])
    });
    rules.concat()
}

/// The CSS class of a tone.
pub const fn class_of(tone: Tone) -> &'static str {
    match tone {
        Tone::Prepare => "prepare",
        Tone::Promise => "promise",
        Tone::Accept => "accept",
        Tone::Accepted => "accepted",
        Tone::Reject => "reject",
        Tone::Commit => "commit",
        Tone::Election => "election",
        Tone::Plain => "plain",
    }
}
