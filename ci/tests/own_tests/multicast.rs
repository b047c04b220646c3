//! Tests multicast and broadcast on the virtual network.

mod needs_switch {
    use crate::own_tests::{Scripted, check};

    /// A node that sends to three kinds of address without naming a device. It prints the packets
    /// that it gets from n1, and each silence of half a second.
    const NODE: &str = r#"
import socket, sys, time

me = sys.argv[1]
subnet = me.rsplit(".", 1)[0]
targets = {"group": "239.1.2.3", "subnet": subnet + ".255", "all": "255.255.255.255"}
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
udp.bind(("", 7001))
udp.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
udp.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(targets["group"]) + bytes(4))
print("up", flush=True)

while me.endswith(".1"):
    for name, address in targets.items():
        udp.sendto(name.encode(), (address, 7001))
    time.sleep(0.02)

heard = {}
while True:
    name, now = udp.recv(99).decode(), time.monotonic()
    if now - heard.get(name, now) > 0.5:
        print(name, "is back", flush=True)
    heard[name] = now
"#;

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn packets_for_all_arrive_unless_their_link_is_cut() {
        let patterns = "log-sometimes = ['^group is back', '^subnet is back', '^all is back']";
        let system = Scripted::new("", &format!("{patterns}\n[test]\nfinally = ['true']"));
        system.write("node.py", NODE);
        let manifest = system.read("system.toml").replace(
            r#""sh", "{here}/node.sh""#,
            r#""python3", "{here}/node.py", "{address}""#,
        );
        system.write("system.toml", &manifest);

        let cut = r#"{"at": "300ms", "for": "1s", "fault": "partition", "shape": "isolate-one", "targets": ["n1"]}"#;
        let (code, report) = system.run_for("2s", &[cut], &["-n2", "--net=switch"]);
        assert_eq!(code, 0, "{report}");
        assert_eq!(check(&report, "log-lines")["about"], "3 patterns: 3 met");
    }
}
