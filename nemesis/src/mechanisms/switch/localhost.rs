//! Sends the packets for some ports of 127.0.0.1 through the switch. The *switch* is the thread of
//! the harness that forwards all packets between the nodes.
//!
//! Many small stores know their peers only as `localhost:7002`. A relay at that port would accept
//! connections for a dead node, and acknowledge data during a cut. So the kernel routes these packets
//! unchanged, as if a namespace had run:
//!
//! ```text
//! sysctl net.ipv4.conf.net0.route_localnet=1 net.ipv4.conf.net0.accept_local=1
//! ip route add 127.0.0.1 dev net0 src OWN_ADDRESS table 77
//! ip rule add pref 2 lookup local; ip rule del pref 0
//! ip rule add pref 1 dport 7002 lookup 77
//! ```
//!
//! The switch finds the receiver by the port. The response goes to the caller's own address.
//! `man 7 rtnetlink` describes the messages.

use std::io::{ErrorKind, Result};
use std::net::Ipv4Addr;

use super::device::{self, attribute, send_netlink};

/// The number of the routing table for these ports. Any table that the kernel does not use itself
/// would do.
const TABLE: u8 = 77;

// The priorities of rules. The kernel's rule for local addresses must move behind those for ports.
const KERNEL_PRIORITY: u32 = 0;
const PORT_PRIORITY: u32 = 1;
const LOCAL_PRIORITY: u32 = 2;

// From linux/fib_rules.h, linux/if_link.h and linux/ip.h; missing in libc.
const FR_ACT_TO_TBL: u8 = 1;
const FRA_PRIORITY: u16 = 6;
const FRA_DPORT_RANGE: u16 = 24;
const IFLA_INET_CONF: u16 = 1;
const IPV4_DEVCONF_ACCEPT_LOCAL: u16 = 23;
const IPV4_DEVCONF_ROUTE_LOCALNET: u16 = 26;

/// Prepares the calling thread's namespace, whose address is `own`, for a port of localhost.
/// `is_owner` is true for the node that listens at that port. In all other namespaces, packets for
/// the port leave for the switch.
pub fn add_port(own: Ipv4Addr, port: u16, is_owner: bool) -> Result<()> {
    allow_localhost_on_device()?;
    // Ignore a failure. Containers have /proc/sys read-only, and the kernel chooses only high ports
    // for callers, so only a port such as gRPC's 50051 needs the reservation.
    let _ = reserve_port(port);
    if is_owner {
        return Ok(());
    }

    add_route(own)?;
    // The first time, move the kernel's rule for local addresses behind the rules for ports.
    if add_rule(&rule(LOCAL_PRIORITY, libc::RT_TABLE_LOCAL))? {
        send_netlink(
            libc::RTM_DELRULE,
            0,
            &rule(KERNEL_PRIORITY, libc::RT_TABLE_LOCAL),
        )?;
    }

    let range = attribute(FRA_DPORT_RANGE, &port.to_ne_bytes().repeat(2));
    add_rule(&[rule(PORT_PRIORITY, TABLE), range].concat()).map(drop)
}

fn allow_localhost_on_device() -> Result<()> {
    let options = [IPV4_DEVCONF_ACCEPT_LOCAL, IPV4_DEVCONF_ROUTE_LOCALNET];
    let options = options.map(|option| attribute(option, &1_u32.to_ne_bytes()));
    let for_ipv4 = attribute(
        libc::AF_INET as u16,
        &attribute(IFLA_INET_CONF, &options.concat()),
    );
    device::change(&attribute(libc::IFLA_AF_SPEC, &for_ipv4))
}

/// Keeps the kernel from choosing this port for a caller, whose responses would then go astray.
fn reserve_port(port: u16) -> Result<()> {
    let file = "/proc/sys/net/ipv4/ip_local_reserved_ports";
    let ports = format!("{port},{}", std::fs::read_to_string(file)?);
    std::fs::write(file, ports.trim_end_matches([',', '\n']))
}

fn add_route(own: Ipv4Addr) -> Result<()> {
    // struct rtmsg, for a prefix of 32 bits
    let mut route = vec![libc::AF_INET as u8, 32, 0, 0, TABLE];
    route.extend([libc::RTPROT_STATIC, libc::RT_SCOPE_LINK, libc::RTN_UNICAST]);
    route.extend([0; 4]);

    route.extend(attribute(libc::RTA_DST, &Ipv4Addr::LOCALHOST.octets()));
    route.extend(attribute(libc::RTA_PREFSRC, &own.octets()));
    route.extend(attribute(libc::RTA_OIF, &device::index().to_ne_bytes()));
    send_netlink(
        libc::RTM_NEWROUTE,
        libc::NLM_F_CREATE | libc::NLM_F_REPLACE,
        &route,
    )
}

/// Encodes a rule that looks up all packets in a table.
fn rule(priority: u32, table: u8) -> Vec<u8> {
    // struct fib_rule_hdr
    let mut rule = vec![libc::AF_INET as u8, 0, 0, 0, table, 0, 0, FR_ACT_TO_TBL];
    rule.extend([0; 4]);
    rule.extend(attribute(FRA_PRIORITY, &priority.to_ne_bytes()));
    rule
}

/// Adds a rule, and returns whether it is new. The harness keeps its rules from one run to the
/// next.
fn add_rule(rule: &[u8]) -> Result<bool> {
    match send_netlink(
        libc::RTM_NEWRULE,
        libc::NLM_F_CREATE | libc::NLM_F_EXCL,
        rule,
    ) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
        added => added.map(|()| true),
    }
}
