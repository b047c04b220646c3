//! Measures the processor time and the peak memory of `verify`, as ratios: of each notation to
//! Tribunal's own, of invalid histories to valid ones, and of the final check of a run to `verify`.
//!
//! ```text
//! cargo bench -p tribunal --bench long_history -- [OLD_TRIBUNAL]
//! ```
//!
//! `OLD_TRIBUNAL` is an absolute path to a release build of an earlier version, for more rows. The
//! benchmark fails if a ratio is above its limit. It needs 400 MB in the folder for temporary files.

#[cfg(target_os = "linux")]
#[path = "support/costs.rs"]
mod costs;
#[cfg(target_os = "linux")]
#[path = "support/histories.rs"]
mod histories;

#[cfg(target_os = "linux")]
fn main() -> anyhow::Result<std::process::ExitCode> {
    costs::main(comparison::run)
}

#[cfg(not(target_os = "linux"))]
fn main() {
    eprintln!("this benchmark needs Linux, to measure the memory of other programs");
}

#[cfg(target_os = "linux")]
mod comparison {
    use std::path::Path;
    use std::process::ExitCode;

    use tribunal_checker::{Checker, Limits, Spec};
    use tribunal_judge::history::judge_file;
    use tribunal_terminal::exit;

    use crate::costs::{self, Cost, ITSELF, Table};
    use crate::histories::{self, Notation, Object, Shape};

    const NEW: &str = env!("CARGO_BIN_EXE_tribunal");

    const ROUNDS: usize = 5;

    /// The factor by which equal programs differ from run to run.
    const NOISE: f64 = 1.05;

    /// The factor by which a valid file may cost more than it did in the earlier version.
    const GROWTH_MAX: f64 = 1.1;

    const REGISTERS: Shape = Shape {
        object: Object::Registers,
        notation: Notation::Jsonl,
        operations: 1_000_000,
        clients: 10,
        has_peeks: false,
        violation_after: None,
    };

    #[derive(Clone, Copy)]
    enum Limit {
        Both(f64),
        Time(f64),
        TimeOrOneSecond(f64),
    }

    pub fn run(words: &[&str]) -> anyhow::Result<ExitCode> {
        // With the arguments `verify FILE`, this program performs the final check of a run.
        let old = match words {
            ["verify", file] => return check_as_a_run(file),
            _ => words.first().copied(),
        };

        let mut table = Table::default();
        table.add_registers("many keys", REGISTERS, old)?;
        table.add_registers(
            "one key",
            Shape {
                object: Object::OneRegister,
                ..REGISTERS
            },
            old,
        )?;
        table.add_coarse_clock()?;
        table.add_busy_clients()?;
        table.add_other_objects()?;
        Ok(table.exit_code())
    }

    fn invalid(shape: Shape) -> Shape {
        Shape {
            violation_after: Some(shape.operations),
            ..shape
        }
    }

    /// A program, and the history that it checks.
    type Check<'a> = (&'a str, Shape);

    impl Table {
        fn add_registers(
            &mut self,
            name: &str,
            jsonl: Shape,
            old: Option<&str>,
        ) -> anyhow::Result<()> {
            self.compare(
                &format!("{name}: run / verify"),
                (ITSELF, jsonl),
                (NEW, jsonl),
                Limit::Both(NOISE),
            )?;

            for (notation, label, limit) in [
                (Notation::Jsonl, "JSONL", None),
                (Notation::Edn, "EDN", Some(1.5)),
                (Notation::Calls, "calls", Some(2.0)),
            ] {
                let shape = Shape { notation, ..jsonl };
                if let Some(limit) = limit {
                    let row = format!("{name}: {label} / JSONL");
                    self.compare(&row, (NEW, shape), (NEW, jsonl), Limit::Both(limit))?;
                }
                if let Some(old) = old {
                    let row = format!("{name}, {label}: now / earlier");
                    self.compare(&row, (NEW, shape), (old, shape), Limit::Both(GROWTH_MAX))?;
                }
                let row = format!("{name}, {label}: invalid / valid");
                self.compare(&row, (NEW, invalid(shape)), (NEW, shape), Limit::Both(2.0))?;
            }
            Ok(())
        }

        fn add_coarse_clock(&mut self) -> anyhow::Result<()> {
            let [fine, coarse, with_durations] = [
                Notation::Calls,
                Notation::CallsInMilliseconds,
                Notation::CallsWithDurations,
            ]
            .map(|notation| Shape {
                notation,
                clients: 16,
                ..REGISTERS
            });
            for (label, shape) in [
                ("milliseconds", coarse),
                ("milliseconds, invalid", invalid(coarse)),
                ("durations", with_durations),
                ("durations, invalid", invalid(with_durations)),
            ] {
                let row = format!("16 clients: {label} / nanoseconds");
                self.compare(&row, (NEW, shape), (NEW, fine), Limit::Both(2.0))?;
            }
            Ok(())
        }

        fn add_busy_clients(&mut self) -> anyhow::Result<()> {
            let busy = Shape {
                object: Object::OneRegister,
                operations: 2_000,
                clients: 70,
                ..REGISTERS
            };
            for (place, after) in [("at the end", 2_000), ("amid them", 1_000)] {
                let wrong = Shape {
                    violation_after: Some(after),
                    ..busy
                };
                let row = format!("70 clients: invalid {place} / valid");
                self.compare(
                    &row,
                    (NEW, wrong),
                    (NEW, busy),
                    Limit::TimeOrOneSecond(10.0),
                )?;
            }
            Ok(())
        }

        fn add_other_objects(&mut self) -> anyhow::Result<()> {
            let shorter = Shape {
                operations: 100_000,
                ..REGISTERS
            };
            let lists = Shape {
                object: Object::Lists,
                notation: Notation::Edn,
                ..shorter
            };
            self.compare(
                "list-append: invalid / valid",
                (NEW, invalid(lists)),
                (NEW, lists),
                Limit::Both(2.0),
            )?;

            for (object, name) in [
                (Object::Stack, "stack"),
                (Object::PriorityQueue, "priority queue"),
            ] {
                let [with, without] = [true, false].map(|has_peeks| Shape {
                    object,
                    has_peeks,
                    ..shorter
                });
                let row = format!("{name}: with peeks / without");
                self.compare(&row, (NEW, with), (NEW, without), Limit::Time(3.0))?;
            }
            Ok(())
        }

        fn compare(
            &mut self,
            name: &str,
            check: Check,
            base: Check,
            limit: Limit,
        ) -> anyhow::Result<()> {
            let (file, base_file) = (histories::write(check.1)?, histories::write(base.1)?);
            let (cost, base) = costs::median_pair(
                ROUNDS,
                || measure(check, file.path()),
                || measure(base, base_file.path()),
            )?;

            let time = cost.seconds / base.seconds;
            let is_within = match limit {
                Limit::Both(most) => time.max(cost.megabytes / base.megabytes) <= most,
                Limit::Time(most) => time <= most,
                Limit::TimeOrOneSecond(most) => time <= most || cost.seconds <= 1.0,
            };
            self.add(name, cost, base, is_within);
            Ok(())
        }
    }

    /// Returns the cost of one check, which must have the right verdict.
    fn measure((program, shape): Check, file: &Path) -> anyhow::Result<Cost> {
        let expected = i32::from(shape.violation_after.is_some());
        costs::measure(&[program, "verify", &file.to_string_lossy()], expected)
    }

    fn check_as_a_run(file: &str) -> anyhow::Result<ExitCode> {
        let checked = judge_file(
            Path::new(file),
            Checker::Order(Spec::CasRegister),
            Limits::default(),
        )?;
        Ok(exit::code(checked.judged?.verdict).into())
    }
}
