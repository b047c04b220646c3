//! Requests to the JSON gateway of one node of etcd, over a connection that stays open.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value as Json;

use crate::shipped::{HostPort, OpError, connect, no_answer};

/// Whether the nodes have the gateway where etcd 3.3 has it.
static IS_OLD: AtomicBool = AtomicBool::new(false);

pub struct Gateway {
    at: HostPort,
    /// The connection of the last request, if its answer has ended without closing it.
    kept: Option<TcpStream>,
}

struct HttpAnswer {
    status: String,
    body: Vec<u8>,
    /// Otherwise the end of the connection was the end of the body.
    has_length: bool,
}

impl Gateway {
    pub fn new(at: HostPort) -> Gateway {
        Gateway { at, kept: None }
    }

    /// Asks the node, wherever its version has the gateway.
    pub fn post(&mut self, path: &str, body: &Json) -> Result<Json, OpError> {
        if !IS_OLD.load(Ordering::Relaxed) {
            match self.post_to(&format!("/v3/{path}"), body)? {
                Some(answer) => return Ok(answer),
                None => IS_OLD.store(true, Ordering::Relaxed),
            }
        }
        let answer = self.post_to(&format!("/v3beta/{path}"), body)?;
        answer.ok_or_else(|| {
            OpError::Failed("expected etcd 3.3 or newer: it has no /v3beta".to_owned())
        })
    }

    /// Sends a request over a new connection, on which each message of the answer is a line.
    pub fn open_stream(
        &mut self,
        path: &str,
        body: &Json,
    ) -> Result<BufReader<TcpStream>, OpError> {
        loop {
            let is_old = IS_OLD.load(Ordering::Relaxed);
            let path = format!("/{}/{path}", if is_old { "v3beta" } else { "v3" });
            let mut reader = BufReader::new(connect(&self.at)?);
            let sent = send_request(reader.get_ref(), &path, body);
            let head = sent.and_then(|()| read_head(&mut reader));
            let head = head.map_err(|error| OpError::Unknown(no_answer(&error)))?;

            match status_in(&head) {
                "200" => return Ok(reader),
                "404" if !is_old => IS_OLD.store(true, Ordering::Relaxed),
                status => return Err(OpError::Unknown(format!("etcd returned status {status}"))),
            }
        }
    }

    /// Returns none if there is no such path. Whatever else is no success may have taken effect:
    /// etcd also gives up on what it has proposed.
    fn post_to(&mut self, path: &str, body: &Json) -> Result<Option<Json>, OpError> {
        let stream = match self.kept.take().filter(is_open) {
            Some(stream) => stream,
            None => connect(&self.at)?,
        };

        let sent = send_request(&stream, path, body);
        let answer = sent.and_then(|()| read_answer(&stream));
        let answer = answer.map_err(|error| OpError::Unknown(no_answer(&error)))?;
        self.kept = answer.has_length.then_some(stream);

        match &*answer.status {
            "404" => Ok(None),
            "200" => serde_json::from_slice(&answer.body)
                .map(Some)
                .map_err(|error| OpError::Unknown(format!("the answer is not JSON: {error}"))),
            _ => {
                let text = String::from_utf8_lossy(answer.body.trim_ascii());
                Err(OpError::Unknown(format!("etcd returned: {text}")))
            }
        }
    }
}

/// Whether the node has not closed an idle connection. A request to one that it has closed would
/// have an unknown outcome.
fn is_open(stream: &TcpStream) -> bool {
    let peeked = stream
        .set_nonblocking(true)
        .and_then(|()| stream.peek(&mut [0]));
    let is_silent = peeked.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
    is_silent && stream.set_nonblocking(false).is_ok()
}

/// With HTTP 1.0, no answer comes in chunks.
fn send_request(mut stream: &TcpStream, path: &str, body: &Json) -> io::Result<()> {
    let body = body.to_string();
    let headers = format!("Connection: keep-alive\r\nContent-Length: {}", body.len());
    let request = format!("POST {path} HTTP/1.0\r\n{headers}\r\n\r\n{body}");
    stream.write_all(request.as_bytes())
}

fn read_head(reader: &mut impl BufRead) -> io::Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Err(io::Error::other("the connection ended"));
        }
    }
    Ok(head)
}

fn status_in(head: &str) -> &str {
    head.split(' ').nth(1).unwrap_or_default()
}

fn read_answer(stream: &TcpStream) -> io::Result<HttpAnswer> {
    let mut reader = BufReader::new(stream);
    let head = read_head(&mut reader)?;

    let length = head.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        let length = value.trim().parse().ok();
        length.filter(|_| name.eq_ignore_ascii_case("content-length"))
    });
    let mut body = Vec::new();
    reader
        .take(length.unwrap_or(u64::MAX))
        .read_to_end(&mut body)?;

    Ok(HttpAnswer {
        status: status_in(&head).to_owned(),
        body,
        has_length: length.is_some(),
    })
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use serde_json::json;

    use super::*;

    fn gateway_of(server: &TcpListener) -> Gateway {
        let port = server.local_addr().unwrap().port();
        Gateway::new(("127.0.0.1".to_owned(), port))
    }

    #[test]
    fn a_connection_serves_until_the_node_closes_it() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut gateway = gateway_of(&server);
        let serving = std::thread::spawn(move || {
            let (mut stream, _) = server.accept().unwrap();
            for _ in 0..2 {
                let mut request = Vec::new();
                BufReader::new(&stream)
                    .read_until(b'}', &mut request)
                    .unwrap();
                write!(stream, "HTTP/1.0 200 OK\r\nContent-Length: 1\r\n\r\n7").unwrap();
            }
        });
        let mut post = || gateway.post_to("/v3/kv/put", &json!({}));
        assert_eq!(
            [post().unwrap(), post().unwrap()],
            [Some(json!(7)), Some(json!(7))]
        );

        // A request that was never sent has a known outcome.
        serving.join().unwrap();
        let closed = gateway.kept.as_ref().unwrap().peek(&mut [0]);
        assert_eq!(closed.unwrap(), 0);
        let refused = gateway.post_to("/v3/kv/put", &json!({}));
        assert!(matches!(refused, Err(OpError::Failed(_))), "{refused:?}");
    }

    #[test]
    fn the_gateway_is_found_where_an_older_version_has_it() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut gateway = gateway_of(&server);
        let serving = std::thread::spawn(move || {
            let mut asked = Vec::new();
            for stream in server.incoming().take(3) {
                let mut stream = stream.unwrap();
                let mut line = String::new();
                BufReader::new(&stream).read_line(&mut line).unwrap();
                let answer = match line.contains("/v3beta/") {
                    true => "200 OK\r\n\r\n{}",
                    false => "404 Not Found\r\n\r\n404 page not found",
                };
                write!(stream, "HTTP/1.0 {answer}").unwrap();
                asked.push(line.split(' ').nth(1).unwrap().to_owned());
            }
            asked
        });
        for _ in 0..2 {
            assert_eq!(gateway.post("kv/put", &json!({})).unwrap(), json!({}));
        }
        let (old, new) = ("/v3beta/kv/put", "/v3/kv/put");
        assert_eq!(serving.join().unwrap(), [new, old, old]);
    }
}
