//! Plays a prefix: the fixed steps, such as an election, after which a search begins.
//!
//! A prefix is a list of patterns, such as "n1's election timer expires" and "n1 and n2 exchange
//! their messages". For each pattern, this file finds the matching actions among those that the
//! model enables, and takes them. Everything found after a prefix can therefore really happen, and
//! the prefix is part of its counterexample.
//!
//! The steps are taken in a copy of the search's model with other settings. The bounds on events do
//! not apply there, so the prefix leaves all of them to the search.
//!
//! A *persist* is a node's write to its disk, which is *outstanding* until a later step completes
//! it. To *settle* some nodes is to deliver their messages to each other and complete their
//! persists, until nothing is left.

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
/// path, with the copy of `search_model` that took it. The path may exceed the search's bounds, so
/// only that copy can take it again.
pub(crate) fn play_prefix(
    search_model: &AnyModel,
    spec: &SystemSpec,
    prefix: &AnyPrefix,
) -> CheckResult<(AnyModel, StatePath)> {
    let settings = search_model.settings;
    check_bounds(settings.bounds, prefix)?;

    let mut relaxed = settings;
    relaxed.bounds = unlimited(settings.bounds);
    // A search usually has no step that loses a message, because it can just never deliver it. Turn
    // that reduction off, so that a prefix can take a message out of the network.
    relaxed.reductions.loss = false;
    // Let a persist complete in the step that requests it, where that hides no behaviour because
    // nothing can leave the node in between. A prefix then has to name only the other persists.
    relaxed.reductions.at_once = true;

    // The search continues from the last state, so use the same salt for the hashes of states. Also
    // check the same properties: `only` is the one that the user chose, if any.
    let system = Arc::clone(&search_model.system);
    let mut model = AnyModel::new(system, spec, relaxed, search_model.start.salt);
    model.only = search_model.only;
    model.checks_dead_messages = search_model.checks_dead_messages;

    let mut path = StatePath::new(&model);
    for (index, step) in prefix.steps.iter().enumerate() {
        let has_violation = path.broken.is_some();
        if !has_violation && !take_matching(&model, &mut path, &step.kind) {
            return Err(CheckError::PrefixDoesNotFit {
                prefix: prefix.name,
                number: index + 1,
                cue: step.text.clone(),
            });
        }
    }

    // The prefix uses up none of the search's bounds.
    path.end.reset_budget(&settings.bounds);
    // A search checks only the nodes that the last step changed. In its first state, it must check
    // all.
    path.end.touched = ALL_TOUCHED;
    Ok((model, path))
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
    let salt = 0;
    let model = AnyModel::new(system, &spec, settings, salt);
    let (_, path) = play_prefix(&model, &spec, &prefix).expect("a prefix that fits");
    assert!(path.broken.is_none());
    Cluster::from_state(path.end)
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
    // `Operations` and `Reads` decide which operations the clients have, so they stay. For
    // `InFlight`, 0 means no limit.
    let is_counted = |limit: &Limit| !matches!(limit, Operations | Reads | InFlight);
    let counted = Limit::ALL.into_iter().filter(is_counted);
    let all = counted.fold(bounds, |bounds, limit| bounds.with(limit, u8::MAX));
    all.with(InFlight, 0)
}

/// Extends the path by the steps that match a pattern. Returns false if the model enables no such
/// step, or if a repeating pattern does not end.
fn take_matching(model: &AnyModel, path: &mut StatePath, pattern: &StepPattern) -> bool {
    // A step with a response may have a variant in which the response is lost. Never take that.
    let is_match =
        |state: &AnyCluster, it: &Action| !it.answer_lost && pattern.matches(state, it.step);
    match pattern {
        // The node's persists may have completed in the step that requested them.
        StepPattern::Persist(node) if path.end.node(*node).outstanding == 0 => true,
        // These patterns repeat until no step matches, and may match none at all.
        StepPattern::Lose(_) | StepPattern::Settle(..) => {
            let is_settling_timer =
                |_: &AnyCluster, action: &Action| pattern.is_settling_timer(action.step);
            for _ in 0..SETTLE_MAX {
                // A violation ends the prefix, and is reported as a counterexample.
                if path.broken.is_some() {
                    return true;
                }
                // The timer expires only when nothing else is left.
                let has_stepped =
                    path.take(model, &is_match) || path.take(model, &is_settling_timer);
                if !has_stepped {
                    return true;
                }
            }
            // The nodes seem to go on forever.
            false
        }
        _ => path.take(model, &is_match),
    }
}

impl StepPattern {
    /// Returns whether the step is the expiry of [`ModelSystem::settling_timer`] on a node that
    /// settles. A system names such a timer if its nodes may wait briefly before they go on.
    fn is_settling_timer(&self, step: ModelStep) -> bool {
        match (self, step) {
            (StepPattern::Settle(nodes, _, settling), ModelStep::Expire { node, timer, .. }) => {
                nodes.contains(&node) && *settling == Some(timer)
            }
            _ => false,
        }
    }

    fn matches(&self, state: &AnyCluster, step: ModelStep) -> bool {
        match (self, step) {
            // `wanted` is `None` if the system has no such step.
            (StepPattern::Exact(wanted), _) => *wanted == Some(step),
            // No other pattern matches a delivery that duplicates its message.
            (_, ModelStep::Deliver { copy: true, .. }) => false,
            // `slot` is the message's place in the network.
            (StepPattern::Deliver(is_wanted), ModelStep::Deliver { slot, .. })
            | (StepPattern::Lose(is_wanted), ModelStep::Lose { slot }) => {
                is_wanted(state.network.at(slot))
            }
            (StepPattern::Expire(id, name), ModelStep::Expire { node, timer, .. }) => {
                (*id, *name) == (node, timer)
            }
            // A step completes the oldest `count` persists, and the pattern asks for all of them.
            (StepPattern::Persist(id), ModelStep::Persist { node, count }) => {
                *id == node && count == state.node(node).outstanding
            }
            // A node learns whether its connection to a peer is up.
            (StepPattern::Tell(id, other), ModelStep::Tell { node, peer, .. }) => {
                (*id, *other) == (node, peer)
            }
            (
                StepPattern::Request(index, id),
                ModelStep::Request {
                    operation, node, ..
                },
            ) => (*index, *id) == (operation.into(), node),
            // A `Settle` may name messages that stay in flight.
            (StepPattern::Settle(nodes, is_held_back, _), ModelStep::Deliver { slot, to, .. }) => {
                let envelope = state.network.at(slot);
                nodes.contains(&envelope.from) && nodes.contains(&to) && !is_held_back(envelope)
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
