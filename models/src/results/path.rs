//! Replays, shortens and describes the paths that lead to a violation.

use tribunal_machine::NodeId;

use crate::checking::panics::try_format;
use crate::definition::system::Violation;
use crate::erased::dyn_system::AnyOutput;
use crate::results::growth::debug_fields;
use crate::results::report::PathStep;
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::state::labels::AnyEnvelope;
use crate::steps::action::{Action, DiskFate, ModelStep, ReplayStep};
use crate::steps::model::AnyModel;

/// Actions in order, each with a flag that is true if its responses are lost.
pub(crate) type ReplayPath = Vec<(ReplayStep, bool)>;

/// A path with its states: each state with the action taken in it, the last state, and its
/// violation. The code calls this a *walk*, to tell it from a `ReplayPath`, which has only the
/// actions.
pub(crate) struct StatePath {
    pub(crate) steps: Vec<(AnyCluster, Action)>,
    pub(crate) end: AnyCluster,
    pub(crate) broken: Option<Violation>,
}

impl AnyModel {
    /// Follows `path` until a property is violated. An impossible step ends the walk if `strict`,
    /// and is skipped otherwise.
    pub(crate) fn replay(&self, path: &[(ReplayStep, bool)], strict: bool) -> StatePath {
        let mut walk = StatePath::new(self);
        for step in path {
            if walk.broken.is_some() {
                break;
            }
            let is_taken = walk.take(self, &|state, action| action.replay_step(state) == *step);
            if strict && !is_taken {
                break;
            }
        }
        walk
    }

    /// Removes steps that are not needed to violate the same property, until the model is stopped.
    pub(crate) fn shorten(&self, path: ReplayPath, property: &'static str) -> ReplayPath {
        minimize(path, |rest| {
            if self.is_stopped() {
                return None;
            }
            let walk = self.replay(rest, false);
            let broken = walk.broken.as_ref()?;
            (broken.property == property).then(|| walk.replay_path())
        })
    }

    /// Replays a path and judges its end, if all steps are possible. It computes every step again
    /// instead of using the search's cache of steps, so that a mistake there cannot invent a
    /// violation.
    pub(crate) fn verify_path(&self, path: &ReplayPath) -> Option<(StatePath, Violation)> {
        let uncached = self.uncached();
        let mut walk = uncached.replay(path, true);
        // Check all nodes, and not only those that the last action changed.
        walk.end.touched = ALL_TOUCHED;
        let broken = uncached.judge(&walk.end)?;
        (walk.steps.len() == path.len()).then_some((walk, broken))
    }

    /// Describes the steps of a walk, numbered from `first`.
    pub(crate) fn path_steps(&self, walk: &StatePath, first: usize, prefix: bool) -> Vec<PathStep> {
        let describe = |(index, (before, action)): (usize, &(AnyCluster, Action))| PathStep {
            number: first + index,
            prefix,
            ..self.path_step(before, action, walk.state_after(index))
        };
        walk.steps.iter().enumerate().map(describe).collect()
    }

    pub(crate) fn path_step(
        &self,
        before: &AnyCluster,
        action: &Action,
        after: &AnyCluster,
    ) -> PathStep {
        PathStep {
            action: self.describe_action(before, action),
            changes: self.describe_changes(before, action, after),
            ..PathStep::default()
        }
    }

    pub(crate) fn describe_envelope(&self, envelope: &AnyEnvelope) -> String {
        let message = self.system.describe_message(envelope);
        format!("{} -> {}: {message}", envelope.from, envelope.to)
    }

    pub(crate) fn describe_action(&self, state: &AnyCluster, action: &Action) -> String {
        let system = &self.system;
        let message = |slot| self.describe_envelope(state.network.at(slot));
        let text_if = |is_so: bool, text: &'static str| if is_so { text } else { "" };
        use ModelStep::*;
        let text = match action.step {
            Deliver { slot, to, .. } if state.network.at(slot).is_repeated_request => {
                let request = system.describe_message(state.network.at(slot));
                format!("a client's request arrives at {to} again: {request}")
            }
            Deliver { slot, copy, .. } => {
                message(slot) + text_if(copy, ", and a copy stays in flight")
            }
            Lose { slot } if action.step.loses_rest(state) => {
                message(slot) + " is lost, with all later messages of this link"
            }
            Lose { slot } => message(slot) + " is lost",
            Expire { node, timer, .. } => {
                let timer = system.describe_timer(state.node(node), timer);
                format!("{node}: timer {timer} expires")
            }
            Persist { node, count: 1 } => {
                format!("{node}: its oldest disk write completes")
            }
            Persist { node, count } => {
                format!("{node}: its {count} oldest disk writes complete")
            }
            Crash {
                node,
                disk: DiskFate::Lost,
                ..
            } => format!("{node} crashes, and restarts with an empty folder"),
            Crash { node, kept, disk } => {
                let damaged = disk == DiskFate::Damaged;
                let crash = self.describe_crash(state, node, usize::from(kept));
                crash + text_if(damaged, "; its data outside the journal is damaged")
            }
            Request {
                operation,
                node,
                again,
            } => {
                let client = self.plan[usize::from(operation)].client + 1;
                let operation = system.describe_operation(operation.into());
                let again = text_if(again, " again");
                format!("client {client} asks {node}{again}: {operation}")
            }
            Administer { node, place, .. } => {
                let request = &self.administration[usize::from(place)].about;
                format!("an operator asks {node}: {request}")
            }
            Tell { node, peer, up } => {
                let news = if up { "up" } else { "down" };
                format!("{node}: session with {peer} is {news}")
            }
            Break { a, b } => format!("the session of {a} and {b} breaks"),
            Tick { node } => {
                format!("{node}: its clock shows {}", state.clock(node).0 + 1)
            }
            Halt { node } => format!("{node} stops for good"),
            Choose { node, case } => {
                let case = system.describe_case(state.node(node), case);
                format!("{node} chooses {case}")
            }
            Stuck if self.has_losable_messages(state) => {
                "all messages in flight are lost, and nothing more can happen".to_owned()
            }
            Stuck => "nothing more can happen".to_owned(),
        };
        text + text_if(action.answer_lost, "; the response is lost")
    }

    fn describe_crash(&self, state: &AnyCluster, node: NodeId, kept: usize) -> String {
        match state.node(node).outstanding {
            0 => format!("{node} crashes and recovers"),
            all => format!("{node} crashes and recovers with {kept} of {all} pending disk writes"),
        }
    }

    /// Describes a step's effects: the changed nodes, the outputs, and any violation.
    pub(crate) fn describe_changes(
        &self,
        before: &AnyCluster,
        action: &Action,
        after: &AnyCluster,
    ) -> Vec<String> {
        let mut lines = Vec::new();
        for node in after
            .nodes()
            .filter(|it| before.node(*it) != after.node(*it))
        {
            let now = self.describe_node(after, node);
            let was = self.describe_node(before, node);
            if now != was {
                let now = changed_fields(&was, &now).unwrap_or(now);
                lines.push(format!("{node}: {now}"));
            }
        }
        let outputs = action.outputs().iter();
        lines.extend(outputs.filter_map(|left| self.describe_output(before, action, left)));
        if let Some(broken) = after.broken() {
            lines.push(format!("{}: {}", broken.property, broken.why));
        }
        lines
    }

    pub(crate) fn describe_node(&self, state: &AnyCluster, id: NodeId) -> String {
        let node = state.node(id);
        let mut text = self.system.describe(id, node);
        match node.outstanding {
            0 => {}
            1 => text.push_str("; 1 disk write pending"),
            count => text.push_str(&format!("; {count} disk writes pending")),
        }
        if node.held > 0 {
            text.push_str(&format!("; {} outputs wait for them", node.held));
        }
        text
    }

    fn describe_output(
        &self,
        before: &AnyCluster,
        action: &Action,
        output: &AnyOutput,
    ) -> Option<String> {
        let text = match output {
            AnyOutput::Durable(_) | AnyOutput::BrokenRule(_) => return None,
            // The node has not really sent this message. It stands for a copy of a client's request
            // that may arrive again.
            AnyOutput::Send(envelope) if envelope.is_repeated_request => return None,
            AnyOutput::Send(envelope) => {
                let message = self.system.describe_message(envelope);
                format!("{} sends {}: {message}", envelope.from, envelope.to)
            }
            AnyOutput::Answer(answer) => {
                let client = self.plan[answer.operation].client + 1;
                let operation = self.system.describe_operation(answer.operation);
                let node = action.node()?;
                let is_heard = self.is_heard(before, action, answer.operation, node);
                let answer = try_format(|| format!("{answer:?}"));
                if is_heard {
                    format!("client {client} gets the response to {operation}: {answer}")
                } else {
                    format!(
                        "{node} answers {operation} with {answer}, but client {client} does not \
                         wait at {node}"
                    )
                }
            }
        };
        Some(text)
    }

    /// Returns whether the node's response to an operation reaches its client.
    fn is_heard(&self, before: &AnyCluster, action: &Action, index: usize, node: NodeId) -> bool {
        let may_retry = self.plan[index].may_retry;
        match action.step {
            ModelStep::Request { operation, .. } if usize::from(operation) == index => true,
            // The restarted node has forgotten its requests. Its response counts only if the client
            // may have retried.
            ModelStep::Crash { .. } => may_retry,
            _ => before.ops()[index].is_heard_from(node, may_retry),
        }
    }
}

/// The changed fields of a struct in its `Debug` format, and any text after it.
fn changed_fields(was: &str, now: &str) -> Option<String> {
    let (_, behind) = now.rsplit_once('}')?;
    let (was, now) = (debug_fields(was)?, debug_fields(now)?);
    let changed = now.into_iter().filter(|field| !was.contains(field));
    let text = changed.map(|(name, value)| format!("{name}: {value}"));
    // The description has changed, but no field has, and no note follows. So the note about pending
    // writes, the only other part, has gone.
    let text = text.collect::<Vec<_>>().join(", ") + behind;
    let text = text.trim_start_matches("; ");
    Some(match text.is_empty() {
        true => "all its disk writes are complete".to_owned(),
        false => text.to_owned(),
    })
}

/// Removes needless parts of a list, large parts first (after Zeller's delta debugging). `attempt`
/// tries a candidate and returns the part that it used, or `None` if the candidate no longer has
/// the desired effect.
pub(crate) fn minimize<T: Clone>(
    list: Vec<T>,
    mut attempt: impl FnMut(&[T]) -> Option<Vec<T>>,
) -> Vec<T> {
    let mut best = list;
    let mut chunk = best.len() / 2;
    while chunk > 0 {
        // Try to remove each chunk, from the end of the list to its start.
        let mut from = best.len();
        while from > 0 {
            from = from.saturating_sub(chunk);
            let until = (from + chunk).min(best.len());
            let rest = [&best[..from], &best[until..]].concat();
            if let Some(kept) = attempt(&rest)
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
pub(crate) type ActionFilter<'a> = &'a dyn Fn(&AnyCluster, &Action) -> bool;

impl StatePath {
    pub(crate) fn new(model: &AnyModel) -> Self {
        StatePath {
            steps: Vec::new(),
            broken: model.judge(&model.start),
            end: model.start.clone(),
        }
    }

    /// Takes the first enabled action that fits. Returns whether there was one.
    pub(crate) fn take(&mut self, model: &AnyModel, fits: ActionFilter<'_>) -> bool {
        let mut actions = Vec::new();
        model.list_enabled(&self.end, &mut actions);
        let Some(action) = actions.into_iter().find(|action| fits(&self.end, action)) else {
            return false;
        };
        let next = model.successor(&self.end, &action);
        let before = std::mem::replace(&mut self.end, next);
        self.steps.push((before, action));
        self.broken = model.judge(&self.end);
        true
    }

    pub(crate) fn replay_path(&self) -> ReplayPath {
        let steps = self.steps.iter();
        steps.map(|(state, it)| it.replay_step(state)).collect()
    }

    pub(crate) fn state_after(&self, index: usize) -> &AnyCluster {
        let next = self.steps.get(index + 1);
        next.map_or(&self.end, |(after, _)| after)
    }
}
