//! The thread that delivers everything in order, before and after the episodes of a simulation.

use std::io;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::StreamNetwork;
use crate::mechanisms::virtual_time::Pace;

/// The interval of `StreamNetwork::retransmit`, which is Linux's shortest timeout.
const RETRANSMIT_INTERVAL: Duration = Duration::from_millis(200);

/// Delivers all that a network holds, until it is dropped or the network is taken back.
pub struct Courier {
    /// The thread ends when this is closed.
    stop: UnixStream,
    thread: JoinHandle<io::Result<StreamNetwork>>,
}

impl StreamNetwork {
    /// The time that a chunk takes on an undisturbed network, as within one data centre. With none
    /// at all, no time would pass while two nodes talk.
    pub const LATENCY: Duration = Duration::from_micros(200);

    /// Delivers the chunks that have waited for the latency, and returns the time until the next
    /// one has.
    pub fn deliver_due(&mut self) -> Option<Duration> {
        let now = Instant::now();
        loop {
            let first = self.held().min_by_key(|stream| stream.sent.number)?;
            match (first.sent.at + Self::LATENCY).checked_duration_since(now) {
                Some(wait) if !wait.is_zero() => return Some(wait),
                _ => self.deliver(first.id),
            }
        }
    }
}

impl Courier {
    /// Begins to deliver.
    pub fn start(network: StreamNetwork) -> io::Result<Courier> {
        let (stop, stopped) = UnixStream::pair()?;
        let thread = thread::Builder::new().name("courier".to_owned());
        let thread = thread.spawn(move || deliver_until(network, &stopped))?;
        Ok(Courier { stop, thread })
    }

    /// Stops delivering, and returns the network.
    pub fn take_network(self) -> io::Result<StreamNetwork> {
        drop(self.stop);
        let network = self.thread.join();
        network.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

fn deliver_until(mut network: StreamNetwork, stopped: &UnixStream) -> io::Result<StreamNetwork> {
    let mut next_retransmission = Instant::now();
    while poll(
        &mut [PollFd::new(stopped.as_fd(), PollFlags::POLLIN)],
        PollTimeout::ZERO,
    )? == 0
    {
        let now = Instant::now();
        if now >= next_retransmission {
            network.retransmit();
            next_retransmission = now + RETRANSMIT_INTERVAL;
        }

        let until_retransmission = next_retransmission - now;
        let wait = network.deliver_due().unwrap_or(until_retransmission);
        network.await_rest(wait.min(until_retransmission), Pace::Flow, stopped.as_fd())?;
    }
    Ok(network)
}
