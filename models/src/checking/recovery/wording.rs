//! Words the report of a liveness property that is violated or undecided. Such a property demands a
//! path without faults to a good state, or forbids one.
//!
//! A property *of the end* describes the state after the clients have stopped too. Its violation
//! also says what is wrong once the cluster has *come to rest*: all messages have arrived, and all
//! disk writes have completed.

use tribunal_machine::assumptions::Links;

use super::{RecoveryCheck, calm};
use crate::definition::bounds::Limit;
use crate::definition::system::Violation;
use crate::state::cluster::AnyCluster;

impl RecoveryCheck {
    pub(crate) fn violation(&self, state: &AnyCluster) -> Violation {
        let lost = match self.model.links {
            Links::Lossy => "once all messages in flight are lost, ",
            _ => "",
        };
        let goal = self.rules.goal;
        let why = match self.rules.exists {
            true => {
                let granted = |limit| self.model.settings.bounds.get(limit);
                format!(
                    "{lost}no path leads from here to {goal}, even without further faults \
                     (all were tried within elections {}, timers {})",
                    granted(Limit::Elections),
                    granted(Limit::Timers)
                )
            }
            false => format!("{lost}a path leads from here to {goal}"),
        };

        let at_rest = self.reason_at_rest(state);
        let at_rest =
            at_rest.map(|reason| format!("; when the cluster has come to rest, {reason}"));
        // A property of the end always restarts stopped nodes first, so the message explains why
        // they take part.
        let has_restarts = self.rules.is_of_end && state.halted != 0;
        let restarts = has_restarts.then_some("stopped nodes restart, but ");
        let why = format!(
            "{}{why}{}",
            restarts.unwrap_or_default(),
            at_rest.unwrap_or_default()
        );
        Violation::new(self.property, why)
    }

    /// Returns why a property of the end does not hold once the cluster has come to rest from this
    /// state. `None` for other properties.
    fn reason_at_rest(&self, state: &AnyCluster) -> Option<String> {
        let end = self.rules.is_of_end.then(|| self.start_state(state))?;
        let end = calm::at_rest(&self.model, end);
        self.model.system.judge(self.index, &end, &[]).err()
    }

    pub(super) fn describe_nodes(&self, state: &AnyCluster) -> String {
        let lines = state.nodes().map(|node| {
            let stopped = if state.is_halted(node) {
                " (stopped)"
            } else {
                ""
            };
            format!("{node}{stopped}: {}", self.model.describe_node(state, node))
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}
