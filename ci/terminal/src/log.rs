//! Prints the log messages of our own libraries to stderr.

use std::io::{self, Write};

use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use super::output::plain;

/// Shows messages up to the level `default`, or those that `TRIBUNAL_LOG` selects by level and
/// target, such as `tribunal_runtime=debug,warn`.
pub fn init(default: LevelFilter) {
    let asked = std::env::var("TRIBUNAL_LOG").ok().map(|targets| {
        // Accept the old names of these crates.
        let now = targets.replace("tribunal_impls", "tribunal_runtime");
        now.replace("tribunal_models", "tribunal_search")
    });
    let asked = asked.and_then(|targets| targets.parse().ok());
    let targets = asked.unwrap_or_else(|| Targets::new().with_default(default));
    // The invariants of a run are checked from these lines of its nodes.
    let targets = targets.with_target("claim", LevelFilter::INFO);
    let lines = tracing_subscriber::fmt::layer().with_writer(|| EscapedStderr);
    let lines = lines.with_ansi(false);
    let all = tracing_subscriber::registry().with(lines).with(targets);
    let _ = all.try_init();
}

/// A writer to stderr that escapes control characters, because messages may contain text from other
/// programs.
struct EscapedStderr;

impl Write for EscapedStderr {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(bytes);
        io::stderr().write_all(plain(&text).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}
