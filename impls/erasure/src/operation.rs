//! The progress of one read, write or repair, on the node that coordinates it.
//!
//! The protocol is Coded Atomic Storage (Cadambe et al. 2014), which resembles ABD with erasure
//! codes. Each value, or *text*, is split into coded *pieces*, one for each node that stores data.
//! Any `code.data` pieces restore the text, and any two quorums have that many nodes in common.
//!
//! A `Tag` names a version of a text. A version is *finished* (the paper's "finalized") once a
//! quorum has stored its pieces. Reads see only finished versions, so they can find enough pieces.
//!
//! In each phase, the coordinator sends a `Question` to the nodes, and waits for the `Answer`s of a
//! quorum:
//!
//! | operation | phases |
//! |---|---|
//! | write | `Newest`, `Store` the next version, `Finish` |
//! | read | `Newest`, `Fetch` |
//! | repair | `Newest`, `Fetch`, `Store` the same version again, `Finish` |
//!
//! A repair replaces pieces that nodes have lost or missed. The code treats it as a read without a
//! client's request.
//!
//! The caller sends `questions`, passes each answer to `record_answer`, and asks `next_phase`
//! whether the phase is over.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tribunal_own::{NodeId, RequestId, Setup};

use super::code::{Code, Piece};
use super::pieces::Tag;
use super::texts::TextCall;
use super::{Round, piece_index};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Question {
    /// Return your newest finished version.
    Newest,
    /// Store this piece of a version.
    Store(Tag, Piece),
    /// Mark this version as finished.
    Finish(Tag),
    /// Mark this version as finished, and return your piece of it. The mark does the job of ABD's
    /// write-back: no later read can return an older version.
    Fetch(Tag),
    /// A heartbeat, which gets no answer. It lists some keys with the sender's newest finished
    /// version of each, so that the receiver learns of writes that it has missed.
    Versions(Vec<(u64, Tag)>),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Answer {
    /// The node's newest finished version, or the default tag if it has none.
    Newest(Tag),
    /// The acknowledgement of `Store` or `Finish`.
    Done,
    /// The piece, if the node has one.
    Piece(Option<Piece>),
    /// There is a newer version, and the piece is gone.
    Newer,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Phase {
    /// Asks for the newest version. Holds the highest one so far.
    Newest(Tag),
    /// Stores the pieces of this version, which has this text.
    Store(Tag, String),
    /// Reports this version as finished. Keeps the text, in case the operation restarts.
    Finish(Tag, String),
    /// Fetches this version. Holds the pieces so far, by their indices.
    Fetch(Tag, BTreeMap<usize, Piece>),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Operation {
    /// The client's request that waits for the operation; `None` for a repair.
    pub(super) request: Option<RequestId>,
    pub(super) key: u64,
    call: TextCall,
    /// The current phase.
    step: Phase,
    /// The nodes that have answered in this phase.
    pub(super) heard: BTreeSet<NodeId>,
    /// True if a `Fetch` came too late: a node has deleted its piece for a newer version.
    is_late: bool,
}

pub(super) enum NextPhase {
    /// The operation continues, in a new phase.
    Step(Operation),
    /// The operation is complete. Only a read that found a text has `Some`.
    Done(Option<String>),
}

impl Operation {
    pub(super) fn new(request: Option<RequestId>, key: u64, call: TextCall) -> Self {
        Operation {
            request,
            key,
            call,
            step: Phase::Newest(Tag::default()),
            heard: BTreeSet::new(),
            is_late: false,
        }
    }

    /// Returns the size in bytes of the text that the operation writes.
    pub(super) fn size(&self) -> u64 {
        match &self.call {
            TextCall::Write(text) => text.len() as u64,
            TextCall::Read => 0,
        }
    }

    /// Returns this operation at the start of another phase, without any answers.
    fn enter(&self, step: Phase) -> NextPhase {
        NextPhase::Step(Operation {
            step,
            ..Operation::new(self.request, self.key, self.call.clone())
        })
    }

    /// Restarts the operation without the answers so far, after the set of nodes that store pieces
    /// has changed. A version that was begun stays the same, since some nodes may have it. Its
    /// pieces are stored again, because a node that has just joined the set needs its own.
    pub(super) fn restart(self) -> Self {
        let step = match self.step {
            Phase::Newest(_) | Phase::Fetch(..) => Phase::Newest(Tag::default()),
            Phase::Store(tag, text) | Phase::Finish(tag, text) => Phase::Store(tag, text),
        };
        Operation {
            step,
            ..Operation::new(self.request, self.key, self.call)
        }
    }

    /// Returns a function that gives the question for each node in this phase.
    pub(super) fn questions<'a>(&self, setup: &'a Setup) -> impl Fn(NodeId) -> Question + use<'a> {
        let pieces = match &self.step {
            Phase::Store(_, text) => Code::from_setup(setup).split(text),
            _ => Vec::new(),
        };
        let (step, key) = (self.step.clone(), self.key);
        move |node| match step {
            Phase::Newest(_) => Question::Newest,
            Phase::Store(tag, _) => {
                Question::Store(tag, pieces[piece_index(key, node, setup)].clone())
            }
            Phase::Finish(tag, _) => Question::Finish(tag),
            Phase::Fetch(tag, _) => Question::Fetch(tag),
        }
    }

    pub(super) fn record_answer(&mut self, from: NodeId, answer: Answer, setup: &Setup) {
        self.heard.insert(from);
        match (&mut self.step, answer) {
            (Phase::Newest(newest), Answer::Newest(tag)) => *newest = tag.max(*newest),
            (Phase::Fetch(_, pieces), Answer::Piece(Some(piece))) => {
                pieces.insert(piece_index(self.key, from, setup), piece);
            }
            (_, Answer::Newer) => self.is_late = true,
            _ => {}
        }
    }

    /// Returns the next phase or the result, or `None` while the operation needs more answers.
    ///
    /// A write puts `writer` and `round` into the tag of its new version. `writer` is this node,
    /// and `round` is its unique id for the current phase. So two concurrent writes get different
    /// tags, even if they have the same coordinator.
    pub(super) fn next_phase(
        &self,
        code: Code,
        quorum: usize,
        (writer, round): (NodeId, Round),
    ) -> Option<NextPhase> {
        // The requested version is gone, so start again with the newest.
        if self.is_late {
            return Some(self.enter(Phase::Newest(Tag::default())));
        }
        if self.heard.len() < quorum {
            return None;
        }
        Some(match (&self.step, &self.call) {
            // The key was never written.
            (Phase::Newest(tag), TextCall::Read) if *tag == Tag::default() => NextPhase::Done(None),
            (Phase::Newest(tag), TextCall::Read) => self.enter(Phase::Fetch(*tag, BTreeMap::new())),
            (Phase::Newest(tag), TextCall::Write(text)) => {
                let tag = Tag {
                    number: tag.number + 1,
                    writer,
                    round,
                };
                self.enter(Phase::Store(tag, text.clone()))
            }
            (Phase::Store(tag, text), _) => self.enter(Phase::Finish(*tag, text.clone())),
            (Phase::Finish(..), _) => NextPhase::Done(None),
            // Wait until there are enough pieces to restore the text.
            (Phase::Fetch(_, pieces), _) if pieces.len() < code.data => return None,
            (Phase::Fetch(tag, pieces), _) => {
                let text = code.join(pieces);
                match (self.request, text) {
                    // A repair stores the pieces of the same version again.
                    (None, Some(text)) => self.enter(Phase::Store(*tag, text)),
                    // `text` is `None` if the pieces do not fit together, as after a seeded bug.
                    // The read then returns nil.
                    (_, text) => NextPhase::Done(text),
                }
            }
        })
    }
}
