//! Saves a violation in the run's folder as soon as it is seen. The verdict may come minutes later,
//! and a soak or a suite that is killed in between must still report it.

use std::convert::Infallible;
use std::time::Duration;

use tribunal_cluster::fd_limit;
use tribunal_cluster::live::LiveCluster;
use tribunal_nemesis::node_name;
use tribunal_plan::folder::{RunFolder, verdict_of_sighting};
use tribunal_record::live_check::LiveCheck;
use tribunal_report::pending_runs::Sighting;
use tribunal_terminal::exit::Conclusion;

/// The interval between two looks for a crash. It is as short as that for a failed test.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Watches a cluster in all phases of its run, and never returns.
pub async fn watch(
    live: &LiveCluster,
    live_check: &dyn LiveCheck,
    folder: &RunFolder,
) -> Infallible {
    let certain = async {
        let says = tokio::select! {
            place = live_check.await_violation() => format!("no order explains the history {place}"),
            says = await_broken_node(live) => says,
        };
        // Nodes also crash if the host has no space or no descriptors left.
        if folder.check_space().is_err() || fd_limit::check().is_err() {
            return save_suspicion(folder, &says);
        }
        save(folder, verdict_of_sighting(folder.absolute()), says);
    };
    // A test may also fail on its own leftovers, which only the control run would show.
    let doubtful = async {
        live.run.await_failed_test().await;
        save_suspicion(folder, "a test or an assertion has failed");
    };

    tokio::join!(certain, doubtful);
    std::future::pending().await
}

/// Saves a failure for which the run may still find an excuse, such as an overloaded host.
pub fn save_suspicion(folder: &RunFolder, says: &str) {
    let says = format!("{says}, and the run ended before it could confirm that");
    save(folder, Conclusion::Unknown, says);
}

fn save(folder: &RunFolder, verdict: Conclusion, says: String) {
    // The run goes on to its verdict even with a full disk.
    if let Err(error) = (Sighting { verdict, says }).save(folder.absolute()) {
        eprintln!("warning: {error}");
    }
}

/// Waits until a node has crashed or has reported a violation, and describes that.
async fn await_broken_node(live: &LiveCluster) -> String {
    loop {
        if let Some(crash) = live.restarts().first_crash() {
            return format!("{} {}", node_name(crash.node), crash.exit);
        }
        if live.run.outputs.has_violation() {
            return "a node's log or one of its assertions shows a violation".to_owned();
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
