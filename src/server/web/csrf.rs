//! Protection against cross-site request forgery.
//!
//! Another site's page can make a browser POST a form here with the browser's credentials for this node. The HTTP
//! server rejects forms with another site's `Origin`. This module adds the remaining checks: the browser must mark the
//! request as same-origin (`Sec-Fetch-Site`), and the form must contain a token that other sites cannot read. Other
//! programs need neither: `curl -d entry=hello 127.0.0.1:8000/board`.

use subtle::ConstantTimeEq as _;

use super::form::Form;
use crate::rpc::http::Headers;

/// The name of the field with the token.
pub(super) const FIELD: &str = "token";
const TOKEN_BYTES: usize = 16;

/// The token in this node's forms. It changes at every start of the node.
#[derive(Clone)]
pub(super) struct Token(String);

impl Token {
    pub(super) fn random() -> Result<Self, getrandom::Error> {
        let mut bytes = [0; TOKEN_BYTES];
        getrandom::fill(&mut bytes)?;
        Ok(Self(bytes.iter().map(|byte| format!("{byte:02x}")).collect()))
    }

    /// The text of the token for the forms.
    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    /// Checks whether a form comes from this node's page.
    ///
    /// # Errors
    /// The reason for the refusal, for the user.
    pub(super) fn check(&self, headers: Headers<'_>, form: &Form) -> Result<(), &'static str> {
        if headers.value("Sec-Fetch-Site").is_some_and(|site| site != "same-origin") {
            return Err("cross-site forms are rejected; nothing was done");
        }
        let is_right = |token: &str| bool::from(self.0.as_bytes().ct_eq(token.as_bytes()));
        match form.value(FIELD) {
            Some(token) if is_right(token) => Ok(()),
            Some(_) => Err("the form's token is invalid or predates a restart; nothing was done; reload the page"),
            None if is_browser(headers) => Err("the form has no token; nothing was done; reload the page"),
            None => Ok(()),
        }
    }
}

/// Whether the request seems to come from a browser, so that another site may have caused it.
fn is_browser(headers: Headers<'_>) -> bool {
    let signs = ["Origin", "Referer", "Cookie", "Sec-Fetch-Site"];
    signs.iter().any(|sign| headers.value(sign).is_some())
        || headers.value("User-Agent").is_some_and(|agent| agent.contains("Mozilla/"))
}
