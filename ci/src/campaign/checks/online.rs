//! Checks the history of a run while it is recorded, if its operations need a valid order. A
//! violation can end the run early, but the verdict comes from the whole history after the run.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tribunal_checker::Online;
use tribunal_histories::{Event, Header, Recorder};

use super::history::{checker_panic, panic_message};
use crate::campaign::lock;
use crate::report::run::RunNote;
use crate::terminal::units::HumanTime;
use crate::workload::Judge;
use tribunal_checker::checkers::Checker;

/// The minimum pause before the checker judges all events that wait.
const FLUSH_INTERVAL: Duration = Duration::from_millis(10);

/// The pause is also this many times as long as the last flush took.
const FLUSH_BACKOFF: u32 = 20;

pub struct LiveChecker {
    result: Arc<Mutex<LiveResult>>,
    violated: watch::Receiver<bool>,
}

#[derive(Clone, Debug, Default)]
pub struct LiveResult {
    /// The longest delay between recording an event and checking it.
    pub lag: Duration,
    /// The number of keys for which the checker was too slow.
    pub given_up: usize,
    /// Why the checker stopped early.
    pub ended: Option<String>,
    /// The key of the first violation, and the event that showed it.
    pub violation: Option<(String, u64)>,
    /// The message, if the checker has panicked.
    pub panic: Option<String>,
}

impl LiveResult {
    /// Fails as the harness if the checker has panicked. `evidence` names the history.
    pub fn require_no_panic(&self, evidence: &str) -> anyhow::Result<()> {
        match &self.panic {
            Some(message) => Err(checker_panic(message, evidence)),
            None => Ok(()),
        }
    }

    pub fn note(&self) -> RunNote {
        let seen = match &self.violation {
            // The verdict may name an earlier one, on a key that was given up here.
            Some(_) if self.given_up > 0 => "a violation".to_owned(),
            Some((key, event)) if key.is_empty() => format!("first violation at event {event}"),
            Some((key, event)) => format!("first violation on key {key} at event {event}"),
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
            format!("checked live: {seen} (the checker lagged by up to {lag}){given_up}{ended}");
        match self.violation.is_none() && given_up.is_empty() && ended.is_empty() {
            true => RunNote::Usual(note),
            false => RunNote::Telling(note),
        }
    }
}

impl LiveChecker {
    /// Starts checking what `recorder` records. `None` if the workload needs no valid order.
    pub fn spawn(judge: Judge, header: &Header, recorder: &Recorder) -> Option<LiveChecker> {
        let Judge::History(Checker::Order(spec)) = judge else {
            return None;
        };
        let (sender, violated) = watch::channel(false);
        let result = Arc::new(Mutex::new(LiveResult::default()));
        let shared = Arc::clone(&result);
        let events = recorder.watch();
        let online = Online::new(header, spec).in_batches();
        // The thread ends with the recorder.
        thread::spawn(move || {
            let check = || check_events(online, &events, &shared, &sender);
            if let Err(panic) = catch_unwind(AssertUnwindSafe(check)) {
                lock(&shared).panic = Some(panic_message(&*panic));
            }
        });
        Some(LiveChecker { result, violated })
    }

    pub fn result(&self) -> LiveResult {
        lock(&self.result).clone()
    }

    pub async fn await_violation(&self) {
        let mut violated = self.violated.clone();
        if violated.wait_for(|violated| *violated).await.is_err() {
            // The checker has stopped, so there will be no violation.
            std::future::pending::<()>().await;
        }
    }
}

/// Checks events until the recorder closes. `violated` is set at the first violation.
fn check_events(
    mut online: Online,
    events: &Receiver<Event>,
    shared: &Mutex<LiveResult>,
    violated: &watch::Sender<bool>,
) {
    let (mut next_flush, mut index, mut is_over) = (Instant::now(), 0, false);
    while !is_over {
        let received = match next_flush.checked_duration_since(Instant::now()) {
            Some(pause) => events.recv_timeout(pause),
            None => Err(RecvTimeoutError::Timeout),
        };
        let result = match received {
            Ok(event) => {
                index = event.index;
                online.event(&event)
            }
            Err(error) => {
                is_over = error == RecvTimeoutError::Disconnected;
                let began = Instant::now();
                let result = online.flush();
                let pause = FLUSH_INTERVAL.max(FLUSH_BACKOFF * began.elapsed());
                next_flush = Instant::now() + pause;
                result
            }
        };
        let violation = match result {
            Ok(violation) => violation,
            // The check after the run reports this too.
            Err(expected) => {
                tracing::warn!(expected, index, "not judged online");
                lock(shared).ended = Some(format!("{expected}, by event {index}"));
                return;
            }
        };
        let mut seen = lock(shared);
        seen.lag = Duration::from_nanos(online.judged().lag);
        seen.given_up = online.given_up();
        if let Some(violation) = violation {
            let key = violation.key.map(|key| key.to_string());
            let place = (key.unwrap_or_default(), violation.event);
            // Violations may be found in another order.
            let all = seen.violation.take().into_iter().chain([place]);
            seen.violation = all.min_by_key(|(_, event)| *event);
            violated.send_replace(true);
        }
    }
}

#[cfg(test)]
mod tests {
    use tribunal_checker::model::{
        Model, ModelInterface, ModelSpec, ModelState, StepReply, StepRequest,
    };
    use tribunal_checker::{Limits, Spec};
    use tribunal_histories::{History, Kind, Value};

    use super::*;
    use crate::terminal::exit::is_usage;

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

    #[tokio::test]
    async fn a_panic_of_a_checker_is_a_harness_failure_during_a_run_and_after_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history.jsonl");
        let header = Header::new("own:panics");
        let recorder = Recorder::create(&path, &header).unwrap();
        let checker = Checker::Order(panicking_spec());
        let mut live = LiveChecker::spawn(Judge::History(checker), &header, &recorder).unwrap();

        let put = recorder.invoke(0, "put", None, &Value::Null, None).unwrap();
        let answer = Value::Int(1);
        recorder
            .complete(put, Kind::Ok, &answer, None, None)
            .unwrap();
        drop(recorder);

        // The channel closes when the thread ends.
        assert!(live.violated.changed().await.is_err());
        let error = live.result().require_no_panic("the history").unwrap_err();
        assert!(!is_usage(&error) && error.to_string().contains("on purpose"));

        let history = History::open(&path).unwrap();
        let judge = || checker.judge(&history, None, None, Limits::default());
        assert!(catch_unwind(AssertUnwindSafe(judge)).is_err());
    }

    #[test]
    fn people_are_told_what_was_not_as_usual() {
        let usual = LiveResult::default();
        let hard = LiveResult {
            given_up: 2,
            ..LiveResult::default()
        };
        let broken = LiveResult {
            violation: Some(("7".to_owned(), 40)),
            ..LiveResult::default()
        };
        assert!(matches!(usual.note(), RunNote::Usual(_)));
        for (seen, says) in [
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
            assert!(matches!(seen.note(), RunNote::Telling(note) if note.contains(says)));
        }
    }
}
