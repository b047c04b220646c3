//! The model that `ci/tests/languages/models.rs` describes.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::tribunal_model::{Access, Call, Model, Operation, Stop, Visit};

#[derive(Default, Serialize, Deserialize)]
pub struct Store {
    queue: VecDeque<Value>,
    total: i64,
    best: Option<f64>,
    jobs: BTreeMap<i64, String>,
}

#[derive(Deserialize)]
struct Submission {
    owner: String,
    job: String,
}

impl Model for Store {
    const OPERATIONS: &[Operation] = &[
        Operation::new("put", Access::Change, &["job"]),
        Operation::new("take", Access::Change, &[]),
        Operation::new("deposit", Access::Change, &["amount"]),
        Operation::new("bid", Access::Change, &["amount"]),
        Operation::new("submit", Access::Change, &["owner", "job"]),
        Operation::new("claim", Access::Change, &[]),
        Operation::new("shout", Access::Change, &[]),
        Operation::new("rounded", Access::Change, &[]),
        Operation::new("crash", Access::Change, &[]),
        Operation::new("ids", Access::Read, &[]),
        Operation::new("balance", Access::StaleRead, &[]),
        Operation::new("backlog", Access::Eventually, &[]),
    ];

    fn perform(&mut self, call: &mut Call) -> Result<Value, Stop> {
        Ok(match call.name() {
            "put" => {
                self.queue.push_back(call.argument()?);
                json!(true)
            }
            "take" => json!(self.queue.pop_front()),
            "deposit" => {
                self.total += call.argument::<i64>()?;
                json!(self.total)
            }
            "bid" => json!(self.bid(call.argument()?)),
            "submit" => json!({ "id": self.submit(call)? }),
            "claim" => {
                let id = call.choose(self.jobs.keys().copied())?;
                json!(self.jobs.remove(&id))
            }
            "shout" => {
                println!("{{}}");
                Value::Null
            }
            "rounded" => json!(2_f64.powi(53) + 1.0),
            "crash" => panic!("on purpose"),
            "ids" => call.unordered(self.jobs.keys()),
            "balance" => json!(self.total),
            _ => json!(0),
        })
    }
}

impl Store {
    fn bid(&mut self, amount: f64) -> bool {
        let is_best = self.best.is_none_or(|best| amount > best);
        if is_best {
            self.best = Some(amount);
        }
        is_best
    }

    fn submit(&mut self, call: &Call) -> Result<i64, Stop> {
        let Submission { owner, job } = call.argument()?;
        let id = call.answered(json!(["id"]))?;
        call.require(!self.jobs.contains_key(&id))?;
        self.jobs.insert(id, format!("{job} of {owner}"));
        Ok(id)
    }
}

pub fn client(visit: &mut Visit) -> Result<(), Stop> {
    let number = visit.random_below(1_000_000);
    let answer = visit.ask("put", &json!([visit.name(), number]))?;
    visit.ask("put", &answer).map(drop)
}
