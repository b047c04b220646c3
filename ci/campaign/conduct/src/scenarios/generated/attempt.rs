//! Takes one *attempt*, a scenario at one place such as a service, through its *turns*. Each turn
//! is one round, whose script is generated just before it.
//!
//! An attempt gets at least `attempt.turns` turns, and then more until it has played for
//! `attempt.repeats_for`. It ends sooner if the load's time is up, or if it has nothing to hit.
//!
//! A `Rank` has two uses. The planned rank is the attempt's place in the order of a *pass* through
//! all scenarios. A *priority* is the rank with which a turn asks the load's budget for time.

use std::time::Duration;

use rand::RngExt;
use tokio::time::Instant;
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::schedule::stream;
use tribunal_scripts::Script;
use tribunal_scripts::player::Miss;
use tribunal_scripts::scenarios::{Attempt, Evidence, PlannedAttempt, Rank, plan_pass};

use crate::rounds::{Round, Timing};
use crate::scenarios::LiveStage;

/// An attempt's `repeats_for` counts only the time of its scripts, because slow checks after each
/// round would otherwise leave it a single turn. With the checks, it may take this many times as
/// long.
const WITH_CHECKS_FACTOR: u32 = 3;

/// The progress of one attempt through its turns.
pub(super) struct AttemptState {
    pub(super) planned: PlannedAttempt,
    /// In the first pass, this is the planned rank. Later it is always `Spare`, so that the attempt
    /// runs only if the load has time left.
    priority: Rank,
    /// The number of the next turn, from 0. It begins at 1 if turn 0 is an item of its own, with
    /// the rank `Essential` or `First`.
    turn: usize,
    /// An offset to `turn` for writing the script, by which a walk begins at a random theme. See
    /// `plan_attempts`.
    skipped_turns: usize,
    is_over: bool,
    /// The time of the scripts so far.
    pub(super) script_time: Duration,
    /// The time of the scripts so far, and of the checks after them.
    time_with_checks: Duration,
    /// The start of the current turn. `None` between turns, and for a turn that has no script.
    turn_began: Option<Instant>,
    /// The number of operations that had timed out when the current turn began.
    timeouts_before: u64,
}

/// Returns the attempts of these ranks in a pass, in their order, before their first turn.
pub(super) fn plan_attempts(
    stage: &LiveStage<'_>,
    pass: u64,
    ranks: &[Rank],
) -> impl Iterator<Item = AttemptState> {
    let mut all = plan_pass(&stage.layout, stage.load.plan.seed, pass);
    all.retain(|it| ranks.contains(&it.attempt.rank));
    if stage.load.plan.faults.is_only_walk {
        // Keep the essential attempts of the first pass, because the first failover shows how long
        // the walk must wait for one.
        all.retain(|it| match it.attempt.rank {
            Rank::Essential => pass == 0,
            rank => rank == Rank::Walk,
        });
    }

    // Each round of a walk has a theme, which decides its faults. The themes have a fixed order,
    // and a slow system has time for only the first ones. So every walk except the first of a whole
    // run begins at a random theme.
    let mut first_walk_turn = 0;
    if pass > 0 || stage.load.plan.faults.is_only_walk {
        let mut rng = stream(stage.load.plan.seed, &format!("walk/{pass}"));
        first_walk_turn = usize::from(rng.random::<u8>());
    }

    all.into_iter().map(move |planned| AttemptState {
        priority: if pass == 0 {
            planned.attempt.rank
        } else {
            Rank::Spare
        },
        turn: planned.first_turn,
        skipped_turns: match planned.attempt.rank {
            Rank::Walk => first_walk_turn,
            _ => 0,
        },
        is_over: false,
        script_time: Duration::ZERO,
        time_with_checks: Duration::ZERO,
        turn_began: None,
        timeouts_before: 0,
        planned,
    })
}

impl AttemptState {
    /// Returns whether this is a scenario of the rank `First` that has not been played at all.
    pub(super) fn awaits_first_turn(&self) -> bool {
        self.priority == Rank::First && self.turn == 0
    }

    /// Adds the time of the last turn with its checks. `end_turn` has already added it without
    /// them.
    pub(super) fn add_time_of_turn(&mut self, stage: &mut LiveStage<'_>) {
        if let Some(began) = self.turn_began.take() {
            stage.budget.add_turn(began.elapsed());
            self.time_with_checks += began.elapsed();
        }
    }

    /// Writes the script of the next turn. Returns `None` if the attempt is over.
    pub(super) async fn write_round(&mut self, stage: &mut LiveStage<'_>) -> Option<Round> {
        while self.needs_turn(stage) {
            let began = Instant::now();
            let priority = self.priority_of_turn(stage);
            if !stage.budget.begin_turn(priority) {
                self.end_turn(stage, Err(Miss::NoTime));
                break;
            }

            if let Some(line) = stage.budget.describe_overtime(self.planned.scenario.name) {
                stage.load.run().progress.print_line(&line);
            }

            let PlannedAttempt {
                scenario,
                attempt,
                label,
                ..
            } = &self.planned;
            let turn = self.skipped_turns + self.turn;
            let steps = stage.write_steps(attempt, label, turn).await;
            // No steps mean that the scenario has nothing more to try, as when it waits for a call
            // on a file and the nodes have made none. `{data}` is the manifest's word for their
            // folder.
            if steps.is_empty() {
                self.end_turn(stage, Err(Miss::NotApplicable("needs writes to {data}")));
                continue;
            }

            self.turn_began = Some(began);
            self.timeouts_before = stage.load.run().meter().timeouts;
            return Some(Round {
                script: Script {
                    // Clients send nothing after a quiet script. Some job queues look for abandoned
                    // jobs only when a new job arrives, so a request could hide the loss of a job.
                    is_quiet: attempt.rank == Rank::Last,
                    ..Script::generated(scenario.name, steps)
                },
                index: None,
                label: label.clone(),
                turn: self.turn,
                timing: Timing::AfterCalm,
                // Give a walk a deadline, because all its waits are optional and none of them ends
                // it.
                deadline: stage
                    .budget
                    .deadline()
                    .filter(|_| attempt.rank == Rank::Walk),
            });
        }
        None
    }

    /// Returns whether the attempt still lacks some of its minimum turns, or some of its time.
    fn needs_turn(&self, stage: &LiveStage<'_>) -> bool {
        let attempt = &self.planned.attempt;
        // The checks of a built-in system are known to be quick, so they get no extra time.
        let factor = if stage.load.plan.system.info.is_built_in() {
            1
        } else {
            WITH_CHECKS_FACTOR
        };
        let has_time = self.script_time < attempt.repeats_for
            && self.time_with_checks < factor * attempt.repeats_for;
        !self.is_over && (self.turn < attempt.turns || has_time)
    }

    /// Returns the priority of the next turn. Three kinds of turn are promoted, because no run
    /// should end without them:
    ///
    /// - A later turn of `crash` or `failover`, while no turn has counted at its service
    ///   (`is_open`). Only their first turn is `Essential` by itself, and that may have missed.
    /// - The first turn of a walk.
    /// - The first turn of the closing restarts, unless `--time` has fixed the length of the load.
    fn priority_of_turn(&self, stage: &LiveStage<'_>) -> Rank {
        let PlannedAttempt {
            scenario, attempt, ..
        } = &self.planned;
        let is_needed = match self.priority {
            Rank::Basic => {
                scenario.essential.is_some() && stage.tally.is_open(scenario.name, attempt.service)
            }
            Rank::Walk if self.turn == 0 => return Rank::First,
            Rank::Closing => self.turn == 0 && stage.load.plan.time.can_grow,
            _ => false,
        };
        if is_needed {
            Rank::Essential
        } else {
            self.priority
        }
    }

    /// Records the result of a turn, and decides whether the attempt is over. A turn that got no
    /// script ends here too.
    pub(super) fn end_turn(&mut self, stage: &mut LiveStage<'_>, result: Result<(), Miss>) {
        let is_repetition = self.turn >= self.planned.attempt.turns;
        self.is_over = match result {
            Err(Miss::NoTime) => true,
            Err(Miss::NotApplicable(_)) => !self.may_next_turn_find_target(),
            _ => false,
        };
        self.turn += 1;
        self.script_time += self.turn_began.map_or(Duration::ZERO, |it| it.elapsed());

        // Do not report a miss of a spare attempt or of an extra repetition, since neither was
        // promised.
        let is_extra = is_repetition || self.priority == Rank::Spare;
        if result.is_ok() || !is_extra {
            let has_timeout = stage.load.run().meter().timeouts > self.timeouts_before;
            stage.count_turn(&self.planned, result, has_timeout);
        }
    }

    /// Returns whether the next turn aims at something else than the current turn, which has had
    /// nothing to hit.
    fn may_next_turn_find_target(&self) -> bool {
        let had_script = self.turn_began.is_some();
        let attempt = &self.planned.attempt;
        // `crash-at` ends a node after another kind of message or write in each turn.
        let varies_aim = attempt.kind == FaultKind::CrashAt;
        // An attempt at a rare system call may have seen such a call during its first turn.
        let may_have_seen_call = attempt.evidence == Some(Evidence::RareCall) && self.turn == 0;
        had_script && (varies_aim || may_have_seen_call)
    }

    /// Returns whether one of the attempts in `without_target` has the same edge as this attempt,
    /// or the same service and kind. An *edge* is the connections from one service to another.
    pub(super) fn shares_target_with(&self, without_target: &[Attempt]) -> bool {
        let attempt = &self.planned.attempt;
        without_target.iter().any(|other| match &other.edge {
            Some(_) => other.edge == attempt.edge,
            None => (other.service, other.kind) == (attempt.service, attempt.kind),
        })
    }
}
