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
//! A cut never stops the sender: its messages are still read. Under `Cut::Hold`, which here also
//! stands for `Out` and `In`, they wait for the heal. Under any other cut, they are lost.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::ErrorKind::WouldBlock;
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde::de::IgnoredAny;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{sleep_until, timeout};

use super::Link;
use super::gate::{ByteLedger, LinkGate};
use crate::mechanisms::holds::StreamHold;
use crate::mechanisms::packet_faults::Netem;
use crate::vocabulary::Cut;

const DIAL_TIMEOUT: Duration = Duration::from_millis(500);

/// The maximum number of queued messages. Beyond it, the sender has to wait.
const WAITING_MAX: usize = 10_000;

/// The file with all messages between nodes, one per line.
#[derive(Debug)]
pub struct MessageLog {
    began: Instant,
    /// The time `began`, as the time since 1970.
    began_unix: Duration,
    file: File,
    seed: u64,
}

impl MessageLog {
    /// Creates the file. The seed decides which messages a fault affects.
    ///
    /// # Errors
    ///
    /// If the file cannot be created.
    pub fn create(path: &Path, seed: u64) -> std::io::Result<MessageLog> {
        let (began, unix) = (Instant::now(), SystemTime::now().duration_since(UNIX_EPOCH));
        Ok(MessageLog {
            began,
            began_unix: unix.unwrap_or_default(),
            file: File::create(path)?,
            seed,
        })
    }

    /// Appends a line of JSON for a message that has arrived or was lost.
    fn record(&self, link: Link, queued: &QueuedLine, has_arrived: bool) {
        let ms = |at: Instant| {
            let since = self.began_unix + at.saturating_duration_since(self.began);
            since.as_secs_f64() * 1e3
        };
        let arrived = match has_arrived {
            true => format!("{:.3}", ms(Instant::now())),
            false => "null".to_owned(),
        };
        let text = String::from_utf8_lossy(&queued.bytes);
        // Embed a JSON message as it is, and any other message as a string.
        let message = match serde_json::from_str::<IgnoredAny>(&text) {
            Ok(_) => text.trim().to_owned(),
            Err(_) => serde_json::Value::from(text.trim_end()).to_string(),
        };
        let (from, to, sent) = (link.from, link.to, ms(queued.sent));
        let copy = if queued.is_copy { "\"copy\":true," } else { "" };
        let line = format!(
            "{{\"from\":\"n{from}\",\"to\":\"n{to}\",\"sent\":{sent:.3},\"arrived\":{arrived},{copy}\"message\":{message}}}\n"
        );
        // A full disk is noticed elsewhere.
        let _ = (&self.file).write_all(line.as_bytes());
    }
}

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
    /// 1. A cut that holds the messages ends.
    /// 2. The next message is due, and no cut holds it. It is delivered or lost.
    /// 3. The sender sends a line, which is queued.
    pub async fn carry(&self, sender: TcpStream, target: SocketAddr, gate: &Arc<LinkGate>) {
        let mut lines = BufReader::new(sender);
        let mut line = Vec::new();
        let mut waiting: BinaryHeap<Reverse<QueuedLine>> = BinaryHeap::new();
        let mut number = 0;
        let mut is_open = true;
        // The link counts the bytes that wait for a heal (`hold`), wait for the receiver (`block`),
        // or have passed (`forward`). A partition takes these counts as evidence of its effect and
        // its heal.
        let mut ledger = ByteLedger::new(gate);
        let mut receiver = None;
        // The fault `held-links` delays this connection now and then, without any cut.
        let mut delays = StreamHold::default();
        let mut delayed_until = None;

        while is_open || !waiting.is_empty() {
            // Yield now and then. In a flood, the next message is always ready, and clients would
            // never get their turn.
            tokio::task::coop::consume_budget().await;

            let waits_for_heal = gate.cut() == Some(Cut::Hold) && !waiting.is_empty();
            if waits_for_heal {
                ledger.hold(waiting.iter().map(|Reverse(it)| it.bytes.len()).sum());
            }
            let due = waiting.peek().map(|Reverse(it)| it.due);
            let until_due = async {
                // Skip the timer for a message that is already due, because it would add a
                // millisecond.
                if let Some(due) = due.filter(|due| *due > Instant::now()) {
                    sleep_until(due.into()).await;
                }
                if let Some(end) = delayed_until.filter(|end| *end > Instant::now()) {
                    gate.await_release(end).await;
                }
            };

            tokio::select! {
                biased;
                () = gate.until(|cuts| cuts.strongest() != Some(Cut::Hold)), if waits_for_heal => ledger.block(),
                () = until_due, if !waits_for_heal && due.is_some() => {
                    let Some(Reverse(queued)) = waiting.pop() else { continue };
                    let has_arrived = deliver(&mut receiver, target, gate, &queued.bytes).await;
                    // This cut began just before the delivery, so keep the message.
                    if !has_arrived && gate.cut() == Some(Cut::Hold) {
                        waiting.push(Reverse(queued));
                        continue;
                    }
                    ledger.forward(queued.bytes.len());
                    if !has_arrived && gate.cut().is_some() {
                        // Count the lost message as evidence of the cut. `hold` adds it both to the
                        // link's total of held bytes and to the bytes that wait now. Dropping the
                        // temporary ledger undoes only the second.
                        ByteLedger::new(gate).hold(queued.bytes.len());
                    }
                    self.journal.record(self.link, &queued, has_arrived);
                }
                // A partly read message stays in `line` if another branch is ready first.
                read = lines.read_until(b'\n', &mut line), if is_open && waiting.len() < WAITING_MAX => {
                    is_open = read.is_ok() && line.ends_with(b"\n");
                    let bytes = std::mem::take(&mut line);
                    if is_open {
                        // Note the time for the step `await send`. All messages come from the node
                        // that connects, which the gate calls the requesting side.
                        gate.note_sent(&gate.last_request);
                        delayed_until = delayed_until.max(gate.decide_hold(&mut delays));
                        self.enqueue(bytes, &mut number, &mut waiting);
                    }
                }
            }
        }
    }

    /// Decides how often a message arrives and when, and queues each copy.
    fn enqueue(
        &self,
        bytes: Vec<u8>,
        number: &mut u64,
        waiting: &mut BinaryHeap<Reverse<QueuedLine>>,
    ) {
        let mut rng = self.rng.lock();
        let (copies, due) = self.netem.lock().decide(bytes.len(), &mut rng);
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
            self.journal.record(self.link, &lost, has_arrived);
        }
        for copy in 0..copies {
            *number += 1;
            waiting.push(Reverse(queued(*number, copy > 0)));
        }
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
    // `pass` returns `None` if the link is cut. Once its first byte has passed, a message is sent
    // completely, whatever happens to the link.
    let written = match gate.pass(|| to.try_write(message)) {
        None => return false,
        Some(Ok(written)) => to.write_all(&message[written..]).await,
        Some(Err(error)) if error.kind() == WouldBlock => to.write_all(message).await,
        Some(Err(error)) => Err(error),
    };
    if written.is_err() {
        *receiver = None;
    }
    written.is_ok()
}
