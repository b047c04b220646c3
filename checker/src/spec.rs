//! `Spec` names a sequential specification, as the command line and the headers of histories do.
//! The specifications themselves are types in `specification`, and `by_type!` maps a name to its
//! type. The methods say which operations and flags go with each.
//!
//! `Spec::Own` is a specification outside the list: either a Rust type, or a *model* that a user
//! supplies at run time, such as a program in another language.

use std::str::FromStr;
use std::sync::LazyLock;

use tribunal_histories::formats::etcd_robustness;
use tribunal_histories::objects;

use crate::custom_spec::CustomSpec;
use crate::described_enum::described_enum;
use crate::model::{Access, ModelSpec};
use crate::specification::Recorded;
use crate::specification::etcd::Etcd;
use crate::verdict::parse_name;

described_enum! {
    /// A specification for the operations of a recorded history.
    pub enum Spec {
        Register: "register", "registers: read and write";
        CasRegister: "cas-register", "registers with compare-and-set: read, write and cas";
        Kv: "kv", "a key-value store: get, put, cas, delete and append";
        VersionedRegister: "versioned-register",
            "registers that count their writes, as etcd does: read, write and cas on the version";
        RmwRegister: "rmw-register",
            "registers that are also changed in one step: read, write, cas, swap and add";
        MultiRegister: "multi-register",
            "several registers that transactions read and write at once: txn";
        Log: "log", "a list that only grows: append and read";
        Set: "set", "a set: add, remove, contains, read and size";
        Multiset: "multiset", "a multiset: add, remove, contains, count, read and size";
        Counter: "counter", "a counter: add, increment, decrement and read";
        Queue: "queue", "a FIFO queue: enqueue, dequeue and peek";
        Stack: "stack", "a stack: push, pop and peek";
        Deque: "deque", "a double-ended queue: push, pop and peek at either end";
        PriorityQueue: "priority-queue",
            "a priority queue: insert, poll and peek, the largest first";
        Mutex: "mutex", "a lock without owners: acquire and release";
        OwnedMutex: "owned-mutex",
            "a lock that only the process that holds it releases: acquire and release";
        ReentrantMutex: "reentrant-mutex",
            "a lock that its holder may take again, and releases as often: acquire and release";
        FencedLock: "fenced-lock", "a lock with growing fencing tokens: acquire and release";
        Lease: "lease",
            "a lease that may expire at any time: acquire, renew and release, with terms";
        Semaphore: "semaphore",
            "a semaphore: acquire and release; --initial is the number of permits";
        ReadersWriterLock: "readers-writer-lock",
            "a lock for several readers or one writer: read-acquire, read-release, write-acquire and write-release";
        /// A user-defined specification ([`Spec::own`]).
        Own(CustomSpec);
    }
}

/// The specification of etcd's store. Only the files of etcd's robustness tests have these
/// operations, so no flag selects it.
static ETCD: LazyLock<Spec> = LazyLock::new(|| {
    let about = "etcd's store, with revisions, conditions, leases and compaction";
    Spec::own::<Etcd>(etcd_robustness::WORKLOAD, about, Etcd::FUNCTIONS)
});

/// Calls a generic function with the type behind a specification. The three plain registers and
/// `Spec::Own` have no type in this table, so for them it evaluates `$otherwise`.
macro_rules! by_type {
    ($spec:expr, $otherwise:expr, $function:ident $(, $argument:expr)*) => {
        match $spec {
            Spec::Register | Spec::CasRegister | Spec::Kv | Spec::Own(_) => $otherwise,
            Spec::VersionedRegister => $function::<crate::specification::VersionedRegister>($($argument),*),
            Spec::RmwRegister => $function::<crate::specification::RmwRegister>($($argument),*),
            Spec::MultiRegister => $function::<crate::specification::MultiRegister>($($argument),*),
            Spec::Log => $function::<crate::specification::Log>($($argument),*),
            Spec::Set => $function::<crate::specification::Set>($($argument),*),
            Spec::Multiset => $function::<crate::specification::Multiset>($($argument),*),
            Spec::Counter => $function::<crate::specification::Counter>($($argument),*),
            Spec::Queue => $function::<crate::specification::Queue>($($argument),*),
            Spec::Stack => $function::<crate::specification::Stack>($($argument),*),
            Spec::Deque => $function::<crate::specification::Deque>($($argument),*),
            Spec::PriorityQueue => $function::<crate::specification::PriorityQueue>($($argument),*),
            Spec::Mutex => $function::<crate::specification::Mutex>($($argument),*),
            Spec::OwnedMutex => $function::<crate::specification::OwnedMutex>($($argument),*),
            Spec::ReentrantMutex => $function::<crate::specification::ReentrantMutex>($($argument),*),
            Spec::FencedLock => $function::<crate::specification::FencedLock>($($argument),*),
            Spec::Lease => $function::<crate::specification::Lease>($($argument),*),
            Spec::Semaphore => $function::<crate::specification::Semaphore>($($argument),*),
            Spec::ReadersWriterLock => $function::<crate::specification::ReadersWriterLock>($($argument),*),
        }
    };
}
pub(crate) use by_type;

impl Spec {
    /// All built-in specifications.
    pub const ALL: [Spec; 21] = Spec::VARIANTS;

    /// Creates a user-defined specification, for histories with these operations. It lives until
    /// the program ends.
    pub fn own<S: Recorded>(
        name: &'static str,
        about: &'static str,
        functions: &'static [&'static str],
    ) -> Spec {
        Spec::Own(CustomSpec::new::<S>(name, about, functions))
    }

    /// Returns the model behind this specification, if a user supplied the specification at run
    /// time, such as a program in another language.
    pub const fn model(self) -> Option<&'static ModelSpec> {
        match self {
            Spec::Own(own) => own.model(),
            _ => None,
        }
    }

    /// Returns whether this operation may return the response of an earlier state.
    pub(crate) fn may_be_stale(self, f: &str) -> bool {
        let operation = self.model().and_then(|model| model.operation(f));
        operation.is_some_and(|it| it.access == Access::StaleRead)
    }

    /// Returns whether this operation may return anything until the system has settled.
    pub(crate) fn is_eventual(self, f: &str) -> bool {
        let operation = self.model().and_then(|model| model.operation(f));
        operation.is_some_and(|it| it.access == Access::Eventually)
    }

    /// Returns the index in `ALL`, which tests use as a random seed.
    #[cfg(test)]
    pub(crate) fn place(self) -> u64 {
        let place = Self::ALL.iter().position(|spec| *spec == self);
        place.expect("one that is here") as u64
    }

    /// Returns the specification of the histories that `workload` records.
    pub fn of_workload(workload: &str) -> Option<Spec> {
        match workload {
            // The `register` workload performs cas as well.
            "register" | "cas-register" | "lin-kv" => Some(Spec::CasRegister),
            etcd_robustness::WORKLOAD => Some(*ETCD),
            name => name.parse().ok(),
        }
    }

    /// Returns the names of the operations that the specification allows.
    pub fn functions(self) -> &'static [&'static str] {
        match self {
            Spec::Register => objects::REGISTER,
            Spec::CasRegister => objects::CAS_REGISTER,
            Spec::Kv => objects::KV,
            Spec::Own(own) => own.functions(),
            _ => by_type!(self, &[], functions),
        }
    }

    /// Returns true if a history with an operation of this name may be meant for this
    /// specification. `verify` uses this to suggest specifications for a history.
    ///
    /// A specification allows all its operations, with one exception. Both `counter` and
    /// `rmw-register` have `add`, and such an update suggests only the counter.
    pub fn allows(self, f: &str) -> bool {
        let is_counter_update = || f != "read" && Spec::Counter.allows(f);
        self.function(f).is_some() && !(self == Spec::RmwRegister && is_counter_update())
    }

    /// Returns true if keys are registers. These accept both `read` and `write`, and a store's
    /// `get` and `put`.
    pub const fn is_register(self) -> bool {
        matches!(self, Spec::Register | Spec::CasRegister | Spec::Kv)
    }

    /// Returns true if elements are put in and come out again, one by one.
    pub(crate) const fn is_container(self) -> bool {
        matches!(
            self,
            Spec::Queue | Spec::Stack | Spec::Deque | Spec::PriorityQueue
        )
    }

    /// Returns true if a history may declare, with its setting `nil`, that a response of null
    /// stands for an unknown value. For all other specifications, null means an empty result or
    /// plain success.
    pub const fn has_unknown_values(self) -> bool {
        self.is_register()
            || matches!(
                self,
                Spec::VersionedRegister | Spec::RmwRegister | Spec::MultiRegister | Spec::Counter
            )
    }

    /// Returns true if the process of an operation matters, as for a lock with an owner.
    pub const fn has_holders(self) -> bool {
        matches!(
            self,
            Spec::OwnedMutex | Spec::ReentrantMutex | Spec::FencedLock | Spec::Lease
        )
    }

    /// Returns true if operations can have a condition. A cas needs the expected value, and an
    /// acquire needs a free lock. With `--failed-cas`, a failed operation may then count as an
    /// observation that its condition did not hold.
    pub const fn has_conditions(self) -> bool {
        match self {
            Spec::CasRegister | Spec::Kv | Spec::VersionedRegister | Spec::RmwRegister => true,
            Spec::Mutex | Spec::Semaphore | Spec::ReadersWriterLock => true,
            _ => self.has_holders(),
        }
    }

    /// Returns the checker's name for the operation `f`, if it is allowed. For all registers, `get`
    /// means `read` and `put` means `write`.
    pub(crate) fn function(self, f: &str) -> Option<&'static str> {
        match f {
            "read" | "get" if self.is_register() => Some("read"),
            "write" | "put" if self.is_register() => Some("write"),
            _ if let Some(model) = self.model() => Some(&model.operation(f)?.name),
            _ => self.functions().iter().copied().find(|name| *name == f),
        }
    }
}

fn functions<S: Recorded>() -> &'static [&'static str] {
    S::FUNCTIONS
}

impl FromStr for Spec {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_name(&Spec::ALL, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_specification_is_found_by_its_name() {
        for spec in Spec::ALL {
            assert_eq!(spec.name().parse(), Ok(spec));
        }
        assert!("registers".parse::<Spec>().is_err());
    }

    #[test]
    fn only_the_operations_of_a_specification_are_its_own() {
        assert_eq!(Spec::Register.function("cas"), None);
        assert_eq!(Spec::CasRegister.function("get"), Some("read"));
        assert_eq!(Spec::CasRegister.function("append"), None);
        assert_eq!(Spec::Kv.function("write"), Some("write"));
    }
}
