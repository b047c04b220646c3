//! The facts about the order of an imported log apart from its times, and the doubts that they
//! raise.
//!
//! A client takes a *turn* if it ends one call and begins the next in the same tick of the clock.
//! That orders the two calls only if the client is a *session*, which makes one call at a time.

use std::collections::BTreeMap;

use super::turns::Turns;
use super::{RealOrder, Slack, Ties};
use crate::formats::ambiguity::field_answer;
use crate::{Choice, Question};

/// The facts about the order of a file, apart from its times.
#[derive(Default)]
pub(in crate::formats) struct Evidence {
    /// The caller's choice. The default is `Ties::Proved`.
    pub(in crate::formats) ties: Option<Ties>,
    /// With [`Ties::Proved`], a client that keeps its turns even in tied ticks. This is for a
    /// caller that knows the client. [`Ties::OfClient`] is for one that tries them all.
    pub(in crate::formats) favoured_client: Option<u64>,
    /// The user's `--order`.
    pub(in crate::formats) declared: Option<RealOrder>,
    /// The field with the clients' names, unless each name is known to be one session.
    pub(in crate::formats) client_field: Option<String>,
    pub(in crate::formats) slack: Slack,
    /// The length of a tick for each client whose times have fewer digits than others.
    pub(in crate::formats) coarse_clients: BTreeMap<Option<u64>, u64>,
    /// True if the file has Jepsen's `:index`, which counts events as they happen.
    pub(in crate::formats) is_indexed: bool,
    /// True if the lines are those of several files, one after the other.
    pub(in crate::formats) has_several_files: bool,
}

impl Evidence {
    /// Returns the evidence for calls whose clients are all sessions, and for `Ties::Proved`.
    pub(super) fn of_sessions(favoured_client: Option<u64>) -> Evidence {
        Evidence {
            ties: Some(Ties::Proved),
            favoured_client,
            ..Evidence::default()
        }
    }

    pub(super) fn ties(&self) -> Ties {
        self.ties.unwrap_or(Ties::Proved)
    }

    /// Returns whether some clients seem to have coarser clocks than others, and the user has not
    /// declared an order.
    pub(super) fn has_mixed_resolutions(&self) -> bool {
        !self.coarse_clients.is_empty() && self.declared.is_none()
    }

    /// Returns a question if the turns are likely, but not proved. Either some clocks seem coarser
    /// than others, or threads may share a client's name.
    pub(super) fn question_about_turns(&self, turns: &Turns) -> Option<Question> {
        if self.has_mixed_resolutions() {
            let topic =
                "whether the times that have fewer digits than others are exact, and not rounded";
            return Some(Question::new(topic, [Choice::Order(RealOrder::Times)]));
        }

        let name = self.client_field.as_ref()?;
        if !turns.may_be_of_threads() {
            return None;
        }
        Some(ask_about_threads(name))
    }
}

/// Returns the question whether each name in the field `client_field` is one session.
pub(in crate::formats) fn ask_about_threads(client_field: &str) -> Question {
    let topic = "whether each client made its calls one after the other (session), or threads share its \
                 name (none)";
    Question::new(
        topic,
        ["session", "none"].map(|it| field_answer(client_field, it)),
    )
}
