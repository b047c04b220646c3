//! The write during which the power failed. Its first part may be on the disk.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::calls::{WriteCall, read_memory};
use super::synced::LostData;
use crate::rng::FaultRng;

/// The most bytes to read: a part is lost anyway.
const BYTES_MAX: u64 = 1 << 20;

#[derive(Debug)]
pub(super) struct TornWrite {
    path: PathBuf,
    offset: u64,
    bytes: Vec<u8>,
    length: u64,
}

impl TornWrite {
    pub fn capture(write: WriteCall) -> Option<TornWrite> {
        let captured = write.length.min(BYTES_MAX);
        Some(TornWrite {
            path: write.open.path()?,
            offset: write.offset()?,
            bytes: read_memory(write.open.process, write.bytes?, captured)?,
            length: write.length,
        })
    }

    /// Writes a first part of it. Does nothing if earlier data was lost or there is only one byte.
    pub fn write_prefix(&self, folder: &Path, rng: &mut FaultRng) -> io::Result<Option<LostData>> {
        let is_whole = fs::metadata(&self.path).is_ok_and(|file| file.len() >= self.offset);
        if !is_whole || self.bytes.len() < 2 {
            return Ok(None);
        }
        let left = rng.between(1, self.bytes.len() as u64 - 1) as usize;
        let file = File::options().write(true).open(&self.path)?;
        file.write_all_at(&self.bytes[..left], self.offset)?;
        let file = self.path.strip_prefix(folder).unwrap_or(&self.path);
        Ok(Some(LostData {
            file: file.to_owned(),
            bytes: self.length - left as u64,
            of: self.offset + self.length,
        }))
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::os::fd::AsRawFd;

    use super::super::calls::OpenFile;
    use super::*;
    use crate::rng::stream;

    #[test]
    fn a_first_part_is_left_at_its_place() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let text = b"not yet written";
        let mut parts = std::collections::BTreeSet::new();
        for seed in 0..10 {
            fs::write(&path, "before ").unwrap();
            let file = File::options().append(true).open(&path).unwrap();
            let write = WriteCall {
                open: OpenFile {
                    process: std::process::id(),
                    number: file.as_raw_fd(),
                },
                at: None,
                length: text.len() as u64,
                bytes: Some(text.as_ptr() as u64),
                is_exact: true,
            };
            let mut rng = FaultRng(stream(seed, "test"));
            let torn = TornWrite::capture(write).unwrap();
            let lost = torn.write_prefix(folder.path(), &mut rng).unwrap().unwrap();
            let now = fs::read(&path).unwrap();
            let left = now.strip_prefix(b"before ").unwrap();
            assert!(text.starts_with(left) && left.len() < text.len());
            assert_eq!(lost.bytes as usize, text.len() - left.len());
            parts.insert(left.len());
        }
        assert!(parts.len() > 2 && !parts.contains(&0), "{parts:?}");
    }
}
