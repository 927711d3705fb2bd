//! `synod config`: which cluster is meant, who says so, and which contexts there are.

use std::path::{self, Path, PathBuf};

use serde_json::json;

use super::{Connection, Given, Origin, SECRET, secret};
use crate::args::{ConfigAction, ConfigArgs, Setting};
use crate::cluster::ClusterError;
use crate::connection::file::ContextFile;
use crate::console::Console;
use crate::serve;
use crate::shell::Status;

/// Prints the settings. A secret is never among them, only whether there is one.
pub(crate) fn run(args: &ConfigArgs) -> Status {
    let output = args.action.as_ref().map_or(args.output, |ConfigAction::Serve(node)| node.output);
    let mut console = Console::new(output);
    let shown = match &args.action {
        None => show(args, &mut console).map_err(|error| error.to_string()),
        Some(ConfigAction::Serve(node)) => serve::show_settings(node, &mut console),
    };
    let status = shown.map_or_else(
        |error| {
            console.error(&error);
            Status::Usage
        },
        |()| Status::Done,
    );
    console.end("config", status)
}

/// A path as it is from every directory.
pub(crate) fn absolute(path: &Path) -> String {
    path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string()
}

/// Prints a table of settings.
pub(crate) fn print(settings: &[Setting], console: &mut Console) {
    let rows = settings.iter().map(|Setting { name, variable, given }| {
        let origin = given.as_ref().map_or(Origin::Default, |given| given.origin);
        (name, given.as_ref().map(|given| &given.value), origin.name(), variable)
    });
    let as_json = rows.clone().map(
        |(name, value, from, variable)| json!({ "name": name, "value": value, "from": from, "variable": variable }),
    );
    console.put("settings", as_json.collect());
    let or_dash = |text: Option<&String>| text.map_or_else(|| "-".to_owned(), String::clone);
    let rows = rows.map(|(name, value, from, variable)| {
        [name.clone(), or_dash(value), from.to_owned(), or_dash(variable.as_ref())]
    });
    console.table(["setting", "value", "from", "variable"], &[], rows, "");
}

fn show(args: &ConfigArgs, console: &mut Console) -> Result<(), ClusterError> {
    let file = ContextFile::read().map_err(ClusterError::Settings)?;
    let Connection { context, connect, user, tls_ca, client_cert } = Connection::find_or_local(&args.connection)?;
    let secret = secret().map_err(ClusterError::Settings)?;
    let secret = secret.map(|_| Given { value: "set".to_owned(), origin: Origin::Environment });
    let path = |Given { value, origin }: Given<PathBuf>| Given { value: value.display().to_string(), origin };
    let running = [
        ("context", "SYNOD_CONTEXT", context),
        ("connect", "SYNOD_CONNECT", connect.map(|Given { value, origin }| Given { value: value.join(","), origin })),
        ("user", "SYNOD_USER", user),
        ("tls_ca", "SYNOD_TLS_CA", tls_ca.map(path)),
        ("client_cert", "SYNOD_CLIENT_CERT", client_cert.map(path)),
        ("secret", SECRET, secret),
    ];
    let running = running.map(|(name, variable, given)| Setting {
        name: name.to_owned(),
        variable: Some(variable.to_owned()),
        given,
    });
    let mut settings = Vec::from(running);
    settings.extend(args.settings.iter().cloned());
    let data = absolute(&args.local.data_dir().announce());
    for setting in settings.iter_mut().filter(|setting| setting.name == "data") {
        setting.given.iter_mut().for_each(|given| given.value.clone_from(&data));
    }
    print(&settings, console);
    console.put("data", json!(data));
    console.tell(
        "Where no running cluster is named, a shell starts these nodes, and keeps their state in that data. 'synod config \
         serve' shows the settings of a single node.",
    );

    let contexts = &file.settings.contexts;
    let place = file.path.as_ref().map(|path| path.display().to_string());
    console.put("file", json!(place));
    let as_json = |(name, context): (&String, &super::file::Context)| {
        let super::file::Context { connect, user, tls_ca, client_cert } = context;
        json!({ "name": name, "connect": connect, "user": user, "tls_ca": tls_ca, "client_cert": client_cert })
    };
    console.put("default_context", json!(file.default_context()));
    console.put("contexts", json!(contexts.iter().map(as_json).collect::<Vec<_>>()));
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let rows = contexts.iter().map(|(name, context)| {
        let tls_ca = context.tls_ca.as_ref().map(|file| file.display().to_string());
        [name.clone(), context.connect.join(","), or_dash(context.user.clone()), or_dash(tls_ca)]
    });
    let place = or_dash(place);
    console.table(["context", "connect", "user", "tls_ca"], &[], rows, &format!("There are no contexts in {place}."));
    if !contexts.is_empty() {
        let default = file.default_context().map_or_else(|| "none".to_owned(), |name| format!("'{name}'"));
        console.tell(format!("The contexts stand in {place}; the default one is {default}."));
    }
    Ok(())
}
