//! Access rules: the names that a restricted user may read or write.
//!
//! A rule is a line such as `kv:app/* read,write`: a namespace, a name or (with a trailing `*`) a prefix, and a
//! permission. Each method declares in its definition which names a call accesses (see [`Object`]), and the server
//! checks them against the rules before it starts the call.
//!
//! Write access implies read access, because the result of a write reveals the previous state. A list, a watch or
//! a delete by prefix accesses every name with the given prefix, so it needs a rule that covers the whole prefix.

use std::borrow::Cow;
use std::fmt::{self, Display, Formatter};
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::text::{is_control, shell_word};
use super::types::{Instance, NodeId};

/// The longest name in a fault, in characters. Valid names are shorter.
const MAX_SHOWN_CHARS: usize = 512;

/// A namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Space {
    /// The keys of `kv.*`.
    Kv,
    /// The files of `files.*`.
    Files,
    /// The locks of `lock.*`.
    Lock,
    /// The boards, `strong` and `eventual`.
    Board,
    /// The instances of `propose`.
    Instance,
    /// The registers of `register.*`.
    Register,
    /// The keys of `dht.*`.
    Dht,
    /// The keys of `flood.*`.
    Flood,
    /// The keys of `index.*`.
    Index,
    /// The nodes that administrative methods target. No rule names them.
    Node,
}

impl Space {
    /// The namespaces that an access rule can name. Each tuple holds the namespace, its spelling in a rule, and the
    /// noun that fault messages use for it.
    const ALL: [(Self, &'static str, &'static str); 9] = [
        (Self::Kv, "kv", "key"),
        (Self::Files, "files", "file"),
        (Self::Lock, "lock", "lock"),
        (Self::Board, "board", "board"),
        (Self::Instance, "instance", "instance"),
        (Self::Register, "register", "register"),
        (Self::Dht, "dht", "hash table key"),
        (Self::Flood, "flood", "flooding key"),
        (Self::Index, "index", "index key"),
    ];

    fn names(self) -> (&'static str, &'static str) {
        let row = Self::ALL.into_iter().find(|(space, ..)| *space == self);
        row.map_or(("node", "node"), |(_, name, thing)| (name, thing))
    }
}

/// A call's kind of access to a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Use {
    /// Reads the object with this name.
    Read,
    /// Reads all objects with this prefix.
    List,
    /// Writes the object with this name.
    Write,
    /// Deletes all objects with this prefix.
    Clear,
}

impl Use {
    const fn is_prefix(self) -> bool {
        matches!(self, Self::List | Self::Clear)
    }

    const fn writes(self) -> bool {
        matches!(self, Self::Write | Self::Clear)
    }
}

/// A name that a call accesses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Object<'a> {
    /// The namespace.
    pub space: Space,
    /// The name or prefix.
    pub name: Cow<'a, str>,
    /// The kind of access.
    pub usage: Use,
}

impl Object<'_> {
    /// The same object, with a name of its own.
    pub fn into_owned(self) -> Object<'static> {
        Object { space: self.space, name: Cow::Owned(self.name.into_owned()), usage: self.usage }
    }

    /// Appends `suffix` to the object's name.
    pub(crate) fn with_suffix(mut self, suffix: &str) -> Self {
        self.name.to_mut().push_str(suffix);
        self
    }

    /// The narrowest rule that allows this object. `None` if no rule can express it: a name that ends in `*`, for
    /// example, would be read as a prefix.
    fn rule(&self) -> Option<Rule> {
        if self.name.chars().nth(MAX_SHOWN_CHARS).is_some() || self.name.contains(is_control) {
            return None;
        }
        let (is_prefix, writes) = (self.usage.is_prefix(), self.usage.writes());
        let rule = Rule { space: self.space, name: self.name.to_string(), is_prefix, writes };
        rule.to_string().parse().ok().filter(|parsed| *parsed == rule)
    }
}

/// Formats the object as rules name it: `kv:app/x`, or `kv:app/*`.
impl Display for Object<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}{}", self.space.names().0, shorten(&self.name), if self.usage.is_prefix() { "*" } else { "" })
    }
}

fn shorten(name: &str) -> impl Display + '_ {
    name.get(..name.char_indices().nth(MAX_SHOWN_CHARS).map_or(name.len(), |(at, _)| at))
        .unwrap_or_default()
        .escape_debug()
}

/// A parameter type that determines which names (keys, locks and so on) a call accesses, for access control. If a
/// method accesses several names, its parameter type has its own implementation of this trait.
pub trait Concerns {
    /// The names that the call accesses through this parameter, each with its kind of access.
    fn objects(&self, space: Space, usage: Use) -> Vec<Object<'_>>;
}

impl Concerns for str {
    fn objects(&self, space: Space, usage: Use) -> Vec<Object<'_>> {
        vec![Object { space, name: Cow::Borrowed(self), usage }]
    }
}

impl Concerns for String {
    fn objects(&self, space: Space, usage: Use) -> Vec<Object<'_>> {
        self.as_str().objects(space, usage)
    }
}

impl Concerns for Option<Instance> {
    fn objects(&self, space: Space, usage: Use) -> Vec<Object<'_>> {
        self.as_ref().map_or(Instance::DEFAULT, Instance::as_str).objects(space, usage)
    }
}

impl Concerns for NodeId {
    fn objects(&self, space: Space, usage: Use) -> Vec<Object<'_>> {
        vec![Object { space, name: Cow::Owned(self.to_string()), usage }]
    }
}

/// A caller's access rules; `None` if it is unrestricted.
pub type Rules = Option<Arc<[Rule]>>;

/// A permission for one name, or for all names with a prefix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Rule {
    space: Space,
    name: String,
    is_prefix: bool,
    writes: bool,
}

impl Rule {
    /// Whether the rule allows writing.
    #[must_use]
    pub const fn writes(&self) -> bool {
        self.writes
    }

    /// Whether the rule allows this use of this name.
    #[must_use]
    pub fn allows(&self, object: &Object<'_>) -> bool {
        let has_name = match object.usage {
            _ if self.is_prefix => object.name.starts_with(&self.name),
            Use::List | Use::Clear => false,
            Use::Read | Use::Write => object.name == self.name,
        };
        self.space == object.space && has_name && (self.writes || !object.usage.writes())
    }
}

impl FromStr for Rule {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = |what: &str| {
            let kinds = Space::ALL.map(|(_, name, _)| name).join(", ");
            format!(
                "'{}': {what}; a rule looks like 'kv:app/* read,write' or 'files:log read', and begins with one of {kinds}",
                text.escape_debug()
            )
        };
        let (object, usage) = text.trim().rsplit_once(' ').ok_or_else(|| wrong("missing permission"))?;
        let writes = match usage {
            "read" => false,
            "read,write" | "write,read" => true,
            "write" => return Err(wrong("write access implies read access: use 'read,write'")),
            _ => return Err(wrong("the permission must be 'read' or 'read,write'")),
        };
        let (space, name) = object.trim_end().split_once(':').ok_or_else(|| wrong("missing ':'"))?;
        let space = Space::ALL.into_iter().find(|(_, known, _)| *known == space);
        let (space, ..) = space.ok_or_else(|| wrong("unknown namespace"))?;
        let prefix = name.strip_suffix('*');
        if name.is_empty() {
            return Err(wrong("missing name; '*' matches all names"));
        }
        Ok(Self { space, name: prefix.unwrap_or(name).to_owned(), is_prefix: prefix.is_some(), writes })
    }
}

impl Display for Rule {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { space, name, is_prefix, writes } = self;
        let (star, usage) = (if *is_prefix { "*" } else { "" }, if *writes { "read,write" } else { "read" });
        write!(f, "{}:{name}{star} {usage}", space.names().0)
    }
}

impl TryFrom<String> for Rule {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Rule> for String {
    fn from(rule: Rule) -> Self {
        rule.to_string()
    }
}

/// Whether a caller with these rules may use the object.
pub fn allows(rules: &Rules, object: &Object<'_>) -> bool {
    rules.as_ref().is_none_or(|rules| rules.iter().any(|rule| rule.allows(object)))
}

/// Whether a caller with these rules may read the lock `name`. Used for locks that a call reveals without naming them.
pub fn may_read_lock(rules: &Rules, name: &str) -> bool {
    allows(rules, &Object { space: Space::Lock, name: Cow::Borrowed(name), usage: Use::Read })
}

/// Checks that a caller with these rules may use all these objects. `None` for the objects means that rules cannot
/// express the call's access.
///
/// # Errors
/// A message that names the missing permission, and the command that grants it.
pub fn check(rules: &[Rule], caller: &str, method: &str, objects: Option<&[Object<'_>]>) -> Result<(), String> {
    let Some(objects) = objects else {
        return Err(format!("{method} is only for users without access rules, and '{caller}' has access rules"));
    };
    let Some(missing) = objects.iter().find(|object| !rules.iter().any(|rule| rule.allows(object))) else {
        return Ok(());
    };
    let (name, thing) = (shorten(&missing.name), missing.space.names().1);
    let what = match missing.usage {
        Use::Read => format!("read the {thing} '{name}'"),
        Use::Write => format!("write the {thing} '{name}'"),
        Use::Clear => format!("delete all {thing}s with prefix '{name}'"),
        Use::List if missing.name.is_empty() => format!("read all {thing}s"),
        Use::List => format!("read all {thing}s with prefix '{name}'"),
    };
    let hint = match missing.rule() {
        Some(rule) => {
            format!(
                "an administrator can grant access with: synod credentials allow {} {}",
                shell_word(caller),
                shell_word(&rule.to_string())
            )
        }
        None => "an administrator can grant access with a rule for a prefix of this name".to_owned(),
    };
    Err(format!("'{caller}' may not {what}; {hint}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(text: &str) -> Rule {
        text.parse().unwrap()
    }

    #[test]
    fn rules_round_trip_and_parse_errors_name_the_problem() {
        for text in ["kv:app/* read,write", "files:my notes read", "lock:* read", "board:strong read", "kv:a:b* read"] {
            assert_eq!(rule(text).to_string(), text);
        }
        assert_eq!(rule(" kv:x   write,read "), rule("kv:x read,write"));
        for (text, what) in [
            ("kv:x", "missing permission"),
            ("kv:x write", "use 'read,write'"),
            ("kv:x all", "'read' or 'read,write'"),
            ("kv read", "missing ':'"),
            ("keys:x read", "unknown namespace"),
            ("kv: read", "missing name"),
            ("", "missing permission"),
        ] {
            let error = text.parse::<Rule>().unwrap_err();
            assert!(error.contains(what) && error.contains("a rule looks like"), "{text}: {error}");
        }
    }

    #[test]
    fn listing_a_prefix_needs_a_rule_for_the_whole_prefix() {
        let allows = |text: &str, name: &str, usage: Use| {
            rule(text).allows(&Object { space: Space::Kv, name: name.into(), usage })
        };
        for (text, name, [read, list, write]) in [
            ("kv:app/* read,write", "app/x", [true, true, true]),
            ("kv:app/* read,write", "app/", [true, true, true]),
            ("kv:app/* read,write", "app", [false, false, false]),
            ("kv:app/* read,write", "", [false, false, false]),
            ("kv:app/* read", "app/x", [true, true, false]),
            ("kv:app read,write", "app", [true, false, true]),
            ("kv:app read,write", "app/x", [false, false, false]),
            ("kv:* read", "", [true, true, false]),
            ("files:app/* read,write", "app/x", [false, false, false]),
        ] {
            let allowed = [Use::Read, Use::List, Use::Write].map(|usage| allows(text, name, usage));
            assert_eq!(allowed, [read, list, write], "{text}: '{name}'");
        }
    }

    #[test]
    fn denial_suggests_rule_that_grants_access() {
        let rules = [rule("kv:app/* read,write"), rule("lock:app read,write")];
        let check = |objects: Option<&[Object<'_>]>| check(&rules, "ann", "kv.put", objects);
        let of = |name, usage| Object { space: Space::Kv, name: Cow::Borrowed(name), usage };
        assert_eq!(check(Some(&[])), Ok(()));
        assert_eq!(check(Some(&[of("app/x", Use::Write), of("app/", Use::List)])), Ok(()));
        // One denied object is enough for a refusal, and the suggested rule grants the missing permission.
        for (missing, what) in [
            (of("prod/x", Use::Write), "may not write the key 'prod/x'"),
            (of("prod/x", Use::Read), "may not read the key 'prod/x'"),
            (of("prod/", Use::List), "may not read all keys with prefix 'prod/'"),
            (of("", Use::List), "may not read all keys;"),
        ] {
            let error = check(Some(&[of("app/x", Use::Write), missing.clone()])).unwrap_err();
            assert!(error.contains(what), "{error}");
            let granted = error.split_once("credentials allow ann '").unwrap().1.strip_suffix('\'').unwrap();
            assert!(rule(granted).allows(&missing), "{granted}");
        }
        assert!(check(None).unwrap_err().contains("kv.put is only for users without access rules"));
    }
}
