use serde::{Deserialize, Serialize};

/// The automatic compaction of a node's log. The system has defaults for missing values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compaction {
    /// The number of committed entries that starts a compaction.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub after: Option<u64>,
    /// The number of entries that remain; by default, a tenth of `after`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub keep: Option<u64>,
}

impl Compaction {
    /// Returns whether both values are missing, so that the system's defaults apply.
    pub fn is_usual(&self) -> bool {
        *self == Compaction::default()
    }

    /// The number of entries that starts a compaction, and the number that remains.
    pub fn lengths(self) -> Option<(u64, u64)> {
        let after = self.after?;
        Some((after, self.keep.unwrap_or(after / 10)))
    }

    /// Returns whether the values are consistent: `keep` needs `after`, and must be smaller than
    /// it.
    pub fn is_sound(self) -> bool {
        let shrinks = self.lengths().is_none_or(|(after, keep)| keep < after);
        shrinks && (self.after.is_some() || self.keep.is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_compaction_leaves_less_than_it_needs_to_begin() {
        let sound = |after, keep| Compaction { after, keep }.is_sound();
        assert!(sound(None, None) && sound(Some(1), None) && sound(Some(5), Some(4)));
        assert!(!sound(Some(5), Some(5)) && !sound(None, Some(5)) && !sound(Some(0), None));
        let given = Compaction {
            after: Some(200),
            keep: None,
        };
        assert_eq!(given.lengths(), Some((200, 20)));
    }
}
