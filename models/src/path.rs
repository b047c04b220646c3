//! Paths to a violation: replaying, shortening, describing.

use tribunal_machine::machine::NodeId;

use crate::action::{Action, Deed, Step};
use crate::cluster::{ALL, AnyCluster};
use crate::growth::fields;
use crate::model::AnyModel;
use crate::panics::told;
use crate::report::PathStep;
use crate::subject::Left;
use crate::system::Broken;

/// Actions in order. The flag says whether the answers are lost.
pub(crate) type Deeds = Vec<(Deed, bool)>;

pub(crate) struct Walk {
    pub(crate) steps: Vec<(AnyCluster, Action)>,
    pub(crate) end: AnyCluster,
    pub(crate) broken: Option<Broken>,
}

impl AnyModel {
    /// Follows `deeds` until a property breaks. If `strict`, an impossible one ends the walk.
    pub(crate) fn walk(&self, deeds: &[(Deed, bool)], strict: bool) -> Walk {
        let mut walk = Walk::new(self);
        for deed in deeds {
            if walk.broken.is_some() {
                break;
            }
            let is_taken = walk.take(self, &|state, action| action.deed(state) == *deed);
            if strict && !is_taken {
                break;
            }
        }
        walk
    }

    /// Removes steps that are not needed to break the same property, until the model is stopped.
    pub(crate) fn shorten(&self, deeds: Deeds, property: &'static str) -> Deeds {
        without_needless(deeds, |rest| {
            if self.is_stopped() {
                return None;
            }
            let walk = self.walk(rest, false);
            let broken = walk.broken.as_ref()?;
            (broken.property == property).then(|| walk.deeds())
        })
    }

    /// Replays a path without the cache and judges its end, if all deeds are possible.
    pub(crate) fn verified(&self, deeds: &[(Deed, bool)]) -> Option<(Walk, Broken)> {
        let replaying = self.replaying();
        let mut walk = replaying.walk(deeds, true);
        walk.end.touched = ALL;
        let broken = replaying.judge(&walk.end)?;
        (walk.steps.len() == deeds.len()).then_some((walk, broken))
    }

    pub(crate) fn tell(&self, walk: &Walk, first: usize, prefix: bool) -> Vec<PathStep> {
        let mut ends = walk.steps.iter().skip(1).map(|(state, _)| state);
        let mut told = Vec::with_capacity(walk.steps.len());
        for (before, action) in &walk.steps {
            let after = ends.next().unwrap_or(&walk.end);
            told.push(PathStep {
                number: first + told.len(),
                prefix,
                action: self.tell_action(before, action),
                changes: self.tell_changes(before, action, after),
            });
        }
        told
    }

    pub(crate) fn tell_action(&self, state: &AnyCluster, action: &Action) -> String {
        let system = &self.subject;
        let message = |slot| {
            let envelope = state.network.at(slot);
            let message = system.describe_message(envelope);
            format!("{} -> {}: {message}", envelope.from, envelope.to)
        };
        let text_if = |is_so: bool, text: &'static str| if is_so { text } else { "" };
        let told = match action.step {
            Step::Deliver { slot, copy, .. } => {
                message(slot) + text_if(copy, ", and a copy stays in flight")
            }
            Step::Lose { slot } => message(slot) + " is lost",
            Step::Expire { node, timer, .. } => {
                let timer = system.describe_timer(state.node(node), timer);
                format!("{node}: timer {timer} expires")
            }
            Step::Persist { node, count: 1 } => format!("{node}: its oldest persist completes"),
            Step::Persist { node, count } => {
                format!("{node}: its {count} oldest persists complete")
            }
            Step::Crash {
                node,
                kept,
                damaged,
            } => {
                let told = self.tell_crash(state, node, usize::from(kept));
                told + text_if(damaged, "; its data outside the journal is damaged")
            }
            Step::Request {
                operation,
                node,
                again,
            } => {
                let client = self.plan[usize::from(operation)].client + 1;
                let operation = system.describe_operation(operation.into());
                let again = text_if(again, " again");
                format!("client {client} asks {node}{again}: {operation}")
            }
            Step::Administer { node, place, .. } => {
                let asked = &self.administration[usize::from(place)].about;
                format!("an operator asks {node}: {asked}")
            }
            Step::Tell { node, peer, up } => {
                let news = if up { "up" } else { "down" };
                format!("{node}: session with {peer} is {news}")
            }
            Step::Break { a, b } => format!("the session of {a} and {b} breaks"),
            Step::Tick { node } => format!("{node}: its clock shows {}", state.clock(node).0 + 1),
            Step::Halt { node } => format!("{node} stops for good"),
            Step::Stuck if state.network.is_bag() && !state.network.is_empty() => {
                "all messages in flight are lost, and nothing more can happen".to_owned()
            }
            Step::Stuck => "nothing more can happen".to_owned(),
        };
        told + text_if(action.unheard, "; the answer is lost")
    }

    fn tell_crash(&self, state: &AnyCluster, node: NodeId, kept: usize) -> String {
        match state.node(node).outstanding {
            0 => format!("{node} crashes and recovers"),
            all => format!("{node} crashes and recovers with {kept} of {all} pending persists"),
        }
    }

    pub(crate) fn tell_changes(
        &self,
        before: &AnyCluster,
        action: &Action,
        after: &AnyCluster,
    ) -> Vec<String> {
        let mut lines = Vec::new();
        for node in after.nodes() {
            let now = self.tell_node(after, node);
            let was = self.tell_node(before, node);
            if now != was {
                let now = changed_fields(&was, &now).unwrap_or(now);
                lines.push(format!("{node}: {now}"));
            }
        }
        let outputs = action.outputs().iter();
        lines.extend(outputs.filter_map(|left| self.tell_left(left)));
        if let Some(broken) = after.broken() {
            lines.push(format!("{}: {}", broken.property, broken.why));
        }
        lines
    }

    pub(crate) fn tell_node(&self, state: &AnyCluster, id: NodeId) -> String {
        let node = state.node(id);
        let mut told = self.subject.describe(id, node);
        match node.outstanding {
            0 => {}
            1 => told.push_str("; 1 persist pending"),
            count => told.push_str(&format!("; {count} persists pending")),
        }
        if node.held > 0 {
            told.push_str(&format!("; {} outputs wait for them", node.held));
        }
        told
    }

    fn tell_left(&self, left: &Left) -> Option<String> {
        let told = match left {
            Left::Passed(_) => return None,
            Left::Send(envelope) => {
                let message = self.subject.describe_message(envelope);
                format!("{} sends {}: {message}", envelope.from, envelope.to)
            }
            Left::Answer(answer) => {
                let client = self.plan[answer.operation].client + 1;
                let operation = self.subject.describe_operation(answer.operation);
                let answer = told(|| format!("{answer:?}"));
                format!("client {client} gets the answer to {operation}: {answer}")
            }
        };
        Some(told)
    }
}

/// The changed fields of a struct in its `Debug` format, and any text after it.
fn changed_fields(was: &str, now: &str) -> Option<String> {
    let (_, behind) = now.rsplit_once('}')?;
    let (was, now) = (fields(was)?, fields(now)?);
    let changed = now.into_iter().filter(|field| !was.contains(field));
    let told = changed.map(|(name, value)| format!("{name}: {value}"));
    let told = told.collect::<Vec<_>>().join(", ") + behind;
    let told = told.trim_start_matches("; ");
    Some(match told.is_empty() {
        true => "all its persists are complete".to_owned(),
        false => told.to_owned(),
    })
}

/// Removes needless parts of a list, large ones first (after Zeller's delta debugging). `kept`
/// tries a candidate and returns the part that it used, or `None` if it no longer has the desired
/// effect.
pub(crate) fn without_needless<T: Clone>(
    list: Vec<T>,
    mut kept: impl FnMut(&[T]) -> Option<Vec<T>>,
) -> Vec<T> {
    let mut best = list;
    let mut chunk = best.len() / 2;
    while chunk > 0 {
        let mut from = best.len();
        while from > 0 {
            from = from.saturating_sub(chunk);
            let until = (from + chunk).min(best.len());
            let rest = [&best[..from], &best[until..]].concat();
            if let Some(kept) = kept(&rest)
                && kept.len() < best.len()
            {
                best = kept;
                from = from.min(best.len());
            }
        }
        chunk /= 2;
    }
    best
}

/// Selects actions in a state.
pub(crate) type Filter<'a> = &'a dyn Fn(&AnyCluster, &Action) -> bool;

impl Walk {
    pub(crate) fn new(model: &AnyModel) -> Self {
        Walk {
            steps: Vec::new(),
            broken: model.judge(&model.start),
            end: model.start.clone(),
        }
    }

    /// Takes the first enabled action that fits. Returns whether there was one.
    pub(crate) fn take(&mut self, model: &AnyModel, fits: Filter<'_>) -> bool {
        let mut actions = Vec::new();
        model.enabled(&self.end, &mut actions);
        let Some(action) = actions.into_iter().find(|action| fits(&self.end, action)) else {
            return false;
        };
        let next = model.perform(&self.end, &action);
        let before = std::mem::replace(&mut self.end, next);
        self.steps.push((before, action));
        self.broken = model.judge(&self.end);
        true
    }

    pub(crate) fn deeds(&self) -> Deeds {
        let steps = self.steps.iter();
        steps.map(|(state, action)| action.deed(state)).collect()
    }
}
