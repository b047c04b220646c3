//! Reconstructs one log of a system like Kafka from a history, and finds lost, duplicated and
//! unexpected messages in it.
//!
//! A `send` appends a message and returns its offset. A `poll` returns messages with their offsets.
//! It either names the offset to start from, or continues from its client's position. A poll is
//! *final* if it began after all sends had ended. The module `replay` first records every operation
//! here, and the `find_` methods then examine the result. A violation is a `Breach`.
//!
//! An offset may have no message, so a poll may pass over it. Such a *gap* is a loss only if some
//! other operation shows a message there:
//!
//! ```text
//! send b          ok 1
//! poll from 0     ok [[0, a], [3, c]]     passes over 1 and 2, so b is lost
//! ```

use std::collections::BTreeMap;
use std::ops::Bound;

use rustc_hash::FxHashMap;
use tribunal_histories::{Operation, Outcome, Value};

use super::commits::Commits;
use super::parse::PolledMessage;
use crate::verdict::Breach;

/// The property that a lost message breaks.
pub(super) const LOST: &str = "lost";
/// The property that decreasing offsets break.
pub(super) const BACKWARDS: &str = "backwards";

/// An offset, and the operation that returned it.
#[derive(Clone, Copy)]
pub(super) struct OffsetSeen<'a> {
    pub(super) offset: i64,
    pub(super) by: &'a Operation,
}

/// The contents of an offset.
struct LogSlot<'a> {
    message: &'a Value,
    /// The first operation that showed the message at this offset.
    by: &'a Operation,
    /// True if a poll returned this offset, and false if only a send did.
    was_polled: bool,
}

/// Offsets that a poll passed over, so they must hold no message.
struct OffsetGap<'a> {
    /// The last offset before the gap.
    after: i64,
    /// The next offset that the poll returned; `None` if it found nothing.
    before: Option<i64>,
    by: &'a Operation,
}

/// The operations that sent one message.
struct MessageSends<'a> {
    /// The first send that did not fail, or else the first send.
    first: &'a Operation,
    /// The number of sends that did not fail.
    count: usize,
}

/// The messages of a key.
#[derive(Default)]
pub(super) struct KeyLog<'a> {
    /// The sends of each message.
    sends: FxHashMap<&'a Value, MessageSends<'a>>,
    /// The log itself: the offsets at which some operation has shown a message.
    slots: BTreeMap<i64, LogSlot<'a>>,
    /// The offsets of each message.
    offsets: FxHashMap<&'a Value, Vec<i64>>,
    /// The first poll of each message.
    polled: FxHashMap<&'a Value, &'a Operation>,
    gaps: Vec<OffsetGap<'a>>,
    /// The highest position of a client whose polls name no offset; see `record_progress`.
    furthest_position: Option<OffsetSeen<'a>>,
    pub(super) commits: Commits<'a>,
}

impl<'a> KeyLog<'a> {
    /// Records a send with any outcome. Unless it failed, it may have put the message at one
    /// offset.
    pub(super) fn count_send(&mut self, message: &'a Value, send: &'a Operation) {
        let sends = self.sends.entry(message).or_insert(MessageSends {
            first: send,
            count: 0,
        });
        if send.outcome == Outcome::Fail {
            return;
        }

        if sends.count == 0 {
            sends.first = send;
        }
        sends.count += 1;
    }

    /// Records the offset that a `send` returned. Returns a violation if the offset held another
    /// message.
    pub(super) fn record_sent(
        &mut self,
        offset: i64,
        message: &'a Value,
        send: &'a Operation,
    ) -> Option<Breach<'a>> {
        let slot = LogSlot {
            message,
            by: send,
            was_polled: false,
        };
        self.fill_slot(offset, slot)
    }

    /// Records the response of a poll, and advances `position`, the last offset that the client has
    /// passed. Returns the first violation. The error describes the expected input.
    pub(super) fn record_polled(
        &mut self,
        entries: &'a [Value],
        position: &mut Option<i64>,
        poll: &'a Operation,
    ) -> Result<Option<Breach<'a>>, String> {
        let mut breach = None;
        for entry in entries {
            let PolledMessage { offset, message } = PolledMessage::parse(entry)?;
            let slot = LogSlot {
                message,
                by: poll,
                was_polled: true,
            };
            breach = breach.or_else(|| self.fill_slot(offset, slot));
            self.polled.entry(message).or_insert(poll);

            let Some(last) = position.replace(offset) else {
                continue;
            };
            if offset <= last {
                let why = format!("a client polled offset {last}, and then {offset}");
                breach.get_or_insert(Breach::new(BACKWARDS, why, vec![poll]));
            } else if offset > last.saturating_add(1) {
                // Record the gap. A later operation may still show a message in it.
                self.gaps.push(OffsetGap {
                    after: last,
                    before: Some(offset),
                    by: poll,
                });
            }
        }
        Ok(breach)
    }

    /// Records the message at an offset. Returns an `inconsistent-offset` violation if the offset
    /// already holds another message.
    fn fill_slot(&mut self, offset: i64, new: LogSlot<'a>) -> Option<Breach<'a>> {
        let slot = self.slots.entry(offset).or_insert_with(|| {
            self.offsets.entry(new.message).or_default().push(offset);
            LogSlot { ..new }
        });
        slot.was_polled |= new.was_polled;
        if slot.message == new.message {
            return None;
        }

        let why = format!("offset {offset} holds {} and {}", slot.message, new.message);
        Some(Breach::new(
            "inconsistent-offset",
            why,
            vec![slot.by, new.by],
        ))
    }

    /// Records that a final poll found nothing after this offset.
    pub(super) fn record_empty_poll(&mut self, after: i64, poll: &'a Operation) {
        self.gaps.push(OffsetGap {
            after,
            before: None,
            by: poll,
        });
    }

    /// Records that the final `poll` returned messages up to the offset `reached`. If an earlier
    /// poll at the same node found nothing before that offset, the node was only behind then, and
    /// has caught up. So that empty poll shows no loss, and is forgotten.
    pub(super) fn excuse_empty_polls(&mut self, reached: i64, poll: &Operation) {
        let is_excused = |gap: &OffsetGap<'_>| {
            let found_nothing = gap.before.is_none();
            found_nothing && gap.by.node == poll.node && gap.after < reached
        };
        self.gaps.retain(|gap| !is_excused(gap));
    }

    /// Records the position of a client that does not name offsets. Such clients consume the log in
    /// order, so every message before the highest position should have been polled.
    pub(super) fn record_progress(&mut self, offset: i64, poll: &'a Operation) {
        if self.furthest_position.is_none_or(|it| it.offset < offset) {
            self.furthest_position = Some(OffsetSeen { offset, by: poll });
        }
    }

    /// Returns the first message after an offset, or the first of all for `None`.
    pub(super) fn first_message_after(
        &self,
        offset: Option<i64>,
    ) -> Option<(OffsetSeen<'a>, &'a Value)> {
        let start = offset.map_or(Bound::Unbounded, Bound::Excluded);
        let (&offset, slot) = self.slots.range((start, Bound::Unbounded)).next()?;
        Some((
            OffsetSeen {
                offset,
                by: slot.by,
            },
            slot.message,
        ))
    }

    /// Counts the distinct messages that polls returned.
    pub(super) fn count_polled(&self) -> usize {
        self.polled.len()
    }

    /// Finds a violation that the recorded responses prove by themselves, unlike `find_unpolled`.
    pub(super) fn find_contradiction(&self) -> Option<Breach<'a>> {
        self.find_unexpected()
            .or_else(|| self.find_duplicate())
            .or_else(|| self.find_skipped())
            .or_else(|| self.commits.find_skip(self))
    }

    /// Finds a message that a poll returned, although no `send` can have added it by then.
    fn find_unexpected(&self) -> Option<Breach<'a>> {
        let mut polled: Vec<_> = self.polled.iter().collect();
        polled.sort_unstable_by_key(|(_, poll)| poll.invoked);

        polled.into_iter().find_map(|(&message, &poll)| {
            let (but, ops) = match self.sends.get(message) {
                None => ("but never sent", vec![poll]),
                Some(sends) if sends.count == 0 => {
                    ("though it had failed to be sent", vec![sends.first, poll])
                }
                Some(sends) if poll.completed < Some(sends.first.invoked) => {
                    ("before it was sent", vec![sends.first, poll])
                }
                Some(_) => return None,
            };
            let why = format!("{message} was polled, {but}");
            Some(Breach::new("unexpected", why, ops))
        })
    }

    /// Finds a message that is at more offsets than there are sends that can have added it. Call
    /// `find_unexpected` first, so that each message is known to have at least one such send.
    fn find_duplicate(&self) -> Option<Breach<'a>> {
        self.slots.values().find_map(|&LogSlot { message, .. }| {
            let offsets = &self.offsets[message];
            if offsets.len() <= self.sends.get(message)?.count {
                return None;
            }

            let why = format!(
                "{message} is at the offsets {} and {}",
                offsets[0], offsets[1]
            );
            let ops = offsets.iter().map(|offset| self.slots[offset].by);
            Some(Breach::new("duplicate", why, ops.collect()))
        })
    }

    /// Finds a lost message at an offset that a poll passed over.
    fn find_skipped(&self) -> Option<Breach<'a>> {
        self.gaps.iter().find_map(|gap| {
            // Take the first message after the start of the gap. It is lost unless the gap ends
            // first.
            let (&offset, slot) = self.slots.range(gap.after + 1..).next()?;
            let end = match gap.before {
                Some(before) if before <= offset => return None,
                Some(before) => format!("went on to offset {before}"),
                None => format!("found nothing from offset {} on", gap.after + 1),
            };
            let why = format!("{} is at offset {offset}, but a poll {end}", slot.message);
            Some(Breach::new(LOST, why, vec![slot.by, gap.by]))
        })
    }

    /// Finds a message that no client polled, although a later one was polled. That proves a loss
    /// only if no poll has an unknown outcome, because such a poll may have returned the message.
    pub(super) fn find_unpolled(&self) -> Option<Breach<'a>> {
        let reached = self.furthest_position?;
        let mut earlier = self.slots.range(..reached.offset);
        let (offset, slot) = earlier.find(|(_, slot)| !slot.was_polled)?;

        let why = format!(
            "{} was acknowledged at offset {offset} and never polled, but offset {} was",
            slot.message, reached.offset
        );
        Some(Breach::new(LOST, why, vec![slot.by, reached.by]))
    }

    /// Returns the last message, if no client polled it.
    pub(super) fn unpolled_tail(&self) -> Option<&'a Value> {
        let (_, last) = self.slots.last_key_value()?;
        if last.was_polled {
            return None;
        }
        Some(last.message)
    }
}
