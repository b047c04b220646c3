//! Tests that other hosts cannot reach a node, and that other users cannot reach a port.
#![cfg(target_os = "linux")]

use std::fs;

use crate::support::{Done, TestFolder, command, done, run_in};

/// Opens a socket of this type at all addresses, after `delay` seconds. UDP needs a port outside
/// the range for clients.
fn listen_everywhere(kind: &str, delay: f64) -> String {
    format!(
        "import socket, threading
wide = socket.socket(type=socket.{kind})
def open_port():
    if wide.type == socket.SOCK_STREAM:
        return wide.listen()
    wide.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    wide.bind(('', 7019))
threading.Timer({delay}, open_port).start()
"
    )
}

/// Creates the store of `adapter new`, whose server first runs this code.
fn create_store(code: &str) -> TestFolder {
    let folder = TestFolder::new();
    assert_eq!(run_in(&folder, "adapter new mine").0, 0);

    let server = folder.path().join("mine/server.py");
    let text = fs::read_to_string(&server).unwrap();
    let text = text.replace("\nServer((", &format!("\n{code}\nServer(("));
    fs::write(server, text).unwrap();
    folder
}

fn run(folder: &TestFolder, words: &str) -> Done {
    let mut command = command(&Vec::from_iter(words.split(' ')));
    done(&command.current_dir(folder).output().unwrap())
}

fn assert_is_stopped(kind: &str, delay: f64) {
    let folder = create_store(&listen_everywhere(kind, delay));
    let done = run(
        &folder,
        "run mine -n 1 --faults none --time 60s --leave-running",
    );

    assert_eq!(done.code, 254, "{}", done.stderr);
    assert!(
        done.stderr.contains("n1 listens on 0.0.0.0:"),
        "{}",
        done.stderr
    );
}

#[test]
fn a_node_that_listens_on_all_addresses_of_the_host_is_stopped() {
    assert_is_stopped("SOCK_STREAM", 0.0);
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_node_that_opens_a_udp_port_during_the_load_is_stopped() {
        assert_is_stopped("SOCK_DGRAM", 2.0);
    }
}

mod needs_switch {
    use super::*;

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn every_command_starts_its_nodes_in_a_private_network() {
        let host = fs::read_link("/proc/self/ns/net").unwrap();
        let check = format!("assert os.readlink('/proc/self/ns/net') != {host:?}");
        let folder = create_store(&format!(
            "{check}\n{}",
            listen_everywhere("SOCK_STREAM", 0.0)
        ));

        for words in [
            "crashes mine --one-round --workload-only --writes 2 --jobs 2",
            "run mine -n 1 --net proxy --faults none --time 1s --rate 100",
            "replay tribunal-runs/latest",
            "adapter check mine --net proxy",
        ] {
            let done = run(&folder, words);
            assert_eq!(done.code, 0, "{words}: {}{}", done.stdout, done.stderr);
        }
    }
}

mod needs_root {
    use std::io::BufReader;
    use std::os::unix::process::CommandExt;
    use std::process::Command;

    use super::*;
    use crate::support::{Killed, address, spawn};
    use crate::up::UpSystem;

    const NOBODY: u32 = 65534;

    /// Sends a request as this user, and returns the first line of the response.
    fn send_as(user: u32, address: &str, request: &str) -> String {
        let script = r#"exec 3<>"/dev/tcp/${0/://}" && printf "$1" >&3 && head -n 1 <&3"#;
        let mut bash = Command::new("bash");
        bash.args(["-c", script, address, request]).current_dir("/");
        done(&bash.uid(user).output().expect("this test needs root")).stdout
    }

    #[test]
    #[ignore = "needs root, to connect as another user: run by .ci/run all"]
    fn serve_refuses_another_user() {
        let folder = TestFolder::new();
        let words = ["serve", folder.path().to_str().unwrap(), "--address", "0"];
        let mut served = Killed(spawn(&words));
        let mut stderr = BufReader::new(served.0.stderr.take().unwrap());
        let address = address(&mut stderr);

        for (user, status) in [(0, " 200 "), (NOBODY, " 403 ")] {
            let line = send_as(user, &address, r"GET / HTTP/1.0\r\n\r\n");
            assert!(line.contains(status), "{user}: {line}");
        }
    }

    #[test]
    #[ignore = "needs root, to connect as another user: run by .ci/run all"]
    fn a_port_of_up_refuses_another_user() {
        for net in ["switch", "proxy"] {
            let raft = UpSystem::raft(&format!("--net {net}"));
            let address = format!("127.0.0.1:{}", raft.ask("port n1").1["port"]);

            assert_ne!(send_as(0, &address, r"{}\n"), "", "{net}");
            assert_eq!(send_as(NOBODY, &address, r"{}\n"), "", "{net}");
        }
    }
}
