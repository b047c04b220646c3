//! The part of a plan that says whether a run is one of a series, such as a soak. A *swarm* is a
//! series that chooses each run's options at random.

use tribunal_nemesis::{DiskCall, Node};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeriesState {
    /// The run must test everything that was asked for by itself.
    Alone,
    /// The run is one of several. Each kind of fault needs an effect in only one of them.
    InSeries(DrawnParts),
}

/// The parts of a plan that a swarm has chosen at random, and not the user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DrawnParts {
    /// True if the soak has chosen the kinds of fault. `has_rate` says the same of the rate.
    pub has_faults: bool,
    pub has_rate: bool,
    /// True if the soak has written the schedule, to reach a trigger point or to hit it.
    pub is_steered: bool,
    pub watch: FileWatch,
}

/// The calls on files that a run counts, so that its soak learns their trigger points.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FileWatch {
    #[default]
    Off,
    /// All calls but writes, whose interception slows a node down.
    WithoutWrites,
    WithWritesOf(Node),
}

impl SeriesState {
    /// Returns whether a swarm has chosen the rate. The clients are not expected to reach such a
    /// rate.
    pub fn has_drawn_rate(self) -> bool {
        matches!(self, SeriesState::InSeries(drawn) if drawn.has_rate)
    }

    pub fn is_steered(self) -> bool {
        matches!(self, SeriesState::InSeries(drawn) if drawn.is_steered)
    }

    pub fn watches_files(self) -> bool {
        matches!(self, SeriesState::InSeries(drawn) if drawn.watch != FileWatch::Off)
    }

    /// Returns the most frequent kind of call that is counted at a node, if any is. All rarer kinds
    /// are counted too.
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

    /// Returns whether other runs may make up for this one if none of its faults takes effect. A
    /// run with all the kinds of `--faults all` must have an effect of its own. A swarm gives each
    /// run only a few of those kinds, so its runs need not.
    pub fn can_leave_faults_to_others(self, has_all_faults: bool) -> bool {
        match self {
            SeriesState::Alone => false,
            SeriesState::InSeries(drawn) => !has_all_faults || drawn.has_faults,
        }
    }
}
