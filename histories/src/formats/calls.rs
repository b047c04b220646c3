//! Turns operations whose start and end times are known into events. [`order`] decides their order.

use super::fields::{OpRecord, is_transaction};
use super::order::{self, Evidence, SessionMap};
use super::times::event_time;
use crate::objects::is_query;
use crate::packed::EventParts;
use crate::{History, Kind, Process, Value};

/// The facts that decide the positions of an operation's events.
#[derive(Clone, Copy)]
pub(super) struct CallSpan {
    pub(super) begin: u64,
    pub(super) end: Option<u64>,
    pub(super) client: Option<u64>,
    pub(super) outcome: Kind,
    /// True if the call follows the previous call of its client, although their times do not prove
    /// that. The client then takes a *turn*: it ends one call and begins the next in the same tick
    /// of the clock. [`order::order_calls`] sets this.
    pub(super) takes_turn: bool,
    /// The position of that turn among the turns in the same tick of the clock.
    pub(super) turn_rank: u16,
    /// The position of the operation in its file.
    pub(super) place: u32,
}

impl CallSpan {
    pub(super) fn new(call: &OpRecord, place: u32) -> CallSpan {
        CallSpan {
            begin: event_time(call.begin),
            end: call.end.map(|_| event_time(call.end)),
            client: call.client_number(),
            outcome: call.kind.unwrap_or(Kind::Ok),
            takes_turn: false,
            turn_rank: 0,
            place,
        }
    }

    /// Returns a call that has begun, and whose outcome is unknown so far.
    pub(super) fn without_end(begin: u64, client: Option<u64>, place: u32) -> CallSpan {
        CallSpan {
            begin,
            end: None,
            client,
            outcome: Kind::Info,
            takes_turn: false,
            turn_rank: 0,
            place,
        }
    }

    pub(super) fn of_all(calls: &[OpRecord]) -> Vec<CallSpan> {
        Vec::from_iter(
            calls
                .iter()
                .zip(0..)
                .map(|(call, place)| CallSpan::new(call, place)),
        )
    }

    pub(super) fn is_open(&self) -> bool {
        self.outcome == Kind::Info || self.end.is_none()
    }

    pub(super) fn time_of(&self, kind: Kind) -> u64 {
        match kind {
            Kind::Invoke => self.begin,
            _ => self.end.unwrap_or(self.begin),
        }
    }

    /// Returns the call's process. Only valid after [`order::order_calls`].
    pub(super) fn process(&self) -> u64 {
        self.client.expect("every call has a process by now")
    }
}

/// Adds the events of operations. `evidence` is what is known about their order apart from their
/// times. A client may need several processes, and the result maps each extra process to its
/// client.
pub(super) fn add_operations(
    history: &mut History,
    calls: Vec<OpRecord>,
    evidence: &Evidence,
) -> SessionMap {
    let mut spans = CallSpan::of_all(&calls);
    let sessions = order::order_calls(&mut spans, evidence, history);

    for (place, kind) in order::order_events(&spans) {
        let span = &spans[place as usize];
        let call = &calls[span.place as usize];
        let index = history.events.len() as u64;
        let process = Process::Client(span.process());
        let mut event = with_event(call, kind, |parts| parts.to_event(index, process));
        event.time = span.time_of(kind);
        history.push(event, call.source_of(kind));
        if kind == Kind::Invoke && call.extras().is_final {
            history.mark_final(history.events.len() - 1);
        }
    }
    sessions
}

/// Passes the invocation or the completion of a call to `take`.
pub(super) fn with_event<T>(
    call: &OpRecord,
    kind: Kind,
    take: impl FnOnce(&EventParts<'_>) -> T,
) -> T {
    let (time, value) = match kind {
        Kind::Invoke => (
            call.begin,
            &argument_of(&call.f, call.value.as_ref().unwrap_or(&Value::Null)),
        ),
        _ => (
            call.end.or(call.begin),
            call.answer.as_ref().unwrap_or(&Value::Null),
        ),
    };
    let has_error = matches!(kind, Kind::Fail | Kind::Info);
    take(&EventParts {
        time: event_time(time),
        kind,
        f: &call.f,
        key: call.key.as_ref(),
        value,
        node: call.extras().node.as_deref(),
        error: call.extras().error.as_deref().filter(|_| has_error),
    })
}

/// Derives an operation's argument from its result, by removing the values that it read.
pub(super) fn argument_of(f: &str, result: &Value) -> Value {
    let is_read = |name: &Value| matches!(name, Value::Text(name) if name == "r" || name == "read");
    // A micro-operation is one step of a transaction, such as `["r", key, value]`.
    let invoked = |micro: &Value| match micro {
        Value::List(parts) if parts.first().is_some_and(is_read) => {
            Value::List(parts.iter().take(2).cloned().chain([Value::Null]).collect())
        }
        other => other.clone(),
    };
    match result {
        Value::List(micros) if is_transaction(result) => {
            Value::List(micros.iter().map(invoked).collect())
        }
        _ if is_query(f) => Value::Null,
        other => other.clone(),
    }
}
