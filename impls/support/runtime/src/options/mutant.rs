//! Seeded bugs of the runtime, to test that runs detect them.
//!
//! Only tests and a hidden flag of `tribunal node` select them.

use std::str::FromStr;

tribunal_histories::named_enum! {
    /// A seeded bug that breaks one rule of the runtime.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Mutant {
        /// Outputs leave when their persist is passed to the disk, not when it is durable.
        OutputsBeforeSync = "outputs-before-sync",
        /// Outputs that leave together are reordered.
        OutputsReordered = "outputs-reordered",
        /// A folder is not synced after a file was renamed.
        FolderNotSynced = "folder-not-synced",
        /// A failed sync is repeated, and its success is trusted.
        SyncRetried = "sync-retried",
        /// An incomplete write is not cut off after a crash.
        TornTailKept = "torn-tail-kept",
        /// The incarnation does not change at a start.
        IncarnationNotRaised = "incarnation-not-raised",
    }
}

impl FromStr for Mutant {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        Mutant::named(text).ok_or_else(|| {
            let known = Mutant::ALL.map(Mutant::name).join(", ");
            format!("expected one of {known}, not `{text}`")
        })
    }
}
