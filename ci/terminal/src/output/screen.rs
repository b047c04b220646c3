//! Formats lines for a terminal: escapes control characters in text from outside, colours verdicts,
//! and fits everything to the width. A file gets the same words without colours, in lines of any
//! length.
//!
//! Three kinds of text are fitted to the width, each in its own way:
//!
//! | text | is fitted by | function |
//! |---|---|---|
//! | a table | wrapping its cells | `fit_to_width` |
//! | an ordinary line | wrapping it between words | `wrap_line` |
//! | the timeline of a counterexample | cutting it into panels | `split_panels` |

use std::io::{self, IsTerminal};

use tabled::Table;
use tabled::builder::Builder;
use tabled::settings::object::Columns;
use tabled::settings::peaker::{Peaker, PriorityMax};
use tabled::settings::{Format, Padding, Style, Width};
use terminal_size::{Height, terminal_size_of};
use tribunal_histories::escape::plain;

use crate::program;

/// The width of a drawing in a file.
const DEFAULT_WIDTH: usize = 120;

/// The width of a report without `--verbose`. With `SUMMARY_HEIGHT`, it is the size of a new
/// terminal window.
const SUMMARY_WIDTH: usize = 80;
pub const SUMMARY_HEIGHT: usize = 24;

/// The longest cell of a table that is never wrapped. That keeps a number with its unit, as in
/// `119.9 s`.
const SHORT_CELL_MAX: usize = 8;

/// The narrowest column into which long words are broken.
const BROKEN_COLUMN_MIN: usize = 10;

/// The least room for the bars in a panel. With less, a timeline is not cut at all.
const PANEL_WIDTH_MIN: usize = 20;

/// A terminal. In an `Option<Screen>`, `None` stands for a file or a pipe.
#[derive(Clone, Copy, Debug)]
pub struct Screen {
    pub width: usize,
    has_colours: bool,
}

impl Screen {
    pub fn of_stdout() -> Option<Screen> {
        let stdout = io::stdout();
        Screen::new(stdout.is_terminal(), terminal_size_of(&stdout))
    }

    pub fn of_stderr() -> Option<Screen> {
        let stderr = io::stderr();
        Screen::new(stderr.is_terminal(), terminal_size_of(&stderr))
    }

    fn new(is_terminal: bool, size: Option<(terminal_size::Width, Height)>) -> Option<Screen> {
        let is_set =
            |name, wanted: fn(&str) -> bool| std::env::var(name).is_ok_and(|value| wanted(&value));
        let refuses_colours = is_set("NO_COLOR", |value| !value.is_empty());
        is_terminal.then(|| Screen {
            width: size.map_or(80, |(width, _)| usize::from(width.0).max(20)),
            has_colours: !refuses_colours && !is_set("TERM", |value| value == "dumb"),
        })
    }

    /// Prepares a text for output: escapes it and, on a terminal, wraps and colours it.
    pub fn render(screen: Option<Screen>, text: &str) -> String {
        let text = plain(text);
        let Some(Screen { width, has_colours }) = screen else {
            return text.into_owned();
        };
        let lines: Vec<&str> = text.split('\n').collect();
        let mut fitting = Vec::new();
        // Consecutive lanes form one drawing, which is cut into panels rather than wrapped.
        for part in lines.chunk_by(|one, other| is_lane(one) == is_lane(other)) {
            match is_lane(part[0]) {
                true => fitting.extend(split_panels(part, width)),
                false => fitting.extend(part.iter().flat_map(|line| wrap_line(line, width))),
            }
        }
        if has_colours {
            fitting.iter_mut().for_each(|line| *line = colourize(line));
        }
        fitting.join("\n")
    }
}

/// Returns whether a line is a *lane*: the timeline of one client or fault in the drawing of a
/// counterexample.
fn is_lane(line: &str) -> bool {
    let lanes = ["  process ", "  client", "  fault "];
    lanes.iter().any(|begin| line.starts_with(begin))
}

/// The width for drawings on stdout.
pub fn width() -> usize {
    Screen::of_stdout().map_or(DEFAULT_WIDTH, |screen| screen.width)
}

/// The width of a report without `--verbose`, also in a file.
pub fn summary_width() -> usize {
    width().min(SUMMARY_WIDTH)
}

/// Formats rows as a table without lines.
pub fn table(rows: Builder) -> String {
    fit_table(rows.build())
}

/// Formats a table with its own settings.
pub fn fit_table(table: Table) -> String {
    let width = Screen::of_stdout().map_or(usize::MAX, |screen| screen.width);
    fit_to_width(table, width)
}

/// Formats a table, and narrows it in up to three steps if it is wider than `width`:
///
/// 1. Narrow the gaps between the columns.
/// 2. If not even the longest words of all columns fit side by side, break the words of the column
///    that has the longest. These are often paths.
/// 3. Wrap the cells between words.
fn fit_to_width(mut table: Table, width: usize) -> String {
    // The length of the longest word in each column.
    let mut longest = vec![0; table.count_columns()];
    let escape_and_measure = Format::positioned(|cell, at| {
        let cell = plain(cell).into_owned();
        let words = cell.split_whitespace().map(|word| word.chars().count());
        // A short cell counts as one word.
        let short_cell = Some(cell.chars().count()).filter(|length| *length <= SHORT_CELL_MAX);
        longest[at.col] = words.chain(short_cell).fold(longest[at.col], usize::max);
        cell
    });
    table.with(Style::blank()).with(escape_and_measure);
    if table.total_width() <= width {
        return table.to_string();
    }

    table.with(Padding::new(1, 0, 0, 0));

    // Each column needs its longest word, and two characters for the gap.
    let needed = longest.iter().sum::<usize>() + 2 * longest.len();
    let widest = (0..longest.len()).max_by_key(|column| longest[*column]);
    if let Some(column) = widest.filter(|_| needed > width) {
        let room = longest[column]
            .saturating_sub(needed - width)
            .max(BROKEN_COLUMN_MIN);
        longest[column] = room;
        let broken = Format::content(|cell| break_words(cell, room));
        table.modify(Columns::one(column), broken);
    }

    let fit = Width::wrap(width).keep_words(true);
    table.with(fit.priority(ShrinkOrder(longest)));
    // Wrapping can leave a space at the beginning of a line.
    let trimmed = Format::content(|cell| cell.replace("\n ", "\n"));
    table.with(trimmed);
    table.to_string()
}

/// Inserts spaces after `/` and `-` in words that are longer than `width`, so that they can be
/// wrapped there.
fn break_words(text: &str, width: usize) -> String {
    let (mut broken, mut word_length) = (String::new(), 0);
    for part in text.split_inclusive([' ', '/', '-']) {
        let part_length = part.chars().count();
        if word_length > 0 && word_length + part_length > width {
            broken.push(' ');
            word_length = 0;
        }
        broken += part;
        word_length = if part.ends_with(' ') {
            0
        } else {
            word_length + part_length
        };
    }
    broken
}

/// Tells `tabled` which column to shrink next: the widest that is still wider than its longest
/// word. Only if there is none may a word be cut. Holds the length of the longest word in each
/// column.
struct ShrinkOrder(Vec<usize>);

impl Peaker for ShrinkOrder {
    fn peak(&mut self, least: &[usize], widths: &[usize]) -> Option<usize> {
        // Add one for the gap between columns.
        let words: Vec<usize> = self.0.iter().map(|word| word + 1).collect();
        let mut widest = PriorityMax::left();
        let column = widest.peak(&words, widths);
        column.or_else(|| widest.peak(least, widths))
    }
}

/// Wraps a line, with a hanging indent. Lines with a command stay whole.
pub fn wrap_line(line: &str, width: usize) -> Vec<String> {
    if line.chars().count() <= width || is_command(line) {
        return vec![line.to_owned()];
    }
    let indent = hanging_indent(line, width);
    let (mut lines, mut current) = (Vec::new(), String::new());
    for word in words(line) {
        let length = current.chars().count();
        let is_first_word = current.trim().is_empty();
        if !is_first_word && length + word.trim_end().chars().count() > width {
            lines.push(current.trim_end().to_owned());
            current = " ".repeat(indent);
        }
        current += word;
    }
    lines.push(current);
    lines
}

/// Wraps a text in a column to the right of its label.
pub fn wrap_beside(label: &str, text: &str, width: usize) -> Vec<String> {
    let indent = label.chars().count();
    let room = width.saturating_sub(indent);

    let mut lines = Vec::new();
    // Escape before wrapping, because an escape is longer than the character that it replaces.
    for line in plain(text).split('\n') {
        for part in wrap_line(line, room) {
            let left = if lines.is_empty() { label } else { "" };
            lines.push(format!("{left:indent$}{part}"));
        }
    }
    lines
}

/// Returns the indent for the continuation lines of a wrapped line. Two spaces begin a new column,
/// as in `note:    some text`. Continuation lines align with the last column that begins in the
/// left half of the screen, or else with the first word.
fn hanging_indent(line: &str, width: usize) -> usize {
    let head: String = line.chars().take(width / 2).collect();
    let gap = head.rfind("  ").map(|at| head[..at].chars().count() + 2);
    gap.unwrap_or(head.len() - head.trim_start().len())
}

/// Returns whether a line is a command to copy, which must stay whole.
fn is_command(line: &str) -> bool {
    const LABELS: [&str; 8] = [
        "again:", "explore:", "go on:", "next:", "picture:", "report:", "run:", "try it:",
    ];
    let line = line.trim_start();
    let begins = |with: &str| line.starts_with(with);
    LABELS.iter().any(|label| begins(label)) || begins(&format!("{} ", program::name()))
}

/// Splits a line into words, each with the spaces after it. Code between backticks is one word, and
/// so is a time with its unit.
fn words(line: &str) -> impl Iterator<Item = &str> {
    let mut rest = line;
    std::iter::from_fn(move || {
        let mut is_in_code = false;
        let mut has_word_ended = false;
        let end = rest.char_indices().find_map(|(at, letter)| {
            is_in_code ^= letter == '`';
            let is_space_in_text = letter == ' ' && !is_in_code && at > 0;
            has_word_ended |= is_space_in_text && !begins_with_unit(&rest[at + 1..]);
            // The next word begins at the first letter after the spaces.
            (has_word_ended && letter != ' ').then_some(at)
        });
        let (word, left) = rest.split_at(end.unwrap_or(rest.len()));
        rest = left;
        (!word.is_empty()).then_some(word)
    })
}

fn begins_with_unit(text: &str) -> bool {
    let word = text.split([' ', ',', ';']).next();
    matches!(word, Some("s" | "ms" | "µs"))
}

/// Cuts a timeline that is too wide into panels, one below the other. Each panel repeats the names
/// of the lanes, and omits lanes that are empty in it:
///
/// ```text
/// process 1  [write 1]           ┊ [read 2---]      process 1  [write 1]
/// process 2            [write 2] ┊              →   process 2            [write 2]
///
///                                                   process 1  [read 2---]
/// ```
///
/// An operation is drawn as a *bar* such as `[read 2---]`, and a fault as a *band* of `=`.
fn split_panels(lanes: &[&str], width: usize) -> Vec<String> {
    let lines: Vec<Vec<char>> = lanes.iter().map(|lane| lane.chars().collect()).collect();
    let longest = lines.iter().map(Vec::len).max().unwrap_or(0);
    let drawing_start = |line: &Vec<char>| line.iter().position(|letter| "[=".contains(*letter));
    let name_width = lines.iter().filter_map(drawing_start).min().unwrap_or(0);
    if longest <= width || name_width + PANEL_WIDTH_MIN > width {
        return lanes.iter().map(|&lane| lane.to_owned()).collect();
    }

    let (mut panels, mut from) = (Vec::new(), name_width);
    while from < longest {
        // Cut as late as possible, and leave the panel at least half full. Prefer a cut that goes
        // through no bar, then one through the dashes of bars. As a last resort, cut at the edge.
        let latest_cut = from + width - name_width;
        let earliest_cut = from + (width - name_width) / 2;
        let cuts_all = |at: usize, fill| lines.iter().all(|line| can_split(line, at, fill));
        let find_cut = |fill| {
            (earliest_cut..=latest_cut)
                .rev()
                .find(|at| cuts_all(*at, fill))
        };
        let until = find_cut("=")
            .or_else(|| find_cut("=-"))
            .unwrap_or(latest_cut);

        let is_first_panel = from == name_width;
        if !is_first_panel {
            panels.push(String::new());
        }
        for line in &lines {
            let part: String = line.iter().take(until).skip(from).collect();
            if !part.trim().is_empty() {
                let name: String = line[..name_width].iter().collect();
                panels.push(format!("{name}{}", part.trim_end()));
            }
        }
        from = until;
    }
    panels
}

/// Returns whether a lane can be cut before the character `at`: outside any bar, or next to one of
/// the characters in `fill`.
fn can_split(line: &[char], at: usize, fill: &str) -> bool {
    let (Some(before), Some(after)) = (line.get(at - 1), line.get(at)) else {
        return true;
    };
    let is_blank = *before == ' ' && *after == ' ';
    let is_end = *before == ']' || *after == '[';
    is_blank || is_end || fill.contains(*before) || fill.contains(*after)
}

/// Colours the verdicts in a line: in a cell of their own, or after `verdict:`.
fn colourize(line: &str) -> String {
    // The ANSI codes of green (32), red (31) and yellow (33).
    const COLOURS: [(&str, &str); 5] = [
        ("valid", "32"),
        ("invalid", "31"),
        ("unknown", "33"),
        ("violated", "31"),
        ("holds", "32"),
    ];
    let (mut text, mut rest) = (String::new(), line);
    // At least two spaces separate cells.
    while !rest.is_empty() {
        let blanks = rest.len() - rest.trim_start_matches(' ').len();
        let (blank, cells) = rest.split_at(blanks);
        let (cell, left) = cells.split_at(cells.find("  ").unwrap_or(cells.len()));
        text += blank;

        // After the label, the first word is the verdict. Without it, the whole cell must be one.
        let verdict = cell.strip_prefix("verdict: ").unwrap_or(cell);
        let label = &cell[..cell.len() - verdict.len()];
        let word = match label.is_empty() {
            true => verdict.trim_end(),
            false => verdict.split([' ', ':', ';']).next().unwrap_or_default(),
        };
        match COLOURS.iter().find(|(known, _)| *known == word) {
            Some((_, colour)) => {
                let after = &verdict[word.len()..];
                text += &format!("{label}\x1b[1;{colour}m{word}\x1b[0m{after}");
            }
            None => text += cell,
        }
        rest = left;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on(width: usize, text: &str) -> String {
        let screen = Screen {
            width,
            has_colours: false,
        };
        Screen::render(Some(screen), text)
    }

    #[test]
    fn lines_are_folded_between_words_and_commands_are_not() {
        for (line, wanted) in [
            (
                "one two three andalongword x",
                "one two\nthree\nandalongword\nx",
            ),
            ("  one two three", "  one two\n  three"),
            ("n:  a b c d", "n:  a b c\n    d"),
            ("or `one two three` too", "or\n`one two three`\ntoo"),
            ("after 529 ms", "after\n529 ms"),
            ("again:   one two three", "again:   one two three"),
            ("tribunal verify a b", "tribunal verify a b"),
        ] {
            assert_eq!(on(9, line), wanted);
        }
    }

    #[test]
    fn a_witness_is_drawn_in_parts_that_fit() {
        let lanes = "
  process 1  [write 1 #1]             [read 4 #4---]
  process 2              [write 2 #2]
  process 3                                         [read 1 !]
";
        let wanted = "
  process 1  [write 1 #1]
  process 2              [write 2 #2]

  process 1  [read 4 #4---]
  process 3                [read 1 !]
";
        assert_eq!(on(40, lanes), wanted);
        let named = |text: &str| text.replace("process", "client ");
        assert_eq!(on(40, &named(lanes)), named(wanted));
        assert_eq!(on(80, lanes), lanes);
    }

    #[test]
    fn a_table_breaks_only_words_that_fit_nowhere() {
        let table = |cells: [&str; 3]| {
            let mut rows = Builder::new();
            rows.push_record(cells);
            rows.build()
        };
        let long = ["an unbreakable", "list of several short words", "1.5 ms"];
        assert_eq!(
            fit_to_width(table(long), 34),
            " an           list of      1.5 ms\n unbreakable  several            \n              short words        "
        );
        let path = ["runs/raft-0001-seed42", "strict-serializable", "1.5 ms"];
        assert_eq!(
            fit_to_width(table(path), 42),
            " runs/raft-   strict-serializable  1.5 ms\n 0001-seed42                             "
        );
    }

    #[test]
    fn verdicts_have_colour_and_other_words_have_none() {
        for (line, wanted) in [
            (" a   valid   ", " a   \x1b[1;32mvalid\x1b[0m   "),
            (
                "verdict: invalid: why",
                "verdict: \x1b[1;31minvalid\x1b[0m: why",
            ),
            (
                "a valid run of unknown: kind",
                "a valid run of unknown: kind",
            ),
        ] {
            assert_eq!(colourize(line), wanted);
        }
    }

    #[test]
    fn a_file_has_neither_colour_nor_escape_sequences() {
        let text = format!("verdict: valid {}\x1b[31m", "x ".repeat(100));
        let left = Screen::render(None, &text);
        assert_eq!(left, text.replace('\x1b', "\\u001b"));
    }
}
