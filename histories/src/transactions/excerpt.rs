//! Reads the events of a few transactions again, with their times, nodes and errors. No verdict
//! needs these, so they stay in the file until a report asks for them.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use rustc_hash::FxHashSet;

use super::{TransactionFile, fast_reader};
use crate::formats::{self, RealOrder};
use crate::{Format, History, HistoryError, Input, Meanings};

impl TransactionFile {
    /// A history of the transactions with these numbers, and of all faults. Only their lines of the file at
    /// `path` are parsed. Events keep their indices and origins.
    ///
    /// # Errors
    ///
    /// If the file is gone or has changed.
    pub fn excerpt(&self, path: &Path, numbers: &BTreeSet<u32>) -> Result<History, HistoryError> {
        let all = &self.transactions;
        // Plume's format has no times, nodes or errors, so the transactions in memory are complete.
        if self.format == Format::Plume {
            return Ok(formats::sessions_excerpt(all, numbers.iter().copied()));
        }

        let invocations = numbers
            .iter()
            .map(|&txn| all.txns[txn as usize].invoked)
            .collect();
        let source = BufReader::new(Input::open(path)?.into_reader());
        let lines = select_lines(source, &invocations, self.format == Format::Jsonl);
        let lines = lines.map_err(|error| HistoryError::of_io(path, error))?;

        let mut meanings = Meanings::default();
        meanings.order = Some(RealOrder::Lines);
        let mut history = formats::read_with(&*lines.text, path, self.format, meanings)?;
        for (event, source) in history.events.iter_mut().zip(&mut history.sources) {
            (event.index, source.line) = lines.places[source.line as usize - 1];
        }
        history.header = self.header.clone();
        Ok(history)
    }
}

#[derive(Default)]
struct SelectedLines {
    text: Vec<u8>,
    /// The index of the event on each line, and the number of that line in the file.
    places: Vec<(u64, u32)>,
}

fn select_lines(
    mut source: impl BufRead,
    invocations: &FxHashSet<u64>,
    has_header: bool,
) -> io::Result<SelectedLines> {
    let mut selected = SelectedLines::default();
    if has_header {
        source.read_until(b'\n', &mut selected.text)?;
        selected.places.push((0, 1));
    }

    // In Tribunal's own format, which has the header, each event has a field `index`. In other
    // formats, an event's index is its position, which is counted here.
    let mut position = if has_header { None } else { Some(0) };
    let mut waiting = FxHashSet::default();
    let mut line = Vec::new();
    let mut number = u32::from(has_header);
    while source.read_until(b'\n', &mut line)? > 0 {
        number += 1;
        if let Some((client, index)) = fast_reader::identify(&line, position) {
            position = position.map(|it| it + 1);
            // Select every fault, each wanted invocation, and the next line of its client, which is
            // the completion.
            let is_selected = match client {
                None => true,
                Some(client) if invocations.contains(&index) => waiting.insert(client),
                Some(client) => waiting.remove(&client),
            };
            if is_selected {
                selected.text.extend_from_slice(&line);
                selected.places.push((index, number));
            }
        }
        line.clear();
    }
    Ok(selected)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ReadOptions, transactions};

    const EDN: &str = r#"{:type :invoke, :f :txn, :value [[:append 1 1]], :time 10, :process 0, :index 70}
{:type :invoke, :f :txn, :value [[:append 1 2]], :time 20, :process 1, :node "n2"}

{:type :info, :f :start, :value [:isolated {"n1" #{"n2"}}], :time 19, :index 72, :process :nemesis, :at #inst "2026"}
{:type :ok, :f :txn, :value [[:append 1 1]], :time 40, :process 0}
{:type :fail, :f :txn, :value [[:append 1 2]], :time 50, :process 1, :error "no table \"t\""}
{:type :invoke, :f :txn, :value [[:r 1 nil]], :time 60, :process 1}
"#;

    #[test]
    fn an_excerpt_has_the_events_of_its_transactions_and_of_the_faults() {
        let whole = formats::read(EDN.as_bytes(), Path::new("h"), Format::Edn).unwrap();
        let mut jsonl = Vec::new();
        whole.write(&mut jsonl).unwrap();

        for text in [EDN.as_bytes(), &jsonl] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, text).unwrap();
            let read = transactions::read(file.path(), None, &ReadOptions::default());

            let excerpt = read.unwrap().unwrap().excerpt(file.path(), &[1].into());
            assert_eq!(
                excerpt.unwrap().events,
                [1, 2, 4].map(|at| whole.events[at].clone())
            );
        }
    }
}
