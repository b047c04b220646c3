//! One thread of a search.

use std::sync::atomic::Ordering;
use std::time::Instant;

use super::frontier::{Frontier, Stack};
use super::seen::Open;
use super::{Common, Print};
use crate::search::Explored;

/// The states that a thread expands before it releases the table and shares work.
const BATCH: usize = 256;

/// The most successors of a batch, except for its last state: the table must have room for them.
const GENERATED_MAX: u64 = 1 << 12;

impl<M: Explored> Common<M> {
    /// Expands states until none are left or `until`. The rest goes back to the frontier.
    pub(super) fn work(&self, frontier: &Frontier<M::State>, until: Option<Instant>) {
        let _leaving = Leaving(frontier);
        let mut desk = Desk {
            recall: M::Recall::default(),
            actions: Vec::new(),
            changes: Vec::new(),
            latest: Latest::new(),
        };
        let may_go_on = || until.is_none_or(|until| Instant::now() < until);
        while let Some(mut stack) = frontier.take() {
            while self.expand_some(&mut desk, &mut stack) && may_go_on() {
                frontier.share(&mut stack);
            }
            if !stack.is_empty() {
                frontier.put(stack);
                break;
            }
        }
    }

    fn expand_some(&self, desk: &mut Desk<M>, stack: &mut Stack<M::State>) -> bool {
        let seen = self.seen.open();
        let mut generated = 0;
        let mut depth = 0;
        let mut goes_on = self.seen.trouble().is_none();
        for _ in 0..BATCH {
            goes_on &= self.found.get().is_none() && !self.is_stopped();
            let Some((state, print)) = goes_on.then(|| stack.take()).flatten() else {
                goes_on = false;
                break;
            };
            depth = depth.max(stack.trail().len());
            let shown = self.model.judge(&mut desk.recall, &state, print);
            if !shown.is_right {
                self.model.count(&mut desk.recall, shown);
                self.found.get_or_init(|| stack.trail().clone());
                continue;
            }
            self.model
                .offers(&mut desk.recall, &state, print, &mut desk.actions);
            // A model that was asked to stop may have left out actions.
            if self.is_stopped() {
                desk.actions.clear();
                stack.put_back(state, print);
                goes_on = false;
                break;
            }
            self.model.count(&mut desk.recall, shown);
            generated += self.expand(desk, &seen, stack, &state, print);
            if generated > GENERATED_MAX {
                break;
            }
        }
        self.generated.fetch_add(generated, Ordering::Relaxed);
        self.depth.fetch_max(depth as u64, Ordering::Relaxed);
        self.model.settle(&mut desk.recall);
        drop(seen);
        self.seen.grow();
        goes_on
    }

    /// Builds the new successors and returns the number of all successors.
    fn expand(
        &self,
        desk: &mut Desk<M>,
        seen: &Open<'_>,
        stack: &mut Stack<M::State>,
        state: &M::State,
        print: Print,
    ) -> u64 {
        let Desk {
            recall,
            actions,
            changes,
            latest,
        } = desk;
        self.model
            .changes(recall, state, print, actions, |print, change| {
                let is_known = latest.meets(print.all);
                // Prefetch all of them before the first is needed, since memory is slow.
                if !is_known {
                    seen.expect(print.all);
                }
                changes.push((print, change, is_known));
            });
        let generated = actions.len();
        for (action, (next, change, is_known)) in actions.drain(..).zip(changes.drain(..)) {
            if !is_known && seen.insert(next.all) {
                let built = self.model.build(recall, state, print, &action, change);
                debug_assert_eq!(next, self.model.fingerprint(&built), "{state:?} {action:?}");
                stack.push(built, next);
            }
        }
        generated as u64
    }
}

struct Desk<M: Explored> {
    recall: M::Recall,
    /// The actions of one state and their effects, and whether the successor is known. Empty
    /// between states.
    actions: Vec<M::Action>,
    changes: Vec<(Print, M::Change, bool)>,
    latest: Latest,
}

/// The latest fingerprints. A depth-first search soon meets most states again, and this table is so
/// small that it answers faster than the table of all fingerprints.
struct Latest(Box<[u64]>);

impl Latest {
    fn new() -> Self {
        // No place begins with a fingerprint that belongs there.
        Latest((1..=1 << 13).collect())
    }

    fn meets(&mut self, print: u64) -> bool {
        let place = print as usize & (self.0.len() - 1);
        std::mem::replace(&mut self.0[place], print) == print
    }
}

struct Leaving<'a, S>(&'a Frontier<S>);

impl<S> Drop for Leaving<'_, S> {
    fn drop(&mut self) {
        self.0.leave();
    }
}
