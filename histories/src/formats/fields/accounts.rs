//! Banks whose reads have a column for each account.

use std::collections::{BTreeMap, BTreeSet};

use super::{OpRecord, UnmappedFields};
use crate::Value;

/// Answers reads with what each account holds, if transfers name the columns.
pub(super) fn fill_balances(records: &mut [OpRecord], unknown: &mut UnmappedFields) {
    if !records.iter().any(|it| {
        it.extras
            .as_ref()
            .is_some_and(|more| !more.columns.is_empty())
    }) {
        return;
    }
    // As transfers write them, by how they are called in small letters.
    let mut accounts: BTreeMap<String, String> = BTreeMap::new();
    for record in &*records {
        let Some(Value::Map(parts)) = &record.value else {
            continue;
        };
        let is_transfer = record.f.eq_ignore_ascii_case("transfer");
        for account in ["from", "to"].iter().filter_map(|end| parts.get(*end)) {
            if is_transfer {
                let name = account.to_text();
                accounts.insert(name.to_lowercase(), name);
            }
        }
    }
    let mut known = BTreeSet::new();
    for record in records {
        let more = record.extras.as_mut();
        let columns = more.map(|more| std::mem::take(&mut more.columns));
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
