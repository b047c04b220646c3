//! Gives some simulations, or *seeds*, a special shape, for the bugs that usual conditions miss.
//! Probabilities are in thousandths.
//!
//! | kind | how many | has |
//! |---|---|---|
//! | long | every hundredth, if the system allows it | about 200 operations, and no retries |
//! | small | three in ten of the rest | three nodes, a few operations at nearly the same time, and many lost and late messages |
//! | busy | half of the rest | the system's maximum of operations, usually 32, most of which get a response |
//!
//! A *tuned* system, such as Raft, has chosen its own sizes and settings, so it gets no small or
//! busy seeds.

use crate::definition::bounds::Limit;
use crate::simulate::rng::{RngStream, SimRng};
use crate::simulate::seed::SimSetup;

use super::{Fault, RESERVED, SMALL_NODES, SwarmConfig};

/// One seed in this many is long, if the system allows it. A long seed takes as long as ten others.
const LONG_EVERY: u64 = 100;

/// The share of small seeds in thousandths, unless the system is tuned.
const SMALL_PERMILLE: u64 = 300;

/// The share of busy seeds among the others, in thousandths.
const BUSY_PERMILLE: u64 = 500;

impl SwarmConfig {
    /// Chooses usual conditions, and then makes some seeds long, small or busy.
    pub(super) fn draw_any(setup: &SimSetup<'_>, seed: u64) -> Self {
        let usual = SwarmConfig::draw_usual(setup, seed);
        let rng = &mut SimRng::new(seed, RngStream::Length);
        if setup.spec.has_long_seeds && seed.is_multiple_of(LONG_EVERY) {
            return usual.make_long(rng);
        }
        if !setup.space.is_tuned && rng.chance(SMALL_PERMILLE) {
            return usual.make_small(setup, rng);
        }
        if !setup.space.is_tuned && rng.chance(BUSY_PERMILLE) {
            return usual.make_busy(setup, seed, rng);
        }
        usual
    }

    /// Returns conditions under which a few operations on one key collide, in a small cluster that
    /// loses and reorders many messages. In a usual seed, the first operation is mostly over before
    /// the second begins, and some bugs show only at the first decision.
    fn make_small(self, setup: &SimSetup<'_>, rng: &mut SimRng) -> Self {
        let small = self.with_nodes(setup, SMALL_NODES).unwrap_or(self);
        let writes = rng.between(2, 4) as u8 + RESERVED;
        let reads = small.bounds.get(Limit::Reads).min(rng.between(1, 3) as u8);
        let few_operations = small
            .bounds
            .with(Limit::Operations, writes)
            .with(Limit::Reads, reads);

        // Prefer the *plan*, the system's own list of operations, which keeps to one key. Seeds
        // choose among `workloads`, where `None` stands for the plan. If the user has chosen a
        // workload, that list has no `None`, and the workload stays.
        let may_use_plan = setup.spec.workloads.iter().any(Option::is_none);
        let workload = small.workload.clone().filter(|_| !may_use_plan);
        let delay = small.election_timeout / rng.one_of(&[2, 4, 8]);
        SwarmConfig {
            // A workload's operations were generated for the old bounds.
            bounds: if workload.is_some() {
                small.bounds
            } else {
                few_operations
            },
            workload,
            delay,
            slow_chance: rng.one_of(&[50, 250]),
            loss_chance: rng.one_of(&[150, 300]),
            disk: small.disk.min(delay / 4),
            request_every: delay / rng.one_of(&[1, 4, 16]),
            open_max: 4,
            to_leader: 300,
            steps: small.steps.min(300),
            ..small
        }
    }

    /// Returns conditions under which nearly all operations get a response, a few of them between
    /// one change of leaders and the next. In a usual seed, slow disks or links often let only a
    /// handful through.
    ///
    /// So links and disks are fast here, and most requests go to a leader. Faults, early timers and
    /// lost messages are frequent, so that leaders still change.
    fn make_busy(self, setup: &SimSetup<'_>, seed: u64, rng: &mut SimRng) -> Self {
        let small = self
            .with_nodes(setup, SMALL_NODES)
            .filter(|_| rng.chance(700));
        let busy = small.unwrap_or(self);
        let draws = (setup.spec.draws)();
        let reads = busy.bounds.get(Limit::Reads).min(rng.between(1, 8) as u8);
        let writes = draws.operations_max + draws.reads_max - reads;
        let bounds = busy
            .bounds
            .with(Limit::Operations, writes)
            .with(Limit::Reads, reads);

        // The bounds have changed, so take the workload's operations again.
        let workload = busy.workload.as_ref().and_then(|(name, _)| {
            let mut all = setup.spec.workloads.iter().flatten();
            Some((
                *name,
                all.find(|it| it.name == *name)?.operations(seed, &bounds),
            ))
        });

        // A partition leaves two sides that both go on working, which other faults do not. So
        // operations can complete during the fault.
        let can_be_split = setup.space.faults.contains(&Fault::Partition);
        let faults = match can_be_split && rng.chance(500) {
            true => vec![Fault::Partition],
            false => busy.faults.clone(),
        };

        let (election_timeout, short_delay) = (busy.election_timeout, busy.election_timeout / 20);
        SwarmConfig {
            bounds,
            workload,
            faults,
            early_chance: rng.one_of(&[150, 400]),
            delay: short_delay,
            slow_chance: rng.one_of(&[0, 50]),
            loss_chance: rng.one_of(&[100, 300, 500]),
            disk: busy.disk.min(short_delay),
            fault_every: election_timeout,
            fault_lasts: 3 * election_timeout,
            request_every: election_timeout / rng.one_of(&[1, 1, 2]),
            // The checker of histories can try every order of this many operations.
            open_max: 8,
            to_leader: 950,
            duration: 100 * election_timeout,
            steps: 2_500,
            ..busy
        }
    }

    /// Returns conditions under which hundreds of operations complete, with compactions, membership
    /// changes and elections between them.
    fn make_long(self, rng: &mut SimRng) -> Self {
        let bounds = self.bounds;
        let bounds = bounds.with(Limit::Operations, rng.between(150, 200) as u8);
        let bounds = bounds.with(Limit::Reads, rng.between(20, 50) as u8);
        let bounds = bounds.with(Limit::Compactions, 1).with(Limit::Changes, 1);
        // With retries, each operation would need a client session, and every snapshot would have
        // them all.
        let bounds = bounds.with(Limit::Retries, 0);

        let (election_timeout, short_delay) = (self.election_timeout, self.election_timeout / 20);
        SwarmConfig {
            bounds,
            workload: None,
            early_chance: self.early_chance.min(20),
            delay: self.delay.min(short_delay),
            slow_chance: self.slow_chance.min(5),
            loss_chance: self.loss_chance.min(20),
            duplicate_chance: self.duplicate_chance.min(20),
            tick: self.tick.max(election_timeout),
            disk: self.disk.min(short_delay),
            fault_every: 6 * election_timeout,
            fault_lasts: 4 * election_timeout,
            amid_writes: self.amid_writes.min(2),
            amid_sends: self.amid_sends.min(2),
            at_leader: 700,
            request_every: election_timeout / 8,
            open_max: 8,
            administer_every: election_timeout,
            to_leader: 950,
            counts_refusals: false,
            duration: 60 * election_timeout,
            steps: 10_000,
            ..self
        }
    }
}
