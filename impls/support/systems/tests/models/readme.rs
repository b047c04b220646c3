//! The example of `models/README.md`, with stateright's own checker and Explorer.

use stateright::{Checker, Model as _};
use tribunal_raft::model::RaftSystem;
use tribunal_search::model::{Model, Settings};
use tribunal_search::{Bounds, Granularity, Limit, ModelSystem, Reductions};

fn raft(bug: Option<&'static str>) -> Model<RaftSystem> {
    let bounds = Bounds::of(2)
        .with(Limit::Elections, 1)
        .with(Limit::Operations, 1);
    let settings = Settings {
        bounds,
        granularity: Granularity::Staged,
        reductions: Reductions::ALL,
    };
    Model::new(RaftSystem::new(&bounds, bug), settings)
}

fn check() {
    raft(None).checker().spawn_bfs().join().assert_properties();
}

fn explore(address: &str) {
    raft(None).checker().serve(address);
}

mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn the_page_shows_this_code() {
        let page = include_str!("../../../../../models/README.md");
        let (_, from_code) = page.split_once("```rust\n").unwrap();
        let (code, _) = from_code.split_once("```").unwrap();
        assert!(include_str!("readme.rs").contains(code));
    }

    #[test]
    fn stateright_accepts_raft_and_refutes_a_seeded_bug() {
        check();

        let checked = raft(Some("follower-acks-before-sync"))
            .checker()
            .spawn_bfs()
            .join();
        checked.assert_any_discovery("every property holds");
    }

    #[test]
    fn the_explorer_serves_the_first_state() {
        let address = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap();
        std::thread::spawn(move || explore(&address.to_string()));

        let deadline = Instant::now() + Duration::from_secs(60);
        let mut stream = loop {
            match TcpStream::connect(address) {
                Ok(stream) => break stream,
                Err(error) => assert!(Instant::now() < deadline, "{error}"),
            }
            std::thread::yield_now();
        };

        let mut response = String::new();
        stream.write_all(b"GET /.states/ HTTP/1.0\r\n\r\n").unwrap();
        stream.read_to_string(&mut response).unwrap();
        assert!(response.contains("fingerprint"), "{response}");
    }
}
