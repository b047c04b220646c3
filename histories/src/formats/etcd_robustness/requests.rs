//! Translates the requests and responses that etcd's robustness tests record in `operations.json`.
//! The parent module calls this for each operation. The result is an operation of Tribunal's model
//! `etcd-robustness`, whose argument and response are maps:
//!
//! | etcd's request | `f` | example of the argument | example of the response |
//! |---|---|---|---|
//! | `range` | `range` | `{key: "a", at: 5}` | `{revision: 7, found: [{key: "a", value: "1"}]}` |
//! | `txn` | `transact` | `{then: [{put: {key: "a", value: "1"}}]}` | `{revision: 8, succeeded: true, results: [{}]}` |
//! | `leaseGrant`, `leaseRevoke` | `grant`, `revoke` | `{lease: 3}` | `{revision: 8}` |
//! | `compact` | `compact` | `{at: 5}` | `{}` |
//!
//! A *revision* is etcd's counter of changes. Every put and delete is part of a `txn`. Older
//! versions of the tests recorded fewer fields, so a field that a response lacks is simply left
//! out.
//!
//! Go writes every field of a struct, with a zero value if it is not set. `nonzero_field` treats
//! such a field as missing, while `Value::field` returns it.

use std::collections::BTreeMap;

use crate::formats::fields::OpRecord;
use crate::formats::source::Position;
use crate::{Kind, Value};

/// etcd's tests record only a hash of a value with this many bytes or more.
const HASHED_LENGTH: usize = 20;

/// The result of parsing. The error describes what was expected.
type Parsed<T> = Result<T, String>;

/// An argument or a response of the model.
pub(super) type Fields = BTreeMap<String, Value>;

/// A request and its response, in the terms of the specification.
pub(super) struct EtcdOperation {
    /// The position in the file.
    pub(super) place: Position,
    pub(super) f: &'static str,
    pub(super) argument: Fields,
    /// The response; `None` if the client got an error.
    pub(super) answer: Option<Fields>,
    pub(super) error: Option<String>,
    /// The time of the invocation. `end` is that of the completion.
    pub(super) call: u64,
    pub(super) end: u64,
}

impl EtcdOperation {
    /// Parses an operation. Returns `None` for a request that neither changes nor shows anything.
    pub(super) fn parse(recorded: &Value, place: Position) -> Parsed<Option<EtcdOperation>> {
        let time = |name: &str| recorded.field(name)?.as_u64();
        let (Some(input), Some(output), Some(call), Some(end)) = (
            recorded.field("Input"),
            recorded.field("Output"),
            time("Call"),
            time("Return"),
        ) else {
            return Err("an operation with ClientId, Input, Call, Output and Return".to_owned());
        };
        if end < call {
            return Err("a Return that is not before its Call".to_owned());
        }

        let Some((f, argument)) = parse_request(input)? else {
            return Ok(None);
        };
        let error = parse_error(output);
        // A failed read shows nothing.
        if error.is_some() && f == "range" {
            return Ok(None);
        }

        let answer = match error {
            Some(_) => None,
            None => Some(parse_response(f, output)?),
        };
        Ok(Some(EtcdOperation {
            place,
            f,
            argument,
            answer,
            error,
            call,
            end,
        }))
    }

    pub(super) fn into_record(self) -> OpRecord {
        let argument = Value::Map(self.argument);
        let (kind, answer) = match self.answer {
            Some(answer) => (Kind::Ok, Value::Map(answer)),
            // As in Jepsen, a completion with an unknown outcome repeats the argument.
            None => (Kind::Info, argument.clone()),
        };
        let mut record = OpRecord {
            place: self.place,
            kind: Some(kind),
            f: self.f.to_owned(),
            value: Some(argument),
            answer: Some(answer),
            begin: Some(self.call.into()),
            end: Some(self.end.into()),
            ..OpRecord::default()
        };
        if self.error.is_some() {
            record.extras_mut().error = self.error;
        }
        record
    }
}

/// Returns the name and the argument of an operation, or `None` if the model ignores it.
fn parse_request(input: &Value) -> Parsed<Option<(&'static str, Fields)>> {
    let part = |name: &str| {
        let part = input.field(name).filter(|part| **part != Value::Null);
        part.ok_or_else(|| format!("a request with `{name}`"))
    };
    Ok(Some(match text_field(input, "Type") {
        "range" => ("range", parse_range(part("Range")?)?),
        "txn" => ("transact", parse_txn(part("Txn")?)?),
        "leaseGrant" => ("grant", parse_lease(part("LeaseGrant")?)?),
        "leaseRevoke" => ("revoke", parse_lease(part("LeaseRevoke")?)?),
        "compact" => {
            let compact = refuse_unknown_options(part("Compact")?, &["Revision"])?;
            (
                "compact",
                to_fields([("at", int_field(compact, "Revision").into())]),
            )
        }
        "defragment" => return Ok(None),
        other => {
            let known = "range, txn, leaseGrant, leaseRevoke, compact or defragment";
            return Err(format!("a request of the type {known}, found `{other}`"));
        }
    }))
}

fn parse_lease(lease: &Value) -> Parsed<Fields> {
    let lease = refuse_unknown_options(lease, &["LeaseID"])?;
    Ok(to_fields([("lease", int_field(lease, "LeaseID").into())]))
}

/// Older files have `Key` and `WithPrefix`, and newer ones `Start` and `End`.
fn parse_range(range: &Value) -> Parsed<Fields> {
    let known = [
        "Type",
        "Start",
        "Key",
        "End",
        "WithPrefix",
        "Limit",
        "KeysOnly",
        "Revision",
    ];
    let range = refuse_unknown_options(range, &known)?;
    let key = nonzero_field(range, "Start").or(nonzero_field(range, "Key"));

    let mut parsed = to_fields([("key", key.and_then(Value::as_text).unwrap_or("").into())]);
    let options = [
        ("End", "end"),
        ("WithPrefix", "prefix"),
        ("Limit", "limit"),
        ("KeysOnly", "keys-only"),
        ("Revision", "at"),
    ];
    for (theirs, ours) in options {
        if let Some(value) = nonzero_field(range, theirs) {
            parsed.insert(ours.to_owned(), value.clone());
        }
    }
    Ok(parsed)
}

fn parse_txn(txn: &Value) -> Parsed<Fields> {
    let txn = refuse_unknown_options(
        txn,
        &["Conditions", "OperationsOnSuccess", "OperationsOnFailure"],
    )?;
    let parts = [
        ("if", parse_each(txn, "Conditions", parse_condition)?),
        ("then", parse_each(txn, "OperationsOnSuccess", parse_step)?),
        ("else", parse_each(txn, "OperationsOnFailure", parse_step)?),
    ];
    let used = parts.into_iter().filter(|(_, part)| !is_zero(part));
    Ok(to_fields(used))
}

/// Parses a condition. It is on the version if it expects one, and otherwise on the revision.
/// Revision 0 asks for a missing key.
fn parse_condition(condition: &Value) -> Parsed<Fields> {
    let condition =
        refuse_unknown_options(condition, &["Key", "ExpectedRevision", "ExpectedVersion"])?;
    let expected = match int_field(condition, "ExpectedVersion") {
        version @ 1.. => ("version", version.into()),
        _ => ("modified", int_field(condition, "ExpectedRevision").into()),
    };
    Ok(to_fields([
        ("key", text_field(condition, "Key").into()),
        expected,
    ]))
}

/// Parses one operation within a transaction: a range, a put or a delete.
fn parse_step(step: &Value) -> Parsed<Fields> {
    // Older files have the options next to the type.
    let options = |name| step.field(name).unwrap_or(step);
    let (name, parsed) = match text_field(step, "Type") {
        "range-operation" | "range" => ("range", parse_range(options("Range"))?),
        "put-operation" | "put" => ("put", parse_put(options("Put"))?),
        "delete-operation" | "delete" => {
            let delete = refuse_unknown_options(options("Delete"), &["Type", "Key"])?;
            (
                "delete",
                to_fields([("key", text_field(delete, "Key").into())]),
            )
        }
        other => {
            return Err(format!(
                "a range, a put or a delete in a txn, found `{other}`"
            ));
        }
    };
    if parsed.contains_key("at") {
        return Err("a range without a revision in a txn".to_owned());
    }
    Ok(to_fields([(name, Value::Map(parsed))]))
}

fn parse_put(put: &Value) -> Parsed<Fields> {
    let put = refuse_unknown_options(put, &["Type", "Key", "Value", "LeaseID"])?;
    let mut parsed = to_fields([
        ("key", text_field(put, "Key").into()),
        ("value", value_or_hash(put)),
    ]);
    parsed.extend(nonzero_field(put, "LeaseID").map(|lease| ("lease".to_owned(), lease.clone())));
    Ok(parsed)
}

/// Returns the error of a request whose outcome is unknown. A certain refusal is a response
/// instead; see `parse_refusal`.
fn parse_error(output: &Value) -> Option<String> {
    // Older files have Go's error, which is an object without fields.
    let old = output.field("Err").filter(|error| **error != Value::Null);
    let error = nonzero_field(output, "Error").or(old)?;
    Some(error.to_text().to_string())
}

fn parse_response(f: &str, output: &Value) -> Parsed<Fields> {
    if let Some(error) = nonzero_field(output, "ClientError") {
        return parse_refusal(&error.to_text());
    }

    let mut answer = Fields::new();
    // A response that is marked `Persisted` has no results. Only its `PersistedRevision` is known.
    let is_persisted = nonzero_field(output, "Persisted").is_some();
    let revision = int_field(
        output,
        if is_persisted {
            "PersistedRevision"
        } else {
            "Revision"
        },
    );
    // The revision in a compaction's response may come from a member that is far behind, so ignore
    // it.
    if revision > 0 && f != "compact" {
        answer.insert("revision".to_owned(), revision.into());
    }
    let is_partial = ["PartialResponse", "ResultUnknown"]
        .iter()
        .any(|it| nonzero_field(output, it).is_some());
    if is_persisted || is_partial {
        return Ok(answer);
    }

    let part = |name: &str| {
        let part = output.field(name).filter(|part| **part != Value::Null);
        part.ok_or_else(|| format!("a response with `{name}`, or an error"))
    };
    match f {
        "range" => answer.extend(parse_result(part("Range")?)?),
        "transact" => {
            let txn = part("Txn")?;
            answer.insert(
                "succeeded".to_owned(),
                Value::Bool(nonzero_field(txn, "Failure").is_none()),
            );
            answer.insert(
                "results".to_owned(),
                parse_each(txn, "Results", parse_result)?,
            );
        }
        _ => {}
    }
    Ok(answer)
}

/// Parses an error by which etcd has certainly refused a request, so that the request had no
/// effect. These come from its package `mvcc`.
fn parse_refusal(error: &str) -> Parsed<Fields> {
    let reason = match error {
        _ if error.ends_with("has been compacted") => "compacted",
        _ if error.ends_with("is a future revision") => "future",
        _ => {
            return Err(format!(
                "a ClientError about a compacted or a future revision, found `{error}`"
            ));
        }
    };
    Ok(to_fields([("refused", reason.into())]))
}

/// Parses the result of a range, a put or a delete.
fn parse_result(result: &Value) -> Parsed<Fields> {
    let entries = parse_each(result, "KVs", |entry| Ok(parse_entry(entry)))?;
    let mut found = Fields::new();

    // `Count` is the number of matching keys. Keep it only if the response does not list just as
    // many, as when a limit has cut the list short.
    let listed = entries.as_list().map_or(0, <[_]>::len) as i64;
    if let Some(count) = result
        .field("Count")
        .filter(|it| **it != Value::Int(listed))
    {
        found.insert("count".to_owned(), count.clone());
    }
    found.extend(
        nonzero_field(result, "Deleted").map(|count| ("deleted".to_owned(), count.clone())),
    );
    if listed > 0 {
        found.insert("found".to_owned(), entries);
    }
    Ok(found)
}

fn parse_entry(entry: &Value) -> Fields {
    let mut parsed = to_fields([
        ("key", text_field(entry, "Key").into()),
        ("value", value_or_hash(entry)),
    ]);
    for (theirs, ours) in [("ModRevision", "modified"), ("Version", "version")] {
        parsed.extend(nonzero_field(entry, theirs).map(|number| (ours.to_owned(), number.clone())));
    }
    parsed
}

/// Returns the value of a put or an entry, or its hash if it is long. The file may have a long
/// value in full in a transaction, but only its hash in a read. So both are reduced to the hash,
/// with the function that etcd's tests use.
fn value_or_hash(holder: &Value) -> Value {
    let value = holder.field("Value").unwrap_or(&Value::Null);
    let text = value
        .as_text()
        .unwrap_or_else(|| text_field(value, "Value"));
    match int_field(value, "Hash") {
        0 if text.len() < HASHED_LENGTH => text.into(),
        0 => Value::Text(format!("hash {}", fnv_1a(text))),
        hash => Value::Text(format!("hash {hash}")),
    }
}

/// The 32-bit FNV-1a hash.
fn fnv_1a(text: &str) -> u32 {
    let step = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    text.bytes().fold(0x811c_9dc5, step)
}

/// Parses each item of the list in the field `name`. A missing list is empty.
fn parse_each(holder: &Value, name: &str, parse: fn(&Value) -> Parsed<Fields>) -> Parsed<Value> {
    let items = match nonzero_field(holder, name) {
        Some(items) => items
            .as_list()
            .ok_or_else(|| format!("a list in `{name}`"))?,
        None => &[],
    };
    let parsed = items.iter().map(|item| parse(item).map(Value::Map));
    Ok(Value::List(parsed.collect::<Parsed<_>>()?))
}

/// Refuses a part of a request that sets an option outside `known`, because that may change the
/// response.
fn refuse_unknown_options<'a>(options: &'a Value, known: &[&str]) -> Parsed<&'a Value> {
    let mut all = options.as_map().into_iter().flatten();
    match all.find(|(name, value)| !known.contains(&name.as_str()) && !is_zero(value)) {
        Some((name, _)) => Err(format!(
            "only options that etcd's model has, found `{name}`"
        )),
        None => Ok(options),
    }
}

fn to_fields<'a>(all: impl IntoIterator<Item = (&'a str, Value)>) -> Fields {
    all.into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

/// Returns true if Go writes this value for a field that was not set.
fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) | Value::Int(0) => true,
        Value::Text(text) => text.is_empty(),
        Value::List(items) => items.is_empty(),
        Value::Map(map) => map.values().all(is_zero),
        Value::Bool(true) | Value::Int(_) => false,
    }
}

/// Returns a field, unless it is missing or has Go's zero value.
fn nonzero_field<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    value.field(name).filter(|value| !is_zero(value))
}

fn text_field<'a>(value: &'a Value, name: &str) -> &'a str {
    nonzero_field(value, name)
        .and_then(Value::as_text)
        .unwrap_or("")
}

fn int_field(value: &Value, name: &str) -> i64 {
    match nonzero_field(value, name) {
        Some(Value::Int(number)) => *number,
        _ => 0,
    }
}
