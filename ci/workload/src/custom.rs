//! The workload for a protocol that a user has written in Rust.
//!
//! The protocol registers its calls in `ClientCalls` (the field `asks`): `change(n)` returns the
//! n-th call that changes its object, and `read()` the call that reads it, if there is one. This
//! workload sends these calls, spread over several keys if the object has keys.
//!
//! Half of the workers (concurrent clients) only read. Writers may hang behind a fault, and must
//! not starve the reads that would show a stale node.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_checker::{Checker, Spec};
use tribunal_histories::Value;
use tribunal_nemesis::netns::is_inside;
use tribunal_own::{ClientCalls, EncodedCall, Registration};
use tribunal_runtime::adapter::Invocation;
use tribunal_search::system::Clients;
use tribunal_systems::registered;

use super::instances::{self, InstanceWorkload};
use super::{Contest, Judge, LoadParams, RunDefaults, WORKLOADS, Workload, WorkloadInfo};

/// The number of calls that are sampled to learn the names of the operations.
const SAMPLED_CALLS: u64 = 64;

/// The number of calls with large values that share a key, and so mostly overwrite each other.
/// These calls are meant to make the protocol's log large. The object should stay small, because a
/// node computes a digest of all of it for each status request.
const LARGE_CALLS_PER_KEY: i64 = 64;

/// Returns the workload of a registered protocol. The workload is never freed. Returns `None` for a
/// protocol with transactions, which the built-in workloads for transactions serve.
pub fn entry(protocol: &Registration) -> Option<&'static WorkloadInfo> {
    let calls = protocol.asks;
    if calls.has_transactions {
        return None;
    }
    static ENTRIES: Mutex<BTreeMap<&str, &WorkloadInfo>> = Mutex::new(BTreeMap::new());
    let mut entries = ENTRIES.lock();
    let entry = entries.entry(protocol.name);
    Some(entry.or_insert_with(|| Box::leak(Box::new(build_info(*protocol)))))
}

/// Prints a note if all operations of a protocol are in one history, which may take too long to check.
pub fn note_single_history(name: &str) {
    let Some(calls) = registered::own_protocol(name).map(|own| own.asks) else {
        return;
    };
    // With `start_instance`, each key is an *instance*: a fresh copy of the protocol, with a
    // history of its own.
    let is_single = !calls.has_keys && calls.start_instance.is_none();
    let needs_search_for_order =
        calls.clients == Clients::Checked && matches!(calls.specification, Spec::Own(_));

    // A run that needs a network namespace starts this program again inside one. Only the first of
    // the two processes prints the note.
    if is_single && needs_search_for_order && !is_inside() {
        eprintln!(
            "note: all operations of {name} are on one object, and checking a long history of it can end \
             without a verdict; `type Object = Keyed<…>` spreads them over many short ones"
        );
    }
}

/// Returns the name of a protocol's workload. It gets the prefix `own-` if a built-in workload has
/// the same name, because a protocol called `counter` need not fit the workload `counter`.
fn workload_name(protocol: &'static str) -> &'static str {
    match WORKLOADS.iter().any(|it| it.name == protocol) {
        true => format!("own-{protocol}").leak(),
        false => protocol,
    }
}

fn build_info(protocol: Registration) -> WorkloadInfo {
    let calls = protocol.asks;
    let changes = (0..SAMPLED_CALLS).map(|number| (calls.change)(number).f);
    let names: BTreeSet<String> = changes.chain((calls.read)().map(|read| read.f)).collect();
    let names: Vec<&'static str> = names.into_iter().map(|name| &*name.leak()).collect();
    WorkloadInfo {
        name: workload_name(protocol.name),
        about: "the operations that this protocol offers",
        operations: names.leak(),
        judge: match calls.clients {
            Clients::Checked => Judge::History(Checker::Order(calls.specification)),
            Clients::Unchecked | Clients::None => Judge::Properties,
        },
        object: super::ObjectKind::Custom(protocol.name),
        defaults: match calls.start_instance {
            Some(_) => instances::DEFAULTS,
            None => RunDefaults::BASE,
        },
        has_instances: calls.start_instance.is_some(),
        make: Box::leak(Box::new(move |params: LoadParams| -> Box<dyn Workload> {
            let of_object = Box::new(CustomWorkload::new(calls, params.clone()));
            match calls.start_instance {
                Some(start) => Box::new(InstanceWorkload::new(of_object, start(), &params)),
                None => of_object,
            }
        })),
        ..super::BASE
    }
}

struct CustomWorkload {
    calls: ClientCalls,
    params: LoadParams,
    streams: Vec<ChaCha8Rng>,
    /// The keys in use, each with the number of operations that it has left.
    keys: Vec<(i64, u64)>,
    next_key: i64,
    /// The number of changes so far, which is also the number of the next.
    changes: u64,
}

impl CustomWorkload {
    fn new(calls: ClientCalls, params: LoadParams) -> Self {
        let mut object = CustomWorkload {
            streams: params.worker_streams(),
            keys: Vec::new(),
            // The key `keys_from` itself is reserved for probes.
            next_key: params.keys_from + 1,
            changes: 0,
            calls,
            params,
        };
        let keys = match calls.has_keys {
            true => object.params.keys.max(1),
            false => 0,
        };
        object.keys = (0..keys).map(|_| object.new_key()).collect();
        object
    }

    /// Returns a new key, with the number of operations that it is to serve.
    fn new_key(&mut self) -> (i64, u64) {
        self.next_key += 1;
        // Every other key expires a fifth sooner, so that the keys are not all replaced at once.
        let most = self.params.operations_per_key.max(1);
        let sooner = most / 5 * (self.next_key.unsigned_abs() % 2);
        (self.next_key - 1, most - sooner)
    }

    /// Chooses the key of a worker's next operation, and counts that use. A key that is used up is
    /// replaced first. Returns null if the protocol has no keys.
    fn draw_key(&mut self, worker: usize) -> Value {
        if self.keys.is_empty() {
            return Value::Null;
        }
        let place = self.streams[worker].random_range(0..self.keys.len());
        let (_, operations_left) = self.keys[place];
        if operations_left == 0 {
            self.keys[place] = self.new_key();
        }
        let (key, left) = &mut self.keys[place];
        *left -= 1;
        Value::Int(*key)
    }
}

fn op_on(call: EncodedCall, key: Value) -> Invocation {
    super::op(&call.f, key, call.value)
}

impl Workload for CustomWorkload {
    fn next(&mut self, worker: usize) -> Invocation {
        let key = self.draw_key(worker);
        // Odd workers only read. Even workers mostly change the object.
        let reads_in_100 = if worker % 2 == 1 { 100 } else { 25 };
        let reads = self.streams[worker].random_range(0..100) < reads_in_100;
        if let Some(read) = (self.calls.read)().filter(|_| reads) {
            return op_on(read, key);
        }
        self.changes += 1;
        op_on((self.calls.change)(self.changes - 1), key)
    }

    fn is_own_read(&self, invocation: &Invocation) -> bool {
        let read = (self.calls.read)();
        read.is_some_and(|read| (&read.f, &read.value) == (&invocation.f, &invocation.value))
    }

    fn write_to_fresh_key(&mut self) -> Option<[Invocation; 2]> {
        let read = (self.calls.read)().filter(|_| self.calls.has_keys)?;
        let (key, _) = self.new_key();
        let calls = [(self.calls.change)(0), read];
        Some(calls.map(|call| op_on(call, Value::Int(key))))
    }

    /// Returns racing changes to a new key, and the read that shows which has won.
    fn contest(&mut self, changes: usize) -> Option<Contest> {
        let read = (self.calls.read)().filter(|_| self.calls.has_keys)?;
        let (key, _) = self.new_key();
        let key = Value::Int(key);

        let numbers = self.changes..self.changes + changes as u64;
        self.changes = numbers.end;
        let calls = numbers.map(self.calls.change);
        Some(Contest {
            changes: calls.map(|call| op_on(call, key.clone())).collect(),
            read: op_on(read, key),
        })
    }

    /// Returns a change that only adds data, under a key that the workload never uses. A soak sends
    /// such *ballast* to test a system with a large state or log. If `value` is a text, the soak
    /// wants a large call. The text then replaces the strings in the protocol's first change, and
    /// [`LARGE_CALLS_PER_KEY`] such calls share a key.
    fn ballast(&self, key: i64, value: Value) -> Option<Invocation> {
        let (call, key) = match value {
            _ if !self.calls.has_keys => return None,
            Value::Text(text) => (
                (self.calls.change_with)(&text)?,
                key - key % LARGE_CALLS_PER_KEY,
            ),
            _ => ((self.calls.change)(0), key),
        };
        Some(op_on(call, Value::Int(key)))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let Some(read) = (self.calls.read)() else {
            return Vec::new();
        };
        if !self.calls.has_keys {
            return vec![op_on(read, Value::Null)];
        }
        let used = self.params.keys_from + 1..self.next_key;
        used.map(|key| op_on(read.clone(), Value::Int(key)))
            .collect()
    }

    /// Returns a read or, if the protocol has none, a change to an unused key.
    fn probe(&self) -> Invocation {
        let probe = (self.calls.read)().unwrap_or_else(|| (self.calls.change)(0));
        let key = match self.calls.has_keys {
            true => Value::Int(self.params.keys_from),
            false => Value::Null,
        };
        op_on(probe, key)
    }
}
