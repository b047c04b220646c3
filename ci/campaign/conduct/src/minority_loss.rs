//! Checks that the other nodes serve while a few stay broken. Healing everything first would hide the
//! effect of a permanent fault.

use std::sync::Arc;
use std::time::Duration;

use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::Node;
use tribunal_nemesis::schedule::LastFault;
use tribunal_plan::Plan;
use tribunal_record::course::MinorityLoss;
use tribunal_record::recovery::{Absence, OperationKind};

use crate::recovery;
use crate::shard_writes::ShardWrites;

/// The rate, in operations per second, below which clients are sped up, so that a result comes
/// soon.
const RATE_MIN: f64 = 100.0;

/// The number of kinds of operation that must take effect: the most frequent ones, usually a read
/// and a write. Waiting for a rare kind would take too long.
const OPERATION_KINDS: usize = 2;

/// Applies the recovery rule to the nodes that this fault has spared, while the fault lasts. The
/// rule demands that each kind of operation works again within a limit, and calls a miss of that
/// limit a *lapse*.
pub async fn await_survivors(plan: &Plan, run: &Arc<RunState>, last: LastFault) -> MinorityLoss {
    let _burst = (plan.load.rate < RATE_MIN).then(|| run.gate.begin_burst());
    let began = run.now();
    // Allow at least ten election timeouts. `blocked_after` is two of them.
    let limit = plan.recovery_limit().max(5 * plan.system.blocked_after());

    let operations = run.meter().most_frequent(OPERATION_KINDS);
    // With `may_refuse`, a remaining node may send its clients to another node.
    run.recovery().set_absence(Some(Absence {
        operations,
        away: last.nodes().to_vec(),
        limit,
        may_refuse: run.may_refuse,
    }));
    recovery::await_service(run).await;
    run.recovery().set_absence(None);

    let lapse = run.recovery().take_lapse();
    let missing = match lapse {
        Some(lapse) => Some(lapse.to_string()),
        None => await_shards(run, last.nodes(), limit).await,
    };
    MinorityLoss {
        last,
        nodes: run.plans.len(),
        began,
        time: run.now() - began,
        missing: Vec::from_iter(missing),
    }
}

/// Waits until every shard, or part of the key space, has accepted a write. The load uses too few
/// keys at a time to show that. At the limit, describes a key without a write.
async fn await_shards(run: &Arc<RunState>, away: &[Node], limit: Duration) -> Option<String> {
    // If no write has ever worked, this fault is not to blame.
    if !run.recovery().has_served(&OperationKind::Write) {
        return None;
    }
    let key = ShardWrites::start(run, away)
        .find_stalled_key(limit)
        .await?;
    Some(format!("no write to key {key} took effect"))
}
