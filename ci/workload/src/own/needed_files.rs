//! Finds the files that a run must copy into its folder, so that its history can be checked again
//! later or on another host.
//!
//! A manifest can name three programs for a workload: a model, a client and a checker. They run in
//! the manifest's folder, which is `self.here`, and `{here}` in their commands. The needed files
//! are:
//!
//! 1. those that a command names, such as `model.py`;
//! 2. those that a shell script among them names;
//! 3. those that the manifest lists in `files`;
//! 4. those that a program itself reports, such as the modules that it has imported.
//!
//! For example, the model's command is `["sh", "{here}/model.sh"]`. That script has the line
//! `python3 "$DIR/model.py"`, and `model.py` imports `../lib/prices.py`. The run then copies
//! `model.sh` (1), `model.py` (2) and `../lib/prices.py` (4).

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use tribunal_adapter::Manifest;

use super::OwnPrograms;

/// The maximum number of listed files. A folder with more is probably a whole project, which every
/// run would copy.
const LISTED_FILES_MAX: usize = 1_000;

/// The maximum size of a shell script. A larger file is not a handwritten wrapper.
const SCRIPT_BYTES_MAX: u64 = 1 << 16;

impl OwnPrograms {
    /// Checks that the entries of `files` in the manifest can be copied: each must exist, and have
    /// a path relative to the manifest.
    pub(super) fn find_listed_files(&self, manifest: &Manifest) -> Result<(), String> {
        for path in self.listed_paths() {
            let what = if !path.exists() {
                format!("there is no file {}", path.display())
            } else if !path.starts_with(&self.here) {
                format!(
                    "expected a path relative to this file, not {}",
                    path.display()
                )
            } else {
                continue;
            };
            return Err(manifest.mistake("files", what));
        }
        Ok(())
    }

    /// Returns the needed files, relative to the manifest's folder. A path may begin with `..`, but
    /// has none later.
    ///
    /// `run` is the folder of the run. It may lie within a listed folder, and must not be copied
    /// into itself. So the subfolder that holds it is left out.
    pub(super) fn needed_files(&self, run: &Path) -> io::Result<BTreeSet<PathBuf>> {
        let mut files = BTreeSet::new();
        // The files of cases 1 and 2.
        for word in self.command_words() {
            self.add_file(&self.here.join(&word), &mut files);
            // A word with a space may be a script, as in `sh -c "exec ./model"`.
            if word.contains(' ') {
                self.add_files_of_script(&word, &self.here, &mut files);
            }
        }

        // Case 3.
        let (run, mut listed) = (run.canonicalize()?, Vec::new());
        for path in self.listed_paths() {
            list_files(&path, &run, &mut listed)?;
        }
        files.extend(listed.iter().filter_map(|file| self.relative_path(file)));

        // Case 4. A reported file may lie outside the manifest's folder, as an imported
        // `../lib/prices.py` does. Its copy keeps that relative position, so that the copied
        // program finds it.
        for file in self.reported_files().filter(|file| file.is_file()) {
            let relative = self.relative_path(file);
            files.extend(relative.or_else(|| self.path_over_ancestor(file)));
        }
        Ok(files)
    }

    /// Returns a file outside the manifest's folder that a command names by its absolute path, and
    /// that does not exist. Such a file is never copied, so another host may lack it.
    pub(super) fn missing_outside_file(&self) -> Option<PathBuf> {
        let mut paths = self.command_words().map(PathBuf::from);
        paths.find(|path| path.is_absolute() && !path.starts_with(&self.here) && !path.exists())
    }

    /// The words of all commands, with their placeholders filled.
    fn command_words(&self) -> impl Iterator<Item = String> {
        let commands = [&self.table.model, &self.table.client, &self.table.check];
        let words = commands.into_iter().flatten().flat_map(|it| &it.0);
        // A command may also have a placeholder for the history, which does not exist yet.
        let no_history = Path::new("");
        words.map(move |word| word.fill(&self.here, no_history))
    }

    /// The files and folders that the manifest lists in `files`.
    fn listed_paths(&self) -> impl Iterator<Item = PathBuf> {
        let words = self.table.files.iter();
        let no_history = Path::new("");
        words.map(move |word| self.here.join(word.fill(&self.here, no_history)))
    }

    /// The `files` that the programs list in their replies to `hello`, the first request that each
    /// gets.
    fn reported_files(&self) -> impl Iterator<Item = &PathBuf> {
        let model = self.model.as_ref().map(|(program, _)| &**program);
        let clients = self.clients.as_ref().map(|it| it.program());
        let descriptions = model
            .into_iter()
            .chain(clients)
            .flat_map(|it| it.describe());
        descriptions.flat_map(|description| &description.files)
    }

    /// Adds a file if it exists, and has a `relative_path`. If it is a shell script, also adds the
    /// files that it names.
    fn add_file(&self, path: &Path, files: &mut BTreeSet<PathBuf>) {
        let Some(relative) = self.relative_path(path).filter(|_| path.is_file()) else {
            return;
        };
        if files.insert(relative)
            && let (Some(script), Some(folder)) = (read_shell_script(path), path.parent())
        {
            self.add_files_of_script(&script, folder, files);
        }
    }

    /// Adds the files that the text of a script names. The script lies in `folder`, but runs in the
    /// manifest's folder, so a path may be relative to either.
    ///
    /// Hidden files may hold secrets, so they are copied only if the manifest lists them.
    fn add_files_of_script(&self, script: &str, folder: &Path, files: &mut BTreeSet<PathBuf>) {
        for path in possible_paths(script).filter(|path| !is_hidden(path)) {
            self.add_file(&folder.join(path), files);
            self.add_file(&self.here.join(path), files);
        }
    }

    /// Returns the path relative to the manifest's folder, with each `dir/..` removed. `None` if
    /// the path does not begin with that folder, as with `/usr/bin/python3`. A copy of such a file
    /// would be useless, because the command would still name the original.
    fn relative_path(&self, path: &Path) -> Option<PathBuf> {
        let mut relative = PathBuf::new();
        for component in path.strip_prefix(&self.here).ok()?.components() {
            match component {
                Component::CurDir => {}
                Component::ParentDir if relative.file_name().is_some() => drop(relative.pop()),
                _ => relative.push(component),
            }
        }
        Some(relative)
    }

    /// Returns the path to a file by way of a common ancestor, such as `../lib/names.py`. `None` if
    /// the only common ancestor is the root.
    fn path_over_ancestor(&self, file: &Path) -> Option<PathBuf> {
        let (here, file) = (self.here.canonicalize().ok()?, file.canonicalize().ok()?);
        let mut upwards = PathBuf::new();
        for ancestor in here.ancestors().filter(|it| it.parent().is_some()) {
            if let Ok(downwards) = file.strip_prefix(ancestor) {
                return Some(upwards.join(downwards));
            }
            upwards.push("..");
        }
        None
    }
}

/// Adds a file, or the files within a folder. Skips hidden entries, and the entry that holds the
/// folder `run`.
fn list_files(path: &Path, run: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    if path.is_file() {
        files.push(path.to_owned());
    }
    if files.len() > LISTED_FILES_MAX {
        return Err(io::Error::other(format!(
            "`files` in the manifest has more than {LISTED_FILES_MAX} files; list only those that \
             the workload needs"
        )));
    }
    if !path.is_dir() {
        return Ok(());
    }

    for entry in fs::read_dir(path)? {
        let inner = entry?.path();
        let holds_run = inner.canonicalize().is_ok_and(|it| run.starts_with(it));
        if !holds_run && !is_hidden(&inner) {
            list_files(&inner, run, files)?;
        }
    }
    Ok(())
}

fn is_hidden(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    name.as_encoded_bytes().starts_with(b".")
}

/// Returns the text of a file, if its `#!` line or its extension shows that it is a shell script.
fn read_shell_script(path: &Path) -> Option<String> {
    if fs::metadata(path).ok()?.len() > SCRIPT_BYTES_MAX {
        return None;
    }
    let text = fs::read_to_string(path).ok()?;

    let interpreter = text.lines().next()?.strip_prefix("#!").unwrap_or_default();
    let has_shell = interpreter.split(' ').any(|word| word.ends_with("sh"));
    if has_shell || path.extension().is_some_and(|it| it == "sh") {
        return Some(text);
    }
    None
}

/// Every word of a script, and each of its endings after a slash: `$HERE/bin/model` may mean
/// `bin/model`.
fn possible_paths(script: &str) -> impl Iterator<Item = &Path> {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"./_-+".contains(letter);
    let lines = script
        .lines()
        .filter(|it| !it.trim_start().starts_with('#'));
    let words = lines.flat_map(move |line| line.split(is_separator));

    let endings = words.flat_map(|word| {
        let after_slashes = word.match_indices('/').map(|(at, _)| &word[at + 1..]);
        after_slashes.chain([word])
    });
    endings.map(Path::new).filter(|path| path.is_relative())
}
