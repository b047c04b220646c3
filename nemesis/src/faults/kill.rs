//! SIGKILL, and a later restart with the same data.

use super::*;
use crate::schedule::Targets;

pub(super) static KILL: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::Kill,
        strikes: FaultScope::Processes,
        ends: ExitEffect::Always,
        nodes_were: "killed",
        options: &["quiet", "main-process"],
        about: concat!(
            "kills nodes with SIGKILL and restarts them with the same data; ",
            any_target!(),
            "; rolling, one node after the other"
        ),
        targets: Target::ALL,
        install: "SIGKILL to every process of each target, or only to its main process. Data that a \
            node has written survives, synced or not; data that it had only in memory is lost. \
            Before about half of the kills, clients pause, and the last acknowledged write is read \
            again after the restart.",
        evidence: "the wait status of each process: killed by signal 9",
        heal: "a restart with the same command line and data folder, verified by the node's own \
            readiness check; a node that exits again is not healed",
        ..BASE.info
    },
    draw,
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(it.end_and_restart(nodes, |it, nodes| Box::pin(it.kill(nodes)))),
    ..BASE
};

/// Some nodes are back before another one can take their place, and some leave processes behind.
fn draw(line: &mut ScheduledFault, rng: &mut FaultRng, options: &ScheduleOptions) {
    let [is_quiet, is_main_process, is_brief] = [2, 4, 4].map(|in_all| rng.below(in_all) == 0);
    let is_rolling = line.targets == Targets::Rolling;
    line.quiet = is_quiet || is_rolling;
    line.main_process = is_main_process;
    if is_brief && !is_rolling && !options.has_length(line.fault) {
        line.lasts = Duration::ZERO;
    }
}
