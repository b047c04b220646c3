//! The purpose of a run of a soak.

use super::ladder::Ladder;
use crate::report::moments::MomentLead;

pub enum Intent {
    Blind,
    Explore(Ladder),
    /// It repeats this lead.
    Aim(MomentLead),
}
