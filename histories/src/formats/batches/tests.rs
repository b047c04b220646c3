//! Tests that packing a file in batches gives the same history as reading it whole.

use std::hash::BuildHasher;
use std::path::Path;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use rustc_hash::FxBuildHasher;

use super::*;
use crate::formats::edn::to_edn;
use crate::formats::{self, Format};
use crate::generate::{Object, Shape, linearizable};
use crate::{Operation, Outcome, ReadOptions, WriteFormat};

/// Returns whether the text is packed, and panics if that changes its history.
fn packs(text: &str, format: Format) -> bool {
    let path = Path::new("history");
    let stream = Stream {
        reading: &ReadOptions::default(),
        batch_records: 32,
    };
    let (decoding, words) = (formats::Decoding::default(), Vocabulary::default());
    let contents = decoding.open(text.as_bytes(), format, &words);
    let Ok(Some(packer)) = contents.and_then(|it| stream.pack(it, words, &|_| true)) else {
        return false;
    };
    let mut packed = packer.finish();
    decoding.finish(&mut packed.outline, path, format);

    let whole = formats::read(text.as_bytes(), path, format).unwrap();
    let unpacked = packed.excerpt(packed.pairs().to_vec());
    assert_eq!(unpacked, whole, "{text}");
    true
}

fn sample(seed: u32) -> History {
    let script =
        Vec::from_iter((0..500).map(|at| (FxBuildHasher.hash_one((at, seed, at)) >> 20) as u32));
    linearizable(&Shape::small(Object::CasRegister), &script)
}

/// Writes each event from its time, process, type, name and value. A fault comes now and then.
fn as_events(history: &History, line: fn([String; 5]) -> String) -> Vec<String> {
    let mut lines = Vec::new();
    for event in &history.events {
        let Process::Client(process) = event.process else {
            continue;
        };
        let tuple = Value::List(vec![event.key.clone().unwrap(), event.value.clone()]);
        let time = (event.index * 1_000_000).to_string();
        lines.push(line([
            time.clone(),
            process.to_string(),
            event.kind.to_string(),
            event.f.clone(),
            to_edn(&tuple),
        ]));
        if event.index % 50 == 7 {
            lines.push(line(
                [&time, ":nemesis", "info", "kill", "[:n1]"].map(str::to_owned),
            ));
        }
    }
    lines
}

fn as_edn(history: &History) -> Vec<String> {
    as_events(history, |[time, process, kind, f, value]| {
        format!("{{:time {time}, :process {process}, :type :{kind}, :f :{f}, :value {value}}}")
    })
}

/// Writes one line for each call, in the order of their ends, with named clients and other words.
fn as_calls(history: &History) -> Vec<String> {
    let mut operations = history.operations().unwrap();
    operations.retain(|it| it.completed.is_some());
    operations.sort_by_key(|it| it.completed);

    let line = |op: Operation| {
        let ending = match &op.outcome {
            Outcome::Ok(result) if op.f == "read" => format!(r#""result":{result}"#),
            Outcome::Ok(_) => r#""status":"ok""#.to_owned(),
            Outcome::Fail => r#""status":"aborted""#.to_owned(),
            Outcome::Info => r#""error":"timeout""#.to_owned(),
        };
        format!(
            r#"{{"client":"c{}","op":"{}","key":{},"value":{},{ending},"node":"n1","start":{}.5,"end":{}.5}}"#,
            op.process % 3,
            op.f.replace("write", "SET"),
            op.key.unwrap(),
            op.argument,
            op.invoked,
            op.completed.unwrap()
        )
    };
    operations.into_iter().map(line).collect()
}

#[test]
fn usual_files_are_packed() {
    let history = sample(1);
    let log = as_events(&history, |[_, process, kind, f, value]| {
        format!("{process}\t:{kind}\t:{f}\t{value}")
    });
    let rows = (0..100).map(|at| format!("{},x,{},{at}0,5,web", ["put", "get"][at % 2], at / 2));
    let mut native = Vec::new();
    history.write_as(WriteFormat::Edn, &mut native).unwrap();

    assert!(packs(&as_edn(&history).join("\n"), Format::Edn));
    assert!(packs(
        &(as_edn(&history).join("\n") + "\n{:ti"),
        Format::Knossos
    ));
    assert!(packs(&as_calls(&history).join("\n"), Format::Json));
    assert!(packs(&log.join("\n"), Format::JepsenLog));
    assert!(packs(
        &format!(
            "op,key,value,start,duration,pool\n{}",
            Vec::from_iter(rows).join("\n")
        ),
        Format::Csv
    ));
    assert!(packs(str::from_utf8(&native).unwrap(), Format::Edn));
}

/// Lines that each change the meaning of other lines, or need a question or an error.
const EDN_MISFITS: [&str; 5] = [
    "{:time 999000000, :process 90, :type :invoke, :f :write, :value 3}",
    "{:time 999000000, :process 90, :type :invoke, :f :enqueue, :value [0 3]}",
    "{:time 999000000, :process 90, :type :ok, :f :write, :value [0 3]}",
    "{:time 999000000, :process 90, :type :invoke, :f :write, :value [0 \"1\"]}",
    "{:time 9, :process 90, :type :invoke, :f :write, :value [0 3]}
     {:time 5, :process 90, :type :ok, :f :write, :value [0 3]}",
];
const CALL_MISFITS: [&str; 8] = [
    r#"{"client":"z","op":"SET","key":0,"value":1,"start":-7,"end":9}"#,
    r#"{"client":"z","op":"SET","key":0,"value":1,"end":9}"#,
    r#"{"client":7,"op":"SET","key":0,"value":1,"start":7,"end":9}"#,
    r#"{"client":"z","op":"SET","key":0,"value":1,"status":"blorp","start":7,"end":9}"#,
    r#"{"client":"z","op":"SET","key":0,"value":{"a":1},"start":7,"end":9}"#,
    r#"{"client":"z","op":"read","key":0,"result":[1,2],"start":7,"end":9}"#,
    r#"{"client":"z","op":"clear","start":7,"end":9}"#,
    r#"{"client":"z","op":"commit","key":0,"start":7,"end":9}"#,
];

#[test]
fn events_are_sorted_and_untied_as_in_a_whole_file() {
    let mut lines = as_events(&sample(1), |[time, process, kind, f, value]| {
        let time = time.parse::<u64>().unwrap() / 5_000_000;
        format!("{{:process {process}, :time {time}, :type :{kind}, :f :{f}, :value {value}}}")
    });
    assert!(packs(&lines.join("\n"), Format::Edn));

    for buffer in lines.chunks_mut(12) {
        buffer.sort_by_key(|line| line[..line.find(',').unwrap()].to_owned());
    }
    assert!(packs(&lines.join("\n"), Format::Edn));
}

#[test]
fn a_late_record_that_does_not_fit_is_noticed() {
    let history = sample(1);
    let (edn, calls) = (as_edn(&history).join("\n"), as_calls(&history).join("\n"));
    for misfit in EDN_MISFITS {
        assert!(!packs(&format!("{edn}\n{misfit}"), Format::Edn), "{misfit}");
    }
    for misfit in CALL_MISFITS {
        assert!(
            !packs(&format!("{calls}\n{misfit}"), Format::Json),
            "{misfit}"
        );
    }
}

#[test]
fn a_repeated_line_is_asked_about_as_in_a_whole_file() {
    let calls = as_calls(&sample(1));
    for repeated in &calls[..8] {
        let text = format!("{}\n{repeated}", calls.join("\n"));
        assert!(packs(&text, Format::Json), "{repeated}");
    }
}

#[test]
fn two_distant_records_that_belong_together_are_noticed() {
    let calls = as_calls(&sample(1)).join("\n");
    let line = |start, fields| {
        format!(r#"{{"client":"z","key":0,"start":{start},"end":{start}0,{fields}}}"#)
    };

    let request = r#""op":"SET","value":1,"request_id":"a""#;
    for (first, last) in [
        (request, request),
        (
            r#""op":"read","result":"timeout""#,
            r#""op":"SET","value":"timeout""#,
        ),
    ] {
        let text = format!("{}\n{calls}", line(1, first));
        assert!(packs(&text, Format::Json), "{first}");
        assert!(
            !packs(&format!("{text}\n{}", line(99, last)), Format::Json),
            "{last}"
        );
    }
}

#[test]
fn a_field_that_differs_only_between_batches_is_asked_about() {
    let line = |at: usize| {
        let (op, value, round) = (["write", "read"][at % 2], at / 2, ["a", "b", "c"][at / 32]);
        format!("{},{op},{value},{at}0,{at}5,{round}\n", at % 3)
    };
    let text = format!(
        "client,op,value,start,end,colour\n{}",
        String::from_iter((0..96).map(line))
    );

    let whole = formats::read(text.as_bytes(), Path::new("history"), Format::Csv).unwrap();
    assert!(!whole.questions.is_empty());
    assert!(packs(&text, Format::Csv));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn batches_change_no_history_wherever_a_line_is_lost_or_added(seed: u32, at: prop::sample::Index, choice in 0..16_usize) {
        let history = sample(seed);
        for (mut lines, misfits, format) in [(as_edn(&history), &EDN_MISFITS[..], Format::Edn), (as_calls(&history), &CALL_MISFITS, Format::Json)] {
            prop_assert!(packs(&lines.join("\n"), format));

            let at = at.index(lines.len());
            match misfits.get(choice) {
                Some(&misfit) => lines.insert(at, misfit.to_owned()),
                None => drop(lines.remove(at)),
            }
            packs(&lines.join("\n"), format);
        }
    }
}
