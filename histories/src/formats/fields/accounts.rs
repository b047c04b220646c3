//! Banks whose reads have a column for each account.

use std::collections::BTreeMap;

use super::OpRecord;
use crate::Value;

/// Builds the response of each read from its columns, if transfers name those columns as accounts.
pub(super) fn fill_balances(records: &mut [OpRecord]) {
    let is_transfer = |it: &&OpRecord| it.f.eq_ignore_ascii_case("transfer");
    let transfers = records.iter().filter(is_transfer);
    let ends = transfers.flat_map(|it| ["from", "to"].map(|end| it.value.as_ref()?.field(end)));
    // The accounts as transfers spell them, by their names in lower case.
    let names = ends.flatten().map(Value::to_text);
    let accounts: BTreeMap<String, String> = names.map(|it| (it.to_lowercase(), it)).collect();
    if accounts.is_empty() {
        return;
    }

    // A read that has no response yet.
    let is_open = |it: &&mut OpRecord| it.f == "read" && it.value.is_none() && it.answer.is_none();
    for record in records.iter_mut().filter(is_open) {
        let mut balances = BTreeMap::new();
        for extras in record.extras.iter_mut() {
            extras.ignored.retain(|(column, value)| {
                let account = accounts.get(&column.to_lowercase());
                balances.extend(account.map(|it| (it.clone(), value.clone())));
                account.is_none()
            });
        }
        record.answer = (!balances.is_empty()).then_some(Value::Map(balances));
    }
}
