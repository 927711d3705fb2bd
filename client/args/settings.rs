//! The arguments of `synod config`, and what it is told of those of others: each value, and who gave it.

use clap::builder::Resettable;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, CommandFactory, FromArgMatches, Id, Subcommand};

use super::{Args, ConnectArgs, LocalArgs, Output, ServeArgs};
use crate::connection::{Given, Origin};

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

    /// How it is written to stdout.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    pub(crate) output: Output,

    /// The options of the cluster that a shell starts.
    #[arg(skip)]
    pub(crate) settings: Vec<Setting>,
}

/// What else has settings.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum ConfigAction {
    /// Show what 'synod serve' with these options would use, and where each setting comes from. It starts no node.
    Serve(Box<NodeConfigArgs>),
}

/// The options of `synod serve`, none of which must be there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeConfigArgs {
    /// What the node would be told, if that is enough to start it.
    pub(crate) node: Option<ServeArgs>,
    /// All of its options.
    pub(crate) settings: Vec<Setting>,
    pub(crate) output: Output,
}

/// What clap reads of it beside the options of `synod serve`.
#[derive(clap::Args)]
struct Written {
    /// How it is written to stdout.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    output: Output,
}

/// An option, and who gave its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    /// The option's name, as keys of files are written: `base_port`.
    pub(crate) name: String,
    /// The variable that stands for it.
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
        let program = Args::command();
        let options = program.find_subcommand("serve").into_iter().flat_map(Command::get_arguments);
        Ok(Self { node: ServeArgs::from_arg_matches(matches).ok(), settings: settings(options, matches), output })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl ConfigArgs {
    /// Takes what clap has read of the options that are not about a running cluster.
    pub(super) fn look_at(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.connection.unless_local(matches)?;
        self.local.record_given(matches);
        let program = Args::command();
        let all = program.find_subcommand("config").into_iter().flat_map(Command::get_arguments);
        self.settings = settings(all.filter(|arg| OF_SHELL.contains(&arg.get_id().as_str())), matches);
        Ok(())
    }
}

/// The ids of the options that say how a shell works without a running cluster.
const OF_SHELL: [&str; 4] = ["nodes", "base_port", "data", "output"];

/// What clap has read of these options.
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
