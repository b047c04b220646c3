//! Ctrl-C: the first one ends the work early, and the second one ends the program.

#[cfg_attr(unix, path = "interrupt/unix.rs")]
#[cfg_attr(windows, path = "interrupt/windows.rs")]
mod system;

use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::Context as _;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tribunal_runtime::adapter::BoxFuture;

use super::exit;

/// Signals within this time count as one: `timeout` signals a command, and then its process group.
const DEBOUNCE: Duration = Duration::from_millis(100);

/// The user's request to end. All clones see it.
#[derive(Clone)]
pub struct Interrupt(watch::Receiver<bool>);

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
    /// Listens for signals in a runtime. The first one prints `first`, and the next one `second`.
    pub fn listen(first: &'static str, second: &'static str) -> anyhow::Result<Interrupt> {
        let (sender, receiver) = watch::channel(false);
        let mut signals = system::listen().context("listen for Ctrl-C")?;
        let listen: BoxFuture<'static, ()> = Box::pin(async move {
            signals.next().await;
            eprintln!("interrupted: {first}; press Ctrl-C again to quit at once");
            sender.send_replace(true);
            // The end of a terminal or a parent is not a second request.
            signals.hangup = None;
            let once = Instant::now() + DEBOUNCE;
            while timeout_at(once, signals.next()).await.is_ok() {}
            signals.next().await;
            eprintln!("interrupted twice: no verdict{second}");
            // The nodes die with this process.
            std::process::exit(exit::HARNESS.into());
        });
        tokio::spawn(listen);
        Ok(Interrupt(receiver))
    }

    /// Like [`Self::listen`], without a runtime. Listens until the returned one is dropped.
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

    pub fn is_set(&self) -> bool {
        *self.0.borrow()
    }

    pub async fn wait(&mut self) {
        if self.0.wait_for(|asked| *asked).await.is_err() {
            // Without a listener, no signal will ever arrive.
            std::future::pending::<()>().await;
        }
    }
}

pub fn new_runtime(threads: usize) -> anyhow::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    let built = builder.worker_threads(threads).enable_all().build();
    built.context("start the runtime")
}
