//! Finds the grader's posts, their IDs and their forms in a board's HTML or JSON.

use regex::Regex;
use serde_json::Value;

use super::form::{Form, Table};

/// Limits on the work for a page that repeats its markup without end.
const MAX_FORMS: usize = 8;
const MAX_CONTROLS: usize = 1000;

pub(super) struct Post {
    pub(super) name: char,
    pub(super) id: Option<String>,
}

pub(super) struct PageParser {
    /// Matches the action of a post's form, or the text of a post.
    post: Regex,
    /// Matches the action of any form of the board.
    action: Regex,
    /// Matches a form control, and any text after its start tag.
    control: Regex,
    attribute: Regex,
}

impl PageParser {
    /// A parser for the board at `path`, whose posts consist of `prefix` and a letter.
    pub(super) fn new(path: &str, prefix: &str) -> Result<Self, regex::Error> {
        let action = match path.trim_matches('/') {
            "" => r#"action=["']?(?:https?://[^/"'\s>]+)?"#.to_owned(),
            path => format!(r#"action=["']?[^"'\s>]*{}"#, regex::escape(path)),
        };
        Ok(Self {
            post: Regex::new(&format!(r#"{action}/(?<id>[^/"'\s>]+)|{prefix}(?<name>[A-Z])"#))?,
            action: Regex::new(&format!(r#"{action}(?<rest>/(?<id>[^/"'\s>]+)[^"'\s>]*|/?)(?:["'\s>]|$)"#))?,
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
            let post = Post { name, id };
            // A page may show a post twice: as text, and in its edit form.
            match posts.last_mut().filter(|last| json.is_none() && last.name == name) {
                Some(last) if last.id.is_none() => *last = post,
                Some(last) if post.id.is_none() || last.id == post.id => {}
                _ => posts.push(post),
            }
        }
        posts
    }

    /// Every request that a user can submit for the post with this ID, or for a new post.
    pub(super) fn forms(&self, page: &[u8], id: Option<&str>) -> Vec<Form> {
        let page = String::from_utf8_lossy(page);
        let actions = self.action.captures_iter(&page).filter(|it| it.name("id").map(|id| id.as_str()) == id);
        let actions = actions.filter(|it| !page[..it.get_match().start()].ends_with("form")).take(MAX_FORMS);
        actions.flat_map(|it| self.form(&it["rest"], &page[it.get_match().end()..])).collect()
    }

    /// Reads the controls up to the end of the current form, and returns the form as each button submits it.
    fn form(&self, action: &str, html: &str) -> Vec<Form> {
        let mut form = Form { action: action.replace("&amp;", "&"), ..Form::default() };
        let (mut select, mut buttons) = (None, Vec::new());
        for control in self.control.captures_iter(html.split("</form").next().unwrap_or_default()).take(MAX_CONTROLS) {
            let (_, [tag, source, text]) = control.extract();
            let attributes = self.attributes(source);
            let (has, get) = (|name| attributes.contains_key(name), |name| attributes.get(name).cloned());
            let (name, value) = (get("name").filter(|_| !has("disabled")), get("value"));
            match (&*tag.to_lowercase(), &*get("type").unwrap_or_default().to_lowercase()) {
                ("select", _) => select = name,
                ("option", _) => {
                    let name = select.clone().filter(|name| has("selected") || form.value(name).is_none());
                    form.set(name.zip(value.or_else(|| Some(unescape(text.trim())))));
                }
                (tag @ "textarea", _) | (tag @ "input", "" | "text") => {
                    form.inputs.extend(name.clone().filter(|_| !has("readonly")));
                    form.set(name.zip(Some(if tag == "input" { value.unwrap_or_default() } else { unescape(text) })));
                }
                (tag @ "button", "") | (tag, "submit") => {
                    let action = self.action.captures(source).map(|it| it["rest"].replace("&amp;", "&"));
                    buttons.push((name, value.unwrap_or_default(), if tag == "button" { text } else { "" }, action));
                }
                (_, "button" | "reset" | "image" | "file") => {}
                (_, "checkbox" | "radio") if !has("checked") => {}
                (_, "checkbox" | "radio") => form.set(name.zip(value.or_else(|| Some("on".to_owned())))),
                _ => form.set(name.zip(Some(value.unwrap_or_default()))),
            }
        }
        let pressed = buttons.iter().take(MAX_FORMS).map(|(name, value, text, action)| {
            // A name that several buttons share does not describe any of them.
            let own_name = name.as_deref().filter(|_| buttons.iter().filter(|other| other.0 == *name).count() == 1);
            let label = format!("{} {value} {text}", own_name.unwrap_or_default());
            let mut form = Form { label, action: action.as_ref().unwrap_or(&form.action).clone(), ..form.clone() };
            form.set(name.clone().zip(Some(value.clone())));
            form
        });
        if buttons.is_empty() { vec![form.clone()] } else { pressed.collect() }
    }

    fn attributes(&self, tag: &str) -> Table {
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
        assert_eq!(parser.forms(page, None)[0].body(), "token=a%26b%3E");
        let [Post { id, .. }] = &parser.posts(page)[..] else { panic!("expected one post") };
        assert_eq!(id.as_deref(), Some("7"));
        assert_eq!(parser.forms(page, Some("7"))[0].body(), "entry=pA&clock=3");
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
            let forms = PageParser::new("/board", "p").unwrap().forms(page.as_bytes(), None);
            let fields = &forms.iter().find(|form| !form.deletes()).unwrap().fields;
            let pairs: Vec<_> = fields.iter().map(|(name, value)| format!("{name}={value}")).collect();
            assert_eq!(pairs.join(" "), expected, "{controls}");
        }
    }
}
