//! Groups the calls on a register by value, if every value is written once. A write or a cas forms
//! a *cluster* with the reads of its value.
//!
//! A cas from `a` to `b` must directly follow the cluster of `a`, which is its *parent*. So
//! clusters form *chains*, which begin with a plain write or with the initial value. For example,
//! `write 1`, `read -> 1` and `cas 1 2` are a chain of two clusters.
//!
//! There are three steps: `of_writes`, `add_reads` and `link_cas`.

use std::iter::successors;

use super::{NoOrder, count_move};
use crate::heap_size;
use crate::linearizability::calls::object::{Call, NEVER, Object, StateId};
use crate::linearizability::limiter::Limiter;
use crate::specification::Effect;

/// A position in time. The initial value is written at `BEGINNING`, before all events.
pub(super) type Tick = i64;

pub(super) const BEGINNING: Tick = -1;
pub(super) const NO_END: Tick = i64::MAX;

/// The marker for no call, or no cluster. It takes half the space of an `Option`.
const NONE: u32 = u32::MAX;

/// A write or a cas, with its reads.
#[derive(Clone, Copy)]
pub(super) struct ValueCluster {
    /// The call that wrote the value; `NONE` for the initial value.
    write: u32,
    /// The cluster that a cas replaces. `NONE` for a plain write, and for a cas whose expected
    /// value was never written. `link_cas` refutes such a cas if it is needed.
    parent: u32,
    /// The cluster of the cas that replaces this one.
    child: u32,
    write_invoked: Tick,
    pub(super) first_completion: Tick,
    pub(super) last_invocation: Tick,
    /// The ends of the list of the cluster's reads, which `ClusterSet::next` links in order.
    first_read: u32,
    last_read: u32,
    /// True if the cluster must be in the order: its write completed, or was read.
    pub(super) needed: bool,
}

impl ValueCluster {
    pub(super) fn has_parent(&self) -> bool {
        self.parent != NONE
    }
}

/// The clusters of all values of one register.
#[derive(Default)]
pub(super) struct ClusterSet {
    pub(super) list: Vec<ValueCluster>,
    /// The cluster of each state.
    places: Vec<u32>,
    /// For each read, the next read of the same cluster.
    next: Vec<u32>,
    /// The cluster of each cas, with its expected value.
    cas: Vec<(u32, StateId)>,
    /// True if some call avoids a value.
    pub(super) avoids: bool,
}

impl ClusterSet {
    /// Returns the writes that need not have taken effect, in order of invocation.
    pub(super) fn spare_writes(&self, object: &Object, calls: &[Call]) -> Vec<u32> {
        let spare = |it: &&ValueCluster| !it.needed && it.write != NONE;
        let writes = self.list.iter().filter(spare).map(|it| it.write);
        let effect = |call: u32| object.effect(calls[call as usize].class);
        let is_write = |&call: &u32| matches!(effect(call), Effect::Replace(_));
        writes.filter(is_write).collect()
    }

    /// Builds the clusters with only their writes. Returns `None` for repeated values or
    /// unsupported operations.
    pub(super) fn of_writes(
        object: &Object,
        calls: &[Call],
        limiter: &mut Limiter<'_>,
    ) -> Option<Self> {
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
        let write_invoked = Tick::from(call.invoked);
        let (first_completion, needed) = match call.completed {
            NEVER => (NO_END, false),
            completed => (Tick::from(completed), true),
        };
        self.add(value, number, write_invoked, first_completion, needed)
    }

    /// Adds a cluster. Returns whether its value is new.
    fn add(
        &mut self,
        value: StateId,
        write: u32,
        write_invoked: Tick,
        first_completion: Tick,
        needed: bool,
    ) -> bool {
        let number = self.list.len() as u32;
        self.list.push(ValueCluster {
            write,
            parent: NONE,
            child: NONE,
            write_invoked,
            first_completion,
            last_invocation: write_invoked,
            first_read: NONE,
            last_read: NONE,
            needed,
        });

        let value = value as usize;
        if self.places.len() <= value {
            self.places.resize(value + 1, NONE);
        }
        std::mem::replace(&mut self.places[value], number) == NONE
    }

    pub(super) fn bytes(&self) -> usize {
        heap_size::list(&self.list) + heap_size::list(&self.places) + heap_size::list(&self.cas)
    }

    /// Returns the cluster of a value, or `NONE` if no call writes it.
    fn cluster_of(&self, value: StateId) -> u32 {
        self.places.get(value as usize).copied().unwrap_or(NONE)
    }

    /// Adds each read to the cluster of its value.
    pub(super) fn add_reads(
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
            let cluster = match self.cluster_mut(place) {
                Some(cluster) if cluster.write_invoked <= completed => cluster,
                _ => return Err(NoOrder::Refuted(Some(number))),
            };

            cluster.first_completion = cluster.first_completion.min(completed);
            cluster.last_invocation = cluster.last_invocation.max(call.invoked.into());
            cluster.needed = true;

            match std::mem::replace(&mut cluster.last_read, number) {
                NONE => cluster.first_read = number,
                previous => self.next[previous as usize] = number,
            }
        }
        Ok(())
    }

    /// Links the cluster of each cas that took effect to the cluster that it replaces.
    pub(super) fn link_cas(&mut self) -> Result<(), NoOrder> {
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
            match self.cluster_mut(parent) {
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
            match self.cluster_mut(parent) {
                Some(parent) if !parent.needed => parent.needed = true,
                _ => break,
            }
            number = parent;
        }
    }

    /// Returns a cluster, or `None` for `NONE`, which lies outside the list.
    fn cluster(&self, number: u32) -> Option<&ValueCluster> {
        self.list.get(number as usize)
    }

    fn cluster_mut(&mut self, number: u32) -> Option<&mut ValueCluster> {
        self.list.get_mut(number as usize)
    }

    pub(super) fn call_count(&self) -> usize {
        self.next.len()
    }

    /// Returns the clusters of the chain that begins with the cluster `first`.
    pub(super) fn chain_clusters(&self, first: u32) -> impl Iterator<Item = &ValueCluster> {
        successors(self.cluster(first), move |it| self.cluster(it.child))
    }

    /// Returns the calls of a chain in order: each write or cas, followed by its reads.
    pub(super) fn chain_calls(&self, first: u32) -> impl Iterator<Item = u32> {
        self.chain_clusters(first).flat_map(move |it| {
            let write = (it.write != NONE).then_some(it.write);
            let read = |read: u32| (read != NONE).then_some(read);
            let reads = successors(read(it.first_read), move |&it| read(self.next[it as usize]));
            write.into_iter().chain(reads)
        })
    }
}
