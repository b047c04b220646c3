//! The purpose of a run of a soak.

use tribunal_report::moments::MomentLead;

use super::ladder::Ladder;

pub enum Intent {
    /// The run of `tribunal run`, with which a soak begins.
    Opening,
    Blind,
    Explore(Ladder),
    /// It has large sizes or a long cut, which no aimed run repeats.
    Stretch,
    /// It repeats this lead.
    Aim(MomentLead),
}
