//! Carries out the requests of the harness.

use std::time::Duration;

use nix::libc;
use nix::time::{ClockId, clock_gettime};

use super::descriptors::read_poll_entries;
use super::disks::NodeDisk;
use super::schedule::{GRAIN, round_up};
use super::state::{State, Supervisor, Time};
use super::turn::{CONTINUE, Step};
use super::waits::{Condition, Wait};
use crate::virtual_time::tracee::{Call, Tracee};
use crate::virtual_time::{Request, Usage};
use crate::vocabulary::Node;

/// The size of the longest request, which has a path.
const REQUEST_BYTES_MAX: u64 = 1 << 16;

const INVALID: i64 = -(libc::EINVAL as i64);

impl Supervisor {
    pub fn handle_request(&mut self, id: Tracee, call: Call) -> Step {
        let [address, size, reply_address, room, ..] = call.arguments();
        let text = id.read_bytes(address, size.min(REQUEST_BYTES_MAX) as usize);
        let request = text.and_then(|text| serde_json::from_slice(&text).ok());
        let reply = request.and_then(|request| self.carry_out(id, request));

        match reply.filter(|reply| reply.len() as u64 <= room) {
            Some(reply) => {
                id.write_bytes(reply_address, &reply);
                id.skip(call, reply.len() as i64);
            }
            None => id.skip(call, INVALID),
        }
        CONTINUE
    }

    /// Returns the reply, which is empty for most requests.
    fn carry_out(&mut self, id: Tracee, request: Request) -> Option<Vec<u8>> {
        match request {
            Request::Join(node) => self.join(id, node),
            Request::NoteStart(node) => self
                .group(node)
                .disk
                .iter_mut()
                .for_each(NodeDisk::note_restart),
            Request::ListProcesses(node) => {
                let own = self.processes.iter().filter(|(_, it)| it.group == node);
                return serde_json::to_vec(&Vec::from_iter(own.map(|(id, _)| id))).ok();
            }
            Request::AddDisk(node, disk) => {
                let seed = self.origin.seed;
                self.group(node).disk = Some(NodeDisk::new(disk, seed, node));
            }
            Request::SetPaused(node, is_paused) => self.group(node).is_paused = is_paused,
            Request::SetClock(node, error) => self.group(node).clock_error = error,
            Request::SetCoarseTimers(are_coarse) => self.has_coarse_timers = are_coarse,
            Request::SetStall(node, stall) => self.set_stall(node, stall),
            Request::CutPower(node) => self.tear_stalled_write(node),
            Request::LosePower(node) => {
                let loss = self.group(node).disk.as_mut()?.lose_power();
                return serde_json::to_vec(&loss.map_err(|error| error.to_string())).ok();
            }
            Request::Usage => {
                let own_time = clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).ok()?;
                let own_time = Duration::from(own_time);
                let usage = Usage {
                    supervisor_time: own_time,
                    total_time: own_time + self.harness_time().unwrap_or_default(),
                    real_time: self.began.elapsed(),
                };
                return serde_json::to_vec(&usage).ok();
            }
        }
        Some(Vec::new())
    }

    /// Returns the processor time of the harness and of the children that it has reaped.
    fn harness_time(&self) -> Option<Duration> {
        // Fields 14 to 17 of `man 5 proc_pid_stat`, in hundredths of a second.
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.root.0)).ok()?;
        let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(4);
        let ticks: u64 = times.filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
        Some(Duration::from_millis(10 * ticks))
    }

    fn join(&mut self, id: Tracee, node: Node) {
        self.thread(id).group = node;
        self.process_of(id).group = node;
    }

    /// Parks the thread that drives the simulation. See `await_rest` of the harness.
    pub fn await_rest(&mut self, id: Tracee, call: Call) -> Step {
        let [address, count, time, jumps, ..] = call.arguments();
        let wanted = read_poll_entries(id, address, count as usize);
        let Some(interests) = wanted.and_then(|wanted| self.find_interests(id, wanted)) else {
            id.skip(call, INVALID);
            return CONTINUE;
        };

        self.inputs.add(&interests);
        let deadline = round_up(self.now + time as Time, GRAIN);
        if jumps != 0 {
            self.set_time(deadline);
        }
        let mut wait = Wait::endless(call, Condition::Rest(interests));
        wait.deadline = Some(deadline);
        Step::Leave(State::Parked(wait))
    }
}
