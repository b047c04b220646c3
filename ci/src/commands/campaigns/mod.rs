//! The commands that start nodes.
//!
//! | module | holds |
//! |---|---|
//! | [`args`] | the flags of all these commands |
//! | [`run`] | `run`, `soak` and `replay` |
//! | [`mod@replay`] | the runs of `replay` for a failure, and its answer |
//! | [`single`], [`series`] | one run with its pages; seed after seed |
//! | [`soak_part`] | the file of a soak for `merge`, from which a shard goes on |
//! | [`cut_run`] | the run of a soak that `--for` has cut short |
//! | [`shrink`], [`crashes`], [`adapter_check`] | the commands of these names |
//! | [`simulated`] | `simulate`, `replay` and `shrink` for processes in virtual time |
//! | [`up`], [`control`] | `up`, and the commands that act on its system |
//! | [`path_replay`] | `replay` of a path of the model checker |

mod args;
mod up_args;

#[cfg(unix)]
mod adapter_check;
#[cfg(unix)]
mod control;
#[cfg(unix)]
mod crashes;
#[cfg(unix)]
mod cut_run;
#[cfg(unix)]
mod path_replay;
#[cfg(unix)]
mod replay;
#[cfg(unix)]
mod run;
#[cfg(unix)]
mod series;
#[cfg(unix)]
mod shrink;
#[cfg(unix)]
mod simulated;
#[cfg(unix)]
mod single;
#[cfg(unix)]
mod soak_part;
#[cfg(windows)]
mod unsupported;
#[cfg(unix)]
mod up;

pub use self::args::{CrashArgs, ReplayArgs, RunArgs, ShrinkArgs, SoakArgs};
#[cfg(windows)]
pub use self::unsupported::{
    check_adapter, crashes, down, fault, heal, port, replay, run, shrink, simulate, soak, up,
};
pub use self::up_args::{DownArgs, FaultArgs, HealArgs, PortArgs, UpArgs};
#[cfg(unix)]
pub use self::{
    adapter_check::run as check_adapter,
    control::{down, fault, heal, port},
    crashes::run as crashes,
    run::{replay, run, soak},
    shrink::run as shrink,
    simulated::simulate,
    up::run as up,
};
