//! Tests `tribunal files` against a cluster that keeps running.

use std::fs;
use std::io::BufReader;
use std::net::TcpListener;

use crate::support::{Killed, TestFolder, said, spawn, tribunal};

#[test]
fn a_port_that_is_no_node_gives_no_answer() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let closing = std::thread::spawn(move || drop(listener.accept()));

    let list = tribunal(&["files", "--at", &address, "list"]);
    closing.join().unwrap();
    assert_eq!(list.code, 254);
    assert!(list.stderr.contains("no response from"), "{}", list.stderr);
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_file_that_one_node_took_comes_back_from_another() {
        let folder = TestFolder::new();
        let out = folder.path().to_str().unwrap();
        let flags = "run files --nodes 3 --time 200ms --faults none --leave-running --out";
        let mut run = Killed(spawn(&Vec::from_iter(flags.split(' ').chain([out]))));
        let mut stderr = BufReader::new(run.0.stderr.take().unwrap());
        let [second, third] = ["  n2 ", "  n3 "].map(|node| {
            let address = said(&mut stderr, |line| {
                Some(line.strip_prefix(node)?.to_owned())
            });
            address.expect("it prints the address of every node")
        });

        let local = format!("{out}/hello.txt");
        fs::write(&local, "hello").unwrap();
        let put = tribunal(&["files", "--at", &second, "put", &local, "greeting"]);
        assert_eq!(put.code, 0, "{}", put.stderr);

        let get = tribunal(&["files", "--at", &third, "get", "greeting", "-"]);
        assert_eq!(get.stdout, "hello", "{}", get.stderr);
    }
}
