//! The context file, which defines named clusters. It holds no secrets.

use std::collections::BTreeMap;
use std::env;
use std::io::ErrorKind;
use std::path::PathBuf;

use crate::node::UNIX;
use serde::Deserialize;

use super::address::to_called_address;

/// The parsed context file; empty if there is none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContextFile {
    /// Its path, whether or not it exists; `None` if the user has no home directory.
    pub path: Option<PathBuf>,
    pub settings: Settings,
}

/// The file's TOML schema.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The default context, used if no address is given.
    context: Option<String>,
    #[serde(default)]
    pub contexts: BTreeMap<String, Context>,
}

/// A named cluster. Its settings have the names of the options.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Context {
    /// A socket path may be relative, like the paths below.
    pub connect: Vec<String>,
    pub user: Option<String>,
    /// A relative path is resolved against the file's directory.
    pub tls_ca: Option<PathBuf>,
    /// Resolved like `tls_ca`.
    pub client_cert: Option<PathBuf>,
}

impl ContextFile {
    /// Reads the current user's file.
    pub fn read() -> Result<Self, String> {
        let Some(path) = path() else { return Ok(Self::default()) };
        let text = match synod_base::text::read(&path) {
            // The file is optional: a missing one defines no contexts.
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => String::new(),
            text => text.map_err(|error| format!("{}: {error}", path.display()))?,
        };
        Self::parse(path, &text)
    }

    pub fn parse(path: PathBuf, text: &str) -> Result<Self, String> {
        // The error's own text would quote the line, and the user may have written a secret there.
        let mut settings: Settings = toml::from_str(text).map_err(|error: toml::de::Error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            format!("{}, line {}: {}", path.display(), before.matches('\n').count() + 1, error.message())
        })?;
        for (name, context) in &mut settings.contexts {
            let wrong = |what: String| format!("{}: context '{name}': {what}", path.display());
            if context.connect.is_empty() {
                return Err(wrong(
                    "'connect' needs at least one address, e.g. connect = [\"127.0.0.1:8000\"]".to_owned(),
                ));
            }
            for address in &mut context.connect {
                let called =
                    to_called_address(address).map_err(|why| wrong(format!("invalid address '{address}': {why}")))?;
                *address = match called.strip_prefix(UNIX) {
                    Some(socket) => format!("{UNIX}{}", path.with_file_name(socket).display()),
                    None => called,
                };
            }
            // An absolute path stays as it is.
            for file in [&mut context.tls_ca, &mut context.client_cert].into_iter().flatten() {
                *file = path.with_file_name(&file);
            }
        }
        Ok(Self { path: Some(path), settings })
    }

    pub fn default_context(&self) -> Option<String> {
        self.settings.context.clone()
    }

    /// The context of this name.
    pub fn context(&self, name: &str) -> Result<Context, String> {
        let contexts = &self.settings.contexts;
        contexts.get(name).cloned().ok_or_else(|| {
            let known: Vec<&str> = contexts.keys().map(String::as_str).collect();
            let file = self.path.as_ref().map_or_else(|| "config.toml".to_owned(), |path| path.display().to_string());
            let has =
                if known.is_empty() { "defines none".to_owned() } else { format!("defines {}", known.join(", ")) };
            format!("unknown context '{name}': {file} {has}")
        })
    }
}

/// The path of the current user's context file.
fn path() -> Option<PathBuf> {
    let configured = env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let home = || Some(PathBuf::from(env::var_os("HOME").filter(|home| !home.is_empty())?).join(".config"));
    Some(configured.or_else(home)?.join("synod").join("config.toml"))
}
