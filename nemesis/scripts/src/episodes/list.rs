//! The episodes of a run, as in `episodes = "1..36,40:2+3"`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The most episodes in a list. A cluster would play these for days.
const EPISODES_MAX: usize = 1_000_000;

/// An episode. Its number and the run's seed decide its kind and its random choices, whichever
/// episodes come before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Episode {
    pub number: u32,
    /// The numbers of the steps to play, from 1. `None` plays all.
    pub steps: Option<Vec<u32>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct EpisodeList(pub Vec<Episode>);

impl Episode {
    pub fn whole(number: u32) -> Episode {
        Episode {
            number,
            steps: None,
        }
    }

    pub fn has_step(&self, step: u32) -> bool {
        self.steps.as_ref().is_none_or(|it| it.contains(&step))
    }
}

impl EpisodeList {
    /// Returns the episodes from 1 to `last`.
    pub fn up_to(last: u32) -> EpisodeList {
        EpisodeList((1..=last).map(Episode::whole).collect())
    }
}

impl fmt::Display for Episode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.number)?;
        if let Some(steps) = &self.steps {
            let steps = Vec::from_iter(steps.iter().map(u32::to_string));
            write!(f, ":{}", steps.join("+"))?;
        }
        Ok(())
    }
}

impl fmt::Display for EpisodeList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_range = |one: &Episode, next: &Episode| {
            one.steps.is_none()
                && next.steps.is_none()
                && one.number.checked_add(1) == Some(next.number)
        };
        let ranges = self.0.chunk_by(is_range).map(|range| match range {
            [first, .., last] => format!("{first}..{last}"),
            _ => range[0].to_string(),
        });
        f.write_str(&Vec::from_iter(ranges).join(","))
    }
}

impl FromStr for EpisodeList {
    type Err = String;

    fn from_str(text: &str) -> Result<EpisodeList, String> {
        let mut episodes = Vec::new();
        for item in text.split(',').map(str::trim).filter(|it| !it.is_empty()) {
            let new = parse_item(item).ok_or_else(|| {
                format!("expected an episode such as 7, a range such as 1..200, or an episode with its steps such as 7:1+3, not `{item}`")
            })?;
            episodes.extend(new.take(EPISODES_MAX + 1));
            if episodes.len() > EPISODES_MAX {
                return Err(format!("expected at most {EPISODES_MAX} episodes"));
            }
        }
        Ok(EpisodeList(episodes))
    }
}

fn parse_item(item: &str) -> Option<impl Iterator<Item = Episode>> {
    let parse = |text: &str| text.trim().parse::<u32>().ok().filter(|number| *number > 0);
    let (numbers, steps) = match item.split_once(':') {
        Some((numbers, "")) => (numbers, Some(Vec::new())),
        Some((numbers, steps)) => (
            numbers,
            Some(steps.split('+').map(parse).collect::<Option<_>>()?),
        ),
        None => (item, None),
    };
    let (first, last) = numbers.split_once("..").unwrap_or((numbers, numbers));
    let range = Some(parse(first)?..=parse(last)?).filter(|range| !range.is_empty())?;

    Some(range.map(move |number| Episode {
        number,
        steps: steps.clone(),
    }))
}

impl TryFrom<String> for EpisodeList {
    type Error = String;

    fn try_from(text: String) -> Result<EpisodeList, String> {
        text.parse()
    }
}

impl From<EpisodeList> for String {
    fn from(list: EpisodeList) -> String {
        list.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_shown_as_it_is_read() {
        for text in ["", "7", "1..200", "1..3,7,7,8:1+3,9:,10..11"] {
            assert_eq!(text.parse::<EpisodeList>().unwrap().to_string(), text);
        }
        assert_eq!("1, 2,3".parse(), Ok(EpisodeList::up_to(3)));
        for wrong in ["0", "3..1", "a", "1:0", "1:2+", "1..4000000000"] {
            assert!(wrong.parse::<EpisodeList>().is_err(), "{wrong}");
        }
    }
}
