//! Writes the log lines from which the harness checks a protocol's invariants during a run.
//!
//! A *claim* is such a line: "voted for n2 in term 3", or "applied index 7 with this digest". The
//! harness compares the claims of all nodes, across restarts, and reports contradictions. So a
//! claim is logged at the moment it becomes binding: when its message is sent, or when its *frame*
//! (a batch of records for the journal) is durable.
//!
//! Some messages also *promise* a term: their sender must never be in a lower term again, even
//! after a crash. The node logs each promise, and its current term, so that the harness can catch a
//! broken promise. The state machine's interface calls a term an `epoch`.

use std::fmt::Display;

use tribunal_machine::NodeId;

use crate::claims::{self, Claim, TermLine};
use crate::untyped::{AnyValue, BoxValue, DynMachine, ServiceType};

/// The maximum number of lines that one process logs. Each restart begins a new count, and
/// scenarios restart a node long before it reaches this. So only a node without faults gets there,
/// and more lines would only slow it down.
const LINES_MAX: u32 = 20_000;

pub(super) struct ClaimLog {
    /// The protocol that this node serves, with its functions that find claims in messages and
    /// records.
    service: &'static ServiceType,
    lines_left: u32,
    /// The position in the last `Claim::Applied`.
    logged_applied: u64,
    /// The highest term that a sent message has promised.
    promised_term: u64,
    /// The node's own term, as it was last logged. `None` after the start and after each promise,
    /// so that it is logged again.
    logged_term: Option<u64>,
    /// The claims of the frame that is being written.
    unsynced: Vec<Claim>,
}

impl ClaimLog {
    pub(super) fn new(service: &'static ServiceType) -> ClaimLog {
        // The harness sets this variable. A node that a user starts by hand logs no claims.
        let is_wanted = std::env::var_os(claims::VARIABLE).is_some();
        ClaimLog {
            service,
            lines_left: if is_wanted { LINES_MAX } else { 0 },
            logged_applied: 0,
            promised_term: 0,
            logged_term: None,
            unsynced: Vec::new(),
        }
    }

    pub(super) fn on_send(&mut self, from: NodeId, to: NodeId, message: &dyn AnyValue) {
        if let Some(claim) = (self.service.claim_in_message)(from, to, message) {
            self.log(&claim);
        }
        if let Some(term) = (self.service.promised_epoch)(message)
            && term > self.promised_term
        {
            self.promised_term = term;
            self.logged_term = None;
            self.log(&TermLine {
                term,
                is_promise: true,
            });
        }
    }

    /// Notes the claims in a frame that goes to the disk. `on_durable` logs them.
    pub(super) fn on_write(&mut self, frame: &[BoxValue]) {
        if self.lines_left > 0 {
            let claims = frame
                .iter()
                .flat_map(|it| (self.service.claims_in_persist)(&**it));
            self.unsynced = claims.collect();
        }
    }

    pub(super) fn on_durable(&mut self) {
        for claim in std::mem::take(&mut self.unsynced) {
            self.log(&claim);
        }
    }

    /// Logs the node's term and its applied position, after the state machine has taken some steps.
    /// A protocol without leaders has no terms (`epoch` is `None`), and logs neither.
    pub(super) fn after_steps(&mut self, machine: &dyn DynMachine) {
        if self.lines_left == 0 || self.service.epoch.is_none() {
            return;
        }
        let view = machine.view();
        // Log the term once after the start and after each promise, and again whenever it falls.
        // The harness looks only for a term below a promised one, so a rise needs no line.
        if self.logged_term.is_none_or(|it| view.epoch < it) {
            self.logged_term = Some(view.epoch);
            self.log(&TermLine {
                term: view.epoch,
                is_promise: false,
            });
        }
        if let Some(digest) = view.digest
            && view.applied != self.logged_applied
        {
            self.logged_applied = view.applied;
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
