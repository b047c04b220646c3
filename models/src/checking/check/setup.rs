//! Prepares one search: validates the bounds, builds the model, and plays the prefix.
//!
//! A search skips states by *reductions*, and may find that one of them is unsound for this system.
//! `attempts.rs` then builds the search again, and passes in the `Lessons` about what to turn off.
//! One such reduction drops *dead* messages, which the system declares harmless forever. A
//! `DeadAudit` records the drops, and verifies the declaration afterwards.

use std::sync::Arc;

use super::{CheckOptions, ClusterCheck, PrefixRun, check_nodes, known_property, unknown_prefix};
use crate::checking::attempts::Lessons;
use crate::checking::check_run::CheckRun;
use crate::checking::dead_audit::DeadAudit;
use crate::checking::error::{CheckError, CheckResult};
use crate::checking::extras::SearchExtras;
use crate::checking::judge::BUILT_IN;
use crate::checking::meetings::Meetings;
use crate::definition::bounds::Limit;
use crate::definition::prefix;
use crate::definition::system::WorkloadOp;
use crate::erased::dyn_system::SystemSpec;
use crate::reductions::HeldMessages;
use crate::results::coverage::SearchStats;
use crate::steps::action::Action;
use crate::steps::model::{AnyModel, Settings};

impl<'a> ClusterCheck<'a> {
    /// Like `build`, for a caller that makes no repeated attempts, such as `tribunal explore`.
    pub(crate) fn new(
        spec: &'a SystemSpec,
        options: &'a CheckOptions,
        operations: Option<&[WorkloadOp]>,
    ) -> CheckResult<Self> {
        Self::build(
            spec,
            options,
            operations,
            Lessons::NONE,
            HeldMessages::AsSent,
        )
    }

    /// Validates the options and builds the model. With `operations`, clients perform these in
    /// place of the system's own. `held_form` is the order in which a node keeps the messages that
    /// wait for its disk.
    pub(in crate::checking) fn build(
        spec: &'a SystemSpec,
        options: &'a CheckOptions,
        operations: Option<&[WorkloadOp]>,
        lessons: Lessons,
        held_form: HeldMessages,
    ) -> CheckResult<Self> {
        let bounds = options.bounds;
        check_nodes(bounds.nodes)?;
        // Refuse bounds that ask for faults which the system does not have.
        if let (1.., Some(why)) = (bounds.get(Limit::Damages), spec.lacks(Limit::Damages)) {
            return Err(CheckError::Bounds(format!("{why}; leave out --damages")));
        }
        for limit in [Limit::Crashes, Limit::Halts] {
            if let (1.., Some(why)) = (bounds.get(limit), spec.lacks(limit)) {
                return Err(CheckError::Bounds(format!("{why}; leave out --{limit}")));
            }
        }
        if let Some(why) = spec.refusal(&bounds) {
            return Err(CheckError::Bounds(why));
        }

        let (settings, bugs) = ((spec.settings)(), (spec.bugs)());
        let run = CheckRun::begin(options, spec.name, settings, bugs)?;
        let (mut model, prefix) = build_model(spec, options, run.bug, operations, lessons)?;
        model.held_form = held_form;
        if options.interned {
            model = model.interning(options.threads.max(1));
        }
        model = model.with_recoveries(spec, run.bug);
        Ok(ClusterCheck {
            spec,
            options,
            run,
            model,
            prefix,
        })
    }

    /// Leaves out the liveness properties, if `extras` asks for that.
    pub(in crate::checking) fn with_liveness_of(mut self, extras: &SearchExtras) -> Self {
        // `only` is the property that the user has named, which is always checked.
        if extras.skips_liveness && self.model.only.is_none() {
            self.model.recoveries.clear();
        }
        self
    }

    /// Lets the cache free its nodes and messages after the search, if that is safe.
    ///
    /// States point to these values with plain pointers. The system's code could keep a state
    /// beyond the search, so by default the values are leaked. Freeing them is safe in two cases:
    ///
    /// - `is_kept_by_states`: each state also holds an `Arc` of the whole cache. Only a search with
    ///   one thread does that.
    /// - `frees_states`: the caller has promised that the system keeps no state.
    pub(in crate::checking) fn free_cache_if_safe(&self, extras: &SearchExtras) {
        if let Some(cache) = &self.model.cache
            && (cache.is_kept_by_states || extras.frees_states)
        {
            // SAFETY: no state outlives the cache. This check owns the cache until it has its
            // outcome, which contains no state. Any other state is the system's, and each of the
            // two cases above covers those.
            unsafe { cache.free_values_on_drop() };
        }
    }

    /// Returns a copy of the model for the search of all states. Only this copy has the limit on
    /// states, the audit, and the measurements for a default check.
    pub(in crate::checking) fn main_model(
        &self,
        extras: &SearchExtras,
        audit: Option<Arc<DeadAudit>>,
    ) -> AnyModel {
        let mut model = self.model.fresh_copy();
        let mut stats = SearchStats::with_states_max(extras.states_max, extras.has_surcharge);
        // A *trial* allows any number of duplicates or crashes. It may never end, so it gives up at
        // the first sign of infinitely many states.
        stats.is_trial = extras.is_trial;
        model.stats = Arc::new(stats);
        model.audit = audit;
        // With unlimited duplicates, the network may be a set: a delivered message stays in it.
        model.is_network_set = model.allows_set();
        if !extras.watched.is_empty() {
            // Record which of these events and settings really occur together on one path.
            model.meetings = Some(Arc::new(Meetings::of(&extras.watched)));
        }

        // The prefix has dropped dead messages too, before there was an audit. So ask again about
        // each message that it sent. `is_dead` is called only for its side effect, which reports a
        // dead message to the audit.
        for sent in self.prefix_actions().flat_map(Action::sent) {
            let sent = model.intern(|cache| &cache.envelopes, (**sent).clone());
            model.is_dead(&sent, model.start.node(sent.to));
        }
        model
    }
}

/// Builds the model. If the options name a prefix, the model starts where the prefix ends.
pub(super) fn build_model(
    spec: &SystemSpec,
    options: &CheckOptions,
    bug: Option<&'static str>,
    operations: Option<&[WorkloadOp]>,
    lessons: Lessons,
) -> CheckResult<(AnyModel, Option<PrefixRun>)> {
    let settings = Settings {
        bounds: options.bounds,
        granularity: options.granularity,
        reductions: options.reductions,
    };
    let system = spec.system(&options.bounds, bug, operations);
    let own = system.properties().into_iter().map(|it| it.name);
    let names: Vec<_> = own.chain(BUILT_IN.map(|(name, _)| name)).collect();
    let only = known_property(options.property.as_deref(), spec.name, &names)?;
    let mut model = AnyModel::new(system, spec, settings, options.salt).judging_only(only);
    model.checks_dead_messages = lessons.checks_dead_messages;
    // `read` has the parts of a state that the properties have read in earlier attempts.
    let mut model = model.without_noticeable_shortcuts(spec, lessons.read);

    let from = options.from.as_ref();
    let prefix = from.map(|it| run_prefix(&model, spec, it)).transpose()?;
    if let Some(prefix) = &prefix {
        model.start = prefix.played.end.clone();
    }
    Ok((model, prefix))
}

fn run_prefix(model: &AnyModel, spec: &SystemSpec, name: &str) -> CheckResult<PrefixRun> {
    let Some(prefix) = model.system.prefix(name) else {
        let known = (spec.prefixes)();
        let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
        return Err(unknown_prefix(name, spec.name, &names));
    };
    let (model, played) = prefix::play_prefix(model, spec, &prefix)?;
    Ok(PrefixRun {
        name: prefix.name,
        played,
        model,
    })
}
