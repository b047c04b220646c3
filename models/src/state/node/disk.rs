//! A node's disk: the writes that reach it, crashes, and the recovery from it.
//!
//! A *persist* is a request to write records. It is *outstanding* until they are durable. A crash
//! keeps some of the oldest outstanding persists, and loses the others. The recovery follows in the
//! same step, because a node that is down looks like one that receives nothing.

use tribunal_machine::assumptions::Assumptions;
use tribunal_machine::sorted::Set;
use tribunal_machine::{Clock, Context, Machine, Outputs};

use super::choices::{UndecidedCall, with_choices};
use super::stepper::NodeStepper;
use super::{Host, Node, NodeEffects, OUTPUTS_MAX};
use crate::state::encoding::{Encoded, read_back};
use crate::state::shared::Shared;

/// The state of the disk after a crash.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Disk {
    Intact,
    /// The data outside the node's write-ahead log is damaged.
    Damaged,
}

/// Returns the disk, for one change.
///
/// One step can change the disk several times, and observers must see each state in between. So if
/// the step `wrote` before, the present state joins `intermediate_disks` first.
fn change_disk<'a, M: Machine>(
    durable: &'a mut Shared<M::Durable>,
    wrote: &mut bool,
    intermediate_disks: &mut Vec<Shared<M::Durable>>,
) -> &'a mut M::Durable {
    if std::mem::replace(wrote, true) {
        intermediate_disks.push(durable.clone());
    }
    durable.make_mut()
}

/// Applies each persist as one `change_disk`.
fn apply_persists<M: Machine>(
    persists: &[Vec<M::Record>],
    durable: &mut Shared<M::Durable>,
    wrote: &mut bool,
    intermediate_disks: &mut Vec<Shared<M::Durable>>,
) {
    for records in persists {
        let next = change_disk::<M>(durable, wrote, intermediate_disks);
        for record in records {
            M::apply(next, record);
        }
    }
}

impl<M: Machine> Node<M> {
    /// Makes the oldest `count` outstanding persists durable.
    pub(super) fn make_durable(&mut self, count: usize, effects: &mut NodeEffects<M>) {
        let (wrote, disks) = (&mut effects.wrote, &mut effects.intermediate_disks);
        apply_persists::<M>(&self.outstanding[..count], &mut self.durable, wrote, disks);
        self.outstanding.drain(..count);
        // Even a `count` of 0 is reported as a write.
        effects.wrote = true;
    }

    /// Crashes and recovers the node. The oldest `kept` outstanding persists survive.
    pub(super) fn crash(
        &mut self,
        kept: usize,
        disk: Disk,
        host: Host<'_, M>,
        effects: &mut NodeEffects<M>,
    ) {
        let mut durable = self.durable.clone();
        let (mut wrote, mut disks) = (false, Vec::new());
        apply_persists::<M>(
            &self.outstanding[..kept],
            &mut durable,
            &mut wrote,
            &mut disks,
        );
        // If there is nothing to damage, the whole crash has no effect.
        if disk == Disk::Damaged
            && !M::damage(change_disk::<M>(&mut durable, &mut wrote, &mut disks))
        {
            return;
        }

        // A server may recover from a checkpoint, so the durable state is encoded and decoded.
        let decoded = read_back(M::NAME, Encoded::Disk, &*durable);
        // `decoded` is `None` if the round trip gave an equal value. Otherwise the round trip has
        // changed the disk.
        effects.wrote = wrote || decoded.is_some();
        let durable = decoded.map_or(durable, Shared::from);
        effects.intermediate_disks.append(&mut disks);
        *self = Self::recovered(durable, self.clock, Vec::new(), host, effects);
        // With other links, the flag stays false, so that it does not tell equal states apart.
        self.has_crashed = Assumptions::of::<M>().links.are_reliable();
    }

    /// Crashes the node, and starts it again with an empty disk.
    pub(super) fn lose_folder(&mut self, host: Host<'_, M>, effects: &mut NodeEffects<M>) {
        self.durable = M::Durable::default().into();
        self.crash(0, Disk::Intact, host, effects);
        effects.wrote = true;
    }

    /// Builds a node by recovering from `durable`. The recovery may make nondeterministic choices,
    /// and `chosen_cases` holds the answers to the first of them.
    pub(super) fn recovered(
        durable: Shared<M::Durable>,
        clock: Clock,
        chosen_cases: Vec<u8>,
        host: Host<'_, M>,
        effects: &mut NodeEffects<M>,
    ) -> Self {
        let mut outputs = Outputs::limited_to(OUTPUTS_MAX);
        let config = host.config;
        let recover = || M::recover(Context { config, clock }, &durable, &mut outputs);
        let (machine, open) = with_choices::<M, _>(chosen_cases, recover);

        let mut node = Node {
            machine,
            durable,
            outstanding: Vec::new(),
            held: Vec::new(),
            timers: Set::default(),
            clock,
            undecided: None,
            has_crashed: false,
        };
        if let Some(choice) = open {
            // The recovery will run again once the choice is made, so its outputs are dropped.
            let input = None;
            node.undecided = Some(Box::new(UndecidedCall { input, choice }));
            return node;
        }

        if let Some(changes) = &mut effects.machine_changes {
            changes.push((None, node.machine.clone()));
        }
        NodeStepper::new(&mut node, None, host, effects).handle_outputs(outputs.take());
        node
    }
}
