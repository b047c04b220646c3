//! A stretch without faults in which many clients race for few keys, as fast as they can.

use std::sync::Arc;

use anyhow::Context;
use tokio::time::sleep;

use super::load::spawn_workers;
use super::run_state::RunState;
use crate::campaign::Campaign;
use crate::report::phase::Phase;

/// Returns when the last operation has ended.
pub async fn apply(campaign: &Campaign, run: &Arc<RunState>) -> anyhow::Result<()> {
    if campaign.pressure.0.is_zero() {
        return Ok(());
    }
    run.enter_phase(Phase::Pressure);

    // Clients wait for their answers: more of them would only lengthen the queues of a busy node.
    let patience = campaign.timeout.0;
    let all: Vec<usize> = (0..campaign.clients_under_pressure().into()).collect();
    let (mut workers, stop) = spawn_workers(run, &all, (campaign.seed, f64::INFINITY), patience);
    sleep(campaign.pressure.0).await;

    stop.send_replace(true);
    while let Some(ended) = workers.join_next().await {
        ended.context("a worker panicked")??;
    }
    Ok(())
}
