//! Writes the steps of one round of the walk. Each *move* takes some nodes away, and brings back
//! those of the previous move.
//!
//! A plain second move looks like this:
//!
//! ```text
//! await 2 writes --within 2000ms --optional
//! cut2 = leader or any except cut1
//! partition cut2 --cut reset --within 50ms --optional
//! heal partition cut1
//! ```
//!
//! An `Absence` is some nodes with a fault, and prints as the beginning of its step: `partition
//! cut2 --cut reset`.
//!
//! A step that names nodes, such as `cut2 = …`, waits if too few are running and connected. So a
//! move names all its nodes before its first fault, while only the previous move's nodes are away.
//!
//! Waits are measured in *failover times*: the time that the system needs to replace its leader.

use std::ops::{Range, RangeInclusive};

use rand::RngExt;
use tribunal_nemesis::FaultKind::Partition;
use tribunal_nemesis::FileAction;
use tribunal_nemesis::schedule::log_uniform;

use super::absence::{Absence, Group, has_room};
use super::gait::{Gait, Pace};
use super::{ABSENCES, Ground, RESTARTS};
use crate::scenarios::ScriptWriter;

/// The flags that skip a fault if the contract does not allow it within 50 ms. An earlier fault
/// counts against the contract until its heal is verified. The time is enough for that after a
/// partition, and deliberately too short to wait for a node that is starting.
const OR_SKIP: &str = "--within 50ms --optional";

/// A move ends after at most two to the power of this number of writes. More would let every node
/// catch up.
const WRITES_LOG_MAX: f64 = 3.0;

/// The wait for writes, in failover times, like the three constants below. A split vote takes two.
const WRITES_WITHIN: f64 = 2.0;
const SEND_WITHIN: f64 = 1.5;
/// The length of a move that ends after a time, and not after some writes.
const TIMED_MOVES: Range<f64> = 0.2..2.5;
/// The length of a move in a round of races, which cuts no node off and only restarts nodes.
const RACE_MOVES: Range<f64> = 0.2..1.0;

/// The writes at which a node that joins a new leader may crash. Before its first write, nothing
/// has changed.
const WRITES_OF_JOINING: RangeInclusive<u64> = 2..=4;

/// The share of the moves with a restart in which the returning nodes restart too. A node that
/// returns with its memory knows of its old role.
const RETURN_BY_RESTART_SHARE: f64 = 0.4;

/// Writes the steps of one round, move by move.
pub struct Walker<'a, 'w> {
    pub script: &'w mut ScriptWriter<'a>,
    /// The nodes among which the round moves: the replicas of one service, or those of all
    /// services.
    pub ground: Ground,
    /// The round's random parameters, such as its pace and the share of moves with a restart.
    pub gait: Gait,
    /// The number of the current move, which makes its names unique.
    pub number: u32,
}

impl<'a> Walker<'a, '_> {
    pub fn write_round(mut self) {
        // The fault `held-links` delays the traffic on links for up to `longest`, throughout the
        // round.
        if let Some(longest) = self.gait.holds {
            let services = self.ground.held_services(self.script);
            let targets = Vec::from_iter(services.map(|it| self.script.all_of(it))).join(",");
            let ms = longest.as_millis();
            self.add(format!("held-links {targets} --strength {ms}ms --optional"));
        }
        if let Some(gap) = self.gait.contention {
            self.add(format!("load contention {}ms", gap.as_millis()));
        }

        let mut last = None;
        for number in 1..=self.gait.moves {
            self.number = number;
            match self.gait.pace {
                Pace::Races => self.race(),
                Pace::Writes | Pace::Timeouts => last = self.move_on(last.as_ref()),
            }
        }
        self.wait();
    }

    /// Writes one move of a round without cuts. It may restart a node while the responses to its
    /// last message are under way, or held.
    fn race(&mut self) {
        self.wait();
        if self.chance(self.gait.shares.restart)
            && let Some(service) = self.draw_service(&RESTARTS, &[])
            && let Some(kind) = self.draw_restart(service, 1, &[])
        {
            let sender = self.choose("sender", service, 1, &[]);
            self.await_send(&sender);
            self.restart(&Absence::new(sender, kind));
        }
    }

    /// Writes one move, which ends the `last` fault. Returns the fault that stays until the next
    /// move. The move takes one of three forms:
    ///
    /// 1. With a restart, the nodes that stay are down while the majorities are swapped.
    /// 2. If the contract has no room for that, the restart takes the place of the cut.
    /// 3. Otherwise the next nodes are only taken away.
    fn move_on(&mut self, last: Option<&Absence<'a>>) -> Option<Absence<'a>> {
        // A hasty move comes as soon as a node has sent a message, in the middle of an election or
        // a catch-up.
        let is_hasty = last.is_some() && self.chance(self.gait.shares.haste);
        if self.number > 1 && !is_hasty {
            self.wait();
        }

        // The walk is only attempted if some service allows one of these faults.
        let service = self.draw_service(&ABSENCES, last.as_slice());
        let next = self.choose_next(service.expect("its attempt has one"), last);

        // In the first move, no node has missed anything yet.
        let wants_restart = self.number > 1 && self.chance(self.gait.shares.restart);
        if wants_restart && let Some(pivots) = self.choose_pivots(last, &next) {
            self.crash(&pivots, is_hasty);
            self.hand_over_by_disks(last, &next, &pivots);
            return Some(next);
        }

        if is_hasty {
            self.await_send(&next.group);
        }

        let Group { service, size, .. } = next.group;
        if wants_restart && let Some(kind) = self.draw_restart(service, size, &[]) {
            self.heal(last);
            self.restart(&Absence::new(next.group, kind));
            return None;
        }

        self.hand_over(last, &next);
        Some(next)
    }

    /// Takes the next nodes away before the last ones return, if the contract allows that, and
    /// otherwise afterwards.
    fn hand_over(&mut self, last: Option<&Absence<'a>>, next: &Absence<'a>) {
        if has_room(&[last.as_slice(), &[next]].concat()) {
            self.take_away(next);
            self.heal(last);
        } else {
            self.heal(last);
            self.take_away(next);
        }
    }

    /// Crashes the *pivots*: the nodes that are in the majority both before and after this move. A
    /// node needs several writes to join a new leader, such as its vote, its epoch and its entries.
    /// In a hasty move it crashes between two of them (ZOOKEEPER-4643), or when it has just sent a
    /// message.
    fn crash(&mut self, pivots: &Absence<'a>, is_hasty: bool) {
        let can_aim = self.ground == Ground::Replicas && self.script.can_aim_at(FileAction::Write);
        if is_hasty && can_aim && self.chance(0.5) {
            let write = self.script.rng.random_range(WRITES_OF_JOINING);
            let limit = self.millis(SEND_WITHIN);
            return self.add(format!(
                "{pivots} --after write:{write} --within {limit}ms --optional"
            ));
        }

        if is_hasty {
            self.await_send(&pivots.group);
        }
        self.take_away(pivots);
    }

    /// Swaps the majorities while the nodes that both share are down, so that only their disks
    /// connect the two.
    fn hand_over_by_disks(
        &mut self,
        last: Option<&Absence<'a>>,
        next: &Absence<'a>,
        pivots: &Absence<'a>,
    ) {
        self.take_away(next);

        // Sometimes restart the returning nodes as well, so that they too have only their disks.
        if let Some(Absence { group, kind, .. }) = last
            && *kind == Partition
            && self.chance(RETURN_BY_RESTART_SHARE)
            && let Some(kind) = self.draw_restart(group.service, group.size, &[next, pivots])
        {
            self.restart(&Absence::new(group.clone(), kind));
        }

        self.heal(last);
        self.heal(Some(pivots));
    }

    fn wait(&mut self) {
        match self.gait.pace {
            Pace::Writes => self.await_writes(),
            Pace::Timeouts => self.sleep(TIMED_MOVES),
            Pace::Races => self.sleep(RACE_MOVES),
        }
    }

    fn await_writes(&mut self) {
        let writes = self.script.rng.random_range(0.0..WRITES_LOG_MAX).exp2();
        let (writes, limit) = (writes.round(), self.millis(WRITES_WITHIN));
        self.add(format!(
            "await {writes} writes --within {limit}ms --optional"
        ));
    }

    fn sleep(&mut self, failovers: Range<f64>) {
        let [shortest, longest] =
            [failovers.start, failovers.end].map(|it| self.gait.failover.mul_f64(it));
        let time = log_uniform(&mut self.script.rng, shortest..longest);
        self.add(format!("sleep {}ms", time.as_millis()));
    }

    fn await_send(&mut self, group: &Group<'_>) {
        let (word, limit) = (&group.word, self.millis(SEND_WITHIN));
        self.add(format!(
            "await send at {word} --within {limit}ms --optional"
        ));
    }

    fn take_away(&mut self, absence: &Absence<'_>) {
        self.add(format!("{absence} {OR_SKIP}"));
    }

    fn heal(&mut self, absence: Option<&Absence<'_>>) {
        if let Some(Absence { group, kind, .. }) = absence {
            self.add(format!("heal {kind} {}", group.word));
        }
    }

    /// Restarts nodes with a fault and a separate `heal`, which does not wait. With `--for 0s`, the
    /// step would wait until the nodes are ready.
    fn restart(&mut self, absence: &Absence<'_>) {
        self.take_away(absence);
        self.heal(Some(absence));
    }

    pub fn chance(&mut self, share: f64) -> bool {
        self.script.rng.random_bool(share)
    }

    /// Converts a number of failover times to milliseconds.
    fn millis(&self, failovers: f64) -> u128 {
        self.gait.failover.mul_f64(failovers).as_millis()
    }

    fn add(&mut self, step: String) {
        self.script.add(&step);
    }
}
