//! Common causes of a violation, recognised on its path.

use tribunal_machine::machine::NodeId;

use crate::action::Step;
use crate::cluster::AnyCluster;
use crate::judge::NO_STUCK_STATE;
use crate::model::AnyModel;
use crate::path::Walk;
use crate::subject::Left;

/// A hint for a violation. `number` is that of the walk's first step. Anything that the correct
/// version also does on this walk is not reported.
pub(crate) fn of(
    model: &AnyModel,
    walk: &Walk,
    number: usize,
    right: Option<(&AnyModel, &Walk)>,
) -> Option<String> {
    let is_stuck = walk
        .broken
        .as_ref()
        .is_some_and(|broken| broken.property == NO_STUCK_STATE);
    match is_stuck {
        true => forgotten_timer(model, walk, number),
        false => hasty_word(model, walk, number, right),
    }
}

struct Hasty {
    node: NodeId,
    place: usize,
    said: String,
}

/// An output left a node before its data was durable, and a crash lost that data.
fn hasty_word(
    model: &AnyModel,
    walk: &Walk,
    number: usize,
    right: Option<(&AnyModel, &Walk)>,
) -> Option<String> {
    let rightly = right.map_or(Vec::new(), |(model, walk)| hasty_words(model, walk));
    let is_right = |word: &&Hasty| {
        let mut rightly = rightly.iter();
        rightly.any(|right| (right.node, &right.said) == (word.node, &word.said))
    };
    let words = hasty_words(model, walk);
    let mut steps = walk.steps.iter().enumerate();
    steps.find_map(|(crash, (state, action))| {
        let Step::Crash { node, kept, .. } = action.step else {
            return None;
        };
        let written = |place: usize| after(walk, place).node(node).outstanding == 0;
        let undone = words.iter().rev().find(|word| {
            let since = word.place..crash;
            let is_undone = word.place < crash && !since.into_iter().any(written);
            word.node == node && is_undone && !is_right(word)
        });
        let word = undone.filter(|_| state.node(node).outstanding > kept)?;
        Some(format!(
            "in step {}, {node} says `{}` before its persists are complete, and the crash in step \
             {} undoes them",
            number + word.place,
            word.said,
            number + crash
        ))
    })
}

fn hasty_words(model: &AnyModel, walk: &Walk) -> Vec<Hasty> {
    let mut hasty = Vec::new();
    for (place, (_, action)) in walk.steps.iter().enumerate() {
        let Some(node) = action.node() else { continue };
        let said = action.outputs().iter().rev().find_map(|left| match left {
            Left::Passed(_) => None,
            Left::Send(envelope) => Some(model.subject.describe_message(envelope)),
            Left::Answer(answer) => Some(format!("{answer:?}")),
        });
        if let Some(said) = said.filter(|_| after(walk, place).node(node).outstanding > 0) {
            hasty.push(Hasty { node, place, said });
        }
    }
    hasty
}

fn after(walk: &Walk, place: usize) -> &AnyCluster {
    walk.steps
        .get(place + 1)
        .map_or(&walk.end, |(after, _)| after)
}

/// A timer expired and was not set again, so nobody retries.
fn forgotten_timer(model: &AnyModel, walk: &Walk, number: usize) -> Option<String> {
    let mut steps = walk.steps.iter().enumerate().rev();
    steps.find_map(|(place, (state, action))| match action.step {
        Step::Expire { node, timer, .. } if walk.end.node(node).place_of(timer).is_none() => {
            let name = model.subject.describe_timer(state.node(node), timer);
            Some(format!(
                "the timer {name} of {node} expires in step {} and is never set again",
                number + place
            ))
        }
        _ => None,
    })
}
