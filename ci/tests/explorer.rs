//! Tests `tribunal explore`, through the requests that its page sends.

use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use crate::support::{Killed, TestFolder, address, fetch, json, spawn, tribunal, until};

pub struct Explorer {
    process: Killed,
    pub address: String,
}

/// The steps to two leaders, if a node forgets its vote.
pub const TWO_LEADERS: [&str; 7] = [
    "n1: timer Election expires",
    "n3: timer Election expires",
    "n1 -> n2: vote in term 1? log ends at index 0 of term 0",
    "n2 -> n1: vote in term 1: yes",
    "n2 crashes and recovers",
    "n3 -> n2: vote in term 1? log ends at index 0 of term 0",
    "n2 -> n3: vote in term 1: yes",
];

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("a text: {value}"))
}

fn items(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

fn actions(view: &Value) -> Vec<&str> {
    let next = items(&view["next"]).iter();
    next.map(|it| text(&it[1]["action"])).collect()
}

/// Returns the words of a command that the page shows, without the program.
fn words(command: &str) -> Vec<&str> {
    command.split(' ').skip(1).collect()
}

impl Explorer {
    pub fn start(words: &str) -> Explorer {
        let words = format!("{words} 127.0.0.1:0");
        let mut process = Killed(spawn(&Vec::from_iter(words.split(' '))));
        let address = address(&mut BufReader::new(process.0.stderr.take().unwrap()));
        Explorer { process, address }
    }

    fn put(&self, path: &str) -> Value {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        write!(stream, "PUT {path} HTTP/1.0\r\n\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        let (_, body) = answer.split_once("\r\n\r\n").unwrap();
        serde_json::from_str(body).unwrap_or_else(|_| body.into())
    }

    /// Returns the data that the page embeds.
    fn setup(&self) -> Value {
        let (_, page) = fetch(&self.address, "/", "");
        let (_, data) = page.split_once("id=\"data\">").unwrap();
        serde_json::from_str(data.split("</script>").next().unwrap()).unwrap()
    }

    fn view(&self, path: &Value) -> Value {
        self.put(&format!("/state/{}", text(path)))
    }

    pub fn click(&self, wanted: &[&str]) -> Value {
        let first = self.view(&self.setup()["path"]);
        wanted.iter().fold(first, |view, wanted| {
            let place = actions(&view).iter().position(|it| it == wanted);
            let place = place.unwrap_or_else(|| panic!("no `{wanted}` in {:#?}", actions(&view)));
            let path = format!("{}.{}", text(&view["path"]), view["next"][place][0]);
            self.view(&path.trim_start_matches('.').into())
        })
    }

    fn search(&self, name: &str, path: &str) -> Value {
        let setup = self.setup();
        let mut properties = items(&setup["properties"]).iter();
        let target = properties.position(|it| it["name"] == name).unwrap();
        self.put(&format!("/search/{target}/{path}"))
    }
}

#[test]
fn clicks_lead_to_two_leaders_and_the_commands_repeat_them() {
    let explorer = Explorer::start("explore raft --bug vote-not-persisted --address");
    let before = explorer.click(&TWO_LEADERS[..6]);
    assert_eq!(before["state"]["broken"], serde_json::json!([]));
    let next = items(&before["next"]).iter();
    let red = next.filter(|it| it[1]["broken"][0]["property"] == "Election Safety");
    let red: Vec<&str> = red.map(|it| text(&it[1]["action"])).collect();
    let copied = format!("{}, and a copy stays in flight", TWO_LEADERS[6]);
    assert_eq!(red, [TWO_LEADERS[6], &copied]);
    let view = explorer.click(&[&TWO_LEADERS[..6], &[&copied]].concat());
    assert!(text(&view["nodes"][0]).starts_with("n1: leader of term 1"));
    assert!(text(&view["nodes"][2]).starts_with("n3: leader of term 1"));

    let check = words(text(&view["commands"]["check"]));
    let flags = "check raft --bug vote-not-persisted --duplicates 1 --prefix start";
    assert_eq!(check.join(" "), flags);
    let folder = TestFolder::new();
    let (write, replay) = text(&view["commands"]["replay"])
        .split_once(" && ")
        .unwrap();
    let run = |command| {
        let mut command = crate::support::command(&words(command));
        crate::support::done(&command.current_dir(&folder).output().unwrap())
    };
    assert_eq!(run(write).code, 0);
    let replayed = run(replay);
    assert_eq!(replayed.code, 1, "{}", replayed.stderr);
    assert!(replayed.stdout.contains("repeated 7 of 7 steps"));
    assert!(replayed.stdout.contains("violates Election Safety"));
}

/// Returns, for each cell in the log of a node, whether it is durable and whether it is committed.
fn log_of(view: &Value, node: usize) -> Vec<(bool, bool)> {
    let cells = items(&view["cards"][node]["log"]).iter();
    cells
        .map(|cell| (cell["is_durable"] == true, cell["is_committed"] == true))
        .collect()
}

#[test]
fn an_entry_of_a_leader_becomes_durable_and_then_committed() {
    for (system, goal) in [
        ("raft", "a leader is elected"),
        ("paxos", "a leader is elected"),
        ("zab", "a leader is established"),
    ] {
        let explorer = Explorer::start(&format!("explore {system} --address"));
        let found = explorer.search(goal, text(&explorer.setup()["path"]));
        let mut view = explorer.view(&found["path"]);
        let mut cards = items(&view["cards"]).iter();
        let leader = cards.position(|card| card["is_leader"] == true).unwrap();

        // Make one write. Then prefer persists to messages, until its entry is committed.
        let mut stages = Vec::new();
        let mut wanted = &["asks"][..];
        while stages.last() != Some(&(true, true)) {
            let useful = items(&view["next"])
                .iter()
                .filter(|it| it[1]["is_ignored"] == false);
            let useful =
                Vec::from_iter(useful.filter(|it| !text(&it[1]["action"]).contains("lost")));
            let with = |word| {
                useful
                    .iter()
                    .find(|it| text(&it[1]["action"]).contains(word))
            };
            let next = wanted.iter().find_map(with);
            let next = next.unwrap_or_else(|| panic!("{system} after {stages:?}: {view:#}"));
            view = explorer.view(&format!("{}.{}", text(&view["path"]), next[0]).into());
            wanted = &["disk write completes", " -> "];
            stages.extend(log_of(&view, leader).last());
        }

        stages.dedup();
        assert_eq!(
            stages,
            [(false, false), (true, false), (true, true)],
            "{system}"
        );
    }
}

#[test]
fn a_protocol_without_code_for_it_gets_a_table() {
    let explorer = Explorer::start("explore mvcc --address");
    let view = explorer.click(&[]);
    let fields = items(&view["cards"][0]["fields"]).iter();
    let names = Vec::from_iter(fields.map(|field| text(&field["name"])));
    assert_eq!([names[0], names[names.len() - 1]], ["store", "on disk"]);
}

#[test]
fn the_page_names_the_mistake_and_the_flags_that_find_it() {
    let mistake = |flags: &str| {
        let command = format!("explore raft --bug vote-not-persisted {flags}--address");
        Explorer::start(&command).setup()["mistake"].clone()
    };
    let plain = mistake("");
    assert!(text(&plain["about"]).contains("kept only in memory"));
    assert_eq!(plain["property"], "Election Safety");
    assert_eq!(plain["flags"], "--profile contested");
    assert_eq!(mistake("--profile contested ")["flags"], Value::Null);
}

#[test]
fn a_path_without_a_violation_is_valid_on_real_processes() {
    let folder = TestFolder::new();
    let page = folder.path().join("way.html");
    let (page, out) = (page.to_str().unwrap(), folder.path().to_str().unwrap());
    let written = tribunal(&["explore", "raft", "--prefix", "elected", "--html", page]);
    assert_eq!(written.code, 0, "{}", written.stderr);
    let (code, replayed, stderr) = json(&["replay", page, "--out", out]);
    assert_eq!(code, 0, "{stderr}");
    assert!(replayed["followed"].as_u64() > Some(3), "{replayed}");
}

#[test]
fn a_flag_limits_the_steps_and_check_serves_the_same_page() {
    let explorer = Explorer::start("check raft --elections 1 --explore");
    let view = explorer.click(&TWO_LEADERS[..1]);
    assert!(actions(&view).contains(&TWO_LEADERS[2]));
    assert!(actions(&view).contains(&&*format!("{} is lost", TWO_LEADERS[2])));
    assert!(!actions(&view).contains(&TWO_LEADERS[1]));
    assert!(items(&view["exhausted"]).contains(&"elections".into()));
    assert!(text(&explorer.put("/state/0.999")).starts_with("step 2 of the path"));
    // Another site can neither read the page nor start work.
    let (head, _) = fetch(&explorer.address, "/", "Host: example.com\r\n");
    assert!(head.contains(" 403 "), "{head}");
    assert!(
        fetch(&explorer.address, "/search/0/", "")
            .0
            .contains(" 404 ")
    );
}

#[test]
fn another_site_can_neither_frame_the_page_nor_send_requests() {
    let explorer = Explorer::start("explore raft --address");
    let own = &explorer.address;

    let (head, _) = fetch(own, "/", "");
    assert!(head.contains("X-Frame-Options: DENY"), "{head}");
    assert!(head.contains("frame-ancestors 'none'"), "{head}");

    let status_for = |origin: &str| {
        let mut stream = TcpStream::connect(own).unwrap();
        let headers = format!("Host: {own}\r\nOrigin: {origin}\r\n");
        write!(stream, "PUT /state/ HTTP/1.0\r\n{headers}\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer.split(' ').nth(1).unwrap().to_owned()
    };
    assert_eq!(status_for(&format!("http://{own}")), "200");
    for other in ["http://example.com", "http://127.0.0.1:1", "null"] {
        assert_eq!(status_for(other), "403", "{other}");
    }
}

#[test]
fn a_search_appends_the_shortest_path_or_says_why_not() {
    let explorer = Explorer::start("explore raft --bug vote-not-persisted --address");
    let begun = explorer.click(&TWO_LEADERS[1..2]);
    let found = explorer.search("Election Safety", text(&begun["path"]));
    let view = explorer.view(&found["path"]);
    assert_eq!(items(&view["steps"]).len(), 7);
    assert_eq!(view["steps"][0]["action"], TWO_LEADERS[1]);
    assert_eq!(view["state"]["broken"][0]["property"], "Election Safety");
    let found = explorer.search("a leader is elected", "");
    assert_eq!(items(&explorer.view(&found["path"])["steps"]).len(), 3);
    let needs = explorer.search("a read is answered", "");
    assert!(text(&needs["needs"]).contains("--reads 1"), "{needs}");

    let right = Explorer::start("explore raft --elections 1 --operations 0 --address");
    assert_eq!(right.search("Election Safety", "")["result"], "exhausted");
}

#[test]
fn a_long_search_reports_its_progress_and_can_be_stopped() {
    let explorer = Explorer::start("explore raft --nodes 5 --address");
    std::thread::scope(|scope| {
        let search = scope.spawn(|| explorer.search("Election Safety", ""));
        let has_begun = || fetch(&explorer.address, "/progress", "").1 != "0";
        assert!(until(Duration::from_secs(60), has_begun));
        assert_eq!(items(&explorer.click(&TWO_LEADERS[..1])["steps"]).len(), 1);
        explorer.put("/stop");
        assert_eq!(search.join().unwrap()["result"], "stopped");
    });
}

#[test]
fn real_processes_take_the_steps_and_end_with_the_explorer() {
    let mut explorer =
        Explorer::start("explore raft --bug vote-not-persisted --processes --address");
    let [before, after] = [4, 7].map(|count| {
        let view = explorer.click(&TWO_LEADERS[..count]);
        assert_eq!(view["processes"]["differs"], Value::Null);
        view
    });
    // Going back starts new processes. After that, only the crash replaces a process.
    let ids = |view: &Value| explorer.view(&view["path"])["processes"]["ids"].clone();
    let (early, late) = (ids(&before), ids(&after));
    assert_ne!(early["n1"], after["processes"]["ids"]["n1"]);
    assert_eq!(
        (early["n1"] == late["n1"], early["n2"] == late["n2"]),
        (true, false)
    );
    let folder = Path::new(text(&after["processes"]["folder"]));
    let process = format!("/proc/{}", late["n2"]);
    assert!(folder.join("nodes/2/data").is_dir());
    assert!(Path::new(&process).exists() || !cfg!(target_os = "linux"));
    let id = explorer.process.0.id().to_string();
    std::process::Command::new("kill")
        .args(["-INT", &id])
        .status()
        .unwrap();
    assert!(explorer.process.0.wait().unwrap().success());
    assert!(!folder.exists() && !Path::new(&process).exists());
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_violation_of_liveness_is_not_lost() {
        let flags = "two-phase --bug commit-on-timeout --profile alone --property AC5";
        let explorer = Explorer::start(&format!("explore {flags} --address"));
        let found = explorer.search("AC5", text(&explorer.setup()["path"]));
        let view = explorer.view(&found["path"]);
        let later = explorer.view(&format!("{}.0", text(&view["path"])).into());
        let step = &later["steps"][items(&view["steps"]).len() - 1];
        assert_eq!(step["broken"][0]["property"], "AC5");

        let folder = TestFolder::new();
        let page = folder.path().join("way.html");
        let (page, bug) = (page.to_str().unwrap(), "in-doubt-nobody-is-asked");
        tribunal(&["simulate", "two-phase", "--bug", bug, "--html", page]);
        let setup = Explorer::start(&format!("explore {page} --address")).setup();
        assert!(text(&setup["note"]).contains("violated Nothing Is Left Behind"));
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_saved_path_is_continued_at_its_violation() {
        let folder = TestFolder::new();
        let page = folder.path().join("way.html");
        let page = page.to_str().unwrap();
        for command in [
            "check raft --bug vote-not-persisted --profile contested",
            "check raft --bug dedup-table-not-in-snapshot --profile restored --property Linearizability",
            // Seed 1 fails only after the heal, where no step of the path shows the violation.
            "simulate raft --bug local-read-at-follower --workload register --seeds 2..50",
            "check tla-two-phase --bug commit-on-first-prepared",
        ] {
            let words = format!("{command} --html {page}");
            let (code, found, stderr) = json(&Vec::from_iter(words.split(' ')));
            assert_eq!(code, 1, "{command}: {stderr}");
            let mut properties = items(&found["properties"]).iter();
            let violated = properties.find(|it| it["result"] == "violated").unwrap();
            let view = Explorer::start(&format!("explore {page} --address")).click(&[]);
            let listed = |steps| Vec::from_iter(items(steps).iter().map(|it| it["action"].clone()));
            assert_eq!(listed(&view["steps"]), listed(&violated["path"]));
            let mut broken = items(&view["state"]["broken"]).iter();
            assert!(
                broken.any(|it| it["property"] == violated["name"]),
                "{command}"
            );
        }
        let overwrites = tribunal(&["explore", page, "--html", page]);
        assert!(overwrites.stderr.contains("would replace the path"));
        let refused = tribunal(&["explore", page, "--nodes", "4"]);
        assert_eq!(refused.code, 254);
        assert!(refused.stderr.contains("leave out those flags"));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn every_model_can_be_explored_to_its_first_goal() {
        let (_, systems, _) = json(&["list", "systems"]);
        let is_checked = |it: &&Value| it["check"] == true;
        let systems: Vec<_> = items(&systems["items"]).iter().filter(is_checked).collect();
        assert!(systems.len() >= 16, "{systems:?}");
        for name in systems.into_iter().map(|it| text(&it["name"])) {
            let explorer = Explorer::start(&format!("explore {name} --address"));
            let setup = explorer.setup();
            let mut properties = items(&setup["properties"]).iter();
            let goal = &properties.find(|it| it["kind"] == "sometimes").unwrap()["name"];
            let found = explorer.search(text(goal), text(&setup["path"]));
            assert_eq!(found["result"], "found", "{name}: {goal}");
            let view = explorer.view(&found["path"]);
            assert!(items(&view["state"]["reached"]).contains(goal), "{name}");
            assert_eq!(view["state"]["broken"], serde_json::json!([]), "{name}");
        }
    }
}
