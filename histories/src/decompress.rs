//! Turns the file that the user gives to `tribunal verify` into a stream of UTF-8 text, in two
//! stages:
//!
//! 1. `open` removes zip and gzip compression, and converts UTF-16. The first bytes determine the
//!    format, whatever the name of the file. Known binary formats get an error with a remedy.
//! 2. `decode_code_page` repairs text as spreadsheets write it: in a Windows code page, or with the
//!    line ends of old Macs. The caller adds this stage once it knows the format of the text.
//!
//! Every source is read only once, so it can be a pipe.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufRead, Cursor, Read, Seek, SeekFrom};
use std::path::Path;
use std::time::{Duration, Instant};

use flate2::read::{DeflateDecoder, MultiGzDecoder};
use rawzip::{CompressionMethod, RECOMMENDED_BUFFER_SIZE, ZipArchive};

use crate::formats::etcd_robustness;
use crate::limits::read_pipe;

/// A source that can be read only once.
pub(crate) type ByteStream = Box<dyn Read + Send>;

/// The maximum depth of nested compression. For example, `history.edn.gz` in a zip file has two
/// levels.
const DEPTH_MAX: usize = 3;

/// Files that contain no text, by their first bytes, with the error for each.
const NOT_TEXT: &[(&[u8], &str)] = &[
    (
        b"JEPSEN",
        "is Jepsen's binary format; history.edn in the same folder has the history as text",
    ),
    (
        b"\x28\xb5\x2f\xfd",
        "is compressed with zstd; unpack it first: zstd -d",
    ),
    (
        b"\xfd7zXZ\0",
        "is compressed with xz; unpack it first: xz -d",
    ),
    (
        b"BZh",
        "is compressed with bzip2; unpack it first: bzip2 -d",
    ),
    (b"7z\xbc\xaf\x27\x1c", "is a 7-Zip archive; unpack it first"),
    (b"SQLite format 3\0", "is a SQLite database, not a history"),
    (b"%PDF", "is a PDF document, not a history"),
    (b"\x89PNG", "is an image, not a history"),
    (b"\x7fELF", "is a program, not a history"),
];

const STDIN: [&str; 2] = ["-", "/dev/stdin"];

/// Opens a file, a pipe or standard input. A pipe may never end, so it is read only until `time`
/// has passed since `begun`. etcd's robustness tests leave a folder with one file for each client,
/// and these files are read one after the other.
pub(crate) fn open(path: &Path, begun: Instant, time: Option<Duration>) -> io::Result<ByteStream> {
    let time = time.unwrap_or(Duration::MAX);
    if STDIN.iter().any(|name| path == Path::new(name)) {
        return unpack(Box::new(read_pipe(io::stdin(), begun, time)), 0);
    }
    let clients = etcd_robustness::clients(path);
    if !clients.is_empty() {
        let mut all: ByteStream = Box::new(io::empty());
        for client in clients {
            all = Box::new(all.chain(File::open(client)?));
        }
        return Ok(all);
    }
    let mut file = File::open(path)?;
    if !file.metadata()?.is_file() {
        return unpack(Box::new(read_pipe(file, begun, time)), 0);
    }

    // `unpack` would copy a whole zip file into memory. A regular file can seek, which saves that.
    let prefix = read_prefix(&mut file, 4)?;
    file.seek(SeekFrom::Start(0))?;
    match &prefix[..] {
        ZIP => unpack(from_zip(file)?, 1),
        _ => unpack(Box::new(file), 0),
    }
}

/// The first bytes of a zip file.
const ZIP: &[u8] = b"PK\x03\x04";

/// Removes the compression and the UTF-16 encoding that the first bytes reveal. `depth` is the
/// number of layers already removed.
fn unpack(mut bytes: ByteStream, depth: usize) -> io::Result<ByteStream> {
    let mut prefix = read_prefix(&mut bytes, 16)?;
    // Only the outermost layer is recognised as a zip file.
    if depth == 0 && prefix.starts_with(ZIP) {
        // A zip file in a pipe must be read completely first, because its index is at the end.
        bytes.read_to_end(&mut prefix)?;
        return unpack(from_zip(Cursor::new(prefix))?, 1);
    }
    if let Some((_, what)) = NOT_TEXT.iter().find(|(magic, _)| prefix.starts_with(magic)) {
        return Err(io::Error::other(format!("it {what}")));
    }
    let is_gzip = prefix.starts_with(b"\x1f\x8b");
    let utf_16 = detect_utf_16(&prefix);
    let whole = Cursor::new(prefix).chain(bytes);
    if is_gzip && depth < DEPTH_MAX {
        return unpack(Box::new(MultiGzDecoder::new(whole)), depth + 1);
    }
    match utf_16 {
        Some(order) => Ok(Box::new(decode_utf_16(whole, order))),
        None => Ok(Box::new(whole)),
    }
}

/// Reads this many bytes, or all if there are fewer.
pub(crate) fn read_prefix(source: &mut impl Read, count: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(count).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Opens the history in a zip file: its only file, or else the best file named `history.*`.
fn from_zip(file: impl Read + Seek + Send + 'static) -> io::Result<ByteStream> {
    let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
    let archive = ZipArchive::from_seekable(file, &mut buffer).map_err(io::Error::other)?;
    let mut entries = archive.entries(&mut buffer);
    let mut files = Vec::new();
    while let Some(entry) = entries.next_entry().map_err(io::Error::other)? {
        let name = String::from_utf8_lossy(entry.file_path().as_ref()).into_owned();
        if !name.ends_with('/') && !name.starts_with("__MACOSX/") {
            files.push((name, entry.wayfinder(), entry.compression_method()));
        }
    }

    let is_history =
        |name: &str| name[name.rfind('/').map_or(0, |at| at + 1)..].starts_with("history.");
    let histories = files.iter().filter(|(name, ..)| is_history(name));
    // A run may have its history in several formats. Prefer the most detailed, which comes first
    // here. The empty text matches any other name.
    let endings = [".jsonl", ".edn", ".json", ".txt", ""];
    let best = histories.min_by_key(|(name, ..)| endings.iter().position(|it| name.contains(it)));
    let names = files.iter().map(|(name, ..)| name.as_str());
    let &(_, entry, method) = match (&files[..], best) {
        ([chosen], _) | (_, Some(chosen)) => chosen,
        _ if names.clone().any(|name| name.starts_with("xl/")) => {
            let why = "it is an Excel workbook; save it as CSV";
            return Err(io::Error::other(why));
        }
        _ => {
            let names = names.take(8).collect::<Vec<_>>();
            return Err(io::Error::other(format!(
                "it is a zip file with several files, and none is called history: {}; unpack the \
                    right one",
                names.join(", ")
            )));
        }
    };

    // Read the entry's compressed bytes straight from the file, as a stream.
    let entry = archive.get_entry(entry).map_err(io::Error::other)?;
    let (start, end) = entry.compressed_data_range();
    let mut file = archive.into_inner().into_inner();
    file.seek(SeekFrom::Start(start))?;
    let bytes = file.take(end.saturating_sub(start));
    match method {
        CompressionMethod::STORE => Ok(Box::new(bytes)),
        CompressionMethod::DEFLATE => Ok(Box::new(DeflateDecoder::new(bytes))),
        other => Err(io::Error::other(format!(
            "it is a zip file with an unsupported compression ({other}); unpack it first"
        ))),
    }
}

/// A source that reads with a function.
pub(crate) struct FnReader<F>(pub(crate) F);

impl<F: FnMut(&mut [u8]) -> io::Result<usize>> Read for FnReader<F> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0(into)
    }
}

/// Reads the chunks that `next` returns, until it returns `None`.
pub(crate) fn read_chunks(mut next: impl FnMut() -> io::Result<Option<Vec<u8>>>) -> impl Read {
    let mut chunk = Cursor::new(Vec::new());
    FnReader(move |into: &mut [u8]| {
        while chunk.fill_buf()?.is_empty() {
            let Some(bytes) = next()? else { break };
            chunk = Cursor::new(bytes);
        }
        chunk.read(into)
    })
}

#[derive(Clone, Copy)]
enum ByteOrder {
    LittleEndian,
    BigEndian,
}

/// Detects UTF-16 by its byte order mark, or by the zero bytes of ASCII text.
fn detect_utf_16(prefix: &[u8]) -> Option<ByteOrder> {
    match prefix {
        [0xff, 0xfe, ..] | [1..=255, 0, 1..=255, 0, ..] => Some(ByteOrder::LittleEndian),
        [0xfe, 0xff, ..] | [0, 1..=255, 0, 1..=255, ..] => Some(ByteOrder::BigEndian),
        _ => None,
    }
}

/// Converts UTF-16 to UTF-8.
fn decode_utf_16(mut source: impl Read, order: ByteOrder) -> impl Read {
    // The first half of a surrogate pair, if the previous chunk ended with one.
    let mut high_surrogate = None;
    read_chunks(move || {
        let bytes = read_prefix(&mut source, 1 << 12)?;
        let units = bytes.chunks(2).map(|pair| match (pair, order) {
            ([one, other], ByteOrder::LittleEndian) => u16::from_le_bytes([*one, *other]),
            ([one, other], ByteOrder::BigEndian) => u16::from_be_bytes([*one, *other]),
            // An odd byte at the end is invalid, and becomes the replacement character.
            _ => 0xfffd,
        });
        let mut units: Vec<u16> = high_surrogate.take().into_iter().chain(units).collect();
        // Keep a surrogate pair together across chunks.
        if !bytes.is_empty() {
            high_surrogate = units.pop_if(|last| (0xd800..0xdc00).contains(last));
        }
        let text = String::from_utf16_lossy(&units);
        // Drop the byte order mark.
        let text = text.strip_prefix('\u{feff}').unwrap_or(&text);
        let has_ended = bytes.is_empty() && text.is_empty();
        Ok((!has_ended).then(|| text.into()))
    })
}

/// The characters of Windows-1252 from 0x80 to 0x9f, where it differs from Unicode.
const WINDOWS_1252: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
    '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

/// The line ends of a text.
#[derive(Clone, Copy, PartialEq)]
enum LineEnds {
    /// A newline, with or without a carriage return before it.
    Newline,
    /// Only a carriage return, as on old Macs.
    Return,
}

impl LineEnds {
    fn of(text: &[u8]) -> LineEnds {
        match text.contains(&b'\r') && !text.contains(&b'\n') {
            true => LineEnds::Return,
            false => LineEnds::Newline,
        }
    }
}

/// Repairs text as spreadsheets write it:
///
/// - Each byte that is not valid UTF-8 is read as a character of Windows-1252, and sets
///   `was_needed`. The file may really use another code page. That only changes how values look:
///   different bytes still become different characters.
/// - If lines end with only a carriage return, that becomes a newline.
pub(crate) fn decode_code_page(mut source: impl Read, was_needed: &Cell<bool>) -> impl Read {
    // The first bytes of a character that the next chunk may complete.
    let mut incomplete = Vec::new();
    // Unknown until the first chunk is read, which decides for the whole text.
    let mut line_ends: Option<LineEnds> = None;
    let mut decoded = Cursor::new(Vec::new());
    FnReader(move |into: &mut [u8]| {
        while decoded.fill_buf()?.is_empty() && !into.is_empty() {
            let mut bytes = if line_ends.is_none() {
                read_prefix(&mut source, 1 << 12)?
            } else {
                // Most text needs no change, and so no copy.
                let count = source.read(into)?;
                if incomplete.is_empty()
                    && line_ends == Some(LineEnds::Newline)
                    && into[..count].is_ascii()
                {
                    return Ok(count);
                }
                into[..count].to_vec()
            };
            if bytes.is_empty() && incomplete.is_empty() {
                break;
            }

            if *line_ends.get_or_insert_with(|| LineEnds::of(&bytes)) == LineEnds::Return {
                for byte in bytes.iter_mut().filter(|byte| **byte == b'\r') {
                    *byte = b'\n';
                }
            }
            decoded = Cursor::new(decode_chunk(&bytes, &mut incomplete, was_needed));
        }
        decoded.read(into)
    })
}

/// Converts one chunk to UTF-8. `incomplete` carries the first bytes of a character from the end of
/// one chunk to the next. An empty chunk marks the end of the text.
fn decode_chunk(chunk: &[u8], incomplete: &mut Vec<u8>, was_needed: &Cell<bool>) -> Vec<u8> {
    let bytes = [&std::mem::take(incomplete), chunk].concat();
    let (mut text, mut undecoded) = (Vec::new(), &bytes[..]);
    while let Err(error) = std::str::from_utf8(undecoded) {
        let (good, bad) = undecoded.split_at(error.valid_up_to());
        // The chunk ends within a character, which the next chunk may complete.
        if error.error_len().is_none() && !chunk.is_empty() {
            (undecoded, *incomplete) = (good, bad.to_vec());
            break;
        }
        let character = match bad[0] {
            byte @ 0x80..0xa0 => WINDOWS_1252[usize::from(byte - 0x80)],
            byte => char::from(byte),
        };
        text.extend_from_slice(good);
        text.extend(character.encode_utf8(&mut [0; 4]).bytes());
        was_needed.set(true);
        undecoded = &bad[1..];
    }
    [&text, undecoded].concat()
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn read(bytes: &[u8]) -> Result<String, String> {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(bytes).unwrap();
        let mut text = String::new();
        let open = open(file.path(), Instant::now(), None);
        let read = open.and_then(|mut bytes| bytes.read_to_string(&mut text));
        read.map(|_| text).map_err(|error| error.to_string())
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(bytes).unwrap();
        gzip.finish().unwrap()
    }

    #[test]
    fn text_is_text_however_it_is_packed() {
        let text = "{:f :read} ‰ 𝄞".repeat(3_000);
        assert_eq!(read(text.as_bytes()).as_ref(), Ok(&text));
        assert_eq!(read(&gzip(&gzip(text.as_bytes()))).as_ref(), Ok(&text));
        let little = text
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect::<Vec<u8>>();
        assert_eq!(read(&little).as_ref(), Ok(&text));
        let marked = [
            &b"\xfe\xff"[..],
            &text
                .encode_utf16()
                .flat_map(u16::to_be_bytes)
                .collect::<Vec<u8>>(),
        ];
        assert_eq!(read(&gzip(&marked.concat())).as_ref(), Ok(&text));
    }

    #[test]
    fn text_that_is_not_utf_8_is_decoded_with_a_code_page() {
        let read = |bytes: &[u8]| {
            let was_needed = Cell::new(false);
            let mut page = decode_code_page(bytes, &was_needed);
            let mut text = String::new();
            page.read_to_string(&mut text).expect("UTF-8");
            (text, was_needed.get())
        };
        assert_eq!(
            read("größer\r\n‰".as_bytes()),
            ("größer\r\n‰".to_owned(), false)
        );
        assert_eq!(read(b"an old\rMac"), ("an old\nMac".to_owned(), false));
        assert_eq!(
            read(b"gr\xf6\xdfer \x89 \xc3"),
            ("größer ‰ Ã".to_owned(), true)
        );
    }

    #[test]
    fn a_binary_file_is_refused_with_the_remedy() {
        let error = read(b"JEPSEN\0\0\0\x01").unwrap_err();
        assert!(error.contains("history.edn"), "{error}");
        assert!(
            read(b"\x28\xb5\x2f\xfd1234")
                .unwrap_err()
                .contains("zstd -d")
        );
    }
}
