//! Frames messages on a stream. Each frame has a length, a checksum and a payload.
//!
//! TCP's own checksum has only 16 bits, and a stream may pass through proxies. A damaged frame must
//! end the connection, and not become a message.

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt};
use tribunal_machine::folders::Mark;

pub const PAYLOAD_MAX: usize = tribunal_machine::machine::MESSAGE_BYTES_MAX;

const HEADER_BYTES: usize = 8;

/// The bit of a frame's length that is set for [`FrameKind::Mark`]. No payload is that long.
const MARK_BIT: u32 = 1 << 31;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameKind {
    /// A part of the handshake, or a message of the protocol.
    Message,
    /// The [`Mark`] of the sender's latest write.
    Mark,
}

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FrameError {
    #[error("read from the connection")]
    Io(#[from] std::io::Error),
    #[error("handle a frame of {length} bytes, at most {PAYLOAD_MAX} are allowed")]
    TooLong {
        /// The actual or claimed length.
        length: usize,
    },
    #[error("verify a frame's checksum")]
    Checksum,
    #[error("encode or decode a frame's payload")]
    Payload(#[from] postcard::Error),
}

pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, FrameError> {
    seal(postcard::to_extend(value, open())?)
}

pub fn encode_mark(mark: Mark) -> Vec<u8> {
    let frame = postcard::to_extend(&mark, open()).expect("a mark is plain data");
    fill_header(frame, MARK_BIT)
}

/// Begins a frame with space for its header. The caller appends the payload.
pub fn open() -> Vec<u8> {
    vec![0; HEADER_BYTES]
}

/// Completes a frame that [`open`] began.
pub fn seal(frame: Vec<u8>) -> Result<Vec<u8>, FrameError> {
    let length = frame.len() - HEADER_BYTES;
    if length > PAYLOAD_MAX {
        return Err(FrameError::TooLong { length });
    }
    Ok(fill_header(frame, 0))
}

fn fill_header(mut frame: Vec<u8>, kind_bit: u32) -> Vec<u8> {
    let length = ((frame.len() - HEADER_BYTES) as u32 | kind_bit).to_le_bytes();
    let checksum = checksum(length, &frame[HEADER_BYTES..]);
    frame[..4].copy_from_slice(&length);
    frame[4..HEADER_BYTES].copy_from_slice(&checksum.to_le_bytes());
    frame
}

/// Reads the next value. Returns `None` if the stream ends between two frames.
pub async fn read<T: DeserializeOwned>(
    reader: &mut (impl AsyncRead + Unpin),
) -> Result<Option<T>, FrameError> {
    let mut payload = Vec::new();
    match read_payload(reader, &mut payload).await? {
        Some(_) => Ok(Some(postcard::from_bytes(&payload)?)),
        None => Ok(None),
    }
}

/// Reads the next payload into `buffer`. Returns `None` if the stream ends between two frames.
pub async fn read_payload(
    reader: &mut (impl AsyncRead + Unpin),
    buffer: &mut Vec<u8>,
) -> Result<Option<FrameKind>, FrameError> {
    let mut header = [0; HEADER_BYTES];
    // Read the first byte separately: only before it may the stream end without an error.
    if reader.read(&mut header[..1]).await? == 0 {
        return Ok(None);
    }
    reader.read_exact(&mut header[1..]).await?;
    let [l0, l1, l2, l3, c0, c1, c2, c3] = header;
    let length_and_kind = u32::from_le_bytes([l0, l1, l2, l3]);
    let length = (length_and_kind & !MARK_BIT) as usize;
    if length > PAYLOAD_MAX {
        return Err(FrameError::TooLong { length });
    }
    buffer.resize(length, 0);
    reader.read_exact(buffer).await?;
    if checksum([l0, l1, l2, l3], buffer) != u32::from_le_bytes([c0, c1, c2, c3]) {
        return Err(FrameError::Checksum);
    }
    if length_and_kind & MARK_BIT != 0 {
        return Ok(Some(FrameKind::Mark));
    }
    Ok(Some(FrameKind::Message))
}

fn checksum(length: [u8; 4], payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&length);
    hasher.update(payload);
    hasher.finalize()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_all(bytes: &[u8]) -> Result<Vec<String>, FrameError> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        runtime.block_on(async {
            let (mut reader, mut values) = (bytes, Vec::new());
            while let Some(value) = read(&mut reader).await? {
                values.push(value);
            }
            Ok(values)
        })
    }

    #[test]
    fn frames_are_read_as_they_were_written() {
        let mut bytes = encode(&"one").unwrap();
        bytes.extend(encode(&"").unwrap());
        bytes.extend(encode(&"three").unwrap());
        assert_eq!(read_all(&bytes).unwrap(), ["one", "", "three"]);
    }

    #[test]
    fn every_damaged_bit_is_noticed() {
        let bytes = encode(&"a message").unwrap();
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(read_all(&damaged).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn a_stream_that_ends_inside_a_frame_is_an_error() {
        let bytes = encode(&"a message").unwrap();
        for length in 1..bytes.len() {
            assert!(read_all(&bytes[..length]).is_err(), "cut at {length}");
        }
    }

    #[test]
    fn a_claim_of_too_many_bytes_is_refused_before_they_are_awaited() {
        let error = read_all(&[0xff; 8]).unwrap_err();
        assert!(matches!(error, FrameError::TooLong { .. }));
    }
}
