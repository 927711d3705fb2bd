//! Placeholders such as `{port}` and `{peer.1.2}` in the commands and paths of a lab file.

use std::env;
use std::net::SocketAddr;

use super::{DATA, Servers, Stop};
use crate::wire::pattern::Bindings;
use crate::wire::server_bindings;

const KNOWN: &str = "{id} {index} {count} {dir} {data} {synod} {listen} {listen.N} {port} {port.N} {peers} {others} \
                     {peerports} {peer.TO} {peer.FROM.TO} {peerport.TO} {peerport.FROM.TO}";

impl Servers {
    /// Expands the placeholders in a string from the perspective of server `node`.
    pub(crate) fn expand(&self, node: usize, text: &str) -> Result<String, Stop> {
        expand(text, |name| self.placeholder(node, name))
    }

    /// Like [`Self::expand`], but quotes the values for the shell. `own` defines or overrides placeholders.
    pub(crate) fn expand_command(&self, node: usize, command: &str, own: &[(String, String)]) -> Result<String, Stop> {
        let own = |name: &str| own.iter().find(|(known, _)| known == name).map(|(_, value)| value.clone());
        let is_plain = |value: &str| value.chars().all(|c| c.is_alphanumeric() || "/.,:-_[]".contains(c));
        let quoted =
            |value: String| if is_plain(&value) { value } else { format!("'{}'", value.replace('\'', r"'\''")) };
        expand(command, |name| own(name).or_else(|| self.placeholder(node, name)).map(quoted))
    }

    /// The pattern bindings for a call to this server.
    pub(crate) fn names(&self, node: usize) -> Bindings {
        server_bindings(node, &self.nodes().into_iter().map(|to| self.peer(node, to)).collect::<Vec<_>>())
    }

    /// The address at which one server reaches another.
    fn peer(&self, from: usize, to: usize) -> SocketAddr {
        if self.submission.has_namespaces() { self.listen(to) } else { self.link(from, to) }
    }

    fn placeholder(&self, node: usize, name: &str) -> Option<String> {
        let mut parts = name.split('.');
        let word = parts.next()?;
        let nodes = self.nodes();
        let numbers: Vec<usize> =
            parts.map(|part| part.parse().ok().filter(|number| nodes.contains(number))).collect::<Option<_>>()?;
        let show = |at: SocketAddr| if word.contains("port") { at.port().to_string() } else { at.to_string() };
        Some(match (word, &numbers[..]) {
            ("id", []) => node.to_string(),
            ("index", []) => (node - 1).to_string(),
            ("count", []) => nodes.len().to_string(),
            ("dir", []) => self.dir(node).display().to_string(),
            ("data", []) => self.dir(node).join(DATA).display().to_string(),
            ("synod", []) => env::current_exe().ok()?.display().to_string(),
            ("listen" | "port", []) => show(self.listen(node)),
            ("listen" | "port", [of]) => show(self.listen(*of)),
            ("peer" | "peerport", [to]) => show(self.peer(node, *to)),
            ("peer" | "peerport", [from, to]) => show(self.peer(*from, *to)),
            ("peers" | "peerports" | "others", []) => {
                let listed = nodes.iter().filter(|to| word != "others" || **to != node);
                listed.map(|to| show(self.peer(node, *to))).collect::<Vec<_>>().join(",")
            }
            _ => return None,
        })
    }
}

/// Replaces each `{name}`. Other braces stay, as in `${HOME}` or in JSON.
fn expand(text: &str, value: impl Fn(&str) -> Option<String>) -> Result<String, Stop> {
    let is_name = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_lowercase())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '.')
    };
    let mut pieces = text.split('{');
    let mut expanded = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        match piece.split_once('}').filter(|(name, _)| is_name(name) && !expanded.ends_with('$')) {
            Some((name, rest)) => {
                let unknown = || {
                    Stop::Setup(format!("unknown placeholder or server number in {{{name}}}; expected one of {KNOWN}"))
                };
                expanded.extend([&value(name).ok_or_else(unknown)?, rest]);
            }
            None => expanded.extend(["{", piece]),
        }
    }
    Ok(expanded)
}
