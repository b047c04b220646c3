//! A read, a write or a repair, step by step, on the node that executes it.
//!
//! The protocol is Coded Atomic Storage (Cadambe et al. 2014). Each value, or *text*, is split into
//! coded *pieces*, one for each node that stores data (a *keeper*). A `Tag` names a version of a
//! text. A version is *finished* once enough nodes have a piece of it.
//!
//! | step | write | read | repair |
//! |---|---|---|---|
//! | 1 | ask for the newest version | as a write does | as a write does |
//! | 2 | store the pieces of the next version | fetch pieces | fetch pieces |
//! | 3 | report that enough nodes have a piece | | store the pieces of that version |
//! | 4 | | | report that enough nodes have a piece |
//!
//! A step ends once a quorum has answered. A read also needs enough pieces.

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
    /// Enough nodes have a piece of this version.
    Finish(Tag),
    /// Enough nodes have a piece of this version; return your piece of it.
    Fetch(Tag),
    /// A page of keys, each with the sender's finished version of its text, if any. This is a
    /// heartbeat, and gets no response.
    Versions(Vec<(u64, Tag)>),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Answer {
    Newest(Tag),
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
    step: Phase,
    /// The nodes that have answered in this step.
    pub(super) heard: BTreeSet<NodeId>,
    /// True if a node no longer had its piece, because a newer version has replaced it.
    is_late: bool,
}

pub(super) enum NextPhase {
    Step(Operation),
    /// The operation is complete, with the text that it read.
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

    fn enter(&self, step: Phase) -> NextPhase {
        NextPhase::Step(Operation {
            step,
            ..Operation::new(self.request, self.key, self.call.clone())
        })
    }

    /// Restarts the operation without the responses so far, after the set of keepers has changed. A
    /// version that was begun stays the same, since some nodes may have it. Its pieces are stored
    /// again, because a node that has just become a keeper needs its own.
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

    /// Returns a function that gives the question for each node in this step.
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

    /// Returns the next step, once it is known. A write names its new version by `writer` and
    /// `round`. The round identifies the writer's current question, so concurrent writes of one
    /// node get different versions.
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
