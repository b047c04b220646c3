//! The progress line of `tribunal crashes`. It keeps moving while the command waits for nodes.

use std::io::{self, IsTerminal};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use tribunal_terminal::progress::{ProgressLine, redraw};

/// The interval between updates. It is shorter than the period of any progress line.
const TICK: Duration = Duration::from_millis(100);

/// Prints a line that stays. The progress line returns below it.
pub fn print_above(line: &str) {
    if io::stderr().is_terminal() {
        // The search does not depend on the display.
        let _ = redraw("");
    }
    eprintln!("{line}");
}

/// A progress line that shows the time and the latest text until it is dropped.
pub struct StatusLine(Option<(Sender<String>, JoinHandle<()>)>);

impl StatusLine {
    pub fn start(began: Instant, mut text: String, suffix: String) -> StatusLine {
        let (sender, texts) = mpsc::channel();
        let thread = thread::spawn(move || {
            let mut line = ProgressLine::new();
            loop {
                match texts.recv_timeout(TICK) {
                    Ok(latest) => text = latest,
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return line.finish(),
                }
                line.show(|| format!("{} s: {text}{suffix}", began.elapsed().as_secs()));
            }
        });
        StatusLine(Some((sender, thread)))
    }

    pub fn set(&self, text: String) {
        if let Some((sender, _)) = &self.0 {
            let _ = sender.send(text);
        }
    }
}

impl Drop for StatusLine {
    /// Waits until the line is gone, so that it does not overwrite the report.
    fn drop(&mut self) {
        if let Some((sender, thread)) = self.0.take() {
            // Closing the channel ends the thread.
            drop(sender);
            let _ = thread.join();
        }
    }
}
