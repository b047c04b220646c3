//! Writes and resolves the paths in a campaign file, which must still be right in another clone.
//!
//! Paths are relative to the file. But files get copied, and runs get downloaded. So the key
//! `checkout` says where the project's root was, and paths below it are first looked for in the
//! current checkout. For example, a run in `/a/runs/1` saves:
//!
//! ```text
//! checkout = "../.."
//! system = "../../kv/system.toml"
//! ```
//!
//! So the system is `kv/system.toml` below the root. A replay of that file from within the clone
//! `/b` tests `/b/kv/system.toml`, even if the file itself is in a folder for downloads.
//!
//! `make_relative` writes the paths, and `resolve` reads them. In both, `folder` is the folder of
//! the campaign file, and `current` is the working folder.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use tribunal_adapter::{Manifest, toml_fields};
use tribunal_catalog::is_manifest;
use tribunal_containers::stack::compose_file_in;
use tribunal_report::files::SCHEDULE;

use crate::UserOptions;
use crate::scenarios::tables::ScenarioTable;
use crate::system::SystemPlan;

const GIT_FOLDER: &str = ".git";

/// The keys of a campaign file that say where things are.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub(crate) struct CampaignPaths {
    checkout: Option<PathBuf>,
    // The name in the system's manifest, which tells it from another project's at the same path.
    system_name: Option<String>,
    // The name of a system, or the path of its file.
    pub system: Option<String>,
    // The folder in which the test and the commands of scenarios run.
    pub test_directory: Option<PathBuf>,
    // The user's test command, word by word.
    test: Vec<String>,
    scenario: Vec<ScenarioTable>,
}

impl UserOptions {
    /// Makes absolute paths relative to the folder of a campaign file, and sets `checkout` if any
    /// of them is inside the project.
    pub(crate) fn make_relative(&mut self, folder: &Path, current: &Path) {
        let root = git_root(current).unwrap_or(current);
        let checkout = relative(root, folder);

        let system_path = self.system.as_deref().filter(|it| is_spelled_as_path(it));
        let paths = [system_path.map(PathBuf::from), self.test_directory.clone()];
        let has_path_in_project = paths.iter().flatten().any(|it| it.starts_with(root));
        // Spell a path inside the project through `checkout`, so that `resolve` can swap the root.
        let [system_path, tests] = paths.map(|path| {
            path.map(|path| match path.strip_prefix(root) {
                Ok(inner) => checkout.join(inner),
                Err(_) => relative(&path, folder),
            })
        });

        // A system that is given by name stays as it is.
        if let Some(path) = system_path {
            self.system = Some(into_text(path));
        }
        self.test_directory = tests;
        self.checkout = has_path_in_project.then_some(checkout);
    }

    /// Looks in the working folder for the paths of a recorded run that do not exist, such as the
    /// absolute paths that earlier versions wrote on another host.
    pub(crate) fn relocate_missing(&mut self, current: &Path) {
        if let Some(system) = self.system.as_mut().filter(|it| is_spelled_as_path(it))
            && let Some(found) = find_by_ending(Path::new(system), current)
            && is_expected_system(&found, &self.system_name)
        {
            *system = into_text(found);
        }
        if let Some(folder) = self.test_directory.as_mut().filter(|it| !it.exists()) {
            *folder = find_by_ending(folder, current).unwrap_or_else(|| current.to_owned());
        }
    }
}

impl SystemPlan {
    /// Returns the path from the working folder to the system's file, if that file is outside the
    /// current checkout.
    pub fn path_outside_checkout(&self) -> Option<String> {
        let current = working_folder();
        if self
            .folder()?
            .starts_with(git_root(&current).unwrap_or(&current))
        {
            return None;
        }
        Some(into_text(relative(Path::new(&self.source), &current)))
    }
}

impl CampaignPaths {
    /// Resolves the paths of a campaign file. A path that begins with `checkout` is put below the
    /// root that `find_checkout` picks. Any other path is relative to the file.
    pub fn resolve(mut self, folder: &Path, current: &Path) -> CampaignPaths {
        let root = self.find_checkout(folder, current);
        let resolve = |path: &Path| match (&root, self.within_checkout(path)) {
            (Some(root), Some(inner)) => root.join(inner),
            _ => folder.join(path),
        };

        let system_path = match self.system_path() {
            Some(written) => Some(resolve(written)),
            None => self.find_folder_for_name(folder),
        };
        if !self.test.is_empty() || self.scenario.iter().any(ScenarioTable::may_have_commands) {
            let written = self.test_directory.as_deref().unwrap_or(Path::new("."));
            self.test_directory = Some(resolve(written));
        }
        if let Some(path) = system_path {
            self.system = Some(into_text(path));
        }
        self
    }

    /// Returns the root of the project that the file's paths should refer to. That is the first of
    /// these folders that `is_checkout` recognises:
    ///
    /// | candidate | situation |
    /// |---|---|
    /// | the working folder's repository | the user works in a clone, and the file is anywhere |
    /// | the working folder | the user works at the root of a copy without git |
    /// | the file's repository | the file was copied into a clone, and the user is elsewhere |
    /// | the root as written | the file is still where the run saved it |
    /// | any folder above the file | the file was moved within a copy without git |
    ///
    /// With `None`, all paths stay relative to the file.
    fn find_checkout(&self, folder: &Path, current: &Path) -> Option<PathBuf> {
        let folder = current.join(folder).canonicalize().ok()?;
        let written = folder.join(self.checkout.as_ref()?);

        let at_hand = [git_root(current), Some(current), git_root(&folder)];
        let roots = at_hand.into_iter().flatten().chain([&*written]);
        let mut roots = roots.chain(folder.ancestors());
        if let Some(root) = roots.find(|it| self.is_checkout(it)) {
            return root.canonicalize().ok();
        }

        // A file that names no system file and no test gives `is_checkout` little to go on. Its
        // written paths, such as `../..`, are still right in its run's folder, which has a schedule
        // next to it. From a copy they lead to an unrelated folder, so take the working folder.
        let is_copy = !folder.join(SCHEDULE).exists();
        let names_neither = self.test.is_empty() && self.system_path().is_none();
        if is_copy && names_neither {
            return current.canonicalize().ok();
        }
        None
    }

    /// Returns whether a folder looks like the project's root: it has the system's file at the
    /// right path. If the project has no such file, the test serves as evidence instead.
    fn is_checkout(&self, root: &Path) -> bool {
        let below_root = |path| Some(root.join(self.within_checkout(path)?));
        if let Some(system) = self.system_path().and_then(below_root) {
            return is_expected_system(&system, &self.system_name);
        }

        let Some(tests) = self.test_directory.as_deref().and_then(below_root) else {
            return false;
        };
        let is_file_of_test =
            |word: &String| Path::new(word).is_relative() && tests.join(word).exists();
        if self.test.iter().any(is_file_of_test) {
            return true;
        }
        // A command such as `make` names no file. The folder of the tests is weak evidence by
        // itself, so the root must also be that of a repository.
        tests.exists() && root.join(GIT_FOLDER).exists()
    }

    /// Returns the system's path as written, or `None` if the system is given by name.
    fn system_path(&self) -> Option<&Path> {
        let system = self.system.as_deref();
        system.filter(|it| is_spelled_as_path(it)).map(Path::new)
    }

    /// Resolves a bare name to a folder next to the file, unless Tribunal has a system of that
    /// name.
    fn find_folder_for_name(&self, folder: &Path) -> Option<PathBuf> {
        let name = self.system.as_deref()?;
        let path = Path::new(".").join(folder).join(name);
        let has_system = is_manifest(&path) || compose_file_in(&path).is_some();
        if !has_system || tribunal_catalog::names().contains(&name) {
            return None;
        }
        Some(path)
    }

    /// Returns the rest of a path that begins with `checkout`: `kv/system.toml` in the example
    /// above.
    fn within_checkout<'a>(&self, path: &'a Path) -> Option<&'a Path> {
        path.strip_prefix(self.checkout.as_ref()?).ok()
    }
}

/// Returns whether `system` is a path such as `./kv`, and not a name such as `redis`. Only the
/// spelling counts, and the file need not exist.
fn is_spelled_as_path(system: &str) -> bool {
    Manifest::is_file(system)
}

/// Returns whether a file describes the expected system, since another project may have a manifest
/// at the same path. A Compose file has no name to compare.
fn is_expected_system(file: &Path, expected: &Option<String>) -> bool {
    #[derive(Deserialize)]
    struct NamedManifest {
        name: String,
    }

    match (toml_fields::read_file::<NamedManifest>(file), expected) {
        (Ok(manifest), Some(name)) => manifest.name == *name,
        _ => file.exists(),
    }
}

/// Returns the working folder, or an empty path if it has been removed.
pub(crate) fn working_folder() -> PathBuf {
    std::env::current_dir().unwrap_or_default()
}

fn git_root(folder: &Path) -> Option<&Path> {
    folder.ancestors().find(|it| it.join(GIT_FOLDER).exists())
}

/// Returns a path relative to a folder. It begins with a dot, so that it is not taken for the name
/// of a system.
fn relative(path: &Path, folder: &Path) -> PathBuf {
    match pathdiff::diff_paths(path, folder) {
        Some(way) if way.starts_with("..") => way,
        Some(way) => Path::new(".").join(way),
        None => path.to_owned(),
    }
}

/// Returns the path itself, or its longest ending that exists below the working folder.
fn find_by_ending(path: &Path, current: &Path) -> Option<PathBuf> {
    let ending = |skipped| current.join(PathBuf::from_iter(path.iter().skip(skipped)));
    (0..path.iter().count()).map(ending).find(|it| it.exists())
}

fn into_text(path: PathBuf) -> String {
    path.to_string_lossy().into_owned()
}

#[cfg(all(test, unix))]
mod tests {
    use std::fs;

    use super::*;

    /// Creates two clones `a` and `b`, another project, and a folder for downloads.
    fn clones() -> (tempfile::TempDir, PathBuf) {
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path().canonicalize().unwrap();
        for clone in ["a", "b", "other"].map(|it| home.join(it)) {
            for inner in [".git", "kv", "runs/1", "tests", "../downloads"] {
                fs::create_dir_all(clone.join(inner)).unwrap();
            }
            fs::write(clone.join("kv/system.toml"), "name = 'kv'").unwrap();
        }
        fs::write(home.join("other/kv/system.toml"), "name = 'other'").unwrap();
        (folder, home)
    }

    fn options_in(clone: &Path) -> UserOptions {
        UserOptions {
            system: Some(into_text(clone.join("kv/system.toml"))),
            system_name: Some("kv".to_owned()),
            test: vec!["make".to_owned()],
            test_directory: Some(clone.join("tests")),
            ..UserOptions::default()
        }
    }

    #[test]
    fn a_file_tests_the_checkout_at_hand_wherever_it_is() {
        let (_folder, home) = clones();
        let mut options = options_in(&home.join("a"));
        options.make_relative(&home.join("a/runs/1"), &home.join("a/tests"));
        assert_eq!(options.system.as_deref(), Some("../../kv/system.toml"));

        for (file_in, typed_in, tested) in [
            ("a/runs/1", "downloads", "a"),
            ("a/runs/1", "b", "b"),
            ("a/runs/1", "other", "a"),
            ("downloads", "b/tests", "b"),
            ("b/tests", "downloads", "b"),
        ] {
            let paths: CampaignPaths = serde_json::from_value(serde_json::json!(options)).unwrap();
            let found = paths.resolve(&home.join(file_in), &home.join(typed_in));
            let expected = options_in(&home.join(tested));
            assert_eq!(found.system, expected.system, "{file_in} {typed_in}");
            assert_eq!(found.test_directory, expected.test_directory);
        }
    }

    #[test]
    fn a_system_is_found_from_its_campaign_file_however_the_path_is_spelled() {
        let (_folder, home) = clones();
        fs::create_dir(home.join("a/kv/campaigns")).unwrap();
        fs::create_dir(home.join("a/redis")).unwrap();
        fs::write(home.join("a/redis/system.toml"), "name = 'redis'").unwrap();
        let resolve = |file_in: &str, system: &str| {
            let paths = CampaignPaths {
                system: Some(system.to_owned()),
                ..CampaignPaths::default()
            };
            let found = paths.resolve(&home.join(file_in), &home.join("b"));
            PathBuf::from(found.system.unwrap())
        };

        for (file_in, system) in [
            ("a/kv", "."),
            ("a/kv/campaigns", ".."),
            ("a", "./kv"),
            ("a", "kv"),
        ] {
            let found = resolve(file_in, system).canonicalize().ok();
            assert_eq!(found, Some(home.join("a/kv")), "{system}");
        }
        assert_eq!(resolve("a", "redis"), Path::new("redis"));
        assert_eq!(resolve("downloads", "kv"), Path::new("kv"));
    }

    #[test]
    fn a_full_path_changes_only_if_it_leads_nowhere() {
        let (_folder, home) = clones();
        for (recorded, tested) in [("a", "a"), ("gone", "b")] {
            let mut options = options_in(&home.join(recorded));
            options.relocate_missing(&home.join("b"));
            assert_eq!(options, options_in(&home.join(tested)));
        }
    }
}
