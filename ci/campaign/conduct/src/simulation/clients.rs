//! Turns the calls of the policy into operations of the workload, and performs them.
//!
//! The policy chooses the keys of registers. Any other workload chooses its own operations. A key
//! of the policy then stands for the keys that its calls have changed, and a read reads these.

use std::io::Write;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use nix::sys::socket::{MsgFlags, recv};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tribunal_adapter::{BoxFuture, Completion, Invocation};
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::workers::{self, ProcessClient};
use tribunal_histories::Value;
use tribunal_nemesis::Node;
use tribunal_plan::Plan;
use tribunal_report::simulation::EpisodeEvent;
use tribunal_scripts::episodes::{Call, Key, Outcome};

use super::log::lane;

/// The most characters of a value that the log of an episode keeps.
const SHOWN_MAX: usize = 80;

pub struct Clients {
    run: Arc<RunState>,
    workers: Vec<Worker>,
    /// The keys of the workload for each key of the policy.
    keys: Vec<Vec<Value>>,
    calls: u64,
    tasks: JoinSet<anyhow::Result<()>>,
    ended: Arc<Mutex<Vec<EndedCall>>>,
    /// Two connected sockets. A call that ends writes to the first, which wakes the policy.
    bell: (Arc<UnixStream>, UnixStream),
}

/// A worker of the workload, which has one call at a time.
struct Worker {
    node: Node,
    is_busy: bool,
    /// The number of the worker's last call.
    last_call: u64,
    /// The idle clients: the usual one, and that for a lasting stream.
    clients: [Option<ProcessClient>; 2],
    /// True if the node has restarted during the worker's call.
    has_lost_node: bool,
}

struct EndedCall {
    call: u64,
    worker: usize,
    /// The client's position among those of its worker.
    place: usize,
    result: anyhow::Result<(ProcessClient, Completion)>,
}

impl Clients {
    pub fn new(plan: &Plan, run: Arc<RunState>) -> anyhow::Result<Clients> {
        let fronts = run.client_plans();
        let workers = (0..usize::from(plan.load.concurrency)).map(|index| Worker {
            node: fronts[index % fronts.len()].node,
            is_busy: false,
            last_call: 0,
            clients: [None, None],
            has_lost_node: false,
        });
        let (ringer, bell) = UnixStream::pair()?;
        Ok(Clients {
            workers: workers.collect(),
            run,
            keys: Vec::new(),
            calls: 0,
            tasks: JoinSet::new(),
            ended: Arc::default(),
            bell: (Arc::new(ringer), bell),
        })
    }

    /// Returns a descriptor that is readable if a call has ended.
    pub fn bell(&self) -> BorrowedFd<'_> {
        self.bell.1.as_fd()
    }

    pub fn count_open(&self, node: Node) -> usize {
        let workers = self.workers.iter();
        workers.filter(|it| it.node == node && it.is_busy).count()
    }

    pub fn fresh_key(&mut self) -> Key {
        self.keys.push(Vec::new());
        Key(self.keys.len() - 1)
    }

    /// Begins a call, and returns its number with its event. Returns `None` if the node has no idle
    /// worker.
    pub fn begin(&mut self, node: Node, call: Call, key: Key) -> Option<(u64, EpisodeEvent)> {
        let index = self.choose_worker(node)?;
        let invocation = self.choose_operation(index, call, key);
        let is_on_stream = self.run.workload().is_on_lasting_stream(index, &invocation);
        let place = usize::from(is_on_stream);
        self.calls += 1;
        let (call, says) = (self.calls, describe(&invocation));

        let worker = &mut self.workers[index];
        worker.is_busy = true;
        worker.last_call = call;
        let client = worker.clients[place].take();
        let client = client.unwrap_or_else(|| self.run.client(index));

        let (run, ended) = (Arc::clone(&self.run), Arc::clone(&self.ended));
        let ringer = Arc::clone(&self.bell.0);
        self.tasks.spawn(Box::pin(async move {
            let result = workers::invoke(run, index, client, invocation).await;
            ended.lock().push(EndedCall {
                call,
                worker: index,
                place,
                result,
            });
            Ok((&*ringer).write_all(&[0])?)
        }) as BoxFuture<'static, _>);

        let node = lane(node);
        Some((call, EpisodeEvent::Call { call, node, says }))
    }

    /// Returns an idle worker of a node. Those of a register are all alike, so the one whose client
    /// is most likely connected comes first. In other workloads they have roles, and take turns.
    fn choose_worker(&self, node: Node) -> Option<usize> {
        let workers = self.workers.iter().enumerate();
        let idle = workers.filter(|(_, it)| it.node == node && !it.is_busy);
        let (index, _) = if self.run.entry.is_register() {
            idle.max_by_key(|(_, worker)| worker.last_call)?
        } else {
            idle.min_by_key(|(_, worker)| worker.last_call)?
        };
        Some(index)
    }

    fn choose_operation(&mut self, worker: usize, call: Call, key: Key) -> Invocation {
        let (entry, mut workload) = (self.run.entry, self.run.workload());
        let keys = &mut self.keys[key.0];
        if let Some(registers) = workload.as_registers() {
            if keys.is_empty() {
                keys.push(Value::Int(registers.fresh_key()));
            }
            let Value::Int(key) = keys[0] else {
                unreachable!("the keys of registers are numbers")
            };
            return match call {
                Call::Read => registers.read(key),
                Call::Write => registers.write(key),
                Call::Swap => registers.swap(key),
            };
        }

        if call == Call::Read && entry.can_be_read_back() && !keys.is_empty() {
            keys.rotate_right(1);
            let mut reads = workload.final_reads().into_iter();
            if let Some(read) = reads.find(|read| entry.keys_of(read).contains(&keys[0])) {
                return read;
            }
        }
        let invocation = workload.next(worker);
        if entry.is_write(&invocation) {
            keys.extend(entry.keys_of(&invocation));
        }
        invocation
    }

    /// Returns the calls that have ended, each with its outcome and its event.
    pub fn take_ended(&mut self) -> anyhow::Result<Vec<(u64, Outcome, EpisodeEvent)>> {
        let ended = std::mem::take(&mut *self.ended.lock());
        if !ended.is_empty() {
            let mut rings = vec![0; ended.len()];
            recv(self.bell.1.as_raw_fd(), &mut rings, MsgFlags::MSG_DONTWAIT)?;
        }
        while let Some(finished) = self.tasks.try_join_next() {
            finished??;
        }

        let mut outcomes = Vec::new();
        for EndedCall {
            call,
            worker,
            place,
            result,
        } in ended
        {
            let (client, completion) = result?;
            let worker = &mut self.workers[worker];
            worker.is_busy = false;
            // After an unknown outcome, the client's operation may still be running.
            let has_lost_node = std::mem::take(&mut worker.has_lost_node);
            if !has_lost_node && !matches!(completion, Completion::Info(_)) {
                worker.clients[place] = Some(client);
            }

            let (outcome, kind, says) = match completion {
                Completion::Ok(value) => (Outcome::Ok, "ok", shorten(&value.to_string())),
                Completion::Refused(why) => (Outcome::Refused, "fail", shorten(&why)),
                Completion::Fail(why) => (Outcome::Failed, "fail", shorten(&why)),
                Completion::Info(why) => (Outcome::Unknown, "info", shorten(&why)),
            };
            let kind = kind.to_owned();
            outcomes.push((call, outcome, EpisodeEvent::Outcome { call, kind, says }));
        }
        Ok(outcomes)
    }

    /// Closes the clients of a node that has crashed. Each would otherwise spend its next call on
    /// finding out.
    pub fn close_at(&mut self, node: Node) {
        for worker in self.workers.iter_mut().filter(|it| it.node == node) {
            // A lasting stream is meant to outlive faults.
            worker.clients[0] = None;
            worker.has_lost_node = worker.is_busy;
        }
    }

    /// Waits until the open calls have ended.
    pub async fn join(mut self) -> anyhow::Result<()> {
        workers::join_all(&mut self.tasks).await?;
        self.take_ended().map(drop)
    }
}

fn describe(Invocation { f, key, value }: &Invocation) -> String {
    let arguments = [key, value].into_iter().filter(|it| **it != Value::Null);
    let mut words = vec![f.clone()];
    words.extend(arguments.map(Value::to_string));
    shorten(&words.join(" "))
}

fn shorten(text: &str) -> String {
    // A secret that is cut in two would no longer be recognised.
    let text = tribunal_adapter::secrets::mask(text);
    text.chars().take(SHOWN_MAX).collect()
}
