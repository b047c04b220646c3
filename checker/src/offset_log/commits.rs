//! Checks the committed offsets of one log.
//!
//! A client *commits* an offset when it has processed the messages up to there. A new consumer asks
//! for the committed offset, and starts at it. So every message before that offset must have been
//! processed, or it is lost:
//!
//! ```text
//! send a              ok 0
//! send b              ok 1
//! commit-offset 0     ok
//! committed-offset    ok 2      skips b; 0, 1 and null would be right
//! ```
//!
//! An offset that is too low only repeats messages, so a server may forget a commit.
//!
//! Source: `commit_offsets` in Maelstrom's `doc/workloads.md`.

use tribunal_histories::{Operation, Value};

use super::key_log::{KeyLog, OffsetSeen};
use crate::verdict::Breach;

#[derive(Default)]
pub(super) struct Commits<'a> {
    /// The commits that went beyond all earlier ones, in the order of their invocations.
    advances: Vec<OffsetSeen<'a>>,
    /// The committed offsets that the server returned.
    listings: Vec<OffsetSeen<'a>>,
}

impl<'a> Commits<'a> {
    /// Records a commit. Its outcome does not matter, because the client has processed the messages
    /// in any case. Commits must come in the order of their invocations. The error describes the
    /// expected input.
    pub(super) fn record_commit(&mut self, commit: &'a Operation) -> Result<(), String> {
        let seen = parse_offset(&commit.argument, commit)?;
        if self
            .advances
            .last()
            .is_none_or(|last| last.offset < seen.offset)
        {
            self.advances.push(seen);
        }
        Ok(())
    }

    /// Records the response to a request for the committed offset. The error describes the expected
    /// input.
    pub(super) fn record_listing(
        &mut self,
        answer: &Value,
        listing: &'a Operation,
    ) -> Result<(), String> {
        if *answer != Value::Null {
            self.listings.push(parse_offset(answer, listing)?);
        }
        Ok(())
    }

    /// Finds a committed offset that lies beyond a message that no client had committed.
    pub(super) fn find_skip(&self, log: &KeyLog<'a>) -> Option<Breach<'a>> {
        self.listings.iter().find_map(|listing| {
            let commit = self.highest_commit_before(listing.by);
            let (skipped, message) = log.first_message_after(commit.map(|it| it.offset))?;
            if listing.offset <= skipped.offset {
                return None;
            }

            let but = match commit {
                Some(commit) => format!("clients had committed only up to offset {}", commit.offset),
                None => "no client had committed an offset".to_owned(),
            };
            let why = format!(
                "the committed offset was {}, so a new consumer skips {message} at offset {}, but {but}",
                listing.offset, skipped.offset
            );
            let ops = commit.iter().chain([&skipped, listing]).map(|it| it.by);
            Some(Breach::new("uncommitted-skip", why, ops.collect()))
        })
    }

    /// Returns the highest commit that began before an operation ended.
    fn highest_commit_before(&self, op: &Operation) -> Option<OffsetSeen<'a>> {
        let begun = self
            .advances
            .partition_point(|commit| Some(commit.by.invoked) < op.completed);
        self.advances[..begun].last().copied()
    }
}

fn parse_offset<'a>(value: &Value, by: &'a Operation) -> Result<OffsetSeen<'a>, String> {
    match *value {
        Value::Int(offset) => Ok(OffsetSeen { offset, by }),
        _ => Err(format!("an offset, found {value}")),
    }
}
