//! XML-RPC values. This file is complete, and just large enough for the lab.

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
    pub fn all_in(mut xml: &str) -> Vec<Self> {
        let mut values = Vec::new();
        while let Some((_, tag)) = next_tag(&mut xml) {
            if tag == "value" {
                values.extend(Self::parse(&mut xml));
            }
        }
        values
    }

    /// Reads from behind `<value>` to behind its `</value>`.
    fn parse(xml: &mut &str) -> Option<Self> {
        let opaque = |tag: &str, text: &str| Self::Opaque { tag: tag.to_owned(), text: text.to_owned() };
        let (mut value, mut names, mut items) = (None, Vec::new(), Vec::new());
        loop {
            let (text, tag) = next_tag(xml)?;
            // `<nil/>` is short for `<nil></nil>`.
            match tag.strip_prefix('/').or(tag.strip_suffix('/')).map(str::trim) {
                None if tag == "value" => items.push(Self::parse(xml)?),
                None | Some("data" | "member") => {}
                Some("value") => return value.or(Some(opaque("string", text))),
                Some("name") => names.push(text.to_owned()),
                Some("nil") => value = Some(Self::Nil),
                Some("boolean") => value = Some(Self::Bool(text.trim() == "1")),
                Some("int" | "i4") => value = Some(Self::Int(text.trim().parse().ok()?)),
                Some("array") => value = Some(Self::Array(items.split_off(0))),
                Some("struct") => value = Some(Self::Struct(names.drain(..).zip(items.drain(..)).collect())),
                Some(tag) => value = Some(opaque(tag, text)),
            }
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

/// Consumes the next tag; returns the text before it, and its name.
fn next_tag<'a>(xml: &mut &'a str) -> Option<(&'a str, &'a str)> {
    let (text, rest) = xml.split_once('<')?;
    let (tag, rest) = rest.split_once('>')?;
    *xml = rest;
    Some((text, tag))
}
