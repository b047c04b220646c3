//! The manual in `docs/`: its tables say what the catalogue says, its links lead somewhere,
//! and its commands do what it says.

mod blocks;
mod commands;
mod links;
mod rules;
mod scenarios;
mod tables;
mod tutorial;

use std::fs;
use std::path::{Path, PathBuf};

/// The folder of the checkout.
fn root() -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    folder.canonicalize().expect("the checkout is there")
}

/// The README, and every page in `docs/`, each with its text.
fn pages() -> Vec<(PathBuf, String)> {
    let root = root();
    let mut paths = vec![root.join("README.md")];
    for folder in ["docs", "docs/systems"] {
        let files = fs::read_dir(root.join(folder)).expect("a folder");
        let files = files.map(|file| file.expect("a file").path());
        paths.extend(files.filter(|path| path.extension().is_some_and(|kind| kind == "md")));
    }
    paths.sort();
    let read = |path: PathBuf| {
        let text = fs::read_to_string(&path).expect("a text");
        (path, text)
    };
    paths.into_iter().map(read).collect()
}

/// A page without the tables and commands that a test writes.
fn without_tables(text: &str) -> String {
    let mut parts = text.split(tables::WRITTEN);
    let first = parts.next().unwrap_or_default().to_owned();
    let behind = parts.filter_map(|part| part.split_once(tables::END));
    behind.fold(first, |text, (_, rest)| text + rest)
}
