//! `Targeting`: the way in which a random fault selects its nodes, such as "a minority" or "the
//! leader". The possible ways depend on the user's options, the size of the cluster, and the
//! *budget*: the number of nodes that may be down, paused or cut off at once.

use std::ops::RangeInclusive;

use crate::fault::FaultOption;
use crate::schedule::budget::cut_off;
use crate::schedule::options::{DrawError, ScheduleOptions};
use crate::vocabulary::{FaultKind, Role, Shape, Target};

/// The way in which a fault selects its targets: some nodes, or one side of a partition.
#[derive(Clone, Copy)]
pub(super) enum Targeting {
    Nodes(Target),
    Side(Shape),
}

impl Targeting {
    /// Returns the choices that the options, the cluster's size and the budget allow. A *rolling*
    /// fault takes all nodes one after the other. Without `may_roll`, that choice remains only if
    /// there is no other.
    pub(super) fn possible(
        fault: FaultKind,
        options: &ScheduleOptions,
        may_roll: bool,
    ) -> Result<Vec<Targeting>, DrawError> {
        let nodes = options.nodes;
        let mut choices = Targeting::allowed(fault, options);
        let names: Vec<&str> = choices.iter().map(|choice| choice.name()).collect();
        let allowed = names.join(", ");

        // A link needs two ends, but the other end may belong to another service.
        let has_other_end = fault.is_on_links() && options.has_other_services;
        let has_enough_nodes = has_other_end || nodes >= usize::from(fault.info().nodes_min);
        choices.retain(|choice| has_enough_nodes && choice.sizes(options).is_some());
        if choices.is_empty() {
            return Err(DrawError::NoTarget {
                fault,
                nodes,
                allowed,
            });
        }

        let budget = options.budget.of(fault);
        choices.retain(|choice| choice.least_nodes(fault, options) <= budget);
        if choices.is_empty() {
            return Err(DrawError::Budget {
                fault,
                most: budget,
                allowed,
            });
        }

        if !may_roll && choices.iter().any(|choice| !choice.is_rolling()) {
            choices.retain(|choice| !choice.is_rolling());
        }
        Ok(choices)
    }

    /// Returns the choices that the user asked for, or else all that the system supports.
    fn allowed(fault: FaultKind, options: &ScheduleOptions) -> Vec<Targeting> {
        // A partition is targeted by a shape, and any other fault by a `Target`.
        let choices = |shapes: &[Shape], targets: &[Target]| -> Vec<Targeting> {
            match fault.has_option(FaultOption::Shape) {
                true => shapes.iter().copied().map(Targeting::Side).collect(),
                false => targets.iter().copied().map(Targeting::Nodes).collect(),
            }
        };
        let targets = options.targets.get(&fault).map_or(&[][..], Vec::as_slice);
        let given = choices(&options.shapes, targets);
        let mut all = choices(Shape::DEFAULT, fault.targets());
        // Leave out the choices that need a role that the system's nodes do not report.
        all.retain(|choice| Role::is_had(choice.role(), &options.roles));
        if given.is_empty() { all } else { given }
    }

    fn name(self) -> &'static str {
        match self {
            Targeting::Nodes(target) => target.name(),
            Targeting::Side(shape) => shape.name(),
        }
    }

    pub(super) fn role(self) -> Option<Role> {
        match self {
            Targeting::Nodes(target) => target.role(),
            Targeting::Side(shape) => shape.role(),
        }
    }

    /// Returns the numbers of nodes that this choice can name, or `None` if the cluster is too
    /// small.
    pub(super) fn sizes(self, options: &ScheduleOptions) -> Option<RangeInclusive<usize>> {
        let nodes = options.nodes;
        match self {
            Targeting::Nodes(target) => target.sizes(nodes),
            // Even a service's only node can be cut off from the other services.
            Targeting::Side(Shape::IsolateOne) if options.has_other_services => Some(1..=1),
            Targeting::Side(shape) => shape.side_sizes(nodes),
        }
    }

    /// Returns the maximum number of nodes that this choice may name.
    pub(super) fn most_nodes(self, fault: FaultKind, options: &ScheduleOptions) -> usize {
        let sizes = self.sizes(options);
        let most = sizes.map_or(0, |sizes| *sizes.end());
        most.min(options.budget.of(fault))
    }

    /// Returns the minimum number of nodes that this choice takes away from the cluster.
    fn least_nodes(self, fault: FaultKind, options: &ScheduleOptions) -> usize {
        match self {
            Targeting::Nodes(target) => options.budget.least(fault, target, options.nodes),
            Targeting::Side(Shape::IsolateOne) if options.has_other_services => 1,
            Targeting::Side(shape) => cut_off(shape, options.nodes),
        }
    }

    /// Returns whether the schedule names the nodes that this choice takes away. Only then can it
    /// count towards hitting every node. A role does not name them. Nor does a bridge: it splits
    /// the cluster in two, and names the one node that keeps its links to both halves.
    pub(super) fn is_by_name(self) -> bool {
        self.role().is_none() && !matches!(self, Targeting::Side(shape) if !shape.has_sides())
    }

    pub(super) fn is_rolling(self) -> bool {
        matches!(self, Targeting::Nodes(Target::Rolling))
    }

    /// Returns the relative chance of this choice. Roles are likeliest, because most guarantees
    /// depend on them. All nodes are rare, because that stops all service.
    pub(super) fn weight(self) -> u64 {
        match self {
            _ if self.role().is_some() => 4,
            Targeting::Nodes(Target::One | Target::Minority)
            | Targeting::Side(Shape::MajorityMinority) => 3,
            Targeting::Nodes(Target::All | Target::Rolling) => 1,
            _ => 2,
        }
    }
}
