//! A server's data folder: a write-ahead log, the *journal*, with checkpoints.
//!
//! A state machine asks for a *persist*: a list of records that must become durable together. The
//! journal appends each persist to a file. At a start, it applies all records in order, which
//! rebuilds the state machine's durable state.
//!
//! ```text
//!   checkpoint-0007   the durable state after all earlier files
//!   journal-0008      a header, and then one frame for each group commit
//!   bulk-0007, -0008  the bulk data of the file with the same number
//!   incarnation       how often the node was started
//!   members           the nodes that founded the cluster, and the addresses of later ones
//!   folders           the id and the history of this folder, and the ids of the peers' folders
//!   marks             the latest writes that the peers have announced
//!   settings          the settings that the data depends on
//! ```
//!
//! A *frame* contains the persists of one group commit, in order, under one checksum and one
//! sequence number. A frame is atomic, so a crash keeps a prefix of the persists, each complete.
//!
//! A node refuses to start with a damaged journal. But some protocols can repair damaged data from
//! other nodes. Such *bulk data* is kept apart, in files without checksums. With `folders` and
//! `marks`, a node notices that a peer has lost data.
//!
//! # Checkpoints
//!
//! The number in a file's name is its *generation*. When `journal-0008` above exceeds its size:
//!
//! 1. The node closes it, and continues in an empty `journal-0010`.
//! 2. Another thread reads `checkpoint-0007` and `journal-0008`, and writes their result as
//!    `checkpoint-0009`.
//! 3. That thread deletes the files 0007 and 0008.
//!
//! Both new files are written under temporary names, and then renamed. So at any point, a start can
//! read the newest checkpoint, and all journals from its number on.
//!
//! # Syncs
//!
//! If the previous process was killed before a sync, its data may be only in the page cache. So
//! recovery syncs every file that it trusted, and the folders with their names, before the node
//! sends anything.
//!
//! A failed write or sync is never repeated: the kernel may have dropped the pages, and would then
//! report success. The node ends instead. Its next start may still read data from the page cache
//! that the disk never received (Rebello et al., "Can Applications Recover from fsync Failures?",
//! ATC 2020). Only the last frame can be affected, because each frame is synced before the next
//! is written. So recovery writes that frame again, and syncs it, before it trusts it.

mod checkpoint;
mod disk;
mod folder;
mod frames;
mod log;
mod overwritten;
mod recovery;
mod side_file;

use std::any::Any;
use std::io;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tribunal_machine::Machine;

pub use self::disk::{Disk, DiskFile, FileSystem};
pub(super) use self::folder::DataFolder;
pub use self::folder::Identity;
pub(super) use self::log::DynJournal;
pub(super) use self::overwritten::OverwrittenFile;
use crate::options::Mutant;
use crate::side_file::BULK;
use crate::untyped::{self, AnyValue, DynDurable};

/// The reason why the journal cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JournalError {
    /// The operating system reported an error.
    #[error("{action} {}", path.display())]
    Io {
        /// The attempted action.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
    /// Another process has locked the folder.
    #[error("lock {}: another process uses this data folder", path.display())]
    Locked {
        /// The folder.
        path: PathBuf,
    },
    /// The folder belongs to another node, or is not a data folder.
    #[error("use {}: it holds {found}", path.display())]
    Foreign {
        /// The file or folder.
        path: PathBuf,
        /// A description of the content that was found.
        found: String,
    },
    /// Durable bytes have changed, or are missing.
    #[error("read {} at byte {offset}: {why}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The position in the file.
        offset: usize,
        /// The reason.
        why: String,
    },
}

impl JournalError {
    fn io(action: &'static str, path: &Path) -> impl Fn(io::Error) -> JournalError + use<> {
        let path = path.to_owned();
        move |source| JournalError::Io {
            action,
            path: path.clone(),
            source,
        }
    }

    fn foreign(path: &Path, found: String) -> JournalError {
        let path = path.to_owned();
        JournalError::Foreign { path, found }
    }

    fn damaged(path: &Path, offset: usize, why: &str) -> JournalError {
        JournalError::Damaged {
            path: path.to_owned(),
            offset,
            why: why.to_owned(),
        }
    }
}

/// The findings of a recovery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// The number of starts of the node, including this one.
    pub incarnation: u64,
    /// The number of frames after the checkpoint.
    pub frames: u64,
    /// The number of bytes that were cut off after an interrupted write.
    pub torn_bytes: u64,
}

/// The settings of a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalSettings {
    /// A journal longer than this, and longer than the latest checkpoint, is replaced by a
    /// checkpoint at its next write.
    pub checkpoint_bytes: u64,
    /// The seeded bug, if any.
    pub mutant: Option<Mutant>,
}

const INCARNATION: &str = "incarnation";
pub(super) const MEMBERS: &str = "members";
pub(super) const FOLDERS: &str = "folders";
pub(super) const MARKS: &str = "marks";
pub(super) const SETTINGS: &str = "settings";
const JOURNAL: &str = "journal";
const CHECKPOINT: &str = "checkpoint";

fn file_name(kind: &str, generation: u64) -> String {
    format!("{kind}-{generation:04}")
}

/// An open journal of the state machine `M`. This is a typed wrapper of `DynJournal`, which servers
/// use directly.
pub struct Journal<M: Machine> {
    log: DynJournal,
    /// The state that the records have built, kept in memory.
    memory: Box<dyn DynDurable>,
    machine: PhantomData<M>,
}

impl<M: Machine> Journal<M> {
    /// Opens or creates the data folder of `identity`. A folder of another node, cluster, machine
    /// or format is refused, and not changed.
    pub fn open(
        path: &Path,
        identity: &Identity,
        checkpoint_bytes: u64,
    ) -> Result<Self, JournalError> {
        let settings = JournalSettings {
            checkpoint_bytes,
            mutant: None,
        };
        Self::open_on(Arc::new(FileSystem), path, identity, settings)
    }

    /// Opens a data folder on any disk, with these settings.
    pub fn open_on(
        disk: Arc<dyn Disk>,
        path: &Path,
        identity: &Identity,
        settings: JournalSettings,
    ) -> Result<Self, JournalError> {
        let kind = untyped::machine_type::<M>();
        let (log, memory) = DynJournal::open(disk, path, identity, settings, kind)?;
        Ok(Journal {
            log,
            memory,
            machine: PhantomData,
        })
    }

    /// Returns the durable state that all records so far have built.
    pub fn durable(&self) -> &M::Durable {
        let durable: &dyn Any = self.memory.durable();
        durable.downcast_ref().expect("it is that of the machine")
    }

    /// The findings of the recovery.
    pub fn recovery(&self) -> &Recovery {
        &self.log.recovery
    }

    /// Makes persists durable, all or none. After an error, the journal must not be used again.
    pub fn append(&mut self, persists: &[Vec<M::Record>]) -> Result<(), JournalError> {
        let persists = persists.iter().map(|records| records as &dyn AnyValue);
        let persists: Vec<&dyn AnyValue> = persists.collect();
        self.log.append(&persists)?;
        for persist in persists {
            self.memory.apply(persist);
        }
        Ok(())
    }

    /// Returns whether the journal exceeds its size limit.
    pub fn checkpoint_is_due(&self) -> bool {
        self.log.checkpoint_is_due()
    }

    /// Begins the next generation with a checkpoint of all records so far. After an error, the
    /// journal must not be used again.
    pub fn checkpoint(&mut self) -> Result<(), JournalError> {
        let length = self.log.begin_checkpoint()?.write()?;
        self.log.end_checkpoint(length);
        Ok(())
    }
}

#[cfg(test)]
mod crash;
#[cfg(test)]
mod tests;
