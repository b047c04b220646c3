//! The gate of a link, through which the link's proxy writes all data. The gate cuts the link, and
//! counts the data that a cut stops. A partition uses those counts as evidence of its effect, and
//! to verify its heal.
//!
//! No data passes under any cut. The kinds differ in what the proxy does with it:
//!
//! | cut | the data |
//! |---|---|
//! | `Hold`, `Out`, `In` | waits until the heal |
//! | `Reset` | is lost: connections are reset, and whole messages are dropped |
//! | `Mute`, `Deaf` | is lost; these cut only the links from a target, or only those to it |
//!
//! The fault `held-links` is not a cut, but *stalls* single connections now and then. The gate also
//! keeps the state of that fault.
//!
//! Cuts are counted, so several faults can cut the same link and heal it separately. The counts are
//! in a `watch` channel, which has a read-write lock. [`LinkGate::pass`] holds the read lock while
//! it writes data, and a new cut takes the write lock. So no write is in progress when a cut
//! returns.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rand_chacha::ChaCha8Rng;
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep_until, timeout};

use super::messages::MessageLink;
use super::{Counters, DrainResult, Link, Probe};
use crate::mechanisms::holds::{LinkHolds, StreamHold};
use crate::mechanisms::packet_faults::Netem;
use crate::rng::stream;
use crate::vocabulary::Cut;

/// The time that a healthy node may take to read its data.
const READ_TIMEOUT: Duration = Duration::from_millis(100);

/// The cuts, stalls and counters that all connections of one link share.
#[derive(Debug)]
pub(super) struct LinkGate {
    pub cuts: watch::Sender<CutCounts>,
    pub counters: watch::Sender<Counters>,
    /// The probes in progress, by their local ports. A *probe* is a test connection through the
    /// link.
    pub probes: Mutex<HashMap<u16, oneshot::Sender<Probe>>>,
    /// Present if the link carries whole messages instead of a stream of bytes.
    pub messages: Option<MessageLink>,
    pub stalls: watch::Sender<LinkHolds>,
    stall_rng: Mutex<ChaCha8Rng>,
    /// The time at which data last came from the node that connects. This and the next field are
    /// for the step `await send`, which waits until a node has sent something to a peer.
    pub last_request: Mutex<Option<Instant>>,
    /// The time at which data last came from the node that accepts.
    pub last_response: Mutex<Option<Instant>>,
}

/// The number of active cuts of each kind on one link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::mechanisms) struct CutCounts {
    /// The cuts under which data waits.
    stops: u32,
    /// The cuts that reset connections.
    resets: u32,
    /// The cuts that drop data silently.
    mutes: u32,
    /// The number of reset cuts so far. Connections that are older than such a cut must end even
    /// after its heal.
    pub resets_ever: u64,
}

impl CutCounts {
    /// Returns the cut that decides what happens to data, if any. A reset ends the connection, and
    /// so leaves nothing to wait. And data that waits does not get as far as a cut that would drop
    /// it.
    pub fn strongest(&self) -> Option<Cut> {
        match (self.resets, self.stops, self.mutes) {
            (1.., ..) => Some(Cut::Reset),
            (0, 1.., _) => Some(Cut::Hold),
            (0, 0, 1..) => Some(Cut::Mute),
            (0, 0, 0) => None,
        }
    }

    pub fn add(&mut self, how: Cut) {
        *self.count(how) += 1;
        self.resets_ever += u64::from(how == Cut::Reset);
    }

    /// Ends one cut of this kind, or returns false if there is none.
    pub fn heal(&mut self, how: Cut) -> bool {
        let count = self.count(how);
        let is_cut = *count > 0;
        *count -= u32::from(is_cut);
        is_cut
    }

    pub fn heal_all(&mut self) {
        (self.stops, self.resets, self.mutes) = (0, 0, 0);
    }

    fn count(&mut self, how: Cut) -> &mut u32 {
        match how {
            // `Out` and `In` stop everything on a link, as `Hold` does. They differ only in which
            // links get cut.
            Cut::Hold | Cut::Out | Cut::In => &mut self.stops,
            Cut::Reset => &mut self.resets,
            Cut::Mute | Cut::Deaf => &mut self.mutes,
        }
    }
}

impl LinkGate {
    pub fn new(link: Link, messages: Option<MessageLink>) -> LinkGate {
        LinkGate {
            cuts: watch::Sender::default(),
            counters: watch::Sender::default(),
            probes: Mutex::default(),
            messages,
            stalls: watch::Sender::default(),
            // The link's name makes the random stream differ from link to link.
            stall_rng: Mutex::new(stream(0, &link.to_string())),
            last_request: Mutex::default(),
            last_response: Mutex::default(),
        }
    }

    /// Notes in `last_sent`, which is `last_request` or `last_response`, that a node has sent data.
    /// Data for a cut link does not count, because it does not reach the peer.
    pub fn note_sent(&self, last_sent: &Mutex<Option<Instant>>) {
        if self.cut().is_none() {
            *last_sent.lock() = Some(Instant::now());
        }
    }

    /// Returns the time until which the next data of a stream must wait, if the stream stalls.
    pub fn decide_stall(&self, stream: &mut StreamHold) -> Option<Instant> {
        let mut end = None;
        // `send_if_modified` only serves to get mutable access here.
        self.stalls.send_if_modified(|stalls| {
            end = stalls.decide(stream, Instant::now(), &mut self.stall_rng.lock());
            // Notify nobody. Streams watch this channel only for the heal of the fault.
            false
        });
        end
    }

    /// Waits until a stall ends, or its fault is healed.
    pub async fn await_end_of_stall(&self, end: Instant) {
        let mut stalls = self.stalls.subscribe();
        tokio::select! {
            () = sleep_until(end.into()) => {}
            _ = stalls.wait_for(|stalls| !stalls.is_on()) => {}
        }
    }

    /// Returns the faults on single messages, such as `delay` and `loss`, if the link carries whole
    /// messages.
    pub fn netem(&self) -> Option<MutexGuard<'_, Netem>> {
        Some(self.messages.as_ref()?.netem.lock())
    }

    pub fn cut(&self) -> Option<Cut> {
        self.cuts.borrow().strongest()
    }

    /// Calls `write` if the link is open. `write` must not block, because new cuts wait for it.
    pub fn pass<T>(&self, write: impl FnOnce() -> T) -> Option<T> {
        let cuts = self.cuts.borrow();
        cuts.strongest().is_none().then(write)
    }

    pub async fn until(&self, wanted: impl FnMut(&CutCounts) -> bool) {
        let _ = self.cuts.subscribe().wait_for(wanted).await;
    }

    pub async fn opened(&self) {
        self.until(|cuts| cuts.strongest().is_none()).await;
    }

    pub async fn closed(&self) {
        self.until(|cuts| cuts.strongest().is_some()).await;
    }

    /// Removes and returns the probe that came from this port, if its sender still waits.
    pub fn take_probe(&self, port: u16) -> Option<oneshot::Sender<Probe>> {
        let mut probes = self.probes.lock();
        probes.remove(&port).filter(|answer| !answer.is_closed())
    }

    /// After a heal, waits up to `limit` for the data that the cut has stopped (`bytes_held_now`),
    /// and then briefly for the node to read it (`bytes_blocked_now`).
    pub async fn settled(&self, limit: Duration) -> DrainResult {
        let mut counters = self.counters.subscribe();
        let released = async {
            tokio::select! {
                _ = counters.wait_for(|now| now.bytes_held_now == 0) => {}
                () = self.closed() => {}
            }
        };
        let is_late = timeout(limit, released).await.is_err();
        if let Some(cut) = self.cut() {
            return DrainResult::StillCut(cut);
        }
        if is_late {
            let bytes = self.counters.borrow().bytes_held_now;
            return DrainResult::Late { bytes };
        }
        let read_by_node = counters.wait_for(|now| now.bytes_blocked_now == 0);
        if timeout(limit.min(READ_TIMEOUT), read_by_node).await.is_ok() {
            return DrainResult::Delivered;
        }
        let bytes = self.counters.borrow().bytes_blocked_now;
        DrainResult::WaitsForNode { bytes }
    }
}
