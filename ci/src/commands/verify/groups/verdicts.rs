//! Reconciles two verdicts on files that may be one history: the worst of their separate verdicts
//! (*apart*), and the verdict on all of them as one history (*together*).
//!
//! If the two differ, the result is usually unknown, and the user must choose with `--files`.
//! Verdicts are ordered from the best to the worst: valid, unknown, invalid.

use std::path::Path;

use tribunal_histories::formats::Kinship;
use tribunal_terminal::exit::Conclusion;

use super::FileGroup;
use crate::commands::verify::reading::Reading;
use crate::commands::verify::report::{FileReport, FlagVerdict};
use crate::commands::verify::resolution::command_line;
use crate::commands::verify::show;

const MAY_BE_A_PART: &str = "the files are also invalid as one history; if they are one, only \
    `--files together` shows the real violation";

/// The reports that the user gets.
enum Outcome {
    Apart,
    /// The separate reports, with a warning that their violations may be artefacts.
    ApartWithWarning,
    Together,
    /// One report, which asks whether the files are one history.
    Question,
}

fn outcome_of(kinship: Option<Kinship>, apart: Conclusion, together: Conclusion) -> Outcome {
    use Conclusion::{Invalid, Valid};
    use Kinship::{Alike, InTurn, Together, Unclear};

    match (kinship, apart, together) {
        (Some(InTurn | Unclear | Together), Invalid, Invalid) => Outcome::ApartWithWarning,
        _ if together == apart => Outcome::Apart,
        // The files look like separate tests, and joining them has only made things worse.
        (Some(Alike), _, _) if together > apart => Outcome::Apart,
        // The files follow each other, and are valid only together. A separate test would not find
        // by chance exactly what an earlier one left, so they are one history.
        (Some(InTurn), _, Valid) => Outcome::Together,
        _ => Outcome::Question,
    }
}

impl FileGroup {
    /// Returns whether the files must also be checked as one history, given their separate
    /// `reports`.
    pub fn needs_joint_check(&self, reports: &[FileReport]) -> bool {
        match self.kinship {
            None | Some(Kinship::Apart) => false,
            // Separate tests of one kind are common. If these were parts of one history, a part
            // would fail for lack of another's writes.
            Some(Kinship::Alike) => worst_of(reports) != Conclusion::Valid,
            _ => true,
        }
    }

    /// Makes the violations of a group of several files unknown, because another file could not be
    /// parsed. That file may belong to one more client, and hold the writes that seem to be
    /// missing.
    pub fn doubt_violations(&self, reports: &mut [FileReport], unreadable: &Path) {
        if self.files().len() < 2 {
            return;
        }

        let unreadable = unreadable.display();
        let is_invalid = |it: &&mut FileReport| it.verdict == Conclusion::Invalid;
        for report in reports.iter_mut().filter(is_invalid) {
            report.make_unknown(format!(
                "it is invalid without {unreadable}, which may be a part of it; mend that file, or leave it out"
            ));
        }
    }

    /// Compares the report on all files `together` with their separate `reports`, and leaves in
    /// `reports` what the user should see.
    pub fn compare(&self, reports: &mut Vec<FileReport>, together: FileReport, reading: &Reading) {
        let verdict_apart = worst_of(reports);
        match outcome_of(self.kinship, verdict_apart, together.verdict) {
            Outcome::Apart => {}
            Outcome::ApartWithWarning => {
                let invalid = reports
                    .iter_mut()
                    .filter(|it| it.verdict == Conclusion::Invalid);
                invalid.for_each(|it| it.warn(MAY_BE_A_PART));
            }
            Outcome::Together => *reports = vec![together],
            Outcome::Question => *reports = vec![self.ask(together, verdict_apart, reading)],
        }
    }

    /// Turns the report on all files `together` into an unknown one, which shows both verdicts.
    fn ask(
        &self,
        mut together: FileReport,
        verdict_apart: Conclusion,
        reading: &Reading,
    ) -> FileReport {
        // `--files apart` checks each file alone. That verdict is known only if no history here has
        // several files.
        let are_single = self.histories.iter().all(|files| files.len() == 1);
        let choices = [
            ("--files together", Some(together.verdict)),
            ("--files apart", are_single.then_some(verdict_apart)),
        ];
        let command = show::command(&self.files()) + &reading.to_flags();
        let mut reason = "it depends on whether the files are one history:".to_owned();
        // A report's `readings` are the flags that the user can choose from, each with its verdict.
        together.readings.clear();
        for (flags, verdict) in choices {
            reason += &command_line(verdict, &format!("{command} {flags}"));
            let flags = flags.to_owned();
            together.readings.push(FlagVerdict { flags, verdict });
        }

        // Omit the examples of how the log's lines were read.
        together.understood.clear();
        together.make_unknown(reason);
        together
    }
}

fn worst_of(reports: &[FileReport]) -> Conclusion {
    let verdicts = reports.iter().map(|it| it.verdict);
    verdicts.max().unwrap_or(Conclusion::Unknown)
}
