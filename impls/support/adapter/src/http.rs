//! A minimal HTTP client, for probes and for the driver of etcd.
//!
//! It uses HTTP 1.0: every server supports it, and no response comes in chunks. The caller owns the
//! connection, because a probe must be cancellable, whereas a driver blocks its thread.

use std::io::{self, BufRead, BufReader, Read};
use std::net::TcpStream;

/// A host name or an address, and a port.
pub type HostPort = (String, u16);

/// Formats the host and the port as in a URL.
pub fn authority((host, port): &HostPort) -> String {
    let is_ipv6 = host.contains(':');
    if is_ipv6 {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// The text of a GET request. The server closes the connection after its response.
pub fn get_request(at: &HostPort, path: &str) -> String {
    request_start("GET", at, path) + "\r\n"
}

/// The text of a POST, which asks the server to keep the connection open.
pub fn post_request(at: &HostPort, path: &str, body: &str) -> String {
    let start = request_start("POST", at, path);
    let length = body.len();
    format!("{start}Connection: keep-alive\r\nContent-Length: {length}\r\n\r\n{body}")
}

fn request_start(method: &str, at: &HostPort, path: &str) -> String {
    format!("{method} {path} HTTP/1.0\r\nHost: {}\r\n", authority(at))
}

/// The status line of a response, followed by its headers if they were read.
pub struct AnswerHead(pub String);

impl AnswerHead {
    /// Reads the status line and the headers, and stops before the body.
    pub fn read(reader: &mut impl BufRead) -> io::Result<AnswerHead> {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            if reader.read_until(b'\n', &mut head)? == 0 {
                return Err(io::Error::other("the connection ended"));
            }
        }
        // A header may be in Latin-1 (RFC 9110, §5.5).
        Ok(AnswerHead(String::from_utf8_lossy(&head).into_owned()))
    }

    /// The first line, such as `HTTP/1.0 200 OK`.
    pub fn status_line(&self) -> &str {
        self.0.lines().next().unwrap_or_default()
    }

    /// The status code, such as `200`.
    pub fn status(&self) -> &str {
        self.status_line().split(' ').nth(1).unwrap_or_default()
    }

    pub fn is_success(&self) -> bool {
        self.status().starts_with('2')
    }

    fn content_length(&self) -> Option<u64> {
        self.0.lines().find_map(|line| {
            let (name, value) = line.split_once(':')?;
            let length = value.trim().parse().ok();
            length.filter(|_| name.eq_ignore_ascii_case("content-length"))
        })
    }
}

/// A complete HTTP response.
pub struct HttpAnswer {
    pub head: AnswerHead,
    pub body: Vec<u8>,
}

impl HttpAnswer {
    pub fn read(stream: impl Read) -> io::Result<HttpAnswer> {
        let mut reader = BufReader::new(stream);
        let head = AnswerHead::read(&mut reader)?;

        let mut body = Vec::new();
        match head.content_length() {
            Some(length) => reader.take(length).read_to_end(&mut body)?,
            None => reader.read_to_end(&mut body)?,
        };
        Ok(HttpAnswer { head, body })
    }

    /// Returns whether the connection can carry another request. A body without a length ends only
    /// when the connection closes.
    pub fn keeps_connection(&self) -> bool {
        self.head.content_length().is_some()
    }
}

/// Returns whether an idle connection is still open. A request on a connection that the server has
/// closed would have an unknown outcome.
pub fn is_open(stream: &TcpStream) -> bool {
    // An open, idle connection has nothing to read. A closed one returns end of file or an error.
    let peeked = stream
        .set_nonblocking(true)
        .and_then(|()| stream.peek(&mut [0]));
    let is_silent = peeked.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
    is_silent && stream.set_nonblocking(false).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_request_names_its_host() {
        assert_eq!(
            get_request(&("db1".to_owned(), 80), "/health"),
            "GET /health HTTP/1.0\r\nHost: db1:80\r\n\r\n"
        );
        assert_eq!(
            post_request(&("::1".to_owned(), 2379), "/put", "é"),
            "POST /put HTTP/1.0\r\nHost: [::1]:2379\r\n\
             Connection: keep-alive\r\nContent-Length: 2\r\n\r\né"
        );
    }

    #[test]
    fn a_body_ends_at_its_length_or_with_the_connection() {
        let read = |text: &str| HttpAnswer::read(text.as_bytes());

        let answer = read("HTTP/1.0 200 OK\r\ncontent-length: 2\r\n\r\nabc").unwrap();
        assert_eq!(answer.body, b"ab");
        assert!(answer.head.is_success() && answer.keeps_connection());

        let answer = read("HTTP/1.0 404\r\nA: b\r\n\r\nabc").unwrap();
        assert_eq!((answer.head.status(), &*answer.body), ("404", &b"abc"[..]));
        assert!(!answer.head.is_success() && !answer.keeps_connection());

        assert!(read("HTTP/1.0 200 OK\r\n").is_err());
    }
}
