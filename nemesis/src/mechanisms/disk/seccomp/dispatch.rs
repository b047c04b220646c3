//! Replies to the system calls of a node that seccomp has intercepted. The kernel sends a *notice*
//! of each call, and the calling thread waits for the reply. A call passes two stages:
//!
//! 1. `decide` asks the `FaultyDisk` whether the call continues, fails or hangs.
//! 2. `record_and_reply` shows the call to the *recorder*, if the disk has one. The recorder tracks
//!    the node's changes to its files, to work out which disks a crash can leave.
//!
//! One thread receives all notices of a node, so it must never block. A call that has to wait moves
//! to a thread of its own. There are three such waits:
//!
//! | stage | the call waits |
//! |---|---|
//! | 1 | until a fault is in place, if the call is that fault's trigger point (`Held`) |
//! | 1 | for its delay, if a fault has made the disk slow (`Late`) |
//! | 2 | for as long as a real disk would take, if it is a sync under `tribunal crashes` |

use std::collections::BTreeMap;
use std::thread::{self, Scope};

use nix::libc::{self, seccomp_notif};
use parking_lot::Mutex;

use super::recorded::NodeCall;
use super::system_call::SystemCall;
use super::{NotifyFd, SeccompServer};
use crate::disk::calls::FileCall;
use crate::disk::{CallReply, FaultyDisk, WaitCause};

/// Serves the intercepted calls of one node.
struct Dispatcher<'a> {
    /// The descriptor on which the notices arrive, and the replies leave.
    listener: NotifyFd,
    disk: &'a FaultyDisk,
    /// The replies that did not reach their threads, by thread id. Before Linux 5.19, a signal ends
    /// a thread's wait for the reply, and the thread then repeats its call. If the recorder has
    /// already performed that call, it must not take effect twice. So the repeat gets the reply
    /// from here.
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
                .for_each_notice(|notice| dispatcher.decide(notice, threads));
        });
    }
}

impl Dispatcher<'_> {
    /// Lets the faults decide on a call, and passes it on. A call that must wait gets a thread of
    /// its own.
    fn decide<'s>(&'s self, notice: seccomp_notif, threads: &'s Scope<'s, '_>) {
        let (call, disk) = (SystemCall::of(&notice), self.disk);
        if let Some(reply) = self.take_missed_reply(call) {
            return self.reply(&notice, reply);
        }
        // Writes through io_uring or Linux AIO cannot be intercepted, so the disk may refuse to set
        // them up. A ring is *optional* if the process has loaded libuv, which then uses plain
        // calls. Any other program may not start after a refusal, which the disk takes into
        // account.
        if [libc::SYS_io_uring_setup, libc::SYS_io_setup].contains(&call.number) {
            return self.reply(&notice, disk.answer_async_setup(call.opens_optional_ring()));
        }
        // Skip the decoding unless a fault selects calls, or the disk counts them.
        if !disk.needs_decoding() {
            return self.record_and_reply(notice, CallReply::Continue, threads);
        }

        let file_call = call.decode(&disk.data);
        // A creation, rename or deletion can be a trigger point, but never fails or comes late.
        // `answer` decides on syncs, writes and reads.
        let decision = match (call.decode_name_change(), file_call) {
            (Some(change), _) if disk.count_and_hold(&change) => CallReply::Wait(WaitCause::Held),
            (_, FileCall::Other) => CallReply::Continue,
            _ => disk.answer(file_call),
        };
        if let CallReply::Wait(cause) = decision {
            threads.spawn(move || {
                self.record_and_reply(notice, disk.answer_after_wait(file_call, cause), threads)
            });
        } else {
            self.record_and_reply(notice, decision, threads);
        }
    }

    /// Records the call as the faults have decided it, and sends the reply.
    fn record_and_reply<'s>(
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

        let mut recorded_call = NodeCall::new(call, recorded.node, recorder);
        let reply = match call.sync_scope() {
            None => record_other_than_sync(&mut recorded_call, decision),
            Some(scope) if decision == CallReply::Continue => {
                // The sync either continues to the kernel, or gets a faked success to save time.
                let reply = recorded_call.reply_to_sync(&scope, recorder);
                if let Some(slow_sync) = recorded_call.record_sync(scope) {
                    threads.spawn(move || {
                        slow_sync.finish_later(recorder, recorded.node);
                        self.reply(&notice, reply);
                    });
                    // Only appends and undo logs need `end`, and an undo log delays no sync.
                    return;
                }
                reply
            }
            Some(scope) => {
                // A sync that hangs has no effect. One that fails makes Linux drop dirty pages.
                if matches!(decision, CallReply::Fail(_)) {
                    recorded_call.record_failed_sync(&scope);
                }
                decision
            }
        };
        self.reply(&notice, reply);
        // Do the work that need not delay the reply, and unlock the recording.
        recorded_call.end();
    }

    /// Sends a reply. If the thread misses a `Return`, which is the result of a call that the
    /// harness has performed, keeps it for the repeat of the call.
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
        let thread_id = call.thread;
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

/// Records a call that is no sync, as the faults have decided it, and returns its reply.
fn record_other_than_sync(call: &mut NodeCall<'_>, decision: CallReply) -> CallReply {
    match decision {
        // The recorder needs the call's result, which seccomp does not show. So it performs writes,
        // renames and the like itself, and their result becomes the reply.
        CallReply::Continue => call.record(),
        // The call gets no reply, because the power fails during it. So a write may be torn.
        CallReply::Hang => {
            call.record_torn_write();
            decision
        }
        // A call that a fault fails has changed nothing.
        _ => decision,
    }
}
