//! Claims ports and loopback addresses on Linux, so that no other process of Tribunal uses them. A
//! claim is an abstract Unix socket, which leaves no file.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};

/// A claim that only one process can hold. The kernel releases it when that process ends.
pub(crate) type Claim = UnixListener;

pub(crate) fn port(port: u16) -> Option<Claim> {
    bind_abstract(format!("tribunal-port-{port}"))
}

pub(crate) fn cluster(cluster: u8) -> Option<Claim> {
    bind_abstract(format!("tribunal-loopback-{cluster}"))
}

fn bind_abstract(name: String) -> Option<Claim> {
    UnixListener::bind_addr(&SocketAddr::from_abstract_name(name).ok()?).ok()
}
