//! The part of a plan that says how long a run waits for its cluster.

use std::time::Duration;

use super::UserOptions;

/// The default deadline. It outlasts several elections and a restart, even on a busy host.
const USUAL: Duration = Duration::from_secs(30);

/// The time limits of a run. All follow from one time, so they keep their order if it changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadlines(Duration);

impl Deadlines {
    pub fn resolve(options: &UserOptions) -> Deadlines {
        Deadlines(options.deadline.map_or(USUAL, |time| time.0))
    }

    /// Returns the time that nodes without a fault may take to serve, to respond to a final read,
    /// or to catch up.
    pub fn service(self) -> Duration {
        self.0
    }

    /// Returns the short limit that replaces `service` once a node has crashed by itself. Such a
    /// crash is already a violation, and the node will not come back.
    pub fn after_crash(self) -> Duration {
        self.0 / 10
    }

    /// Returns the time within which most systems recover. After it, the load itself may be keeping
    /// the system down.
    pub fn usual_recovery(self) -> Duration {
        self.0 / 6
    }

    /// Returns the pause of a client between two requests, once `usual_recovery` has passed.
    pub fn client_rest(self) -> Duration {
        self.0 / 30
    }

    /// Returns the longest load of a control run, which repeats a failed run's load on a fresh
    /// system without faults. By default that is two minutes, since most rate limits count by the
    /// minute.
    pub fn control(self) -> Duration {
        4 * self.0
    }

    /// Returns the time after which a hang cannot be a rate limit, because it has outlasted the
    /// minute by which most of them count.
    pub fn hang(self) -> Duration {
        2 * self.0 + self.usual_recovery()
    }

    /// Returns how much longer the load may last if a kind of fault or of operation has not taken
    /// effect.
    pub fn overtime(self) -> Duration {
        self.0 / 3
    }

    /// Returns how much longer the load may last if the cluster was down for most of it: one
    /// overtime to recover, and one to serve.
    pub fn recovery_overtime(self) -> Duration {
        2 * self.overtime()
    }

    /// Returns the time that a replica may take to catch up at the end of the workload `log`;
    /// usually 10 s, as in Maelstrom.
    pub fn log_catch_up(self) -> Duration {
        self.0 / 3
    }
}

/// The extra time that a failure detector gets on a busy host.
const DETECTION_SLACK: Duration = Duration::from_millis(500);

/// Returns the time for which a failed node may go unsuspected, if a failure detector promises to
/// suspect it `within` this time.
pub fn detection_limit(within: Duration) -> Duration {
    within + DETECTION_SLACK
}

/// Returns the time for which a failure detector may keep false suspicions after the heal. The
/// checker ignores the first half of this time. With twice the limit, that half is a whole
/// `detection_limit`.
pub fn settle_time(within: Duration) -> Duration {
    2 * detection_limit(within)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::testing::{planned, resolved};

    #[test]
    fn the_deadlines_of_the_manual_shrink_together() {
        let short = resolved(json!({ "system": "raft", "deadline": "3s" })).unwrap();
        for (deadlines, expected_ms) in [
            (
                planned("raft", 1).deadlines,
                [30_000, 3_000, 10_000, 20_000, 10_000],
            ),
            (short.deadlines, [3_000, 300, 1_000, 2_000, 1_000]),
        ] {
            let times = [
                deadlines.service(),
                deadlines.after_crash(),
                deadlines.overtime(),
                deadlines.recovery_overtime(),
                deadlines.log_catch_up(),
            ];
            assert_eq!(times.map(|time| time.as_millis()), expected_ms);
        }
    }

    #[test]
    fn a_deadline_of_zero_is_refused_with_its_place() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "system = 'raft'\ndeadline = '0s'").unwrap();
        let error = crate::UserOptions::read(file.path())
            .unwrap_err()
            .to_string();
        assert!(error.contains(":2:12: expected `deadline`"), "{error}");
    }
}
