//! The seeded bugs of the detectors, and how to find them. Each is a single condition in a
//! detector's code, which tests its variant of [`Wrong`].
//!
//! `hosts` lists the ways to find a bug. `SEEDS` means that it takes the seeds of `simulate`.

use tribunal_machine::bugs::wrong_versions;
use tribunal_machine::later_bugs::LaterBug;

/// A seeded bug without a variant of `Wrong`, because a new variant would break users' programs. It
/// is turned on by a flag in the unused upper bits of the observer's `timeout`. 0 is the number of
/// that flag.
pub(crate) const IGNORES_OLD_SUSPICION: LaterBug = LaterBug::new(0, "old-suspicion-ignored");

wrong_versions! {
    /// The seeded bugs of the heartbeat detector.
    pub const HEARTBEAT_BUGS = [
        MistakeNotLearnt = "mistake-not-learnt" {
            about: "the timeout for a node does not grow after a false suspicion",
            source: "own: without this step of Chandra and Toueg's Figure 10, a timeout that is too short never grows",
            property: "Eventual Strong Accuracy",
            check_args: "--profile learning",
        }
        SuspectsAreSentNothing = "suspects-are-sent-nothing" {
            about: "a node sends no heartbeats to nodes that it suspects, so two nodes that suspect each other do so forever",
            source: "own: a tempting saving, because a failed node cannot receive heartbeats anyway",
            property: "Eventual Strong Accuracy",
            check_args: "--profile learning",
        }
        SuspectsAtTheTimeout = "suspects-at-the-timeout" {
            about: "a silence that is exactly as long as the timeout is already suspicious",
            source: "own: an off-by-one error at the limit from which the timeout is derived",
            property: "Strong Accuracy",
            check_args: "--profile patient",
        }
        SuspicionNeverWithdrawn = "suspicion-never-withdrawn" {
            about: "a suspected node stays suspected, even if it is heard again",
            source: "own: an eventually perfect detector may be wrong for a while, but not forever",
            property: "Eventual Strong Accuracy",
            check_args: "--profile late",
            run_args: "--faults kill",
        }
        TimeoutGrowsWithoutMistake = "timeout-grows-without-mistake" {
            about: "every heartbeat extends the timeout, not only one that disproves a suspicion",
            source: "own: an adaptive timeout that grows as long as nothing fails",
            property: "Strong Completeness",
            check_args: "--profile patient",
        }
        UnheardNeverSuspected = "unheard-never-suspected" {
            about: "a node is never suspected if it has sent no heartbeat since the start",
            source: "own: a table that adds each peer at its first heartbeat lacks peers that failed before it",
            property: "Strong Completeness",
            check_args: "--profile restart",
        }
    ];

    /// The seeded bugs of the accrual detector.
    pub const ACCRUAL_BUGS = [
        DeviationWithoutFloor = "deviation-without-floor" {
            about: "if heartbeats arrive at equal intervals, their deviation is 0, so the smallest delay is suspicious",
            source: "own: the detectors of Akka and Cassandra prevent this with a lower limit for the deviation",
            property: "Strong Accuracy",
            check_args: "--profile steady",
        }
        NoLongestSilence = "no-longest-silence" {
            about: "no silence is too long by itself, so a failed node is suspected late if the recent intervals were long",
            source: "own: a likelihood alone does not limit how long it takes to detect a failure",
            property: "Strong Completeness",
            check_args: "--profile silent",
        }
        "suspicion-never-withdrawn" of HEARTBEAT_BUGS {}
    ];

    /// The seeded bugs of the observer detector.
    pub const OBSERVER_BUGS = [
        "old-suspicion-ignored" {
            about: "a suspicion that names an old epoch is ignored, although a restarted node knows no other",
            source: "own: Tribunal's own detector did this up to 0.5.0",
            property: "Strong Completeness",
            hosts: tribunal_machine::bugs::SEEDS,
        }
        PatienceNotRenewed = "patience-not-renewed" {
            about: "after a node has chosen a new observer, it still counts the silence from the last poll of the old one",
            source: "own: the new observer is suspected before it can know of its role",
            property: "Strong Accuracy",
            check_args: "--profile whole",
        }
        RefutesInTheSameEpoch = "refutes-in-the-same-epoch" {
            about: "a suspected node reports that it is alive in the epoch of the suspicion, instead of a new one",
            source: "own: like SWIM's incarnation numbers (Das, Gupta and Motivala 2002, §4.2), but never incremented",
            property: "Eventual Strong Accuracy",
            check_args: "--profile late",
            run_args: "--faults kill",
        }
        SilentObserverTrusted = "silent-observer-trusted" {
            about: "a node does not notice that its observer has stopped polling it",
            source: "own: if a node fails after its observer, no other node notices",
            property: "Strong Completeness",
            check_args: "--profile observer",
            run_args: "--faults partition --fault-lasts 5s --fault-interval 8s",
        }
    ];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_catalogues_match_the_variants_of_wrong() {
        for bugs in [HEARTBEAT_BUGS, ACCRUAL_BUGS] {
            tribunal_machine::bugs::check_catalogue(bugs, Wrong::named);
        }
        let later = &[IGNORES_OLD_SUSPICION];
        tribunal_machine::later_bugs::check_catalogue_with(OBSERVER_BUGS, Wrong::named, later);
        assert_eq!(Wrong::named("no-such-bug"), None);
    }
}
