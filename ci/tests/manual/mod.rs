//! Tests the manual in `docs/`: its tables agree with the code, its links lead somewhere, and the
//! commands of its guide print the output that it shows.

mod guide;
mod keys;
mod links;
mod rules;
mod scenarios;
mod shown_output;
mod tables;
mod transcript;

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the folder of the checkout.
fn root() -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    folder.canonicalize().expect("the checkout is there")
}

/// Returns the pages at the top of the checkout and in `docs/`, each with its text.
fn pages() -> Vec<(PathBuf, String)> {
    let root = root();
    let mut paths = Vec::new();
    for folder in ["", "docs", "docs/reference", "docs/findings"] {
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

/// Returns the pages of the guide, which are directly in `docs/`, except for the index and the
/// figures.
fn guide_pages() -> Vec<(PathBuf, String)> {
    let docs = root().join("docs");
    let mut pages = pages();
    pages.retain(|(path, _)| {
        path.parent() == Some(&docs)
            && !path.ends_with("SUMMARY.md")
            && !path.ends_with("figures.md")
    });
    pages
}
