//! Checks the *properties of the end* on a real run. Such a property, like convergence, must hold
//! once faults and requests have stopped. An instance of the protocol can end in two ways:
//!
//! - The instance comes to rest before its nodes drop it. It has then reached its last state, and
//!   the property must hold in that very state.
//! - The instance is still live when the run ends, and is cut off at an arbitrary step. The
//!   property must have held in some state of the run's final part.

use tribunal_machine::machine::NodeId;
use tribunal_search::system::Violation;

use super::RunFollower;
use crate::instances::Instance;
use crate::protocol::Protocol;

impl<P: Protocol> RunFollower<P> {
    /// Checks the properties of the end if the instance has come to rest.
    pub(super) fn judge_end_if_at_rest(&mut self, instance: Instance) {
        let followed = &self.instances[&instance];
        // Messages in flight would wake the nodes, unless the links may lose them all.
        let is_at_rest = followed.is_idle() && self.judge.may_stay_silent(&followed.cluster);
        if is_at_rest && followed.has_all_nodes() && self.is_up_to_date(instance) {
            self.findings.checked_ends += 1;
            // This state is final, so it is not enough that a property held in an earlier one.
            self.followed(instance).satisfied_at_end.clear();
            self.require_end_properties(instance, Some((self.call.node, self.call.line)));
        }
    }

    /// Checks that the properties of the end have held in an instance that the end of the run has
    /// cut off.
    pub(super) fn judge_cut_off_instance(&mut self, instance: Instance) {
        let followed = &self.instances[&instance];
        if followed.is_dropped_by_a_node {
            return;
        }
        self.findings.has_unstarted_instance |= !followed.has_all_nodes();
        self.findings.checked_ends += u64::from(followed.has_all_nodes());
        self.require_end_properties(instance, None);
    }

    /// Records the properties of the end that hold now. The others have until the end of the run.
    pub(super) fn note_satisfied(&mut self, instance: Instance) {
        self.evaluate_end_properties(instance);
    }

    /// Reports the first property of the end that neither holds now, nor was recorded earlier.
    fn require_end_properties(&mut self, instance: Instance, step: Option<(NodeId, usize)>) {
        if let Some(unmet) = self.evaluate_end_properties(instance) {
            self.report(instance, unmet, step);
        }
    }

    /// Evaluates the properties of the end that are not recorded yet, records those that hold, and
    /// returns the first violation. Does nothing if the view is out of date, or lacks a node.
    fn evaluate_end_properties(&mut self, instance: Instance) -> Option<Violation> {
        let is_up_to_date = self.is_up_to_date(instance);
        let followed = self.instances.get_mut(&instance)?;
        if !is_up_to_date || !followed.has_all_nodes() {
            return None;
        }

        let mut unmet = None;
        for place in 0..self.judge.properties.len() {
            let property = &self.judge.properties[place];
            if !property.is_of_end() || followed.satisfied_at_end.contains(&place) {
                continue;
            }
            let name = property.name;
            match self.judge.judge_end(place, &followed.cluster) {
                Some(Ok(())) => _ = followed.satisfied_at_end.insert(place),
                Some(Err(why)) => unmet = unmet.or(Some(Violation::new(name, why))),
                None => {}
            }
        }
        unmet
    }
}
