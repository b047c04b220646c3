//! Runs the phase of pressure: a burst of contention without faults, in which many clients race for
//! a few keys as fast as they can.

use std::sync::Arc;

use tokio::time::sleep;
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::workers::{LoadPace, Workers};
use tribunal_plan::Plan;
use tribunal_record::live_check::LiveCheck;
use tribunal_report::phase::Phase;

/// Runs the phase, if the plan has one. Returns when the last operation has ended.
pub async fn apply(
    plan: &Plan,
    run: &Arc<RunState>,
    live_check: &dyn LiveCheck,
) -> anyhow::Result<()> {
    let load = &plan.load;
    if load.pressure.0.is_zero() {
        return Ok(());
    }
    run.enter_phase(Phase::Pressure);

    // Clients wait for their responses until the timeout. Replacing slow ones would only lengthen
    // the queues of a busy node.
    let pace = LoadPace {
        seed: plan.seed,
        rate: f64::INFINITY,
        patience: load.timeout.0,
    };
    let all = Vec::from_iter(0..load.clients_under_pressure().into());
    let mut workers = Workers::spawn(run, &all, pace);
    tokio::select! {
        () = sleep(load.pressure.0) => {}
        // After a failure, stop early. The load then ends the run at once. A violation ends only a
        // run that plays a given list of scripts, a playlist.
        () = run.await_own_failure() => {}
        _ = live_check.await_violation(), if plan.faults.playlist.is_some() => {}
    }

    workers.stop();
    workers.join().await?;
    // The load has fewer workers than the burst. Tell the workload that the extra ones are gone.
    run.workload().dismiss_workers(load.concurrency.into());
    Ok(())
}
