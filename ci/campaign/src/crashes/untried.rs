//! The work that `--for` left undone in `tribunal crashes`, and the time that it would need.
//!
//! A *crash point* is a position between system calls at which a node may crash. It has *had a
//! disk* once the nodes were restarted on one set of files that this crash can leave.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use tribunal_terminal::units::{Time, plural, with_commas};

/// The factor on estimates, so that the advice works on a host that is a little slower.
const MARGIN: f64 = 1.5;

/// The shortest time assumed for a restart with its reads, before one has been measured.
const RESTART_MIN: Duration = Duration::from_millis(500);

#[derive(Serialize)]
pub struct Untried {
    /// The crash points that have had no disk. `None` if the recording did not end.
    pub crash_points: Option<u64>,
    /// The crashes that were left, at all points and in recoveries. Some leave the same disk.
    pub crashes: Option<u64>,
    /// False if there are more crashes than were counted.
    pub is_count_complete: bool,
    /// An estimate of the `--for` that gives each crash point a disk. If all have had one, the
    /// estimate is for all crashes that were counted.
    pub seconds_needed: f64,
}

impl Untried {
    /// Estimates the work if the time was up after `spent`, before the end of the recording. Each
    /// write brings about one crash point, which costs a start.
    pub fn before_search(
        spent: Duration,
        start: Duration,
        recording_left: Duration,
        writes: u32,
    ) -> Untried {
        // Allow four more starts, for the shutdown and for the restart with nothing lost.
        let restarts = start.max(RESTART_MIN).saturating_mul(writes + 4);
        Untried {
            crash_points: None,
            crashes: None,
            is_count_complete: false,
            seconds_needed: MARGIN * (spent + recording_left + restarts).as_secs_f64(),
        }
    }

    /// Estimates the work if the search has left these crash points and crashes, of which each
    /// takes `per_crash`.
    pub fn in_search(
        spent: Duration,
        per_crash: Duration,
        crash_points: u64,
        crashes: u64,
        is_count_complete: bool,
    ) -> Untried {
        let needed = if crash_points > 0 {
            crash_points
        } else {
            crashes
        };
        let seconds = spent.as_secs_f64() + per_crash.as_secs_f64() * needed as f64;
        Untried {
            crash_points: Some(crash_points),
            crashes: Some(crashes),
            is_count_complete,
            seconds_needed: MARGIN * seconds,
        }
    }

    /// Returns whether each crash point has had a disk, which a valid verdict needs.
    pub fn has_tried_all_points(&self) -> bool {
        self.crash_points == Some(0)
    }
}

impl fmt::Display for Untried {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let needed = Time::rounded_up(Duration::from_secs_f64(self.seconds_needed));
        match (self.crash_points, self.crashes) {
            (Some(0), Some(crashes)) => {
                let at_least = if self.is_count_complete {
                    ""
                } else {
                    "at least "
                };
                let noun = if crashes == 1 { "crash" } else { "crashes" };
                let crashes = with_commas(crashes);
                write!(
                    f,
                    "the time was up with {at_least}{crashes} more {noun} untried; try --for {needed}"
                )
            }
            (Some(points), _) => {
                let points = plural(points, "crash point");
                write!(
                    f,
                    "the time was up with {points} untried; try --for {needed}"
                )
            }
            (None, _) => write!(
                f,
                "the time was up before the workload was recorded, so all crash points are untried; try \
                 --for {needed}, or fewer --writes"
            ),
        }
    }
}
