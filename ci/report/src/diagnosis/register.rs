//! Indexes the operations on one register, to find the writes from which each read can have its
//! value. `kinds` and `misses` use this to say why a read is wrong.
//!
//! This needs no search. A read is stale if every write of its value had taken effect before another
//! write began, and that one took effect before the read began:
//!
//! ```text
//! write 1   ├──┤                 the read's *source*
//! write 2         ├──┤           the write that it has missed
//! read -> 1             ├──┤
//! ```
//!
//! All times here are indexes of events in the history. A write has *taken effect* by its
//! acknowledgement, or by the end of a read that returned it, whichever is earlier.

mod running_max;

use std::collections::BTreeMap;

use tribunal_histories::{Nil, Operation, Outcome, Value};

use self::running_max::{FailedWrites, RunningMax};
use super::scene::is_read;

/// The event index that means "never": a write of unknown outcome has no event by which it must
/// have taken effect.
const NEVER: u64 = u64::MAX;

/// The operations on one register, with four indexes. For any event, each index finds the write
/// with the highest rank among the writes that count by then:
///
/// | index | a write counts from | rank |
/// |---|---|---|
/// | `sources`, for each value | its invocation | `effective_by` |
/// | `requests`, for each value | its invocation | `open_until` |
/// | `effective` | `effective_by` | its invocation |
/// | `acknowledged` | its acknowledgement | its invocation |
pub struct Register<'a> {
    pub initial: &'a Value,
    /// The writes that have not failed, in the order of their invocations.
    pub writes: Vec<Write<'a>>,
    /// The reads, in the order of their invocations. A successful cas is both a read and a write.
    pub reads: Vec<Read<'a>>,
    failed_writes: BTreeMap<&'a Value, FailedWrites<'a>>,
    sources: BTreeMap<&'a Value, RunningMax>,
    requests: BTreeMap<&'a Value, RunningMax>,
    effective: RunningMax,
    acknowledged: RunningMax,
}

#[derive(Clone, Copy)]
pub struct Write<'a> {
    pub operation: &'a Operation,
    pub value: &'a Value,
    /// The first operation whose end shows that the write took effect: the write itself, or a read
    /// of its value.
    pub shown_by: Option<&'a Operation>,
}

#[derive(Clone, Copy)]
pub struct Read<'a> {
    pub operation: &'a Operation,
    pub value: &'a Value,
}

/// The reason why a read cannot have returned its value.
pub enum Misread<'a> {
    /// No write has this value, except perhaps a failed one after the read.
    Unwritten,
    /// The only possible source is a write that failed, such as this one.
    Failed(&'a Operation),
    /// The first write of the value is this one, which began after the read had ended.
    Future(&'a Operation),
    /// The read has missed the write at this position in `writes`. An acknowledged write is
    /// preferred.
    Stale(usize),
}

/// The index of the event that ends an operation.
pub fn end_of(operation: &Operation) -> u64 {
    operation.completed.unwrap_or(NEVER)
}

impl Write<'_> {
    /// Returns the event by which the write has certainly taken effect, or `NEVER`.
    pub fn effective_by(&self) -> u64 {
        self.shown_by.map_or(NEVER, end_of)
    }

    /// Returns the event until which a retry may apply the write again.
    fn open_until(&self) -> u64 {
        if self.is_acknowledged() {
            end_of(self.operation)
        } else {
            NEVER
        }
    }

    pub fn is_acknowledged(&self) -> bool {
        matches!(self.operation.outcome, Outcome::Ok(_))
    }
}

impl<'a> Register<'a> {
    /// Indexes the operations. Returns `None` if one of them, such as an append, does not name the
    /// value that it leaves.
    ///
    /// `nil` says what a read of nil means. Reads for which `is_examined` is false are left out.
    pub fn new(
        operations: &[&'a Operation],
        initial: &'a Value,
        nil: Nil,
        is_examined: &dyn Fn(&Operation) -> bool,
    ) -> Option<Register<'a>> {
        let mut register = Register {
            initial,
            writes: Vec::new(),
            reads: Vec::new(),
            failed_writes: BTreeMap::new(),
            sources: BTreeMap::new(),
            requests: BTreeMap::new(),
            effective: RunningMax::default(),
            acknowledged: RunningMax::default(),
        };
        for operation in operations {
            register.add(operation, nil)?;
        }
        register.reads.retain(|read| is_examined(read.operation));

        // Index the sources twice. Reads show earlier times by which writes took effect, and these
        // change the ranks.
        register.index_sources();
        register.date_writes_by_reads();
        register.index_sources();
        register.index_effects();
        Some(register)
    }

    /// Adds an operation as a read, a write or both. Returns `None` if it is not one of a register.
    fn add(&mut self, operation: &'a Operation, nil: Nil) -> Option<()> {
        let initial = self.initial;
        let meaning_of = |value: &'a Value| match (value, nil) {
            (Value::Null, Nil::Initial) => initial,
            _ => value,
        };
        let response = match &operation.outcome {
            Outcome::Ok(response) => Some(response),
            Outcome::Fail | Outcome::Info => None,
        };

        let is_refused = operation.f == "cas" && response == Some(&Value::Bool(false));
        // The value that the operation found in the register, and the value that it tried to leave
        // there.
        let (found, left) = match (operation.f.as_str(), &operation.argument) {
            ("read" | "get", _) if nil == Nil::Unknown && response == Some(&Value::Null) => {
                (None, None)
            }
            ("read" | "get", _) => (response, None),
            ("write" | "put", value) => (None, Some(value)),
            ("delete", _) => (None, Some(&Value::Null)),
            ("cas", Value::List(pair)) if is_refused => (None, pair.get(1)),
            ("cas", Value::List(pair)) => (response.and(pair.first()), pair.get(1)),
            _ => return None,
        };

        if let Some(value) = found.map(meaning_of) {
            self.reads.push(Read { operation, value });
        }
        if let Some(value) = left.map(meaning_of) {
            if is_refused || operation.outcome == Outcome::Fail {
                self.failed_writes.entry(value).or_default().push(operation);
            } else {
                let shown_by = response.and(Some(operation));
                self.writes.push(Write {
                    operation,
                    value,
                    shown_by,
                });
            }
        }
        Some(())
    }

    fn index_sources(&mut self) {
        let mut by_value: BTreeMap<&Value, Vec<(u64, usize)>> = BTreeMap::new();
        for (position, write) in self.writes.iter().enumerate() {
            by_value
                .entry(write.value)
                .or_default()
                .push((write.operation.invoked, position));
        }
        for (value, entries) in by_value {
            let by_request = RunningMax::new(entries.clone(), |position| {
                self.writes[position].open_until()
            });
            self.requests.insert(value, by_request);

            let index = RunningMax::new(entries, |position| self.writes[position].effective_by());
            self.sources.insert(value, index);
        }
    }

    /// Uses reads to show that writes took effect earlier than their ends. Only a read with one
    /// possible source counts.
    fn date_writes_by_reads(&mut self) {
        // A read carries its value in its response, so the store did have that value. A cas returns
        // only its success, which a faulty store may grant without comparing.
        for read in self.reads.iter().filter(|it| is_read(it.operation)) {
            if self.has_one_source(read)
                && let Some(position) = self.source_position(read)
                && end_of(read.operation) < self.writes[position].effective_by()
            {
                self.writes[position].shown_by = Some(read.operation);
            }
        }
    }

    fn index_effects(&mut self) {
        let mut effects = Vec::new();
        let mut acknowledgements = Vec::new();
        for (position, write) in self.writes.iter().enumerate() {
            effects.push((write.effective_by(), position));
            if write.is_acknowledged() {
                acknowledgements.push((end_of(write.operation), position));
            }
        }

        let invocation_of = |position: usize| self.writes[position].operation.invoked;
        self.effective = RunningMax::new(effects, invocation_of);
        self.acknowledged = RunningMax::new(acknowledgements, invocation_of);
    }

    fn source_position(&self, read: &Read<'_>) -> Option<usize> {
        self.sources
            .get(read.value)?
            .best_before(end_of(read.operation))
    }

    /// Returns a read's latest possible source: of the writes of its value that began before it
    /// ended, the one that can have taken effect last.
    pub fn source_of(&self, read: &Read<'_>) -> Option<Write<'a>> {
        Some(self.writes[self.source_position(read)?])
    }

    /// Returns whether a request to write a read's value may have been under way between this event
    /// and the read.
    ///
    /// `misses` asks this to tell a lost write from a retry that wrote the old value again.
    pub fn has_open_request(&self, read: &Read<'_>, event: u64) -> bool {
        let of_value = self.requests.get(read.value);
        let last = of_value.and_then(|it| it.best_before(end_of(read.operation)));
        last.is_some_and(|position| self.writes[position].open_until() > event)
    }

    /// Returns whether a single write, or only the initial value, can explain the value of a read.
    pub fn has_one_source(&self, read: &Read<'_>) -> bool {
        let of_value = self.sources.get(read.value);
        let writes = of_value.map_or(0, |it| it.count_before(end_of(read.operation)));
        writes + usize::from(read.value == self.initial) == 1
    }

    /// Returns the reason why a read is wrong in any order. `None` does not mean that the read is
    /// right.
    pub fn refute(&self, read: &Read<'_>) -> Option<Misread<'a>> {
        let source = self.source_of(read);
        if source.is_none() && read.value != self.initial {
            return Some(self.explain_missing_source(read));
        }

        // The rule from the top of this file. Of the writes that took effect before the read began,
        // take the one that began last. The read has missed it if even its latest source had taken
        // effect before that. Without a source, the read returned the initial value, and any write
        // is newer.
        let is_newer = |position: &usize| {
            source.is_none_or(|it| it.effective_by() < self.writes[*position].operation.invoked)
        };
        // Try the acknowledged writes first, because their times need no read as proof.
        let latest =
            [&self.acknowledged, &self.effective].map(|it| it.best_before(read.operation.invoked));
        latest
            .into_iter()
            .flatten()
            .find(is_newer)
            .map(Misread::Stale)
    }

    /// Returns the last failed write of a read's value that had begun by the end of the read.
    pub fn failed_source_of(&self, read: &Read<'_>) -> Option<&'a Operation> {
        let failed = self.failed_writes.get(read.value)?;
        failed.last_to_end(end_of(read.operation))
    }

    fn explain_missing_source(&self, read: &Read<'_>) -> Misread<'a> {
        if let Some(write) = self.failed_source_of(read) {
            return Misread::Failed(write);
        }
        // Any writes of the value began after the read had ended.
        match self.sources.get(read.value) {
            Some(later) => Misread::Future(self.writes[later.first()].operation),
            None => Misread::Unwritten,
        }
    }
}
