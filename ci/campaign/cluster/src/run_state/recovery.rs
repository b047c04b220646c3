//! Connects a run to the *recovery rule*, which demands that a healed system serves again within a
//! limit. This file gives the rule its limits, and translates each `Completion` of a client into
//! the rule's `Response`.

use std::time::Duration;

use tribunal_plan::Plan;
use tribunal_record::recovery::{OperationKind, RecoveryTerms, Request, Response};
use tribunal_runtime::adapter::{Completion, System};
use tribunal_workload::Workload;

use super::RunState;
use crate::workers::is_late;

impl RunState {
    /// Reports the outcome of a request for the operation `f` to the recovery rule.
    pub fn note_response(
        &self,
        request: &Request,
        f: &str,
        completion: &Completion,
        took: Duration,
    ) {
        let response = self.classify(f, completion, took);
        self.recovery().note_response(request, response, self.now());
    }

    fn classify<'a>(&self, f: &str, completion: &'a Completion, took: Duration) -> Response<'a> {
        match completion {
            Completion::Ok(_) => Response::Served,
            // A refusal is the system's proper work if it says that a lock is held, or if the
            // operation is one of the user's.
            _ if self.entry.is_answer(completion) => Response::Served,
            // A healthy node also refuses an operation whose condition does not hold, such as a
            // `cas` that finds another value. But nothing was read or written.
            Completion::Refused(_) if self.entry.is_conditional(f) => Response::Declined,
            // Any other refusal is an error, which the rule calls `Refused` if it comes promptly.
            Completion::Fail(why) | Completion::Refused(why)
                if !is_late(self, completion, took) =>
            {
                Response::Refused(why)
            }
            // A late error counts as no response, like an unknown outcome.
            Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why) => {
                Response::Missing(why)
            }
        }
    }
}

/// Returns the limits and exceptions with which the recovery rule applies to this run.
pub(super) fn recovery_terms(
    plan: &Plan,
    system: &dyn System,
    workload: &dyn Workload,
    has_standbys: bool,
) -> RecoveryTerms {
    let load = &plan.load;
    let with_standbys = plan.system.info.conventions.workloads_with_standbys;
    // `has_writers_everywhere` promises that every node soon gets a write. That is not assumed for
    // built-in systems, whose clients follow redirects, or for jobs, which come at their workers'
    // pace.
    RecoveryTerms {
        nodes: plan.system.client_nodes(),
        limit: plan.recovery_limit(),
        limit_after_faults: plan.recovery_limit().max(system.patience().restart),
        has_standbys: has_standbys || with_standbys.contains(&load.workload.name),
        can_redirect: plan.system.info.is_built_in(),
        has_writers_everywhere: plan.has_writers_everywhere()
            && !plan.system.info.is_built_in()
            && !load.workload.has_jobs(),
        // The kind, read or write, of the request with which the harness asks if a node serves.
        probe: OperationKind::of(
            !load.workload.has_only_tests() && load.workload.is_write(&workload.probe()),
        ),
    }
}
