//! Reads a file as a stream, into a [`PackedHistory`].

use std::io::{BufReader, Read};
use std::path::Path;

use super::batches::{self, BATCH_RECORDS};
use super::jsonl::{EARLY_CHECK, read_event, read_header};
use super::lines::LineReader;
use super::outcome::Vocabulary;
use super::source::{ParseError, ParseResult};
use super::{Contents, Decoding, Format, Input, error_in};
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
    /// If the file cannot be read, a limit is reached, or a line after the first few thousand is no
    /// event. Earlier ones are left to the usual reader, which has more advice.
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
        // The limit of the input counts the memory of whole events.
        let without_memory = ReadOptions {
            memory: None,
            ..reading.clone()
        };
        let source = Input::open_within(path, without_memory)?.into_reader();
        let stream = Stream {
            path,
            format,
            reading,
            batch_records: BATCH_RECORDS,
        };

        // A closure of any type would have the whole reader compiled in the caller's crate.
        match stream.pack(Box::new(source), Box::new(is_wanted)) {
            Err(ParseError::At(place, _) | ParseError::Ambiguous(place, ..))
                if place.line < EARLY_CHECK =>
            {
                Ok(None)
            }
            Err(ParseError::Unfinished(last, _)) if last.line < EARLY_CHECK => Ok(None),
            packed => packed.map_err(|error| error_in(path, error)),
        }
    }
}

type HeaderFilter<'a> = Box<dyn FnOnce(&Header) -> bool + 'a>;

pub(super) struct Stream<'a> {
    pub(super) path: &'a Path,
    pub(super) format: Format,
    pub(super) reading: &'a ReadOptions,
    pub(super) batch_records: usize,
}

impl Stream<'_> {
    pub(super) fn pack(
        &self,
        source: Box<dyn Read + '_>,
        is_wanted: HeaderFilter<'_>,
    ) -> ParseResult<Option<PackedHistory>> {
        let decoding = Decoding::default();
        let words = Vocabulary::new(self.reading.meanings.clone());
        let mut counted = source.take(u64::MAX);

        let packer = match decoding.open(&mut counted, self.format, &words)? {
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
        };
        let Some(mut packed) = packer.map(Packer::finish) else {
            return Ok(None);
        };

        packed.text_bytes = (u64::MAX - counted.limit()) as usize;
        decoding.finish(&mut packed.outline, self.path, self.format);
        Ok(Some(packed))
    }

    /// `next` returns each event with its line.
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
