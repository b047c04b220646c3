//! Ends work early, on Ctrl-C or at a deadline. A second Ctrl-C ends the program.
//!
//! The deadline of `--for` ends work in the same way as Ctrl-C. Work that was ended early is never valid.

#[cfg_attr(unix, path = "interrupt/unix.rs")]
#[cfg_attr(windows, path = "interrupt/windows.rs")]
mod system;

use std::fmt;
use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::Context as _;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};
use tribunal_runtime::adapter::BoxFuture;

use super::exit;
use super::progress::interject;

/// Signals within this time count as one: `timeout` signals a command, and then its process group.
const DEBOUNCE: Duration = Duration::from_millis(100);

/// The time that work may take to wind down after a deadline. Most heals and operations need far
/// less.
const WIND_DOWN: Duration = Duration::from_secs(3);

/// A request to end: the user's signal, or a deadline. All clones see it.
#[derive(Clone)]
pub struct Interrupt {
    signal: watch::Receiver<bool>,
    deadline: Option<Instant>,
}

/// The error for work that a deadline ended before it had anything to report.
#[derive(Debug)]
pub struct OutOfTime;

impl fmt::Display for OutOfTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the time of --for was up")
    }
}

impl std::error::Error for OutOfTime {}

struct Signals {
    interrupt: system::Interrupt,
    terminate: system::Terminate,
    /// `None` if the command ignores the end of its terminal.
    hangup: Option<system::Hangup>,
}

impl Signals {
    async fn next(&mut self) {
        let hangup = async {
            match &mut self.hangup {
                Some(hangup) => hangup.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            _ = hangup => {}
        }
    }
}

impl Interrupt {
    /// Listens for signals, within a runtime. The first signal prints `first`. The next prints
    /// `second`, and ends the program.
    pub fn listen(first: &'static str, second: &'static str) -> anyhow::Result<Interrupt> {
        let (sender, receiver) = watch::channel(false);
        let mut signals = system::listen().context("listen for Ctrl-C")?;
        let listen: BoxFuture<'static, ()> = Box::pin(async move {
            signals.next().await;
            interject(
                "interrupted: ",
                &format!("{first}; press Ctrl-C again to quit at once"),
            );
            sender.send_replace(true);
            // The end of a terminal or a parent is not a second request.
            signals.hangup = None;
            // Swallow the duplicates of the first signal.
            let once = Instant::now() + DEBOUNCE;
            while timeout_at(once, signals.next()).await.is_ok() {}
            signals.next().await;
            interject("interrupted twice: ", &format!("no verdict{second}"));
            // The nodes die with this process.
            std::process::exit(exit::HARNESS.into());
        });
        tokio::spawn(listen);
        Ok(Interrupt {
            signal: receiver,
            deadline: None,
        })
    }

    /// Like [`Self::listen`], for callers without a runtime. Listens until the returned runtime is
    /// dropped.
    pub fn listen_blocking(first: &'static str) -> anyhow::Result<(Interrupt, Runtime)> {
        let runtime = new_runtime(1)?;
        let guard = runtime.enter();
        let interrupt = Interrupt::listen(first, "")?;
        drop(guard);
        Ok((interrupt, runtime))
    }

    pub fn flow(&self) -> ControlFlow<()> {
        match self.is_set() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }

    /// Also ends the work when `limit` has passed since `began`.
    pub fn with_time_limit(self, began: std::time::Instant, limit: Duration) -> Interrupt {
        let deadline = began.checked_add(limit).map(Instant::from_std);
        Interrupt { deadline, ..self }
    }

    pub fn deadline(&self) -> Option<std::time::Instant> {
        self.deadline.map(Instant::into_std)
    }

    pub fn is_set(&self) -> bool {
        self.is_signalled() || self.is_out_of_time()
    }

    pub fn is_signalled(&self) -> bool {
        *self.signal.borrow()
    }

    /// Returns whether the deadline, rather than the user, has ended the work.
    pub fn is_out_of_time(&self) -> bool {
        !self.is_signalled() && self.deadline.is_some_and(|it| it <= Instant::now())
    }

    /// The error for work that was ended `when`, such as "before the cluster served".
    pub fn to_error(&self, when: &str) -> anyhow::Error {
        if self.is_out_of_time() {
            return OutOfTime.into();
        }
        exit::usage(format!("interrupted {when}"))
    }

    pub async fn wait(&mut self) {
        let signalled = async {
            if self.signal.wait_for(|asked| *asked).await.is_err() {
                // Without a listener, no signal will ever arrive.
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            () = signalled => {}
            () = sleep_until_some(self.deadline) => {}
        }
    }

    /// Completes when work that has not wound down since the deadline must be abandoned.
    pub fn overdue(&self) -> impl Future<Output = ()> + use<> {
        sleep_until_some(self.deadline.and_then(|it| it.checked_add(WIND_DOWN)))
    }
}

async fn sleep_until_some(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

pub fn new_runtime(threads: usize) -> anyhow::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    let built = builder.worker_threads(threads).enable_all().build();
    built.context("start the runtime")
}
