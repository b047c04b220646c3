//! Says if a run has tested less than its listed scripts ask for. The verdict is then unknown.
//!
//! A round *counts* if every step did what it says, and otherwise has *missed* a step. A script is
//! *given up* if further rounds would not help.

use tribunal_nemesis::{FaultKind, FaultReport, Outcome};
use tribunal_report::rounds::RoundReport;
use tribunal_scripts::Script;
use tribunal_scripts::player::{Miss, MissedStep};
use tribunal_terminal::units::plural;

use super::{ListedScripts, ScriptResults, describe_step};

impl ListedScripts<'_> {
    /// Returns the reason why the run has tested less than its scripts ask for, if it has. The
    /// first of these applies:
    ///
    /// 1. A script was given up, or none of its rounds counted.
    /// 2. No fault took effect, or a script had too few rounds.
    /// 3. Every round of a script skipped the same fault.
    pub fn describe_untested(
        &self,
        faults: &[FaultReport],
        rounds: &[RoundReport],
    ) -> Option<String> {
        // In a *steered* run, a soak has written the scripts, to aim at a trigger point. Its other
        // runs can make up for a miss.
        if self.plan.series.is_steered() {
            return None;
        }
        describe_unreached(&self.playlist.scripts, &self.results)
            .or_else(|| self.describe_too_little(faults))
            .or_else(|| describe_skipped(&self.playlist.scripts, rounds))
    }

    /// Describes a run that tested too little: optional faults may all have been skipped, and
    /// `--time` may have left out rounds that a script needs.
    fn describe_too_little(&self, faults: &[FaultReport]) -> Option<String> {
        // A clock jump is enough even if no node read the clock, because that shows that the system
        // does not depend on it.
        let has_tested_a_fault = faults.iter().any(|it| {
            it.effective || (it.fault, it.outcome) == (FaultKind::Clock, Outcome::Installed)
        });
        if !faults.is_empty() && !has_tested_a_fault {
            return Some("no fault of the scenarios took effect".to_owned());
        }

        let mut all = self.playlist.scripts.iter().zip(&self.results);
        let (script, results) =
            all.find(|(it, results)| !it.is_optional && results.counted < it.rounds.into())?;
        let (name, counted, rounds) = (&script.name, results.counted, script.rounds);
        Some(format!(
            "{name} had only {counted} of its {rounds} rounds; raise --time, or leave it out"
        ))
    }
}

/// Describes the first script that was given up, or had no round that counted, by the step that it
/// last missed. An optional script needs no such round, as long as some other script had one.
fn describe_unreached(scripts: &[Script], all_results: &[ScriptResults]) -> Option<String> {
    let has_any_counted = all_results.iter().any(|it| it.counted > 0);
    let mut all = scripts.iter().zip(all_results);
    let (script, results) = all.find(|(script, results)| {
        let is_excused = script.is_optional && has_any_counted;
        results.is_given_up || (results.counted == 0 && !is_excused)
    })?;

    // A script without any miss was never played, for lack of time.
    let MissedStep { position, miss } = results.last_miss.clone().unwrap_or(MissedStep {
        position: 0,
        miss: Miss::NoTime,
    });
    let (step, why) = (describe_step(script, position), miss.reason());
    Some(match results.counted {
        0 => format!("never reached {step}: {why}"),
        counted => {
            let played = plural(results.played as u64, "round");
            format!("reached {step} in only {counted} of {played}: {why}")
        }
    })
}

/// Names a fault that every round has skipped. An optional fault is skipped if its nodes are not
/// back from an earlier fault in time, which on a slow host may happen in every round. The test of
/// a bug would then pass without that fault.
fn describe_skipped(scripts: &[Script], rounds: &[RoundReport]) -> Option<String> {
    let mut needed = (1..).zip(scripts).filter(|(_, it)| !it.is_optional);
    needed.find_map(|(number, script)| {
        let counted_rounds = Vec::from_iter(
            rounds
                .iter()
                .filter(|it| it.script == number && it.is_met()),
        );
        let is_skipped =
            |position: &usize| counted_rounds.iter().all(|it| it.steps[*position].skipped);
        let position = (0..counted_rounds.first()?.steps.len()).find(is_skipped)?;

        let step = describe_step(script, position);
        Some(format!(
            "{step} was skipped in every round, because its nodes were down or the contract had no room; \
             heal the faults in its way, or give it a longer --within"
        ))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_plan::testing::resolved;

    use super::*;

    /// Describes a script of two steps. Each of the `rounds` says which steps it has skipped.
    fn described(is_optional: bool, rounds: &[[bool; 2]]) -> Option<String> {
        let steps = ["n1", "n2"].map(|node| format!("kill {node} --within 50ms --optional"));
        let script = json!({"name": "walk", "optional": is_optional, "steps": steps});
        let plan = resolved(json!({"system": "raft", "scenario": [script]})).unwrap();

        let rounds = Vec::from_iter(rounds.iter().map(|skipped| {
            let steps = skipped.map(|it| json!({"says": "", "from_ms": 1, "skipped": it}));
            serde_json::from_value(json!({"scenario": "walk", "script": 1, "steps": steps}))
                .unwrap()
        }));
        describe_skipped(&plan.faults.playlist.unwrap().scripts, &rounds)
    }

    #[test]
    fn a_needed_script_is_untested_if_every_round_has_skipped_the_same_fault() {
        let why = described(false, &[[true, true], [false, true]]).unwrap();
        assert!(why.starts_with("step 2 of walk (`kill n2"), "{why}");

        assert_eq!(described(false, &[[true, false], [false, true]]), None);
        assert_eq!(described(true, &[[false, true]]), None);
        assert_eq!(described(false, &[]), None);
    }
}
