//! Carries the messages of a link one by one. Each message is a line. It may be lost, late,
//! repeated or overtaken by others. The run's *journal*, a `MessageLog`, records all messages.
//!
//! The *gate* of a link is the state that its connections share: it knows the cuts, and lets data
//! pass only while there is none.
//!
//! ```text
//!   sender ── read ── enqueue ──> waiting, by due time ── deliver ──> receiver
//!                     loss, delay, copies                 cuts
//! ```
//!
//! A cut never stops the sender: its messages are still read. The gate reports every cut under
//! which data waits for the heal as `Cut::Hold`. Under any other cut, the messages are lost.

mod journal;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::{self, ErrorKind::WouldBlock};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{sleep_until, timeout};

pub use self::journal::MessageLog;
use super::Link;
use super::gate::LinkGate;
use super::ledger::ByteLedger;
use crate::mechanisms::holds::StreamHold;
use crate::mechanisms::packet_faults::Netem;
use crate::vocabulary::Cut;

const DIAL_TIMEOUT: Duration = Duration::from_millis(500);

/// The maximum number of queued messages. Beyond it, the sender has to wait.
const WAITING_MAX: usize = 10_000;

/// The state of a link that carries whole messages.
#[derive(Debug)]
pub(super) struct MessageLink {
    link: Link,
    journal: Arc<MessageLog>,
    /// The faults on packets that the link has now, such as loss and delay.
    pub netem: Mutex<Netem>,
    rng: Mutex<ChaCha8Rng>,
}

/// A message that waits until it is due. Messages that are due at the same time keep their order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct QueuedLine {
    due: Instant,
    /// Counts the messages of the connection. The derived order compares this after `due`.
    number: u64,
    sent: Instant,
    is_copy: bool,
    bytes: Vec<u8>,
}

/// The messages of one connection on their way to the receiver.
struct Relay<'a> {
    link: &'a MessageLink,
    gate: &'a Arc<LinkGate>,
    target: SocketAddr,
    /// The connection to `target`, once it is dialled.
    receiver: Option<TcpStream>,
    /// Counts the waiting bytes for the link. A partition takes these counts as evidence of its
    /// effect and its heal.
    ledger: ByteLedger,
    waiting: BinaryHeap<Reverse<QueuedLine>>,
    /// The `number` of the latest message.
    last_number: u64,
    /// The state of the fault `held-links`, which *stalls* this connection now and then, without
    /// any cut.
    stalls: StreamHold,
    stalled_until: Option<Instant>,
}

impl MessageLink {
    pub fn new(link: Link, journal: &Arc<MessageLog>) -> Self {
        let seed = journal.seed ^ u64::from(link.from) << 8 ^ u64::from(link.to);
        MessageLink {
            link,
            journal: Arc::clone(journal),
            netem: Mutex::default(),
            rng: Mutex::new(ChaCha8Rng::seed_from_u64(seed)),
        }
    }

    /// Carries the messages of one connection to `target`, until the sender has closed it and no
    /// message waits. Each turn of the loop handles the first of these events:
    ///
    /// 1. A cut that stops the messages ends.
    /// 2. The next message is due, and no cut stops it. It is delivered or lost.
    /// 3. The sender sends a line, which is queued.
    pub async fn carry(&self, sender: TcpStream, target: SocketAddr, gate: &Arc<LinkGate>) {
        let mut lines = BufReader::new(sender);
        let mut line = Vec::new();
        let mut is_open = true;
        let mut relay = Relay {
            link: self,
            gate,
            target,
            receiver: None,
            ledger: ByteLedger::new(gate),
            waiting: BinaryHeap::new(),
            last_number: 0,
            stalls: StreamHold::default(),
            stalled_until: None,
        };

        while is_open || !relay.waiting.is_empty() {
            // Yield now and then. In a flood, the next message is always ready, and clients would
            // never get their turn.
            tokio::task::coop::consume_budget().await;

            let waits_for_heal = gate.cut() == Some(Cut::Hold) && !relay.waiting.is_empty();
            if waits_for_heal {
                relay.note_stopped();
            }
            let due = relay.waiting.peek().map(|Reverse(it)| it.due);
            let until_due = await_due(gate, due, relay.stalled_until);

            tokio::select! {
                biased;
                () = gate.until(|cuts| cuts.strongest() != Some(Cut::Hold)), if waits_for_heal => relay.ledger.note_open(),
                () = until_due, if !waits_for_heal && due.is_some() => relay.deliver_next().await,
                // A partly read message stays in `line` if another branch is ready first.
                read = lines.read_until(b'\n', &mut line), if is_open && relay.waiting.len() < WAITING_MAX => {
                    is_open = read.is_ok() && line.ends_with(b"\n");
                    let bytes = std::mem::take(&mut line);
                    if is_open {
                        relay.accept(bytes);
                    }
                }
            }
        }
    }
}

impl Relay<'_> {
    /// Counts all waiting messages as stopped by a cut.
    fn note_stopped(&mut self) {
        let lengths = self.waiting.iter().map(|Reverse(it)| it.bytes.len());
        self.ledger.note_stopped(lengths.sum());
    }

    /// Delivers or loses the message that is due first.
    async fn deliver_next(&mut self) {
        let Some(Reverse(queued)) = self.waiting.pop() else {
            return;
        };
        let gate = self.gate;
        let has_arrived = deliver(&mut self.receiver, self.target, gate, &queued.bytes).await;
        // This cut began just before the delivery, so keep the message.
        if !has_arrived && gate.cut() == Some(Cut::Hold) {
            self.waiting.push(Reverse(queued));
            return;
        }

        self.ledger.note_forwarded(queued.bytes.len());
        if !has_arrived && gate.cut().is_some() {
            ByteLedger::count_lost(gate, queued.bytes.len());
        }
        self.link
            .journal
            .record(self.link.link, &queued, has_arrived);
    }

    /// Takes a message that the sender has just sent.
    fn accept(&mut self, bytes: Vec<u8>) {
        // Note the time for the step `await send`. All messages come from the node
        // that connects, which the gate calls the requesting side.
        self.gate.note_sent(&self.gate.last_request);
        let end_of_stall = self.gate.decide_stall(&mut self.stalls);
        self.stalled_until = self.stalled_until.max(end_of_stall);
        self.enqueue(bytes);
    }

    /// Decides how often a message arrives and when, and queues each copy.
    fn enqueue(&mut self, bytes: Vec<u8>) {
        let link = self.link;
        let mut rng = link.rng.lock();
        let (copies, due) = link.netem.lock().decide(bytes.len(), &mut rng);
        let sent = Instant::now();
        let queued = |number, is_copy| QueuedLine {
            due: due.unwrap_or(sent),
            number,
            sent,
            is_copy,
            bytes: bytes.clone(),
        };
        if copies == 0 {
            // The message is lost. It never enters the queue, so its number does not matter.
            let (lost, has_arrived) = (queued(0, false), false);
            link.journal.record(link.link, &lost, has_arrived);
        }
        for copy in 0..copies {
            self.last_number += 1;
            self.waiting
                .push(Reverse(queued(self.last_number, copy > 0)));
        }
    }
}

/// Waits until a message is due, and any stall of its connection is over.
async fn await_due(gate: &LinkGate, due: Option<Instant>, stalled_until: Option<Instant>) {
    // Skip the timer for a message that is already due, because it would add a millisecond.
    if let Some(due) = due.filter(|due| *due > Instant::now()) {
        sleep_until(due.into()).await;
    }
    if let Some(end) = stalled_until.filter(|end| *end > Instant::now()) {
        gate.await_end_of_stall(end).await;
    }
}

/// Delivers a message, unless the link is cut or the receiver is down. Returns whether it was
/// delivered.
async fn deliver(
    receiver: &mut Option<TcpStream>,
    target: SocketAddr,
    gate: &LinkGate,
    message: &[u8],
) -> bool {
    // The receiver sends no data back. So anything readable means that the connection has ended, as
    // after a kill.
    let is_over =
        |to: &TcpStream| !matches!(to.try_read(&mut [0]), Err(error) if error.kind() == WouldBlock);
    if receiver.as_ref().is_none_or(is_over) {
        let dialled = timeout(DIAL_TIMEOUT, TcpStream::connect(target)).await;
        *receiver = dialled.ok().and_then(Result::ok);
        let _ = receiver.as_ref().map(|receiver| receiver.set_nodelay(true));
    }
    let Some(to) = receiver else { return false };

    // Once its first byte has passed, a message is sent completely, whatever happens to the link.
    let written = match begin_write(to, gate, message).await {
        None => return false,
        Some(Ok(written)) => to.write_all(&message[written..]).await,
        Some(Err(error)) => Err(error),
    };
    if written.is_err() {
        *receiver = None;
    }
    written.is_ok()
}

/// Writes the beginning of a message as soon as the receiver has room, and returns its length.
/// Returns `None` if the link is cut before then.
async fn begin_write(to: &TcpStream, gate: &LinkGate, message: &[u8]) -> Option<io::Result<usize>> {
    loop {
        match gate.pass(|| to.try_write(message))? {
            Err(error) if error.kind() == WouldBlock => {}
            written => return Some(written),
        }

        // The next attempt reports an error of the connection, or the cut.
        tokio::select! {
            _ = to.writable() => {}
            () = gate.closed() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_message_behind_a_full_buffer_crosses_no_cut() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let target = listener.local_addr().unwrap();
        let to = TcpStream::connect(target).await.unwrap();
        let (mut node, _) = listener.accept().await.unwrap();

        let mut buffered = 0;
        while let Ok(written) = to.try_write(&[0; 1 << 16]) {
            buffered += written;
        }

        let gate = LinkGate::new(Link { from: 1, to: 2 }, None);
        let cut_and_read = async {
            gate.cuts.send_modify(|cuts| cuts.add(Cut::Hold));
            node.read_exact(&mut vec![0; buffered]).await.unwrap();
        };
        let mut receiver = Some(to);
        let delivery = deliver(&mut receiver, target, &gate, b"late\n");
        let (has_arrived, ()) = tokio::join!(biased; delivery, cut_and_read);
        assert!(!has_arrived);
    }
}
