//! The page of a run, in a browser without a window. Ignored where the tests alone
//! are run: there may be none. `.ci/run` installs one.

mod needs_browser {
    use std::fs;
    use std::io::BufReader;
    use std::path::Path;
    use std::process::Command;

    use crate::explorer::{Explorer, TWO_LEADERS};
    use crate::support::{address, json};

    /// The address of a file.
    fn at(page: &Path) -> String {
        format!("file://{}", page.display())
    }

    /// The page's document once its scripts have run, and what they complained of.
    fn opened(page: &str, width: u32) -> (String, Vec<String>) {
        let browsers = ["chromium", "google-chrome", "chromium-browser"];
        let runs = |browser: &&&str| Command::new(browser).arg("--version").output().is_ok();
        let browser = browsers.iter().find(runs);
        let done = Command::new(browser.expect("a browser is installed: apt install chromium"))
            .args(["--headless", "--no-sandbox", "--disable-gpu", "--dump-dom"])
            .args(["--enable-logging=stderr", "--virtual-time-budget=3000"])
            .arg(format!("--window-size={width},900"))
            .arg(page)
            .output()
            .expect("the browser runs");
        let said = String::from_utf8_lossy(&done.stderr).into_owned();
        let complaints = said.lines().filter(|line| line.contains("CONSOLE"));
        let document = String::from_utf8_lossy(&done.stdout).into_owned();
        (document, complaints.map(str::to_owned).collect())
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run"]
    fn runs_are_listed_and_compared() {
        let folder = tempfile::tempdir().unwrap();
        let mut served = crate::serve::runs(folder.path());
        let mut stderr = BufReader::new(served.0.stderr.take().expect("a pipe"));
        let address = address(&mut stderr);
        let (document, complaints) = opened(&format!("http://{address}/"), 1280);
        assert_eq!(complaints, [""; 0]);
        assert!(document.contains("2 of 2 runs") && document.contains("&lt;b&gt;raft"));
        let chosen = "raft-0001-seed5&raft-0002-seed6";
        let (document, _) = opened(&format!("http://{address}/#{chosen}"), 500);
        assert!(document.contains("raft-0002-seed6 has no verdict yet"));
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run"]
    fn the_address_of_the_explorer_opens_its_path() {
        let explorer = Explorer::start("explore raft --bug vote-not-persisted --address");
        let open = |hash: &str| opened(&format!("http://{}/#{hash}", explorer.address), 1280);
        let [before, after] = [6, 7].map(|steps| {
            let view = explorer.click(&TWO_LEADERS[..steps]);
            let (document, complaints) = open(&format!("path={}", view["path"].as_str().unwrap()));
            assert_eq!(complaints, [""; 0]);
            document
        });
        let violation = "Election Safety is violated in step 7";
        assert!(before.contains("deliver (breaks Election Safety)"));
        assert!(!before.contains(violation) && after.contains(violation));
        let (foreign, _) = open("of=<b id=x>zab&path=0&sum=0");
        assert!(foreign.contains("started with: explore &lt;b id=x&gt;zab"));
    }

    /// What an attribute of the document's body says.
    fn said(document: &str, name: &str) -> f64 {
        let from = document.find(&format!("{name}=\"")).expect(name) + name.len() + 2;
        let text = document[from..].split('"').next();
        text.and_then(|text| text.parse().ok()).expect(name)
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run"]
    fn a_run_is_a_page_that_can_be_zoomed() {
        let out = tempfile::tempdir().unwrap();
        let out = out.path().to_str().unwrap();
        let flags = [
            "--time", "3s", "--faults", "kill", "--seed", "1", "--out", out,
        ];
        let (code, told, stderr) = json(&[&["run", "raft"], &flags[..]].concat());
        assert_eq!(code, 0, "{stderr}");
        let page = Path::new(told["page"].as_str().unwrap());
        let text = fs::read_to_string(page).unwrap();
        // Whatever a run has to say stays text.
        fs::write(
            page,
            text.replace(
                "\"system\":\"raft\"",
                "\"system\":\"\\u003cb id='x'\\u003eraft\"",
            ),
        )
        .unwrap();
        for width in [1280, 500] {
            let (document, complaints) = opened(&at(page), width);
            assert_eq!(complaints, [""; 0]);
            assert!(
                document.contains("id=\"verdict\" class=\"valid\">valid</b>"),
                "{document}"
            );
            assert!(!document.contains("<b id='x'>") && !document.contains("<b id=\"x\">"));
        }
        let (whole, _) = opened(&at(page), 1280);
        // How wide the plots are is asked for once a drawing, not for each operation.
        let wheel = "<script>const plots = document.getElementById('plots');
            let asked = 0;
            Object.defineProperty(plots, 'clientWidth', { get: () => {
                document.body.dataset.asked = asked += 1;
                return 1200;
            } });
            plots.dispatchEvent(new WheelEvent('wheel', { deltaY: -100, clientX: 600, clientY: 300 }));</script></body>";
        let text = fs::read_to_string(page).unwrap();
        fs::write(
            page,
            text.replace("</body>\n</html>", &format!("{wheel}\n</html>")),
        )
        .unwrap();
        let (zoomed, complaints) = opened(&at(page), 1280);
        assert_eq!(complaints, [""; 0]);
        assert!(said(&zoomed, "data-asked") < 10.0);
        let span = |document: &str| said(document, "data-until") - said(document, "data-from");
        assert!(
            span(&zoomed) < 0.9 * span(&whole),
            "{} of {}",
            span(&zoomed),
            span(&whole)
        );
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run"]
    fn what_is_wrong_stands_above_the_witness() {
        let run = tempfile::tempdir().unwrap();
        let file = |name: &str| run.path().join(name).to_str().unwrap().to_owned();
        let events = [
            r#"{"time":1,"process":1,"type":"invoke","f":"write","key":4,"value":2}"#,
            r#"{"time":2,"process":1,"type":"ok","f":"write","key":4,"value":2}"#,
            r#"{"time":3,"process":1,"type":"invoke","f":"write","key":4,"value":3}"#,
            r#"{"time":4,"process":1,"type":"ok","f":"write","key":4,"value":3}"#,
            r#"{"time":5,"process":2,"type":"invoke","f":"read","key":4,"value":null}"#,
            r#"{"time":6,"process":2,"type":"ok","f":"read","key":4,"value":2}"#,
        ];
        fs::write(file("history.jsonl"), events.join("\n")).unwrap();
        let history = file("history.jsonl");
        let drawing = file("linearizability.html");
        let (code, judged, stderr) = json(&["verify", &history, "--html", &drawing]);
        assert_eq!(code, 1, "{stderr}");
        let says = "A stale read: <i>key 4</i> held 3 when the read began.";
        let checks = [serde_json::json!({
            "checker": "linearizability", "verdict": "invalid", "says": says,
            "witness": judged["files"][0]["witness"],
        })];
        let verdict = serde_json::json!({
            "system": "raft", "seed": 1, "nodes": 3, "verdict": "invalid", "checks": checks,
            "operations": {"ok": 2, "fail": 0, "info": 0}, "faults": [],
        });
        fs::write(file("verdict.json"), verdict.to_string()).unwrap();
        let (_, told, _) = json(&["report", run.path().to_str().unwrap()]);
        let page = Path::new(told["page"].as_str().unwrap());
        let text = fs::read_to_string(page).unwrap();
        // To filter is to draw again.
        let filter = "<script>const only = document.getElementById('by-process');
            only.value = '999999'; only.dispatchEvent(new Event('input'));</script></body>";
        fs::write(
            page,
            text.replace("</body>\n</html>", &format!("{filter}\n</html>")),
        )
        .unwrap();
        let (document, complaints) = opened(&at(page), 1280);
        assert_eq!(complaints, [""; 0]);
        let shown = says.replace('<', "&lt;").replace('>', "&gt;");
        assert!(document.contains(&format!("<h1 id=\"why\">{shown}</h1>")));
        assert!(document.contains(">0 operations from 0.0"), "{document}");
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run"]
    fn texts_of_others_turn_nothing_else_and_are_cut() {
        let folder = tempfile::tempdir().unwrap();
        let file = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
        let long = "W".repeat(500);
        let events = [
            r#"{"time":1,"process":1,"type":"invoke","f":"write","key":"KEY","value":2}"#,
            r#"{"time":2,"process":1,"type":"ok","f":"write","key":"KEY","value":2}"#,
            r#"{"time":3,"process":2,"type":"invoke","f":"read","key":"KEY","value":null}"#,
            r#"{"time":4,"process":2,"type":"ok","f":"read","key":"KEY","value":"LONG"}"#,
        ];
        let events = events.join("\n").replace("KEY", "\u{202e}abc");
        fs::write(file("h.jsonl"), events.replace("LONG", &long)).unwrap();
        let (history, page) = (file("h.jsonl"), file("h.html"));
        let (code, _, stderr) = json(&["verify", &history, "--as-written", "--html", &page]);
        assert_eq!(code, 1, "{stderr}");
        let (document, complaints) = opened(&at(Path::new(&page)), 500);
        assert_eq!(complaints, [""; 0]);
        let headline = document.split("<h1").nth(1).unwrap();
        let headline = headline.split("</h1>").next().unwrap();
        assert!(
            headline.contains("of key \"<bdi>\u{202e}abc</bdi>\""),
            "{headline}"
        );
        let cut = format!("\"{}…</bdi>", "W".repeat(119));
        assert!(document.contains(&cut) && document.contains("aria-expanded=\"false\""));
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run"]
    fn transactions_in_a_cycle_are_joined_by_arrows() {
        let folder = tempfile::tempdir().unwrap();
        let file = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
        // Each misses what the next one wrote.
        let event = |(place, kind): (usize, &str)| {
            let (process, evil) = (place % 3, "<i>x</i>");
            let next = (process + 1) % 3;
            format!(
                r#"{{"time":{place},"process":{process},"type":"{kind}","f":"txn","value":[["r",{next},null],["w",{process},"{evil}"]]}}"#
            )
        };
        let kinds = ["invoke"; 3].into_iter().chain(["ok"; 3]);
        let events: Vec<String> = kinds.enumerate().map(event).collect();
        fs::write(file("h.jsonl"), events.join("\n") + "\n").unwrap();
        let (code, _, stderr) = json(&["verify", &file("h.jsonl"), "--html", &file("h.html")]);
        assert_eq!(code, 1, "{stderr}");
        for width in [1280, 500] {
            let (document, complaints) = opened(&at(Path::new(&file("h.html"))), width);
            assert_eq!(complaints, [""; 0]);
            assert_eq!(document.matches("class=\"head\"").count(), 3);
            assert!(!document.contains("<i>"), "{document}");
        }
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run"]
    fn the_way_to_a_violation_is_a_page() {
        let out = tempfile::tempdir().unwrap();
        let page = out.path().join("way.html");
        // With one thread, the search always meets the same violation first.
        let flags = ["--bug", "vote-not-persisted", "--threads", "1", "--html"];
        let check = [&["check", "raft"], &flags[..], &[page.to_str().unwrap()]].concat();
        assert_eq!(json(&check).0, 1);
        for width in [1280, 500] {
            let (document, complaints) = opened(&at(&page), width);
            assert_eq!(complaints, [""; 0]);
            assert!(document.contains("Election Safety is violated after 9 steps"));
            assert_eq!(document.matches("class=\"step").count(), 9);
            // A cross for the node that crashes, and for each of two messages that are lost.
            assert_eq!(document.matches("class=\"crash\"").count(), 3);
        }
    }
}
