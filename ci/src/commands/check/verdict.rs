//! The table of rules that turns the results of a check into its verdict.
//!
//! The first rule that matches decides, and a check that matches none is valid. A test compares the
//! manual's table with this one.
//!
//! A goal is *due* if the check must reach it. The user's own bounds may be too tight for some
//! goals, which are then not due.

use tribunal_search::report::{PropertyResult, Verdict};
use tribunal_terminal::units::with_commas;

use super::results::CheckResults;

struct Rule {
    /// The condition, in the words of the manual.
    #[cfg_attr(not(test), expect(dead_code))]
    seen: &'static str,
    finding: Finding,
}

/// The verdict that a rule gives, with the function that tests its condition.
enum Finding {
    Invalid(fn(&CheckResults<'_>) -> bool),
    /// The function returns the reason if the rule matches.
    Unknown(fn(&CheckResults<'_>) -> Option<String>),
}

const RULES: &[Rule] = &[
    Rule {
        seen: "a simulation violates a property",
        finding: Finding::Invalid(|results| results.seeds.failed().is_some()),
    },
    Rule {
        seen: "a search violates a property",
        finding: Finding::Invalid(|results| has_property(results, PropertyResult::Violated)),
    },
    Rule {
        seen: "a goal that is due is never reached, unless your bounds let no request in",
        finding: Finding::Invalid(|results| {
            let is_excused = results.has_own_bounds && results.requests.are_missing();
            has_property(results, PropertyResult::NotReached) && !is_excused
        }),
    },
    Rule {
        seen: "Ctrl-C ends the simulations",
        finding: Finding::Unknown(|results| {
            reason_if(
                results.seeds.is_interrupted(),
                "the simulations were interrupted",
            )
        }),
    },
    Rule {
        seen: "a predefined search ends early, or cannot decide a liveness property",
        finding: Finding::Unknown(|results| match &results.report.verdict {
            Verdict::Unknown(why) => Some(why.clone()),
            Verdict::Valid | Verdict::Invalid => None,
        }),
    },
    Rule {
        seen: "a generated search cannot decide a liveness property",
        finding: Finding::Unknown(|results| {
            let (property, command) = results.gaps.undecided.as_ref()?;
            Some(format!("{property} could not be decided in `{command}`"))
        }),
    },
    Rule {
        seen: "a limit or Ctrl-C ends the generated searches",
        finding: Finding::Unknown(|results| {
            Some(format!(
                "generated searches: {}",
                results.gaps.limit.as_ref()?
            ))
        }),
    },
    Rule {
        seen: "the time limit ends the simulations",
        finding: Finding::Unknown(|results| {
            let left = with_commas(results.seeds.unfinished()?);
            Some(format!(
                "the time limit ended the simulations, with {left} left"
            ))
        }),
    },
    Rule {
        seen: "every search with a write is too large",
        finding: Finding::Unknown(|results| {
            reason_if(
                results.gaps.lacks_write,
                "every search with a write was cut",
            )
        }),
    },
    Rule {
        seen: "nothing but faults can happen",
        finding: Finding::Unknown(|results| {
            reason_if(
                results.gaps.lacks_work,
                "nothing but faults can happen within these bounds",
            )
        }),
    },
    Rule {
        seen: "the searches allow requests, but no complete one makes any",
        finding: Finding::Unknown(|results| {
            // Another shard may make requests, so `merge` decides.
            reason_if(
                results.requests.are_missing() && !results.is_shard,
                "no node takes a request within these bounds; it may need a timeout first \
                 (--timers, --elections), or room for its messages (--in-flight)",
            )
        }),
    },
    Rule {
        seen: "the history of a simulation is too hard to check",
        finding: Finding::Unknown(|results| results.seeds.unjudged_histories()),
    },
];

impl CheckResults<'_> {
    pub fn verdict(&self) -> Verdict {
        let verdict_of = |rule: &Rule| match rule.finding {
            Finding::Invalid(fits) => fits(self).then_some(Verdict::Invalid),
            Finding::Unknown(reason) => reason(self).map(Verdict::Unknown),
        };
        RULES.iter().find_map(verdict_of).unwrap_or(Verdict::Valid)
    }
}

fn has_property(results: &CheckResults<'_>, result: PropertyResult) -> bool {
    results
        .report
        .properties
        .iter()
        .any(|it| it.result == result)
}

fn reason_if(fits: bool, reason: &str) -> Option<String> {
    fits.then(|| reason.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_the_rules_in_their_order() {
        let rows = RULES.iter().map(|rule| match rule.finding {
            Finding::Invalid(_) => format!("| {} | invalid |\n", rule.seen),
            Finding::Unknown(_) => format!("| {} | unknown |\n", rule.seen),
        });
        let table = format!("|---|---|\n{}\n", String::from_iter(rows));

        let page = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../docs/reference/model-checking.md"
        );
        let page = std::fs::read_to_string(page).unwrap();
        assert!(
            page.contains(&table),
            "the manual needs this table:\n{table}"
        );
    }
}
