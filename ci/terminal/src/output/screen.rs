//! Formats lines for a terminal: escapes control characters in text from outside, colours verdicts,
//! and fits everything to the width. A file gets the same words without colours, in lines of any
//! length.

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
        let refuses = is_set("NO_COLOR", |value| !value.is_empty());
        is_terminal.then(|| Screen {
            width: size.map_or(80, |(width, _)| usize::from(width.0).max(20)),
            has_colours: !refuses && !is_set("TERM", |value| value == "dumb"),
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

/// Wraps columns between words. If that is not enough, breaks the longest words, such as paths.
fn fit_to_width(mut table: Table, width: usize) -> String {
    let mut longest = vec![0; table.count_columns()];
    let shown = Format::positioned(|cell, at| {
        let cell = plain(cell).into_owned();
        let words = cell.split_whitespace().map(|word| word.chars().count());
        // A short cell, such as `119.9 s`, counts as one word, so that a number is not separated
        // from its unit.
        let whole = Some(cell.chars().count()).filter(|whole| *whole <= 8);
        longest[at.col] = words.chain(whole).fold(longest[at.col], usize::max);
        cell
    });
    table.with(Style::blank()).with(shown);
    if table.total_width() <= width {
        return table.to_string();
    }
    // Try a narrower gap first.
    table.with(Padding::new(1, 0, 0, 0));
    // If even the longest words do not fit side by side, break those of the widest column.
    let all = longest.iter().sum::<usize>() + 2 * longest.len();
    let widest = (0..longest.len()).max_by_key(|column| longest[*column]);
    if let Some(column) = widest.filter(|_| all > width) {
        let room = longest[column].saturating_sub(all - width).max(10);
        longest[column] = room;
        let parts = Format::content(|cell| break_words(cell, room));
        table.modify(Columns::one(column), parts);
    }
    let fit = Width::wrap(width).keep_words(true);
    table.with(fit.priority(LongestWords(longest)));
    // Wrapping can leave a space at the beginning of a line.
    let trimmed = Format::content(|cell| cell.replace("\n ", "\n"));
    table.with(trimmed);
    table.to_string()
}

/// Inserts spaces into long words, after `/` and `-`.
fn break_words(text: &str, width: usize) -> String {
    let (mut parts, mut length) = (String::new(), 0);
    for part in text.split_inclusive([' ', '/', '-']) {
        let more = part.chars().count();
        if length > 0 && length + more > width {
            parts.push(' ');
            length = 0;
        }
        parts += part;
        // `length` is that of the current word, so a space resets it.
        length = (length + more) * usize::from(!part.ends_with(' '));
    }
    parts
}

/// The length of the longest word in each column. A column shrinks below that only when no other
/// column can shrink.
struct LongestWords(Vec<usize>);

impl Peaker for LongestWords {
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
    let before = hanging_indent(line, width);
    let (mut lines, mut now) = (Vec::new(), String::new());
    for word in words(line) {
        let length = now.chars().count();
        let is_first = now.trim().is_empty();
        if !is_first && length + word.trim_end().chars().count() > width {
            lines.push(now.trim_end().to_owned());
            now = " ".repeat(before);
        }
        now += word;
    }
    lines.push(now);
    lines
}

/// Wraps a text in a column to the right of its label.
pub fn wrap_beside(label: &str, text: &str, width: usize) -> Vec<String> {
    let indent = label.chars().count();
    let room = width.saturating_sub(indent);

    let mut lines = Vec::new();
    // Escapes are longer than the characters that they replace.
    for line in plain(text).split('\n') {
        for part in wrap_line(line, room) {
            let left = if lines.is_empty() { label } else { "" };
            lines.push(format!("{left:indent$}{part}"));
        }
    }
    lines
}

/// The indent of a line's continuation lines. They align with its last column, as after
/// `note:    `, or else with its first word.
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
        let mut is_code = false;
        let mut is_over = false;
        let end = rest.char_indices().find_map(|(at, letter)| {
            is_code ^= letter == '`';
            is_over |= letter == ' ' && !is_code && at > 0 && !begins_with_unit(&rest[at + 1..]);
            (is_over && letter != ' ').then_some(at)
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

/// Splits lanes of operations into panels that fit, one below the other. Omits empty lanes.
fn split_panels(lanes: &[&str], width: usize) -> Vec<String> {
    let lines: Vec<Vec<char>> = lanes.iter().map(|lane| lane.chars().collect()).collect();
    let longest = lines.iter().map(Vec::len).max().unwrap_or(0);
    let drawn = |line: &Vec<char>| line.iter().position(|letter| "[=".contains(*letter));
    // The width of the lanes' names, which every panel repeats.
    let names = lines.iter().filter_map(drawn).min().unwrap_or(0);
    if longest <= width || names + 20 > width {
        return lanes.iter().map(|&lane| lane.to_owned()).collect();
    }
    let (mut panels, mut from) = (Vec::new(), names);
    while from < longest {
        let most = from + width - names;
        // Cut between bars if the panel stays at least half full, and otherwise inside long bars.
        let least = from + (width - names) / 2;
        let parts = |at: usize, by| lines.iter().all(|line| can_split(line, at, by));
        let find = |by| (least..=most).rev().find(|at| parts(*at, by));
        // `=` draws the band of a fault, and `-` the bar of an operation. Prefer to cut only bands.
        let until = find("=").or_else(|| find("=-")).unwrap_or(most);
        if from > names {
            panels.push(String::new());
        }
        for line in &lines {
            let part: String = line.iter().take(until).skip(from).collect();
            if !part.trim().is_empty() {
                let name: String = line[..names].iter().collect();
                panels.push(format!("{name}{}", part.trim_end()));
            }
        }
        from = until;
    }
    panels
}

/// Returns whether a lane can be cut here: between two bars, or inside a bar that is drawn with
/// these characters.
fn can_split(line: &[char], at: usize, drawn: &str) -> bool {
    let (Some(before), Some(after)) = (line.get(at - 1), line.get(at)) else {
        return true;
    };
    let is_blank = *before == ' ' && *after == ' ';
    let is_end = *before == ']' || *after == '[';
    is_blank || is_end || drawn.contains(*before) || drawn.contains(*after)
}

/// Colours the verdicts in a line: in a cell of their own, or after `verdict:`.
fn colourize(line: &str) -> String {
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
