//! The bookkeeping that goes with judging the states of a search. None of it changes a state's
//! verdict. It has three purposes:
//!
//! - It counts the work against the search's limit on states.
//! - It collects facts for the report, and saves them in a checkpoint.
//! - It ends a search whose reductions are unsound, or one that could use symmetry. The check then
//!   restarts the search, or fails with an error.
//!
//! A *recovery* property is a liveness property. From each state, it takes a *query*: a small
//! search for a path without faults to a good state.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::ThreadCache;
use crate::checking::events::MostEvents;
use crate::checking::recovery::{RecoveryCheck, SavedRecovery};
use crate::checking::search::StateVerdict;
use crate::erased::dyn_system::AnswerFlags;
use crate::state::cluster::AnyCluster;
use crate::state::read_tracking::Parts;
use crate::steps::model::AnyModel;

/// Observations to save with the search, besides the counters.
#[derive(Serialize, Deserialize)]
pub(crate) struct SavedFacts {
    /// The two `AnswerFlags`, which tell the report whether the properties of histories were
    /// tested.
    answer_flags: [bool; 2],
    /// The kinds of messages by their hashes, each with its name and whether any node reacted to
    /// it.
    kinds: BTreeMap<u64, (String, bool)>,
    /// The findings of each recovery property.
    recoveries: Vec<SavedRecovery>,
    events: MostEvents,
}

impl AnyModel {
    /// Does the bookkeeping that every state needs, even if its verdict is cached.
    pub(super) fn record_visit(&self, local: &mut ThreadCache, state: &AnyCluster) {
        // Count the state against the search's limit on states.
        self.stats.spend_state();
        // With unlimited duplicates or crashes, end the search if messages pile up.
        self.require_few_messages(state);

        // The report says how many events of each kind really happened on one path, and which
        // events and settings occurred together (`meetings`).
        let events = self.events_on_path(state);
        if local.events.add(events) {
            self.stats.note_events(events);
        }
        if let Some(meetings) = &self.meetings {
            meetings.note_state(self, state);
        }

        // Once the search is large, test whether some nodes are interchangeable, so that it can
        // restart with symmetry.
        if let Some(probe) = &self.probe {
            probe.count_state(self);
        }
    }

    /// Ends the search if the properties have `read` a part of the state that it does not model
    /// exactly.
    pub(super) fn require_sound_reads(&self, state: &AnyCluster, read: Parts) {
        // Some reductions skip states, such as those in which a message was lost. A property that
        // reads the network could tell the difference, so the search restarts without the
        // reduction.
        self.note_read(read);
        // With unlimited crashes or duplicates, a state counts neither these events nor the copies
        // of a message. A property that reads such a count needs finite bounds.
        if self.settings.bounds.has_unlimited() {
            self.require_no_untracked_reads(state, read);
        }
    }

    /// Does the bookkeeping after a query has run.
    pub(super) fn record_query(&self, recovery: &RecoveryCheck) {
        // Count a large query against this search's limit on states.
        recovery.charge(&self.stats);
        // The property's conditions could notice a reduction too.
        self.note_read(recovery.parts_read());
    }

    /// Counts a query for each recovery property that applied to the state, even if the verdict
    /// came from the cache.
    pub(crate) fn count_queries(&self, verdict: StateVerdict) {
        if verdict.queries > 0 {
            let all = self.recovery_checks().enumerate();
            let queried = all.filter(|(index, _)| verdict.queries >> index & 1 != 0);
            queried.for_each(|(_, recovery)| recovery.count_query());
        }
    }

    /// Counts the growth of the cache that all threads share as extra states, the *surcharge*,
    /// against the search's limit on states. Otherwise that limit would not bound the memory: a
    /// node can take kilobytes, and queries can add far more values to the cache than the search
    /// has states.
    pub(super) fn charge_for_shared_cache(&self) {
        if let Some(shared) = &self.cache {
            let uncharged = shared.take_uncharged_states();
            if uncharged > 0 {
                self.stats.add_surcharge(uncharged);
            }
        }
    }

    pub(super) fn facts_for_checkpoint(&self) -> SavedFacts {
        let flags = self.system.answer_flags();
        let kinds = self.cache.as_ref().map(|shared| shared.handled_kinds());
        SavedFacts {
            answer_flags: [flags.has_result, flags.has_failure],
            kinds: kinds.unwrap_or_default(),
            recoveries: self.recovery_checks().map(RecoveryCheck::save).collect(),
            events: self.stats.most_events(),
        }
    }

    pub(super) fn restore_facts(&self, facts: SavedFacts) {
        let [has_result, has_failure] = facts.answer_flags;
        self.system.restore_flags(AnswerFlags {
            has_result,
            has_failure,
        });
        for events in facts.events.iter() {
            self.stats.note_events(*events);
        }
        if let Some(shared) = &self.cache {
            for (kind, (name, reacts)) in facts.kinds {
                shared.record_kind(kind, reacts, || name.clone());
            }
        }
        for (recovery, saved) in self.recovery_checks().zip(facts.recoveries) {
            recovery.resume(saved);
        }
    }
}
