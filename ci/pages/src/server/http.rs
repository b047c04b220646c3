//! The HTTP requests and responses of the pages' server, on top of `tiny_http`. No request has a
//! body.

use std::fs::File;
use std::io::{self, Cursor, Read, Write};
use std::net::SocketAddr;

use tiny_http::{HTTPVersion, Header, Method};

/// The maximum number of bytes in the address and headers of a request. Browsers send a few KiB.
const HEAD_MAX: usize = 64 << 10;

#[derive(Debug, PartialEq, Eq)]
pub struct HttpRequest {
    pub method: String,
    /// The path, without the query or the fragment.
    pub path: String,
    /// The text after the `?` of the address.
    pub query: String,
    /// The `Cookie` header.
    pub cookies: String,
    /// The address of the client.
    pub peer: Option<SocketAddr>,
    /// The `Host` header.
    pub host: Option<String>,
    /// The `Origin` header: the site of the page that sent the request.
    pub origin: Option<String>,
}

impl HttpRequest {
    fn new(request: &tiny_http::Request) -> HttpRequest {
        let header = |name| {
            let found = request.headers().iter().rfind(|it| it.field.equiv(name));
            found.map(|header| header.value.to_string())
        };
        let address = request.url().split('#').next().unwrap_or_default();
        let (path, query) = address.split_once('?').unwrap_or((address, ""));

        HttpRequest {
            method: request.method().to_string(),
            path: path.to_owned(),
            query: query.to_owned(),
            cookies: header("Cookie").unwrap_or_default(),
            peer: request.remote_addr().copied(),
            host: header("Host"),
            origin: header("Origin"),
        }
    }

    /// Returns whether a page of another site sent the request. Browsers name the site in every
    /// request that can start work. Other clients name none.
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

    fn into_tiny_http(self) -> io::Result<tiny_http::Response<Box<dyn Read>>> {
        let (length, content): (usize, Box<dyn Read>) = match self.body {
            Body::Text(text) => (text.len(), Box::new(Cursor::new(text))),
            Body::File(file) => {
                // The file may grow while it is sent, so stop at its current length.
                let length = file.metadata()?.len();
                (length as usize, Box::new(file.take(length)))
            }
        };

        let mut headers = Vec::new();
        for (name, value) in self.headers {
            let header = Header::from_bytes(name, value);
            headers.push(header.map_err(|()| io::Error::other(format!("{name} is not ASCII")))?);
        }

        let status = self.status.into();
        let response = tiny_http::Response::new(status, headers, content, Some(length), None);
        Ok(response)
    }
}

/// Sends the response to one request.
pub fn serve(
    request: tiny_http::Request,
    answer: impl FnOnce(&HttpRequest) -> Response,
) -> io::Result<()> {
    let response = if head_size(&request) > HEAD_MAX {
        Response::error(431, "expected a request with a head of at most 64 KiB")
    } else {
        answer(&HttpRequest::new(&request))
    };
    let response = response.into_tiny_http()?;

    // Respond with HTTP/1.0, which makes the client close its connection. `tiny_http` can queue a
    // new connection behind a thread that still serves another, and it would then wait as long as a
    // browser keeps that other connection open.
    let version = HTTPVersion(1, 0);
    let omits_body = *request.method() == Method::Head;
    let mut connection = request.into_writer();
    response.raw_print(&mut connection, version, &[], omits_body, None)?;
    connection.flush()
}

fn head_size(request: &tiny_http::Request) -> usize {
    let size_of = |header: &Header| header.field.as_str().len() + header.value.len();
    request.url().len() + request.headers().iter().map(size_of).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use tiny_http::TestRequest;

    use super::*;

    #[test]
    fn a_request_has_a_path_without_its_query_and_headers_in_any_case() {
        let host = Header::from_bytes("host", "localhost:1").unwrap();
        let peer = SocketAddr::from(([127, 0, 0, 1], 9));
        let request = TestRequest::new().with_path("/run/a?b#c").with_header(host);
        let request = request.with_remote_addr(peer);

        let wanted = HttpRequest {
            method: "GET".to_owned(),
            path: "/run/a".to_owned(),
            query: "b".to_owned(),
            cookies: String::new(),
            peer: Some(peer),
            host: Some("localhost:1".to_owned()),
            origin: None,
        };
        assert_eq!(HttpRequest::new(&request.into()), wanted);
    }
}
