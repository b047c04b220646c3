//! Tests what a node sees of its host after a power loss.

mod needs_switch {
    use crate::own_tests::{KILL, Scripted};

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn only_a_node_that_has_lost_power_has_a_new_boot_id() {
        // The link shows that the node's own mounts do not disturb the calls that the harness makes.
        let script = r#"cat /proc/sys/kernel/random/boot_id >>boots
            python3 -Sc "import os; file = os.open('data', os.O_TMPFILE | os.O_WRONLY); \
            os.link(f'/proc/self/fd/{file}', f'data/{os.getpid()}', src_dir_fd=file)" || exit"#;
        let system = Scripted::new(script, "");
        let power_loss = KILL.replace("kill", "power-loss").replace("n1", "n2");
        let words = ["-n", "2", "--beyond-contract", "--", "true"];
        let (code, report) = system.run_for("2s", &[KILL, &power_loss], &words);
        assert_ne!(code, 1, "{report}");

        for (node, is_same_boot) in [(1, true), (2, false)] {
            let boots = system.read(&format!("runs/latest/nodes/{node}/boots"));
            let boots = Vec::from_iter(boots.lines());
            assert_eq!(boots[0] == boots[1], is_same_boot, "n{node}");
        }
    }
}
