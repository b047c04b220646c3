//! The supervisor: a scheduler for all threads of the harness and its descendants.
//!
//! One thread has the *turn*, and all others are stopped or blocked. A seccomp filter stops the
//! thread before each call that may wait or that concerns time. If the call would wait, the thread
//! stays in that stop, and its turn is over. The supervisor knows the event that ends the wait, so
//! the kernel's scheduler never has a choice, and a seed repeats even on a busy host.
//!
//! The world is at *rest* when no thread can run. Only then does time pass.
//!
//! | module | holds |
//! |---|---|
//! | `state` | the threads, processes and nodes |
//! | `schedule` | chooses the next thread, and lets time pass |
//! | `turn`, `ticker` | follows a thread through its turn; the timer for that |
//! | `calls`, `filters` | the calls that are stopped, and what happens to each; those that are added later |
//! | `waits`, `futex`, `descriptors` | the calls that wait, and the events that end their waits |
//! | `readiness` | the descriptors that are ready |
//! | `in_kernel` | the waits that only the kernel can end |
//! | `clocks`, `alarms` | reads of clocks and random bytes; timers that ring by themselves |
//! | `file_times` | the times of files |
//! | `signals` | wakes the threads that have received a signal |
//! | `lifecycle` | births, execs and ends |
//! | `requests`, `disks` | the requests of the harness; the calls of nodes on their files |
//! | `start` | prepares this process, and starts the harness |

mod alarms;
mod calls;
mod clocks;
mod descriptors;
mod disks;
mod file_times;
mod filters;
mod futex;
mod in_kernel;
mod lifecycle;
mod readiness;
mod requests;
mod schedule;
mod signals;
mod start;
mod state;
mod ticker;
mod turn;
mod waits;

pub use self::start::{lacking, supervise};
pub(super) use crate::disk::traced::DiskFilter;
