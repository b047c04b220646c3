//! The last stage of `verify`: completes the report on a history that has been checked.
//!
//! The checker has already given the verdict and a counterexample. `explain` adds, in this order:
//!
//! 1. The *diagnosis*, which names the anomaly in one sentence, such as a stale read.
//! 2. The HTML report, if the user has asked for one.
//! 3. If the history is in the folder of a run, the verdict that the run itself recorded.
//! 4. A command that the user may want to run next.
//! 5. The result of the user's own checker, if there is one.
//!
//! The functions share these names:
//!
//! | name | holds |
//! |---|---|
//! | `case` | the loaded history, with its files and its checker |
//! | `reading` | the flags that say how to interpret and check it |
//! | `judged` | the result of the built-in checker |
//! | `saved` | the report in the run's folder; empty if the history is not from a run |
//! | `report` | the report that is being completed |

use tribunal_checker::ClientNames;
use tribunal_checker::checkers::CheckerReport;
use tribunal_histories::History;
use tribunal_report::diagnosis::{self, Diagnosis};
use tribunal_report::excerpt::{Excerpt, Scope};
use tribunal_report::saved::SavedReport;
use tribunal_report::weaker_model;
use tribunal_terminal::exit::Conclusion;
use tribunal_workload::Judge;

use super::check::Checked;
use super::load::InputFile;
use super::pages::{self, PageTarget};
use super::reading::Reading;
use super::report::FileReport;
use super::{few_effects, own, recorded, transactions, understood};

pub fn explain(
    checked: Checked,
    reading: &Reading,
    page: Option<&PageTarget>,
) -> anyhow::Result<FileReport> {
    let (case, mut report) = (&checked.case, checked.report);
    // `understood` shows the user how sample lines of the log were read. With `part`, the case has
    // only the invalid keys of a long log, and the field was already filled from the whole log.
    if case.part.is_none() {
        report.understood = understood::describe(case);
    }
    if let Judge::History(checker) = case.judge {
        let saved = SavedReport::of_run(case.subject.file()).unwrap_or_default();
        if let Some(judged) = &checked.judged {
            let explainer = Explainer {
                case,
                judged,
                reading,
                saved: &saved,
                is_order_guessed: checked.ties.is_some(),
            };
            explainer.add_to(&mut report, page);
            // With `--certificate`, write an order of the transactions that proves their level.
            transactions::write_certificate(case, checker, judged, reading)?;
        }

        report = compare_with_run(report, case, &saved, reading);
        report.again = next_command(&report, case, checked.judged.as_ref(), reading);
    }

    own::add_check(case, checked.own_check, &mut report);
    if case.judge == Judge::OwnCheck {
        // The user's checker may have missed a field of the log that changes what an operation
        // does. The verdict is then unknown.
        own::doubt_lost_fields(case, reading, &mut report);
    }
    Ok(report)
}

/// Adds the counterexample and its diagnosis to a report.
struct Explainer<'a> {
    case: &'a InputFile,
    judged: &'a CheckerReport,
    reading: &'a Reading,
    saved: &'a SavedReport,
    /// True if some calls have equal times, and the order of their events is only a guess.
    is_order_guessed: bool,
}

impl Explainer<'_> {
    fn add_to(&self, report: &mut FileReport, page: Option<&PageTarget>) {
        let Explainer { case, judged, .. } = *self;
        if judged.verdict == Conclusion::Valid {
            // A valid verdict gets a caveat if few operations took effect.
            report.few_effects = few_effects::describe(case, judged);
        }
        // The counterexample, as JSON and as text.
        (report.witness, report.shown) = judged.witness.clone().unzip();
        (report.others, report.broken_keys) = (judged.others.clone(), judged.broken.clone());

        // The events around the violation. There are none without a violation.
        let Some(excerpt) = case.excerpt(judged, &self.reading.limits()) else {
            return;
        };
        let Some(diagnosed) = self.diagnose(&excerpt) else {
            return;
        };

        // The verdict is reported even if its page cannot be written.
        if let Some(target) = page {
            match pages::write(case, judged, &excerpt, &diagnosed, self.reading, target) {
                Ok(()) => report.page = Some(target.path.clone()),
                Err(error) => eprintln!("error: {error:#}"),
            }
        }
        report.kind = Some(diagnosed.headline.kind);
        // The violation in one sentence.
        report.says = Some(diagnosed.headline.text);
        report.anomalies = diagnosed.anomalies;
    }

    /// Names the anomaly, from the counterexample and the events around it.
    fn diagnose(&self, excerpt: &Excerpt<'_>) -> Option<Diagnosis> {
        let nil = self.reading.nil;
        // With a `scope`, the diagnosis may examine only the keys in it. With `None`, it may
        // examine all.
        let context = |scope| diagnosis::Context {
            names: ClientNames::of(&self.case.history).without_events(),
            nil,
            roles: self.saved.roles(),
            // A history does not say whether the system had settled before its last reads. Those
            // may be merely stale, so they must not be taken for the final state.
            ends_at_rest: false,
            scope,
        };

        // A diagnosis from the events would treat the guessed order as fact. So give it an empty
        // history and no keys, which leaves it only the counterexample.
        if self.is_order_guessed {
            let no_keys = Scope::default();
            return diagnosis::diagnose(&History::default(), self.judged, context(Some(&no_keys)));
        }

        let context = context(excerpt.scope.as_ref());
        let mut diagnosed = diagnosis::diagnose(&excerpt.history, self.judged, context)?;
        // If a run has recorded the same sentence with more detail, such as the leader, use that.
        let folder = self.case.subject.file();
        diagnosed.headline.text = recorded::full_sentence(folder, diagnosed.headline.text);
        // If there are only stale reads, also name the strongest consistency model that still
        // holds.
        weaker_model::add_strongest(
            &mut diagnosed.anomalies,
            excerpt,
            nil,
            &self.reading.limits(),
        );
        Some(diagnosed)
    }
}

/// Repeats the run's durability check, and adds the verdict that the run recorded.
fn compare_with_run(
    report: FileReport,
    case: &InputFile,
    saved: &SavedReport,
    reading: &Reading,
) -> FileReport {
    let report = recorded::add_durability(report, &case.history, saved, reading);
    // The run may have excused the violation, as after faults beyond the contract. The excuse
    // quotes the diagnosis, or this text if there is none. A built-in checker has nothing to offer
    // in its place.
    let fallback_sentence = "";
    let mut report = recorded::compare_with_run(report, fallback_sentence, reading);
    // `--failed-cas` says what a cas with the outcome `fail` means. But a run records a cas that
    // found another value as `ok` with `false`, so the flag does less than the user may expect.
    if report.recorded.is_some() && reading.failed_cas.is_some() {
        report.warn(
            "--failed-cas changes only the cas that ended with an error; the run has recorded the others as answers",
        );
    }

    // If the user has chosen the specification or the level, the verdict is not comparable with the
    // run's. The report then also needs no reason for that choice (`because`).
    if reading.checker().is_some() {
        (report.recorded, report.because) = (None, None);
    }
    report
}

/// Returns the command to run next: one that writes the HTML report, or one that retries with
/// higher limits.
fn next_command(
    report: &FileReport,
    case: &InputFile,
    judged: Option<&CheckerReport>,
    reading: &Reading,
) -> Option<String> {
    let files = &case.subject.files;
    if report.verdict == Conclusion::Invalid {
        let page = report.page.as_ref().map_or(" --html refuted.html", |_| "");
        return Some(reading.to_command(files) + page);
    }

    // `limited` says that the checker gave up.
    let judged = judged.filter(|it| it.limited && it.operations > 0)?;
    if reading.engine.is_none() {
        return Some(reading.with_higher_limits(files, judged.ran_out));
    }
    // The user has forced one engine (algorithm) of the checker, and another may succeed.
    let with_any_engine = Reading {
        engine: None,
        ..reading.clone()
    };
    Some(with_any_engine.to_command(files))
}
