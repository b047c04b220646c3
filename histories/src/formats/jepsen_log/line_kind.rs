//! Tells the lines of Jepsen's logs apart: operations, damaged operations, and other entries.
//!
//! An *entry* is a message with a date, a level and a logger. It may go on for further lines, as a
//! stack trace does. An operation is an entry of the logger `jepsen.util`, or a bare line of
//! `history.txt`. The usual damage is a *torn* line, which breaks off in the middle. The next line
//! may then continue right behind it.

const LOGGER: &str = "jepsen.util";
const TYPES: [&str; 4] = [":invoke", ":ok", ":fail", ":info"];

/// The log levels of SLF4J, through which Jepsen logs.
const LEVELS: [&str; 5] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR"];

pub(super) enum LineKind {
    /// An operation, which begins at this offset: `INFO jepsen.util - 0 :invoke :write 1`.
    Operation(usize),
    DamagedOperation,
    /// Any other entry, or a further line of one.
    Entry,
    Other,
}

/// Classifies a line. `is_in_entry` says that the previous entry may continue on this line.
pub(super) fn classify(line: &str, is_in_entry: bool) -> LineKind {
    if let Some(at) = find_operation(line) {
        return LineKind::Operation(at);
    }
    // The line has the tab-separated columns of an operation, but no process where one belongs, as
    // in `\t:ok\t:write\t1`. That is damage even within an entry, unless the line is a whole entry
    // itself, which may quote an operation.
    if count_type_columns(line) > 0 && !is_entry(line) {
        return LineKind::DamagedOperation;
    }

    let has_jepsens_logger = line.contains(LOGGER);
    if !has_jepsens_logger {
        // `INFO jepsen.core - Run complete`
        if is_entry(line) {
            return LineKind::Entry;
        }
        // The further lines of an entry hardly ever begin like a new one: `at clojure.core$apply…`.
        if is_in_entry && !begins_like_entry(line) {
            return LineKind::Entry;
        }
        // A line such as `3` may be a torn operation, or just a part of the entry's message.
        if is_in_entry {
            return LineKind::Other;
        }
    }

    // `INFO jepsen.util - 3 :inv`, or `3 :inv` outside an entry.
    if is_torn(line) {
        return LineKind::DamagedOperation;
    }
    // Jepsen's own logger also writes entries that are no operations.
    if is_entry(line) {
        return LineKind::Entry;
    }
    LineKind::Other
}

/// Returns true if a line begins with a date or a level. The level may be torn, as in `IN`.
fn begins_like_entry(line: &str) -> bool {
    let first_word = line
        .split([' ', '\t', '\r', '\n'])
        .next()
        .unwrap_or_default();
    let begins_with_date = line.starts_with(|it: char| it.is_ascii_digit());
    let begins_with_level =
        !first_word.is_empty() && LEVELS.iter().any(|it| it.starts_with(first_word));
    begins_with_date || begins_with_level
}

/// Returns true for a line of Porcupine's etcd logs, which begin with the level rather than a date.
pub(in crate::formats) fn is_etcd(line: &str) -> bool {
    line.starts_with("INFO") && find_operation(line).is_some()
}

/// Returns true if a line comes from Jepsen: it has an operation, or the prefix of `jepsen.log`,
/// whose dates end with `{GMT}`.
pub(in crate::formats) fn is_line(line: &str) -> bool {
    let has_log_prefix = line.contains("{GMT}\t") && line.contains("[jepsen ");
    find_operation(line).is_some() || has_log_prefix
}

/// Returns a line without the prefix of Jepsen's own logger.
fn message_of(line: &str) -> &str {
    let Some((_, rest)) = line.split_once(LOGGER) else {
        return line;
    };
    let rest = rest.trim_start();
    match rest.strip_prefix([':', '-']) {
        // A colon before a letter is no separator: it begins a keyword such as `:nemesis`.
        Some(after) if !after.starts_with(char::is_alphabetic) => after.trim_start(),
        _ => rest,
    }
}

/// The offset of the operation on a line.
fn find_operation(line: &str) -> Option<usize> {
    let message = message_of(line);
    let (process, behind) = message.split_once([' ', '\t'])?;
    let is_process = process.starts_with(|it: char| it.is_alphanumeric() || ":\"".contains(it));
    let kind = behind.split_ascii_whitespace().next()?;
    (is_process && TYPES.contains(&kind)).then(|| line.len() - message.len())
}

/// Returns true if a line that is not an operation looks like a fragment of one: its beginning, or
/// its type and name.
fn is_torn(line: &str) -> bool {
    let words = Vec::from_iter(message_of(line).split_ascii_whitespace());
    match words[..] {
        // `3`
        [process] => process.parse::<u64>().is_ok(),
        // `3 :inv`
        [_, kind] if TYPES.iter().any(|known| known.starts_with(kind)) => true,
        // `… :ok :write …`
        _ => words
            .windows(2)
            .any(|both| TYPES.contains(&both[0]) && both[1].starts_with(':')),
    }
}

/// Returns true if a line begins an entry of a log: it has a level, a logger and a message.
fn is_entry(line: &str) -> bool {
    let prefix = line.split_once(": ").or_else(|| line.split_once(" - "));
    prefix.is_some_and(|(prefix, message)| count_levels(prefix) == 1 && !message.trim().is_empty())
}

/// Returns the width of the date in a line's prefix: all text before the level or the `[thread]`.
/// Dates have a fixed width, so a greater width suggests that a torn line precedes the date.
pub(super) fn date_width(prefix: &str) -> usize {
    let starts = LEVELS.iter().chain(&["["]).filter_map(|it| prefix.find(it));
    starts.min().unwrap_or(0)
}

/// Counts the operations on a line, by their tab-separated type and name. Jepsen separates the
/// parts of an operation by tabs, and those of a value by spaces.
pub(super) fn count_type_columns(line: &str) -> usize {
    let columns = line.split('\t');
    let pairs = columns.clone().zip(columns.skip(1));
    pairs
        .filter(|(kind, f)| TYPES.contains(kind) && f.starts_with(':'))
        .count()
}

pub(super) fn count_levels(text: &str) -> usize {
    LEVELS.iter().map(|level| text.matches(level).count()).sum()
}
