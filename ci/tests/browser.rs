//! Tests the HTML report of a run in a headless browser. These tests are ignored by default,
//! because there may be no browser. `.ci/run` installs one.

mod needs_browser {
    use std::fs;
    use std::io::BufReader;
    use std::path::Path;
    use std::process::Command;

    use crate::explorer::{Explorer, TWO_LEADERS};
    use crate::support::tab::{Tab, browser};
    use crate::support::{TestFolder, address, json, run_in};

    const HEADER: &str = r#"{"format":"tribunal-history","version":1,"workload":"register"}"#;

    /// Returns the URL of a file.
    fn at(page: &Path) -> String {
        format!("file://{}", page.display())
    }

    /// Returns the page's document once its scripts have run, and the errors that they printed.
    fn opened(page: &str, width: u32) -> (String, Vec<String>) {
        let done = Command::new(browser())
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
    #[ignore = "needs a browser: run by .ci/run all"]
    fn runs_are_listed_and_compared() {
        let folder = TestFolder::new();
        let mut served = crate::serve::runs(folder.path());
        let mut stderr = BufReader::new(served.0.stderr.take().expect("a pipe"));
        let address = address(&mut stderr);
        let (document, complaints) = opened(&format!("http://{address}/"), 1280);
        assert_eq!(complaints, [""; 0]);
        assert!(document.contains("2 of 2 runs") && document.contains("&lt;b&gt;raft"));
        assert!(
            document.contains(">local-reads</td>") && document.contains(">batch=&lt;b&gt;</td>")
        );
        let chosen = "raft-0001-seed5&raft-0002-seed6";
        let (document, _) = opened(&format!("http://{address}/#{chosen}"), 500);
        assert!(document.contains("raft-0002-seed6 has no verdict yet"));
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run all"]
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

    /// Clicks the button of a step. Returns the buttons that are still there but have moved, among
    /// those of the same node, or of the messages.
    const CLICK: &str = "
        const places = part => new Map([...part.querySelectorAll('button')].map(button => {
            const { x, y } = button.getBoundingClientRect();
            return [button.ariaLabel.split(' (')[0], [x, y]];
        }));
        const click = async action => {
            const find = () => all('#now button').find(it => it.ariaLabel.split(' (')[0] === action);
            await until(find);
            const part = find().closest('.node, #messages');
            const [before, address] = [places(part), location.hash];
            find().click();
            await until(() => location.hash !== address);
            const hasMoved = ([name, now]) => before.get(name)?.some((was, axis) => Math.abs(was - now[axis]) > 1);
            return [...places(part)].filter(hasMoved).map(([name]) => name);
        };";

    #[test]
    #[ignore = "needs a browser: run by .ci/run all"]
    fn two_leaders_are_seen_and_no_button_moves_on_the_way() {
        let explorer = Explorer::start("explore raft --bug vote-not-persisted --address");
        let mut tab = Tab::start();
        for (width, scheme) in [
            (1280, "light"),
            (1280, "dark"),
            (400, "light"),
            (400, "dark"),
        ] {
            tab.open(&format!("http://{}/", explorer.address), width, scheme);
            for step in TWO_LEADERS {
                let moved = tab.run(&format!("{CLICK} return click({step:?});"));
                assert_eq!(moved, serde_json::json!([]), "{step} at {width} pixels");
            }

            let seen = tab.run(
                "const isSeen = part => {
                    const { x, y, width, height } = part.getBoundingClientRect();
                    return part.contains(document.elementFromPoint(x + width / 2, y + height / 2));
                };
                const colours = all('.node h3').map(it => getComputedStyle(it).backgroundColor);
                return {
                    crowned: all('.node .crown').filter(isSeen).map(it => it.nextSibling.textContent),
                    like_n1: colours.map(colour => colour === colours[0]),
                    gold_lanes: new Set(all('.reign').map(it => it.getAttribute('x1'))).size,
                    is_last_step_seen: isSeen(all('.step.current .action')[0]),
                    cells: all('.log .cell').map(it => it.className),
                    is_too_wide: document.documentElement.scrollWidth > innerWidth,
                    listed: all('#rest li').filter(it => it.checkVisibility()).map(it => it.textContent),
                };",
            );
            let expected = serde_json::json!({
                "crowned": ["n1", "n3"],
                "like_n1": [true, false, true],
                "gold_lanes": 2,
                "is_last_step_seen": true,
                "cells": ["cell", "cell"],
                "is_too_wide": false,
                "listed": ["✗ violated: Election Safety"],
            });
            assert_eq!(seen, expected, "{width} pixels, {scheme}");
        }

        let header = tab.run("return all('header')[0].textContent;");
        let header = header.as_str().unwrap();
        assert!(
            header.contains("a node forgets them when it restarts"),
            "{header}"
        );
        assert!(
            header.contains("Try to violate Election Safety"),
            "{header}"
        );
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run all"]
    fn the_state_of_a_node_stays_text() {
        let explorer = Explorer::start("explore raft --address");
        let mut tab = Tab::start();
        tab.open(&format!("http://{}/", explorer.address), 1280, "light");
        let shown = tab.run(
            "const markup = '<u>x</u>';
            await until(() => all('.node button').length);
            const view = await (await fetch('/state/0', { method: 'PUT' })).json();
            Object.assign(view.cards[0], {
                role: markup,
                fields: [{ name: markup, value: markup, on_disk: markup }],
                log: [{ label: markup, about: markup, epoch: 1 }],
            });
            window.fetch = async () => Response.json(view);
            all('.node button')[0].click();
            await until(() => all('.log .cell').length);
            return [all('u').length, all('.node')[0].textContent.split(markup).length - 1];",
        );
        assert_eq!(shown, serde_json::json!([0, 5]));
    }

    /// A script that draws the plots again, and returns all labels, and the labels that overlap
    /// another label.
    const FIND_OVERLAPS: &str = "
        const boxes = [];
        CanvasRenderingContext2D.prototype.fillText = function (words, x, y) {
            const ink = this.measureText(words);
            const [left, right] = [x - ink.actualBoundingBoxLeft, x + ink.actualBoundingBoxRight];
            boxes.push({ words, left, right, top: y - ink.actualBoundingBoxAscent, bottom: y + ink.actualBoundingBoxDescent });
        };
        await until(() => document.body.dataset.until);
        boxes.length = 0;
        all('#plots')[0].dispatchEvent(new MouseEvent('dblclick'));
        await until(() => boxes.length);
        const meet = (a, b) => a !== b && a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
        return [boxes, boxes.filter(a => boxes.some(b => meet(a, b)))].map(list => list.map(it => it.words));";

    #[test]
    #[ignore = "needs a browser: run by .ci/run all"]
    fn each_node_has_a_lane_and_no_label_overlaps_another() {
        let folder = TestFolder::new();
        let (_, report) = run_in(&folder, "run raft --seed 1");
        assert!(report["faults"].as_array().unwrap().len() > 30, "{report}");

        let mut tab = Tab::start();
        tab.open(
            &at(&folder.path().join("tribunal-runs/latest/report.html")),
            1200,
            "light",
        );
        let [labels, overlapping]: [Vec<String>; 2] =
            serde_json::from_value(tab.run(FIND_OVERLAPS)).unwrap();
        assert_eq!(labels[..6], ["scenario", "n1", "n2", "n3", "n4", "n5"]);
        assert_eq!(overlapping, [""; 0]);

        let legend = tab.run("return document.getElementById('legend').textContent;");
        for name in ["leader", "kill", "partition"] {
            assert!(legend.to_string().contains(name), "{legend}");
        }
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run all"]
    fn the_final_reads_do_not_set_the_scale_of_the_rate() {
        let run = TestFolder::new();
        // One read in each of 10 seconds, and then 50 at once.
        let paced = (0..10).map(|second| second * 1_000_000_000_u64);
        let times = paced.chain((0..50).map(|read| 10_000_000_000 + read * 10));
        let mut lines = vec![HEADER.to_owned()];
        for time in times {
            for kind in ["invoke", "ok"] {
                let index = lines.len() - 1;
                lines.push(format!(
                    r#"{{"index":{index},"time":{time},"process":1,"type":"{kind}","f":"read","value":null}}"#
                ));
            }
        }
        // The last event ends the chart, and leaves the reads inside of it.
        lines.push(r#"{"index":120,"time":11000000000,"process":1,"type":"invoke","f":"read","value":null}"#.to_owned());
        fs::write(run.path().join("history.jsonl"), lines.join("\n")).unwrap();

        for (final_reads, full_bar) in [(50, 1.0), (0, 50.0)] {
            let verdict = serde_json::json!({
                "system": "raft", "seed": 1, "verdict": "valid",
                "phases": [{ "phase": "final reads", "seconds": 0.1, "ok": final_reads }],
            });
            fs::write(run.path().join("verdict.json"), verdict.to_string()).unwrap();
            let (_, told, _) = json(&["report", run.path().to_str().unwrap()]);
            let (document, complaints) =
                opened(&at(Path::new(told["page"].as_str().unwrap())), 1280);
            assert_eq!(complaints, [""; 0]);
            assert_eq!(said(&document, "data-full-bar"), full_bar);
        }
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run all"]
    fn services_have_a_map_and_their_logs_stay_text() {
        let run = TestFolder::new();
        let write = |file: &str, text: &str| fs::write(run.path().join(file), text).unwrap();
        fs::create_dir_all(run.path().join("nodes/db")).unwrap();
        write("history.jsonl", HEADER);
        write("nodes/db/log", "<i>reset</i>\n");
        write("nodes/db/log-times", "1100 13 log\n");

        let says = "db's responses to app-1 were lost";
        let fault =
            serde_json::json!({ "id": 0, "says": says, "from_ms": 1_000, "until_ms": 2_000 });
        let around = serde_json::json!({ "close_times": [[900, 2_000]], "faults": [fault], "log_lines": [] });
        let verdict = serde_json::json!({
            "system": "shop", "seed": 1, "verdict": "invalid", "began_unix_ms": 0,
            "services": [
                { "name": "db", "nodes": ["db"] },
                { "name": "<i>", "nodes": ["<i>"], "depends_on": ["db"], "once": true },
                { "name": "app", "nodes": ["app-1", "app-2"], "clients": true },
            ],
            // A circle must not keep the map from being drawn.
            "edges": [{ "from": "app", "to": "db" }, { "from": "db", "to": "app" }],
            "faults": [{
                "id": 0, "fault": "lost-answers", "targets": ["app-1->db"], "outcome": "installed",
                "effective": true, "began_ns": 1_000_000_000,
            }],
            "checks": [{ "checker": "linearizability", "verdict": "invalid", "circumstances": around }],
        });
        write("verdict.json", &verdict.to_string());

        let (_, told, _) = json(&["report", run.path().to_str().unwrap()]);
        let (document, complaints) = opened(&at(Path::new(told["page"].as_str().unwrap())), 1280);
        assert_eq!(complaints, [""; 0]);
        let marked_edge = "closest\"><title>app-&gt;db: lost-answers</title>";
        assert!(document.contains(marked_edge), "{document}");
        let merged = document.split("id=\"merged\"").nth(1).unwrap();
        let [fault, line] = [says, "&lt;i&gt;reset"].map(|text| merged.find(text).unwrap());
        assert!(fault < line && !document.contains("<i>reset"), "{merged}");
    }

    /// Returns the HTML report of a history with a pause, a write, a restart, and a read that
    /// misses the write. Each operation is given as the fields of its invocation and of its
    /// completion.
    fn page_of_lost_write(folder: &Path, write: &str, [read, answer]: [&str; 2]) -> String {
        let nemesis = r#""process":"nemesis","type":"info""#;
        let events = [
            format!(r#"{nemesis},"f":"pause","value":"n2""#),
            format!(r#"{nemesis},"f":"resume","value":"n2""#),
            format!(r#""process":1,"type":"invoke",{write}"#),
            format!(r#""process":1,"type":"ok",{write}"#),
            format!(r#"{nemesis},"f":"kill","value":"<u>n1</u>""#),
            format!(r#"{nemesis},"f":"start","value":null"#),
            format!(r#""process":2,"type":"invoke",{read}"#),
            format!(r#""process":2,"type":"ok",{answer}"#),
        ];
        let mut lines = String::new();
        for (second, event) in (0_u64..).zip(events) {
            lines += &format!("{{\"time\":{},{event}}}\n", second * 1_000_000_000);
        }

        let [history, page] = ["h.jsonl", "h.html"].map(|name| folder.join(name));
        fs::write(&history, lines).unwrap();
        let (code, _, stderr) = json(&[
            "verify",
            history.to_str().unwrap(),
            "--html",
            page.to_str().unwrap(),
        ]);
        assert_eq!(code, 1, "{stderr}");
        at(&page)
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run all"]
    fn a_witness_shows_the_restart_between_its_operations() {
        let [of_set, of_lists] = [(); 2].map(|()| TestFolder::new());
        let mut tab = Tab::start();

        let read = [r#""f":"read","value":null"#, r#""f":"read","value":[]"#];
        let timeline = page_of_lost_write(of_set.path(), r#""f":"add","value":7"#, read);
        tab.open(&timeline, 1280, "light");
        let label = tab.run(
            "await until(() => all('#ruler .fault text').length);
            return all('#ruler .fault text').at(-1).textContent;",
        );
        assert_eq!(label, "kill <u>n1</u>, then restart");

        let append = r#""f":"txn","value":[["append",1,7]]"#;
        let read = [
            r#""f":"txn","value":[["r",1,null]]"#,
            r#""f":"txn","value":[["r",1,[]]]"#,
        ];
        tab.open(
            &page_of_lost_write(of_lists.path(), append, read),
            1280,
            "light",
        );
        let sequence =
            tab.run("return all('#sequence li').map(it => it.textContent.replace(/^T./, 'T'));");
        let restart = "kill <u>n1</u> at 4.00 s, restart at 5.00 s";
        assert_eq!(
            sequence,
            serde_json::json!(["T at 2.00 s", restart, "T at 6.00 s"])
        );
    }

    /// Returns the number in an attribute of the document's body.
    fn said(document: &str, name: &str) -> f64 {
        let from = document.find(&format!("{name}=\"")).expect(name) + name.len() + 2;
        let text = document[from..].split('"').next();
        text.and_then(|text| text.parse().ok()).expect(name)
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run all"]
    fn a_run_is_a_page_that_can_be_zoomed() {
        let out = TestFolder::new();
        let out = out.path().to_str().unwrap();
        let flags = [
            "--time", "3s", "--faults", "kill", "--seed", "1", "--out", out,
        ];
        let (code, told, stderr) = json(&[&["run", "raft"], &flags[..]].concat());
        assert_eq!(code, 0, "{stderr}");
        let page = Path::new(told["page"].as_str().unwrap());
        let text = fs::read_to_string(page).unwrap();
        // Any text from a run is shown as text, never as HTML.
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

        let mut tab = Tab::start();
        tab.open(&at(page), 1280, "light");
        let zoomed = tab.run(
            "const span = () => document.body.dataset.until - document.body.dataset.from;
            await until(() => span() > 0);
            const whole = span();

            const plots = document.getElementById('plots');
            let asked = 0;
            Object.defineProperty(plots, 'clientWidth', { get: () => {
                asked += 1;
                return 1200;
            } });
            plots.dispatchEvent(new WheelEvent('wheel', { deltaY: -100, clientX: 600, clientY: 300 }));
            await until(() => span() !== whole);
            return { asked, share: span() / whole };",
        );
        assert!(zoomed["share"].as_f64().unwrap() < 0.9, "{zoomed}");
        // The width of the plots is queried once for each drawing, not for each operation.
        let asked = zoomed["asked"].as_u64().unwrap();
        assert!((1..10).contains(&asked), "{zoomed}");
    }

    #[test]
    #[ignore = "needs a browser: run by .ci/run all"]
    fn the_diagnosis_is_shown_above_the_counterexample() {
        let run = TestFolder::new();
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
        // A change of the filter draws the page again.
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
    #[ignore = "needs a browser: run by .ci/run all"]
    fn texts_of_others_turn_nothing_else_and_are_cut() {
        let folder = TestFolder::new();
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
    #[ignore = "needs a browser: run by .ci/run all"]
    fn transactions_in_a_cycle_are_joined_by_arrows() {
        let folder = TestFolder::new();
        let file = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
        // Each transaction misses the write of the next.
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
    #[ignore = "needs a browser: run by .ci/run all"]
    fn the_way_to_a_violation_is_a_page() {
        let out = TestFolder::new();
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
