//! Finds the grader's posts, their IDs and the fields of their forms in a board's HTML or JSON.

use std::collections::BTreeMap;

use regex::Regex;
use serde_json::Value;

/// The fields of a form, by name.
pub(super) type Fields = BTreeMap<String, String>;

pub(super) struct Post {
    pub(super) name: char,
    pub(super) id: Option<String>,
    pub(super) form: Form,
}

/// The default fields and the buttons of an HTML form.
#[derive(Default)]
pub(super) struct Form {
    fields: Fields,
    buttons: Vec<Button>,
}

struct Button {
    /// The button's name and value, if it has a name.
    field: Option<(String, String)>,
    deletes: bool,
}

impl Form {
    /// The fields after a click on the first button that saves, or on the first that deletes.
    pub(super) fn submitted(self, deletes: bool) -> Fields {
        let pressed = self.buttons.into_iter().find(|button| button.deletes == deletes);
        self.fields.into_iter().chain(pressed.and_then(|button| button.field)).collect()
    }
}

pub(super) struct PageParser {
    /// Matches the action of a post's form, or the text of a post.
    post: Regex,
    /// Matches the action of the new-post form.
    new_post: Regex,
    /// Matches a form control, and any text after its start tag.
    control: Regex,
    attribute: Regex,
}

impl PageParser {
    /// A parser for the board at `path`, whose posts consist of `prefix` and a letter.
    pub(super) fn new(path: &str, prefix: &str) -> Result<Self, regex::Error> {
        let action = format!(r#"action=["']?[^"'\s>]*{}"#, regex::escape(path.trim_matches('/')));
        Ok(Self {
            post: Regex::new(&format!(r#"{action}/(?<id>[^/"'\s>]+)|{prefix}(?<name>[A-Z])"#))?,
            new_post: Regex::new(&format!(r#"{action}/?["'\s>]"#))?,
            control: Regex::new(
                r#"(?i)<(input|button|textarea|select|option)\b((?:[^>"']|"[^"]*"|'[^']*')*)>([^<]*)"#,
            )?,
            attribute: Regex::new(r#"([\w-]+)(?:\s*=\s*(?:"([^"]*)"|'([^']*)'|(\S+)))?"#)?,
        })
    }

    /// In HTML, a post's ID is in the `action` of the form around its text.
    pub(super) fn posts(&self, page: &[u8]) -> Vec<Post> {
        let (page, json) = (String::from_utf8_lossy(page), serde_json::from_slice::<Value>(page).ok());
        let (mut posts, mut form) = (Vec::<Post>::new(), None);
        for found in self.post.captures_iter(&page) {
            let Some(name) = found.name("name").and_then(|name| name.as_str().chars().next()) else {
                form = found.name("id");
                continue;
            };
            form.take_if(|id| page[id.end()..found.get_match().start()].contains("</form"));
            let id = json.as_ref().and_then(|json| id_in(json, &found[0])).or_else(|| Some(form?.as_str().to_owned()));
            let post = Post { name, id, form: form.map(|id| self.form(&page[id.end()..])).unwrap_or_default() };
            // A page may show a post twice: as text, and in its edit form.
            match posts.last_mut().filter(|last| json.is_none() && last.name == name) {
                Some(last) if last.id.is_none() => *last = post,
                Some(last) if post.id.is_none() || last.id == post.id => {}
                _ => posts.push(post),
            }
        }
        posts
    }

    /// The fields of the form for a new post, if the page has one.
    pub(super) fn new_post_fields(&self, page: &[u8]) -> Option<Fields> {
        let page = String::from_utf8_lossy(page);
        self.new_post.find(&page).map(|action| self.form(&page[action.end()..]).submitted(false))
    }

    /// Reads the controls up to the end of the current form.
    fn form(&self, html: &str) -> Form {
        let (mut form, mut select) = (Form::default(), None);
        for control in self.control.captures_iter(html.split("</form").next().unwrap_or_default()) {
            let (_, [tag, attributes, text]) = control.extract();
            let attributes = self.attributes(attributes);
            let (has, get) = (|name| attributes.contains_key(name), |name| attributes.get(name).cloned());
            let (name, value) = (get("name").filter(|_| !has("disabled")), get("value"));
            let field = match (&*tag.to_lowercase(), &*get("type").unwrap_or_default().to_lowercase()) {
                ("select", _) => {
                    select = name;
                    None
                }
                ("option", _) => {
                    let name = select.clone().filter(|name| has("selected") || !form.fields.contains_key(name));
                    name.zip(value.or_else(|| Some(unescape(text.trim()))))
                }
                ("textarea", _) => name.zip(Some(unescape(text))),
                ("button", "") | (_, "submit") => {
                    let value = value.unwrap_or_default();
                    let label = format!("{} {value} {text}", name.as_deref().unwrap_or_default()).to_lowercase();
                    let deletes = label.contains("del") || label.contains("remove");
                    form.buttons.push(Button { field: name.zip(Some(value)), deletes });
                    None
                }
                (_, "button" | "reset" | "image" | "file") => None,
                (_, "checkbox" | "radio") => {
                    name.filter(|_| has("checked")).zip(value.or_else(|| Some("on".to_owned())))
                }
                _ => name.zip(Some(value.unwrap_or_default())),
            };
            form.fields.extend(field);
        }
        form
    }

    fn attributes(&self, tag: &str) -> Fields {
        let attribute = |found: regex::Captures<'_>| {
            let value = found.iter().skip(2).flatten().next();
            (found[1].to_lowercase(), value.map(|value| unescape(value.as_str())).unwrap_or_default())
        };
        self.attribute.captures_iter(tag).map(attribute).collect()
    }
}

fn unescape(text: &str) -> String {
    quick_xml::escape::unescape(text).map_or_else(|_| text.to_owned(), String::from)
}

/// The ID of a post in JSON: the sibling member `id`, or else the post's key.
fn id_in(json: &Value, text: &str) -> Option<String> {
    match json {
        Value::Array(items) => items.iter().find_map(|item| id_in(item, text)),
        Value::Object(members) => members.iter().find_map(|(key, member)| match members.get("id") {
            _ if member != text => id_in(member, text),
            Some(Value::String(id)) => Some(id.clone()),
            Some(id) => Some(id.to_string()),
            None => Some(key.clone()),
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_html_form_is_parsed_with_only_its_own_fields() {
        let page = br#"<form action=/board><INPUT type=hidden name=token value="a&amp;b>"></form> pA
            <form action="board/7/"><input name="entry" value="pA"><input value='3' name="clock" type="hidden"/></form>"#;
        let parser = PageParser::new("/board", "p").unwrap();
        assert_eq!(parser.new_post_fields(page).unwrap(), [("token".into(), "a&b>".into())].into());
        let [Post { id, form, .. }] = &parser.posts(page)[..] else { panic!("expected one post") };
        assert_eq!(id.as_deref(), Some("7"));
        assert_eq!(form.fields, [("clock".into(), "3".into()), ("entry".into(), "pA".into())].into());
    }

    #[test]
    fn controls_are_submitted_as_by_a_browser() {
        for (controls, expected) in [
            ("<input type=text name=a value=1 readonly>", "a=1"),
            ("<input name=a value='is disabled'><input name=b value=2 disabled><input value=3>", "a=is disabled"),
            ("<input type=checkbox name=a checked><input type=checkbox name=b value=2>", "a=on"),
            ("<input type=radio name=a value=1 checked><input type=radio name=a value=2>", "a=1"),
            ("<textarea name=a>x &lt; y</textarea>", "a=x < y"),
            ("<select name=a><option>1<option>2</select><select name=b><option>1<option value=x selected>2", "a=1 b=x"),
            ("<input type=reset name=r><button name=a value=1>A</button><input type=submit name=b value=2>", "a=1"),
            ("<button name=remove>X</button><button name=save value=1>Save</button>", "save=1"),
            ("<button>Post</button><button name=a value=1>A</button>", ""),
        ] {
            let page = format!("<form action=/board>{controls}</form><input name=outside>");
            let fields = PageParser::new("/board", "p").unwrap().new_post_fields(page.as_bytes()).unwrap();
            let pairs: Vec<_> = fields.iter().map(|(name, value)| format!("{name}={value}")).collect();
            assert_eq!(pairs.join(" "), expected, "{controls}");
        }
    }
}
