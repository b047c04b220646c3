//! Forwards the connections of a listener to a port of a node.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tribunal_nemesis::user_check::UserCheck;

/// The pause after an error of a listener, such as a lack of descriptors.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Forwards accepted connections to `target`. With `users`, resets those of other users. Dropping
/// the future closes all connections.
pub async fn forward_all(listener: TcpListener, target: SocketAddr, users: Option<UserCheck>) {
    let is_admitted = |peer| match (&users, listener.local_addr()) {
        (Some(users), Ok(address)) => users.is_own_user(address, peer),
        (Some(_), Err(_)) => false,
        (None, _) => true,
    };

    let mut connections = JoinSet::new();
    loop {
        match listener.accept().await {
            Ok((client, peer)) if is_admitted(peer) => {
                connections.spawn(forward(client, target));
            }
            Ok((client, _)) => drop(client.set_zero_linger()),
            Err(_) => tokio::time::sleep(RETRY_INTERVAL).await,
        }
        // Discard the connections that have finished.
        while connections.try_join_next().is_some() {}
    }
}

/// Forwards one connection. It goes through the virtual network, so faults on clients affect it.
async fn forward(mut client: TcpStream, target: SocketAddr) {
    let forwarding = async {
        let mut server = TcpStream::connect(target).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        tokio::io::copy_bidirectional(&mut client, &mut server).await
    };

    // Reset the connection after an error, because an orderly close could look like a complete
    // response.
    if forwarding.await.is_err() {
        let _ = client.set_zero_linger();
    }
}
