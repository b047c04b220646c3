//! Waits for `setup_complete`, by which a system for Antithesis says that its tests can begin.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_cluster::running::RunningCluster;
use tribunal_nemesis::node_name;
use tribunal_nemesis::process::ExitEvent;
use tribunal_terminal::units::HumanTime;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The time after which the user is told what the run waits for.
const WAIT_NOTICE: Duration = Duration::from_secs(2);

/// Waits for the signal. Its absence is a usage error, since Antithesis would not test the system
/// without it either.
pub async fn wait(running: &mut RunningCluster) -> anyhow::Result<()> {
    let run = &running.live.run;
    let (began, limit) = (Instant::now(), run.system.patience().start);
    let mut is_announced = false;

    while !run.outputs.is_set_up() {
        if let Ok(ExitEvent { node, exit, .. }) = running.exits.try_recv() {
            let why = format!(
                "{} {exit} before any container reported setup_complete",
                node_name(node)
            );
            refuse!("{}", running.live.with_log_tail(node, &why));
        }
        if began.elapsed() >= limit {
            refuse!(
                "no container reported setup_complete within {}; call that function of an SDK, or add \
                 the line {{\"antithesis_setup\": {{\"status\": \"complete\"}}}} to \
                 $ANTITHESIS_OUTPUT_DIR/sdk.jsonl. The logs are in {}",
                HumanTime(limit),
                run.plans[0].run_folder().join("nodes").display()
            );
        }

        if began.elapsed() >= WAIT_NOTICE && !is_announced {
            is_announced = true;
            run.progress
                .print_line("still waiting: no container has reported setup_complete");
        }
        sleep(POLL_INTERVAL).await;
    }

    run.progress
        .print_line("a container has reported setup_complete");
    Ok(())
}
