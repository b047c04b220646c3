//! Replaces process numbers in a witness with the names that the file has for its clients.

use std::collections::BTreeMap;

use tribunal_histories::escape::in_line;

use crate::terminal::output::{is_lane, joined};

const NAME_MAX: usize = 24;
const NUMBERED: &str = "process ";

pub fn with_names(witness: &str, clients: &BTreeMap<u64, String>) -> String {
    let names = ClientNames(clients);
    let lines: Vec<&str> = witness.split('\n').collect();
    let parts = lines.chunk_by(|one, other| is_lane(one) == is_lane(other));
    let named = parts.flat_map(|part| match is_lane(part[0]) {
        true => names.in_lanes(part),
        false => part.iter().map(|line| names.in_columns(line)).collect(),
    });
    joined(named, "\n")
}

fn client_label(name: &str) -> String {
    let name: String = in_line(name).chars().take(NAME_MAX).collect();
    match name.starts_with("client") {
        true => name,
        false => format!("client {name}"),
    }
}

struct ClientNames<'a>(&'a BTreeMap<u64, String>);

impl ClientNames<'_> {
    fn in_lanes(&self, lanes: &[&str]) -> Vec<String> {
        let number = 2 + NUMBERED.len();
        let numbered = lanes.iter();
        let numbered = numbered.filter_map(|lane| lane[2..].strip_prefix(NUMBERED));
        let end = number + numbered.map(count_digits).max().unwrap_or(0);
        let named = lanes.iter().map(|lane| lane[2..end].trim_end());
        let named: Vec<String> = named.map(|name| self.in_text(name)).collect();
        let width = named.iter().map(|name| name.chars().count()).max();
        let width = width.unwrap_or(0);
        let both = named.iter().zip(lanes);
        both.map(|(name, lane)| format!("  {name:<width$}{}", &lane[end..]))
            .collect()
    }

    /// Text after a wide gap keeps its column, if there is room.
    fn in_columns(&self, line: &str) -> String {
        let gap = line.rfind("  ").map(|at| at + 2);
        let Some(gap) = gap.filter(|gap| line[..*gap].contains(NUMBERED)) else {
            return self.in_text(line);
        };
        let (before, behind) = line.split_at(gap);
        let width = before.chars().count() - 1;
        let before = self.in_text(before.trim_end());
        format!("{before:<width$} {}", self.in_text(behind))
    }

    fn in_text(&self, text: &str) -> String {
        let mut parts = text.split(NUMBERED);
        let mut named = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (number, rest) = part.split_at(count_digits(part));
            // In quotes, `process 1` is a value.
            let name = number.parse().ok().and_then(|number| self.0.get(&number));
            match name.filter(|_| !named.ends_with('"')) {
                Some(name) => named.extend([&client_label(name), rest]),
                None => named.extend([NUMBERED, part]),
            }
        }
        named
    }
}

fn count_digits(text: &str) -> usize {
    text.bytes().take_while(u8::is_ascii_digit).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_have_their_own_names_and_columns_stay() {
        let witness = r#"process 1 read 7 from key "process 1".

  process 0   [write 1]
  process 12           [read 7]
  fault       ====  kill n1

      #1  process 0 write 1                holds 1
       !  process 12 read 7                has no place"#;
        let wanted = r#"client b read 7 from key "process 1".

  client alice  [write 1]
  process 12             [read 7]
  fault         ====  kill n1

      #1  client alice write 1             holds 1
       !  process 12 read 7                has no place"#;
        let clients = [(0, "alice".to_owned()), (1, "b".to_owned())].into();
        assert_eq!(with_names(witness, &clients), wanted);
        assert_eq!(with_names(witness, &BTreeMap::new()), witness);
    }
}
