//! Judges a state of a search, and caches the verdict by the state's *core*: all of it except the
//! network and the *budgets*, the events that the bounds still allow.
//!
//! Invariants and goals are evaluated on the state itself. A liveness property takes a *query*: a
//! small search for a path without faults to a good state. Each evaluation also says whether its
//! result follows from the core, and only then is the verdict reused.

use tribunal_machine::assumptions::Links;

use super::ThreadCache;
use crate::checking::panics::catch_panic;
use crate::checking::recovery::PathVerdict;
use crate::checking::search::StateVerdict;
use crate::state::cluster::AnyCluster;
use crate::state::read_tracking::{Parts, track_reads};
use crate::steps::model::AnyModel;

impl AnyModel {
    /// Judges a state, or reuses the verdict of its core where possible.
    pub(crate) fn cached_verdict(
        &self,
        local: &mut ThreadCache,
        state: &AnyCluster,
        core: u64,
    ) -> StateVerdict {
        self.record_visit(local, state);

        // With symmetry, a state also stands for its *twins*, the states with the nodes renamed.
        // They share one key, and are judged together. If a twin's verdict differs, the search ends
        // and restarts without symmetry.
        let symmetry = self.symmetry.as_deref();
        let key = symmetry.map_or(core, |it| it.core_fingerprint(state));
        let mut can_cache = true;
        let verdict = *local.verdicts.get(key, || {
            let (mut verdict, follows_from_core) = self.evaluate(state);
            let twins_follow_from_core =
                symmetry.is_none_or(|it| it.add_verdicts_of_twins(state, &mut verdict));
            can_cache = follows_from_core && twins_follow_from_core;
            verdict
        });

        if !can_cache {
            local.verdicts.remove(key);
        }
        verdict
    }

    /// Judges a state. Also returns whether the verdict follows from the core.
    pub(crate) fn evaluate(&self, state: &AnyCluster) -> (StateVerdict, bool) {
        let (mut verdict, read) = track_reads(|| StateVerdict {
            is_valid: self.judge_invariants(state).is_none(),
            goals: self.reached_goals(state),
            queries: 0,
        });
        self.require_sound_reads(state, read);
        let has_read_only_core = !read.overlaps(Parts::BEYOND_CORE);

        let queries_follow_from_core = self.run_queries(state, &mut verdict);
        self.charge_for_shared_cache();
        (verdict, has_read_only_core && queries_follow_from_core)
    }

    /// Makes a query for each liveness property, and adds the results to `verdict`. Returns whether
    /// they follow from the core.
    fn run_queries(&self, state: &AnyCluster, verdict: &mut StateVerdict) -> bool {
        let mut can_cache = true;
        for (index, recovery) in self.recovery_checks().enumerate() {
            // Queries are costly, so stop once the state is known to be invalid.
            if !verdict.is_valid {
                break;
            }

            let answer = catch_panic(|| recovery.query(state, || self.is_stopped()));
            self.record_query(recovery);
            if !matches!(answer, Ok(PathVerdict::Skipped)) {
                verdict.queries |= 1 << index;
            }

            // A query has budgets of its own. With lossy links, it also assumes the worst case,
            // that all messages in flight are lost. So only the core is left to decide its result.
            // Other links keep their messages.
            can_cache &= self.links == Links::Lossy;
            // An undecided query has no result to reuse.
            can_cache &= !matches!(answer, Ok(PathVerdict::Undecided));
            verdict.is_valid = answer.is_ok_and(|answer| answer != PathVerdict::Violated);
        }
        can_cache
    }
}
