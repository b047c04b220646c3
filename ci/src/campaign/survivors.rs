//! After the other faults, breaks a few nodes and checks that the others serve without them.
//! Healing everything first would hide the effect of a permanent fault.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tribunal_adapter::Pending;
use tribunal_nemesis::schedule::LastFault;
use tribunal_nemesis::{Healing, Nemesis, node_name};

use super::Campaign;
use super::load::{self, Pace};
use super::shared::Trial;
use crate::interrupt::Interrupt;
use crate::output::joined;

pub(super) const POLL: Duration = Duration::from_millis(20);

/// How long the others may take to answer, or ten election timeouts if that is longer.
const LIMIT: Duration = Duration::from_secs(30);

/// The minimum rate in operations per second, so that a result comes soon.
const RATE_MIN: f64 = 100.0;

/// How many kinds of operations must take effect: the most frequent ones, usually a read and a
/// write. Waiting for a rare one would take too long.
const KINDS: usize = 2;

/// The result for the remaining nodes.
pub struct Survivors {
    /// The fault on the others.
    pub last: LastFault,
    /// The number of all nodes.
    pub nodes: usize,
    /// The time until all of them had answered, or until the limit.
    pub time: Duration,
    /// How long the harness was stalled, if that left them too little time.
    pub still: Option<Duration>,
    /// What did not work until the end; empty if they serve.
    pub missing: Vec<String>,
}

impl Survivors {
    /// Describes them: `3 of 5 nodes after n1 was killed`.
    pub fn who(&self, did: &str) -> String {
        let how = self.last.fault.info().nodes_were;
        let (nodes, away) = (self.nodes, self.last.nodes());
        let names = joined(away.iter().copied().map(node_name), " and ");
        let left = nodes - away.len();
        let were = if away.len() == 1 { "was" } else { "were" };
        format!("{left} of {nodes} nodes{did} after {names} {were} {how}")
    }
}

/// Breaks a few nodes, and waits until each of the others has answered and the most frequent
/// operations take effect again. Then heals everything. No survivors if the fault had no effect.
pub async fn outlive(
    campaign: &Campaign,
    trial: &Arc<Trial>,
    nemesis: &Nemesis,
    (last, id): (&LastFault, u64),
    interrupt: &mut Interrupt,
) -> anyhow::Result<(Option<Survivors>, Healing)> {
    let all = trial.plans.iter().enumerate();
    // With fewer clients than nodes, some nodes have none.
    let asked = all.take(campaign.concurrency.into());
    let left = asked.filter(|(_, plan)| !last.nodes().contains(&plan.node));
    let places: Vec<usize> = left.map(|(place, _)| place).collect();
    let operations = trial.meter().most_frequent(KINDS);
    if places.is_empty() || !nemesis.strike_last(last, id).await {
        return Ok((None, nemesis.heal_all().await));
    }
    trial.meter().forget_answers();
    let (stop, stopped) = watch::channel(false);
    let mut workers = JoinSet::new();
    for place in &places {
        let rate = campaign.rate.max(RATE_MIN);
        let pace = Pace::new(campaign.seed ^ id, *place, places.len(), rate);
        let (trial, patience) = (Arc::clone(trial), campaign.patience.0);
        let work: Pending<'static, _> =
            Box::pin(load::work(trial, *place, pace, patience, stopped.clone()));
        workers.spawn(work);
    }
    let began = Instant::now();
    let limit = LIMIT.max(5 * campaign.blocked_after());
    let mut awake = Duration::ZERO;
    let missing = loop {
        let (silent, vain) = trial.meter().unanswered(&places, &operations);
        let is_over = silent.is_empty() && vain.is_empty();
        // Only count the time in which the harness was running.
        if is_over || awake >= limit || began.elapsed() >= 2 * limit {
            let silent = silent.into_iter().map(|place| {
                let node = node_name(trial.plans[place].node);
                format!("{node} answered no client")
            });
            let vain = vain.into_iter().map(|f| format!("no {f} took effect"));
            break Some(silent.chain(vain).collect::<Vec<_>>());
        }
        let looked = Instant::now();
        tokio::select! {
            () = interrupt.asked() => break None,
            () = sleep(POLL) => awake += looked.elapsed().min(2 * POLL),
        }
    };
    let time = began.elapsed();
    stop.send_replace(true);
    // Requests to broken nodes may only end after the heal.
    let healing = nemesis.heal_all().await;
    while let Some(ended) = workers.join_next().await {
        ended.context("a worker panicked")??;
    }
    let survivors = missing.map(|missing| Survivors {
        last: last.clone(),
        nodes: trial.plans.len(),
        time,
        still: (awake < limit).then(|| time.saturating_sub(awake)),
        missing,
    });
    Ok((survivors, healing))
}
