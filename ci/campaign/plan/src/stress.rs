//! Gives the four main built-in protocols, such as Raft, harsher defaults under the usual
//! scenarios.
//!
//! A server's own defaults avoid trouble. In half a minute, it would take no snapshot, hold few
//! elections, and hardly ever crash between a write and its sync. The user's flags override each of
//! the defaults here.

use std::time::Duration;

use tribunal_adapter::Capability;
use tribunal_nemesis::FaultKind;
use tribunal_terminal::units::Time;

use crate::{Plan, UserOptions};

/// The number of entries between snapshots: about one snapshot a second. After a short absence, a
/// node still gets entries.
const COMPACT_AFTER: u32 = 150;

/// The size at which a journal is replaced. A journal reaches it after a few seconds.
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
    /// Returns whether half of the clients retry. Only retrying clients can have a command applied
    /// twice. Only the others record a reported failure at once, and so can show that the command
    /// took effect after all.
    pub fn has_mixed_clients(&self) -> bool {
        // `has_steps` covers generated scripts and those of a file, so that a replay gets the same
        // clients.
        self.system.info.conventions.is_main_protocol
            && self.faults.has_steps()
            && self.load.workload.is_register()
            && self.load.retry.is_none()
    }

    /// Returns the size at which a journal is replaced, if scripts can crash a node at the file
    /// calls for that.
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
        if !(system.info.conventions.is_main_protocol
            && self.faults.is_default
            && self.faults.has_scripts())
        {
            return self;
        }

        // Add the disk faults only if this host can intercept the nodes' syncs, which `lacking`
        // tests.
        if FaultKind::PowerLoss.lacking(&[]).is_none() {
            self.faults.kinds.0.push(FaultKind::PowerLoss);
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

        // Keep the timers if there is any setting, which may be a time that depends on them, such
        // as a lease.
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
