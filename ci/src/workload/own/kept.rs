//! Keeps a workload's programs in the folder of a run, so that its history can be judged again
//! after they have changed, or on another machine.
//!
//! ```text
//!   workload/
//!     workload.json    the commands; `{here}` is this folder
//!     model.py         the files of the commands, and the modules that they import
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};
use tribunal_adapter::manifest_schema::WorkloadTable;

use super::OwnPrograms;
use crate::report::files::{OWN_COMMANDS, OWN_WORKLOAD};
use crate::terminal::exit::{usage, write_error};

/// A larger file is a compiled program. A soak would fill the disk with its copies, so it is linked.
const COPIED_BYTES_MAX: u64 = 1 << 20;

#[derive(Serialize, Deserialize)]
struct KeptWorkload {
    name: String,
    commands: WorkloadTable,
}

impl OwnPrograms {
    /// Copies the programs into the folder of a run.
    pub fn keep_in(&self, run: &Path) -> anyhow::Result<()> {
        let folder = run.join(OWN_WORKLOAD);
        let kept = KeptWorkload {
            name: self.name.clone(),
            commands: self.table.clone(),
        };
        let text = serde_json::to_string_pretty(&kept)? + "\n";

        let write = || {
            fs::create_dir_all(&folder)?;
            for file in self.files() {
                keep_file(&self.here.join(&file), &folder.join(&file))?;
            }
            fs::write(folder.join(OWN_COMMANDS), text)
        };
        write().map_err(|error| write_error(&folder, &error))
    }

    /// The files of the programs that are within their folder, relative to it.
    fn files(&self) -> BTreeSet<PathBuf> {
        let WorkloadTable {
            model,
            client,
            check,
            ..
        } = &self.table;
        let words = [model, client, check]
            .into_iter()
            .flatten()
            .flat_map(|it| &it.0);
        let words = words.map(|word| self.here.join(word.fill(&self.here, Path::new(""))));
        let mut files: Vec<PathBuf> = words.collect();

        let model = self.model.as_ref().map(|(program, _)| &**program);
        for program in model
            .into_iter()
            .chain(self.clients.as_ref().map(|it| it.program()))
        {
            files.extend(
                program
                    .describe()
                    .into_iter()
                    .flat_map(|it| it.files.clone()),
            );
        }

        let is_within = |path: &&Path| !path.components().any(|it| it == Component::ParentDir);
        let files = files.iter().filter(|file| file.is_file());
        let relative = files.filter_map(|file| file.strip_prefix(&self.here).ok());
        relative
            .filter(is_within)
            .map(|it| it.components().collect())
            .collect()
    }
}

fn keep_file(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to.parent().unwrap_or(to))?;
    if fs::metadata(from)?.len() > COPIED_BYTES_MAX && fs::hard_link(from, to).is_ok() {
        return Ok(());
    }
    fs::copy(from, to).map(drop)
}

/// The file with the commands of a run, if the run had a workload of its own.
pub fn commands_file(run: &Path) -> Option<PathBuf> {
    Some(run.join(OWN_WORKLOAD).join(OWN_COMMANDS)).filter(|file| file.is_file())
}

/// Describes the programs that a run has kept. Only the user may decide to start them.
pub fn read(run: &Path) -> anyhow::Result<Option<&'static OwnPrograms>> {
    let Some(file) = commands_file(run) else {
        return Ok(None);
    };
    let unreadable = |why: &dyn std::fmt::Display| usage(format!("{}: {why}", file.display()));
    let text = fs::read_to_string(&file).map_err(|why| unreadable(&why))?;
    let kept: KeptWorkload = serde_json::from_str(&text).map_err(|why| unreadable(&why))?;

    let here = run.join(OWN_WORKLOAD).canonicalize()?;
    Ok(Some(OwnPrograms::of(&kept.name, &kept.commands, &here)))
}
