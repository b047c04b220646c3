//! Imports the reads of a bank history in which each account has a column of its own.
//!
//! The bank checker expects a read to return one map from accounts to balances. But a user's file
//! may look like this, here without its clients and times:
//!
//! ```text
//! op,       from,  to,  amount, alice, bob
//! transfer, Alice, Bob, 5,      ,
//! read,     ,      ,    ,       95,    105
//! ```
//!
//! The importer does not know the columns `alice` and `bob`, so at first it sets them aside as
//! ignored. Only the transfers show that these are accounts. So after the rows are parsed, this
//! module gives the read the response `{"Alice": 95, "Bob": 105}`.

use std::collections::BTreeMap;

use super::OpRecord;
use crate::Value;

/// Gives each read without a response the balances from its columns that are named after accounts.
/// `records` has the parsed rows of the file.
pub(super) fn fill_balances(records: &mut [OpRecord]) {
    let accounts = accounts_in_transfers(records);
    if accounts.is_empty() {
        return;
    }

    for record in records {
        // A row has its response in `answer`, or in `value` if the row is only a completion.
        let lacks_response = record.value.is_none() && record.answer.is_none();
        if record.f == "read"
            && lacks_response
            && let Some(extras) = &mut record.extras
        {
            let balances = take_balances(&mut extras.ignored, &accounts);
            record.answer = (!balances.is_empty()).then_some(Value::Map(balances));
        }
    }
}

/// Returns the accounts that transfers name, as a map from the name in lower case to the spelling
/// in the transfers.
fn accounts_in_transfers(records: &[OpRecord]) -> BTreeMap<String, String> {
    let is_transfer = |record: &&OpRecord| record.f.eq_ignore_ascii_case("transfer");
    let transfers = records.iter().filter(is_transfer);
    let arguments = transfers.filter_map(|transfer| transfer.value.as_ref());
    let accounts = arguments.flat_map(|argument| [argument.field("from"), argument.field("to")]);
    let names = accounts.flatten().map(Value::to_text);
    names.map(|name| (name.to_lowercase(), name)).collect()
}

/// Removes the columns that are named after accounts from `ignored_columns`, and returns their
/// values by account.
fn take_balances(
    ignored_columns: &mut Vec<(String, Value)>,
    accounts: &BTreeMap<String, String>,
) -> BTreeMap<String, Value> {
    let mut balances = BTreeMap::new();
    ignored_columns.retain(|(column, value)| {
        let account = accounts.get(&column.to_lowercase());
        if let Some(account) = account {
            balances.insert(account.clone(), value.clone());
        }
        account.is_none()
    });
    balances
}
