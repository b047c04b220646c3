//! The two uses of a cluster, which start their nodes differently.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The logs and assertions of the nodes are watched.
    Run,
    /// The calls of the nodes are recorded instead, and later runs open the same disks.
    Crashes {
        /// Whether the thread that starts the nodes has its own mounts, although it has no switch.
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
