//! The services of Maelstrom: stores that every node can call, and that never fail.

use std::collections::{BTreeMap, HashMap, VecDeque};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};

use super::Message;

pub(super) const NAMES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// The number of replicas of `lww-kv`.
const COPIES: usize = 2;

/// The number of recent states of `seq-kv` that a request can see, as in Maelstrom.
const STATES: usize = 32;

type KvState = BTreeMap<String, Json>;

#[derive(Default)]
pub(super) struct KvServices {
    linear: KvState,
    /// The recent states of `seq-kv`, oldest first.
    states: VecDeque<KvState>,
    /// The number of all changes to `seq-kv`, which is also the number of its latest state.
    changes: usize,
    /// The number of the latest state of `seq-kv` that each node has seen.
    seen: HashMap<String, usize>,
    /// The Lamport clock of each copy of `lww-kv`.
    clocks: [u64; COPIES],
    /// The values in each copy of `lww-kv`, each with the time of its write.
    copies: [BTreeMap<String, (u64, Json)>; COPIES],
    /// The next timestamp of `lin-tso`.
    time: u64,
    draws: u64,
}

/// Maelstrom's error code, and its text.
type KvError = (u32, &'static str);

type KvResult = Result<Json, KvError>;

impl KvServices {
    pub(super) fn new() -> Self {
        KvServices {
            states: VecDeque::from([KvState::new()]),
            ..KvServices::default()
        }
    }

    pub(super) fn answer(&mut self, request: &Message) -> Json {
        let error = |(code, text)| json!({ "type": "error", "code": code, "text": text });
        self.perform(request).unwrap_or_else(error)
    }

    fn perform(&mut self, request: &Message) -> KvResult {
        match &*request.dest {
            "lin-tso" => {
                self.time += 1;
                Ok(json!({ "type": "ts_ok", "ts": self.time - 1 }))
            }
            "lin-kv" => {
                let key = key_of(request);
                let (answer, value) = apply(self.linear.get(&key), request)?;
                self.linear.extend(value.map(|value| (key, value)));
                Ok(answer)
            }
            "seq-kv" => self.sequential(request),
            _ => self.last_write_wins(request),
        }
    }

    /// Returns a pseudo-random number less than `below`.
    fn draw(&mut self, below: usize) -> usize {
        self.draws += 1;
        ChaCha8Rng::seed_from_u64(self.draws).random_range(0..below)
    }

    /// Serves `seq-kv`. A request that changes nothing may see an old state, but none older than
    /// the last state that its node has seen. Any other request sees the latest state.
    fn sequential(&mut self, request: &Message) -> KvResult {
        let last = self.changes;
        let oldest = last + 1 - self.states.len();
        let seen = self.seen.get(&request.src).copied().unwrap_or_default();
        let seen = seen.max(oldest);
        let index = seen + self.draw(last - seen + 1);
        let key = key_of(request);
        let now = self.states[index - oldest].get(&key);
        let answer = apply(now, request);
        let changes = |(_, value): &(Json, Option<Json>)| value.is_some() && value.as_ref() != now;
        if !answer.as_ref().is_ok_and(changes) {
            self.seen.insert(request.src.clone(), index);
            return answer.map(|(answer, _)| answer);
        }
        // The request would change the old state, so apply it to the latest state instead.
        let latest = &self.states[last - oldest];
        let answer = apply(latest.get(&key), request);
        let mut state = latest.clone();
        if let Ok((_, Some(value))) = &answer {
            state.insert(key, value.clone());
        }
        // Add a state even if the request has failed on the latest one. The new state is then a
        // copy.
        self.changes += 1;
        self.states.push_back(state);
        if self.states.len() > STATES {
            self.states.pop_front();
        }
        self.seen.insert(request.src.clone(), self.changes);
        answer.map(|(answer, _)| answer)
    }

    /// Serves `lww-kv` from a random copy. Copies exchange values now and then. The write with the
    /// higher timestamp wins, which need not be the later write.
    fn last_write_wins(&mut self, request: &Message) -> KvResult {
        // Merge the copy `other` into `one`, and then serve the request from the copy `at`.
        let [one, other, at] = [(); 3].map(|()| self.draw(COPIES));
        self.clocks[one] = self.clocks[one].max(self.clocks[other]);
        for (key, value) in self.copies[other].clone() {
            let known = self.copies[one].entry(key).or_insert_with(|| value.clone());
            if known.0 < value.0 {
                *known = value;
            }
        }
        let (copy, key) = (&mut self.copies[at], key_of(request));
        let (answer, value) = apply(copy.get(&key).map(|(_, value)| value), request)?;
        self.clocks[at] += u64::from(value.is_some());
        copy.extend(value.map(|value| (key, (self.clocks[at], value))));
        Ok(answer)
    }
}

fn key_of(request: &Message) -> String {
    request.body.get("key").unwrap_or(&Json::Null).to_string()
}

/// Applies a read, write or cas to a key whose value is `now`. Returns the response and the new
/// value, if any.
fn apply(now: Option<&Json>, request: &Message) -> Result<(Json, Option<Json>), KvError> {
    let field = |name: &str| request.body.get(name).cloned().unwrap_or_default();
    match field("type").as_str().unwrap_or_default() {
        "read" => match now {
            Some(value) => Ok((json!({ "type": "read_ok", "value": value }), None)),
            None => Err((20, "key does not exist")),
        },
        "write" => Ok((json!({ "type": "write_ok" }), Some(field("value")))),
        "cas" => {
            // Only `lin-kv` and `seq-kv` support `create_if_not_exists`.
            let creates = field("create_if_not_exists") == true && request.dest != "lww-kv";
            match now {
                None if !creates => Err((20, "key does not exist")),
                Some(now) if *now != field("from") => Err((22, "the current value is not `from`")),
                _ => Ok((json!({ "type": "cas_ok" }), Some(field("to")))),
            }
        }
        _ => Err((10, "this service has read, write and cas")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_never_sees_the_sequential_store_go_back() {
        let mut services = KvServices::new();
        let mut ask = |node: &str, body| services.perform(&Message::new(node, "seq-kv", body));
        let (mut last, mut was_old) = (0, false);
        for value in 1..200 {
            ask("n1", json!({ "type": "write", "key": 0, "value": value })).unwrap();
            let read = ask("n2", json!({ "type": "read", "key": 0 }));
            let seen = read.map_or(0, |answer| answer["value"].as_u64().unwrap());
            assert!((last..=value).contains(&seen) && seen + STATES as u64 > value);
            was_old |= seen < value;
            last = seen;
        }
        assert!(was_old);
        let own = ask("n1", json!({ "type": "read", "key": 0 })).unwrap();
        assert_eq!(own["value"], 199);
    }

    #[test]
    fn the_later_of_two_writes_loses_now_and_then() {
        let mut services = KvServices::new();
        let mut ask = |body| services.answer(&Message::new("n1", "lww-kv", body));
        let loses = |key: &u32| {
            ask(json!({ "type": "write", "key": key, "value": 1 }));
            ask(json!({ "type": "write", "key": key, "value": 2 }));
            let reads = (0..12).map(|_| ask(json!({ "type": "read", "key": key })));
            reads.reduce(|_, last| last).unwrap()["value"] == 1
        };
        let lost = (0..300).filter(loses).count();
        assert!((20..100).contains(&lost), "{lost}");
    }
}
