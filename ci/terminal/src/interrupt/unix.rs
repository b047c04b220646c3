//! The signals that end a command.

use std::io;

pub(super) use tokio::signal::unix::{Signal as Interrupt, Signal as Terminate, Signal as Hangup};
use tokio::signal::unix::{SignalKind, signal};
use tribunal_nemesis::hangup;

use super::Signals;

/// Listens for SIGINT, SIGTERM and, unless it is ignored, SIGHUP.
pub(super) fn listen() -> io::Result<Signals> {
    Ok(Signals {
        interrupt: signal(SignalKind::interrupt())?,
        terminate: signal(SignalKind::terminate())?,
        hangup: match hangup::is_ignored() {
            true => None,
            false => Some(signal(SignalKind::hangup())?),
        },
    })
}
