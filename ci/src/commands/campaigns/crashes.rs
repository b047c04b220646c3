//! `tribunal crashes`, and `tribunal replay` of a disk that it kept.

use std::time::Instant;

use tribunal_campaign::crashes::{self, SearchOptions};
use tribunal_nemesis::disk::crash::DiskModel;
use tribunal_plan::UserOptions;
use tribunal_plan::types::List;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::OutputFormat;

use super::args::{CrashArgs, DiskArg, ReplayArgs};

pub fn run(args: &CrashArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let options = UserOptions {
        system: Some(args.system.clone()),
        bug: args.bug.clone(),
        nodes: args.nodes.clone(),
        workload: args.workload.clone(),
        seed: args.seed,
        concurrency: Some(args.concurrency),
        sizes: args.sizes,
        maintenance: args.maintenance,
        compact_after: args.compact_after,
        set: args.set.clone(),
        without: args.without.clone(),
        ..UserOptions::default()
    };
    // On ext4, a file can grow before its data arrives, and then holds zeros after a crash. That is
    // the model `Zeros`.
    let search = SearchOptions {
        model: match args.disk {
            _ if args.kill => DiskModel::Kill,
            DiskArg::Ext4 => DiskModel::Zeros,
            DiskArg::Posix => DiskModel::Posix,
        },
        writes: args.writes,
        targets: List::items(&args.targets).to_vec(),
        limit: args.limit,
        is_one_round: args.one_round,
        is_workload_only: args.workload_only,
        jobs: args.jobs,
        keeps_disks: args.keep,
    };

    crashes::run(options, &search, &args.out)?.print(began, format)
}

pub fn replay(args: &ReplayArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    crashes::replay(&args.run, args.out.as_deref(), args.times)?.print(began, format)
}
