//! The folders in which the programs of a service are searched.

use std::path::{Path, PathBuf};

use super::Service;

/// The entry of `path` that represents the folders of the environment variable `PATH`.
const USUAL_PATH: &str = "$PATH";

impl<'a> Service<'a> {
    /// The folders that are searched for programs. The manifest's folders come first, newest
    /// version first. `PATH` comes last, or where the manifest has `$PATH`.
    pub(crate) fn search_path(self, here: &Path) -> Vec<PathBuf> {
        let named = self.path_patterns();
        let usual = std::env::var_os("PATH").unwrap_or_default();

        let mut folders = Vec::new();
        for pattern in named {
            if pattern == USUAL_PATH {
                folders.extend(std::env::split_paths(&usual));
                continue;
            }
            let pattern =
                pattern.replace("{here}", &glob::Pattern::escape(&here.to_string_lossy()));
            let found = glob::glob(&pattern).into_iter().flatten().flatten();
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
    pub(crate) fn path_variable(self, here: &Path) -> Option<(String, String)> {
        if self.path_patterns().is_empty() {
            return None;
        }
        let path = std::env::join_paths(self.search_path(here)).ok()?;
        Some(("PATH".to_owned(), path.to_string_lossy().into_owned()))
    }

    fn path_patterns(self) -> &'a [String] {
        self.program().map_or(&[], |program| &program.path)
    }
}

/// All numbers in a path, by which folders such as `9.6/bin` and `15/bin` sort by version.
fn version_numbers(path: &Path) -> Vec<u64> {
    let text = path.to_string_lossy().into_owned();
    let numbers = text.split(|c: char| !c.is_ascii_digit());
    numbers.filter_map(|number| number.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use crate::Manifest;

    #[test]
    fn a_folder_may_be_next_to_the_manifest() {
        let folder = tempfile::tempdir().unwrap();
        let here = folder.path().canonicalize().unwrap().join("no [pattern]");
        std::fs::create_dir_all(here.join("bin")).unwrap();
        let text = "version = 1\nname = 'mine'\n[node]\ncommand = ['x']\nports = [7000]\npath = ['{here}/bin']";
        std::fs::write(here.join("system.toml"), text).unwrap();

        assert_eq!(Manifest::read(&here).unwrap().path()[0], here.join("bin"));
    }
}
