//! A thread that ends when its input is closed.

use std::io;
use std::thread::{self, JoinHandle};

/// A thread with its input. Dropping the worker drops `input`, which must end the thread, and then
/// waits for the thread.
#[derive(Debug)]
pub(super) struct Worker<T> {
    pub input: Option<T>,
    thread: Option<JoinHandle<()>>,
}

impl<T> Worker<T> {
    pub fn start(name: &str, input: T, work: impl FnOnce() + Send + 'static) -> io::Result<Self> {
        let thread = thread::Builder::new().name(name.to_owned()).spawn(work)?;
        let (input, thread) = (Some(input), Some(thread));
        Ok(Worker { input, thread })
    }
}

impl<T> Drop for Worker<T> {
    fn drop(&mut self) {
        self.input = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
