//! Gives the verdict on the `expect` steps of a script, which compare a command's output with a
//! pattern.

use serde_json::json;
use tribunal_nemesis::node_name;
use tribunal_record::course::Course;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::run::{Check, EXPECT};
use tribunal_scripts::player::{CommandOutcome, UnmetExpectation};
use tribunal_terminal::units::{HumanTime, plural};

/// The number of output lines that fit on a screen next to the verdict. The file has all of them.
const LINES_SHOWN: usize = 12;

/// Returns the check, or `None` if no `expect` step was decided.
pub fn check(course: &Course) -> Option<Check> {
    let commands = course.rounds.iter().flat_map(|it| &it.commands);
    let commands = Vec::from_iter(commands.filter(|it| it.verb == EXPECT));
    let last = commands.last()?;
    let Some((at, unmet)) = &course.unmet else {
        let met = commands.iter().filter(|it| it.span.ok).count();
        if met == 0 {
            return None;
        }
        return Some(Check::valid(
            EXPECT,
            format!("{} as expected", plural(met as u64, "output")),
        ));
    };

    // `unmet.time` holds instants, and `at` is a time of the history. Only the length carries over.
    let began = at.saturating_sub(unmet.time.end - unmet.time.start);
    // A failed `expect` ends the run, so it is the last one.
    let mut lines = vec![format!("$ {}", last.line)];
    lines.extend(telling_lines(unmet));
    lines.push(format!(
        "it {}; its output is in {}",
        unmet.outcome.end, last.output
    ));
    if !unmet.is_node_running {
        lines.push(format!(
            "{} was down or paused; does the scenario lack a `heal`?",
            node_name(unmet.node)
        ));
    }
    let witness = json!({
        "began_ms": began.as_millis() as u64,
        "at_ms": at.as_millis() as u64,
        "lines": lines,
    });

    // A command that exits with 0 has got its response, and a wrong response is wrong on any host.
    // Only a failed try may be due to a slow host. `waited` is the time in which an overload of the
    // host would excuse the violation.
    let mut waited = Waited::Never;
    if unmet.has_failed_try {
        waited = Waited::Between(began..*at);
    }
    let kind = FailureKind::AssertionFailed(format!("expect {}", unmet.expected.pattern));
    let check = Check::invalid(
        EXPECT,
        "an output is not as expected",
        witness,
        lines.join("\n"),
        waited,
    );
    Some(check.saying(kind.because(describe(unmet))))
}

fn describe(unmet: &UnmetExpectation) -> String {
    let (node, pattern) = (node_name(unmet.node), &unmet.expected.pattern);
    let verb = if unmet.expected.is_negated {
        "has"
    } else {
        "lacks"
    };
    match unmet.within.map(HumanTime) {
        Some(time) => {
            format!("After {time}, the output of the command at {node} still {verb} `{pattern}`.")
        }
        None => format!("The output of the command at {node} {verb} `{pattern}`."),
    }
}

/// Returns the output lines to show: from a forbidden line on, or else the last lines.
fn telling_lines(unmet: &UnmetExpectation) -> Vec<String> {
    let lines = Vec::from_iter(unmet.outcome.output.trim_end().lines());
    if lines.is_empty() {
        return vec!["(no output)".to_owned()];
    }

    let mut first = lines.len().saturating_sub(LINES_SHOWN);
    if unmet.expected.is_negated {
        first = first.min(unmet.expected.position_in(&lines).unwrap_or(first));
    }
    let shown = lines[first..].iter().take(LINES_SHOWN);
    shown
        .map(|line| format!("{line:.0$}", CommandOutcome::LINE_LENGTH_MAX))
        .collect()
}
