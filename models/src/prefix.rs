//! Scripted paths to interesting starting states.
//!
//! The model itself takes the steps of a prefix, with unlimited budgets and with message loss as an
//! action. Everything found after a prefix can therefore really happen, and the prefix is part of
//! its path.

use std::sync::Arc;

use crate::action::{Action, Step};
use crate::bounds::{Bounds, Granularity, Limit, Reductions};
use crate::check::CheckError;
use crate::cluster::{ALL, AnyCluster, Cluster};
use crate::model::{AnyModel, Settings};
use crate::path::Walk;
use crate::subject::{AnyPrefix, CueKind, Outline};
use crate::system::{Cue, ModelSystem, Prefix};

const SETTLE_MAX: usize = 10_000;

/// Takes the steps of a prefix until one breaks a judged property.
pub(crate) fn play(
    asking: &AnyModel,
    outline: &Outline,
    prefix: &AnyPrefix,
) -> Result<(AnyModel, Walk), CheckError> {
    let settings = asking.settings;
    require(settings.bounds, prefix)?;
    let mut generous = settings;
    generous.bounds = unlimited(settings.bounds);
    generous.reductions.loss = false;
    // Scripts only name persists that need a separate action.
    generous.reductions.at_once = true;
    let subject = Arc::clone(&asking.subject);
    let mut model = AnyModel::new(subject, outline, generous, asking.start.salt);
    model.only = asking.only;
    let mut walk = Walk::new(&model);
    for (index, cue) in prefix.cues.iter().enumerate() {
        if walk.broken.is_none() && !follow(&model, &mut walk, &cue.does) {
            return Err(CheckError::PrefixDoesNotFit {
                prefix: prefix.name,
                number: index + 1,
                cue: cue.told.clone(),
            });
        }
    }
    walk.end.refill(&settings.bounds);
    walk.end.touched = ALL;
    Ok((model, walk))
}

fn require(bounds: Bounds, prefix: &AnyPrefix) -> Result<(), CheckError> {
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
    let outline = Outline::of::<S>();
    let subject = (outline.within)(&bounds, None);
    let prefix = subject.prefix(name).expect("a prefix");
    let model = AnyModel::new(subject, &outline, settings, 0);
    let (_, walk) = play(&model, &outline, &prefix).expect("a prefix that fits");
    assert!(walk.broken.is_none());
    Cluster::owning(walk.end)
}

/// A prefix for three nodes.
pub fn of_three<S: ModelSystem, const N: usize>(
    name: &'static str,
    about: &'static str,
    needs: &'static [(Limit, u8)],
    acts: [Vec<Cue<S::Machine>>; N],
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
fn follow(model: &AnyModel, walk: &mut Walk, cue: &CueKind) -> bool {
    let fits =
        |state: &AnyCluster, action: &Action| !action.unheard && cue.fits(state, action.step);
    match cue {
        CueKind::Persist(node) if walk.end.node(*node).outstanding == 0 => true,
        CueKind::Lose(_) | CueKind::Settle(..) => {
            (0..SETTLE_MAX).any(|_| walk.broken.is_some() || !walk.take(model, &fits))
        }
        _ => walk.take(model, &fits),
    }
}

impl CueKind {
    fn fits(&self, state: &AnyCluster, step: Step) -> bool {
        match (self, step) {
            (CueKind::Exact(wanted), _) => *wanted == Some(step),
            (_, Step::Deliver { copy: true, .. }) => false,
            (CueKind::Deliver(fits), Step::Deliver { slot, .. })
            | (CueKind::Lose(fits), Step::Lose { slot }) => fits(state.network.at(slot)),
            (CueKind::Expire(id, name), Step::Expire { node, timer, .. }) => {
                (*id, *name) == (node, timer)
            }
            (CueKind::Persist(id), Step::Persist { node, count }) => {
                *id == node && count == state.node(node).outstanding
            }
            (CueKind::Tell(id, other), Step::Tell { node, peer, .. }) => {
                (*id, *other) == (node, peer)
            }
            (
                CueKind::Request(index, id),
                Step::Request {
                    operation, node, ..
                },
            ) => (*index, *id) == (operation.into(), node),
            (CueKind::Settle(nodes, stays), Step::Deliver { slot, to, .. }) => {
                let envelope = state.network.at(slot);
                nodes.contains(&envelope.from) && nodes.contains(&to) && !stays(envelope)
            }
            (CueKind::Settle(nodes, _), Step::Persist { node, .. }) => nodes.contains(&node),
            (CueKind::Settle(nodes, _), Step::Tell { node, peer, .. }) => {
                nodes.contains(&node) && nodes.contains(&peer)
            }
            _ => false,
        }
    }
}
