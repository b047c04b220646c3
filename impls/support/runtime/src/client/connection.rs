//! A connection to a node's client port.

use std::io;
use std::net::SocketAddr;

use serde::Deserialize;
use serde_json::{Value as Json, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tribunal_adapter::fd_exhaustion::track_fds;
use tribunal_machine::NodeId;

use crate::adapter::{ClientError, NodeNumber};
use crate::service::Body;

/// A connection with one request at a time.
#[derive(Debug)]
pub struct Connection {
    stream: BufReader<TcpStream>,
    line: Vec<u8>,
    msg_id: u64,
}

impl Connection {
    /// Opens a connection.
    pub async fn open(address: SocketAddr) -> io::Result<Connection> {
        // `track_fds` passes the result on, and notes if this process has run out of file
        // descriptors.
        let stream = track_fds(TcpStream::connect(address).await)?;
        stream.set_nodelay(true)?;
        Ok(Connection {
            stream: BufReader::new(stream),
            line: Vec::new(),
            msg_id: 0,
        })
    }

    /// Returns `kept` if it still works, or else opens a new connection before `limit`. An error
    /// explains why there is no connection.
    pub async fn kept_or_new(
        kept: Option<Connection>,
        node: NodeNumber,
        address: SocketAddr,
        limit: Instant,
    ) -> Result<Connection, String> {
        if let Some(mut kept) = kept
            && !kept.is_closed()
        {
            return Ok(kept);
        }
        match timeout_at(limit, Connection::open(address)).await {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(error)) => Err(format!("no connection to n{node}: {error}")),
            Err(_) => Err(format!("no connection to n{node} in time")),
        }
    }

    /// Returns whether the other end has closed the connection, or it cannot be used for another
    /// reason.
    pub fn is_closed(&mut self) -> bool {
        // Data counts too: a late reply to an abandoned request would be taken for the next one.
        let read = self.stream.get_ref().try_read(&mut [0]);
        !read.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }

    /// Sends a request, and waits for its own reply.
    pub async fn ask(&mut self, dest: &str, mut body: Body) -> Result<Body, ClientError> {
        self.msg_id += 1;
        body.insert("msg_id".into(), self.msg_id.into());
        // The format is Maelstrom's. Replies return on the same connection, so all clients can be
        // `c1`.
        let line = json!({ "src": "c1", "dest": dest, "body": body }).to_string() + "\n";
        self.stream.get_mut().write_all(line.as_bytes()).await?;
        // Skip replies to earlier requests.
        loop {
            let body = self.read_reply().await?;
            if body.get("in_reply_to").and_then(Json::as_u64) == Some(self.msg_id) {
                return Ok(body);
            }
        }
    }

    /// Returns the number of the node at the other end. A request without `dest` suits every node.
    pub async fn ask_node_number(&mut self) -> io::Result<NodeNumber> {
        #[derive(Deserialize)]
        struct Reply {
            src: String,
        }

        let request = json!({ "src": "c1", "body": { "type": "status" } });
        let line = format!("{request}\n");
        self.stream.get_mut().write_all(line.as_bytes()).await?;

        self.line.clear();
        self.stream.read_until(b'\n', &mut self.line).await?;
        let reply: Reply = serde_json::from_slice(&self.line)?;
        let node = NodeId::named(&reply.src).ok_or(io::ErrorKind::InvalidData)?;
        Ok(node.0)
    }

    async fn read_reply(&mut self) -> Result<Body, ClientError> {
        self.line.clear();
        self.stream.read_until(b'\n', &mut self.line).await?;
        // Without a newline, the node closed the connection before its reply was complete.
        if self.line.last() != Some(&b'\n') {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        let parsed = serde_json::from_slice(&self.line);
        let envelope: Json = parsed.map_err(|error| ClientError::Protocol(error.to_string()))?;
        let Json::Object(mut envelope) = envelope else {
            return Err(ClientError::Protocol("expected an object".to_owned()));
        };
        match envelope.remove("body") {
            Some(Json::Object(body)) => Ok(body),
            _ => Err(ClientError::Protocol("expected a `body`".to_owned())),
        }
    }
}
