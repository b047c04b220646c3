//! Tests datagrams that travel in several IP fragments on the virtual network.

mod needs_switch {
    use std::fs;

    use crate::support::{TestFolder, run_in};

    /// A node that sends numbered datagrams of three fragments to a port of localhost. It prints
    /// each one that it gets out of order, and a line once it has got fifty.
    const NODE: &str = r#"
import itertools, os, socket, sys, threading, time

me = int(sys.argv[1])
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("127.0.0.1", 7000 + me))
tcp = socket.create_server(("127.0.0.1", 7000 + me))

def send():
    for number in itertools.count():
        udp.sendto(number.to_bytes(4, "big") + os.urandom(4000), ("127.0.0.1", 7003 - me))
        time.sleep(0.0002)  # often enough to meet the very end of a hold

threading.Thread(target=send, daemon=True).start()
last = -1
for count in itertools.count():
    number = int.from_bytes(udp.recv(65536)[:4], "big")
    if number < last:
        print("overtaken", flush=True)
    if count == 50:
        print("heard", flush=True)
    last = number
"#;

    const MANIFEST: &str = r#"
        version = 1
        name = "datagrams"
        test.finally = ["true"]

        [node]
        command = ["python3", "{here}/node.py", "{number}"]
        localhost-ports = [7001, 7002]
        log-never = ["^overtaken"]
        log-sometimes = ["^heard"]
    "#;

    const SCHEDULE: &str = r#"{"faults": [
        {"at": "300ms", "for": "2s", "fault": "held-links", "targets": ["n1"], "strength": "400ms"}
    ]}"#;

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn they_reach_a_port_of_localhost_and_keep_their_order_on_held_links() {
        let folder = TestFolder::new();
        for (name, content) in [
            ("node.py", NODE),
            ("system.toml", MANIFEST),
            ("faults.json", SCHEDULE),
        ] {
            fs::write(folder.path().join(name), content).unwrap();
        }

        let (code, report) = run_in(&folder, "run system.toml --schedule faults.json --time 3s");
        assert_eq!(code, 0, "{report}");
    }
}
