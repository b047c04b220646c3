//! Supplies the rounds of Tribunal's own scenarios, which a run plays unless the user gives it
//! scripts or a schedule. The steps of each round are generated just before it, from the state of
//! the `LiveStage`, which plays them on the cluster.
//!
//! An *attempt* is a scenario at one service, or at one *edge*: the connections from one service to
//! another. A *turn* is one round of an attempt. For example, `crash` at the service `db` is an
//! attempt, and each of its turns is one script that crashes nodes of `db`. An attempt gets at
//! least `attempt.turns` turns, and then more until it has played for `attempt.repeats_for`. It
//! ends sooner if the load's time is up, or if it has nothing to hit.
//!
//! # The order
//!
//! An attempt's `Rank` decides its place in the order and its claim to time. A *pass* goes through
//! steps 1 to 4, and passes are repeated while time is left:
//!
//! 1. `Essential`: the first turn of `crash` and of `failover`, at each service.
//! 2. `First`: the first turn of every other scenario.
//! 3. Random faults.
//! 4. `Basic`, `Further` and `Spare`: all remaining turns, the plainest first.
//! 5. `Closing`: all nodes restart, once, after the last pass.
//!
//! The turns of the rank `Walk` are slipped in between those of steps 2 to 4. The rank `Last` is
//! for faults on a job queue, and has a supply of its own, `after_load`.
//!
//! # One round
//!
//! The `agenda` is the queue of the steps above, and `walks` is a second queue next to it. The loop
//! of rounds does this:
//!
//! 1. It calls `next_round`, which lets a walk or the front of the agenda write a script. An item
//!    stays at the front until it has no more rounds.
//! 2. It plays the script, and calls `note_result`. A turn that did not achieve its aim is a
//!    `Miss`. `end_turn` decides whether the attempt goes on, and `count_turn` adds the result to
//!    the report.
//! 3. It reads the writes back, and checks the history. The next call of `next_round` then adds up
//!    the time of the whole round.

use std::collections::VecDeque;
use std::time::Duration;

use rand::RngExt;
use tokio::time::Instant;
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::schedule::{ScheduledFault, stream};
use tribunal_scripts::Script;
use tribunal_scripts::player::{Miss, Stage};
use tribunal_scripts::scenarios::{
    Attempt, Essential, Evidence, PlannedAttempt, RANDOM, Rank, plan_pass,
};

use super::LiveStage;
use super::failover::Takeover;
use super::tally::require_effect;
use super::time_budget::TimeBudget;
use super::timed::TimedScripts;
use crate::rounds::{Round, RoundResult, Supply, Timing};

/// An attempt's `repeats_for` counts only the time of its scripts, because slow checks after each
/// round would otherwise leave it a single turn. With the checks, it may take this many times as
/// long.
const WITH_CHECKS_FACTOR: u32 = 3;

/// The rounds of a walk are spread over the first part of a pass, in which the other rounds take
/// this long. Most bugs show by then.
const WALK_SPREAD: Duration = Duration::from_secs(20);

/// Half the time of a walk's usual round.
const HALF_WALK_ROUND: Duration = Duration::from_secs(2);

/// The generated rounds that are still to come.
#[derive(Default)]
pub struct GeneratedScripts {
    /// The rest of the current pass, without the walks.
    agenda: VecDeque<AgendaItem>,
    /// The walks of the current pass. The walk at the front comes next, or has the current round.
    walks: VecDeque<AttemptState>,
    /// True if the current round belongs to the front of `walks`, and not of `agenda`.
    is_walking: bool,
    /// The time at which the current round began.
    round_began: Option<Instant>,
    /// The total time of this pass's rounds, without the walks.
    time_of_others: Duration,
    /// The time of the walks in all passes, with their checks.
    time_of_walks: Duration,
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

/// The progress of one attempt through its turns.
struct AttemptState {
    planned: PlannedAttempt,
    /// The rank that decides the attempt's claim to time. In the first pass, it is
    /// `planned.attempt.rank`. Later it is always `Spare`: the attempt runs only if the load has
    /// time left. The planned rank still decides its place in the order.
    rank: Rank,
    /// The number of the next turn, from 0. It begins at 1 if turn 0 is an item of its own, with
    /// the rank `Essential` or `First`.
    turn: usize,
    /// An offset to `turn` for writing the script, by which a walk begins at a random theme. See
    /// `plan_attempts`.
    skipped_turns: usize,
    is_over: bool,
    /// The time of the turns so far: only of their scripts, and with the checks after them.
    time_played: Duration,
    time_with_checks: Duration,
    /// The start of the current turn. `None` between turns, and for a turn that has no script.
    turn_began: Option<Instant>,
    /// The number of operations that had timed out when the current turn began.
    timeouts_before: u64,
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
        self.time_of_others = Duration::ZERO;
        self.walks = plan_attempts(stage, pass, &[Rank::Walk]).collect();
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
        let Some(walk) = self.walks.front() else {
            return false;
        };
        // Compare the shares of time that the walk and the other rounds have had. Count the walk up
        // to the middle of its next round, or else every walk would be due at once. So a walk of 4
        // s has its only round when the others are halfway through `WALK_SPREAD`.
        let played = walk.time_played + HALF_WALK_ROUND;
        let share_of_walk = played.div_duration_f64(walk.planned.attempt.repeats_for);
        let share_of_others = self.time_of_others.div_duration_f64(WALK_SPREAD);
        let is_behind = share_of_walk <= share_of_others;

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
                is_behind && budget.has_room_for_walk(self.time_of_walks, self.count_first_turns())
            }
        }
    }

    /// Counts the scenarios that have not had any turn yet. The first random faults count as one.
    fn count_first_turns(&self) -> usize {
        let is_first = |item: &&AgendaItem| match item {
            AgendaItem::Attempt(state) => state.rank == Rank::First && state.turn == 0,
            AgendaItem::RandomToGenerate(pass) => *pass == 0,
            AgendaItem::Random { .. } | AgendaItem::EndOfPass { .. } => false,
        };
        self.agenda.iter().filter(is_first).count()
    }

    /// Returns the attempt of the current round.
    fn current(&mut self) -> Option<&mut AttemptState> {
        match self.agenda.front_mut() {
            _ if self.is_walking => self.walks.front_mut(),
            Some(AgendaItem::Attempt(state)) => Some(state),
            _ => None,
        }
    }

    /// Adds the time of the last round, which has been checked by now. After a walk, the next walk
    /// in the queue gets its chance.
    fn add_time_of_round(&mut self, stage: &mut LiveStage<'_>) {
        if let Some(state) = self.current() {
            state.add_time_of_turn(stage);
        }

        let time = self.round_began.replace(Instant::now());
        let time = time.map_or(Duration::ZERO, |began| began.elapsed());
        if self.is_walking {
            self.time_of_walks += time;
            self.walks.rotate_left(1);
        } else {
            self.time_of_others += time;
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
            // Begin another pass if this one has injected any fault. Otherwise the time is used up,
            // and the `Closing` attempts end the load. They come only once, so they are planned as
            // part of pass 0.
            Some(AgendaItem::EndOfPass { pass, first_fault })
                if first_fault < stage.journal.len() =>
            {
                self.add_pass(stage, pass + 1)
            }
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
                match self.walks[0].write_round(stage).await {
                    Some(round) => return Some(round),
                    None => self.walks.pop_front(),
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

/// Returns the attempts of these ranks in a pass, in their order, before their first turn.
fn plan_attempts(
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
        rank: if pass == 0 {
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
        time_played: Duration::ZERO,
        time_with_checks: Duration::ZERO,
        turn_began: None,
        timeouts_before: 0,
        planned,
    })
}

impl AttemptState {
    /// Adds the time of the last turn with its checks. `end_turn` has already added it without
    /// them.
    fn add_time_of_turn(&mut self, stage: &mut LiveStage<'_>) {
        if let Some(began) = self.turn_began.take() {
            stage.budget.add_turn(began.elapsed());
            self.time_with_checks += began.elapsed();
        }
    }

    /// Writes the script of the next turn. Returns `None` if the attempt is over.
    async fn write_round(&mut self, stage: &mut LiveStage<'_>) -> Option<Round> {
        while self.needs_turn(stage) {
            let began = Instant::now();
            if !stage
                .budget
                .begin_turn(stage.rank_for_time(&self.planned, self.rank, self.turn))
            {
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
        let has_time = self.time_played < attempt.repeats_for
            && self.time_with_checks < factor * attempt.repeats_for;
        !self.is_over && (self.turn < attempt.turns || has_time)
    }

    /// Records the result of a turn, and decides whether the attempt is over. A turn that got no
    /// script ends here too.
    fn end_turn(&mut self, stage: &mut LiveStage<'_>, result: Result<(), Miss>) {
        let is_repetition = self.turn >= self.planned.attempt.turns;
        self.turn += 1;
        self.time_played += self.turn_began.map_or(Duration::ZERO, |it| it.elapsed());
        self.is_over = match result {
            Err(Miss::NoTime) => true,
            // The turn had nothing to hit. Try again only if the next turn aims at something else:
            //
            // - `crash-at` ends a node after another kind of message or write in each turn.
            // - An attempt at a rare system call may have seen one during its first turn.
            //
            // A turn that never began had no steps, and saw nothing.
            Err(Miss::NotApplicable(_)) => {
                let attempt = &self.planned.attempt;
                let may_have_seen_call =
                    attempt.evidence == Some(Evidence::RareCall) && self.turn == 1;
                let has_other_aim = attempt.kind == FaultKind::CrashAt || may_have_seen_call;
                !has_other_aim || self.turn_began.is_none()
            }
            _ => false,
        };

        // Do not report a miss of a spare attempt or of an extra repetition, since neither was
        // promised.
        let is_extra = is_repetition || self.rank == Rank::Spare;
        if result.is_ok() || !is_extra {
            let has_timeout = stage.load.run().meter().timeouts > self.timeouts_before;
            stage.count_turn(&self.planned, result, has_timeout);
        }
    }

    /// Returns whether this attempt has the same edge, or the same service and kind, as one of the
    /// `without_target` ones.
    fn shares_target_with(&self, without_target: &[Attempt]) -> bool {
        let attempt = &self.planned.attempt;
        without_target.iter().any(|other| match &other.edge {
            Some(_) => other.edge == attempt.edge,
            None => (other.service, other.kind) == (attempt.service, attempt.kind),
        })
    }
}

impl LiveStage<'_> {
    /// Returns the rank by which a turn gets its time. Three kinds of turn are promoted, because no
    /// run should end without them:
    ///
    /// - A later turn of `crash` or `failover`, while no turn has counted at its service
    ///   (`is_open`). Only their first turn is `Essential` by itself, and that may have missed.
    /// - The first turn of a walk.
    /// - The first turn of the closing restarts, unless `--time` has fixed the length of the load.
    fn rank_for_time(&self, planned: &PlannedAttempt, rank: Rank, turn: usize) -> Rank {
        let is_needed = match rank {
            Rank::Basic => {
                planned.scenario.essential.is_some()
                    && self
                        .tally
                        .is_open(planned.scenario.name, planned.attempt.service)
            }
            Rank::Walk if turn == 0 => return Rank::First,
            Rank::Closing => turn == 0 && self.load.plan.time.can_grow,
            _ => false,
        };
        if is_needed { Rank::Essential } else { rank }
    }

    /// Adds the result of a turn to the *tally*, from which the report says how often each scenario
    /// was reached. Some scenarios also need `Evidence`: an event that they aim for but cannot
    /// force, such as a client's timeout.
    fn count_turn(
        &mut self,
        planned: &PlannedAttempt,
        result: Result<(), Miss>,
        has_timeout: bool,
    ) {
        let attempt = &planned.attempt;
        let service = &self.layout.services[attempt.service];
        let last_fault = self
            .round_faults
            .keys()
            .last()
            .and_then(|id| self.report(*id));
        let has_last_fault_hit = last_fault.is_some_and(|it| it.effective);
        let mut faults = self.round_faults.keys().filter_map(|id| self.report(*id));
        let result = result.and(require_effect(faults.any(|it| it.effective)));
        let tally = self.tally.at(&planned.scenario, attempt.service);
        // The results of the waits in this turn's script.
        let seen = std::mem::take(&mut self.seen);

        // A failover is counted by the takeover that the script has seen, whatever the later steps
        // did. Its fault must have taken effect.
        if planned.scenario.essential == Some(Essential::Failover)
            && let Some(takeover) = seen.takeover
            && result != Err(Miss::NoTime)
            && has_last_fault_hit
        {
            // `Unnoticed` means that writes never stalled. Without a leader probe, the fault may
            // have hit a follower, so the failover counts once every node has been hit. With a
            // probe, the leader was hit and a takeover should have shown.
            match (takeover, &service.leader) {
                (Takeover::Seen, _) => tally.add(Ok(())),
                (Takeover::Unnoticed, None) => tally.add_unnoticed_failover(service.nodes.len()),
                (Takeover::Unnoticed, Some(_)) => tally.add(Err(Miss::Goal(
                    "no key stalled, and no role moved".to_owned(),
                ))),
            }
            // A later step may have missed, such as the wait for a client to ask the old leader.
            // Add that miss for the report. It does not undo the failover that was just counted.
            if result.is_err() {
                tally.add(result);
            }
            return;
        }

        // Any other turn counts by its result, after its evidence is recorded.
        match (attempt.evidence, &result) {
            (None, _) | (_, Err(Miss::NoTime)) => {}
            (Some(Evidence::WriteTraffic), Ok(())) => {
                tally.add_evidence(Evidence::WriteTraffic, seen.has_write_traffic);
                // A turn that met no write traffic does not count as reached.
                if !seen.has_write_traffic {
                    return;
                }
            }
            (Some(Evidence::Timeout), Ok(())) => tally.add_evidence(Evidence::Timeout, has_timeout),
            (Some(Evidence::RareCall), _) => tally.add_evidence(Evidence::RareCall, result.is_ok()),
            (Some(_), Err(_)) => {}
        }
        tally.add(result);
    }
}
