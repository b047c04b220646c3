//! The requests that clients and operators send to a system.

use tribunal_histories::Value;
use tribunal_machine::Machine;

use super::ModelSystem;
use crate::definition::bounds::Limit;

/// A system's promise to its clients.
#[doc(hidden)] // for `Protocol`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clients {
    /// Responses must satisfy the specification of an object.
    Checked,
    /// Clients get responses, which promise nothing.
    Unchecked,
    /// The system has no clients.
    None,
}

/// The response type of a system's machine.
pub type Response<S> = <<S as ModelSystem>::Machine as Machine>::Response;

/// A client operation.
#[derive(Clone, Debug)]
pub struct ClientOp<O> {
    /// The client's number, from 0.
    pub client: usize,
    /// The operation.
    pub operation: O,
    /// True if the operation only reads. It then counts towards [`Limit::Reads`].
    pub read: bool,
    /// The index of an operation that must be invoked before this one. This saves states if two
    /// operations differ only in names that nothing compares, such as two writes of arbitrary
    /// values. The opposite order would give the same states, with those names swapped.
    pub follows: Option<usize>,
}

/// An operation of a workload, in the format of histories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkloadOp {
    /// The name, such as `write`.
    pub f: String,
    /// The key; null if there is none.
    pub key: Value,
    /// The value.
    pub value: Value,
    /// True if the operation only reads.
    pub is_read: bool,
}

/// A request that an operator may send to a node.
#[derive(Clone, Debug)]
pub struct Administration<M: Machine> {
    /// The budget that each request spends.
    pub limit: Limit,
    /// The request.
    pub request: M::Request,
    /// The description of the request, for paths.
    pub about: String,
}
