//! The description of a workload: its operations, the system that it needs, and the defaults of its
//! runs.

use std::time::Duration;

use tribunal_runtime::adapter::Capability;

use crate::own::OwnPrograms;
use crate::{Judge, LoadParams, TxnParams, Workload};

/// A workload as the command line offers it.
#[derive(Clone, Copy)]
pub struct WorkloadInfo {
    /// The name, as `--workload` takes it.
    pub name: &'static str,
    /// A summary of the workload, in one sentence.
    pub about: &'static str,
    pub operations: &'static [&'static str],
    /// Operations that a system need not have.
    pub optional: &'static [&'static str],
    /// Operations that a healthy system may refuse, so that their failures do not count against its
    /// availability.
    pub refusable: &'static [&'static str],
    pub judge: Judge,
    /// The kind of system that the workload needs.
    pub object: ObjectKind,
    /// A further capability that the workload needs.
    pub needs: Option<Capability>,
    pub defaults: RunDefaults,
    pub make: &'static MakeWorkload,
    /// The programs that a manifest names for this workload.
    pub own: Option<&'static OwnPrograms>,
    /// True for a protocol that ends after one decision. The nodes then run a fresh copy of it (an
    /// *instance*) for each key.
    pub has_instances: bool,
}

impl PartialEq for WorkloadInfo {
    fn eq(&self, other: &WorkloadInfo) -> bool {
        self.name == other.name
    }
}

impl std::fmt::Debug for WorkloadInfo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

type MakeWorkload = dyn Fn(LoadParams) -> Box<dyn Workload> + Send + Sync;

/// A kind of system, by the operations that its nodes serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    /// A store of independent keys.
    Keys,
    Sets,
    /// Queues that elements are put into and taken out of.
    Queues,
    /// A queue whose workers belong to the system.
    Jobs,
    Counters,
    Locks,
    /// A generator of ids.
    Ids,
    /// Logs with offsets.
    Logs,
    /// Keys whose changes have revisions, and can be watched.
    Watches,
    Transactions,
    /// A store whose transactions search for keys by their values.
    Searches,
    Detectors,
    /// The object of a user's protocol in Rust, by the protocol's name.
    Custom(&'static str),
    /// An object whose operations are defined by the programs that a manifest names.
    Own,
    /// Any system, with the user's tests as its only clients.
    Tests,
}

/// The default of `--ops-per-key`. The flag's help repeats it, and a test compares the two.
pub const DEFAULT_OPS_PER_KEY: u32 = 300;

/// The defaults of a run.
#[derive(Clone, Copy, Debug)]
pub struct RunDefaults {
    pub time: Duration,
    /// The mean interval and duration of faults of one kind, for runs of at least this time. By
    /// default, both depend on the time.
    pub faults: Option<(Duration, Duration)>,
    /// The number of keys in use at once.
    pub keys: u16,
    /// The maximum number of keys that can be in use at once.
    pub keys_max: u16,
    /// The approximate number of operations on a key before it is replaced.
    pub ops_per_key: u32,
    /// The shape of the transactions, if the user can choose it.
    pub txns: Option<TxnParams>,
}

impl RunDefaults {
    pub(super) const BASE: RunDefaults = RunDefaults {
        time: Duration::from_secs(20),
        faults: None,
        keys: 6,
        keys_max: u16::MAX,
        ops_per_key: DEFAULT_OPS_PER_KEY,
        txns: None,
    };

    /// The defaults for transactions. They use several keys and are refused when they conflict, so
    /// there are more keys.
    pub(super) const OF_TRANSACTIONS: RunDefaults = RunDefaults {
        keys: 12,
        ..RunDefaults::BASE
    };

    pub(super) const fn of_transactions(keys: u8, reads: u8) -> RunDefaults {
        RunDefaults {
            txns: Some(TxnParams::new(keys, reads)),
            ..RunDefaults::OF_TRANSACTIONS
        }
    }
}
