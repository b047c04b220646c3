//! Supplies the rounds of Tribunal's own scenarios, which a run plays unless the user gives it
//! scripts or a schedule. The steps of each round are generated just before it, from the state of
//! the `LiveStage`, which plays them on the cluster.
//!
//! An *attempt* is a scenario at one service, or at one *edge*: the connections from one service to
//! another. A *turn* is one round of an attempt. For example, `crash` at the service `db` is an
//! attempt, and each of its turns is one script that crashes nodes of `db`.
//!
//! The `agenda` has the attempts in the order of their `Rank`. A *pass* goes through steps 1 to 4,
//! and passes are repeated while time is left:
//!
//! 1. `Essential`: the first turn of `crash` and of `failover`, at each service.
//! 2. `First`: the first turn of every other scenario.
//! 3. Random faults.
//! 4. `Basic`, `Further` and `Spare`: all remaining turns, the plainest first.
//! 5. `Closing`: all nodes restart, once, after the last pass.
//!
//! The attempts of the rank `Walk` have a second queue, and get their turns between those of steps
//! 2 to 4. The rank `Last` is for faults on a job queue, and has a supply of its own, `after_load`.
//!
//! | module | content |
//! |---|---|
//! | `attempt` | the turns of one attempt, and when they end |
//! | `walks` | the queue of walks, and when its next turn is due |
//! | `counting` | the result of a turn, for the report |

mod attempt;
mod counting;
mod walks;

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::schedule::ScheduledFault;
use tribunal_scripts::player::{Miss, Stage};
use tribunal_scripts::scenarios::{Attempt, RANDOM, Rank};

use self::attempt::{AttemptState, plan_attempts};
use self::walks::WalkQueue;
use super::LiveStage;
use super::tally::require_effect;
use super::time_budget::TimeBudget;
use super::timed::TimedScripts;
use crate::rounds::{Round, RoundResult, Supply};

/// The generated rounds that are still to come.
#[derive(Default)]
pub struct GeneratedScripts {
    /// The rest of the current pass, without the walks. An item stays at the front until it has no
    /// more rounds.
    agenda: VecDeque<AgendaItem>,
    walks: WalkQueue,
    /// True if the current round belongs to the front of `walks`, and not of `agenda`.
    is_walking: bool,
    /// The time at which the current round began.
    round_began: Option<Instant>,
    /// The attempts that had nothing to hit: no node reads its clock, or their edge has no traffic.
    /// Later attempts at the same place are skipped.
    without_target: Vec<Attempt>,
}

enum AgendaItem {
    Attempt(Box<AttemptState>),
    /// A placeholder for the random faults of the pass with this number. They are generated only
    /// when it reaches the front, because their length depends on the time that is left.
    RandomToGenerate(u64),
    /// The random faults, once generated.
    Random {
        scripts: TimedScripts,
        /// The length of `stage.journal`, the list of the load's faults, when these began.
        first_fault: usize,
    },
    /// The point at which the load either begins another pass or closes.
    EndOfPass {
        pass: u64,
        /// The length of `stage.journal` when this pass began.
        first_fault: usize,
    },
}

impl GeneratedScripts {
    /// Returns the supply for the load itself, beginning with its first pass.
    pub fn of_load(stage: &LiveStage<'_>) -> GeneratedScripts {
        let mut scripts = GeneratedScripts::default();
        scripts.add_pass(stage, 0);
        stage
            .load
            .run()
            .progress
            .print_line(&stage.budget.describe_end());

        // Some kinds of fault have no scenario, and come only among the random faults. If the run
        // has such a kind, move the random faults to the front, so that a lack of time cannot drop
        // them. With `is_only_walk`, a soak leaves these kinds to its other runs.
        let faults = &stage.load.plan.faults;
        if faults.has_unscripted_kinds() && !faults.is_only_walk {
            scripts
                .agenda
                .retain(|it| !matches!(it, AgendaItem::RandomToGenerate(_)));
            let generated_before_load = &stage.journal.planned;
            scripts.begin_random(stage, generated_before_load);
        }
        scripts
    }

    /// Returns the supply for the very end of a run on a job queue: faults that no request follows.
    pub fn after_load(stage: &LiveStage<'_>) -> GeneratedScripts {
        let mut scripts = GeneratedScripts::default();
        scripts.add_attempts(stage, 0, &[Rank::Last]);
        scripts
    }

    /// Plans steps 1 to 4 of a pass, and its walks.
    fn add_pass(&mut self, stage: &LiveStage<'_>, pass: u64) {
        self.walks
            .begin_pass(plan_attempts(stage, pass, &[Rank::Walk]).collect());
        self.add_attempts(stage, pass, &[Rank::Essential, Rank::First]);
        if !stage.load.plan.faults.is_only_walk {
            self.agenda.push_back(AgendaItem::RandomToGenerate(pass));
        }
        self.add_attempts(stage, pass, &[Rank::Basic, Rank::Further, Rank::Spare]);

        let first_fault = stage.journal.len();
        self.agenda
            .push_back(AgendaItem::EndOfPass { pass, first_fault });
    }

    fn add_attempts(&mut self, stage: &LiveStage<'_>, pass: u64, ranks: &[Rank]) {
        let all = plan_attempts(stage, pass, ranks).map(Box::new);
        self.agenda.extend(all.map(AgendaItem::Attempt));
    }

    /// Returns whether a walk has the next round. Each walk spreads its time among the first rounds
    /// of the other attempts, and takes the rest at the end of a pass.
    fn is_walk_due(&self, budget: &TimeBudget) -> bool {
        if self.walks.attempts.is_empty() {
            return false;
        }
        match self.agenda.front() {
            Some(AgendaItem::EndOfPass { .. }) => true,
            // The essential attempts come first, because a walk must know how long a failover
            // takes.
            Some(AgendaItem::Attempt(state)) if state.planned.attempt.rank == Rank::Essential => {
                false
            }
            // Random faults follow their own timetable, which a walk must not interrupt.
            Some(AgendaItem::Random { .. }) | None => false,
            Some(AgendaItem::Attempt(_) | AgendaItem::RandomToGenerate(_)) => {
                self.walks.is_behind()
                    && budget.has_room_for_walk(self.walks.total_time, self.count_first_turns())
            }
        }
    }

    /// Counts the scenarios that have not had any turn yet. The first random faults count as one.
    fn count_first_turns(&self) -> usize {
        let is_first = |item: &&AgendaItem| match item {
            AgendaItem::Attempt(state) => state.awaits_first_turn(),
            AgendaItem::RandomToGenerate(pass) => *pass == 0,
            AgendaItem::Random { .. } | AgendaItem::EndOfPass { .. } => false,
        };
        self.agenda.iter().filter(is_first).count()
    }

    /// Returns the attempt of the current round.
    fn current(&mut self) -> Option<&mut AttemptState> {
        match self.agenda.front_mut() {
            _ if self.is_walking => self.walks.attempts.front_mut(),
            Some(AgendaItem::Attempt(state)) => Some(state),
            _ => None,
        }
    }

    /// Adds the time of the last round, which has been checked by now.
    fn add_time_of_round(&mut self, stage: &mut LiveStage<'_>) {
        if let Some(state) = self.current() {
            state.add_time_of_turn(stage);
        }

        let time = self.round_began.replace(Instant::now());
        let time = time.map_or(Duration::ZERO, |began| began.elapsed());
        if self.is_walking {
            self.walks.end_walk_round(time);
        } else {
            self.walks.add_other_round(time);
        }
    }

    /// Cuts these faults into rounds, and puts them at the front of the agenda.
    fn begin_random(&mut self, stage: &LiveStage<'_>, faults: &[ScheduledFault]) {
        self.agenda.push_front(AgendaItem::Random {
            scripts: stage.pace(faults),
            first_fault: stage.journal.len(),
        });
    }

    /// Takes the first item off the agenda, once it has no more rounds.
    fn advance(&mut self, stage: &mut LiveStage<'_>) {
        match self.agenda.pop_front() {
            Some(AgendaItem::RandomToGenerate(pass)) => self.generate_random(stage, pass),
            Some(AgendaItem::Random { first_fault, .. }) => {
                let mut reports =
                    (first_fault..stage.journal.len()).filter_map(|id| stage.report(id as u64));
                let has_effect = reports.any(|it| it.effective);
                stage.tally.add(RANDOM, require_effect(has_effect));
            }
            // Once the time is used up, the budget refuses every turn, so that a pass injects no
            // fault. Until then, begin another pass.
            Some(AgendaItem::EndOfPass { pass, first_fault })
                if first_fault < stage.journal.len() =>
            {
                self.add_pass(stage, pass + 1)
            }
            // The `Closing` attempts come only once, so they are planned as part of pass 0.
            Some(AgendaItem::EndOfPass { .. }) => self.add_attempts(stage, 0, &[Rank::Closing]),
            Some(AgendaItem::Attempt(_)) | None => {}
        }
    }

    /// Generates the random faults of a pass, if there is time for them.
    fn generate_random(&mut self, stage: &mut LiveStage<'_>, pass: u64) {
        match stage.budget.time_for_random(pass) {
            Some(time) => {
                let mut faults = stage.load.plan.draw_round(pass, time);
                faults
                    .retain(|it| it.fault != FaultKind::Clock || self.may_any_clock_be_read(stage));
                self.begin_random(stage, &faults);
            }
            None if pass == 0 => stage.tally.add(RANDOM, Err(Miss::NoTime)),
            None => {}
        }
    }

    /// Returns false once the attempts at every service that allows clock faults have shown that
    /// its nodes never read their clocks.
    fn may_any_clock_be_read(&self, stage: &LiveStage<'_>) -> bool {
        let unread = self
            .without_target
            .iter()
            .filter(|it| it.kind == FaultKind::Clock);
        let with_clock_faults = stage
            .layout
            .services
            .iter()
            .filter(|it| it.allows(FaultKind::Clock, 1));
        unread.count() < with_clock_faults.count()
    }
}

impl Supply<LiveStage<'_>> for GeneratedScripts {
    async fn next_round(&mut self, stage: &mut LiveStage<'_>) -> Option<Round> {
        self.add_time_of_round(stage);
        loop {
            self.is_walking = self.is_walk_due(&stage.budget);
            if self.is_walking {
                match self.walks.attempts[0].write_round(stage).await {
                    Some(round) => return Some(round),
                    None => self.walks.attempts.pop_front(),
                };
                continue;
            }

            let round = match self.agenda.front_mut()? {
                AgendaItem::Attempt(state) if !state.shares_target_with(&self.without_target) => {
                    state.write_round(stage).await
                }
                AgendaItem::Random { scripts, .. } => scripts.next_in_time(stage).await,
                _ => None,
            };
            if round.is_some() {
                return round;
            }
            self.advance(stage);
        }
    }

    fn note_result(&mut self, stage: &mut LiveStage<'_>, result: RoundResult) {
        let Some(state) = self.current() else {
            return;
        };
        let result = result.map_err(|it| it.miss);

        let attempt = state.planned.attempt.clone();
        let may_lack_target = attempt.kind == FaultKind::Clock || attempt.edge.is_some();
        let lacks_target = may_lack_target && matches!(result, Err(Miss::NotApplicable(_)));
        state.end_turn(stage, result);
        if lacks_target {
            self.without_target.push(attempt);
        }
    }

    fn has_more_faults(&self, _: &LiveStage<'_>) -> bool {
        !self.agenda.is_empty()
    }
}
