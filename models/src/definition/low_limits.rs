//! The setting `limit` of Raft, Paxos and Zab, which lets a small search reach the code for full
//! queues, long messages and large stores.
//!
//! A server has *thresholds*, such as 16,384 waiting requests, that no search comes near. With
//! `--set limit=1`, one item reaches each of them. The type [`Limits`] holds the thresholds. It has
//! nothing to do with `Limit`, which names one of the bounds of a search.
//!
//! Two thresholds need more than the usual clients, who use only one key:
//!
//! - A compaction copies a large store in several steps, between which the store may change. But it
//!   copies a single key in one step.
//! - The store evicts old *sessions* if it has too many. A session numbers a client's commands with
//!   *serials*, by which the store recognises a retry.
//!
//! So *further clients* write other keys, and open sessions. The clients' history covers only the
//! one key, so the model sends these commands like an operator's requests, whose responses it does
//! not check. They count against the bound on compactions. The properties that compare the nodes'
//! data, Snapshot Integrity and Replica Agreement, check their effects.

use tribunal_machine::Machine;
use tribunal_machine::limits::Limits;
use tribunal_machine::object::{Call, Operation, SessionId, Ticket};

use crate::definition::bounds::{Bounds, Limit, Setting, settings};
use crate::definition::features::Feature;
use crate::definition::register::{KEY, sessions_used};
use crate::definition::system::Administration;

settings! {
    /// The setting that lowers all thresholds.
    pub LIMIT = "limit", 0 in 0..=255:
        "most items in any queue, message or step of a compaction, so that a few count as many; 0 for \
         the limits of a server";
}

/// The values of the setting that a simulation chooses from. A repeated value is chosen more often.
/// An item is a key with its value, and a log entry counts as two items. So with 4, a message has
/// room for two entries.
pub const DRAWN: (&str, &[u8]) = (LIMIT.name, &[0, 0, 0, 1, 1, 2, 4]);

/// Returns `limit=1` as a *feature*, so that a default check adds it to the searches that it
/// generates. With that value, the first write fills a queue and a message.
pub fn feature() -> Feature {
    let mut feature = Feature::named(LIMIT.name).setting(LIMIT.name, 1);
    // Only a write reaches a threshold. The feature adds one of its own, because the prefix of a
    // search may have used up the others, as those that lead to a snapshot do.
    feature.event = Some(Limit::Operations);
    feature
}

/// The thresholds that follow from a system's bounds.
#[derive(Clone, Copy, Debug)]
pub struct LowLimits {
    /// The thresholds of each node.
    pub limits: Limits,
    /// True if the further clients use sessions, and evict them. That requires that the usual
    /// clients use none. Their operations are fixed, so they could not open another session after
    /// an eviction.
    evicts_sessions: bool,
}

impl LowLimits {
    /// Reads the setting [`LIMIT`], which is one of `settings`.
    pub fn of(bounds: &Bounds, settings: &[Setting]) -> LowLimits {
        let limits = Limits::lowered_to(bounds.setting(settings, LIMIT.name));
        LowLimits {
            limits,
            evicts_sessions: limits.are_lowered() && sessions_used(bounds) == 0,
        }
    }

    /// The number of sessions that must be open from the start for the further clients: one, which
    /// both of their writes share, or none.
    pub fn founding_sessions(self) -> u64 {
        self.evicts_sessions.into()
    }

    /// The maximum number of sessions in the model, for a store that keeps `usual` sessions in a
    /// server.
    pub fn sessions_max(self, usual: usize) -> usize {
        if self.evicts_sessions {
            return self.limits.count(usual);
        }
        usual
    }

    /// The commands of the further clients, each with its description.
    pub fn calls(self) -> Vec<(Call, String)> {
        if !self.limits.are_lowered() {
            return Vec::new();
        }

        // A compaction copies the keys in order, so the register gets a neighbour on each side.
        let mut calls = vec![self.write(KEY - 1, 1), self.write(KEY + 1, 2)];
        if self.evicts_sessions {
            calls.push((Call::Register, "open a session".to_owned()));
        }
        calls
    }

    /// The commands of the further clients, as operator requests to a node.
    pub fn requests<M: Machine>(self, request: fn(Call) -> M::Request) -> Vec<Administration<M>> {
        let administration = |(call, about)| Administration {
            limit: Limit::Compactions,
            request: request(call),
            about,
        };
        self.calls().into_iter().map(administration).collect()
    }

    /// Builds a write to another key. Both writes use one session, and may be sent in either order.
    /// So a search also covers the case that the store sees serial 1 after serial 2, and must
    /// refuse it.
    fn write(self, key: u64, serial: u64) -> (Call, String) {
        let session = SessionId(1);
        let call = Call::Execute {
            ticket: self.evicts_sessions.then_some(Ticket { session, serial }),
            operation: Operation::Write { key, value: 0 },
        };
        (call, format!("write 0 to key {key}"))
    }
}
