//! Puts reads before writes, for systems in which a transaction does not see its own writes.

use tribunal_histories::Value;
use tribunal_histories::transactions::TXN;

use super::InputFile;

pub(super) fn put_reads_first(mut case: InputFile) -> InputFile {
    let reads =
        |micro: &Value| matches!(micro, Value::List(parts) if parts.first() == Some(&"r".into()));
    for event in &mut case.history.events {
        if let Value::List(micros) = &mut event.value
            && event.f == TXN
        {
            micros.sort_by_key(|micro| !reads(micro));
        }
    }
    if let Some(all) = &mut case.transactions {
        all.put_reads_first();
    }
    case
}
