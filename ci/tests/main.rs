//! The binary as it is used: one program of tests, so that the libraries are
//! linked once.

mod adapters;
mod browser;
mod campaign;
mod crashes;
mod engines;
mod environment;
mod etcd_files;
mod explorer;
mod files;
mod findings;
mod floors;
mod jepsen_store;
mod maelstrom;
mod manual;
mod merge;
mod nodes;
mod own_models;
mod own_tests;
mod protocols;
mod replay;
mod serve;
mod service_disks;
mod services;
mod simulate;
mod specifications;
mod suite;
mod suites;
mod support;
mod terminal;
mod thin_runs;
mod time_limits;
mod usage;
mod user_histories;
mod variety;
mod verify;
