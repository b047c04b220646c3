//! The operations that a user's client program generates. A *visit* is a short sequence of
//! operations of one client on one key, in which each operation may depend on the earlier
//! responses.
//!
//! The user's program only says which operations to perform. Tribunal chooses the key, sends each
//! operation to the system, and passes the response back:
//!
//! ```text
//! Tribunal (`Request`)                     the program (`VisitLine`)
//! Visit: number 7, a seed, the name c4     Invoke: read
//! Resume: number 7, the response 3         Invoke: cas [3, 4]
//! Resume: number 7, the response true      End
//! ```
//!
//! `Leave` ends a visit early. `Clients` is the connection to the program, and `Visits` is the
//! workload on top of it.
//!
//! The number of a visit only identifies it in these requests, and depends on timing. Its seed and
//! its name depend only on the run's seed, its worker, and how many visits that worker has begun.
//! So the same seed generates the same visits.
//!
//! A *change* is an operation that is not a read. A *mistake* is an error of the user's program.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_adapter::{Completion, Invocation};
use tribunal_checker::model::{Access, ModelOperation};
use tribunal_histories::Value;

use super::OwnPrograms;
use super::program::ModelProgram;
use super::protocol::{Request, VisitLine};
use crate::keys::KeyPool;
use crate::{LoadParams, Workload, op};

/// The number of changes with an unknown outcome at which a key is replaced, and its visits end.
/// Each such change multiplies the work of checking the key.
const UNKNOWN_MAX: usize = 4;

/// The number of consecutive visits without an operation after which a client is taken to have
/// none.
const EMPTY_VISITS_MAX: usize = 1_000;

/// The number of visits, and of operations in each, that `find_operation` tries.
const FIND_TRIES: usize = 10;

/// The upper bound of a visit's seed. Every language can read a number below it from JSON.
const SEED_LIMIT: u64 = 1 << 53;

/// The number of the first random stream for seeds. These streams come after those of all workers.
const FIRST_SEED_STREAM: u64 = 1 << 32;

/// The program that has the clients.
pub struct Clients {
    program: ModelProgram,
    /// Held during a request, so that no second process starts. Only one process knows the visits.
    turn: Mutex<()>,
    /// The number of the next visit.
    next_visit: AtomicU64,
    /// The program's first mistake.
    failure: OnceLock<String>,
}

impl Clients {
    pub fn new(program: ModelProgram) -> Clients {
        Clients {
            program,
            turn: Mutex::default(),
            next_visit: AtomicU64::new(1),
            failure: OnceLock::new(),
        }
    }

    pub fn start(&self) -> Result<(), String> {
        if !self.program.describe()?.has_client {
            let why = "has no client, which generates the operations; pass one, as in `serve(Model, client)`";
            return Err(self.program.mistake(why));
        }
        Ok(())
    }

    pub fn program(&self) -> &ModelProgram {
        &self.program
    }

    pub fn operations(&self) -> &[ModelOperation] {
        let description = self.program.describe();
        description.map_or(&[], |it| &it.interface.operations)
    }

    pub fn failure(&self) -> Option<String> {
        self.failure.get().cloned()
    }

    fn fail(&self, why: String) {
        self.failure.get_or_init(|| why);
    }

    /// Sends a request to the program. After a mistake, every visit ends at once.
    fn request(&self, request: &Request<'_>) -> VisitLine {
        let _turn = self.turn.lock();
        if self.failure.get().is_some() {
            return VisitLine::End;
        }

        match self.program.request(request) {
            Ok(VisitLine::Error(error)) => self.fail(format!("{error}\n  in a visit of a client")),
            Ok(line) => return line,
            Err(why) => self.fail(why),
        }
        VisitLine::End
    }
}

/// The workload whose operations come from the visits of a user's clients.
pub struct Visits {
    /// The user's programs, which include the model with its list of operations.
    programs: &'static OwnPrograms,
    clients: &'static Clients,
    /// The few keys that are in use at a time. The pool replaces each after a while.
    keys: KeyPool,
    /// A lane for each worker, and a last lane for the harness's own operations.
    lanes: Vec<Lane>,
    /// The maximum number of operations in a visit. A longer visit is ended, so that its worker
    /// moves on to new keys.
    operations_max: u64,
    /// For each key, the number of its changes whose outcome is unknown.
    unknown_changes: BTreeMap<i64, usize>,
    /// The keys that were replaced because of their unknown outcomes.
    abandoned: BTreeSet<i64>,
    /// The reads that need no argument, except the eventual reads, which are sent only after the
    /// heal.
    plain_reads: Vec<String>,
    /// The reads that clients have generated, with their keys and arguments. Only recorded if there
    /// are no `plain_reads`, and then repeated as the final reads.
    generated_reads: BTreeSet<(i64, String, Value)>,
    /// The operation that tests whether a node serves.
    probe: Invocation,
}

/// The random streams and the current visit of one worker.
struct Lane {
    key_stream: ChaCha8Rng,
    seed_stream: ChaCha8Rng,
    /// The number of visits that the lane has begun.
    begun: u64,
    visit: Option<Visit>,
}

struct Visit {
    number: u64,
    key: i64,
    /// The number of operations so far, including `last`.
    operations: u64,
    last: Invocation,
    /// True if the last operation has not ended yet.
    is_open: bool,
    /// The response to the last operation. Nil until that has succeeded.
    answer: Value,
}

impl Visits {
    pub fn new(
        programs: &'static OwnPrograms,
        clients: &'static Clients,
        params: LoadParams,
    ) -> Visits {
        let lane = |number: u64| Lane {
            key_stream: params.stream(1 + number),
            seed_stream: params.stream(FIRST_SEED_STREAM + number),
            begun: 0,
            visit: None,
        };
        let is_plain_read = |it: &&ModelOperation| {
            matches!(it.access, Access::Read | Access::StaleRead) && it.parameters.is_empty()
        };
        let plain_reads = programs.operations().iter().filter(is_plain_read);

        let keys = KeyPool::new(&params);
        let probe_key = keys.probe_key();
        let mut visits = Visits {
            programs,
            clients,
            keys,
            lanes: (0..=params.workers as u64).map(lane).collect(),
            operations_max: params.operations_per_key,
            unknown_changes: BTreeMap::new(),
            abandoned: BTreeSet::new(),
            plain_reads: plain_reads.map(|it| it.name.clone()).collect(),
            generated_reads: BTreeSet::new(),
            probe: op("read", probe_key, Value::Null),
        };

        // Prefer a read as the probe, and otherwise take any operation. The key of the probe is
        // never checked, so a change does no harm there.
        let read = visits.plain_read(probe_key);
        if let Some(probe) = read.or_else(|| visits.find_operation(probe_key, |_| true)) {
            visits.probe = probe;
        }
        visits
    }

    fn plain_read(&self, key: i64) -> Option<Invocation> {
        Some(op(self.plain_reads.first()?, key, Value::Null))
    }

    /// Begins a lane's next visit, and skips visits without an operation. `None` after a mistake of
    /// the clients.
    fn begin(&mut self, lane: usize, key: i64) -> Option<Visit> {
        for _ in 0..EMPTY_VISITS_MAX {
            // The name is unique across lanes, and does not depend on their timing.
            let name = format!(
                "c{}",
                self.lanes[lane].begun * self.lanes.len() as u64 + lane as u64
            );
            self.lanes[lane].begun += 1;
            let seed = self.lanes[lane].seed_stream.random_range(0..SEED_LIMIT);

            let number = self.clients.next_visit.fetch_add(1, Relaxed);
            let visit = number;
            if let Some(first) = self.ask_for_operation(&Request::Visit { visit, seed, name }, key)
            {
                return Some(Visit {
                    number,
                    key,
                    operations: 1,
                    last: first,
                    is_open: true,
                    answer: Value::Null,
                });
            }
        }

        let why = format!("has a client that generated no operation in {EMPTY_VISITS_MAX} visits");
        self.clients.fail(self.clients.program.mistake(&why));
        None
    }

    /// Passes the last response to a visit, and gets its next operation. `None` if the visit is
    /// over.
    fn resume(&mut self, mut visit: Visit) -> Option<Visit> {
        if visit.operations >= self.operations_max || self.abandoned.contains(&visit.key) {
            self.leave(&visit);
            return None;
        }

        let request = Request::Resume {
            visit: visit.number,
            answer: std::mem::take(&mut visit.answer),
        };
        visit.last = self.ask_for_operation(&request, visit.key)?;
        visit.is_open = true;
        visit.operations += 1;
        Some(visit)
    }

    /// Replaces a key that has too many changes with an unknown outcome.
    ///
    /// Such an outcome shows only after a timeout, and many more changes begin until then. So once
    /// the key has one unknown outcome, its open changes count as if they were unknown too.
    fn abandon_if_uncertain(&mut self, key: i64) {
        let Some(&unknown) = self.unknown_changes.get(&key) else {
            return;
        };
        let visits = self.lanes.iter().flat_map(|lane| &lane.visit);
        let open = visits.filter(|visit| visit.key == key && visit.is_open);
        let changes = open.filter(|visit| !self.programs.access(&visit.last.f).is_read());

        if unknown + changes.count() >= UNKNOWN_MAX && self.abandoned.insert(key) {
            // The pool sometimes returns to a key that `retire` has replaced. After `abandon`, it
            // never does.
            self.keys.abandon(key);
        }
    }

    /// Tells the program to end a visit early.
    fn leave(&self, visit: &Visit) {
        let visit = visit.number;
        self.clients.request(&Request::Leave { visit });
    }

    /// Sends a request to the program, and returns the operation in its reply, on `key`. Returns
    /// `None` if the visit is over, or if the operation is a mistake.
    fn ask_for_operation(&self, request: &Request<'_>, key: i64) -> Option<Invocation> {
        let VisitLine::Invoke { f, value, place } = self.clients.request(request) else {
            return None;
        };
        if self
            .programs
            .model()
            .is_some_and(|model| model.operation(&f).is_none())
        {
            self.clients
                .fail(unknown_operation(&f, place, self.programs.operations()));
            return None;
        }
        if self.programs.access(&f) == Access::Eventually {
            self.clients.fail(early_eventual_read(&f, place));
            return None;
        }
        Some(op(&f, key, value))
    }

    /// Finds a single operation that `fits`, for the harness's own use. This steps through visits
    /// in the last lane without performing their operations, so they get only nil responses.
    fn find_operation(
        &mut self,
        key: i64,
        fits: impl Fn(&Invocation) -> bool,
    ) -> Option<Invocation> {
        for _ in 0..FIND_TRIES {
            let mut next = Some(self.begin(self.lanes.len() - 1, key)?);
            while let Some(visit) = next {
                if fits(&visit.last) {
                    self.leave(&visit);
                    return Some(visit.last);
                }
                if visit.operations == FIND_TRIES as u64 {
                    self.leave(&visit);
                    break;
                }
                next = self.resume(visit);
            }
        }
        None
    }
}

impl Workload for Visits {
    fn next(&mut self, worker: usize) -> Invocation {
        let visit = self.lanes[worker].visit.take();
        let mut visit = visit.and_then(|visit| self.resume(visit));
        if let Some(visit) = &visit {
            // Count the operation in the pool. The visit stays with its key, even if the pool has
            // just replaced it.
            self.keys.reuse(visit.key);
        } else {
            // `draw_to_read` sometimes chooses a key that has been replaced, so visits return to
            // old keys too.
            let key = self.keys.draw_to_read(&mut self.lanes[worker].key_stream);
            visit = self.begin(worker, key);
        }

        // The clients have made a mistake, which the run is about to notice. Send a probe until
        // then.
        let Some(visit) = visit else {
            return self.probe();
        };
        let next = visit.last.clone();
        if self.plain_reads.is_empty() && self.programs.access(&next.f).is_read() {
            self.generated_reads
                .insert((visit.key, next.f.clone(), next.value.clone()));
        }
        let key = visit.key;
        self.lanes[worker].visit = Some(visit);
        self.abandon_if_uncertain(key);
        next
    }

    fn observe(&mut self, worker: usize, invocation: &Invocation, completion: &Completion) {
        // Ignore a late response to an operation that its visit has given up.
        let visit = self.lanes[worker].visit.as_mut();
        if let Some(visit) = visit.filter(|visit| visit.last == *invocation) {
            visit.is_open = false;
            if let Completion::Ok(answer) = completion {
                visit.answer = answer.clone();
            }
        }

        if let (Completion::Info(_), Value::Int(key)) = (completion, &invocation.key)
            && !self.programs.access(&invocation.f).is_read()
        {
            *self.unknown_changes.entry(*key).or_default() += 1;
            self.abandon_if_uncertain(*key);
        }
    }

    /// Ends the visits of the workers from the number `first` on, and replaces their keys. An
    /// unfinished visit may hold something, such as a lock, that only it would give back.
    fn dismiss_workers(&mut self, first: usize) {
        for lane in first..self.lanes.len() {
            if let Some(visit) = self.lanes[lane].visit.take() {
                self.leave(&visit);
                self.keys.retire(visit.key);
            }
        }
    }

    fn write_to_fresh_key(&mut self) -> Option<[Invocation; 2]> {
        // The change must be followed by a read of the key, and only a read without arguments can
        // be built here.
        self.plain_reads.first()?;
        let (key, programs) = (self.keys.allocate(), self.programs);
        let change = self.find_operation(key, |it| !programs.access(&it.f).is_read())?;
        Some([change, self.plain_read(key)?])
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let mut reads = Vec::new();
        for key in self.keys.used() {
            reads.extend(self.plain_reads.iter().map(|f| op(f, key, Value::Null)));
        }
        let generated = self.generated_reads.iter();
        reads.extend(generated.map(|(key, f, value)| op(f, *key, value.clone())));
        reads
    }

    fn eventual_reads(&self) -> Vec<Invocation> {
        let operations = self.programs.operations().iter();
        let eventual = operations.filter(|it| it.access == Access::Eventually);

        let mut reads = Vec::new();
        for operation in eventual {
            let keys = self.keys.used();
            reads.extend(keys.map(|key| op(&operation.name, key, Value::Null)));
        }
        reads
    }

    fn probe(&self) -> Invocation {
        self.probe.clone()
    }
}

/// Ends all open visits. The program outlives a run, and would otherwise keep them.
impl Drop for Visits {
    fn drop(&mut self) {
        for visit in self.lanes.iter().flat_map(|lane| &lane.visit) {
            self.leave(visit);
        }
    }
}

fn early_eventual_read(f: &str, place: Option<String>) -> String {
    let place = place.map_or(String::new(), |place| format!("{place}: "));
    format!(
        "{place}the client asks for `{f}`, which the model marks `eventually`; Tribunal sends it \
         after the heal, so leave it out of the client"
    )
}

fn unknown_operation(f: &str, place: Option<String>, operations: &[ModelOperation]) -> String {
    let names: Vec<&str> = operations.iter().map(|it| it.name.as_str()).collect();
    let hint = match did_you_mean(f, &names) {
        Some(meant) => format!("did you mean `{meant}`?"),
        None => format!("it has {}", names.join(", ")),
    };
    let place = place.map_or(String::new(), |place| format!("{place}: "));
    format!("{place}the client asks for `{f}`, which the model does not have; {hint}")
}
