//! Detects that nodes flood each other with messages, so that the run can end. Such a run could
//! only fill the disk and wait for timeouts.

use std::time::Duration;

use tokio::time::sleep;
use tribunal_adapter::FLOOD_FILE;
use tribunal_nemesis::node_name;
use tribunal_plan::folder::RunFolder;
use tribunal_plan::system::SystemPlan;
use tribunal_report::files::JOURNAL;

/// The interval between checks. A flood adds about a megabyte to the run's folder in this time.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until a node reports a flood, and describes it. Only nodes that send each message as a
/// line of text can report one. The wrapper that runs a Maelstrom program does so by writing
/// `FLOOD_FILE`.
pub fn await_flood(
    system: &SystemPlan,
    folder: &RunFolder,
) -> impl Future<Output = String> + use<> {
    let nodes = (1..=system.nodes).filter(|_| system.info.sends_lines());
    let files = nodes.map(|node| (node, folder.node(node).join(FLOOD_FILE)));
    let files: Vec<_> = files.collect();
    let journal = folder.shown().join(JOURNAL);

    async move {
        if files.is_empty() {
            return std::future::pending().await;
        }
        loop {
            for (node, file) in &files {
                // Wait for the text, because the file is briefly empty after it is created.
                let sign = std::fs::read_to_string(file).unwrap_or_default();
                if !sign.is_empty() {
                    return format!(
                        "the nodes flood each other, so the run was stopped: {} {sign}. Does a node \
                         pass on messages that it has seen before, or reply to a response? See {}",
                        node_name(*node),
                        journal.display()
                    );
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
