//! Requests of clients. Only a leader accepts them. Other nodes name the leader, or report that the
//! request will never take effect.

use super::{Command, Config, Paxos, Request, Step, Wrong};
use tribunal_machine::machine::{Outcome, RequestId};
use tribunal_machine::object::{Answer, Call, Key, Operation};

impl Paxos {
    pub(super) fn on_request(&mut self, id: RequestId, request: Request, step: &mut Step<'_>) {
        match request {
            Request::Compact => self.on_compact(id, step),
            Request::Read { key } if step.config.breaks(Wrong::LocalReadAtFollower) => {
                self.read_locally(id, key, step);
            }
            _ if !self.leads() => step.answer(id, self.refusal(step.config)),
            Request::Call(call) => self.enqueue(Command::Call(call), id, step),
            Request::Read { key } => self.on_read(id, key, step),
        }
    }

    /// Returns the response of a node that does not lead: a redirect, if it knows the leader.
    fn refusal(&self, config: &Config) -> Outcome<Answer> {
        match self.leader {
            Some(leader) if leader != config.id => Outcome::Redirect(leader),
            _ => Outcome::Never("no leader is known".into()),
        }
    }

    /// Handles a read. It needs a slot, unless the leader has a lease and knows all earlier
    /// decisions.
    fn on_read(&mut self, id: RequestId, key: Key, step: &mut Step<'_>) {
        let config = step.config;
        let is_current = self.holds_lease(config, step.clock)
            && (self.has_recovered() || config.breaks(Wrong::LeaseReadBeforeRecovery));
        if is_current || config.breaks(Wrong::LocalReadAtLeader) {
            return self.read_locally(id, key, step);
        }

        let read = Call::Execute {
            ticket: None,
            operation: Operation::Read { key },
        };
        self.enqueue(Command::Call(read), id, step);
    }

    fn read_locally(&self, id: RequestId, key: Key, step: &mut Step<'_>) {
        let value = self.store.read(key);
        step.answer(id, Outcome::Ok(Answer::Value(value)));
    }
}
