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

    // Normally, another client takes over from one that has waited for `patience`. Here, clients
    // wait until the timeout, since more clients would only lengthen the queues of a busy node.
    let pace = LoadPace {
        seed: plan.seed,
        rate: f64::INFINITY,
        patience: load.timeout.0,
    };
    let all = Vec::from_iter(0..load.clients_under_pressure().into());
    let mut workers = Workers::spawn(run, &all, pace);
    tokio::select! {
        () = sleep(load.pressure.0) => {}
        // Stop early if the user's model or clients have made a mistake. The next phase, the load,
        // sees that too, and ends the run at once.
        () = run.await_own_failure() => {}
        // A run with a given list of scripts (a playlist) also ends at its first violation.
        _ = live_check.await_violation(), if plan.faults.playlist.is_some() => {}
    }

    workers.stop();
    workers.join().await?;
    // The load has fewer workers than the burst. Tell the workload that the extra ones are gone.
    run.workload().dismiss_workers(load.concurrency.into());
    Ok(())
}
