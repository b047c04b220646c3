//! Makes a plain `tribunal run raft` harsher than the server's own defaults would. The same goes
//! for the other *main protocols*: Paxos, Zab and two-phase commit.
//!
//! A server's own defaults avoid trouble. In half a minute, it would take no snapshot, hold few
//! elections, and hardly ever crash between a write and its sync. The user's flags override each of
//! the defaults here.

use std::time::Duration;

use tribunal_adapter::Capability;
use tribunal_nemesis::FaultKind;
use tribunal_terminal::units::Time;

use crate::{Plan, UserOptions};

/// The number of entries between snapshots: about one snapshot a second. With fewer, a node would
/// need a snapshot after every short absence, and would never catch up from the leader's log.
const COMPACT_AFTER: u32 = 150;

/// A node appends its state to a file, the *journal*. At this size, it replaces the journal with a
/// checkpoint. That happens after a few seconds.
const CHECKPOINT_BYTES: u64 = 16 << 10;

/// The delay of a sync, and its jitter. A kill can arrive within the delay. With the jitter, any
/// node may be the last one to sync.
const DISK_DELAY: Time = Time(Duration::from_millis(3));
const DISK_JITTER: Time = Time(Duration::from_millis(10));

/// The timers of the nodes. They are half of a server's defaults, which leaves room for more
/// scenarios.
const ELECTION_TIMEOUT: Time = Time(Duration::from_millis(150));
const HEARTBEAT: Time = Time(Duration::from_millis(25));

/// The largest cluster that gets the short timers: the default size. Larger clusters are busy
/// enough on one host.
const QUICK_NODES_MAX: u8 = 5;

impl Plan {
    /// Returns whether half of the clients retry. Each half can reveal a bug that the other cannot:
    ///
    /// - Only a client that retries can have its command applied twice.
    /// - A node may report that a command failed, and apply it all the same. A client that does not
    ///   retry records that failure at once, so the history shows the contradiction.
    pub fn has_mixed_clients(&self) -> bool {
        // `has_steps` is true with the built-in scenarios, and with those of a file. A replay reads
        // its scenarios from a file, and must get the same clients.
        self.system.info.conventions.is_main_protocol
            && self.faults.has_steps()
            && self.load.workload.is_register()
            && self.load.retry.is_none()
    }

    /// Returns a small size for the journal, or `None` for the server's default. A checkpoint
    /// creates, renames and deletes files, and a scenario can cut the power at each of these calls.
    /// So frequent checkpoints are useful only in a run with scenarios and power losses.
    pub fn checkpoint_bytes(&self) -> Option<u64> {
        if self.system.info.conventions.is_main_protocol
            && self.faults.has_steps()
            && self.faults.may_cut_any_power()
        {
            return Some(CHECKPOINT_BYTES);
        }
        None
    }

    /// Applies the harsher defaults, if this is a main protocol with the default faults and
    /// scenarios.
    pub(crate) fn with_stress(mut self, options: &UserOptions) -> Plan {
        let system = &mut self.system;
        // Unlike `has_steps`, `has_scripts` is true only with the built-in scenarios.
        let is_default_run = self.faults.is_default && self.faults.has_scripts();
        if !system.info.conventions.is_main_protocol || !is_default_run {
            return self;
        }

        // `lacking` returns the reason why this host cannot inject a fault. Its argument lists the
        // nodes' programs, which do not matter for disk faults.
        let can_intercept_syncs = FaultKind::PowerLoss.lacking(&[]).is_none();
        if can_intercept_syncs {
            self.faults.kinds.0.push(FaultKind::PowerLoss);
            // Slow disks are for the scenario `quorum-swap`, which needs a leader.
            if system.info.capabilities.contains(&Capability::Leader) {
                self.faults.kinds.0.push(FaultKind::SlowDisk);
            }
        }
        self.faults.kinds.0.push(FaultKind::CrashAt);

        if system.info.capabilities.contains(&Capability::Compaction) {
            system.compact_after.get_or_insert(COMPACT_AFTER);
        }
        if system.disk_delay.or(system.disk_jitter).is_none() {
            system.disk_delay = Some(DISK_DELAY);
            system.disk_jitter = Some(DISK_JITTER);
        }

        // Shorten the timers, unless the user has chosen a time that must fit them. Any `--set`
        // counts too, because it may be such a time, as a lease is.
        let has_own_times = options
            .election_timeout
            .or(options.heartbeat)
            .or(options.disk_delay)
            .or(options.disk_jitter)
            .is_some();
        if !has_own_times && system.set.is_empty() && system.nodes <= QUICK_NODES_MAX {
            system.election_timeout = Some(ELECTION_TIMEOUT);
            system.heartbeat = Some(HEARTBEAT);
        }

        self
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::testing::resolved;

    #[test]
    fn only_the_usual_scenarios_change_the_defaults_and_flags_win() {
        for (fields, expected) in [
            (json!({ "system": "raft" }), (Some(150), true)),
            (
                json!({ "system": "raft", "compact-after": 7, "retry": false }),
                (Some(7), false),
            ),
            (json!({ "system": "raft", "faults": "kill" }), (None, true)),
            (json!({ "system": "raft", "time": "5s" }), (None, false)),
            (
                json!({ "system": "zab", "workload": "local-reads" }),
                (Some(150), false),
            ),
            (json!({ "system": "two-phase" }), (None, false)),
            (json!({ "system": "etcd" }), (None, false)),
        ] {
            let plan = resolved(fields.clone()).unwrap();
            assert_eq!(
                (plan.system.compact_after, plan.has_mixed_clients()),
                expected,
                "{fields}"
            );
        }
    }
}
