//! Forwards the connections of a listener to a port of a node.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// The pause after an error of a listener, such as a lack of descriptors.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Forwards every accepted connection to `target`. Dropping the future closes all connections.
pub async fn forward_all(listener: TcpListener, target: SocketAddr) {
    let mut connections = JoinSet::new();
    loop {
        match listener.accept().await {
            Ok((client, _)) => drop(connections.spawn(forward(client, target))),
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
