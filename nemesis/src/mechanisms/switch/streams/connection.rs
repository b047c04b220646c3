//! One TCP connection, whose data the network holds between its two ends.
//!
//! Towards the kernel at each end, the network plays the other end (RFC 9293). That takes little,
//! because a device neither loses nor reorders packets. The handshake passes no options but the
//! size of segments, so there are no timestamps, and windows have at most 64 KiB.

use std::collections::VecDeque;
use std::net::SocketAddrV4;
use std::time::Instant;

use super::{HeldStream, Sent, SocketName, StreamId};
use crate::mechanisms::links::Link;
use crate::switch::packet::{ACK, FIN, PSH, RST, SEGMENT_MAX, SYN, TcpHeader};
use crate::vocabulary::Node;

/// The most bytes that one stream holds. Its sender then finds the window closed, as it would with
/// the buffers of two kernels.
const HELD_BYTES_MAX: usize = 4 << 20;

/// The effects of all connections on the rest of the network.
#[derive(Default)]
pub struct Outbox {
    /// The packets for the kernels, each with its node.
    pub packets: Vec<(Node, Vec<u8>)>,
    /// The number of chunks that have been sent so far.
    pub chunks: u64,
    /// The number of segments so far that were more than an acknowledgement.
    pub waking: u64,
}

impl Outbox {
    /// Counts a new chunk.
    pub fn stamp(&mut self) -> Sent {
        self.chunks += 1;
        Sent {
            number: self.chunks,
            at: Instant::now(),
        }
    }
}

/// One end of a connection, and the stream that this end sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    Caller,
    Callee,
}

pub struct Connection {
    ends: [End; 2],
    /// The first sequence number of the caller.
    first_number: u32,
    /// True once the callee has accepted the connection.
    is_open: bool,
}

/// The socket of one kernel.
struct End {
    node: Node,
    address: SocketAddrV4,
    peer: SocketAddrV4,
    /// True once the socket was reset, by either side.
    is_gone: bool,

    /// The sequence number that the socket will send next.
    expected: u32,
    /// The chunks that the socket has sent, and that are not delivered yet.
    held: VecDeque<Chunk>,
    held_bytes: usize,
    /// True once the socket has sent its end.
    has_ended: bool,

    /// The delivered bytes that the socket has not acknowledged.
    incoming: VecDeque<u8>,
    /// The sequence number of the first of these bytes.
    acknowledged: u32,
    /// The number of these bytes that have been sent. The stream's end counts as one more.
    in_flight: usize,
    /// The number of unacknowledged bytes for which the socket has room.
    window: usize,
    closing: Closing,
}

/// The progress of the end of the stream that a socket receives.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Closing {
    No,
    Delivered,
    Acknowledged,
}

struct Chunk {
    content: Content,
    sent: Sent,
}

enum Content {
    /// Data, and whether its send is complete.
    Data(Vec<u8>, bool),
    End,
    Reset,
}

impl Side {
    pub const BOTH: [Side; 2] = [Side::Caller, Side::Callee];

    pub fn other(self) -> Side {
        match self {
            Side::Caller => Side::Callee,
            Side::Callee => Side::Caller,
        }
    }
}

impl End {
    fn new(node: Node, address: SocketAddrV4, peer: SocketAddrV4) -> End {
        End {
            node,
            address,
            peer,
            is_gone: false,
            expected: 0,
            held: VecDeque::new(),
            held_bytes: 0,
            has_ended: false,
            incoming: VecDeque::new(),
            acknowledged: 0,
            in_flight: 0,
            window: 0,
            closing: Closing::No,
        }
    }

    /// Sends a segment to the socket. `offset` counts from the first unacknowledged byte.
    fn send(&self, flags: u8, offset: isize, data: &[u8], outbox: &mut Outbox) {
        let room = HELD_BYTES_MAX.saturating_sub(self.held_bytes);
        let header = TcpHeader {
            source: self.peer,
            destination: self.address,
            sequence_number: self.acknowledged.wrapping_add(offset as u32),
            acknowledged: self.expected,
            flags,
            window: u16::try_from(room).unwrap_or(u16::MAX),
        };
        outbox.waking += u64::from(flags != ACK);
        outbox.packets.push((self.node, header.to_packet(data)));
    }

    fn acknowledge(&self, outbox: &mut Outbox) {
        self.send(ACK, self.in_flight as isize, &[], outbox);
    }

    /// Sends as much of the delivered data as the window allows, and then the stream's end.
    fn transmit(&mut self, outbox: &mut Outbox) {
        let sendable = self.incoming.len().min(self.window);
        while self.in_flight < sendable {
            let end = sendable.min(self.in_flight + SEGMENT_MAX);
            let data = Vec::from_iter(self.incoming.range(self.in_flight..end).copied());
            self.send(ACK | PSH, self.in_flight as isize, &data, outbox);
            self.in_flight = end;
        }

        if self.closing == Closing::Delivered && self.in_flight == self.incoming.len() {
            self.send(ACK | FIN, self.in_flight as isize, &[], outbox);
            self.in_flight += 1;
        }
    }

    /// Takes the acknowledgement and the window of a segment.
    fn take_acknowledgement(&mut self, header: &TcpHeader) {
        let count = header.acknowledged.wrapping_sub(self.acknowledged) as usize;
        let end_count = usize::from(self.closing == Closing::Delivered);
        if count > self.incoming.len() + end_count {
            return;
        }

        if count > self.incoming.len() {
            self.closing = Closing::Acknowledged;
        }
        self.incoming.drain(..count.min(self.incoming.len()));
        self.acknowledged = header.acknowledged;
        self.in_flight = self.in_flight.saturating_sub(count);
        self.window = header.window.into();
    }

    fn hold_data(&mut self, data: &[u8], is_complete: bool, outbox: &mut Outbox) {
        self.held_bytes += data.len();
        match self.held.back_mut().map(|chunk| &mut chunk.content) {
            Some(Content::Data(bytes, was_complete @ false)) => {
                bytes.extend_from_slice(data);
                *was_complete = is_complete;
            }
            _ => self.hold(Content::Data(data.to_vec(), is_complete), outbox),
        }
    }

    fn hold(&mut self, content: Content, outbox: &mut Outbox) {
        let sent = outbox.stamp();
        self.held.push_back(Chunk { content, sent });
    }

    fn drop_held(&mut self) {
        self.held.clear();
        self.held_bytes = 0;
    }

    /// Returns whether the socket will neither send nor receive anything more.
    fn is_done(&self) -> bool {
        self.is_gone || self.has_ended && self.closing == Closing::Acknowledged
    }
}

impl Connection {
    /// Begins a connection with the first segment of its caller, and passes that on.
    pub fn open(link: Link, call: &TcpHeader, outbox: &mut Outbox) -> Connection {
        let mut caller = End::new(link.from, call.source, call.destination);
        let mut callee = End::new(link.to, call.destination, call.source);
        caller.expected = call.sequence_number.wrapping_add(1);
        caller.window = call.window.into();
        callee.acknowledged = caller.expected;

        let mut connection = Connection {
            ends: [caller, callee],
            first_number: call.sequence_number,
            is_open: false,
        };
        connection.retransmit(outbox);
        connection
    }

    /// Returns the end at `side`, and then the other one.
    fn ends_from(&mut self, side: Side) -> (&mut End, &mut End) {
        let [caller, callee] = &mut self.ends;
        match side {
            Side::Caller => (caller, callee),
            Side::Callee => (callee, caller),
        }
    }

    pub fn socket_name(&self, side: Side) -> SocketName {
        let end = &self.ends[side as usize];
        (end.node, end.address, end.peer)
    }

    pub fn was_opened_by(&self, call: &TcpHeader) -> bool {
        call.sequence_number == self.first_number
    }

    pub fn holds(&self, side: Side) -> bool {
        !self.ends[side as usize].held.is_empty()
    }

    pub fn last_sent(&self, side: Side) -> Option<Sent> {
        Some(self.ends[side as usize].held.back()?.sent)
    }

    pub fn is_over(&self) -> bool {
        self.ends.iter().all(End::is_done)
    }

    /// Returns `None` if the stream holds nothing.
    pub fn describe(&self, id: StreamId) -> Option<HeldStream> {
        let (sender, receiver) = (&self.ends[id.1 as usize], &self.ends[id.1.other() as usize]);
        let first = sender.held.front()?;
        Some(HeldStream {
            id,
            link: Link {
                from: sender.node,
                to: receiver.node,
            },
            bytes: match &first.content {
                Content::Data(bytes, _) => Some(bytes.len()),
                Content::End | Content::Reset => None,
            },
            sent: first.sent,
            is_orphan: sender.has_ended || sender.is_gone,
        })
    }

    /// Takes a segment from the kernel at one end.
    pub fn receive(&mut self, side: Side, header: &TcpHeader, data: &[u8], outbox: &mut Outbox) {
        if !self.is_open {
            return self.continue_handshake(side, header, outbox);
        }
        if header.has(RST) {
            return self.lose(side, outbox);
        }
        let (end, other) = self.ends_from(side);
        if end.is_gone {
            // The kernel has missed its reset, which needs the exact number.
            end.acknowledged = header.acknowledged;
            return end.send(RST, 0, &[], outbox);
        }
        if header.has(ACK) {
            end.take_acknowledgement(header);
            end.transmit(outbox);
        }

        // A kernel that has waited for long in real time repeats some of its bytes.
        let repeated = end.expected.wrapping_sub(header.sequence_number) as usize;
        if let Some(new) = data.get(repeated..).filter(|_| !header.has(SYN)) {
            end.expected = end.expected.wrapping_add(new.len() as u32);
            if !new.is_empty() && !other.is_gone {
                end.hold_data(new, header.has(PSH), outbox);
            }
            if header.has(FIN) {
                end.expected = end.expected.wrapping_add(1);
                end.has_ended = true;
            }
            if header.has(FIN) && !other.is_gone {
                end.hold(Content::End, outbox);
            }
        }

        // A segment with an old number and no data is a probe, which wants a response too.
        if !data.is_empty() || header.has(FIN) || repeated == 1 {
            end.acknowledge(outbox);
        }
    }

    /// Passes on the callee's response to the first segment.
    fn continue_handshake(&mut self, side: Side, header: &TcpHeader, outbox: &mut Outbox) {
        let (caller, callee) = self.ends_from(Side::Caller);
        if header.has(RST) {
            self.reset(outbox);
        } else if side == Side::Callee && header.has(SYN) {
            callee.expected = header.sequence_number.wrapping_add(1);
            callee.window = header.window.into();
            caller.acknowledged = callee.expected;
            callee.acknowledge(outbox);
            caller.send(SYN | ACK, -1, &[], outbox);
            self.is_open = true;
        } else if side == Side::Callee {
            // The callee still has a socket of an earlier connection (RFC 9293, figure 9).
            let offset = header.acknowledged.wrapping_sub(callee.acknowledged) as i32;
            callee.send(RST, offset as isize, &[], outbox);
            self.retransmit(outbox);
        }
    }

    /// Notes that the socket at one end is gone. The other end learns that after the chunks that
    /// were sent before.
    fn lose(&mut self, side: Side, outbox: &mut Outbox) {
        let (end, other) = self.ends_from(side);
        if std::mem::replace(&mut end.is_gone, true) {
            return;
        }
        end.incoming.clear();
        other.drop_held();
        if !other.is_gone {
            end.hold(Content::Reset, outbox);
        }
    }

    /// Delivers the first chunk that the end at `side` has sent.
    pub fn deliver(&mut self, side: Side, outbox: &mut Outbox) {
        let (sender, receiver) = self.ends_from(side);
        let Some(chunk) = sender.held.pop_front() else {
            return;
        };
        match chunk.content {
            Content::Data(bytes, _) => {
                let was_limited = HELD_BYTES_MAX < sender.held_bytes + usize::from(u16::MAX);
                sender.held_bytes -= bytes.len();
                if was_limited && !sender.is_gone {
                    sender.acknowledge(outbox);
                }
                receiver.incoming.extend(bytes);
            }
            Content::End => receiver.closing = Closing::Delivered,
            Content::Reset => return self.abort(side.other(), outbox),
        }
        receiver.transmit(outbox);
    }

    /// Resets the socket at one end, and tells the other end nothing.
    pub fn abort(&mut self, side: Side, outbox: &mut Outbox) {
        let (end, other) = self.ends_from(side);
        other.drop_held();
        if !std::mem::replace(&mut end.is_gone, true) {
            end.send(RST | ACK, end.in_flight as isize, &[], outbox);
        }
    }

    pub fn reset(&mut self, outbox: &mut Outbox) {
        for side in Side::BOTH {
            self.abort(side, outbox);
        }
    }

    /// Resets the socket at one end. The other end learns that after the chunks that are held.
    pub fn sever(&mut self, side: Side, outbox: &mut Outbox) {
        let (end, _) = self.ends_from(side);
        if !end.is_gone {
            end.send(RST | ACK, end.in_flight as isize, &[], outbox);
            self.lose(side, outbox);
        }
    }

    pub fn retransmit(&mut self, outbox: &mut Outbox) {
        if !self.is_open {
            return self.ends[Side::Callee as usize].send(SYN, -1, &[], outbox);
        }
        for end in self.ends.iter_mut().filter(|end| !end.is_gone) {
            if end.window == 0 && !end.incoming.is_empty() {
                // An old number makes the kernel report its window (RFC 9293, §3.8.6.1).
                end.send(ACK, -1, &[], outbox);
            }
            end.in_flight = 0;
            end.transmit(outbox);
        }
    }
}

#[cfg(test)]
mod tests;
