//! The calls and responses of etcd's store, as a history records them.

use serde::Deserialize;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum EtcdCall {
    Range(Range),
    /// A read of an old revision, checked as if it ran while that revision was current.
    Snapshot(Range),
    Txn(Txn),
    Grant(LeaseCall),
    Revoke(LeaseCall),
    Compact(Compaction),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Range {
    pub(super) key: String,
    /// The first key after the range.
    end: Option<String>,
    #[serde(rename = "prefix")]
    is_prefix: bool,
    /// The maximum number of entries; 0 for no limit.
    pub(super) limit: usize,
    #[serde(rename = "keys-only")]
    pub(super) is_keys_only: bool,
    /// The revision to read; 0 for the current one.
    pub(super) at: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Txn {
    #[serde(rename = "if")]
    pub(super) conditions: Vec<Condition>,
    #[serde(rename = "then")]
    pub(super) on_success: Vec<Step>,
    #[serde(rename = "else")]
    pub(super) on_failure: Vec<Step>,
    /// The only revisions that this transaction can have made, if the importer of the history has
    /// worked that out.
    #[serde(rename = "may-make")]
    may_make: Option<Vec<i64>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Condition {
    pub(super) key: String,
    /// The expected revision of the key's last change; 0 if the key must be missing.
    pub(super) modified: i64,
    /// The expected version. If it is set, `modified` is not compared.
    pub(super) version: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub(super) enum Step {
    Range(Range),
    Put {
        key: String,
        value: String,
        lease: Option<i64>,
    },
    Delete {
        key: String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LeaseCall {
    pub(super) lease: i64,
    #[serde(rename = "may-make")]
    may_make: Option<Vec<i64>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Compaction {
    pub(super) at: i64,
}

/// A response from etcd. A field that is `None` was not recorded, except that `refused` is `None`
/// if the call was accepted.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize)]
pub(crate) struct Answer {
    pub(super) revision: Option<i64>,
    pub(super) refused: Option<Refusal>,
    pub(super) succeeded: Option<bool>,
    pub(super) results: Option<Vec<StepResult>>,
    /// The result of a range.
    #[serde(flatten)]
    pub(super) result: StepResult,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Refusal {
    Compacted,
    Future,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default)]
pub(super) struct StepResult {
    pub(super) found: Vec<FoundEntry>,
    /// The number of keys in the range, if it differs from the number of entries.
    pub(super) count: Option<usize>,
    pub(super) deleted: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize)]
pub(super) struct FoundEntry {
    pub(super) key: String,
    pub(super) value: String,
    pub(super) modified: Option<i64>,
    pub(super) version: Option<i64>,
}

impl Range {
    /// Returns whether the range includes `key`, which must not be before the range's start.
    pub(super) fn reaches(&self, key: &str) -> bool {
        match self.end.as_deref() {
            _ if self.is_prefix => key.starts_with(&self.key),
            None => key == self.key,
            // etcd's way to ask for all keys from the start on.
            Some("\0") => true,
            Some(end) => key < end,
        }
    }
}

impl EtcdCall {
    /// Returns whether the call can be the one that makes this revision.
    pub(super) fn may_make(&self, revision: i64) -> bool {
        match self {
            EtcdCall::Txn(Txn { may_make, .. }) | EtcdCall::Revoke(LeaseCall { may_make, .. }) => {
                may_make.as_ref().is_none_or(|all| all.contains(&revision))
            }
            _ => true,
        }
    }

    /// Returns whether the call changes no state in which it can have this response.
    pub(super) fn is_read_only(&self, answer: Option<&Answer>) -> bool {
        match self {
            EtcdCall::Range(_) | EtcdCall::Snapshot(_) => true,
            EtcdCall::Txn(txn) => txn.is_read_only(answer.and_then(|it| it.succeeded)),
            // 0 stands for a lease whose id the client never received. No call can use it, so the
            // store ignores it.
            EtcdCall::Grant(grant) => grant.lease == 0,
            EtcdCall::Revoke(_) => false,
            EtcdCall::Compact(_) => answer.is_some_and(|it| it.refused.is_some()),
        }
    }
}

impl Txn {
    fn is_read_only(&self, succeeded: Option<bool>) -> bool {
        let only_reads = |steps: &[Step]| steps.iter().all(|step| matches!(step, Step::Range(_)));
        match succeeded {
            // A transaction that may make no revision cannot have changed anything.
            _ if self.may_make.as_ref().is_some_and(Vec::is_empty) => true,
            Some(true) => only_reads(&self.on_success),
            Some(false) => only_reads(&self.on_failure),
            None => only_reads(&self.on_success) && only_reads(&self.on_failure),
        }
    }
}
