//! The disk of a node, in types that can be saved and compared.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use raft::eraftpb::{ConfState, Entry, EntryType, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Result, Storage, StorageError};
use serde::{Deserialize, Serialize};
use tribunal::protocol::objects::{KeyedCall, RegisterCall};
use tribunal::protocol::{Command, from_bytes, to_bytes};

/// A client's command.
pub type Put = Command<KeyedCall<RegisterCall>>;

/// Everything that a node has on its disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Stored {
    pub term: u64,
    pub vote: u64,
    pub commit: u64,
    /// The entries after the snapshot: the term, whether it changes the members, and the content.
    pub log: Vec<(u64, bool, Vec<u8>)>,
    pub snapshot: SavedSnapshot,
}

/// A snapshot of the log up to an index.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SavedSnapshot {
    pub index: u64,
    pub term: u64,
    pub voters: Vec<u64>,
    pub learners: Vec<u64>,
    /// The last write of each key.
    pub writes: BTreeMap<u64, Put>,
}

impl SavedSnapshot {
    pub fn of(snapshot: &Snapshot) -> Self {
        let (metadata, data) = (snapshot.get_metadata(), snapshot.get_data());
        let members = metadata.get_conf_state();
        SavedSnapshot {
            index: metadata.index,
            term: metadata.term,
            voters: members.voters.clone(),
            learners: members.learners.clone(),
            writes: from_bytes(data),
        }
    }

    fn members(&self) -> ConfState {
        ConfState::from((self.voters.clone(), self.learners.clone()))
    }
}

impl Stored {
    pub fn set(&mut self, state: &HardState) {
        (self.term, self.vote, self.commit) = (state.term, state.vote, state.commit);
    }

    pub fn append(&mut self, entry: &Entry) {
        self.log
            .truncate((entry.index - self.snapshot.index - 1) as usize);
        let changes_members = entry.get_entry_type() != EntryType::EntryNormal;
        self.log
            .push((entry.term, changes_members, entry.data.to_vec()));
    }

    /// Replaces the log up to the index of a snapshot.
    pub fn compact(&mut self, shot: SavedSnapshot) {
        let count = (shot.index - self.snapshot.index) as usize;
        self.log.drain(..count.min(self.log.len()));
        self.snapshot = shot;
    }

    pub fn term_at(&self, index: u64) -> Result<u64> {
        match index.checked_sub(self.snapshot.index) {
            None => Err(Error::Store(StorageError::Compacted)),
            Some(0) => Ok(self.snapshot.term),
            Some(place) => match self.log.get(place as usize - 1) {
                Some((term, ..)) => Ok(*term),
                None => Err(Error::Store(StorageError::Unavailable)),
            },
        }
    }

    fn entry(&self, index: u64) -> Entry {
        let (term, changes_members, data) = &self.log[(index - self.snapshot.index - 1) as usize];
        let mut entry = Entry::default();
        (entry.index, entry.term, entry.data) = (index, *term, data.clone().into());
        if *changes_members {
            entry.set_entry_type(EntryType::EntryConfChange);
        }
        entry
    }
}

/// The storage that the library reads.
#[derive(Clone)]
pub struct SharedDisk(pub Arc<Mutex<Stored>>);

impl SharedDisk {
    pub fn with<T>(&self, act: impl FnOnce(&mut Stored) -> T) -> T {
        act(&mut self.0.lock().unwrap())
    }
}

impl Storage for SharedDisk {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(self.with(|stored| {
            let mut state = HardState::default();
            (state.term, state.vote, state.commit) = (stored.term, stored.vote, stored.commit);
            RaftState::new(state, stored.snapshot.members())
        }))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        most: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        self.with(|stored| {
            if low <= stored.snapshot.index {
                return Err(Error::Store(StorageError::Compacted));
            }
            let mut entries = (low..high).map(|index| stored.entry(index)).collect();
            raft::util::limit_size(&mut entries, most.into());
            Ok(entries)
        })
    }

    fn term(&self, index: u64) -> Result<u64> {
        self.with(|stored| stored.term_at(index))
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.with(|stored| stored.snapshot.index + 1))
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.with(|stored| stored.snapshot.index + stored.log.len() as u64))
    }

    fn snapshot(&self, least: u64, _: u64) -> Result<Snapshot> {
        self.with(|stored| {
            let shot = &stored.snapshot;
            if shot.index < least {
                return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
            }
            let mut snapshot = Snapshot::default();
            snapshot.set_data(to_bytes(&shot.writes).into());
            let metadata = snapshot.mut_metadata();
            (metadata.index, metadata.term) = (shot.index, shot.term);
            metadata.set_conf_state(shot.members());
            Ok(snapshot)
        })
    }
}
