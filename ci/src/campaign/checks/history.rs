//! Checks the recorded history. It is read back from its file, as `tribunal verify` would do.

use anyhow::Context;
use tribunal_checker::ClientNames;
use tribunal_checker::Limits;
use tribunal_checker::checkers::{Checker, CheckerReport};
use tribunal_histories::History;

use crate::campaign::Campaign;
use crate::campaign::folder::RunFolder;
use crate::report::diagnosis;
use crate::report::failure::FailureKind;
use crate::report::run::Check;

/// A history with the proof that it is wrong, from which a page can be drawn.
pub struct Refutation {
    /// The name of the check in the report.
    pub checker: &'static str,
    pub history: History,
    pub judged: CheckerReport,
}

/// Checks the history of a run. `role` describes the role of the node that gave the refuted answer.
/// An error is a harness failure, because the recorder wrote an invalid history.
pub async fn check(
    checker: Checker,
    campaign: &Campaign,
    folder: &RunFolder,
    role: impl FnOnce(&History, &CheckerReport) -> Option<String>,
) -> anyhow::Result<(Check, Option<Refutation>)> {
    let (path, limits) = (folder.history(), limits(campaign));
    let judging = tokio::task::spawn_blocking(move || {
        let history = History::open(&path)?;
        let judged = checker.judge(&history, None, None, limits)?;
        anyhow::Ok((history, judged))
    });
    let judging = judging.await.context("a checker panicked")?;
    let (history, judged) = judging.context("read back the history")?;
    campaign.check_own_programs()?;

    let (name, about) = (checker.checker(), judged.about.clone());
    let Some((witness, shown)) = judged.witness.clone() else {
        let check = match judged.reason {
            Some(why) => Check::unknown(name, about, FailureKind::CheckerGaveUp.because(why)),
            // The checker `activity` reports that nothing took effect.
            None => Check::valid(name, about),
        };
        return Ok((check, None));
    };

    let mut check = Check::invalid(name, about, witness, shown);
    if let Some(mut mistake) = diagnosis::diagnose(&history, &judged, ClientNames::NONE) {
        if let Some(role) = role(&history, &judged) {
            mistake.text += &format!(" {role}");
        }
        check = check.saying(mistake);
    }
    let refutation = Refutation {
        checker: name,
        history,
        judged,
    };
    Ok((check, Some(refutation)))
}

pub fn limits(campaign: &Campaign) -> Limits {
    Limits {
        time: Some(campaign.check_timeout.0),
        memory: Some(usize::try_from(campaign.check_memory.0).unwrap_or(usize::MAX)),
        ..Limits::default()
    }
}
