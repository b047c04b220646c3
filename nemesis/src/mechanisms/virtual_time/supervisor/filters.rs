//! Stops further calls of a process, once it turns out that they matter.
//!
//! A stop costs as much as twenty calls. Most servers never wait in a read, and most of their writes
//! go to sockets. So at first no read is stopped, and a write only if the power may fail. A filter
//! cannot be removed, and children inherit it.

// The names are those of `libc`.
#![allow(non_upper_case_globals)]

use nix::libc::*;

use super::file_times::STATS;
use super::in_kernel::is_interrupted;
use super::state::{HARNESS, Process, State, Supervisor};
use super::turn::{CONTINUE, Step};
use crate::mechanisms::call_filter::{CallFilter, Uses, WatchedCall};
use crate::virtual_time::tracee::{Call, Stop, Tracee};

/// The calls that wait for data, or for a connection.
const READS: [c_long; 6] = [
    SYS_read,
    SYS_readv,
    SYS_recvfrom,
    SYS_recvmsg,
    SYS_accept,
    SYS_accept4,
];

/// The most blocking reads that a node remembers. With random addresses, each would be new.
const REMEMBERED_MAX: usize = 8;

/// The number of a call, and its address in the program.
pub type Place = (c_long, u64);

/// The filters that a process has got since its start, or has inherited.
#[derive(Clone, Default)]
pub struct AddedFilters {
    /// True if all reads are stopped.
    reads: bool,
    /// The single reads that are stopped.
    places: Vec<Place>,
    writes: bool,
    stats: bool,
}

impl AddedFilters {
    /// Notes a filter for a call that has blocked. Returns false if the call is no read, or if it
    /// has blocked even though it was stopped.
    pub fn add_read(&mut self, place: Place) -> bool {
        let is_new = READS.contains(&place.0) && !self.reads && !self.places.contains(&place);
        self.places.extend(is_new.then_some(place));
        is_new
    }
}

impl Supervisor {
    /// Handles `open` and `openat`. Random bytes must come from the seed.
    pub fn handle_open(&mut self, id: Tracee, call: Call) -> Step {
        let path = call.arguments()[usize::from(call.number() == SYS_openat)];
        let is_random = |name: &[u8]| id.read_bytes(path, name.len()).as_deref() == Some(name);
        let has_filter = self.process_of(id).filters.reads;
        if !has_filter && (is_random(b"/dev/urandom") || is_random(b"/dev/random")) {
            return self.stop_all_reads(id, call);
        }
        self.handle_disk_call(id, call)
    }

    /// Stops all reads of a process that is about to make this call.
    pub fn stop_all_reads(&mut self, id: Tracee, call: Call) -> Step {
        if !std::mem::replace(&mut self.process_of(id).filters.reads, true) {
            let reads = READS.map(|number| WatchedCall(number, Uses::All));
            self.add_filter(id, call, reads.to_vec());
        }
        CONTINUE
    }

    /// Adds the filters that a process lacks: for the reads in which its node has blocked before,
    /// for the writes of a node that is to hang in one, and for the times of files. Returns whether
    /// there were any, and the thread will therefore make its call again.
    pub fn add_missing_filters(&mut self, id: Tracee, call: Call) -> bool {
        let (process, node) = (self.thread(id).process, self.thread(id).group);
        let group = &self.groups[usize::from(node)];
        let Some(Process { filters, .. }) = self.processes.get_mut(&process.0) else {
            return false;
        };

        let mut calls = Vec::new();
        for &(number, address) in &group.blocking_reads {
            if filters.add_read((number, address)) {
                calls.push(WatchedCall(number, Uses::From(address)));
            }
        }
        let needs_writes = group.disk.as_ref().is_some_and(|it| it.needs_writes());
        if needs_writes && !std::mem::replace(&mut filters.writes, true) {
            calls.extend(crate::disk::traced::writes());
        }
        // The harness has the real time of day, like its files.
        if process != self.root && !std::mem::replace(&mut filters.stats, true) {
            calls.extend(STATS.map(|number| WatchedCall(number, Uses::All)));
        }

        let is_any_missing = !calls.is_empty();
        if is_any_missing {
            self.add_filter(id, call, calls);
        }
        is_any_missing
    }

    /// Takes a thread out of the read in which it has blocked, and stops that read from now on. The
    /// filter names the place of the call, so that it does not slow down other programs that the
    /// process starts. Returns the thread's state, or `None` if it is about to end.
    pub fn stop_blocked_read(&mut self, id: Tracee) -> Option<State> {
        id.interrupt();
        let stop = id.await_stop()?;
        let end = id.call()?;
        if stop != Stop::Interrupt || !is_interrupted(end.result()) {
            return Some(State::Woken(stop, None));
        }

        id.set_call(end.again());
        id.run_to_call_edge()?;
        let read = WatchedCall(end.number(), Uses::From(end.0.rip));
        self.add_filter(id, id.call()?, vec![read]);

        let is_node = self.thread(id).group != HARNESS;
        let remembered = &mut self.group_of(id).blocking_reads;
        if is_node && remembered.len() < REMEMBERED_MAX {
            remembered.push((end.number(), end.0.rip));
        }
        Some(State::Woken(Stop::Interrupt, None))
    }

    /// Adds a filter to all threads of a process. The thread is about to make `call`, and will make
    /// it again.
    fn add_filter(&mut self, id: Tracee, call: Call, calls: Vec<WatchedCall>) {
        let Some(clock) = &self.process_of(id).clock else {
            return;
        };
        let address = clock.spare_address();
        id.write_bytes(
            address,
            &CallFilter::new(calls, SECCOMP_RET_TRACE).to_bytes_at(address),
        );

        let flags = SECCOMP_FILTER_FLAG_TSYNC | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        let adding = call
            .with_number(SYS_seccomp)
            .with_argument(0, SECCOMP_SET_MODE_FILTER.into())
            .with_argument(1, flags)
            .with_argument(2, address);
        id.set_call(adding);
        let end = id.run_to_call_edge().and_then(|()| id.call());
        id.set_call(call.again());
        if end.is_some_and(|end| end.result() != 0) {
            self.refuse(id, "a seccomp filter of its own");
        }
    }
}
