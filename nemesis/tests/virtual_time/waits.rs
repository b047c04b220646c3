//! Every kind of timed wait, and every kind of timer.

use std::io::{Read, Write};
use std::net::{TcpListener, UdpSocket};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread::{sleep, spawn};

use nix::libc::*;

use super::{HOUR, call, error, in_an_hour, in_virtual_time, takes};

const AN_HOUR: [i64; 2] = [3600, 0];
const HOUR_IN_MILLIS: i32 = 3_600_000;

/// The size of the kernel's set of signals.
const SET_SIZE: usize = 8;

static SIGNALS: AtomicUsize = AtomicUsize::new(0);

fn count_signal(number: c_int) {
    extern "C" fn count(_: c_int) {
        SIGNALS.fetch_add(1, SeqCst);
    }
    let mut action: sigaction = unsafe { std::mem::zeroed() };
    action.sa_sigaction = count as *const () as usize;
    assert_eq!(
        unsafe { sigaction(number, &action, std::ptr::null_mut()) },
        0
    );
}

/// Sends a signal to the calling thread after half an hour.
fn signal_halfway(number: c_int) {
    let thread = call!(SYS_gettid);
    spawn(move || {
        sleep(HOUR / 2);
        call!(SYS_tgkill, std::process::id(), thread, number);
    });
}

#[test]
fn sleeps() {
    in_virtual_time(|| {
        let hour = AN_HOUR;
        assert_eq!(takes(HOUR, || call!(SYS_nanosleep, &raw const hour, 0)), 0);
        for clock in [CLOCK_MONOTONIC, CLOCK_REALTIME, CLOCK_BOOTTIME, CLOCK_TAI] {
            let relative = || call!(SYS_clock_nanosleep, clock, 0, &raw const hour, 0);
            assert_eq!(takes(HOUR, relative), 0);
            let end = in_an_hour(clock);
            let absolute = || call!(SYS_clock_nanosleep, clock, TIMER_ABSTIME, &raw const end, 0);
            assert_eq!(takes(HOUR, absolute), 0);
        }

        let invalid = [1_i64, -1];
        assert_eq!(call!(SYS_nanosleep, &raw const invalid, 0), error(EINVAL));
    });
}

#[test]
fn a_handled_signal_ends_a_wait_and_an_ignored_one_does_not() {
    in_virtual_time(|| {
        let (hour, mut left) = (AN_HOUR, [0_i64; 2]);
        count_signal(SIGUSR1);
        signal_halfway(SIGUSR1);
        let result = takes(HOUR / 2, || {
            call!(SYS_nanosleep, &raw const hour, &raw mut left)
        });
        assert_eq!((result, SIGNALS.load(SeqCst)), (error(EINTR), 1));
        assert!((1799..=1800).contains(&left[0]), "{left:?}");

        let word = 0_u32;
        signal_halfway(SIGUSR1);
        let wait = || {
            call!(
                SYS_futex,
                &raw const word,
                FUTEX_WAIT | FUTEX_PRIVATE_FLAG,
                0,
                0
            )
        };
        assert_eq!(takes(HOUR / 2, wait), error(EINTR));

        signal_halfway(SIGWINCH);
        assert_eq!(takes(HOUR, || call!(SYS_nanosleep, &raw const hour, 0)), 0);
        signal_halfway(SIGWINCH);
        let shared = || call!(SYS_futex, &raw const word, FUTEX_WAIT, 0, &raw const hour);
        assert_eq!(takes(HOUR, shared), error(ETIMEDOUT));
    });
}

#[test]
fn futexes() {
    in_virtual_time(|| {
        let (word, hour) = (0_u32, AN_HOUR);
        let word = &raw const word;
        for scope in [0, FUTEX_PRIVATE_FLAG] {
            let wait = || call!(SYS_futex, word, FUTEX_WAIT | scope, 0, &raw const hour);
            assert_eq!(takes(HOUR, wait), error(ETIMEDOUT));
            let changed = call!(SYS_futex, word, FUTEX_WAIT | scope, 1, &raw const hour);
            assert_eq!(changed, error(EAGAIN));

            for (clock, flag) in [(CLOCK_MONOTONIC, 0), (CLOCK_REALTIME, FUTEX_CLOCK_REALTIME)] {
                let (end, operation) = (in_an_hour(clock), FUTEX_WAIT_BITSET | scope | flag);
                let wait = || call!(SYS_futex, word, operation, 0, &raw const end, 0, u32::MAX);
                assert_eq!(takes(HOUR, wait), error(ETIMEDOUT));
            }

            let address = word as usize;
            let waker = spawn(move || {
                sleep(HOUR / 2);
                call!(SYS_futex, address, FUTEX_WAKE | scope, 1)
            });
            assert_eq!(takes(HOUR / 2, wait), 0);
            assert_eq!(waker.join().unwrap(), 1);
        }

        // A `futex_waitv`: the value, the address, and the flag for 32 bits.
        let waiter = [0, word as u64, 2];
        let end = in_an_hour(CLOCK_MONOTONIC);
        let wait = || {
            call!(
                SYS_futex_waitv,
                &raw const waiter,
                1,
                0,
                &raw const end,
                CLOCK_MONOTONIC
            )
        };
        assert_eq!(takes(HOUR, wait), error(ETIMEDOUT));

        // A lock with priority inheritance, which the first thread owns.
        let (lock, end) = (std::process::id(), in_an_hour(CLOCK_REALTIME));
        let wait = || call!(SYS_futex, &raw const lock, FUTEX_LOCK_PI, 0, &raw const end);
        assert_eq!(takes(HOUR, wait), error(ETIMEDOUT));
    });
}

#[test]
fn polls() {
    in_virtual_time(|| {
        let (mut reader, writer) = UnixStream::pair().unwrap();
        let fd = reader.as_raw_fd();
        let epoll = call!(SYS_epoll_create1, 0);
        let mut event = epoll_event {
            events: EPOLLIN as u32,
            u64: 0,
        };
        assert_eq!(
            call!(SYS_epoll_ctl, epoll, EPOLL_CTL_ADD, fd, &raw mut event),
            0
        );

        let no_signals = 0_u64;
        let wait = |way: usize| {
            let (mut hour, mut set, mut event) = (AN_HOUR, 1_u64 << fd, event);
            let (time, events, mask) = (&raw mut hour, &raw mut event, &raw const no_signals);
            let mut entry = pollfd {
                fd,
                events: POLLIN,
                revents: -1,
            };
            let result = match way {
                0 => call!(SYS_poll, &raw mut entry, 1, HOUR_IN_MILLIS),
                1 => call!(SYS_ppoll, &raw mut entry, 1, time, 0, SET_SIZE),
                2 => call!(SYS_ppoll, &raw mut entry, 1, time, mask, SET_SIZE),
                3 => call!(SYS_select, fd + 1, &raw mut set, 0, 0, time),
                4 => call!(SYS_pselect6, fd + 1, &raw mut set, 0, 0, time, 0),
                5 => call!(SYS_epoll_wait, epoll, events, 1, HOUR_IN_MILLIS),
                6 => call!(
                    SYS_epoll_pwait,
                    epoll,
                    events,
                    1,
                    HOUR_IN_MILLIS,
                    mask,
                    SET_SIZE
                ),
                _ => call!(SYS_epoll_pwait2, epoll, events, 1, time, 0, SET_SIZE),
            };
            match way {
                0..=2 => assert_eq!(i64::from(entry.revents), result),
                3..=4 => assert_eq!(set, (result as u64) << fd),
                _ => {}
            }
            if (1..=4).contains(&way) {
                assert!(hour[0].abs_diff(1800 * result) <= 1, "{hour:?} are left");
            }
            result
        };

        for way in 0..8 {
            assert_eq!(takes(HOUR, || wait(way)), 0, "{way}");

            let mut writer = writer.try_clone().unwrap();
            spawn(move || {
                sleep(HOUR / 2);
                writer.write_all(b"x").unwrap();
            });
            assert_eq!(takes(HOUR / 2, || wait(way)), 1, "{way}");
            reader.read_exact(&mut [0]).unwrap();
        }
    });
}

#[test]
fn timeouts_of_sockets() {
    in_virtual_time(|| {
        let is_timeout = |error: std::io::Error| error.raw_os_error() == Some(EAGAIN);
        let (mut stream, _other) = UnixStream::pair().unwrap();
        stream.set_read_timeout(Some(HOUR)).unwrap();
        assert!(is_timeout(
            takes(HOUR, || stream.read(&mut [0])).unwrap_err()
        ));

        stream.set_nonblocking(true).unwrap();
        while stream.write(&[0; 4096]).is_ok() {}
        stream.set_nonblocking(false).unwrap();
        stream.set_write_timeout(Some(HOUR)).unwrap();
        assert!(is_timeout(takes(HOUR, || stream.write(&[0])).unwrap_err()));

        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_read_timeout(Some(HOUR)).unwrap();
        assert!(is_timeout(
            takes(HOUR, || socket.recv_from(&mut [0])).unwrap_err()
        ));

        let (listener, hour) = (TcpListener::bind("127.0.0.1:0").unwrap(), AN_HOUR);
        let fd = listener.as_raw_fd();
        call!(
            SYS_setsockopt,
            fd,
            SOL_SOCKET,
            SO_RCVTIMEO,
            &raw const hour,
            16
        );
        assert!(is_timeout(takes(HOUR, || listener.accept()).unwrap_err()));
    });
}

#[test]
fn a_read_of_a_whole_frame_waits_for_its_last_part() {
    in_virtual_time(|| {
        let (mut sender, receiver) = std::os::unix::net::UnixStream::pair().unwrap();
        std::thread::spawn(move || {
            for part in [b"1234", b"5678"] {
                std::thread::sleep(HOUR / 2);
                std::io::Write::write_all(&mut sender, part).unwrap();
            }
        });

        let (fd, mut frame) = (std::os::fd::AsRawFd::as_raw_fd(&receiver), [0_u8; 8]);
        let read = || call!(SYS_recvfrom, fd, &raw mut frame, 8, MSG_WAITALL, 0, 0);
        assert_eq!(takes(HOUR, read), 8);
    });
}

#[test]
fn signals_semaphores_and_queues() {
    in_virtual_time(|| {
        let (hour, set) = (AN_HOUR, 1_u64 << (SIGUSR2 - 1));
        let wait = || {
            call!(
                SYS_rt_sigtimedwait,
                &raw const set,
                0,
                &raw const hour,
                SET_SIZE
            )
        };
        assert_eq!(takes(HOUR, wait), error(EAGAIN));

        let semaphore = call!(SYS_semget, IPC_PRIVATE, 1, 0o600);
        let take = [0_i16, -1, 0];
        let wait = || {
            call!(
                SYS_semtimedop,
                semaphore,
                &raw const take,
                1,
                &raw const hour
            )
        };
        let result = takes(HOUR, wait);
        call!(SYS_semctl, semaphore, 0, IPC_RMID);
        assert_eq!(result, error(EAGAIN));

        let name = format!("tribunal-{}\0", std::process::id());
        let queue = call!(SYS_mq_open, name.as_ptr(), O_CREAT | O_RDWR, 0o600, 0);
        // Some kernels have no such queues.
        if queue != error(ENOSYS) {
            call!(SYS_mq_unlink, name.as_ptr());
            let (mut message, end) = ([0_u8; 8192], in_an_hour(CLOCK_REALTIME));
            let message = &raw mut message;
            let wait = || call!(SYS_mq_timedreceive, queue, message, 8192, 0, &raw const end);
            assert_eq!(takes(HOUR, wait), error(ETIMEDOUT));
        }
    });
}

#[test]
fn timers_that_send_signals() {
    in_virtual_time(|| {
        count_signal(SIGALRM);
        let rings_at = |time| {
            let before = SIGNALS.load(SeqCst);
            sleep(time - HOUR / 100);
            assert_eq!(SIGNALS.load(SeqCst), before);
            sleep(HOUR / 50);
            assert_eq!(SIGNALS.load(SeqCst), before + 1);
        };

        assert_eq!(call!(SYS_alarm, 7200), 0);
        assert_eq!(call!(SYS_alarm, 3600), 7200);
        rings_at(HOUR);

        let (every_hour, mut setting) = ([AN_HOUR, AN_HOUR], [[0_i64; 2]; 2]);
        call!(SYS_setitimer, ITIMER_REAL, &raw const every_hour, 0);
        rings_at(HOUR);
        rings_at(HOUR - HOUR / 100);
        call!(SYS_getitimer, ITIMER_REAL, &raw mut setting);
        assert_eq!((setting[0], setting[1][0] / 10), (AN_HOUR, 356));
        call!(SYS_alarm, 0);

        let mut timer = 0_i32;
        assert_eq!(
            call!(SYS_timer_create, CLOCK_REALTIME, 0, &raw mut timer),
            0
        );
        let once = [[0, 0], in_an_hour(CLOCK_REALTIME)];
        call!(SYS_timer_settime, timer, TIMER_ABSTIME, &raw const once, 0);
        rings_at(HOUR);
        assert_eq!(call!(SYS_timer_delete, timer), 0);
        assert_eq!(call!(SYS_timer_delete, timer), error(EINVAL));
    });
}

#[test]
fn timers_that_are_files() {
    in_virtual_time(|| {
        for clock in [CLOCK_MONOTONIC, CLOCK_REALTIME] {
            let timer = call!(SYS_timerfd_create, clock, 0);
            let read = || {
                let mut rings = 0_u64;
                assert_eq!(call!(SYS_read, timer, &raw mut rings, 8), 8);
                rings
            };
            let every_hour = [AN_HOUR, in_an_hour(clock)];
            call!(
                SYS_timerfd_settime,
                timer,
                TFD_TIMER_ABSTIME,
                &raw const every_hour,
                0
            );
            assert_eq!(takes(HOUR, read), 1);

            sleep(HOUR * 7 / 2);
            let mut setting = [[0_i64; 2]; 2];
            call!(SYS_timerfd_gettime, timer, &raw mut setting);
            assert!(setting[1][0].abs_diff(1800) <= 1, "{setting:?}");
            assert_eq!(read(), 3);
            call!(SYS_close, timer);
        }
    });
}

#[test]
fn a_signalfd_wakes_an_epoll() {
    in_virtual_time(|| {
        let set = 1_u64 << (SIGUSR2 - 1);
        call!(SYS_rt_sigprocmask, SIG_BLOCK, &raw const set, 0, SET_SIZE);
        let signals = call!(SYS_signalfd4, -1_i64, &raw const set, SET_SIZE, 0);
        let epoll = call!(SYS_epoll_create1, 0);
        let mut event = epoll_event {
            events: EPOLLIN as u32,
            u64: 0,
        };
        call!(SYS_epoll_ctl, epoll, EPOLL_CTL_ADD, signals, &raw mut event);

        signal_halfway(SIGUSR2);
        let wait = || call!(SYS_epoll_wait, epoll, &raw mut event, 1, HOUR_IN_MILLIS);
        assert_eq!(takes(HOUR / 2, wait), 1);
    });
}
