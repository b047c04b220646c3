//! Answers the container's DNS queries, at the address of Docker's own name server. Some programs,
//! such as nginx, are configured with that address, and do not read `/etc/hosts`.

use std::net::{Ipv4Addr, UdpSocket};
use std::sync::Arc;
use std::thread;

use simple_dns::rdata::{PTR, RData};
use simple_dns::{CLASS, Name, Packet, PacketFlag, QTYPE, RCODE, ResourceRecord, TYPE};

use crate::layout::{Launch, NameTable};

pub const RESOLV_CONF: &str = "nameserver 127.0.0.11\noptions ndots:0\n";
const ADDRESS: (Ipv4Addr, u16) = (Ipv4Addr::new(127, 0, 0, 11), 53);

/// Docker's time to live, in seconds.
const TTL: u32 = 600;

/// The number of addresses that fit into 512 bytes. For a longer reply, a client would ask again
/// over TCP.
const ADDRESSES_MAX: usize = 25;

pub fn start(launch: &Arc<Launch>) -> Result<(), String> {
    let socket = bind().map_err(|error| format!("cannot answer questions about names: {error}"))?;
    let launch = Arc::clone(launch);

    thread::spawn(move || {
        let mut buffer = [0; 1500];
        loop {
            if let Ok((size, client)) = socket.recv_from(&mut buffer)
                && let Some(reply) = reply_to(&buffer[..size], &launch.names)
            {
                // If the reply is lost, the client asks again.
                let _ = socket.send_to(&reply, client);
            }
        }
    });
    Ok(())
}

/// Binds the socket with `SO_REUSEADDR`, because the container may itself be a name server on all
/// its addresses.
fn bind() -> std::io::Result<UdpSocket> {
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::DGRAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&std::net::SocketAddr::from(ADDRESS).into())?;
    Ok(socket.into())
}

/// Builds the reply to a query. The query's random id rotates the addresses of replicas, so that
/// clients spread over them.
fn reply_to(query: &[u8], names: &NameTable) -> Option<Vec<u8>> {
    let query = Packet::parse(query).ok()?;
    let question = query.questions.first()?.clone();
    let name = question.qname.to_string().to_lowercase();

    let mut reply = Packet::new_reply(query.id());
    reply.set_flags(PacketFlag::RECURSION_AVAILABLE | PacketFlag::RECURSION_DESIRED);
    let record = |data| ResourceRecord::new(question.qname.clone(), CLASS::IN, TTL, data);

    if let Some(addresses) = names.addresses.get(&name) {
        // Nodes have only IPv4 addresses. For other types, an empty reply says that the name exists
        // but has no such record.
        if question.qtype == QTYPE::TYPE(TYPE::A) {
            let first = usize::from(query.id()) % addresses.len();
            let rotated = addresses
                .iter()
                .cycle()
                .skip(first)
                .take(addresses.len().min(ADDRESSES_MAX));
            reply
                .answers
                .extend(rotated.map(|address| record(RData::A((*address).into()))));
        }
    } else if let Some(host) = address_in(&name).and_then(|address| names.reverse.get(&address)) {
        reply
            .answers
            .push(record(RData::PTR(PTR(Name::new_unchecked(host)))));
    } else {
        *reply.rcode_mut() = RCODE::NameError;
    }

    reply.questions.push(question);
    reply.build_bytes_vec_compressed().ok()
}

/// Returns the address in the name of a reverse query (RFC 1035, section 3.5).
fn address_in(name: &str) -> Option<Ipv4Addr> {
    let reversed: Ipv4Addr = name.strip_suffix(".in-addr.arpa")?.parse().ok()?;
    Some(Ipv4Addr::from_bits(reversed.to_bits().swap_bytes()))
}
