//! Tests set-up, host names, upgrades, members, and faults on clients.

use serde_json::Value;

use super::{KILL, Scripted, assert_says, check};
use crate::support::{TestFolder, json};

const TEST: &str = "[test]\nfinally = ['true']";

fn fault(kind: &str, at_ms: u32, node: &str) -> String {
    format!(r#"{{"at": "{at_ms}ms", "for": "100ms", "fault": "{kind}", "targets": ["{node}"]}}"#)
}

#[test]
fn prepare_runs_before_the_first_start_and_setup_after_it() {
    let rest = format!(
        "prepare = ['sh', '-c', 'echo prepare {{node}} >>{{run}}/order']\n{TEST}\n\
         [cluster]\nsetup = [['sh', '-c', 'echo setup >>{{run}}/order'], ['sh', '-c', '{{set:last}}']]\n\
         [settings]\nlast = 'true'"
    );
    let system = Scripted::new("echo start >>../../order", &rest);
    let (code, report) = system.run(&[KILL], &["-n2"]);
    assert_eq!(code, 0, "{report}");
    assert_eq!(
        system.read("runs/latest/order"),
        "prepare n1\nprepare n2\nstart\nstart\nsetup\nstart\n"
    );

    let (code, report) = system.run(&[], &["--set", "last=echo no schema; exit 4"]);
    assert_eq!(code, 254, "{report}");
    assert_says(
        &report["error"],
        &["`setup` exited with code 4", "no schema"],
    );
}

#[test]
fn an_upgrade_waits_for_the_node_before_it() {
    let script = "[ $starts = 1 ] || { mkdir ../../down || exit 1; sleep 0.3; rmdir ../../down; }";
    let rest = format!(
        "environment = {{ VERSION = '{{set:version}}' }}\n{TEST}\n[settings]\nversion = 'A'\n\
         [upgrade]\nto = {{ version = 'B' }}"
    );
    let steps = [fault("upgrade", 0, "n1"), fault("upgrade", 100, "n2")];
    let (code, report) = Scripted::new(script, &rest).run(&[&steps[0], &steps[1]], &["-n2"]);
    assert_eq!(
        (code, &report["faults"][1]["effective"]),
        (0, &true.into()),
        "{report}"
    );
}

#[test]
fn a_fault_of_ones_own_keeps_the_name_upgrade() {
    let rest =
        format!("{TEST}\n[fault.upgrade]\ninstall = ['touch', '{{folder}}/new']\nheal = ['true']");
    let system = Scripted::new("", &rest);
    let (code, report) = system.run(&[&fault("upgrade", 0, "n1")], &[]);
    assert_eq!(code, 0, "{report}");
    assert_eq!(system.read("runs/latest/nodes/1/new"), "");
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn crashes_start_after_prepare_and_setup() {
        let system = Scripted(TestFolder::new());
        let (folder, out) = (system.path("rooms"), system.path("runs"));
        assert_eq!(json(&["adapter", "new", &folder, "--model"]).0, 0);
        let needs_prepare = "import sys\nopen('prepared')\n";
        system.write(
            "rooms/server.py",
            &system
                .read("rooms/server.py")
                .replacen("import sys\n", needs_prepare, 1),
        );
        let tables =
            "[cluster]\nsetup = ['touch', '{run}/set-up']\n[node]\nprepare = ['touch', 'prepared']";
        system.write(
            "rooms/system.toml",
            &system.read("rooms/system.toml").replace("[node]", tables),
        );

        let (code, report, stderr) = json(&[
            "crashes",
            &folder,
            "--writes=3",
            "--one-round",
            "--out",
            &out,
        ]);
        assert_eq!(code, 0, "{report} {stderr}");
        assert_eq!(system.read("runs/latest/set-up"), "");
    }
}

mod needs_switch {
    use super::*;

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn names_resolve_in_every_run() {
        let resolves = "getent hosts {host} {node} | grep -c \"^{address} \" | grep -qx 2";
        let rest = format!(
            "[cluster]\nhosts = ['db0', 'db1']\n[test]\ncommand = ['sh', '-c', '{resolves}']"
        );
        let system = Scripted::new("getent hosts db1 n1 || exit 1", &rest);
        let (code, report) = system.run(&[], &["--test-count=2", "--rate=10"]);
        assert_eq!(code, 0, "{report}");

        let (code, report) = system.run(&[], &["--net=proxy"]);
        assert_eq!(code, 254);
        assert_says(&report["error"], &["try --net switch"]);
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn clients_lose_answers_and_partitions_cut_rings_and_single_links() {
        let system = Scripted(TestFolder::new());
        let faults = r#"{"faults": [
            {"at": "0s", "for": "1s", "fault": "lost-answers", "strength": "100%", "targets": "all"},
            {"at": "1500ms", "for": "1s", "fault": "late-answers", "targets": "all"},
            {"at": "4s", "for": "1s", "fault": "client-cut", "targets": "all"},
            {"at": "5s", "for": "1s", "fault": "partition", "shape": "majorities-ring", "targets": "all"},
            {"at": "6s", "for": "1s", "fault": "partition", "cut": "out", "links": [["n1", "n2"]]}
        ]}"#;
        system.write("faults.json", faults);
        let (file, out) = (system.path("faults.json"), system.path("runs"));
        let (code, report, stderr) = json(&[
            "run",
            "raft",
            "--time=9s",
            "--schedule",
            &file,
            "--out",
            &out,
        ]);
        assert_eq!(code, 0, "{report} {stderr}");

        let links_cut = |index: usize| &report["faults"][index]["evidence"]["facts"]["links_cut"];
        assert_eq!((links_cut(3), links_cut(4)), (&10.into(), &1.into()));
        let mut by_fault = report["by_fault"].as_array().unwrap().iter();
        let lost = by_fault.find(|it| it["during"] == "lost-answers").unwrap();
        assert!(lost["info"].as_u64() > Some(0), "{lost}");
    }
}

mod needs_servers {
    use super::*;

    fn run(system: &str, flags: &[&str]) -> Value {
        let out = TestFolder::new();
        let usual = [
            "run",
            system,
            "--seed=1",
            "--time=6s",
            "--out",
            out.path().to_str().unwrap(),
        ];
        let (code, report, stderr) = json(&[&usual, flags].concat());
        assert_eq!(code, 0, "{report} {stderr}");
        report
    }

    #[test]
    #[ignore = "needs etcd, and what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_member_of_etcd_leaves_and_returns() {
        let report = run(
            "etcd",
            &["--faults=membership", "--rate=100", "--fault-interval=4s"],
        );
        assert_says(
            &report["faults"][0]["evidence"]["says"],
            &["was removed", "is a member"],
        );
    }

    #[test]
    #[ignore = "needs etcd, and what `tribunal doctor` calls switch: run by .ci/run all"]
    fn the_recipe_for_tls_works() {
        let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/examples/etcd-tls");
        let report = run(example, &["--faults=kill", "--targets=one", "--rate=10"]);
        assert_eq!(
            check(&report, "log-lines")["about"],
            "2 patterns: 1 met, 1 held"
        );
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_node_keeps_its_version_and_returns_only_if_it_may() {
        let run = |rollback: bool| {
            let rest = format!(
                "environment = {{ VERSION = '{{set:version}}' }}\n{TEST}\n[settings]\nversion = 'A'\n\
                 [upgrade]\nto = {{ version = 'B' }}\nrollback = {rollback}"
            );
            let system = Scripted::new("printf $VERSION >>versions", &rest);
            let after = |turn: u32, kind| fault(kind, 300 * turn, "n1");
            let (code, report) = system.run(
                &[
                    &after(0, "upgrade"),
                    &after(1, "kill"),
                    &after(2, "upgrade"),
                ],
                &["-n1"],
            );
            assert_eq!(code, 0, "{report}");
            (system.read("runs/latest/nodes/1/versions"), report)
        };

        let (versions, report) = run(true);
        assert_eq!(versions, "ABBA");
        let spans = report["versions"].as_array().unwrap().iter();
        let spans: Vec<&Value> = spans.map(|span| &span["version"]).collect();
        assert_eq!(spans, ["version=A", "version=B", "version=A"]);

        let (versions, report) = run(false);
        assert_eq!(versions, "ABB");
        assert_says(&report["faults"][2]["reason"], &["allows no `rollback`"]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_removed_node_may_exit_and_returns_as_a_new_one() {
        let script = "ulimit -c 0; echo start $MODE $starts >>order; echo $$ >pid";
        let rest = format!(
            "environment = {{ MODE = '{{set:mode}}' }}\nprepare = ['sh', '-c', 'echo prepare >>order']\n{TEST}\n\
             [settings]\nmode = 'new'\n[membership]\njoin = {{ mode = 'join' }}\n\
             remove = ['sh', '-c', 'echo remove >>{{folder}}/order; kill $(cat {{folder}}/pid)']\n\
             add = ['sh', '-c', 'cd {{folder}}; echo add >>order; [ {{member}} = {{n3}} ]']"
        );
        let system = Scripted::new(script, &rest);
        let (code, report) = system.run(&[&fault("membership", 0, "n2")], &[]);
        assert_eq!(code, 0, "{report}");
        let order = system.read("runs/latest/nodes/2/order").replace('\n', ", ");
        assert_eq!(
            order,
            "prepare, start new 1, remove, prepare, add, add, start join 1, "
        );

        let manifest = system.read("system.toml");
        system.write(
            "system.toml",
            &manifest.replace("kill $(", "kill -s SEGV $("),
        );
        let (code, report) = system.run(&[&fault("membership", 0, "n2")], &[]);
        assert_eq!(code, 1, "{report}");
        assert_says(
            &check(&report, "crash")["says"],
            &["n2 was killed by SIGSEGV"],
        );
    }
}
