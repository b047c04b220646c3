//! Plays prefixes: scripted paths that lead to interesting starting states for a search.
//!
//! The model itself takes the steps of a prefix, with unlimited budgets and with message loss as an
//! action. Everything found after a prefix can therefore really happen, and the prefix is part of
//! its path.

use std::sync::Arc;

use crate::checking::check::{CheckError, CheckResult};
use crate::definition::bounds::{Bounds, Granularity, Limit, Reductions};
use crate::definition::system::{ModelSystem, Prefix, PrefixStep};
use crate::erased::dyn_system::{AnyPrefix, StepPattern, SystemSpec};
use crate::results::path::StatePath;
use crate::state::cluster::{ALL_TOUCHED, AnyCluster, Cluster};
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::{AnyModel, Settings};

/// The limit on the steps that one `Settle` or `Lose` may take.
const SETTLE_MAX: usize = 10_000;

/// Takes the steps of a prefix, and stops early if a step violates a checked property. Returns the
/// model that took the steps, and their path.
pub(crate) fn play_prefix(
    base: &AnyModel,
    spec: &SystemSpec,
    prefix: &AnyPrefix,
) -> CheckResult<(AnyModel, StatePath)> {
    let settings = base.settings;
    check_bounds(settings.bounds, prefix)?;
    let mut relaxed = settings;
    relaxed.bounds = unlimited(settings.bounds);
    // Turn off the reduction that leaves out losses, so that a prefix can lose a message as a step.
    relaxed.reductions.loss = false;
    // Complete harmless persists in the step that requests them, as a search does. A prefix then
    // has to name only the persists that need a step of their own.
    relaxed.reductions.at_once = true;
    let system = Arc::clone(&base.system);
    let mut model = AnyModel::new(system, spec, relaxed, base.start.salt);
    // Check the same properties as the search: the only one that the user named, if any, and
    // whether dead messages have an effect.
    model.only = base.only;
    model.judges_dead = base.judges_dead;
    let mut walk = StatePath::new(&model);
    for (index, step) in prefix.steps.iter().enumerate() {
        if walk.broken.is_none() && !take_matching(&model, &mut walk, &step.kind) {
            return Err(CheckError::PrefixDoesNotFit {
                prefix: prefix.name,
                number: index + 1,
                cue: step.text.clone(),
            });
        }
    }
    // The search starts with full budgets, and must judge every node in its first state.
    walk.end.reset_budget(&settings.bounds);
    walk.end.touched = ALL_TOUCHED;
    Ok((model, walk))
}

/// Fails if the bounds have fewer nodes or operations than the prefix needs.
fn check_bounds(bounds: Bounds, prefix: &AnyPrefix) -> CheckResult<()> {
    let too_few = |what: String| CheckError::PrefixNeeds {
        prefix: prefix.name,
        what,
    };
    if bounds.nodes < prefix.nodes {
        return Err(too_few(format!("{} nodes", prefix.nodes)));
    }
    let mut needs = prefix.needs.iter();
    match needs.find(|(limit, amount)| bounds.get(*limit) < *amount) {
        Some((limit, amount)) => Err(too_few(format!("{amount} {limit}"))),
        None => Ok(()),
    }
}

/// The state at the end of a prefix, without a seeded bug.
///
/// # Panics
///
/// If there is no such prefix, or if it does not fit the bounds.
pub fn end_of<S: ModelSystem>(name: &str, bounds: Bounds) -> Cluster<S> {
    let settings = Settings {
        bounds,
        granularity: Granularity::Staged,
        reductions: Reductions::ALL,
    };
    let spec = SystemSpec::of::<S>();
    let system = (spec.build)(&bounds, None);
    let prefix = system.prefix(name).expect("a prefix");
    let model = AnyModel::new(system, &spec, settings, 0);
    let (_, walk) = play_prefix(&model, &spec, &prefix).expect("a prefix that fits");
    assert!(walk.broken.is_none());
    Cluster::from_state(walk.end)
}

/// Builds a prefix for three nodes from lists of steps.
#[doc(hidden)] // only for programs of earlier releases
pub fn of_three<S: ModelSystem, const N: usize>(
    name: &'static str,
    about: &'static str,
    needs: &'static [(Limit, u8)],
    acts: [Vec<PrefixStep<S::Machine>>; N],
) -> Prefix<S> {
    Prefix::new(name, about)
        .with_needs(needs)
        .then(acts.concat())
}

/// Returns `bounds` with the highest limit on every counted event.
pub(crate) fn unlimited(bounds: Bounds) -> Bounds {
    use Limit::{InFlight, Operations, Reads};
    // Operations and reads decide the clients' plan, so they stay. For `InFlight`, 0 means no
    // limit.
    let is_counted = |limit: &Limit| !matches!(limit, Operations | Reads | InFlight);
    let counted = Limit::ALL.into_iter().filter(is_counted);
    let all = counted.fold(bounds, |bounds, limit| bounds.with(limit, u8::MAX));
    all.with(InFlight, 0)
}

/// Takes the steps that match a pattern. Returns whether that is possible.
fn take_matching(model: &AnyModel, walk: &mut StatePath, pattern: &StepPattern) -> bool {
    let fits = |state: &AnyCluster, it: &Action| !it.answer_lost && pattern.matches(state, it.step);
    match pattern {
        // With no outstanding persist, there is nothing to do.
        StepPattern::Persist(node) if walk.end.node(*node).outstanding == 0 => true,
        // To *settle* some nodes is to deliver their messages and complete their writes until
        // nothing is left.
        StepPattern::Lose(_) | StepPattern::Settle(..) => {
            let ends_wait = |_: &AnyCluster, action: &Action| pattern.ends_wait(action.step);
            // Repeat until no step matches. The pattern fails if that never happens.
            (0..SETTLE_MAX).any(|_| {
                walk.broken.is_some() || !(walk.take(model, &fits) || walk.take(model, &ends_wait))
            })
        }
        _ => walk.take(model, &fits),
    }
}

impl StepPattern {
    /// Returns whether the step is the expiry of [`ModelSystem::settling_timer`] on a node that
    /// settles.
    fn ends_wait(&self, step: ModelStep) -> bool {
        match (self, step) {
            (StepPattern::Settle(nodes, _, settling), ModelStep::Expire { node, timer, .. }) => {
                nodes.contains(&node) && *settling == Some(timer)
            }
            _ => false,
        }
    }

    fn matches(&self, state: &AnyCluster, step: ModelStep) -> bool {
        match (self, step) {
            (StepPattern::Exact(wanted), _) => *wanted == Some(step),
            // No other pattern matches a delivery that duplicates its message.
            (_, ModelStep::Deliver { copy: true, .. }) => false,
            (StepPattern::Deliver(fits), ModelStep::Deliver { slot, .. })
            | (StepPattern::Lose(fits), ModelStep::Lose { slot }) => fits(state.network.at(slot)),
            (StepPattern::Expire(id, name), ModelStep::Expire { node, timer, .. }) => {
                (*id, *name) == (node, timer)
            }
            (StepPattern::Persist(id), ModelStep::Persist { node, count }) => {
                *id == node && count == state.node(node).outstanding
            }
            // A node learns whether its session with a peer is up.
            (StepPattern::Tell(id, other), ModelStep::Tell { node, peer, .. }) => {
                (*id, *other) == (node, peer)
            }
            (
                StepPattern::Request(index, id),
                ModelStep::Request {
                    operation, node, ..
                },
            ) => (*index, *id) == (operation.into(), node),
            (StepPattern::Settle(nodes, stays, _), ModelStep::Deliver { slot, to, .. }) => {
                let envelope = state.network.at(slot);
                nodes.contains(&envelope.from) && nodes.contains(&to) && !stays(envelope)
            }
            (StepPattern::Settle(nodes, ..), ModelStep::Persist { node, .. }) => {
                nodes.contains(&node)
            }
            (StepPattern::Settle(nodes, ..), ModelStep::Tell { node, peer, .. }) => {
                nodes.contains(&node) && nodes.contains(&peer)
            }
            _ => false,
        }
    }
}
