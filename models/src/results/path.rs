//! Turns the path on which a search has found a violation into a counterexample that a user can
//! read. A depth-first search finds long paths, and returns only their actions (a `ReplayPath`).
//!
//! 1. `replay` takes these actions from the model's start, which gives the states (a `StatePath`).
//! 2. `shorten` drops the actions that the violation does not need.
//! 3. `verify_path` replays a path without the search's caches, to confirm the violation.
//! 4. `path_steps` describes each step: `describe_action` says what happened, as in "n1 crashes and
//!    recovers", and `describe_changes` lists the changed nodes and their outputs.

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

/// Actions in order. The flag of each is true if the responses that it sends to clients are lost.
pub(crate) type ReplayPath = Vec<(ReplayStep, bool)>;

/// A path with its states.
pub(crate) struct StatePath {
    /// Each state except the last, with the action that was taken in it.
    pub(crate) steps: Vec<(AnyCluster, Action)>,
    pub(crate) end: AnyCluster,
    /// The violation in `end`, if there is one.
    pub(crate) broken: Option<Violation>,
}

impl AnyModel {
    /// Follows `path` until a property is violated. An impossible step is skipped, unless
    /// `ends_at_impossible_step`.
    pub(crate) fn replay(
        &self,
        path: &[(ReplayStep, bool)],
        ends_at_impossible_step: bool,
    ) -> StatePath {
        let mut replayed = StatePath::new(self);
        for step in path {
            if replayed.broken.is_some() {
                break;
            }
            let is_taken = replayed.take(self, &|state, action| action.replay_step(state) == *step);
            if ends_at_impossible_step && !is_taken {
                break;
            }
        }
        replayed
    }

    /// Removes steps that are not needed to violate the same property. Another thread can end this
    /// early with the model's stop flag. The result is then the shortest path so far.
    pub(crate) fn shorten(&self, path: ReplayPath, property: &'static str) -> ReplayPath {
        minimize(path, |rest| {
            if self.is_stopped() {
                return None;
            }
            // Without the removed steps, later ones may be impossible. Those are dropped too.
            let ends_at_impossible_step = false;
            let replayed = self.replay(rest, ends_at_impossible_step);
            let broken = replayed.broken.as_ref()?;
            (broken.property == property).then(|| replayed.replay_path())
        })
    }

    /// Replays a path and judges its end, if all steps are possible. It computes every step again
    /// instead of using the search's cache of steps, so that a mistake there cannot invent a
    /// violation.
    pub(crate) fn verify_path(&self, path: &ReplayPath) -> Option<(StatePath, Violation)> {
        let uncached = self.uncached();
        let ends_at_impossible_step = true;
        let mut replayed = uncached.replay(path, ends_at_impossible_step);
        // Check all nodes, and not only those that the last action changed.
        replayed.end.touched = ALL_TOUCHED;
        let broken = uncached.judge(&replayed.end)?;
        (replayed.steps.len() == path.len()).then_some((replayed, broken))
    }

    /// Describes the steps of a path, numbered from `first`. `prefix` is true if they are the fixed
    /// steps that come before a search.
    pub(crate) fn path_steps(
        &self,
        replayed: &StatePath,
        first: usize,
        prefix: bool,
    ) -> Vec<PathStep> {
        let describe = |(index, (before, action)): (usize, &(AnyCluster, Action))| PathStep {
            number: first + index,
            prefix,
            ..self.path_step(before, action, replayed.state_after(index))
        };
        replayed.steps.iter().enumerate().map(describe).collect()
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
        // A slot is the position of a message in the network.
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
        lines.extend(outputs.filter_map(|output| self.describe_output(before, action, output)));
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
            // The node has restarted in this step, so it owes no response any more. But for an
            // operation that may be retried, the model lets every response reach the client.
            ModelStep::Crash { .. } => may_retry,
            _ => before.ops()[index].is_heard_from(node, may_retry),
        }
    }
}

/// Shortens the description of a node to what a step has changed. Each description is a struct in
/// its `Debug` format, perhaps followed by a note about pending writes. Returns `None` if a
/// description has another form.
///
/// ```text
/// was      N { a: 1, b: 2 }
/// now      N { a: 1, b: 3 }; 1 disk write pending
/// result   b: 3; 1 disk write pending
/// ```
fn changed_fields(was: &str, now: &str) -> Option<String> {
    let (_, note) = now.rsplit_once('}')?;
    let (was, now) = (debug_fields(was)?, debug_fields(now)?);
    let changed = now.into_iter().filter(|field| !was.contains(field));
    let changed = changed.map(|(name, value)| format!("{name}: {value}"));
    let text = changed.collect::<Vec<_>>().join(", ") + note;
    let text = text.trim_start_matches("; ");
    // The descriptions differ. So if no field has changed and there is no note, the difference is
    // that the note has gone.
    Some(match text.is_empty() {
        true => "all its disk writes are complete".to_owned(),
        false => text.to_owned(),
    })
}

/// Removes needless parts of a list, large parts first (after Zeller's delta debugging). `attempt`
/// tries a candidate, and returns `None` if that lacks the desired effect. Otherwise it returns the
/// items that it really used, which may be fewer still.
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
    /// Returns the empty path at the model's start.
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
