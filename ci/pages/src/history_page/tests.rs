use std::borrow::Cow;
use std::fs;

use tribunal_checker::ClientNames;
use tribunal_checker::checkers::Proof;
use tribunal_checker::{Checker, Limits, Options, Spec, Verdict};
use tribunal_histories::History;
use tribunal_report::diagnosis::explain_proof;
use tribunal_report::excerpt::Excerpt;

use super::*;

const HEADER: &str = r#"{"format":"tribunal-history","version":1,"workload":"register"}"#;

/// The page of a history with these lines.
fn page(lines: &str, about: PageInfo) -> HistoryPage {
    let text = format!("{HEADER}\n{lines}");
    let history = History::read(text.as_bytes(), Path::new("h.jsonl")).expect("a history");
    page_of(&history, about)
}

fn page_of(history: &History, about: PageInfo) -> HistoryPage {
    let options = Options {
        spec: Spec::CasRegister,
        nil: None,
        engine: None,
        limits: Limits::default(),
    };
    let report = tribunal_checker::check(history, &options).expect("a history of registers");
    let Verdict::Invalid(witness) = report.verdict else {
        panic!("not refuted: {:?}", report.verdict)
    };
    let proof = Proof::Order(&witness);
    HistoryPage::new(
        &Excerpt::whole(Cow::Borrowed(history)),
        proof,
        explain_proof(history, proof, &[], ClientNames::NONE).text,
        about,
    )
    .expect("it was judged")
}

/// A write of `value`, and then a read that saw something else.
fn lost(value: &str) -> String {
    format!(
        r#"{{"index":0,"time":1000,"process":0,"type":"invoke","f":"write","value":{value},"node":"n1"}}
{{"index":1,"time":2000,"process":0,"type":"ok","f":"write","value":{value},"node":"n2"}}
{{"index":2,"time":3000,"process":1,"type":"invoke","f":"read"}}
{{"index":4,"time":4000,"process":2,"type":"invoke","f":"cas","value":[1,2]}}
{{"index":5,"time":5000,"process":1,"type":"ok","f":"read","value":null}}
{{"index":6,"time":6000,"process":2,"type":"info","f":"cas","value":[1,2],"error":"no answer"}}
"#
    )
}

/// The data that a page embeds, as its scripts read them.
fn embedded(text: &str) -> serde_json::Value {
    let (_, rest) = text
        .split_once(r#"<script type="application/json" id="data">"#)
        .expect("a block of data");
    let (data, _) = rest.split_once("</script>").expect("its end");
    serde_json::from_str(data).expect("it is JSON")
}

#[test]
fn a_page_shows_the_operations_and_the_furthest_order() {
    let text = render(&page(&lost("1"), PageInfo::default()));
    let data = embedded(&text);
    let labels: Vec<&str> = data["operations"]
        .as_array()
        .expect("operations")
        .iter()
        .map(|operation| operation["label"].as_str().expect("a label"))
        .collect();
    // At the end of the prefix, the cas is still open.
    assert_eq!(labels, ["write 1", "read -> nil", "cas 1 -> 2"]);
    assert_eq!(data["operations"][0]["answered_by"], "n2");
    assert_eq!(data["operations"][2]["ending"], "open");
    assert_eq!(data["operations"][2]["later"], "info");
    assert_eq!(data["operations"][2]["error"], "no answer");
    assert_eq!(data["operations"][1]["completed_ns"], 5000);
    let witness = &data["witness"];
    assert_eq!(witness["refuted"]["invoked"], 2);
    let order = &witness["orders"][0];
    assert_eq!(order["missing"][0]["invoked"], 2);
    assert_eq!(order["steps"][0]["operation"]["invoked"], 0);
    assert_eq!(order["steps"][0]["state"], 1);
    // Only the write is needed to make the read wrong, and it begins where the window does.
    assert_eq!(witness["needed"][1]["invoked"], 2);
    assert_eq!(witness["window"]["first"], 0);
    assert_eq!(witness["window"]["last"], 5);
}

#[test]
fn the_text_of_a_history_is_never_markup() {
    let evil = "</script><script>alert(1)</script><!-- {{script}} & \u{2028}\"'é";
    let value = serde_json::to_string(evil).expect("a text");
    let about = || PageInfo {
        title: evil.to_owned(),
        facts: vec![PageFact::new("file", evil)],
        next: vec![NextCommand {
            about: "again",
            command: evil.to_owned(),
        }],
    };
    let text = render(&page(&lost(&value), about()));
    let plain = render(&page(&lost("1"), PageInfo::default()));
    for mark in ["<script", "</script", "<!--", "<meta", "<svg"] {
        assert_eq!(
            text.matches(mark).count(),
            plain.matches(mark).count(),
            "{mark}"
        );
    }
    let data = embedded(&text);
    assert_eq!(data["title"], evil);
    assert_eq!(data["facts"][0]["value"], evil);
    assert_eq!(data["next"][0]["command"], evil);
    let written = data["operations"][0]["value"].as_str().expect("a value");
    assert_eq!(serde_json::from_str::<String>(written).expect("JSON"), evil);
}

#[test]
fn a_page_refers_to_nothing_outside_of_it() {
    for (page, look) in [
        (page(&lost("1"), PageInfo::default()), &TIMELINE),
        (of_transactions("1"), &BOXES),
    ] {
        let text = render(&page).replace("http-equiv", "");
        for reference in [
            "http", "src=", "srcset", "href", "url(", "@import", "//cdn", "fetch(", "import(",
            "<link", "<img", "<iframe", "<object",
        ] {
            assert!(!text.contains(reference), "{reference}");
        }
        assert!(text.contains("default-src 'none'"));
        assert!(!text.contains("{{"), "a name was not filled in");
        // The scripts make text nodes.
        assert!(!look.scripts.concat().contains("innerHTML"));
        assert!(!look.scripts.concat().contains("</"));
    }
}

/// The page of two transactions that each missed the other's write.
fn of_transactions(value: &str) -> HistoryPage {
    let mut text = HEADER.replace("register", "rw-register") + "\n";
    for (index, process, kind, read) in [
        (0, 0, "invoke", "x"),
        (1, 1, "invoke", "y"),
        (2, 0, "ok", "x"),
        (3, 1, "ok", "y"),
    ] {
        let write = if read == "x" { "y" } else { "x" };
        text += &format!(
            r#"{{"index":{index},"time":{index},"process":{process},"type":"{kind}","f":"txn","value":[["r","{read}",null],["w","{write}",{value}]],"node":"n1"}}
"#
        );
    }
    let history = History::read(text.as_bytes(), Path::new("h.jsonl")).expect("a history");
    let checker = Checker::Level("serializable".parse().expect("a level"));
    let judged = checker.judge(&history, None, None, Limits::default());
    let judged = judged.expect("transactions");
    let proof = judged.proof().expect("a proof");
    let says = explain_proof(&history, proof, &[], ClientNames::NONE).text;
    HistoryPage::new(
        &Excerpt::whole(Cow::Borrowed(&history)),
        proof,
        says,
        PageInfo::default(),
    )
    .expect("it was judged")
}

#[test]
fn transactions_are_boxes_with_an_edge_to_the_next() {
    let evil = "</script><b>{{data}}";
    let text = render(&of_transactions(
        &serde_json::to_string(evil).expect("a text"),
    ));
    let plain = render(&of_transactions("1"));
    assert_eq!(
        text.matches("</script").count(),
        plain.matches("</script").count()
    );
    let data = embedded(&text);
    assert!(
        data["explanation"]
            .as_str()
            .expect("a sentence")
            .starts_with("A write skew: ")
    );
    assert_eq!(data["operations"][1]["node"], "n1");
    assert_eq!(data["witness"]["transactions"][0]["value"][1][2], evil);
    let link = &data["witness"]["links"][0];
    assert_eq!(link["kind"], "rw");
    // The link goes from one transaction's read to the write that it missed.
    assert_eq!((&link["from"], &link["to"]), (&1.into(), &2.into()));
    assert_eq!(link["micros"], serde_json::json!([0, 1]));
}

#[test]
fn the_page_shows_the_end_of_a_long_history() {
    let mut lines = String::new();
    let mut line = |index: u64, process: u64, kind: &str, f: &str, value: &str| {
        lines += &format!(
            r#"{{"index":{index},"time":{index},"process":{process},"type":"{kind}","f":"{f}","value":{value}}}"#
        );
        lines.push('\n');
    };
    // An old write with an unknown outcome, and then many successful writes.
    line(0, 9_000, "invoke", "write", "-7");
    for number in 1..=2_500 {
        let value = number.to_string();
        line(2 * number, 1, "invoke", "write", &value);
        line(2 * number + 1, 1, "ok", "write", &value);
    }
    line(6_000, 2, "invoke", "read", "null");
    line(6_001, 2, "ok", "read", "-8");
    line(6_002, 1, "invoke", "read", "null");
    let data = embedded(&render(&page(&lines, PageInfo::default())));
    let operations = data["operations"].as_array().expect("operations");
    assert_eq!(operations.len(), 2_000);
    assert_eq!(operations[0]["label"], "write 502");
    assert_eq!(
        data["left_out"],
        serde_json::json!({ "before": 502, "after": 1 })
    );
}

#[test]
fn only_a_page_is_written_over() {
    let folder = tempfile::tempdir().expect("a folder");
    let page = page(&lost("1"), PageInfo::default());
    let path = folder.path().join("page.html");
    write(&path, &page).expect("it is new");
    write(&path, &page).expect("it is a page");
    let other = folder.path().join("history.jsonl");
    fs::write(&other, HEADER).expect("the folder is mine");
    let error = write(&other, &page).expect_err("it is a history");
    assert!(tribunal_terminal::exit::is_usage(&error));
    assert_eq!(fs::read_to_string(&other).expect("it is there"), HEADER);
    assert!(write(folder.path(), &page).is_err());
}

#[test]
fn a_failed_operation_is_silent_unless_it_observed_something() {
    let failed = r#"{"index":7,"time":7000,"process":3,"type":"invoke","f":"cas","value":[9,2]}
{"index":8,"time":8000,"process":3,"type":"fail","f":"cas","value":[9,2]}
{"index":9,"time":9000,"process":4,"type":"invoke","f":"read"}
{"index":10,"time":9500,"process":4,"type":"ok","f":"read","value":-1}
"#;
    let first = lost("1").replace(r#""value":null"#, r#""value":1"#);
    let lines = format!("{first}{failed}");
    let is_silent = |header: &str| {
        let text = format!("{header}\n{lines}");
        let history = History::read(text.as_bytes(), Path::new("h.jsonl")).expect("a history");
        embedded(&render(&page_of(&history, PageInfo::default())))["operations"][3]["silent"]
            .clone()
    };
    assert_eq!(is_silent(HEADER), true);
    let observed = HEADER.replace('}', r#","failed_cas":"observed"}"#);
    assert_eq!(is_silent(&observed), serde_json::Value::Null);
}
