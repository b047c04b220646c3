//! The local web server of `serve` and `explore`. It refuses requests from other users, and from the
//! pages of other sites.

mod access;
mod http;

use std::io;
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tiny_http::Server;
use tribunal_terminal::exit::usage;
use tribunal_terminal::interrupt::Interrupt;

use self::access::Access;
pub use self::http::{HttpRequest, Response};

const ADDRESS: &str = "127.0.0.1:8080";

/// The interval at which the server checks for Ctrl-C. It is short enough that Ctrl-C seems to act
/// at once.
const INTERRUPT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The content security policy of served pages. It lets a page request data from this server only.
pub const POLICY: &str = "default-src 'none'; connect-src 'self'; img-src data:; \
                      style-src 'unsafe-inline'; script-src 'unsafe-inline'";

/// Answers requests until Ctrl-C, and returns the address on which it listened.
pub fn until_interrupted(
    address: Option<&str>,
    what: &str,
    respond: impl Fn(&HttpRequest) -> Response + Send + Sync + 'static,
) -> anyhow::Result<SocketAddr> {
    let (listener, address) = listen(address)?;
    let (interrupt, _runtime) = Interrupt::listen_blocking("stopping the server")?;
    let access = Access::new(address).context("generate a token")?;
    eprintln!("{what}: {} (Ctrl-C stops it)", access.url());

    let is_local = address.ip().is_loopback();
    let respond = move |request: &HttpRequest| {
        // Protects against DNS rebinding: a foreign page must not read this server.
        if is_local && !is_this_machine(request) {
            let why = "open this page under a local address, such as http://localhost";
            return Response::error(403, why);
        }
        if request.is_from_other_site() {
            return Response::error(403, "this server answers only its own pages");
        }
        access.guard(request, || respond(request))
    };

    let respond = Arc::new(respond);
    let mut server = start_accepting(&listener).context("listen on an address")?;
    while !interrupt.is_set() {
        let request = match server.recv_timeout(INTERRUPT_POLL_INTERVAL) {
            Ok(Some(request)) => request,
            Ok(None) => continue,
            Err(error) => {
                // `tiny_http` accepts nothing more after an error, such as a lack of file
                // descriptors, so start it again.
                tracing::debug!(%error, "a connection could not be accepted");
                server = resume_accepting(&listener, &interrupt).unwrap_or(server);
                continue;
            }
        };

        // A slow reader must not block others.
        let respond = Arc::clone(&respond);
        std::thread::spawn(move || {
            if let Err(error) = http::serve(request, &*respond) {
                tracing::debug!(%error, "a reader went away");
            }
        });
    }
    Ok(address)
}

fn start_accepting(listener: &TcpListener) -> io::Result<Server> {
    Server::from_listener(listener.try_clone()?, None).map_err(io::Error::other)
}

/// Starts accepting connections again, and retries until that succeeds. Returns `None` after
/// Ctrl-C.
fn resume_accepting(listener: &TcpListener, interrupt: &Interrupt) -> Option<Server> {
    while !interrupt.is_set() {
        std::thread::sleep(INTERRUPT_POLL_INTERVAL);
        if let Ok(server) = start_accepting(listener) {
            return Some(server);
        }
    }
    None
}

/// Listens on the requested address, or on the default port, or on any free port.
fn listen(asked: Option<&str>) -> anyhow::Result<(TcpListener, SocketAddr)> {
    let address = asked.unwrap_or(ADDRESS);
    // A port without an address means this host.
    let address = match address.parse::<u16>() {
        Ok(port) => format!("127.0.0.1:{port}"),
        Err(_) => address.to_owned(),
    };
    let wrong = |why, remedy| usage(format!("cannot listen on {address}: {why}; {remedy}"));
    let expected = format!("expected an address and a port, such as {ADDRESS}");
    let places = address.to_socket_addrs();
    let places: Vec<SocketAddr> = places.map_err(|error| wrong(error, &*expected))?.collect();
    let listener = match TcpListener::bind(&places[..]) {
        Err(_) if asked.is_none() => TcpListener::bind("127.0.0.1:0"),
        listener => listener,
    };
    let listener = listener.map_err(|error| wrong(error, "choose another address"))?;
    let address = listener.local_addr().context("listen on an address")?;
    Ok((listener, address))
}

/// Returns whether the `Host` header names this host, by a loopback address or as `localhost`.
fn is_this_machine(request: &HttpRequest) -> bool {
    // Browsers always send the header, so a request without it comes from no web page.
    let Some(host) = request.host.as_deref() else {
        return true;
    };
    let name = match host.parse::<SocketAddr>() {
        Ok(address) => return address.ip().is_loopback(),
        Err(_) => host.split(':').next().unwrap_or_default(),
    };
    let address = name.parse::<std::net::Ipv4Addr>();
    name == "localhost" || host == "[::1]" || address.is_ok_and(|ip| ip.is_loopback())
}
