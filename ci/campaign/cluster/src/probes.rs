//! Operations that are not recorded: they set up the keys, or find out whether the cluster serves.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};
use tribunal_adapter::{Completion, Invocation};
use tribunal_histories::Value;
use tribunal_workload::REST_AFTER_FAILURE;

use super::run_state::RunState;

/// The ratio of the time waited so far to the pause before the next probe.
const RETRY_DIVISOR: u32 = 20;
const RETRY_INTERVAL_MIN: Duration = Duration::from_millis(10);
const RETRY_INTERVAL_MAX: Duration = Duration::from_millis(500);

/// Returns the pause after a failed probe. It grows, so that the probes do not use up a rate limit.
pub fn retry_interval(waited: Duration) -> Duration {
    (waited / RETRY_DIVISOR).clamp(RETRY_INTERVAL_MIN, RETRY_INTERVAL_MAX)
}

/// Sends unrecorded reads to each node in turn until one responds. Returns the last error at the
/// deadline.
pub async fn await_answer(run: &RunState, deadline: Instant) -> Result<(), String> {
    // If the user's tests are the only clients, there is no driver through which to send a read.
    if run.entry.has_only_tests() {
        return Ok(());
    }

    let probe = run.workload().probe();
    let mut index = 0;
    let began = Instant::now();
    let mut last = "no response in time".to_owned();
    loop {
        match timeout_at(deadline, run.invoke(index, &probe)).await {
            Ok(done) if run.entry.is_answer(&done) => return Ok(()),
            Ok(Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why)) => {
                last = why;
            }
            Ok(Completion::Ok(_)) => {}
            Err(_) => return Err(last),
        }

        if let Some(why) = run.system.gives_up() {
            return Err(why);
        }
        // Check the deadline here too, because `timeout_at` lets an immediate response through
        // after it.
        if Instant::now() >= deadline {
            return Err(last);
        }
        sleep(retry_interval(began.elapsed())).await;
        index += 1;
    }
}

/// Performs the workload's next operation, and neither records it nor looks at its result. A node
/// may need such traffic to learn of the last decision.
pub async fn send_noop(run: &RunState, index: usize) {
    let invocation = run.workload().next(0);
    let _ = timeout(run.options.timeout, run.invoke(index, &invocation)).await;
}

/// Writes the initial values from the history's header, without recording that.
pub async fn set_up(run: &RunState, deadline: Instant) -> Result<(), String> {
    let Some(invocation) = run.workload().set_up() else {
        return Ok(());
    };
    // Try the nodes in turn, because the first may be a standby, which refuses clients while
    // another node serves.
    let mut index = 0;
    loop {
        let why = match timeout_at(deadline, run.invoke(index, &invocation)).await {
            Ok(Completion::Ok(_)) => {
                let reads = run.workload().final_reads();
                await_values(run, &reads, deadline, lacks_values).await;
                return Ok(());
            }
            Ok(Completion::Fail(why) | Completion::Refused(why)) => why,
            // The write may still take effect, so it must not be repeated.
            Ok(Completion::Info(why)) => {
                return Err(format!("whether the keys were set up is not known: {why}"));
            }
            Err(_) => "no response in time".to_owned(),
        };

        if Instant::now() + REST_AFTER_FAILURE >= deadline {
            return Err(format!("the keys could not be set up: {why}"));
        }
        sleep(REST_AFTER_FAILURE).await;
        index += 1;
    }
}

/// Waits until no node responds to these reads with a value that `is_behind`. Skips nodes that
/// refuse reads.
pub async fn await_values(
    run: &RunState,
    reads: &[Invocation],
    deadline: Instant,
    is_behind: fn(&Value) -> bool,
) {
    for index in 0..run.client_plans().len() {
        for read in reads {
            let ask = || timeout_at(deadline, run.invoke(index, read));
            while let Ok(Completion::Ok(value)) = ask().await
                && is_behind(&value)
                && Instant::now() < deadline
            {
                sleep(REST_AFTER_FAILURE).await;
            }
        }
    }
}

fn lacks_values(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Map(values) => values.values().any(lacks_values),
        _ => false,
    }
}
