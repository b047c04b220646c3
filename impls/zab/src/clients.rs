//! Requests of clients. Only an established leader accepts them. Other nodes name the leader, or
//! report that the request will never take effect.

use serde::{Deserialize, Serialize};

use super::{Config, Request, Role, Step, Txn, Wrong, Zab, Zxid};
use tribunal_machine::later_bugs::LaterBug;
use tribunal_machine::machine::{Outcome, RequestId};
use tribunal_machine::object::{Answer, Call, Operation};
use tribunal_machine::weight::OPEN_REQUESTS_MAX;

/// A fixed bug of an earlier release, which is turned on only to replay that release's traces. It
/// is not a seeded bug, because it only costs memory. The number tells it from Zab's other such
/// bugs.
pub(super) const NEVER_REFUSES: LaterBug = LaterBug::new(2, "requests-wait-without-limit");

/// The response to a client.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Reply {
    /// The zxid of the request, or of the last transaction that the node has applied.
    pub zxid: Zxid,
    /// The response of the replicated object.
    pub answer: Answer,
}

impl Zab {
    pub(super) fn on_request(&mut self, id: RequestId, request: Request, step: &mut Step<'_>) {
        // A linearizable read is a transaction like any other: even a leader's copy may be old.
        let skips_broadcast = step.config.breaks(Wrong::LocalReadAtFollower)
            || (step.config.breaks(Wrong::LocalReadAtLeader) && self.is_established());

        match request {
            Request::Compact => self.on_compact(id, step),
            Request::Read { key, seen } => self.on_read(id, key, seen, step),
            Request::Call(Call::Execute {
                operation: Operation::Read { key },
                ..
            }) if skips_broadcast => self.read_locally(id, key, step),
            Request::Call(_) if self.is_overloaded(step.config) => {
                step.answer(id, Outcome::Never("too many requests are waiting".into()));
            }
            Request::Call(call) if self.is_established() => self.propose(call, id, step),
            Request::Call(_) => step.answer(id, self.refusal()),
        }
    }

    fn is_overloaded(&self, config: &Config) -> bool {
        let Role::Leading(leading) = &self.role else {
            return false;
        };
        let is_full = leading.pending.len() >= config.limits().count(OPEN_REQUESTS_MAX);
        // The public `Config` cannot get new fields, so spare bits of `compact_keep` turn old bugs
        // on.
        is_full && !NEVER_REFUSES.is_in(config.compact_keep)
    }

    /// Returns the response of a node that is not an established leader.
    fn refusal(&self) -> Outcome<Reply> {
        match &self.role {
            Role::Following(following) => Outcome::Redirect(following.leader),
            Role::Looking(_) => Outcome::Never("no leader is known".into()),
            Role::Leading(_) => Outcome::Never("the leader is not established yet".into()),
        }
    }

    /// Applies a committed transaction to the store, and returns the response.
    pub(super) fn execute(&mut self, Txn { zxid, mut call }: Txn, config: &Config) -> Reply {
        // A snapshot in progress may still need the value that this call overwrites.
        self.compactor.before_call(&self.store, &call);

        // The ticket lets the session recognise a retry, and repeat its response.
        if config.breaks(Wrong::RetryAppliedTwice) {
            call = call.without_ticket();
        }
        let answer = self.store.call(&call, zxid.number(), config.sessions_max);
        Reply { zxid, answer }
    }
}
