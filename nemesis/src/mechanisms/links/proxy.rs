//! The proxy of one *link*, which carries the connections from one node to another. It accepts
//! connections, and forwards data while the gate is open. The *gate* of a link is the state that
//! its connections share: it knows the cuts, and lets data pass only while there is none.
//!
//! ```text
//!   accepted --open--> dialled --> both directions pumped --> both ended
//!      |  cut: waits; a dialler that gives up meanwhile is forgotten,
//!      |       as if its connection had never been made
//!      '--reset, at any point: both sides see a reset
//! ```

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tribunal_adapter::fd_exhaustion::track_fds;

use super::gate::{CutCounts, LinkGate};
use super::ledger::ByteLedger;
use super::probe;
use crate::mechanisms::BoxFuture;
use crate::mechanisms::holds::StreamHold;
use crate::vocabulary::Cut;

const BUFFER_BYTES: usize = 64 * 1024;

/// Accepts connections until this task is aborted, which also ends them.
pub(super) async fn serve(listener: TcpListener, target: SocketAddr, gate: Arc<LinkGate>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match track_fds(accepted) {
                Ok((client, from)) => {
                    let carry = relay(client, from, target, Arc::clone(&gate));
                    connections.spawn(Box::pin(carry) as BoxFuture<'static, ()>);
                }
                Err(error) => {
                    tracing::warn!(%error, "a link's proxy cannot accept");
                    // Probably out of file descriptors: an immediate retry would only spin.
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Serves one accepted connection until it ends or a cut resets it.
async fn relay(mut client: TcpStream, from: SocketAddr, target: SocketAddr, gate: Arc<LinkGate>) {
    // A probe is the harness's own test connection. It sends no data, so its source port identifies
    // it.
    if let Some(answer) = gate.take_probe(from.port()) {
        return probe::answer(client, target, &gate, answer).await;
    }
    // If the system's messages are lines, as Maelstrom's are, forward them one by one, so that
    // faults can hit single messages.
    if let Some(messages) = &gate.messages {
        return messages.carry(client, target, &gate).await;
    }
    let resets = gate.cuts.borrow().resets_ever;
    // A reset cut ends the connection even if it was healed before this task noticed it.
    let is_reset =
        |cuts: &CutCounts| cuts.strongest() == Some(Cut::Reset) || cuts.resets_ever != resets;
    let mut server = None;
    let ended = tokio::select! {
        biased;
        () = gate.until(is_reset) => {
            gate.counters.send_modify(|counters| counters.connections_reset += 1);
            Err(io::ErrorKind::ConnectionReset.into())
        }
        ended = connect_and_pump(&mut client, &mut server, target, &gate) => ended,
    };
    if ended.is_err() {
        for stream in [&client].into_iter().chain(&server) {
            // Dropping the stream now resets the connection. If this fails, the peer sees an
            // orderly end, and nothing more can be done.
            let _ = stream.set_zero_linger();
        }
    }
}

async fn connect_and_pump(
    client: &mut TcpStream,
    server: &mut Option<TcpStream>,
    target: SocketAddr,
    gate: &Arc<LinkGate>,
) -> io::Result<()> {
    let mut early = PumpBuffer::new(gate);
    let server = server.insert(dial(client, &mut early, target, gate).await?);
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    let pumped = tokio::try_join!(
        pump(from_client, to_server, early, gate, &gate.last_request),
        pump(
            from_server,
            to_client,
            PumpBuffer::new(gate),
            gate,
            &gate.last_response
        ),
    );
    if pumped.is_err() {
        // The end of a connection is information too, and must not cross a cut.
        gate.opened().await;
    }
    pumped.map(|((), ())| ())
}

/// Connects to the node once the link is open. Buffers the client's data in `early` in the
/// meantime.
async fn dial(
    client: &mut TcpStream,
    early: &mut PumpBuffer,
    target: SocketAddr,
    gate: &LinkGate,
) -> io::Result<TcpStream> {
    loop {
        if gate.cut().is_some() {
            // Count these bytes as waiting for the heal.
            early.ledger.note_stopped(early.filled().len());
            tokio::select! {
                biased;
                () = gate.opened() => {}
                given_up = early.fill(client) => return Err(given_up),
            }
            // From here on, only the node can delay these bytes.
            early.ledger.note_open();
        }
        // A new cut abandons the attempt, and the loop waits again.
        tokio::select! {
            biased;
            () = gate.closed() => {}
            dialled = TcpStream::connect(target) => return track_fds(dialled),
        }
    }
}

/// Copies one direction of a connection through the gate, until the stream ends.
async fn pump(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    mut buffer: PumpBuffer,
    gate: &LinkGate,
    last_sent: &Mutex<Option<Instant>>,
) -> io::Result<()> {
    let mut stalls = StreamHold::default();
    loop {
        if buffer.filled().is_empty() {
            (buffer.start, buffer.end) = (0, from.read(&mut buffer.bytes).await?);
            if buffer.end == 0 {
                break;
            }

            // Note the time for the step `await send`, which waits until a node has sent something.
            gate.note_sent(last_sent);
            // The fault `held-links` may stall this stream for a while, without any cut. Later data
            // waits in the kernel meanwhile, and so keeps its order.
            if let Some(end) = gate.decide_stall(&mut stalls) {
                gate.await_end_of_stall(end).await;
            }
        }

        match gate.pass(|| to.try_write(buffer.filled())) {
            Some(Ok(written)) => {
                buffer.start += written;
                buffer.ledger.note_forwarded(written);
            }
            Some(Err(error)) if error.kind() == io::ErrorKind::WouldBlock => {
                buffer.ledger.note_open();
                tokio::select! {
                    ready = to.writable() => ready?,
                    () = gate.closed() => {}
                }
            }
            Some(Err(error)) => return Err(error),
            // The link is cut, so keep the data until the heal.
            None => {
                buffer.ledger.note_stopped(buffer.filled().len());
                gate.opened().await;
            }
        }
    }

    // The end of a stream must not cross a cut either.
    gate.opened().await;
    to.shutdown().await
}

/// The data that one direction of a connection has read and not yet written.
struct PumpBuffer {
    bytes: Box<[u8]>,
    start: usize,
    end: usize,
    /// Tells the link's counters whether this data waits for a heal, waits for the receiver to
    /// read, or has passed. A partition takes those counters as evidence of its effect and its
    /// heal.
    ledger: ByteLedger,
}

impl PumpBuffer {
    fn new(gate: &Arc<LinkGate>) -> Self {
        PumpBuffer {
            bytes: vec![0; BUFFER_BYTES].into_boxed_slice(),
            start: 0,
            end: 0,
            ledger: ByteLedger::new(gate),
        }
    }

    fn filled(&self) -> &[u8] {
        &self.bytes[self.start..self.end]
    }

    /// Buffers the data of a new connection that waits for a heal. Returns only when the client
    /// gives up.
    async fn fill(&mut self, client: &mut TcpStream) -> io::Error {
        while self.end < self.bytes.len() {
            match client.read(&mut self.bytes[self.end..]).await {
                Ok(0) => return io::ErrorKind::UnexpectedEof.into(),
                Ok(count) => self.end += count,
                Err(error) => return error,
            }
            self.ledger.note_stopped(self.filled().len());
        }
        // The buffer is full, so stop reading. The kernel then blocks the client.
        pending().await
    }
}
