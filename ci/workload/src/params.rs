//! The input of a workload's generator, and the random streams that follow from its seed.

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tribunal_terminal::units::Share;

/// The parameters of a workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadParams {
    pub seed: u64,
    pub nodes: u8,
    /// The number of workers. Each has its own random stream.
    pub workers: usize,
    /// The number of keys in use at once.
    pub keys: usize,
    /// The approximate number of operations on a key before it is replaced. Short histories are
    /// checked faster.
    pub operations_per_key: u64,
    pub txns: TxnParams,
    /// The share of reads for every worker of a register, if it differs from the usual mix.
    pub register_reads: Option<Share>,
    /// True if no register gets the same value twice. Weaker consistency models are hard to decide
    /// otherwise.
    pub has_distinct_values: bool,
    /// Optional operations that the system does not have.
    pub unsupported: Vec<&'static str>,
    /// The lowest key that this run may use. It is above 0 if the system still holds the keys of
    /// earlier runs. Workloads reserve it for probes, so their ordinary keys begin after it.
    pub keys_from: i64,
}

/// The shape of a workload's transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TxnParams {
    /// The maximum number of keys in a transaction, or the exact number if keys come in groups.
    pub keys: u8,
    /// The share of reads among operations, or among transactions if each of them reads a group.
    pub reads: Share,
    /// True if some keys are used far more often than others.
    pub zipf: bool,
    /// True if a few transactions write many new keys at once.
    pub has_bulk_writes: bool,
}

impl TxnParams {
    /// Parameters with `keys` uniformly chosen keys per transaction, and `reads` per cent of reads.
    pub const fn new(keys: u8, reads: u8) -> TxnParams {
        TxnParams {
            keys,
            reads: Share(reads),
            zipf: false,
            has_bulk_writes: false,
        }
    }
}

impl LoadParams {
    /// The random stream with this number.
    pub(super) fn stream(&self, number: u64) -> ChaCha8Rng {
        let mut stream = ChaCha8Rng::seed_from_u64(self.seed);
        stream.set_stream(number);
        stream
    }

    /// A random stream for each worker. Stream 0 belongs to no worker.
    pub(super) fn worker_streams(&self) -> Vec<ChaCha8Rng> {
        let numbers = 1..=self.workers as u64;
        numbers.map(|number| self.stream(number)).collect()
    }
}
