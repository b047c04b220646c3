//! Looks for leaks: checks that a node's state does not grow with finished operations. This is one
//! of the tests, or *stages*, that follow the faults of a simulation.
//!
//! Clients repeat a few operations, and one node is measured at rest after 16 of them, then 32, 64,
//! and so on. The stage ends as soon as the node has not grown between two measurements. So a
//! correct system costs a few dozen operations, and only a leak runs to the end.
//!
//! The system says what may grow, as a `Growth`:
//!
//! | may grow | measured | must stop growing within |
//! |---|---|---|
//! | `Anything` | nothing | |
//! | `Recoverable`: a log, or the data | the memory that a restart frees | 2,048 operations |
//! | `Nothing`, as the log is compacted often | all memory, and the disk | 1,024 operations |
//!
//! For `Recoverable`, the node is restarted on a copy of the cluster. It recovers all that it needs
//! from its disk and its peers. So any memory that it had beyond that was garbage.
//!
//! With `Nothing`, growth that is gone again within 64 more operations is no leak, because a
//! compacted log grows and shrinks in turn.

use tribunal_machine::NodeId;

use crate::checking::panics::try_format;
use crate::definition::system::{Growth, STATE_IS_BOUNDED, Violation};
use crate::results::growth::debug_fields;
use crate::state::labels::AnyNode;
use crate::state::shared::Shared;
use crate::steps::action::ModelStep;

use super::calm::{CalmCluster, StageEnd, StageResult};

/// The name and the description of the goal that counts the simulations with this stage.
pub(super) const MEASURED: (&str, &str) = (
    "a node is measured",
    "after the faults, clients repeat operations until a node's state stops growing",
);

/// The maximum number of different operations that are repeated. Some operations, such as an
/// append, rightly make the data grow, and can hide a leak. With so few, some simulations draw none
/// of those.
const DIFFERENT_MAX: u64 = 3;

/// The number of requests that are open together.
const BATCH: usize = 4;

/// The number of operations before the first measurement. Every key has a value by then.
const FIRST_OPERATIONS: usize = 16;

/// The number of operations before the last measurement. A node may have a bounded cache, which
/// looks like a leak while it fills. One of up to 1,024 entries is full at the measurement before.
const LAST_OPERATIONS: usize = 2_048;

/// The same for `Growth::Nothing`, which rules out such a cache. The number is still large, because
/// a log may take some hundred operations to reach its usual length, if most are reads or refused.
const LAST_OPERATIONS_IF_BOUNDED: usize = 1_024;

/// The number of operations before the last measurement while a counterexample is shortened. The
/// leak is known then, and the stage runs again for each shorter candidate.
const LAST_OPERATIONS_IF_KNOWN: usize = 64;

/// The number of further batches within which a log that is compacted often gets short again.
const BATCHES_TO_COMPACT: usize = 16;

/// The usual wait before a measurement, in election timeouts. It lets acknowledgements and
/// clean-ups finish, and a restarted node rejoin.
const REST: u64 = 3;

/// The number of election timeouts to wait before a leak is reported, since some systems seldom
/// clean up.
const LONG_REST: u64 = 100;

/// Runs the stage on `calm`, a copy of the healed cluster without faults.
pub(super) fn measure_a_node(calm: &mut CalmCluster<'_>) -> StageResult {
    let Some(trial) = LeakTrial::draw(calm) else {
        return Ok(());
    };

    let leak = trial.find_leak(calm)?;
    calm.event_loop.counts.reach(MEASURED);
    let Some([earlier, later]) = leak else {
        return Ok(());
    };

    // The node's last messages say nothing about a leak.
    calm.event_loop.record.messages = None;
    let why = trial.describe(&earlier, &later);
    Err(calm.stalled(Violation::new(STATE_IS_BOUNDED, why), None))
}

/// The node to measure, the operations to repeat, and the growth that the system allows.
struct LeakTrial {
    node: NodeId,
    operations: Vec<usize>,
    growth: Growth,
}

/// A measurement of the node at rest.
struct Measurement {
    /// The number of operations that have finished.
    finished: usize,
    /// The bytes that must not grow, apart from a constant.
    excess: i64,
    node: Shared<AnyNode>,
    /// The node after a restart, if it was compared with that.
    restarted: Option<Shared<AnyNode>>,
}

impl Measurement {
    /// Returns whether the node has grown like a leak, which keeps at least a byte for each
    /// operation.
    fn has_grown_since(&self, earlier: &Measurement) -> bool {
        self.excess - earlier.excess >= (self.finished - earlier.finished) as i64
    }
}

impl LeakTrial {
    /// Chooses a node and operations at random. Returns `None` if the system does not promise to
    /// answer them, or lets them grow anything.
    fn draw(calm: &mut CalmCluster<'_>) -> Option<Self> {
        if !calm.must_answer() {
            return None;
        }
        let nodes = calm.live_nodes();
        let node = *calm.event_loop.rng.pick(&nodes)?;

        let count = calm.event_loop.rng.between(1, DIFFERENT_MAX);
        let operations: Option<Vec<usize>> = (0..count).map(|_| calm.draw_operation()).collect();
        let operations = operations?;

        let growth = calm.event_loop.world.model.system.growth(&operations);
        (growth != Growth::Anything).then_some(LeakTrial {
            node,
            operations,
            growth,
        })
    }

    /// Returns the last two measurements, if the node has grown at every measurement.
    fn find_leak(&self, calm: &mut CalmCluster<'_>) -> StageResult<Option<[Measurement; 2]>> {
        let is_known = calm.liveness.shortened_property == Some(STATE_IS_BOUNDED);
        let last = match self.growth {
            Growth::Nothing => LAST_OPERATIONS_IF_BOUNDED,
            _ => LAST_OPERATIONS,
        };

        self.serve(calm, FIRST_OPERATIONS)?;
        let mut earlier = self.measure(calm, FIRST_OPERATIONS, REST)?;

        loop {
            self.serve(calm, earlier.finished)?;
            let later = self.measure(calm, 2 * earlier.finished, REST)?;
            if !later.has_grown_since(&earlier) {
                return Ok(None);
            }
            if is_known && later.finished >= LAST_OPERATIONS_IF_KNOWN {
                return Ok(Some([earlier, later]));
            }
            if later.finished >= last {
                // Give the node a last chance to clean up or compact.
                let rested = self.measure(calm, later.finished, LONG_REST)?;
                let is_leak = rested.has_grown_since(&earlier)
                    && !self.shrinks_again(calm, &earlier, rested.finished)?;
                return Ok(is_leak.then_some([earlier, rested]));
            }
            earlier = later;
        }
    }

    /// Returns whether the growth since `earlier` is gone after a few more operations. A compacted
    /// log grows and shrinks in turn, and each measurement may have come later in that cycle than
    /// the one before.
    fn shrinks_again(
        &self,
        calm: &mut CalmCluster<'_>,
        earlier: &Measurement,
        finished: usize,
    ) -> StageResult<bool> {
        // Otherwise the size of the restarted node is subtracted. It has the same log, so the cycle
        // cancels out.
        if self.growth != Growth::Nothing {
            return Ok(false);
        }

        for batches in 1..=BATCHES_TO_COMPACT {
            self.serve(calm, BATCH)?;
            let later = self.measure(calm, finished + batches * BATCH, REST)?;
            if !later.has_grown_since(earlier) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Lets `count` operations finish. Operations that the node refuses are sent to all other
    /// nodes.
    fn serve(&self, calm: &mut CalmCluster<'_>, count: usize) -> StageResult {
        let mut others = calm.live_nodes();
        others.retain(|node| *node != self.node);

        let mut operations = self.operations.iter().copied().cycle();
        for _ in 0..count / BATCH {
            calm.event_loop.repeats().refused.clear();
            for operation in operations.by_ref().take(BATCH) {
                // Send the operation outside the clients' history. `repeats()` has the results.
                calm.event_loop.repeat(operation, self.node);
            }
            calm.await_answers()?;

            for operation in std::mem::take(&mut calm.event_loop.repeats().refused) {
                for node in &others {
                    calm.event_loop.repeat(operation, *node);
                }
            }
            calm.await_answers()?;
        }
        Ok(())
    }

    /// Waits for `rest` election timeouts, and measures the node. `finished` operations have run.
    fn measure(
        &self,
        calm: &mut CalmCluster<'_>,
        finished: usize,
        rest: u64,
    ) -> StageResult<Measurement> {
        calm.wait(calm.timeouts(rest))?;
        let node = calm.event_loop.world.state.node(self.node).clone();
        let restarted = match self.growth {
            Growth::Nothing => None,
            _ => Some(self.restarted_node(calm, rest)?),
        };

        let system = &calm.event_loop.world.model.system;
        let size = system.size(&node);
        // The excess is the memory that a restart frees or, if nothing may grow, the whole size.
        let excess = match &restarted {
            Some(restarted) => size.memory as i64 - system.size(restarted).memory as i64,
            None => (size.memory + size.disk) as i64,
        };
        Ok(Measurement {
            finished,
            excess,
            node,
            restarted,
        })
    }

    /// Returns the node from a copy of the cluster in which it has restarted and served clients
    /// again.
    fn restarted_node(
        &self,
        calm: &mut CalmCluster<'_>,
        rest: u64,
    ) -> StageResult<Shared<AnyNode>> {
        let mut copy = calm.fork();
        match self.restart_and_serve(&mut copy, rest) {
            Ok(()) => Ok(copy.event_loop.world.state.node(self.node).clone()),
            // The restart is only a means of measuring. The user may have turned crashes off, so a
            // failure after it must not be reported. End the stage without a result instead.
            Err(StageEnd::Stalled(_)) => Err(StageEnd::Excused),
            Err(end) => Err(end),
        }
    }

    fn restart_and_serve(&self, calm: &mut CalmCluster<'_>, rest: u64) -> StageResult {
        // All pending writes survive.
        let kept = calm.event_loop.world.state.node(self.node).outstanding;
        let is_damaged = false;
        calm.event_loop
            .take_step(ModelStep::crash(self.node, kept, is_damaged));
        calm.wait(calm.timeouts(rest))?;

        // Some nodes catch up only with the next operation.
        self.serve(calm, BATCH)?;
        // Let that batch settle. This takes one election timeout, or 33 with `LONG_REST`.
        calm.wait(calm.timeouts(rest / REST))
    }

    fn describe(&self, earlier: &Measurement, later: &Measurement) -> String {
        let bytes = (later.excess - earlier.excess) / (later.finished - earlier.finished) as i64;
        let mut why = format!(
            "{} grows by about {bytes} B with each finished operation",
            self.node
        );

        let smaller = later.restarted.as_ref().unwrap_or(&earlier.node);
        let [smaller, larger] = [smaller, &later.node].map(|it| try_format(|| format!("{it:?}")));
        let path = growing_path(&smaller, &larger);
        // The first field only says whether the growth is in memory or on disk.
        if path.len() > 1 {
            why += &format!(", mostly in `{}`", path[1..].join("."));
        }
        if later.restarted.is_some() {
            why += "; a restart would free that memory";
        }
        why
    }
}

/// Returns the path of nested fields in which one `Debug` text exceeds another the most.
fn growing_path<'a>(smaller: &str, larger: &'a str) -> Vec<&'a str> {
    let before = debug_fields(smaller).unwrap_or_default();
    let fields = debug_fields(larger).unwrap_or_default().into_iter();
    let pairs = fields.filter_map(|(name, now)| {
        let (_, then) = before.iter().find(|(other, _)| *other == name)?;
        let is_field = name.chars().all(|it| it.is_alphanumeric() || it == '_');
        (is_field && now.len() > then.len()).then_some((name, *then, now))
    });

    let Some((name, then, now)) = pairs.max_by_key(|(_, then, now)| now.len() - then.len()) else {
        return Vec::new();
    };
    [vec![name], growing_path(then, now)].concat()
}
