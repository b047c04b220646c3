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
//! order within a chain is fixed: no cluster may end before an earlier one of the chain begins.
//!
//! Calls that avoid a value, like a failed cas, are left out at first: if the others have no order,
//! the history has none. Otherwise, [`super::failed_cas`] inserts them into the order.
//!
//! Only a refutation has to trust this file, because an order is verified by a replay.

use std::iter::successors;

use super::failed_cas::CasInserter;
use crate::heap_size;
use crate::linearizability::calls::object::{Call, NEVER, Object, StateId};
use crate::linearizability::limiter::Limiter;
use crate::specification::Effect;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ZoneResult {
    /// There is no order. Contains the last call to complete among those that prove it, if that is
    /// known.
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

/// A position in time. The initial value is written at `BEGINNING`, before all events.
type Tick = i64;

const BEGINNING: Tick = -1;
const NO_END: Tick = i64::MAX;

/// The size in bytes of a cluster in the lists of zones and placements.
const ZONE_BYTES: usize = size_of::<Zone>() + size_of::<Placement>();

/// The marker for no call, or no cluster. It takes half the space of an `Option`.
const NONE: u32 = u32::MAX;

/// A write or a cas, with its reads.
#[derive(Clone, Copy)]
struct ValueCluster {
    /// The call that wrote the value; `NONE` for the initial value.
    write: u32,
    /// The cluster that a cas replaces; `NONE` for a write.
    parent: u32,
    /// The cluster of the cas that replaces this one.
    child: u32,
    /// The invocation of the write.
    begun: Tick,
    /// The earliest completion in the cluster. In a forward zone, it comes before `start`.
    finish: Tick,
    /// The latest invocation in the cluster.
    start: Tick,
    /// The first and last of the cluster's reads, which `ClusterSet::next` links in order.
    first: u32,
    last: u32,
    /// True if the cluster must be in the order: its write completed, or was read.
    needed: bool,
}

/// The clusters of all values of one register.
#[derive(Default)]
struct ClusterSet {
    list: Vec<ValueCluster>,
    /// The cluster of each state.
    places: Vec<u32>,
    /// For each read, the next read of the same cluster.
    next: Vec<u32>,
    /// The cluster of each cas, with its expected value.
    cas: Vec<(u32, StateId)>,
    /// True if some call avoids a value.
    avoids: bool,
}

/// A chain of clusters, with their common zone.
struct CasChain {
    finish: Tick,
    start: Tick,
    length: usize,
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
    /// Returns the writes that need not have taken effect, in order of invocation.
    fn spare_writes(&self, object: &Object, calls: &[Call]) -> Vec<u32> {
        let spare = |it: &&ValueCluster| !it.needed && it.write != NONE;
        let writes = self.list.iter().filter(spare).map(|it| it.write);
        let effect = |call: u32| object.effect(calls[call as usize].class);
        let is_write = |&call: &u32| matches!(effect(call), Effect::Replace(_));
        writes.filter(is_write).collect()
    }

    /// Builds the clusters with only their writes. Returns `None` for repeated values or
    /// unsupported operations.
    fn of_writes(object: &Object, calls: &[Call], limiter: &mut Limiter<'_>) -> Option<Self> {
        if !limiter.reserve(calls.len() * size_of::<u32>()) {
            return None;
        }

        let mut clusters = ClusterSet {
            next: vec![NONE; calls.len()],
            ..ClusterSet::default()
        };
        // The initial value needs a zone only if a read or a cas sees it, which marks it as needed
        // later.
        clusters.add(object.initial, NONE, BEGINNING, BEGINNING, false);

        for (number, call) in (0..).zip(calls) {
            if !limiter.allows(|| clusters.bytes()) {
                return None;
            }
            match object.effect(call.class) {
                Effect::Observe(Some(_)) => {}
                Effect::Avoid(_) => clusters.avoids = true,
                Effect::Observe(None) if call.is_unknown() => {}
                Effect::Replace(value) => {
                    if !clusters.add_write(value, number, call) {
                        return None;
                    }
                }
                Effect::Change { from, to } => {
                    clusters.cas.push((clusters.list.len() as u32, from));
                    if from == to || !clusters.add_write(to, number, call) {
                        return None;
                    }
                }
                Effect::Observe(None) | Effect::Total | Effect::Other => return None,
            }
        }
        Some(clusters)
    }

    /// Adds the cluster of a write or a cas. Returns whether its value is new.
    fn add_write(&mut self, value: StateId, number: u32, call: &Call) -> bool {
        let begun = Tick::from(call.invoked);
        let (finish, needed) = match call.completed {
            NEVER => (NO_END, false),
            completed => (Tick::from(completed), true),
        };
        self.add(value, number, begun, finish, needed)
    }

    /// Adds a cluster. Returns whether its value is new.
    fn add(&mut self, value: StateId, write: u32, begun: Tick, finish: Tick, needed: bool) -> bool {
        let number = self.list.len() as u32;
        self.list.push(ValueCluster {
            write,
            parent: NONE,
            child: NONE,
            begun,
            finish,
            start: begun,
            first: NONE,
            last: NONE,
            needed,
        });

        let value = value as usize;
        if self.places.len() <= value {
            self.places.resize(value + 1, NONE);
        }
        std::mem::replace(&mut self.places[value], number) == NONE
    }

    fn bytes(&self) -> usize {
        heap_size::list(&self.list) + heap_size::list(&self.places) + heap_size::list(&self.cas)
    }

    /// Returns the cluster of a value, or `NONE` if no call writes it.
    fn cluster_of(&self, value: StateId) -> u32 {
        self.places.get(value as usize).copied().unwrap_or(NONE)
    }

    /// Adds each read to the cluster of its value.
    fn add_reads(
        &mut self,
        object: &Object,
        calls: &[Call],
        limiter: &mut Limiter<'_>,
    ) -> Result<(), NoOrder> {
        for (number, call) in (0..).zip(calls) {
            count_move(limiter)?;
            let Effect::Observe(Some(value)) = object.effect(call.class) else {
                continue;
            };

            // A read needs a write that began before the read ended.
            let completed = Tick::from(call.completed);
            let place = self.cluster_of(value);
            let cluster = match self.list.get_mut(place as usize) {
                Some(cluster) if cluster.begun <= completed => cluster,
                _ => return Err(NoOrder::Refuted(Some(number))),
            };

            cluster.finish = cluster.finish.min(completed);
            cluster.start = cluster.start.max(call.invoked.into());
            cluster.needed = true;

            match cluster.last {
                NONE => cluster.first = number,
                last => self.next[last as usize] = number,
            }
            cluster.last = number;
        }
        Ok(())
    }

    /// Links the cluster of each cas that took effect to the cluster that it replaces.
    fn link_cas(&mut self) -> Result<(), NoOrder> {
        let cas = std::mem::take(&mut self.cas);
        for &(number, expected) in &cas {
            self.list[number as usize].parent = self.cluster_of(expected);
        }
        for &(number, _) in &cas {
            self.require_ancestors(number);
        }

        for &(number, _) in &cas {
            let ValueCluster { needed, parent, .. } = self.list[number as usize];
            if !needed {
                continue;
            }

            // The expected value must have been written, and only one cas can replace it.
            match self.list.get_mut(parent as usize) {
                Some(parent) if parent.child == NONE => parent.child = number,
                _ => return Err(NoOrder::Refuted(None)),
            }
        }
        Ok(())
    }

    /// Marks the ancestors of a needed cluster as needed. If a cas took effect, so did the write or
    /// the cas of the value that it expected.
    fn require_ancestors(&mut self, mut number: u32) {
        while self.list[number as usize].needed {
            let parent = self.list[number as usize].parent;
            match self.list.get_mut(parent as usize) {
                Some(parent) if !parent.needed => parent.needed = true,
                _ => break,
            }
            number = parent;
        }
    }

    /// Returns the zones of all chains that must be in the order.
    fn zones(&self, limiter: &mut Limiter<'_>) -> Result<Zones, NoOrder> {
        let mut forward = Vec::new();
        let mut backward = Vec::new();
        let mut chained = 0;
        for (chain, cluster) in (0..).zip(&self.list) {
            // A chain starts at a needed cluster without a parent.
            if !cluster.needed || cluster.parent != NONE {
                continue;
            }
            count_move(limiter)?;

            let CasChain {
                finish,
                start,
                length,
            } = self.chain(chain).ok_or(NoOrder::Refuted(None))?;
            chained += length;
            let zone = Zone {
                from: finish.min(start),
                until: finish.max(start),
                chain,
            };
            if finish < start {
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
    /// ends before an earlier one begins.
    fn chain(&self, first: u32) -> Option<CasChain> {
        let mut chain = CasChain {
            finish: NO_END,
            start: BEGINNING,
            length: 0,
        };
        let mut next = first;
        while let Some(cluster) = self.list.get(next as usize) {
            if cluster.finish < chain.start {
                return None;
            }
            chain.finish = chain.finish.min(cluster.finish);
            chain.start = chain.start.max(cluster.start);
            chain.length += 1;
            next = cluster.child;
        }
        Some(chain)
    }

    /// Builds the refutation for two chains whose zones exclude each other. It blames the last to
    /// complete of the calls that bound these zones.
    fn refuted_by(&self, calls: &[Call], chains: [u32; 2]) -> NoOrder {
        // `last` is the latest completion so far, and `shows` is the call that has it.
        let mut last = 0;
        let mut shows = 0;
        for number in chains {
            // For a chain of several clusters, it is unknown when it became impossible, so blame no
            // call.
            let Some(chain) = self.chain(number).filter(|chain| chain.length == 1) else {
                return NoOrder::Refuted(None);
            };

            let bounds = |it: &&Call| {
                let (begun, ended) = (Tick::from(it.invoked), Tick::from(it.completed));
                !it.is_unknown() && (chain.start == begun || chain.finish == ended)
            };
            for call in self.chain_calls(number) {
                if let Some(it) = calls.get(call as usize).filter(bounds)
                    && it.completed >= last
                {
                    (last, shows) = (it.completed, call);
                }
            }
        }
        NoOrder::Refuted(Some(shows))
    }

    /// Returns the calls of a chain in order: each write or cas, followed by its reads.
    fn chain_calls(&self, first: u32) -> impl Iterator<Item = u32> {
        let cluster = move |number: u32| self.list.get(number as usize);
        let clusters = successors(cluster(first), move |it| cluster(it.child));
        clusters.flat_map(move |it| {
            let write = (it.write != NONE).then_some(it.write);
            let read = |read: u32| (read != NONE).then_some(read);
            let reads = successors(read(it.first), move |&it| read(self.next[it as usize]));
            write.into_iter().chain(reads)
        })
    }

    fn order(&self, placements: &[Placement]) -> Vec<u32> {
        let mut order = Vec::with_capacity(self.next.len());
        for placement in placements {
            order.extend(self.chain_calls(placement.chain));
        }
        order
    }
}
