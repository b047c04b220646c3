//! Takes an execution whose verdict is known, and writes it as the recorders of five languages do, with all
//! their habits mixed. The result must be that verdict or a question.
//!
//! `PROPTEST_CASES=1000000 cargo test --release -p tribunal --lib styles -- --nocapture` tries more. If
//! `KEEP_FAILED_TESTS_IN` names a folder, the files of each mistake are kept there.

mod clocks;
mod execution;
mod recorder;

use std::cell::RefCell;
use std::path::PathBuf;

use clap::Parser;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tribunal_terminal::exit::Conclusion;

use self::execution::Execution;
use self::recorder::Recorder;
use super::{VerifyArgs, groups, judge_all, seeded};

/// The minimum number of logs for checking the share of questions, which is down to chance among
/// fewer. `.ci/run all` has this many.
const LOGS_FOR_SHARE_MIN: usize = 64;

#[derive(Default)]
struct Tally {
    logs: usize,
    of_guide: usize,
    questions: usize,
    mistakes: Vec<String>,
}

/// Returns the joint verdict of these files, with its reason. The verdict is `None` if some file
/// was refused.
fn verify_all(texts: &[String], flags: &[&str]) -> (Option<Conclusion>, String) {
    let folder = tempfile::tempdir().unwrap();
    let path = |number| folder.path().join(format!("log-{number}"));
    let files: Vec<PathBuf> = (0..texts.len()).map(path).collect();
    for (file, text) in files.iter().zip(texts) {
        std::fs::write(file, text).unwrap();
    }

    let args = VerifyArgs::parse_from([&["verify", "-", "--check-timeout", "20s"], flags].concat());
    let reading = args.to_reading().unwrap();
    let groups = groups::group(files, args.are_files_together(), &reading);
    let (reports, errors) = judge_all(&groups, &reading, Vec::new());
    if let Some(error) = errors.first_message() {
        return (None, error.to_owned());
    }

    let worst = reports.into_iter().max_by_key(|it| it.verdict).unwrap();
    (
        Some(worst.verdict),
        worst.reason.or(worst.says).unwrap_or_default(),
    )
}

fn keep_files(seed: u64, mistake: &str, texts: &[String]) {
    let Some(root) = std::env::var_os("KEEP_FAILED_TESTS_IN") else {
        return;
    };
    let folder = PathBuf::from(root).join(format!("styles-{seed}"));
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("mistake"), mistake).unwrap();
    for (number, text) in texts.iter().enumerate() {
        std::fs::write(folder.join(format!("log-{number}")), text).unwrap();
    }
}

impl Tally {
    fn add(&mut self, seed: u64) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut execution = Execution::random(random);
        let recorder = Recorder::random(&execution, random);
        let is_broken = random.random();
        if is_broken {
            execution.add_violation(recorder.coarsest_tick(), random);
        }

        let texts = recorder.write(&execution);
        let (verdict, reason) = verify_all(&texts, recorder.flags());
        let wanted = if is_broken {
            Conclusion::Invalid
        } else {
            Conclusion::Valid
        };
        let is_question = verdict == Some(Conclusion::Unknown);
        self.logs += 1;
        self.of_guide += usize::from(recorder.follows_guide);
        self.questions += usize::from(is_question);

        if verdict != Some(wanted) && (!is_question || recorder.follows_guide) {
            let beginning = Vec::from_iter(texts[0].lines().take(4)).join("\n");
            let mistake = format!(
                "seed {seed}: {verdict:?} in place of {wanted}: {reason}\n{recorder:?}\n{beginning}\n"
            );
            keep_files(seed, &mistake, &texts);
            self.mistakes.push(mistake);
        }
    }
}

#[test]
fn any_recorder_gets_the_right_verdict_or_a_question() {
    let tally = RefCell::new(Tally::default());
    // `proptest!` would take the number of cases from the environment, and each is long.
    let mut runner = TestRunner::new(ProptestConfig {
        cases: seeded().cases.div_ceil(4),
        ..seeded()
    });
    let result = runner.run(&any::<u64>(), |seed| {
        tally.borrow_mut().add(seed);
        Ok(())
    });
    result.unwrap();

    let Tally {
        logs,
        of_guide,
        questions,
        mistakes,
    } = tally.into_inner();
    println!("{logs} logs, of which {of_guide} follow the guide; {questions} questions");
    let shown = mistakes[..mistakes.len().min(5)].join("\n");
    assert!(
        mistakes.is_empty(),
        "{} mistakes, such as\n{shown}",
        mistakes.len()
    );
    let questions_max = if logs < LOGS_FOR_SHARE_MIN {
        logs - 1
    } else {
        logs / 5
    };
    assert!(
        questions <= questions_max,
        "{questions} questions in {logs} logs"
    );
}
