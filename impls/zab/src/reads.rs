//! Reads from a node's own copy.
//!
//! Every node answers such a read at once from its object, with the zxid that the response
//! reflects. The data may be old: for the latest value, send the read as a transaction
//! ([`Request::Call`](super::Request::Call)). But a client never sees older data than before,
//! whichever nodes it asks: it sends the latest zxid that it has seen, and a node that is behind
//! refuses (as in ZooKeeper).

use super::{Reply, Step, Wrong, Zab, Zxid};
use tribunal_machine::machine::{Outcome, RequestId};
use tribunal_machine::object::{Answer, Key};

impl Zab {
    pub(super) fn on_read(&mut self, id: RequestId, key: Key, seen: Zxid, step: &mut Step<'_>) {
        if seen > self.committed && !step.config.breaks(Wrong::ReadIgnoresSeenZxid) {
            let why = "the client has seen more than this node has";
            return step.answer(id, Outcome::Never(why.into()));
        }
        self.read_locally(id, key, step);
    }

    pub(super) fn read_locally(&self, id: RequestId, key: Key, step: &mut Step<'_>) {
        // The object reflects only the committed transactions.
        let mut zxid = self.committed;
        if step.config.breaks(Wrong::ReadReportsLoggedZxid) {
            zxid = self.history.last();
        }

        let answer = Answer::Value(self.store.read(key));
        step.answer(id, Outcome::Ok(Reply { zxid, answer }));
    }
}
