//! The facts about a system that only simulations need: the ranges of their random choices, and the
//! growth that they may tolerate in a node's state. A *seed* is one random simulation.

/// The parameters that a simulation chooses from at random for each seed. A value that is listed
/// more often is more likely.
#[derive(Clone, Copy, Debug)]
pub struct SeedParams {
    /// Cluster sizes.
    pub nodes: &'static [u8],
    /// Values for the system's own settings, by name. An empty list means the setting's default.
    ///
    /// A setting that is not listed has its default in half of the seeds. The other half may also
    /// choose:
    ///
    /// - any value that one of the system's predefined searches has;
    /// - one of `Setting::other_values`, unless the system has tuned its searches by defining
    ///   `ModelSystem::bases`. Such a system is taken to have chosen its own settings too.
    ///
    /// Either value may change how many failures the system tolerates, so these seeds expect
    /// progress only if all nodes take part.
    pub settings: &'static [(&'static str, &'static [u8])],
    /// The maximum number of writes: at least 5, and at most 32 together with the reads.
    pub operations_max: u8,
    /// The maximum number of reads.
    pub reads_max: u8,
    /// True if nodes may stop for good before the other faults are healed.
    pub halts: bool,
}

impl SeedParams {
    /// The default.
    pub const USUAL: SeedParams = SeedParams {
        nodes: &[3, 3, 3, 5, 5, 4, 2],
        settings: &[],
        operations_max: 20,
        reads_max: 12,
        halts: false,
    };
}

/// The part of a node's state that may grow with the number of finished operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Growth {
    /// Nothing, in memory or on disk: logs are compacted within a few dozen operations.
    Nothing,
    /// Only state that survives a restart, such as a log or the object itself.
    Recoverable,
    /// Anything. The state is not measured.
    Anything,
}
