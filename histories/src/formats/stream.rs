//! Reads a file as a stream, into a [`PackedHistory`], which stores events in a compact form to
//! save memory. A file cannot be packed if an event does not fit that form, or if its
//! interpretation needs all records at once.

use std::cell::Cell;
use std::io::BufReader;
use std::path::Path;

use super::batches;
use super::jsonl::{read_event, read_header};
use super::lines::LineReader;
use super::outcome::Vocabulary;
use super::source::{ParseError, ParseResult};
use super::{Contents, Format, Log, ReadError};
use crate::packed::Packer;
use crate::{
    Event, Header, History, HistoryError, LimitReached, PackedHistory, ReadOptions, Truncated,
};

impl PackedHistory {
    /// Reads a file in Tribunal's own format, if `is_wanted` accepts its header. `None` if the file
    /// is in another format or cannot be packed: read it as a [`History`] then.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, a limit is reached, or a line after the first few thousand is
    /// not an event. Errors in earlier lines are left to the usual reader, which gives more advice.
    pub fn read(
        path: &Path,
        reading: &ReadOptions,
        is_wanted: impl FnOnce(&Header) -> bool,
    ) -> Result<Option<PackedHistory>, HistoryError> {
        PackedHistory::read_as(path, Format::Jsonl, reading, is_wanted)
    }

    /// Like [`PackedHistory::read`], for any format. A file without a header is packed only if it
    /// is long, and its objects are registers.
    ///
    /// # Errors
    ///
    /// The same as for [`PackedHistory::read`].
    pub fn read_as(
        path: &Path,
        format: Format,
        reading: &ReadOptions,
        is_wanted: impl FnOnce(&Header) -> bool,
    ) -> Result<Option<PackedHistory>, HistoryError> {
        // `pack` takes an `Fn`, but `is_wanted` can be called only once. The cell hands it out
        // once.
        let is_wanted = Cell::new(Some(is_wanted));
        let is_wanted = |header: &Header| is_wanted.take().is_some_and(|it| it(header));
        let log = Log::of_files(vec![(path.to_owned(), format)]);
        match log.pack(reading, &is_wanted) {
            Ok(packed) => Ok(packed),
            Err(ReadError::Failed(error)) => Err(error),
            // Something in the file has several possible meanings. The usual reader will ask the
            // user about it.
            Err(ReadError::Unclear(..)) => Ok(None),
        }
    }
}

type HeaderFilter<'a> = &'a dyn Fn(&Header) -> bool;

pub(super) struct Stream<'a> {
    pub(super) reading: &'a ReadOptions,
    pub(super) batch_records: usize,
}

impl Stream<'_> {
    /// Packs the contents of a file, if possible. `words` has the meanings of its field names and
    /// outcome words.
    pub(super) fn pack(
        &self,
        contents: Contents<'_>,
        words: Vocabulary,
        is_wanted: HeaderFilter<'_>,
    ) -> ParseResult<Option<Packer>> {
        Ok(match contents {
            Contents::Jsonl(text) => {
                let mut lines = LineReader::new(BufReader::new(text));
                self.pack_events(read_header(&mut lines)?, is_wanted, |truncated| {
                    Ok(read_event(&mut lines, truncated)?.map(|event| (event, lines.number)))
                })?
            }
            Contents::NativeEdn(mut reader) => {
                self.pack_events(reader.header.clone(), is_wanted, |_| reader.next())?
            }
            Contents::Records(notation) => {
                batches::pack(notation, words, self)?.filter(|it| is_wanted(&it.outline.header))
            }
            Contents::Other(..) => None,
        })
    }

    /// Packs the events of a file with a header. `next` returns each event with its line.
    fn pack_events(
        &self,
        header: Header,
        is_wanted: HeaderFilter<'_>,
        mut next: impl FnMut(&mut Option<Truncated>) -> ParseResult<Option<(Event, usize)>>,
    ) -> ParseResult<Option<Packer>> {
        if !is_wanted(&header) {
            return Ok(None);
        }

        let mut packer = Packer::new(History::new(header, Vec::new()));
        while let Some((event, line)) = next(&mut packer.outline.truncated)? {
            if packer.push(event, line).is_none() {
                return Ok(None);
            }
            self.check_memory(packer.bytes())?;
        }
        Ok(Some(packer))
    }

    pub(super) fn check_memory(&self, bytes: usize) -> ParseResult<()> {
        match self.reading.memory {
            Some(limit) if bytes > limit => Err(ParseError::Io(LimitReached::Memory(limit).into())),
            _ => Ok(()),
        }
    }
}
