//! The habits of one recorder, and the files that it writes.

use rand::prelude::*;
use rand_chacha::ChaCha8Rng;
use tribunal_histories::Kind;

use super::clocks::{Clock, Language, Print};
use super::execution::{Action, Call, Execution};

/// The names of fields in small letters with `_`, and their values as JSON.
type Fields = Vec<(String, String)>;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Shape {
    StartAndEnd,
    StartAndDuration,
    EndAndDuration,
    /// `invoke`, and then the outcome.
    Events,
    /// `call` and `return`, with the outcome in other fields.
    CallsAndReturns,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcomes {
    Status([&'static str; 3]),
    Error,
    /// `JSON.stringify` of an `Error`, and `json.Marshal` of an `error`.
    ErrorObject,
    SuccessAndError,
    Http,
}

/// The way in which a read says that it has found nothing, and a cas that it has not swapped.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Answers {
    InResult,
    InValue,
    FoundAndSwapped,
    /// Go's `value, ok := store.Load(key)`.
    CommaOk,
}

/// The treatment of the fields that a call does not set.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Unset {
    LeftOut,
    Null,
    Zero,
    /// Go's `omitempty` also leaves out the zeros that were set.
    OmitEmpty,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Split {
    None,
    ByClient,
    /// Each process calls its only thread 0.
    ByProcess,
    ByPhase,
    Rotated(usize),
}

#[derive(Debug)]
pub struct Recorder {
    pub follows_guide: bool,
    language: Language,
    clock: Clock,
    shape: Shape,
    duration_name: &'static str,
    names_unit_of_time: bool,
    names_unit_of_duration: bool,
    operations: [&'static str; 4],
    has_text_values: bool,
    has_numbered_clients: bool,
    outcomes: Outcomes,
    answers: Answers,
    unset: Unset,
    /// True if arguments and results are nested in `Input` and `Output`, as for Porcupine.
    is_nested: bool,
    is_csv: bool,
    split: Split,
    says_together: bool,
}

struct Line {
    call: Call,
    written_at: u64,
    fields: Fields,
}

const AS_IN_GUIDE: Outcomes = Outcomes::Status(["ok", "fail", "info"]);

fn pick<T: Copy>(all: &[T], random: &mut ChaCha8Rng) -> T {
    *all.choose(random).unwrap()
}

fn quoted(text: impl std::fmt::Display) -> String {
    format!("\"{text}\"")
}

fn field(name: &str, value: impl ToString) -> (String, String) {
    (name.to_owned(), value.to_string())
}

impl Recorder {
    pub fn random(execution: &Execution, random: &mut ChaCha8Rng) -> Recorder {
        use Language::{Go, Java, JavaScript, Python, Rust};
        use Shape::{CallsAndReturns, EndAndDuration, Events, StartAndDuration, StartAndEnd};

        let language = pick(&[Go, Go, JavaScript, Python, Java, Rust], random);
        let words = Outcomes::Status(["SUCCESS", "REJECTED", "TIMEOUT"]);
        let mut outcomes = vec![
            AS_IN_GUIDE,
            words,
            Outcomes::Error,
            Outcomes::SuccessAndError,
            Outcomes::Http,
        ];
        outcomes.extend(matches!(language, Go | JavaScript).then_some(Outcomes::ErrorObject));
        let mut answers = vec![
            Answers::InResult,
            Answers::InValue,
            Answers::FoundAndSwapped,
        ];
        answers.extend((language == Go).then_some(Answers::CommaOk));
        let mut splits = vec![
            Split::None,
            Split::None,
            Split::None,
            Split::ByClient,
            Split::ByProcess,
        ];
        splits.push(Split::Rotated(random.random_range(2..=4)));
        splits.extend(execution.second_phase.map(|_| Split::ByPhase));

        let mut recorder = Recorder {
            follows_guide: false,
            language,
            clock: Clock::random(language, random),
            shape: pick(
                &[
                    StartAndEnd,
                    StartAndEnd,
                    StartAndDuration,
                    StartAndDuration,
                    EndAndDuration,
                    Events,
                    CallsAndReturns,
                ],
                random,
            ),
            duration_name: pick(&["duration", "latency", "elapsed"], random),
            names_unit_of_time: random.random_bool(0.3),
            names_unit_of_duration: random.random_bool(0.7),
            operations: pick(
                &[
                    ["read", "write", "cas", "delete"],
                    ["get", "put", "cas", "delete"],
                    ["GET", "SET", "CAS", "DEL"],
                ],
                random,
            ),
            has_text_values: random.random(),
            has_numbered_clients: random.random(),
            outcomes: pick(&outcomes, random),
            answers: pick(&answers, random),
            unset: match language {
                Go => pick(&[Unset::Zero, Unset::OmitEmpty], random),
                _ => pick(&[Unset::LeftOut, Unset::Null], random),
            },
            is_nested: random.random_bool(0.25),
            is_csv: random.random_bool(0.3),
            split: pick(&splits, random),
            says_together: random.random_bool(0.3),
        };

        // A whole test within a few ticks has no useful times.
        let length = execution.calls.last().unwrap().end;
        while 4 * recorder.coarsest_tick() > length {
            recorder.clock = Clock::random(language, random);
        }
        // A log whose durations are all 0, and all left out, would have no ends.
        let has_durations = matches!(recorder.shape, StartAndDuration | EndAndDuration);
        let lasts = |it: &Call| it.end - it.start >= recorder.clock.duration.tick();
        if has_durations && recorder.unset == Unset::OmitEmpty && !execution.calls.iter().any(lasts)
        {
            recorder.unset = Unset::Zero;
        }

        if random.random_bool(0.2) && 10 * recorder.coarsest_tick() <= execution.latency {
            recorder.follow_guide();
        }
        recorder.drop_impossible_habits();
        recorder
    }

    fn follow_guide(&mut self) {
        self.follows_guide = true;
        if matches!(self.shape, Shape::Events | Shape::CallsAndReturns) {
            self.shape = Shape::StartAndEnd;
        }
        self.duration_name = "duration";
        self.names_unit_of_time = self.shape != Shape::StartAndEnd;
        self.names_unit_of_duration = true;
        self.operations = ["read", "write", "cas", "delete"];
        (self.outcomes, self.answers, self.unset) =
            (AS_IN_GUIDE, Answers::InResult, Unset::LeftOut);
        (self.is_nested, self.says_together) = (false, true);
    }

    fn drop_impossible_habits(&mut self) {
        let has_parts = [self.clock.time, self.clock.duration]
            .iter()
            .any(|it| matches!(it, Print::Parts(_)));
        self.is_csv &= !has_parts && !self.is_nested && self.outcomes != Outcomes::ErrorObject;
        if self.is_csv && self.unset == Unset::OmitEmpty {
            self.unset = Unset::Zero;
        }
        // Go has no nil for a plain value, so another field has to say that there was none.
        if self.unset == Unset::Zero
            && self.outcomes != Outcomes::Http
            && self.answers == Answers::InValue
        {
            self.answers = Answers::FoundAndSwapped;
        }
        // A struct can have only one field `Ok`.
        if self.answers == Answers::CommaOk && self.outcomes == Outcomes::SuccessAndError {
            self.outcomes = Outcomes::Error;
        }
    }

    /// Returns the precision of the coarsest number of a call, in nanoseconds.
    pub fn coarsest_tick(&self) -> u64 {
        let has_durations = matches!(self.shape, Shape::StartAndDuration | Shape::EndAndDuration);
        let of_durations = if has_durations {
            self.clock.duration.tick()
        } else {
            0
        };
        self.clock.time.tick().max(of_durations)
    }

    pub fn flags(&self) -> &'static [&'static str] {
        match self.says_together && self.split != Split::None {
            true => &["--files", "together"],
            false => &[],
        }
    }

    /// Returns the text of each file.
    pub fn write(&self, execution: &Execution) -> Vec<String> {
        let mut lines = Vec::from_iter(execution.calls.iter().flat_map(|it| self.lines_of(it)));
        lines.sort_by_key(|it| it.written_at);

        // No real log is rotated twice within one tick, and nothing would show the order of its
        // parts.
        let tick_of = |line: &Line| self.clock.time_at(line.written_at, self.language);
        let is_too_quick = |parts: usize| {
            let mut files = lines.windows((lines.len() / parts).max(1));
            files.any(|it| tick_of(&it[0]) == tick_of(&it[it.len() - 1]))
        };
        let split = match self.split {
            Split::Rotated(parts) if is_too_quick(parts) => Split::None,
            split => split,
        };

        let file_of = |at: usize, line: &Line| match split {
            Split::None => 0,
            Split::ByClient | Split::ByProcess => line.call.client,
            Split::ByPhase => usize::from(Some(line.call.start) >= execution.second_phase),
            // The newest file of a rotated log has the first name.
            Split::Rotated(parts) => parts - 1 - at * parts / lines.len(),
        };
        let mut files = vec![Vec::new(); 6];
        for (at, line) in lines.iter().enumerate() {
            files[file_of(at, line)].push(&line.fields);
        }
        files.retain(|it| !it.is_empty());

        let mut columns: Vec<&str> = Vec::new();
        for (name, _) in lines.iter().flat_map(|it| &it.fields) {
            columns.extend((!columns.contains(&&**name)).then_some(&**name));
        }
        let print = |rows: &Vec<&Fields>| match self.is_csv {
            true => self.table(&columns, rows),
            false => rows.iter().map(|it| self.object(it) + "\n").collect(),
        };
        files.iter().map(print).collect()
    }

    fn lines_of(&self, call: &Call) -> Vec<Line> {
        let number = if self.split == Split::ByProcess {
            0
        } else {
            call.client
        };
        let client = match self.has_numbered_clients {
            true => field("client", number),
            false => field("client", quoted(format!("worker-{number}"))),
        };
        let line = |written_at, parts: Vec<Fields>| Line {
            call: *call,
            written_at,
            fields: [vec![client.clone()], parts.concat()].concat(),
        };
        let whole = |times: Fields| vec![line(call.end, vec![self.body(call, true), times])];
        let event = |kind: &str, time, is_end| {
            let kind = vec![field("type", quoted(kind)), self.time("time", time)];
            line(time, vec![kind, self.body(call, is_end)])
        };

        let (start, end) = (self.time("start", call.start), self.time("end", call.end));
        match self.shape {
            Shape::StartAndEnd => whole(vec![start, end]),
            Shape::StartAndDuration => whole(vec![start, self.duration(call)]),
            Shape::EndAndDuration => whole(vec![end, self.duration(call)]),
            Shape::Events => vec![
                event("invoke", call.start, false),
                event(call.outcome.name(), call.end, true),
            ],
            Shape::CallsAndReturns => vec![
                event("call", call.start, false),
                event("return", call.end, true),
            ],
        }
    }

    fn time(&self, name: &str, time: u64) -> (String, String) {
        let unit = self.clock.time.unit().filter(|_| {
            self.names_unit_of_time && (name, self.clock.time.unit()) != ("time", Some("s"))
        });
        let name = unit.map_or(name.to_owned(), |unit| format!("{name}_{unit}"));
        (name, self.clock.time_at(time, self.language))
    }

    fn duration(&self, call: &Call) -> (String, String) {
        let (name, print) = (self.duration_name, self.clock.duration);
        let unit = print.unit().filter(|_| self.names_unit_of_duration);
        let name = unit.map_or(name.to_owned(), |unit| format!("{name}_{unit}"));
        (name, print.apply(call.end - call.start, self.language))
    }

    /// Returns the fields of a call's request and, if it `is_over`, of its result.
    fn body(&self, call: &Call, is_over: bool) -> Fields {
        let mut input = self.input(call);
        let mut output = self.output(Some(call).filter(|it| is_over && it.outcome == Kind::Ok));
        let status = if is_over && self.shape != Shape::Events {
            self.status(call)
        } else {
            Vec::new()
        };
        if self.is_nested {
            let mut fields = vec![field("input", self.object(&input))];
            fields
                .extend(is_over.then(|| field("output", self.object(&[output, status].concat()))));
            return fields;
        }

        // A flat record has one field of each name.
        for (name, value) in output.extract_if(.., |(name, _)| name == "value") {
            if matches!(call.action, Action::Get(_)) {
                input.retain(|(other, _)| *other != name);
                input.push((name, value));
            }
        }
        [input, output, status].concat()
    }

    fn input(&self, call: &Call) -> Fields {
        let (kind, value, both) = match call.action {
            Action::Get(_) => (0, None, None),
            Action::Put(value) => (1, Some(value), None),
            Action::Cas { old, new, .. } => (2, None, Some((old, new))),
            Action::Delete { .. } => (3, None, None),
        };
        let mut fields = vec![
            field("op", quoted(self.operations[kind])),
            field("key", quoted(format!("k{}", call.key))),
        ];

        if let Some((old, new)) = both.filter(|_| self.follows_guide) {
            fields.push(field(
                "value",
                format!("[{},{}]", self.value(old), self.value(new)),
            ));
            return fields;
        }
        let (old, new) = both.unzip();
        for (name, value) in [("value", value), ("old", old), ("new", new)] {
            fields.extend(self.optional(name, value.map(|it| self.value(it)), &self.zero()));
        }
        fields
    }

    /// Returns the response of a call that has succeeded, or the unset fields of any other call.
    fn output(&self, call: Option<&Call>) -> Fields {
        let (mut value, mut found, mut swapped) = (None, None, None);
        match call.map(|it| it.action) {
            Some(Action::Get(held)) => {
                (value, found) = (held.map(|it| self.value(it)), Some(held.is_some()))
            }
            Some(Action::Cas { has_swapped, .. }) => swapped = Some(has_swapped),
            Some(Action::Delete { was_found }) => found = Some(was_found),
            Some(Action::Put(_)) | None => {}
        }
        let is_get = matches!(call.map(|it| it.action), Some(Action::Get(_)));
        if is_get && value.is_none() && matches!(self.unset, Unset::LeftOut | Unset::Null) {
            value = Some("null".to_owned());
        }

        let flag = |name, truth: Option<bool>| {
            self.optional(name, truth.map(|it| it.to_string()), "false")
        };
        let has_any_result = self.answers == Answers::InResult && self.language != Language::Go
            || self.follows_guide;
        let fields = match self.answers {
            _ if has_any_result => {
                vec![self.optional("result", value.or(swapped.map(|it| it.to_string())), "null")]
            }
            Answers::InResult => vec![
                self.optional("result", value, &self.zero()),
                flag("swapped", swapped),
            ],
            Answers::InValue => vec![
                self.optional("value", value, &self.zero()),
                flag("swapped", swapped),
            ],
            Answers::FoundAndSwapped => {
                vec![
                    self.optional("value", value, &self.zero()),
                    flag("found", found),
                    flag("swapped", swapped),
                ]
            }
            Answers::CommaOk => {
                let is_ok = call.map(|_| found.or(swapped).unwrap_or(true));
                vec![
                    self.optional("value", value, &self.zero()),
                    flag("ok", is_ok),
                ]
            }
        };
        fields.into_iter().flatten().collect()
    }

    fn status(&self, call: &Call) -> Fields {
        let by_outcome = |all: [&str; 3]| match call.outcome {
            Kind::Ok => all[0].to_owned(),
            Kind::Fail => all[1].to_owned(),
            _ => all[2].to_owned(),
        };
        let texts = match self.language {
            Language::Go => [
                "",
                "dial tcp 10.0.0.2:2379: connect: connection refused",
                "context deadline exceeded",
            ],
            Language::JavaScript => [
                "",
                "connect ECONNREFUSED 10.0.0.2:2379",
                "The operation was aborted due to timeout",
            ],
            Language::Python => ["", "[Errno 111] Connection refused", "timed out"],
            Language::Java => [
                "",
                "java.net.ConnectException: Connection refused",
                "java.net.SocketTimeoutException: Read timed out",
            ],
            Language::Rust => [
                "",
                "Connection refused (os error 111)",
                "deadline has elapsed",
            ],
        };
        let has_error = call.outcome != Kind::Ok;
        let error = self.optional(
            "error",
            has_error.then(|| quoted(by_outcome(texts))),
            "\"\"",
        );

        match self.outcomes {
            Outcomes::Status(words) => vec![field("status", quoted(by_outcome(words)))],
            Outcomes::Error => Vec::from_iter(error),
            Outcomes::ErrorObject => {
                Vec::from_iter(self.optional("error", has_error.then(|| "{}".to_owned()), "null"))
            }
            Outcomes::SuccessAndError => [field("success", !has_error)]
                .into_iter()
                .chain(error)
                .collect(),
            Outcomes::Http if call.action == Action::Get(None) && !has_error => {
                vec![field("status", 404)]
            }
            Outcomes::Http => vec![field("status", by_outcome(["200", "429", "504"]))],
        }
    }

    fn optional(&self, name: &str, value: Option<String>, zero: &str) -> Option<(String, String)> {
        match (value, self.unset) {
            (Some(value), _) => Some((name.to_owned(), value)),
            (None, Unset::Null) => Some(field(name, "null")),
            (None, Unset::Zero) => Some(field(name, zero)),
            (None, Unset::LeftOut | Unset::OmitEmpty) => None,
        }
    }

    fn value(&self, number: u64) -> String {
        match self.has_text_values {
            true => quoted(format!("v{:08x}", number.wrapping_mul(0x9e37_79b9) as u32)),
            false => number.to_string(),
        }
    }

    fn zero(&self) -> String {
        if self.has_text_values { "\"\"" } else { "0" }.to_owned()
    }

    /// Spells a name such as `start_ms` as the language does.
    fn name(&self, name: &str) -> String {
        let capital = |word: &str| word[..1].to_uppercase() + &word[1..];
        let words = name.split('_');
        match self.language {
            _ if self.follows_guide => name.to_owned(),
            Language::Go if self.unset == Unset::Zero => words.map(capital).collect(),
            Language::JavaScript | Language::Java => words
                .enumerate()
                .map(|(at, it)| if at == 0 { it.to_owned() } else { capital(it) })
                .collect(),
            _ => name.to_owned(),
        }
    }

    fn object(&self, fields: &Fields) -> String {
        let is_empty = |value: &str| matches!(value, "0" | "\"\"" | "false" | "null");
        let kept = fields
            .iter()
            .filter(|(_, value)| self.unset != Unset::OmitEmpty || !is_empty(value));
        let printed = kept.map(|(name, value)| format!("\"{}\":{value}", self.name(name)));
        format!("{{{}}}", Vec::from_iter(printed).join(","))
    }

    fn table(&self, columns: &[&str], rows: &[&Fields]) -> String {
        let cell = |value: &str| match (value, self.language) {
            ("null", _) if self.follows_guide => value.to_owned(),
            ("null", Language::Java | Language::JavaScript) => value.to_owned(),
            ("null", _) => String::new(),
            ("true", Language::Python) => "True".to_owned(),
            ("false", Language::Python) => "False".to_owned(),
            _ if value.contains(',') => quoted(value.replace('"', "\"\"")),
            _ => value.trim_matches('"').to_owned(),
        };

        let mut text = Vec::from_iter(columns.iter().map(|it| self.name(it))).join(",") + "\n";
        for row in rows {
            let cell_in = |column: &&str| {
                row.iter()
                    .find(|(name, _)| name == column)
                    .map(|(_, it)| cell(it))
            };
            text +=
                &Vec::from_iter(columns.iter().map(|it| cell_in(it).unwrap_or_default())).join(",");
            text += "\n";
        }
        text
    }
}
