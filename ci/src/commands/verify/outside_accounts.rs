//! Handles bank transfers to or from an account that no read shows. Such money leaves the bank or
//! enters it.

use std::collections::BTreeSet;

use tribunal_histories::{History, Kind, Value};

const OUTSIDE: &str = "(outside)";

/// Merges all unread accounts into one, which holds whatever a read does not find in the others.
/// The total is then constant, and the order of the transfers must explain each balance.
pub fn add_to_reads(history: &mut History) {
    let (mut balances, mut transfers) = (Vec::new(), Vec::new());
    if let Value::Map(initial) = &mut history.header.initial {
        balances.push(initial);
    }
    for event in &mut history.events {
        match (&*event.f, event.kind, &mut event.value) {
            ("read", Kind::Ok, Value::Map(all)) => balances.push(all),
            ("transfer", _, Value::Map(parts)) => transfers.extend(parts),
            _ => {}
        }
    }
    let shown: BTreeSet<&String> = balances.iter().flat_map(|it| it.keys()).collect();
    let amounts = transfers.iter().filter(|(part, _)| *part == "amount");
    let transferred = sum(amounts.map(|(_, amount)| &**amount));
    // Keep the sources and targets of transfers that no read shows.
    let mut ends = transfers;
    ends.retain(|(part, it)| matches!(&***part, "from" | "to") && !shown.contains(&it.to_text()));
    // `because` is set only for a file without our header. The histories of our own runs are left
    // as they are.
    if history.because.is_none() || shown.is_empty() || ends.is_empty() {
        return;
    }
    history.warnings.push(format!(
        "no read shows the account {}, so it counts as outside the bank; {OUTSIDE} holds the rest",
        ends[0].1
    ));
    for (_, account) in ends {
        *account = OUTSIDE.into();
    }
    // Give the outside account enough for every transfer.
    let total = transferred.saturating_add(sum(balances[0].values()));
    for all in balances {
        let rest = total.saturating_sub(sum(all.values()));
        all.insert(OUTSIDE.to_owned(), rest.into());
    }
}

fn sum<'a>(values: impl Iterator<Item = &'a Value>) -> i64 {
    values.fold(0, |sum, value| match value {
        Value::Int(number) => sum.saturating_add(*number),
        _ => sum,
    })
}
