//! `synod config serve`: what a node would use, and who says so.

use synod::protocol::types::NodeId;

use super::{data_of, members_in};
use crate::args::{NodeConfigArgs, ServeArgs, Setting};
use crate::connection::{Given, Origin, absolute, print_settings};
use crate::console::Console;

/// Prints the settings of a node. Of secrets it prints the names of their files.
///
/// # Errors
/// The cluster file cannot be read, or `--listen` says too much.
pub(crate) fn show(args: &NodeConfigArgs, console: &mut Console) -> Result<(), String> {
    let mut settings = args.settings.clone();
    if let Some(node) = &args.node {
        complete(node, &mut settings)?;
    }
    print_settings(&settings, console);
    let lacks = |name: &str| settings.iter().any(|setting| setting.name == name && setting.given.is_none());
    // Without an id it is not known what the cluster file says of this node.
    let is_open = |name: &&str| lacks(name) && (*name == "id" || args.node.is_some() || lacks("cluster"));
    let missing: Vec<&str> = ["id", "listen", "member"].into_iter().filter(is_open).collect();
    if !missing.is_empty() {
        console.tell(format!(
            "'synod serve' also needs --{}; a file that --cluster names can say where nodes listen.",
            missing.join(", --")
        ));
    }
    Ok(())
}

/// Adds what the cluster file says, and the defaults that depend on other settings.
fn complete(node: &ServeArgs, settings: &mut Vec<Setting>) -> Result<(), String> {
    node.check_listen()?;
    let mut listed = node.cluster.as_deref().map(members_in).transpose()?.unwrap_or_default();
    // An option beats the file.
    let as_member = node.members.iter().rfind(|member| member.id == node.id);
    let own = match as_member {
        Some(member) => Some(Given { value: member.address.clone(), origin: Origin::Default }),
        None => NodeId::new(node.id).and_then(|id| listed.get(&id).cloned()).map(from_file),
    };
    listed.retain(|id, _| node.members.iter().all(|member| member.id != id.number()));
    let members: Vec<String> = listed.into_iter().map(|(id, address)| format!("{id}={address}")).collect();
    let members = Some(members.join(",")).filter(|members| !members.is_empty());
    let defaults = [
        ("data", Some(absolute(&data_of(node))), Origin::Default),
        ("log", Some("stderr".to_owned()), Origin::Default),
        ("unix_mode", node.socket().is_some().then(|| "600".to_owned()), Origin::Default),
    ];
    for (name, value, origin) in defaults {
        let open = settings.iter_mut().filter(|setting| setting.name == name && setting.given.is_none());
        open.for_each(|setting| setting.given = value.clone().map(|value| Given { value, origin }));
    }
    add("listen", own.filter(|_| node.address().is_none()), settings);
    add("member", members.map(from_file), settings);
    Ok(())
}

const fn from_file(value: String) -> Given<String> {
    Given { value, origin: Origin::Cluster }
}

/// Adds a value to a setting that may have several.
fn add(name: &str, given: Option<Given<String>>, settings: &mut Vec<Setting>) {
    let Some(at) = settings.iter().position(|setting| setting.name == name) else { return };
    match &settings[at].given {
        None => settings[at].given = given,
        Some(_) if given.is_some() => settings.insert(at + 1, Setting { given, ..settings[at].clone() }),
        Some(_) => {}
    }
}
