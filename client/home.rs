//! Expands `~` in paths that no system shell has seen.

use std::env;
use std::path::{Path, PathBuf};

/// Replaces a leading `~` component with the home directory. `~user` and `./~` are ordinary names.
pub(crate) fn expand(path: impl AsRef<Path>) -> PathBuf {
    let path = path.as_ref();
    match (path.strip_prefix("~"), env::home_dir()) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leading_tilde_component_is_expanded() {
        let home = env::home_dir().unwrap();
        assert_eq!([expand("~"), expand("~/a/b"), expand("~//a")], [home.clone(), home.join("a/b"), home.join("a")]);
        for path in ["", "-", "~a", "./~", "a/~/b", "/~"] {
            assert_eq!(expand(path), Path::new(path));
        }
    }
}
