//! Narrows the faults of one service to the nodes that `--targets` selects.
//!
//! | word | `TargetChoice` | selects in the service `db` |
//! |---|---|---|
//! | `db` | `Named(service, None)` | the whole service |
//! | `db.leader` | `Named(service, Some(part))` | a *part* of the service |
//! | `leader`, `minority` | `Nodes(part)` | a part, here and in every other service |
//! | `db-1` | `Named(node, None)` | one node |
//! | `app`, `app->db` | `Named`, `Edge` | nothing |
//!
//! With a prefix, as in `kill:db.leader`, a word applies to only that kind of fault.

use tribunal_nemesis::schedule::{ScheduleOptions, ServiceOptions};
use tribunal_nemesis::{FaultKind, Node, Role, Target};

use super::Places;
use crate::target_choice::{TargetChoice, shape_around};

/// The nodes of one service that a kind of fault may hit.
enum Selection {
    Whole,
    Parts(Vec<Target>),
    /// Single nodes, numbered within the service.
    Nodes(Vec<Node>),
    Nothing,
}

impl Places<'_> {
    /// Narrows each kind of fault to the selected nodes, and drops the kinds that have none.
    pub(super) fn apply_targets(&self, for_service: &mut ServiceOptions) {
        for kind in for_service.options.faults.clone() {
            match self.select(kind, for_service) {
                Selection::Whole => {}
                Selection::Parts(parts) => self.set_parts(kind, parts, &mut for_service.options),
                Selection::Nodes(nodes) => {
                    // The fault hits these nodes one at a time.
                    for_service.only.insert(kind, nodes);
                    self.set_parts(kind, vec![Target::One], &mut for_service.options);
                }
                Selection::Nothing => for_service.options.faults.retain(|other| *other != kind),
            }
        }
    }

    fn select(&self, kind: FaultKind, for_service: &ServiceOptions) -> Selection {
        let targets = self.targets_of(kind);
        if targets.is_empty() {
            return Selection::Whole;
        }

        let mut is_whole = false;
        let mut parts: Vec<Target> = Vec::new();
        let mut nodes: Vec<Node> = Vec::new();
        for target in targets {
            match &target.value {
                TargetChoice::Nodes(part) => parts.push(*part),
                TargetChoice::Named(name, part) if *name == for_service.service.name => {
                    is_whole |= part.is_none();
                    parts.extend(part);
                }
                TargetChoice::Named(name, _) => {
                    let node = self.stack.node(name);
                    nodes.extend(node.and_then(|node| for_service.service.position_of(node)));
                }
                TargetChoice::Edge(_) => {}
            }
        }
        // Drop a part such as `leader` if the service reports no such role.
        parts.retain(|part| Role::is_had(part.role(), &for_service.options.roles));

        // Validation has refused a mix of parts and single nodes.
        if is_whole {
            Selection::Whole
        } else if !parts.is_empty() {
            Selection::Parts(parts)
        } else if !nodes.is_empty() {
            Selection::Nodes(nodes)
        } else {
            Selection::Nothing
        }
    }

    /// Makes a kind of fault hit only these parts of a service.
    fn set_parts(&self, kind: FaultKind, parts: Vec<Target>, options: &mut ScheduleOptions) {
        if kind == FaultKind::Partition {
            // A partition has shapes instead of targets. Unless `--shapes` is given, replace the
            // default shapes with those that cut off the parts. Each part has such a shape, or its
            // word would not apply to partitions.
            if self.draw.shapes.is_none() {
                options.shapes = parts.into_iter().filter_map(shape_around).collect();
            }
            return;
        }

        // Some faults run one command for the whole cluster, and so take no targets.
        let whole_cluster_faults = &options.budget.once;
        if !whole_cluster_faults.contains(&kind) {
            options.targets.insert(kind, parts);
        }
    }
}
