//! The signals that end a command on Windows: Ctrl-C, Ctrl-Break, or closing the console.

use std::io;

pub(super) use tokio::signal::windows::{
    CtrlBreak as Terminate, CtrlC as Interrupt, CtrlClose as Hangup,
};
use tokio::signal::windows::{ctrl_break, ctrl_c, ctrl_close};

use super::Signals;

pub(super) fn listen() -> io::Result<Signals> {
    Ok(Signals {
        interrupt: ctrl_c()?,
        terminate: ctrl_break()?,
        hangup: Some(ctrl_close()?),
    })
}
