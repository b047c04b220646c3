//! Finds out which of the supervisor's copies of descriptors are ready.
//!
//! That is asked whenever a thread has ended its turn, and a `poll` of all copies would take about
//! a tenth of the supervisor's time. Nearly all waits are for input, so these copies stay in one
//! `epoll`, which names the few that are ready.

use std::cell::OnceCell;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc::*;

/// The supervisor's `epoll`.
pub struct InputWatch {
    epoll: Rc<OwnedFd>,
    events: Vec<epoll_event>,
}

/// The supervisor's copy of a descriptor.
pub struct FileCopy {
    file: OwnedFd,
    /// The `epoll` that has the copy, once that was tried. It refuses a few kinds of file.
    epoll: OnceCell<Option<Rc<OwnedFd>>>,
}

/// The events of one descriptor that end a wait.
pub struct Interest {
    /// The descriptor's number in its process.
    pub number: c_int,
    pub copy: Rc<FileCopy>,
    pub events: c_short,
}

impl FileCopy {
    pub fn new(file: OwnedFd) -> Rc<FileCopy> {
        let epoll = OnceCell::new();
        Rc::new(FileCopy { file, epoll })
    }

    /// Adds this copy to an `epoll`, or deletes it. Returns whether the kernel has agreed.
    fn control(&self, epoll: &OwnedFd, operation: c_int) -> bool {
        let number = self.file.as_raw_fd();
        let mut event = epoll_event {
            events: EPOLLIN as u32,
            u64: number as u64,
        };
        // SAFETY: the kernel reads one event.
        unsafe { epoll_ctl(epoll.as_raw_fd(), operation, number, &mut event) == 0 }
    }
}

impl AsFd for FileCopy {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}

impl Drop for FileCopy {
    fn drop(&mut self) {
        // A close is not enough while the original is open (`man 7 epoll`, question 6).
        if let Some(Some(epoll)) = self.epoll.get() {
            self.control(epoll, EPOLL_CTL_DEL);
        }
    }
}

/// Returns whether one of the interests is ready.
pub fn is_any_ready(interests: &[Interest]) -> bool {
    let mut entries = Vec::from_iter(interests.iter().map(|interest| pollfd {
        fd: interest.copy.file.as_raw_fd(),
        events: interest.events,
        revents: 0,
    }));
    loop {
        // SAFETY: the length is that of the vector. Only a signal can make the call fail.
        if let ready @ 0.. = unsafe { poll(entries.as_mut_ptr(), entries.len() as nfds_t, 0) } {
            return ready > 0;
        }
    }
}

impl InputWatch {
    pub fn new() -> io::Result<InputWatch> {
        // SAFETY: the call takes a number, and returns a new descriptor.
        let epoll = unsafe { OwnedFd::from_raw_fd(Errno::result(epoll_create1(EPOLL_CLOEXEC))?) };
        Ok(InputWatch {
            epoll: Rc::new(epoll),
            events: Vec::with_capacity(64),
        })
    }

    /// Watches those of the interests that wait only for input, from the next `look` on.
    pub fn add(&self, interests: &[Interest]) {
        for Interest { copy, .. } in interests.iter().filter(|it| it.events == POLLIN) {
            let add = || copy.control(&self.epoll, EPOLL_CTL_ADD);
            copy.epoll
                .get_or_init(|| add().then(|| Rc::clone(&self.epoll)));
        }
    }

    /// Learns which copies have input now.
    pub fn look(&mut self) {
        loop {
            let (epoll, room) = (self.epoll.as_raw_fd(), self.events.capacity());
            // SAFETY: the vector has this room, and the kernel fills in as many events as it
            // returns. Without a timeout, no signal interrupts the call.
            unsafe {
                let count = epoll_wait(epoll, self.events.as_mut_ptr(), room as c_int, 0);
                self.events.set_len(count.max(0) as usize);
            }
            if self.events.len() < room {
                return;
            }
            self.events.reserve(room);
        }
    }

    /// Returns whether one of the interests was ready at the last `look`.
    pub fn has_seen_any(&self, interests: &[Interest]) -> bool {
        let is_watched =
            |it: &Interest| it.events == POLLIN && matches!(it.copy.epoll.get(), Some(Some(_)));
        if !interests.iter().all(is_watched) {
            return is_any_ready(interests);
        }
        let has_input = |number| {
            self.events
                .iter()
                .any(|event| { event.u64 } == number as u64)
        };
        interests
            .iter()
            .any(|it| has_input(it.copy.file.as_raw_fd()))
    }
}
