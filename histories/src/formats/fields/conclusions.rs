//! Hands the facts about a whole file from its `RecordSet` to later stages: the spellings of times
//! to reports, and the facts about the order to the module `order`.

use std::sync::Arc;

use super::RecordSet;
use crate::formats::order::Evidence;
use crate::formats::times::{self, TimeScale};
use crate::origin::Spellings;
use crate::synonyms;

impl RecordSet {
    /// Returns the duration of the record with this number, as the file spells it.
    pub(in crate::formats) fn written_duration(&self, record: u32) -> Option<String> {
        self.spellings.durations.get(record)
    }

    /// Takes the indices and times as the file writes them, so that reports can quote them.
    pub(in crate::formats) fn take_spellings(&mut self) -> Arc<Spellings> {
        let mut spellings = std::mem::take(&mut self.spellings);
        spellings.client_field = self.client_field.clone();

        // In a file of single events, whole numbers are not saved. Reports compute them back from
        // the events' times, by `time = offset + written * factor`.
        if !self.decisions.are_whole {
            let TimeScale { zero, divisor } = self.decisions.time_scale;
            let (offset, factor) = (-zero / divisor, times::UNIT / divisor);
            spellings.scale_of_events = Some((offset as u64, factor as u64));
        }
        Arc::new(spellings)
    }

    /// Returns the field with the clients' names, unless the user or the field's name says that
    /// each client is one *session*, which makes one call at a time. Otherwise, several threads may
    /// share a client's name.
    pub(in crate::formats) fn undeclared_client_field(&self) -> Option<&str> {
        self.client_field.as_deref().filter(|name| {
            let meaning = self.words.meanings.field(name).unwrap_or(name);
            !synonyms::matches("session", "field", meaning)
        })
    }

    /// Collects what the records and the user say about the order of the file, for the module
    /// `order`. `Evidence` explains the fields.
    pub(in crate::formats) fn evidence(&self) -> Evidence {
        let meanings = &self.words.meanings;
        let divisor = self.decisions.time_scale.divisor;

        // `client_field` is set only if it is in doubt whether each client is one session. There is
        // no doubt if starts and ends are separate records that pair up by client. If missing ends
        // were filled in from a client's other calls, that step has already assumed sessions.
        let has_whole_operations = self.decisions.are_whole;
        let mut client_field = None;
        if has_whole_operations && !self.decisions.lacks_ends {
            client_field = self.undeclared_client_field().map(str::to_owned);
        }
        Evidence {
            ties: meanings.ties,
            // The client whose calls stay in sequence even where equal times leave the order open.
            favoured_client: meanings.favoured_client.as_ref().and_then(|name| {
                let named = self.clients.get(name).copied();
                named.or_else(|| name.parse().ok())
            }),
            declared: meanings.order,
            has_several_files: self.file_clients.has_several_files(),
            client_field,
            slack: self.decisions.slack,
            coarse_clients: (self.clock.resolution)
                .coarse_clients(self.decisions.suspected_tick, divisor),
            is_indexed: self.is_indexed(),
        }
    }
}
