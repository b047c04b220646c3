//! Defines the faults that end, pause or limit the processes of nodes.

use super::*;

pub(super) const KILL: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Processes,
        ends: ExitEffect::Always,
        nodes_were: "killed",
        // The second argument is a note that follows the list of targets.
        about: summary!(
            "kills nodes with SIGKILL and restarts them with the same data",
            "rolling, one node after the other"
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
    ..BASE
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KillOptions {
    /// True if clients first pause, so that the last acknowledged write is known.
    pub is_quiet: bool,
    /// True if only the main process of each node is killed, and its other processes stay alive.
    pub is_main_only: bool,
}

impl KindOptions for KillOptions {
    const NAMES: &[&str] = &["quiet", "main-process"];

    fn read(written: &mut ScheduledFault, _nodes: usize) -> Result<Self, String> {
        Ok(KillOptions {
            is_quiet: written.quiet,
            is_main_only: written.main_process,
        })
    }

    /// Varies the kills. After a brief kill, the node is back before another node can take its
    /// place. A kill of only the main process leaves other processes behind.
    fn draw(fault: &mut ScheduledFault, rng: &mut FaultRng, options: &ScheduleOptions) {
        // The chances are 1 in 2, 1 in 4 and 1 in 4.
        let [is_quiet, is_main_only, is_brief] = [2, 4, 4].map(|in_all| rng.below(in_all) == 0);
        let is_rolling = fault.targets.is_rolling();

        // Every rolling kill pauses the clients, so each node is killed right after an acknowledged
        // write.
        fault.quiet = is_quiet || is_rolling;
        fault.main_process = is_main_only;
        if is_brief && !is_rolling && !options.has_length(fault.fault) {
            fault.lasts = Duration::ZERO;
        }
    }
}

pub(super) const PAUSE: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Processes,
        nodes_were: "paused",
        about: summary!("stops nodes with SIGSTOP and continues them later"),
        install: "SIGSTOP to every process of each target. Its sockets stay open, data from its \
            peers piles up in the kernel, and its clocks keep running.",
        evidence: "the kernel reports the process as stopped, and every thread is in state T",
        heal: "SIGCONT, verified by the kernel's report that the process runs again, and by no \
            thread being in state T",
        ..BASE.info
    },
    ..BASE
};

pub(super) const TERMINATE: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Processes,
        ends: ExitEffect::Always,
        nodes_were: "shut down",
        about: summary!(
            "asks nodes to shut down, and restarts them later with the same data",
            "rolling, one node after the other"
        ),
        targets: Target::ALL,
        install: "each target gets the signal for an orderly shutdown: SIGTERM, unless the \
            system's description has another. A node that still runs after 5 s gets SIGKILL",
        evidence: "the wait status of each process, and how long the shutdown took",
        heal: "as for kill",
        ..BASE.info
    },
    ..BASE
};

pub(super) const UPGRADE: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Processes,
        ends: ExitEffect::Always,
        nodes_were: "upgraded",
        targets: &[Target::One],
        needs: Some(Capability::Upgrade),
        about: "restarts one node after the other with the next version; target one; for systems \
            with [upgrade] in their system.toml",
        install: "the target shuts down as for terminate, and gets the settings of [upgrade]. A \
            node that has them already returns to the first ones, if `rollback` allows that",
        evidence: "the wait status of the process, and the settings with which it restarts",
        heal: "as for kill; the node keeps its version",
        ..BASE.info
    },
    ..BASE
};

pub(super) const RESTART_STORM: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Processes,
        ends: ExitEffect::Always,
        about: summary!(
            "kills and restarts nodes again and again, sometimes before they are ready"
        ),
        install: "SIGKILL to every process of each target, and a restart with the same data. After \
            at most half a second this repeats, until the fault's time is over",
        evidence: "the wait status of each process, and the number of kills",
        heal: "as for kill",
        ..BASE.info
    },
    ..BASE
};

pub(super) const STARVE: FaultDef = FaultDef {
    info: FaultInfo {
        // `Means` stands for the processor time of nodes.
        strikes: FaultScope::Means,
        strengths: Some((Strength::Percent(5), Strength::Percent(30))),
        about: summary!("nodes get little processor time"),
        install: "SIGSTOP and SIGCONT in turn: of every 100 ms, the node runs for 5 to 30% (or the \
            share in --strength)",
        evidence: "the kernel reports the node as stopped; the share of the time in which it could \
            run, and the processor time that it used",
        heal: "as for pause",
        ..BASE.info
    },
    ..BASE
};

pub(super) const FEW_FILES: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Files,
        ends: ExitEffect::Maybe,
        about: summary!(
            "nodes cannot open any more files or sockets",
            "for nodes on Linux"
        ),
        install: "each process of the node can keep its open files, but cannot open more \
            (RLIMIT_NOFILE): that fails with EMFILE. A node may exit because of that.",
        evidence: "a new connection to the node gets no response",
        heal: "the old limits are back; a node that has exited is restarted, as after a kill",
        ..BASE.info
    },
    ..BASE
};
