//! A Raft node's handling of requests from clients and operators, and the execution of committed
//! commands.
//!
//! Every node compacts its own log on request. All other requests need the leader. A node that does
//! not lead names the leader, or reports that the request will never take effect.
//!
//! `config.breaks(Wrong::…)` is true only if that seeded bug is turned on.

use super::roster::Addition;
use super::{Command, Config, Raft, Request, Role, Step, Wrong};
use tribunal_machine::machine::{Outcome, RequestId};
use tribunal_machine::object::Answer;

impl Raft {
    pub(super) fn on_request(&mut self, id: RequestId, request: Request, step: &mut Step<'_>) {
        // The order of the arms matters. Each arm with `_ if` refuses the kinds of request below
        // it, and not those above. So a leader that is transferring its leadership still serves
        // reads.
        match request {
            // An operator's request replaces all committed entries with a snapshot, and keeps none
            // of them. The snapshot has only Raft's own key-value store.
            Request::Compact => {
                let (keep, other_parts) = (0, Vec::new());
                self.on_compact(id, keep, other_parts, step);
            }
            // Another protocol can use Raft to replicate an object of its own. Raft cannot see that
            // object, so the protocol decides when to compact, and supplies the object's state in
            // small pieces, the `parts`. The last `keep` entries stay in the log, or more if slow
            // followers still need them.
            Request::CompactInto { parts, keep } => {
                let keep = keep.max(self.needed_by_followers(self.commit, &parts, step.config));
                self.on_compact(id, keep, parts, step);
            }
            Request::Read { key } if step.config.breaks(Wrong::LocalReadAtFollower) => {
                self.read_locally(id, key, step);
            }
            _ if !self.leads() => step.answer(id, self.refusal(step.config)),
            _ if step.config.is_overloaded(self.open_requests()) => {
                step.answer(id, Outcome::Never("too many requests are waiting".into()));
            }
            Request::Read { key } => self.on_read(id, key, step),
            _ if self.is_transferring() => {
                step.answer(id, Outcome::Never("leadership is being transferred".into()));
            }
            // A call is normally a command for the store. But `Reconfigure` has no room for the
            // address of a new node, and the public enum cannot get another variant. So a request
            // to add a node with its address is encoded as a call too.
            Request::Call(call) => match Addition::of(&call) {
                Some(addition) => self.on_addition(id, addition, step),
                None => self.propose(Command::Call(call), Some(id), step),
            },
            Request::Reconfigure(change) => self.on_reconfigure(id, change, step),
            Request::Transfer(to) => self.on_transfer(id, to, step),
        }
    }

    /// The number of requests that this leader has accepted, and not yet answered.
    fn open_requests(&self) -> usize {
        match &self.role {
            Role::Leader(leadership) => leadership.pending.len() + leadership.reads.len(),
            _ => 0,
        }
    }

    /// Returns the response of a node that does not lead: a redirect, if it knows the leader.
    fn refusal(&self, config: &Config) -> Outcome<Answer> {
        match self.leader {
            Some(leader) if leader != config.id => Outcome::Redirect(leader),
            _ => Outcome::Never("no leader is known".into()),
        }
    }

    /// Applies the committed command at `index` to the store, and returns the response.
    pub(super) fn execute(&mut self, command: &Command, index: u64, config: &Config) -> Answer {
        let Command::Call(call) = command else {
            return Answer::Done;
        };
        // A large store is copied into a snapshot over many steps. If such a copy is under way,
        // save the old value that this call may overwrite.
        self.compactor.before_call(&self.store, call);

        // A call's *ticket* has the client's session and a serial number. By the ticket, the store
        // recognises a retry, and repeats its response (§8 of the Raft paper).
        if config.breaks(Wrong::RetryAppliedTwice) {
            // Without the ticket, a retry looks like a new command.
            let call = call.without_ticket();
            return self.store.call(&call, index, config.sessions_max);
        }
        self.store.call(call, index, config.sessions_max)
    }
}
