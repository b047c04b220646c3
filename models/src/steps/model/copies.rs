//! Derives one model from another: with a cache, without one, or with other bounds.
//!
//! A new model is plain: every state owns its components, and nothing is cached. `interning` stores
//! each distinct node and message once, and caches steps. That makes the model fast without
//! changing its states.

use std::sync::Arc;

use super::{AnyModel, Settings};
use crate::checking::recovery::RecoveryCheck;
use crate::definition::bounds::Bounds;
use crate::erased::dyn_system::DynSystem;
use crate::reductions::HeldMessages;
use crate::state::cluster::AnyCluster;
use crate::state::labels::AnyEnvelope;
use crate::state::memo::StepCache;

impl AnyModel {
    /// Caches states and steps for a search with `threads` threads. The interned values stay until
    /// the process ends, unless a check calls `StepCache::free_values_on_drop`.
    pub(crate) fn interning(mut self, threads: usize) -> Self {
        let cache = StepCache::new(self.start.salt, threads);
        self.cache = Some(Arc::new(cache));
        self.start = self.intern_state(&self.start);
        self
    }

    /// Returns a copy of the model with its own counters and without a cache.
    pub(crate) fn uncached(&self) -> Self {
        let uncached = |it: &Option<Arc<RecoveryCheck>>| Some(Arc::new(it.as_ref()?.uncached()));
        let mut model = AnyModel {
            cache: None,
            held_form: HeldMessages::AsSent,
            recoveries: self.recoveries.iter().map(uncached).collect(),
            ..self.fresh_copy()
        };
        model.start = model.intern_state(&model.start);
        model
    }

    /// Returns a copy of the model with other bounds. `system` is the same system, built for those
    /// bounds. The copy shares the cached steps, so the nodes' configurations must stay the same.
    pub(crate) fn with_bounds(&self, bounds: Bounds, system: Arc<dyn DynSystem>) -> Self {
        assert_eq!(
            system.configs(),
            self.system.configs(),
            "other bounds may not change what nodes are told"
        );
        AnyModel {
            settings: Settings {
                bounds,
                ..self.settings
            },
            system,
            recoveries: Vec::new(),
            ..self.fresh_copy()
        }
    }

    /// Returns a copy that shares the step cache, but has its own counters and none of the main
    /// search's extras.
    pub(crate) fn fresh_copy(&self) -> Self {
        AnyModel {
            labels: false,
            stats: Arc::default(),
            thread_caches: Arc::default(),
            is_network_set: false,
            symmetry: None,
            probe: None,
            audit: None,
            meetings: None,
            ..self.clone()
        }
    }

    /// Converts a state's components to this model's kind of handles.
    pub(crate) fn intern_state(&self, state: &AnyCluster) -> AnyCluster {
        let mut copy = state.clone();
        for node in &mut copy.nodes {
            *node = self.intern(|it| &it.nodes, (**node).clone());
        }
        let intern = |envelope: &AnyEnvelope| self.intern(|it| &it.envelopes, envelope.clone());
        copy.network = state.network.map_handles(intern);
        copy.history = self.intern(|it| &it.histories, (*state.history).clone());
        copy.ghost = self.intern(|it| &it.ghosts, (*state.ghost).clone());

        // The state points into the cache's interned values, so a check may free them only after
        // the last state. With one thread, each state holds an `Arc` of the cache for that. Several
        // threads would contend for the reference count, so their states hold none. Their values
        // are freed only if the caller promises that the system keeps no state.
        let kept = self.cache.clone().filter(|it| it.is_kept_by_states);
        copy.tables = kept.map(|cache| cache as Arc<dyn Send + Sync>);
        copy
    }
}
