//! Reads JSON Lines as a stream, into a [`PackedHistory`].

use std::io::{BufRead, BufReader};
use std::path::Path;

use super::jsonl::{EARLY_CHECK, read_event, read_header};
use super::lines::LineReader;
use super::source::{ParseError, ParseResult};
use super::{Format, Input, error_in};
use crate::packed::Packer;
use crate::{Header, History, HistoryError, LimitReached, PackedHistory, ReadOptions};

impl PackedHistory {
    /// Reads a file in Tribunal's own format, if `is_wanted` accepts its header. `None` if the file
    /// is in another format or cannot be packed: read it as a [`History`] then.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, a limit is reached, or a line after the first few thousand is no
    /// event. Earlier ones are left to the usual reader, which has more advice.
    pub fn read(
        path: &Path,
        reading: &ReadOptions,
        is_wanted: impl FnOnce(&Header) -> bool,
    ) -> Result<Option<PackedHistory>, HistoryError> {
        // The limit of the input counts the memory of whole events.
        let without_memory = ReadOptions {
            memory: None,
            ..reading.clone()
        };
        let input = Input::open_within(path, without_memory)?;
        if input.guess() != Format::Jsonl {
            return Ok(None);
        }

        let mut lines = LineReader::new(BufReader::new(input.into_reader()));
        let packed = match read_header(&mut lines) {
            Ok(header) if is_wanted(&header) => pack_events(header, &mut lines, reading.memory),
            Ok(_) => Ok(None),
            Err(error) => Err(error),
        };
        match packed {
            Ok(packed) => Ok(packed),
            Err(ParseError::At(..)) if lines.number < EARLY_CHECK => Ok(None),
            Err(error) => Err(error_in(path, error)),
        }
    }
}

fn pack_events(
    header: Header,
    lines: &mut LineReader<impl BufRead>,
    memory: Option<usize>,
) -> ParseResult<Option<PackedHistory>> {
    let mut packer = Packer::new(History::new(header, Vec::new()));
    while let Some(event) = read_event(lines, &mut packer.packed.outline.truncated)? {
        if packer.push(event, lines.number, lines.line.len()).is_none() {
            return Ok(None);
        }
        if let Some(memory) = memory.filter(|memory| packer.bytes() > *memory) {
            return Err(ParseError::Io(LimitReached::Memory(memory).into()));
        }
    }
    Ok(Some(packer.finish()))
}
