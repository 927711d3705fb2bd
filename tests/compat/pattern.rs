//! Patterns: the part of a response that a later version must still produce.
//!
//! A pattern is JSON. An object matches any object that has its members, an array matches element by element, and any
//! other value matches itself. These forms are special:
//!
//! | pattern | matches |
//! |---|---|
//! | `"<int>"`, `"<double>"`, `"<string>"`, `"<bool>"`, `"<array>"`, `"<object>"`, `"<null>"` | any value of that type |
//! | `"<any>"` | any value |
//! | `"<words> a b"` | a string that has these words, in any order and among others |
//! | `["<contains>", p, q]` | an array with an element that matches `p` and one that matches `q` |
//! | `"$name"` | the value that an earlier step saved under this name |

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::{Value as Json, json};

use super::script::Step;

const ANY: &str = "<any>";
const WORDS: &str = "<words>";
const CONTAINS: &str = "<contains>";
const TYPES: [&str; 7] = ["<int>", "<double>", "<string>", "<bool>", "<array>", "<object>", "<null>"];

/// JSON members for which only the type is recorded, never the value. Other volatile members are detected by repeating
/// the run. These members must be listed, because they can be constant on an idle machine and still differ under load
/// or in another version.
const VOLATILE: [&str; 6] = [
    // Prose.
    "message error detail lines meaning fault_string why narration notices explanation broken_rule",
    // Log indexes, and values derived from them.
    "epoch counter token id next position revision oldest session applied committed behind behind_ms first last hash holds",
    // Election results and logical clocks.
    "leader ballot promised_ballot accepted_ballot attempts clock timestamp digest hears progress",
    // Time.
    "uptime_ms expires_in_ms held_for_ms led_for_ms waiting_ms now_us ms",
    // Routes in an overlay depend on the node ids, which are ports.
    "hops messages",
    // The process, its build, and the formats that it writes.
    "process synod protocol counters writes",
];

/// The values that earlier steps have saved. Maps each variable name to the source member's name and the value.
pub(super) type Variables = BTreeMap<String, (String, Json)>;

/// A part of a response that does not match its pattern.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Mismatch {
    /// A JSON pointer into the response.
    pub(super) pointer: String,
    pub(super) expected: Json,
    pub(super) found: Option<Json>,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = self.found.as_ref().map_or_else(|| "nothing".to_owned(), Json::to_string);
        write!(f, "{}: expected {:.300}, found {found:.300}", self.pointer, self.expected.to_string())
    }
}

/// A set of words, which a later version may extend.
pub(super) fn words<S: AsRef<str>>(words: impl IntoIterator<Item = S>) -> Json {
    let sorted: BTreeSet<String> = words.into_iter().map(|word| word.as_ref().to_owned()).collect();
    Json::String(sorted.iter().fold(WORDS.to_owned(), |text, word| text + " " + word))
}

/// The words of a value made by [`words`].
pub(super) fn words_of(value: &Json) -> Option<BTreeSet<&str>> {
    Some(value.as_str()?.strip_prefix(WORDS)?.split_whitespace().collect())
}

/// Turns the response to a step into a pattern.
pub(super) fn generalize(answer: &Json, step: &Step, variables: &Variables) -> Json {
    let members = match answer {
        Json::Object(members) => members,
        Json::Array(items) => return items.iter().map(|item| generalize(item, step, variables)).collect(),
        scalar => return scalar.clone(),
    };
    let member = |name: &str, value: &Json| {
        let is_volatile = VOLATILE.iter().any(|group| group.split(' ').any(|volatile| volatile == name));
        // The shell echoes a command with its variables filled in.
        let is_echo = name == "command" && step.action.contains('$');
        let saved = variables
            .iter()
            .find(|(variable, (member, saved))| step.names("same", variable) && member == name && saved == value);
        if step.names("type", name) {
            json!(type_of(value))
        } else if step.names("volatile", name) || is_echo {
            shape(value, step)
        } else if is_volatile && !step.names("exact", name) {
            saved.map_or_else(|| shape(value, step), |(variable, _)| json!(format!("${variable}")))
        } else {
            match generalize(value, step, variables) {
                Json::Array(items) if step.names("unordered", name) => contains(items),
                pattern => pattern,
            }
        }
    };
    let kept = members.iter().filter(|(name, _)| !step.names("omit", name));
    kept.map(|(name, value)| (name.clone(), member(name, value))).collect()
}

/// The pattern that keeps only members and types.
fn shape(value: &Json, step: &Step) -> Json {
    match value {
        Json::Object(members) => {
            let kept = members.iter().filter(|(name, _)| !step.names("omit", name));
            kept.map(|(name, value)| (name.clone(), shape(value, step))).collect()
        }
        Json::Array(items) => contains(items.iter().map(|item| shape(item, step)).reduce(|a, b| merge(&a, &b))),
        scalar => json!(type_of(scalar)),
    }
}

fn contains(items: impl IntoIterator<Item = Json>) -> Json {
    let all: Vec<Json> = [json!(CONTAINS)].into_iter().chain(items).collect();
    if all.len() == 1 { json!("<array>") } else { Json::Array(all) }
}

/// A pattern that matches whatever either of two patterns matches.
pub(super) fn merge(a: &Json, b: &Json) -> Json {
    if let Some((a, b)) = words_of(a).zip(words_of(b)) {
        return words(a.intersection(&b));
    }
    match (a, b) {
        _ if a == b => a.clone(),
        (Json::Object(a), Json::Object(b)) => {
            a.iter().filter_map(|(name, a)| Some((name.clone(), merge(a, b.get(name)?)))).collect()
        }
        (Json::Array(a), Json::Array(b)) if a.len() == b.len() && is_contains(a) == is_contains(b) => {
            a.iter().zip(b).map(|(a, b)| merge(a, b)).collect()
        }
        (Json::Array(a), Json::Array(b)) if !a.is_empty() && !b.is_empty() => {
            contains(a.iter().chain(b).filter(|item| *item != CONTAINS).cloned().reduce(|a, b| merge(&a, &b)))
        }
        (Json::String(variable), other) | (other, Json::String(variable))
            if variable.starts_with('$') && TYPES.iter().any(|name| other == name) =>
        {
            other.clone()
        }
        _ => {
            let [a, b] = [a, b]
                .map(|pattern| TYPES.into_iter().find(|name| pattern == name).unwrap_or_else(|| type_of(pattern)));
            json!(if a == b { a } else { ANY })
        }
    }
}

/// All parts of `answer` that do not match `pattern`.
pub(super) fn mismatches(pattern: &Json, answer: &Json, variables: &Variables) -> Vec<Mismatch> {
    compare(pattern, Some(answer), "", variables)
}

fn compare(pattern: &Json, found: Option<&Json>, pointer: &str, variables: &Variables) -> Vec<Mismatch> {
    let mismatch =
        |expected: &Json| Mismatch { pointer: pointer.to_owned(), expected: expected.clone(), found: found.cloned() };
    let Some(answer) = found else { return vec![mismatch(pattern)] };
    let below =
        |key: &dyn fmt::Display, pattern, found| compare(pattern, found, &format!("{pointer}/{key}"), variables);
    if let Some((wanted, present)) = words_of(pattern).zip(words_of(answer)) {
        return wanted.difference(&present).map(|word| mismatch(&json!(word))).collect();
    }
    let matches = match (pattern, answer) {
        (Json::Object(wanted), Json::Object(members)) => {
            return wanted.iter().flat_map(|(name, pattern)| below(name, pattern, members.get(name))).collect();
        }
        (Json::Array(wanted), Json::Array(items)) if is_contains(wanted) => {
            let is_absent = |pattern: &&Json| items.iter().all(|item| !mismatches(pattern, item, variables).is_empty());
            return wanted[1..].iter().filter(is_absent).map(mismatch).collect();
        }
        (Json::Array(wanted), Json::Array(items)) if wanted.len() == items.len() => {
            let pairs = wanted.iter().zip(items).enumerate();
            return pairs.flat_map(|(index, (pattern, item))| below(&index, pattern, Some(item))).collect();
        }
        (Json::String(text), _) => match text.strip_prefix('$').and_then(|name| variables.get(name)) {
            Some((_, saved)) => saved == answer,
            None => text == ANY || text == type_of(answer) || pattern == answer,
        },
        _ => pattern == answer,
    };
    if matches { Vec::new() } else { vec![mismatch(pattern)] }
}

fn is_contains(pattern: &[Json]) -> bool {
    pattern.first().is_some_and(|first| first == CONTAINS)
}

fn type_of(value: &Json) -> &'static str {
    match value {
        Json::Null => "<null>",
        Json::Bool(_) => "<bool>",
        Json::Number(number) if number.is_f64() => "<double>",
        Json::Number(_) => "<int>",
        Json::String(_) => "<string>",
        Json::Array(_) => "<array>",
        Json::Object(_) => "<object>",
    }
}

#[test]
fn pattern_accepts_added_members_and_rejects_removed_or_changed_members() {
    let variables = Variables::from([("t".to_owned(), ("token".to_owned(), json!(7)))]);
    let pattern =
        json!({"n": "<int>", "v": 1, "token": "$t", "set": words(["a"]), "list": [CONTAINS, {"k": 1}], "pair": [1, 2]});
    let answer =
        json!({"n": 9, "v": 1, "token": 7, "set": words(["a", "b"]), "list": [0, {"k": 1}], "pair": [1, 2], "new": 0});
    assert_eq!(mismatches(&pattern, &answer, &variables), []);
    let changes = [
        ("n", json!(9.0)),
        ("v", json!(2)),
        ("token", json!(8)),
        ("set", words(["b"])),
        ("list", json!([{"k": 2}])),
        ("pair", json!([1, 2, 3])),
    ];
    for (name, value) in changes {
        let (mut changed, mut removed) = (answer.clone(), answer.clone());
        changed[name] = value;
        removed.as_object_mut().unwrap().remove(name);
        for broken in [changed, removed] {
            let pointers: Vec<String> =
                mismatches(&pattern, &broken, &variables).into_iter().map(|m| m.pointer).collect();
            assert_eq!(pointers, [format!("/{name}")], "{broken}");
        }
    }
}

#[test]
fn merged_pattern_keeps_only_the_parts_common_to_both_runs() {
    let a = json!({"same": 1, "varies": 1, "mixed": 1, "sometimes": 1, "list": [{"k": 1}]});
    let b = json!({"same": 1, "varies": 2, "mixed": "x", "list": [{"k": 1}, {"k": 2}]});
    assert_eq!(merge(&a, &b), json!({"same": 1, "varies": "<int>", "mixed": ANY, "list": [CONTAINS, {"k": "<int>"}]}));
}
