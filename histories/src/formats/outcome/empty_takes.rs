//! Handles queues and stacks whose recorder prints 0 or `""` when they are empty, as Go does for a
//! value that is not set.

use super::is_zero;
use super::notation::{is_update, returned_value};
use crate::formats::fields::OpRecord;
use crate::objects::canonical_name;
use crate::{History, Kind, Value};

const TAKES: &[&str] = &["dequeue", "pop", "poll", "peek"];

/// Reads such a zero as nil, if no client added that value, and no call says in another way that it
/// found nothing.
pub(in crate::formats) fn fill_nil(records: &mut [OpRecord], history: &mut History) {
    let is_take = |it: &OpRecord| canonical_name(TAKES, &it.f).is_some();
    let has_zero =
        |it: &OpRecord| returned_value(it).is_some_and(|zero| is_zero(Some(zero))) && is_take(it);
    let Some(zero) = records
        .iter()
        .find(|it| has_zero(it))
        .and_then(returned_value)
        .cloned()
    else {
        return;
    };

    let is_added = records
        .iter()
        .filter(is_update)
        .any(|it| it.value.as_ref() == Some(&zero));
    let has_nil = |it: &OpRecord| {
        it.kind == Some(Kind::Ok) && it.result() == Some(&Value::Null) && is_take(it)
    };
    // `says_nothing` is true if some call has said explicitly that it found nothing.
    if is_added || records.iter().any(has_nil) || history.says_nothing {
        return;
    }

    for record in records
        .iter_mut()
        .filter(|it| has_zero(it) && it.result() == Some(&zero))
    {
        *record.result_mut() = Some(Value::Null);
    }
    history.warnings.push(format!(
        "nobody added {zero}, so a call that returned it has found nothing (to prevent this, use --as-written)"
    ));
}
