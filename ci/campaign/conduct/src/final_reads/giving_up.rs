//! Decides when a reader stops asking a node that fails its reads.
//!
//! Every read needs a response from some node. A node that responds to nothing is given up after
//! the limit `silence`. But a healthy node may *refuse* reads, which means that it fails them
//! promptly. Its readers then stop sooner:
//!
//! | possible reason for the refusals | its readers stop once | decided by | listed as missed |
//! |---|---|---|---|
//! | it is a standby, or a follower of the only leader | one other node has served all reads | `after_failure` | yes |
//! | it has only some shards | the nodes have served all reads between them | `may_stop_early` | no |
//! | either of these, between rounds | the nodes have served all reads between them | `may_stop_early` | no |

use std::time::Duration;

use super::{FinalReader, ReadBoard};

/// The number of extra timeouts that a hanging read gets. The recovery rule needs three failures in
/// a row as proof, and each takes a whole timeout here. The fourth is a margin.
const TIMEOUTS_MAX: u32 = 4;

/// The next move of a reader whose request has failed.
pub(super) enum AfterFailure {
    /// Report this read and the remaining reads as missed.
    GiveUp,
    /// Try the other reads first.
    Postpone,
    Retry,
}

impl FinalReader {
    /// Decides on a failed request at a node that has responded to no reader for `silence`.
    pub(super) fn after_failure(&self, silence: Duration, is_refused: bool) -> AfterFailure {
        if self.has_asked_enough(silence, is_refused) {
            return AfterFailure::GiveUp;
        }
        if !is_refused {
            return AfterFailure::Retry;
        }
        if self.may_be_standby() {
            return AfterFailure::GiveUp;
        }

        // Refusals are expected if the system declares standbys, if the node may be a follower, or
        // if many requests were refused even before the first fault.
        let are_refusals_expected = self.run.has_standbys
            || self.may_leave_reads_to_others()
            || self.run.meter().are_refusals_usual();
        if are_refusals_expected {
            return AfterFailure::Postpone;
        }
        AfterFailure::Retry
    }

    /// Returns whether this reader may drop its remaining reads, because other nodes have served
    /// them.
    pub(super) fn may_stop_early(&self, has_tried_all: bool) -> bool {
        // With shards, try every read once all the same, so that each replica of a shard is asked
        // even if another was quicker.
        if has_tried_all && self.board.lock().shows_shards() {
            return true;
        }
        // Between rounds, a node may also leave reads to others. If it has not served a single
        // read, it is probably a follower, and need not even try them all.
        let has_tried_enough = has_tried_all || self.answers.lock().count == 0;
        has_tried_enough && self.may_leave_reads_to_others() && self.board.lock().unread.is_empty()
    }

    /// Returns whether a node has been silent for long enough to give up.
    ///
    /// The *recovery rule* watches these reads too, and reports a *lapse* if a node does not serve
    /// within its limit. Hanging reads get further timeouts, so that the rule can find that first.
    fn has_asked_enough(&self, silence: Duration, is_refused: bool) -> bool {
        let (rule, mut limit) = (self.run.recovery(), self.limits.silence);
        // The rule expects a response from a node that has responded before and does not refuse.
        let must_respond =
            !is_refused && rule.has_answered_probe(self.run.plans[self.node_index].node);
        // A run that has already failed sets a limit below the rule's own, in order to end soon.
        let waits_for_lapse = limit > rule.limit();
        if must_respond && waits_for_lapse && rule.lapse().is_none() {
            limit += TIMEOUTS_MAX * self.run.options.timeout;
        }
        silence >= limit
    }

    /// Returns whether this node may skip reads that another node has served: only between rounds,
    /// and only if the nodes may have roles, such as follower, in which they refuse reads.
    fn may_leave_reads_to_others(&self) -> bool {
        !self.limits.is_final && self.run.recovery().has_roles()
    }

    /// Returns whether the node may refuse until the end, because another node serves in its place.
    fn may_be_standby(&self) -> bool {
        let is_declared = self.run.has_standbys && self.answers.lock().count == 0;
        let followers = self.run.meter().last_responses.followers();
        // True if every node but one is a follower, which rightly sends its clients to the leader.
        let has_only_followers = followers.len() + 1 == self.run.client_plans().len();
        (is_declared || has_only_followers) && self.board.lock().has_node_served_all
    }
}

impl ReadBoard {
    /// Returns whether the system looks sharded: the nodes have served all reads between them, and
    /// each node has refused some.
    pub(super) fn shows_shards(&self) -> bool {
        self.unread.is_empty() && self.refused.values().all(|reads| !reads.is_empty())
    }
}
