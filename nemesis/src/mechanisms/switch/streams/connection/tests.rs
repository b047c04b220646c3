use super::*;
use crate::switch::packet::TcpSegment;

const CALLER: Node = 1;
const CALLEE: Node = 2;

/// A segment of the caller, whose first byte has the offset 0.
fn from_caller(flags: u8, offset: i32) -> TcpHeader {
    TcpHeader {
        source: "10.0.0.1:4000".parse().unwrap(),
        destination: "10.0.0.2:80".parse().unwrap(),
        // The numbers wrap around within the first chunk.
        sequence_number: (u32::MAX - 1).wrapping_add_signed(offset),
        acknowledged: 501,
        flags,
        window: 1_000,
    }
}

fn open(window_of_callee: u16) -> (Connection, Outbox) {
    let (mut outbox, call) = (Outbox::default(), from_caller(SYN, -1));
    let link = Link {
        from: CALLER,
        to: CALLEE,
    };
    let mut connection = Connection::open(link, &call, &mut outbox);
    let response = from_callee(SYN | ACK, 0, window_of_callee);
    connection.receive(Side::Callee, &response, &[], &mut outbox);
    outbox.packets.clear();
    (connection, outbox)
}

/// A segment without data, with which the callee acknowledges this many bytes.
fn from_callee(flags: u8, bytes: i32, window: u16) -> TcpHeader {
    let caller = from_caller(0, bytes);
    TcpHeader {
        source: caller.destination,
        destination: caller.source,
        sequence_number: if flags & SYN == 0 { 501 } else { 500 },
        acknowledged: caller.sequence_number,
        flags,
        window,
    }
}

/// Takes the packets, and returns those for one node as their data, or as the name of their flag.
fn take_for(node: Node, outbox: &mut Outbox) -> Vec<String> {
    let packets = outbox.packets.extract_if(.., |(to, _)| *to == node);
    Vec::from_iter(packets.map(|(_, packet)| {
        let segment = TcpSegment::parse(&packet).unwrap();
        match (segment.header(&packet), segment.data(&packet)) {
            (header, _) if header.has(RST) => "reset".to_owned(),
            (header, _) if header.has(FIN) => "end".to_owned(),
            (_, []) => "ack".to_owned(),
            (_, data) => String::from_utf8(data.to_vec()).unwrap(),
        }
    }))
}

#[test]
fn each_send_is_acknowledged_at_once_and_delivered_on_its_own() {
    let (mut connection, mut outbox) = open(1_000);
    for (flags, offset, data) in [
        (ACK, 0, "on"),
        (ACK | PSH, 2, "e"),
        // The kernel repeats a byte.
        (ACK | PSH | FIN, 2, "etwo"),
    ] {
        let header = from_caller(flags, offset);
        connection.receive(Side::Caller, &header, data.as_bytes(), &mut outbox);
    }
    assert_eq!(take_for(CALLER, &mut outbox), ["ack"; 3]);
    assert!(outbox.packets.is_empty());

    for expected in ["one", "two", "end"] {
        connection.deliver(Side::Caller, &mut outbox);
        assert_eq!(take_for(CALLEE, &mut outbox), [expected]);
    }
    assert!(!connection.holds(Side::Caller));
}

#[test]
fn a_severed_stream_still_delivers_and_a_reset_one_does_not() {
    let with_a_chunk = || {
        let (mut connection, mut outbox) = open(1_000);
        let header = from_caller(ACK | PSH, 0);
        connection.receive(Side::Caller, &header, b"late", &mut outbox);
        outbox.packets.clear();
        (connection, outbox)
    };

    let (mut connection, mut outbox) = with_a_chunk();
    connection.sever(Side::Caller, &mut outbox);
    assert_eq!(take_for(CALLER, &mut outbox), ["reset"]);
    assert!(outbox.packets.is_empty());
    connection.deliver(Side::Caller, &mut outbox);
    connection.deliver(Side::Caller, &mut outbox);
    assert_eq!(take_for(CALLEE, &mut outbox), ["late", "reset"]);
    assert!(connection.is_over());

    let (mut connection, mut outbox) = with_a_chunk();
    connection.reset(&mut outbox);
    assert_eq!(take_for(CALLEE, &mut outbox), ["reset"]);
    assert!(connection.is_over() && !connection.holds(Side::Caller));
}

#[test]
fn a_chunk_waits_for_room_at_its_receiver() {
    let (mut connection, mut outbox) = open(3);
    let header = from_caller(ACK | PSH, 0);
    connection.receive(Side::Caller, &header, b"abcde", &mut outbox);
    connection.deliver(Side::Caller, &mut outbox);
    assert_eq!(take_for(CALLEE, &mut outbox), ["abc"]);

    connection.receive(Side::Callee, &from_callee(ACK, 3, 0), &[], &mut outbox);
    assert!(take_for(CALLEE, &mut outbox).is_empty());
    connection.receive(Side::Callee, &from_callee(ACK, 3, 9), &[], &mut outbox);
    assert_eq!(take_for(CALLEE, &mut outbox), ["de"]);
}
