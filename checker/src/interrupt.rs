//! Cancels running checks before they reach their limits, for example on Ctrl-C.

use std::sync::atomic::{AtomicBool, Ordering};

static REQUESTED: AtomicBool = AtomicBool::new(false);

/// Makes every search in this process end soon, as if its time were up. Verdicts that were reached
/// stay, and the rest are unknown. The request cannot be withdrawn.
pub fn request() {
    REQUESTED.store(true, Ordering::Relaxed);
}

/// Returns true if [`request`] was called.
pub fn is_requested() -> bool {
    REQUESTED.load(Ordering::Relaxed)
}

/// The reason that an unknown verdict gives after an interruption.
pub(crate) const REASON: &str = "it was interrupted";

#[doc(hidden)] // former names
pub use self::request as ask;
