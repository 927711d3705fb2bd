//! The options that describe a cluster on this machine.

use std::path::PathBuf;

use clap::ArgMatches;
use clap::parser::ValueSource;

use clap::builder::{PathBufValueParser, TypedValueParser as _};
use synod_client::environment::lab::default_data;

use crate::data_dir::DataDir;
use crate::port::Port;

/// The highest `--nodes`.
pub(super) const MAX_NODES: u32 = 9;

/// A cluster on this machine, whose nodes are named by their ports.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct LocalArgs {
    /// Number of nodes; a majority must be up to make progress. A stored lab keeps its size unless this is given; then
    /// it is resized and keeps its data.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_NODES)))]
    pub(crate) nodes: u32,

    /// The port of the first node; the others use the following ports. With 0, a new lab starts on free ports, and unless
    /// --data is given, in a temporary directory.
    #[arg(long, value_name = "PORT", default_value_t = 8000, value_parser = clap::value_parser!(u32).range(0..=65535))]
    pub(crate) base_port: u32,

    /// The parent of the nodes' data directories, which are named after their ports [default: `data` in a checkout of
    /// this project or if only `data` holds their state, otherwise `synod` in $XDG_STATE_HOME or ~/.local/state].
    #[arg(long, value_name = "DIR", default_value_os_t = default_data(), hide_default_value = true)]
    #[arg(value_parser = PathBufValueParser::new().map(crate::home::expand))]
    pub(crate) data: PathBuf,

    /// Which of these the user has set.
    #[arg(skip)]
    pub(crate) given: Vec<&'static str>,
}

impl LocalArgs {
    /// The ids of the options.
    pub(crate) const OPTIONS: [&str; 3] = ["nodes", "base_port", "data"];

    /// The number of nodes, if the user has set it.
    pub(super) fn size(&self) -> Option<usize> {
        self.given.contains(&"nodes").then(|| self.ports().len())
    }

    /// The command that starts the lab with this base port in the same directory, with its stored size.
    pub(super) fn command(&self, base_port: u32) -> String {
        let data = self.data_dir().path().display().to_string();
        let is_plain = data.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
        let quote = if is_plain { "" } else { "\"" };
        let data = ['\\', '"', '$', '`'].iter().fold(data, |data, c| data.replace(*c, &format!("\\{c}")));
        format!("synod --base-port {base_port} --data {quote}{data}{quote}")
    }

    /// The ports of a new lab's nodes.
    pub(crate) fn ports(&self) -> Vec<Port> {
        (self.base_port..self.base_port + self.nodes).filter_map(Port::new).collect()
    }

    /// The parent of the nodes' directories.
    pub(crate) fn data_dir(&self) -> DataDir {
        if self.given.contains(&"data") { DataDir::named(&self.data) } else { DataDir::of_nodes(&self.ports()) }
    }

    pub(crate) fn record_given(&mut self, matches: &ArgMatches) {
        let is_given = |id: &&str| matches.value_source(id) != Some(ValueSource::DefaultValue);
        self.given = Self::OPTIONS.into_iter().filter(is_given).collect();
    }
}
