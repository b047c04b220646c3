//! Requests to the JSON gateway of one node of etcd, over a connection that stays open.

use std::io::{self, BufReader, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value as Json;

use crate::http::{self, AnswerHead, HostPort, HttpAnswer};
use crate::shipped::{OpError, connect, no_answer};

/// True if the nodes serve the gateway under `/v3beta`, as etcd 3.3 does.
static IS_OLD: AtomicBool = AtomicBool::new(false);

pub struct Gateway {
    at: HostPort,
    /// The connection of the last request, if it is still open after the response.
    kept: Option<TcpStream>,
}

impl Gateway {
    pub fn new(at: HostPort) -> Gateway {
        Gateway { at, kept: None }
    }

    /// Sends a request under `/v3`, or under `/v3beta` if the node's version has no `/v3`.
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

    /// Sends a request over a new connection, on which each message of the response is a line.
    pub fn open_stream(
        &mut self,
        path: &str,
        body: &Json,
    ) -> Result<BufReader<TcpStream>, OpError> {
        loop {
            let is_old = IS_OLD.load(Ordering::Relaxed);
            let path = format!("/{}/{path}", if is_old { "v3beta" } else { "v3" });
            let mut reader = BufReader::new(connect(&self.at)?);
            let sent = self.send(reader.get_ref(), &path, body);
            let head = sent.and_then(|()| AnswerHead::read(&mut reader));
            let head = head.map_err(|error| OpError::Unknown(no_answer(&error)))?;

            match head.status() {
                "200" => return Ok(reader),
                "404" if !is_old => IS_OLD.store(true, Ordering::Relaxed),
                status => return Err(OpError::Unknown(format!("etcd returned status {status}"))),
            }
        }
    }

    /// Sends a request, and returns `None` if there is no such path. Any other failed request may
    /// still have taken effect, because etcd also gives up on requests that it has already
    /// proposed.
    fn post_to(&mut self, path: &str, body: &Json) -> Result<Option<Json>, OpError> {
        let stream = match self.kept.take().filter(http::is_open) {
            Some(stream) => stream,
            None => connect(&self.at)?,
        };

        let sent = self.send(&stream, path, body);
        let answer = sent.and_then(|()| HttpAnswer::read(&stream));
        let answer = answer.map_err(|error| OpError::Unknown(no_answer(&error)))?;
        self.kept = answer.keeps_connection().then_some(stream);

        match answer.head.status() {
            "404" => Ok(None),
            "200" => serde_json::from_slice(&answer.body)
                .map(Some)
                .map_err(|error| OpError::Unknown(format!("the response is not JSON: {error}"))),
            _ => {
                let text = String::from_utf8_lossy(answer.body.trim_ascii());
                Err(OpError::Unknown(format!("etcd returned: {text}")))
            }
        }
    }

    fn send(&self, mut stream: &TcpStream, path: &str, body: &Json) -> io::Result<()> {
        let request = http::post_request(&self.at, path, &body.to_string());
        stream.write_all(request.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use std::io::BufRead;
    use std::net::{Shutdown, TcpListener};
    use std::os::fd::OwnedFd;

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

            // A process that another test is starting may have a copy of the socket, which would
            // keep it listening after a mere close.
            let listening = TcpStream::from(OwnedFd::from(server));
            listening.shutdown(Shutdown::Both).unwrap();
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
