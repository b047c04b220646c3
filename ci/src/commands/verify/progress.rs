//! Shows the progress of `verify`. After Ctrl-C, the files that are not yet decided are unknown.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use tribunal_checker::interrupt;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::progress::ProgressLine;
use tribunal_terminal::units::HumanTime;

/// The time after which progress is first shown.
const PROGRESS_DELAY: Duration = Duration::from_millis(300);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Calls `check` with each file and its number.
pub fn for_each_file(files: &[PathBuf], mut check: impl FnMut(usize, &Path)) {
    let current = &AtomicUsize::new(0);
    thread::scope(|scope| {
        // Dropping the sender ends the thread.
        let (_sender, is_over) = channel();
        scope.spawn(move || show_progress(files, current, &is_over));
        for (at, file) in files.iter().enumerate() {
            current.store(at, Ordering::Relaxed);
            check(at, file);
        }
    });
}

fn show_progress(files: &[PathBuf], current: &AtomicUsize, is_over: &Receiver<()>) {
    // Waits for `time`, and returns whether the work is still going on.
    let lasts = |time| is_over.recv_timeout(time) == Err(RecvTimeoutError::Timeout);
    if !lasts(PROGRESS_DELAY) {
        return;
    }
    // The message for the first Ctrl-C.
    let said = "printing the results so far";
    let Ok((interrupted, _runtime)) = Interrupt::listen_blocking(said) else {
        return;
    };
    let (began, mut line) = (Instant::now(), ProgressLine::new());
    while lasts(POLL_INTERVAL) {
        line.show(|| {
            let at = current.load(Ordering::Relaxed);
            let time = HumanTime(began.elapsed());
            let of = match files.len() {
                1 => String::new(),
                all => format!(", {} of {all}", at + 1),
            };
            format!("checking {}{of}: {time}", files[at].display())
        });
        if interrupted.is_set() {
            interrupt::request();
        }
    }
    line.finish();
}
