//! The calls that the filter stops, and the module that handles each.

// The names are those of `libc`.
#![allow(non_upper_case_globals)]

use nix::libc::*;

use super::file_times::STATS;
use super::state::{Disturbance, State, Supervisor};
use super::turn::{CONTINUE, Step};
use super::waits::{Condition, Timeout};
use crate::mechanisms::call_filter::{Uses, WatchedCall};
use crate::virtual_time::request::{ASK, AWAIT_REST};
use crate::virtual_time::tracee::{Call, Tracee};

/// The calls that are stopped whatever their arguments. The frequent ones come first.
#[rustfmt::skip]
const ALWAYS: &[c_long] = &[
    SYS_futex, SYS_nanosleep, SYS_clock_nanosleep, SYS_openat, SYS_open, SYS_close, SYS_sched_yield,
    ASK, AWAIT_REST,
    // Waits for descriptors.
    SYS_connect, SYS_ppoll, SYS_select, SYS_pselect6, SYS_epoll_pwait2,
    SYS_dup2, SYS_dup3, SYS_close_range, SYS_signalfd, SYS_signalfd4,
    // Waits that only the kernel can end.
    SYS_pause, SYS_rt_sigsuspend, SYS_rt_sigtimedwait, SYS_futex_waitv,
    SYS_semop, SYS_semtimedop, SYS_mq_timedsend, SYS_mq_timedreceive,
    // Clocks and luck.
    SYS_clock_gettime, SYS_gettimeofday, SYS_time, SYS_times, SYS_sysinfo,
    SYS_adjtimex, SYS_clock_adjtime, SYS_getrandom,
    // Timers.
    SYS_alarm, SYS_setitimer, SYS_getitimer, SYS_timerfd_settime, SYS_timerfd_gettime,
    SYS_timer_create, SYS_timer_settime, SYS_timer_gettime, SYS_timer_getoverrun, SYS_timer_delete,
    // Signals.
    SYS_kill, SYS_tkill, SYS_tgkill, SYS_rt_sigqueueinfo, SYS_rt_tgsigqueueinfo,
    SYS_pidfd_send_signal, SYS_exit_group,
    // Facilities without a virtual form.
    SYS_io_uring_setup, SYS_io_setup,
];

/// Returns the calls that the supervisor stops in every process.
pub fn watched_calls() -> Vec<WatchedCall> {
    let always = ALWAYS.iter().map(|number| WatchedCall(*number, Uses::All));
    // These calls do not wait with a timeout of zero, or with a certain flag.
    let unless_immediate = [
        WatchedCall(SYS_epoll_pwait, Uses::WithBits(3, !0)),
        WatchedCall(SYS_epoll_wait, Uses::WithBits(3, !0)),
        WatchedCall(SYS_poll, Uses::WithBits(2, !0)),
        WatchedCall(SYS_recvmmsg, Uses::WithoutBits(3, MSG_DONTWAIT)),
        WatchedCall(SYS_wait4, Uses::WithoutBits(2, WNOHANG)),
        WatchedCall(SYS_waitid, Uses::WithoutBits(3, WNOHANG)),
    ];
    // Other reads are stopped only once they have blocked. These would not survive that, or might
    // time out first.
    let of_reads = [
        WatchedCall(SYS_recvfrom, Uses::WithBits(3, MSG_WAITALL)),
        WatchedCall(SYS_recvmsg, Uses::WithBits(2, MSG_WAITALL)),
        WatchedCall(SYS_setsockopt, Uses::WithValue(2, SO_RCVTIMEO as u32)),
    ];
    let by_arguments = unless_immediate.into_iter().chain(of_reads);
    by_arguments.chain(always).collect()
}

impl Supervisor {
    /// Handles the call that a thread is about to make.
    pub fn handle_call(&mut self, id: Tracee) -> Step {
        let Some(call) = id.call() else {
            return CONTINUE;
        };
        if self.add_missing_filters(id, call) {
            return CONTINUE;
        }
        let [first, second, third, ..] = call.arguments();

        match call.number() {
            SYS_futex => self.handle_futex(id, call),
            SYS_nanosleep | SYS_clock_nanosleep => self.sleep(id, call),
            SYS_sched_yield => {
                id.skip(call, 0);
                let delay = self.thread(id).patience.delay_for_yield();
                Step::Leave(State::Delayed(self.now + delay))
            }
            ASK => self.handle_request(id, call),
            AWAIT_REST => self.await_rest(id, call),

            SYS_read | SYS_readv | SYS_recvfrom | SYS_recvmsg | SYS_recvmmsg | SYS_accept
            | SYS_accept4 => self.handle_read(id, call),
            // Every later node would inherit a filter of the harness, whose timeouts are long.
            SYS_setsockopt if self.is_harness(id) => CONTINUE,
            SYS_setsockopt => self.stop_all_reads(id, call),
            SYS_open | SYS_openat => self.handle_open(id, call),
            SYS_connect => self.handle_connect(id, call),
            SYS_poll | SYS_ppoll | SYS_select | SYS_pselect6 | SYS_epoll_wait | SYS_epoll_pwait
            | SYS_epoll_pwait2 => self.handle_poll(id, call),
            SYS_close => self.handle_close(id, first as c_int..=first as c_int),
            SYS_dup2 | SYS_dup3 if first as c_int == second as c_int => CONTINUE,
            SYS_dup2 | SYS_dup3 => self.handle_close(id, second as c_int..=second as c_int),
            SYS_close_range if third as c_uint & CLOSE_RANGE_CLOEXEC != 0 => CONTINUE,
            SYS_close_range => {
                let last = c_int::try_from(second as c_uint).unwrap_or(c_int::MAX);
                self.handle_close(id, first as c_int..=last)
            }
            SYS_signalfd | SYS_signalfd4 => {
                self.process_of(id).has_signalfd = true;
                CONTINUE
            }

            SYS_semop | SYS_semtimedop | SYS_mq_timedsend | SYS_mq_timedreceive => {
                self.wait(id, call, Timeout::of(call), Condition::Unknown)
            }
            // Some of these calls never wait, but have effects that are handled at their end.
            SYS_wait4
            | SYS_waitid
            | SYS_pause
            | SYS_rt_sigsuspend
            | SYS_rt_sigtimedwait
            | SYS_futex_waitv
            | SYS_times
            | SYS_sysinfo
            | SYS_adjtimex
            | SYS_clock_adjtime
            | SYS_kill
            | SYS_tkill
            | SYS_tgkill
            | SYS_rt_sigqueueinfo
            | SYS_rt_tgsigqueueinfo
            | SYS_pidfd_send_signal => self.wait(id, call, Timeout::of(call), Condition::Event),
            SYS_exit_group => {
                let process = self.thread(id).process;
                id.resume(0);
                self.await_end_of(process);
                CONTINUE
            }

            SYS_clock_gettime | SYS_gettimeofday | SYS_time => self.read_clock(id, call),
            number if STATS.contains(&number) => self.handle_stat(id, call),
            SYS_getrandom => self.give_random_bytes(id, call, first, second),
            SYS_alarm | SYS_setitimer | SYS_getitimer | SYS_timerfd_settime
            | SYS_timerfd_gettime | SYS_timer_create | SYS_timer_settime | SYS_timer_gettime
            | SYS_timer_getoverrun | SYS_timer_delete => self.handle_timer_call(id, call),

            SYS_io_uring_setup => self.deny(id, call, "io_uring"),
            SYS_io_setup => self.deny(id, call, "Linux AIO"),

            // The filter of a node's disk stops all writes, and most go to sockets.
            SYS_write | SYS_writev if self.is_pollable(id, first as c_int) => CONTINUE,
            _ => self.handle_disk_call(id, call),
        }
    }

    /// Notes the effects on other threads of a call that has ended in the kernel.
    pub fn note_call_end(&mut self, call: Call) {
        let [first, second, third, ..] = call.arguments();
        let target = Tracee(first as c_int);
        let disturbance = match call.number() {
            SYS_futex => Disturbance::InKernel,
            // The signal 0 only tests whether its target exists.
            SYS_kill | SYS_tkill | SYS_pidfd_send_signal if second as c_int == 0 => return,
            SYS_tgkill if third as c_int == 0 => return,
            SYS_kill | SYS_tkill | SYS_tgkill | SYS_rt_sigqueueinfo | SYS_rt_tgsigqueueinfo => {
                let process = self.find(target).map(|thread| thread.process);
                process.map_or(Disturbance::All, Disturbance::Process)
            }
            SYS_pidfd_send_signal => Disturbance::All,
            _ => return,
        };
        self.disturb(disturbance);
    }

    /// Refuses a program that sets up asynchronous I/O, unless it is known to do without.
    fn deny(&mut self, id: Tracee, call: Call, facility: &str) -> Step {
        if !crate::disk::traced::has_fallback(id.0, call.number()) {
            self.refuse(id, facility);
        }
        id.skip(call, -i64::from(ENOSYS));
        CONTINUE
    }

    /// Ends the simulation, because a thread uses a facility that has no virtual form.
    pub fn refuse(&mut self, id: Tracee, facility: &str) {
        let refusal = format!("{} uses {facility}", program_name(id));
        self.refusal.get_or_insert(refusal);
    }
}

fn program_name(id: Tracee) -> String {
    let program = std::fs::read_link(format!("/proc/{}/exe", id.0));
    program.map_or_else(|_| "a program".to_owned(), |it| it.display().to_string())
}
