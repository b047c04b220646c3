//! One step of `tribunal adapter check`, which tries out the user's manifest and driver. This step
//! performs operations without any fault. It checks that each kind of operation takes effect, and
//! that values come back as they were written.

use std::collections::BTreeSet;

use tribunal_adapter::{Completion, Invocation};
use tribunal_cluster::run_state::RunState;
use tribunal_conduct::jobs::JobWatch;
use tribunal_histories::Value;
use tribunal_judge::own_check;
use tribunal_nemesis::{Node, node_name};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_terminal::output::joined;
use tribunal_workload::{ObjectKind, Sizes};

use super::StepResult;
use super::texts::TextTally;

/// The number of operations that are always performed.
const OPERATIONS_MIN: usize = 60;

/// The number of operations within which one of each kind must take effect.
const OPERATIONS_MAX: usize = 400;

/// The results of the operations so far.
#[derive(Default)]
struct OperationTally {
    /// The kinds that must still take effect, or else the check fails. For a built-in workload,
    /// these are all its kinds at first. A user's own operation joins once a client has sent it.
    missing: BTreeSet<String>,
    succeeded: BTreeSet<String>,
    /// All values that clients have sent.
    written: BTreeSet<Value>,
    last_failure: Option<String>,
}

impl OperationTally {
    /// Returns whether the check has passed after `count` operations.
    fn is_complete(&self, count: usize, run: &RunState) -> bool {
        if !self.missing.is_empty() {
            return false;
        }
        // A user's model may define operations that the clients send seldom or never. Wait for
        // those too, but do without them at the end.
        let users_programs = run.entry.own;
        let kinds_in_model = users_programs.map_or(0, |programs| programs.operations().len());
        let has_covered_model = self.succeeded.len() >= kinds_in_model;
        (count >= OPERATIONS_MIN && has_covered_model) || count == OPERATIONS_MAX
    }

    /// Returns an *eventual read* that has not succeeded yet: a read that may be stale, but must be
    /// current in the end. No client generates such reads, but the driver must support them.
    fn untried_eventual_read(&self, count: usize, run: &RunState) -> Option<Invocation> {
        // Try it only at every second turn. If it keeps failing, the other operations must still
        // get theirs.
        if count < OPERATIONS_MIN || count % 2 == 1 {
            return None;
        }
        let mut reads = run.workload().eventual_reads().into_iter();
        reads.find(|read| !self.succeeded.contains(&read.f))
    }

    fn add(&mut self, run: &RunState, invocation: &Invocation, node: Node, done: &Completion) {
        let f = &invocation.f;
        collect_values(&mut self.written, &invocation.value);
        // `run.entry` describes the workload, as `plan.load.workload` does.
        if run.entry.has_own_operations() && !self.succeeded.contains(f) {
            self.missing.insert(f.clone());
        }

        match done {
            Completion::Ok(_) => {
                self.missing.remove(f);
                self.succeeded.insert(f.clone());
            }
            Completion::Refused(_) => {}
            Completion::Fail(why) | Completion::Info(why) => {
                self.last_failure = Some(format!("`{f}` at {} failed: {why}", node_name(node)));
            }
        }
    }

    /// Refuses a response with a value that no client wrote, if the object only stores values.
    fn check_values(&self, plan: &Plan, f: &str, node: Node, read: &Value) -> anyhow::Result<()> {
        let stores = [ObjectKind::Keys, ObjectKind::Sets, ObjectKind::Queues];
        if !stores.contains(&plan.load.workload.object) {
            return Ok(());
        }
        let Some(value) = find_unwritten(&self.written, read) else {
            return Ok(());
        };

        let advice_on_texts = match plan.load.sizes {
            Sizes::Small => "",
            _ => {
                ", and a long text whole. If the system stores only numbers, set `large-values = false` under [client]"
            }
        };
        refuse!(
            "a {f} at {} returned {value}, which no client wrote. Either the system or the driver has \
             changed a value. A driver must return values as it received them, a number as a number{advice_on_texts}",
            node_name(node)
        )
    }
}

/// Performs one operation at a time, on each node in turn, until one of each kind took effect.
pub async fn check_operations(plan: &Plan, run: &RunState) -> anyhow::Result<StepResult> {
    // If the workload submits jobs to a job queue, check first that a job gets done.
    if let Some(mut jobs) = JobWatch::new(run, plan) {
        jobs.try_without_faults().await?;
    }

    let mut tally = OperationTally {
        missing: plan.load.operations().map(str::to_owned).collect(),
        ..OperationTally::default()
    };
    // With `large-values = true`, the driver gets some numbers padded to long texts.
    // `texts.doubt()` is a warning if operations with such a text have only failed.
    let mut texts = TextTally::new(plan.load.sizes, plan.seed);
    // Begin with one client at each node. `run.client(index)` connects to the node with that index,
    // from 0, and wraps around after the last node.
    let node_indices = 0..run.client_plans().len();
    let mut clients: Vec<_> = node_indices.map(|index| run.client(index)).collect();

    for count in 0..=OPERATIONS_MAX {
        // The user's model or clients are separate programs, which may fail at any operation.
        plan.load.check_own_programs()?;
        if tally.is_complete(count, run) {
            let all = joined(&tally.succeeded, ", ");
            return Ok(StepResult {
                about: format!(
                    "{count} at one node after the other: {all}{}",
                    texts.describe()
                ),
                note: texts.doubt(),
            });
        }

        let index = count % clients.len();
        // The workload generates operations for numbered workers, and remembers which of them holds
        // a lock. The same client must release that lock, so each client always acts as the same
        // worker.
        let worker = index % usize::from(plan.load.concurrency);
        let untried = tally.untried_eventual_read(count, run);
        let invocation = untried.unwrap_or_else(|| run.workload().next(worker));
        let (process, client) = &mut clients[index];
        let done = run.perform(*process, client.as_mut(), &invocation).await?;
        run.workload().observe(worker, &invocation, &done);

        tally.add(run, &invocation, client.node(), &done);
        texts.add(&invocation, &done);
        if let Completion::Ok(read) = &done {
            tally.check_values(plan, &invocation.f, client.node(), read)?;
        }
        if let Some(node_index) = find_replacement(run, index, client.node(), &done) {
            clients[index] = run.client(node_index);
        }
    }

    let missing = joined(tally.missing, ", ");
    let last = tally
        .last_failure
        .map_or(String::new(), |it| format!("; {it}"));
    let doubt = texts.doubt().map_or(String::new(), |it| format!("\n{it}"));
    refuse!(
        "no {missing} took effect among {OPERATIONS_MAX} operations without faults{last}{doubt}"
    )
}

/// Decides if a new client replaces the one at `index`, whose operation at `node` has ended.
/// Returns the index of the node for the new client.
fn find_replacement(run: &RunState, index: usize, node: Node, done: &Completion) -> Option<usize> {
    match done {
        // As in Jepsen, a client whose operation may still be open cannot send another.
        Completion::Info(_) => Some(index),
        // A follower may refuse everything, so move on to the next node. Leaving the work to the
        // leader's own client would not do: its worker may be one that only reads. Nodes count
        // from 1, so a node's number is the index of the next.
        Completion::Fail(_) if may_be_follower(run, node) => Some(usize::from(node)),
        Completion::Ok(_) | Completion::Fail(_) | Completion::Refused(_) => None,
    }
}

/// Returns whether a node has never served an operation, or its latest responses are a follower's.
fn may_be_follower(run: &RunState, node: Node) -> bool {
    let meter = run.meter();
    let has_served = meter
        .by_node()
        .get(&node)
        .is_some_and(|it| it.successes > 0);
    !has_served || meter.last_responses.followers().contains(&node)
}

/// Runs the user's checker, if there is one. The history lacks the *final reads*, with which a run
/// reads all data at its end. So only a crash of the checker is a mistake.
pub fn try_own_check(plan: &Plan, folder: &RunFolder) -> anyhow::Result<Option<StepResult>> {
    let Some(programs) = plan.load.workload.own else {
        return Ok(None);
    };
    let check = own_check::check_file(programs, &folder.history(), plan.checks.timeout.0)?;
    Ok(check.map(|check| {
        let why = check.says.or(check.reason);
        let note = why.map(|why| format!("without faults and without final reads, it says: {why}"));
        let about = format!("it ran, and its verdict is {}", check.verdict);
        StepResult { about, note }
    }))
}

/// Returns a value that was read but never written.
fn find_unwritten(written: &BTreeSet<Value>, read: &Value) -> Option<Value> {
    match read {
        Value::Null => None,
        Value::List(all) => all.iter().find_map(|one| find_unwritten(written, one)),
        one => (!written.contains(one)).then(|| one.clone()),
    }
}

/// Adds the values in an argument to `written`, also those inside lists.
fn collect_values(written: &mut BTreeSet<Value>, asked: &Value) {
    match asked {
        Value::List(all) => all.iter().for_each(|one| collect_values(written, one)),
        one => drop(written.insert(one.clone())),
    }
}
