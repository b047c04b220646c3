//! Transfers to or from an account that no read shows leave the bank, or enter it.

use std::collections::BTreeSet;

use tribunal_histories::{History, Kind, Value};

const OUTSIDE: &str = "(outside)";

/// Merges all such accounts into one, which holds whatever a read does not find in the others. So the
/// total is constant, and the order of the transfers must explain each balance.
pub fn add_to_reads(history: &mut History) {
    let name = |account: &Value| match account {
        Value::Text(name) => name.clone(),
        other => other.to_string(),
    };
    let (mut balances, mut transfers) = (vec![&mut history.header.initial], Vec::new());
    for event in &mut history.events {
        match (&*event.f, event.kind, &mut event.value) {
            ("read", Kind::Ok, value) => balances.push(value),
            ("transfer", _, Value::Map(parts)) => transfers.extend(parts),
            _ => {}
        }
    }
    let balances = balances.into_iter().filter_map(|it| {
        if let Value::Map(all) = it {
            Some(all)
        } else {
            None
        }
    });
    let balances: Vec<_> = balances.collect();
    let shown: BTreeSet<&String> = balances.iter().flat_map(|it| it.keys()).collect();
    let (amounts, mut ends): (Vec<_>, Vec<_>) =
        transfers.into_iter().partition(|it| it.0 == "amount");
    ends.retain(|(part, it)| matches!(&***part, "from" | "to") && !shown.contains(&name(it)));
    let Some((_, first)) = ends
        .first()
        .filter(|_| history.because.is_some() && !shown.is_empty())
    else {
        return;
    };
    history.warnings.push(format!(
        "no read shows the account {first}, so it counts as outside the bank; {OUTSIDE} holds the rest"
    ));
    ends.into_iter()
        .for_each(|(_, account)| *account = OUTSIDE.into());
    let add = |sum: i64, value: &Value| {
        if let Value::Int(it) = value {
            sum.saturating_add(*it)
        } else {
            sum
        }
    };
    // It holds enough for every transfer.
    let total = amounts
        .iter()
        .map(|it| &*it.1)
        .chain(balances[0].values())
        .fold(0, add);
    for all in balances {
        all.insert(
            OUTSIDE.to_owned(),
            total.saturating_sub(all.values().fold(0, add)).into(),
        );
    }
}
