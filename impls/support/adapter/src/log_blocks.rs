//! Reads a log in blocks of whole lines. A search can rule out most blocks at once, which is far
//! quicker than line by line. The holes that [`log_limit`](crate::log_limit) leaves are skipped.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::ops::Range;

/// The usual size of a block. It fits into a processor's cache, so that further searches of the
/// same block are cheap.
pub const BLOCK_BYTES: u64 = 64 << 10;

/// The longest line that is read whole. A longer line is read in parts, so that a file without line
/// breaks cannot fill the memory.
pub const LINE_BYTES_MAX: usize = 16 << 20;

/// Some lines of a log.
#[derive(Debug)]
pub struct Block {
    /// The position of the lines in the file.
    pub range: Range<u64>,
    /// The lines, with their line breaks.
    pub bytes: Vec<u8>,
}

impl Block {
    /// Returns whether the block has this text.
    pub fn contains(&self, text: &str) -> bool {
        memchr::memmem::find(&self.bytes, text.as_bytes()).is_some()
    }
}

/// Reads the first block in `range`. The block ends with a line, unless the range or the file ends
/// first. Returns `None` if nothing is left.
pub fn read_block(mut file: &File, range: Range<u64>) -> io::Result<Option<Block>> {
    let start = skip_hole(file, range.start);
    file.seek(SeekFrom::Start(start))?;
    let mut rest = BufReader::new(file.take(range.end.saturating_sub(start)));

    let mut bytes = Vec::with_capacity(2 * BLOCK_BYTES as usize);
    (&mut rest).take(BLOCK_BYTES).read_to_end(&mut bytes)?;
    if bytes.last().is_some_and(|last| !matches!(last, b'\n' | 0)) {
        rest.take(LINE_BYTES_MAX as u64)
            .read_until(b'\n', &mut bytes)?;
    }
    if bytes.is_empty() {
        return Ok(None);
    }

    // A hole has zeros at its edges, up to the borders of the disk's blocks.
    let end = start + bytes.len() as u64;
    let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
    bytes.drain(..zeros);
    let range = start + zeros as u64..end;
    Ok(Some(Block { range, bytes }))
}

/// Returns the end of the hole at this offset, or the offset itself if there is no hole.
#[cfg(target_os = "linux")]
pub fn skip_hole(file: &File, offset: u64) -> u64 {
    use std::os::fd::AsRawFd;

    // SAFETY: the call takes only numbers.
    let data = unsafe { libc::lseek(file.as_raw_fd(), offset as i64, libc::SEEK_DATA) };
    u64::try_from(data).unwrap_or(offset)
}

/// Returns the offset, because logs have holes only on Linux.
#[cfg(not(target_os = "linux"))]
pub fn skip_hole(_: &File, offset: u64) -> u64 {
    offset
}
