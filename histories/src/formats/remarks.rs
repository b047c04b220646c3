//! Collects *remarks*: warnings about lines that a reader skipped or had to repair.
//!
//! Every byte of a file belongs to an operation, or to something that its format allows, such as a
//! comment. Anything else is an error, or a remark with its line. Only an unfinished last line is
//! [dropped](crate::Truncated).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::origin::FileLines;

/// The number of ranges of lines that a warning lists: about two lines of a terminal. Further lines
/// are only counted.
const STRETCHES_MAX: usize = 20;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Remark {
    NoOperation,
    FewCells,
    ManyCells,
    RunsOn,
    LongPrefix,
    NoValue,
    TextAfterValue,
    NoTime,
    NoEnd,
    NoLineBreak,
}

impl Remark {
    fn words(self) -> &'static str {
        match self {
            Remark::NoOperation => "no operation, and ignored",
            Remark::FewCells => "fewer cells than columns, so the last ones count as empty",
            Remark::ManyCells => "more cells than columns, and the last ones were ignored",
            Remark::RunsOn => "a quoted cell goes on in the next line",
            Remark::LongPrefix => "more text before the operation than in other lines",
            Remark::NoValue => "no value, so it counts as nil",
            Remark::TextAfterValue => "the text after the value was ignored",
            Remark::NoTime => "its time cannot be read, so the order of the lines counts",
            Remark::NoEnd => "no end, so the outcome is unknown",
            Remark::NoLineBreak => "no line break at its end, so its last value may be cut off",
        }
    }
}

#[derive(Clone, Default)]
pub(super) struct Remarks(BTreeMap<Remark, Lines>);

#[derive(Clone, Default)]
struct Lines {
    stretches: Vec<RangeInclusive<usize>>,
    unlisted: usize,
}

impl Remarks {
    pub(super) fn add(&mut self, remark: Remark, line: usize) {
        let lines = self.0.entry(remark).or_default();
        let has_room = lines.stretches.len() < STRETCHES_MAX;
        match lines.stretches.last_mut() {
            Some(last) if last.contains(&line) => {}
            Some(last) if last.end() + 1 == line => *last = *last.start()..=line,
            _ if has_room => lines.stretches.push(line..=line),
            _ => lines.unlisted += 1,
        }
    }

    /// Returns one sentence for each kind of remark.
    pub(super) fn warnings(&self) -> Vec<String> {
        self.warnings_in(&FileLines::default())
    }

    /// Like `warnings`, for lines that may belong to several files.
    pub(super) fn warnings_in(&self, files: &FileLines) -> Vec<String> {
        let all = self.0.iter();
        all.map(|(remark, lines)| format!("{}: {}", lines.describe(files), remark.words()))
            .collect()
    }
}

impl Lines {
    fn describe(&self, files: &FileLines) -> String {
        let mut parts = Vec::new();
        for stretch in &self.stretches {
            let [first, last] = [stretch.start(), stretch.end()].map(|it| files.describe(*it));
            if first == last {
                parts.push(first);
            } else {
                parts.push(format!("{first} to {last}"));
            }
        }
        if self.unlisted > 0 {
            parts.push(format!("and {} more", self.unlisted));
        }
        parts.join(", ")
    }
}
