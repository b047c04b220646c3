//! The pieces of a text on one node. A *text* is a stored value, and its *pieces* are the
//! erasure-coded fragments that the nodes keep.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tribunal_own::{Bulk, NodeId};

use super::Round;
use super::code::Piece;

/// A version of a text. Later ones are greater; the default is the one before the first write.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Tag {
    /// One more than the number of the newest version that the writer found.
    pub(super) number: u64,
    pub(super) writer: NodeId,
    /// Identifies the write on its node, so that the node's concurrent writes get different tags.
    pub(super) round: Round,
}

/// A piece on a disk, which may damage it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StoredPiece {
    checksum: u32,
    /// The piece. `Bulk` data is stored outside the journal, and can come back damaged after a
    /// restart.
    bytes: Bulk,
}

impl StoredPiece {
    pub(super) fn new(piece: Piece) -> Self {
        StoredPiece {
            checksum: crc32fast::hash(&piece),
            bytes: Bulk(piece),
        }
    }

    pub(super) fn piece(&self) -> &Piece {
        &self.bytes.0
    }

    pub(super) fn is_intact(&self) -> bool {
        crc32fast::hash(&self.bytes.0) == self.checksum
    }
}

/// A node's pieces of one text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PieceStore {
    /// The latest version of which enough nodes have a piece, as far as the node knows.
    pub(super) finished: Tag,
    /// The node's pieces of that version and later ones.
    pub(super) kept: BTreeMap<Tag, StoredPiece>,
}

impl PieceStore {
    pub(super) fn store(&mut self, tag: Tag, piece: StoredPiece) {
        if tag >= self.finished {
            self.kept.insert(tag, piece);
        }
    }

    pub(super) fn lacks_a_piece(&self) -> bool {
        self.finished != Tag::default() && !self.kept.contains_key(&self.finished)
    }

    /// Returns whether any write has reached this node, finished or not.
    pub(super) fn has_version(&self) -> bool {
        self.finished != Tag::default() || !self.kept.is_empty()
    }

    /// Returns whether a second write has finished. The file system `files` writes each chunk once,
    /// and frees it with a second write.
    pub(super) fn is_overwritten(&self) -> bool {
        self.finished.number > 1
    }

    /// Drops damaged pieces, and returns their versions.
    pub(super) fn scrub(&mut self) -> Vec<Tag> {
        let damaged = self.kept.extract_if(.., |_, piece| !piece.is_intact());
        damaged.map(|(tag, _)| tag).collect()
    }

    /// Damages every piece. Returns whether there were any.
    pub(super) fn damage(&mut self) -> bool {
        let mut any = false;
        for piece in self.kept.values_mut() {
            any |= piece.bytes.damage();
        }
        any
    }

    /// Marks a version as finished: enough nodes have a piece of it. Drops the pieces of earlier
    /// versions.
    pub(super) fn finish(&mut self, tag: Tag) {
        if tag > self.finished {
            self.finished = tag;
            self.kept = self.kept.split_off(&tag);
        }
    }
}
