//! Keeps a check from being valid if its generated searches were too small to find any bug.
//!
//! This matters only if the system predefines no searches, because the verdict otherwise rests on
//! those. The errors of single searches are set aside until here, and end the check only if they
//! are the likely cause:
//!
//! | the searches | result |
//! |---|---|
//! | completed no search with a client's write, and one seemed endless | that search's error |
//! | never began, and the system refused the bounds of one | that search's error |
//! | completed no search with a client's write | unknown |
//! | had nothing but faults | unknown |

use tribunal_search::CheckError;
use tribunal_search::coverage::ActionKind;

use crate::commands::check::check_error;
use crate::commands::check::results::CheckResults;

/// The kinds of step in which a protocol does work, as opposed to faults.
const WORK: [ActionKind; 4] = [
    ActionKind::Invoke,
    ActionKind::Deliver,
    ActionKind::Expire,
    ActionKind::Step,
];

#[derive(Default)]
pub(super) struct Evidence {
    /// True if the bounds of some search allowed a client to write.
    pub(super) has_tried_write: bool,
    /// True if such a search was complete.
    pub(super) has_complete_write: bool,
    /// The error of the first search that seemed to have infinitely many states.
    pub(super) endless: Option<CheckError>,
    /// The error of the first search whose bounds the system has refused.
    pub(super) refusal: Option<CheckError>,
}

impl Evidence {
    /// Applies the table above. An unknown verdict is recorded in `results.gaps`.
    pub(super) fn require_meaningful_search(
        &mut self,
        searches_begun: u64,
        results: &mut CheckResults<'_>,
    ) -> anyhow::Result<()> {
        let lacks_write =
            results.is_all_generated && self.has_tried_write && !self.has_complete_write;
        match self.endless.take() {
            Some(error) if lacks_write => return Err(check_error(error)),
            Some(error) => {
                let note = format!("some searches were cut, because {error}");
                results.notes.push(note);
            }
            None => {}
        }
        if !results.is_all_generated {
            return Ok(());
        }

        if let Some(error) = self.refusal.take().filter(|_| searches_begun == 0) {
            return Err(check_error(error));
        }
        let is_work = |(kind, count): &(ActionKind, u64)| *count > 0 && WORK.contains(kind);
        results.gaps.lacks_write = lacks_write;
        results.gaps.lacks_work = !results.report.actions.iter().any(is_work);
        Ok(())
    }
}
