//! Keeps the programs of a user's workload (its model, clients and checker) in the folder of a run,
//! so that its history can be checked again after they have changed, or on another host. In their
//! commands, `{here}` stands for the folder of the manifest, and later for its copy.
//!
//! ```text
//!   workload/
//!     workload.json    the commands; `{here}` is this folder
//!     model.py         the files that they need
//! ```
//!
//! If the programs need files from outside `{here}`, the copy begins as many folders higher as it
//! takes:
//!
//! ```text
//!   workload/
//!     workload.json    `{here}` is the folder `shop`
//!     shop/model.py
//!     lib/prices.py    `../lib/prices.py`
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};
use tribunal_adapter::manifest_schema::WorkloadTable;
use tribunal_report::files::{OWN_COMMANDS, OWN_WORKLOAD};
use tribunal_terminal::exit::{usage, write_error};
use tribunal_terminal::output::shell_path;

use super::OwnPrograms;

/// The size limit for copying. A larger file is a compiled program, and is hard-linked, because a
/// soak would fill the disk with its copies.
const COPIED_BYTES_MAX: u64 = 1 << 20;

/// The content of `workload.json`.
#[derive(Serialize, Deserialize)]
struct KeptWorkload {
    name: String,
    commands: WorkloadTable,
    /// The place of `{here}` within the folder, unless it is the folder itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    here: Option<PathBuf>,
    /// The folder from which the files were copied. Older runs do not have it.
    #[serde(default)]
    from: Option<String>,
}

impl OwnPrograms {
    /// Copies the programs into the folder of a run.
    pub fn keep_in(&self, run: &Path) -> anyhow::Result<()> {
        let folder = run.join(OWN_WORKLOAD);
        self.copy_to(&folder, run)
            .map_err(|error| write_error(&folder, &error))
    }

    fn copy_to(&self, folder: &Path, run: &Path) -> io::Result<()> {
        let mut files = self.needed_files(run)?;
        let original = self.here.canonicalize()?;
        let inner = inner_folder(&original, &files);
        // Drop paths that climb above the root. There `..` has no effect, but in the copy it would
        // lead out of the folder.
        files.retain(|file| levels_up(file) <= inner.components().count());

        let here = folder.join(&inner);
        fs::create_dir_all(&here)?;
        for file in files {
            keep_file(&self.here.join(&file), &here.join(&file))?;
        }

        let kept = KeptWorkload {
            name: self.name.clone(),
            commands: self.table.clone(),
            here: Some(inner).filter(|it| !it.as_os_str().is_empty()),
            from: Some(original.to_string_lossy().into_owned()),
        };
        let text = serde_json::to_string_pretty(&kept)? + "\n";
        fs::write(folder.join(OWN_COMMANDS), text)
    }
}

/// Returns the last components of the folder `here`: as many as it takes to keep all files within
/// the copy.
fn inner_folder(here: &Path, files: &BTreeSet<PathBuf>) -> PathBuf {
    let levels = files.iter().map(|file| levels_up(file)).max().unwrap_or(0);
    let is_name = |it: &Component<'_>| matches!(it, Component::Normal(_));
    let names: Vec<Component<'_>> = here.components().filter(is_name).collect();
    names[names.len().saturating_sub(levels)..].iter().collect()
}

fn levels_up(file: &Path) -> usize {
    let components = file.components();
    components.filter(|it| *it == Component::ParentDir).count()
}

fn keep_file(from: &Path, to: &Path) -> io::Result<()> {
    // Two paths may lead to one file. A copy onto its own hard link would empty the original.
    if to.exists() {
        return Ok(());
    }
    fs::create_dir_all(to.parent().unwrap_or(to))?;

    // A hard link to a symbolic link would point to nothing in its new place.
    let from = from.canonicalize()?;
    if fs::metadata(&from)?.len() > COPIED_BYTES_MAX && fs::hard_link(&from, to).is_ok() {
        return Ok(());
    }
    fs::copy(from, to).map(drop)
}

/// The file with the commands of a run, if the run had a workload of its own.
pub fn commands_file(run: &Path) -> Option<PathBuf> {
    Some(run.join(OWN_WORKLOAD).join(OWN_COMMANDS)).filter(|file| file.is_file())
}

/// Describes the programs that a run has kept, without starting them. A run's folder may come from
/// anybody, so they start only if the user passes `--trust`.
pub fn read(run: &Path) -> anyhow::Result<Option<&'static OwnPrograms>> {
    let Some(kept) = KeptWorkload::read(run)? else {
        return Ok(None);
    };
    let here = kept.folder(run);
    let here = here.canonicalize();
    let here = here.map_err(|why| usage(format!("{}: {why}", kept.folder(run).display())))?;
    Ok(Some(OwnPrograms::of(&kept.name, &kept.commands, &here)))
}

/// Returns advice for a failure of the programs that a run has kept, because the copy may lack a
/// file.
pub fn advise_on_failure(run: &Path) -> Option<String> {
    let kept = KeptWorkload::read(run).ok()??;
    if let Some(file) = read(run).ok()??.missing_outside_file() {
        return Some(format!(
            "{} is missing, and a run keeps no file with an absolute path. Name the program in its \
             new place with --model or --check. To keep it with later runs, write its path \
             relative to the manifest",
            shell_path(&file)
        ));
    }

    let copy = shell_path(&kept.folder(run));
    let original = match &kept.from {
        Some(folder) => shell_path(Path::new(folder)),
        None => "the folder of the manifest".to_owned(),
    };

    Some(format!(
        "the programs ran in {copy}, which has only some files of {original}. If one is missing, \
         copy it there, or name the original program with --model or --check. To keep it with \
         later runs, add it to `files` under [workload.{}]",
        kept.name
    ))
}

impl KeptWorkload {
    fn read(run: &Path) -> anyhow::Result<Option<KeptWorkload>> {
        let Some(file) = commands_file(run) else {
            return Ok(None);
        };
        let unreadable = |why: &dyn std::fmt::Display| usage(format!("{}: {why}", file.display()));
        let text = fs::read_to_string(&file).map_err(|why| unreadable(&why))?;
        let kept = serde_json::from_str(&text).map_err(|why| unreadable(&why))?;
        Ok(Some(kept))
    }

    /// The copy of `{here}`.
    fn folder(&self, run: &Path) -> PathBuf {
        let mut folder = run.join(OWN_WORKLOAD);
        folder.extend(&self.here);
        folder
    }
}
