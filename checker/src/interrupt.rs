//! Ends what is judged before its limits are met.

use std::sync::atomic::{AtomicBool, Ordering};

static REQUESTED: AtomicBool = AtomicBool::new(false);

/// Lets every search of this process end soon, as if its time were over. What was
/// decided stays; the rest is unknown. There is no way back.
pub fn request() {
    REQUESTED.store(true, Ordering::Relaxed);
}

/// Whether [`request`] was called.
pub fn is_requested() -> bool {
    REQUESTED.load(Ordering::Relaxed)
}

/// The reason of what is unknown then.
pub(crate) const REASON: &str = "it was interrupted";

#[doc(hidden)] // former names
pub use self::request as ask;
