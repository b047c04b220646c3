//! Makes the load of a soak's run lighter or heavier: the sizes of its values, its clients, its
//! rate, and the operations per key. Each choice applies only if the user has not set its flag.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_report::coverage::{Choice, DrawnOption};
use tribunal_workload::{DEFAULT_OPS_PER_KEY, Sizes};

use super::Swarm;
use crate::load::DEFAULT_RATE;
use crate::{Plan, variety};

// A value that is listed twice is chosen twice as often.
pub(super) const SIZES: [Sizes; 4] = [Sizes::Small, Sizes::Mixed, Sizes::Mixed, Sizes::Large];
const RATES: [f64; 4] = [DEFAULT_RATE, DEFAULT_RATE, 2_000.0, 10_000.0];

/// The factors by which a run may multiply the usual number of clients.
const CLIENT_FACTORS: [u16; 4] = [1, 1, 3, 6];

/// The number of operations per key in runs that replace their keys early. Transactions can race to
/// create a key only while it is new, so more keys mean more such races.
pub(super) const FEW_OPS_PER_KEY: u32 = 20;
const OPS_PER_KEY: [u32; 2] = [DEFAULT_OPS_PER_KEY, FEW_OPS_PER_KEY];

pub(super) struct LoadShape {
    pub(super) sizes: Sizes,
    pub(super) client_factor: u16,
    pub(super) rate: f64,
    /// The number of operations per key. Applies only to transactions.
    pub(super) ops_per_key: u32,
}

impl LoadShape {
    pub(super) fn draw(rng: &mut ChaCha8Rng) -> LoadShape {
        LoadShape {
            sizes: pick(&SIZES, rng),
            client_factor: pick(&CLIENT_FACTORS, rng),
            rate: pick(&RATES, rng),
            ops_per_key: pick(&OPS_PER_KEY, rng),
        }
    }
}

impl Swarm {
    /// Applies the parts of `shape` that no flag fixes, and returns them as choices.
    pub(super) fn shape_load(&self, plan: &mut Plan, shape: &LoadShape) -> Vec<Choice> {
        let (sizes, factor, rate) = (shape.sizes, shape.client_factor, shape.rate);
        let mut choices = Vec::new();

        // Without `--sizes`, a plan has small values only if it must: the client or the workload
        // takes no others, or the cluster is remote.
        let takes_large_values = plan.load.sizes != Sizes::Small;
        if self.options.sizes.is_none() && takes_large_values {
            plan.load.sizes = sizes;
            choices.push(DrawnOption::Sizes.with(sizes));
        }
        // Some loads must stay as they are, such as that of a remote cluster with other users.
        if !variety::can_raise_load(&plan.system.info, plan.load.workload) {
            return choices;
        }

        if self.options.ops_per_key.is_none() && plan.load.workload.defaults.txns.is_some() {
            plan.load.ops_per_key = shape.ops_per_key;
            choices.push(DrawnOption::OpsPerKey.with(shape.ops_per_key));
        }

        // Under faults, many clients on one key leave many operations of unknown outcome, which are
        // too hard to check. So the keys grow too, by half the factor. That is not needed if each
        // key is replaced after a few operations.
        if self.options.concurrency.is_none() && self.options.keys.is_none() {
            plan.load.concurrency *= factor;
            if plan.load.ops_per_key > FEW_OPS_PER_KEY {
                let most = plan.load.workload.defaults.keys_max;
                plan.load.keys = (plan.load.keys * factor.div_ceil(2)).min(most);
            }
            choices.push(DrawnOption::Clients.with(plan.load.concurrency));
        }
        if self.options.rate.is_none() {
            // Large values at a high rate would fill the disk.
            if plan.load.sizes != Sizes::Large {
                plan.load.rate = rate;
            }
            choices.push(DrawnOption::Rate.with(plan.load.rate));
        }
        choices
    }
}

fn pick<T: Copy>(values: &[T], rng: &mut ChaCha8Rng) -> T {
    values[rng.random_range(0..values.len())]
}
