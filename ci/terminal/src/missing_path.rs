//! Suggests an existing path for a misspelt one.

use std::fs;
use std::path::{Path, PathBuf};

use tribunal_adapter::did_you_mean::did_you_mean;

use super::output::shell_path;

/// Returns the end of an error about `path`: a question that names the nearest existing path. Empty
/// if `path` exists, or if no path is near.
pub fn hint(path: &Path) -> String {
    match nearest_path(path) {
        Some(near) if near != path => format!("; did you mean `{}`?", shell_path(&near)),
        _ => String::new(),
    }
}

/// Replaces each missing part of a path by the nearest name in its folder.
fn nearest_path(path: &Path) -> Option<PathBuf> {
    let mut near = PathBuf::new();
    for part in path {
        if near.join(part).exists() {
            near.push(part);
            continue;
        }

        // An empty path means the current folder, but `read_dir` does not accept it.
        let entries = fs::read_dir(Path::new(".").join(&near)).ok()?.flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let names: Vec<String> = names.collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        near.push(did_you_mean(part.to_str()?, &names)?);
    }
    Some(near)
}
