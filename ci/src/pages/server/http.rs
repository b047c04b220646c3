//! A minimal HTTP server for reading: one request per connection, without a body.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

const HEAD_MAX: u64 = 64 << 10;

/// The timeout for a silent client.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, PartialEq, Eq)]
pub struct HttpRequest {
    pub method: String,
    /// Without `?` and `#`.
    pub path: String,
    /// The `Host` header.
    pub host: Option<String>,
    /// The `Origin` header: the site of the page that sent the request.
    pub origin: Option<String>,
}

impl HttpRequest {
    /// Whether a page of another site sent it. Browsers name the site in every request that can
    /// start work. Other clients name none.
    pub fn is_from_other_site(&self) -> bool {
        let Some(origin) = &self.origin else {
            return false;
        };
        match (origin.split_once("://"), &self.host) {
            (Some((_scheme, site)), Some(host)) => !site.eq_ignore_ascii_case(host),
            _ => true,
        }
    }
}

pub struct Response {
    status: u16,
    headers: Vec<(&'static str, String)>,
    body: Body,
}

enum Body {
    Text(String),
    File(File),
}

impl Response {
    pub fn text(text: String, kind: &str) -> Response {
        Response::new(Body::Text(text)).header("Content-Type", &format!("{kind}; charset=utf-8"))
    }

    pub fn file(file: File, kind: &str) -> Response {
        Response::new(Body::File(file)).header("Content-Type", kind)
    }

    pub fn error(status: u16, why: &str) -> Response {
        let answer = Response::text(format!("{why}\n"), "text/plain");
        Response { status, ..answer }
    }

    fn new(body: Body) -> Response {
        let headers = vec![
            ("Cache-Control", "no-store".to_owned()),
            ("X-Content-Type-Options", "nosniff".to_owned()),
            // Another site could open a page in a hidden frame, and so make it start work.
            ("X-Frame-Options", "DENY".to_owned()),
            (
                "Content-Security-Policy",
                "frame-ancestors 'none'".to_owned(),
            ),
            ("Connection", "close".to_owned()),
        ];
        Response {
            status: 200,
            headers,
            body,
        }
    }

    pub fn header(mut self, name: &'static str, value: &str) -> Response {
        // A newline in the value could add another header.
        self.headers.push((name, value.replace(['\r', '\n'], "")));
        self
    }

    fn write(self, mut to: &TcpStream, has_body: bool) -> io::Result<()> {
        let length = match &self.body {
            Body::Text(text) => text.len() as u64,
            Body::File(file) => file.metadata()?.len(),
        };
        let mut head = format!("HTTP/1.1 {} {}\r\n", self.status, status_text(self.status));
        for (name, value) in &self.headers {
            head += &format!("{name}: {value}\r\n");
        }
        head += &format!("Content-Length: {length}\r\n\r\n");
        to.write_all(head.as_bytes())?;
        match self.body {
            _ if !has_body => Ok(()),
            Body::Text(text) => to.write_all(text.as_bytes()),
            // The file may grow in the meantime.
            Body::File(file) => io::copy(&mut file.take(length), &mut to).map(drop),
        }
    }
}

fn status_text(status: u16) -> &'static str {
    match status {
        200 => "OK",
        301 => "Moved Permanently",
        400 => "Bad Request",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        431 => "Request Header Fields Too Large",
        _ => "Internal Server Error",
    }
}

pub fn serve(stream: &TcpStream, answer: impl FnOnce(&HttpRequest) -> Response) -> io::Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let (answer, has_body) = match read_request(stream)? {
        Ok(request) => (answer(&request), request.method != "HEAD"),
        Err(refused) => (refused, true),
    };
    answer.write(stream, has_body)?;
    stream.shutdown(Shutdown::Write)?;
    // Closing a connection with unread data could lose the answer.
    io::copy(&mut stream.take(16 * HEAD_MAX), &mut io::sink()).map(drop)
}

/// Reads the head of a request, or returns the answer that refuses it.
fn read_request(from: impl Read) -> io::Result<Result<HttpRequest, Response>> {
    let mut head = BufReader::new(from.take(HEAD_MAX));
    let mut next = || {
        let mut line = Vec::new();
        head.read_until(b'\n', &mut line)?;
        let is_whole = line.last() == Some(&b'\n');
        let line = String::from_utf8_lossy(&line).trim_end().to_owned();
        io::Result::Ok(is_whole.then_some(line))
    };
    let first = next()?;
    let mut host = None;
    let mut origin = None;
    let mut line = first.clone();
    while let Some(header) = line.filter(|line| !line.is_empty()) {
        if let Some((name, value)) = header.split_once(':') {
            match &*name.to_ascii_lowercase() {
                "host" => host = Some(value.trim().to_owned()),
                "origin" => origin = Some(value.trim().to_owned()),
                _ => {}
            }
        }
        line = next()?;
        if line.is_none() {
            let why = "expected the whole head of a request, of at most 64 KiB";
            return Ok(Err(Response::error(431, why)));
        }
    }
    let first = first.unwrap_or_default();
    let mut words = first.split(' ');
    let (Some(method), Some(address)) = (words.next(), words.next()) else {
        return Ok(Err(Response::error(400, "expected a request of HTTP")));
    };
    let path = address.split(['?', '#']).next().unwrap_or_default();
    Ok(Ok(HttpRequest {
        method: method.to_owned(),
        path: path.to_owned(),
        host,
        origin,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_is_read_up_to_a_limit() {
        let read = |text: &str| {
            read_request(text.as_bytes())
                .unwrap()
                .map_err(|it| it.status)
        };
        let request = read("GET /run/a?b#c HTTP/1.1\r\nA: b\r\nhost: localhost:1\r\n\r\n");
        let wanted = HttpRequest {
            method: "GET".to_owned(),
            path: "/run/a".to_owned(),
            host: Some("localhost:1".to_owned()),
            origin: None,
        };
        assert_eq!(request, Ok(wanted));
        let long = |length| format!("GET / HTTP/1.1\r\nA: {}\r\n\r\n", "x".repeat(length));
        assert!(read(&long(60 << 10)).is_ok());
        assert_eq!(read(&long(64 << 10)), Err(431));
        assert_eq!(read(""), Err(400));
        assert_eq!(read("GET\r\n\r\n"), Err(400));
    }
}
