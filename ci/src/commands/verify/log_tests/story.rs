//! Tests that a reader can find each counterexample in its file.

use expect_test::expect;
use serde_json::json;
use tribunal_report::counterexample::list_steps;
use tribunal_terminal::output::{Detail, joined};

use super::super::{FirstReading, Reading, pages};
use super::verify;

/// Returns the steps of the first counterexample.
fn steps(text: &str, detail: Detail) -> String {
    let report = verify(text, &[]).unwrap();
    let steps = &report.anomalies.examples[0].steps;
    joined(
        list_steps(steps, detail, 80).iter().map(|line| &line[2..]),
        "\n",
    )
}

#[test]
fn the_story_has_every_write_between_the_last_right_read_and_the_first_wrong_one() {
    let mut text =
        "client,op,value,start,end,status\r\n\r\n1,write,1,1,2,ok\r\n2,read,1,3,4,ok\r\n"
            .to_owned();
    for value in 2..11 {
        let status = if value == 3 { "timeout" } else { "ok" };
        text += &format!("1,write,{value},{value}0,{value}5,{status}\r\n");
    }
    text += "2,read,1,200,201,ok\r\n2,read,1,202,203,ok\r\n";

    expect![[r#"
          line 3   1–2      client 1  write 1
          line 4   3–4      client 2  read -> 1 (right)
          … 4 more operations from here on; --verbose has all
          line 6   30–35    client 1  write 3, outcome unknown
          line 10  70–75    client 1  write 7
          line 11  80–85    client 1  write 8
          line 12  90–95    client 1  write 9
          line 13  100–105  client 1  write 10
          line 14  200–201  client 2  read -> 1 (wrong)"#]]
    .assert_eq(&steps(&text, Detail::Summary));
    assert_eq!(steps(&text, Detail::Full).matches("write").count(), 10);
}

#[test]
fn a_long_file_keeps_its_lines_and_dates() {
    let date = |at: usize| format!("2026-12-20T03:14:{:02}.{:03}+01:00", at / 1000, at % 1000);
    let row = |call: &str, at: usize| format!("{call},{},{}\n", date(4 * at), date(4 * at + 1));
    let mut text = "thread,op,value,start,end\n".to_owned() + &row("r,read,1998", 2_000);
    text.extend((0..2_000).map(|at| row(&format!("w,write,{at}"), at)));

    expect![[r#"
          … 1994 more operations from here on; --verbose has all
          line 1997  client w  write 1994
              2026-12-20T03:14:07.976+01:00–2026-12-20T03:14:07.977+01:00
          line 1998  client w  write 1995
              2026-12-20T03:14:07.980+01:00–2026-12-20T03:14:07.981+01:00
          line 1999  client w  write 1996
              2026-12-20T03:14:07.984+01:00–2026-12-20T03:14:07.985+01:00
          line 2000  client w  write 1997
              2026-12-20T03:14:07.988+01:00–2026-12-20T03:14:07.989+01:00
          line 2001  client w  write 1998
              2026-12-20T03:14:07.992+01:00–2026-12-20T03:14:07.993+01:00
          line 2002  client w  write 1999
              2026-12-20T03:14:07.996+01:00–2026-12-20T03:14:07.997+01:00
          line 2     client r  read -> 1998 (wrong)
              2026-12-20T03:14:08.000+01:00–2026-12-20T03:14:08.001+01:00"#]]
    .assert_eq(&steps(&text, Detail::Summary));
}

#[test]
fn transactions_have_the_lines_and_indices_of_their_file() {
    let text = "\
        {:index 70, :time 11, :process 4, :type :invoke, :f :txn, :value [[:append 1 2]]}

         {:index 72, :time 15, :process 4, :type :ok, :f :txn, :value [[:append 1 2]]}
         {:index 75, :time 21, :process 9, :type :invoke, :f :txn, :value [[:r 1 nil]]}
         {:index 79, :time 25, :process 9, :type :ok, :f :txn, :value [[:r 1 []]]}\n";
    expect![[r#"
          line 1–3  index 70–72  11–15  process 4  T2: txn
          line 4–5  index 75–79  21–25  process 9  T1: txn"#]]
    .assert_eq(&steps(text, Detail::Summary));

    let report = json!(verify(text, &[]).unwrap());
    let step = &report["anomalies"][0]["steps"][0];
    let fields = ["line", "end_line", "index", "start", "client"].map(|name| &step[name]);
    assert_eq!(json!(fields), json!([1, 3, 70, "11", "process 4"]));
}

#[test]
fn the_page_draws_the_key_of_its_headline() {
    let folder = tempfile::tempdir().unwrap();
    let (file, page) = (
        folder.path().join("log.csv"),
        folder.path().join("page.html"),
    );
    let text = "client,op,key,value,start,end
        a,write,early,1,1,2
        a,write,early,2,3,4
        b,read,early,1,5,6
        a,write,worst,1,7,8
        b,read,worst,9,9,10\n";
    std::fs::write(&file, text).unwrap();

    let (files, reading) = ([file], Reading::default());
    let targets = pages::targets(&page, &files).unwrap();
    let report = FirstReading::of(&files, &reading).judge(&reading, targets.first());
    let report = report.unwrap();
    assert_eq!(report.witness.unwrap()["key"], "early");
    assert!(report.says.unwrap().contains("worst"));

    let page = std::fs::read_to_string(page).unwrap();
    assert!(page.contains(r#""key":"worst""#) && !page.contains(r#""key":"early""#));
}

#[test]
fn a_read_of_a_set_shows_only_the_element_that_matters() {
    let mut text = "client;op;value;start;end\n".to_owned();
    text.extend((1..=40).map(|it| format!("a;add;{it};{it}0;{it}5\n")));
    text += &format!("b;read;[{}];500;505\n", joined(1..40, ","));

    let shown = steps(&text, Detail::Summary);
    assert!(
        shown.contains("add 40") && shown.contains("read -> [] "),
        "{shown}"
    );
}
