//! Requests of clients. Only an established leader accepts them. Other nodes name the leader, or
//! report that the request will never take effect.

use serde::{Deserialize, Serialize};

use super::{Config, Request, Role, Step, Txn, Wrong, Zab, Zxid};
use tribunal_machine::machine::{Outcome, RequestId};
use tribunal_machine::object::{Answer, Call, Operation};

/// The answer to a client.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Reply {
    /// The zxid of the request, or of the last transaction that the node has applied.
    pub zxid: Zxid,
    /// The answer of the object.
    pub answer: Answer,
}

impl Zab {
    pub(super) fn on_request(&mut self, id: RequestId, request: Request, step: &mut Step<'_>) {
        let call = match request {
            Request::Compact => return self.on_compact(id, step),
            Request::Read { key, seen } => return self.on_read(id, key, seen, step),
            Request::Call(call) => call,
        };
        if let Call::Execute {
            operation: Operation::Read { key },
            ..
        } = call
        {
            let here = step.config.breaks(Wrong::LocalReadAtFollower)
                || self.is_established() && step.config.breaks(Wrong::LocalReadAtLeader);
            if here {
                return self.read_locally(id, key, step);
            }
        }
        if self.is_established() {
            self.propose(call, id, step);
        } else {
            step.answer(id, self.refusal());
        }
    }

    fn refusal(&self) -> Outcome<Reply> {
        match &self.role {
            Role::Following(following) => Outcome::Redirect(following.leader),
            Role::Looking(_) => Outcome::Never("no leader is known".into()),
            Role::Leading(_) => Outcome::Never("the leader is not established yet".into()),
        }
    }

    pub(super) fn execute(&mut self, txn: &Txn, config: &Config) -> Reply {
        let (zxid, position) = (txn.zxid, txn.zxid.number());
        let answer = if config.breaks(Wrong::RetryAppliedTwice) {
            let call = txn.call.without_ticket();
            self.store.call(&call, position, config.sessions_max)
        } else {
            self.store.call(&txn.call, position, config.sessions_max)
        };
        Reply { zxid, answer }
    }
}
