//! Formats the progress line of a scenario: its name, the faults and commands of its consecutive
//! rounds, and their time.

use std::time::Duration;

use tokio::time::Instant;
use tribunal_nemesis::FaultReport;
use tribunal_report::circumstances::cut;
use tribunal_terminal::output::joined;
use tribunal_terminal::units::plural;

/// The widths of the name and of the whole text. With the run's time before the text and the
/// scenario's time after it, a line fills 80 columns.
const NAME_WIDTH: usize = 15;
const TEXT_WIDTH: usize = 62;

pub struct SummaryLine {
    pub name: String,
    pub began: Instant,
    rounds: u32,
    missed: u32,
    /// The kind and the targets of each fault that took effect.
    faults: Vec<(&'static str, String)>,
    commands: usize,
}

impl SummaryLine {
    pub fn new(name: &str) -> SummaryLine {
        SummaryLine {
            name: name.to_owned(),
            began: Instant::now(),
            rounds: 0,
            missed: 0,
            faults: Vec::new(),
            commands: 0,
        }
    }

    pub fn add_round(
        &mut self,
        faults: impl Iterator<Item = FaultReport>,
        commands: usize,
        is_missed: bool,
    ) {
        self.rounds += 1;
        self.missed += u32::from(is_missed);
        self.commands += commands;
        let effective = faults.filter(|it| it.effective);
        self.faults
            .extend(effective.map(|it| (it.fault.name(), it.targets.join(" "))));
    }

    pub fn show(&self, time: Duration) -> String {
        let each = self
            .faults
            .iter()
            .map(|(kind, targets)| format!("{kind} {targets}"));
        let mut text = self.describe(each.collect());
        // If the list of faults is too long, or covers several rounds, count them by kind.
        if text.chars().count() > TEXT_WIDTH || self.rounds > 1 {
            text = self.describe(self.count_kinds());
        }
        format!(
            "{:TEXT_WIDTH$} {:>5.1} s",
            cut(&text, TEXT_WIDTH),
            time.as_secs_f64()
        )
    }

    fn describe(&self, mut actions: Vec<String>) -> String {
        if self.commands > 0 {
            actions.push(plural(self.commands as u64, "command"));
        }
        if actions.is_empty() {
            actions.push("no fault took effect".to_owned());
        }

        let count = match (self.rounds, self.missed) {
            (1, 0) => String::new(),
            (rounds, 0) => format!("{rounds} rounds: "),
            (rounds, missed) if rounds == missed => "not reached: ".to_owned(),
            (rounds, missed) => format!("{} of {rounds} rounds: ", rounds - missed),
        };
        format!(
            "{:NAME_WIDTH$}  {count}{}",
            self.name,
            joined(actions, ", ")
        )
    }

    fn count_kinds(&self) -> Vec<String> {
        let mut counts: Vec<(&str, usize)> = Vec::new();
        for (kind, _) in &self.faults {
            match counts.iter_mut().find(|(known, _)| known == kind) {
                Some((_, count)) => *count += 1,
                None => counts.push((kind, 1)),
            }
        }
        counts
            .iter()
            .map(|(kind, count)| format!("{kind} {count}×"))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use tribunal_record::testing::report;

    use super::*;

    #[test]
    fn more_rounds_are_counted_and_the_time_keeps_its_column() {
        let kill = FaultReport {
            targets: vec!["n2".to_owned()],
            effective: true,
            ..report(0, "kill")
        };
        let mut line = SummaryLine::new("failover");
        for (is_missed, expected) in [
            (false, "failover kill n2 1.5 s"),
            (true, "failover 1 of 2 rounds: kill 2× 1.5 s"),
        ] {
            line.add_round([kill.clone()].into_iter(), 0, is_missed);
            let shown = line.show(Duration::from_millis(1500));
            assert_eq!(joined(shown.split_whitespace(), " "), expected);
            assert_eq!(shown.chars().count(), 70);
        }

        line.name = "long".repeat(30);
        assert_eq!(line.show(Duration::ZERO).chars().count(), 70);
    }
}
