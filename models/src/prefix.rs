//! Scripted paths to interesting starting states.
//!
//! The model itself takes the steps of a prefix, with unlimited budgets and with message loss as an
//! action. Everything found after a prefix can therefore really happen, and the prefix is part of
//! its path.

use std::sync::Arc;

use crate::action::{Action, ModelStep};
use crate::bounds::{Bounds, Granularity, Limit, Reductions};
use crate::check::CheckError;
use crate::cluster::{ALL_TOUCHED, AnyCluster, Cluster};
use crate::dyn_system::{AnyPrefix, CueKind, SystemSpec};
use crate::model::{AnyModel, Settings};
use crate::path::StatePath;
use crate::system::{ModelSystem, Prefix, PrefixStep};

const SETTLE_MAX: usize = 10_000;

/// Takes the steps of a prefix until one breaks a judged property.
pub(crate) fn play_prefix(
    base: &AnyModel,
    outline: &SystemSpec,
    prefix: &AnyPrefix,
) -> Result<(AnyModel, StatePath), CheckError> {
    let settings = base.settings;
    check_bounds(settings.bounds, prefix)?;
    let mut relaxed = settings;
    relaxed.bounds = unlimited(settings.bounds);
    relaxed.reductions.loss = false;
    // Scripts only name persists that need a separate action.
    relaxed.reductions.at_once = true;
    let system = Arc::clone(&base.system);
    let mut model = AnyModel::new(system, outline, relaxed, base.start.salt);
    model.only = base.only;
    let mut walk = StatePath::new(&model);
    for (index, cue) in prefix.cues.iter().enumerate() {
        if walk.broken.is_none() && !take_cue(&model, &mut walk, &cue.kind) {
            return Err(CheckError::PrefixDoesNotFit {
                prefix: prefix.name,
                number: index + 1,
                cue: cue.text.clone(),
            });
        }
    }
    walk.end.reset_budget(&settings.bounds);
    walk.end.touched = ALL_TOUCHED;
    Ok((model, walk))
}

fn check_bounds(bounds: Bounds, prefix: &AnyPrefix) -> Result<(), CheckError> {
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
    let outline = SystemSpec::of::<S>();
    let system = (outline.build)(&bounds, None);
    let prefix = system.prefix(name).expect("a prefix");
    let model = AnyModel::new(system, &outline, settings, 0);
    let (_, walk) = play_prefix(&model, &outline, &prefix).expect("a prefix that fits");
    assert!(walk.broken.is_none());
    Cluster::from_state(walk.end)
}

/// A prefix for three nodes.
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

/// The same bounds with the highest limit on every counted event.
pub(crate) fn unlimited(bounds: Bounds) -> Bounds {
    let is_counted =
        |limit: &Limit| !matches!(limit, Limit::Operations | Limit::Reads | Limit::InFlight);
    let all = Limit::ALL
        .into_iter()
        .filter(is_counted)
        .fold(bounds, |bounds, limit| bounds.with(limit, u8::MAX));
    all.with(Limit::InFlight, 0)
}

/// Takes the steps of a cue. Returns whether that is possible.
fn take_cue(model: &AnyModel, walk: &mut StatePath, cue: &CueKind) -> bool {
    let fits = |state: &AnyCluster, action: &Action| {
        !action.answer_lost && cue.matches(state, action.step)
    };
    match cue {
        CueKind::Persist(node) if walk.end.node(*node).outstanding == 0 => true,
        CueKind::Lose(_) | CueKind::Settle(..) => {
            (0..SETTLE_MAX).any(|_| walk.broken.is_some() || !walk.take(model, &fits))
        }
        _ => walk.take(model, &fits),
    }
}

impl CueKind {
    fn matches(&self, state: &AnyCluster, step: ModelStep) -> bool {
        match (self, step) {
            (CueKind::Exact(wanted), _) => *wanted == Some(step),
            (_, ModelStep::Deliver { copy: true, .. }) => false,
            (CueKind::Deliver(fits), ModelStep::Deliver { slot, .. })
            | (CueKind::Lose(fits), ModelStep::Lose { slot }) => fits(state.network.at(slot)),
            (CueKind::Expire(id, name), ModelStep::Expire { node, timer, .. }) => {
                (*id, *name) == (node, timer)
            }
            (CueKind::Persist(id), ModelStep::Persist { node, count }) => {
                *id == node && count == state.node(node).outstanding
            }
            (CueKind::Tell(id, other), ModelStep::Tell { node, peer, .. }) => {
                (*id, *other) == (node, peer)
            }
            (
                CueKind::Request(index, id),
                ModelStep::Request {
                    operation, node, ..
                },
            ) => (*index, *id) == (operation.into(), node),
            (CueKind::Settle(nodes, stays), ModelStep::Deliver { slot, to, .. }) => {
                let envelope = state.network.at(slot);
                nodes.contains(&envelope.from) && nodes.contains(&to) && !stays(envelope)
            }
            (CueKind::Settle(nodes, _), ModelStep::Persist { node, .. }) => nodes.contains(&node),
            (CueKind::Settle(nodes, _), ModelStep::Tell { node, peer, .. }) => {
                nodes.contains(&node) && nodes.contains(&peer)
            }
            _ => false,
        }
    }
}
