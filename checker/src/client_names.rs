//! Labels processes and events in the text of a counterexample.

use tribunal_histories::escape::in_line;
use tribunal_histories::{History, PackedHistory};

/// The maximum number of characters shown of a name. A longer one would push the lanes of a drawing
/// off the screen.
const NAME_MAX: usize = 24;

/// The client names and line numbers of a history file. Counterexamples show them instead of the
/// numbers of processes and events.
///
/// Names affect only text. The fields of a counterexample, and its JSON, always have process
/// numbers.
#[derive(Clone, Copy, Debug)]
pub struct ClientNames<'a> {
    /// The history. For a packed history, only its outline: the header and the events of the
    /// nemesis.
    history: Option<&'a History>,
    /// The history in its compact in-memory form, if it was read that way.
    packed: Option<&'a PackedHistory>,
    /// True if a counterexample lists the events of its transactions.
    pub(crate) shows_events: bool,
}

impl<'a> ClientNames<'a> {
    /// No names: every process is shown with its number.
    pub const NONE: ClientNames<'static> = ClientNames {
        history: None,
        packed: None,
        shows_events: true,
    };

    /// The names in [`History::clients`].
    pub fn of(history: &'a History) -> Self {
        ClientNames {
            history: Some(history),
            packed: None,
            shows_events: true,
        }
    }

    pub(crate) fn of_packed(packed: &'a PackedHistory) -> Self {
        ClientNames {
            history: Some(&packed.outline),
            packed: Some(packed),
            shows_events: true,
        }
    }

    /// Leaves out the events of transactions, for a report that lists their lines itself.
    #[must_use]
    pub fn without_events(self) -> Self {
        ClientNames {
            shows_events: false,
            ..self
        }
    }

    /// The line of the event with this index, as in `line 5` or `client-2.csv:5`.
    pub(crate) fn line(self, event: u64) -> Option<String> {
        let origin = match self.packed {
            Some(packed) => packed.origin(event)?,
            None => self.history?.origin(event, None)?,
        };
        Some(origin.lines())
    }

    /// Returns an operation's position in its file, as in `line 5–8, index 4–7, time 104–107`.
    /// Parts that the file lacks are left out.
    pub(crate) fn origin(self, invoked: u64, completed: Option<u64>) -> Option<String> {
        // Only the checker of linearizability takes packed histories, and it uses `line` instead.
        let origin = self.history?.origin(invoked, completed)?;
        let mut parts = vec![origin.lines()];
        parts.extend(origin.indices());
        parts.extend(origin.times().map(|it| format!("time {}", in_line(&it))));
        Some(parts.join(", "))
    }

    /// Returns the label of a process: `client b` if it has the name `b`, and otherwise
    /// `process 3`. A number becomes `client 3` if the file's field for clients is not called
    /// `process`. If the file has no such field, every process is `a client`.
    ///
    /// Control characters in the name are escaped, and it is cut to 24 characters. A name that
    /// begins with `client` gets no prefix.
    pub fn label(self, process: u64) -> String {
        let number = process.to_string();
        let name = self
            .history
            .and_then(|it| it.clients.get(&process))
            .unwrap_or(&number);
        let field = self.history.and_then(History::client_field);
        // Another tool's file may not name its clients. Its process numbers were then made up on
        // import, and would mean nothing to the user.
        if field.is_none() && self.history.is_some_and(History::is_imported) {
            return "a client".to_owned();
        }
        if name.parse::<u64>().is_ok() && field.is_none_or(|it| it == "process") {
            return format!("process {name}");
        }

        let name: String = in_line(name).chars().take(NAME_MAX).collect();
        if name.starts_with("client") {
            name
        } else {
            format!("client {name}")
        }
    }
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use tribunal_histories::{Header, Value};

    use super::*;
    use crate::consistency::Property;
    use crate::specification::laws::events;
    use crate::transactions::Level;
    use crate::{Checker, Limits, Spec};

    /// Builds a history from [lines of text](events), in which processes 0 and 1 have names.
    fn history(text: &str) -> History {
        let events = events(text, Some(&Value::Int(1)));
        let mut history = History::new(Header::new("named"), events);
        history.clients = [(0, "alice".to_owned()), (1, "b".to_owned())].into();
        history
    }

    /// Checks that the explanation and the text show client names, and that the data has none.
    fn check(checker: Checker, history: &History, expected: &Expect) {
        let names = ClientNames::of(history);
        let named = checker.judge_with_names(history, None, None, Limits::default(), names);
        let named = named.expect("a history");
        let proof = named.proof().expect("a violation");
        let explanation = proof.explanation(history, names).expect("a sentence");
        let (json, text) = named.witness.as_ref().expect("a witness");
        expected.assert_eq(&format!("{explanation}\n{text}"));

        let numbered = checker.judge(history, None, None, Limits::default());
        let (numbered_json, numbered_text) = numbered.unwrap().witness.unwrap();
        assert_eq!(*json, numbered_json);
        assert!(!json.to_string().contains("client "), "{json}");
        assert!(!numbered_text.contains("client "), "{numbered_text}");
    }

    #[test]
    fn a_label_is_short_and_safe_for_a_terminal() {
        let mut history = history("0 read null -> null");
        for (name, expected) in [
            ("b", "client b"),
            ("client-7", "client-7"),
            ("a\n\u{1b}[2J", r"client a\n\u001b[2J"),
            (&"ä".repeat(30), &format!("client {}", "ä".repeat(24))),
        ] {
            history.clients.insert(0, name.to_owned());
            assert_eq!(ClientNames::of(&history).label(0), expected);
        }
        assert_eq!(ClientNames::of(&history).label(12), "process 12");
        assert_eq!(ClientNames::NONE.label(0), "process 0");
    }

    #[test]
    fn lanes_and_columns_stay_aligned_and_values_are_not_renamed() {
        let mut history = history(
            r#"0 write 1 -> 1
            12 write 2 -> 2
            1 read null -> 1"#,
        );
        for event in &mut history.events {
            event.key = Some("of process 1".into());
        }
        check(
            Checker::Order(Spec::Register),
            &history,
            &expect![[r#"
                no order explains that client b read 1 from key "of process 1"; the longest partial order ends with 2
                Event 5 is the first that no order can explain; 3 operations on key "of process 1" had completed by then.
                These 2 operations alone prove it, whatever happened before; no pending operation explains them:

                  process 12  [write 2]
                  client b             [read 1]

                The longest partial order (#1: position 1 in it, !: fits nowhere):

                  client alice  [write 1 #1]
                  process 12                [write 2 #2]
                  client b                              [read 1 !]

                          initially                        holds nil
                      #1  client alice write 1             holds 1
                      #2  process 12 write 2               holds 2
                       !  client b read 1                  does not fit
            "#]],
        );
    }

    #[test]
    fn the_holder_of_a_lock_is_named() {
        let history = history("0 acquire null -> true\n1 acquire null -> true");
        check(
            Checker::Order(Spec::OwnedMutex),
            &history,
            &expect![[r#"
                no order explains that client b's acquire of key 1 (a lock) succeeded; the longest partial order leaves it held by client alice
                Event 3 is the first that no order can explain; 2 operations on key 1 (a lock) had completed by then.
                These 2 operations alone prove it, whatever happened before; no pending operation explains them:

                  client alice  [acquire]
                  client b               [acquire]

                The longest partial order (#1: position 1 in it, !: fits nowhere):

                  client alice  [acquire #1]
                  client b                  [acquire !]

                          initially                        is free
                      #1  client alice acquire             is held by client alice
                       !  client b acquire                 does not fit
            "#]],
        );
    }

    #[test]
    fn the_operations_of_a_session_are_named() {
        let history = history("1 write 1 -> 1\n1 read null -> null");
        let checker = Checker::weaker(Property::ReadYourWrites);
        check(
            checker,
            &history,
            &expect![[r#"
            O2 read the initial value of its key, though O1 had to come before it
              O1: client b, write of key 1: 1, ok, from event 0 to 1
              O2: client b, read of key 1: nil, ok, from event 2 to 3
              O1 before O2: the order of their session
        "#]],
        );
    }

    #[test]
    fn a_client_that_went_back_is_named() {
        let history = history("0 set 7 -> [7,2]\n1 get null -> [7,2]\n1 get null -> [null,1]");
        check(
            Checker::LocalReads,
            &history,
            &expect![[r#"
            client b was at position 2 and then at 1
              client b, get of key 1: [7,2], ok, from event 2 to 3
              client b, get of key 1: [null,1], ok, from event 4 to 5
        "#]],
        );
    }

    #[test]
    fn the_transactions_of_a_cycle_are_named() {
        let mut history = history(
            r#"0 txn [["r",1,null],["w",2,1]] -> [["r",1,null],["w",2,1]]
            1 txn [["r",2,null],["w",1,1]] -> [["r",2,null],["w",1,1]]"#,
        );
        for event in &mut history.events {
            event.key = None;
        }
        check(
            Checker::Level(Level::Serializable),
            &history,
            &expect![[r#"
                T1 read nil from key 1 and missed 1, which T2 wrote
                G2-item, a cycle: each transaction must come before the next.

                  ┌─> T1  client alice, event 0
                  │       read key 1: nil, write 1 to key 2
                  │   │ rw: T1 read nil from key 1 and missed 1, which T2 wrote
                  │   v
                  │   T2  client b, event 2
                  │       read key 2: nil, write 1 to key 1
                  └───┘ rw: T2 read nil from key 2 and missed 1, which T1 wrote
            "#]],
        );
    }
}
