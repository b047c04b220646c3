//! Chooses and sends the requests that test the nodes after each restart in `tribunal crashes`.
//!
//! Each start gets one write, and then reads of every key. The write comes first: a node that
//! accepts it has finished its recovery, so the reads do not see an older state that it passed
//! through. The nodes may start twice on one disk, and each start has its own write.

use std::time::Instant;

use parking_lot::Mutex;
use tokio::time::sleep;
use tribunal_adapter::{Completion, Invocation};
use tribunal_cluster::lifecycle::order;
use tribunal_cluster::run_state::RunState;
use tribunal_histories::Value;
use tribunal_terminal::exit::first_lines;
use tribunal_workload::ReadProgress;

use super::{Obstacle, TrialCluster};

/// The number of writes in `TrialCluster::requests`: one for each of the two starts on a disk.
const WRITES: usize = 2;

/// The operation, its key and its value.
pub type Request = (String, Value, Value);

impl TrialCluster {
    /// Generates `requests`, as `[first write, second write, reads…]`.
    pub fn draw_requests(&mut self) {
        let run = &self.running.live.run;
        let mut workload = run.workload();
        let reads = workload.final_reads();
        // Reads that only have to become right eventually.
        let eventual_reads = workload.eventual_reads();
        // A queue is *drained*: its final reads are dequeues, which also count as writes. Never
        // choose one as the write. If it got no response, it could have taken any element, and so
        // hide that the crash has lost one.
        let drains = workload.drains();
        let is_write = |it: &Invocation| run.entry.is_write(it) && !(drains && reads.contains(it));

        let writes = [(); WRITES].map(|()| {
            // Prefer a new key. Otherwise take the workload's next write, or its probe if none
            // comes up.
            let fresh = workload.write_to_fresh_key().map(|[write, _]| write);
            let write = fresh.or_else(|| (0..1000).map(|_| workload.next(0)).find(is_write));
            write.unwrap_or_else(|| workload.probe())
        });

        let all = writes.into_iter().chain(reads).chain(eventual_reads);
        self.requests = all.map(|it| (it.f, it.key, it.value)).collect();
    }

    /// Returns the write and the reads for the start with this index, 0 or 1.
    pub(super) fn requests_of_start(&self, start: usize) -> Vec<Request> {
        let write = self.requests.get(start).into_iter();
        Vec::from_iter(write.chain(self.reads()).cloned())
    }

    pub(super) fn reads(&self) -> impl Iterator<Item = &Request> {
        self.requests.iter().skip(WRITES)
    }
}

/// The first of the requests for `send_requests`. All later requests are reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FirstRequest {
    /// The request only has to show that the node serves, so any response is enough.
    WriteOrProbe,
    Read,
}

/// The next step for a request after its completion.
enum RequestProgress {
    Done,
    /// The queue is not empty yet, so the request is sent again.
    Repeat,
    /// The response was partial, and this further request reads the rest.
    Continue(Invocation),
    /// The request had no usable response, for this reason.
    Failed(String),
}

impl RequestProgress {
    /// Decides the next step. For the write after a start, any response is enough, even a refusal
    /// such as that of a `cas`.
    fn after(run: &RunState, request: &Invocation, done: Completion, is_the_write: bool) -> Self {
        // A queue is read by dequeuing until it is empty.
        let is_draining =
            !is_the_write && run.workload().drains() && !run.workload().is_at_rest(&done);
        match done {
            Completion::Ok(_) | Completion::Refused(_) if is_the_write => RequestProgress::Done,
            Completion::Ok(_) if is_draining => RequestProgress::Repeat,
            Completion::Ok(answer) => match run.workload().read_progress(request, &answer) {
                ReadProgress::Continue(rest) => RequestProgress::Continue(rest),
                // The workload `log` calls an empty poll `Behind` if the whole recording has
                // further messages. But those that came after this crash are rightly missing.
                ReadProgress::Complete | ReadProgress::Behind => RequestProgress::Done,
            },
            Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why) => {
                RequestProgress::Failed(why)
            }
        }
    }
}

/// Sends the requests in turn, beginning at the node with the index `node_index`. A request without
/// a usable response is repeated at the next node, so the caller must set a time limit. `obstacle`
/// always says what the function is waiting for.
pub(super) async fn send_requests(
    run: &RunState,
    requests: Vec<Request>,
    first: FirstRequest,
    mut node_index: usize,
    obstacle: &Mutex<Obstacle>,
) -> anyhow::Result<()> {
    let began = Instant::now();
    let (mut process, mut client) = run.client(node_index);
    for (position, (f, key, value)) in requests.into_iter().enumerate() {
        let mut request = Invocation { f, key, value };
        obstacle.lock().text = format!("no `{}` is answered", request.f);
        loop {
            let done = run.perform(process, client.as_mut(), &request).await?;
            if let Some(why) = run.system.unreadable_answer() {
                refuse!("{why}");
            }

            // A write with an unknown outcome may still take effect, and a repeat could apply it
            // twice. So the loop goes on to the reads then.
            let is_the_write = first == FirstRequest::WriteOrProbe && position == 0;
            let may_have_written = is_the_write && matches!(done, Completion::Info(_));
            let why = match RequestProgress::after(run, &request, done, is_the_write) {
                RequestProgress::Done => break,
                RequestProgress::Repeat => continue,
                RequestProgress::Continue(rest) => {
                    request = rest;
                    continue;
                }
                RequestProgress::Failed(why) => why,
            };

            obstacle.lock().text = format!("no `{}` succeeds: {}", request.f, first_lines(&why, 1));
            sleep(order::poll_interval(began.elapsed())).await;

            // Go on at the next node. `run.client` wraps around after the last.
            node_index += 1;
            (process, client) = run.client(node_index);
            if may_have_written {
                break;
            }
        }
    }
    Ok(())
}
