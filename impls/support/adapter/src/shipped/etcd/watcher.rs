//! The etcd watches of one client. The client's stream stays open as long as each watch continues
//! right after the last event.
//!
//! Source: etcd.io/docs/v3.4/learning/api, "Watch API".

use std::io::{self, BufRead, BufReader};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value as Json, json};
use tribunal_histories::Value;

use super::gateway::Gateway;
use super::{decode, encode, revision_in};
use crate::shipped::{OpError, no_answer};

/// The time that a watch waits for further events. Later events are left to the next watch.
const EVENT_WAIT: Duration = Duration::from_millis(2);

/// The number of events after which a watch reads no further message.
const EVENTS_ENOUGH: usize = 200;

#[derive(Default)]
pub struct Watcher {
    stream: Option<Stream>,
}

struct Stream {
    key: Value,
    /// The revision from which the stream was opened.
    first: i64,
    /// The revision after the last event.
    next: i64,
    messages: BufReader<TcpStream>,
    /// The beginning of a message whose end has not arrived.
    partial: Vec<u8>,
}

impl Watcher {
    /// Returns the next events, or the oldest revision if `from` has been compacted. Nothing is
    /// left out or sorted, so the checker sees exactly what etcd sent.
    pub fn watch(&mut self, at: &mut Gateway, key: &Value, from: i64) -> Result<Value, OpError> {
        // Reuse the open stream only if this watch continues where the last one ended.
        let kept = self.stream.take();
        let mut stream = match kept.filter(|it| it.key == *key && it.next == from) {
            Some(stream) => stream,
            None => Stream::open(at, key, from)?,
        };

        let mut events = Vec::new();
        while events.len() < EVENTS_ENOUGH {
            let Some(message) = stream.next_message()? else {
                break;
            };
            if let Some(oldest) = revision_in(&message["compact_revision"]) {
                return end_at_compaction(events, stream.first, from, oldest);
            }
            for event in message["events"].as_array().into_iter().flatten() {
                let (revision, value) = read_event(event)?;
                stream.next = revision + 1;
                events.push(Value::List(vec![revision.into(), value]));
            }
        }
        self.stream = Some(stream);
        Ok(Value::List(events))
    }
}

impl Stream {
    fn open(at: &mut Gateway, key: &Value, from: i64) -> Result<Stream, OpError> {
        let body = json!({ "create_request": { "key": encode(key), "start_revision": from } });
        let messages = at.open_stream("watch", &body)?;
        let waits = messages.get_ref().set_read_timeout(Some(EVENT_WAIT));
        waits.map_err(|error| OpError::Failed(error.to_string()))?;
        Ok(Stream {
            key: key.clone(),
            first: from,
            next: from,
            messages,
            partial: Vec::new(),
        })
    }

    /// Reads the next message. Returns `None` if no whole message has arrived.
    fn next_message(&mut self) -> Result<Option<Json>, OpError> {
        use io::ErrorKind::{TimedOut, WouldBlock};
        match self.messages.read_until(b'\n', &mut self.partial) {
            Ok(_) if self.partial.ends_with(b"\n") => {}
            Ok(_) => return Err(OpError::Failed("the stream has ended".to_owned())),
            Err(error) if matches!(error.kind(), TimedOut | WouldBlock) => return Ok(None),
            Err(error) => return Err(OpError::Failed(no_answer(&error))),
        }

        let line = std::mem::take(&mut self.partial);
        let mut message: Json = serde_json::from_slice(&line).unwrap_or_default();
        let result = message.get_mut("result").map(Json::take);
        // A cancellation is an error, unless it reports a compaction.
        let goes_on = |it: &Json| it["canceled"] != true || it["compact_revision"].is_string();
        result.filter(goes_on).map(Some).ok_or_else(|| {
            let text = String::from_utf8_lossy(line.trim_ascii());
            OpError::Failed(format!("etcd ended the stream: {text}"))
        })
    }
}

/// The response of a watch whose stream etcd has cancelled because of a compaction.
fn end_at_compaction(
    events: Vec<Value>,
    first: i64,
    from: i64,
    oldest: i64,
) -> Result<Value, OpError> {
    // Return the events first. The next watch will find the compaction again.
    if !events.is_empty() {
        return Ok(Value::List(events));
    }

    // After a snapshot, some versions compare the compaction with the revision at which the stream
    // began (etcd-io/etcd#15271). No event is lost then, so do not report a compaction. Fail only
    // this watch; the next one opens a new stream.
    if first < oldest && oldest <= from {
        return Err(OpError::Failed(format!(
            "etcd ended the stream at an earlier compaction, to revision {oldest}"
        )));
    }
    Ok(Value::Int(oldest))
}

fn read_event(event: &Json) -> Result<(i64, Value), OpError> {
    let revision = revision_in(&event["kv"]["mod_revision"]);
    let revision =
        revision.ok_or_else(|| OpError::Failed("an event has no revision".to_owned()))?;
    match event["type"].as_str() {
        Some("DELETE") => Ok((revision, Value::Null)),
        _ => Ok((revision, decode(&event["kv"]["value"]))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_compaction_beyond_the_watch_is_its_response() {
        assert_eq!(
            end_at_compaction(Vec::new(), 1, 7, 8).unwrap(),
            Value::Int(8)
        );

        assert_eq!(
            end_at_compaction(Vec::new(), 7, 7, 7).unwrap(),
            Value::Int(7)
        );

        let ended = end_at_compaction(Vec::new(), 1, 7, 7);
        assert!(matches!(ended, Err(OpError::Failed(_))), "{ended:?}");
    }
}
