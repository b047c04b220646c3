//! The questions through which a run adapts to its workload, such as `can_have_many_clients`. The
//! first group identifies a workload, the second says what a run can do with it, and the third is
//! about single operations.

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_checker::jobs::RUNS;
use tribunal_checker::model::Access;
use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};

use crate::operations::is_write;
use crate::{BASE, Judge, ObjectKind, WORKLOADS, WorkloadInfo, key_of_step};

/// The kind of workload.
impl WorkloadInfo {
    /// Returns whether this is the workload `register`, which has no transactions but takes
    /// `--reads`.
    pub fn is_register(&self) -> bool {
        self.name == WORKLOADS[0].name && self.own.is_none()
    }

    /// Returns whether this is the built-in workload `set`, rather than a user's workload with that
    /// name.
    pub fn is_set(&self) -> bool {
        self.name == BASE.name && self.judge == BASE.judge && self.object == BASE.object
    }

    pub fn has_jobs(&self) -> bool {
        self.object == ObjectKind::Jobs
    }

    pub fn has_transactions(&self) -> bool {
        matches!(self.object, ObjectKind::Transactions | ObjectKind::Searches)
    }

    /// Returns whether the replicas may differ for a while.
    pub fn is_converging(&self) -> bool {
        matches!(self.judge, Judge::History(Checker::Converging(_)))
    }

    /// Returns whether this is the workload of a user's *protocol in Rust*, and its object is not a
    /// well-known one. The protocol then supplies the specification, or has none.
    pub fn is_own(&self) -> bool {
        matches!(
            self.judge,
            Judge::History(Checker::Order(Spec::Own(_))) | Judge::Properties
        )
    }

    /// Returns whether the *programs that a manifest names* define the operations. Their names then
    /// mean nothing to Tribunal.
    pub fn has_own_operations(&self) -> bool {
        self.object == ObjectKind::Own
    }

    /// Returns whether the user's tests are the only clients, so that no driver runs.
    pub fn has_only_tests(&self) -> bool {
        self.object == ObjectKind::Tests
    }
}

/// The possibilities of a run.
impl WorkloadInfo {
    /// Returns whether a system whose manifest lists these operations supports the workload. Such a
    /// list cannot show a further capability, so a workload that `needs` one is not supported.
    pub fn is_supported_by(&self, operations: &[String]) -> bool {
        let has = |f: &str| operations.iter().any(|own| own == f);
        self.needs.is_none() && self.required_ops().all(has)
    }

    pub fn required_ops(&self) -> impl Iterator<Item = &'static str> {
        let all = self.operations.iter().copied();
        all.filter(|f| !self.optional.contains(f))
    }

    /// Returns whether the system only stores the workload's values, so that they can be of any
    /// size.
    pub fn can_have_large_values(&self) -> bool {
        let only_stores_values = match self.object {
            ObjectKind::Keys | ObjectKind::Sets | ObjectKind::Logs => {
                matches!(self.judge, Judge::History(Checker::Order(_)))
            }
            ObjectKind::Queues => matches!(self.judge, Judge::History(Checker::Drained)),
            ObjectKind::Transactions => matches!(self.judge, Judge::History(Checker::Level(_))),
            ObjectKind::Watches => true,
            _ => false,
        };
        only_stores_values && !self.is_own()
    }

    /// Returns whether any number of clients can come and go. Among the exceptions:
    ///
    /// - The clients of a lock, and those of a user's programs, keep state between operations.
    /// - With the specification of a user's protocol, the checker may not cope with many clients.
    /// - Jobs come at the pace of the system's own workers.
    pub fn can_have_many_clients(&self) -> bool {
        use ObjectKind::{Custom, Detectors, Jobs, Locks, Own, Tests};
        !matches!(
            self.object,
            Custom(_) | Detectors | Jobs | Locks | Own | Tests
        ) && !self.is_converging()
    }

    /// Returns whether the final reads can also be sent during the load. The reads of a queue or a
    /// lock change it, and jobs and suspicions have their own timing.
    pub fn can_be_read_back(&self) -> bool {
        use ObjectKind::{Detectors, Jobs, Locks, Queues, Tests};
        !matches!(self.object, Detectors | Jobs | Locks | Queues | Tests)
    }

    /// The first mistake of the user's model or clients, if the workload has them.
    pub fn failure(&self) -> Option<String> {
        self.own?.failure()
    }
}

/// Single operations.
impl WorkloadInfo {
    /// Returns whether an operation of this workload may change something.
    pub fn is_write(&self, invocation: &Invocation) -> bool {
        match self.own {
            Some(own) if self.has_own_operations() => !own.access(&invocation.f).is_read(),
            _ => is_write(invocation),
        }
    }

    /// Returns whether a healthy node may refuse the operation with this name, because its
    /// condition does not hold. These are the `refusable` operations, and a register's cas.
    pub fn is_conditional(&self, f: &str) -> bool {
        let is_cas = self.is_register() && f == "cas";
        is_cas || self.refusable.contains(&f)
    }

    /// The keys of an operation. If a workload has a single object, its key is nil.
    pub fn keys_of(&self, invocation: &Invocation) -> Vec<Value> {
        match &invocation.value {
            Value::List(steps) if self.has_transactions() => {
                steps.iter().filter_map(key_of_step).cloned().collect()
            }
            _ => vec![invocation.key.clone()],
        }
    }

    /// Returns whether the operation with this name only has to be right eventually.
    pub fn is_eventual(&self, f: &str) -> bool {
        if self.has_jobs() {
            return f == RUNS;
        }
        self.own
            .is_some_and(|own| own.access(f) == Access::Eventually)
    }

    /// Returns whether a completion counts as a response. A refusal counts for a lock, where it
    /// means that another client holds it, and for the user's own operations.
    pub fn is_answer(&self, completion: &Completion) -> bool {
        match completion {
            Completion::Refused(_) => matches!(self.object, ObjectKind::Locks | ObjectKind::Own),
            completion => matches!(completion, Completion::Ok(_)),
        }
    }
}
