//! Reads the file of `--cluster`: TOML, or the five-column server list of the classic lab.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use serde::Deserialize;
use synod::protocol::types::NodeId;
use toml::Spanned;

use synod_client::environment::address::{to_address, to_number};

const COLUMNS: &str = "NUMBER IP SERVER_PORT LEADER_PORT CLIENT_PORT";

/// The node ID for the server numbered 0 in a server list, because the ID 0 is reserved. All other servers use their
/// number as their ID. The value is fixed, so that editing the list never changes a node's ID.
pub(super) const ID_OF_ZERO: u32 = 1000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ClusterFile {
    /// `[members]`, each `id = "HOST:PORT"`.
    members: BTreeMap<String, Spanned<String>>,
}

/// A member as written: its line, ID and address.
type Entry = (usize, String, String);

/// A line number and an error message.
type LineError = (usize, String);

/// The content of a cluster file.
#[derive(Default)]
pub(crate) struct Listed {
    /// The members and their addresses.
    pub(crate) members: BTreeMap<NodeId, String>,
    /// The ID of the server numbered 0, which ranks lowest in elections.
    pub(crate) zero: Option<NodeId>,
}

pub(crate) fn members_in(file: &Path) -> Result<Listed, String> {
    let text = synod_base::text::read(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    parse(&text).map_err(|(line, why)| format!("{}, line {line}: {why}", file.display()))
}

/// The members' addresses, which must be unique.
#[derive(Default)]
pub(super) struct Addresses(HashMap<String, NodeId>);

impl Addresses {
    /// Refuses an address that another member has.
    pub(super) fn claim(&mut self, id: NodeId, address: &str) -> Result<(), String> {
        match *self.0.entry(address.to_ascii_lowercase()).or_insert(id) {
            owner if owner == id => Ok(()),
            owner => Err(format!(
                "members {owner} and {id} both have the address {address}; list only the one that runs there"
            )),
        }
    }
}

fn parse(text: &str) -> Result<Listed, LineError> {
    let is_toml = content_lines(text).next().is_none_or(|(_, line)| line.starts_with('[') || line.contains('='));
    let entries = if is_toml { toml_entries(text)? } else { column_entries(text)? };
    let is_zero = |number: &str| !is_toml && to_number(number) == Some(0);
    let has_zero = entries.iter().any(|(_, number, _)| is_zero(number));
    let (mut members, mut addresses) = (BTreeMap::new(), Addresses::default());
    for (line, number, address) in entries {
        let id = if is_zero(&number) { ID_OF_ZERO.to_string() } else { number.clone() };
        let id = id.parse::<NodeId>().map_err(|error| (line, error.to_string()))?;
        if has_zero && to_number(&number) == Some(ID_OF_ZERO) {
            return Err((line, format!("number 0 runs as node {ID_OF_ZERO}; give this member another number")));
        }
        let address =
            to_address(&address).map_err(|why| (line, format!("invalid address of member {number}: {why}")))?;
        addresses.claim(id, &address).map_err(|why| (line, why))?;
        if members.insert(id, address).is_some() {
            return Err((line, format!("member {number} is listed twice")));
        }
    }
    Ok(Listed { members, zero: NodeId::new(ID_OF_ZERO).filter(|_| has_zero) })
}

/// The numbered lines, without comments and blank ones.
fn content_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim());
    (1..).zip(lines).filter(|(_, line)| !line.is_empty())
}

fn toml_entries(text: &str) -> Result<Vec<Entry>, LineError> {
    let line_feeds: Vec<usize> = text.match_indices('\n').map(|(offset, _)| offset).collect();
    let line_at = |offset: usize| line_feeds.partition_point(|&line_feed| line_feed < offset) + 1;
    let located =
        |error: toml::de::Error| (line_at(error.span().unwrap_or_default().start), error.message().to_owned());
    let ClusterFile { members } = toml::from_str(text).map_err(located)?;
    let mut entries: Vec<Entry> =
        members.into_iter().map(|(id, address)| (line_at(address.span().start), id, address.into_inner())).collect();
    entries.sort();
    Ok(entries)
}

fn column_entries(text: &str) -> Result<Vec<Entry>, LineError> {
    let entry = |(line, content): (usize, &str)| match content.split_whitespace().collect::<Vec<_>>()[..] {
        [id, host, server, leader, client] if [server, leader].iter().all(|port| port.parse::<u16>().is_ok()) => {
            let is_bare_ipv6 = host.parse::<std::net::Ipv6Addr>().is_ok();
            Ok((
                line,
                id.to_owned(),
                if is_bare_ipv6 { format!("[{host}]:{client}") } else { format!("{host}:{client}") },
            ))
        }
        _ => Err((line, format!("expected the five columns {COLUMNS}, or a TOML file with [members]"))),
    };
    let is_heading = |content: &str| content.to_uppercase().split_whitespace().eq(COLUMNS.split(' '));
    content_lines(text).skip_while(|(_, content)| is_heading(content)).map(entry).collect()
}
