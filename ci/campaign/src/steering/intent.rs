//! The purpose of a run of a soak.

use tribunal_report::moments::MomentLead;

use super::ladder::Ladder;

pub enum Intent {
    /// The same run as `tribunal run`, with which a soak begins.
    Opening,
    /// A run with random faults.
    Blind,
    /// A run that keeps one node away for longer and longer, to see what it does on its return.
    Explore(Ladder),
    /// A run with large sizes or a long cut, which no targeted run repeats.
    Stretch,
    /// A targeted run: it repeats this lead, and injects faults at the moments that followed it.
    Aim(MomentLead),
}
