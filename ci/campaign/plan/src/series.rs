//! Records whether a run stands alone, or is one of a *series* of runs, such as a soak.
//!
//! The verdict depends on this. A single run is unknown if a kind of fault that the user asked for
//! never took effect. In a series, another run can make up for that. A soak also chooses some
//! options itself, and a run is not blamed for missing what the user never asked for.

use tribunal_nemesis::{DiskCall, Node};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeriesState {
    /// The run must test everything that was asked for by itself.
    Alone,
    /// The run is one of several. Each kind of fault needs an effect in only one of them.
    InSeries(DrawnParts),
}

/// The parts of a plan that a soak has *drawn*: chosen by itself, in place of the user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DrawnParts {
    /// True if the soak has chosen the kinds of fault.
    pub has_faults: bool,
    /// True if the soak has chosen the rate of operations.
    pub has_rate: bool,
    /// True if the run is *steered*: the soak has written its schedule of faults, to bring about a
    /// trigger point or to hit it.
    pub is_steered: bool,
    pub watch: FileWatch,
}

/// The system calls on the nodes' files that a run counts, so that its soak finds trigger points
/// among them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FileWatch {
    #[default]
    Off,
    /// All calls but writes, whose interception slows a node down.
    WithoutWrites,
    /// The same, and also the writes of this one node.
    WithWritesOf(Node),
}

impl SeriesState {
    /// Returns whether a soak has chosen the rate. The user did not ask for that rate, and so needs
    /// no note if the clients stay below it.
    pub fn has_drawn_rate(self) -> bool {
        matches!(self, SeriesState::InSeries(drawn) if drawn.has_rate)
    }

    pub fn is_steered(self) -> bool {
        matches!(self, SeriesState::InSeries(drawn) if drawn.is_steered)
    }

    pub fn watches_files(self) -> bool {
        matches!(self, SeriesState::InSeries(drawn) if drawn.watch != FileWatch::Off)
    }

    /// Returns the calls to intercept at a node:
    ///
    /// - `None`: no calls.
    /// - `Sync`: syncs, and rare calls such as renames.
    /// - `Write`: all of those, and writes too.
    pub fn counted_calls(self, node: Node) -> Option<DiskCall> {
        let SeriesState::InSeries(drawn) = self else {
            return None;
        };
        match drawn.watch {
            FileWatch::Off => None,
            FileWatch::WithWritesOf(watched) if watched == node => Some(DiskCall::Write),
            FileWatch::WithWritesOf(_) | FileWatch::WithoutWrites => Some(DiskCall::Sync),
        }
    }

    pub fn watch_files(&mut self, watch: FileWatch) {
        if let SeriesState::InSeries(drawn) = self {
            drawn.watch = watch;
        }
    }

    /// Returns whether this run can be valid even if none of its faults takes effect.
    /// `has_all_faults` is true under `--faults all`.
    ///
    /// | run | result | reason |
    /// |---|---|---|
    /// | alone | false | no other run can make up for it |
    /// | in a series, and it tries all kinds of fault | false | with every kind to try, at least one must take effect |
    /// | in a series, with the default kinds, or some that the user or the soak has picked | true | another run may give those an effect |
    pub fn can_leave_faults_to_others(self, has_all_faults: bool) -> bool {
        match self {
            SeriesState::Alone => false,
            SeriesState::InSeries(drawn) => {
                let has_soak_picked_kinds = drawn.has_faults;
                let tries_all_kinds = has_all_faults && !has_soak_picked_kinds;
                !tries_all_kinds
            }
        }
    }
}
