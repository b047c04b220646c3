//! `Model`: the public form of a cluster's model, whose states have the types of their system. It
//! passes every call on to `AnyModel`.

use std::marker::PhantomData;
use std::sync::Arc;

use stateright::Property;

use super::{AnyModel, Settings};
use crate::definition::system::ModelSystem;
use crate::erased::dyn_system::SystemSpec;
use crate::erased::typed::TypedSystem;
use crate::state::cluster::Cluster;
use crate::steps::action::Action;

/// The bounded cluster of a system, with typed states.
///
/// The model trusts the reductions in its settings. Only a check verifies them, and turns off those
/// that a property could notice.
pub struct Model<S: ModelSystem> {
    model: AnyModel,
    system: PhantomData<fn() -> S>,
}

impl<S: ModelSystem> Model<S> {
    /// Creates a model.
    pub fn new(system: S, settings: Settings) -> Self {
        Self::salted(system, settings, 0)
    }

    /// Creates a model whose fingerprints depend on `salt`.
    pub fn salted(system: S, settings: Settings, salt: u64) -> Self {
        let system = Arc::new(TypedSystem::new(system, settings.bounds.nodes, None));
        Model {
            model: AnyModel::new(system, &SystemSpec::of::<S>(), settings, salt),
            system: PhantomData,
        }
    }

    /// Interns components and caches steps, for a search with `threads` threads. Interned values
    /// stay until the process ends.
    pub fn interning(self, threads: usize) -> Self {
        Model {
            model: self.model.interning(threads),
            ..self
        }
    }
}

impl<S: ModelSystem> stateright::Model for Model<S> {
    type State = Cluster<S>;
    type Action = Action;

    fn init_states(&self) -> Vec<Cluster<S>> {
        let states = self.model.init_states().into_iter();
        states.map(Cluster::from_state).collect()
    }

    fn actions(&self, state: &Cluster<S>, actions: &mut Vec<Action>) {
        self.model.actions(state, actions);
    }

    fn next_state(&self, state: &Cluster<S>, action: Action) -> Option<Cluster<S>> {
        Some(Cluster::from_state(self.model.next_state(state, action)?))
    }

    fn format_step(&self, state: &Cluster<S>, action: Action) -> Option<String> {
        self.model.format_step(state, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let judge_and_count = |typed: &Self, state: &Cluster<S>| typed.model.judge_and_count(state);
        vec![Property::always("every property holds", judge_and_count)]
    }
}
