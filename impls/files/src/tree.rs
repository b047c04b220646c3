//! The sequential specification of the distributed file system: a tree of folders and files.
//! Histories are checked against it.
//!
//! The state maps each full path, such as `f/a`, to a file or a folder. The root has the empty
//! path, and no entry.
//!
//! `Tree::change` also supplies the *sample calls*, which the clients of a model check send in
//! order. A search has room for only a few, and may begin at any of them. So neighbouring calls are
//! chosen to conflict.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tribunal_own::Object;

/// The specification of a tree, for one client at a time.
#[derive(Clone, Copy, Debug)]
pub enum Tree {}

/// The first of the sample calls on folders.
pub(super) const FOLDERS: u8 = 3;
/// The first of the sample calls that create a file, delete it, and list the root.
pub(super) const REMOVED: u8 = 6;
/// The first of the sample calls that append to a file, and delete it.
pub(super) const DELETED: u8 = 13;

/// The calls of a [`Tree`]. Paths are names with `/` between them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TreeCall {
    /// Create an empty file.
    Create(String),
    /// Create a folder.
    MakeFolder(String),
    /// Append to a file, which is created if it does not exist.
    Append {
        /// The path of the file.
        path: String,
        /// The text.
        text: String,
    },
    /// Return the content of a file.
    Read(String),
    /// Return the names in a folder. The root has the empty path.
    List(String),
    /// Move a file or a folder.
    Rename {
        /// The old path.
        from: String,
        /// The new path, which must not exist.
        to: String,
    },
    /// Delete a file or an empty folder.
    Delete(String),
}

/// The answers of a [`Tree`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TreeReturn {
    /// The call took effect.
    Done,
    /// The text was appended, and the file had this many bytes before.
    Behind(u64),
    /// The content of the file.
    Text(String),
    /// The names in the folder.
    Names(Vec<String>),
    /// The path or its folder does not exist.
    Missing,
    /// The path exists already, or the folder is not empty. This is also the response to a change
    /// of the root, and to a move of a folder into itself.
    Taken,
    /// The path is a folder instead of a file, or the reverse.
    OtherKind,
}

/// A file with its text, or a folder.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TreeEntry {
    /// A file.
    File(String),
    /// A folder.
    Folder,
}

/// The folder that contains a path: `f` for `f/a`, and the root for `a`.
pub(super) fn folder_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}

/// The names directly in a folder.
pub(super) fn names_in<'a>(folder: &str, paths: impl Iterator<Item = &'a String>) -> Vec<String> {
    let inside = paths.filter(|path| folder_of(path) == folder);
    let name = |path: &String| path.rsplit('/').next().unwrap_or_default().to_owned();
    inside.map(name).collect()
}

/// The new path of `path` after `from` was moved to `to`, if this affects it.
fn moved_path(path: &str, from: &str, to: &str) -> Option<String> {
    let rest = path.strip_prefix(from)?;
    (rest.is_empty() || rest.starts_with('/')).then(|| format!("{to}{rest}"))
}

impl Object for Tree {
    type State = BTreeMap<String, TreeEntry>;
    type Call = TreeCall;
    type Return = TreeReturn;

    fn perform(tree: &mut Self::State, call: &TreeCall) -> TreeReturn {
        let has_folder = |tree: &Self::State, path: &str| {
            let folder = folder_of(path);
            folder.is_empty() || tree.get(folder) == Some(&TreeEntry::Folder)
        };
        match call {
            // The root cannot be changed.
            TreeCall::Create(path)
            | TreeCall::MakeFolder(path)
            | TreeCall::Append { path, .. }
            | TreeCall::Rename { from: path, .. }
            | TreeCall::Rename { to: path, .. }
            | TreeCall::Delete(path)
                if path.is_empty() =>
            {
                TreeReturn::Taken
            }
            TreeCall::Create(path) | TreeCall::MakeFolder(path) => {
                if !has_folder(tree, path) {
                    return TreeReturn::Missing;
                }
                if tree.contains_key(path) {
                    return TreeReturn::Taken;
                }
                let entry = match call {
                    TreeCall::Create(_) => TreeEntry::File(String::new()),
                    _ => TreeEntry::Folder,
                };
                tree.insert(path.clone(), entry);
                TreeReturn::Done
            }
            TreeCall::Append { path, text } => {
                if !has_folder(tree, path) {
                    return TreeReturn::Missing;
                }
                let file = tree.entry(path.clone());
                match file.or_insert_with(|| TreeEntry::File(String::new())) {
                    TreeEntry::File(content) => {
                        let length = content.len() as u64;
                        content.push_str(text);
                        TreeReturn::Behind(length)
                    }
                    TreeEntry::Folder => TreeReturn::OtherKind,
                }
            }
            TreeCall::Read(path) => match tree.get(path) {
                Some(TreeEntry::File(text)) => TreeReturn::Text(text.clone()),
                Some(TreeEntry::Folder) => TreeReturn::OtherKind,
                None => TreeReturn::Missing,
            },
            TreeCall::List(path) => match tree.get(path) {
                Some(TreeEntry::File(_)) => TreeReturn::OtherKind,
                None if !path.is_empty() => TreeReturn::Missing,
                _ => TreeReturn::Names(names_in(path, tree.keys())),
            },
            TreeCall::Rename { from, to } => {
                if !tree.contains_key(from) || !has_folder(tree, to) {
                    return TreeReturn::Missing;
                }
                // A move affects `from` and all paths below it. The target must not be among them.
                let is_into_itself = moved_path(to, from, "").is_some();
                if tree.contains_key(to) || is_into_itself {
                    return TreeReturn::Taken;
                }
                let old = std::mem::take(tree);
                let paths = old.into_iter();
                *tree = paths
                    .map(|(path, entry)| (moved_path(&path, from, to).unwrap_or(path), entry))
                    .collect();
                TreeReturn::Done
            }
            TreeCall::Delete(path) => {
                if !tree.contains_key(path) {
                    return TreeReturn::Missing;
                }
                if !names_in(path, tree.keys()).is_empty() {
                    return TreeReturn::Taken;
                }
                tree.remove(path);
                TreeReturn::Done
            }
        }
    }

    /// Returns the sample call with this number, from a cycle of 16. Despite the name, some only
    /// read.
    ///
    /// | numbers | calls |
    /// |---|---|
    /// | 0 to 2 | append to `a`, rename it to `ab`, append to `a` again |
    /// | 3 to 5 (`FOLDERS`) | create the folder `f`, try to move it into itself, append to `f/a` |
    /// | 6 to 8 (`REMOVED`) | create `a`, delete it, list the root |
    /// | 9 to 12 | delete `f`, rename it to `ab`, read `ab/a`, delete `ab` |
    /// | 13 to 15 (`DELETED`) | append to `a`, delete it, append again |
    fn change(number: u64) -> TreeCall {
        let text = format!("{} ", number + 1);
        let [file_a, file_ab, folder, inside] = ["a", "ab", "f", "f/a"].map(str::to_owned);
        let rename = |from, to| TreeCall::Rename { from, to };

        // Every second cycle replaces some of them with calls that are meant to fail. These name
        // the missing folder `g`, the root, or an entry that is taken or of the wrong kind.
        let has_failures = number / 16 % 2 == 1;
        match number % 16 {
            0 if has_failures => rename(file_a, "g/a".to_owned()),
            4 if has_failures => rename(file_a, folder),
            6 if has_failures => TreeCall::Create("g/a".to_owned()),
            7 if has_failures => TreeCall::Delete(String::new()),
            5 if has_failures => TreeCall::Append { path: folder, text },
            8 if has_failures => TreeCall::List(file_a),
            11 if has_failures => TreeCall::Read(folder),
            1 => rename(file_a, file_ab),
            3 => TreeCall::MakeFolder(folder),
            4 => rename(folder, inside),
            5 => TreeCall::Append { path: inside, text },
            6 => TreeCall::Create(file_a),
            7 => TreeCall::Delete(file_a),
            8 => TreeCall::List(String::new()),
            9 => TreeCall::Delete(folder),
            10 => rename(folder, file_ab),
            11 => TreeCall::Read("ab/a".to_owned()),
            12 => TreeCall::Delete(file_ab),
            14 => TreeCall::Delete(file_a),
            // 0, 2, 13 and 15.
            _ => TreeCall::Append { path: file_a, text },
        }
    }

    /// Returns the call that clients send for each read in the bounds of a search.
    fn read() -> Option<TreeCall> {
        Some(TreeCall::Read("a".to_owned()))
    }
}

#[doc(hidden)] // former names
pub use self::TreeEntry as Entry;
