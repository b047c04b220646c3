//! Joins files in Tribunal's own format into one history, for `tribunal verify --files together`.
//! There may be one file for each client, or the parts of a rotated log.
//!
//! Each file has its events in their real order. Only the times give the order between files, and
//! they leave it open within a *tick*: a group of events with the same time.
//!
//! Suppose that a write in one file ends at 5, and a read in another begins at 5. If the end came
//! first, the read would have to see the write, which may be a false violation. So within a tick,
//! starts go before ends, and the calls overlap. That is not always possible. If two files both
//! have `end, start` in a tick, one of the ends must precede the other file's start. Such an order
//! is *invented*, so a violation in that history gives the verdict unknown.
//!
//! Files may also use the same process number. In a rotated log, that is one process, but in the
//! files of two clients it is two. `Processes::number_for` decides between these cases.

use std::path::PathBuf;

use rustc_hash::FxHashMap;

use crate::origin::Source;
use crate::{Event, History, HistoryError, Kind, Process, Question};

/// An event, with the keys by which it is sorted among those of all files.
struct SortableEvent {
    time: u64,
    /// The number of completions in the event's tick and file, up to and including itself. The
    /// events `start, end, start, end` have the ranks 0, 1, 1, 2. A stable sort by rank keeps each
    /// file's order, and puts the leading starts of all files first.
    rank: usize,
    file: usize,
    event: Event,
    source: Source,
}

/// The numbers of processes in the joined history.
#[derive(Default)]
struct Processes {
    /// The time and the type of each process's latest event.
    latest: FxHashMap<u64, (u64, Kind)>,
    /// For each process number of the current file, its number in the joined history.
    of_file: FxHashMap<u64, u64>,
    /// The next free number. No file has this number, or a larger one.
    unused: u64,
}

/// Joins the histories in `parts`, one for each of `paths`. They must be sorted by their first
/// events.
pub(super) fn join(paths: &[PathBuf], parts: Vec<History>) -> Result<History, HistoryError> {
    let mut joined = History::new(parts[0].header.clone(), Vec::new());
    let clients = parts.iter().flat_map(History::client_events);
    let mut processes = Processes {
        unused: clients
            .filter_map(|it| number_of(it.process))
            .max()
            .unwrap_or(0)
            .saturating_add(1),
        ..Processes::default()
    };

    // Lines are numbered through all files. `joined.files` maps such a number back to its file.
    let (mut all, mut lines_before) = (Vec::new(), 0);
    for (file, (path, part)) in paths.iter().zip(parts).enumerate() {
        if part.header != joined.header {
            let header = joined.header.to_line();
            return Err(
                part.malformed_header(format!("the same header as in the other files: {header}"))
            );
        }
        joined.files.add(path, lines_before);
        let warnings = part
            .truncated
            .iter()
            .map(ToString::to_string)
            .chain(part.warnings.clone());
        joined
            .warnings
            .extend(warnings.map(|it| format!("{}: {it}", path.display())));
        let finals = part.final_reads.iter();
        joined
            .final_reads
            .extend(finals.map(|(line, time)| (line + lines_before, *time)));

        processes.of_file.clear();
        let (mut time, mut rank, mut last_line) = (0, 0, 1);
        for (mut event, source) in part.events.into_iter().zip(part.sources) {
            // Never let the time go back, so that sorting keeps the order within a file.
            if event.time > time {
                (time, rank) = (event.time, 0);
            }
            if let Some(number_in_file) = number_of(event.process) {
                event.process =
                    Process::Client(processes.number_for(number_in_file, time, event.kind));
                rank += usize::from(event.kind != Kind::Invoke);
            }
            last_line = source.line as usize;
            let source = Source::of_line(lines_before + last_line);
            all.push(SortableEvent {
                time,
                rank,
                file,
                event,
                source,
            });
        }
        lines_before += last_line;
    }

    put_in_order(&mut all);
    if has_invented_order(&all) {
        let topic =
            "the order of events that have the same time in different files; record finer times";
        // A `Question` is a doubt about how the files were read. Invented order only adds
        // constraints, so it casts doubt on a violation, but not on a valid verdict.
        let doubts_valid_verdict = false;
        joined.ask(Question::without_answers(topic, doubts_valid_verdict));
    }
    for (placed, index) in all.into_iter().zip(0..) {
        joined.push(
            Event {
                index,
                ..placed.event
            },
            placed.source,
        );
    }
    Ok(joined)
}

fn put_in_order(all: &mut [SortableEvent]) {
    all.sort_by_key(|it| it.time);
    for tick in all.chunk_by_mut(|one, other| one.time == other.time) {
        // Sorting by rank interleaves the files. That would mix up the events of a process that
        // goes on in a later file, so such a tick keeps the order of the files.
        if !has_process_in_several_files(tick) {
            tick.sort_by_key(|it| it.rank);
        }
    }
}

fn has_process_in_several_files(tick: &[SortableEvent]) -> bool {
    let mut first_files = FxHashMap::default();
    let mut clients = tick
        .iter()
        .filter(|it| it.event.process != Process::Nemesis);
    clients.any(|it| {
        let first_file = *first_files.entry(it.event.process).or_insert(it.file);
        first_file != it.file
    })
}

/// Returns true if a call begins after a call of another file has ended in the same tick.
fn has_invented_order(all: &[SortableEvent]) -> bool {
    all.chunk_by(|one, other| one.time == other.time)
        .any(|tick| {
            let mut files_with_end = Vec::new();
            let mut clients = tick
                .iter()
                .filter(|it| it.event.process != Process::Nemesis);
            clients.any(|it| {
                if it.event.kind != Kind::Invoke && !files_with_end.contains(&it.file) {
                    files_with_end.push(it.file);
                }
                it.event.kind == Kind::Invoke && files_with_end.iter().any(|file| *file != it.file)
            })
        })
}

fn number_of(process: Process) -> Option<u64> {
    match process {
        Process::Client(number) => Some(number),
        Process::Nemesis => None,
    }
}

impl Processes {
    /// Returns the number of a file's process in the joined history, given its next event. The
    /// process's first event in the file decides. If an earlier file has the same number, and this
    /// event could follow that process's last event, they are one process. If it could not, this
    /// process gets an unused number.
    fn number_for(&mut self, number_in_file: u64, time: u64, kind: Kind) -> u64 {
        let number = *self.of_file.entry(number_in_file).or_insert_with(|| {
            let keeps_number =
                self.latest
                    .get(&number_in_file)
                    .is_none_or(|&(latest, last_kind)| {
                        let is_open = last_kind == Kind::Invoke;
                        // The event must not be earlier, and the process must not have ended with
                        // an unknown outcome. A completion must follow an open call, and an
                        // invocation must not.
                        latest <= time
                            && last_kind != Kind::Info
                            && is_open == (kind != Kind::Invoke)
                    });
            if keeps_number {
                return number_in_file;
            }
            let next = self.unused.saturating_add(1);
            std::mem::replace(&mut self.unused, next)
        });
        self.latest.insert(number, (time, kind));
        number
    }
}
