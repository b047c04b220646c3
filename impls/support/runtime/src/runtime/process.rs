//! The process around a node: signals, panics, exit codes.
//!
//! A node is the system under test, so its exit codes are not those of a verdict: 143 after SIGTERM
//! and 130 after SIGINT, as in shells, and those in [`options`](crate::options).

use std::cell::Cell;
use std::io::{self, Write};
use std::panic;
use std::pin::Pin;
use std::process;
use std::thread;

use nix::sys::signal::Signal;
use tokio::signal::unix::{SignalKind, signal};
use tribunal_histories::escape::error_chain;

use super::host::scripted;
use super::node::{ServerNode, Setup};
use super::{EXIT_CRASH_AT, EXIT_DISK, EXIT_PANIC, EXIT_REFUSED, NodeError, Options, ReadyNode};
use crate::service::Service;
use crate::untyped::{self, DynConfig, ServiceType};

/// Runs a node until it is stopped, and returns the exit code. With `exit_with_parent`, the end of
/// standard input also ends the process.
///
/// Reports on stderr when the node is ready, and why it failed. Call this only once in a process,
/// because it sets the panic hook.
pub fn serve<M: Service>(options: Options, config: M::Config, exit_with_parent: bool) -> u8 {
    let machine = untyped::service_type::<M>();
    run_node(
        options,
        machine,
        Setup::Fixed(Box::new(config)),
        exit_with_parent,
    )
}

pub(crate) fn run_node(
    options: Options,
    machine: &'static ServiceType,
    setup: Setup,
    exit_with_parent: bool,
) -> u8 {
    exit_on_panic();
    if exit_with_parent && let Err(error) = exit_with_stdin() {
        return report_error(&NodeError::System(error));
    }
    let (node, name) = (options.node, machine.kind.name);
    let announce = |ready: &ReadyNode| {
        let (peers, clients, recovery) = (ready.peers, ready.clients, &ready.recovery);
        let (incarnation, frames) = (recovery.incarnation, recovery.frames);
        let torn = match recovery.torn_bytes {
            0 => String::new(),
            bytes => format!(", {bytes} bytes of an interrupted write cut off"),
        };
        log_line(&format!(
            "{node} ready: {name} incarnation {incarnation}, peers on {peers}, clients on {clients}, \
             {frames} frames recovered{torn}"
        ));
    };
    let stopped_by = Cell::new(Signal::SIGTERM);
    let ended = block_on(Box::pin(async {
        let stop = stop_requested()?;
        let stop = async { stopped_by.set(stop.await) };
        let node = ServerNode::start(options, machine, setup, None).await?;
        announce(&node.ready);
        node.run(stop).await
    }));
    match ended {
        Ok(()) => {
            let signal = stopped_by.get();
            log_line(&format!("{node} stops: {}", signal.as_str()));
            // As in shells, the exit code is 128 plus the signal's number.
            128 + signal as u8
        }
        Err(error) => report_error(&error),
    }
}

/// Runs a node that takes its inputs from a harness on standard input, and returns the exit code.
pub(crate) fn run_script(options: Options, machine: &'static ServiceType, config: DynConfig) -> u8 {
    exit_on_panic();
    let ended = block_on(Box::pin(async {
        let Some(first) = scripted::read_input()? else {
            return Ok(());
        };
        let node = ServerNode::start(options, machine, Setup::Fixed(config), Some(&first)).await?;
        node.follow(first.input).await
    }));
    ended.map_or_else(|error| report_error(&error), |()| 0)
}

/// Runs a node in this thread. The box reduces compile time: tokio's functions that run a future
/// get a single type.
fn block_on(
    node: Pin<Box<dyn Future<Output = Result<(), NodeError>> + '_>>,
) -> Result<(), NodeError> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().build()?.block_on(node)
}

fn report_error(error: &NodeError) -> u8 {
    log_line(&format!("error: failed to {}", error_chain(error)));
    match error {
        NodeError::Disk(_) | NodeError::Trace(_) => EXIT_DISK,
        _ => EXIT_REFUSED,
    }
}

/// Writes a line to stderr in one piece, because others read it at the same time.
fn log_line(line: &str) {
    // An error means that there is no reader left.
    let _ = io::stderr().write_all(format!("{line}\n").as_bytes());
}

/// Prints `mark`, which names the place that a harness has chosen for the crash. Then ends the
/// process at once, without cleanup, writes or syncs.
pub(super) fn crash(mark: &str) -> ! {
    log_line(mark);
    // SAFETY: ends the process and touches none of its memory.
    unsafe { nix::libc::_exit(EXIT_CRASH_AT.into()) }
}

fn stop_requested() -> io::Result<impl Future<Output = Signal>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => Signal::SIGTERM,
            _ = interrupt.recv() => Signal::SIGINT,
        }
    })
}

/// Makes any panic end the process. Otherwise, a node whose task has panicked would still look
/// alive.
fn exit_on_panic() {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |about| {
        report(about);
        process::exit(EXIT_PANIC.into());
    }));
}

/// Ends the process when the other end of its standard input closes, because its harness is gone.
fn exit_with_stdin() -> io::Result<()> {
    let wait = || {
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
        process::exit(0)
    };
    thread::Builder::new().name("stdin".into()).spawn(wait)?;
    Ok(())
}
