//! Records a history while it happens.
//!
//! The verdict depends on the order of the lines. If an operation were recorded as shorter than it
//! was, a correct system could seem to violate linearizability. So:
//!
//! - [`Recorder::invoke`] passes the line to the kernel before it returns, and the client sends its
//!   request only after that.
//! - The client calls [`Recorder::complete`] only when it has the whole reply.
//! - One lock covers the index, the clock and the write, so lines, indices and times have the same
//!   order.
//!
//! Each line is written at once. If the harness is killed, no recorded line is lost; a power loss
//! can lose some, but it ends the run anyway. Buffering is not needed, because the kernel
//! accepts several hundred thousand lines per second.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use serde::Serialize;

use crate::event::FinalRead;
use crate::{Event, Header, Kind, Process, Value};

/// Records a history while it happens. Clones write to the same history.
#[derive(Clone, Debug)]
pub struct Recorder {
    started: Instant,
    writer: Arc<Mutex<HistoryWriter>>,
}

/// A recorded invocation. Pass it to [`Recorder::complete`]; if it is dropped, the operation stays
/// open in the history, which has the same meaning as `info`.
#[derive(Debug)]
#[must_use = "an operation that is never completed stays open forever"]
pub struct Invocation(Event);

#[derive(Debug)]
struct HistoryWriter {
    file: File,
    /// The index of the next event.
    index: u64,
    /// The buffer in which a line is built, so that it can be written in one piece.
    line: Vec<u8>,
    /// Receives every recorded event.
    watcher: Option<Sender<Event>>,
    /// Set by the first failed write, which may have left an incomplete line.
    broken: Option<io::ErrorKind>,
}

impl Recorder {
    /// Creates a file with the header of a new history. Refuses an existing file, because that may
    /// be the only evidence of an earlier run.
    pub fn create(path: &Path, header: &Header) -> io::Result<Self> {
        let file = OpenOptions::new()
            .append(true)
            .create_new(true)
            .open(path)?;
        let mut writer = HistoryWriter {
            file,
            index: 0,
            line: Vec::with_capacity(256),
            watcher: None,
            broken: None,
        };
        writer.write(header)?;
        Ok(Recorder {
            started: Instant::now(),
            writer: Arc::new(Mutex::new(writer)),
        })
    }

    /// Returns a channel with every event from now on, in order, after it is recorded. Only the
    /// latest channel gets events. It closes with the recorder.
    pub fn watch(&self) -> Receiver<Event> {
        let (sender, receiver) = channel();
        self.lock().watcher = Some(sender);
        receiver
    }

    /// The start of the history. Its times count from here.
    pub fn started(&self) -> Instant {
        self.started
    }

    /// Records an invocation by `process`. Send the request only after this has returned.
    pub fn invoke(
        &self,
        process: u64,
        f: &str,
        key: Option<&Value>,
        value: &Value,
        node: Option<&str>,
    ) -> io::Result<Invocation> {
        let event = invocation(process, f, key, value, node);
        self.record_invocation(event, |writer, event| writer.write(event))
    }

    /// Like [`Recorder::invoke`], and marks the operation as a *final read*: one that comes after
    /// the system has had all its time to catch up.
    pub fn invoke_final(
        &self,
        process: u64,
        f: &str,
        key: Option<&Value>,
        value: &Value,
        node: Option<&str>,
    ) -> io::Result<Invocation> {
        let event = invocation(process, f, key, value, node);
        self.record_invocation(event, |writer, event| writer.write(&FinalRead::new(event)))
    }

    fn record_invocation(&self, event: Event, write: WriteEvent) -> io::Result<Invocation> {
        // Keep the fields that the completion will repeat.
        let mut for_completion = Event::new(event.process, event.kind, &event.f, Value::Null);
        for_completion.key.clone_from(&event.key);
        self.record_with(event, write)?;
        Ok(Invocation(for_completion))
    }

    /// Records the outcome of an operation. Call this only after the whole reply has arrived. After
    /// [`Kind::Info`], do not use the process again. Panics if `kind` is [`Kind::Invoke`].
    pub fn complete(
        &self,
        invoked: Invocation,
        kind: Kind,
        value: &Value,
        error: Option<&str>,
        node: Option<&str>,
    ) -> io::Result<()> {
        assert!(
            kind != Kind::Invoke,
            "an operation completes as ok, fail or info"
        );
        self.record(Event {
            kind,
            value: value.clone(),
            error: error.map(str::to_owned),
            node: node.map(str::to_owned),
            ..invoked.0
        })
    }

    /// Records the start or the end of a fault: its name (`f`) and its details (`value`). Both
    /// events have the same number.
    pub fn nemesis(&self, fault: u64, f: &str, value: &Value) -> io::Result<()> {
        self.record(Event {
            fault: Some(fault),
            ..Event::new(Process::Nemesis, Kind::Info, f, value.clone())
        })
    }

    fn record(&self, event: Event) -> io::Result<()> {
        self.record_with(event, |writer, event| writer.write(event))
    }

    /// Adds the index and the time to an event, and writes it.
    fn record_with(&self, mut event: Event, write: WriteEvent) -> io::Result<()> {
        let mut writer = self.lock();
        let elapsed = self.started.elapsed().as_nanos();
        event.time = u64::try_from(elapsed).unwrap_or(u64::MAX);
        event.index = writer.index;
        write(&mut writer, &event)?;
        writer.index += 1;
        if let Some(watcher) = &writer.watcher {
            // The receiver may be gone.
            let _ = watcher.send(event);
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, HistoryWriter> {
        // No code panics in the middle of a line, so a poisoned writer is still usable.
        self.writer.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Writes the line of an event. The line of a final read has an additional mark, which is not a
/// field of `Event`.
type WriteEvent = fn(&mut HistoryWriter, &Event) -> io::Result<()>;

fn invocation(
    process: u64,
    f: &str,
    key: Option<&Value>,
    value: &Value,
    node: Option<&str>,
) -> Event {
    Event {
        key: key.cloned(),
        node: node.map(str::to_owned),
        ..Event::new(Process::Client(process), Kind::Invoke, f, value.clone())
    }
}

impl HistoryWriter {
    fn write(&mut self, line: &impl Serialize) -> io::Result<()> {
        if let Some(kind) = self.broken {
            return Err(io::Error::new(
                kind,
                "an earlier write to the history failed",
            ));
        }
        self.line.clear();
        serde_json::to_writer(&mut self.line, line)?;
        self.line.push(b'\n');
        self.file
            .write_all(&self.line)
            .inspect_err(|error| self.broken = Some(error.kind()))
    }
}

#[doc(hidden)] // former names
pub use self::Invocation as Invoked;

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::{History, Outcome};

    fn recorder() -> (tempfile::TempDir, std::path::PathBuf, Recorder) {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("history.jsonl");
        let recorder = Recorder::create(&path, &Header::new("register")).expect("a recorder");
        (folder, path, recorder)
    }

    #[test]
    fn recorded_events_are_read_back() {
        let (_folder, path, recorder) = recorder();
        let write = recorder
            .invoke(0, "write", Some(&3.into()), &5.into(), Some("n1"))
            .expect("recorded");
        recorder.nemesis(7, "kill", &"n1".into()).expect("recorded");
        recorder
            .complete(write, Kind::Info, &5.into(), Some("timed out"), Some("n1"))
            .expect("recorded");
        let history = History::open(&path).expect("a history");
        let operations = history.operations().expect("operations");
        assert_eq!(operations.len(), 1);
        assert_eq!(operations[0].key, Some(Value::Int(3)));
        assert_eq!(operations[0].argument, Value::Int(5));
        assert_eq!(operations[0].outcome, Outcome::Info);
        assert_eq!(history.nemesis().count(), 1);
    }

    #[test]
    fn the_mark_of_a_final_read_is_read_back_and_written_again() {
        let (_folder, path, recorder) = recorder();
        let _usual = recorder
            .invoke(0, "read", None, &"final".into(), None)
            .expect("recorded");
        let _last = recorder
            .invoke_final(1, "read", None, &Value::Null, None)
            .expect("recorded");
        let history = History::open(&path).expect("a history");
        assert_eq!(history.final_reads(), [1].into());

        let mut written = Vec::new();
        history.write(&mut written).expect("it is in memory");
        assert_eq!(written, fs::read(&path).expect("the file"));
    }

    #[test]
    fn a_watcher_receives_every_recorded_event() {
        let (_folder, path, recorder) = recorder();
        let watched = recorder.watch();
        let read = recorder.invoke(0, "read", Some(&1.into()), &Value::Null, None);
        let read = read.expect("recorded");
        recorder.nemesis(7, "kill", &"n1".into()).expect("recorded");
        recorder
            .complete(read, Kind::Ok, &5.into(), None, Some("n2"))
            .expect("recorded");
        drop(recorder);
        let told: Vec<Event> = watched.iter().collect();
        assert_eq!(told, History::open(&path).expect("a history").events);
    }

    #[test]
    fn an_invocation_is_in_the_file_before_it_returns() {
        let (_folder, path, recorder) = recorder();
        for lines in 2..10 {
            let _open = recorder
                .invoke(lines, "read", None, &Value::Null, None)
                .expect("recorded");
            let text = fs::read_to_string(&path).expect("text");
            assert_eq!(text.lines().count() as u64, lines);
            assert!(text.ends_with('\n'));
        }
    }

    #[test]
    fn the_order_of_the_lines_is_the_order_of_indices_and_times() {
        let (_folder, path, recorder) = recorder();
        std::thread::scope(|scope| {
            for process in 0..4 {
                let recorder = recorder.clone();
                scope.spawn(move || {
                    for value in 0..200 {
                        let write = recorder
                            .invoke(process, "write", None, &value.into(), None)
                            .expect("recorded");
                        recorder
                            .complete(write, Kind::Ok, &value.into(), None, None)
                            .expect("recorded");
                    }
                });
            }
        });
        let history = History::open(&path).expect("a history");
        assert_eq!(history.events.len(), 1600);
        for (place, pair) in history.events.windows(2).enumerate() {
            assert_eq!(pair[0].index, place as u64);
            assert!(pair[0].time <= pair[1].time);
        }
        assert_eq!(history.operations().expect("operations").len(), 800);
    }

    #[test]
    fn an_existing_history_is_not_overwritten() {
        let (_folder, path, _recorder) = recorder();
        let again = Recorder::create(&path, &Header::new("register"));
        assert_eq!(
            again.expect_err("refused").kind(),
            io::ErrorKind::AlreadyExists
        );
    }

    #[test]
    fn a_failed_write_is_reported_and_ends_the_history() {
        let full = Path::new("/dev/full");
        if !full.exists() {
            return;
        }
        let file = OpenOptions::new().append(true).open(full).expect("a file");
        let mut writer = HistoryWriter {
            file,
            index: 0,
            line: Vec::new(),
            watcher: None,
            broken: None,
        };
        let first = writer.write(&1).expect_err("no space");
        let second = writer.write(&2).expect_err("still refused");
        assert_eq!(first.kind(), second.kind());
        assert!(second.to_string().contains("earlier write"));
    }
}
