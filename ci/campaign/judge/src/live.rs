//! Checks the history of a run while it is still growing. A violation can end the run early, but
//! the verdict comes from the whole history after the run. `LiveChecker` has three jobs:
//!
//! 1. The *live check* follows the history event by event, on a thread of its own. That is possible
//!    for linearizability, and for *regular* sets, in which a read must have every element that was
//!    acknowledged before the read began.
//! 2. `check_round` checks a round that has just ended. If there is a live check, it only consults
//!    that. Otherwise it runs the workload's checker on the keys of the round.
//! 3. `find_backlog` tells the run which reads to repeat, because they may lag and are not right
//!    yet. A user's model can declare two such kinds. A *stale* read may return an old value, and
//!    an *eventual* read must be right only some time after the last change.
//!
//! The thread runs `check_events`, and shares its findings in a `LiveResult`. After the run,
//! `combine` and `check_early_end` compare the early findings with the check of the whole history.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;
use tribunal_checker::checkers::Checker;
use tribunal_checker::model::{Access, ModelSpec};
use tribunal_checker::{Limits, Spec};
use tribunal_histories::{Event, Header, History, Kind, Recorder, Value};
use tribunal_nemesis::BoxFuture;
use tribunal_plan::checks::CheckPlan;
use tribunal_record::course::Course;
use tribunal_record::live_check::{Backlog, LiveCheck, RoundFinding};
use tribunal_report::diagnosis::find_lacking_keys;
use tribunal_report::failure::FailureKind;
use tribunal_report::run::{Check, RunNote};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::units::HumanTime;
use tribunal_workload::{Judge, WorkloadInfo};

use super::event_checker::{EventChecker, LiveProperty};
use super::history::{checker_panic, panic_message};
use super::key_index::KeyIndex;
use super::round_check::RoundChecker;
use super::time_limit;

/// The shortest pause before the checker flushes, which checks all buffered events.
const FLUSH_INTERVAL: Duration = Duration::from_millis(10);

/// The pause is at least this many times as long as the last flush took, so that slow flushes do
/// not take up the processor.
const FLUSH_BACKOFF: u32 = 20;

/// The longest time that the next round waits for the checker to finish the last round.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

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
    /// The user's model, if it has stale or eventual reads.
    lagging_model: Option<&'static ModelSpec>,
    /// True if registers are held to less than linearizability.
    has_weaker_model: bool,
    /// The file to which the history is being written.
    history: PathBuf,
    limits: Limits,
    result: Arc<Mutex<LiveResult>>,
    /// Becomes true at the first violation, which wakes `await_violation`.
    violated: watch::Sender<bool>,
}

#[derive(Clone, Debug, Default)]
pub struct LiveResult {
    /// The longest delay between recording an event and checking it.
    pub lag: Duration,
    /// The number of keys for which the checker was too slow.
    pub given_up: usize,
    /// Set if the checker stopped early, at input that it cannot use. The text says what it
    /// expected instead.
    pub ended: Option<String>,
    /// The violation with the earliest event.
    pub violation: Option<LiveViolation>,
    /// The time at which the checker first found any violation.
    pub found_at: Option<Instant>,
    /// The message, if the checker has panicked.
    pub panic: Option<String>,
    /// All keys with a violation. Null stands for a history without keys.
    pub refuted_keys: BTreeSet<Value>,
    /// True while a round waits for the checker. The checker clears it when no event is left.
    pub is_awaited: bool,
}

#[derive(Clone, Debug)]
pub struct LiveViolation {
    /// The key of the violation. `None` if the history has no keys.
    pub key: Option<String>,
    /// The event that showed the violation.
    pub event: u64,
}

impl LiveViolation {
    fn describe_where(&self) -> String {
        match &self.key {
            Some(key) => format!("on key {key} at event {}", self.event),
            None => format!("at event {}", self.event),
        }
    }
}

impl LiveResult {
    /// Returns whether a round waits for the checker, and the checker is still running.
    fn is_catching_up(&self) -> bool {
        self.is_awaited && self.ended.is_none() && self.panic.is_none()
    }

    /// Keeps the earliest violation. The checker may find them in another order.
    fn add_violation(&mut self, violation: LiveViolation) {
        self.found_at.get_or_insert_with(Instant::now);
        let earliest = self.violation.as_ref();
        if earliest.is_none_or(|earliest| violation.event < earliest.event) {
            self.violation = Some(violation);
        }
    }

    /// Returns a harness failure if the checker has panicked. `evidence` names the history.
    pub fn require_no_panic(&self, evidence: &str) -> anyhow::Result<()> {
        match &self.panic {
            Some(message) => Err(checker_panic(message, evidence)),
            None => Ok(()),
        }
    }

    /// Returns the line about the live check in the run's report.
    pub fn note(&self) -> RunNote {
        let finding = match &self.violation {
            // Do not call it the first. The verdict may name an earlier violation, on a key that
            // was given up here.
            Some(_) if self.given_up > 0 => "a violation".to_owned(),
            Some(LiveViolation { key: None, event }) => format!("first violation at event {event}"),
            Some(LiveViolation {
                key: Some(key),
                event,
            }) => format!("first violation on key {key} at event {event}"),
            None => "no violation".to_owned(),
        };
        let ended = match &self.ended {
            None => String::new(),
            Some(expected) => format!("; the check stopped early: expected {expected}"),
        };
        let given_up = match self.given_up {
            0 => String::new(),
            1 => "; one key was too hard to check live".to_owned(),
            keys => format!("; {keys} keys were too hard to check live"),
        };

        let lag = HumanTime(self.lag);
        let note =
            format!("checked live: {finding} (the checker lagged by up to {lag}){given_up}{ended}");
        // The terminal omits a `Usual` note, and always shows a `Telling` one.
        if self.violation.is_none() && given_up.is_empty() && ended.is_empty() {
            return RunNote::Usual(note);
        }
        RunNote::Telling(note)
    }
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
            has_weaker_model: checks.has_weaker_model(),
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

        // With a live check, a round need not run a checker of its own. `RoundChecker` relies on
        // the live check only if it is given `Checker::Order`, the check of linearizability. So
        // give it that for regular sets too. It then only looks at the keys that the live check has
        // refuted.
        let judge = match self.property {
            Some(LiveProperty::RegularSets) => Judge::History(Checker::Order(Spec::Set)),
            _ => self.judge,
        };
        if let Judge::History(checker) = judge
            && let Ok(index) = KeyIndex::open(&self.history, header, self.workload)
        {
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
            let model = self.lagging_model;
            if model.is_none() && !self.has_weaker_model {
                return Ok(Backlog::default());
            }
            let (path, limits) = (self.history.clone(), self.limits.clone());
            let find = move || {
                let mut history = History::open(&path)?;
                let Some(model) = model else {
                    // Registers under a weaker model lag if their last reads lack an acknowledged
                    // write.
                    return Ok(Backlog {
                        keys: find_lacking_keys(&history),
                        responses: 0,
                    });
                };
                let responses = mark_eventual_reads(&mut history, model);
                let keys = model.lagging_keys_among(&history, suspects.as_ref(), limits)?;
                Ok(Backlog { keys, responses })
            };
            tokio::task::spawn_blocking(find).await?
        })
    }
}

/// Prepares this copy of the history for the question whether the eventual reads are right by now.
///
/// The checker accepts any response to an eventual read, unless the read is marked as final. So
/// mark those since the last operation that changed something. Eventual reads before it were sent
/// after some earlier round, and say nothing about the present.
///
/// Returns the number of different responses to the marked reads, because a new one shows progress.
fn mark_eventual_reads(history: &mut History, model: &ModelSpec) -> usize {
    let mut responses = BTreeSet::new();
    for position in (0..history.events.len()).rev() {
        let event = &history.events[position];
        match (event.kind, model.operation(&event.f).map(|it| it.access)) {
            (Kind::Ok, Some(Access::Eventually)) => {
                responses.insert((event.f.clone(), event.key.clone(), event.value.clone()));
            }
            (Kind::Invoke, Some(Access::Eventually)) => history.mark_final(position),
            (Kind::Invoke, Some(access)) if !access.is_read() => break,
            _ => {}
        }
    }
    responses.len()
}

/// Waits until the checker has checked all events so far, for at most `CATCH_UP_MAX`.
fn catch_up(result: &Mutex<LiveResult>) {
    let deadline = Instant::now() + CATCH_UP_MAX;
    result.lock().is_awaited = true;
    while result.lock().is_catching_up() && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(1));
    }
}

/// Combines the live check and the final check into one result. If only the live check has found a
/// violation, the final check has given up, or one of them is wrong.
pub fn combine(live: &LiveResult, check: Check) -> Check {
    let Some(place) = live.violation.as_ref().map(LiveViolation::describe_where) else {
        return check;
    };
    match (check.verdict, &live.violation) {
        (Conclusion::Valid, _) => {
            let why = format!(
                "the checker contradicts itself: during the run it found a violation {place}"
            );
            Check::unknown(
                check.checker,
                check.about,
                FailureKind::CheckerContradiction.because(why),
            )
        }
        // The final check gave up, so report the live check's violation, without a counterexample.
        (Conclusion::Unknown, Some(violation)) => time_limit::refute_undecided(&check, violation),
        _ => check,
    }
}

/// Returns an unknown verdict if the rounds ended at a violation that no check confirms. The
/// remaining rounds are then missing.
pub fn check_early_end(course: &Course, others: &[Check]) -> Option<Check> {
    if !course.has_failed_round || others.iter().any(|it| it.verdict == Conclusion::Invalid) {
        return None;
    }
    let why = "a check during the run saw a violation, and that of the whole history did not";
    let reason = FailureKind::CheckerContradiction.because(why);
    Some(Check::unknown("rounds", "the rounds ended early", reason))
}

/// Checks events until the recorder closes. `violated` is set at the first violation.
///
/// The checker buffers events, and a *flush* makes it check them all. Each pass through the loop
/// either hands it one event or flushes it. A flush comes:
///
/// - When `next_flush` has passed, even if more events are queued.
/// - When a round is waiting (`is_awaited`), and the queue is empty.
/// - When the recorder has closed.
fn check_events(
    mut checker: EventChecker,
    events: &Receiver<Event>,
    shared: &Mutex<LiveResult>,
    violated: &watch::Sender<bool>,
) {
    let (mut next_flush, mut index, mut is_over) = (Instant::now(), 0, false);
    while !is_over {
        let is_awaited = shared.lock().is_awaited;
        let received = match next_flush.checked_duration_since(Instant::now()) {
            // Drain the queue without waiting.
            _ if is_awaited => events.recv_timeout(Duration::ZERO),
            // Wait only briefly, to notice a round that begins to wait.
            Some(pause) => events.recv_timeout(pause.min(FLUSH_INTERVAL)),
            // A flush is due. Act as if the queue were empty, which leads to one below.
            None => Err(RecvTimeoutError::Timeout),
        };
        let has_caught_up = is_awaited && received.is_err();
        let checked = match received {
            // There is no event, and no reason to flush yet.
            Err(RecvTimeoutError::Timeout) if !is_awaited && Instant::now() < next_flush => {
                continue;
            }
            Ok(event) => {
                index = event.index;
                checker.event(&event)
            }
            Err(error) => {
                is_over = error == RecvTimeoutError::Disconnected;
                let began = Instant::now();
                let flushed = checker.flush();
                let pause = FLUSH_INTERVAL.max(FLUSH_BACKOFF * began.elapsed());
                next_flush = Instant::now() + pause;
                flushed
            }
        };

        let violation = match checked {
            Ok(violation) => violation,
            // The check after the run reports this error too.
            Err(expected) => {
                tracing::warn!(expected, index, "not checked live");
                shared.lock().ended = Some(format!("{expected}, by event {index}"));
                return;
            }
        };

        let mut findings = shared.lock();
        findings.lag = checker.lag();
        findings.given_up = checker.given_up();
        if let Some(violation) = violation {
            findings
                .refuted_keys
                .insert(violation.key.clone().unwrap_or(Value::Null));
            findings.add_violation(LiveViolation {
                key: violation.key.map(|key| key.to_string()),
                event: violation.event,
            });
            violated.send_replace(true);
        } else if has_caught_up {
            // The queue is empty, and the flush has found nothing more, so the round can go on.
            findings.is_awaited = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use tribunal_checker::model::{Model, ModelInterface, ModelState, StepReply, StepRequest};
    use tribunal_plan::testing::planned;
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
