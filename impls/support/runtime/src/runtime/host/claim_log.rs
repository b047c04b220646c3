//! Logs a state machine's *claims*, such as votes and terms, at the moment they become binding:
//! when a message is sent, or a *frame* (a batch of records for the journal) is durable. The
//! harness compares claims across nodes and restarts.

use std::fmt::Display;

use tribunal_machine::NodeId;

use crate::claims::{self, Claim, TermLine};
use crate::untyped::{AnyValue, BoxValue, DynMachine, ServiceType};

/// The maximum number of lines that one process logs. Under scenarios, a node is restarted long
/// before that. Without faults, more lines would only slow it down.
const LINES_MAX: u32 = 20_000;

pub(super) struct ClaimLog {
    /// The protocol that this node serves, with its functions that find claims in messages and
    /// records.
    served: &'static ServiceType,
    lines_left: u32,
    applied: u64,
    /// The highest epoch that a sent message has promised.
    promised: u64,
    /// The epoch in the last line that was logged since that promise.
    current: Option<u64>,
    /// The claims of the frame that is being written.
    unsynced: Vec<Claim>,
}

impl ClaimLog {
    pub(super) fn new(served: &'static ServiceType) -> ClaimLog {
        let is_wanted = std::env::var_os(claims::VARIABLE).is_some();
        ClaimLog {
            served,
            lines_left: if is_wanted { LINES_MAX } else { 0 },
            applied: 0,
            promised: 0,
            current: None,
            unsynced: Vec::new(),
        }
    }

    pub(super) fn on_send(&mut self, from: NodeId, to: NodeId, message: &dyn AnyValue) {
        if let Some(claim) = (self.served.claim_in_message)(from, to, message) {
            self.log(&claim);
        }
        if let Some(term) = (self.served.promised_epoch)(message)
            && term > self.promised
        {
            self.promised = term;
            self.current = None;
            self.log(&TermLine {
                term,
                is_promise: true,
            });
        }
    }

    pub(super) fn on_write(&mut self, frame: &[BoxValue]) {
        if self.lines_left > 0 {
            let claims = frame
                .iter()
                .flat_map(|it| (self.served.claims_in_persist)(&**it));
            self.unsynced = claims.collect();
        }
    }

    pub(super) fn on_durable(&mut self) {
        for claim in std::mem::take(&mut self.unsynced) {
            self.log(&claim);
        }
    }

    pub(super) fn after_steps(&mut self, machine: &dyn DynMachine) {
        if self.lines_left == 0 || self.served.epoch.is_none() {
            return;
        }
        let view = machine.view();
        // Log the epoch once after the start and after each promise, and again whenever it falls.
        // The harness looks only for an epoch below a promised one, so a rise needs no line.
        if self.current.is_none_or(|it| view.epoch < it) {
            self.current = Some(view.epoch);
            self.log(&TermLine {
                term: view.epoch,
                is_promise: false,
            });
        }
        if let Some(digest) = view.digest
            && view.applied != self.applied
        {
            self.applied = view.applied;
            self.log(&Claim::Applied(view.applied, digest));
        }
    }

    fn log(&mut self, claim: &dyn Display) {
        if self.lines_left > 0 {
            self.lines_left -= 1;
            tracing::info!(target: "claim", "{claim}");
        }
    }
}
