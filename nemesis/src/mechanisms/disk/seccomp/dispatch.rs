//! Routes each intercepted call. Faults decide on the call first, and the recorder gets the calls
//! that they let pass. The *recorder* tracks the node's changes to its files, to work out which
//! disks a crash can leave.
//!
//! One thread receives all calls of a node, as seccomp *notices*, and must not wait for a fault. So
//! a decision has up to two phases. `CallPhase::First` returns at once. If it says `Wait`, the call
//! moves to a thread of its own for the second phase: `Held` until the fault whose trigger point it
//! is has been installed, or `Late` for a slow disk.

use std::collections::BTreeMap;
use std::thread::{self, Scope};

use nix::libc::{self, seccomp_notif};
use parking_lot::Mutex;

use super::recorded::NodeCall;
use super::system_call::SystemCall;
use super::{NotifyFd, SeccompServer};
use crate::disk::calls::FileCall;
use crate::disk::{CallPhase, CallReply, FaultyDisk};

/// Serves the intercepted calls of one node.
struct Dispatcher<'a> {
    listener: NotifyFd,
    disk: &'a FaultyDisk,
    /// The replies that did not reach their threads, by thread id, for calls that the harness has
    /// performed. Before Linux 5.19, a signal ends the wait, and the thread repeats its call, which
    /// must not take effect twice.
    missed_replies: Mutex<BTreeMap<u32, (SystemCall, CallReply)>>,
}

impl SeccompServer {
    /// Replies to calls until no process with the filter is left. Returns at once if the child
    /// never sent a listener.
    pub fn serve(self, disk: &FaultyDisk) {
        let Ok(listener) = self.listener() else {
            return;
        };
        let dispatcher = Dispatcher {
            listener,
            disk,
            missed_replies: Mutex::default(),
        };
        thread::scope(|threads| {
            dispatcher
                .listener
                .for_each_notice(|notice| dispatcher.take(notice, threads));
        });
    }
}

impl Dispatcher<'_> {
    /// Handles one notice. A call that must wait gets a thread of its own.
    fn take<'s>(&'s self, notice: seccomp_notif, threads: &'s Scope<'s, '_>) {
        let (call, disk) = (SystemCall::of(&notice), self.disk);
        if let Some(reply) = self.take_missed_reply(call) {
            return self.reply(&notice, reply);
        }
        // Writes through io_uring or Linux AIO cannot be intercepted, so the disk may refuse to set
        // them up. A ring is optional if the program is known to work without it.
        if [libc::SYS_io_uring_setup, libc::SYS_io_setup].contains(&call.number) {
            return self.reply(&notice, disk.answer_async_setup(call.opens_optional_ring()));
        }
        // Skip the decoding unless a fault selects calls, or the disk counts them.
        if !disk.needs_decoding() {
            return self.finish(notice, CallReply::Continue, threads);
        }

        let kind = call.decode(&disk.data);
        // A creation, rename or deletion can be a trigger point, but never fails or is delayed, so
        // it has its own check. `answer` decides on syncs, writes and reads.
        let decision = match (call.decode_name_change(), kind) {
            (Some(change), _) if disk.count_and_hold(&change) => CallReply::Wait(CallPhase::Held),
            (_, FileCall::Other) => CallReply::Continue,
            _ => disk.answer(kind, CallPhase::First),
        };
        if let CallReply::Wait(phase) = decision {
            // In this phase, `answer` blocks until the wait is over, and then gives the final
            // decision.
            threads.spawn(move || self.finish(notice, disk.answer(kind, phase), threads));
        } else {
            self.finish(notice, decision, threads);
        }
    }

    /// Records the call as the faults have decided it, and sends the reply.
    fn finish<'s>(
        &'s self,
        notice: seccomp_notif,
        decision: CallReply,
        threads: &'s Scope<'s, '_>,
    ) {
        let Some(recorded) = &self.disk.recorded else {
            return self.reply(&notice, decision);
        };
        let (call, recorder) = (SystemCall::of(&notice), &*recorded.recorder);
        // Such a write changes no file, so there is nothing to record.
        if call.writes_to_socket_or_pipe() {
            return self.reply(&notice, decision);
        }

        let mut current = NodeCall::new(call, recorded.node, recorder);
        let reply = match (decision, call.sync_scope()) {
            // seccomp does not show the result of a call. So the recorder performs writes, renames
            // and the like itself, and their result becomes the reply.
            (CallReply::Continue, None) => current.record().unwrap_or(decision),
            (CallReply::Continue, Some(scope)) => {
                let reply = current.reply_to_sync(&scope, recorder);
                // A delayed sync waits in its own thread, so that other calls can go on.
                if let Some(slow) = current.record_sync(scope) {
                    threads.spawn(move || {
                        slow.finish_later(recorder, recorded.node);
                        self.reply(&notice, reply);
                    });
                    return;
                }
                reply
            }
            (CallReply::Fail(_), Some(scope)) => {
                current.record_failed_sync(&scope);
                decision
            }
            // The power fails at this call, so a write may be torn.
            (CallReply::Hang, None) => {
                current.record_torn_write();
                decision
            }
            _ => decision,
        };
        self.reply(&notice, reply);
        current.end();
    }

    fn reply(&self, notice: &seccomp_notif, reply: CallReply) {
        let is_received = self.listener.respond(notice, reply);
        if !is_received && matches!(reply, CallReply::Return(_)) {
            let missed = (SystemCall::of(notice), reply);
            let thread_id = notice.pid;
            self.missed_replies.lock().insert(thread_id, missed);
        }
    }

    /// Returns the missed reply if `call` repeats a call that was already performed. Ignores writes
    /// to pipes and sockets, which the signal's handler may make before the call is repeated.
    fn take_missed_reply(&self, call: SystemCall) -> Option<CallReply> {
        let mut missed = self.missed_replies.lock();
        let thread_id = call.process;
        if !missed.contains_key(&thread_id) || call.writes_to_socket_or_pipe() {
            return None;
        }
        let (earlier, reply) = missed.remove(&thread_id)?;
        // Registers that a call does not use may differ, so compare only the first three arguments.
        let is_repeated =
            earlier.number == call.number && earlier.arguments[..3] == call.arguments[..3];
        is_repeated.then_some(reply)
    }
}
