//! A tab of a headless browser, for tests that click and measure.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;

/// The helpers for every script, such as `until(condition)`, which fails after a minute.
const PRELUDE: &str = "
    const all = selector => [...document.querySelectorAll(selector)];
    const until = async condition => {
        for (const began = Date.now(); !condition(); await new Promise(requestAnimationFrame)) {
            if (Date.now() - began > 60000) throw new Error(`never true: ${condition}`);
        }
    };";

/// Returns the name of the browser that is installed.
pub fn browser() -> &'static str {
    let browsers = ["chromium", "google-chrome", "chromium-browser"];
    let runs = |browser: &&str| Command::new(browser).arg("--version").output().is_ok();
    let found = browsers.into_iter().find(runs);
    found.expect("a browser is installed: apt install chromium")
}

/// A browser tab, which is controlled through the DevTools protocol.
pub struct Tab {
    requests: ChildStdin,
    answers: BufReader<ChildStdout>,
    session: Option<Value>,
    process: Child,
    _profile: TempDir,
}

impl Tab {
    pub fn start() -> Tab {
        let profile = tempfile::tempdir().unwrap();
        // The browser reads requests from descriptor 3, and responds on descriptor 4.
        let mut process = Command::new("sh")
            .args([
                "-c",
                r#"exec "$@" 3<&0 4>&1 >/dev/null 2>&1"#,
                "sh",
                browser(),
            ])
            .args([
                "--headless",
                "--no-sandbox",
                "--disable-gpu",
                "--remote-debugging-pipe",
            ])
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the browser runs");
        let mut tab = Tab {
            requests: process.stdin.take().unwrap(),
            answers: BufReader::new(process.stdout.take().unwrap()),
            session: None,
            process,
            _profile: profile,
        };

        let target = tab.call("Target.createTarget", json!({ "url": "about:blank" }));
        let attach = json!({ "targetId": target["targetId"], "flatten": true });
        tab.session = Some(tab.call("Target.attachToTarget", attach)["sessionId"].clone());
        tab
    }

    /// Loads a page in a window of this width, and a height of 800 pixels.
    pub fn open(&mut self, url: &str, width: u32, colour_scheme: &str) {
        let size =
            json!({ "width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", size);
        let scheme = json!({ "name": "prefers-color-scheme", "value": colour_scheme });
        self.call(
            "Emulation.setEmulatedMedia",
            json!({ "features": [scheme] }),
        );

        self.call("Page.navigate", json!({ "url": url }));
        self.run("await until(() => document.readyState === 'complete');");
    }

    /// Runs the body of an asynchronous function in the page, and returns its result.
    pub fn run(&mut self, body: &str) -> Value {
        let expression = format!("(async () => {{ {PRELUDE} {body} }})()");
        let request =
            json!({ "expression": expression, "awaitPromise": true, "returnByValue": true });
        let answer = self.call("Runtime.evaluate", request);
        assert!(answer["exceptionDetails"].is_null(), "{answer:#}");
        answer["result"]["value"].clone()
    }

    fn call(&mut self, method: &str, params: Value) -> Value {
        let mut request = json!({ "id": 1, "method": method, "params": params });
        if let Some(session) = &self.session {
            request["sessionId"] = session.clone();
        }
        write!(self.requests, "{request}\0").unwrap();

        // Skip events, which have no id.
        loop {
            let mut message = Vec::new();
            self.answers.read_until(0, &mut message).unwrap();
            assert_eq!(message.pop(), Some(0), "the browser has ended");
            let answer: Value = serde_json::from_slice(&message).unwrap();
            if answer["id"] == 1 {
                assert!(answer["error"].is_null(), "{method}: {answer}");
                return answer["result"].clone();
            }
        }
    }
}

impl Drop for Tab {
    /// Asks the browser to close. A browser that is killed leaves helper processes, which go on
    /// writing to its profile.
    fn drop(&mut self) {
        let close = json!({ "id": 1, "method": "Browser.close" });
        let _ = write!(self.requests, "{close}\0");
        let _ = self.process.wait();
    }
}
