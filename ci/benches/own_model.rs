//! Measures how long `verify --model` takes for a model in Python:
//! `cargo bench -p tribunal --bench own_model`.
//!
//! The histories are like those of a run: six clients, a new name for every visit, and keys that
//! are replaced. So few steps repeat, and the model is called about once for each operation. The
//! benchmark fails if the shorter history takes more than 10 s, or if ten times the operations take
//! more than twelve times as long.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::Instant;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tribunal_histories::recorder::Invocation;
use tribunal_histories::{Header, Kind, Recorder, Value};

const SIZES: [u64; 2] = [100_000, 1_000_000];
const SHORTER_SECONDS_MAX: f64 = 10.0;
const RATIO_MAX: f64 = 12.0;

const CLIENTS: usize = 6;
const SEATS: usize = 4;
const KEYS_AT_ONCE: u64 = 3;

/// The mean number of operations per key in a run, where many keys are abandoned early.
const OPERATIONS_PER_KEY: u64 = 60;

#[derive(Clone, Copy, Default, PartialEq)]
enum Seat {
    #[default]
    Free,
    Held,
    Sold,
}

#[derive(Default)]
struct Client {
    key: i64,
    seat: usize,
    visit: u64,
    /// The client's next operation; `None` between visits.
    next: Option<&'static str>,
    /// The open operation, with its response once it has taken effect.
    open: Option<(Invocation, Option<Value>)>,
}

struct Service {
    random: ChaCha8Rng,
    recorder: Recorder,
    shows: BTreeMap<i64, [Seat; SEATS]>,
    begun: u64,
}

impl Service {
    /// Moves a client one step: its operation begins, takes effect, or ends.
    fn advance(&mut self, process: u64, client: &mut Client) -> std::io::Result<()> {
        client.open = match client.open.take() {
            None => Some((self.begin(process, client)?, None)),
            Some((invocation, None)) => Some((invocation, Some(self.perform(client)))),
            Some((invocation, Some(answer))) => {
                self.recorder
                    .complete(invocation, Kind::Ok, &answer, None, None)?;
                None
            }
        };
        Ok(())
    }

    fn begin(&mut self, process: u64, client: &mut Client) -> std::io::Result<Invocation> {
        self.begun += 1;
        if client.next.is_none() {
            let first_key = self.begun / (OPERATIONS_PER_KEY * KEYS_AT_ONCE) * KEYS_AT_ONCE;
            client.key = (first_key + self.random.random_range(0..KEYS_AT_ONCE)) as i64;
            client.seat = self.random.random_range(0..SEATS);
            client.visit = self.begun;
        }

        let f = *client.next.get_or_insert("hold");
        let mut argument = Value::Null;
        if f != "free" {
            let seat = ("seat".to_owned(), Value::Int(client.seat as i64));
            let customer = (
                "customer".to_owned(),
                Value::Text(format!("c{}", client.visit)),
            );
            argument = Value::Map([seat, customer].into());
        }
        self.recorder
            .invoke(process, f, Some(&client.key.into()), &argument, None)
    }

    /// Performs the client's operation, chooses its next operation, and returns the response.
    fn perform(&mut self, client: &mut Client) -> Value {
        let seats = self.shows.entry(client.key).or_default();
        let (seat, next) = match client.next.take() {
            Some("hold") if seats[client.seat] != Seat::Free => {
                client.next = Some("free");
                return Value::Bool(false);
            }
            Some("hold") if self.random.random_bool(0.25) => (Seat::Held, "confirm"),
            Some("hold") => (Seat::Held, "cancel"),
            Some("confirm") => (Seat::Sold, "free"),
            Some("cancel") => (Seat::Free, "free"),
            _ => {
                let free = (0..SEATS).filter(|seat| seats[*seat] == Seat::Free);
                return Value::List(free.map(|seat| Value::Int(seat as i64)).collect());
            }
        };

        seats[client.seat] = seat;
        client.next = Some(next);
        Value::Bool(true)
    }
}

fn write_history(path: &Path, operations: u64) -> std::io::Result<()> {
    let mut service = Service {
        random: ChaCha8Rng::seed_from_u64(1),
        recorder: Recorder::create(path, &Header::new("own:booking"))?,
        shows: BTreeMap::new(),
        begun: 0,
    };
    let mut clients: [Client; CLIENTS] = Default::default();
    while service.begun < operations {
        let process = service.random.random_range(0..CLIENTS);
        service.advance(process as u64, &mut clients[process])?;
    }
    Ok(())
}

fn seconds_to_verify(operations: u64) -> std::io::Result<f64> {
    let folder = tempfile::tempdir()?;
    let history = folder.path().join("history.jsonl");
    write_history(&history, operations)?;

    let model = Path::new(env!("CARGO_MANIFEST_DIR")).join("benches/seats.py");
    let mut verify = Command::new(env!("CARGO_BIN_EXE_tribunal"));
    verify.arg("verify").arg(history).arg("--model").arg(model);
    let began = Instant::now();
    let output = verify.stdin(Stdio::null()).output()?;
    assert!(output.status.success(), "{output:?}");
    Ok(began.elapsed().as_secs_f64())
}

fn main() -> std::io::Result<ExitCode> {
    let mut seconds = Vec::new();
    for operations in SIZES {
        let time = seconds_to_verify(operations)?;
        println!("{operations:>9} operations: {time:5.1} s");
        seconds.push(time);
    }

    let ratio = seconds[1] / seconds[0];
    println!("ratio: {ratio:.1} (at most {RATIO_MAX})");
    let is_too_slow = seconds[0] > SHORTER_SECONDS_MAX || ratio > RATIO_MAX;
    Ok(ExitCode::from(u8::from(is_too_slow)))
}
