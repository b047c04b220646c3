//! The flags of `verify`, and the one place where they become a [`Reading`]: the typed options that
//! say how to read and check a history.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::Parser;
use tribunal_catalog::lookup::{self, NameKind};
use tribunal_checker::Engine;
use tribunal_histories::formats::RealOrder;
use tribunal_histories::{FailedCas, Format, Nil};
use tribunal_terminal::units::{Size, Time};

use super::initial_values::InitialArg;
use super::reading::Reading;
use crate::commands::input;

/// What can be asked of `tribunal verify`.
#[derive(Parser, Clone, Debug)]
pub struct VerifyArgs {
    /// Histories to check: files, run folders, Jepsen's `store` with all its tests, or `-` for standard input
    #[arg(required = true, value_name = "FILE|RUN")]
    pub files: Vec<PathBuf>,
    /// Whether the files are one history, such as one file for each client [default: together if
    /// different clients use the same keys at the same time; if they may be one, ask]
    #[arg(long = "files", value_parser = ["together", "apart"], value_name = "HOW")]
    pub file_relation: Option<String>,
    /// Check this specification of each key, or of all keys together; `tribunal list specs` shows
    /// all [default: by the workload in the file's header]
    #[arg(long, value_name = "SPEC")]
    pub spec: Option<String>,
    /// Check this isolation level of transactions or of a bank, such as read-committed,
    /// snapshot-isolation or serializable; `tribunal list levels` shows all [default: for a run, the
    /// level that it was checked at; else strict-serializable]
    #[arg(long, value_name = "LEVEL", conflicts_with = "spec")]
    pub level: Option<String>,
    /// Check linearizability against a model of your own: a file in Python, JavaScript or Go, a
    /// program, or a command in quotes
    #[arg(long, value_name = "MODEL", conflicts_with_all = ["spec", "level", "nil", "initial"])]
    pub model: Option<String>,
    /// Run a checker of your own on the history: a source file, a program, or a command in quotes
    #[arg(long, value_name = "CHECKER")]
    pub check: Option<String>,
    /// Run the model and the checker that the folder of a run keeps. They can do all that you can, so
    /// use this only for runs that you trust
    #[arg(long, conflicts_with_all = ["model", "check", "spec", "nil", "initial"])]
    pub trust: bool,
    /// With --spec k-atomicity: let a read return any of the N newest values [default: 1, which is
    /// linearizability]
    #[arg(long, value_name = "N")]
    pub staleness: Option<NonZeroUsize>,
    /// Allow overdrawn accounts in a bank
    #[arg(long)]
    pub negative_balances: bool,
    /// Check what the nodes of a run did instead, from the traces that `tribunal run --trace` records
    #[arg(long, conflicts_with_all = ["spec", "level", "model", "check", "trust", "staleness", "negative_balances", "from", "nil", "failed_cas", "initial", "engine", "outcome", "op", "field", "as_written", "duplicates", "timeout", "memory", "order", "as_numbers", "html", "certificate", "file_relation"])]
    pub trace: bool,
    /// The format of the files [default: detected for each file]
    #[arg(long, value_parser = input::format_parser(), value_name = "FORMAT")]
    pub from: Option<Format>,
    /// What a read that returned nil found: the initial value, or a value that is unknown [default: by the
    /// file's header, else initial]
    #[arg(long, value_parser = ["initial", "unknown"], value_name = "MEANING")]
    pub nil: Option<String>,
    /// What a failed cas means: it never happened (fail), or it found another value than its old one
    /// (observed)
    /// [default: by the file's header, else fail]
    #[arg(long, value_parser = ["fail", "observed"], value_name = "MEANING")]
    pub failed_cas: Option<String>,
    /// What the keys held at first, as JSON: one value, or {"key": value, …}; `unknown` if the store was
    /// in use before; for a bank, {"account": balance, …} [default: by the file's header, else null]
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    pub initial: Option<InitialArg>,
    /// Use only this search engine, to compare engines; `tribunal list engines` shows all [default:
    /// the most suitable ones]
    #[arg(long = "check-engine", alias = "engine", value_name = "ENGINE")]
    pub engine: Option<String>,
    #[command(flatten)]
    pub meanings: input::MeaningArgs,
    /// Give up on a file after this time, for each interpretation of it and for each check [default: 5m]
    #[arg(long = "check-timeout", alias = "timeout", value_name = "TIME")]
    pub timeout: Option<Time>,
    /// Give up on a file if reading or checking it takes more memory than this [default: 4GiB]
    #[arg(long = "check-memory", alias = "memory", value_name = "SIZE")]
    pub memory: Option<Size>,
    /// Which order of a log of events is real: that of its lines (file), or that of its times [default: file
    /// if it has Jepsen's :index or no times; else time]
    #[arg(long, value_parser = ["file", "time"], value_name = "ORDER")]
    pub order: Option<String>,
    /// Assume that transactions do not see their own writes
    #[arg(long)]
    pub own_writes_unseen: bool,
    /// Treat text that contains a number, such as "1", as that number, in keys and values
    #[arg(long)]
    pub as_numbers: bool,
    /// Write an order of the transactions that proves their isolation level to this file
    #[arg(long, value_name = "FILE")]
    pub certificate: Option<PathBuf>,
    /// Write the counterexample as an HTML report to this file; for several histories, to this
    /// folder
    #[arg(long, value_name = "PATH")]
    pub html: Option<PathBuf>,
}

impl VerifyArgs {
    /// Converts the flags into a reading. Refuses unknown names.
    pub fn to_reading(&self) -> anyhow::Result<Reading> {
        let (spec, level) = (self.spec.as_deref(), self.level.as_deref());
        Ok(Reading {
            spec: spec.map(lookup::specification).transpose()?,
            level: level.map(lookup::level).transpose()?,
            model: self.model.clone(),
            check: self.check.clone(),
            trust: self.trust,
            staleness: self.staleness,
            negative_balances: self.negative_balances,
            engine: self.engine.as_deref().map(find_engine).transpose()?,

            from: self.from,
            nil: self.nil.as_deref().map(|it| match it {
                "initial" => Nil::Initial,
                _ => Nil::Unknown,
            }),
            failed_cas: self.failed_cas.as_deref().map(|it| match it {
                "fail" => FailedCas::Fail,
                _ => FailedCas::Observed,
            }),
            initial: self.initial.clone(),
            order: self.order.as_deref().map(|it| match it {
                "file" => RealOrder::Lines,
                _ => RealOrder::Times,
            }),
            words: self.meanings.to_answer(),
            as_written: self.meanings.as_written,
            own_writes_unseen: self.own_writes_unseen,
            as_numbers: self.as_numbers,

            timeout: self.timeout,
            memory_limit: self.memory,
            certificate: self.certificate.clone(),
        })
    }

    /// Returns whether all files are one history, if the user said so with `--files`.
    pub fn are_files_together(&self) -> Option<bool> {
        self.file_relation.as_deref().map(|it| it == "together")
    }
}

fn find_engine(name: &str) -> anyhow::Result<Engine> {
    // `parse` also accepts the names of former engines.
    name.parse().or_else(|_| {
        lookup::find(NameKind::Other("engine"), name, &Engine::ALL, |it| {
            it.name()
        })
        .copied()
    })
}
