//! The scheduling of threads and processes.

use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Barrier, Mutex, mpsc};
use std::thread::{scope, sleep, spawn, yield_now};
use std::time::{Duration, Instant};

use super::{HOUR, call, in_virtual_time, output_in_virtual_time, takes};

const MOMENT: Duration = Duration::from_millis(20);

#[test]
fn children_are_in_virtual_time_too() {
    in_virtual_time(|| {
        let began = Instant::now();
        let script = "sleep 1800 | cat; sleep 7200 & sleep 1800; kill $!; wait";
        assert!(
            Command::new("sh")
                .args(["-c", script])
                .status()
                .unwrap()
                .success()
        );
        assert_eq!(began.elapsed().as_secs(), 3600);
    });
}

#[test]
fn a_stopped_process_continues() {
    in_virtual_time(|| {
        let began = Instant::now();
        let script = "sleep 10 & sleep 1; kill -STOP $!; sleep 3599; kill -CONT $!; wait";
        assert!(
            Command::new("sh")
                .args(["-c", script])
                .status()
                .unwrap()
                .success()
        );
        assert_eq!(began.elapsed().as_secs(), 3600);
    });
}

#[test]
fn a_thread_that_spins_does_not_stop_the_time() {
    in_virtual_time(|| {
        let (mut idle, _other) = UnixStream::pair().unwrap();
        idle.set_nonblocking(true).unwrap();
        let spins: [&mut dyn FnMut(); 3] = [&mut std::hint::spin_loop, &mut yield_now, &mut || {
            idle.read(&mut [0]).unwrap_err();
        }];
        for spin in spins {
            let is_done = AtomicBool::new(false);
            scope(|threads| {
                threads.spawn(|| {
                    sleep(MOMENT);
                    is_done.store(true, SeqCst);
                });
                while !is_done.load(SeqCst) {
                    spin();
                }
            });
        }

        let began = Instant::now();
        while began.elapsed() < MOMENT {}
    });
}

#[test]
fn threads_that_only_wake_each_other_do_not_stop_the_time() {
    in_virtual_time(|| {
        let ((ping, pings), (pong, pongs)) = (mpsc::channel(), mpsc::channel());
        spawn(move || pings.iter().try_for_each(|()| pong.send(())));
        spawn(move || while ping.send(()).is_ok() && pongs.recv().is_ok() {});
        takes(MOMENT, || sleep(MOMENT));
    });
}

#[test]
fn a_wait_that_the_filter_lets_pass_ends_at_the_right_time() {
    in_virtual_time(|| {
        let folder = tempfile::tempdir().unwrap();
        let [first, second] = [(); 2].map(|()| File::create(folder.path().join("lock")).unwrap());
        first.lock().unwrap();
        spawn(move || {
            sleep(HOUR);
            first.unlock().unwrap();
            sleep(HOUR);
        });
        takes(HOUR, || second.lock().unwrap());
    });
}

#[test]
fn a_read_stays_with_its_file_when_its_descriptor_is_reused() {
    in_virtual_time(|| {
        let (old, _old_peer) = UnixStream::pair().unwrap();
        let number = old.as_raw_fd();
        let reader = spawn(move || call!(SYS_read, number, [0_u8].as_mut_ptr(), 1));
        sleep(MOMENT);

        old.shutdown(Shutdown::Both).unwrap();
        drop(old);
        let (new, mut new_peer) = UnixStream::pair().unwrap();
        assert_eq!(new.as_raw_fd(), number);
        new_peer.write_all(b"x").unwrap();
        assert_eq!(reader.join().unwrap(), 0);
    });
}

#[test]
fn the_seed_decides_the_order_of_threads_and_all_luck() {
    let race = || {
        let (order, start) = (Mutex::new(Vec::new()), Barrier::new(8));
        scope(|threads| {
            for thread in 0..8 {
                let (order, start) = (&order, &start);
                threads.spawn(move || {
                    for _ in 0..20 {
                        start.wait();
                        order.lock().unwrap().push(thread);
                    }
                });
            }
        });
        let mut bytes = [0; 8];
        File::open("/dev/urandom")
            .unwrap()
            .read_exact(&mut bytes)
            .unwrap();
        let hash = RandomState::new().hash_one(1);
        eprintln!("{:?}\n{bytes:?}\n{hash}", order.lock().unwrap());
    };
    let lines = |seed| {
        let errors = output_in_virtual_time(seed, race).stderr;
        Vec::from_iter(
            String::from_utf8(errors)
                .unwrap()
                .lines()
                .map(str::to_owned),
        )
    };

    let first = lines(1);
    assert_eq!(first.len(), 3, "{first:?}");
    assert_eq!(lines(1), first);
    assert!(lines(2).iter().zip(&first).all(|(one, other)| one != other));
}
