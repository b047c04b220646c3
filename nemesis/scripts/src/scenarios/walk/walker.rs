//! Writes the steps of one round of the walk. A round consists of *moves*. Each takes some nodes
//! away, and brings back those of the previous move, so that one majority replaces another. The
//! *pivots* are the nodes that are in both majorities. Only they know what the old majority has
//! decided, so many moves restart them, to test whether they have saved it.
//!
//! The steps are lines of a script. A second move without a restart looks like this:
//!
//! ```text
//! await 2 writes --within 2000ms --optional
//! cut2 = leader or any except cut1
//! partition cut2 --cut reset --within 50ms --optional
//! heal partition cut1
//! ```
//!
//! An `Absence` is a group of nodes with the fault that takes them away. It prints as the beginning
//! of its step: `partition cut2 --cut reset`.
//!
//! The methods `choose…` and `draw…`, in the module `choices`, select nodes and faults. `choose…`
//! also writes the steps that name nodes, such as `cut2 = …`. Such a step waits if too few nodes
//! are running and connected. So a move names all its nodes before its first fault, while only the
//! previous move's nodes are away.
//!
//! Some rounds have *races* in place of moves. They cut no node off, but delay messages so that
//! these overtake each other, and restart nodes.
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
/// counts against the contract until its heal is verified. After a partition, 50 ms are enough for
/// that. After a kill they are too short, on purpose: the walk does not wait for a node to start.
const OR_SKIP: &str = "--within 50ms --optional";

/// A move ends after at most two to the power of this number of writes. More would let every node
/// catch up.
const WRITES_LOG2_MAX: f64 = 3.0;

/// The longest wait for writes, in failover times. An election with a split vote takes two.
const WRITES_WITHIN: f64 = 2.0;
/// The longest wait for a node to send a message or to write to a file, in failover times.
const SEND_WITHIN: f64 = 1.5;
/// The length of a move that ends after a time and not after some writes, in failover times.
const TIMED_MOVES: Range<f64> = 0.2..2.5;
/// The length of a race, in failover times.
const RACE_MOVES: Range<f64> = 0.2..1.0;

/// A node that joins a new leader may crash at its second, third or fourth write to a file. A crash
/// at the first would test nothing, because its files have not changed yet.
const WRITES_OF_JOINING: RangeInclusive<u64> = 2..=4;

/// Among the moves that restart the pivots, the share that also restart the returning nodes. Both
/// cases are needed: a node that returns with its memory may still act in its old role, while a
/// restarted one has only its disk.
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

        let mut previous = None;
        for number in 1..=self.gait.moves {
            self.number = number;
            match self.gait.pace {
                Pace::Races => self.write_race(),
                Pace::Writes | Pace::Timeouts => previous = self.write_move(previous.as_ref()),
            }
        }
        self.wait_between_moves();
    }

    /// Writes one race. It may restart a node just after that has sent a message, so that the
    /// responses can reach a node that has forgotten its request.
    fn write_race(&mut self) {
        self.wait_between_moves();
        if self.chance(self.gait.shares.restart)
            && let Some(service) = self.draw_service(&RESTARTS, &[])
            && let Some(kind) = self.draw_restart(service, 1, &[])
        {
            let sender = self.choose("sender", service, 1, &[]);
            self.await_send(&sender);
            self.restart(&Absence::new(sender, kind));
        }
    }

    /// Writes one move, which brings back the `previous` nodes and chooses the `next` ones. Returns
    /// the absence that the following move must end. A move has one of three forms:
    ///
    /// 1. With a restart: crash the pivots, swap `previous` for `next`, and start the pivots again.
    /// 2. With a restart, if the contract does not allow so many nodes to be away: bring `previous`
    ///    back, and only restart `next`. No node stays away, so the result is `None`.
    /// 3. Otherwise: only swap `previous` for `next`.
    fn write_move(&mut self, previous: Option<&Absence<'a>>) -> Option<Absence<'a>> {
        // A hasty move comes as soon as a node has sent a message, in the middle of an election or
        // a catch-up.
        let is_hasty = previous.is_some() && self.chance(self.gait.shares.haste);
        if self.number > 1 && !is_hasty {
            self.wait_between_moves();
        }

        // `ABSENCES` are the kinds of fault that take a node away. A system gets a walk only if
        // some service allows one of them.
        let service = self.draw_service(&ABSENCES, previous.as_slice());
        let next = self.choose_next(service.expect("its attempt has one"), previous);

        // In the first move, no node has missed anything yet.
        let wants_restart = self.number > 1 && self.chance(self.gait.shares.restart);
        if wants_restart && let Some(pivots) = self.choose_pivots(previous, &next) {
            self.crash_pivots(&pivots, is_hasty);
            self.hand_over_by_disks(previous, &next, &pivots);
            return Some(next);
        }

        if is_hasty {
            self.await_send(&next.group);
        }

        let Group { service, size, .. } = next.group;
        if wants_restart && let Some(kind) = self.draw_restart(service, size, &[]) {
            self.heal(previous);
            self.restart(&Absence::new(next.group, kind));
            return None;
        }

        self.hand_over(previous, &next);
        Some(next)
    }

    /// Takes the next nodes away before the previous ones return, if the contract allows that, and
    /// otherwise afterwards.
    fn hand_over(&mut self, previous: Option<&Absence<'a>>, next: &Absence<'a>) {
        if has_room(&[previous.as_slice(), &[next]].concat()) {
            self.take_away(next);
            self.heal(previous);
        } else {
            self.heal(previous);
            self.take_away(next);
        }
    }

    /// Crashes the pivots. A node needs several writes to its files to join a new leader, such as
    /// its vote, its epoch and its entries. In a hasty move it crashes between two of them
    /// (ZOOKEEPER-4643), or when it has just sent a message.
    fn crash_pivots(&mut self, pivots: &Absence<'a>, is_hasty: bool) {
        let can_crash_at_write =
            self.ground == Ground::Replicas && self.script.can_aim_at(FileAction::Write);
        if is_hasty && can_crash_at_write && self.chance(0.5) {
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

    /// Swaps the majorities while the pivots are down, and then starts the pivots. The new majority
    /// can learn of the old one's decisions only from their disks.
    fn hand_over_by_disks(
        &mut self,
        previous: Option<&Absence<'a>>,
        next: &Absence<'a>,
        pivots: &Absence<'a>,
    ) {
        self.take_away(next);

        // Sometimes restart the returning nodes as well, so that they too have only their disks.
        if let Some(Absence { group, kind, .. }) = previous
            && *kind == Partition
            && self.chance(RETURN_BY_RESTART_SHARE)
            && let Some(kind) = self.draw_restart(group.service, group.size, &[next, pivots])
        {
            self.restart(&Absence::new(group.clone(), kind));
        }

        self.heal(previous);
        self.heal(Some(pivots));
    }

    fn wait_between_moves(&mut self) {
        match self.gait.pace {
            Pace::Writes => self.await_writes(),
            Pace::Timeouts => self.sleep(TIMED_MOVES),
            Pace::Races => self.sleep(RACE_MOVES),
        }
    }

    fn await_writes(&mut self) {
        let writes = self.script.rng.random_range(0.0..WRITES_LOG2_MAX).exp2();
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
