//! Banks whose reads have a column for each account.

use std::collections::{BTreeMap, BTreeSet};

use super::{OpRecord, UnmappedFields};
use crate::Value;

/// Answers reads with what each account holds, if transfers name the columns.
pub(super) fn fill_balances(records: &mut [OpRecord], unknown: &mut UnmappedFields) {
    if records.iter().all(|it| it.extras().columns.is_empty()) {
        return;
    }
    // As transfers write them, by how they are called in small letters.
    let mut accounts: BTreeMap<String, String> = BTreeMap::new();
    for record in records
        .iter()
        .filter(|it| it.f.eq_ignore_ascii_case("transfer"))
    {
        let ends = ["from", "to"].map(|end| record.value.as_ref()?.field(end));
        for name in ends.into_iter().flatten().map(Value::to_text) {
            accounts.insert(name.to_lowercase(), name);
        }
    }
    let mut known = BTreeSet::new();
    for record in records {
        let extras = record.extras.as_mut();
        let columns = extras.map(|extras| std::mem::take(&mut extras.columns));
        let named = |(column, value): (String, Value)| {
            let column = column.to_lowercase();
            let account = accounts.get(&column)?.clone();
            known.insert(column);
            Some((account, value))
        };
        let columns = columns.into_iter().flatten();
        let balances: BTreeMap<_, _> = columns.filter_map(named).collect();
        if !balances.is_empty() {
            record.answer = Some(Value::Map(balances));
        }
    }
    unknown.mark_known(&known);
}
