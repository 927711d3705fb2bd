//! Reads the file of `--cluster`: TOML, or the five-column server list of the classic lab.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;
use synod::protocol::types::NodeId;
use toml::Spanned;

use crate::address::to_address;

const COLUMNS: &str = "NUMBER IP SERVER_PORT LEADER_PORT CLIENT_PORT";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ClusterFile {
    /// `[members]`, each `id = "HOST:PORT"`.
    members: BTreeMap<String, Spanned<String>>,
}

/// A member as written: its line, ID and address.
type Entry = (usize, String, String);

/// A line, and what is wrong with it.
type LineError = (usize, String);

/// The members that a cluster file lists, and their addresses.
pub(crate) fn members_in(file: &Path) -> Result<BTreeMap<NodeId, String>, String> {
    let text = synod_base::text::read(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    parse(&text).map_err(|(line, why)| format!("{}, line {line}: {why}", file.display()))
}

/// Refuses an address that another member has.
pub(super) fn check_unique(members: &BTreeMap<NodeId, String>, id: NodeId, address: &str) -> Result<(), String> {
    match members.iter().find(|(other, taken)| **other != id && taken.eq_ignore_ascii_case(address)) {
        Some((other, _)) => {
            Err(format!("members {other} and {id} both have the address {address}; list only the one that runs there"))
        }
        None => Ok(()),
    }
}

fn parse(text: &str) -> Result<BTreeMap<NodeId, String>, LineError> {
    let is_toml = content_lines(text).next().is_none_or(|(_, line)| line.starts_with('[') || line.contains('='));
    let mut members = BTreeMap::new();
    for (line, id, address) in if is_toml { toml_entries(text)? } else { column_entries(text)? } {
        let id = id.parse::<NodeId>().map_err(|error| (line, error.to_string()))?;
        let address = to_address(&address).map_err(|why| (line, format!("invalid address of member {id}: {why}")))?;
        check_unique(&members, id, &address).map_err(|why| (line, why))?;
        if members.insert(id, address).is_some() {
            return Err((line, format!("member {id} is listed twice")));
        }
    }
    Ok(members)
}

/// The numbered lines, without comments and blank ones.
fn content_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim());
    (1..).zip(lines).filter(|(_, line)| !line.is_empty())
}

fn toml_entries(text: &str) -> Result<Vec<Entry>, LineError> {
    let line_at = |offset: usize| text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1;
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
