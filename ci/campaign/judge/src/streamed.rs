//! Reads history files into compact forms, without keeping every event in memory. An overnight run
//! has tens of millions of operations. `run` and `verify` check these forms in the same way.

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use tribunal_checker::checkers::{
    Checker, CheckerReport, Proof, of_packed_with_notice, of_transactions_with_notice,
};
use tribunal_checker::{ClientNames, Engine, Limits, Options, Spec};
use tribunal_histories::transactions::{self, TransactionFile};
use tribunal_histories::{Format, History, HistoryError, Nil, PackedHistory, ReadOptions};
use tribunal_report::excerpt::{self, Excerpt, Scope};

pub enum Streamed {
    Transactions(Box<TransactionFile>, PathBuf),
    Registers(Box<PackedHistory>),
}

/// Returns the specification of a checker, if that checker can read a `PackedHistory`, the compact
/// form for registers.
pub fn register_spec(checker: Checker) -> Option<Spec> {
    match checker {
        Checker::Order(spec @ (Spec::Register | Spec::CasRegister | Spec::Kv)) => Some(spec),
        _ => None,
    }
}

impl Streamed {
    /// Reads the history of a run. Returns `None` if the checker needs all events.
    pub fn of_run(
        path: &Path,
        checker: Checker,
        reading: &ReadOptions,
    ) -> Result<Option<Streamed>, HistoryError> {
        if let Checker::Level(_) = checker {
            let file = transactions::read(path, Some(Format::Jsonl), reading)?;
            return Ok(file.map(|it| Streamed::Transactions(Box::new(it), path.to_owned())));
        }
        let packed = PackedHistory::read(path, reading, |_| register_spec(checker).is_some())?;
        Ok(packed.map(|it| Streamed::Registers(Box::new(it))))
    }

    /// Checks the history. Returns `None` in place of an error, because only a whole history knows
    /// the place of a mistake. `nil` overrides the header's meaning of a read of nil.
    /// `on_violation` is called as soon as a violation is certain, before the counterexample is
    /// built.
    pub fn judge(
        &self,
        checker: Checker,
        nil: Option<Nil>,
        engine: Option<Engine>,
        limits: &Limits,
        on_violation: &dyn Fn(),
    ) -> Option<CheckerReport> {
        match (self, checker) {
            (Streamed::Transactions(file, _), Checker::Level(level)) => {
                // A streamed file keeps no events, so the counterexample gets its lines from
                // `excerpt`.
                of_transactions_with_notice(
                    &file.transactions,
                    level,
                    nil,
                    limits,
                    ClientNames::NONE.without_events(),
                    on_violation,
                )
                .ok()
            }
            (Streamed::Registers(packed), Checker::Order(spec)) => {
                let options = Options {
                    spec,
                    nil,
                    engine,
                    limits: limits.clone(),
                };
                of_packed_with_notice(packed, &options, on_violation)
            }
            _ => None,
        }
    }

    /// Returns the events that explain a violation. If the file is gone by now, the excerpt is
    /// empty and the verdict still holds.
    pub fn excerpt(&self, judged: &CheckerReport, limits: &Limits) -> Excerpt<'static> {
        let found = match (self, judged.proof()) {
            (Streamed::Transactions(file, path), Some(Proof::Operations(witness))) => {
                excerpt::of_transactions(file, path, witness).ok()
            }
            (Streamed::Registers(packed), Some(Proof::Order(witness))) => {
                let memory = limits.memory.unwrap_or(usize::MAX);
                Some(excerpt::of_registers(
                    packed,
                    witness,
                    &judged.broken,
                    memory,
                ))
            }
            _ => None,
        };
        found.unwrap_or_else(|| Excerpt {
            history: Cow::Owned(History::default()),
            scope: Some(Scope::default()),
        })
    }
}
