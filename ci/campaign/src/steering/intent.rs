//! The reason why a soak has chosen a run. That decides what the soak learns from the run
//! afterwards.
//!
//! A soak looks for rare trigger points, such as the rename of a snapshot that a node has received.
//! It remembers the conditions that led to each, and repeats them to inject a fault just there.

use tribunal_report::moments::MomentLead;

use super::ladder::Ladder;

pub enum Intent {
    /// The same run as `tribunal run`, with which a soak begins.
    Opening,
    /// A run with random faults.
    Blind,
    /// A run that looks for trigger points. It kills, pauses or cuts off one node several times,
    /// each time for longer, to see what the node does on its return. The `Ladder` has the node,
    /// the fault and the times.
    Explore(Ladder),
    /// A run with very much data, or with a cut that lasts a minute. The soak does not try to
    /// repeat its conditions.
    Stretch,
    /// A run that injects faults at trigger points. The `MomentLead` has the conditions that it
    /// repeats to reach them: a node, a load, and perhaps an outage.
    Aim(MomentLead),
}
