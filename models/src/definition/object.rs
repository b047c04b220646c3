//! The object that the clients of a system use, with its specification.

use std::convert::Infallible;

use tribunal_checker::Specification;

use crate::definition::system::{ModelSystem, Response};
use crate::state::clients::History;

/// Maps client operations to calls of an object, whose specification their history must satisfy.
pub trait Object<S: ModelSystem>: 'static {
    /// The object's specification.
    type Specification: Specification;

    /// The initial object.
    fn specification() -> Self::Specification;

    /// Returns the call for a planned operation. `None` if the operation promises less than the
    /// object does and is not checked.
    fn call(system: &S, operation: &S::Operation) -> Option<SpecCall<S, Self>>;

    /// Extracts the object's result from a response that has one.
    fn returned(response: &Response<S>) -> SpecReturn<S, Self>;
}

type SpecCall<S, O> = <<O as Object<S>>::Specification as Specification>::Call;
type SpecReturn<S, O> = <<O as Object<S>>::Specification as Specification>::Return;

/// The specification of a system's object.
pub type SpecificationOf<S> = <<S as ModelSystem>::Object as Object<S>>::Specification;
/// A call of a system's object.
pub type CallOf<S> = SpecCall<S, <S as ModelSystem>::Object>;
/// A result of a system's object.
pub type ReturnOf<S> = SpecReturn<S, <S as ModelSystem>::Object>;
/// The history of a system's clients.
pub type HistoryOf<S> = History<Response<S>, SpecificationOf<S>>;

/// An object without calls, for systems whose client history is not checked.
#[derive(Clone, Copy, Debug)]
pub struct NoObject;

impl<S: ModelSystem> Object<S> for NoObject {
    type Specification = NoObject;

    fn specification() -> NoObject {
        NoObject
    }

    fn call(_: &S, _: &S::Operation) -> Option<Infallible> {
        None
    }

    fn returned(_: &Response<S>) {}
}

impl Specification for NoObject {
    type State = ();
    type Call = Infallible;
    type Return = ();

    fn initial(&self) {}

    fn step(&self, (): &(), call: &Infallible, _: Option<&()>) -> Option<()> {
        match *call {}
    }
}

#[doc(hidden)] // former names
pub use self::NoObject as Unjudged;
