//! A *reading*: one way for `verify` to read and check a history.
//!
//! The first reading holds the user's flags. An ambiguous file then raises *questions*, such as
//! what a read of nil means. Each *answer* is a list of further flags, such as `--nil unknown`, and
//! gives another reading. So a reading can always be printed as a command that the user can type.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tribunal_checker::checkers::Checker;
use tribunal_checker::consistency::Property;
use tribunal_checker::{Engine, Limits, Resource, Spec};
use tribunal_histories::formats::{RealOrder, Ties};
use tribunal_histories::{Answer, Choice, FailedCas, Format, History, Nil, ReadOptions};
use tribunal_terminal::output::shell_flag;
use tribunal_terminal::units::{Size, Time};
use tribunal_workload::Judge;

use super::initial_values::{self, InitialArg};
use super::jepsen_store::JepsenTest;
use super::show;

/// The default time limit of the search for an order.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The default memory limit of the search, in bytes.
const MEMORY: usize = 4 << 30;

/// One way to read and check a history. The file decides whatever is `None`.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// The built-in checker, chosen by its specification, such as `cas-register`.
    pub spec: Option<Checker>,
    /// The built-in checker, chosen by an isolation level instead.
    pub level: Option<Checker>,
    /// The command of the user's own model.
    pub model: Option<String>,
    /// The command of the user's own checker.
    pub check: Option<String>,
    /// True to run the model and the checker that the folder of a run has kept.
    pub trust: bool,
    /// For k-atomicity, the number of newest values that a read may return.
    pub staleness: Option<NonZeroUsize>,
    /// True if the accounts of a bank may be overdrawn.
    pub negative_balances: bool,
    /// The algorithm that searches for a linearization.
    pub engine: Option<Engine>,

    /// The format of the file.
    pub from: Option<Format>,
    /// The meaning of a read of nil.
    pub nil: Option<Nil>,
    /// The meaning of a failed cas: it either proves nothing, or has read another value.
    pub failed_cas: Option<FailedCas>,
    /// The values that the keys held before the history.
    pub initial: Option<InitialArg>,
    /// The order in which the events really happened: that of the lines, or that of their times.
    pub order: Option<RealOrder>,
    /// The meanings of the file's words, from `--field`, `--op`, `--outcome` and
    /// `--repeated-lines`. The user's flags and the answers to questions have the same form, so
    /// both are an `Answer`.
    pub words: Answer,
    /// True to compare responses as they are written. Otherwise, if no response equals a written
    /// value, the import tries to decode them, for example from base64.
    pub as_written: bool,
    /// True if a transaction's reads do not see its own writes.
    pub own_writes_unseen: bool,
    /// True to treat a text such as "1" as that number.
    pub as_numbers: bool,

    pub timeout: Option<Time>,
    pub memory_limit: Option<Size>,
    /// The file for an order of the transactions that proves their isolation level.
    pub certificate: Option<PathBuf>,
}

impl Reading {
    /// Returns this reading as if the flags of `answer` had been typed too.
    pub fn with(&self, answer: &Answer) -> Reading {
        let mut reading = self.clone();
        for choice in &answer.choices {
            match choice {
                Choice::Spec(name) => {
                    reading.spec = Checker::SPECS.iter().copied().find(|it| it.name() == name);
                }
                Choice::Nil(nil) => reading.nil = Some(*nil),
                Choice::Initial(value) => {
                    let known = value.clone().map(InitialArg::Value);
                    reading.initial = Some(known.unwrap_or(InitialArg::Unknown));
                }
                Choice::Order(order) => reading.order = Some(*order),
                word => reading.words.choices.push(word.clone()),
            }
        }
        reading
    }

    /// Returns whether `words` already has all flags of `answer`. Such an answer would only give
    /// this reading again.
    pub fn has_words(&self, answer: &Answer) -> bool {
        let mut choices = answer.choices.iter();
        !answer.choices.is_empty() && choices.all(|it| self.words.choices.contains(it))
    }

    /// Returns the checker for every file, if `--spec` or `--level` names one.
    pub fn checker(&self) -> Option<Checker> {
        self.spec.or(self.level)
    }

    /// Applies the flags about values, which override the history's header, and returns `judge`
    /// with the flags' options. Refuses flags that do not apply to `judge`.
    ///
    /// A `Judge` says how the history is checked. Usually it is `History`, with a built-in
    /// `Checker`. The checker `Order` is linearizability with some specification.
    pub fn apply(&self, mut judge: Judge, history: &mut History) -> anyhow::Result<Judge> {
        let (checker, spec) = match judge {
            Judge::History(checker @ Checker::Order(spec)) => (Some(checker), Some(spec)),
            Judge::History(checker) => (Some(checker), None),
            Judge::Detection | Judge::OwnCheck | Judge::Tests | Judge::Properties => (None, None),
        };
        if let Some(misplaced) = self.find_misplaced_flag(checker, spec) {
            let name = judge.name();
            refuse!("{misplaced}, but the history is checked as {name}");
        }

        match &mut judge {
            Judge::History(Checker::Weaker { staleness, .. }) => {
                *staleness = self.staleness.map_or(*staleness, NonZeroUsize::get);
            }
            Judge::History(Checker::Bank { overdrafts, .. }) => {
                *overdrafts = self.negative_balances
            }
            _ => {}
        }

        history.header.failed_cas = self.failed_cas.unwrap_or(history.header.failed_cas);
        if let (Some(initial), Some(checker)) = (&self.initial, checker) {
            initial_values::apply(history, initial, checker)?;
        }
        // A counter that nobody has changed may be read as nil. Treat that as its initial value.
        if spec == Some(Spec::Counter) && self.nil != Some(Nil::Unknown) {
            initial_values::fill_nil_counts(history);
        }
        Ok(judge)
    }

    /// Describes the first flag that does not apply to the built-in `checker`, which is `None` if
    /// the history is checked in another way. `spec` is set if it checks linearizability.
    fn find_misplaced_flag(
        &self,
        checker: Option<Checker>,
        spec: Option<Spec>,
    ) -> Option<&'static str> {
        let is_isolation_level = matches!(checker, Some(Checker::Level(_)));
        let is_bank = matches!(checker, Some(Checker::Bank { .. }));
        let is_txn = is_isolation_level || spec == Some(Spec::MultiRegister);
        let has_keys =
            is_isolation_level || spec.is_some() || matches!(checker, Some(Checker::Weaker { .. }));
        let is_k_atomicity = checker.is_some_and(|it| it.name() == Property::KAtomicity.name());
        let allows_nil_unknown = spec.is_none_or(Spec::has_unknown_values);
        let is_nil_unknown = self.nil == Some(Nil::Unknown);
        let has_conditions = spec.is_some_and(Spec::has_conditions);
        let misplaced = match self {
            _ if self.staleness.is_some() && !is_k_atomicity => "--staleness is about k-atomicity",
            _ if self.negative_balances && !is_bank => "--negative-balances is about banks",
            _ if self.engine.is_some() && spec.is_none() => {
                "--check-engine is about the search for an order"
            }
            _ if self.certificate.is_some() && !is_isolation_level => {
                "--certificate is about transactions"
            }
            _ if self.own_writes_unseen && !is_txn => "--own-writes-unseen is about transactions",
            _ if self.nil.is_some() && !has_keys => "--nil is about reads of single keys",
            _ if is_nil_unknown && !allows_nil_unknown => {
                "--nil unknown is about values that a read returns"
            }
            _ if self.failed_cas.is_some() && !has_conditions => {
                "--failed-cas is about conditional operations such as cas"
            }
            _ if self.initial.is_some() && !has_keys && !is_bank => {
                "--initial is about initial values"
            }
            _ => return None,
        };
        Some(misplaced)
    }

    /// Returns whether flags change the events of a file after they are read, or add some. The file
    /// then cannot be checked while it is read, and no other reading can lend its history.
    pub fn changes_events(&self) -> bool {
        self.order.is_some()
            || self.as_numbers
            || self.initial.as_ref().is_some_and(InitialArg::adds_writes)
    }

    /// Returns the time limit.
    pub fn time(&self) -> Duration {
        self.timeout.map_or(TIMEOUT, |time| time.0)
    }

    fn memory(&self) -> usize {
        self.memory_limit
            .map_or(MEMORY, |size| usize::try_from(size.0).unwrap_or(usize::MAX))
    }

    pub fn limits(&self) -> Limits {
        Limits {
            time: Some(self.time()),
            memory: Some(self.memory()),
            ..Limits::default()
        }
    }

    /// Returns the options for the file's reader. Where equal times leave the order of calls open,
    /// the reader guesses one in which each client's calls stay in sequence.
    pub fn read_options(&self, path: &Path) -> ReadOptions {
        let mut options = ReadOptions {
            time: Some(self.time()),
            memory: Some(self.memory()),
            ..ReadOptions::default()
        };

        let meanings = &mut options.meanings;
        self.words.choices.iter().for_each(|it| meanings.choose(it));
        meanings.ties = Some(Ties::Guessed);
        meanings.order = self.order;
        // Maelstrom's key-value nodes must return values exactly as they got them. So its tests are
        // read as with `--as-written`.
        meanings.is_literal = self.as_written || JepsenTest::of_history(path).is_literal();
        // Fractions and large numbers usually become texts, since built-in checkers only compare
        // them. But the user's checker may compute with them.
        if self.check.is_some() {
            meanings.keep_numbers();
        }
        options
    }

    /// Returns the command that retries with more of the resource that ran out, or of both if that
    /// is unknown.
    pub fn with_higher_limits(&self, files: &[PathBuf], ran_out: Option<Resource>) -> String {
        // The defaults then become an hour and 16 GiB.
        let time = match ran_out {
            Some(Resource::Memory) => self.timeout,
            _ => Some(Time(self.time().saturating_mul(12))),
        };
        let memory = match ran_out {
            Some(Resource::Time) => self.memory_limit,
            _ => Some(Size((self.memory() as u64).saturating_mul(4))),
        };
        let mut command = self.to_command(files);
        command.extend(time.map(|time| format!(" --check-timeout {time}")));
        command.extend(memory.map(|memory| format!(" --check-memory {memory}")));
        command
    }

    /// Returns the command that checks these files as one history, with all flags that affect the
    /// verdict.
    pub fn to_command(&self, files: &[PathBuf]) -> String {
        let together = if files.len() > 1 {
            " --files together"
        } else {
            ""
        };
        format!("{}{together}{}", show::command(files), self.to_flags())
    }

    /// Returns the flags that affect the verdict, each with a space before it.
    pub fn to_flags(&self) -> String {
        let failed_cas = self.failed_cas.map(|it| match it {
            FailedCas::Fail => "fail",
            FailedCas::Observed => "observed",
        });
        let with_value = |flag, value: Option<&str>| value.map(|it| shell_flag(flag, it));
        let switch = |flag: &str, is_on: bool| is_on.then(|| flag.to_owned());
        let flags = [
            with_value("--spec", self.spec.map(Checker::name)),
            with_value("--level", self.level.map(Checker::name)),
            with_value("--model", self.model.as_deref()),
            with_value("--check", self.check.as_deref()),
            self.staleness.map(|it| format!("--staleness {it}")),
            with_value("--check-engine", self.engine.map(Engine::name)),
            with_value("--from", self.from.map(Format::name)),
            self.nil.map(|it| Choice::Nil(it).to_string()),
            with_value("--failed-cas", failed_cas),
            (self.initial.as_ref()).map(|it| shell_flag("--initial", it.to_string())),
            self.order.map(|it| Choice::Order(it).to_string()),
            Some(self.words.to_string()).filter(|it| !it.is_empty()),
            switch("--as-written", self.as_written),
            switch("--trust", self.trust),
            switch("--negative-balances", self.negative_balances),
            switch("--own-writes-unseen", self.own_writes_unseen),
            switch("--as-numbers", self.as_numbers),
        ];
        flags.iter().flatten().map(|it| format!(" {it}")).collect()
    }
}
