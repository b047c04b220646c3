//! Turns a workload into a source of operations for `tribunal simulate`. Each seed gets its list of
//! operations before its simulation begins, from a single worker.

use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};
use tribunal_search::simulate::SimWorkload;
use tribunal_search::system::WorkloadOp;

use crate::operations::is_write;
use crate::{LoadParams, ObjectKind, Workload, WorkloadInfo};

/// The number of operations that are generated for each simulation.
const OPERATIONS: usize = 128;

/// The part of a workload that one simulation uses. A simulation is short, so it gets few keys.
struct Excerpt {
    keys: u64,
    /// The key that is reserved for probes. The keys of operations begin after it.
    keys_from: i64,
    /// The number of operations that are generated and thrown away first.
    skipped: u64,
}

impl Excerpt {
    fn choose(object: ObjectKind, seed: u64) -> Excerpt {
        match object {
            // A user's protocol numbers its calls, and a short simulation would only see the first
            // few. So it begins at one of the first 40, and has one to three keys, from key 0.
            // Dividing the seed by 3 makes the two choices independent.
            ObjectKind::Custom(_) => Excerpt {
                keys: 1 + seed % 3,
                keys_from: -1,
                skipped: seed / 3 % 40,
            },
            ObjectKind::Keys => Excerpt {
                keys: 1,
                keys_from: 0,
                skipped: 0,
            },
            _ => Excerpt {
                keys: 4,
                keys_from: 0,
                skipped: 0,
            },
        }
    }
}

impl WorkloadInfo {
    /// Returns the workload as a source of operations for simulations.
    pub fn for_simulator(&'static self) -> SimWorkload {
        let draw = move |seed: u64| {
            let excerpt = Excerpt::choose(self.object, seed);
            let mut workload = (self.make)(LoadParams {
                register_reads: None,
                has_distinct_values: false,
                seed,
                nodes: 1,
                workers: 1,
                keys: excerpt.keys as usize,
                operations_per_key: u32::MAX.into(),
                txns: self.defaults.txns.unwrap_or_default(),
                unsupported: Vec::new(),
                keys_from: excerpt.keys_from,
            });
            std::iter::repeat_with(|| self.next_simulated(workload.as_mut()))
                .skip(excerpt.skipped as usize)
                .take(OPERATIONS)
                .collect()
        };
        SimWorkload {
            name: self.name,
            draw: Box::new(draw),
        }
    }

    fn next_simulated(&self, workload: &mut dyn Workload) -> WorkloadOp {
        let drawn = workload.next(0);
        let is_read = !is_write(&drawn) || workload.is_own_read(&drawn);
        // All operations are generated before the simulation, as if each had succeeded.
        if !is_read {
            workload.observe(0, &drawn, &Completion::Ok(drawn.value.clone()));
        }

        // For a protocol that ends after one decision, a run starts a fresh instance for each key.
        // A simulation has only one instance, so its calls have no key.
        let Invocation { f, key, value } = drawn;
        let key = if self.has_instances { Value::Null } else { key };
        WorkloadOp {
            f,
            key,
            value,
            is_read,
        }
    }
}
