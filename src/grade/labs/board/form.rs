//! Selects and fills in the form that posts, edits or deletes.
//!
//! The lab file's setting for the operation decides first. Otherwise the page must show exactly one way to do it. A page
//! that offers no choice and names no text field of its own gets the standard fields, `entry` and `delete`.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The key of a setting that selects a form by the end of its action.
const ACTION: &str = "formaction";

/// Values by name.
pub(super) type Table = BTreeMap<String, String>;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Operation {
    #[default]
    Post,
    Edit,
    Delete,
}

/// A form as one of its buttons submits it.
#[derive(Clone, Default)]
pub(super) struct Form {
    /// What follows the board's path in the form's action.
    pub(super) action: String,
    /// In the order of the page.
    pub(super) fields: Vec<(String, String)>,
    /// The names of the fields that a user can type in.
    pub(super) inputs: Vec<String>,
    /// The words on the button.
    pub(super) label: String,
    /// What the form was filled in for.
    pub(super) operation: Operation,
    /// Whether the operation depends on a standard field that the page's form lacks.
    pub(super) is_assumed: bool,
}

impl Form {
    /// The request for an operation, given the page's `forms`. `None` if it is not clear.
    pub(super) fn fill(forms: &[Self], operation: Operation, setting: Option<&Table>, text: &str) -> Option<Self> {
        let deletes = operation == Operation::Delete;
        let flag = u8::from(deletes).to_string();
        let rank = |form: &&Self| {
            let listed = setting.into_iter().flatten().filter(|(name, value)| match name.as_str() {
                ACTION => form.action.ends_with(*value),
                _ => form.value(name).is_some_and(|own| own == *value || value.contains("{text}")),
            });
            let posts = operation == Operation::Post && form.value("entry").is_some();
            (listed.count(), posts, form.value("delete") == Some(&flag), form.deletes() == deletes)
        };
        let mut form = forms.iter().rev().max_by_key(rank).cloned().unwrap_or_default();
        let is_same = |other: &Self| (&other.action, &other.fields) == (&form.action, &form.fields);
        let is_clear = form.deletes() == deletes && forms.iter().all(|it| is_same(it) == (rank(&it) == rank(&&form)));
        let has_entry = form.value("entry").is_some();
        let is_standard = has_entry || form.inputs.is_empty();
        let only_deletes = form.deletes() && !has_entry;
        if let Some(setting) = setting {
            if forms.iter().any(|it| it.action != form.action && rank(&it) == rank(&&form)) {
                return None;
            }
            let fields = setting.iter().filter(|(name, _)| *name != ACTION);
            form.set(fields.map(|(name, value)| (name.clone(), value.replace("{text}", text))));
        } else if operation != Operation::Post
            && is_standard
            && forms.iter().all(is_same)
            && !(only_deletes && is_clear)
        {
            let is_offered = has_entry && (!deletes || matches!(form.value("delete"), Some("0" | "1")));
            form.is_assumed = !forms.is_empty() && !is_offered;
            form.set([("entry".to_owned(), text.to_owned()), ("delete".to_owned(), flag)]);
            if only_deletes && !deletes {
                form.action.clear();
            }
        } else if !is_clear && (operation != Operation::Post || !is_standard) {
            return None;
        } else if !deletes {
            let name = if is_standard { "entry" } else { form.inputs.first().filter(|_| form.inputs.len() == 1)? };
            form.set([(name.to_owned(), text.to_owned())]);
        }
        Some(Self { operation, ..form })
    }

    pub(super) fn deletes(&self) -> bool {
        let words = format!("{} {}", self.label, self.action).to_lowercase();
        let is_named = |word: &str| word == "del" || word.contains("delete") || word.contains("remove");
        let flag = self.value("delete");
        flag == Some("1") || flag != Some("0") && words.split(|c: char| !c.is_alphanumeric()).any(is_named)
    }

    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.fields.iter().find(|field| field.0 == name).map(|field| &*field.1)
    }

    pub(super) fn set(&mut self, fields: impl IntoIterator<Item = (String, String)>) {
        for (name, value) in fields {
            match self.fields.iter_mut().find(|field| field.0 == name) {
                Some(field) => field.1 = value,
                None => self.fields.push((name, value)),
            }
        }
    }

    pub(super) fn body(&self) -> String {
        const KEPT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.');
        let encode = |text: &str| utf8_percent_encode(text, KEPT).to_string();
        let mut pairs: Vec<_> = self.fields.iter().map(|(name, value)| encode(name) + "=" + &encode(value)).collect();
        if self.value("entry").is_some() {
            // Servers that parse the body by hand depend on the order of the standard fields.
            pairs.sort_by_key(|pair| (!pair.starts_with("entry="), !pair.starts_with("delete=")));
        }
        pairs.join("&")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::labs::board::page::PageParser;

    #[test]
    fn a_form_is_submitted_only_if_its_use_is_clear() {
        let standard = ["/7 entry=new&delete=0", "/7 entry=new&delete=1"];
        for (controls, expected) in [
            ("<input name=entry>", standard),
            ("<input name=entry><input type=checkbox name=delete value=1><button>Modify/Delete", standard),
            ("<button formaction=/board/7/delete>X", [" entry=new&delete=0", "/7/delete "]),
            ("<input name=entry><button>Save</button><button>Delete</button>", standard),
            (
                "<input name=entry value=old><button name=delete value=1>X<button name=delete value=0>OK",
                ["/7 entry=new&delete=0", "/7 entry=old&delete=1"],
            ),
            (
                "<input name=t><button name=delete value=remove><button name=delete value=change>",
                ["/7 t=new&delete=change", "/7 t=&delete=remove"],
            ),
            ("<input name=t></form><form action=/board/7/del><button>X", ["/7 t=new", "/7/del "]),
            ("<input name=t><button>OK<button formaction=/board/7/x>Delete", ["/7 t=new", "/7/x t="]),
            ("<input name=t></form><form action=/board/8/del><button>X", ["/7 t=new", "unclear"]),
            ("<input name=t><input name=u><button>OK<button name=remove>", ["unclear", "/7 t=&u=&remove="]),
            ("<input name=t><button>Save</button><button>Delete</button>", ["unclear"; 2]),
            ("<input name=entry><button name=op value=a><button name=op value=b>", ["unclear"; 2]),
        ] {
            let page = format!("<form action=/board/7>{controls}</form>");
            let forms = PageParser::new("/board", "p").unwrap().forms(page.as_bytes(), Some("7"));
            let requests = [Operation::Edit, Operation::Delete].map(|operation| {
                let form = Form::fill(&forms, operation, None, "new");
                form.map_or_else(|| "unclear".to_owned(), |form| format!("{} {}", form.action, form.body()))
            });
            assert_eq!(requests, expected, "{controls}");
        }
    }

    #[test]
    fn one_of_several_forms_is_selected_by_its_fields_or_action() {
        let page = b"<form action=/><input name=q></form><form action=/><input name=entry></form>\
                     <form action=/7/edit><input name=t></form><form action=/7/drop><button>X</form>";
        let forms = |id| PageParser::new("/", "p").unwrap().forms(page, id);
        assert_eq!(Form::fill(&forms(None), Operation::Post, None, "new").unwrap().body(), "entry=new");
        let request = |operation, name: &str, value: &str| {
            let setting = Table::from([(name.to_owned(), value.to_owned())]);
            Form::fill(&forms(Some("7")), operation, Some(&setting), "new")
                .map(|it| format!("{} {}", it.action, it.body()))
        };
        assert_eq!(request(Operation::Edit, "t", "{text}").unwrap(), "/7/edit t=new");
        assert_eq!(request(Operation::Delete, "formaction", "/drop").unwrap(), "/7/drop ");
        assert_eq!(request(Operation::Delete, "op", "x"), None);
    }
}
