//! Panics as values.
//!
//! A state machine panics when one of its assertions fails. In a model that is a finding with a
//! path, so the panic is caught and its message and location are kept instead of printed.

use std::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

thread_local! {
    static CATCHING: Cell<bool> = const { Cell::new(false) };
    static MESSAGE: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Runs `work` and returns the message if it panics.
pub fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    install_hook();
    // Calls can nest, so restore the flag afterwards.
    let outer = CATCHING.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    CATCHING.set(outer);
    result.map_err(|_| MESSAGE.take())
}

/// Formats something with a system's own code, and reports a panic in its place.
pub(crate) fn try_format(format: impl FnOnce() -> String) -> String {
    catch_panic(format).unwrap_or_else(|panic| format!("(formatting it panics: {panic})"))
}

/// Installs a hook that silences panics which [`catch_panic`] is about to catch.
fn install_hook() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let message = info.payload_as_str().unwrap_or("a panic without a message");
            let place = info
                .location()
                .map(|at| format!(" ({at})"))
                .unwrap_or_default();
            match CATCHING.get() {
                true => MESSAGE.set(format!("{message}{place}")),
                false => previous(info),
            }
        }));
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_reported_with_its_message_and_location() {
        assert_eq!(catch_panic(|| 1), Ok(1));
        let said = catch_panic(|| panic!("term {} went back", 3)).unwrap_err();
        assert!(
            said.starts_with("term 3 went back (") && said.contains("panics.rs:"),
            "{said}"
        );
    }
}
