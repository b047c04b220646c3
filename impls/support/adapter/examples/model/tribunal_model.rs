//! Runs a model and its clients for Tribunal, which talks to it in lines of JSON.
//!
//! This file is the same for every system. You do not need to change it.

#![allow(dead_code, reason = "few models need everything")]

#[path = "../common/lines.rs"]
mod lines;

use std::collections::HashMap;
use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use lines::{Output, check_exact, has_wide_number, unmark_floats};
pub use lines::{parse_json, to_json};

/// One key, as a single correct copy would behave. Two states are the same if their JSON is, so
/// prefer a `BTreeSet` to a `HashSet`. JSON keeps no aliases, so do not share an `Rc` between two
/// fields. Only a `Value` keeps NaN, the infinities and integers beyond 64 bits.
///
/// A panic ends the check with its file and line.
pub trait Model: Default + Serialize + DeserializeOwned {
    /// All operations.
    const OPERATIONS: &[Operation];

    /// Changes the state, and returns the right answer.
    fn perform(&mut self, call: &mut Call) -> Result<Value, Stop>;
}

/// The description of an operation.
#[derive(Serialize)]
pub struct Operation {
    name: &'static str,
    access: Access,
    parameters: &'static [&'static str],
}

impl Operation {
    /// A read without parameters is also a final read.
    pub const fn new(
        name: &'static str,
        access: Access,
        parameters: &'static [&'static str],
    ) -> Self {
        Operation {
            name,
            access,
            parameters,
        }
    }
}

/// The way in which an operation uses the state.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Access {
    /// It may change the state.
    Change,
    /// It changes nothing.
    Read,
    /// It changes nothing, and an earlier state may answer it.
    StaleRead,
    /// It changes nothing, and has no parameters. Tribunal sends it only after the heal, and repeats
    /// it until it is right or `limits.settle` has passed.
    Eventually,
}

/// Ends an operation or a visit early. Pass it on with `?`.
pub enum Stop {
    /// The model refuses the answer or the choice, or Tribunal has ended the visit.
    Refused,
    /// The model needs the part of the answer with this path.
    NeedsPart(Value),
    /// The model cannot perform the operation.
    Error(String),
}

/// One run of an operation.
pub struct Call<'a> {
    request: &'a Value,
    /// The position of the chosen option and the number of options, for each choice. Those of an
    /// earlier run are repeated.
    choices: Vec<(usize, usize)>,
    chosen: usize,
    is_unordered: bool,
}

impl<'a> Call<'a> {
    /// The name of the operation.
    pub fn name(&self) -> &'a str {
        self.request["f"].as_str().unwrap_or_default()
    }

    /// The value that the client has sent.
    pub fn argument<T: DeserializeOwned>(&self) -> Result<T, Stop> {
        let argument = convert(&self.request["value"]);
        argument.map_err(|error| Stop::Error(format!("its argument does not fit: {error}")))
    }

    /// Returns any one of the options. The operation runs once for each of them.
    pub fn choose<T>(&mut self, options: impl IntoIterator<Item = T>) -> Result<T, Stop> {
        let mut options: Vec<T> = options.into_iter().collect();
        self.require(!options.is_empty())?;
        if self.chosen == self.choices.len() {
            self.choices.push((0, options.len()));
        }

        let (position, _) = self.choices[self.chosen];
        self.chosen += 1;
        Ok(options.swap_remove(position))
    }

    /// Returns the part of the server's answer with this path, such as `json!(["id"])`, or
    /// `json!([])` for all of it. If the outcome is unknown, Tribunal tries possible values. A part
    /// of another type is refused.
    pub fn answered<T: DeserializeOwned>(&self, path: Value) -> Result<T, Stop> {
        let mut parts = self.request["parts"].as_array().into_iter().flatten();
        match parts.find(|part| part["path"] == path) {
            Some(part) => {
                convert(&part["value"]).map_err(|error| refuse_part(&part["value"], &error))
            }
            None => Err(Stop::NeedsPart(path)),
        }
    }

    /// Returns an answer that matches a list of these items in any order.
    pub fn unordered<T: Serialize>(&mut self, items: impl IntoIterator<Item = T>) -> Value {
        self.is_unordered = true;
        items.into_iter().map(|item| json!(item)).collect()
    }

    /// Refuses the answer, or the choice, unless the condition holds.
    pub fn require(&self, condition: bool) -> Result<(), Stop> {
        if condition {
            Ok(())
        } else {
            Err(Stop::Refused)
        }
    }

    /// Moves the last choice that has options left to its next one. False if there is none.
    fn advance(&mut self) -> bool {
        self.chosen = 0;
        self.is_unordered = false;
        while let Some((position, count)) = self.choices.pop() {
            if position + 1 < count {
                self.choices.push((position + 1, count));
                return true;
            }
        }
        false
    }
}

fn convert<T: DeserializeOwned>(value: &Value) -> serde_json::Result<T> {
    match T::deserialize(value) {
        // A wide number is a string in a `Value`, but an `i128` or an `f64` can take its digits.
        Err(_) if has_wide_number(value) => serde_json::from_str(&to_json(value)),
        converted => converted,
    }
}

fn refuse_part(part: &Value, error: &serde_json::Error) -> Stop {
    if error.is_data() || !has_wide_number(part) {
        return Stop::Refused;
    }

    // NaN may be a right answer for an `f64`, so a refusal could be a false alarm.
    Stop::Error(format!(
        "only a `Value` can hold the answer {:.100}",
        to_json(part)
    ))
}

/// One visit of a client to one key. It runs in a thread of its own.
pub struct Visit {
    name: String,
    random: u64,
    replies: Sender<Value>,
    answers: Receiver<Value>,
}

impl Visit {
    /// A name that no other visit of the run has.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// A random number that depends only on the seed of the visit.
    pub fn random_below(&mut self, limit: usize) -> usize {
        // SplitMix64: Steele, Lea and Flood, "Fast Splittable Pseudorandom Number Generators", 2014.
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.random;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % limit as u64) as usize
    }

    /// Performs an operation, and returns its answer; null if there was none.
    pub fn ask(&mut self, f: &str, value: &Value) -> Result<Value, Stop> {
        let invocation = json!({ "type": "invoke", "f": f, "value": value });
        self.replies.send(invocation).map_err(|_| Stop::Refused)?;
        self.answers.recv().map_err(|_| Stop::Refused)
    }
}

/// Draws the operations of one visit.
pub type Client = fn(&mut Visit) -> Result<(), Stop>;

/// The ends of the channels to a visit.
struct OpenVisit {
    replies: Receiver<Value>,
    answers: Sender<Value>,
}

/// Answers Tribunal's requests until there are no more. From here on, `println!` writes to
/// standard error.
pub fn serve<M: Model>(client: Client) -> io::Result<()> {
    let mut visits: HashMap<u64, OpenVisit> = HashMap::new();
    let output = Output::take()?;

    for line in io::stdin().lines() {
        let mut request = parse_json(line?)?;
        if let Some(state) = request.get_mut("state") {
            // The model wrote these floats itself, so they are exact at any size.
            unmark_floats(state, f64::INFINITY);
        }

        let number = request["visit"].as_u64().unwrap_or_default();
        let reply = match request["type"].as_str() {
            Some("hello") => hello::<M>(),
            Some("step") => step::<M>(&request)?,
            Some("visit") => next_reply(number, begin_visit(client, &request), &mut visits),
            Some("resume") => {
                let visit = visits.remove(&number).ok_or(io::ErrorKind::NotFound)?;
                // The visit waits for this answer.
                let _ = visit.answers.send(request["answer"].clone());
                next_reply(number, visit, &mut visits)
            }
            _ => {
                visits.remove(&number);
                json!({ "type": "end" })
            }
        };
        output.send(&reply)?;
    }
    Ok(())
}

fn hello<M: Model>() -> Value {
    json!({
        "type": "hello_ok",
        "version": 1,
        "operations": M::OPERATIONS,
        "state": M::default(),
        "client": true,
    })
}

fn step<M: Model>(request: &Value) -> io::Result<Value> {
    let mut call = Call {
        request,
        choices: Vec::new(),
        chosen: 0,
        is_unordered: false,
    };

    let mut outcomes = Vec::new();
    loop {
        let mut state = M::deserialize(&request["state"])?;
        match state.perform(&mut call).and_then(require_exact) {
            Ok(answer) => {
                outcomes.push(
                    json!({ "answer": answer, "unordered": call.is_unordered, "state": state }),
                );
            }
            Err(Stop::Refused) => {}
            Err(Stop::NeedsPart(path)) => return Ok(json!({ "type": "ask", "path": path })),
            Err(Stop::Error(error)) => return Ok(json!({ "type": "error", "error": error })),
        }
        if !call.advance() {
            return Ok(json!({ "type": "step_ok", "outcomes": outcomes }));
        }
    }
}

fn require_exact(answer: Value) -> Result<Value, Stop> {
    check_exact(&answer).map_err(Stop::Error)?;
    Ok(answer)
}

fn begin_visit(client: Client, request: &Value) -> OpenVisit {
    let (reply_sender, replies) = channel();
    let (answers, answer_receiver) = channel();
    let mut visit = Visit {
        name: request["name"].as_str().unwrap_or_default().to_owned(),
        random: request["seed"].as_u64().unwrap_or_default(),
        replies: reply_sender,
        answers: answer_receiver,
    };

    thread::spawn(move || {
        let last = match client(&mut visit) {
            Err(Stop::Error(error)) => json!({ "type": "error", "error": error }),
            _ => json!({ "type": "end" }),
        };
        // Nobody listens if Tribunal has left the visit.
        let _ = visit.replies.send(last);
    });
    OpenVisit { replies, answers }
}

/// Waits for the next operation of a visit, and keeps the visit if it has one.
fn next_reply(number: u64, visit: OpenVisit, visits: &mut HashMap<u64, OpenVisit>) -> Value {
    // The client has panicked, and its message with the file and the line is on standard error.
    let Ok(reply) = visit.replies.recv() else {
        std::process::exit(101);
    };
    if reply["type"] == "invoke" {
        visits.insert(number, visit);
    }
    reply
}
