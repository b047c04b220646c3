//! Decides, by sorting, the history of a register in which every value is written once, by a write
//! or a cas.
//!
//! In such a history, a read identifies its write. A write and its reads form a *cluster*, and each
//! cluster has a *zone*: the time between its first completion and its last invocation (Gibbons and
//! Korach, "Testing Shared Memories", 1997, §4). If the completion comes first, the zone is
//! *forward*: the register must have the value all this time. Otherwise, it is *backward*: a single
//! moment between them is enough. There is an order exactly if
//!
//! - no read ends before its write begins,
//! - no two forward zones overlap, and
//! - no backward zone lies within a forward one.
//!
//! For example, this history has no order. The register must hold 1 from the end of its write to
//! the beginning of its read, and the backward zone of 2 lies within that time:
//!
//! ```text
//! write 1      |---|
//! write 2             |---|
//! read -> 1                  |---|
//! zone of 1        >>>>>>>>>>>
//! zone of 2           <<<<<
//! ```
//!
//! Two extensions go beyond the paper. A write with unknown outcome took effect if it was read, and
//! then has no completion; otherwise, it is left out. A cas from `a` to `b` puts the cluster of `b`
//! directly after that of `a`, so clusters form chains, and a chain has a zone like a cluster. The
//! order within a chain is fixed, so real time must agree with it.
//!
//! Calls that avoid a value, like a failed cas, are left out at first: if the others have no order,
//! the history has none. Otherwise, [`super::failed_cas`] inserts them into the order.
//!
//! Only a refutation has to trust this file, because an order is verified by a replay.

mod clusters;

use self::clusters::{BEGINNING, ClusterSet, NO_END, Tick};
use super::failed_cas::CasInserter;
use crate::linearizability::calls::object::{Call, Object};
use crate::linearizability::limiter::Limiter;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ZoneResult {
    /// There is no order. Contains the last call to complete among those that prove it, if that is
    /// known. The search for the shortest refuted prefix starts at that completion.
    Refuted(Option<u32>),
    Order(Vec<u32>),
}

/// The reason why a step of this engine has found no order.
pub(super) enum NoOrder {
    /// There is no order; see [`ZoneResult::Refuted`].
    Refuted(Option<u32>),
    /// The engine does not apply to these calls, or a limit was reached.
    Undecided,
}

/// The size in bytes of a cluster in the lists of zones and placements.
const ZONE_BYTES: usize = size_of::<Zone>() + size_of::<Placement>();

/// A chain of clusters, with their common zone.
struct CasChain {
    first_completion: Tick,
    last_invocation: Tick,
    length: usize,
}

impl CasChain {
    /// Returns whether a completed call marks an end of the chain's zone.
    fn is_bounded_by(&self, call: &Call) -> bool {
        let is_last_invoked = self.last_invocation == Tick::from(call.invoked);
        let is_first_completed = self.first_completion == Tick::from(call.completed);
        !call.is_unknown() && (is_last_invoked || is_first_completed)
    }
}

/// The zone of a chain, with its ends in the order of time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Zone {
    from: Tick,
    until: Tick,
    /// The first cluster of the chain.
    chain: u32,
}

struct Zones {
    /// Sorted by time.
    forward: Vec<Zone>,
    backward: Vec<Zone>,
}

/// The position of a chain in the order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Placement {
    moment: Tick,
    /// True for a forward zone. At the same moment, it sorts last, because it holds the register
    /// from then on.
    is_forward: bool,
    chain: u32,
}

/// Decides the calls by zones. Returns `None` if `limiter` stops, or zones do not apply. They apply
/// only to reads, writes and cas in order of invocation, whose written values differ from each
/// other and from the initial value.
pub(crate) fn decide(
    object: &Object,
    calls: &[Call],
    limiter: &mut Limiter<'_>,
) -> Option<ZoneResult> {
    match find_order(object, calls, limiter) {
        Ok(order) => Some(ZoneResult::Order(order)),
        Err(NoOrder::Refuted(call)) => Some(ZoneResult::Refuted(call)),
        Err(NoOrder::Undecided) => None,
    }
}

fn find_order(
    object: &Object,
    calls: &[Call],
    limiter: &mut Limiter<'_>,
) -> Result<Vec<u32>, NoOrder> {
    let clusters = build_clusters(object, calls, limiter)?;
    let zones = clusters.zones(limiter)?;
    let placements = clusters.place_chains(zones, calls, limiter)?;
    let order = clusters.order(&placements);
    if !clusters.avoids {
        return Ok(order);
    }

    // Insert the calls that avoid a value. A write with unknown outcome that no call read can help:
    // it gives the register another value for a while.
    let spare = clusters.spare_writes(object, calls);
    let inserter = CasInserter::new(object, calls, order, spare).ok_or(NoOrder::Undecided)?;
    inserter.insert_all(limiter)
}

/// Groups the calls by value, and links the clusters of cas into chains.
fn build_clusters(
    object: &Object,
    calls: &[Call],
    limiter: &mut Limiter<'_>,
) -> Result<ClusterSet, NoOrder> {
    // The calls must be sorted, because the reads of a value keep the order of the calls.
    if !calls.is_sorted_by_key(|call| call.invoked) {
        return Err(NoOrder::Undecided);
    }
    let mut clusters = ClusterSet::of_writes(object, calls, limiter).ok_or(NoOrder::Undecided)?;

    // The later steps add zones, placements and finally an order.
    let later_bytes = clusters.list.len() * ZONE_BYTES + calls.len() * size_of::<u32>();
    if !limiter.reserve(clusters.bytes() + later_bytes) {
        return Err(NoOrder::Undecided);
    }

    clusters.add_reads(object, calls, limiter)?;
    clusters.link_cas()?;
    Ok(clusters)
}

#[inline]
fn count_move(limiter: &mut Limiter<'_>) -> Result<(), NoOrder> {
    // The memory was reserved in advance, so report none here.
    if !limiter.allows(|| 0) {
        return Err(NoOrder::Undecided);
    }
    Ok(())
}

impl ClusterSet {
    /// Returns the zones of all chains that must be in the order.
    fn zones(&self, limiter: &mut Limiter<'_>) -> Result<Zones, NoOrder> {
        let mut forward = Vec::new();
        let mut backward = Vec::new();
        let mut chained = 0;
        for (chain, cluster) in (0..).zip(&self.list) {
            // A chain starts at a needed cluster without a parent.
            if !cluster.needed || cluster.has_parent() {
                continue;
            }
            count_move(limiter)?;

            let CasChain {
                first_completion,
                last_invocation,
                length,
            } = self.chain(chain).ok_or(NoOrder::Refuted(None))?;
            chained += length;
            let zone = Zone {
                from: first_completion.min(last_invocation),
                until: first_completion.max(last_invocation),
                chain,
            };
            if first_completion < last_invocation {
                forward.push(zone);
            } else {
                backward.push(zone);
            }
        }

        // Needed clusters that belong to no chain must form a cycle of cas operations.
        if chained < self.list.iter().filter(|cluster| cluster.needed).count() {
            return Err(NoOrder::Refuted(None));
        }

        forward.sort_unstable();
        Ok(Zones { forward, backward })
    }

    /// Gives each chain a moment at which no other chain holds the register. The result is sorted
    /// by time.
    fn place_chains(
        &self,
        Zones { forward, backward }: Zones,
        calls: &[Call],
        limiter: &mut Limiter<'_>,
    ) -> Result<Vec<Placement>, NoOrder> {
        // Two forward zones must not overlap.
        if let Some(pair) = forward.windows(2).find(|pair| pair[1].from < pair[0].until) {
            return Err(self.refuted_by(calls, [pair[0].chain, pair[1].chain]));
        }

        // A backward zone takes its first moment that is not within a forward one.
        let mut placements = Vec::with_capacity(self.list.len());
        for Zone { from, until, chain } in backward {
            count_move(limiter)?;
            let earlier = &forward[..forward.partition_point(|zone| zone.from < from)];
            let moment = match earlier.last().filter(|zone| from < zone.until) {
                None => from,
                Some(around) if around.until <= until => around.until,
                Some(around) => return Err(self.refuted_by(calls, [around.chain, chain])),
            };
            placements.push(Placement {
                moment,
                is_forward: false,
                chain,
            });
        }

        placements.extend(forward.iter().map(|zone| Placement {
            moment: zone.from,
            is_forward: true,
            chain: zone.chain,
        }));
        placements.sort_unstable();
        Ok(placements)
    }

    /// Returns the chain that begins with the cluster `first`, or `None` if one of its clusters
    /// has a call that completed before a call of an earlier cluster began.
    fn chain(&self, first: u32) -> Option<CasChain> {
        let mut chain = CasChain {
            first_completion: NO_END,
            last_invocation: BEGINNING,
            length: 0,
        };
        for cluster in self.chain_clusters(first) {
            if cluster.first_completion < chain.last_invocation {
                return None;
            }
            chain.first_completion = chain.first_completion.min(cluster.first_completion);
            chain.last_invocation = chain.last_invocation.max(cluster.last_invocation);
            chain.length += 1;
        }
        Some(chain)
    }

    /// Builds the refutation for two chains whose zones exclude each other. The calls that bound
    /// these zones prove it, once the last of them has completed. So that call is blamed.
    fn refuted_by(&self, calls: &[Call], chains: [u32; 2]) -> NoOrder {
        let mut blamed = 0;
        let mut blamed_completion = 0;
        for number in chains {
            // For a chain of several clusters, it is unknown when it became impossible, so blame no
            // call.
            let Some(chain) = self.chain(number).filter(|chain| chain.length == 1) else {
                return NoOrder::Refuted(None);
            };

            for call in self.chain_calls(number) {
                if let Some(it) = calls.get(call as usize)
                    && chain.is_bounded_by(it)
                    && it.completed >= blamed_completion
                {
                    blamed = call;
                    blamed_completion = it.completed;
                }
            }
        }
        NoOrder::Refuted(Some(blamed))
    }

    fn order(&self, placements: &[Placement]) -> Vec<u32> {
        let mut order = Vec::with_capacity(self.call_count());
        for placement in placements {
            order.extend(self.chain_calls(placement.chain));
        }
        order
    }
}
