//! The format of the journal's frames, and the difference between torn writes and damage.
//!
//! ```text
//!  marker 4 | length 4 | sequence 8 | crc of payload 4 | crc of header 4 | payload | end 1
//! ```
//!
//! A crash and a damaged disk must not be confused: cutting off an acknowledged record loses it
//! (Alagappan et al., "Protocol-Aware Recovery", FAST 2018), and refusing to start after a crash
//! costs the cluster a node. A broken frame is a *torn write* only if all of these are true:
//!
//! - No header of a later frame follows. Only one frame is in flight at a time, so a later one
//!   proves that this one was complete.
//! - The file ends inside the frame, or at its end with at least one sector that was never written
//!   (all zeros). Sectors are written completely or not at all, in any order. A frame begins and
//!   ends with bytes other than zero, so this also detects its first and last sector.
//! - The written part of its header is correct for the next frame.
//!
//! Everything else is *damage*. One case cannot be detected: if the disk cuts the last frame short,
//! this looks like a crash.

pub(super) const HEADER: usize = 24;

const MARKER: [u8; 4] = *b"TRBF";
const END: u8 = 0xe5;
const SECTOR: usize = 512;

/// The result of reading at one position of a journal.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum FrameRead<'a> {
    Frame {
        payload: &'a [u8],
        /// The position of the next frame.
        end: usize,
    },
    End,
    /// A write that a crash interrupted. It was never acknowledged.
    Torn,
    /// Bytes that no crash leaves behind.
    Damaged(String),
}

pub(super) fn encode(sequence: u64, payload: &[u8]) -> Vec<u8> {
    let mut frame = Vec::with_capacity(HEADER + payload.len() + 1);
    frame.extend(MARKER);
    frame.extend((payload.len() as u32).to_le_bytes());
    frame.extend(sequence.to_le_bytes());
    frame.extend(crc32fast::hash(payload).to_le_bytes());
    frame.extend(crc32fast::hash(&frame).to_le_bytes());
    frame.extend(payload);
    frame.push(END);
    frame
}

/// Reads the content at `start`, where frame `sequence` is expected.
pub(super) fn read_at(bytes: &[u8], start: usize, sequence: u64) -> FrameRead<'_> {
    let rest = &bytes[start..];
    if rest.is_empty() {
        return FrameRead::End;
    }
    let Some(header) = FrameHeader::read(rest) else {
        return classify_break(bytes, start, None, sequence);
    };
    let (found, end) = (header.sequence, start + header.frame_length());
    if found != sequence {
        return FrameRead::Damaged(format!("expected frame {sequence}, found frame {found}"));
    }
    match header.payload(rest) {
        Some(payload) => FrameRead::Frame { payload, end },
        None => classify_break(bytes, start, Some(header), sequence),
    }
}

/// Distinguishes a torn write from damage.
fn classify_break(
    bytes: &[u8],
    start: usize,
    header: Option<FrameHeader>,
    sequence: u64,
) -> FrameRead<'static> {
    let rest = &bytes[start..];
    if let Some((offset, later)) = find_later(rest, sequence) {
        let at = start + offset;
        return FrameRead::Damaged(format!(
            "frame {sequence} is broken, but frame {later} follows at byte {at}"
        ));
    }
    let damaged = |why| FrameRead::Damaged(format!("frame {sequence} is broken: {why}"));
    // Without a valid header, the write is torn only if the header is cut short or partly
    // unwritten.
    let Some(header) = header else {
        let whole = HEADER.min(rest.len());
        let torn = (rest.len() < HEADER && begins_a_header(rest, sequence))
            || has_hole(bytes, start, start + whole);
        return match torn {
            true => FrameRead::Torn,
            false => damaged("its header was changed"),
        };
    };
    let length = header.frame_length();
    match rest.len() {
        left if left < length => FrameRead::Torn,
        left if left > length => damaged("more bytes follow it"),
        _ if has_hole(bytes, start, start + length) => FrameRead::Torn,
        _ => damaged("it was fully written, but its checksum is wrong"),
    }
}

#[derive(Clone, Copy)]
struct FrameHeader {
    length: usize,
    sequence: u64,
    checksum: u32,
}

impl FrameHeader {
    /// Parses a header. Returns `None` if it is incomplete, or its marker or checksum is wrong.
    fn read(bytes: &[u8]) -> Option<FrameHeader> {
        let bytes: &[u8; HEADER] = bytes.first_chunk()?;
        let word = |at: usize| u32::from_le_bytes([0, 1, 2, 3].map(|i| bytes[at + i]));
        let whole = bytes[..4] == MARKER && crc32fast::hash(&bytes[..20]) == word(20);
        whole.then(|| FrameHeader {
            length: word(4) as usize,
            sequence: u64::from(word(8)) | u64::from(word(12)) << 32,
            checksum: word(16),
        })
    }

    fn frame_length(&self) -> usize {
        HEADER + self.length + 1
    }

    /// The payload, if it is complete and unchanged.
    fn payload<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let frame = bytes.get(..self.frame_length())?;
        let (payload, end) = frame[HEADER..].split_at(self.length);
        let whole = end == [END] && crc32fast::hash(payload) == self.checksum;
        whole.then_some(payload)
    }
}

/// The first header of a later frame, with its position and sequence number.
fn find_later(bytes: &[u8], sequence: u64) -> Option<(usize, u64)> {
    (0..bytes.len()).find_map(|at| {
        let header = FrameHeader::read(&bytes[at..])?;
        (header.sequence > sequence).then_some((at, header.sequence))
    })
}

/// Returns whether an incomplete header can belong to frame `sequence`, of any length.
fn begins_a_header(piece: &[u8], sequence: u64) -> bool {
    let same = |from: usize, expected: &[u8]| {
        let mut pairs = piece.iter().skip(from).zip(expected);
        pairs.all(|(byte, expected)| byte == expected)
    };
    // Bytes 4 to 8 hold the length, which can have any value.
    same(0, &MARKER) && same(8, &sequence.to_le_bytes())
}

/// Returns whether the part of some sector within `start..end` contains only zeros.
fn has_hole(bytes: &[u8], start: usize, end: usize) -> bool {
    let mut at = start;
    while at < end {
        let next = ((at / SECTOR + 1) * SECTOR).min(end);
        if bytes[at..next].iter().all(|byte| *byte == 0) {
            return true;
        }
        at = next;
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns three consecutive frames, and their boundaries.
    fn journal(length: usize) -> (Vec<u8>, Vec<usize>) {
        let (mut bytes, mut ends) = (vec![7; 40], vec![40]);
        for sequence in 1..=3 {
            let payload: Vec<u8> = (0..length).map(|i| (i % 251) as u8 + 1).collect();
            bytes.extend(encode(sequence, &payload));
            ends.push(bytes.len());
        }
        (bytes, ends)
    }

    fn is_damaged(found: &FrameRead<'_>) -> bool {
        matches!(found, FrameRead::Damaged(_))
    }

    #[test]
    fn frames_are_read_back_in_order() {
        let (bytes, ends) = journal(9);
        for sequence in 1..=3 {
            let found = read_at(&bytes, ends[sequence - 1], sequence as u64);
            assert!(matches!(found, FrameRead::Frame { end, .. } if end == ends[sequence]));
        }
        assert_eq!(read_at(&bytes, ends[3], 4), FrameRead::End);
    }

    #[test]
    fn the_last_frame_cut_at_any_byte_is_torn() {
        let (bytes, ends) = journal(2000);
        for cut in ends[2] + 1..ends[3] {
            assert_eq!(
                read_at(&bytes[..cut], ends[2], 3),
                FrameRead::Torn,
                "cut at {cut}"
            );
        }
    }

    #[test]
    fn the_last_frame_without_some_of_its_sectors_is_torn() {
        let (bytes, ends) = journal(2000);
        for sector in ends[2] / SECTOR..=(ends[3] - 1) / SECTOR {
            let mut torn = bytes.clone();
            let from = (sector * SECTOR).max(ends[2]);
            let to = ((sector + 1) * SECTOR).min(ends[3]);
            torn[from..to].fill(0);
            assert_eq!(
                read_at(&torn, ends[2], 3),
                FrameRead::Torn,
                "sector {sector}"
            );
        }
    }

    #[test]
    fn every_changed_bit_is_damage_in_whatever_frame() {
        let (bytes, ends) = journal(30);
        for bit in ends[0] * 8..ends[3] * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            let hit = (0..3).find(|i| bit / 8 < ends[i + 1]).unwrap();
            let found = read_at(&changed, ends[hit], hit as u64 + 1);
            assert!(
                is_damaged(&found),
                "bit {bit} in frame {}: {found:?}",
                hit + 1
            );
        }
    }

    #[test]
    fn a_hole_before_a_later_frame_is_damage() {
        let (bytes, ends) = journal(2000);
        let mut damaged = bytes.clone();
        damaged[ends[1]..ends[2]].fill(0);
        assert!(is_damaged(&read_at(&damaged, ends[1], 2)));
        let cut = &damaged[..ends[2] + HEADER];
        assert!(
            is_damaged(&read_at(cut, ends[1], 2)),
            "its header alone proves it"
        );
    }

    #[test]
    fn foreign_bytes_at_the_end_are_damage() {
        let (mut bytes, ends) = journal(9);
        bytes.extend(b"hello");
        assert!(is_damaged(&read_at(&bytes, ends[3], 4)));
    }

    #[test]
    fn a_frame_in_anothers_place_is_damage() {
        let (bytes, ends) = journal(9);
        assert!(is_damaged(&read_at(&bytes, ends[1], 3)));
        assert!(is_damaged(&read_at(&bytes, ends[1], 1)));
    }
}
