//! Extracts the declared interface from text: `--help`, a metrics scrape, method signatures and the Python client.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use regex::Regex;
use serde_json::{Map, Value as Json};

use super::pattern::words;

/// The subcommands and options in the output of `--help`.
pub(super) fn help(text: &str) -> Json {
    let heading = Regex::new(r"^ {2}(?:(-\w), | {4})?(--[\w-]+|<[^>]+>|\[[^\]]+\])(?:\.\.\.)?( \[?<)?").unwrap();
    let (mut section, mut commands, mut entries) = ("", Vec::new(), Vec::<String>::new());
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        if !line.starts_with(' ') {
            section = line;
        } else if section == "Commands:" {
            commands.extend(
                line.strip_prefix("  ").and_then(|rest| rest.split(' ').next()).filter(|name| !name.is_empty()),
            );
        } else if section == "Arguments:" || section.to_lowercase().ends_with("options:") {
            match entries.last_mut() {
                Some(entry) if !heading.is_match(line) => *entry += &format!(" {}", line.trim()),
                _ => entries.push(line.to_owned()),
            }
        }
    }
    // A default of several words is prose.
    let attribute = Regex::new(r"\[(env|default): ([^\]\s]+)\]").unwrap();
    let inline_values = Regex::new(r"\[possible values: ([^\]]+)\]").unwrap();
    let listed_value = Regex::new(r" - ([\w-]+):").unwrap();
    let (mut found, mut position) = (Map::new(), 0);
    for entry in &entries {
        let parts = heading.captures(entry).unwrap();
        let mut facts: Vec<String> = parts.get(1).map(|short| short.as_str().to_owned()).into_iter().collect();
        facts.extend(attribute.captures_iter(entry).map(|found| format!("{}={}", &found[1], &found[2])));
        for list in inline_values.captures_iter(entry) {
            facts.extend(list[1].split(", ").map(|value| format!("value={value}")));
        }
        let listed = entry.split_once("Possible values:").map_or("", |(_, listed)| listed);
        facts.extend(listed_value.captures_iter(listed).map(|found| format!("value={}", &found[1])));
        let name = if parts[2].starts_with("--") {
            facts.push(if parts.get(3).is_some() { "option" } else { "flag" }.to_owned());
            parts[2].to_owned()
        } else {
            position += 1;
            format!("argument {position}")
        };
        found.insert(name, words(facts));
    }
    found.insert("subcommands".to_owned(), words(commands));
    Json::Object(found)
}

/// Each metric family in a scrape with its type and label names, and its value if `has_value` selects it.
pub(super) fn metrics(text: &str, has_value: impl Fn(&str) -> bool) -> Json {
    let label = Regex::new(r#"(\w+)=""#).unwrap();
    let mut families: Vec<(&str, Vec<String>)> = Vec::new();
    for line in text.lines() {
        if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            families.push((name, vec![kind.to_owned()]));
        } else if let Some((name, facts)) = families.last_mut().filter(|_| !line.starts_with('#')) {
            facts.extend(label.captures_iter(line).map(|found| format!("label={}", &found[1])));
            facts.extend(line.rsplit(' ').next().filter(|_| has_value(name)).map(|value| format!("value={value}")));
        }
    }
    families.into_iter().map(|(name, facts)| (name, words(facts))).collect()
}

/// The result of `system.methodSignature`: the accepted numbers of parameters, and the types at each position.
pub(super) fn signatures(signatures: &Json) -> Json {
    let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for signature in signatures.as_array().into_iter().flatten().filter_map(Json::as_array) {
        found.entry("arity".to_owned()).or_default().insert((signature.len() - 1).to_string());
        for (position, name) in signature.iter().enumerate() {
            let key = if position == 0 { "result".to_owned() } else { position.to_string() };
            found.entry(key).or_default().extend(name.as_str().map(str::to_owned));
        }
    }
    found.into_iter().map(|(key, types)| (key, words(types))).collect()
}

/// The public names of a Python module: `__all__`, each class with its bases and attributes, and each function with
/// its parameters. A positional parameter has its index, as in `0:key`; `ttl=` has a default.
pub(super) fn python(package: &Path) -> Json {
    let files = fs::read_dir(package).unwrap().map(|entry| entry.unwrap().path());
    let modules = files.filter(|file| file.extension().is_some_and(|extension| extension == "py"));
    let source: String = modules.map(|file| fs::read_to_string(file).unwrap()).collect();
    let code = Regex::new(r#"(?s)""".*?""""#).unwrap().replace_all(&source, "");
    let item = Regex::new(concat!(
        r"(?m)^class (?<class>\w+)(?:\((?<bases>.*)\))?:",
        r"|^(?<indent> {4})?def (?<function>\w+)\((?<parameters>(?s:.*?))\)(?: -> [^\n]*)?:",
        r"|^ {4}(?<field>[a-z]\w*)(?::| =) ",
        r"|^ {8}(?<targets>self\.[\w., ]+)(?::[^=\n]+)? = ",
    ));
    let is_public = |name: &str| !name.starts_with('_') || name.ends_with("__");
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let lists = Regex::new(r"(?m)^__all__ \+?= \[[^\]]*").unwrap();
    let exported: Vec<&str> =
        lists.find_iter(&code).flat_map(|list| list.as_str().split('"').skip(1).step_by(2)).collect();
    found.insert("__all__".to_owned(), exported.iter().map(|&name| name.to_owned()).collect());
    let mut class: Option<String> = None;
    for parts in item.unwrap().captures_iter(&code) {
        let part = |name| parts.name(name).map(|part| part.as_str());
        if let Some(name) = part("class") {
            class = exported.contains(&name).then(|| name.to_owned());
            let bases = part("bases").into_iter().flat_map(|bases| bases.split(", ")).filter(|base| is_public(base));
            found.extend(class.clone().map(|class| (class, bases.map(|base| format!("({base})")).collect())));
        } else if let Some(name) = part("function") {
            let path = match part("indent") {
                Some(_) => class.as_ref().map(|class| format!("{class}.{name}")),
                None => {
                    class = None;
                    exported.contains(&name).then(|| name.to_owned())
                }
            };
            found.extend(path.filter(|_| is_public(name)).map(|path| (path, parameters(&parts["parameters"]))));
        } else if let Some(attributes) = class.as_ref().and_then(|class| found.get_mut(class)) {
            let assigned = part("targets").into_iter().flat_map(|targets| targets.split(", "));
            let names = assigned.filter_map(|target| target.strip_prefix("self.")).chain(part("field"));
            attributes.extend(names.filter(|name| is_public(name)).map(str::to_owned));
        }
    }
    found.into_iter().map(|(path, facts)| (path, words(facts))).collect()
}

fn parameters(list: &str) -> Vec<String> {
    let mut depth = 0;
    let is_separator = |c: char| {
        depth += i32::from("[({".contains(c)) - i32::from("])}".contains(c));
        c == ',' && depth == 0
    };
    let declared = list.split(is_separator).map(str::trim).filter(|text| !["", "self", "/"].contains(text));
    let (mut facts, mut is_positional) = (Vec::new(), true);
    for (index, text) in declared.enumerate() {
        let name = text.split([':', '=']).next().unwrap().trim();
        is_positional &= !name.starts_with('*');
        facts.extend(is_positional.then(|| format!("{index}:{name}")));
        if text.contains('=') {
            facts.push(format!("{name}="));
        } else if !is_positional && name != "*" {
            facts.push(name.to_owned());
        }
    }
    facts
}

/// Each client operation of an OpenAPI document with its parameter names, which JSON calls can use as member names.
pub(super) fn openapi(document: &Json) -> Json {
    let operation = |item: &Json| {
        let schema = &item["post"]["requestBody"]["content"]["application/json"]["schema"];
        let alternatives = ["oneOf", "anyOf"].into_iter().filter_map(|key| schema[key].as_array()).flatten();
        words(alternatives.chain([schema]).filter_map(|form| form["properties"].as_object()).flat_map(Map::keys))
    };
    let paths = document["paths"].as_object().into_iter().flatten();
    let for_clients = paths.filter(|(path, item)| !is_for_peers(path.trim_start_matches("/v1/"), &item.to_string()));
    for_clients.map(|(path, item)| (path.clone(), operation(item))).collect()
}

/// Whether the method with this name and description is internal to a cluster.
pub(super) fn is_for_peers(name: &str, description: &str) -> bool {
    name == "paxos.batch" || description.contains("For nodes")
}
