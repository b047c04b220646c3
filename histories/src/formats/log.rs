//! Reads the input of `tribunal verify`. A `Log` is a file, a pipe, or several files that form one
//! history.
//!
//! Another tool's log may be unclear: a time, for example, may be the start of a call or its
//! end. The reader then raises a *question* with possible answers. The chosen
//! answers are the [`Meanings`](crate::Meanings) in `ReadOptions`, so the caller can read the log
//! once with each answer. A parser gets them inside a `Vocabulary`, which also notes how it took
//! each status word.
//!
//! There are three ways to read a log, and each uses an `OpenFiles` of its own:
//!
//! - `read` returns the whole history.
//! - `pack` returns a compact form of it.
//! - `survey` sums up the clients, keys and times of its first records. From these, `verify`
//!   estimates whether several files are parts of one history.

use std::cell::{Cell, RefCell};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use super::batches::BATCH_RECORDS;
use super::joined::JoinedReader;
use super::jsonl::EARLY_CHECK;
use super::outcome::Vocabulary;
use super::source::{ParseError, ParseResult, Position};
use super::stream::Stream;
use super::survey::Survey;
use super::{Contents, Decoding, Format, Input, error_in, joined_events, read_contents};
use crate::decompress::{ByteStream, FnReader};
use crate::limits::MEMORY_PER_BYTE;
use crate::origin::FileLines;
use crate::question::Question;
use crate::{Header, History, HistoryError, LimitReached, PackedHistory, ReadOptions};

/// The maximum number of questions that `Log::survey` answers by itself. A file usually raises only
/// a few, about its times, operations and outcomes. The limit ends the loop if an answer does not
/// settle its question.
const SURVEY_QUESTIONS_MAX: usize = 8;

/// The files of one history.
#[derive(Clone)]
pub struct Log {
    paths: Vec<PathBuf>,
    /// The format of each path.
    formats: Vec<Format>,
    pipe: Option<Arc<Mutex<Pipe>>>,
}

/// The reason why a [`Log`] was not read. Either an answer from the user would help, or none would.
#[derive(Debug)]
pub enum ReadError {
    /// No answer would help.
    Failed(HistoryError),
    /// The place, as in `calls.csv:3:1`, and the question about it.
    Unclear(String, Question),
}

/// A pipe, with a copy of the text read so far, because a pipe can be read only once.
struct Pipe {
    kept: Vec<u8>,
    /// The text that has not been read yet.
    rest: ByteStream,
    /// False if the pipe will be read only once, so that `kept` can stay empty.
    is_kept: bool,
}

impl From<HistoryError> for ReadError {
    fn from(error: HistoryError) -> ReadError {
        ReadError::Failed(error)
    }
}

impl Log {
    /// Opens a file or a pipe, and guesses its format unless it is given. A pipe keeps these
    /// `limits` for all readings.
    ///
    /// # Errors
    ///
    /// If its beginning cannot be read.
    pub fn open(
        path: &Path,
        format: Option<Format>,
        limits: &ReadOptions,
    ) -> Result<Log, HistoryError> {
        let input = Input::open_within(path, limits.clone())?;
        let format = format.unwrap_or_else(|| input.guess());

        let mut pipe = None;
        if !path.is_file() && !path.is_dir() {
            pipe = Some(Arc::new(Mutex::new(Pipe {
                kept: Vec::new(),
                rest: Box::new(input.into_reader()),
                // Tribunal's own format raises no questions, so it is never read twice.
                is_kept: format != Format::Jsonl,
            })));
        }
        Ok(Log {
            paths: vec![path.to_owned()],
            formats: vec![format],
            pipe,
        })
    }

    /// Creates one log from the records of all these files, of which there must be at least one. A
    /// record that names no client belongs to a client named after its file. The same name in two
    /// files means two clients, unless its calls in the second file follow those in the first, as
    /// in a rotated log.
    pub fn of_files(files: Vec<(PathBuf, Format)>) -> Log {
        let (paths, formats) = files.into_iter().unzip();
        Log {
            paths,
            formats,
            pipe: None,
        }
    }

    /// Returns the log's files. There is at least one.
    pub fn paths(&self) -> &[PathBuf] {
        &self.paths
    }

    /// Returns the format of the first file.
    pub fn format(&self) -> Format {
        self.formats[0]
    }

    /// Returns the log's path, if it is a single file on a disk.
    pub fn only_file(&self) -> Option<&Path> {
        match &self.paths[..] {
            [path] if path.is_file() => Some(path),
            _ => None,
        }
    }

    /// Reads the whole history.
    ///
    /// # Errors
    ///
    /// If the log is not a history, if something in it is unclear, or if a limit is reached.
    pub fn read(&self, options: &ReadOptions) -> Result<History, ReadError> {
        if self.paths.len() > 1 && self.formats.iter().all(|it| *it == Format::Jsonl) {
            return self.read_own_files(options);
        }

        let vocabulary = Vocabulary::new(options.meanings.clone());
        let files = OpenFiles::new(self, options.clone());
        let history = files
            .open(&vocabulary)
            .and_then(|it| read_contents(it, vocabulary));

        let mut history = history.map_err(|error| files.locate(error))?;
        files.finish(&mut history);
        Ok(history)
    }

    /// Reads several files in Tribunal's own format, each as a history, and merges their events.
    /// `OpenFiles::open` cannot join them: it chains the raw records of other tools, whereas these
    /// files are parsed straight into events.
    fn read_own_files(&self, options: &ReadOptions) -> Result<History, ReadError> {
        let files = OpenFiles::new(self, options.clone());
        let mut parts = Vec::new();
        for (number, path) in self.paths.iter().enumerate() {
            let vocabulary = Vocabulary::default();
            let part = files
                .open_file(number, &vocabulary)
                .and_then(|it| read_contents(it, vocabulary));
            let mut part = part.map_err(|error| error_in(path, error))?;
            files.decodings[number].finish(&mut part, path, Format::Jsonl);
            parts.push((path.clone(), part));
        }

        parts.sort_by_key(|(_, part)| part.events.first().map(|it| it.time));
        let (paths, parts): (Vec<_>, _) = parts.into_iter().unzip();
        Ok(joined_events::join(&paths, parts)?)
    }

    /// Reads a long history of registers in a *packed* form, which takes less memory, if
    /// `is_wanted` accepts its header. Returns `None` if it cannot be packed; [read](Log::read) it
    /// whole instead.
    ///
    /// # Errors
    ///
    /// The same as for [`PackedHistory::read`].
    pub fn pack(
        &self,
        options: &ReadOptions,
        is_wanted: &dyn Fn(&Header) -> bool,
    ) -> Result<Option<PackedHistory>, ReadError> {
        if !self.paths.iter().all(|it| it.is_file()) {
            return Ok(None);
        }

        // An input's memory limit assumes unpacked events, so leave that limit to the stream.
        let without_memory = ReadOptions {
            memory: None,
            ..options.clone()
        };
        let files = OpenFiles::new(self, without_memory);
        let stream = Stream {
            reading: options,
            batch_records: BATCH_RECORDS,
        };
        let vocabulary = Vocabulary::new(options.meanings.clone());
        let packer = files.open(&vocabulary);
        let packer = packer.and_then(|it| stream.pack(it, vocabulary, is_wanted));

        let mut packed = match packer {
            Ok(Some(packer)) => packer.finish(),
            Ok(None) => return Ok(None),
            // Leave an error in the first `EARLY_CHECK` lines to the usual reader, which gives more
            // advice.
            Err(error) if error.line().is_some_and(|it| it < EARLY_CHECK) => return Ok(None),
            Err(error) => return Err(files.locate(error)),
        };
        packed.text_bytes = files.bytes.get();
        // The outline is the history without its packed events. It gets the notes and warnings.
        files.finish(&mut packed.outline);
        Ok(Some(packed))
    }

    /// Sums up the first `records_max` records, for a comparison with other files. Returns `None`
    /// unless the log is a single readable file of another tool's records.
    pub fn survey(&self, options: &ReadOptions, records_max: usize) -> Option<Survey> {
        self.only_file()?;

        let mut options = options.clone();
        for _ in 0..SURVEY_QUESTIONS_MAX {
            let answers = match self.try_survey(&options, records_max) {
                Err(ParseError::Ambiguous(_, _, answers)) => answers,
                other => return other.ok()?,
            };
            // Any answer will do: a time that is taken for the wrong end of its call still dates the file.
            for choice in &answers.first()?.choices {
                options.meanings.choose(choice);
            }
        }
        None
    }

    fn try_survey(&self, options: &ReadOptions, records_max: usize) -> ParseResult<Option<Survey>> {
        let vocabulary = Vocabulary::new(options.meanings.clone());
        let files = OpenFiles::new(self, options.clone());
        match files.open(&vocabulary) {
            Ok(Contents::Records(records)) => Survey::of(records, vocabulary, records_max),
            _ => Ok(None),
        }
    }
}

/// The files of a log during one reading.
struct OpenFiles<'a> {
    log: &'a Log,
    options: ReadOptions,
    /// The start of the time limit, which all files share.
    begun: Instant,
    /// The notes on the encoding of each file.
    decodings: Vec<Decoding>,
    /// The parser sees several files as one text, and numbers its lines throughout. This has the
    /// number of lines before each file.
    lines: RefCell<FileLines>,
    /// The size of the text read so far, from which the memory of the history is estimated.
    bytes: Cell<usize>,
}

impl<'a> OpenFiles<'a> {
    fn new(log: &'a Log, options: ReadOptions) -> Self {
        OpenFiles {
            log,
            options,
            begun: Instant::now(),
            decodings: log.paths.iter().map(|_| Decoding::default()).collect(),
            lines: RefCell::default(),
            bytes: Cell::new(0),
        }
    }

    /// Opens the log. Several files become one sequence of records, and are opened as it reaches
    /// them.
    fn open(&self, vocabulary: &Vocabulary) -> ParseResult<Contents<'_>> {
        if self.log.paths.len() == 1 {
            return self.open_file(0, vocabulary);
        }

        // The closure outlives the borrowed vocabulary, so it needs its own.
        let vocabulary = Vocabulary::new((*vocabulary.meanings).clone());
        let open = move |number| {
            match self.open_file(number, &vocabulary)? {
            Contents::Records(records) => Ok(records),
            _ => Err(Position::of_line(1).expected(
                "only logs in JSON, CSV or EDN, or only files in Tribunal's own format, to read them together",
            )),
        }
        };
        let joined = JoinedReader::new(&self.log.paths, &self.lines, Box::new(open));
        Ok(Contents::Records(Box::new(joined)))
    }

    fn open_file(&self, number: usize, vocabulary: &Vocabulary) -> ParseResult<Contents<'_>> {
        let mut text: Box<dyn Read> = match &self.log.pipe {
            Some(pipe) => Box::new(Pipe::replay(pipe)),
            None => Input::open_text(&self.log.paths[number], self.begun, self.options.time)?,
        };

        let counted = FnReader(move |into: &mut [u8]| {
            let held = self.bytes.get().saturating_mul(MEMORY_PER_BYTE);
            if let Some(memory) = self.options.memory.filter(|it| held > *it) {
                return Err(LimitReached::Memory(memory).into());
            }
            let count = text.read(into)?;
            self.bytes.set(self.bytes.get() + count);
            Ok(count)
        });
        self.decodings[number].open(counted, self.log.formats[number], vocabulary)
    }

    /// Converts a parser's error into one that names the right file and its own line number.
    fn locate(&self, mut error: ParseError) -> ReadError {
        let lines = self.lines.borrow();
        // An I/O error has no line. It comes from the file that was opened last.
        let (path, line) = lines.locate(error.line().unwrap_or(usize::MAX));
        let path = path.unwrap_or(&self.log.paths[0]);
        if let ParseError::At(place, _) | ParseError::Ambiguous(place, ..) = &mut error {
            place.line = line;
        }

        match error {
            ParseError::Ambiguous(Position { line, column }, topic, answers) => {
                let place = format!("{}:{line}:{column}", path.display());
                ReadError::Unclear(place, Question::new(topic, answers))
            }
            error => ReadError::Failed(error_in(path, error)),
        }
    }

    /// Adds the notes and warnings of all files to the history.
    fn finish(&self, history: &mut History) {
        for (number, path) in self.log.paths.iter().enumerate() {
            let known = history.warnings.len();
            self.decodings[number].finish(history, path, self.log.formats[number]);
            if self.log.paths.len() > 1 {
                for warning in &mut history.warnings[known..] {
                    *warning = format!("{}: {warning}", path.display());
                }
            }
        }
        history.notes.dedup();
    }
}

impl Pipe {
    /// Returns a reader of the pipe's text from the beginning: first the kept copy, then the rest.
    fn replay(pipe: &Mutex<Pipe>) -> impl Read {
        let mut at = 0;
        FnReader(move |into: &mut [u8]| {
            let pipe = &mut *pipe.lock().map_err(|_| io::Error::other("it broke"))?;
            let count = match pipe.kept.get(at..) {
                Some(mut kept @ [_, ..]) => kept.read(into)?,
                _ => {
                    let count = pipe.rest.read(into)?;
                    if pipe.is_kept {
                        pipe.kept.extend_from_slice(&into[..count]);
                    }
                    count
                }
            };
            at += count;
            Ok(count)
        })
    }
}
