//! Tests that the folders that `adapter new` writes work as they are, and refute a wrong server.

use std::fs;
use std::path::PathBuf;

use tribunal_adapter::skeleton::Language;

use crate::own_models::histories::assert_ends;
use crate::support::{Done, TestFolder, is_invalid, json_until, tribunal};

struct NewSystem(TestFolder);

impl NewSystem {
    fn create(language: Language, flags: &[&str]) -> NewSystem {
        let name = match language {
            Language::Python => "python",
            Language::Rust => "rust",
            Language::JavaScript => "js",
            Language::Go => "go",
        };
        let system = NewSystem(TestFolder::new());
        let new = ["adapter", "new", &system.path("mine"), "--driver", name];
        assert_ends(&tribunal(&[&new, flags].concat()), 0, &[]);
        system
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn check(&self) -> Done {
        tribunal(&["adapter", "check", &self.path("mine"), "--nodes", "1"])
    }

    /// Runs until the verdict is as expected, which happens at once on an idle host.
    #[track_caller]
    fn assert_verdict(&self, verdict: &str) {
        let (system, out) = (self.path("mine"), self.path("runs"));
        let run = [
            "run", &system, "--out", &out, "--seed", "1", "--faults", "none",
        ];
        let (_, report, stderr) = json_until(&run, ("--time", 1), |report| {
            is_invalid(report) || report["verdict"] == verdict
        });
        assert_eq!(report["verdict"], verdict, "{report} {stderr}");
    }

    /// Replaces a statement of the server by one that does nothing.
    fn remove_from_server(&self, statement: &str) {
        let server = PathBuf::from(self.path("mine/server.py"));
        let text = fs::read_to_string(&server).unwrap();
        assert!(text.contains(statement), "{text}");
        fs::write(server, text.replace(statement, "pass")).unwrap();
    }
}

test_in_js_and_go!(the_store_is_valid_until_it_drops_writes);
fn the_store_is_valid_until_it_drops_writes(language: Language) {
    let system = NewSystem::create(language, &[]);
    assert_ends(&system.check(), 0, &[]);
    system.assert_verdict("valid");

    system.remove_from_server("store[key] = new");
    system.assert_verdict("invalid");
}

test_in_js_and_go!(the_bookings_are_valid_until_they_ignore_cancellations);
fn the_bookings_are_valid_until_they_ignore_cancellations(language: Language) {
    let system = NewSystem::create(language, &["--model"]);
    assert_ends(&system.check(), 0, &[]);
    system.assert_verdict("valid");

    system.remove_from_server(r#"del guests[booking["room"]]"#);
    system.assert_verdict("invalid");

    // The folder of the run has everything that the model needs.
    fs::remove_dir_all(system.path("mine")).unwrap();
    let again = tribunal(&["verify", &system.path("runs/latest"), "--trust"]);
    assert_ends(&again, 1, &["but the model says"]);
}
