//! The timers that ring by themselves: `alarm` and `setitimer`, the timers of `timer_create`, and
//! those of `timerfd_create`. The kernel never learns that they are set. Timers of processor time
//! are left to it.

// The names are those of `libc`.
#![allow(non_upper_case_globals)]

use std::fs;
use std::ops::RangeInclusive;
use std::os::fd::{AsFd, AsRawFd};
use std::rc::Rc;

use nix::libc::*;
use nix::poll::{PollFd, PollFlags, PollTimeout};

use super::descriptors::Descriptor;
use super::readiness::FileCopy;
use super::schedule::{GRAIN, round_up};
use super::state::{Disturbance, Supervisor, Time};
use super::turn::{CONTINUE, Step};
use super::waits::{MICROS, NANOS, from_nanos, to_nanos};
use crate::virtual_time::clock_page::{SECOND, STEADY_CLOCKS, WALL_CLOCKS, is_among};
use crate::virtual_time::tracee::{Call, Tracee};

/// The id of the first virtual timer of `timer_create`. The kernel counts its own from 0.
const FIRST_TIMER: c_int = 1 << 20;

/// Sets the number of expirations of a timerfd (linux/timerfd.h).
const TFD_IOC_SET_TICKS: Ioctl = 0x4008_5400;

pub struct Alarm {
    name: AlarmName,
    clock: clockid_t,
    bell: Bell,
    deadline: Option<Time>,
    /// The time between two rings, or 0 for a timer that rings once.
    interval: Time,
    /// The rings that were missed before the last one.
    overruns: i64,
}

/// The name by which a process refers to a timer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AlarmName {
    /// The only timer of `alarm` and `setitimer`.
    Only,
    Timer(c_int),
    File(c_int),
}

/// The effect of a ring.
enum Bell {
    Silent,
    /// A signal with a value, for the whole process or for one thread.
    Signal(c_int, i64, Option<Tracee>),
    /// A timerfd becomes readable.
    File(Rc<FileCopy>),
}

impl Alarm {
    fn new(name: AlarmName, clock: clockid_t, bell: Bell) -> Alarm {
        Alarm {
            name,
            clock,
            bell,
            deadline: None,
            interval: 0,
            overruns: 0,
        }
    }

    pub fn is_file_among(&self, numbers: &RangeInclusive<c_int>) -> bool {
        matches!(self.name, AlarmName::File(number) if numbers.contains(&number))
    }

    pub fn survives_exec(&self) -> bool {
        self.name == AlarmName::Only
    }

    /// Returns the interval and the time that is left, as in an `itimerspec`.
    fn setting(&self, now: Time, unit: i64) -> [i64; 4] {
        let left = self.deadline.map_or(0, |time| (time - now).max(unit));
        let ([a, b], [c, d]) = (from_nanos(self.interval, unit), from_nanos(left, unit));
        [a, b, c, d]
    }

    /// Rings, and sets the next deadline. Fails if the kernel cannot make a timerfd ring.
    fn ring(&mut self, process: Tracee, now: Time) -> nix::Result<()> {
        let deadline = self.deadline.take().unwrap_or(now);
        self.overruns = (now - deadline).checked_div(self.interval).unwrap_or(0);
        if self.interval > 0 {
            self.deadline = Some(deadline + (self.overruns + 1) * self.interval);
        }

        match &self.bell {
            Bell::Silent => {}
            Bell::Signal(signal, value, thread) => self.send(process, *thread, *signal, *value),
            Bell::File(file) => {
                let ticks = take_ticks(file) + self.overruns as u64 + 1;
                // SAFETY: the kernel reads one number.
                let result = unsafe { ioctl(file.as_fd().as_raw_fd(), TFD_IOC_SET_TICKS, &ticks) };
                nix::errno::Errno::result(result)?;
            }
        }
        Ok(())
    }

    /// Sends a signal as a timer does (`man 2 rt_sigqueueinfo`).
    fn send(&self, process: Tracee, thread: Option<Tracee>, signal: c_int, value: i64) {
        let timer = match self.name {
            AlarmName::Timer(timer) => timer,
            _ => 0,
        };
        // The fields of a `siginfo_t` for a timer, which `libc` keeps private.
        let mut info = [0; size_of::<siginfo_t>() / size_of::<c_int>()];
        let (low, high) = (value as c_int, (value >> 32) as c_int);
        let overruns = self.overruns as c_int;
        info[..8].copy_from_slice(&[signal, 0, SI_TIMER, 0, timer, overruns, low, high]);

        // SAFETY: the kernel reads one `siginfo_t`.
        unsafe {
            match thread {
                Some(thread) => syscall(SYS_rt_tgsigqueueinfo, process.0, thread.0, signal, &info),
                None => syscall(SYS_rt_sigqueueinfo, process.0, signal, &info),
            }
        };
    }
}

/// Takes the expirations of a timerfd that its process has not read.
fn take_ticks(file: &FileCopy) -> u64 {
    let mut ticks = [0; 8];
    let mut entry = [PollFd::new(file.as_fd(), PollFlags::POLLIN)];
    if nix::poll::poll(&mut entry, PollTimeout::ZERO) == Ok(1) {
        let _ = nix::unistd::read(file, &mut ticks);
    }
    u64::from_ne_bytes(ticks)
}

impl Supervisor {
    pub fn next_alarm(&self) -> Option<Time> {
        let processes = self.processes.values();
        let processes = processes.filter(|process| !self.is_paused(process.group));
        let alarms = processes.flat_map(|process| &process.alarms);
        let first = alarms.filter_map(|alarm| alarm.deadline).min()?;
        Some(round_up(first, GRAIN))
    }

    /// Rings the timers that are due, and returns whether there were any.
    pub fn ring_due_alarms(&mut self) -> bool {
        let now = self.now;
        if self.next_alarm().is_none_or(|time| time > now) {
            return false;
        }

        let mut rung = Vec::new();
        for (id, process) in &mut self.processes {
            if self.groups[usize::from(process.group)].is_paused {
                continue;
            }
            let alarms = process.alarms.iter_mut();
            for alarm in alarms.filter(|it| it.deadline.is_some_and(|time| time <= now)) {
                let is_signal = matches!(alarm.bell, Bell::Signal(..));
                rung.push((Tracee(*id), is_signal, alarm.ring(Tracee(*id), now)));
            }
        }

        for (process, is_signal, result) in rung {
            if result.is_err() {
                self.refuse(
                    process,
                    "a timerfd, on a kernel without CONFIG_CHECKPOINT_RESTORE",
                );
            }
            if is_signal {
                self.disturb(Disturbance::Process(process));
            }
        }
        true
    }

    pub fn handle_timer_call(&mut self, id: Tracee, call: Call) -> Step {
        if let Some(result) = self.emulate_timer_call(id, call) {
            id.skip(call, result);
        }
        CONTINUE
    }

    /// Returns the result of a call, or `None` if it is for the kernel. That includes the calls
    /// that the kernel will refuse.
    fn emulate_timer_call(&mut self, id: Tracee, call: Call) -> Option<i64> {
        let [first, second, third, fourth, ..] = call.arguments();
        let (number, now) = (first as c_int, self.now);
        let is_absolute = second as c_int & TIMER_ABSTIME != 0;
        match call.number() {
            SYS_alarm => {
                let alarm = self.find_alarm(id, AlarmName::Only)?;
                let left = alarm
                    .deadline
                    .map_or(0, |time| (time - now + SECOND / 2).max(SECOND));
                let length = i64::from(first as c_uint) * SECOND;
                alarm.deadline = (length > 0).then_some(now + length);
                alarm.interval = 0;
                return Some(left / SECOND);
            }
            SYS_setitimer | SYS_getitimer if number != ITIMER_REAL => return None,
            SYS_setitimer => self.set_alarm(id, AlarmName::Only, [second, third], MICROS, false)?,
            SYS_getitimer => self.get_alarm(id, AlarmName::Only, second, MICROS)?,

            SYS_timerfd_settime => {
                let name = AlarmName::File(number);
                self.set_alarm(id, name, [third, fourth], NANOS, is_absolute)?;
            }
            SYS_timerfd_gettime => self.get_alarm(id, AlarmName::File(number), second, NANOS)?,

            SYS_timer_create => self.create_timer(id, number, second, third)?,
            SYS_timer_settime => {
                let name = AlarmName::Timer(number);
                self.set_alarm(id, name, [third, fourth], NANOS, is_absolute)?;
            }
            SYS_timer_gettime => self.get_alarm(id, AlarmName::Timer(number), second, NANOS)?,
            SYS_timer_getoverrun => {
                return Some(self.find_alarm(id, AlarmName::Timer(number))?.overruns);
            }
            _ => {
                let name = self.find_alarm(id, AlarmName::Timer(number))?.name;
                self.process_of(id).alarms.retain(|it| it.name != name);
            }
        }
        Some(0)
    }

    /// Returns a timer of the thread's process. Only those of `timer_create` must be created first.
    fn find_alarm(&mut self, id: Tracee, name: AlarmName) -> Option<&mut Alarm> {
        let known = self.process_of(id).alarms.iter();
        if !known.map(|alarm| alarm.name).any(|known| known == name) {
            let new = match name {
                AlarmName::Only => {
                    Alarm::new(name, CLOCK_MONOTONIC, Bell::Signal(SIGALRM, 0, None))
                }
                AlarmName::Timer(_) => return None,
                AlarmName::File(number) => {
                    let Descriptor::Pollable(file) = self.descriptor(id, number)? else {
                        return None;
                    };
                    Alarm::new(name, clock_of_timerfd(&file)?, Bell::File(file))
                }
            };
            self.process_of(id).alarms.push(new);
        }

        let mut alarms = self.process_of(id).alarms.iter_mut();
        alarms.find(|alarm| alarm.name == name)
    }

    fn get_alarm(&mut self, id: Tracee, name: AlarmName, address: u64, unit: i64) -> Option<()> {
        let now = self.now;
        id.write_words(address, self.find_alarm(id, name)?.setting(now, unit));
        Some(())
    }

    /// Sets a timer from the setting at the address `new`, and writes the former one to `old`.
    fn set_alarm(
        &mut self,
        id: Tracee,
        name: AlarmName,
        [new, old]: [u64; 2],
        unit: i64,
        is_absolute: bool,
    ) -> Option<()> {
        let [a, b, c, d] = id.read_words(new)?;
        let (interval, value) = (to_nanos([a, b], unit)?, to_nanos([c, d], unit)?);
        let clock = self.find_alarm(id, name)?.clock;
        let deadline = if is_absolute {
            self.virtual_time_of(id, clock, value)
        } else {
            self.now + value
        };
        self.get_alarm(id, name, old, unit)?;

        let alarm = self.find_alarm(id, name)?;
        alarm.deadline = (value > 0).then_some(deadline);
        alarm.interval = interval;
        if let Bell::File(file) = &alarm.bell {
            take_ticks(file);
        }
        Some(())
    }

    /// Creates a timer that notifies as the `sigevent` at the address `event` says, and writes its
    /// id to the address `result`.
    fn create_timer(
        &mut self,
        id: Tracee,
        clock: clockid_t,
        event: u64,
        result: u64,
    ) -> Option<()> {
        if !is_among(clock, WALL_CLOCKS | STEADY_CLOCKS) {
            return None;
        }
        let alarms = &mut self.process_of(id).alarms;
        let is_free = |timer: &c_int| alarms.iter().all(|it| it.name != AlarmName::Timer(*timer));
        let timer = (FIRST_TIMER..).find(is_free)?;

        let mut bell = Bell::Signal(SIGALRM, timer.into(), None);
        if event != 0 {
            let [value, signal_and_method, thread] = id.read_words(event)?;
            let signal = signal_and_method as c_int;
            bell = match (signal_and_method >> 32) as c_int {
                SIGEV_NONE => Bell::Silent,
                SIGEV_THREAD_ID => Bell::Signal(signal, value, Some(Tracee(thread as c_int))),
                _ => Bell::Signal(signal, value, None),
            };
        }
        alarms.push(Alarm::new(AlarmName::Timer(timer), clock, bell));
        id.write_bytes(result, &timer.to_ne_bytes());
        Some(())
    }
}

/// Returns `None` if the file is no timerfd (`man 5 proc_pid_fdinfo`).
fn clock_of_timerfd(file: &FileCopy) -> Option<clockid_t> {
    let about =
        fs::read_to_string(format!("/proc/self/fdinfo/{}", file.as_fd().as_raw_fd())).ok()?;
    let clock = about.lines().find_map(|it| it.strip_prefix("clockid:"))?;
    clock.trim().parse().ok()
}
