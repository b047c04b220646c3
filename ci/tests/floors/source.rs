//! The files of the source.

use std::fs;
use std::path::{Path, PathBuf};

pub fn source_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src")
}

/// The Rust files of a floor, each with its code: no comments, and no tests.
pub fn code_of(floor: &str) -> Vec<(PathBuf, String)> {
    let mut waiting = vec![source_folder().join(floor)];
    if !waiting[0].exists() {
        waiting[0].set_extension("rs");
    }

    let mut files = Vec::new();
    while let Some(path) = waiting.pop() {
        if path.is_dir() {
            waiting.extend(fs::read_dir(path).unwrap().map(|it| it.unwrap().path()));
        } else if path.extension().is_some_and(|it| it == "rs") && !path.ends_with("tests.rs") {
            let text = fs::read_to_string(&path).unwrap();
            let lines = text
                .lines()
                .take_while(|line| !line.ends_with("mod tests {"));
            let lines = lines.filter(|line| !line.trim_start().starts_with("//"));
            files.push((path, Vec::from_iter(lines).join("\n")));
        }
    }
    assert!(!files.is_empty(), "{floor}");
    files
}
