//! Tests of faults on real processes and links.

mod administration;
mod fake_links;
mod nemesis;
mod processes;
mod virtual_time;
