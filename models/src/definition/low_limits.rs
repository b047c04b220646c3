//! Helps to model a replicated store with low [`Limits`], so that a small search reaches its
//! thresholds.
//!
//! A store with one key is copied in one step, whatever the limits. So *further clients* write
//! other keys, and open sessions until older sessions are evicted. Their requests are modelled as
//! an operator's requests, which borrow the budget for compactions and are not in the clients'
//! history. Snapshot Integrity and Replica Agreement check their effects.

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

/// The values of the setting that a simulation chooses from. With 4, a message has room for two
/// entries.
pub const DRAWN: (&str, &[u8]) = (LIMIT.name, &[0, 0, 0, 1, 1, 2, 4]);

/// Returns the setting as a *feature*, which a check adds to small searches to generate further
/// ones. With it, the first write fills a queue and a message.
pub fn feature() -> Feature {
    Feature::named(LIMIT.name)
        .setting(LIMIT.name, 1)
        .needing(Limit::Operations, 1)
}

/// The thresholds that follow from a system's bounds.
#[derive(Clone, Copy, Debug)]
pub struct LowLimits {
    /// The thresholds of each node.
    pub limits: Limits,
    /// True if only the further clients use sessions. The ordinary clients follow a fixed plan, so
    /// they could not open another session if theirs were evicted.
    owns_sessions: bool,
}

impl LowLimits {
    /// Reads the setting [`LIMIT`], which is one of `settings`.
    pub fn of(bounds: &Bounds, settings: &[Setting]) -> LowLimits {
        let limits = Limits::lowered_to(bounds.setting(settings, LIMIT.name));
        LowLimits {
            limits,
            owns_sessions: limits.are_lowered() && sessions_used(bounds) == 0,
        }
    }

    /// The number of sessions that must be open from the start for the further clients: one, which
    /// both of their writes share, or none.
    pub fn founding_sessions(self) -> u64 {
        self.owns_sessions.into()
    }

    /// The maximum number of sessions in the model, for a store that keeps `usual` sessions in a
    /// server.
    pub fn sessions_max(self, usual: usize) -> usize {
        if self.owns_sessions {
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
        if self.owns_sessions {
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

    /// Builds a write to another key. Both writes use one session. So a search also covers the case
    /// that the store sees serial 1 after serial 2, and must refuse it.
    fn write(self, key: u64, serial: u64) -> (Call, String) {
        let session = SessionId(1);
        let call = Call::Execute {
            ticket: self.owns_sessions.then_some(Ticket { session, serial }),
            operation: Operation::Write { key, value: 0 },
        };
        (call, format!("write 0 to key {key}"))
    }
}
