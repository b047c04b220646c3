//! Systems without their types, so that the search is compiled only once.
//!
//! | module | holds |
//! |---|---|
//! | [`dyn_system`] | the traits that hide the types |
//! | [`opaque`] | values whose types only their system knows |
//! | [`typed`] | the implementation of these traits with a system's own types |

pub(crate) mod dyn_system;
pub(crate) mod opaque;
pub(crate) mod typed;
