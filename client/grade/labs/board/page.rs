//! Finds the grader's posts, their IDs and the hidden fields of their forms in a board's HTML or JSON.

use std::collections::BTreeMap;

use regex::Regex;
use serde_json::Value;

/// The fields of a form, by name.
pub(super) type Fields = BTreeMap<String, String>;

pub(super) struct Post {
    pub(super) name: char,
    pub(super) id: Option<String>,
    pub(super) hidden: Fields,
}

pub(super) struct PageParser {
    /// The action of a post's form, or the text of a post.
    post: Regex,
    /// The action of the form for a new post.
    new_post: Regex,
    input: Regex,
    attribute: Regex,
}

impl PageParser {
    /// For the board at `path`, whose posts are `prefix` and a letter.
    pub(super) fn new(path: &str, prefix: &str) -> Result<Self, regex::Error> {
        let action = format!(r#"action=["']?[^"'\s>]*{}"#, regex::escape(path.trim_matches('/')));
        Ok(Self {
            post: Regex::new(&format!(r#"{action}/(?<id>[^/"'\s>]+)|{prefix}(?<name>[A-Z])"#))?,
            new_post: Regex::new(&format!(r#"{action}/?["'\s>]"#))?,
            input: Regex::new(r#"(?i)<input(?:[^>"']|"[^"]*"|'[^']*')*"#)?,
            attribute: Regex::new(r#"([\w-]+)\s*=\s*(?:"([^"]*)"|'([^']*)'|(\S+))"#)?,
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
            let post =
                Post { name, id, hidden: form.map(|id| self.hidden_fields(&page[id.end()..])).unwrap_or_default() };
            // A page may show a post, and have it again in the form that changes it.
            match posts.last_mut().filter(|last| json.is_none() && last.name == name) {
                Some(last) if last.id.is_none() => *last = post,
                Some(last) if post.id.is_none() || last.id == post.id => {}
                _ => posts.push(post),
            }
        }
        posts
    }

    /// The hidden fields of the form for a new post, if the page has one.
    pub(super) fn new_post_fields(&self, page: &[u8]) -> Option<Fields> {
        let page = String::from_utf8_lossy(page);
        self.new_post.find(&page).map(|action| self.hidden_fields(&page[action.end()..]))
    }

    /// The hidden inputs up to the end of the current form.
    fn hidden_fields(&self, html: &str) -> Fields {
        let field = |input: regex::Match<'_>| {
            let attribute = |wanted| {
                let mut all = self.attribute.captures_iter(input.as_str()).map(|found| found.extract().1);
                let [_, value] = all.find(|[name, _]| name.eq_ignore_ascii_case(wanted))?;
                Some(quick_xml::escape::unescape(value).map_or_else(|_| value.to_owned(), String::from))
            };
            attribute("type").filter(|kind| kind.eq_ignore_ascii_case("hidden"))?;
            Some((attribute("name")?, attribute("value").unwrap_or_default()))
        };
        self.input.find_iter(html.split("</form").next().unwrap_or_default()).filter_map(field).collect()
    }
}

/// The ID of a post in JSON: the member `id` beside it, or else its key.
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
    fn each_form_has_its_own_hidden_fields() {
        let page = br#"<form action=/board><INPUT type=hidden name=token value="a&amp;b>"></form> pA
            <form action="board/7/"><input name="entry" value="pA"><input value='3' name="clock" type="hidden"/></form>"#;
        let parser = PageParser::new("/board", "p").unwrap();
        assert_eq!(parser.new_post_fields(page).unwrap(), [("token".into(), "a&b>".into())].into());
        let [Post { id, hidden, .. }] = &parser.posts(page)[..] else { panic!("expected one post") };
        assert_eq!((id.as_deref(), hidden), (Some("7"), &[("clock".into(), "3".into())].into()));
    }
}
