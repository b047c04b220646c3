//! Requests of clients. Only a leader accepts them. Other nodes name the leader, or report that the
//! request will never take effect.

use super::roster::Addition;
use super::{Command, Config, Raft, Request, Role, Step, Wrong};
use tribunal_machine::machine::{Outcome, RequestId};
use tribunal_machine::object::Answer;

impl Raft {
    pub(super) fn on_request(&mut self, id: RequestId, request: Request, step: &mut Step<'_>) {
        // The order of the arms matters: every node compacts, only a leader accepts the rest, and a
        // leader that is transferring its leadership still serves reads.
        match request {
            // Keep no entries, and add no further parts to the snapshot.
            Request::Compact => self.on_compact(id, 0, Vec::new(), step),
            // A protocol that embeds Raft for its own object supplies that object's state as
            // `parts`.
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
            // A request to add a node with its address arrives as a call.
            Request::Call(call) => match Addition::of(&call) {
                Some(addition) => self.on_addition(id, addition, step),
                None => self.propose(Command::Call(call), Some(id), step),
            },
            Request::Reconfigure(change) => self.on_reconfigure(id, change, step),
            Request::Transfer(to) => self.on_transfer(id, to, step),
        }
    }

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
        // If a snapshot is being copied step by step, save the old value that this call may
        // overwrite.
        self.compactor.before_call(&self.store, call);

        // A call's *ticket* has its session and serial number. It lets the session recognise a
        // retry, and repeat its response (§8).
        if config.breaks(Wrong::RetryAppliedTwice) {
            let call = call.without_ticket();
            return self.store.call(&call, index, config.sessions_max);
        }
        self.store.call(call, index, config.sessions_max)
    }
}
