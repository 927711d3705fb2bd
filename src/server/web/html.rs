//! Markup shared by all pages, and the conversion of a template to a response body.
//!
//! Templates are [`maud`] macros, which escape every spliced value and put attribute values in double quotes.
//! `Html::from_already_escaped` is only for constants and for SVG diagrams, which escape their own text.

use maud::{DOCTYPE, Html, html};

use super::assets::VERSION;
use super::csrf;
use crate::rpc::http::Reply;

/// A response with a page or a part of one.
pub(super) fn reply(status: u16, markup: Html) -> Reply {
    Reply::new(status, "text/html; charset=utf-8", serialize(markup))
}

/// Converts markup to the response text, and escapes carriage returns and NUL characters. Maud leaves both unescaped,
/// but an HTML parser turns a bare carriage return into a line feed, and drops or replaces NUL. The templates contain
/// neither character, so only spliced values are affected.
pub(super) fn serialize(markup: Html) -> String {
    markup.into_string().replace('\r', "&#13;").replace('\0', "\u{fffd}")
}

/// A complete document. `head` follows the common elements of the head; `body` is the `body` element.
pub(super) fn document(title: &str, head: Html, body: Html) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                title { "Synod, " (title) }
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                link rel="icon" href="/assets/icon.svg" type="image/svg+xml";
                link rel="stylesheet" href={ "/assets/style.css?" (*VERSION) };
                (head)
            }
            (body)
        }
    }
}

/// Renders a document without scripts or navigation. `class` is the CSS class of the `body` element.
pub(super) fn static_page(title: &str, class: &str, content: Html) -> Html {
    document(title, Html::default(), html! { body class=(class) { main { (content) } } })
}

/// A POST form with the CSRF token.
pub(super) fn post_form(class: &str, action: &str, token: &str, fields: Html) -> Html {
    html! {
        form class=(class) method="post" action=(action) data-live {
            input type="hidden" name=(csrf::FIELD) value=(token);
            (fields)
        }
    }
}

/// A decorative symbol, hidden from screen readers.
pub(super) fn icon(symbol: &str) -> Html {
    html! { span aria-hidden="true" { (symbol) } }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn escape(text: &str) -> String {
        serialize(html! { (text) })
    }

    /// Decodes HTML like a browser. It accepts only the references that the escaping produces.
    fn unescape(html: &str) -> Option<String> {
        let mut out = String::new();
        let mut rest = html;
        while let Some(at) = rest.find('&') {
            out.push_str(&rest[..at]);
            let (reference, after) = rest[at + 1..].split_once(';')?;
            out.push(match reference {
                "amp" => '&',
                "lt" => '<',
                "gt" => '>',
                "quot" => '"',
                "#13" => '\r',
                _ => return None,
            });
            rest = after;
        }
        out.push_str(rest);
        Some(out)
    }

    proptest! {
        #[test]
        fn escaped_text_round_trips(text in any::<String>()) {
            let escaped = escape(&text);
            prop_assert!(!escaped.contains(['<', '>', '"', '\0', '\r']));
            prop_assert_eq!(unescape(&escaped), Some(text.replace('\0', "\u{fffd}")));
        }

        #[test]
        fn values_cannot_close_an_attribute_or_element(a in "[<>&\"'{}/a-z=]{0,20}", b in any::<String>()) {
            let html = serialize(html! { p title=(a) { (b) } });
            let expected = format!("<p title=\"{}\">{}</p>", escape(&a), escape(&b));
            prop_assert_eq!(&html, &expected);
            prop_assert_eq!(html.matches('<').count(), 2);
            prop_assert_eq!(html.matches('"').count(), 2);
        }
    }

    #[test]
    fn replies_escape_nul_and_carriage_return() {
        let reply = reply(200, html! { p title=("a\r\0") { ("{}\r\n\0") (5) } });
        assert_eq!(str::from_utf8(&reply.body), Ok("<p title=\"a&#13;\u{fffd}\">{}&#13;\n\u{fffd}5</p>"));
    }
}
