//! Decides whether an ignored field may be a part of the key, such as a tenant. If it is, the
//! import has checked several objects as one.
//!
//! A `FieldProfile` has the field's values (`column`), and pairs each with its successful operation
//! (`cells`). Its pattern is a `Label` if the field has one value for all operations of a name, and
//! `Descriptive` if it behaves like an id, a clock, or a property of the client or the key.

use std::collections::HashSet;

use super::FileFacts;
use crate::formats::ignored::profile::FieldPattern::{self, Descriptive, Label, Unexplained};
use crate::formats::ignored::profile::FieldProfile;
use crate::formats::ignored::{CompletedOp, Verdict};

/// The evidence of the reads on whether a field, such as `org`, separates the data.
#[derive(Clone, Copy, PartialEq)]
enum DataFlow {
    /// Each read found data that its own `org` had written.
    Apart,
    /// Some read found data that only another `org` had written.
    Across,
    /// No read found data that was written in this log.
    Unknown,
}

impl FieldProfile<'_> {
    pub(super) fn may_be_key(
        &self,
        pattern: FieldPattern,
        verdict: Verdict,
        file: &FileFacts,
    ) -> bool {
        let column = self.column;
        let is_in_request = |(op, _): (&CompletedOp, _)| {
            let mut fields = op.invocation.extras().ignored.iter();
            op.invocation.f != "txn" && fields.any(|(name, _)| name == column.name)
        };
        // A part of the key is a text or a whole number, some of its values repeat, and every
        // request has it.
        let has_names = !self.is_part_of_response() && column.has_names() && column.repeats();
        if !has_names || !self.is_everywhere || !self.cells().all(is_in_request) {
            return false;
        }
        match pattern {
            Label => false,
            // Jepsen's tests often add fields, so a valid verdict is not doubted for one.
            Unexplained if file.is_jepsens => verdict == Verdict::Invalid,
            Unexplained => true,
            // The field seems harmless, and the calls have a key already. So demand clear signs.
            Descriptive if file.has_keys => self.behaves_like_tenant(),
            // The calls have no key, so this field may be it, unless a read disproves that.
            Descriptive => verdict == Verdict::Invalid && self.data_flow() != DataFlow::Across,
        }
    }

    /// Returns true if the field is more than another name for a client, and its values share keys,
    /// update some key twice, and read only their own data.
    fn behaves_like_tenant(&self) -> bool {
        // `constant_in` returns the number of clients or keys, if the field has one value for each.
        let only_renames_clients =
            self.constant_in(|it| it.client) == Some(self.column.values.len());
        let shares_keys = || self.constant_in(|it| &it.key).is_none();
        let updates_key_twice = || self.is_reused();
        !only_renames_clients
            && shares_keys()
            && updates_key_twice()
            && self.data_flow() == DataFlow::Apart
    }

    /// Finds out whether reads return data that was written under another value of this field.
    fn data_flow(&self) -> DataFlow {
        // Each key and value that was written: alone, and with the value of this field.
        let (mut written, mut written_with) = (HashSet::new(), HashSet::new());
        for (op, field) in self.cells() {
            written.insert((&op.invocation.key, op.written()));
            written_with.insert(((&op.invocation.key, op.written()), field));
        }
        let reads = self.cells().filter(|(op, _)| op.is_query && !op.is_miss());
        let reads = reads.map(|(op, field)| ((&op.invocation.key, op.completion.result()), field));
        let explained = reads.filter(|(data, _)| written.contains(data));
        let mut flow = DataFlow::Unknown;
        for read in explained {
            if !written_with.contains(&read) {
                return DataFlow::Across;
            }
            flow = DataFlow::Apart;
        }
        flow
    }
}
