//! Recognises the workloads of Jepsen's suites and of Maelstrom that have their own way to write
//! operations. The parent module calls these functions before it guesses the workload.
//!
//! For example, a `broadcast` counts as an `add`, a lock's response may name the holder, and a
//! bank's read may be a list that begins with account 0.
//!
//! Two more cases are handled earlier, by the module `fields`: `echo` has its response in a field
//! of that name, and with `[key transaction]` each key has its own registers.

use super::{are_lock_calls, clients_mut, operation_names};
use crate::{Event, History, Kind, Value, synonyms};

/// Returns the workload and the reason for the guess, if the operations fit only one suite. Renames
/// the operations to those of the workload, such as `broadcast` to `add`.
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

/// Returns true if every invocation is `[nil value]`. Its completion has the version in place of
/// nil.
fn has_versions(history: &History) -> bool {
    let mut calls = history
        .client_events()
        .filter(|event| event.kind == Kind::Invoke);
    let lacks_version = |call: &Event| matches!(call.value.as_list(), Some([Value::Null, _]));

    // A plain cas from nil looks the same.
    calls.clone().all(lacks_version) && calls.any(|call| call.f != "cas")
}

fn is_answered_read(event: &Event) -> bool {
    event.f == "read" && event.kind == Kind::Ok
}

/// Gives the balances of a bank their accounts, if reads list them in order from account 0. Jepsen's
/// suite for CockroachDB does that.
pub(super) fn name_accounts(history: &mut History) {
    let Some(last_account) = last_account(history) else {
        return;
    };

    let reads = history
        .client_events()
        .filter(|event| is_answered_read(event));
    let longest = reads
        .filter_map(|read| read.value.as_list())
        .map(<[_]>::len);
    // If no read is long enough for the last account, the accounts are numbered in another way.
    if longest.max().is_none_or(|len| len as u64 <= last_account) {
        return;
    }

    for read in clients_mut(history).filter(|event| is_answered_read(event)) {
        if let Value::List(balances) = &mut read.value {
            let accounts = (0_u64..).map(|account| account.to_string());
            read.value = Value::Map(accounts.zip(balances.drain(..)).collect());
        }
    }
}

/// The highest account of all transfers, if there are some and all accounts are numbers.
fn last_account(history: &History) -> Option<u64> {
    let calls = history
        .client_events()
        .filter(|event| event.kind == Kind::Invoke);
    let mut last = None;
    for transfer in calls.filter(|call| call.f == "transfer") {
        for end in ["from", "to"] {
            last = last.max(Some(transfer.value.field(end)?.as_u64()?));
        }
    }
    last
}

/// Removes the names that a lock returns. They name its holder, which the process does too. A
/// number stays, because it may be a fencing token.
pub(super) fn forget_holders(history: &mut History) {
    // An argument may name the lock, so that the calls are not those of one object.
    let has_arguments = history
        .client_events()
        .any(|event| event.kind == Kind::Invoke && event.value != Value::Null);
    if has_arguments || !are_lock_calls(&operation_names(history)) {
        return;
    }

    for event in clients_mut(history) {
        // A word for failure is not the name of a holder, so it stays.
        if let Value::Text(text) = &event.value
            && !synonyms::matches("outcome", "fail", text)
        {
            event.value = Value::Null;
        }
    }
}
