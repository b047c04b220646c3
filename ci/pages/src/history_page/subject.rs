//! Chooses the violation that a page draws. The checker's witness shows the earliest violation, but
//! the report's headline describes the worst. The page should match the headline.
//!
//! A *story* is the set of operations in the headline's example.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use tribunal_checker::checkers::Proof;
use tribunal_checker::linearizability::witness::Witness;
use tribunal_checker::{Limits, Options, Verdict};
use tribunal_histories::{History, HistoryError, Nil, Operation, Process};
use tribunal_report::diagnosis::Diagnosis;
use tribunal_report::excerpt::Excerpt;

use super::{HistoryPage, PageFact, PageInfo};

/// The time limit for finding a witness for the headline. The key is known to fail, and most keys
/// take milliseconds. If time runs out, the page only lists the operations, which needs no search.
const SEARCH_TIME: Duration = Duration::from_secs(5);

impl HistoryPage {
    /// Builds the page of the violation that the headline describes. `nil` is the setting that the
    /// history was checked with.
    pub fn of_headline(
        excerpt: &Excerpt<'_>,
        proof: Proof<'_>,
        diagnosis: &Diagnosis,
        nil: Option<Nil>,
        mut about: PageInfo,
    ) -> Result<HistoryPage, HistoryError> {
        let headline = diagnosis.headline.text.clone();
        // Only an example with a count of `keys` was found by the diagnosis. Any other comes from
        // the witness itself.
        let Some(example) = diagnosis
            .anomalies
            .examples
            .first()
            .filter(|it| it.keys.is_some())
        else {
            return HistoryPage::new(excerpt, proof, headline, about);
        };

        if let Proof::Order(witness) = proof {
            let story = BTreeSet::from_iter(example.steps.iter().filter_map(|it| it.invoked));
            if is_about(witness, &story) {
                return HistoryPage::new(excerpt, proof, headline, about);
            }

            // The witness shows another violation. Check the key again without the other reads.
            let history = cut_out(&excerpt.history, &story)?;
            let options = Options {
                spec: witness.spec,
                nil,
                engine: None,
                limits: Limits {
                    time: Some(SEARCH_TIME),
                    ..Limits::default()
                },
            };
            if let Verdict::Invalid(witness) = tribunal_checker::check(&history, &options)?.verdict
                && is_about(&witness, &story)
            {
                // Tell the reader that the page shows only a part of the key's operations.
                about.facts.push(PageFact::new(
                    "drawn",
                    "the key's writes, and the reads of this violation",
                ));
                let excerpt = Excerpt::whole(Cow::Owned(history));
                return HistoryPage::new(&excerpt, Proof::Order(&witness), headline, about);
            }
        }

        // Fall back on listing the example's operations.
        let needed = example.steps.iter().filter(|it| !it.is_context);
        let witness = json!({ "operations": Vec::from_iter(needed.filter_map(|it| it.invoked)) });
        HistoryPage::new(excerpt, Proof::Operations(&witness), headline, about)
    }
}

fn is_about(witness: &Witness, story: &BTreeSet<u64>) -> bool {
    witness
        .refuted
        .as_ref()
        .is_some_and(|it| story.contains(&it.invoked))
}

/// Returns the part of a history with the faults and with the key of a story. Reads outside the
/// story are left out, because they may show an earlier violation.
fn cut_out(history: &History, story: &BTreeSet<u64>) -> Result<History, HistoryError> {
    let operations = history.operations()?;
    let is_told = |operation: &Operation| story.contains(&operation.invoked);
    let key = operations.iter().find(|it| is_told(it)).map(|it| &it.key);

    let mut kept = BTreeSet::new();
    for operation in operations.iter().filter(|it| Some(&it.key) == key) {
        if is_told(operation) || !matches!(&*operation.f, "read" | "get") {
            kept.insert(operation.invoked);
            kept.extend(operation.completed);
        }
    }

    let mut part = history.clone();
    part.retain_events(|it| it.process == Process::Nemesis || kept.contains(&it.index));
    Ok(part)
}
