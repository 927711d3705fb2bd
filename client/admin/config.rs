//! `synod config`: the effective settings of a shell or a node, with the origin of each.

use std::path::{self, Path, PathBuf};

use clap::builder::Resettable;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, FromArgMatches, Id, Subcommand};
use serde_json::json;
use synod::protocol::types::NodeId;

use crate::cluster::ClusterError;
use crate::cluster::args::LocalArgs;
use crate::connection::{ConnectArgs, Connection, Given, Origin, SECRET, secret};
use crate::console::Console;
use crate::output::Output;
use crate::serve::args::ServeArgs;
use crate::serve::data_of;
use crate::status::Status;
use synod_client::environment::contexts::{Context, ContextFile};

/// Whose settings to show.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct ConfigArgs {
    /// What else to show.
    #[command(subcommand)]
    pub(crate) action: Option<ConfigAction>,

    /// The cluster that a shell starts.
    #[command(flatten)]
    pub(crate) local: LocalArgs,

    /// The settings that options give.
    #[command(flatten)]
    pub(crate) connection: ConnectArgs,

    /// The output format.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    pub(crate) output: Output,

    /// The options of the cluster that a shell starts.
    #[arg(skip)]
    pub(crate) settings: Vec<Setting>,
}

/// What else has settings.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum ConfigAction {
    /// Show the effective settings of 'synod serve' and their origins, without starting a node.
    Serve(Box<NodeConfigArgs>),
}

/// The options of `synod serve`, all made optional.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeConfigArgs {
    /// The parsed arguments of `synod serve`; `None` if they are not enough to start a node.
    pub(crate) node: Option<ServeArgs>,
    /// All options of the node.
    pub(crate) settings: Vec<Setting>,
    pub(crate) output: Output,
}

/// What clap reads of it beside the options of `synod serve`.
#[derive(clap::Args)]
struct Written {
    /// The output format.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    output: Output,
}

/// An option, with its value and the value's origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    /// The option's name in snake case: `base_port`.
    pub(crate) name: String,
    /// The corresponding environment variable.
    pub(crate) variable: Option<String>,
    pub(crate) given: Option<Given<String>>,
}

impl clap::Args for NodeConfigArgs {
    fn augment_args(command: Command) -> Command {
        let options = ServeArgs::augment_args(command);
        let options = options.mut_args(|arg| arg.required(false).required_unless_present(Resettable::<Id>::Reset));
        Written::augment_args(options)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for NodeConfigArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let Written { output } = Written::from_arg_matches(matches)?;
        Ok(Self { node: ServeArgs::from_arg_matches(matches).ok(), settings: Vec::new(), output })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl ConfigArgs {
    /// Records each option's value and origin. `program` defines the whole command line, and `matches` holds the parsed
    /// arguments of `config`.
    pub(crate) fn record_settings(&mut self, program: &Command, matches: &ArgMatches) -> Result<(), String> {
        let options = |name| program.find_subcommand(name).into_iter().flat_map(Command::get_arguments);
        if let (Some(ConfigAction::Serve(node)), Some((_, matches))) = (&mut self.action, matches.subcommand()) {
            node.settings = settings(options("serve"), matches);
            return Ok(());
        }
        self.connection.unless_local(matches)?;
        self.local.record_given(matches);
        self.settings = settings(options("config").filter(|arg| SHELL_IDS.contains(&arg.get_id().as_str())), matches);
        Ok(())
    }
}

/// The IDs of the options for a shell that starts its own cluster.
const SHELL_IDS: [&str; 4] = ["nodes", "base_port", "data", "output"];

/// The parsed values of these options.
fn settings<'a>(options: impl Iterator<Item = &'a Arg>, matches: &ArgMatches) -> Vec<Setting> {
    let setting = |arg: &Arg| {
        let (name, id) = (arg.get_long()?.replace('-', "_"), arg.get_id().as_str());
        let origin = match matches.value_source(id) {
            Some(ValueSource::CommandLine) => Origin::Option,
            Some(ValueSource::EnvVariable) => Origin::Environment,
            _ => Origin::Default,
        };
        let value = match arg.get_action() {
            ArgAction::SetTrue => Some(if matches.get_flag(id) { "yes" } else { "no" }.to_owned()),
            _ => matches
                .get_raw(id)
                .map(|values| values.map(|value| value.to_string_lossy().into_owned()).collect::<Vec<_>>().join(",")),
        };
        let variable = arg.get_env().map(|name| name.to_string_lossy().into_owned());
        Some(Setting { name, variable, given: value.map(|value| Given { value, origin }) })
    };
    options.filter(|arg| !arg.is_hide_set()).filter_map(setting).collect()
}

/// Prints the settings. For a secret, it prints only whether one is set.
pub(crate) fn run(args: &ConfigArgs) -> Status {
    let output = args.action.as_ref().map_or(args.output, |ConfigAction::Serve(node)| node.output);
    let mut console = Console::new(output);
    let shown = match &args.action {
        None => show(args, &mut console).map_err(|error| error.to_string()),
        Some(ConfigAction::Serve(node)) => show_node(node, &mut console),
    };
    let Err(error) = shown else { return console.end("config", Status::Done) };
    console.error(&error);
    console.end("config", Status::Usage)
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
    let data = absolute(&args.local.data_dir().log_choice());
    for setting in settings.iter_mut().filter(|setting| setting.name == "data") {
        setting.given.iter_mut().for_each(|given| given.value.clone_from(&data));
    }
    print(&settings, console);
    console.put("data", json!(data));
    console.tell(
        "Unless a running cluster is specified, the shell starts these nodes in this data directory. 'synod config \
         serve' shows the settings of a single node.",
    );

    let contexts = &file.settings.contexts;
    let file_path = file.path.as_ref().map(|path| path.display().to_string());
    console.put("file", json!(file_path));
    let as_json = |(name, context): (&String, &Context)| {
        let Context { connect, user, tls_ca, client_cert } = context;
        json!({ "name": name, "connect": connect, "user": user, "tls_ca": tls_ca, "client_cert": client_cert })
    };
    console.put("default_context", json!(file.default_context()));
    console.put("contexts", json!(contexts.iter().map(as_json).collect::<Vec<_>>()));
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let rows = contexts.iter().map(|(name, context)| {
        let tls_ca = context.tls_ca.as_ref().map(|file| file.display().to_string());
        [name.clone(), context.connect.join(","), or_dash(context.user.clone()), or_dash(tls_ca)]
    });
    let file_path = or_dash(file_path);
    console.table(["context", "connect", "user", "tls_ca"], &[], rows, &format!("No contexts in {file_path}."));
    if !contexts.is_empty() {
        let default = file.default_context().map_or_else(|| "none".to_owned(), |name| format!("'{name}'"));
        console.tell(format!("Contexts are defined in {file_path}; the default is {default}."));
    }
    Ok(())
}

/// Prints the settings of a node. For secrets, it prints only the file names.
///
/// # Errors
/// The cluster file cannot be read, or `--listen` has too many values.
fn show_node(args: &NodeConfigArgs, console: &mut Console) -> Result<(), String> {
    let mut settings = args.settings.clone();
    if let Some(node) = &args.node {
        add_derived(node, &mut settings)?;
    }
    print(&settings, console);
    let lacks = |name: &str| settings.iter().any(|setting| setting.name == name && setting.given.is_none());
    // Without an ID, this node's entry in the cluster file is unknown.
    let is_missing = |name: &&str| lacks(name) && (*name == "id" || args.node.is_some() || lacks("cluster"));
    let missing: Vec<&str> = ["id", "listen", "member"].into_iter().filter(is_missing).collect();
    if !missing.is_empty() {
        console.tell(format!(
            "'synod serve' also needs --{}; the addresses can also come from a --cluster file.",
            missing.join(", --")
        ));
    }
    Ok(())
}

/// Adds the values from the cluster file, and the defaults that depend on other settings.
fn add_derived(node: &ServeArgs, settings: &mut Vec<Setting>) -> Result<(), String> {
    node.check_listen()?;
    let mut listed = node.listed_members()?.members;
    // An option overrides the file.
    let as_member = node.members.iter().rfind(|member| member.id == node.node_id());
    let own = match as_member {
        Some(member) => Some(Given { value: member.address.clone(), origin: Origin::Default }),
        None => NodeId::new(node.node_id()).and_then(|id| listed.get(&id).cloned()).map(from_file),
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

fn absolute(path: &Path) -> String {
    path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string()
}

/// Prints a table of settings.
fn print(settings: &[Setting], console: &mut Console) {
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

pub(crate) const EXAMPLES: &str = "\
Define named contexts for your clusters in ~/.config/synod/config.toml
(or $XDG_CONFIG_HOME/synod/config.toml):
  context = \"prod\"          # optional: used when no address is given
  [contexts.prod]
  connect = [\"10.0.0.1:7001\", \"10.0.0.2:7001\"]
  user = \"alice\"            # the secret goes in SYNOD_SECRET, never here
  tls_ca = \"prod-ca.pem\"    # relative to this file's directory

Examples:
  synod --context prod                        a shell on that cluster
  synod --connect unix:/run/synod/synod.sock  the node on this machine
  synod config --context prod --output json   the effective settings
  synod config serve --cluster /etc/synod/synod.toml  a node's settings";
