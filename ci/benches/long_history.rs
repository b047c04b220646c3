//! The processor time and the peak memory of `verify`, as ratios: of each notation to our own, of
//! invalid histories to valid ones, and of the final check of a run to `verify`.
//!
//! ```text
//! cargo bench -p tribunal --bench long_history -- [OLD_TRIBUNAL]
//! ```
//!
//! `OLD_TRIBUNAL` is an absolute path to a release build of an earlier version, for one more row. The
//! benchmark fails if a ratio is above its limit. It needs 200 MB in the folder for temporary files.

#[cfg(target_os = "linux")]
#[path = "support/histories.rs"]
mod histories;

#[cfg(target_os = "linux")]
fn main() -> anyhow::Result<std::process::ExitCode> {
    comparison::run()
}

#[cfg(not(target_os = "linux"))]
fn main() {
    eprintln!("this benchmark needs Linux, to measure the memory of other programs");
}

#[cfg(target_os = "linux")]
mod comparison {
    use std::path::Path;
    use std::process::{Command, ExitCode, Stdio};

    use anyhow::ensure;
    use nix::sys::resource::{UsageWho, getrusage};
    use nix::sys::time::TimeValLike;
    use tribunal_checker::{Checker, Limits, Spec};
    use tribunal_judge::history::judge_file;
    use tribunal_terminal::exit;

    use crate::histories::{self, Notation, Object, Shape};

    const NEW: &str = env!("CARGO_BIN_EXE_tribunal");

    /// This program, which takes `verify FILE` for the final check of a run.
    const ITSELF: &str = "/proc/self/exe";

    const ROUNDS: usize = 3;

    /// Equal programs differ by this factor from run to run.
    const NOISE: f64 = 1.05;

    const REGISTERS: Shape = Shape {
        object: Object::Registers,
        notation: Notation::Jsonl,
        operations: 1_000_000,
        clients: 10,
        has_peeks: false,
        violation_after: None,
    };

    #[derive(Clone, Copy)]
    struct Cost {
        seconds: f64,
        megabytes: f64,
    }

    #[derive(Clone, Copy)]
    enum Limit {
        Both(f64),
        Time(f64),
        TimeOrOneSecond(f64),
    }

    #[derive(Default)]
    struct Table {
        is_any_above: bool,
    }

    pub fn run() -> anyhow::Result<ExitCode> {
        let words = Vec::from_iter(std::env::args().skip(1).filter(|it| it != "--bench"));
        let old = match Vec::from_iter(words.iter().map(String::as_str))[..] {
            ["verify", file] => return check_as_a_run(file),
            ["measure", program, file] => return print_cost(program, file),
            _ => words.first(),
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
        table.add_busy_clients()?;
        table.add_other_objects()?;
        Ok(ExitCode::from(u8::from(table.is_any_above)))
    }

    fn invalid(shape: Shape) -> Shape {
        Shape {
            violation_after: Some(shape.operations),
            ..shape
        }
    }

    impl Table {
        fn add_registers(
            &mut self,
            name: &str,
            shape: Shape,
            old: Option<&String>,
        ) -> anyhow::Result<()> {
            let jsonl = measure(NEW, shape)?;
            if let Some(old) = old {
                self.add(
                    &format!("{name}: now / earlier"),
                    jsonl,
                    measure(old, shape)?,
                    Limit::Time(NOISE),
                );
            }
            self.add(
                &format!("{name}: run / verify"),
                measure(ITSELF, shape)?,
                jsonl,
                Limit::Both(NOISE),
            );
            self.add(
                &format!("{name}, JSONL: invalid / valid"),
                measure(NEW, invalid(shape))?,
                jsonl,
                Limit::Both(2.0),
            );

            for (notation, label, limit) in
                [(Notation::Edn, "EDN", 1.5), (Notation::Calls, "calls", 2.0)]
            {
                let shape = Shape { notation, ..shape };
                let valid = measure(NEW, shape)?;
                self.add(
                    &format!("{name}: {label} / JSONL"),
                    valid,
                    jsonl,
                    Limit::Both(limit),
                );
                self.add(
                    &format!("{name}, {label}: invalid / valid"),
                    measure(NEW, invalid(shape))?,
                    valid,
                    Limit::Both(2.0),
                );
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
            let valid = measure(NEW, busy)?;
            for (place, after) in [("at the end", 2_000), ("amid them", 1_000)] {
                let cost = measure(
                    NEW,
                    Shape {
                        violation_after: Some(after),
                        ..busy
                    },
                )?;
                self.add(
                    &format!("70 clients: invalid {place} / valid"),
                    cost,
                    valid,
                    Limit::TimeOrOneSecond(10.0),
                );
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
            self.add(
                "list-append: invalid / valid",
                measure(NEW, invalid(lists))?,
                measure(NEW, lists)?,
                Limit::Both(5.0),
            );

            for (object, name) in [
                (Object::Stack, "stack"),
                (Object::PriorityQueue, "priority queue"),
            ] {
                let [with, without] = [true, false].map(|has_peeks| {
                    measure(
                        NEW,
                        Shape {
                            object,
                            has_peeks,
                            ..shorter
                        },
                    )
                });
                self.add(
                    &format!("{name}: with peeks / without"),
                    with?,
                    without?,
                    Limit::Time(3.0),
                );
            }
            Ok(())
        }

        fn add(&mut self, name: &str, cost: Cost, base: Cost, limit: Limit) {
            let Cost { seconds, megabytes } = cost;
            let (time, memory) = (seconds / base.seconds, megabytes / base.megabytes);
            let is_within = match limit {
                Limit::Both(most) => time.max(memory) <= most,
                Limit::Time(most) => time <= most,
                Limit::TimeOrOneSecond(most) => time <= most || seconds <= 1.0,
            };

            let remark = if is_within { "" } else { "  above its limit" };
            println!(
                "{name:40} {time:5.2} × {memory:5.2} ×  {seconds:6.2} s {megabytes:5.0} MB{remark}"
            );
            self.is_any_above |= !is_within;
        }
    }

    /// The cheapest of a few checks, each of which must have the right verdict.
    fn measure(program: &str, shape: Shape) -> anyhow::Result<Cost> {
        let file = histories::write(shape)?;
        let mut best = Cost {
            seconds: f64::MAX,
            megabytes: f64::MAX,
        };
        for _ in 0..ROUNDS {
            let output = Command::new(ITSELF)
                .args(["measure", program])
                .arg(file.path())
                .output()?;
            let (code, seconds, megabytes): (i32, f64, f64) =
                serde_json::from_slice(&output.stdout)?;
            ensure!(
                code == i32::from(shape.violation_after.is_some()),
                "{program} ended with {code}"
            );
            best.seconds = best.seconds.min(seconds);
            best.megabytes = best.megabytes.min(megabytes);
        }
        Ok(best)
    }

    /// The system reports only the largest of a process's children, so each check has its own parent.
    fn print_cost(program: &str, file: &str) -> anyhow::Result<ExitCode> {
        let status = Command::new(program)
            .args(["verify", file])
            .stdout(Stdio::null())
            .status()?;
        let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
        let seconds = (usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6;
        let megabytes = usage.max_rss() as f64 * 1024.0 / 1e6;
        println!("{}", serde_json::json!([status.code(), seconds, megabytes]));
        Ok(ExitCode::SUCCESS)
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
