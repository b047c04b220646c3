//! Decides which images must be built again.
//!
//! `docker compose up` builds only a missing image, so a run after an edit would test the old code.
//! But a build that changes nothing still takes seconds. So the cache keeps a fingerprint of each
//! build's sources.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value as Json;

use crate::images::cache;
use crate::short_hash;
use crate::tools::output_of;

/// The default folder of runs. Its files are not sources of a build.
pub const RUNS: &str = "tribunal-runs";
/// The file that marks the folder of a run elsewhere, which is no source either.
const RUN_FILE: &str = "campaign.toml";

/// Folders that change without an edit.
const DERIVED_FOLDERS: [&str; 4] = [RUNS, ".git", "__pycache__", ".pytest_cache"];

/// The fingerprint of one image's current sources, and the file that notes its last build.
pub struct BuildState {
    file: PathBuf,
    fingerprint: String,
}

impl BuildState {
    /// Computes the fingerprint of an image's sources. `build` is the service's table of that name,
    /// and `local` is from [`list_local_images`].
    pub fn of(image: &str, build: &Json, local: &str) -> Result<BuildState, String> {
        let sources = sources_of(build);
        let dockerfile = sources.first().and_then(|it| fs::read_to_string(it).ok());
        let recipe = format!("{build}{}", dockerfile.unwrap_or_default());

        // Any image that the recipe mentions may be its base.
        let is_mentioned = |line: &&str| {
            line.split_once(' ')
                .is_some_and(|(name, _)| recipe.contains(name) && name != image)
        };
        let mut bases: Vec<&str> = local.lines().filter(is_mentioned).collect();
        bases.sort_unstable();

        let mut listing = format!("{recipe}{bases:?}");
        for source in sources.iter().filter_map(|it| it.canonicalize().ok()) {
            list_files(&source, &mut listing);
        }

        Ok(BuildState {
            file: cache::builds_folder()?.join(short_hash(image)),
            fingerprint: short_hash(&listing),
        })
    }

    /// Returns whether the current sources have given the image with this id, so that it need not
    /// be built again.
    pub fn has_given(&self, id: &str) -> bool {
        fs::read_to_string(&self.file).is_ok_and(|noted| noted == self.note_for(id))
    }

    /// Returns whether Tribunal built the image with this id, from any sources.
    pub fn is_own(&self, id: &str) -> bool {
        fs::read_to_string(&self.file)
            .is_ok_and(|noted| noted.split_whitespace().nth(1) == Some(id))
    }

    pub fn note_result(&self, id: &str) {
        // Without the note, the image is built again, or counts as the user's.
        let _ = fs::write(&self.file, self.note_for(id));
    }

    fn note_for(&self, id: &str) -> String {
        format!("{} {id}\n", self.fingerprint)
    }
}

/// Returns a line for each image that Docker has, with its name, its tag and its id.
pub fn list_local_images() -> String {
    let mut command = Command::new("docker");
    output_of(command.args(["images", "--format", "{{.Repository}} {{.Tag}} {{.ID}}"]))
        .unwrap_or_default()
}

/// Returns the folder from which a service is built, or `None` if the context is a URL.
pub fn context_of(build: &Json) -> Option<PathBuf> {
    let context = PathBuf::from(build["context"].as_str()?);
    context.is_absolute().then_some(context)
}

/// Returns the local paths that a build reads, with the Dockerfile first.
fn sources_of(build: &Json) -> Vec<PathBuf> {
    let Some(context) = context_of(build) else {
        return Vec::new();
    };
    let dockerfile = context.join(build["dockerfile"].as_str().unwrap_or("Dockerfile"));

    let others = build["additional_contexts"]
        .as_object()
        .into_iter()
        .flatten();
    let others = others
        .filter_map(|(_, place)| place.as_str())
        .map(PathBuf::from);
    let mut sources = vec![dockerfile, context];
    sources.extend(others.filter(|it| it.is_absolute()));
    sources
}

/// Adds a line with the size, mode and modification time of each file at or below a path.
fn list_files(path: &Path, listing: &mut String) {
    let Ok(about) = fs::symlink_metadata(path) else {
        return;
    };
    if !about.is_dir() {
        let state = (about.len(), about.mode(), about.mtime(), about.mtime_nsec());
        *listing += &format!("{path:?} {state:?}\n");
        return;
    }

    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    for path in paths.iter().filter(|path| !is_derived(path)) {
        list_files(path, listing);
    }
}

fn is_derived(path: &Path) -> bool {
    DERIVED_FOLDERS.iter().any(|name| path.ends_with(name)) || path.join(RUN_FILE).is_file()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_changes_the_listing_and_a_run_does_not() {
        let context = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = context.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();

            let mut listing = String::new();
            list_files(context.path(), &mut listing);
            listing
        };

        let first = write("src/app.py", "1");
        assert_eq!(write("tribunal-runs/index.html", ""), first);
        assert_eq!(write("out/shop-0001/campaign.toml", ""), first);
        assert_ne!(write("src/app.py", "12"), first);
    }
}
