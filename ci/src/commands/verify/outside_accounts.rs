//! Lets `verify` check the log of a bank in which money enters or leaves.
//!
//! The bank's checker expects a constant total. But in another tool's log, a transfer may name an
//! account that no read shows. This module adds one account for the outside world to every read:
//!
//! ```text
//! before                                  after
//! read      {a: 10}                       {a: 10, (outside): 6}
//! transfer  {from: a, to: x, amount: 3}   {from: a, to: (outside), amount: 3}
//! read      {a: 7}                        {a: 7, (outside): 9}
//! ```
//!
//! The outside account begins with enough for every transfer, so that it is never overdrawn. Here
//! that is 6, because the invocation and the completion each count the amount.
//!
//! The total is then always right. The check still tests that some order of the transfers explains
//! the balance of each real account.

use std::collections::BTreeSet;

use tribunal_histories::{History, Kind, Value};

const OUTSIDE: &str = "(outside)";

/// Merges all unread accounts into one, which holds whatever a read does not find in the others.
pub fn add_to_reads(history: &mut History) {
    // `balances` has a map of accounts for each read. `transfer_fields` has the `from`, `to` and
    // `amount` of all transfers, in one list.
    let (mut balances, mut transfer_fields) = (Vec::new(), Vec::new());
    if let Value::Map(initial) = &mut history.header.initial {
        balances.push(initial);
    }
    for event in &mut history.events {
        match (&*event.f, event.kind, &mut event.value) {
            ("read", Kind::Ok, Value::Map(accounts)) => balances.push(accounts),
            ("transfer", _, Value::Map(fields)) => transfer_fields.extend(fields),
            _ => {}
        }
    }

    let shown: BTreeSet<&String> = balances.iter().flat_map(|it| it.keys()).collect();
    let amounts = transfer_fields.iter().filter(|(name, _)| *name == "amount");
    let amounts_sum = sum(amounts.map(|(_, amount)| &**amount));
    let mut unread_accounts = transfer_fields;
    unread_accounts.retain(|(name, account)| {
        matches!(name.as_str(), "from" | "to") && !shown.contains(&account.to_text())
    });

    // Our own runs read every account, and their histories are left as they are. They name their
    // workload. For another tool's file it is guessed, and `because` has the reason for the guess.
    let is_foreign = history.because.is_some();
    if !is_foreign || shown.is_empty() || unread_accounts.is_empty() {
        return;
    }
    history.warnings.push(format!(
        "no read shows the account {}, so it counts as outside the bank; {OUTSIDE} holds the rest",
        unread_accounts[0].1
    ));
    for (_, account) in unread_accounts {
        *account = OUTSIDE.into();
    }

    // `balances[0]` has the initial balances, or else the first read.
    let total = amounts_sum.saturating_add(sum(balances[0].values()));
    for accounts in balances {
        let rest = total.saturating_sub(sum(accounts.values()));
        accounts.insert(OUTSIDE.to_owned(), rest.into());
    }
}

fn sum<'a>(values: impl Iterator<Item = &'a Value>) -> i64 {
    values.fold(0, |sum, value| match value {
        Value::Int(number) => sum.saturating_add(*number),
        _ => sum,
    })
}
