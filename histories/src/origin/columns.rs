//! Compact columns with one small value for each record of a file. A file has millions of records,
//! and a report looks at a few.

use std::io::Write;

use crate::Value;

/// Numbers that mostly grow in equal steps, such as lines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NumberColumn {
    runs: Vec<Run>,
    rows: u32,
}

/// Consecutive rows whose numbers grow by a constant step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Run {
    first_row: u32,
    step: u32,
    first: u64,
}

impl Run {
    fn at(&self, row: u32) -> u64 {
        self.first
            .wrapping_add(u64::from(row - self.first_row) * u64::from(self.step))
    }
}

impl NumberColumn {
    /// Appends a number, and returns its row.
    pub(crate) fn push(&mut self, number: u64) -> u32 {
        let row = self.rows;
        self.rows += 1;

        if let Some(run) = self.runs.last_mut() {
            // The second number of a run sets its step.
            if row == run.first_row + 1 {
                run.step = number.wrapping_sub(run.first) as u32;
            }
            if run.at(row) == number {
                return row;
            }
        }
        self.runs.push(Run {
            first_row: row,
            step: 0,
            first: number,
        });
        row
    }

    /// Returns the number in a row; 0 if there is no such row.
    pub(crate) fn get(&self, row: u32) -> u64 {
        if row >= self.rows {
            return 0;
        }
        self.runs[self.runs.partition_point(|it| it.first_row <= row) - 1].at(row)
    }
}

/// The number of rows in a block. Each block begins with a whole text, so a look-up decodes at most
/// this many.
const BLOCK_ROWS: u32 = 64;

/// Texts that mostly begin like the one before, such as times. Each is kept as its length, the length of
/// that common beginning, and its rest. A row without a text is only the length 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TextColumn {
    bytes: Vec<u8>,
    block_starts: Vec<usize>,
    rows: u32,
    previous: Vec<u8>,
    current: Vec<u8>,
}

impl TextColumn {
    /// Sets the text of a row. Rows must be set in ascending order.
    pub(crate) fn set(&mut self, row: u32, value: &Value) {
        while self.rows < row {
            self.begin_row(0);
        }

        self.current.clear();
        match value.as_text() {
            Some(text) => self.current.write_all(text.as_bytes()),
            None => serde_json::to_writer(&mut self.current, value).map_err(Into::into),
        }
        .expect("memory takes any value");
        // The length must fit one byte.
        self.current.truncate(u8::MAX.into());
        self.begin_row(self.current.len() as u8);
        if self.current.is_empty() {
            return;
        }

        let both = self.previous.iter().zip(&self.current);
        let shared = both.take_while(|(one, other)| one == other).count();
        self.bytes.push(shared as u8);
        self.bytes.extend_from_slice(&self.current[shared..]);
        std::mem::swap(&mut self.previous, &mut self.current);
    }

    fn begin_row(&mut self, length: u8) {
        if self.rows.is_multiple_of(BLOCK_ROWS) {
            self.block_starts.push(self.bytes.len());
            self.previous.clear();
        }
        self.bytes.push(length);
        self.rows += 1;
    }

    pub(crate) fn get(&self, row: u32) -> Option<String> {
        let start = *self.block_starts.get((row / BLOCK_ROWS) as usize)?;
        let mut bytes = self.bytes[start..].iter().copied();

        let (mut text, mut length) = (Vec::new(), 0);
        for _ in 0..=row % BLOCK_ROWS {
            length = usize::from(bytes.next()?);
            if length > 0 {
                text.truncate(bytes.next()?.into());
                text.extend(bytes.by_ref().take(length - text.len()));
            }
        }
        (length > 0).then(|| String::from_utf8_lossy(&text).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_return_what_each_row_was_given() {
        let number_at = |row: u32| match row % 50 {
            0..20 => u64::from(3 * row),
            20 => u64::MAX,
            _ => u64::from(row * row % 7),
        };
        let text_at =
            |row: u32| (row % 100 > 9 && row % 7 != 1).then(|| format!("12:{}Z", number_at(row)));

        let (mut numbers, mut texts) = (NumberColumn::default(), TextColumn::default());
        for row in 0..300 {
            numbers.push(number_at(row));
            if let Some(text) = text_at(row) {
                texts.set(row, &Value::Text(text));
            }
        }

        for row in 0..300 {
            assert_eq!(
                (numbers.get(row), texts.get(row)),
                (number_at(row), text_at(row))
            );
        }
        assert_eq!((numbers.get(300), texts.get(300)), (0, None));
    }
}
