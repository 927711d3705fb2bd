//! XML-RPC values. This file is complete, and just large enough for the lab.

use quick_xml::{Reader, events::Event};

/// A value. Ballots compare as they should: arrays element by element, and `Nil` below everything.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Nil,
    Bool(bool),
    Int(i32),
    Array(Vec<Value>),
    Struct(Vec<(String, Value)>),
    /// A string or any other kind, as it appears in the XML. Paxos never looks inside.
    Opaque {
        tag: String,
        text: String,
    },
}

impl Value {
    /// The answer `{ok: ..}`.
    pub fn ok(ok: bool) -> Self {
        Self::Struct(Vec::new()).with("ok", &Self::Bool(ok))
    }

    pub fn is_ok(&self) -> bool {
        *self.member("ok") == Self::Bool(true)
    }

    /// This struct with one more member.
    pub fn with(mut self, name: &str, value: &Self) -> Self {
        if let Self::Struct(members) = &mut self {
            members.retain(|(known, _)| known != name);
            members.push((name.to_owned(), value.clone()));
        }
        self
    }

    /// A member of a struct; `Nil` if there is none.
    pub fn member(&self, name: &str) -> &Self {
        let Self::Struct(members) = self else { return &Self::Nil };
        members.iter().find(|(known, _)| known == name).map_or(&Self::Nil, |(_, value)| value)
    }

    pub fn ballot(round: i32, id: i32) -> Self {
        Self::Array(vec![Self::Int(round), Self::Int(id)])
    }

    /// The round of a ballot; 0 for anything else.
    pub fn round(&self) -> i32 {
        let Self::Array(parts) = self else { return 0 };
        if let Some(Self::Int(round)) = parts.first() { *round } else { 0 }
    }

    pub fn to_xml(&self) -> String {
        let member = |(name, value): &(String, Self)| format!("<member><name>{name}</name>{}</member>", value.to_xml());
        let (tag, text) = match self {
            Self::Nil => ("nil", String::new()),
            Self::Bool(truth) => ("boolean", u8::from(*truth).to_string()),
            Self::Int(number) => ("int", number.to_string()),
            Self::Array(items) => {
                ("array", format!("<data>{}</data>", String::from_iter(items.iter().map(Self::to_xml))))
            }
            Self::Struct(members) => ("struct", members.iter().map(member).collect()),
            Self::Opaque { tag, text } => (tag.as_str(), text.clone()),
        };
        format!("<value><{tag}>{text}</{tag}></value>")
    }

    /// The outermost values of a document.
    pub fn all_in(xml: &str) -> Vec<Self> {
        elements(xml, |tag| tag == "value").into_iter().map(|(_, contents)| Self::parse(contents)).collect()
    }

    /// Parses the contents of a `<value>`, which are a string unless a tag names their type.
    fn parse(xml: String) -> Self {
        let (tag, text) = elements(&xml, |_| true).pop().unwrap_or(("string".to_owned(), xml));
        match tag.as_str() {
            "nil" => Self::Nil,
            "boolean" => Self::Bool(text.trim() == "1"),
            "int" | "i4" => text.trim().parse().map_or(Self::Opaque { tag, text }, Self::Int),
            "array" => Self::Array(Self::all_in(&text)),
            "struct" => {
                let parts = elements(&text, |tag| tag == "name" || tag == "value");
                let names = parts.into_iter().filter(|(tag, _)| tag == "name").map(|(_, name)| name);
                Self::Struct(names.zip(Self::all_in(&text)).collect())
            }
            _ => Self::Opaque { tag, text },
        }
    }
}

impl std::fmt::Display for Value {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        match self {
            Self::Int(number) => write!(f, "{number}"),
            Self::Opaque { text, .. } => write!(f, "{text}"),
            other => write!(f, "{other:?}"),
        }
    }
}

/// The tag and the contents of each wanted element, except those inside another one.
pub fn elements(xml: &str, is_wanted: fn(&str) -> bool) -> Vec<(String, String)> {
    let (mut reader, mut found) = (Reader::from_str(xml), Vec::new());
    reader.config_mut().expand_empty_elements = true;
    loop {
        match reader.read_event() {
            Ok(Event::Start(start)) if is_wanted(start.name().0) => {
                let Ok(contents) = reader.read_text(start.name()) else { return found };
                found.push((start.name().0.to_owned(), contents.to_string()));
            }
            Ok(Event::Eof) | Err(_) => return found,
            Ok(_) => {}
        }
    }
}
