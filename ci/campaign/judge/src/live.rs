//! Checks the history of a run while it is still growing. A violation can end the run early, but
//! the verdict comes from the whole history after the run. `LiveChecker` has three jobs:
//!
//! 1. The *live check* follows the history event by event, on a thread of its own. That is possible
//!    for linearizability, and for *regular* sets, in which a read must have every element that was
//!    acknowledged before the read began.
//! 2. `check_round` checks a round that has just ended. If there is a live check, it only consults
//!    that. Otherwise it runs the workload's checker on the keys of the round.
//! 3. `find_backlog` tells the run which reads to repeat, because they may lag and are not right
//!    yet.
//!
//! The module `event_loop` is the thread of the live check, and `result` has its findings. The
//! module `backlog` does the third job.

mod backlog;
mod event_loop;
mod result;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use parking_lot::Mutex;
use tokio::sync::watch;
use tribunal_checker::Limits;
use tribunal_checker::checkers::Checker;
use tribunal_checker::model::ModelSpec;
use tribunal_histories::{Header, Recorder, Value};
use tribunal_nemesis::BoxFuture;
use tribunal_plan::checks::CheckPlan;
use tribunal_record::live_check::{Backlog, LiveCheck, RoundFinding};
use tribunal_workload::{Judge, WorkloadInfo};

use self::backlog::LaggingReads;
use self::event_loop::{catch_up, check_events};
pub use self::result::{LiveResult, LiveViolation, check_early_end, combine};
use super::event_checker::{EventChecker, LiveProperty};
use super::history::panic_message;
use super::key_index::KeyIndex;
use super::round_check::{ONLY_ASK_LIVE_CHECK, RoundChecker};

/// Runs the live check on its own thread, and answers the questions of the loop of rounds in
/// `tribunal_conduct`.
pub struct LiveChecker {
    /// The property to check. `None` if the workload is not checked live.
    property: Option<LiveProperty>,
    /// The way in which the whole history is checked after the run.
    judge: Judge,
    workload: &'static WorkloadInfo,
    /// The checker for `check_round`, once `follow` has created one.
    rounds: Arc<Mutex<Option<RoundChecker>>>,
    /// The user's model, a sequential specification, if it has reads that may lag.
    lagging_model: Option<&'static ModelSpec>,
    /// True if registers are held to less than linearizability.
    has_weaker_consistency: bool,
    /// The file to which the history is being written.
    history: PathBuf,
    limits: Limits,
    result: Arc<Mutex<LiveResult>>,
    /// Becomes true at the first violation, which wakes `await_violation`.
    violated: watch::Sender<bool>,
}

impl LiveChecker {
    pub fn new(
        checks: &CheckPlan,
        workload: &'static WorkloadInfo,
        history: PathBuf,
    ) -> LiveChecker {
        let property = match checks.judge {
            Judge::History(Checker::Order(spec)) => Some(LiveProperty::Order(spec)),
            _ if checks.has_regular_sets => Some(LiveProperty::RegularSets),
            _ => None,
        };
        LiveChecker {
            property,
            judge: checks.judge,
            workload,
            rounds: Arc::default(),
            lagging_model: workload.own.and_then(|own| own.model_with_lagging_reads()),
            has_weaker_consistency: checks.has_weaker_model(),
            history,
            limits: checks.limits(),
            result: Arc::default(),
            violated: watch::Sender::new(false),
        }
    }

    /// Returns the result so far, or `None` if the workload is not checked live.
    pub fn result(&self) -> Option<LiveResult> {
        self.property.map(|_| self.result.lock().clone())
    }

    /// Starts the checker's thread, which ends when the recorder closes.
    fn spawn(
        &self,
        property: LiveProperty,
        header: &Header,
        recorder: &Recorder,
    ) -> JoinHandle<()> {
        let (shared, violated) = (Arc::clone(&self.result), self.violated.clone());
        let events = recorder.watch();
        let checker = EventChecker::new(property, header);
        thread::spawn(move || {
            let check = || match checker {
                Ok(checker) => check_events(checker, &events, &shared, &violated),
                Err(expected) => shared.lock().ended = Some(expected),
            };
            if let Err(panic) = catch_unwind(AssertUnwindSafe(check)) {
                shared.lock().panic = Some(panic_message(&*panic));
            }
        })
    }
}

impl LiveCheck for LiveChecker {
    /// Begins to follow the history that `recorder` writes.
    fn follow(&self, header: &Header, recorder: &Recorder) {
        if let Some(property) = self.property {
            self.spawn(property, header, recorder);
        }

        let checker = match (self.property, self.judge) {
            (Some(LiveProperty::RegularSets), _) => ONLY_ASK_LIVE_CHECK,
            (_, Judge::History(checker)) => checker,
            _ => return,
        };
        if let Ok(index) = KeyIndex::open(&self.history, header, self.workload) {
            *self.rounds.lock() = Some(RoundChecker::new(checker, self.limits.clone(), index));
        }
    }

    fn await_violation(&self) -> BoxFuture<'_, String> {
        Box::pin(async {
            // The wait cannot fail, because this checker holds the sender.
            let _ = self
                .violated
                .subscribe()
                .wait_for(|violated| *violated)
                .await;
            let result = self.result.lock();
            result
                .violation
                .as_ref()
                .map(LiveViolation::describe_where)
                .unwrap_or_default()
        })
    }

    fn check_round(&self) -> BoxFuture<'_, RoundFinding> {
        let (rounds, result) = (Arc::clone(&self.rounds), Arc::clone(&self.result));
        let is_live = self.property.is_some();
        let check = move || {
            if is_live {
                catch_up(&result);
            }
            let refuted = result.lock().refuted_keys.clone();
            Some(rounds.lock().as_mut()?.check(&refuted))
        };

        // Ignore a panic here. The check after the run reports it.
        Box::pin(async {
            let finding = tokio::task::spawn_blocking(check).await.ok().flatten();
            finding.unwrap_or(RoundFinding::Nothing)
        })
    }

    /// Finds the keys whose reads may lag and are not right yet. `suspects` are the keys that
    /// lagged at the last call, and a user's model checks only those.
    fn find_backlog(
        &self,
        suspects: Option<BTreeSet<Value>>,
    ) -> BoxFuture<'_, anyhow::Result<Backlog>> {
        Box::pin(async move {
            let reads = match self.lagging_model {
                Some(model) => LaggingReads::OfUsersModel(model),
                None if self.has_weaker_consistency => LaggingReads::OfWeakRegisters,
                None => return Ok(Backlog::default()),
            };
            let (path, limits) = (self.history.clone(), self.limits.clone());
            let find = move || reads.find_backlog(&path, suspects.as_ref(), limits);
            tokio::task::spawn_blocking(find).await?
        })
    }
}

#[cfg(test)]
mod tests {
    use tribunal_checker::Spec;
    use tribunal_checker::model::{Model, ModelInterface, ModelState, StepReply, StepRequest};
    use tribunal_histories::{History, Kind};
    use tribunal_plan::testing::planned;
    use tribunal_report::run::RunNote;
    use tribunal_terminal::exit::is_usage;

    use super::*;

    struct PanickingModel(ModelInterface);

    impl Model for PanickingModel {
        fn interface(&self) -> Result<&ModelInterface, String> {
            Ok(&self.0)
        }

        fn step(&self, _: &StepRequest<'_>) -> Result<StepReply, String> {
            panic!("on purpose")
        }
    }

    fn panicking_spec() -> Spec {
        let interface = ModelInterface {
            operations: serde_json::from_str(r#"[{"name":"put"}]"#).unwrap(),
            initial: ModelState::new(&serde_json::Value::Null, None),
        };
        ModelSpec::new("panics", Box::new(PanickingModel(interface))).spec()
    }

    #[test]
    fn a_panic_of_a_checker_is_a_harness_failure_during_a_run_and_after_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history.jsonl");
        let header = Header::new("own:panics");
        let recorder = Recorder::create(&path, &header).unwrap();
        let spec = panicking_spec();
        let checker = Checker::Order(spec);
        let mut plan = planned("raft", 1);
        plan.checks.judge = Judge::History(checker);
        let live = LiveChecker::new(&plan.checks, plan.load.workload, path.clone());
        let checking = live.spawn(LiveProperty::Order(spec), &header, &recorder);

        let put = recorder.invoke(0, "put", None, &Value::Null, None).unwrap();
        let answer = Value::Int(1);
        recorder
            .complete(put, Kind::Ok, &answer, None, None)
            .unwrap();
        drop(recorder);

        checking.join().unwrap();
        let error = live
            .result()
            .unwrap()
            .require_no_panic("the history")
            .unwrap_err();
        assert!(!is_usage(&error) && error.to_string().contains("on purpose"));

        let history = History::open(&path).unwrap();
        let judge = || checker.judge(&history, None, None, Limits::default());
        assert!(catch_unwind(AssertUnwindSafe(judge)).is_err());
    }

    #[test]
    fn a_regular_set_is_checked_live() {
        let options =
            serde_json::json!({ "system": "redis", "workload": "set", "spec": "regular" });
        let plan = tribunal_plan::testing::resolved(options).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history.jsonl");
        let header = plan.load.workload.header(Value::Null);
        let recorder = Recorder::create(&path, &header).unwrap();
        let live = LiveChecker::new(&plan.checks, plan.load.workload, path);
        let checking = live.spawn(live.property.unwrap(), &header, &recorder);

        // Reads may lose the element until its add ends, which is event 5.
        let (key, element) = (Value::Int(1), Value::Int(7));
        let read = |found: &[Value]| {
            let read = recorder.invoke(1, "read", Some(&key), &Value::Null, None);
            let found = Value::List(found.to_vec());
            recorder
                .complete(read.unwrap(), Kind::Ok, &found, None, None)
                .unwrap();
        };
        let add = recorder.invoke(0, "add", Some(&key), &element, None);
        read(std::slice::from_ref(&element));
        read(&[]);
        recorder
            .complete(add.unwrap(), Kind::Ok, &element, None, None)
            .unwrap();
        read(&[]);
        drop(recorder);

        checking.join().unwrap();
        let violation = live.result().unwrap().violation.unwrap();
        assert_eq!(violation.describe_where(), "on key 1 at event 7");
    }

    #[test]
    fn the_note_reports_anything_unusual_about_the_live_check() {
        let usual = LiveResult::default();
        let hard = LiveResult {
            given_up: 2,
            ..LiveResult::default()
        };
        let broken = LiveResult {
            violation: Some(LiveViolation {
                key: Some("7".to_owned()),
                event: 40,
            }),
            ..LiveResult::default()
        };
        assert!(matches!(usual.note(), RunNote::Usual(_)));
        for (findings, says) in [
            (hard, "2 keys were too hard"),
            (broken.clone(), "first violation on key 7"),
            (
                LiveResult {
                    given_up: 1,
                    ..broken
                },
                "checked live: a violation (",
            ),
        ] {
            assert!(matches!(findings.note(), RunNote::Telling(note) if note.contains(says)));
        }
    }
}
