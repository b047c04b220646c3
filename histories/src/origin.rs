//! Remembers where each operation is in its file, and how the file spells its indices and times.
//!
//! An import sorts and renumbers the events, and gives their times one unit. But the user reads a
//! counterexample next to the file. So a report shows the file's own lines, clients and times, as
//! in `line 5–8` and `104, took 2`.
//!
//! A *record* is one entry of the file, with either one event or a whole operation. A history keeps
//! the first two of these types, and `History::origin` combines them into the third:
//!
//! | type | one for each | holds |
//! |---|---|---|
//! | `Source` | event | its line, and the number of its record |
//! | `Spellings` | history from another tool | the index and the times of each record, as written |
//! | `Origin` | operation in a report | the lines, indices and times of both its events |

mod columns;
mod files;

use serde::{Deserialize, Serialize};

pub(crate) use self::columns::NumberColumn;
use self::columns::TextColumn;
pub(crate) use self::files::FileLines;
use crate::{History, Value};

/// The place of an operation in its file.
///
/// Events in Tribunal's own format keep their indices and times, so their origins only have lines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Origin {
    /// The operation's file, if the history has several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The line on which the operation's record begins, from 1.
    pub line: usize,
    /// The line of the completion, if that is another line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_line: Option<usize>,
    /// The field `index` of its record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// The field `index` of the completion, if that is another record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_index: Option<u64>,
    /// The time of its start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<String>,
    /// The time of its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<String>,
    /// Its duration, if the file has that in place of one of its times.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration: Option<String>,
}

impl Origin {
    /// Formats the lines: `line 5`, or `line 5–8` if the operation completes on another. With
    /// several files, `client-2.csv:5`.
    pub fn lines(&self) -> String {
        let first = match &self.file {
            Some(file) => format!("{file}:{}", self.line),
            None => format!("line {}", self.line),
        };
        match self.end_line {
            Some(end) => format!("{first}–{end}"),
            None => first,
        }
    }

    /// Formats the indices: `index 4`, or `index 4–7`.
    pub fn indices(&self) -> Option<String> {
        let index = self.index?;
        Some(match self.end_index {
            Some(end) => format!("index {index}–{end}"),
            None => format!("index {index}"),
        })
    }

    /// Formats the times: `104–107`, or `104, took 2`.
    pub fn times(&self) -> Option<String> {
        Some(match (&self.start, &self.end, &self.duration) {
            (None, None, _) => return None,
            (Some(start), Some(end), _) => format!("{start}–{end}"),
            (Some(start), None, Some(took)) => format!("{start}, took {took}"),
            (None, Some(end), Some(took)) => format!("…–{end}, took {took}"),
            (Some(start), None, None) => format!("{start}–…"),
            (None, Some(end), None) => format!("…–{end}"),
        })
    }
}

/// The record from which an event was made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Source {
    /// The line; 0 if the event is not from a line.
    pub(crate) line: u32,
    /// The record's number in the [`Spellings`].
    pub(crate) record: u32,
}

impl Source {
    pub(crate) fn of_line(line: usize) -> Source {
        Source {
            line: line.try_into().unwrap_or(0),
            record: 0,
        }
    }
}

/// The sources of all events of a `PackedHistory`, in a few bytes if their lines follow each other.
/// A `History` keeps a plain vector instead.
#[derive(Debug, Default)]
pub(crate) struct SourceList {
    lines: NumberColumn,
    records: NumberColumn,
    /// For each event, the row of its source. Empty if the events are in the order of the file.
    pub(crate) order: Vec<u32>,
}

impl SourceList {
    pub(crate) fn push(&mut self, source: Source) {
        self.lines.push(source.line.into());
        self.records.push(source.record.into());
    }

    /// Returns the source of the event at this position in the history.
    pub(crate) fn of_event(&self, position: u32) -> Source {
        let row = self
            .order
            .get(position as usize)
            .copied()
            .unwrap_or(position);
        Source {
            line: self.lines.get(row) as u32,
            record: self.records.get(row) as u32,
        }
    }
}

/// The indices and times of the records of another tool's file, as they are written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Spellings {
    /// For each record, its index plus 1, or 0 if it has none.
    indices: NumberColumn,
    /// The written times and durations, by record. `starts` and `ends` leave out the times that
    /// `scale_of_events` can recover.
    pub(crate) starts: TextColumn,
    pub(crate) ends: TextColumn,
    pub(crate) durations: TextColumn,
    /// For a file with one record for each event, `(offset, factor)`: an event's time is the offset
    /// plus the written number times the factor. This saves keeping whole numbers twice.
    pub(crate) scale_of_events: Option<(u64, u64)>,
    /// The name of the file's field that identifies the client.
    pub(crate) client_field: Option<String>,
}

impl Spellings {
    /// Adds a record with this `index` field, and returns its number.
    pub(crate) fn add_record(&mut self, index: Option<u64>) -> u32 {
        self.indices
            .push(index.map_or(0, |it| it.saturating_add(1)))
    }

    pub(crate) fn add_time(&mut self, record: u32, is_end: bool, time: &Value) {
        let column = if is_end {
            &mut self.ends
        } else {
            &mut self.starts
        };
        // MongoDB's JSON wraps a time as `{"$date": …}`.
        column.set(record, time.field("$date").unwrap_or(time));
    }

    /// Returns true if each record is a whole call, and false if each is a single event.
    fn has_whole_calls(&self) -> bool {
        self.scale_of_events.is_none()
    }

    fn index_of(&self, source: Source) -> Option<u64> {
        self.indices.get(source.record).checked_sub(1)
    }

    /// Returns the written start of the call that this event invokes.
    fn start_of(&self, invocation: SourcedEvent) -> Option<String> {
        let kept = self.starts.get(invocation.source.record);
        kept.or_else(|| self.recover_time(invocation.time))
    }

    /// Returns the written end of the call that this event completes.
    fn end_of(&self, completion: SourcedEvent) -> Option<String> {
        let kept = self.ends.get(completion.source.record);
        kept.or_else(|| self.recover_time(completion.time))
    }

    /// Recovers the number that the file wrote for an event's time. Returns `None` for 0, which is
    /// also the time of an event that has none in the file.
    fn recover_time(&self, time: u64) -> Option<String> {
        let (offset, factor) = self.scale_of_events?;
        let number = time.checked_sub(offset)? / factor;
        (number > 0).then(|| number.to_string())
    }
}

/// The source and the time of an event.
#[derive(Clone, Copy)]
struct SourcedEvent {
    source: Source,
    time: u64,
}

impl History {
    /// The origin of the operation whose events have these indices. `None` if no line of a file has
    /// it.
    pub fn origin(&self, invoked: u64, completed: Option<u64>) -> Option<Origin> {
        let invocation = self.sourced_event(invoked)?;
        let completion = completed.and_then(|index| self.sourced_event(index));
        let first = invocation.source;
        // The completion's source, unless one record has both events.
        let second = completion.map(|it| it.source).filter(|it| *it != first);

        let mut origin = Origin {
            end_line: second
                .filter(|it| it.line != first.line)
                .map(|it| self.files.locate(it.line as usize).1),
            ..self.origin_of_line(first.line as usize)
        };
        let Some(spellings) = &self.spellings else {
            return Some(origin);
        };

        origin.index = spellings.index_of(first);
        origin.end_index = second.and_then(|it| spellings.index_of(it));
        origin.end = completion.and_then(|it| spellings.end_of(it));

        let has_single_record = completion.is_some() && second.is_none();
        if has_single_record {
            // The record may have a duration in place of its start. The invocation's time is then
            // computed, and so must not be shown as a written start.
            origin.start = spellings.starts.get(first.record);
            origin.duration = spellings.durations.get(first.record);
        } else {
            origin.start = spellings.start_of(invocation);
        }
        Some(origin)
    }

    /// The origin of a line. A history of several files numbers their lines consecutively.
    pub(crate) fn origin_of_line(&self, line: usize) -> Origin {
        let (file, line) = self.files.locate(line);
        Origin {
            file: file.map(|it| it.display().to_string()),
            line,
            ..Origin::default()
        }
    }

    /// Returns true if the file is another tool's, so that its events may have other indices and
    /// times there.
    pub fn is_imported(&self) -> bool {
        self.spellings.is_some()
    }

    /// Returns true if the file has a layout of its author's own, which no tool documents. The
    /// meanings of its fields were then inferred.
    pub fn has_own_layout(&self) -> bool {
        self.has_own_layout
    }

    /// Returns true for another tool's file with one record for each call, whose lines show no
    /// order of events.
    pub fn has_whole_calls(&self) -> bool {
        self.spellings
            .as_ref()
            .is_some_and(|it| it.has_whole_calls())
    }

    /// The field that names the clients in another tool's file.
    pub fn client_field(&self) -> Option<&str> {
        self.spellings.as_ref()?.client_field.as_deref()
    }

    /// Keeps only some events, with their origins.
    pub fn retain_events(&mut self, is_kept: impl Fn(&crate::Event) -> bool) {
        let mut events = self.events.iter();
        self.sources.retain(|_| events.next().is_some_and(&is_kept));
        self.events.retain(is_kept);
    }

    fn sourced_event(&self, index: u64) -> Option<SourcedEvent> {
        let position = self
            .events
            .binary_search_by_key(&index, |it| it.index)
            .ok()?;
        let source = self.sources.get(position).filter(|it| it.line > 0)?;
        Some(SourcedEvent {
            source: *source,
            time: self.events[position].time,
        })
    }
}
