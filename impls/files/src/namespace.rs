//! The metadata of the distributed file system: the tree of paths, and the list of chunks of each
//! file. The chunks themselves are in a separate erasure-coded store.
//!
//! `Namespace` is a sequential state machine. Nodes put their `NameCall`s into a replicated log,
//! and each applies that log to its own copy.
//!
//! Most calls return a `TreeReturn`, which goes to the client as it is. Two of its variants need a
//! word:
//!
//! - `Behind(offset)` is a successful append, whose text begins at this offset.
//! - `Taken` refuses a change. The path exists already, is the root, is a folder that is not empty,
//!   or lies within the folder that is moved.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tribunal_own::{Object, Setup};

use super::tree::{TreeReturn, folder_of, names_in};

/// A chunk in the erasure-coded store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Chunk {
    /// The chunk's key in that store.
    pub key: u64,
    /// The chunk's length in bytes.
    pub length: u64,
}

/// The operations on a `Namespace`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum NameCall {
    /// Create an empty file.
    Create(String),
    /// Create a folder.
    MakeFolder(String),
    /// Append a chunk to a file, which is created if it does not exist.
    Append(String, Chunk),
    /// Replace the chunks of a file. Only seeded bugs use this. One of them uses it to append, so
    /// the response is that of appending the last chunk.
    Replace(String, Vec<Chunk>),
    /// Return the chunks of a file.
    Look(String),
    /// Return the names in a folder.
    List(String),
    /// Move a file or a folder.
    Rename(String, String),
    /// Delete a file or a folder.
    Delete(String),
}

/// The result of a `NameCall`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum NameReturn {
    /// A final response, which the node passes on to its client.
    Told(TreeReturn),
    /// The chunks of the file.
    Chunks(Vec<Chunk>),
    /// The chunks of the deleted file.
    Deleted(Vec<Chunk>),
}

/// A tree of paths, with the chunks of each file; `None` for a folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Namespace {
    paths: BTreeMap<String, Option<Vec<Chunk>>>,
}

fn total_length(chunks: &[Chunk]) -> u64 {
    chunks.iter().map(|chunk| chunk.length).sum()
}

/// Returns the rest of `path` after `top`, if `path` is at or below `top`.
fn path_below<'a>(path: &'a str, top: &str) -> Option<&'a str> {
    let rest = path.strip_prefix(top)?;
    (rest.is_empty() || rest.starts_with('/')).then_some(rest)
}

impl Namespace {
    fn has_folder_of(&self, path: &str) -> bool {
        let folder = folder_of(path);
        folder.is_empty() || self.paths.get(folder) == Some(&None)
    }

    fn create(&mut self, path: &str, entry: Option<Vec<Chunk>>) -> TreeReturn {
        if !self.has_folder_of(path) {
            return TreeReturn::Missing;
        }
        if self.paths.contains_key(path) {
            return TreeReturn::Taken;
        }
        self.paths.insert(path.to_owned(), entry);
        TreeReturn::Done
    }

    fn append(&mut self, path: &str, chunk: Chunk) -> TreeReturn {
        if !self.has_folder_of(path) {
            return TreeReturn::Missing;
        }
        let file = self.paths.entry(path.to_owned());
        match file.or_insert_with(|| Some(Vec::new())) {
            Some(chunks) => {
                chunks.push(chunk);
                let offset = total_length(chunks) - chunk.length;
                TreeReturn::Behind(offset)
            }
            None => TreeReturn::OtherKind,
        }
    }

    fn rename(&mut self, from: &str, to: &str, bug: Option<&str>) -> TreeReturn {
        if !self.paths.contains_key(from) || !self.has_folder_of(to) {
            return TreeReturn::Missing;
        }
        // A folder cannot be moved into itself, except with the seeded bug of this name.
        let is_below = path_below(to, from).is_some() && bug != Some("moves-into-itself");
        if self.paths.contains_key(to) || is_below {
            return TreeReturn::Taken;
        }
        let moves = self.paths.keys().filter_map(|path| {
            let rest = path_below(path, from)?;
            Some((path.clone(), format!("{to}{rest}")))
        });
        for (from, to) in moves.collect::<Vec<_>>() {
            if let Some(entry) = self.paths.remove(&from) {
                self.paths.insert(to, entry);
            }
        }
        TreeReturn::Done
    }

    fn delete(&mut self, path: &str) -> NameReturn {
        // Only an empty folder can be deleted.
        if !names_in(path, self.paths.keys()).is_empty() {
            return NameReturn::Told(TreeReturn::Taken);
        }
        match self.paths.remove(path) {
            None => NameReturn::Told(TreeReturn::Missing),
            Some(entry) => NameReturn::Deleted(entry.unwrap_or_default()),
        }
    }

    fn execute(&mut self, call: &NameCall, bug: Option<&str>) -> NameReturn {
        // The root, whose path is empty, cannot be changed.
        let is_root = match call {
            NameCall::Create(path)
            | NameCall::MakeFolder(path)
            | NameCall::Append(path, _)
            | NameCall::Delete(path) => path.is_empty(),
            NameCall::Rename(from, to) => from.is_empty() || to.is_empty(),
            _ => false,
        };
        NameReturn::Told(match call {
            _ if is_root => TreeReturn::Taken,
            NameCall::Create(path) => self.create(path, Some(Vec::new())),
            NameCall::MakeFolder(path) => self.create(path, None),
            NameCall::Append(path, chunk) => self.append(path, *chunk),
            NameCall::Replace(path, chunks) => {
                self.paths.insert(path.clone(), Some(chunks.clone()));
                let last = chunks.last().map_or(0, |last| last.length);
                let offset = total_length(chunks) - last;
                TreeReturn::Behind(offset)
            }
            NameCall::Look(path) => match self.paths.get(path) {
                Some(Some(chunks)) => return NameReturn::Chunks(chunks.clone()),
                Some(None) => TreeReturn::OtherKind,
                None => TreeReturn::Missing,
            },
            NameCall::List(path) => match self.paths.get(path) {
                Some(Some(_)) => TreeReturn::OtherKind,
                None if !path.is_empty() => TreeReturn::Missing,
                _ => TreeReturn::Names(names_in(path, self.paths.keys())),
            },
            NameCall::Rename(from, to) => self.rename(from, to, bug),
            NameCall::Delete(path) => return self.delete(path),
        })
    }

    pub(super) fn all_chunks(&self) -> impl Iterator<Item = &Chunk> {
        self.paths.values().flatten().flatten()
    }

    /// Returns the chunks of a file according to this node's copy, which may be outdated.
    pub(super) fn chunks(&self, path: &str) -> Option<&Vec<Chunk>> {
        self.paths.get(path)?.as_ref()
    }
}

impl Object for Namespace {
    type State = Namespace;
    type Call = NameCall;
    type Return = NameReturn;

    fn perform(names: &mut Namespace, call: &NameCall) -> NameReturn {
        names.execute(call, None)
    }

    fn perform_at(names: &mut Namespace, call: &NameCall, setup: &Setup) -> NameReturn {
        names.execute(call, setup.bug)
    }

    /// Returns a sample update. `Object` requires these, so that a model checker's clients have
    /// calls to make. The file system's own clients do not use them.
    fn change(number: u64) -> NameCall {
        let (key, length) = (number, 1);
        NameCall::Append("a".to_owned(), Chunk { key, length })
    }
}

#[doc(hidden)] // former names
pub use self::{NameReturn as Named, Namespace as Names};
