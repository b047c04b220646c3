//! The two uses of a cluster, which start their nodes differently.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// An ordinary run, which watches the logs and assertions of the nodes.
    Run,
    /// A cluster of the command `crashes`, which tests recovery from power failures. That command
    /// first records the nodes' file calls under load. From those, it builds the disks that a
    /// power failure could have left, and starts a cluster on each.
    Crashes {
        /// True if the thread that starts the nodes has its own mount namespace. The host names of
        /// the nodes can then be made to resolve. An ordinary run can do that only on a virtual
        /// network.
        has_private_mounts: bool,
    },
}

impl Purpose {
    pub fn records_calls(self) -> bool {
        matches!(self, Purpose::Crashes { .. })
    }

    pub fn has_private_mounts(self) -> bool {
        self == Purpose::Crashes {
            has_private_mounts: true,
        }
    }
}
