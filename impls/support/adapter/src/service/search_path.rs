//! The folders in which the programs of a service are searched.

use std::path::{Path, PathBuf};

use super::Service;

/// The entry of `path` that stands for the folders of the environment variable.
const USUAL_PATH: &str = "$PATH";

impl<'a> Service<'a> {
    /// The folders that are searched for programs: those in the manifest, with the newest version
    /// first. `PATH` comes last, or where the manifest has `$PATH`.
    pub(crate) fn search_path(self) -> Vec<PathBuf> {
        let named = self.path_patterns();
        let usual = std::env::var_os("PATH").unwrap_or_default();

        let mut folders = Vec::new();
        for pattern in named {
            if pattern == USUAL_PATH {
                folders.extend(std::env::split_paths(&usual));
                continue;
            }
            let found = glob::glob(pattern).into_iter().flatten().flatten();
            let mut found: Vec<PathBuf> = found.collect();
            found.sort_by_key(|folder| std::cmp::Reverse(version_numbers(folder)));
            folders.extend(found);
        }

        if !named.iter().any(|pattern| pattern == USUAL_PATH) {
            folders.extend(std::env::split_paths(&usual));
        }
        folders
    }

    /// `PATH` and its value, if the manifest adds folders to it.
    pub(crate) fn path_variable(self) -> Option<(String, String)> {
        if self.path_patterns().is_empty() {
            return None;
        }
        let path = std::env::join_paths(self.search_path()).ok()?;
        Some(("PATH".to_owned(), path.to_string_lossy().into_owned()))
    }

    fn path_patterns(self) -> &'a [String] {
        self.program().map_or(&[], |program| &program.path)
    }
}

fn version_numbers(path: &Path) -> Vec<u64> {
    let text = path.to_string_lossy().into_owned();
    let numbers = text.split(|c: char| !c.is_ascii_digit());
    numbers.filter_map(|number| number.parse().ok()).collect()
}
