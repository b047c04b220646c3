//! Verifies that the system judges a state like its *twins*, the states with the nodes renamed.
//!
//! A search with symmetry visits only one of these states. So if a twin gets another result, the
//! search ends (`refute`), and is repeated without symmetry. The comparisons are skipped if the
//! system promises that it `judges_without_names`.

use super::Symmetry;
use crate::checking::search::StateVerdict;
use crate::state::cluster::AnyCluster;
use crate::state::labels::{AnyEnvelope, AnyNode};
use crate::state::read_tracking::{Parts, track_reads};
use crate::state::shared::Shared;

impl Symmetry {
    /// Verifies that a message is dead in the twins exactly if `is_dead`. A message is *dead* if
    /// the system declares that it can have no more effect. Call this whenever the system is asked
    /// that.
    pub(crate) fn compare_deadness(
        &self,
        envelope: &Shared<AnyEnvelope>,
        receiver: &Shared<AnyNode>,
        is_dead: bool,
    ) {
        if self.judges_without_names {
            return;
        }
        // The renaming at index 0 is the identity. `plain` is the model without symmetry.
        for index in 1..self.renamings.len() {
            let node = self.images_of_node(envelope.to).get(receiver, index);
            let message = self.envelopes.get(envelope, index);
            if self.plain.ask_if_dead(&message, &node) != is_dead {
                self.refute(|| "whether a message is dead depends on names".to_owned());
            }
        }
    }

    /// Judges the twins of a valid state. Adds to `verdict` the goals that they reach, and the
    /// liveness properties that apply to them.
    ///
    /// Returns whether the caller may cache the verdict for all states with the same *core*: those
    /// that differ only in their network and in the events that the bounds still allow.
    pub(crate) fn add_verdicts_of_twins(
        &self,
        state: &AnyCluster,
        verdict: &mut StateVerdict,
    ) -> bool {
        if self.judges_without_names || !verdict.is_valid {
            return true;
        }

        let (system, start) = (&self.plain.system, &self.plain.start);
        // The twins must also agree on whether the cluster may stay in this state, and whether it
        // is beyond the system's own bound.
        let end_conditions =
            |state| track_reads(|| (system.may_end(state), system.is_beyond(start, state)));
        let (own_ends, mut parts_read) = end_conditions(state);
        let mut can_cache = true;
        for (_, twin) in &self.twins(state) {
            let (of_twin, can_cache_twin) = self.plain.evaluate(twin);
            let (twin_ends, also_read) = end_conditions(twin);
            if !of_twin.is_valid || twin_ends != own_ends {
                self.refute(|| "a property depends on names".to_owned());
            }

            verdict.goals |= of_twin.goals;
            // `queries` has a bit for each liveness property that applied, which the report counts.
            verdict.queries |= of_twin.queries;
            can_cache &= can_cache_twin;
            parts_read |= also_read;
        }
        // A verdict that has read more than the core may differ between states with that core.
        can_cache && !parts_read.overlaps(Parts::BEYOND_CORE)
    }
}
