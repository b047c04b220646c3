//! The two uses of a cluster, which start their nodes differently.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// An ordinary run, which watches the logs and assertions of the nodes.
    Run,
    /// A run for the command `crashes`, which records the nodes' file calls instead. Later runs
    /// open the same disks.
    Crashes {
        /// True if the thread that starts the nodes has its own mounts, although it has no virtual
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
