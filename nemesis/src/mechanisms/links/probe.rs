//! Probes a link with a test connection through the link's own proxy.
//!
//! The proxy recognises a probe by its local port, which is bound before the probe connects. The
//! proxy reports whether the connection was held, reset or carried to the node, where it is closed
//! without data.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tribunal_adapter::fd_exhaustion::track_fds;

use super::Probe;
use super::gate::LinkGate;
use crate::vocabulary::Cut;

const DIAL_TIMEOUT: Duration = Duration::from_millis(500);

/// Sends a probe through the proxy at `address`, and returns its outcome within `limit`.
pub(super) async fn send(gate: &LinkGate, address: SocketAddr, limit: Duration) -> Probe {
    let sent = timeout(limit, try_send(gate, address)).await;
    // The proxy never saw the probe, or did not report it.
    sent.ok().and_then(Result::ok).unwrap_or(Probe::Lost)
}

async fn try_send(gate: &LinkGate, address: SocketAddr) -> io::Result<Probe> {
    // `track_fds` passes the result on, and notes if the harness has run out of file descriptors.
    let socket = track_fds(TcpSocket::new_v4())?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let (answer, mut answered) = oneshot::channel();
    let port = socket.local_addr()?.port();
    gate.probes.lock().insert(port, answer);
    match socket.connect(address).await {
        Ok(_connection) => answered.await.map_err(io::Error::other),
        // A reset can arrive before the connection counts as made, but the proxy always reports
        // first.
        Err(error) => answered.try_recv().map_err(|_| error),
    }
}

/// Handles a probe on the proxy's side, and reports its outcome to the sender.
pub(super) async fn answer(
    connection: TcpStream,
    target: SocketAddr,
    gate: &LinkGate,
    answer: oneshot::Sender<Probe>,
) {
    let probe = match gate.cut() {
        Some(Cut::Reset) => {
            let _ = connection.set_zero_linger();
            Probe::Reset
        }
        Some(_) => Probe::Held,
        None => match timeout(DIAL_TIMEOUT, TcpStream::connect(target)).await {
            Err(_) => Probe::NodeSilent,
            Ok(dialled) => track_fds(dialled).map_or(Probe::NodeDown, |_| Probe::Passed),
        },
    };
    // The sender may have stopped waiting.
    let _ = answer.send(probe);
}
