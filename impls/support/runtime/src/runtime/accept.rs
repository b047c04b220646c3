//! Accepts connections, each served by its own task.

use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::adapter::BoxFuture;

const RETRY_PAUSE: Duration = Duration::from_millis(25);

/// A boxed task, so that tokio's functions are compiled only once.
pub(super) type BoxTask = BoxFuture<'static, ()>;

/// Serves all connections until this task is dropped, which ends them.
pub(super) async fn serve_all(
    listener: TcpListener,
    whom: &'static str,
    serve: Box<dyn Fn(TcpStream) -> BoxTask + Send>,
) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    connections.spawn(serve(stream));
                }
                Err(error) => {
                    // Pause, so that a lasting error does not make this loop spin.
                    tracing::warn!(%error, "failed to accept a {whom}");
                    sleep(RETRY_PAUSE).await;
                }
            },
            // Reap the tasks of closed connections.
            Some(_) = connections.join_next() => {}
        }
    }
}
