//! Finds the user at the other end of a local TCP connection, by asking the kernel for the owner of
//! that socket (`man 7 sock_diag`).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};
use parking_lot::Mutex;

const ROOT: u32 = 0;

/// The type of a request and of its response, from `linux/sock_diag.h`.
const SOCK_DIAG_BY_FAMILY: u16 = 20;

/// The size of `nlmsghdr`, with which every message begins.
const HEADER_SIZE: usize = 16;

// Offsets in a response: `nlmsghdr`, followed by `inet_diag_msg`.
const TYPE: usize = 4;
const REMOTE_PORT: usize = HEADER_SIZE + 6;
const USER: usize = HEADER_SIZE + 64;
const INODE: usize = HEADER_SIZE + 68;

/// Tells the connections of a listener's own user from those of other users.
#[derive(Debug)]
pub struct UserCheck(Mutex<OwnedFd>);

impl UserCheck {
    /// Creates a check for the listener at this address of the caller's network. Returns `None` if
    /// the address is not on loopback, or if this host does not name the users of sockets.
    pub fn open(listener: SocketAddr) -> Option<UserCheck> {
        if !listener.ip().is_loopback() {
            return None;
        }

        let (flags, protocol) = (SockFlag::SOCK_CLOEXEC, SockProtocol::NetlinkSockDiag);
        let descriptor = socket(AddressFamily::Netlink, SockType::Raw, flags, protocol).ok()?;
        let check = UserCheck::from_descriptor(descriptor);
        check.find_listeners_user(listener)?;
        Some(check)
    }

    /// Returns the descriptor, for a process in another namespace. The check stays with the network
    /// and the users of its creator.
    pub fn descriptor(&self) -> RawFd {
        self.0.lock().as_raw_fd()
    }

    /// Creates a check from the [`descriptor`](Self::descriptor) of another process.
    pub fn from_descriptor(descriptor: OwnedFd) -> UserCheck {
        UserCheck(Mutex::new(descriptor))
    }

    /// Returns whether the connection from `peer` to `listener` belongs to the user of the
    /// listener, or to root.
    pub fn is_own_user(&self, listener: SocketAddr, peer: SocketAddr) -> bool {
        let Some(user) = self.find_user(peer, listener) else {
            return false;
        };
        user == ROOT || Some(user) == self.find_listeners_user(listener)
    }

    fn find_listeners_user(&self, listener: SocketAddr) -> Option<u32> {
        let nowhere = match listener {
            SocketAddr::V4(_) => IpAddr::from(Ipv4Addr::UNSPECIFIED),
            SocketAddr::V6(_) => IpAddr::from(Ipv6Addr::UNSPECIFIED),
        };
        self.find_user(listener, (nowhere, 0).into())
    }

    /// Returns the owner of the socket with these two ends.
    fn find_user(&self, local: SocketAddr, remote: SocketAddr) -> Option<u32> {
        let mut response = [0; 1024];
        let socket = self.0.lock();
        let request = build_request(local, remote);
        send(socket.as_raw_fd(), &request, MsgFlags::empty()).ok()?;
        // The kernel has responded by the time that `send` returns.
        let length = recv(socket.as_raw_fd(), &mut response, MsgFlags::MSG_DONTWAIT).ok()?;
        let response = &response[..length];

        // If there is no such connection, the kernel returns an error, or a listener at `local`.
        let is_socket = u16::from_ne_bytes(field(response, TYPE)?) == SOCK_DIAG_BY_FAMILY;
        if !is_socket || u16::from_be_bytes(field(response, REMOTE_PORT)?) != remote.port() {
            return None;
        }

        // A socket that its process has closed has no inode, and may appear to belong to root.
        let user = u32::from_ne_bytes(field(response, USER)?);
        let is_closed = u32::from_ne_bytes(field(response, INODE)?) == 0;
        if is_closed && user == ROOT {
            return None;
        }
        Some(user)
    }
}

fn field<const SIZE: usize>(response: &[u8], offset: usize) -> Option<[u8; SIZE]> {
    response.get(offset..)?.first_chunk().copied()
}

/// Returns an `nlmsghdr`, followed by an `inet_diag_req_v2` for one TCP socket.
fn build_request(local: SocketAddr, remote: SocketAddr) -> Vec<u8> {
    let family = match local {
        SocketAddr::V4(_) => libc::AF_INET,
        SocketAddr::V6(_) => libc::AF_INET6,
    };
    let (no_extensions, padding) = (0, 0);
    let (all_states, any_device, no_cookie) = ([0xff; 4], [0; 4], [0xff; 8]);
    let body = [
        &[
            family as u8,
            libc::IPPROTO_TCP as u8,
            no_extensions,
            padding,
        ][..],
        &all_states,
        &local.port().to_be_bytes(),
        &remote.port().to_be_bytes(),
        &padded_address(local),
        &padded_address(remote),
        &any_device,
        &no_cookie,
    ]
    .concat();

    let sequence_and_sender = [0; 8];
    [
        &((HEADER_SIZE + body.len()) as u32).to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &(libc::NLM_F_REQUEST as u16).to_ne_bytes(),
        &sequence_and_sender,
        &body,
    ]
    .concat()
}

fn padded_address(address: SocketAddr) -> [u8; 16] {
    let mut bytes = [0; 16];
    match address.ip() {
        IpAddr::V4(address) => bytes[..4].copy_from_slice(&address.octets()),
        IpAddr::V6(address) => bytes = address.octets(),
    }
    bytes
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_a_connection_of_the_listeners_user_passes() {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [own, other] = listeners.each_ref().map(|it| it.local_addr().unwrap());
        let check = UserCheck::open(own).unwrap();

        let client = TcpStream::connect(own).unwrap();
        assert!(check.is_own_user(own, client.local_addr().unwrap()));
        // A listener at the address of the peer is not the peer.
        assert!(!check.is_own_user(own, other));
        assert!(!check.is_own_user(own, ([127, 0, 0, 9], 9).into()));
    }
}
