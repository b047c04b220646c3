//! Shows the calls of a node on its files to the model of its disk, and stalls one of them on
//! request. The model is that of `run` ([`FaultyDisk`]). It lives in the supervisor, which has
//! stopped the call anyway.

use std::io;

use nix::libc::{
    SYS_fdatasync, SYS_fsync, SYS_pwrite64, SYS_pwritev, SYS_pwritev2, SYS_write, SYS_writev, c_int,
};

use super::descriptors::Descriptor;
use super::state::{Resume, State, Supervisor};
use super::turn::{CONTINUE, Step};
use super::waits::{Condition, Wait};
use crate::disk::crash::{DiskLoss, LossExtent};
use crate::disk::traced::{self, Change, TracedCall};
use crate::disk::{CallReply, FaultyDisk};
use crate::rng::{FaultRng, stream};
use crate::virtual_time::tracee::{Call, Stop, Tracee};
use crate::virtual_time::{Stall, VirtualDisk};
use crate::vocabulary::Node;

pub struct NodeDisk {
    model: FaultyDisk,
    /// The stall that the node has not reached yet.
    stall: Option<Stall>,
    /// Chooses the changes that a power failure loses.
    rng: FaultRng,
}

impl NodeDisk {
    pub fn new(disk: VirtualDisk, seed: u64, node: Node) -> NodeDisk {
        NodeDisk {
            model: traced::model_of(disk.data, disk.may_lose_power),
            stall: None,
            rng: FaultRng(stream(seed, &format!("disk {node}"))),
        }
    }

    /// Returns whether the node's own filter lets writes pass that may have to hang.
    pub fn needs_writes(&self) -> bool {
        self.stall.is_some() && !traced::is_recorded(&self.model)
    }

    pub fn note_restart(&mut self) {
        self.stall = None;
        self.model.note_restart();
    }

    pub fn lose_power(&mut self) -> io::Result<DiskLoss> {
        // Losing everything shows a missing sync most surely, and losing a part shows the rest.
        let extent = self.rng.one_of(&[LossExtent::All, LossExtent::Drawn]);
        self.model.lose_power(extent, &mut self.rng)
    }

    /// Counts a call towards the stall, and returns whether it is the one to hang.
    fn reaches_stall(&mut self, call: TracedCall) -> bool {
        let Some(stall) = &mut self.stall else {
            return false;
        };
        match call.change_within(&self.model) {
            Some(Change::Name) => stall.awaits_name_change = false,
            Some(Change::Content) if !stall.awaits_name_change => {}
            _ => return false,
        }

        match stall.passing_calls.checked_sub(1) {
            Some(calls) => stall.passing_calls = calls,
            None => self.stall = None,
        }
        self.stall.is_none()
    }
}

fn traced(id: Tracee, call: Call) -> TracedCall {
    TracedCall::new(id.0, call.number(), call.arguments())
}

impl Supervisor {
    /// Handles a call that the filter of a node's disk has stopped.
    pub fn handle_disk_call(&mut self, id: Tracee, call: Call) -> Step {
        if self.is_idle_sync(id, call) {
            id.skip(call, 0);
            return CONTINUE;
        }
        let disk = self.group_of(id).disk.as_mut();
        let Some(disk) = disk.filter(|_| traced(id, call).may_change()) else {
            return CONTINUE;
        };
        if disk.reaches_stall(traced(id, call)) {
            self.has_new_stall = true;
            return Step::Leave(State::Parked(Wait::endless(call, Condition::Release)));
        }

        match traced(id, call).record(&disk.model) {
            CallReply::Return(result) => id.skip(call, result),
            CallReply::Fail(error) => id.skip(call, -i64::from(error)),
            // The model has the write already, so no other thread may run before it has happened.
            _ if self.thread(id).patience.is_used_up() && self.is_write_to_file(id, call) => {
                id.run_to_call_edge();
            }
            _ => {}
        }
        CONTINUE
    }

    /// Returns whether a call syncs a file, and neither a model nor a stall depends on that.
    fn is_idle_sync(&mut self, id: Tracee, call: Call) -> bool {
        let is_idle = |disk: &NodeDisk| disk.stall.is_none() && !traced::is_recorded(&disk.model);
        [SYS_fsync, SYS_fdatasync].contains(&call.number())
            && self.group_of(id).disk.as_ref().is_some_and(is_idle)
            && self.is_on_stored_file(id, call)
    }

    fn is_write_to_file(&mut self, id: Tracee, call: Call) -> bool {
        let writes = [
            SYS_write,
            SYS_writev,
            SYS_pwrite64,
            SYS_pwritev,
            SYS_pwritev2,
        ];
        writes.contains(&call.number()) && self.is_on_stored_file(id, call)
    }

    fn is_on_stored_file(&mut self, id: Tracee, call: Call) -> bool {
        let descriptor = self.descriptor(id, call.arguments()[0] as c_int);
        matches!(descriptor, Some(Descriptor::Stored))
    }

    /// Replaces the stall of a node, and lets a call that hangs in the former one continue.
    pub fn set_stall(&mut self, node: Node, stall: Option<Stall>) {
        if let Some(disk) = &mut self.group(node).disk {
            disk.stall = stall;
        }
        if let Some((id, _)) = self.find_stalled(node) {
            self.thread(id).state = State::Ready(Resume::AfterStop(Stop::Call, None));
        }
    }

    pub fn tear_stalled_write(&mut self, node: Node) {
        if let Some((id, call)) = self.find_stalled(node)
            && let Some(disk) = &self.group(node).disk
        {
            traced(id, call).record_as_torn(&disk.model);
        }
    }

    fn find_stalled(&self, node: Node) -> Option<(Tracee, Call)> {
        let mut threads = self.threads.iter().filter(|thread| thread.group == node);
        threads.find_map(|thread| {
            let wait = thread.parked()?;
            matches!(wait.condition, Condition::Release).then_some((thread.id, wait.call))
        })
    }
}
