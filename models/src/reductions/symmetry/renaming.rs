//! Permutations of the nodes, or *renamings*, for the symmetry reduction. A search visits only one
//! of the states that differ just by a renaming.

use tribunal_machine::NodeId;

use crate::erased::dyn_system::AnyInput;
use crate::steps::action::ModelStep;

/// The maximum number of renamings: all permutations of four nodes. For each renaming, a search
/// must compute every step of a node again, and another hash of every successor.
pub(super) const RENAMINGS_MAX: usize = 24;

/// The new name of each node.
#[derive(Clone, Debug)]
pub(crate) struct Renaming(Vec<NodeId>);

impl Renaming {
    pub(super) fn identity(nodes: usize) -> Self {
        Renaming((1..=nodes as u8).map(NodeId).collect())
    }

    /// Returns this renaming with the new names of two nodes swapped.
    pub(super) fn with_swap(&self, one: NodeId, other: NodeId) -> Self {
        let mut names = self.0.clone();
        names.swap(usize::from(one.0) - 1, usize::from(other.0) - 1);
        Renaming(names)
    }

    /// Returns all renamings that keep each node in its *class* of interchangeable nodes, the
    /// identity first. If they are too many, the first nodes of a class keep their names.
    pub(super) fn within(classes: &[Vec<NodeId>], nodes: usize) -> Vec<Self> {
        let mut all = vec![Renaming::identity(nodes)];
        for class in classes {
            let mut moved = Vec::new();
            for &node in class.iter().rev() {
                // Adding a node to `n` permuted nodes multiplies the renamings by `n + 1`.
                if all.len() * (moved.len() + 1) > RENAMINGS_MAX {
                    break;
                }
                let with_node = |known: &Renaming| {
                    Vec::from_iter(moved.iter().map(|other| known.with_swap(node, *other)))
                };
                all.extend(Vec::from_iter(all.iter().flat_map(with_node)));
                moved.push(node);
            }
        }
        all
    }

    pub(super) fn of(&self, node: NodeId) -> NodeId {
        self.0[usize::from(node.0) - 1]
    }

    /// Renames the members of a bit set.
    pub(super) fn of_set(&self, nodes: u32) -> u32 {
        let members = self
            .0
            .iter()
            .zip(1..)
            .filter(|(_, old)| nodes >> old & 1 != 0);
        members.fold(0, |set, (new, _)| set | 1 << new.0)
    }

    /// Renames the node in an input. A message is left unchanged: only the protocol knows its
    /// content, so the caller must look up its renamed counterpart.
    pub(super) fn of_input<'a>(&self, input: AnyInput<'a>) -> AnyInput<'a> {
        match input {
            AnyInput::Link(peer, up) => AnyInput::Link(self.of(peer), up),
            other => other,
        }
    }

    /// Renames the nodes in a step. The slot of a message is left unchanged.
    pub(super) fn of_step(&self, mut step: ModelStep) -> ModelStep {
        use ModelStep::*;
        match &mut step {
            Deliver { to: node, .. }
            | Expire { node, .. }
            | Persist { node, .. }
            | Crash { node, .. }
            | Request { node, .. }
            | Administer { node, .. }
            | Choose { node, .. }
            | Tick { node }
            | Halt { node } => *node = self.of(*node),
            Tell { node, peer, .. } => (*node, *peer) = (self.of(*node), self.of(*peer)),
            Break { a, b } => return ModelStep::break_between(self.of(*a), self.of(*b)),
            Lose { .. } | Stuck => {}
        }
        step
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn count(classes: &[&[u8]]) -> usize {
        let classes = classes
            .iter()
            .map(|it| it.iter().copied().map(NodeId).collect());
        let all = Renaming::within(&Vec::from_iter(classes), 6);
        assert_eq!(all[0].0, Renaming::identity(6).0);
        assert_eq!(
            BTreeSet::from_iter(all.iter().map(|it| &it.0)).len(),
            all.len()
        );
        all.len()
    }

    #[test]
    fn each_class_is_permuted_as_far_as_the_limit_allows() {
        assert_eq!(count(&[&[1], &[2, 3]]), 2);
        assert_eq!(count(&[&[1, 2, 3], &[4, 5]]), 12);
        assert_eq!(count(&[&[1, 2, 3, 4, 5, 6]]), RENAMINGS_MAX);
    }
}
