//! Defines the *recovery paths* from a state: where they start, and which steps they may take. A
//! liveness property demands that such a path leads to a good state, or forbids it.
//!
//! On these paths, messages arrive, timers expire, disk writes complete, clients send requests,
//! nodes learn of their connections, and clocks tick. There are no crashes, broken connections,
//! duplicates, losses, lost responses or operator requests, and no limit on the messages in flight.
//!
//! A property *of the end* describes the state after the clients have stopped too, so its paths
//! have no requests either.

use tribunal_machine::NodeId;
use tribunal_machine::assumptions::Links;

use super::RecoveryCheck;
use crate::definition::bounds::{Bounds, Limit};
use crate::erased::dyn_system::RecoveryRules;
use crate::results::coverage::ActionKind;
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::steps::action::{Action, ModelStep};

/// The limits that are zero on a recovery path.
const ZERO_LIMITS: [Limit; 8] = [
    Limit::Crashes,
    Limit::Halts,
    Limit::Duplicates,
    Limit::Breaks,
    Limit::Compactions,
    Limit::Changes,
    Limit::Transfers,
    Limit::Damages,
];

/// Returns the bounds of a recovery path: those that the property grants, with no faults and no
/// limit on messages.
pub(super) fn path_bounds(rules: RecoveryRules, bounds: Bounds) -> Bounds {
    // For this one limit, 0 means that there is none.
    let bounds = (rules.grant)(bounds).with(Limit::InFlight, 0);
    let limits = ZERO_LIMITS.into_iter();
    limits.fold(bounds, |bounds, limit| bounds.with(limit, 0))
}

impl RecoveryCheck {
    /// Turns a state of the main search into the start of a recovery path.
    pub(super) fn start_state(&self, state: &AnyCluster) -> AnyCluster {
        let mut start = match self.shares_cache {
            true => state.clone(),
            false => self.model.intern_state(state),
        };

        // With lossy links, the main search has no step that loses a message. An undelivered
        // message represents a lost one, so assume that all are lost. That is the worst case for a
        // property that demands a path. Other links lose messages only in explicit steps, and keep
        // them here.
        //
        // This leaves a known gap for a property that forbids a path: a forbidden path that needs
        // one of the lost messages is not found.
        if self.model.links == Links::Lossy {
            start.network.lose_all();
        }
        // The property may let the nodes that stopped for good restart first.
        if self.rules.repairs {
            start = self.restart_halted(start);
        }

        start.reset_budget(&self.model.settings.bounds);
        // No recovery path depends on this flag. With one value for it, states that differ only
        // there share their result.
        start.had_faults = true;
        // `touched` marks the nodes that the last action changed. No action leads to this state, so
        // no node may be skipped.
        start.touched = ALL_TOUCHED;
        start
    }

    /// Restarts stopped nodes from their disks. Their unfinished writes are lost. The main search
    /// covers the other cases too, by stopping the node after those writes.
    fn restart_halted(&self, mut state: AnyCluster) -> AnyCluster {
        let stopped = state.nodes().filter(|node| state.is_halted(*node));
        let stopped: Vec<NodeId> = stopped.collect();
        state.halted = 0;
        for node in stopped {
            // A restart is modelled as a crash, which the state's budget must allow.
            let once = self.model.settings.bounds.with(Limit::Crashes, 1);
            state.reset_budget(&once);
            let (writes_kept, is_damaged) = (0, false);
            let restart = self
                .model
                .action(&state, ModelStep::crash(node, writes_kept, is_damaged));
            state = self.model.successor(&state, &restart);
        }
        state
    }

    /// Lists the actions for a recovery path. Timers come last, because paths are shorter without
    /// them.
    pub(super) fn steps(&self, state: &AnyCluster) -> Vec<Action> {
        let mut actions = Vec::new();
        self.model.list_enabled(state, &mut actions);
        actions.retain(|action| is_recovery_step(action.kind()));
        actions.retain(|action| !(self.rules.is_of_end && is_request(action)));
        actions.sort_by_key(|it| matches!(it.kind(), ActionKind::Expire | ActionKind::Tick));
        actions
    }
}

fn is_recovery_step(kind: ActionKind) -> bool {
    use ActionKind::*;
    match kind {
        // `Tell` lets a node learn that a connection is up or down. `Step` is a step without a more
        // specific kind.
        Deliver | Expire | Persist | Invoke | Retry | Tell | Tick | Step => true,
        Duplicate | Lose | Crash | Damage | LoseAnswer | Administer | Break | Halt => false,
        Stuck => false,
    }
}

pub(super) fn is_request(action: &Action) -> bool {
    matches!(action.kind(), ActionKind::Invoke | ActionKind::Retry)
}
