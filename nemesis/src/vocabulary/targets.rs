//! The words with which a user says where a fault hits, as in `--targets leader` or
//! `--shapes bridge`.
//!
//! Most faults have a `Target`, which selects nodes. A partition has a `Shape`, which divides the
//! nodes, and a `Cut`, which says what happens on the links between the parts. Some targets and
//! shapes select their node by its `Role`.
//!
//! The macro `words!` defines an enum with a name for each variant, and the list `ALL`.

words! {
    /// A role that a node reports. A fault on a role hits the node that has it when the fault is
    /// installed.
    Role, "a role", {
        /// The leader; if there are several, the one with the highest epoch.
        Leader = "leader",
        /// A node that coordinates an open transaction; if there are several, the node with the
        /// most such transactions.
        Coordinator = "coordinator",
        /// A node that has prepared a transaction and does not know its outcome; if there are
        /// several, the node with the most such transactions.
        Prepared = "prepared",
    }
}

impl Role {
    fn named(name: &str) -> Option<Role> {
        Role::ALL.iter().copied().find(|role| role.name() == name)
    }

    /// Returns whether a system can serve a target or a shape that needs the role `needed`. `known`
    /// has the roles that the system's nodes report. If no role is needed, any system can.
    pub fn is_had(needed: Option<Role>, known: &[Role]) -> bool {
        needed.is_none_or(|role| known.contains(&role))
    }

    /// Returns the words that complete "a node …" in a message.
    pub(crate) fn predicate(self) -> &'static str {
        match self {
            Role::Leader => "leads",
            Role::Coordinator => "coordinates an open transaction",
            Role::Prepared => "has prepared a transaction and does not know its outcome",
        }
    }
}

words! {
    /// The nodes that a fault hits. Partitions have a [`Shape`] instead.
    Target, "a target", {
        /// One node.
        One = "one",
        /// Fewer than half of the nodes.
        Minority = "minority",
        /// More than half of the nodes.
        Majority = "majority",
        /// The node with [`Role::Leader`] when the fault is installed.
        Leader = "leader",
        /// The node with [`Role::Coordinator`] when the fault is installed.
        Coordinator = "coordinator",
        /// The node with [`Role::Prepared`] when the fault is installed.
        Prepared = "prepared",
        /// Every node.
        All = "all",
        /// Every node, one after the other.
        Rolling = "rolling",
    }
}

words! {
    /// The way in which a partition divides the cluster.
    Shape, "a shape", {
        /// One node on one side.
        IsolateOne = "isolate-one",
        /// The leader on one side.
        IsolateLeader = "isolate-leader",
        /// The coordinator of an open transaction on one side.
        IsolateCoordinator = "isolate-coordinator",
        /// Fewer than half of the nodes on one side, more than half on the other.
        MajorityMinority = "majority-minority",
        /// Half of the nodes on each side; with an odd number, one side has one more.
        Halves = "halves",
        /// One node keeps all its links. The others are cut into halves, in the order of their
        /// names.
        Bridge = "bridge",
        /// The nodes form a ring in the order of their names, and each reaches only enough
        /// neighbours for a majority. No two nodes see the same majority.
        MajoritiesRing = "majorities-ring",
        /// Only the links that a schedule lists.
        Links = "links",
    }
}

words! {
    /// The way in which a link is cut. Some cuts have a direction. The *named side* is then the
    /// side with the nodes that the fault lists as its targets.
    Cut, "a cut", {
        /// Nothing passes. Data waits, and is delivered after the heal.
        Hold = "hold",
        /// Existing and new connections are reset.
        Reset = "reset",
        /// The other nodes receive no data from the named side. Its acknowledgements pass, so it
        /// still receives their data.
        Mute = "mute",
        /// The named side receives no data from the other nodes, which still receive its data.
        Deaf = "deaf",
        /// No packet leaves the named side. TCP soon stops in the other direction, too.
        Out = "out",
        /// No packet reaches the named side. TCP soon stops in the other direction, too.
        In = "in",
    }
}

impl Cut {
    /// The cuts that every network supports.
    pub const DEFAULT: &'static [Cut] = &[Cut::Hold, Cut::Reset];

    #[doc(hidden)] // former name
    pub const USUAL: &'static [Cut] = Cut::DEFAULT;

    /// Returns the directions that are cut, as `(from the named side, to the named side)`.
    pub fn ways(self) -> (bool, bool) {
        match self {
            Cut::Hold | Cut::Reset => (true, true),
            Cut::Mute | Cut::Out => (true, false),
            Cut::Deaf | Cut::In => (false, true),
        }
    }
}

impl Shape {
    /// The shapes that random schedules use unless others are asked for.
    pub const DEFAULT: &'static [Shape] = &[
        Shape::IsolateOne,
        Shape::IsolateLeader,
        Shape::IsolateCoordinator,
        Shape::MajorityMinority,
        Shape::Halves,
        Shape::Bridge,
    ];

    /// Returns whether the shape has two sides, one of which is the fault's targets.
    pub fn has_sides(self) -> bool {
        !matches!(self, Shape::Bridge | Shape::MajoritiesRing | Shape::Links)
    }

    /// Returns the role that determines the isolated node, if the shape has such a role.
    pub fn role(self) -> Option<Role> {
        Role::named(self.name().strip_prefix("isolate-")?)
    }

    /// Returns the possible numbers of targets for this shape in a cluster of `nodes` nodes.
    ///
    /// The targets are the nodes of the smaller side. Two shapes have no sides: the target of a
    /// bridge is the one node that keeps its links, and the targets of a ring are all nodes.
    ///
    /// Returns `None` if there are too few nodes, and for `Links`, which is never generated.
    pub fn side_sizes(self, nodes: usize) -> Option<std::ops::RangeInclusive<usize>> {
        match self {
            Shape::IsolateOne | Shape::IsolateLeader | Shape::IsolateCoordinator if nodes >= 2 => {
                Some(1..=1)
            }
            Shape::Bridge if nodes >= 3 => Some(1..=1),
            Shape::MajorityMinority if nodes >= 3 => Some(1..=(nodes - 1) / 2),
            Shape::MajoritiesRing if nodes >= 4 => Some(nodes..=nodes),
            Shape::Halves if nodes >= 2 => Some(nodes / 2..=nodes / 2),
            _ => None,
        }
    }
}

impl Target {
    /// The targets whose nodes are all hit at the same time: every target but `Rolling`.
    pub const AT_ONCE: &'static [Target] = &[
        Target::One,
        Target::Minority,
        Target::Majority,
        Target::Leader,
        Target::Coordinator,
        Target::Prepared,
        Target::All,
    ];

    /// Returns the role that determines the node, if the target is a role.
    pub fn role(self) -> Option<Role> {
        Role::named(self.name())
    }

    /// Returns the possible numbers of nodes that are hit, or `None` if there are too few nodes.
    pub fn sizes(self, nodes: usize) -> Option<std::ops::RangeInclusive<usize>> {
        match self {
            Target::One | Target::Leader | Target::Coordinator | Target::Prepared if nodes >= 1 => {
                Some(1..=1)
            }
            Target::Minority if nodes >= 3 => Some(1..=(nodes - 1) / 2),
            // A majority spares at least one node, so that it differs from `All`. With one or two
            // nodes that is impossible, and the last case below applies.
            Target::Majority if nodes >= 3 => Some(nodes / 2 + 1..=nodes - 1),
            Target::Rolling if nodes >= 2 => Some(nodes..=nodes),
            Target::Majority | Target::All if nodes >= 1 => Some(nodes..=nodes),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_is_a_target_by_its_own_name() {
        let of_targets: Vec<Role> = Target::ALL.iter().filter_map(|t| t.role()).collect();
        assert_eq!(of_targets, Role::ALL);
        let of_shapes: Vec<Role> = Shape::ALL.iter().filter_map(|s| s.role()).collect();
        assert_eq!(of_shapes, [Role::Leader, Role::Coordinator]);
    }

    #[test]
    fn sides_and_targets_are_what_their_names_say() {
        assert_eq!(Shape::MajorityMinority.side_sizes(5), Some(1..=2));
        assert_eq!(Shape::Halves.side_sizes(5), Some(2..=2));
        assert_eq!(Shape::Halves.side_sizes(4), Some(2..=2));
        assert_eq!(Shape::IsolateOne.side_sizes(1), None);
        assert_eq!(Target::Minority.sizes(4), Some(1..=1));
        assert_eq!(Target::Minority.sizes(2), None);
        assert_eq!(Target::Majority.sizes(5), Some(3..=4));
        assert_eq!(Target::Majority.sizes(1), Some(1..=1));
    }
}
