//! The progress of a command on stderr: an updated line on a terminal, or new lines in a log.

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use super::output::{Screen, plain, summary_width, wrap_beside};

/// The interval between progress updates, on a terminal or elsewhere.
pub fn period(terminal: bool) -> Duration {
    match terminal {
        true => Duration::from_millis(200),
        false => Duration::from_secs(5),
    }
}

/// Replaces the last line of the terminal. A wrapped line could not be replaced, so it is cut.
pub fn redraw(text: &str) -> io::Result<()> {
    let text = plain(text).replace('\n', " ");
    let room = Screen::of_stderr().map_or(usize::MAX, |screen| screen.width);
    let text: String = text.chars().take(room).collect();
    write!(io::stderr(), "\r\x1b[K{text}")
}

/// Removes the progress line that another thread has drawn.
pub fn clear() {
    if io::stderr().is_terminal() {
        let _ = redraw("");
    }
}

/// Prints a message at any time. On a terminal, it replaces the progress line.
pub(crate) fn interject(label: &str, text: &str) {
    let Some(screen) = Screen::of_stderr() else {
        eprintln!("{}", wrap_beside(label, text, summary_width()).join("\n"));
        return;
    };

    // Ignore errors, because the terminal may be gone.
    let lines = wrap_beside(label, text, screen.width).join("\n");
    let _ = writeln!(io::stderr(), "\r\x1b[K{lines}");
}

pub struct ProgressLine {
    terminal: bool,
    next: Instant,
    shown: bool,
}

impl Default for ProgressLine {
    fn default() -> Self {
        Self::new()
    }
}

impl ProgressLine {
    /// Creates a line that appears only if the command takes a while.
    pub fn new() -> Self {
        let terminal = std::io::stderr().is_terminal();
        ProgressLine {
            terminal,
            next: Instant::now() + period(terminal),
            shown: false,
        }
    }

    pub fn is_terminal(&self) -> bool {
        self.terminal
    }

    pub fn show(&mut self, text: impl FnOnce() -> String) {
        let now = Instant::now();
        if now < self.next {
            return;
        }
        self.next = now + period(self.terminal);
        self.shown = true;
        let text = text();
        // Ignore errors: the command must not fail because of its progress line.
        let _ = match self.terminal {
            true => redraw(&text),
            false => writeln!(std::io::stderr(), "{}", plain(&text)),
        };
    }

    pub fn finish(&mut self) {
        if self.terminal && self.shown {
            let _ = redraw("");
        }
    }
}
