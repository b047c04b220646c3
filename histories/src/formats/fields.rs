//! Interprets the rows of another tool's log, whose fields can have any names.
//!
//! This is the second pass of the import. The first has parsed the file into *rows* of named
//! fields. This pass gives each field a *role* by its name, and builds a *record* from those roles.
//! Later passes pair invocations with completions, and decide the outcomes.
//!
//! ```text
//! row     {"clientId": 3, "op": "put", "key": "a", "val": 7, "t0": 10, "t1": 15, "zone": "eu"}
//! roles    Client         Op           Key         Value     Start     End       Unknown
//! record  client 3 puts 7 under "a", from 10 to 15; the field `zone` is ignored
//! ```
//!
//! `RecordSet::add_row` does this for one row, and `RecordSet::finish` runs the steps that need all
//! records. Where the file is ambiguous, an `ambiguity::ask_…` function returns an error that asks
//! the user for a flag.
//!
//! | module | handles |
//! |---|---|
//! | `role` | the role of a field, by its name |
//! | `sorted_row`, `type_field` | step 1: grouping a row's fields by role, and parsing its client and its type |
//! | `assembly`, `values`, `record_times` | step 2: building the record |
//! | `op_record` | the record itself |
//! | `conclusions` | the facts that later stages need about the whole file |
//! | `record` | the many shapes in which a row can hold an operation's name, key and value |
//! | `own_values` | the arguments and responses of operations that the user's model defines |
//! | `jepsen` | histories in Jepsen's own terms, which need no guessing |
//! | `keys` | keys that are packed into values, as in `[key value]` |
//! | `accounts` | a bank's reads with a column for each account |
//! | `file_clients` | clients with the same name in several files |

mod accounts;
mod assembly;
mod conclusions;
mod file_clients;
pub(super) mod jepsen;
pub(super) mod keys;
mod op_record;
mod own_values;
mod record;
mod record_times;
mod role;
mod sorted_row;
mod type_field;
mod values;

use std::collections::HashMap;

pub(super) use self::assembly::missing_function;
use self::assembly::{UnclearNames, missing_field};
use self::file_clients::FileClients;
pub(super) use self::op_record::{IgnoredFields, OpRecord, RecordPart};
pub(super) use self::record::{is_cas, is_transaction, micro_name};
pub(super) use self::role::{Field, has_role};
use self::values::fill_extras;
use super::batches::{Decisions, EarlierBatches};
use super::omitted_zeros::OmittedZeros;
use super::outcome::{AnswerStyle, MarkUsage, OmittedFalse, OutcomeFit, Vocabulary};
use super::remarks::{Remark, Remarks};
use super::rows::RawRow;
use super::source::{ParseError, ParseResult};
use super::times::Clock;
use crate::objects::is_known;
use crate::origin::{FileLines, Spellings};

/// The number of the first named client. It is above every numbered client in a file that has both.
pub(super) const FIRST_NAMED: u64 = 1 << 40;

/// The records of a file, and the observations that span all of them. All passes of the import
/// share this state.
#[derive(Default)]
pub(super) struct RecordSet {
    pub(super) records: Vec<OpRecord>,
    /// The meanings of the file's words for operations and outcomes, with the user's flags.
    pub(super) words: Vocabulary,
    /// The odd lines of the file, for warnings.
    pub(super) remarks: Remarks,
    /// The conclusions about the file's conventions, such as its unit of time.
    pub(super) decisions: Decisions,
    /// Set if `records` is only one batch of the file.
    pub(super) earlier: Option<EarlierBatches>,

    // The fields of the file.
    /// The role of each field, by the position of its name among all names in the file.
    roles: Vec<Field>,
    /// The name of the field with the clients.
    pub(super) client_field: Option<String>,
    /// The name of the field with the ids of requests, if that role was guessed.
    pub(super) request_field: Option<String>,
    /// The name of the field with the responses, if that role was guessed.
    pub(super) result_field: Option<String>,
    /// True if operations are invoked and completed in Jepsen's own terms.
    pub(super) is_jepsens: bool,
    /// True if a field has a name that Jepsen's suites use in their own way.
    has_suites_fields: bool,

    // Clients, times and indices.
    /// The numbers of clients that have names.
    pub(super) clients: HashMap<String, u64>,
    /// The lines of each file of a history that has several. `file_clients` tracks their clients.
    pub(super) files: FileLines,
    pub(super) file_clients: FileClients,
    /// Parses the file's times.
    pub(super) clock: Clock,
    /// The indices and times as the file writes them, for reports.
    spellings: Spellings,
    /// The index that the file gives its latest record, as Jepsen does in `:index`.
    pub(super) last_index: Option<u64>,
    /// True if some record's index was missing, or not above the one before.
    has_odd_index: bool,

    // Signs in the values.
    /// True if keys were taken from a field `id` next to the name of a database table.
    pub(super) has_ids_as_keys: bool,
    /// The shortest time to live in seconds, if keys expire.
    pub(super) shortest_ttl: Option<f64>,
    /// True if NaN stands for an empty cell, as in the export of a data frame.
    pub(super) has_nan_for_nil: bool,
    /// The kind of object, such as `queue`, if the name of a field or an operation reveals it.
    pub(super) object_hint: Option<&'static str>,
    /// Signs that the recorder leaves out fields that are 0.
    pub(super) omitted_zeros: OmittedZeros,

    // Errors that wait for the end of the file.
    /// The error for the first row that is not an operation. It is reported only if no row is one.
    first_row_error: Option<ParseError>,
    unclear_names: UnclearNames,

    // The observations of the module `outcome`.
    /// The way in which the file writes responses.
    pub(super) answer_style: AnswerStyle,
    /// Signs that the recorder leaves out fields that are false, as Go's `omitempty` does.
    pub(super) omitted_false: OmittedFalse,
    /// Observations on whether the assumed meanings of the outcome words are plausible.
    pub(super) outcome_fit: OutcomeFit,
    /// Tracks which of the flags `--outcome NAME:VALUE=…` have applied to a record.
    pub(super) mark_usage: MarkUsage,
}

impl RecordSet {
    pub(super) fn new(words: Vocabulary) -> Self {
        RecordSet {
            words,
            ..RecordSet::default()
        }
    }

    /// Reads a row, whose fields have these names.
    pub(super) fn add_row(&mut self, raw: &mut RawRow, names: &[String]) -> ParseResult<()> {
        let meanings = self.words.meanings.clone();
        let mut row = self.sort_row(raw, names, &meanings)?;
        self.add_record(&mut row)
    }

    /// Returns true if this is a Jepsen history whose indices only grow.
    fn is_indexed(&self) -> bool {
        self.is_jepsens && !self.has_odd_index
    }

    /// Runs the steps that need all records: asks open questions, drops rows that are not
    /// operations, and splits values of the form `[key value]`, which Jepsen's tests write.
    pub(super) fn finish(&mut self) -> ParseResult<()> {
        self.omitted_zeros
            .confirm_times(&self.records, &self.files)?;
        self.unclear_names.ask()?;
        self.require_clients()?;
        if self.records.is_empty()
            && let Some(error) = self.first_row_error.take()
        {
            return Err(error);
        }

        // In a bank's table, a read may have a column for each account.
        accounts::fill_balances(&mut self.records);
        self.decisions.is_jepsens = self.is_jepsens;
        if !self.decisions.has_tuples {
            self.decisions.has_tuples = keys::split_tuples(&mut self.records);
        }
        // Maelstrom's workload `echo` records whole replies. Keep only their payloads.
        jepsen::unwrap_echoes(&mut self.records);
        Ok(())
    }

    /// Makes sure that every record has a client, if any has one. A record without a client may be
    /// no operation, or belong to a client 0 that was left out. Otherwise it is an error.
    fn require_clients(&mut self) -> ParseResult<()> {
        if self.records.iter().all(|it| it.client.is_none()) {
            return Ok(());
        }

        let is_other = |it: &mut OpRecord| it.client.is_none() && !is_known(&it.f);
        for other in self.records.extract_if(.., is_other) {
            self.remarks.add(Remark::NoOperation, other.place.line);
        }
        self.omitted_zeros.fill_clients(&mut self.records);
        if let Some(record) = self.records.iter().find(|it| it.client.is_none()) {
            let shown = "a whole number, a name or nemesis";
            return Err(missing_field(record.place, "process", shown));
        }
        Ok(())
    }
}
