//! Creates the network devices of the virtual network. Each node has a network namespace with one
//! device, whose other end belongs to the harness. The *switch*, a thread of the harness, forwards
//! all packets between these ends, and so can drop or delay them.
//!
//! A *port* is this process's end of a device. There are two kinds, and both carry a
//! `virtio_net_hdr` followed by an Ethernet frame.
//!
//! - `tun`: a TAP device. It needs access to /dev/net/tun.
//! - `packet`: a pair of virtual Ethernet devices, whose far end is read through an AF_PACKET
//!   socket. This kind needs no device file.
//!
//! No device uses ARP, so each frame has the device's own Ethernet address as both source and
//! destination. The switch needs no Ethernet header, so [`Port`] strips it on reading, and adds it
//! on writing:
//!
//! ```text
//! device    virtio_net_hdr | Ethernet header | IP packet
//! switch    virtio_net_hdr | IP packet
//! ```
//!
//! The file has helpers for namespaces first, then `Port`, then the creation of the two kinds of
//! device, and last the wrappers for netlink and `ioctl`.

use std::fs::{File, OpenOptions};
use std::io::{Error, IoSlice, IoSliceMut, Read, Result, Write};
use std::mem;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::thread;

use nix::errno::Errno;
use nix::sched::{CloneFlags, setns, unshare};

pub use crate::mechanisms::netns::Kind;

/// The name of a node's device, except in a container.
const DEVICE: &str = "net0";

/// The name of a container's device, which the entry points of images expect.
///
/// Other devices do not get this name, because [`remove`] deletes by name, and may run in a
/// namespace that has a real `eth0`.
const CONTAINER_DEVICE: &str = "eth0";

/// The size of the `virtio_net_hdr` in front of each packet.
pub(super) const HEADER: usize = 10;

// From linux/if_packet.h and linux/veth.h; missing in libc.
const PACKET_VNET_HDR: i32 = 15;
const PACKET_IGNORE_OUTGOING: i32 = 23;
const VETH_INFO_PEER: u16 = 1;
// From linux/ethtool.h.
const ETHTOOL_STSO: u32 = 0x1f;

// From linux/rtnetlink.h and linux/if_link.h.
const RTM_NEWLINKPROP: u16 = 108;
const IFLA_PROP_LIST: u16 = 52;
const IFLA_ALT_IFNAME: u16 = 53;

// The sizes of an Ethernet header, a `struct nlmsghdr` and a `struct ifinfomsg`.
const ETHERNET_HEADER: usize = 14;
const NETLINK_HEADER: u32 = 16;
const LINK_HEADER: usize = 16;

/// The addresses and masks of multicast, and of the broadcast to all hosts. A node outside a
/// container has no default route. Without these routes, its program would have to name the device
/// to send such packets.
const GROUP_ROUTES: [(Ipv4Addr, Ipv4Addr); 2] = [
    (Ipv4Addr::new(224, 0, 0, 0), Ipv4Addr::new(240, 0, 0, 0)),
    (Ipv4Addr::BROADCAST, Ipv4Addr::BROADCAST),
];

/// Returns the first kind of port that works in this thread's namespaces.
pub fn usable() -> Result<Kind> {
    let try_one = |kind| {
        in_thread(move || {
            unshare(CloneFlags::CLONE_NEWNET)?;
            let far_side = far_side(kind)?;
            // The namespace is thrown away, so any address will do.
            let (address, is_persistent) = (Ipv4Addr::new(10, 77, 0, 1), false);
            Port::open(kind, address, &far_side, is_persistent)?;
            Ok(kind)
        })
    };
    try_one(Kind::Tun).or_else(|_| try_one(Kind::Packet))
}

/// Runs `work` in its own thread, because every thread can have other namespaces.
fn in_thread<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    let done = thread::scope(|scope| scope.spawn(work).join());
    done.unwrap_or_else(|_| Err(Error::other("a thread panicked")))
}

/// Opens the network namespace of the calling thread. The namespace exists as long as the
/// descriptor is open.
pub fn here() -> Result<OwnedFd> {
    Ok(File::open("/proc/thread-self/ns/net")?.into())
}

/// Runs `work` in a namespace. Sockets that it opens stay in that namespace.
pub fn within<T: Send>(namespace: &OwnedFd, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    in_thread(|| {
        setns(namespace, CloneFlags::CLONE_NEWNET)?;
        work()
    })
}

/// Returns the namespace for the far ends of devices. Nothing listens there, because the kernel
/// would otherwise respond to packets too.
pub fn far_side(kind: Kind) -> Result<OwnedFd> {
    // The far end of a TAP device is a file descriptor, so this kind never uses the namespace.
    if kind == Kind::Tun {
        return here();
    }
    in_thread(|| {
        unshare(CloneFlags::CLONE_NEWNET)?;
        // With IPv6, the far side would send packets of its own.
        disable_ipv6();
        here()
    })
}

/// Disables IPv6 for the devices that the calling thread's namespace gets from now on.
fn disable_ipv6() {
    // The kernel may have no IPv6.
    let _ = std::fs::write("/proc/sys/net/ipv6/conf/default/disable_ipv6", "1");
}

/// This process's end of a device.
#[derive(Debug)]
pub struct Port {
    /// The TAP descriptor or the packet socket, on which frames are read and written.
    pub(super) data: File,
    pub(super) address: Ipv4Addr,
    name: &'static str,
    /// A socket in the device's namespace. An `ioctl` on it configures the device from any thread.
    control: OwnedFd,
    /// The Ethernet header of every packet for the device.
    ethernet: Vec<u8>,
}

impl Port {
    /// Creates a device with this address in the calling thread's namespace. A TAP device normally
    /// vanishes when its port is closed. With `is_persistent`, it is removed together with its
    /// namespace instead, which takes the kernel less time.
    pub fn open(
        kind: Kind,
        address: Ipv4Addr,
        far_side: &OwnedFd,
        is_persistent: bool,
    ) -> Result<Port> {
        let port = Port::open_named(DEVICE, kind, address, far_side, is_persistent)?;
        for (network, mask) in GROUP_ROUTES {
            port.add_route(network, mask, None)?;
        }
        Ok(port)
    }

    /// Creates a device as Docker does, in the new namespace of the calling thread.
    pub(super) fn open_for_container(
        kind: Kind,
        address: Ipv4Addr,
        far_side: &OwnedFd,
        gateway: Ipv4Addr,
    ) -> Result<Port> {
        // With an IPv6 address, `localhost` would resolve to ::1 first.
        disable_ipv6();
        let is_persistent = true;
        let port = Port::open_named(CONTAINER_DEVICE, kind, address, far_side, is_persistent)?;
        // A gateway outside the device's /24 subnet needs a route of its own.
        if address.octets()[..3] != gateway.octets()[..3] {
            port.add_route_to(gateway)?;
        }
        port.add_route(Ipv4Addr::UNSPECIFIED, Ipv4Addr::UNSPECIFIED, Some(gateway))?;

        // Add `net0` as an alternative name, because users' files for earlier releases may refer to
        // it. `change` and `index` use that name too.
        let name = attribute(libc::IFLA_IFNAME, &c_string(CONTAINER_DEVICE));
        let other_name = attribute(IFLA_ALT_IFNAME, &c_string(DEVICE));
        let properties = attribute(IFLA_PROP_LIST | libc::NLA_F_NESTED as u16, &other_name);
        send_link_request(RTM_NEWLINKPROP, 0, &[name, properties].concat())?;
        Ok(port)
    }

    fn open_named(
        name: &'static str,
        kind: Kind,
        address: Ipv4Addr,
        far_side: &OwnedFd,
        is_persistent: bool,
    ) -> Result<Port> {
        let data = match kind {
            Kind::Tun => open_tap(name, is_persistent)?,
            Kind::Packet => open_packet(name, address, far_side)?,
        };

        // Programs derive ids from the hardware address, so each device has its own: the locally
        // administered prefix 02:42, and then its IP address.
        let hardware = [&[0x02, 0x42][..], &address.octets()].concat();
        change_named(name, &attribute(libc::IFLA_ADDRESS, &hardware))?;

        set_up("lo", 0)?;
        set_up(name, libc::IFF_NOARP | libc::IFF_MULTICAST)?;
        let control = socket(libc::AF_INET, libc::SOCK_DGRAM)?;
        give_address(&control, name, address)?;

        let ethernet = [
            &hardware[..],
            &hardware,
            &(libc::ETH_P_IP as u16).to_be_bytes(),
        ]
        .concat();
        Ok(Port {
            data,
            address,
            name,
            control,
            ethernet,
        })
    }

    /// Gives the device another address, without a subnet.
    pub(super) fn add_address(&self, address: Ipv4Addr) -> Result<()> {
        // A separate label keeps the first address from being replaced (`man 7 netdevice`).
        let label = format!("{}:{:x}", self.name, address.to_bits());
        for (call, given) in [
            (libc::SIOCSIFADDR, address),
            (libc::SIOCSIFNETMASK, Ipv4Addr::BROADCAST),
        ] {
            let mut request = if_request(&label);
            request.ifr_ifru.ifru_addr = socket_address(given);
            ioctl(&self.control, call as _, &mut request)?;
        }
        Ok(())
    }

    /// Sends the packets for a single address to the switch.
    pub(super) fn add_route_to(&self, address: Ipv4Addr) -> Result<()> {
        self.add_route(address, Ipv4Addr::BROADCAST, None)
    }

    fn add_route(
        &self,
        network: Ipv4Addr,
        mask: Ipv4Addr,
        gateway: Option<Ipv4Addr>,
    ) -> Result<()> {
        let mut device = c_string(self.name);
        // SAFETY: an all-zero route is valid.
        let mut route: libc::rtentry = unsafe { mem::zeroed() };
        route.rt_dst = socket_address(network);
        route.rt_genmask = socket_address(mask);
        route.rt_flags = libc::RTF_UP;
        route.rt_dev = device.as_mut_ptr().cast();
        if let Some(gateway) = gateway {
            route.rt_gateway = socket_address(gateway);
            route.rt_flags |= libc::RTF_GATEWAY;
        }

        // SAFETY: the call takes a route, and the name of its device ends with a zero.
        Errno::result(unsafe {
            libc::ioctl(self.control.as_raw_fd(), libc::SIOCADDRT as _, &route)
        })?;
        Ok(())
    }

    /// Turns TCP segmentation offload on or off. With it, the kernel passes up to 64 KiB as one
    /// packet, which is fast. It must be off while a fault such as `loss` selects single packets.
    pub(super) fn set_segmentation_offload(&self, is_on: bool) -> Result<()> {
        let mut value = [ETHTOOL_STSO, u32::from(is_on)];
        let mut request = if_request(self.name);
        request.ifr_ifru.ifru_data = value.as_mut_ptr().cast();
        ioctl(&self.control, libc::SIOCETHTOOL as _, &mut request)
    }

    /// Reads a `virtio_net_hdr` and its IP packet into `buffer`, and returns their size. Returns
    /// `None` if no frame is waiting, or the read fails.
    pub(super) fn read(&self, buffer: &mut [u8]) -> Option<usize> {
        let (header, packet) = buffer.split_at_mut(HEADER);
        let ethernet = &mut [0; ETHERNET_HEADER];
        let parts = [header, ethernet, packet].map(IoSliceMut::new);
        // This is `readv`, but the supervisor of virtual time need not stop it.
        let (vectors, at_position) = (parts.as_ptr().cast(), -1);
        // SAFETY: an `IoSliceMut` is an `iovec`, and there are three.
        let size = unsafe { libc::preadv2(self.data.as_raw_fd(), vectors, 3, at_position, 0) };
        usize::try_from(size).ok()?.checked_sub(ETHERNET_HEADER)
    }

    /// Writes a packet in the form that `read` returns. A full device drops the packet, as a real
    /// device would.
    pub(super) fn write(&self, packet: &[u8]) {
        let (header, packet) = packet.split_at(HEADER);
        let parts = [header, &self.ethernet, packet].map(IoSlice::new);
        let _ = (&self.data).write_vectored(&parts);
    }
}

/// Removes the device from the calling thread's namespace, if there is one.
pub fn remove() {
    let name = attribute(libc::IFLA_IFNAME, &c_string(DEVICE));
    let _ = send_link_request(libc::RTM_DELLINK, 0, &name);
}

/// Sets attributes of the device in the calling thread's namespace.
pub(super) fn change(attributes: &[u8]) -> Result<()> {
    change_named(DEVICE, attributes)
}

fn change_named(name: &str, attributes: &[u8]) -> Result<()> {
    let name = attribute(libc::IFLA_IFNAME, &c_string(name));
    send_link_request(libc::RTM_SETLINK, 0, &[&name, attributes].concat())
}

/// Returns the index of the device in the calling thread's namespace.
pub(super) fn index() -> u32 {
    // SAFETY: the name ends with a zero.
    unsafe { libc::if_nametoindex(c_string(DEVICE).as_ptr().cast()) }
}

/// Creates a TAP device in the namespace of the calling thread.
fn open_tap(name: &str, is_persistent: bool) -> Result<File> {
    let mut options = OpenOptions::new();
    options.custom_flags(libc::O_NONBLOCK);
    let tun = options.read(true).write(true).open("/dev/net/tun")?;
    let mut request = if_request(name);
    request.ifr_ifru.ifru_flags =
        (libc::IFF_TAP | libc::IFF_NO_PI | libc::IFF_VNET_HDR) as libc::c_short;
    ioctl(&tun, libc::TUNSETIFF as _, &mut request)?;
    // Allow TCP segments of up to 64 KiB with unfinished checksums.
    let offload = libc::TUN_F_CSUM | libc::TUN_F_TSO4;
    for (call, number) in [
        (libc::TUNSETOFFLOAD, offload as libc::c_ulong),
        (libc::TUNSETPERSIST, is_persistent.into()),
    ] {
        // SAFETY: both calls take a number.
        Errno::result(unsafe { libc::ioctl(tun.as_raw_fd(), call as _, number) })?;
    }
    Ok(tun)
}

/// Creates a pair of virtual Ethernet devices, and returns a packet socket on the far end.
fn open_packet(name: &str, address: Ipv4Addr, far_side: &OwnedFd) -> Result<File> {
    let far_name = format!("port{:x}", address.to_bits());
    // An earlier network may have left a device with this name in the namespace.
    remove();
    create_veth(name, &far_name, far_side)?;
    within(far_side, || {
        set_up(&far_name, libc::IFF_NOARP)?;
        // Give the socket no protocol until it is bound. Otherwise the packets of all devices would
        // queue up.
        let socket = socket(libc::AF_PACKET, libc::SOCK_RAW | libc::SOCK_NONBLOCK)?;
        set_option(&socket, libc::SOL_PACKET, PACKET_VNET_HDR, 1)?;
        set_option(&socket, libc::SOL_PACKET, PACKET_IGNORE_OUTGOING, 1)?;
        // Room for several of the largest segments. Only root can get all of it.
        let room = 8 << 20;
        set_option(&socket, libc::SOL_SOCKET, libc::SO_RCVBUFFORCE, room)
            .or_else(|_| set_option(&socket, libc::SOL_SOCKET, libc::SO_RCVBUF, room))?;
        // SAFETY: an all-zero address is valid, the name ends with a zero, and the size is that of
        // the address.
        Errno::result(unsafe {
            let mut to: libc::sockaddr_ll = mem::zeroed();
            to.sll_family = libc::AF_PACKET as u16;
            to.sll_protocol = (libc::ETH_P_IP as u16).to_be();
            to.sll_ifindex = libc::if_nametoindex(c_string(&far_name).as_ptr().cast()) as i32;
            let size = mem::size_of_val(&to) as libc::socklen_t;
            libc::bind(socket.as_raw_fd(), (&raw const to).cast(), size)
        })?;
        Ok(socket.into())
    })
}

/// Creates a pair of devices: `name` in the calling thread's namespace, and `peer` in `far_side`.
fn create_veth(name: &str, peer: &str, far_side: &OwnedFd) -> Result<()> {
    let in_namespace = far_side.as_raw_fd().to_ne_bytes();
    let peer = [
        vec![0; LINK_HEADER],
        attribute(libc::IFLA_IFNAME, &c_string(peer)),
        attribute(libc::IFLA_NET_NS_FD, &in_namespace),
    ];
    let data = attribute(VETH_INFO_PEER, &peer.concat());
    let info = [
        attribute(libc::IFLA_INFO_KIND, b"veth"),
        attribute(libc::IFLA_INFO_DATA, &data),
    ];
    let body = [
        attribute(libc::IFLA_IFNAME, &c_string(name)),
        attribute(libc::IFLA_LINKINFO, &info.concat()),
    ];
    let flags = libc::NLM_F_CREATE | libc::NLM_F_EXCL;
    send_link_request(libc::RTM_NEWLINK, flags, &body.concat())
}

/// Encodes a netlink attribute: its length, its type, and its value padded to four bytes.
pub(super) fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = ((value.len() + 4) as u16).to_ne_bytes().to_vec();
    bytes.extend(kind.to_ne_bytes());
    bytes.extend(value);
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

fn c_string(name: &str) -> Vec<u8> {
    [name.as_bytes(), &[0]].concat()
}

/// Sends a netlink request about a device. The `attributes` name the device, so the header for its
/// index and flags stays zero.
fn send_link_request(message_type: u16, flags: i32, attributes: &[u8]) -> Result<()> {
    let header = [0; LINK_HEADER];
    send_netlink(message_type, flags, &[&header, attributes].concat())
}

/// Sends any routing request to the kernel, and waits for its acknowledgement.
pub(super) fn send_netlink(message_type: u16, flags: i32, body: &[u8]) -> Result<()> {
    let flags = (libc::NLM_F_REQUEST | libc::NLM_F_ACK | flags) as u16;
    let length = NETLINK_HEADER + body.len() as u32;
    let mut message = length.to_ne_bytes().to_vec();
    message.extend(message_type.to_ne_bytes());
    message.extend(flags.to_ne_bytes());
    message.extend([0; 8]); // the sequence number and the sender's id
    message.extend(body);
    let mut kernel = File::from(socket(libc::AF_NETLINK, libc::SOCK_RAW)?);
    let mut answer = [0_u8; 1024];
    kernel.write_all(&message)?;
    let _ = kernel.read(&mut answer)?;
    // The acknowledgement has a negated error code after its 16-byte header.
    match i32::from_ne_bytes([answer[16], answer[17], answer[18], answer[19]]) {
        0 => Ok(()),
        error => Err(Error::from_raw_os_error(-error)),
    }
}

/// Brings a device up, as `ip link set DEVICE up` does, and sets these further `IFF_` flags.
pub(in crate::mechanisms) fn set_up(device: &str, flags: i32) -> Result<()> {
    let mut request = if_request(device);
    request.ifr_ifru.ifru_flags = (libc::IFF_UP | flags) as libc::c_short;
    let handle = socket(libc::AF_INET, libc::SOCK_DGRAM)?;
    ioctl(&handle, libc::SIOCSIFFLAGS as _, &mut request)
}

/// Gives a device its address in a /24 subnet. `handle` is any socket in the device's namespace.
fn give_address(handle: &OwnedFd, name: &str, address: Ipv4Addr) -> Result<()> {
    let mask = Ipv4Addr::new(255, 255, 255, 0);
    for (call, given) in [
        (libc::SIOCSIFADDR, address),
        (libc::SIOCSIFNETMASK, mask),
        (libc::SIOCSIFBRDADDR, address | !mask),
    ] {
        let mut request = if_request(name);
        request.ifr_ifru.ifru_addr = socket_address(given);
        ioctl(handle, call as _, &mut request)?;
    }
    Ok(())
}

fn socket_address(given: Ipv4Addr) -> libc::sockaddr {
    // SAFETY: both are plain data of the same size.
    unsafe {
        let mut address: libc::sockaddr_in = mem::zeroed();
        address.sin_family = libc::AF_INET as u16;
        address.sin_addr.s_addr = u32::from_ne_bytes(given.octets());
        mem::transmute::<libc::sockaddr_in, libc::sockaddr>(address)
    }
}

/// Returns an argument for `ioctl` that names the device, and is otherwise zero.
fn if_request(device: &str) -> libc::ifreq {
    // SAFETY: an all-zero request is valid.
    let mut request: libc::ifreq = unsafe { mem::zeroed() };
    for (to, from) in request.ifr_name.iter_mut().zip(device.bytes()) {
        *to = from as libc::c_char;
    }
    request
}

fn ioctl(file: &impl AsRawFd, call: libc::Ioctl, argument: &mut libc::ifreq) -> Result<()> {
    // SAFETY: every call made here takes such a request.
    Errno::result(unsafe { libc::ioctl(file.as_raw_fd(), call, argument) })?;
    Ok(())
}

fn socket(family: i32, kind: i32) -> Result<OwnedFd> {
    // SAFETY: the descriptor is new and has no other owner.
    unsafe {
        let socket = libc::socket(family, kind | libc::SOCK_CLOEXEC, 0);
        Ok(OwnedFd::from_raw_fd(Errno::result(socket)?))
    }
}

fn set_option(socket: &OwnedFd, level: i32, option: i32, value: i32) -> Result<()> {
    let size = mem::size_of::<i32>() as libc::socklen_t;
    let value = (&raw const value).cast();
    // SAFETY: the size is that of the value.
    Errno::result(unsafe { libc::setsockopt(socket.as_raw_fd(), level, option, value, size) })?;
    Ok(())
}
