//! Workloads of Jepsen's suites and of Maelstrom that have their own way to write operations.

use super::{are_lock_calls, clients_mut, operation_names};
use crate::{History, Kind, Value};

/// The workload that only one suite's operations fit, and the reason. Operations get the standard
/// names of its object.
pub(super) fn recognize(history: &mut History) -> Option<(&'static str, &'static str)> {
    let functions = operation_names(history);
    let all_of = |known: &[&str]| functions.iter().all(|f| known.contains(f));

    if functions.contains("broadcast") && all_of(&["broadcast", "read"]) {
        for event in clients_mut(history).filter(|event| event.f == "broadcast") {
            "add".clone_into(&mut event.f);
        }
        let because = "its operations are those of Maelstrom's broadcast";
        return Some(("converging-set", because));
    }

    if all_of(&["read", "write", "cas"]) && has_versions(history) {
        let because = "its values are [version value], as in Jepsen's test of etcd";
        return Some(("versioned-register", because));
    }
    None
}

/// Whether every call is `[nil value]`. Its completion has the version in place of nil.
fn has_versions(history: &History) -> bool {
    let events = history.client_events();
    let mut calls = events.filter(|event| event.kind == Kind::Invoke).peekable();
    let has_calls = calls.peek().is_some();
    let mut has_other_than_cas = false;
    for call in calls {
        if !matches!(call.value.as_list(), Some([Value::Null, _])) {
            return false;
        }
        // A plain cas from nil looks the same.
        has_other_than_cas |= call.f != "cas";
    }
    has_calls && has_other_than_cas
}

/// Gives the balances of a bank their accounts, if reads list them in order from account 0. Jepsen's
/// suites for CockroachDB and Galera do that.
pub(super) fn name_accounts(history: &mut History) {
    let Some(last_account) = last_account(history) else {
        return;
    };
    let is_read = |f: &str, kind| f == "read" && kind == Kind::Ok;
    let reads = history.client_events().filter(|it| is_read(&it.f, it.kind));
    let longest = reads.filter_map(|it| it.value.as_list()).map(<[_]>::len);
    // Otherwise the accounts are numbered in another way.
    if longest.max().is_none_or(|len| len as u64 <= last_account) {
        return;
    }

    for read in clients_mut(history).filter(|it| is_read(&it.f, it.kind)) {
        if let Value::List(balances) = &mut read.value {
            let accounts = (0_u64..).map(|account| account.to_string());
            read.value = Value::Map(accounts.zip(balances.drain(..)).collect());
        }
    }
}

/// The highest account of all transfers, if there are some and all accounts are numbers.
fn last_account(history: &History) -> Option<u64> {
    let calls = history.client_events().filter(|it| it.kind == Kind::Invoke);
    let mut last = None;
    for transfer in calls.filter(|call| call.f == "transfer") {
        for end in ["from", "to"] {
            last = last.max(Some(transfer.value.field(end)?.as_u64()?));
        }
    }
    last
}

/// Removes the names that a lock answers. They name its holder, which the process does too. A number
/// stays, because it may be a fencing token.
pub(super) fn forget_holders(history: &mut History) {
    if !are_lock_calls(&operation_names(history)) {
        return;
    }
    for event in clients_mut(history) {
        if matches!(event.value, Value::Text(_)) {
            event.value = Value::Null;
        }
    }
}
