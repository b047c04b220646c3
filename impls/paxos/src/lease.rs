//! Leader leases: reads without a slot, which rely on clocks (Gray & Cheriton, "Leases", 1989; van
//! Renesse & Altınbüken, "Paxos Made Moderately Complex", 2015, §4.2; Chandra, Griesemer &
//! Redstone, "Paxos Made Live", 2007, §5.2).
//!
//! A follower gives its leader a *grant*: for some time, it is *bound*, and promises no ballot of
//! another node. The leader holds the *lease* while every quorum of phase 1 contains a bound node.
//! No other node can then become leader, so the leader knows all decisions.
//!
//! A grant is a duration, not a time of day. Each node measures it with its own clock, and readings
//! of different clocks are never compared (Gray & Cheriton, §2). Two clocks may measure it with a
//! difference of at most [`margin`].
//!
//! ```text
//!   leader     asks ├──────── trusts the grant ────────┤ margin ┤
//!   follower            hears ├──────── is bound ─────────────────────┤
//! ```
//!
//! The leader asks for new grants with each heartbeat. Only `holds_lease` lets it answer a read
//! without a slot. Three situations need more rules.
//!
//! # A higher ballot
//!
//! A node that was cut off can return with a higher ballot, and refuse the leader's messages. That
//! node cannot lead, because the other nodes are bound. So the leader need not give up. It raises
//! its own ballot, which the other nodes promise ("Paxos Made Live", §5.2). The new ballot has no
//! grants yet, and more refusals may arrive before it does. So the leader *carries* the end of its
//! lease into the new ballot, and until then answers each refusal with a higher ballot.
//!
//! The leader carries only that end, and not the grants. One grant can outlast the lease. But once
//! the lease has ended, another node may lead, and the node that gave the grant may follow it. An
//! old grant must therefore never be counted together with new ones.
//!
//! # A leader without a quorum
//!
//! With four nodes and quorums of three, two bound nodes meet every quorum. So they can block every
//! other leader, although they cannot decide anything themselves. A leader that has not heard from
//! a quorum therefore asks for no more grants, and lets its lease run out.
//!
//! # A restart
//!
//! A node does not write each grant to disk, but only the length of the longest one. After a
//! restart, it behaves as if it had just given a grant of this length to the leader whose ballot it
//! promised last.
//!
//! # Seeded bugs
//!
//! `config.breaks` and `config.has_bug` are true only if that seeded bug is turned on. They differ
//! only in how they name it: the released enum `Wrong` lacks the newer bugs.

use std::hash::{Hash, Hasher};

use serde::{Deserialize, Deserializer, Serialize};

use super::bugs::FORGETS_LEASE;
use super::{Ballot, Config, Durable, Paxos, Record, Role, Step, Wrong};
use tribunal_machine::machine::{Clock, Context, NodeId};
use tribunal_machine::quorum::Phase;

/// The time that one clock may gain on another, in clock units.
pub const DRIFT: u64 = 1;

/// The bound on the rate of drift: one clock may gain one unit on another in this many units.
const UNITS_PER_UNIT_GAINED: u64 = 100;

/// The time by which a leader ends a lease of this length early, to allow for a follower whose
/// clock runs faster.
///
/// The first term is for a fixed error: a clock that was ahead by [`DRIFT`] at the request of the
/// lease may be behind by as much at its end. The second is for clocks with different rates, whose
/// difference grows with the length.
pub const fn margin(length: u64) -> u64 {
    2 * DRIFT + length / UNITS_PER_UNIT_GAINED
}

/// The lease that a leader requests. Followers return it unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Lease {
    /// The length of the lease.
    pub length: u64,
    /// The time of the request by the leader's clock. Other nodes do not use it.
    pub asked: u64,
}

impl Lease {
    /// The end of the lease by the leader's clock.
    pub(super) fn expiry(self) -> u64 {
        self.asked.saturating_add(self.length)
    }
}

/// Returns the time until which a restarted node is bound, by its own clock.
///
/// The node may have given a grant just before its crash, so the longest possible grant begins
/// again. The length on disk counts even if the setting has been shortened since. A node that has
/// promised no ballot has given no grant.
pub(super) fn expiry_after_restart(context: Context<'_, Paxos>, durable: &Durable) -> Clock {
    let config = context.config;
    let configured = config.lease.unwrap_or(0);
    let mut longest = configured.max(durable.lease.0);
    if config.breaks(Wrong::RestartTrustsNewLeaseLength) {
        longest = configured;
    }

    let may_have_granted = longest > 0 && durable.promised != Ballot::default();
    if !may_have_granted || config.breaks(Wrong::LeaseOutlivesVoterRestart) {
        return Clock(0);
    }
    Clock(context.clock.0.saturating_add(longest))
}

/// The length of the longest lease that a node may have granted; 0 for none.
///
/// Earlier releases lacked this field. So it may be missing in a checkpoint on disk. And 0 adds
/// nothing to a hash, because `run --trace` records hashes of a node's state, and old recordings
/// must still match.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct MaxLease(pub u64);

impl Hash for MaxLease {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if self.0 > 0 {
            self.0.hash(state);
        }
    }
}

impl<'de> Deserialize<'de> for MaxLease {
    fn deserialize<D: Deserializer<'de>>(rest: D) -> Result<Self, D::Error> {
        // A checkpoint of an earlier version ends before this field.
        Ok(MaxLease(u64::deserialize(rest).unwrap_or(0)))
    }
}

impl Paxos {
    /// Returns whether a lease prevents this node from promising a ballot of `node`. The lease
    /// belongs to the leader of the ballot that this node promised last.
    pub(super) fn is_bound_against(&self, node: NodeId, step: &Step<'_>) -> bool {
        // `granted` is the end of this node's grant.
        step.clock < self.granted && node != self.promised.node
    }

    /// Gives a grant: binds this node for the requested length, unless it is bound for longer.
    pub(super) fn grant_lease(&mut self, lease: Lease, step: &mut Step<'_>) {
        // Persist only a new maximum length: a restart needs nothing else.
        if lease.length > self.lease_longest.0 {
            self.lease_longest = MaxLease(lease.length);
            step.records.push(Record::Lease(lease.length));
        }

        // The lease begins now, by this node's own clock (Gray & Cheriton, §2).
        let mut until = step.clock.0.saturating_add(lease.length);
        if step.config.breaks(Wrong::LeaseOnWallClock) {
            until = lease.expiry();
        }
        self.granted = self.granted.max(Clock(until));
    }

    /// Grants this leader its own lease, and returns the lease to request from the other nodes, if
    /// any.
    pub(super) fn extend_lease(&mut self, step: &mut Step<'_>) -> Option<Lease> {
        // A leader without a quorum lets its lease run out.
        if matches!(&self.role, Role::Leader(leadership) if leadership.has_lost_quorum.0) {
            return None;
        }

        let lease = Lease {
            length: step.config.lease?,
            asked: step.clock.0,
        };
        self.grant_lease(lease, step);
        Some(lease)
    }

    /// Returns whether no other node can lead, because of a lease of this ballot or a carried one.
    /// While that is so, this node does not give up at a refusal, or for lack of a quorum.
    pub(super) fn excludes_rivals(&self, config: &Config, clock: Clock) -> bool {
        clock.0 < self.carried_lease.0 || self.holds_lease(config, clock)
    }

    /// The end of the lease that the node takes into its next ballot; 0 for none.
    pub(super) fn lease_to_carry(&self, step: &Step<'_>) -> u64 {
        let end = self.lease_end(step.config).unwrap_or(0);
        let end = end.max(self.carried_lease.0);
        if end <= step.clock.0 || step.config.has_bug(FORGETS_LEASE) {
            return 0;
        }
        end
    }

    /// The first time at which the grants of this ballot no longer add up to a lease.
    pub(super) fn lease_end(&self, config: &Config) -> Option<u64> {
        let (Role::Leader(leadership), Some(length)) = (&self.role, config.lease) else {
            return None;
        };

        // `leases` has the end of each follower's grant, and `granted` that of the leader's own.
        let grants = leadership.leases.values().chain([&self.granted.0]);
        let ends = grants.map(|until| until.saturating_sub(margin(length)));
        // The lease can end only when one of its grants does. So try the last instant of each
        // grant, and take the latest at which the lease still holds.
        ends.filter(|end| *end > 0 && self.holds_lease(config, Clock(end - 1)))
            .max()
    }

    /// Returns whether this node leads and, by its own clock, the grants of its current ballot keep
    /// every other node from leading.
    pub fn holds_lease(&self, config: &Config, clock: Clock) -> bool {
        let (Role::Leader(leadership), Some(length)) = (&self.role, config.lease) else {
            return false;
        };

        // Another clock may run faster, so the leader ends each lease early.
        let mut margin = margin(length);
        if config.breaks(Wrong::LeaseIgnoresDrift) {
            margin = 0;
        }
        // `until` is the end of a node's grant, by the leader's clock.
        let is_bound = |until: u64| {
            let is_running = clock.0 + margin < until;
            is_running || (config.breaks(Wrong::LeaseCheckedByTimerOnly) && until > 0)
        };

        // No other node can finish phase 1 if each of its quorums contains a bound node.
        let is_free = |node| {
            if node == config.id {
                return !is_bound(self.granted.0);
            }
            !leadership.leases.get(&node).copied().is_some_and(is_bound)
        };
        !config.quorums.is_quorum_where(Phase::One, is_free)
    }
}
