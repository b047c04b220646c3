//! Reads and writes IPv4 and TCP packets, as far as the faults of the switch need it. The *switch*
//! is the thread of the harness that forwards all packets between the nodes. Every packet begins
//! with a `virtio_net_hdr`, which the IP header follows.
//!
//! ```text
//! | virtio_net_hdr | IP header | TCP header | payload |
//! 0                IP          start        payload
//! ```
//!
//! A packet is a plain slice of bytes. A `TcpSegment` keeps only the last two offsets, and borrows
//! nothing. So each of its methods takes the packet from which it was parsed, and may change it.
//!
//! Only [`Fragment`] reads fragments. All other functions take whole packets (`fragments.rs`).
//!
//! See RFC 9293, sections 3.1 (header) and 3.5.2 (resets).

use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::Range;

use super::device::HEADER;

/// The offset of the IP header in a packet.
const IP: usize = HEADER;

// The offsets of the IP header's fields in a packet.
const TOTAL_LENGTH: usize = IP + 2;
const IDENTIFICATION: usize = IP + 4;
const FRAGMENTATION: usize = IP + 6;
const PROTOCOL: usize = IP + 9;
const IP_CHECKSUM: usize = IP + 10;
const SOURCE: usize = IP + 12;
const DESTINATION: usize = IP + 16;

/// The length of an IP header without options.
const IP_HEADER_MIN: usize = 20;

// The bits of the field `FRAGMENTATION`. The offset counts units of eight bytes.
const DONT_FRAGMENT: u16 = 0x4000;
const MORE_FRAGMENTS: u16 = 0x2000;
const FRAGMENT_OFFSET: u16 = 0x1fff;

// The offsets of fields within a TCP header. UDP has its ports in the same place.
const DESTINATION_PORT: usize = 2;
const SEQUENCE_NUMBER: usize = 4;
const ACK_NUMBER: usize = 8;
const DATA_OFFSET: usize = 12;
const FLAGS: usize = 13;
const WINDOW: usize = 14;
const TCP_CHECKSUM: usize = 16;

/// The length of a TCP header without options.
const TCP_HEADER_MIN: usize = 20;

/// The most data in a segment on Ethernet.
pub const SEGMENT_MAX: usize = 1460;

/// The length of a UDP header.
const UDP_HEADER: usize = 8;

// The values of the field `PROTOCOL`.
const IGMP: u8 = 2;
const TCP: u8 = 6;
const UDP: u8 = 17;

// The bits of the field `FLAGS`.
pub const FIN: u8 = 1;
pub const SYN: u8 = 2;
pub const RST: u8 = 4;
pub const PSH: u8 = 8;
pub const ACK: u8 = 16;

/// Set in the first byte of a `virtio_net_hdr`: the sender leaves the checksum to the device, and
/// the receiver trusts the packet.
const NEEDS_CHECKSUM: u8 = 1;

/// The two ports of a connection, in the direction of the packet.
pub type PortPair = [u8; 4];

/// Returns `None` if the packet is not IPv4. The address is the last field of the fixed header.
pub fn destination_address(packet: &[u8]) -> Option<Ipv4Addr> {
    match packet.get(IP..IP + 20)? {
        &[version, .., a, b, c, d] if version >> 4 == 4 => Some(Ipv4Addr::new(a, b, c, d)),
        _ => None,
    }
}

pub fn source_address(packet: &[u8]) -> Option<Ipv4Addr> {
    let octets: [u8; 4] = packet.get(SOURCE..SOURCE + 4)?.try_into().ok()?;
    Some(octets.into())
}

/// Returns the destination port of a TCP or UDP packet.
pub fn destination_port(packet: &[u8]) -> Option<u16> {
    let start = after_ip(packet)?;
    let port = packet.get(start + DESTINATION_PORT..start + DESTINATION_PORT + 2)?;
    if !matches!(packet.get(PROTOCOL), Some(&(TCP | UDP))) {
        return None;
    }
    Some(u16::from_be_bytes([port[0], port[1]]))
}

/// Returns whether a packet is a multicast, or a broadcast to the subnet or to all hosts. The
/// kernel's reports on its multicast groups do not count, because the switch sends every multicast
/// to every node anyway.
pub fn is_for_all(packet: &[u8]) -> bool {
    let Some(&[version, .., a, b, c, d]) = packet.get(IP..IP + 20) else {
        return false;
    };
    // Both kinds of broadcast address end in 255.
    let is_group = Ipv4Addr::new(a, b, c, d).is_multicast() || d == u8::MAX;
    version >> 4 == 4 && is_group && packet[PROTOCOL] != IGMP
}

/// Returns whether a program has sent a packet, which is so if it opens a connection or has data.
/// The kernel sends other packets by itself, even long after a program is done.
pub fn is_from_program(packet: &[u8]) -> bool {
    match TcpSegment::parse(packet) {
        Some(tcp) => tcp.has_data(packet) || tcp.flags(packet) & SYN != 0,
        None => packet.get(PROTOCOL) == Some(&UDP),
    }
}

/// Returns the payload of a UDP packet to this port, or `None` for any other packet.
pub fn datagram(packet: &[u8], port: u16) -> Option<&[u8]> {
    let start = after_ip(packet)?;
    let to = packet.get(start + DESTINATION_PORT..start + DESTINATION_PORT + 2)?;
    let is_wanted = packet[PROTOCOL] == UDP && to == port.to_be_bytes();
    is_wanted
        .then(|| packet.get(start + UDP_HEADER..))
        .flatten()
}

/// Returns the offset at which the IP header ends.
fn after_ip(packet: &[u8]) -> Option<usize> {
    Some(IP + usize::from(packet.get(IP)? & 15) * 4)
}

/// Returns the 16-bit field at this offset in a packet.
fn field(packet: &[u8], at: usize) -> u16 {
    u16::from_be_bytes([packet[at], packet[at + 1]])
}

/// Splits an IPv4 packet into its headers, up to the end of that of IP, and its payload.
fn split_ip(packet: &[u8]) -> Option<(&[u8], &[u8])> {
    destination_address(packet)?;
    let start = after_ip(packet).filter(|start| *start >= IP + IP_HEADER_MIN)?;
    let end = IP + usize::from(field(packet, TOTAL_LENGTH));
    Some((packet.get(..start)?, packet.get(start..end)?))
}

/// Like `split_ip`, for a packet that may be sent in fragments: its sender allows that, and has left
/// neither its checksum nor its segmentation to the device.
pub fn split_if_fragmentable(packet: &[u8]) -> Option<(&[u8], &[u8])> {
    let (headers, payload) = split_ip(packet)?;
    let has_offload = headers[..HEADER] != [0; HEADER];
    let is_forbidden = field(headers, FRAGMENTATION) & DONT_FRAGMENT != 0;
    (!has_offload && !is_forbidden).then_some((headers, payload))
}

/// Builds a packet with the part of a datagram's payload that begins at `offset`. With all of the
/// payload, that is the whole datagram. Returns `None` if it is too long for IP.
pub fn assemble(headers: &[u8], part: &[u8], offset: usize, has_more: bool) -> Option<Vec<u8>> {
    let mut packet = [headers, part].concat();
    packet[..HEADER].fill(0);

    let length = u16::try_from(packet.len() - IP).ok()?;
    let more_bit = if has_more { MORE_FRAGMENTS } else { 0 };
    let fragmentation = (offset / 8) as u16 | more_bit;
    packet[TOTAL_LENGTH..TOTAL_LENGTH + 2].copy_from_slice(&length.to_be_bytes());
    packet[FRAGMENTATION..FRAGMENTATION + 2].copy_from_slice(&fragmentation.to_be_bytes());
    fill_ip_checksum(&mut packet[..headers.len()]);
    Some(packet)
}

/// Computes the checksum of the IP header, with which `headers` ends.
fn fill_ip_checksum(headers: &mut [u8]) {
    headers[IP_CHECKSUM..IP_CHECKSUM + 2].fill(0);
    let checksum = !fold(sum(&headers[IP..]));
    headers[IP_CHECKSUM..IP_CHECKSUM + 2].copy_from_slice(&checksum.to_be_bytes());
}

/// The fields that the fragments of one datagram share.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct DatagramId {
    source: Ipv4Addr,
    destination: Ipv4Addr,
    protocol: u8,
    identification: u16,
}

/// A packet with only a part of a datagram.
pub struct Fragment<'a> {
    pub id: DatagramId,
    /// The packet up to the end of its IP header.
    pub headers: &'a [u8],
    pub payload: &'a [u8],
    offset: usize,
    /// False for the last part.
    pub has_more: bool,
}

impl Fragment<'_> {
    /// Returns `None` for a whole packet.
    pub fn parse(packet: &[u8]) -> Option<Fragment<'_>> {
        let (headers, payload) = split_ip(packet)?;
        let fragmentation = field(headers, FRAGMENTATION);
        if fragmentation & (MORE_FRAGMENTS | FRAGMENT_OFFSET) == 0 {
            return None;
        }

        let id = DatagramId {
            source: source_address(packet)?,
            destination: destination_address(packet)?,
            protocol: headers[PROTOCOL],
            identification: field(headers, IDENTIFICATION),
        };
        Some(Fragment {
            id,
            headers,
            payload,
            offset: usize::from(fragmentation & FRAGMENT_OFFSET) * 8,
            has_more: fragmentation & MORE_FRAGMENTS != 0,
        })
    }

    /// The place of this part in the datagram's payload.
    pub fn range(&self) -> Range<usize> {
        self.offset..self.offset + self.payload.len()
    }
}

/// The fields of a segment that the ends of a connection need.
#[derive(Clone, Copy, Debug)]
pub struct TcpHeader {
    pub source: SocketAddrV4,
    pub destination: SocketAddrV4,
    pub sequence_number: u32,
    pub acknowledged: u32,
    pub flags: u8,
    pub window: u16,
}

impl TcpHeader {
    pub fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// Builds a packet. The only option is the size of segments, in a handshake.
    pub fn to_packet(self, data: &[u8]) -> Vec<u8> {
        let [high, low] = (SEGMENT_MAX as u16).to_be_bytes();
        let options: &[u8] = if self.has(SYN) {
            &[2, 4, high, low]
        } else {
            &[]
        };
        let tcp_length = TCP_HEADER_MIN + options.len();
        let length = (IP_HEADER_MIN + tcp_length + data.len()) as u16;

        // An IPv4 header of five words, with a TTL of 64.
        let mut packet = Vec::with_capacity(HEADER + usize::from(length));
        packet.extend_from_slice(&[0; HEADER]);
        packet.extend_from_slice(&[0x45, 0]);
        packet.extend_from_slice(&length.to_be_bytes());
        packet.extend_from_slice(&[0, 0, 0, 0, 64, TCP, 0, 0]);
        packet.extend_from_slice(&self.source.ip().octets());
        packet.extend_from_slice(&self.destination.ip().octets());

        packet.extend_from_slice(&self.source.port().to_be_bytes());
        packet.extend_from_slice(&self.destination.port().to_be_bytes());
        packet.extend_from_slice(&self.sequence_number.to_be_bytes());
        packet.extend_from_slice(&self.acknowledged.to_be_bytes());
        packet.extend_from_slice(&[(tcp_length as u8 / 4) << 4, self.flags]);
        packet.extend_from_slice(&self.window.to_be_bytes());
        // The checksum and the urgent pointer.
        packet.extend_from_slice(&[0; 4]);
        packet.extend_from_slice(options);
        packet.extend_from_slice(data);

        let start = IP + IP_HEADER_MIN;
        let payload = start + tcp_length;
        TcpSegment { start, payload }.fill_checksums(&mut packet);
        packet
    }
}

/// The offsets of the TCP header and of the payload within a packet.
#[derive(Clone, Copy)]
pub struct TcpSegment {
    start: usize,
    payload: usize,
}

impl TcpSegment {
    pub fn parse(packet: &[u8]) -> Option<TcpSegment> {
        let start = after_ip(packet)?;
        let payload = start + usize::from(packet.get(start + DATA_OFFSET)? >> 4) * 4;
        let is_whole = packet[PROTOCOL] == TCP && payload <= packet.len();
        is_whole.then_some(TcpSegment { start, payload })
    }

    pub fn connection(self, packet: &[u8]) -> PortPair {
        let ports = &packet[self.start..self.start + 4];
        [ports[0], ports[1], ports[2], ports[3]]
    }

    pub fn header(self, packet: &[u8]) -> TcpHeader {
        let address = |ip: usize, port: usize| {
            let ip = Ipv4Addr::new(packet[ip], packet[ip + 1], packet[ip + 2], packet[ip + 3]);
            SocketAddrV4::new(ip, field(packet, self.start + port))
        };
        TcpHeader {
            source: address(SOURCE, 0),
            destination: address(DESTINATION, DESTINATION_PORT),
            sequence_number: self.sequence_number(packet),
            acknowledged: self.number(packet, ACK_NUMBER),
            flags: self.flags(packet),
            window: field(packet, self.start + WINDOW),
        }
    }

    fn flags(self, packet: &[u8]) -> u8 {
        packet[self.start + FLAGS]
    }

    /// Returns the 32-bit field at this offset in the TCP header.
    fn number(self, packet: &[u8], at: usize) -> u32 {
        let bytes = &packet[self.start + at..self.start + at + 4];
        u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]])
    }

    pub fn sequence_number(self, packet: &[u8]) -> u32 {
        self.number(packet, SEQUENCE_NUMBER)
    }

    /// Returns whether the packet's sender has received all bytes before this sequence number.
    pub fn acknowledges(self, packet: &[u8], number: u32) -> bool {
        // Sequence numbers wrap around, so compare them by their signed difference.
        self.number(packet, ACK_NUMBER).wrapping_sub(number) as i32 >= 0
    }

    pub fn data(self, packet: &[u8]) -> &[u8] {
        &packet[self.payload..]
    }

    pub fn has_data(self, packet: &[u8]) -> bool {
        packet.len() > self.payload
    }

    /// Returns whether the packet opens or accepts a connection.
    pub fn is_handshake(self, packet: &[u8]) -> bool {
        self.flags(packet) & SYN != 0
    }

    pub fn is_reset(self, packet: &[u8]) -> bool {
        self.flags(packet) & RST != 0
    }

    /// Returns whether the packet is the second step of the handshake.
    pub fn accepts_connection(self, packet: &[u8]) -> bool {
        self.flags(packet) & (SYN | ACK) == SYN | ACK
    }

    /// Returns whether the packet carries more than an acknowledgement.
    pub fn has_content(self, packet: &[u8]) -> bool {
        let flags = self.flags(packet);
        self.has_data(packet) || flags & (FIN | RST) != 0 || flags & (SYN | ACK) == SYN
    }

    /// Returns whether the receiver needs this packet before `older`, which is of the same
    /// connection. During a partition, the switch uses this to keep only the first packet that the
    /// receiver lacks, which it delivers at the heal.
    pub fn is_missed_before(self, packet: &[u8], older: &[u8]) -> bool {
        let Some(other) = TcpSegment::parse(older) else {
            return true;
        };
        match (self.has_content(packet), other.has_content(older)) {
            // The lower sequence number comes first.
            (true, true) => {
                let ahead = self
                    .sequence_number(packet)
                    .wrapping_sub(other.sequence_number(older));
                ahead as i32 <= 0
            }
            // A packet with content comes before a bare acknowledgement.
            (true, false) => true,
            (false, true) => false,
            // Of two bare acknowledgements, the newer makes the older unnecessary.
            (false, false) => true,
        }
    }

    /// Copies the newer acknowledgement to an older packet. The receiver would refuse a packet
    /// whose acknowledgement is too far out of date.
    pub fn copy_ack(self, older: &mut [u8], packet: &[u8]) {
        let Some(other) = TcpSegment::parse(older) else {
            return;
        };
        let acknowledged = &packet[self.start + ACK_NUMBER..self.start + ACK_NUMBER + 4];
        older[other.start + ACK_NUMBER..other.start + ACK_NUMBER + 4].copy_from_slice(acknowledged);
        if older[0] & NEEDS_CHECKSUM == 0 {
            other.fill_checksums(older);
        }
    }

    /// Returns a copy of the packet with only its acknowledgement, or `None` if it acknowledges
    /// nothing.
    pub fn ack_only(self, packet: &[u8]) -> Option<Vec<u8>> {
        let flags = self.flags(packet);
        if flags & ACK == 0 || flags & RST != 0 {
            return None;
        }
        let mut ack = packet[..self.payload].to_vec();
        ack[self.start + FLAGS] &= !FIN;
        let length = (self.payload - IP) as u16;
        ack[TOTAL_LENGTH..TOTAL_LENGTH + 2].copy_from_slice(&length.to_be_bytes());
        self.fill_checksums(&mut ack);
        Some(ack)
    }

    /// Flips a bit of the payload, so that the checksum is wrong. Returns false if there is no
    /// payload.
    pub fn corrupt(self, packet: &mut [u8], random: u32) -> bool {
        let length = packet.len() - self.payload;
        if length == 0 {
            return false;
        }
        // Fill in the checksum first. Otherwise the receiver would trust the packet without
        // checking it.
        if packet[0] & NEEDS_CHECKSUM != 0 {
            self.fill_checksums(packet);
        }
        packet[self.payload + random as usize / 8 % length] ^= 1 << (random % 8);
        true
    }

    /// Returns the reset that a closed port would send in response. `None` if the packet is itself
    /// a reset.
    pub fn reset(self, packet: &[u8]) -> Option<Vec<u8>> {
        let flags = self.flags(packet);
        if flags & RST != 0 {
            return None;
        }
        // As in RFC 9293, acknowledge a packet without ACK. Otherwise use its acknowledgement as
        // the sequence number.
        let (number, acknowledged, reset_flags) = match flags & ACK {
            0 => {
                let length = packet.len() - self.payload + usize::from(flags & SYN != 0);
                let end = self.sequence_number(packet).wrapping_add(length as u32);
                (0, end, RST | ACK)
            }
            _ => (self.number(packet, ACK_NUMBER), 0, RST),
        };
        let received = self.header(packet);
        let reset = TcpHeader {
            source: received.destination,
            destination: received.source,
            sequence_number: number,
            acknowledged,
            flags: reset_flags,
            window: 0,
        };
        Some(reset.to_packet(&[]))
    }

    /// Returns a reset to deliver in place of this packet. It goes to the packet's receiver,
    /// whereas `reset` answers its sender. `None` if the packet would open the connection, or is a
    /// reset.
    pub fn forward_reset(self, packet: &[u8]) -> Option<Vec<u8>> {
        let mut ended = self.ack_only(packet)?;
        ended[self.start + FLAGS] = RST | ACK;
        self.fill_checksums(&mut ended);
        Some(ended)
    }

    fn fill_checksums(self, packet: &mut [u8]) {
        // Clear `NEEDS_CHECKSUM` and the other offload flags, because the checksums will be
        // complete.
        packet[..HEADER].fill(0);
        fill_ip_checksum(&mut packet[..self.start]);
        packet[self.start + TCP_CHECKSUM..self.start + TCP_CHECKSUM + 2].fill(0);
        // The TCP checksum also covers a pseudo-header: both addresses, the protocol and the
        // length.
        let length = (packet.len() - self.start) as u64;
        let addresses = sum(&packet[SOURCE..DESTINATION + 4]);
        let total = addresses + u64::from(TCP) + length + sum(&packet[self.start..]);
        let checksum = !fold(total);
        packet[self.start + TCP_CHECKSUM..self.start + TCP_CHECKSUM + 2]
            .copy_from_slice(&checksum.to_be_bytes());
    }
}

/// Returns the sum of 16-bit words for the Internet checksum (RFC 1071).
fn sum(bytes: &[u8]) -> u64 {
    let words = bytes.chunks(2);
    let word = |pair: &[u8]| u64::from(pair[0]) << 8 | u64::from(*pair.get(1).unwrap_or(&0));
    words.map(word).sum()
}

fn fold(mut sum: u64) -> u16 {
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    sum as u16
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    fn destination(packet: &[u8]) -> Option<u8> {
        Some(destination_address(packet)?.octets()[3])
    }

    pub fn segment(flags: u8, number: u32, payload: &[u8]) -> Vec<u8> {
        let mut packet = vec![0; HEADER];
        let length = 40 + payload.len() as u8;
        packet.extend([0x45, 0, 0, length, 0, 0, 0, 0, 64, TCP, 0, 0]);
        packet.extend([10, 77, 0, 1, 10, 77, 0, 2, 3, 232, 27, 88]);
        packet.extend(number.to_be_bytes());
        packet.extend(77_u32.to_be_bytes());
        packet.extend([0x50, flags, 0, 0, 0, 0, 0, 0]);
        packet.extend(payload);
        packet
    }

    #[test]
    fn a_reset_is_what_its_receiver_expects_next() {
        let said = segment(ACK, 5, b"abc");
        assert_eq!(destination(&said), Some(2));
        let tcp = TcpSegment::parse(&said).unwrap();
        let reset = tcp.reset(&said).unwrap();
        assert_eq!(destination(&reset), Some(1));
        let answer = TcpSegment::parse(&reset).unwrap();
        assert_eq!(
            (answer.flags(&reset), answer.number(&reset, SEQUENCE_NUMBER)),
            (RST, 77)
        );
        // A sum over a header with its checksum is all ones.
        assert_eq!(fold(sum(&reset[HEADER..HEADER + 20])), 0xffff);
        assert!(answer.reset(&reset).is_none());
        let ended = tcp.forward_reset(&said).unwrap();
        assert_eq!(destination(&ended), Some(2));
        let told = TcpSegment::parse(&ended).unwrap();
        assert_eq!(
            (told.flags(&ended), told.number(&ended, SEQUENCE_NUMBER)),
            (RST | ACK, 5)
        );
        assert_eq!(fold(sum(&ended[HEADER..HEADER + 20])), 0xffff);
        let first = segment(SYN, 5, b"");
        let tcp = TcpSegment::parse(&first).unwrap();
        let reset = tcp.reset(&first).unwrap();
        let answer = TcpSegment::parse(&reset).unwrap();
        assert_eq!(
            (answer.flags(&reset), answer.number(&reset, ACK_NUMBER)),
            (RST | ACK, 6)
        );
    }

    #[test]
    fn the_oldest_packet_with_content_is_needed_first() {
        let missed = |packet: &[u8], older: &[u8]| {
            let tcp = TcpSegment::parse(packet).unwrap();
            tcp.is_missed_before(packet, older)
        };
        let (one, two, heard) = (
            segment(ACK, 5, b"a"),
            segment(ACK, 6, b"b"),
            segment(ACK, 5, b""),
        );
        assert!(missed(&one, &two) && !missed(&two, &one));
        assert!(missed(&two, &heard) && !missed(&heard, &two));
    }
}
