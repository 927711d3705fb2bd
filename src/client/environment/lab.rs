//! Where the local lab keeps its files, and on which ports it listens.

use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{env, fs};

use serde::Deserialize;

/// The default directory in a checkout. Early releases used it everywhere.
pub const LOCAL_DATA: &str = "data";

/// The file in a lab's directory that records its base port, if another user's lab had the usual ports.
pub const PORT_FILE: &str = "lab.port";
const BASE_PORT: u16 = 8000;

/// The address of the first node of the local lab.
pub fn first_address() -> Result<String, String> {
    let port = match super::setting("SYNOD_BASE_PORT")? {
        Some(text) => text.parse::<NonZeroU16>().map(NonZeroU16::get).map_err(
            |_| "SYNOD_BASE_PORT names no lab; set it to the port of the lab's first node, or select a running cluster",
        )?,
        None => {
            let data = env::var_os("SYNOD_DATA").filter(|data| !data.is_empty());
            recorded_port(&data.map_or_else(default_data, PathBuf::from)).unwrap_or(BASE_PORT)
        }
    };
    Ok(format!("127.0.0.1:{port}"))
}

/// The base port to which the lab in this directory has moved.
#[must_use]
pub fn recorded_port(data: &Path) -> Option<u16> {
    fs::read_to_string(data.join(PORT_FILE)).ok()?.trim().parse().ok()
}

/// The default parent of the data directories: `data` in a checkout of this project, and otherwise `synod` in
/// [`state_home`]. Without a home directory it is always `data`.
#[must_use]
pub fn default_data() -> PathBuf {
    // Cached, because clap evaluates it for each subcommand that has the option.
    static FOUND: LazyLock<PathBuf> = LazyLock::new(|| {
        let here = || PathBuf::from(LOCAL_DATA);
        if is_checkout(Path::new("")) { here() } else { state_home().map_or_else(here, |home| home.join("synod")) }
    });
    FOUND.clone()
}

/// Whether a directory has the manifest of this project.
fn is_checkout(dir: &Path) -> bool {
    #[derive(Deserialize)]
    struct Manifest {
        package: Package,
    }
    #[derive(Deserialize)]
    struct Package {
        name: String,
    }
    let manifest = fs::read_to_string(dir.join("Cargo.toml")).ok();
    let manifest: Option<Manifest> = manifest.and_then(|text| toml::from_str(&text).ok());
    manifest.is_some_and(|manifest| manifest.package.name == "synod")
}

/// The user's state directory: `$XDG_STATE_HOME`, or `~/.local/state`.
#[must_use]
pub fn state_home() -> Option<PathBuf> {
    let configured = env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let home =
        || Some(PathBuf::from(env::var_os("HOME").filter(|home| !home.is_empty())?).join(".local").join("state"));
    configured.or_else(home)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    #[test]
    fn checkout_detection_requires_this_projects_manifest() {
        let dir = TempDir::new().unwrap();
        assert!(!is_checkout(dir.path()));
        for (manifest, expected) in [
            ("[package]\nname = \"synod\"\nversion = \"9.9.9\"", true),
            ("[package]\nname = \"other\"\n[dependencies]\nsynod = \"1\"", false),
            ("[workspace]\nmembers = [\"synod\"]", false),
            ("name = ", false),
        ] {
            fs::write(dir.path().join("Cargo.toml"), manifest).unwrap();
            assert_eq!(is_checkout(dir.path()), expected, "{manifest}");
        }
    }
}
