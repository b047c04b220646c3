//! After the other faults, breaks a few nodes and checks that the others serve without them.
//! Healing everything first would hide the effect of a permanent fault.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tokio::time::{Instant, sleep};
use tribunal_nemesis::schedule::LastFault;
use tribunal_nemesis::{Healing, Nemesis, node_name};

use crate::campaign::Campaign;
use crate::campaign::cluster::load;
use crate::campaign::cluster::run_state::RunState;
use crate::terminal::interrupt::Interrupt;
use crate::terminal::output::joined;

pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long the others may take to answer, or ten election timeouts if that is longer.
const SERVE_TIMEOUT: Duration = Duration::from_secs(30);

/// The minimum rate in operations per second, so that a result comes soon.
const RATE_MIN: f64 = 100.0;

/// How many kinds of operations must take effect: the most frequent ones, usually a read and a
/// write. Waiting for a rare one would take too long.
const OPERATION_KINDS: usize = 2;

/// The result for the remaining nodes.
pub struct MinorityLoss {
    /// The fault on the others.
    pub last: LastFault,
    /// The number of all nodes.
    pub nodes: usize,
    /// The time until all of them had answered, or until the limit.
    pub time: Duration,
    /// What did not work until the end; empty if they serve.
    pub missing: Vec<String>,
}

impl MinorityLoss {
    /// Describes them: `3 of 5 nodes after n1 was killed`.
    pub fn describe(&self, did: &str) -> String {
        let how = self.last.fault.info().nodes_were;
        let (nodes, away) = (self.nodes, self.last.nodes());
        let names = joined(away.iter().copied().map(node_name), " and ");
        let left = nodes - away.len();
        let were = if away.len() == 1 { "was" } else { "were" };
        format!("{left} of {nodes} nodes{did} after {names} {were} {how}")
    }
}

/// Breaks a few nodes, and waits until each of the others has answered and the most frequent
/// operations take effect again. Then heals everything. No result if the fault had no effect.
pub async fn run(
    campaign: &Campaign,
    run: &Arc<RunState>,
    nemesis: &Nemesis,
    (last, id): (&LastFault, u64),
    interrupt: &mut Interrupt,
) -> anyhow::Result<(Option<MinorityLoss>, Healing)> {
    let all = run.plans.iter().enumerate();
    // With fewer clients than nodes, some nodes have none.
    let asked = all.take(campaign.concurrency.into());
    let left = asked.filter(|(_, plan)| !last.nodes().contains(&plan.node));
    let indices: Vec<usize> = left.map(|(index, _)| index).collect();
    let operations = run.meter().most_frequent(OPERATION_KINDS);
    if indices.is_empty() || !nemesis.strike_last(last, id).await {
        return Ok((None, nemesis.heal_all().await));
    }
    run.meter().forget_answers();
    let pace = (campaign.seed ^ id, campaign.rate.max(RATE_MIN));
    let (mut workers, stop) = load::spawn_workers(run, &indices, pace, campaign.patience.0);
    let began = Instant::now();
    let limit = SERVE_TIMEOUT.max(5 * campaign.blocked_after());
    let mut awake = Duration::ZERO;
    let missing = loop {
        let (silent, failing) = run.meter().missing(&indices, &operations);
        let is_over = silent.is_empty() && failing.is_empty();
        // Only count the time in which the harness was running.
        if is_over || awake >= limit || began.elapsed() >= 2 * limit {
            let silent = silent.into_iter().map(|index| {
                let node = node_name(run.plans[index].node);
                format!("{node} answered no client")
            });
            let failing = failing.into_iter().map(|f| format!("no {f} took effect"));
            break Some(silent.chain(failing).collect::<Vec<_>>());
        }
        let looked = Instant::now();
        tokio::select! {
            () = interrupt.wait() => break None,
            () = sleep(POLL_INTERVAL) => awake += looked.elapsed().min(2 * POLL_INTERVAL),
        }
    };
    let time = began.elapsed();
    stop.send_replace(true);
    // Requests to broken nodes may only end after the heal.
    let healing = nemesis.heal_all().await;
    while let Some(ended) = workers.join_next().await {
        ended.context("a worker panicked")??;
    }
    let survivors = missing.map(|missing| MinorityLoss {
        last: last.clone(),
        nodes: run.plans.len(),
        time,
        missing,
    });
    Ok((survivors, healing))
}
