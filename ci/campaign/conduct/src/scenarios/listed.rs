//! Supplies the rounds of the scripts that a plan lists: those of a user's campaign file, of a
//! replay, or of a soak that repeats one scenario. A *script* is the steps of one `[[scenario]]`,
//! and the `Playlist` has them all. The loop of rounds calls `next_round`, plays the script, and
//! reports back with `note_result`.
//!
//! A round *counts* if every step did what it says. Otherwise it has *missed* a step, such as a
//! wait for a failover that never came. A *pass* goes once through the list, and plays each script
//! until its number of `rounds` have counted. A script is *given up* in these cases:
//!
//! - Its rounds have missed too often: five times, plus two for each round that counted.
//! - A round has had a miss that no later round can make up for; see `is_final_miss`.
//!
//! In the end, the module `untested` says if the run has tested less than its scripts ask for.

mod untested;

use tokio::time::Instant;
use tribunal_cluster::run_state::RunState;
use tribunal_plan::Plan;
use tribunal_scripts::player::{Miss, MissedStep};
use tribunal_scripts::playlist::RoundCount;
use tribunal_scripts::{Playlist, Script};

use crate::rounds::{Round, RoundResult, Supply, Timing};

/// The results of one script's rounds in all passes through the list.
#[derive(Clone, Default)]
struct ScriptResults {
    /// The number of rounds, whether they counted or missed.
    played: usize,
    /// The number of rounds that counted.
    counted: u64,
    last_miss: Option<MissedStep>,
    is_given_up: bool,
}

/// The progress of a run through its playlist.
pub struct ListedScripts<'a> {
    playlist: &'a Playlist,
    plan: &'a Plan,
    run: &'a RunState,
    began: Instant,
    /// The results of each script, in the order of the playlist.
    results: Vec<ScriptResults>,
    /// The index of the current script.
    index: usize,
    /// The rounds of the current script in this pass.
    this_pass: RoundCount,
    finished_passes: u32,
}

impl<'a> ListedScripts<'a> {
    pub fn new(playlist: &'a Playlist, plan: &'a Plan, run: &'a RunState) -> ListedScripts<'a> {
        ListedScripts {
            playlist,
            plan,
            run,
            began: Instant::now(),
            results: vec![ScriptResults::default(); playlist.scripts.len()],
            index: 0,
            this_pass: RoundCount::default(),
            finished_passes: 0,
        }
    }

    pub fn current(&self) -> &'a Script {
        &self.playlist.scripts[self.index]
    }

    fn is_over(&self) -> bool {
        // A script with `fresh = true` needs new nodes for each round. So this cluster plays only
        // one round, and further rounds are left to further runs.
        if self.current().is_fresh {
            return self.results[self.index].played > 0;
        }

        // After a script has been given up, finish this pass but begin no other.
        let ends_after_giving_up = self.index == 0 && self.results.iter().any(|it| it.is_given_up);
        if ends_after_giving_up {
            return true;
        }

        let has_fixed_time = !self.plan.time.can_grow;
        if has_fixed_time {
            return self.is_fixed_time_over();
        }
        self.is_past_soak_limit() || self.finished_passes >= self.playlist.repeat.max(1)
    }

    /// Returns whether the time of `--time` is over. One round is played however short that is.
    fn is_fixed_time_over(&self) -> bool {
        let has_begun = self.results[0].played > 0;
        has_begun && self.began.elapsed() >= self.plan.time.length.0
    }

    /// Returns whether this run has used up the time that a soak leaves to it. A *steered* run,
    /// whose scripts the soak has written itself, always gets all its passes.
    fn is_past_soak_limit(&self) -> bool {
        let time_in_soak = self.plan.time.most;
        self.began.elapsed() >= time_in_soak && !self.plan.series.is_steered()
    }

    /// Moves on to the next script, or from the last one to the next pass.
    fn advance(&mut self) {
        self.this_pass = RoundCount::default();
        self.index = (self.index + 1) % self.results.len();
        self.finished_passes += u32::from(self.index == 0);
    }
}

// The scripts are fixed, so this supply works with any stage `S`, and never looks at it.
impl<S> Supply<S> for ListedScripts<'_> {
    async fn next_round(&mut self, _: &mut S) -> Option<Round> {
        if self.is_over() {
            return None;
        }

        // A step may leave the choice of its node to the run, as in `kill any`. `turn` decides that
        // choice, and usually advances with each round, so that all nodes are hit. But damage to
        // files may persist, and damaging a second node could then exceed the contract. So a script
        // that corrupts files stays with its node, and moves on only after a round that missed.
        let results = &self.results[self.index];
        let misses = results.played - results.counted as usize;
        let turn = if self.current().corrupts_files() {
            misses
        } else {
            results.played
        };
        Some(Round {
            script: self.current().clone(),
            index: Some(self.index),
            label: format!("scripts/{}", self.index),
            turn,
            // Let the clients work for a moment before the first step.
            timing: Timing::AfterCalm,
            deadline: None,
        })
    }

    fn note_result(&mut self, _: &mut S, result: RoundResult) {
        let script = self.current();
        self.this_pass.add(script, result.is_ok());

        let results = &mut self.results[self.index];
        results.played += 1;
        results.is_given_up = self.this_pass.has_given_up()
            || result
                .as_ref()
                .is_err_and(|missed| is_final_miss(script, missed));
        match result {
            Ok(()) => results.counted += 1,
            Err(missed) => results.last_miss = Some(announce_miss(self.run, script, missed)),
        }

        if results.is_given_up || !self.this_pass.needs_more(script) {
            self.advance();
        }
    }

    fn has_more_faults(&self, _: &S) -> bool {
        !self.is_over()
    }
}

/// Returns whether this one miss is enough to give the script up.
fn is_final_miss(script: &Script, missed: &MissedStep) -> bool {
    // The round's commands may have changed the nodes. In a second round, an `expect` step, which
    // waits for a command to print a given output, could then fail without any bug.
    if script.is_spoilt_by_miss(missed.position) {
        return true;
    }
    // If the time ran out at an `expect`, its command printed the wrong output until then. Earlier
    // rounds that counted must not hide that.
    missed.miss == Miss::NoTime && script.steps[missed.position].is_expectation()
}

/// Prints a miss, and returns it with the reason that the verdict should give.
fn announce_miss(run: &RunState, script: &Script, mut missed: MissedStep) -> MissedStep {
    let (step, why) = (describe_step(script, missed.position), missed.miss.reason());
    run.progress
        .print_line(&format!("the round does not count: {step}: {why}"));

    if script.is_spoilt_by_miss(missed.position) {
        let why = format!(
            "{why}; its commands may have changed the nodes, so it is repeated only with `fresh = true`"
        );
        // `Miss::Goal` is the kind of miss that carries a free text.
        missed.miss = Miss::Goal(why);
    }
    missed
}

fn describe_step(script: &Script, position: usize) -> String {
    let (name, words) = (&script.name, &script.steps[position]);
    format!("step {} of {name} (`{words}`)", position + 1)
}
